//! The programs that a line for sh runs as the user who has started it.

use std::path::PathBuf;

/// Programs that run another one, which follows their own options, as the same user.
const WRAPPERS: &str =
    "busybox chrt env flock ionice nice nohup numactl setsid stdbuf sudo taskset time timeout xargs";
/// Wrappers that read a script from the working directory, and not from `PATH`.
const INTERPRETERS: &str = ". bash dash ksh perl python python3 sh source zsh";
/// The wrappers whose option `-c` takes a line.
const SHELLS: &str = "bash dash flock ksh runuser sh su zsh";
/// Words of the shell that a command follows.
const KEYWORDS: &str = "! command do elif else exec if then until while {";
/// Commands of the shell that run no program.
const BUILTINS: &str = ": [ break case continue done echo esac exit export false fi for kill printf read return set test true \
                        ulimit umask unset wait }";

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    /// Its absolute path.
    At(String),
    /// Its name, which the host looks for in `PATH`.
    InPath(String),
    /// The word that names it. Only the shell can tell which file that is, as with `$HOME/bin/run`.
    Unknown(String),
}

/// What `su`, `runuser` or `sudo -u` start as another user than `root` is left out, since the line itself chooses that user.
pub(crate) fn programs_of_command(line: &str) -> Vec<Program> {
    let (mut reader, (line, substitutions)) = (Reader::default(), without_substitutions(line));
    reader.read_line(&line);
    for line in substitutions {
        reader.directory.clear();
        reader.read_line(&line);
    }
    reader.programs
}

/// The line with a variable in the place of each `$(...)` and pair of backquotes, and their contents.
fn without_substitutions(line: &str) -> (String, Vec<String>) {
    let parts = line.split('`').zip(["$(", ")"].into_iter().cycle());
    let mut line: String = parts.flat_map(|(part, mark)| [part, mark]).collect();
    line.truncate(line.strip_suffix("$(").unwrap_or(&line).len());
    let mut inner = Vec::new();
    while let Some(start) = line.rfind("$(") {
        let (content, rest) = line[start + 2..].split_once(')').unwrap_or((&line[start + 2..], ""));
        inner.push(content.to_owned());
        line = format!("{}$_{rest}", &line[..start]);
    }
    (line, inner)
}

/// The state of the shell, as far as it decides which file a word names.
#[derive(Default)]
struct Reader {
    /// The working directory. It is not absolute while it is unknown.
    directory: PathBuf,
    /// Whether the line has set `PATH`.
    has_own_path: bool,
    programs: Vec<Program>,
}

impl Reader {
    fn read_line(&mut self, line: &str) {
        let spaced = line.replace("\\\n", "").replace(['>', '<'], " > ").replace(" > &", " > ");
        let spaced = spaced.replace([';', '&', '|', '(', ')'], " ; ").replace('\n', "\n ; ");
        let Ok(words) = shell_words::split(&spaced) else {
            return self.programs.push(Program::Unknown(line.to_owned()));
        };
        for command in words.split(|word| word == ";") {
            let is_redirection =
                |at: usize| command[at.saturating_sub(1)..=at].iter().any(|word| word == ">");
            let kept = (0..command.len()).filter(|at| !is_redirection(*at));
            self.read_command(&Vec::from_iter(kept.map(|at| command[at].as_str())));
        }
    }

    fn read_command(&mut self, mut words: &[&str]) {
        let (had_own_path, mut wrapper, mut option, mut lacks_lock_file) = (self.has_own_path, "", "", false);
        while let [word, rest @ ..] = words {
            let name = word.rsplit('/').next().unwrap_or_default();
            if is_in(SHELLS, wrapper) && option.ends_with('c') && !option.starts_with("--") {
                self.read_line(word);
                break;
            } else if word.starts_with('-') {
                let names_user = word.starts_with("--user") || word.ends_with('u');
                let user = word.strip_prefix("--user=").or(rest.first().copied());
                if wrapper == "sudo" && names_user && !matches!(user, Some("root" | "#0")) {
                    break;
                }
            } else if let Some((variable, _)) = word.split_once('=').filter(|(name, _)| !name.contains('/')) {
                self.has_own_path |= variable == "PATH";
            } else if is_in(KEYWORDS, word) || is_value(word, wrapper) {
                // The program follows.
            } else if std::mem::take(&mut lacks_lock_file) {
                // The lock file is not run.
            } else if *word == "cd" {
                self.directory.push(rest.iter().find(|word| !is_in("-L -P --", word)).unwrap_or(&"~"));
                break;
            } else if is_in(BUILTINS, word) {
                self.has_own_path |= rest.iter().any(|word| word.starts_with("PATH="));
                return;
            } else if is_in(WRAPPERS, name) || is_in(INTERPRETERS, name) || becomes_root(name, rest) {
                if !is_in(". source time", word) {
                    self.add(word, false);
                }
                (wrapper, lacks_lock_file) = (name, name == "flock");
            } else {
                self.add(word, is_in(INTERPRETERS, wrapper));
                // An assignment before a program holds only for that program.
                self.has_own_path = had_own_path;
                break;
            }
            (option, words) = (if word.starts_with('-') { *word } else { "" }, rest);
        }
    }

