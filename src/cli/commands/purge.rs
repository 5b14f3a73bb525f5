//! `zkctl purge`, which `bin/zkCleanup.sh` calls.

use super::prelude::*;
use zkctl_ops::features::files::purge::{PurgeError, find, remove};
use zkctl_ops::hosts::agent::data_directories;
use zkctl_proto::time::rfc3339;

/// Delete snapshots and logs that are no longer needed
#[derive(Parser)]
#[command(name = "purge", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl purge -c /data/server/zk1/conf/zoo.cfg -n 5
  zkctl purge /data/server/zk1/data /data/server/zk1/txlog -n 3 --dry-run

The command keeps the newest COUNT intact snapshots and the logs that they need.
The server may be running. The server also purges automatically, according to
autopurge.* in its zoo.cfg. bin/zkCleanup.sh on the hosts takes the same
arguments as Apache ZooKeeper's script.")]
pub(super) struct Purge {
    /// dataDir and dataLogDir, in any order; only one directory if they are the same
    #[arg(value_name = "DIR", conflicts_with = "config", required_unless_present = "config", num_args = 1..=2)]
    directories: Vec<PathBuf>,
    /// Take the directories from this zoo.cfg
    #[arg(short, long, value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// How many of the newest snapshots to keep; at least 3
    #[arg(short = 'n', long, value_name = "COUNT")]
    count: usize,
    /// Show what would be deleted, and delete nothing
    #[arg(long)]
    dry_run: bool,
}

impl Run for Purge {
    fn run(self, cli: Invocation) -> u8 {
        if let Err(failure) = cli.refuse_inventory("`purge` deletes files in directories of this machine") {
            return cli.screen.print_error(&failure);
        }
        let directories = match &self.config {
            None => self.directories.clone(),
            Some(config) => match data_directories(config) {
                Ok(directories) => directories.into(),
                Err(why) => return refuse(exit::INVALID, &why),
            },
        };
        let found = match find(&directories, self.count) {
            Ok(found) => found,
            Err(error @ PurgeError::TooFew(_)) => return refuse(exit::USAGE, &error.to_string()),
            Err(error) => return refuse(exit::FAILED, &format!("{error}; nothing was deleted")),
        };
        for file in &found {
            if self.dry_run {
                out(&format!("would remove {}\n", file.display()));
                continue;
            }
            match remove(file) {
                // Apache ZooKeeper's message.
                Ok(written) => out(&format!("Removing file: {}\t{}\n", rfc3339(written), file.display())),
                Err(error) => return refuse(exit::FAILED, &error.to_string()),
            }
        }
        0
    }
}
