//! Starts a command through any login shell, and separates its output from that of the shell's start-up files.
//!
//! The login shell sees one constant line, which sh, csh and fish read alike. It starts sh, which reads the quoted command
//! from stdin, and prints a mark before it executes it. Whatever precedes the mark is not the command's.

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use memchr::memmem;
use openssh::Session;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::hosts::command::{Command, Input, Output};

/// `read` takes one byte at a time from a pipe, so the rest of stdin is left for the command.
const BOOTSTRAP: &str = r#"read -r zkctl_line && eval "$zkctl_line""#;
/// Prints `Mark::Begin` on stderr, then on stdout. The mark is assembled, because sudo quotes a command that it refuses.
const BEGIN: &str = "printf '<zkctl:%s>' begin >&2; printf '<zkctl:%s>' begin";
/// Exchanges stdout and stderr.
const SWAP: &str = "3>&1 1>&2 2>&3 3>&-";
/// How much of the output before a mark is kept for an error message. sudo's may quote a whole script.
const PREAMBLE_MAX: usize = 64 << 10;

/// What appears on stdout before the command's own output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// The start-up files are done, and sudo starts.
    Sudo,
    /// sudo waits for a password on stdin.
    Password,
    /// The command starts.
    Begin,
}

impl Mark {
    fn text(self) -> &'static str {
        match self {
            Mark::Sudo => "<zkctl:sudo>",
            Mark::Password => "<zkctl:password>",
            Mark::Begin => "<zkctl:begin>",
        }
    }
}

/// Whether a command runs under sudo, and whether that may ask for a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Privilege {
    User,
    Sudo,
    SudoWithPassword,
}

/// The line that `BOOTSTRAP` reads. `limited` enforces the command's timeout on the host.
pub(super) fn line(command: &Command, privilege: Privilege, limited: bool) -> Result<String, String> {
    if command.words.iter().any(|word| word.contains('\0')) {
        return Err("an argument of the command contains a NUL character".into());
    }
    let words = command.words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    let limit =
        if limited { format!("timeout -k 2 {} ", command.timeout.as_secs().max(1)) } else { "".into() };
    // sudo prompts and complains on stderr. The streams are swapped around it, so that one stream has all marks in order.
    let sudo = |flags: &str| {
        let inner = quoted(&format!("exec {SWAP}; {BEGIN}; exec \"$@\""));
        format!(
            "printf '{}'; exec sudo {flags} -- {limit}sh -c {inner} zkctl {words} {SWAP}",
            Mark::Sudo.text()
        )
    };
    let start = match privilege {
        Privilege::User => format!("{BEGIN}; exec {limit}{words}"),
        Privilege::Sudo => sudo("-n"),
        Privilege::SudoWithPassword => sudo(&format!("-S -p '{}'", Mark::Password.text())),
    };
    Ok(format!("zkctl_lf=$(printf '\\n.'); zkctl_lf=${{zkctl_lf%.}}; {start}\n"))
}

/// One word for sh, on one line.
fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''").replace('\n', r#"'"$zkctl_lf"'"#))
}

pub(super) type Writer = Box<dyn AsyncWrite + Unpin + Send>;
pub(super) type Reader = BufReader<Box<dyn AsyncRead + Unpin + Send>>;

pub(super) enum Child {
    Local(tokio::process::Child),
    Ssh(openssh::Child<Arc<Session>>),
}

/// An sh on a host, and then the command that it has executed.
pub(super) struct Process {
    pub(super) child: Child,
    pub(super) stdin: Writer,
    pub(super) stdout: Reader,
    stderr: JoinHandle<Vec<u8>>,
    preamble: Vec<u8>,
}

