//! Writes the copies that storage asks for before it deletes txns, each as a directory in `dataDir/version-2`.

use crate::disk::fs_disk::FsDisk;
use crate::{file_system, logging};
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;
use zkctl_core::storage::{Dir, Disk as _, DiskError, SafetyCopy};
use zkctl_proto::format::files::{TAIL, TRUNCATED};

/// The name of a copy until it is complete.
const UNFINISHED: &str = "zkctl.copying";
/// Older copies of ordinary tails are deleted.
const TAILS_KEPT: usize = 3;

/// Fails, so that nothing is deleted, only if a whole database cannot be copied.
pub(super) fn keep(disk: &mut FsDisk, copy: &SafetyCopy) -> Result<(), DiskError> {
    let SafetyCopy { kept, last, txns, .. } = *copy;
    let who = if copy.was_alone { ", written while this server was the only voter" } else { "" };
    let what = match last > kept {
        true => format!("this server's {txns} transactions after {kept}, up to {last}{who}"),
        false => format!("this server's last transactions, up to {last}{who}"),
    };
    let lacks = if last > kept {
        "the leader lacks".into()
    } else {
        format!("the leader's snapshot of {kept} may lack")
    };
    let written =
        write(disk, copy).inspect_err(|_| drop(fs::remove_dir_all(disk.dir(Dir::Data).join(UNFINISHED))));
    match (written, copy.is_database) {
        (Ok(dir), true) => tracing::error!(
            "{lacks} {what}. These transactions may have been acknowledged to clients. The leader's \
             history replaces them; the previous database is kept in {}. See \"Writes that a leader \
             lacks\" in docs/operating/disaster-recovery.md",
            dir.display()
        ),
        (Ok(dir), false) => tracing::info!("the leader lacks {what}; a copy is in {}", dir.display()),
        (Err(why), false) => {
            logging::warn(&format!("the leader lacks {what}, and these transactions cannot be copied: {why}"))
        }
        (Err(why), true) => {
            return Err(DiskError::Io {
                what: format!(
                    "{lacks} {what}, and these transactions cannot be copied to {}",
                    disk.dir(Dir::Data).display()
                ),
                why: format!(
                    "{why}. Nothing was deleted. Free up space in dataDir, or move version-2 out of \
                     dataDir and dataLogDir, and start the server again"
                ),
            });
        }
    }
    Ok(())
}

