//! `zkctl restore`.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::backup::open;
use super::prelude::*;
use crate::cli::invocation::time;
use zkctl_ops::backup::store::{Stage, in_background};
use zkctl_proto::zxid::Zxid;
use zkctl_runtime::Until;

/// Replace the data of all servers with a backup
#[derive(Parser)]
#[command(name = "restore")]
#[command(after_help = "\
Examples
  zkctl restore prod-20261222T040000Z.tar.gz --dry-run
  zkctl restore prod-20261222T040000Z.tar.gz
  zkctl restore prod-20261222T040000Z.tar.gz --to-time 2026-12-22T03:59:00Z

All servers stop for it. Their old databases stay beside the new ones. Clients
that stayed up reconnect and get new sessions. Over an ensemble with data, the
cluster's name has to be typed; where there is no terminal, --confirm gives it.
For new machines, run `zkctl deploy` first.")]
pub(super) struct Restore {
    /// The backup; - for standard input
    file: PathBuf,
    /// Leave out what was written after this zxid
    #[arg(long, value_name = "ZXID", value_parser = zxid, conflicts_with = "to_time")]
    to_zxid: Option<Zxid>,
    /// Leave out what was written after this time, such as 2026-12-17T10:00:00Z; local time without a zone. Also seconds since 1970, or 1h30m for so long ago
    #[arg(long, value_name = "TIME", value_parser = local_time)]
    to_time: Option<Timestamp>,
    /// The cluster's name, instead of typing it
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    dry: DryRun,
}

pub(super) fn zxid(text: &str) -> Result<Zxid, String> {
    Zxid::parse(text).ok_or_else(|| "write it as the servers do, such as 0x500000019".into())
}

pub(super) fn local_time(text: &str) -> Result<Timestamp, String> {
    time::instant(text, &TimeZone::system())
}

/// The last millisecond of an instant's second: the whole of the given second is restored.
pub(super) fn end_of_second(instant: Timestamp) -> Timestamp {
    Timestamp::from_millisecond(instant.as_second() * 1000 + 999).unwrap_or(instant)
}

impl Run for Restore {
    fn run(self, mut cli: Invocation) -> u8 {
        cli.confirm.clone_from(&self.confirm);
        cli.change(&self.dry, async |context| {
            let until = match (self.to_zxid, self.to_time.map(end_of_second)) {
                (Some(zxid), _) => Until::Zxid(zxid),
                (None, Some(instant)) => {
                    time::announce("--to-time", instant);
                    Until::Time(instant.as_millisecond())
                }
                (None, None) => Until::End,
            };
            let stage = Stage::new(&std::env::temp_dir())?;
            let (file, dir) = (context.directory.join(&self.file), stage.0.clone());
            let file = if self.file.as_os_str() == "-" { self.file.clone() } else { file };
            let (manifest, database) = in_background(move || open(&file, &dir, until)).await?;
            let dir = stage.0.clone();
            let write = move |epoch| database.write_beginning(epoch, &dir).map_err(|e| e.to_string());
            zkctl_ops::backup::restore(context, &manifest, self.dry.dry_run, Box::new(write)).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_second_is_restored() {
        for text in ["1970-01-01T00:00:10Z", "1970-01-01T01:00:10.5+01:00", "@10"] {
            assert_eq!(end_of_second(local_time(text).unwrap()).as_millisecond(), 10_999);
        }
    }
}