impl Process {
    /// Starts sh on this machine. It gets its own process group, so that Ctrl-C reaches only zkctl: running work can finish,
    /// and locks stay held meanwhile.
    pub(super) fn local(kill_on_drop: bool) -> Result<Process, String> {
        let mut command = tokio::process::Command::new("sh");
        command.args(["-c", BOOTSTRAP]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.process_group(0).kill_on_drop(kill_on_drop);
        let mut child = command.spawn().map_err(|e| format!("sh: {e}"))?;
        let streams = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        Process::new(Child::Local(child), streams)
    }

    /// Starts sh in a new session of an ssh connection. `None` if sshd refuses the session.
    pub(super) async fn remote(session: &Arc<Session>) -> Result<Option<Process>, String> {
        let mut command = Arc::clone(session).arc_raw_command(format!("exec /bin/sh -c '{BOOTSTRAP}'"));
        command
            .stdin(openssh::Stdio::piped())
            .stdout(openssh::Stdio::piped())
            .stderr(openssh::Stdio::piped());
        let mut child = match command.spawn().await {
            Ok(child) => child,
            Err(openssh::Error::SshMux(error)) if error.to_string().contains("refused") => return Ok(None),
            Err(_) => return Err(ENDED.into()),
        };
        let streams = child.stdin().take().zip(child.stdout().take()).zip(child.stderr().take());
        Process::new(Child::Ssh(child), streams).map(Some)
    }

    fn new<I, O, E>(child: Child, streams: Option<((I, O), E)>) -> Result<Process, String>
    where
        I: AsyncWrite + Unpin + Send + 'static,
        O: AsyncRead + Unpin + Send + 'static,
        E: AsyncRead + Unpin + Send + 'static,
    {
        let ((stdin, stdout), stderr) = streams.ok_or("the command has no standard streams")?;
        let (stdin, stdout): (Writer, Reader) = (Box::new(stdin), BufReader::new(Box::new(stdout)));
        Ok(Process { child, stdin, stdout, stderr: tokio::spawn(drain(stderr)), preamble: Vec::new() })
    }

    /// Writes to stdin. A process that has ended shows that by the end of its output.
    pub(super) async fn send(&mut self, text: &str) {
        let _ = self.stdin.write_all(text.as_bytes()).await;
    }

    /// Reads up to the next mark. `None` if the output ends first.
    pub(super) async fn next_mark(&mut self) -> Option<Mark> {
        loop {
            self.preamble.push(self.stdout.read_u8().await.ok()?);
            let ends = |mark: &Mark| self.preamble.ends_with(mark.text().as_bytes());
            if let Some(mark) = [Mark::Sudo, Mark::Password, Mark::Begin].into_iter().find(ends) {
                self.preamble.clear();
                return Some(mark);
            }
            if self.preamble.len() > 2 * PREAMBLE_MAX {
                self.preamble.drain(..PREAMBLE_MAX);
            }
        }
    }

    /// The end of what was printed since the last mark.
    pub(super) fn preamble(&self) -> String {
        String::from_utf8_lossy(&self.preamble).into_owned()
    }

    /// The result of a process that ended before `Mark::Begin`. Its stdout is what followed the last mark.
    pub(super) async fn not_begun(mut self) -> Result<Output, String> {
        let preamble = std::mem::take(&mut self.preamble);
        Ok(Output { stdout: preamble, ..self.finish(&Input::None, None).await? })
    }

    /// Feeds the command its input, and collects its output until it ends.
    pub(super) async fn finish(self, input: &Input, output_file: Option<&Path>) -> Result<Output, String> {
        // A command that exits early closes its stdin. Report its output, not the broken pipe.
        let (_, stdout) = tokio::join!(feed(self.stdin, input), collect(self.stdout, output_file));
        let mut stderr = self.stderr.await.unwrap_or_default();
        let begin = Mark::Begin.text();
        stderr.drain(..memmem::find(&stderr, begin.as_bytes()).map_or(0, |at| at + begin.len()));
        let code = match self.child {
            Child::Local(mut child) => child.wait().await.map_err(|e| e.to_string())?.code(),
            Child::Ssh(child) => match child.wait().await {
                Ok(status) => status.code(),
                Err(openssh::Error::RemoteProcessTerminated) => None,
                // The library turns exit code 127 into this error, but the command's own output is more useful.
                Err(openssh::Error::Remote(error)) if error.kind() == io::ErrorKind::NotFound => Some(127),
                Err(_) => return Err(ENDED.into()),
            },
        };
        Ok(Output { code, stdout: stdout?, stderr })
    }
}

const ENDED: &str = "the ssh connection has ended";

/// Waits at most `limit` for a host.
pub(super) async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, String> {
    timeout(limit, work).await.map_err(|_| format!("nothing came back within {} s", limit.as_secs()))
}

/// Each read or write of a file is a call of another thread, so they are large.
const FILE_BUFFER: usize = 1 << 20;

async fn feed(mut stdin: Writer, input: &Input) -> io::Result<()> {
    match input {
        Input::None => {}
        Input::Bytes(bytes) => stdin.write_all(bytes).await?,
        Input::File(path) => {
            let mut file = BufReader::with_capacity(FILE_BUFFER, tokio::fs::File::open(path).await?);
            tokio::io::copy(&mut file, &mut stdin).await?;
        }
    }
    stdin.shutdown().await
}

async fn drain(mut from: impl AsyncRead + Unpin) -> Vec<u8> {
    let mut out = Vec::new();
    let _ = from.read_to_end(&mut out).await;
    out
}

/// Reads a command's stdout into memory or into a file. A write error closes the pipe, which terminates the command.
async fn collect(mut from: Reader, into: Option<&Path>) -> Result<Vec<u8>, String> {
    let Some(path) = into else { return Ok(drain(from).await) };
    let copied = async {
        let mut file = tokio::io::BufWriter::with_capacity(FILE_BUFFER, tokio::fs::File::create(path).await?);
        tokio::io::copy(&mut from, &mut file).await?;
        file.flush().await
    };
    copied.await.map_err(|e| format!("writing {}: {e}", path.display()))?;
    Ok(Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn values_stay_arguments_and_input_stays_input() {
        let values = ["a b; exit 9", "'\"\\$(exit 9)`exit 9`!", "\n1\n\n2\n", "", " é\t", "<zkctl:begin>"];
        let command = Command::script("printf '[%s]' \"$@\" | tee /dev/stderr\ncat; exit 3", values);
        let mut process = Process::local(true).unwrap();
        let line = line(&command, Privilege::User, true).unwrap();
        process.send(&format!("printf 'no line end'; echo noise >&2; {line}")).await;
        assert_eq!(process.next_mark().await, Some(Mark::Begin));
        let output = process.finish(&Input::Bytes(b"in\0put".into()), None).await.unwrap();
        let printed = values.map(|value| format!("[{value}]")).concat();
        assert_eq!(output, Output::example(3, &format!("{printed}in\0put"), &printed));
    }

    #[test]
    fn an_argument_is_not_cut_at_a_nul() {
        assert!(line(&Command::new(["rm", "/a\0/b"]), Privilege::User, true).is_err());
    }
}
