//! Secrets in `config:` and `reconfig_auth`. A value can be a reference: `env:NAME`, `file:PATH` or `cmd:COMMAND`.
//!
//! Only commands that render files resolve references. Values of known secret keys are never shown, even literal ones.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use super::earlier::Rereading;
use super::ensemble::Ensemble;
use super::paths::secret_file;
use super::session_key;
pub(crate) use zkctl_proto::config::is_secret;
use zkctl_proto::config::without;
use zkctl_proto::text::{Kind, Text, as_meant};

/// Whether a value is a reference to a secret.
pub(super) fn is_elsewhere(value: &str) -> bool {
    ["env:", "file:", "cmd:"].iter().any(|start| value.starts_with(start))
}

/// A value as `config` must have it to mean this text, and not a reference to a secret.
pub(crate) fn literal(value: &str) -> String {
    if is_elsewhere(value) {
        format!("cmd:printf %s '{}'", value.replace('\'', r"'\''"))
    } else {
        value.to_owned()
    }
}

/// Replaces references with their secrets. Returns the config keys that hold secrets.
pub(crate) fn look_up(ensemble: &mut Ensemble) -> Result<BTreeSet<String>, String> {
    let mut keys = BTreeSet::new();
    let base = ensemble.file.parent().map(Path::to_owned).unwrap_or_default();
    if let Some(auth) = &mut ensemble.reconfig_auth {
        let found = find(auth, &base).map_err(|why| format!("reconfig_auth: {why}"))?;
        *auth = found.unwrap_or_else(|| auth.clone());
        if !auth.contains(':') {
            return Err("reconfig_auth: there is no `USER:PASSWORD`".into());
        }
    }
    for node in &mut ensemble.nodes {
        for (key, value) in &mut node.config {
            let explain = |why: String| {
                let is_missing_key = key == session_key::KEY && why.contains(MISSING_FILE);
                let hint = if is_missing_key { MISSING_SESSION_KEY } else { "" };
                format!("config `{key}` of {}: {why}{hint}", node.name)
            };
            let found = find(value, &base).map_err(explain)?;
            if found.is_some() || is_secret(key) {
                keys.insert(key.clone());
            }
            *value = found.unwrap_or_else(|| value.clone());
        }
    }
    Ok(keys)
}

const MISSING_FILE: &str = "there is no such file. It holds a secret, so it is usually not in git: get a copy from the person who \
                            deployed the cluster";
const MISSING_SESSION_KEY: &str = ". This secret is the cluster's session key, from which the servers derive session passwords. \
                                   Each deployed node has it in the `zkctl.session.key` line of its zoo.cfg. A new key would end all \
                                   sessions";

/// Like `text_at`, but the secret must be a single line that is not empty. Blank lines around it do not count.
pub(crate) fn find(value: &str, base: &Path) -> Result<Option<String>, String> {
    let (place, found) = if let Some(path) = value.strip_prefix("file:") {
        let path = secret_file(base, path);
        let text = File::open(&path).and_then(|file| Kind::Secret.read(file));
        let line = text.and_then(|text| text.one_line().map(visible));
        let explain = |error: std::io::Error| match error.kind() {
            std::io::ErrorKind::NotFound => MISSING_FILE.to_owned(),
            _ => error.to_string(),
        };
        (path.display().to_string(), line.map_err(explain))
    } else {
        let Some(text) = resolve(value, base, Kind::Secret)? else { return Ok(None) };
        let mut lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
        let line = lines.next().unwrap_or_default().to_owned();
        (
            format!("`{value}`"),
            lines.next().map_or(Ok(line), |_| Err("the secret must be one line".to_owned())),
        )
    };
    match found {
        Ok(secret) if secret.is_empty() => Err(format!("{place}: the secret is empty")),
        Ok(secret) => Ok(Some(secret)),
        Err(why) => Err(format!("{place}: {why}")),
    }
}

/// A secret as it looks: without invisible characters, and with ordinary spaces. Other characters stay, whatever they
/// resemble.
fn visible(line: &str) -> String {
    let shown = |c: char| match as_meant(c.encode_utf8(&mut [0; 4])).as_str() {
        _ if c.is_ascii() => Some(c),
        "" => None,
        " " => Some(' '),
        _ => Some(c),
    };
    line.chars().filter_map(shown).collect()
}

