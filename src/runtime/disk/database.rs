//! A database on which no server runs: reads back what a backup holds, and writes the snapshot with which a restored ensemble
//! begins.
//!
//! Deliberately absent: archives (`tools::archive`), and reaching hosts (`ops`).

use crate::clock;
use crate::disk::fs_disk::{Directories, FsDisk};
use crate::disk::memory_guard::MemoryGuard;
use crate::file_system::{self, Access};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use zkctl_core::session::SessionTable;
use zkctl_core::storage::{self, Dir, Disk, FileRef, LogReader, RecoveryOptions, SnapshotName};
use zkctl_core::tree::charsets::{self, DigestCharset};
use zkctl_core::tree::{ExtendedTypes, Tree};
use zkctl_proto::format::contents::{Contents, Digest, ReadError};
use zkctl_proto::format::{files, txn_log};
use zkctl_proto::ids::SessionId;
use zkctl_proto::time::time_text;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{DIGEST_VERSION, Txn, TxnHeader, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

/// Which txns a point-in-time restore includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    End,
    Zxid(Zxid),
    /// Those that were proposed up to this time, in milliseconds since 1970.
    Time(i64),
}

impl Until {
    fn includes(self, header: &TxnHeader) -> bool {
        match self {
            Until::End => true,
            Until::Zxid(zxid) => header.zxid <= zxid,
            Until::Time(ms) => header.time <= ms,
        }
    }
}

pub struct Database {
    tree: Tree,
    sessions: SessionTable,
    contents: Contents,
    next: Option<Zxid>,
}

/// What the log says of the txns that count.
#[derive(Default)]
struct LogSummary {
    /// The last one: its zxid and its time.
    last: Option<(Zxid, i64)>,
    /// The tree's digest after it.
    digest: Option<u64>,
    /// The first of the later txns, if any were cut off.
    next: Option<Zxid>,
    /// Whether the server with id 255 has opened a session.
    is_of_last_id: bool,
}

/// Whether a session was opened by the server with id 255. An ephemeral of it looks like a znode with a TTL; no ensemble has both.
fn is_of_last_id(session: SessionId) -> bool {
    session.0.to_be_bytes()[0] == 0xff
}

/// The highest zxid in any znode's stat.
fn latest_change(tree: &Tree) -> Zxid {
    let mut paths = vec!["/".to_owned()];
    let mut latest = 0;
    while let Some(path) = paths.pop() {
        let Some(znode) = tree.find(&path) else { continue };
        let stat = znode.stored();
        latest = latest.max(stat.czxid).max(stat.mzxid).max(stat.pzxid);
        let parent = if path == "/" { "" } else { path.as_str() };
        paths.extend(znode.children().map(|name| format!("{parent}/{}", String::from_utf8_lossy(name))));
    }
    Zxid(latest as u64)
}

impl Database {
    /// Reads the database in `dir/version-2`: one snapshot, and the log after it. Deletes txns after `until` from the log,
    /// and any record that was being written when the files were copied.
    ///
    /// # Errors
    /// The files do not hold the database as it was at `until`.
    pub fn read(dir: &Path, until: Until) -> Result<Database, String> {
        Database::load(dir, until).map_err(|error| error.to_string())
    }

