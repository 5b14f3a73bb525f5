//! `zkctl backup` and `zkctl restore`: their flags and output, and the files on this machine.

use std::fs::{self, File};
use std::io::{self, BufReader, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::json;

use super::arguments::{Dry, Output};
use super::operate::Screen;
use super::{complete, err, out, refuse, show};
use zkctl_ops::backup::archive::unpack;
use zkctl_ops::backup::manifest::Manifest;
use zkctl_ops::backup::store::{Stage, purge, write_archive};
use zkctl_ops::failure::{Failure, exit};
use zkctl_ops::verbs::{Context, Outcome};
use zkctl_proto::format::contents::{Contents, Digest};
use zkctl_proto::zxid::Zxid;
use zkctl_runtime::{Database, Until};

/// `backup`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct Backup {
    #[command(subcommand)]
    pub(super) verb: Option<BackupVerb>,
    /// Take the files of this node; one that serves and does not lead unless given
    #[arg(add = complete::nodes())]
    node: Option<String>,
    /// The directory that gets the backup; - for standard output
    #[arg(long, value_name = "DIR", required = true)]
    to: Option<PathBuf>,
    /// Delete all but the newest N backups of this cluster in DIR afterwards
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
}

/// Those of `backup` that read one.
#[derive(Debug, Subcommand)]
pub(super) enum BackupVerb {
    /// Read backups, and say what is in them
    Verify {
        /// The backups
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

/// `restore`.
#[derive(Debug, Args)]
pub(super) struct Restore {
    /// The backup; - for standard input
    file: PathBuf,
    /// Leave out what was written after this zxid
    #[arg(long, value_name = "ZXID", value_parser = zxid, conflicts_with = "to_time")]
    to_zxid: Option<Zxid>,
    /// Leave out what was written after this time, such as 2026-12-17T10:00:00Z; local time without the Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    to_time: Option<i64>,
    /// The cluster's name, where nobody can be asked for it
    #[arg(long, value_name = "NAME")]
    pub(super) confirm: Option<String>,
    #[command(flatten)]
    pub(super) dry: Dry,
}

fn zxid(text: &str) -> Result<Zxid, String> {
    Zxid::parse(text).ok_or_else(|| "write it as the servers do, such as 0x500000019".into())
}

/// Milliseconds since 1970. Txns have milliseconds, so all of a second counts.
fn time(text: &str) -> Result<i64, String> {
    let local = || text.parse::<DateTime>().and_then(|time| TimeZone::system().to_timestamp(time));
    let time = text.parse().or_else(|_| local());
    let time: jiff::Timestamp = time.map_err(|_| "write it as 2026-12-17T10:00:00Z".to_owned())?;
    Ok(time.as_second() * 1000 + 999)
}

fn failed(why: impl ToString) -> Failure {
    Failure::new(exit::FAILED, why.to_string())
}

/// Does what takes long without holding up the signals of the operator.
async fn aside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|e| Err(failed(e)))
}

fn read(dir: &Path) -> Result<Contents, String> {
    Database::read(dir, Until::End).map(|database| database.contents().clone())
}

/// Takes a backup.
pub(super) async fn backup(context: &Context, wanted: &Backup, screen: &Screen) -> Result<u8, Failure> {
    let Some(to) = &wanted.to else { return Ok(exit::USAGE) };
    let to_stdout = to.as_os_str() == "-";
    if to_stdout && wanted.keep.is_some() {
        return Err(Failure::new(
            exit::USAGE,
            "--keep needs a directory: what standard output becomes is not known",
        ));
    }
    if to_stdout && io::stdout().is_terminal() {
        let failure = Failure::new(exit::USAGE, "a backup is no text, and standard output is this terminal");
        return Err(failure.next("send it to a file or a program: `zkctl backup --to - >FILE`"));
    }
    let dir = if to_stdout { std::env::temp_dir() } else { context.directory.join(to) };
    fs::create_dir_all(&dir).map_err(|e| failed(format!("{}: {e}", dir.display())))?;
    let stage = Stage::new(&dir)?;
    let manifest = zkctl_ops::backup::backup(context, wanted.node.as_deref(), &stage.0, read).await?;
    let (staged, told) = (stage.0.clone(), manifest.clone());
    let (name, archive) = aside(move || {
        let name = format!("{}-{}", manifest.cluster, manifest.taken.replace([':', '-'], ""));
        let archive = staged.join("archive");
        write_archive(&staged, &name, manifest, &archive).map(|()| (name, archive))
    })
    .await?;
    if to_stdout {
        aside(move || copy_out(&archive)).await?;
        err(&format!("{}{}", summary(&told), "the backup is on standard output\n"));
        return Ok(0);
    }
    let file = dir.join(format!("{name}.tar.gz"));
    let renamed = fs::rename(&archive, &file).and_then(|()| File::open(&dir)?.sync_all());
    renamed.map_err(|e| failed(format!("{}: {e}", file.display())))?;
    drop(stage);
    let removed = wanted.keep.map_or(Ok(Vec::new()), |keep| purge(&dir, &told.cluster, keep as usize))?;
    if screen.json {
        out(&show::json(&json!({ "schema": 1, "file": file, "backup": told, "removed": removed })));
        return Ok(0);
    }
    out(&format!("{}{}\n", summary(&told), file.display()));
    for old in removed {
        out(&format!("removed {}\n", old.display()));
    }
    Ok(0)
}

