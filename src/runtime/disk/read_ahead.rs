//! Reads and checks the files of a recovery in a thread of its own, while the caller's thread builds the tree.

use std::sync::mpsc::sync_channel;
use std::thread;
use zkctl_core::storage::{ApplyPart, Disk, ReadPart};

/// How many parts may wait to be applied. The allocator keeps their memory for some time after the start.
const PARTS_AHEAD: usize = 1;

/// See `Disk::read_ahead`. False if no thread can be started.
pub(crate) fn run(disk: &mut (impl Disk + Send), read: ReadPart<'_>, apply: ApplyPart<'_>) -> bool {
    let (send, parts) = sync_channel(PARTS_AHEAD);
    let read_all = move || while read(disk).is_some_and(|part| send.send(part).is_ok()) {};
    thread::scope(|scope| {
        let started = thread::Builder::new().name("read-ahead".into()).spawn_scoped(scope, read_all);
        // The receiver is dropped after an error too, which ends the thread.
        parts.into_iter().all(apply);
        started.is_ok()
    })
}

#[cfg(test)]
mod tests {
    use crate::disk::fs_disk::{Directories, FsDisk};
    use crate::fixtures::empty_dir;
    use std::fs;
    use zkctl_core::storage::{self, RecoveryOptions};
    use zkctl_core::tree::{ExtendedTypes, Tree, TreeOptions};
    use zkctl_proto::format::{snapshot, txn_log};
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::acl::AclList;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnDigest, TxnHeader, TxnRecord};
    use zkctl_proto::zxid::Zxid;

    /// Txns in the snapshot. As many follow it.
    const TXNS: u64 = 1500;

    fn snapshot_of(tree: &mut Tree) -> Vec<u8> {
        let mut file = Vec::new();
        let mut writer = snapshot::Writer::begin(&mut file);
        let cursor = tree.open_cursor(std::iter::empty());
        while !tree.read_cursor(cursor, 1 << 20, &mut file) {}
        writer.cover(&file[snapshot::HEADER_LEN..]);
        writer.finish(&mut file, tree.last_zxid(), tree.digest());
        file
    }

    /// A snapshot of 9 MB, the txns of a log that begins before it, and the digest after them.
    fn database() -> (Vec<u8>, Vec<Vec<u8>>, u64) {
        let (mut tree, mut snapshot, mut txns) = (Tree::new(TreeOptions::default()), Vec::new(), Vec::new());
        for number in 1..=2 * TXNS {
            let (path, older) = (format!("/n{number:04}"), format!("/n{:04}", number - 1));
            let (data, kind) = (Some(&[number as u8; 8000][..]), CreateKind::Plain { ephemeral: false });
            let (op, txn) = match number % 4 {
                2 => (OpCode::SetData, Txn::SetData { path: &older, data, version: 1 }),
                0 if number > TXNS => (OpCode::Delete, Txn::Delete { path: &older }),
                _ => {
                    let create =
                        CreateTxn { path: &path, data, acl: AclList::OPEN, kind, parent_cversion: -1 };
                    (OpCode::Create, Txn::Create(create))
                }
            };
            let header = TxnHeader { session: SessionId(1), cxid: 1, zxid: Zxid(number), time: 1, op };
            assert!(tree.apply(&header, &txn, None, &mut |_| {}).err.is_ok());
            let mut bytes = Vec::new();
            TxnRecord { header, txn, digest: Some(TxnDigest::new(tree.digest())) }.encode(&mut bytes);
            txns.push(bytes);
            if number == TXNS {
                snapshot = snapshot_of(&mut tree);
            }
        }
        (snapshot, txns, tree.digest())
    }

    fn log_of(txns: &[Vec<u8>]) -> Vec<u8> {
        let mut log = Vec::new();
        txn_log::write_header(&mut log, -1);
        for txn in txns {
            txn_log::write_record(&mut log, txn);
        }
        log
    }

    fn recover(snapshot: &[u8], log: &[u8]) -> Result<u64, String> {
        let dir = empty_dir("read-ahead");
        fs::write(dir.join(format!("snapshot.{TXNS:x}")), snapshot).unwrap();
        fs::write(dir.join("log.1"), log).unwrap();
        let mut disk =
            FsDisk::new(Directories { base: dir.clone(), data: dir.clone(), log: dir.clone() }, false);
        let options = RecoveryOptions {
            seed: 7,
            extended_types: ExtendedTypes::Off,
            may_begin: false,
            trust_empty: false,
        };
        let recovered = storage::recover(&mut disk, &options).map_err(|error| error.to_string());
        fs::remove_dir_all(dir).unwrap();
        recovered.map(|recovered| {
            assert_eq!((recovered.replayed.txns, recovered.notes), (TXNS, vec![]));
            recovered.tree.digest()
        })
    }

    /// `bytes`, with `new` in place of the first `old`.
    fn replaced(bytes: &[u8], old: &[u8], new: &[u8]) -> Vec<u8> {
        let at = bytes.windows(old.len()).position(|it| it[0] == old[0] && it == old).unwrap();
        [&bytes[..at], new, &bytes[at + old.len()..]].concat()
    }

    #[test]
    fn files_of_many_parts_are_recovered_and_their_first_fault_is_reported() {
        let (snapshot, mut txns, digest) = database();
        let log = log_of(&txns);
        assert_eq!(recover(&snapshot, &log), Ok(digest));

        // Only the reading thread finds the later fault of each file, and only the applying one the earlier.
        let malformed = replaced(&snapshot, b"/n1101", b"/n110\xff");
        let twice = replaced(&malformed, b"/n1001", b"/n0001");
        let flipped = replaced(&log, b"/n2501", b"/m2501");
        txns[2400].truncate(TxnHeader::LEN + 4);
        let undecodable = replaced(&log_of(&txns), b"/n2501", b"/m2501");
        for (snapshot, log, expected) in [
            (&malformed[..], &log, "a string is not UTF-8"),
            (&twice, &log, "znode /n0001 occurs twice"),
            (&snapshot[..snapshot.len() - 9000], &log, "the file ends before the data tree is complete"),
            (&snapshot, &flipped, "has checksum"),
            (&snapshot, &undecodable, "the record ends 6 bytes too early"),
        ] {
            let why = recover(snapshot, log).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}