    /// Like [`Database::read`], with an error that tells a lack of memory from invalid files.
    ///
    /// # Errors
    /// As for [`Database::read`].
    pub fn load(dir: &Path, until: Until) -> Result<Database, ReadError> {
        let version_2 = dir.join("version-2");
        let dirs = Directories { base: dir.to_owned(), data: version_2.clone(), log: version_2 };
        let mut disk = FsDisk::new(dirs, false);
        let names = disk.list(Dir::Data).map_err(|e| e.to_string())?;
        let first = SnapshotName::all(&names).pop().ok_or_else(|| "there is no snapshot".to_owned())?.zxid;
        let logged = cut_logs(&mut disk, &names, until)?;
        let is_cut = logged.next.is_some();
        let reaches = logged.last.is_some_and(|(last, _)| last >= first);
        let begins_later = match until {
            Until::End => false,
            Until::Zxid(zxid) => zxid < first,
            Until::Time(_) => !reaches,
        };
        if begins_later {
            return Err(ReadError::Invalid(format!(
                "the backup begins at zxid {first}, after the requested point; choose a later point, or an earlier backup"
            )));
        }
        let mut recover = |has_ttls: bool| {
            let options = RecoveryOptions {
                seed: first.0,
                extended_types: ExtendedTypes::new(has_ttls, false),
                may_begin: false,
                trust_empty: false,
            };
            let recovered = MemoryGuard::run(&mut disk, |disk| {
                storage::recover(disk, &options).map_err(|e| ReadError::Invalid(e.to_string()))
            })?;
            Ok::<_, ReadError>((recovered.tree, recovered.sessions))
        };
        let (mut tree, mut sessions) = recover(true)?;
        if logged.is_of_last_id || sessions.iter().any(|(session, _)| is_of_last_id(session)) {
            drop(tree);
            (tree, sessions) = recover(false)?;
        }
        let last = tree.last_zxid();
        if let Until::Zxid(zxid) = until
            && zxid > last
            && !is_cut
        {
            return Err(ReadError::Invalid(format!(
                "the backup ends at zxid {last}, before the requested point; use a later backup"
            )));
        }
        let digest = match logged.digest.filter(|_| reaches) {
            None => Digest::Absent,
            Some(digest) if charsets::has_digest(&mut tree, digest) => Digest::Same,
            Some(_) => Digest::Differs,
        };
        // Servers before 3.6 write no digests.
        let has_later = || is_cut && digest == Digest::Absent && latest_change(&tree) > last;
        if is_cut && digest == Digest::Differs || has_later() {
            return Err(ReadError::Invalid(format!(
                "clients changed znodes while the server wrote the backup's snapshot, so the tree cannot be read back as it was \
                 at zxid {last}; choose a later point, or use an earlier backup"
            )));
        }
        let contents = Contents {
            first_zxid: first,
            last_zxid: last,
            last_time: logged.last.filter(|_| reaches).map(|(_, ms)| time_text(ms)),
            znodes: tree.node_count() as u64,
            bytes: tree.data_size(),
            ephemerals: tree.ephemeral_count() as u64,
            sessions: sessions.len() as u64,
            digest,
        };
        Ok(Database { tree, sessions, contents, next: logged.next })
    }

    pub fn contents(&self) -> &Contents {
        &self.contents
    }

    /// The charset in which Apache ZooKeeper has computed the digests, if that was not UTF-8.
    pub fn digest_charset(&self) -> Option<&'static str> {
        DigestCharset::of_digests(&self.tree).map(DigestCharset::name)
    }

    /// The first txn of the logs that was left out.
    pub fn next_zxid(&self) -> Option<Zxid> {
        self.next
    }

    /// The bytes of a snapshot file with this database.
    pub fn into_snapshot(mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.tree.write_snapshot(self.sessions.iter(), |piece| {
            bytes.try_reserve(piece.len()).or_else(|_| bytes.try_reserve_exact(piece.len()))?;
            bytes.write_all(piece)
        })?;
        Ok(bytes)
    }

    /// Writes the snapshot from which an ensemble begins anew in this epoch. Returns its path.
    ///
    /// All sessions end, with their ephemerals. A client that has seen later txns would otherwise go on with what it
    /// remembers of them: a lock that others can now take, or data that is gone.
    pub fn write_beginning(mut self, epoch: Epoch, dir: &Path) -> io::Result<PathBuf> {
        let now = clock::wall_millis().0;
        let sessions: BTreeSet<SessionId> =
            self.sessions.iter().map(|(id, _)| id).chain(self.tree.owning_sessions()).collect();
        // No txn has counter 0.
        let mut zxid = Zxid::new(epoch, 1);
        for session in sessions {
            let header = TxnHeader { session, cxid: 0, zxid, time: now, op: OpCode::CloseSession };
            self.tree.apply(&header, &Txn::CloseSession { paths: None }, None, &mut |_| {});
            zxid = zxid.successor().unwrap_or(zxid);
        }
        self.tree.set_last_zxid(zxid);
        // The servers write their own member list there.
        self.tree.set_config(b"", 0, now);
        let path = dir.join(SnapshotName::plain(zxid).to_string());
        let write = |file: &mut std::fs::File| {
            self.tree.write_snapshot(std::iter::empty(), |piece| file.write_all(piece))
        };
        file_system::replace(&path, Access::Mode(file_system::MODE), write)?;
        Ok(path)
    }
}

