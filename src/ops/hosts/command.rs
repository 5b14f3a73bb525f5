//! A command to run on a host, and its output.

use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

/// The part of the prelude that finds a protected program. It is all that a script needs to run the agent.
pub(super) const PROTECTED_PATHS: &str = include_str!("transport/protected.sh");

/// What a command reads on its standard input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Input {
    #[default]
    None,
    Bytes(Vec<u8>),
    /// A file on the operator's machine.
    File(PathBuf),
}

/// A command line. No shell interprets it unless the command itself is a shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The executable and its arguments.
    pub words: Vec<String>,
    pub input: Input,
    /// A file to create on the operator's machine for the standard output.
    pub output_file: Option<PathBuf>,
    /// The command is terminated on the host after this time.
    pub timeout: Duration,
}

impl Command {
    /// A command with a timeout of 30 s.
    pub(crate) fn new<S: Into<String>>(words: impl IntoIterator<Item = S>) -> Command {
        let words = words.into_iter().map(Into::into).collect();
        Command { words, input: Input::None, output_file: None, timeout: Duration::from_secs(30) }
    }

    /// A constant script for sh, with values as `$1`, `$2` and so on.
    pub(crate) fn script<S: Into<String>>(script: &str, values: impl IntoIterator<Item = S>) -> Command {
        let head = ["sh", "-c", script, "zkctl"].map(String::from);
        Command::new(head.into_iter().chain(values.into_iter().map(Into::into)))
    }

    /// Like `script`, for one of the crate's `.sh` files. It can call the functions of `prelude.sh`, `protected.sh` and `trust.sh`.
    pub(crate) fn host_script<S: Into<String>>(
        script: &'static str,
        values: impl IntoIterator<Item = S>,
    ) -> Command {
        Command::host_scripts(&[script], values)
    }

    /// Like `host_script`, for a script that follows files of functions.
    pub(crate) fn host_scripts<S: Into<String>>(
        parts: &[&str],
        values: impl IntoIterator<Item = S>,
    ) -> Command {
        static PRELUDE: LazyLock<String> = LazyLock::new(|| {
            without_comments(&[
                include_str!("transport/prelude.sh"),
                PROTECTED_PATHS,
                include_str!("transport/trust.sh"),
            ])
        });
        Command::script(&[PRELUDE.as_str(), &parts.concat()].concat(), values)
    }

    /// What a user has typed. Several words are an executable and its arguments. One word is a line for sh, unless it is the
    /// path of an executable.
    pub(crate) fn typed(words: &[String]) -> Command {
        match words {
            [line] => Command::script(
                r#"[ -f "$1" ] && [ -x "$1" ] && [ -z "${1##*/*}" ] && exec "$1"; exec sh -c "$1""#,
                [line],
            ),
            _ => Command::new(words),
        }
    }

    pub(crate) fn input(mut self, input: Input) -> Command {
        self.input = input;
        self
    }

    /// Redirects the standard output to a file on the operator's machine.
    pub(crate) fn output_to(mut self, file: PathBuf) -> Command {
        self.output_file = Some(file);
        self
    }

    pub(crate) fn timeout(mut self, timeout: Duration) -> Command {
        self.timeout = timeout;
        self
    }

    /// Runs the command as a child of the agent, without input or timeout. Returns its output if it has succeeded.
    pub(crate) fn output_here(&self) -> Option<String> {
        let (program, arguments) = self.words.split_first()?;
        let output = std::process::Command::new(program).args(arguments).output().ok()?;
        String::from_utf8(output.stdout).ok().filter(|_| output.status.success())
    }
}

/// Joins scripts, and drops their comments and indentation. A host's shell reads a command one byte at a time.
pub(super) fn without_comments(parts: &[&str]) -> String {
    let lines = parts.iter().flat_map(|part| part.lines()).map(str::trim_start);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).flat_map(|line| [line, "\n"]).collect()
}

/// The exit code of `timeout` when it has terminated the command.
pub(super) const TIMED_OUT: i32 = 124;

/// The result of a finished command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// The exit code; `None` if a signal terminated the command.
    pub code: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

impl Output {
    /// Whether the exit code is 0.
    pub(crate) fn is_ok(&self) -> bool {
        self.code == Some(0)
    }

    /// Text for an error message: stderr, or stdout if that is empty, and the exit code.
    pub(crate) fn said(&self) -> String {
        let out = if self.stderr.trim_ascii().is_empty() { &self.stdout } else { &self.stderr };
        self.with_code(out)
    }

    /// The standard output as text, or what a failed command said.
    pub(crate) fn into_text(self) -> Result<String, String> {
        if self.is_ok() { Ok(String::from_utf8_lossy(&self.stdout).into_owned()) } else { Err(self.said()) }
    }

    /// Like `said`, but never includes stdout, which may contain files with secrets.
    pub(crate) fn complaint(&self) -> String {
        self.with_code(&self.stderr)
    }

    pub(crate) fn with_code(&self, text: &[u8]) -> String {
        let text = String::from_utf8_lossy(text);
        let code = match self.code {
            Some(TIMED_OUT) => "the command timed out".to_owned(),
            Some(code) => format!("exit code {code}"),
            None => "ended by a signal".to_owned(),
        };
        if text.trim().is_empty() { code } else { format!("{} ({code})", text.trim()) }
    }
}

/// Runs a script on this machine, with `sync` disabled.
#[cfg(test)]
pub(crate) fn run_here(command: &Command) -> Output {
    let [program, flag, script, values @ ..] = command.words.as_slice() else { panic!("no script") };
    let input = match &command.input {
        Input::File(path) => std::fs::File::open(path).unwrap().into(),
        _ => std::process::Stdio::null(),
    };
    let mut here = std::process::Command::new(program);
    here.arg(flag).arg(format!("sync() {{ :; }}\n{script}")).args(values).stdin(input);
    let output = here.output().unwrap();
    Output { code: output.status.code(), stdout: output.stdout, stderr: output.stderr }
}

#[cfg(test)]
impl Output {
    pub(crate) fn example(code: i32, stdout: &str, stderr: &str) -> Output {
        Output { code: Some(code), stdout: stdout.into(), stderr: stderr.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_complaint_tells_nothing_of_what_was_printed() {
        let output = Output { code: Some(124), stdout: b"zoo_cfg c2VjcmV0".into(), stderr: b" \n".into() };
        assert_eq!(output.complaint(), "the command timed out");
    }
}
