//! krb5.conf as Java reads it, and as MIT's library does. Their rules for blanks, quotes, case and `include` differ, so one file can
//! give Apache ZooKeeper and zkctl's server different realms.

use std::collections::BTreeSet;
use std::fmt;

/// Includes that are nested deeper are taken for a circle.
const DEPTH_MAX: usize = 8;
/// The keys of `[libdefaults]` that both use, and that decide who is admitted under which name.
const SHARED: [&str; 9] = [
    "default_realm",
    "default_keytab_name",
    "clockskew",
    "allow_weak_crypto",
    "permitted_enctypes",
    "default_tkt_enctypes",
    "default_tgs_enctypes",
    "dns_lookup_kdc",
    "dns_lookup_realm",
];

/// The files of a host. `None`: there is no such file or directory.
pub trait Files {
    fn read(&self, path: &str) -> Option<Vec<u8>>;
    /// The names of a directory's files, in the order of the file system.
    fn list(&self, dir: &str) -> Option<Vec<String>>;
}

/// The files of this host.
pub struct LocalFiles;

impl Files for LocalFiles {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        std::fs::read(path).ok()
    }

    fn list(&self, dir: &str) -> Option<Vec<String>> {
        let files = std::fs::read_dir(dir).ok()?.flatten().filter(|entry| entry.path().is_file());
        Some(files.filter_map(|entry| entry.file_name().into_string().ok()).collect())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    file: String,
    number: usize,
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.number)
    }
}

/// The values in a configuration, each with its section, subsections and key. Readers fail with the line that they cannot parse.
#[derive(Debug, Default)]
pub struct Reading {
    values: Vec<(Vec<String>, String, Line)>,
    /// Sections that were skipped because they are indented.
    skipped: Vec<Line>,
}

impl Reading {
    pub fn of_java(path: &str, files: &dyn Files) -> Result<Reading, Line> {
        let mut lines = Vec::new();
        if let Some(bytes) = files.read(path) {
            java_lines(path, &bytes, files, &mut BTreeSet::from([path.to_owned()]), &mut lines)?;
        }
        // `None` stands for a subsection that was there before. Java ignores the later one.
        let (mut out, mut open, mut known) =
            (Reading::default(), Vec::<Option<String>>::new(), BTreeSet::new());
        for (text, line) in &lines {
            if let Some(title) = text.strip_prefix('[') {
                let title =
                    title.strip_suffix(']').map(trimmed).filter(|title| !title.is_empty() && open.len() <= 1);
                open = vec![Some(title.ok_or_else(|| line.clone())?.to_lowercase())];
            } else if text == "}" && open.len() > 1 {
                open.pop();
            } else {
                let (key, value) = text.split_once('=').ok_or_else(|| line.clone())?;
                let (key, value) = (trimmed(key).to_owned(), trimmed(value));
                let quoted = |quote| value.strip_prefix(quote)?.strip_suffix(quote).map(trimmed);
                let keys: Option<Vec<String>> = open.iter().cloned().chain([Some(key.clone())]).collect();
                match quoted('"').or_else(|| quoted('\'')).unwrap_or(value) {
                    "{" => open.push(known.insert(keys).then_some(key)),
                    value => out.values.extend(keys.map(|keys| (keys, value.to_owned(), line.clone()))),
                }
            }
        }
        lines.pop().filter(|_| open.len() > 1).map_or(Ok(out), |(_, line)| Err(line))
    }

    pub fn of_mit(path: &str, files: &dyn Files) -> Result<Reading, Line> {
        let mut out = Reading::default();
        files.read(path).map_or(Ok(()), |bytes| out.add_as_mit(path, &bytes, files, 0)).map(|()| out)
    }

    /// The first value counts. Only KDCs add up.
    pub fn get(&self, keys: &[impl AsRef<str>]) -> Vec<&str> {
        let most = if keys.last().is_some_and(|key| key.as_ref() == "kdc") { usize::MAX } else { 1 };
        let all = self.values.iter().filter(|(own, ..)| own.iter().eq(keys.iter().map(AsRef::as_ref)));
        all.take(most).map(|(_, value, _)| value.as_str()).collect()
    }