    fn add(&mut self, word: &str, is_script: bool) {
        let is_searched = !word.contains('/') && !is_script;
        let path =
            if is_searched { word.to_owned() } else { self.directory.join(word).display().to_string() };
        let is_literal = !path.contains(['$', '*', '?', '[', '{', '~', ';', '>']);
        self.programs.push(match is_searched {
            true if is_literal && !self.has_own_path => Program::InPath(path),
            false if is_literal && path.starts_with('/') => Program::At(path),
            _ => Program::Unknown(word.to_owned()),
        });
    }
}

/// Whether a word is the number of a file descriptor, or an argument of the wrapper, as in `timeout -s KILL 60s` or `sudo -u root`.
fn is_value(word: &str, wrapper: &str) -> bool {
    let is_constant = word.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit());
    let is_number = word.starts_with(|c: char| c.is_ascii_digit()) && !word.contains('/');
    let is_argument = is_constant || is_number || is_in("root #0 {}", word);
    word.parse::<u8>().is_ok() || (!wrapper.is_empty() && is_argument)
}

fn becomes_root(program: &str, arguments: &[&str]) -> bool {
    is_in("su runuser", program)
        && (arguments.contains(&"root") || matches!(arguments, ["-c", _] | ["-" | "-l", "-c", _]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_programs_of_a_command_line_are_found() {
        for (line, expected) in [
            ("/opt/zk/run start", "/opt/zk/run"),
            ("zkServer.sh stop", "zkServer.sh"),
            ("Run-zk stop", "Run-zk"),
            ("cd /opt/zk && A=1 nohup bin/run >/var/log/zk.out 2>&1 &", "nohup /opt/zk/bin/run"),
            ("(/opt/a>>log) 2> /dev/null &>/dev/null", "/opt/a"),
            ("/bin/bash -l /opt/a; . /opt/b", "/bin/bash /opt/a /opt/b"),
            ("cd /opt; sh -c 'A=1 ./a stop'; sh b", "sh /opt/./a sh /opt/b"),
            ("timeout -s KILL 60s sudo -n /opt/a start", "timeout sudo /opt/a"),
            ("flock -w 5 /run/lock/zk sudo -u root /opt/a", "flock sudo /opt/a"),
            ("flock /run/lock/zk -c '/opt/a stop'", "flock /opt/a"),
            ("if /opt/a; then ! /opt/b; else { /opt/c; }; fi || true", "/opt/a /opt/b /opt/c"),
            ("# stop\n/opt/a \\\n stop\n/opt/b", "/opt/a /opt/b"),
            ("kill \"$(cat $(/opt/a))\" `/opt/b` >/dev/null", "/opt/b /opt/a cat"),
            ("pgrep -f 'a|b' | xargs -r kill", "pgrep xargs"),
            ("supervisorctl -c /etc/supervisord.conf stop zk", "supervisorctl"),
            ("PATH=/jdk/bin:$PATH /opt/a; sleep 1", "/opt/a sleep"),
            // The line chooses another user.
            ("sudo -iu zk /opt/a", "sudo"),
            ("su zk -c '$HOME/run start'", "su"),
            ("runuser -u zk -- /opt/zk/run", "runuser"),
            (
                "su - root -c /opt/a; su -c /opt/b; runuser -u root -- /opt/c",
                "su /opt/a su /opt/b runuser /opt/c",
            ),
            // Only the shell can tell.
            (
                "$ZK/bin/run; ~zk/run; /opt/zk*/run; $(pwd)/run",
                "?$ZK/bin/run ?~zk/run ?/opt/zk*/run ?$_/run pwd",
            ),
            ("bin/run; cd /opt; cd $ZK; ./run; sh run", "?bin/run ?./run sh ?run"),
            ("PATH=/opt:$PATH run", "?run"),
            ("export PATH=/opt:$PATH; run", "?run"),
            ("/opt/a 'stop", "?/opt/a 'stop"),
        ] {
            let shown = programs_of_command(line).into_iter().map(|program| match program {
                Program::At(word) | Program::InPath(word) => word,
                Program::Unknown(word) => format!("?{word}"),
            });
            assert_eq!(Vec::from_iter(shown).join(" "), expected, "{line}");
        }
    }
}