/// Cuts the log after the last included txn. The newest segment may have been copied during a write, so it is cut before
/// its first incomplete record. Fails if another segment is corrupt.
fn cut_logs(disk: &mut FsDisk, names: &[String], until: Until) -> Result<LogSummary, String> {
    let segments = files::all(names, "log");
    let mut logged = LogSummary::default();
    let until = match until {
        // A leader's clock may have been ahead for a moment.
        Until::Time(_) => Until::Zxid(last_included(disk, &segments, until)?),
        other => other,
    };
    for (at, first) in segments.iter().enumerate() {
        let name = storage::log_name(*first);
        let file = FileRef::log(&name);
        let failed = |e: storage::DiskError| e.to_string();
        let mut reader = LogReader::open(disk, file.clone()).map_err(failed)?;
        let mut end = reader.offset();
        while logged.next.is_none()
            && let Some(record) = reader.next(disk).map_err(failed)?
        {
            let txn = TxnRecord::decode(&record.bytes)
                .map_err(|e| format!("{name}: txn {} cannot be read: {e}", record.zxid))?;
            if !until.includes(&txn.header) {
                logged.next = Some(txn.header.zxid);
                break;
            }
            logged.last = Some((txn.header.zxid, txn.header.time));
            logged.is_of_last_id |=
                is_of_last_id(txn.header.session) && txn.header.op == OpCode::CreateSession;
            if !matches!(txn.txn, Txn::Error { .. }) {
                logged.digest = txn.digest.filter(|d| d.version == DIGEST_VERSION).map(|d| d.tree);
            }
            end = reader.offset();
        }
        let next = segments.get(at + 1).copied();
        if let Some(found) = reader.end()
            && let Some(why) = &found.damage
            && (next.is_some() || found.record_follows)
            && !storage::is_left_by_apache(disk, found, next).map_err(failed)?
        {
            return Err(format!("{name} is corrupt at byte {end}: {why}"));
        }
        let has_records = end > txn_log::HEADER_LEN as u64;
        let cut = if has_records { disk.set_len(&file, end) } else { disk.remove(&file) };
        cut.map_err(failed)?;
    }
    Ok(logged)
}

