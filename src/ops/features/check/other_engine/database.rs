//! Checks that a starting server could load a node's database: a valid snapshot, intact txn logs after it, and no record that is
//! too large. The files are copied from the host one at a time, while its server may write.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;

use super::release::{LATE_2026, Release, has_late_2026_fixes};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::features::backup::fetch::{copy, list};
use crate::features::backup::source::{Listed, logs, needed};
use crate::features::backup::store::Stage;
use crate::features::files::kind::expanded;
use crate::features::files::snapshot_scan;
use crate::features::files::txn_log_file::damage;
use crate::hosts::agent::Mode;
use crate::hosts::facts::{NodeView, Service};
use crate::runner::job::Job;
use zkctl_proto::config::ServerConfig;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::format::snapshot::NodeRecord;
use zkctl_proto::format::txn_log::{EndKind, HEADER_LEN, Records, find_record, is_zero, read_header};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::quota::is_limit_of_no_path;
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};
use zkctl_proto::zxid::Zxid;

/// Apache ZooKeeper reads records of `jute.maxbuffer` bytes plus `jute.maxbuffer.extrasize`, which is at least this.
const EXTRA_MIN: usize = 1024;

/// Why a database is not known to be loadable.
#[derive(Debug, PartialEq, Eq)]
enum Defect {
    NotCopied(String),
    Corrupt(String),
    /// There are only txn logs, as Apache ZooKeeper 3.4 leaves them until its first snapshot.
    NoSnapshot,
}

/// What would keep a server with these settings from loading the node's database.
pub(super) async fn finding(
    job: &Job<'_>,
    view: &NodeView,
    config: &ServerConfig,
    release: Release,
) -> Option<Finding> {
    if !view.has_data() {
        return None;
    }
    let mut examined = examine(job, view, config).await;
    if examined.is_err() && view.is_running() {
        // The server may have purged a file, or not yet written a txn that it has applied.
        examined = examine(job, view, config).await;
    }
    match examined {
        Ok(scan) if view.node.engine.profile().runs_on_jvm => {
            scan.too_large(config).or(scan.stray_limit().filter(|_| !has_late_2026_fixes(release)))
        }
        Ok(_) => None,
        Err(Defect::NotCopied(why)) => Some(Finding::error(
            format!("its database could not be copied to this machine and checked: {why}"),
            "the ssh user must be able to read the database, and TMPDIR needs room for the largest database file",
        )),
        Err(Defect::NoSnapshot) => Some(Finding::error(
            format!(
                "{}/version-2 has no snapshot, as is usual for a small database of Apache ZooKeeper 3.4",
                view.node.paths.data
            ),
            "write `snapshot.trust.empty: true` below `config:`, and remove it after the migration",
        )),
        Err(Defect::Corrupt(what)) => Some(Finding::error(
            format!("a server could not load its database: {what}"),
            "if the other servers are healthy, stop this server, move the files out of its version-2 directories, and \
             start it again; it then copies the leader's database. Otherwise, restore a backup",
        )),
    }
}

/// Reads the files that a starting server reads. Like the server, it passes over corrupt snapshots.
async fn examine(job: &Job<'_>, view: &NodeView, config: &ServerConfig) -> Result<Scan, Defect> {
    let node = &view.node;
    let files = list(job, node).await.map_err(Defect::NotCopied)?;
    let mut scan = Scan::default();
    if files.is_empty() {
        return Ok(scan);
    }
    let stage =
        Stage::new(&std::env::temp_dir()).map_err(|failure| Defect::NotCopied(failure.what.clone()))?;
    let to = stage.0.join("file");
    let read = async |file: &Listed| {
        copy(job, node, file, to.clone()).await.map_err(Defect::NotCopied)?;
        fs::read(&to).map_err(|error| Defect::NotCopied(format!("{}: {error}", to.display())))
    };
    let (mut skipped, mut corrupt) = (0, None);
    let logs = loop {
        let wanted = needed(&files, skipped);
        let Some((snapshot, logs)) = wanted.split_first() else {
            if corrupt.is_none() && config.trust_empty_snapshot {
                break logs(&files);
            }
            let release = view.srvr().and_then(|srvr| crate::engine::release_numbers(&srvr.version));
            if corrupt.is_none() && view.was_foreign() && release.is_none_or(|release| release < [3, 5, 0]) {
                return Err(Defect::NoSnapshot);
            }
            let none = || format!("{}/version-2 has no complete snapshot", node.paths.data);
            return Err(Defect::Corrupt(corrupt.unwrap_or_else(none)));
        };
        copy(job, node, snapshot, to.clone()).await.map_err(Defect::NotCopied)?;
        match scan.snapshot(snapshot, &to) {
            Ok(()) => break logs.to_vec(),
            Err(why) => corrupt = corrupt.or(Some(why)),
        }
        skipped += 1;
    };
    // An observer need not log. A zxid with the counter 0 marks an epoch, and is no txn.
    let applied = view.zxid().filter(|zxid| zxid.counter() > 0);
    let promised = applied.filter(|_| view.service() != Service::As(Mode::Observer));
    for (at, log) in logs.iter().enumerate() {
        let written_after = applied.filter(|_| at + 1 == logs.len());
        scan.log(&log.path, &read(log).await?, written_after).map_err(Defect::Corrupt)?;
    }
    match promised.filter(|zxid| scan.last < *zxid) {
        Some(zxid) => {
            let what =
                format!("its txn logs end at zxid {}, but the server has already applied {zxid}", scan.last);
            Err(Defect::Corrupt(what))
        }
        None => Ok(scan),
    }
}