/// The secret files that earlier releases read in another way: as UTF-8, with all but the last line breaks.
pub(super) fn rereadings(ensemble: &Ensemble) -> Vec<Rereading> {
    let base = ensemble.file.parent().unwrap_or(Path::new(""));
    let settings: BTreeSet<_> = ensemble.nodes.iter().flat_map(|node| &node.config).collect();
    let reread = |(key, value): (&String, &String)| {
        let path = base.join(value.strip_prefix("file:")?);
        // A pipe can be read only once.
        let file = path.is_file().then(|| File::open(&path).ok())??;
        let earlier = String::from_utf8(Kind::Secret.read_bytes(file).ok()?).ok()?;
        let now = visible(Text::decode(earlier.as_bytes()).ok()?.one_line().ok()?);
        let (earlier, file) =
            (earlier.trim_end_matches(['\r', '\n']).to_owned(), Some(path.display().to_string()));
        (now != earlier).then(|| Rereading::Secret { key: key.clone(), now, earlier, file })
    };
    settings.into_iter().filter_map(reread).collect()
}

/// Resolves a reference; `None` if `value` is not one. Paths are relative to `base`.
pub(crate) fn text_at(value: &str, base: &Path) -> Result<Option<String>, String> {
    resolve(value, base, Kind::KeyStore)
}

/// Like `text_at`, for a text that may be as large as a file of this kind.
fn resolve(value: &str, base: &Path, kind: Kind) -> Result<Option<String>, String> {
    match value.split_once(':') {
        Some(("env", name)) => match std::env::var(name) {
            Ok(text) if text.len() > kind.max_bytes() => {
                Err(format!("the environment variable {name} holds {}", too_much(kind)))
            }
            found => found.map_err(|_| format!("the environment variable {name} is not set")),
        },
        Some(("file", path)) => {
            let path = secret_file(base, path);
            let text = File::open(&path).and_then(|file| kind.read(file));
            text.map(Text::into_string).map_err(|e| format!("{}: {e}", path.display()))
        }
        Some(("cmd", command)) => output_of(command, kind),
        _ => return Ok(None),
    }
    .map(Some)
}

fn too_much(kind: Kind) -> String {
    format!(
        "more than {} KiB, the limit for this secret; check that it is the right one",
        kind.max_bytes() >> 10
    )
}

/// Runs a `cmd:` reference and returns its stdout. Its stderr goes to the terminal. A command that prints too much is killed.
fn output_of(command: &str, kind: Kind) -> Result<String, String> {
    let failed = |error: std::io::Error| format!("`{command}`: {error}");
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = shell.spawn().map_err(failed)?;
    // The pipe is closed after this, which ends the shell's children at their next write.
    let printed = child.stdout.take().map_or(Ok(Vec::new()), |stdout| kind.read_bytes(stdout));
    if printed.is_err() {
        let _ = child.kill();
    }
    let status = child.wait().map_err(failed)?;
    let printed = printed.map_err(|error| match error.kind() {
        std::io::ErrorKind::FileTooLarge => format!("`{command}` printed {}", too_much(kind)),
        _ => failed(error),
    })?;
    if !status.success() {
        return Err(format!("`{command}` failed ({status})"));
    }
    String::from_utf8(printed).map_err(|_| format!("`{command}` printed something that is not text"))
}

/// Hides the values of `keys` and of all known secret keys in a properties text, however Java would read their entries. Also hides
/// such values in comments, and in the `NAME=VALUE` lines of scripts and units.
pub(crate) fn mask(text: &str, keys: &BTreeSet<String>) -> String {
    let is_hidden = |key: &str| keys.contains(key.trim()) || is_secret(key);
    let mask_line = |line: &str| match line.split_once('=') {
        Some((key, _)) if is_hidden(key) => format!("{key}=(hidden)\n"),
        _ => format!("{line}\n"),
    };
    // The first word of a sentence is no key.
    let is_hidden_setting =
        |key: &str| keys.contains(key) || (key.trim_end_matches('.').contains('.') && is_secret(key));
    let mask_entry = |entry: &String| {
        let is_secret_entry = if is_comment(entry) {
            let uncommented: String =
                entry.split_inclusive('\n').map(|line| line.trim_start_matches(COMMENT_START)).collect();
            !uncommented.trim().is_empty() && without(&uncommented, is_hidden_setting).is_empty()
        } else {
            without(entry, is_hidden).is_empty()
        };
        if !is_secret_entry {
            return entry.lines().map(mask_line).collect();
        }
        let rest = entry.trim_start_matches(COMMENT_START);
        let is_in_key = |c: &char| c.is_ascii_graphic() && !matches!(c, '=' | ':' | '\\');
        let key: String = rest.chars().take_while(is_in_key).collect();
        format!("{}{key}=(hidden)\n", &entry[..entry.len() - rest.len()])
    };
    entries(text).iter().map(mask_entry).collect()
}

/// What may stand before the key of an entry that is commented out.
const COMMENT_START: [char; 4] = ['#', '!', ' ', '\t'];

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with(['#', '!'])
}