/// The last txn that counts. Zero if none does.
fn last_included(disk: &mut FsDisk, segments: &[Zxid], until: Until) -> Result<Zxid, String> {
    let mut last = Zxid::ZERO;
    for first in segments {
        let file = FileRef::log(storage::log_name(*first));
        let mut reader = LogReader::open(disk, file).map_err(|e| e.to_string())?;
        while let Some(record) = reader.next(disk).map_err(|e| e.to_string())? {
            if TxnRecord::decode(&record.bytes).is_ok_and(|txn| until.includes(&txn.header)) {
                last = record.zxid;
            }
        }
    }
    Ok(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Files of an Apache server, for a test of this name.
    fn golden(name: &str, files: &[&str]) -> PathBuf {
        let dir = crate::fixtures::empty_dir(name);
        fs::create_dir_all(dir.join("version-2")).unwrap();
        let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/golden");
        for file in files {
            fs::copy(golden.join(file), dir.join("version-2").join(file)).unwrap();
        }
        dir
    }

    const ALL: [&str; 3] = ["snapshot.0", "log.100000001", "log.200000001"];

    #[test]
    fn a_database_is_read_as_of_any_moment_since_its_snapshot() {
        let at = |until| {
            let dir = golden("moments", &ALL);
            let read = Database::read(&dir, until).map(|database| database.contents().clone());
            fs::remove_dir_all(dir).unwrap();
            read
        };
        let all = at(Until::End).unwrap();
        assert_eq!((all.first_zxid, all.last_zxid), (Zxid::ZERO, Zxid(0x2_0000_0008)));
        assert_eq!(all.digest, Digest::Same);
        for last in [Zxid(0x1_0000_0003), Zxid(0x1_0000_0035), Zxid(0x2_0000_0001)] {
            let then = at(Until::Zxid(last)).unwrap();
            assert_eq!((then.last_zxid, then.digest), (last, Digest::Same));
        }
        assert!(at(Until::Zxid(Zxid(0x2_0000_0009))).unwrap_err().contains("before the requested point"));
        assert!(at(Until::Time(0)).unwrap_err().contains("after the requested point"));
        assert_eq!(at(Until::Time(i64::MAX)).unwrap(), all);
    }

    /// The newest log may be copied while a server writes it. Corruption anywhere else is an error.
    #[test]
    fn what_was_being_written_is_cut_off_and_damage_is_found() {
        for (file, is_torn) in [("log.200000001", true), ("log.200000001", false), ("log.100000001", false)] {
            let dir = golden("damage", &ALL);
            let path = dir.join("version-2").join(file);
            let mut bytes = fs::read(&path).unwrap();
            // Within the second record.
            match is_torn {
                true => bytes[300..].fill(0),
                false => bytes[300] ^= 1,
            }
            fs::write(&path, &bytes).unwrap();
            let read = Database::read(&dir, Until::End).map(|database| database.contents().last_zxid);
            match is_torn {
                true => assert!(read.unwrap() < Zxid(0x2_0000_0008)),
                false => assert!(read.unwrap_err().starts_with(&format!("{file} is corrupt at byte"))),
            }
            fs::remove_dir_all(dir).unwrap();
        }
    }

    /// Writes a log again, with each txn changed.
    fn rewrite(dir: &Path, name: &str, change: impl Fn(usize, &mut Vec<u8>)) {
        let path = dir.join("version-2").join(name);
        let log = fs::read(&path).unwrap();
        let (mut out, mut offset) = (log[..txn_log::HEADER_LEN].to_vec(), txn_log::HEADER_LEN);
        for number in 0.. {
            let step = txn_log::step(&log[offset..], offset as u64, true);
            let txn_log::Step::Record { body, used, .. } = step else { break };
            let mut body = body.to_vec();
            offset += used;
            change(number, &mut body);
            txn_log::write_record(&mut out, &body);
        }
        fs::write(path, out).unwrap();
    }

    /// The clock of a leader was an hour ahead for the time of one txn.
    #[test]
    fn a_txn_with_a_wrong_time_takes_no_others_with_it() {
        let dir = golden("clock", &ALL);
        rewrite(&dir, "log.100000001", |number, body| {
            let time = i64::from_be_bytes(body[20..28].try_into().unwrap());
            let ahead = if number == 3 { 3_600_000 } else { 0 };
            body[20..28].copy_from_slice(&(time + ahead).to_be_bytes());
        });
        let all = Database::read(&dir, Until::End).unwrap().contents().clone();
        let last: jiff::Timestamp = all.last_time.as_ref().unwrap().parse().unwrap();
        let until = Until::Time(last.as_second() * 1000 + 999);
        assert_eq!(Database::read(&dir, until).unwrap().contents(), &all);
        fs::remove_dir_all(dir).unwrap();
    }

    /// Servers before 3.6 write no digests, and go on while they write a snapshot.
    #[test]
    fn without_digests_a_snapshot_with_later_changes_is_found() {
        let dir = golden("no-digests", &ALL);
        for name in &ALL[1..] {
            rewrite(&dir, name, |_, body| {
                if TxnRecord::decode(body).unwrap().digest.is_some() {
                    body.truncate(body.len() - 12);
                }
            });
        }
        let at = Until::Zxid(Zxid(0x1_0000_0003));
        let again = golden("no-digests-later", &["snapshot.200000008"]);
        for name in &ALL[1..] {
            fs::copy(dir.join("version-2").join(name), again.join("version-2").join(name)).unwrap();
        }
        assert_eq!(Database::read(&dir, at).unwrap().contents().digest, Digest::Absent);
        let snapshot = again.join("version-2/snapshot.200000008");
        fs::rename(snapshot, again.join("version-2/snapshot.0")).unwrap();
        let why = Database::read(&again, at).map(|_| ()).unwrap_err();
        assert!(why.contains("while the server wrote the backup's snapshot"), "{why}");
        fs::remove_dir_all(again).unwrap();
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn an_ensemble_begins_anew_without_sessions_and_above_all_that_was_seen() {
        let dir = golden("anew", &["snapshot.0", "log.100000001"]);
        let database = Database::read(&dir, Until::End).unwrap();
        let before = database.contents().clone();
        let snapshot = database.write_beginning(Epoch(0x1_0005), &dir).unwrap();
        let again = golden("again", &[]);
        fs::copy(&snapshot, again.join("version-2").join(snapshot.file_name().unwrap())).unwrap();
        let after = Database::read(&again, Until::End).unwrap().contents().clone();
        assert_eq!(after.last_zxid.epoch(), Epoch(0x1_0005));
        assert_eq!((after.sessions, after.ephemerals), (0, 0));
        assert_eq!(after.znodes, before.znodes - before.ephemerals);
        [dir, again].iter().for_each(|dir| fs::remove_dir_all(dir).unwrap());
    }
}
