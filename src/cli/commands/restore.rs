//! `zkctl restore`.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::backup::open;
use super::prelude::*;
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
    /// Leave out what was written after this time, such as 2026-12-17T10:00:00Z; local time without the Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    to_time: Option<i64>,
    /// The cluster's name, instead of typing it
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    dry: DryRun,
}

fn zxid(text: &str) -> Result<Zxid, String> {
    Zxid::parse(text).ok_or_else(|| "write it as the servers do, such as 0x500000019".into())
}

/// Milliseconds since 1970. The whole of the given second is included.
fn time(text: &str) -> Result<i64, String> {
    let local = || text.parse::<DateTime>().and_then(|time| TimeZone::system().to_timestamp(time));
    let time = text.parse().or_else(|_| local());
    let time: jiff::Timestamp = time.map_err(|_| "write it as 2026-12-17T10:00:00Z".to_owned())?;
    Ok(time.as_second() * 1000 + 999)
}

impl Run for Restore {
    fn run(self, mut cli: Invocation) -> u8 {
        cli.confirm.clone_from(&self.confirm);
        cli.change(&self.dry, async |context| {
            let until = match (self.to_zxid, self.to_time) {
                (Some(zxid), _) => Until::Zxid(zxid),
                (None, Some(ms)) => Until::Time(ms),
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
    fn times_are_read_with_and_without_their_zone() {
        assert_eq!(time("1970-01-01T00:00:10Z"), Ok(10_999));
        assert_eq!(time("1970-01-01T01:00:10+01:00"), Ok(10_999));
        assert!(time("2026-12-17 10:00").is_ok() && time("yesterday").is_err());
    }
}
