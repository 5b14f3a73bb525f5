//! Where `set` and `create` take a value from. Its bytes are never converted.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use crate::cli::commands::prelude::*;
use crate::cli::invocation::stdin::{Sharing, sharing};
use zkctl_ops::features::data::counted;

/// Longer input is refused before it fills the memory.
const VALUE_MB_MAX: u64 = 256;
/// If standard input was not named and has not ended after this long, the command says what it waits for.
const PATIENCE: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(super) struct ValueSource {
    /// The value. Use - to read standard input. With no value and no --file, standard input is read unless it is a terminal or
    /// known to be the shell's script
    #[arg(allow_negative_numbers = true)]
    value: Option<OsString>,
    /// Take the value from this file
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    file: Option<PathBuf>,
}

impl ValueSource {
    /// The value for the znode at `path`. `None` if no source is named, and standard input is a terminal, a script or empty.
    pub(super) fn read(&self, cli: &Invocation, path: &str) -> Result<Option<Vec<u8>>, Failure> {
        match (&self.value, self.file(), &self.file) {
            (Some(value), ..) if value != "-" => Ok(Some(value.as_encoded_bytes().to_vec())),
            (_, Some(file), _) => read_all(&format!("--file {}", file.display()), File::open(file)).map(Some),
            (None, _, None) if io::stdin().is_terminal() => Ok(None),
            (None, _, None) => read_unnamed(cli, path),
            _ => {
                if sharing() == Sharing::Script {
                    cli.warn(&format!(
                        "standard input is the shell's script, so the rest of the script becomes the value of {path} and does not run"
                    ));
                }
                read_stdin().map(Some)
            }
        }
    }

    /// Whether `read` will take the value from an input that may be meant for another program.
    pub(super) fn is_doubtful(&self) -> bool {
        self.value.is_none() && self.file.is_none() && matches!(sharing(), Sharing::Shared | Sharing::Unknown)
    }

    /// The file of `--file`, unless that is standard input.
    pub(super) fn file(&self) -> Option<&Path> {
        self.file.as_deref().filter(|file| *file != Path::new("-"))
    }
}

/// Reads standard input, which the user may not have meant as the value.
fn read_unnamed(cli: &Invocation, path: &str) -> Result<Option<Vec<u8>>, Failure> {
    let shares = match sharing() {
        Sharing::Script => {
            cli.warn(&format!(
                "{path} was given no value, and standard input is the shell's script, so it was not read. For an empty value, pass ''"
            ));
            return Ok(None);
        }
        Sharing::Shared => Some("shares"),
        Sharing::Unknown => Some("may share"),
        Sharing::Own => None,
    };
    let (reading, ended) = channel::<()>();
    let value = std::thread::scope(|scope| {
        scope.spawn(move || {
            if ended.recv_timeout(PATIENCE) == Err(RecvTimeoutError::Timeout) {
                err(&format!(
                    "waiting for the value of {path} on standard input; for an empty value, pass ''\n"
                ));
            }
        });
        let value = read_stdin();
        drop(reading);
        value
    })?;
    if let Some(shares) = shares.filter(|_| !value.is_empty()) {
        cli.warn(&format!(
            "the value for {path} ({}) was read from standard input, which the calling process {shares}, so it may be the rest of a \
             loop's input or of a script. Pass '' for an empty value, or - to read standard input without this warning",
            counted(value.len() as u64, "byte")
        ));
    }
    Ok(Some(value).filter(|value| !value.is_empty()))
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
    Err(Failure::new(exit::USAGE, format!("{name}: {why}")).state("nothing was changed"))
}