/// Nothing comes out before the backup is known to be whole. A reader that goes too early fails the backup.
fn copy_out(archive: &Path) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    let copied = File::open(archive).and_then(|mut file| io::copy(&mut file, &mut stdout));
    copied.and_then(|_| stdout.flush()).map_err(|e| failed(format!("writing to standard output: {e}")))
}

/// What is in a backup, for people.
fn summary(manifest: &Manifest) -> String {
    let Contents { first_zxid, last_zxid, last_time, znodes, bytes, ephemerals, sessions, digest } =
        &manifest.contents;
    let time = last_time.as_deref().map(|time| format!(" of {time}")).unwrap_or_default();
    let note = match digest {
        Digest::Differs => "\nwarning: the znodes are not those that the leader had",
        Digest::Same | Digest::Absent => "",
    };
    format!(
        "cluster {}, from {} at {}\n{znodes} znodes with {bytes} bytes, {ephemerals} of them ephemeral; {sessions} sessions\n\
         up to zxid {last_zxid}{time}; can be restored as of each zxid since {first_zxid}{note}\n",
        manifest.cluster, manifest.node, manifest.taken
    )
}

/// Reads an archive and the database in it, as of a moment. The manifest then says what is there.
fn open(file: &Path, stage: &Path, until: Until) -> Result<(Manifest, Database), Failure> {
    let named = |why: String| match file.as_os_str() == "-" {
        true => failed(format!("standard input: {why}")),
        false => failed(format!("{}: {why}", file.display())),
    };
    let manifest = match file.as_os_str() == "-" {
        true => unpack(io::stdin().lock(), Some(stage)),
        false => unpack(BufReader::new(File::open(file).map_err(|e| named(e.to_string()))?), Some(stage)),
    };
    let manifest = manifest.map_err(|e| named(e.to_string()))?;
    let database = Database::read(stage, until).map_err(named)?;
    let contents = database.contents().clone();
    if until == Until::End && contents != manifest.contents {
        return Err(named("the database in it is not the one that was backed up".into()));
    }
    Ok((Manifest { contents, ..manifest }, database))
}

/// Runs `backup verify`; answers the exit code.
pub(super) fn verify(files: &[PathBuf], output: Output) -> u8 {
    let mut code = 0;
    for file in files {
        let opened = Stage::new(&std::env::temp_dir()).and_then(|stage| open(file, &stage.0, Until::End));
        match opened {
            Ok((manifest, _)) if output == Output::Json => {
                out(&format!("{}\n", json!({ "schema": 1, "file": file, "backup": manifest })));
            }
            Ok((manifest, _)) => out(&format!("{}: whole\n{}", file.display(), summary(&manifest))),
            Err(failure) => code = refuse(failure.exit, &failure.what),
        }
    }
    code
}

/// Restores a backup.
pub(super) async fn restore(context: &Context, wanted: &Restore) -> Result<Outcome, Failure> {
    let until = match (wanted.to_zxid, wanted.to_time) {
        (Some(zxid), _) => Until::Zxid(zxid),
        (None, Some(ms)) => Until::Time(ms),
        (None, None) => Until::End,
    };
    let stage = Stage::new(&std::env::temp_dir())?;
    let (file, dir) = (context.directory.join(&wanted.file), stage.0.clone());
    let file = if wanted.file.as_os_str() == "-" { wanted.file.clone() } else { file };
    let (manifest, database) = aside(move || open(&file, &dir, until)).await?;
    let dir = stage.0.clone();
    let write = move |epoch| database.write_beginning(epoch, &dir).map_err(|e| e.to_string());
    zkctl_ops::backup::restore(context, &manifest, wanted.dry.dry_run, Box::new(write)).await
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
