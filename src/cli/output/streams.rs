//! Writing to stdout and stderr. Control characters are escaped for a terminal, and in messages; results reach a pipe unchanged.

use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::sync::{LazyLock, OnceLock};

use serde::Serialize;

use super::escape::{for_file, for_terminal, own_sequences};
use zkctl_ops::base::failure::exit;

/// Why a result could not be written to stdout, unless its reader had gone.
static WRITE_FAILURE: OnceLock<String> = OnceLock::new();

/// Writes to stdout. A closed pipe (as after `head`) is no error.
pub(crate) fn out(text: &str) {
    let _ = try_out(text);
}

/// Like `out`, for a caller that must know whether the text was written.
pub(crate) fn try_out(text: &str) -> io::Result<()> {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
    write(io::stdout().lock(), *IS_TERMINAL, text).inspect_err(on_lost_output)
}

/// A write to stdout has failed.
pub(crate) fn on_lost_output(error: &io::Error) {
    if error.kind() != io::ErrorKind::BrokenPipe {
        WRITE_FAILURE.get_or_init(|| error.to_string());
    }
}

/// The exit code of a command that has returned `code`. It has not succeeded if a part of its output was lost, as on a full disk.
pub(crate) fn final_code(code: u8) -> u8 {
    match WRITE_FAILURE.get() {
        Some(why) => {
            refuse(code.max(exit::FAILED), &format!("the output is incomplete: writing to stdout: {why}"))
        }
        None => code,
    }
}

/// Many lines for stdout. They are written in large pieces, and when this is dropped.
#[derive(Default)]
pub(crate) struct Lines {
    text: String,
    is_closed: bool,
}

impl Lines {
    const PIECE_BYTES: usize = 64 << 10;

    pub(crate) fn add(&mut self, line: fmt::Arguments<'_>) {
        let _ = fmt::write(&mut self.text, line);
        self.text.push('\n');
        if self.text.len() >= Lines::PIECE_BYTES {
            self.flush();
        }
    }

    pub(crate) fn flush(&mut self) {
        self.is_closed |= try_out(&self.text).is_err();
        self.text.clear();
    }

    /// False once the reader has gone, as after `head`.
    pub(crate) fn is_read(&self) -> bool {
        !self.is_closed
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.flush();
    }
}

/// Writes a message to stderr. It is escaped also for a pipe or a file, since `tee` and the logs of CI jobs end at a terminal.
pub(crate) fn err(text: &str) {
    let _ = write(io::stderr().lock(), true, text);
}

/// Passes on what another program has written to its stderr.
pub(crate) fn relay_err(text: &str) {
    let _ = write(io::stderr().lock(), io::stderr().is_terminal(), text);
}

fn write(mut stream: impl Write, escapes: bool, text: &str) -> io::Result<()> {
    let text = if escapes { for_terminal(text).into() } else { for_file(text) };
    stream.write_all(text.as_bytes())?;
    stream.flush()
}

/// Whether the stream is a terminal that understands escape sequences.
pub(crate) fn can_redraw(stream: impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Writes indented JSON to stdout.
pub(crate) fn print_json(value: &impl Serialize) {
    out(&json_text(value));
}

/// Indented JSON with a final newline.
pub(crate) fn json_text(value: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(value);
    text.unwrap_or_else(|error| serde_json::json!({ "error": error.to_string() }).to_string()) + "\n"
}

/// Prints an error and returns `code`.
pub(crate) fn refuse(code: u8, why: &str) -> u8 {
    err(&format!("error: {why}\n"));
    code
}

/// The text in the ANSI style `code`, if `colour` is set. Only the functions of this module can print the result.
pub(crate) fn paint(colour: bool, code: &str, text: &str) -> String {
    let style = |code: &str| own_sequences(&format!("\x1b[{code}m"));
    if colour { format!("{}{text}{}", style(code), style("0")) } else { text.to_owned() }
}
