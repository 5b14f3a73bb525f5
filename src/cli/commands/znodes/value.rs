//! Where `set` and `create` take a value from. Its bytes are never converted.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read};

use crate::cli::commands::prelude::*;

/// Longer input is refused before it fills the memory.
const VALUE_MB_MAX: u64 = 256;

#[derive(Args)]
pub(super) struct ValueSource {
    /// The value. Use - to read standard input. With no value and no --file, standard input is read unless it is a terminal
    #[arg(allow_negative_numbers = true)]
    value: Option<OsString>,
    /// Take the value from this file
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    file: Option<PathBuf>,
}

impl ValueSource {
    /// `None` if no source is named, and standard input is a terminal or empty.
    pub(super) fn read(&self) -> Result<Option<Vec<u8>>, Failure> {
        let stdin = || read_all("standard input", Ok(io::stdin()));
        match (&self.value, &self.file) {
            (Some(value), _) if value != "-" => Ok(Some(value.as_encoded_bytes().to_vec())),
            (_, Some(file)) if file != Path::new("-") => {
                read_all(&format!("--file {}", file.display()), File::open(file)).map(Some)
            }
            (None, None) if io::stdin().is_terminal() => Ok(None),
            (None, None) => Ok(Some(stdin()?).filter(|bytes| !bytes.is_empty())),
            _ => stdin().map(Some),
        }
    }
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
