//! Brings ssh's prompts to zkctl, which asks the operator once for all hosts.
//!
//! ssh runs `SSH_ASKPASS` for each prompt. That is a link to zkctl, which relays prompt and answer over a socket in the login's
//! private directory. Before OpenSSH 8.4, ssh does so only without a controlling terminal, so it is started in a new session.

use std::io::{self, Read as _, Write};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};

use rustix::process::{Signal, kill_current_process_group, setsid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::process::Command;

/// The names by which the binary knows its two roles.
const ASKPASS: &str = "zkctl-askpass";
const SETSID: &str = "zkctl-setsid";
const SOCKET: &str = "prompts";

/// If this process was started as a helper of ssh, does that work and returns the exit code. `stdout` gets the answer.
pub fn run_as_helper(stdout: impl Write) -> Option<u8> {
    let mut arguments = std::env::args_os();
    let name = PathBuf::from(arguments.next()?);
    if name.ends_with(SETSID) {
        let _ = setsid();
        let _ = std::process::Command::new("ssh").args(arguments).exec();
        return Some(127);
    }
    name.ends_with(ASKPASS).then(|| {
        let prompt = arguments.next().unwrap_or_default();
        u8::from(relay(&name.with_file_name(SOCKET), &prompt.to_string_lossy(), stdout).is_err())
    })
}

fn relay(socket: &Path, prompt: &str, mut stdout: impl Write) -> io::Result<()> {
    let kind = std::env::var("SSH_ASKPASS_PROMPT").unwrap_or_default();
    // Such as whether to add a key to the agent, which a login does not need.
    if kind == "confirm" {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let mut stream = std::os::unix::net::UnixStream::connect(socket)?;
    stream.write_all(format!("{kind}\n{prompt}").as_bytes())?;
    stream.shutdown(std::net::Shutdown::Write)?;
    let mut answer = Vec::new();
    if stream.read_to_end(&mut answer).unwrap_or(0) == 0 {
        // zkctl is gone. ssh would go on with empty passwords, which count as failed logins.
        kill_current_process_group(Signal::TERM)?;
    }
    stdout.write_all(&answer).and_then(|()| stdout.flush())
}

/// Receives the prompts of one ssh and its jump hosts.
pub(super) struct Prompts(UnixListener);

pub(super) struct Prompt {
    pub(super) text: String,
    /// Whether it only informs, such as that a security key waits for a touch.
    pub(super) is_notice: bool,
    stream: UnixStream,
}

impl Prompts {
    /// Returns an ssh command without arguments, and its prompts. It will lead its own process group.
    pub(super) fn ssh(helper: &Path, dir: &Path) -> io::Result<(Command, Prompts)> {
        std::os::unix::fs::symlink(helper, dir.join(ASKPASS))?;
        let mut ssh = Command::new(helper);
        ssh.arg0(SETSID).env("SSH_ASKPASS", dir.join(ASKPASS)).env("SSH_ASKPASS_REQUIRE", "force");
        if std::env::var_os("DISPLAY").is_none_or(|display| display.is_empty()) {
            ssh.env("DISPLAY", "zkctl");
        }
        Ok((ssh, Prompts(UnixListener::bind(dir.join(SOCKET))?)))
    }

    /// Waits for a helper. Cancel safe.
    pub(super) async fn accept(prompts: Option<&Prompts>) -> io::Result<UnixStream> {
        match prompts {
            Some(Prompts(listener)) => Ok(listener.accept().await?.0),
            None => std::future::pending().await,
        }
    }
}

impl Prompt {
    pub(super) async fn read(mut stream: UnixStream) -> io::Result<Prompt> {
        let mut said = String::new();
        stream.read_to_string(&mut said).await?;
        let (kind, text) = said.split_once('\n').unwrap_or_default();
        // A server can choose the text.
        let text = text.replace(|c: char| c.is_control() && c != '\n', "");
        Ok(Prompt { text, is_notice: kind == "none", stream })
    }

    pub(super) async fn answer(mut self, line: &str) {
        let _ = self.stream.write_all(format!("{line}\n").as_bytes()).await;
    }
}
