//! A log that its writer may not have finished. A test gets its text only by waiting for a line.
//!
//! A zkctl server queues its lines for a thread, which may write a line long after clients have seen the event. The thread
//! keeps the order of the lines. To show that a line is absent, wait for a later line, or use `Server::complete_log`.

use crate::wait::until;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// A source of log lines: a file, or a command such as `zkctl logs` or `journalctl`.
pub struct Log<'a> {
    read: Box<dyn Fn() -> String + 'a>,
}

impl<'a> Log<'a> {
    /// The log in a file, which need not exist yet.
    pub fn file(path: PathBuf) -> Log<'a> {
        Log::of(move || whole_lines(&path, 0))
    }

    /// The log that each call of `read` returns from its beginning.
    pub fn of(read: impl Fn() -> String + 'a) -> Log<'a> {
        Log { read: Box::new(read) }
    }

    /// Waits until the text satisfies `holds`, and returns that text. `holds` may repeat the action that causes a line.
    #[track_caller]
    pub fn wait_until(&self, what: &str, mut holds: impl FnMut(&str) -> bool) -> String {
        until(what, || Some(self.peek()).filter(|text| holds(text)))
    }

    /// Waits until `part` is logged. The returned text has all lines that were logged before `part`, and maybe later ones.
    #[track_caller]
    pub fn wait_for(&self, part: &str) -> String {
        self.wait_until(&format!("`{part}` is logged"), |text| text.contains(part))
    }

    /// Waits for a line that has all these parts, and returns the first such line.
    #[track_caller]
    pub fn wait_for_line(&self, parts: &[&str]) -> String {
        let has_all = |line: &&str| parts.iter().all(|part| line.contains(part));
        until(&format!("a line with {parts:?} is logged"), || {
            self.peek().lines().find(has_all).map(str::to_owned)
        })
    }

    /// The text that has arrived by now, for failure messages and for choosing the moment of a fault. No assertion may
    /// depend on it, so `tests/tidy.rs` lists each use outside the harness.
    pub fn peek(&self) -> String {
        (self.read)()
    }
}

/// The lines of a file from a byte offset on, without a last line that is still being written.
pub(crate) fn whole_lines(path: &Path, offset: u64) -> String {
    let Ok(mut file) = File::open(path) else { return String::new() };
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(offset)).unwrap();
    file.read_to_end(&mut bytes).unwrap();
    let end = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    String::from_utf8_lossy(&bytes[..end]).into_owned()
}
