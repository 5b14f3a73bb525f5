//! `zkctl restore`.

use jiff::Timestamp;

use super::prelude::*;
use super::snapshot::{rebuild, until};
use crate::cli::invocation::time;
use zkctl_ops::features::backup::history::{Moment, missed};
use zkctl_ops::features::backup::restorable::{self, Restorable};
use zkctl_ops::features::backup::store::Stage;
use zkctl_ops::features::backup::{refuse_directory_of_backups, restore};
use zkctl_ops::runner::event::Event;
use zkctl_proto::zxid::Zxid;
use zkctl_runtime::Database;

/// Replace the data of all servers with a backup
#[derive(Parser)]
#[command(name = "restore")]
#[command(after_help = "\
Examples
  zkctl restore prod-20261222T040000Z.tar.gz --dry-run
  zkctl restore prod-20261222T040000Z.tar.gz
  zkctl restore prod-20261222T040000Z.tar.gz --to-time 2026-12-22T03:59:00Z
  zkctl restore ./zookeeper/data --log-dir ./zookeeper/txlog

All servers stop during the restore. Each old database is kept next to the
restored database. Running clients reconnect and get new sessions. If the
ensemble has data, you must type the cluster's name, or pass it with --confirm.
For new machines, run `zkctl deploy` first.")]
pub(super) struct Restore {
    /// The backup, or a snapshot or data directory from zkctl or Apache ZooKeeper; - for standard input
    file: PathBuf,
    /// The dataLogDir of a data directory, if its txn logs are elsewhere
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
    /// Leave out what was written after this zxid
    #[arg(long, value_name = "ZXID", value_parser = zxid, conflicts_with = "to_time")]
    to_zxid: Option<Zxid>,
    /// Leave out what was written after this time, such as 2026-12-17T10:00:00Z; local time unless a zone
    /// is given. Also accepts seconds since
    /// 1970, or a duration before now such as 1h30m
    #[arg(long, value_name = "TIME", value_parser = time::instant)]
    to_time: Option<Timestamp>,
    /// Confirm with the cluster's name, to skip the prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    dry: DryRun,
}

pub(super) fn zxid(text: &str) -> Result<Zxid, String> {
    Zxid::parse(text).ok_or_else(|| "write the zxid in hexadecimal, such as 0x500000019".into())
}

/// The last millisecond of an instant's second: the whole of the given second is restored.
fn end_of_second(instant: Timestamp) -> Timestamp {
    Timestamp::from_millisecond(instant.as_second() * 1000 + 999).unwrap_or(instant)
}

/// The moment of `--to-zxid` or `--to-time`. A time is printed as it was understood.
pub(super) fn moment(zxid: Option<Zxid>, time: Option<Timestamp>) -> Option<Moment> {
    let time = time.map(end_of_second).inspect(|instant| time::announce("--to-time", *instant));
    zxid.map(Moment::Zxid).or(time.map(|instant| Moment::Time(instant.as_millisecond())))
}

/// The milliseconds since 1970 of a flag's time, which is printed as it was understood.
pub(super) fn announced(flag: &str, time: Option<Timestamp>) -> Option<i64> {
    time.inspect(|instant| time::announce(flag, *instant)).map(|instant| instant.as_millisecond())
}

impl Restore {
    /// The flags without which an advised command would change more than the operator has asked for.
    fn limits(&self) -> Vec<String> {
        let zxid = self.to_zxid.map(|zxid| ["--to-zxid".into(), zxid.to_string()]);
        let time = self.to_time.map(|time| ["--to-time".into(), time.to_string()]);
        zxid.or(time).into_iter().flatten().chain(self.dry.dry_run.then(|| "--dry-run".into())).collect()
    }
}

impl Run for Restore {
    fn run(self, mut cli: Invocation) -> u8 {
        cli.confirm.clone_from(&self.confirm);
        cli.change(&self.dry, async |context| {
            refuse_directory_of_backups(context, &self.file, &self.limits())?;
            let (moment, stage) = (moment(self.to_zxid, self.to_time), Stage::new(&std::env::temp_dir())?);
            let load = |dir: &Path, moment| {
                Database::read(dir, until(moment)).map(|database| (database.contents().clone(), database))
            };
            let source = (self.file.as_path(), self.log_dir.as_deref());
            let mut warnings = Vec::new();
            let Restorable { manifest, database, name } =
                restorable::open(source, moment, &stage.0, (rebuild, load), &mut warnings).await?;
            for text in warnings.into_iter().chain(missed(moment, manifest.contents.last_zxid)) {
                context.reporter.report(&Event::Warning(text));
            }
            let dir = stage.0.clone();
            let write = move |epoch| database.write_beginning(epoch, &dir).map_err(|e| e.to_string());
            restore(context, (&manifest, name.as_deref()), self.dry.dry_run, Box::new(write)).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_second_is_restored() {
        for text in ["1970-01-01T00:00:10Z", "1970-01-01T01:00:10.5+01:00", "@10"] {
            assert_eq!(end_of_second(time::instant(text).unwrap()).as_millisecond(), 10_999);
        }
    }
}