    fn add_as_mit(&mut self, file: &str, bytes: &[u8], files: &dyn Files, depth: usize) -> Result<(), Line> {
        let (mut open, mut awaits_brace) = (Vec::<String>::new(), false);
        for (raw, number) in String::from_utf8_lossy(bytes).lines().zip(1..) {
            let (line, text) = (Line { file: file.into(), number }, raw.trim_ascii());
            let directive =
                raw.split_once([' ', '\t']).filter(|(word, _)| ["include", "includedir"].contains(word));
            if let Some((word, target)) = directive {
                let paths = included(word, target.trim_ascii_start(), files).filter(|_| depth < DEPTH_MAX);
                let paths: BTreeSet<String> = paths.ok_or_else(|| line.clone())?.into_iter().collect();
                for path in paths {
                    self.add_as_mit(
                        &path,
                        &files.read(&path).ok_or_else(|| line.clone())?,
                        files,
                        depth + 1,
                    )?;
                }
            } else if open.is_empty() && !raw.starts_with('[') {
                self.skipped.extend(text.starts_with('[').then_some(line));
            } else if std::mem::take(&mut awaits_brace) {
                text.starts_with('{').then_some(()).ok_or(line)?;
            } else if let Some(title) = text.strip_prefix('[') {
                let title =
                    title.split_once(']').filter(|(_, rest)| ["", "*"].contains(rest) && open.len() <= 1);
                open = vec![title.ok_or(line)?.0.to_owned()];
            } else if text.starts_with('}') {
                open.pop().filter(|_| !open.is_empty()).ok_or(line)?;
            } else if !text.is_empty() && !text.starts_with(['#', ';']) {
                let pair = text.split_once('=').map(|(key, value)| (key.trim_ascii(), value.trim_ascii()));
                let pair = pair.filter(|(key, _)| !key.is_empty() && !key.contains([' ', '\t']));
                let (key, value) = pair.ok_or_else(|| line.clone())?;
                open.push(key.split('*').next().unwrap_or(key).to_owned());
                awaits_brace = value.is_empty();
                if !awaits_brace && value != "{" {
                    let quoted = value.strip_prefix('"').and_then(|rest| rest.split('"').next());
                    self.values.push((open.clone(), quoted.unwrap_or(value).to_owned(), line));
                    open.pop();
                }
            }
        }
        Ok(())
    }
}

/// As Java's `trim`.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

/// The files that `include` or `includedir` names.
fn included(word: &str, target: &str, files: &dyn Files) -> Option<Vec<String>> {
    if word == "include" {
        return Some(vec![target.to_owned()]);
    }
    let counts = |name: &String| {
        name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
            || (name.ends_with(".conf") && !name.starts_with('.'))
    };
    let dir = target.trim_end_matches('/');
    Some(files.list(dir)?.into_iter().filter(counts).map(|name| format!("{dir}/{name}")).collect())
}

/// Appends the lines that Java parses. It follows includes only before a file's first section, and each of them once.
fn java_lines(
    file: &str,
    bytes: &[u8],
    files: &dyn Files,
    seen: &mut BTreeSet<String>,
    out: &mut Vec<(String, Line)>,
) -> Result<(), Line> {
    let mut has_section = false;
    for (raw, number) in bytes.split(|byte| *byte == b'\n').zip(1..) {
        let line = Line { file: file.into(), number };
        for text in str::from_utf8(raw).map_err(|_| line.clone())?.split('\r').map(trimmed) {
            has_section |= text.starts_with('[');
            match (text.split_once(' '), text.strip_prefix('{').zip(out.last_mut())) {
                _ if text.is_empty() || text.starts_with(['#', ';']) => {}
                (_, Some((rest, (previous, _)))) if has_section => {
                    previous.push_str(" {");
                    out.extend((!rest.is_empty()).then(|| (trimmed(rest).to_owned(), line.clone())));
                }
                _ if has_section => out.push((text.to_owned(), line.clone())),
                (Some((word @ ("include" | "includedir"), target)), _) => {
                    for path in included(word, trimmed(target), files).ok_or_else(|| line.clone())? {
                        let bytes =
                            files.read(&path).filter(|_| path.starts_with('/') && seen.insert(path.clone()));
                        java_lines(&path, &bytes.ok_or_else(|| line.clone())?, files, seen, out)?;
                    }
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// The first line from which Java and MIT's library take different settings, and what differs. Values are not quoted.
pub fn difference(path: &str, files: &dyn Files) -> Option<String> {
    let (java, mit) = match (Reading::of_java(path, files), Reading::of_mit(path, files)) {
        (Ok(java), Ok(mit)) => (java, mit),
        (Err(line), Ok(_)) => {
            return Some(format!("{line}: MIT's Kerberos library accepts this line, but Java rejects it"));
        }
        (Ok(_), Err(line)) => {
            return Some(format!("{line}: Java accepts this line, but MIT's Kerberos library rejects it"));
        }
        (Err(line), Err(_)) => {
            return Some(format!("{line}: neither Java nor MIT's Kerberos library can read this line"));
        }
    };
    let is_shared = |keys: &[String]| match keys {
        [section, key] if section == "libdefaults" => SHARED.contains(&key.as_str()),
        [section, .., key] if section == "realms" => key == "kdc",
        [section, ..] => section == "domain_realm" || section == "capaths",
        [] => false,
    };
    let mut all = java.values.iter().chain(&mit.values);
    let (keys, _, line) = all.find(|(keys, ..)| is_shared(keys) && java.get(keys) != mit.get(keys))?;
    let key = keys.last()?;
    Some(
        match mit.skipped.iter().rfind(|section| section.file == line.file && section.number < line.number) {
            Some(section) => {
                format!(
                    "{section}: this section is indented, so Java reads its `{key}` and MIT's Kerberos library does not"
                )
            }
            None => format!("{line}: Java and MIT's Kerberos library use different values for `{key}`"),
        },
    )
}
