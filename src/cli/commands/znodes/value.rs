//! Where `set` and `create` take a value from. Its bytes are never converted.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use crate::cli::commands::prelude::*;
use crate::cli::invocation::stdin::{Sharing, has_ended, sharing};

/// Longer input is refused before it fills the memory.
const VALUE_MB_MAX: u64 = 256;
/// If standard input was not named and has not ended after this long, the command says what it waits for. If the input is
/// shared, the command is refused.
const STDIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The names under which `--file` reads standard input.
const STDIN_FILES: [&str; 3] = ["-", "/dev/stdin", "/dev/fd/0"];

#[derive(Args)]
pub(super) struct ValueSource {
    /// The value. Use - to read standard input. With no value and no --file, a pipe or file on standard input is read if it is meant
    /// for this command alone
    #[arg(allow_negative_numbers = true)]
    value: Option<OsString>,
    /// Take the value from this file, which must not be empty
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    file: Option<PathBuf>,
}

fn refusal(what: String) -> Failure {
    Failure::new(exit::USAGE, what).state("nothing was changed")
}

impl ValueSource {
    /// The value for the znode at `path`. `None` if no source is named, and standard input is a terminal, a script or empty.
    pub(super) fn read(&self, cli: &Invocation, path: &str) -> Result<Option<Vec<u8>>, Failure> {
        cli.refuse_second_inventory("value")?;
        match (&self.value, &self.file) {
            (Some(value), _) if value != "-" => Ok(Some(value.as_encoded_bytes().to_vec())),
            (_, Some(file)) => read_file(file, path).map(Some),
            (None, None) if io::stdin().is_terminal() => Ok(None),
            (None, None) => read_unnamed(path),
            _ => refuse_script(path).and_then(|()| read_stdin()).map(Some),
        }
    }
}

/// A failed command leaves an empty file, which must not erase a value.
fn read_file(file: &Path, path: &str) -> Result<Vec<u8>, Failure> {
    if STDIN_FILES.iter().any(|name| file == Path::new(name)) {
        refuse_script(path)?;
    }
    let name = format!("--file {}", file.display());
    let value = if file == "-" { read_stdin()? } else { read_all(&name, File::open(file))? };
    if value.is_empty() {
        return Err(refusal(format!("{name} is empty")).next(
            "pass '' for an empty value; or pass - and the file on standard input, to accept an empty file",
        ));
    }
    Ok(value)
}

fn refuse_script(path: &str) -> Result<(), Failure> {
    if sharing() != Sharing::Script {
        return Ok(());
    }
    let what = format!(
        "standard input is the shell's script, so the rest of the script would become the value of {path}"
    );
    Err(refusal(what).next("give the command an input of its own, with a pipe or a here-document"))
}

/// Reads standard input, unless it may be meant for another program.
fn read_unnamed(path: &str) -> Result<Option<Vec<u8>>, Failure> {
    let doubt = match sharing() {
        Sharing::Own => return read_own(path).map(|value| Some(value).filter(|value| !value.is_empty())),
        Sharing::Script => return Ok(None),
        _ if has_ended(STDIN_TIMEOUT) => return Ok(None),
        Sharing::Shared => "is shared with the calling process",
        Sharing::Unknown => "may be shared with the calling process, which zkctl cannot inspect",
    };
    Err(refusal(format!("{path} was given no value, and standard input {doubt}"))
        .next("pass '' for an empty value, or - to read standard input"))
}

fn read_own(path: &str) -> Result<Vec<u8>, Failure> {
    let (reading, ended) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            if ended.recv_timeout(STDIN_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
                err(&format!(
                    "waiting for the value of {path} on standard input; for an empty value, pass ''\n"
                ));
            }
        });
        let value = read_stdin();
        drop(reading);
        value
    })
}

fn read_stdin() -> Result<Vec<u8>, Failure> {
    read_all("standard input", Ok(io::stdin()))
}

fn read_all(name: &str, input: io::Result<impl Read>) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let why = match input.and_then(|input| input.take(VALUE_MB_MAX << 20).read_to_end(&mut bytes)) {
        Ok(len) if (len as u64) < VALUE_MB_MAX << 20 => return Ok(bytes),
        Ok(_) => format!("the value is {VALUE_MB_MAX} MB or more, but a znode usually holds at most 1 MB"),
        Err(error) => error.to_string(),
    };
    Err(refusal(format!("{name}: {why}")))
}