/// What the files of a database have shown so far.
#[derive(Debug, Default)]
struct Scan {
    /// The last txn of the snapshot and the logs.
    last: Zxid,
    /// The size of the largest record, in bytes, and its file.
    largest: (usize, String),
    /// A znode that Apache ZooKeeper before 3.9.7 and 3.8.8 cannot load. Earlier releases of zkctl let clients create it.
    stray_limit: Option<String>,
}

impl Scan {
    fn note_size(&mut self, bytes: usize, file: &str) {
        if bytes > self.largest.0 {
            self.largest = (bytes, file.to_owned());
        }
    }

    fn note_path(&mut self, path: &str) {
        if is_limit_of_no_path(path) {
            self.stray_limit = Some(path.to_owned());
        }
    }

    fn note_txn(&mut self, txn: &Txn<'_>) {
        match txn {
            Txn::Create(create) => self.note_path(create.path),
            Txn::Multi(multi) if !multi.failed() => multi.iter().for_each(|(_, txn)| self.note_txn(&txn)),
            _ => {}
        }
    }

    fn stray_limit(&self) -> Option<Finding> {
        let path = self.stray_limit.as_ref()?;
        Some(Finding::error(
            format!(
                "its database holds the znode {path}, which can keep Apache ZooKeeper before {LATE_2026} from starting"
            ),
            advice!("run `{}`, and then `{}`", zkctl!("shell", "delete", path), zkctl!("snapshot", "take")),
        ))
    }