fn write(disk: &mut FsDisk, copy: &SafetyCopy) -> io::Result<PathBuf> {
    let data = disk.dir(Dir::Data).to_owned();
    let unfinished = data.join(UNFINISHED);
    // A crash may have left it. If it stays, creating its files fails.
    let _ = fs::remove_dir_all(&unfinished);
    let bytes: u64 = copy.files.iter().flat_map(|file| &file.parts).map(|part| part.end - part.start).sum();
    if let Some(free) = disk.spaces().map(|spaces| spaces.data.free).filter(|free| *free < bytes) {
        return Err(io::Error::other(format!(
            "the copy needs {bytes} bytes, but only {free} bytes are free"
        )));
    }
    file_system::create_dirs(&unfinished)?;
    for file in &copy.files {
        let mut from = File::open(disk.dir(file.from.dir).join(&file.from.name))?;
        let mut to = file_system::options().write(true).create_new(true).open(unfinished.join(&file.name))?;
        for part in &file.parts {
            from.seek(SeekFrom::Start(part.start))?;
            io::copy(&mut (&from).take(part.end - part.start), &mut to)?;
        }
        file_system::sync_file(&to, false)?;
    }
    file_system::sync_dir(&unfinished)?;
    let prefix = if copy.is_database { TRUNCATED } else { TAIL };
    let names = disk.list(Dir::Data).map_err(io::Error::other)?;
    let mut numbers: Vec<u64> =
        names.iter().filter_map(|name| name.strip_prefix(prefix)?.parse().ok()).collect();
    numbers.sort_unstable();
    let dir = data.join(format!("{prefix}{}", numbers.last().map_or(1, |last| last.saturating_add(1))));
    fs::rename(&unfinished, &dir)?;
    file_system::sync_dir(&data)?;
    for old in numbers.iter().rev().skip(TAILS_KEPT - 1).filter(|_| !copy.is_database) {
        let _ = fs::remove_dir_all(data.join(format!("{TAIL}{old}")));
    }
    Ok(dir)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::fs_disk::Directories;
    use crate::{Database, Until};
    use std::path::Path;
    use zkctl_core::storage::{Batch, DiskOp, FileRef, Lane, LogReader, Rest, execute};
    use zkctl_proto::zxid::Zxid;

    const LAST: Zxid = Zxid(0x2_0000_0008);

    fn disk_at(dir: &Path) -> FsDisk {
        FsDisk::new(Directories { base: dir.into(), data: dir.into(), log: dir.into() }, false)
    }

    /// Truncates a database of Apache's, which ends with `LAST`.
    fn truncate(dir: &Path, after: u64) -> Result<(), DiskError> {
        let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/golden");
        for file in ["snapshot.0", "log.100000001", "log.200000001"] {
            fs::copy(golden.join(file), dir.join(file)).unwrap();
        }
        let ops = vec![DiskOp::DeleteAfter { after: Zxid(after), rest: Rest::History }];
        execute(&mut disk_at(dir), Batch { lane: Lane::Log, id: 1, ops }).result.map(drop)
    }

    fn zxids(dir: &Path, log: &str) -> Vec<u64> {
        let disk = &mut disk_at(dir);
        let mut reader = LogReader::open(disk, FileRef::log(log)).unwrap();
        std::iter::from_fn(|| Some(reader.next(disk).unwrap()?.zxid.0)).collect()
    }

    fn copies(dir: &Path) -> Vec<String> {
        let mut names = disk_at(dir).list(Dir::Data).unwrap();
        names.retain(|name| name.starts_with("zkctl."));
        names.sort();
        names
    }

    #[test]
    fn the_last_three_tails_are_kept_and_one_that_cannot_be_copied_is_deleted() {
        let dir = crate::fixtures::empty_dir("tails");
        (3..=8).for_each(|counter| truncate(&dir, 0x2_0000_0000 + counter).unwrap());
        assert_eq!(copies(&dir), ["zkctl.tail.3", "zkctl.tail.4", "zkctl.tail.5"]);
        assert_eq!(zxids(&dir.join("zkctl.tail.4"), "log.200000007"), [LAST.0 - 1, LAST.0]);
        fs::write(dir.join(UNFINISHED), "no directory").unwrap();
        truncate(&dir, 0x2_0000_0001).unwrap();
        assert_eq!(zxids(&dir, "log.200000001"), [0x2_0000_0001]);
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn what_a_server_wrote_alone_is_deleted_only_once_its_database_is_copied() {
        let dir = crate::fixtures::empty_dir("alone");
        fs::write(dir.join("zkctl.alone"), "2 1").unwrap();
        fs::write(dir.join(UNFINISHED), "no directory").unwrap();
        let error = truncate(&dir, 0x1_0000_0003).unwrap_err().to_string();
        assert!(
            error.contains("after 0x100000003, up to 0x200000008") && error.contains("Nothing was"),
            "{error}"
        );
        assert_eq!(zxids(&dir, "log.200000001").last(), Some(&LAST.0));

        fs::remove_file(dir.join(UNFINISHED)).unwrap();
        truncate(&dir, 0x1_0000_0003).unwrap();
        assert_eq!(copies(&dir), ["zkctl.truncated.1"]);
        fs::rename(dir.join("zkctl.truncated.1"), dir.join("version-2")).unwrap();
        assert_eq!(Database::read(&dir, Until::End).unwrap().contents().last_zxid, LAST);

        // The server has logged txns of a later epoch since it was alone.
        fs::write(dir.join("zkctl.alone"), "1 1").unwrap();
        truncate(&dir, 0x2_0000_0007).unwrap();
        assert_eq!(copies(&dir), ["zkctl.tail.1"]);

        fs::write(dir.join("zkctl.alone"), "corrupt").unwrap();
        truncate(&dir, 0x2_0000_0007).unwrap();
        assert_eq!(copies(&dir), ["zkctl.tail.1", "zkctl.truncated.1"]);
        fs::remove_dir_all(dir).unwrap();
    }
}