/// The lines of a properties text, each together with the lines on which it continues. A comment continues only in another comment.
fn entries(text: &str) -> Vec<String> {
    let mut out: Vec<String> = Vec::new();
    let mut continues = false;
    for line in text.replace("\r\n", "\n").split_terminator(['\r', '\n']) {
        match out.last_mut() {
            Some(entry) if continues && (!is_comment(entry) || is_comment(line)) => {
                *entry += &format!("{line}\n")
            }
            _ => out.push(format!("{line}\n")),
        }
        let backslashes = line.len() - line.trim_end_matches('\\').len();
        continues = backslashes % 2 == 1;
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(value: &str) -> Ensemble {
        let text = format!(
            "cluster: c\nconfig: {{ ssl.keyStore.password: '{value}', a: 1 }}\nnodes: [{{name: a, id: 1, host: h}}]\n"
        );
        super::super::parse("f", &text, Path::new("/")).unwrap().0
    }

    #[test]
    fn secrets_come_from_where_the_inventory_says() {
        let place = std::env::temp_dir().join(format!("zkctl-secret-{}", std::process::id()));
        std::fs::write(&place, "from a file\n").unwrap();
        for (value, expected) in [
            (format!("file:{}", place.display()), Ok("from a file")),
            ("cmd:echo from a command".into(), Ok("from a command")),
            ("plain".into(), Ok("plain")),
            ("cmd:exit 3".into(), Err("`exit 3` failed (exit status: 3)")),
            ("cmd:printf \"a\\\\nb\"".into(), Err("must be one line")),
            ("env:ZKCTL_NO_SUCH_VARIABLE".into(), Err("ZKCTL_NO_SUCH_VARIABLE is not set")),
        ] {
            let mut ensemble = ensemble(&value);
            match (look_up(&mut ensemble), expected) {
                (Ok(keys), Ok(text)) => {
                    assert_eq!(ensemble.nodes[0].config["ssl.keyStore.password"], text);
                    assert!(keys.contains("ssl.keyStore.password") && !keys.contains("a"), "{keys:?}");
                }
                (Err(why), Err(part)) => assert!(why.contains(part), "{why}"),
                (found, _) => panic!("{value}: {found:?}"),
            }
        }
        std::fs::remove_file(place).unwrap();
    }

    #[test]
    fn the_user_that_may_change_members_is_found_like_a_secret() {
        let mut ensemble = ensemble("x");
        for (value, expected) in [
            ("super:pass:word", Ok("super:pass:word")),
            ("cmd:echo super:x", Ok("super:x")),
            ("cmd:echo x", Err("reconfig_auth: there is no `USER:PASSWORD`")),
            ("cmd:exit 3", Err("reconfig_auth: `exit 3` failed (exit status: 3)")),
        ] {
            ensemble.reconfig_auth = Some(value.into());
            let found = look_up(&mut ensemble).map(|_| ensemble.reconfig_auth.clone().unwrap());
            assert_eq!(found.as_deref().map_err(String::as_str), expected, "{value}");
        }
    }

    #[test]
    fn hidden_values_leave_their_keys() {
        let keys = BTreeSet::from(["x".to_owned()]);
        let text = "a=1\nx=2\nssl.trustStore.password=3\nssl.passwordPath=/p\n";
        assert_eq!(
            mask(text, &keys),
            "a=1\nx=(hidden)\nssl.trustStore.password=(hidden)\nssl.passwordPath=/p\n"
        );
    }

    #[test]
    fn a_value_is_hidden_however_its_entry_is_written() {
        let keys = BTreeSet::from(["x".to_owned()]);
        let entries = [
            "ssl.keyStore.password: hunter2",
            "ssl.keyStore.password hunter2",
            "ssl.keyStore.password: hunter2=more",
            "ssl.keyStore.password=first\\\r\n  hunter2",
            "ssl.keyStore.pass\\\n  word=hunter2",
            "ssl.keyStore.password\u{ff1d}hunter2",
            "b=1\rssl.keyStore.password=hunter2",
            "# a comment does not continue\\\nx\thunter2",
            "#ssl.keyStore.password=hunter2",
            "! ssl.keyStore.password hunter2",
            "# ssl.keyStore.password: hunter2=more",
            "#ssl.keyStore.password=first\\\n#  hunter2",
            "export TOKEN=hunter2",
            "FLAGS=-Da=b \\\n  -Dssl.keyStore.password=hunter2",
        ];
        for entry in entries {
            let masked = mask(&format!("a: 1\n#\n# Tokens expire.\n\n{entry}\nz=2\\\n  3"), &keys);
            assert!(!masked.contains("hunter2"), "{entry:?}: {masked}");
            assert!(
                masked.starts_with("a: 1\n#\n# Tokens expire.\n\n")
                    && masked.ends_with("=(hidden)\nz=2\\\n  3\n"),
                "{masked}"
            );
        }
    }
}
