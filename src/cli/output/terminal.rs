//! The messages and prompts of ssh logins. Prompts use the controlling terminal, so stdin and stdout may be pipes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use rustix::process::{Signal, getpgrp, kill_current_process_group};
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetpgrp, tcsetattr,
};
use tokio::time::sleep;

use super::progress::Progress;
use super::streams::err;
use zkctl_ops::hosts::transport::{Reply, Terminal};
use zkctl_ops::runner::event::{Event, Reporter as _};
use zkctl_runtime::own_binary;

/// How often the terminal is read. macOS cannot wait for /dev/tty, and a blocked thread could not be cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a prompt that Ctrl-C has ended waits for the signal to end the command.
const INTERRUPT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct LoginTerminal {
    progress: Arc<Progress>,
    /// What was reported. Many hosts cause the same warning, and `status --watch` logs in again and again.
    reported: Mutex<BTreeSet<String>>,
    /// Held during a prompt.
    prompting: tokio::sync::Mutex<()>,
}

impl LoginTerminal {
    pub(crate) fn new(progress: Arc<Progress>) -> LoginTerminal {
        LoginTerminal { progress, reported: Mutex::default(), prompting: tokio::sync::Mutex::default() }
    }

    fn report_once(&self, text: &str, report: impl FnOnce(String)) {
        if self.reported.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned()) {
            report(text.to_owned());
        }
    }
}

impl Terminal for LoginTerminal {
    fn note(&self, text: &str) {
        self.report_once(text, |text| self.progress.report(&Event::Note(text)));
    }

    fn waiting(&self, text: &str) {
        self.report_once(text, |text| self.progress.waiting(text));
    }

    fn warn(&self, text: &str) {
        self.report_once(text, |text| self.progress.report(&Event::Warning(text)));
    }

    fn helper(&self) -> Option<PathBuf> {
        // A job in the background would be stopped at its first prompt.
        let is_ours = io::stderr().is_terminal() && tcgetpgrp(io::stderr()) == Ok(getpgrp());
        is_ours.then(own_binary)?.ok()
    }

    fn ask<'a>(&'a self, prompt: &'a str, echo: bool) -> Reply<'a, Option<String>> {
        Box::pin(async move {
            let _prompting = self.prompting.lock().await;
            let _paused = self.progress.pause();
            match read_line(prompt, echo).await {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    let _ = kill_current_process_group(Signal::INT);
                    sleep(INTERRUPT_TIMEOUT).await;
                    None
                }
                line => line.ok(),
            }
        })
    }
}

/// The controlling terminal, with the settings that it gets back when this is dropped.
struct Tty {
    file: File,
    before: Termios,
}

impl Drop for Tty {
    fn drop(&mut self) {
        let _ = tcsetattr(&self.file, OptionalActions::Now, &self.before);
        let _ = self.file.write_all(b"\n");
    }
}

/// Reads a line. Ctrl-C ends it with `Interrupted`, and not by a signal, which could leave the terminal without echo.
async fn read_line(prompt: &str, echo: bool) -> io::Result<String> {
    let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open("/dev/tty", flags, Mode::empty())?);
    let mut tty = Tty { before: tcgetattr(&file)?, file };
    let mut settings = tty.before.clone();
    let interrupt = settings.special_codes[SpecialCodeIndex::VINTR];
    settings.special_codes[SpecialCodeIndex::VEOL] = interrupt;
    settings.local_modes.remove(LocalModes::ISIG | LocalModes::ECHONL);
    settings.local_modes.insert(LocalModes::ICANON);
    settings.local_modes.set(LocalModes::ECHO, echo);
    tcsetattr(&tty.file, OptionalActions::Flush, &settings)?;
    err(prompt);
    let mut line = Vec::new();
    loop {
        let mut byte = [0];
        match tty.file.read(&mut byte) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) if byte[0] == interrupt => return Err(io::ErrorKind::Interrupted.into()),
            Ok(_) if b"\r\n".contains(&byte[0]) => return Ok(String::from_utf8_lossy(&line).into_owned()),
            Ok(_) => line.push(byte[0]),
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                sleep(POLL_INTERVAL).await
            }
            Err(error) => return Err(error),
        }
    }
}
