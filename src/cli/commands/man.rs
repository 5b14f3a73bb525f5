//! `zkctl man`: writes zkctl.1 and a page for each command.

use super::prelude::*;

/// Write man pages into a directory
#[derive(Parser)]
#[command(name = "man", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl man /usr/local/share/man/man1
  zkctl man .")]
pub(super) struct Man {
    /// The directory
    directory: PathBuf,
}

impl Run for Man {
    fn run(self, cli: Invocation) -> u8 {
        let write = |()| clap_mangen::generate_to((cli.definition)(), &self.directory);
        let written = std::fs::create_dir_all(&self.directory).and_then(write);
        written.map_or_else(
            |error| refuse(exit::FAILED, &format!("{}: {error}", self.directory.display())),
            |()| 0,
        )
    }
}