    /// Reads `copy`, which is a copy of `file`.
    fn snapshot(&mut self, file: &Listed, copy: &Path) -> Result<(), String> {
        let corrupt = || format!("{} is corrupt", file.path);
        let name = SnapshotName::parse(file.name()).ok_or_else(corrupt)?;
        let mut found = Scan::default();
        let note = |znode: NodeRecord<'_>| {
            found.note_size(znode.path.len().max(znode.data.map_or(0, <[u8]>::len)), &file.path);
            found.note_path(znode.path);
            Ok(())
        };
        let content = File::open(copy).and_then(|copy| expanded(file.path.as_ref(), BufReader::new(copy)));
        content.and_then(|content| snapshot_scan::scan(content, note)).map_err(|_| corrupt())?;
        *self = found;
        self.last = name.zxid;
        Ok(())
    }

    /// Reads the next log. Records after `written_after` may have been written during the copy, so they may look corrupt.
    fn log(&mut self, file: &str, bytes: &[u8], written_after: Option<Zxid>) -> Result<(), String> {
        if is_zero(bytes) {
            return Ok(());
        }
        read_header(bytes).map_err(|_| format!("{file} does not start with a txn log header"))?;
        let mut records = Records::new(&bytes[HEADER_LEN..], HEADER_LEN as u64);
        for (offset, body) in records.by_ref() {
            let header = TxnHeader::read(&mut Reader::new(body));
            let zxid = header.map_err(|_| format!("{file} has no txn at byte {offset}"))?.zxid;
            let due =
                if zxid.epoch() == self.last.epoch() { self.last.counter().saturating_add(1) } else { 1 };
            // Apache ZooKeeper logs some txns twice.
            if zxid > self.last && zxid.counter() > due {
                return Err(format!(
                    "the txns between zxid {} and {zxid} are missing, in or before {file}",
                    self.last
                ));
            }
            if zxid > self.last
                && let Ok(record) = TxnRecord::decode(body)
            {
                self.note_txn(&record.txn);
            }
            self.last = self.last.max(zxid);
            self.note_size(body.len(), file);
        }
        let is_being_written = written_after.is_some_and(|zxid| self.last >= zxid);
        let Some(end) = records.end().filter(|end| !end.is_clean() && !is_being_written) else {
            return Ok(());
        };
        // Both engines take a record that a crash has cut short for the end of its log.
        let is_torn = !matches!(end.kind, EndKind::Checksum { .. } | EndKind::BadLength { .. })
            && find_record(&bytes[end.offset as usize..]).is_none();
        damage(&end).filter(|_| !is_torn).map_or(Ok(()), |damage| Err(format!("{file} is {damage}")))
    }

    /// The finding, if Apache ZooKeeper with these settings would refuse the largest record.
    fn too_large(&self, config: &ServerConfig) -> Option<Finding> {
        let (bytes, file) = &self.largest;
        let limit = config.jute_max_buffer as usize + (config.jute_extra as usize).max(EXTRA_MIN);
        let what = format!(
            "{file} has a record of {bytes} bytes. With jute.maxbuffer={}, Apache ZooKeeper reads at most {limit}, and would exit \
             with `Unreasonable length`",
            config.jute_max_buffer
        );
        let fix = format!("write `jute.maxbuffer: {}` below `config:`", bytes.next_multiple_of(1 << 20));
        (*bytes > limit).then_some(Finding::error(what, fix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::configuration;
    use zkctl_proto::format::txn_log::{RECORD_OVERHEAD, write_header, write_record};
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::opcode::OpCode;

    const BODY: usize = 40;

    /// A preallocated log with these txns.
    fn log(zxids: &[u64], body_len: usize) -> Vec<u8> {
        let mut out = Vec::new();
        write_header(&mut out, 0);
        for zxid in zxids {
            let mut body = Vec::new();
            TxnHeader { session: SessionId(1), cxid: 1, zxid: Zxid(*zxid), time: 1, op: OpCode::SetData }
                .write(&mut body);
            body.resize(body_len, 7);
            write_record(&mut out, &body);
        }
        out.resize(out.len() + 100, 0);
        out
    }

    #[test]
    fn a_limit_of_no_path_is_found() {
        use zkctl_proto::wire::acl::AclList;
        use zkctl_proto::wire::txn::{CreateKind, CreateTxn};
        let is_found = |path| {
            let (mut scan, kind) = (Scan::default(), CreateKind::Plain { ephemeral: false });
            scan.note_txn(&Txn::Create(CreateTxn {
                path,
                data: None,
                acl: AclList::OPEN,
                kind,
                parent_cversion: 1,
            }));
            scan.stray_limit().is_some()
        };
        assert_eq!(
            ["/zookeeper/quota/zookeeper_limits", "/zookeeper/quota/a/zookeeper_limits"].map(is_found),
            [true, false]
        );
    }

    #[test]
    fn corruption_and_gaps_are_told_from_what_crashes_and_running_servers_leave() {
        let record = |number: usize| HEADER_LEN + number * (BODY + RECORD_OVERHEAD);
        let changed = |from: usize, to: usize, byte: u8| {
            let mut bytes = log(&[5, 6, 7], BODY);
            bytes[from..to].fill(byte);
            bytes
        };
        for (bytes, written_after, expected) in [
            (log(&[1, 5, 6, 6, 5, 7, 0x1_0000_0001], BODY), None, ""),
            (vec![0; 64], None, ""),
            (changed(record(2) + 20, record(3), 0), None, ""),
            (log(&[7], BODY), None, "between zxid 0x5 and 0x7 are missing"),
            (log(&[6, 0x1_0000_0002], BODY), None, "are missing"),
            (changed(0, 4, 1), None, "does not start with a txn log header"),
            (changed(record(1), record(2), 0), None, "there are zeros in place of a record"),
            (changed(record(2) + 50, record(2) + 51, 1), None, "checksum"),
            (changed(record(2) + 50, record(2) + 51, 1), Some(Zxid(7)), "checksum"),
            (changed(record(2) + 50, record(2) + 51, 1), Some(Zxid(6)), ""),
        ] {
            let found = Scan { last: Zxid(5), ..Scan::default() }.log("log.5", &bytes, written_after);
            let found = found.err().unwrap_or_default();
            assert!(
                found.contains(expected) && found.is_empty() == expected.is_empty(),
                "{expected}: {found}"
            );
        }
    }

    #[test]
    fn the_limit_of_a_record_is_apache_s() {
        for (settings, limit) in [
            ("", 2 * 0xfffff),
            ("jute.maxbuffer=2000", 4000),
            ("jute.maxbuffer=2000\njute.maxbuffer.extrasize=5", 3024),
        ] {
            let config = configuration(Some(&format!("dataDir=/d\nclientPort=1\n{settings}"))).unwrap();
            for bytes in [limit, limit + 1] {
                let mut scan = Scan::default();
                scan.log("log.1", &log(&[1], bytes), None).unwrap();
                assert_eq!(scan.too_large(&config).is_some(), bytes > limit, "{settings}: {bytes}");
            }
        }
    }
}
