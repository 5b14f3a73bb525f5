//! Corrupt files are set aside, whenever the power fails: nothing is deleted, and nothing that was truncated is trusted.

use harness::memory::disk::{DiskFault, Fuse, SimDisk};
use harness::memory::settings;
use zkctl_core::storage::{
    self, Batch, Dir, Disk, DiskError, DiskOp, DurableMark, FileRef, Found, Lane, LogItem, LogPosition,
    Recovered, RecoveryOptions, Rest, SnapshotName, Storage, StorageOptions, read_all, recover,
    recover_repairable,
};
use zkctl_core::tree::{ExtendedTypes, Tree, TreeOptions};
use zkctl_core::zab::{self, DatabaseState, Ticket};
use zkctl_proto::format::{snapshot, txn_log};
use zkctl_proto::ids::SessionId;
use zkctl_proto::prng::Prng;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{Txn, TxnDigest, TxnHeader, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

const OPTIONS: RecoveryOptions =
    RecoveryOptions { seed: 7, extended_types: ExtendedTypes::Off, may_begin: false, trust_empty: false };

const READ_BACK: Rest = Rest::ReadBack { seed: 7 };

fn z(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(Epoch(epoch), counter)
}

fn put(disk: &mut SimDisk, file: &FileRef, bytes: &[u8]) {
    disk.remove(file).unwrap();
    disk.write(file, 0, bytes).unwrap();
    disk.sync(file).unwrap();
    disk.sync_dir(file.dir).unwrap();
}

/// A segment's bytes, and where each record begins.
type SegmentBytes = (Vec<u8>, Vec<usize>);

/// A txn that changes nothing.
fn failed_txn(zxid: Zxid) -> Vec<u8> {
    let header = TxnHeader { session: SessionId(1), cxid: 1, zxid, time: 1, op: OpCode::Error };
    let mut body = Vec::new();
    TxnRecord { header, txn: Txn::Error { err: ErrorCode::NONODE }, digest: None }.encode(&mut body);
    body
}

/// A log of txns that change nothing.
fn segment(zxids: &[Zxid]) -> SegmentBytes {
    let mut out = Vec::new();
    txn_log::write_header(&mut out, 0);
    let mut begins = Vec::new();
    for zxid in zxids {
        begins.push(out.len());
        txn_log::write_record(&mut out, &failed_txn(*zxid));
    }
    out.resize(out.len() + 512, 0);
    (out, begins)
}

fn write_segment(disk: &mut SimDisk, zxids: &[Zxid]) {
    let (bytes, _) = segment(zxids);
    put(disk, &FileRef::log(storage::log_name(zxids[0])), &bytes);
}

/// A log of one segment for each epoch, whose txns change something and have the tree's digest behind them; but for
/// the one that `failed`.
fn telling_segments(zxids: &[Zxid], failed: Option<Zxid>) -> Vec<SegmentBytes> {
    let mut tree = Tree::new(TreeOptions::default());
    let mut out: Vec<SegmentBytes> = Vec::new();
    for zxid in zxids {
        let header = TxnHeader { session: SessionId(1), cxid: 1, zxid: *zxid, time: 1, op: OpCode::SetData };
        let data = zxid.wire().to_be_bytes();
        let path = if zxid.epoch() == Epoch(2) { "/zookeeper" } else { "/" };
        let txn = Txn::SetData { path, data: Some(&data), version: 1 };
        if failed != Some(*zxid) {
            tree.apply(&header, &txn, None, &mut |_| {});
        }
        let digest = Some(TxnDigest::new(tree.digest()));
        let mut body = Vec::new();
        TxnRecord { header, txn, digest }.encode(&mut body);
        if failed == Some(*zxid) {
            body = failed_txn(*zxid);
        }
        if zxid.counter() == 1 {
            let mut head = Vec::new();
            txn_log::write_header(&mut head, 0);
            out.push((head, Vec::new()));
        }
        let (bytes, begins) = out.last_mut().unwrap();
        begins.push(bytes.len());
        txn_log::write_record(bytes, &body);
    }
    for (bytes, _) in &mut out {
        bytes.resize(bytes.len() + 512, 0);
    }
    out
}

/// A server that stopped in order, with a segment for each of three epochs.
fn three_epochs(failed: Option<Zxid>) -> SimDisk {
    let zxids = [z(1, 1), z(1, 2), z(2, 1), z(2, 2), z(3, 1), z(3, 2)];
    let segments = telling_segments(&zxids, failed);
    stopped_with([z(1, 1), z(2, 1), z(3, 1)].into_iter().zip(segments).collect())
}

/// A server that stopped in order: a snapshot of nothing, and these segments.
fn stopped(segments: &[Vec<Zxid>]) -> SimDisk {
    stopped_with(segments.iter().map(|zxids| (zxids[0], segment(zxids))).collect())
}

fn stopped_with(segments: Vec<(Zxid, SegmentBytes)>) -> SimDisk {
    let mut disk = SimDisk::new();
    storage::initialise(&mut disk).unwrap();
    for (first, (bytes, _)) in &segments {
        put(&mut disk, &FileRef::log(storage::log_name(*first)), bytes);
    }
    let (first, (bytes, begins)) = segments.last().unwrap();
    let end = bytes.len() - 512;
    let sum = bytes[begins[begins.len() - 1]..][4..8].try_into().unwrap();
    let mark = DurableMark { segment: *first, offset: end as u64, checksum: u32::from_be_bytes(sum).into() };
    put(&mut disk, &FileRef::log("zkctl.durable"), &mark.encode());
    put(&mut disk, &FileRef::log("zkctl.segment"), storage::log_name(*first).as_bytes());
    let epoch = first.epoch().0.to_string();
    for name in ["acceptedEpoch", "currentEpoch"] {
        put(&mut disk, &FileRef::data(name), epoch.as_bytes());
    }
    disk
}

fn ordinary() -> SimDisk {
    let zxids = |from, to| (from..=to).map(|n| z(1, n)).collect::<Vec<_>>();
    stopped(&[zxids(1, 10), zxids(11, 20), zxids(21, 30)])
}

fn snapshot_name(zxid: Zxid) -> String {
    SnapshotName::plain(zxid).to_string()
}

fn flip(disk: &mut SimDisk, file: &FileRef, at: usize) {
    let mut bytes = read_all(disk, file).unwrap().unwrap();
    bytes[at] ^= 0x10;
    put(disk, file, &bytes);
}

/// One kind of corruption: what the disk holds then, and the last txn that a repaired server may still hold.
struct Case {
    name: &'static str,
    make: fn() -> SimDisk,
    /// The file that is corrupt, or the first that cannot be used.
    corrupt: FileRef,
    last: Zxid,
}

fn flipped_record(of: Zxid, index: usize) -> SimDisk {
    let mut disk = ordinary();
    let file = FileRef::log(storage::log_name(of));
    let (_, begins) = segment(&(0..10).map(|n| Zxid(of.0 + n)).collect::<Vec<_>>());
    flip(&mut disk, &file, begins[index] + 30);
    disk
}

/// A snapshot that came from a leader, with a log that does not lead to it.
fn unbridged() -> SimDisk {
    let mut disk = stopped(&[vec![z(1, 1), z(1, 2)], vec![z(3, 1), z(3, 2)]]);
    put(&mut disk, &FileRef::data(snapshot_name(z(2, 5))), b"no snapshot");
    disk
}

fn cases() -> Vec<Case> {
    let log = |zxid| FileRef::log(storage::log_name(zxid));
    let data = |name: &str| FileRef::data(name);
    vec![
        Case {
            name: "another segment's bytes",
            make: || {
                let mut disk = ordinary();
                let (older, _) = segment(&(1..=10).map(|n| z(1, n)).collect::<Vec<_>>());
                put(&mut disk, &FileRef::log("log.100000015"), &older);
                disk
            },
            corrupt: log(z(1, 21)),
            last: z(1, 20),
        },
        Case {
            name: "a record",
            make: || flipped_record(z(1, 11), 4),
            corrupt: log(z(1, 11)),
            last: z(1, 14),
        },
        Case {
            name: "a segment's last record",
            make: || flipped_record(z(1, 11), 9),
            corrupt: log(z(1, 11)),
            last: z(1, 19),
        },
        Case {
            name: "the log's last record",
            make: || flipped_record(z(1, 21), 9),
            corrupt: log(z(1, 21)),
            last: z(1, 29),
        },
        Case {
            name: "the log's first record",
            make: || flipped_record(z(1, 1), 0),
            corrupt: log(z(1, 1)),
            last: Zxid::ZERO,
        },
        Case {
            name: "a log's header",
            make: || {
                let mut disk = ordinary();
                flip(&mut disk, &FileRef::log(storage::log_name(z(1, 11))), 1);
                disk
            },
            corrupt: log(z(1, 11)),
            last: z(1, 10),
        },
        Case {
            name: "a missing segment",
            make: || {
                let mut disk = ordinary();
                disk.remove(&FileRef::log(storage::log_name(z(1, 11)))).unwrap();
                disk.sync_dir(Dir::Log).unwrap();
                disk
            },
            corrupt: log(z(1, 21)),
            last: z(1, 10),
        },
        Case {
            name: "the newest segment, gone",
            make: || {
                let mut disk = ordinary();
                disk.remove(&FileRef::log(storage::log_name(z(1, 21)))).unwrap();
                disk.sync_dir(Dir::Log).unwrap();
                disk
            },
            corrupt: FileRef::log("zkctl.durable"),
            last: z(1, 20),
        },
        Case {
            name: "the only snapshot",
            make: || {
                let mut disk = ordinary();
                flip(&mut disk, &FileRef::data(snapshot_name(Zxid::ZERO)), 40);
                disk
            },
            corrupt: data("snapshot.0"),
            last: Zxid::ZERO,
        },
        Case {
            name: "a received snapshot",
            make: unbridged,
            corrupt: data("snapshot.200000005"),
            last: z(1, 2),
        },
        Case {
            name: "a file that is no epoch",
            make: || {
                let mut disk = ordinary();
                put(&mut disk, &FileRef::data("currentEpoch"), b"q");
                disk
            },
            corrupt: data("currentEpoch"),
            last: z(1, 30),
        },
        Case {
            name: "an epoch that was never accepted",
            make: || {
                let mut disk = ordinary();
                put(&mut disk, &FileRef::data("currentEpoch"), b"9");
                disk
            },
            corrupt: data("currentEpoch"),
            last: z(1, 30),
        },
    ]
}

/// Every file with its bytes, those of ours that only describe others apart.
fn contents(disk: &mut SimDisk) -> Vec<(FileRef, Vec<u8>)> {
    let mut all = Vec::new();
    for dir in [Dir::Data, Dir::Log] {
        for name in disk.list(dir).unwrap() {
            let file = FileRef { dir, name };
            let bytes = read_all(disk, &file).unwrap().unwrap();
            all.push((file, bytes));
        }
    }
    let ours = ["zkctl.durable", "zkctl.segment", "zkctl.untrusted", "zkctl.database"];
    all.retain(|(f, _)| !ours.contains(&f.name.as_str()));
    all
}

/// Untrusted, at or before the corruption, with every byte of the files that were there still somewhere.
fn assert_repaired(
    case: &Case,
    when: &str,
    before: &[(FileRef, Vec<u8>)],
    disk: &mut SimDisk,
    found: &Recovered,
) {
    let name = case.name;
    assert_eq!(found.zab.trust, DatabaseState::Lost, "{name}, {when}");
    assert!(found.zab.last <= case.last, "{name}, {when}: {} is behind the damage", found.zab.last);
    let after = contents(disk);
    for (file, bytes) in before {
        let kept = after.iter().any(|(f, b)| f.dir == file.dir && f.name.ends_with(&file.name) && b == bytes);
        assert!(kept, "{name}, {when}: {file:?} is gone");
    }
    let again = recover(disk, &OPTIONS).unwrap();
    assert_eq!(
        (again.zab.trust, again.zab.last),
        (DatabaseState::Lost, found.zab.last),
        "{name}, {when}: again"
    );
}

#[test]
fn damage_is_set_aside_and_named() {
    for case in cases() {
        let mut disk = (case.make)();
        let before = contents(&mut disk);
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_repaired(&case, "undisturbed", &before, &mut disk, &found);
        assert_eq!(found.zab.last, case.last, "{}: everything in front of the damage stays", case.name);
        let notes = found.notes.join("\n");
        assert!(notes.contains(&case.corrupt.name), "{}: {notes}", case.name);
        assert!(notes.contains("remove zkctl.untrusted"), "{}: {notes}", case.name);
        let kept = disk.list(case.corrupt.dir).unwrap();
        assert!(kept.contains(&format!("zkctl.damaged.{}", case.corrupt.name)), "{}: {kept:?}", case.name);
    }
}

#[test]
fn a_power_cut_at_any_point_leaves_nothing_shortened_that_is_trusted() {
    for case in cases() {
        let mut points = 0;
        for fuse in 0.. {
            let mut finished = true;
            for seed in 0..8 {
                let mut disk = (case.make)();
                let before = contents(&mut disk);
                disk.fuse = Some(Fuse { behind: None, left: fuse });
                if let Err(DiskError::Io { .. }) = recover_repairable(&mut disk, &OPTIONS) {
                    finished = false;
                    disk.crash(&mut Prng::new(seed));
                    let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
                    let when = format!("fuse {fuse}, seed {seed}");
                    assert_repaired(&case, &when, &before, &mut disk, &found);
                }
            }
            if finished {
                break;
            }
            points += 1;
        }
        assert!(points > 5, "{}: only {points} points", case.name);
    }
}

/// A server that nobody could repair says what is wrong and touches nothing.
#[test]
fn alone_it_is_refused_and_left_as_it_is() {
    for case in cases().into_iter().filter(|c| c.name != "an epoch that was never accepted") {
        let mut disk = (case.make)();
        let before = contents(&mut disk);
        let refused = recover(&mut disk, &OPTIONS).unwrap_err();
        assert!(matches!(refused, DiskError::Recovery(_)), "{}: {refused}", case.name);
        assert_eq!(contents(&mut disk), before, "{}", case.name);
    }
}

/// A log directory that was mounted in another's place is nobody's to repair.
#[test]
fn the_log_of_another_database_is_refused_and_left_as_it_is() {
    let mut disk = ordinary();
    recover(&mut disk, &OPTIONS).unwrap();
    let mut other = ordinary();
    recover(&mut other, &RecoveryOptions { seed: 8, ..OPTIONS }).unwrap();
    let id = FileRef::log("zkctl.database");
    let bytes = read_all(&mut other, &id).unwrap().unwrap();
    let own = read_all(&mut disk, &id).unwrap().unwrap();
    put(&mut disk, &id, &bytes);
    let before = contents(&mut disk);
    let refused = recover_repairable(&mut disk, &OPTIONS).unwrap_err();
    assert!(refused.to_string().contains("belong to different databases"), "{refused}");
    assert_eq!(contents(&mut disk), before);
    // It would be another server's, which runs: not even what a crash leaves is removed.
    let spare = FileRef::log("zkctl.spare.1.zkctl-tmp");
    put(&mut disk, &spare, b"0");
    assert!(recover(&mut disk, &OPTIONS).is_err());
    assert_eq!(read_all(&mut disk, &spare).unwrap(), Some(b"0".to_vec()));
    put(&mut disk, &id, &own);
    // A corrupt number is written again from the other copy.
    flip(&mut disk, &id, 20);
    disk.remove(&spare).unwrap();
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Trusted);
    assert_eq!(read_all(&mut disk, &id), read_all(&mut disk, &FileRef::data("zkctl.database")));
}

/// A snapshot of an empty tree.
fn empty_tree_at(zxid: Zxid) -> Vec<u8> {
    image_of(Tree::new(TreeOptions::default()), zxid, None)
}

/// A snapshot of a tree, with its digest or another one.
fn image_of(mut tree: Tree, zxid: Zxid, digest: Option<u64>) -> Vec<u8> {
    let digest = digest.unwrap_or(tree.digest());
    let mut file = Vec::new();
    let mut writer = snapshot::Writer::begin(&mut file);
    let from = file.len();
    let cursor = tree.open_cursor(std::iter::empty());
    while !tree.read_cursor(cursor, 1 << 20, &mut file) {}
    writer.cover(&file[from..]);
    writer.finish(&mut file, zxid, digest);
    file
}

/// `zkctl.received` of a snapshot at the beginning of epoch 4.
const RECEIVED_AT_4_0: &[u8] = b"0000000400000000 ffec3a68\n";

/// A snapshot that a leader sent cannot be read any more. An older one and the log behind look as if they went
/// together, since an epoch begins at 1 whatever was before: between them is a hole of txns that this server
/// never had.
#[test]
fn nothing_older_stands_in_for_a_snapshot_that_was_received() {
    for missing in [false, true] {
        let mut disk = stopped(&[vec![z(1, 1), z(1, 2)], vec![z(4, 1), z(4, 2)]]);
        let received = FileRef::data(snapshot_name(z(4, 0)));
        match missing {
            true => disk.remove(&received).unwrap(),
            false => put(&mut disk, &received, b"no snapshot"),
        }
        put(&mut disk, &FileRef::data("zkctl.received"), RECEIVED_AT_4_0);
        let refused = recover(&mut disk, &OPTIONS).unwrap_err();
        assert!(refused.to_string().contains("remove zkctl.received"), "{refused}");
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!(
            (found.zab.trust, found.zab.last),
            (DatabaseState::Lost, Zxid::ZERO),
            "missing: {missing}"
        );
    }
    // The snapshot itself, and one of its own behind it, are as good as ever; and a new database begins.
    for newest in [z(4, 0), z(4, 1)] {
        let mut disk = stopped(&[vec![z(4, 1), z(4, 2)]]);
        put(&mut disk, &FileRef::data(snapshot_name(newest)), &empty_tree_at(newest));
        put(&mut disk, &FileRef::data("zkctl.received"), RECEIVED_AT_4_0);
        let found = recover(&mut disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, z(4, 2)), "{newest}");
    }
    let mut disk = SimDisk::new();
    put(&mut disk, &FileRef::data("zkctl.received"), RECEIVED_AT_4_0);
    let found = recover(&mut disk, &RecoveryOptions { may_begin: true, ..OPTIONS }).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, Zxid::ZERO));
}

/// The mark of a log that another server has cut and gone on with says nothing of it, then or later.
#[test]
fn a_void_mark_does_not_come_back() {
    let mut disk = stopped(&[vec![z(1, 1), z(1, 2)]]);
    write_segment(&mut disk, &[z(2, 1)]);
    recover(&mut disk, &OPTIONS).unwrap();
    assert_eq!(read_all(&mut disk, &FileRef::log("zkctl.durable")).unwrap(), None);
}

/// Two damages, one behind the other.
#[test]
fn damage_behind_damage_is_set_aside_too() {
    let mut disk = flipped_record(z(1, 11), 4);
    put(&mut disk, &FileRef::data("acceptedEpoch"), b"-");
    put(&mut disk, &FileRef::data(snapshot_name(z(1, 25))), b"torn");
    let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, z(1, 14)));
    let data = disk.list(Dir::Data).unwrap();
    for name in ["zkctl.damaged.acceptedEpoch", "zkctl.damaged.snapshot.100000019"] {
        assert!(data.contains(&name.to_owned()), "{data:?}");
    }
}

/// In the last second before a crash the log is longer than the durable mark says. What the disk has written there and then changes
/// is corruption all the same. Only where bytes are missing may they never have been written.
#[test]
fn a_changed_byte_after_the_durable_mark_is_no_torn_tail() {
    let file = FileRef::log(storage::log_name(z(1, 21)));
    let (whole, begins) = segment(&(21..=30).map(|n| z(1, n)).collect::<Vec<_>>());
    let crashed = || {
        let mut disk = ordinary();
        let checksum = u32::from_be_bytes(whole[begins[4] + 4..][..4].try_into().unwrap()).into();
        let mark = DurableMark { segment: z(1, 21), offset: begins[5] as u64, checksum };
        put(&mut disk, &FileRef::log("zkctl.durable"), &mark.encode());
        disk
    };
    for index in [7, 9] {
        let mut disk = crashed();
        flip(&mut disk, &file, begins[index] + 30);
        assert!(recover(&mut disk, &OPTIONS).is_err(), "record {index}");
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        let last = z(1, 20 + index as u32);
        assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, last), "record {index}");
    }
    let mut disk = crashed();
    let mut torn = whole.clone();
    torn[begins[7] + 30..].fill(0);
    put(&mut disk, &file, &torn);
    let found = recover(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, z(1, 27)));
}

/// Starts such a server with the power going at each step in turn, and looks at what the next start finds.
fn cut_at_every_step(make: impl Fn() -> SimDisk, check: impl Fn(zab::Recovered, u64)) {
    for fuse in 0.. {
        let mut disk = make();
        disk.fuse = Some(Fuse { behind: None, left: fuse });
        if recover_repairable(&mut disk, &OPTIONS).is_ok() {
            assert!(fuse > 5, "only {fuse} points");
            return;
        }
        disk.crash(&mut Prng::new(fuse));
        check(recover_repairable(&mut disk, &OPTIONS).unwrap().zab, fuse);
    }
}

/// A promise that nothing else tells of. (Seed 19129718 of the simulator, InitialHistory: it was made to two leaders, who
/// both entered that epoch.)
#[test]
fn an_accepted_epoch_that_somebody_deleted_is_missed() {
    let promise = FileRef::data("acceptedEpoch");
    let begun = || {
        let mut disk = SimDisk::new();
        put(&mut disk, &FileRef { dir: Dir::Base, name: "initialize".into() }, b"");
        recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!(read_all(&mut disk, &promise).unwrap().unwrap(), b"0");
        disk
    };
    for (mut disk, written) in [(begun(), Epoch(0)), (settled(), Epoch(1))] {
        disk.remove(&promise).unwrap();
        // Where no leader could send another database it is made of what is left.
        let found = recover(&mut disk.surviving(), &OPTIONS).unwrap();
        assert_eq!((found.zab.trust, found.zab.accepted_epoch), (DatabaseState::Trusted, written));
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.trust, found.zab.accepted_epoch), (DatabaseState::Lost, written));
        assert!(found.notes[0].contains("acceptedEpoch is missing"), "{:?}", found.notes);
        assert_eq!(read_all(&mut disk, &promise).unwrap().unwrap(), written.0.to_string().as_bytes());
    }
    // An original's, which has none before its first election.
    let mut disk = ordinary();
    disk.remove(&promise).unwrap();
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Trusted);
}

/// And at every step of that.
#[test]
fn a_power_cut_while_a_missing_promise_is_noticed_leaves_it_untrusted() {
    let without_promise = || {
        let mut disk = settled();
        disk.remove(&FileRef::data("acceptedEpoch")).unwrap();
        disk.sync_dir(Dir::Data).unwrap();
        disk
    };
    cut_at_every_step(without_promise, |found, fuse| {
        assert_eq!(found.trust, DatabaseState::Lost, "fuse {fuse}")
    });
}

/// `initialize` allows one beginning. If the file stayed, or came back after a power cut, a directory that is wiped later
/// would be trusted again.
#[test]
fn the_permission_to_begin_ends_with_the_first_start() {
    let permission = FileRef { dir: Dir::Base, name: "initialize".into() };
    for (make, what) in [(SimDisk::new as fn() -> SimDisk, "an empty directory"), (ordinary, "a database")] {
        let mut disk = make();
        put(&mut disk, &permission, b"");
        assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Trusted);
        assert_eq!(disk.surviving().len(&permission).unwrap(), None, "{what}");
    }
}

/// All of a database was removed but its number, and perhaps the epoch that it had entered; and it may begin anew.
#[test]
fn a_number_that_was_left_behind_is_no_lost_promise() {
    for (left, accepted) in [("", Epoch(0)), ("currentEpoch", Epoch(1))] {
        let removed = || {
            let mut disk = settled();
            for dir in [Dir::Data, Dir::Log] {
                let stays = |name: &str| name == left || (dir == Dir::Log && name == ID);
                for name in disk.list(dir).unwrap().into_iter().filter(|name| !stays(name)) {
                    disk.remove(&FileRef { dir, name }).unwrap();
                }
                disk.sync_dir(dir).unwrap();
            }
            put(&mut disk, &FileRef { dir: Dir::Base, name: "initialize".into() }, b"");
            disk
        };
        cut_at_every_step(removed, |found, fuse| {
            let known = (found.trust, found.last, found.accepted_epoch);
            assert_eq!(known, (DatabaseState::Trusted, Zxid::ZERO, accepted), "fuse {fuse}");
        });
    }
}

/// What a received snapshot left when it was all there was: no empty tree comes of it.
#[test]
fn a_snapshot_alone_that_cannot_be_read_is_no_empty_database() {
    let mut disk = SimDisk::new();
    put(&mut disk, &FileRef::data(snapshot_name(z(2, 0))), b"no snapshot");
    assert!(matches!(recover(&mut disk, &OPTIONS), Err(DiskError::Recovery(_))));
    let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, Zxid::ZERO));
}

/// What every member of an ensemble would find alike is refused: if all set it aside, nobody would be trusted.
#[test]
fn what_is_no_damage_of_this_disk_is_refused_and_left_as_it_is() {
    let mut never_had_one = ordinary();
    never_had_one.remove(&FileRef::data(snapshot_name(Zxid::ZERO))).unwrap();
    let mut unknown_txn = stopped(&[vec![z(1, 1), z(1, 2)]]);
    let file = FileRef::log(storage::log_name(z(1, 1)));
    let mut bytes = Vec::new();
    txn_log::write_header(&mut bytes, 0);
    let mut body = vec![0; TxnHeader::LEN];
    body[12..20].copy_from_slice(&z(1, 1).wire().to_be_bytes());
    body[28..32].copy_from_slice(&77_i32.to_be_bytes());
    txn_log::write_record(&mut bytes, &body);
    put(&mut unknown_txn, &file, &bytes);
    unknown_txn.remove(&FileRef::log("zkctl.durable")).unwrap();
    for mut disk in [never_had_one, unknown_txn] {
        let before = contents(&mut disk);
        let refused = recover_repairable(&mut disk, &OPTIONS).unwrap_err();
        assert!(matches!(refused, DiskError::Recovery(_)), "{refused}");
        assert_eq!(contents(&mut disk), before, "{refused}");
    }
}

/// A disk that cannot read one place any more (EIO), as disks fail far more often than by flipping bits.
struct BadSector {
    disk: SimDisk,
    file: FileRef,
    at: u64,
}

impl Disk for BadSector {
    fn list(&mut self, dir: Dir) -> Result<Vec<String>, DiskError> {
        self.disk.list(dir)
    }
    fn len(&mut self, file: &FileRef) -> Result<Option<u64>, DiskError> {
        self.disk.len(file)
    }
    fn read(&mut self, file: &FileRef, offset: u64, buffer: &mut [u8]) -> Result<usize, DiskError> {
        let bad = self.at..self.at + 512;
        if *file != self.file || bad.end <= offset {
            return self.disk.read(file, offset, buffer);
        }
        if bad.contains(&offset) {
            return Err(DiskError::Unreadable { what: format!("{file:?}"), why: "EIO".into() });
        }
        let len = buffer.len().min((self.at - offset) as usize);
        self.disk.read(file, offset, &mut buffer[..len])
    }
    fn write(&mut self, file: &FileRef, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.disk.write(file, offset, bytes)
    }
    fn zero(&mut self, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError> {
        self.disk.zero(file, offset, len)
    }
    fn sync(&mut self, file: &FileRef) -> Result<(), DiskError> {
        self.disk.sync(file)
    }
    fn sync_dir(&mut self, dir: Dir) -> Result<(), DiskError> {
        self.disk.sync_dir(dir)
    }
    fn rename(&mut self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        if from == self.file.name {
            self.file.name = to.to_owned();
        }
        self.disk.rename(dir, from, to)
    }
    fn remove(&mut self, file: &FileRef) -> Result<(), DiskError> {
        self.disk.remove(file)
    }
    fn set_len(&mut self, file: &FileRef, len: u64) -> Result<(), DiskError> {
        self.disk.set_len(file, len)
    }
}

/// Wherever the bad sector is in a log or a snapshot: repaired, or refused with its place; never believed to end
/// there, never a read error for ever.
#[test]
fn what_the_disk_cannot_read_is_damage() {
    let log = |zxid| FileRef::log(storage::log_name(zxid));
    let snapshot = FileRef::data(snapshot_name(Zxid::ZERO));
    let newest = log(z(1, 21));
    for (file, at) in
        [(log(z(1, 1)), 0), (log(z(1, 11)), 512), (newest.clone(), 0), (newest, 512), (snapshot, 0)]
    {
        let mut disk = BadSector { disk: ordinary(), file: file.clone(), at };
        // Without its mark the newest log has a tail that might be torn: not by a bad sector.
        disk.remove(&FileRef::log("zkctl.durable")).unwrap();
        let refused = recover(&mut disk, &OPTIONS).unwrap_err();
        assert!(refused.to_string().contains(&file.name), "{file:?} at {at}: {refused}");
        assert!(matches!(refused, DiskError::Recovery(_)), "{file:?} at {at}: {refused}");
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!(found.zab.trust, DatabaseState::Lost, "{file:?} at {at}");
        let last = recover(&mut disk, &OPTIONS).unwrap().zab.last;
        assert_eq!(last, found.zab.last, "{file:?} at {at}: again");
    }
    for name in ["currentEpoch", "acceptedEpoch"] {
        let mut disk = BadSector { disk: ordinary(), file: FileRef::data(name), at: 0 };
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, z(1, 30)), "{name}");
    }
}

const ID: &str = "zkctl.database";

/// The log directory's files, taken out of it: the mount is gone.
fn take_log(disk: &mut SimDisk) -> Vec<(FileRef, Vec<u8>)> {
    let mut taken = Vec::new();
    for name in disk.list(Dir::Log).unwrap() {
        let file = FileRef::log(name);
        taken.push((file.clone(), read_all(disk, &file).unwrap().unwrap()));
        disk.remove(&file).unwrap();
    }
    disk.sync_dir(Dir::Log).unwrap();
    taken
}

/// A server whose directories have their number.
fn settled() -> SimDisk {
    let mut disk = ordinary();
    recover(&mut disk, &OPTIONS).unwrap();
    disk
}

/// The operations before and after the installation of a leader's snapshot.
fn take_leaders_database(disk: &mut SimDisk) {
    let trust = [DiskOp::Remove(FileRef::data("zkctl.untrusted")), DiskOp::SyncDir(Dir::Data)];
    let ops = [DiskOp::MarkUntrusted].into_iter().chain(trust).collect();
    storage::execute(disk, Batch { lane: Lane::Log, id: 1, ops }).result.unwrap();
}

fn mount(disk: &mut SimDisk, files: &[(FileRef, Vec<u8>)]) -> Vec<(FileRef, Vec<u8>)> {
    let below = take_log(disk);
    files.iter().for_each(|(file, bytes)| put(disk, file, bytes));
    below
}

#[test]
fn starts_before_the_log_disk_is_mounted_change_nothing() {
    let mut disk = settled();
    let before = contents(&mut disk);
    let mut below = Vec::new();
    for starts in [1, 2] {
        let log = mount(&mut disk, &below);
        for _ in 0..starts {
            let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
            assert_eq!(found.zab.trust, DatabaseState::Lost);
            assert!(
                found.notes.iter().any(|note| note.contains("mount it and restart")),
                "{:?}",
                found.notes
            );
        }
        below = mount(&mut disk, &log);
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, z(1, 30)));
        assert!(contents(&mut disk) == before, "after {starts} starts");
    }
}

#[test]
fn a_log_disk_that_returns_does_not_make_up_for_other_damage_or_for_an_accepted_loss() {
    let untrusted = FileRef::data("zkctl.untrusted");
    let mut disk = settled();
    put(&mut disk, &untrusted, b"");
    let log = take_log(&mut disk);
    recover_repairable(&mut disk, &OPTIONS).unwrap();
    mount(&mut disk, &log);
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Lost);

    let mut disk = settled();
    let log = take_log(&mut disk);
    recover_repairable(&mut disk, &OPTIONS).unwrap();
    disk.remove(&untrusted).unwrap();
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Trusted);
    mount(&mut disk, &log);
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Lost);
}

/// It is repaired, keeps its snapshots, and from then on the lost directory is none of its own: mounted again it
/// is set aside, and believed at no time.
#[test]
fn a_log_directory_that_is_lost_is_noticed_and_so_is_its_return() {
    let mut disk = settled();
    let lost = take_log(&mut disk);
    let refused = recover(&mut disk, &OPTIONS).unwrap_err();
    assert!(refused.to_string().contains("mount or restore"), "{refused}");
    let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, Zxid::ZERO));
    take_leaders_database(&mut disk);
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Trusted);
    take_log(&mut disk);
    for (file, bytes) in &lost {
        put(&mut disk, file, bytes);
    }
    let refused = recover(&mut disk, &OPTIONS).unwrap_err();
    assert!(refused.to_string().contains("out of date: this database was last used"), "{refused}");
    let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, Zxid::ZERO));
    let kept = disk.list(Dir::Log).unwrap();
    assert!(kept.contains(&format!("zkctl.damaged.{}", storage::log_name(z(1, 21)))), "{kept:?}");
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Lost);
}

/// Power cuts at every step of that: never trusted, never refused.
#[test]
fn a_power_cut_while_a_lost_log_directory_is_replaced_leaves_it_untrusted() {
    for returned in [false, true] {
        let replaced = || {
            let mut disk = settled();
            let lost = take_log(&mut disk);
            if returned {
                recover_repairable(&mut disk, &OPTIONS).unwrap();
                take_leaders_database(&mut disk);
                take_log(&mut disk);
                lost.iter().for_each(|(file, bytes)| put(&mut disk, file, bytes));
            }
            disk
        };
        cut_at_every_step(replaced, |found, fuse| {
            assert_eq!(found.trust, DatabaseState::Lost, "fuse {fuse}, returned: {returned}");
        });
    }
}

/// And at every step of giving a database its number.
#[test]
fn a_power_cut_while_the_number_is_made_costs_nothing() {
    for empty in [false, true] {
        let unnumbered = || {
            let mut disk = if empty { SimDisk::new() } else { ordinary() };
            if empty {
                put(&mut disk, &FileRef { dir: Dir::Base, name: "initialize".into() }, b"");
            }
            disk
        };
        cut_at_every_step(unnumbered, |found, fuse| {
            assert_eq!(found.trust, DatabaseState::Trusted, "fuse {fuse}, empty: {empty}");
        });
    }
}

/// The log's files alone, moved to a directory of their own, as Apache's users do it.
#[test]
fn a_log_that_was_moved_by_hand_is_whole() {
    let mut disk = settled();
    let id = FileRef::log(ID);
    disk.remove(&id).unwrap();
    disk.sync_dir(Dir::Log).unwrap();
    let found = recover(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, z(1, 30)));
    assert_eq!(read_all(&mut disk, &id), read_all(&mut disk, &FileRef::data(ID)));
    // What lay below the mount point ends before the newest snapshot.
    let mut disk = settled();
    let zero = FileRef::data(snapshot_name(Zxid::ZERO));
    let bytes = read_all(&mut disk, &zero).unwrap().unwrap();
    put(&mut disk, &FileRef::data(snapshot_name(z(1, 25))), &bytes);
    for name in ["log.100000015", "zkctl.durable", "zkctl.segment", ID] {
        disk.remove(&FileRef::log(name)).unwrap();
    }
    assert!(recover(&mut disk, &OPTIONS).is_err());
}

/// What the first SNAP leaves when the power goes before its snapshot has a name: no database, and no number that
/// would make it a lost one. (Seed 294 of the simulator, NoFalseAlarm.)
#[test]
fn a_first_start_that_is_cut_short_stays_one() {
    for fuse in 0.. {
        let mut disk = SimDisk::new();
        put(&mut disk, &FileRef::data("zkctl.untrusted"), b"");
        disk.fuse = Some(Fuse { behind: None, left: fuse });
        if recover_repairable(&mut disk, &OPTIONS).is_ok() {
            break;
        }
        disk.crash(&mut Prng::new(fuse));
        recover_repairable(&mut disk, &OPTIONS).unwrap();
        let reasons = read_all(&mut disk, &FileRef::data("zkctl.untrusted")).unwrap();
        assert_eq!(reasons, Some(Vec::new()), "fuse {fuse}");
    }
}

/// An empty data directory beside a log directory that belongs to a database.
#[test]
fn a_lost_data_directory_is_no_first_start() {
    let mut disk = SimDisk::new();
    let mut other = settled();
    let bytes = read_all(&mut other, &FileRef::log(ID)).unwrap().unwrap();
    put(&mut disk, &FileRef::log(ID), &bytes);
    assert!(recover(&mut disk, &OPTIONS).is_err());
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Lost);
}

/// A log that ends earlier than the history would be voted with. What is read back is left alone, and another way is
/// found; what is in memory was cut already.
#[test]
fn a_cut_does_not_shorten_the_log_where_it_cannot_be_read() {
    let cut = |after, rest| Batch { lane: Lane::Log, id: 1, ops: vec![DiskOp::DeleteAfter { after, rest }] };
    let bad = |at| BadSector { disk: ordinary(), file: FileRef::log("log.10000000b"), at };
    let make = || bad(256);
    let mut disk = make();
    let before = contents(&mut disk.disk);
    for after in [z(1, 20), z(1, 31)] {
        let result = storage::execute(&mut disk, cut(after, Rest::History)).result;
        assert!(matches!(result, Err(DiskError::Recovery(_))), "{result:?}");
        assert!(storage::execute(&mut disk, cut(after, READ_BACK)).result.is_ok());
        assert!(contents(&mut disk.disk) == before, "nothing is changed");
    }
    assert!(
        storage::execute(&mut make(), cut(z(1, 20), Rest::Replaced)).result.is_ok(),
        "a snapshot replaces it"
    );
    // What stays can be read: in front of the corruption, and up to it.
    for (at, after) in [(256, z(1, 11)), (512, z(1, 20))] {
        for rest in [READ_BACK, Rest::History] {
            let mut disk = bad(at);
            assert!(storage::execute(&mut disk, cut(after, rest)).result.is_ok(), "{after}, {rest:?}");
            assert_eq!(disk.disk.len(&FileRef::log("zkctl.durable")).unwrap(), None, "the mark goes with it");
            assert_eq!(recover(&mut disk.disk, &OPTIONS).unwrap().zab.last, after);
        }
    }
}

/// The header of a segment became unreadable while the server ran, and a leader's snapshot replaces the log. An empty
/// file in its place would look like corruption to the next start.
#[test]
fn a_segment_that_lost_its_header_goes_when_a_snapshot_replaces_it() {
    let mut disk = ordinary();
    flip(&mut disk, &FileRef::log("log.100000015"), 0);
    let ops = vec![DiskOp::DeleteAfter { after: z(2, 9), rest: Rest::Replaced }];
    storage::execute(&mut disk, Batch { lane: Lane::Log, id: 1, ops }).result.unwrap();
    put(&mut disk, &FileRef::data(snapshot_name(z(2, 9))), &empty_tree_at(z(2, 9)));
    write_segment(&mut disk, &[z(2, 10), z(2, 11)]);
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, z(2, 11));
}

/// A server that ended between a received snapshot's name and its bound, or was Apache's: the bound is made up when it
/// starts, so that nothing older stands in when the snapshot is removed. (Seed 9000699 of the simulator, DurableMemory.)
#[test]
fn a_snapshot_that_no_log_leads_to_is_a_bound() {
    let bound = |disk: &mut SimDisk| read_all(disk, &FileRef::data("zkctl.received")).unwrap();
    for own in [z(1, 15), z(1, 20), z(1, 30)] {
        let mut disk = ordinary();
        put(&mut disk, &FileRef::data(snapshot_name(own)), &empty_tree_at(own));
        assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, z(1, 30));
        assert_eq!(bound(&mut disk), None, "{own} is its own");
    }
    let mut disk = ordinary();
    put(&mut disk, &FileRef::data(snapshot_name(z(2, 9))), &empty_tree_at(z(2, 9)));
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, z(2, 9));
    let text = String::from_utf8(bound(&mut disk).unwrap()).unwrap();
    assert!(text.starts_with(&format!("{:016x} ", z(2, 9).wire())), "{text}");
    disk.remove(&FileRef::data(snapshot_name(z(2, 9)))).unwrap();
    assert!(recover(&mut disk, &OPTIONS).is_err());
    assert_eq!(recover_repairable(&mut disk, &OPTIONS).unwrap().zab.trust, DatabaseState::Lost);
}

/// `zkctl.received`.
fn received_at(zxid: Zxid) -> Vec<u8> {
    let text = format!("{:016x}", zxid.wire());
    format!("{text} {:08x}\n", crc32fast::hash(text.as_bytes())).into_bytes()
}

/// Runs a cut that is to be read back.
fn cut(disk: &mut SimDisk, after: Zxid) {
    let ops = vec![DiskOp::DeleteAfter { after, rest: READ_BACK }];
    storage::execute(disk, Batch { lane: Lane::Log, id: 1, ops }).result.unwrap();
}

/// A snapshot that stays would bring back what the leader has ordered to delete (ZOOKEEPER-4837).
#[test]
fn a_cut_deletes_later_snapshots_however_they_are_compressed() {
    for ending in ["", ".gz", ".snappy"] {
        let mut disk = ordinary();
        let later = FileRef::data(format!("{}{ending}", snapshot_name(z(1, 25))));
        put(&mut disk, &later, b"later");
        cut(&mut disk, z(1, 20));
        assert_eq!(disk.len(&later), Ok(None), "{later:?}");
        assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, z(1, 20));
    }
}

/// In I/O thread of a snapshot that a leader sent lies a hole. What ends before it may be less than what was
/// acknowledged: a cut that leads there changes nothing, one that ends where the log does is made.
#[test]
fn a_cut_into_the_hole_before_a_received_snapshot_is_not_made() {
    let mut disk = ordinary();
    put(&mut disk, &FileRef::data(snapshot_name(z(2, 9))), &empty_tree_at(z(2, 9)));
    put(&mut disk, &FileRef::data("zkctl.received"), &received_at(z(2, 9)));
    write_segment(&mut disk, &[z(2, 10), z(2, 11)]);
    let before = contents(&mut disk);
    for hole in [z(1, 31), z(2, 1), z(2, 8)] {
        cut(&mut disk, hole);
        assert_eq!(contents(&mut disk), before, "{hole}");
    }
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, z(2, 11));
    cut(&mut disk, z(1, 30));
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, z(1, 30));
    let bound = read_all(&mut disk, &FileRef::data("zkctl.received")).unwrap();
    assert_eq!(bound, Some(received_at(Zxid::ZERO)), "whether a leader sent that one is not known");
    // Nor can a snapshot that is not whole lead anywhere.
    let mut rotten = ordinary();
    put(&mut rotten, &FileRef::data(snapshot_name(z(2, 9))), &empty_tree_at(z(2, 9)));
    put(&mut rotten, &FileRef::data("zkctl.received"), &received_at(z(2, 9)));
    flip(&mut rotten, &FileRef::data(snapshot_name(Zxid::ZERO)), 40);
    let before = contents(&mut rotten);
    cut(&mut rotten, z(1, 30));
    assert_eq!(contents(&mut rotten), before);
    // Nor corruption between the snapshot and the point, though what follows it may begin an epoch.
    let mut rotten = stopped(&[vec![z(1, 1), z(1, 2), z(1, 3)], vec![z(2, 1), z(2, 2)], vec![z(3, 1)]]);
    let (_, begins) = segment(&[z(1, 1), z(1, 2), z(1, 3)]);
    flip(&mut rotten, &FileRef::log("log.100000001"), begins[2] + 30);
    let before = contents(&mut rotten);
    cut(&mut rotten, z(2, 1));
    assert_eq!(contents(&mut rotten), before);
    // A server that was wiped has nothing in front of it.
    let mut wiped = stopped(&[vec![z(2, 10)]]);
    wiped.remove(&FileRef::data(snapshot_name(Zxid::ZERO))).unwrap();
    put(&mut wiped, &FileRef::data(snapshot_name(z(2, 9))), &empty_tree_at(z(2, 9)));
    put(&mut wiped, &FileRef::data("zkctl.received"), &received_at(z(2, 9)));
    let before = contents(&mut wiped);
    for hole in [Zxid::ZERO, z(1, 30), z(2, 8)] {
        cut(&mut wiped, hole);
        assert_eq!(contents(&mut wiped), before, "{hole}");
    }
}

/// A disk that wrote one snapshot's bytes over another's: all sums are right. (Seed 15033775 of the simulator, Liveness:
/// a session that had ended came back.)
#[test]
fn a_snapshot_of_another_zxid_is_damaged() {
    let mut disk = ordinary();
    put(&mut disk, &FileRef::data(snapshot_name(z(1, 20))), &empty_tree_at(z(1, 10)));
    let found = recover(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.last, found.replayed.txns), (z(1, 30), 30), "the one before stands in");
    assert!(found.notes[0].contains("is older than the zxid in the file name"), "{:?}", found.notes);
    // Apache's may hold more than its name says.
    let mut disk = ordinary();
    put(&mut disk, &FileRef::data(snapshot_name(z(1, 20))), &empty_tree_at(z(1, 22)));
    assert_eq!(recover(&mut disk, &OPTIONS).unwrap().replayed.txns, 10);
}

/// Reads the txns after `after` as for a learner, in parts of so many bytes.
fn sent_from_log(disk: &mut SimDisk, after: Zxid, upto: Zxid, bytes: usize) -> Result<Vec<Zxid>, String> {
    let mut from = LogPosition::after(after);
    let mut sent = Vec::new();
    while !from.has_reached(upto) {
        let ops = vec![DiskOp::ReadLog { from, upto, bytes }];
        let done = storage::execute(disk, Batch { lane: Lane::Bulk, id: 1, ops });
        let Ok(Some(Found::Log(part))) = done.result else { panic!("{done:?}") };
        let part = part?;
        sent.extend(part.txns.iter().map(|txn| txn.zxid));
        from = part.next;
    }
    Ok(sent)
}

#[test]
fn a_learner_gets_the_log_without_a_gap_or_not_at_all() {
    let expected: Vec<_> = (6..=28).map(|n| z(1, n)).collect();
    for bytes in [1, 100, 1 << 20] {
        assert_eq!(sent_from_log(&mut ordinary(), z(1, 5), z(1, 28), bytes), Ok(expected.clone()), "{bytes}");
        let refused = |disk: &mut SimDisk, after, upto| sent_from_log(disk, after, upto, bytes).unwrap_err();
        let mut purged = ordinary();
        purged.remove(&FileRef::log("log.10000000b")).unwrap();
        assert!(refused(&mut purged, z(1, 5), z(1, 28)).contains("txns may be missing"));
        purged.remove(&FileRef::log("log.100000001")).unwrap();
        assert!(refused(&mut purged, z(1, 5), z(1, 28)).contains("has no continuous sequence of txns from"));
        assert!(
            refused(&mut flipped_record(z(1, 11), 3), z(1, 5), z(1, 28)).contains("the log is corrupt after")
        );
        assert!(
            refused(&mut ordinary(), z(1, 5), z(1, 31)).contains("has no continuous sequence of txns from")
        );
    }
}

/// A server that restarts each night, and writes less than the limit in a day.
#[test]
fn a_snapshot_is_due_by_the_log_of_all_runs_since_the_last_one() {
    let recovered = recover(&mut ordinary(), &OPTIONS).unwrap();
    let options = StorageOptions {
        snap_count: None,
        snap_bytes: 30 * failed_txn(z(1, 1)).len() as u64,
        ..settings::storage_options(OPTIONS, 1)
    };
    assert!(Storage::new(options, &recovered).wants_snapshot(0));
}

/// A running server's log has no torn tail: what is missing behind the last mark was acknowledged, and the next start
/// could not tell.
#[test]
fn damage_in_a_running_server_is_no_torn_tail() {
    let make = || {
        let mut disk = ordinary();
        let (mut torn, begins) = segment(&(21..=30).map(|n| z(1, n)).collect::<Vec<_>>());
        torn[begins[8] + 30..].fill(0);
        put(&mut disk, &FileRef::log(storage::log_name(z(1, 21))), &torn);
        disk.remove(&FileRef::log("zkctl.durable")).unwrap();
        disk
    };
    let started = recover(&mut make(), &OPTIONS).unwrap();
    assert_eq!(
        (started.zab.last, started.zab.trust),
        (z(1, 28), DatabaseState::Trusted),
        "nobody could tell"
    );
    // A cut that is not made, since nothing leads up to it, and one of what is in memory.
    let ops = |after, rest| vec![DiskOp::DeleteAfter { after, rest }, DiskOp::Recover(OPTIONS)];
    for ops in [ops(z(1, 40), READ_BACK), ops(z(1, 29), Rest::History)] {
        let mut disk = make();
        let result = storage::execute(&mut disk, Batch { lane: Lane::Log, id: 1, ops }).result;
        assert!(matches!(result, Err(DiskError::Recovery(_))), "{result:?}");
        let found = recover_repairable(&mut disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.last, found.zab.trust), (z(1, 28), DatabaseState::Lost));
    }
}

/// An Apache server that was killed while it wrote leaves half a record in its log, and begins the next segment. That was taken
/// for corruption: a standalone server did not start, and others lost their votes.
#[test]
fn half_a_record_that_an_apache_server_left_is_no_damage() {
    let zxids = |from, to| (from..=to).map(|n| z(1, n)).collect::<Vec<_>>();
    let (mut torn, begins) = segment(&zxids(1, 6));
    torn[begins[5] + 30..].fill(0);
    let next = |first_header: i64| {
        let mut disk = stopped(&[zxids(1, 5), zxids(6, 9)]);
        put(&mut disk, &FileRef::log(storage::log_name(z(1, 1))), &torn);
        let (mut bytes, _) = segment(&zxids(6, 9));
        bytes[8..16].copy_from_slice(&first_header.to_be_bytes());
        put(&mut disk, &FileRef::log(storage::log_name(z(1, 6))), &bytes);
        disk
    };
    let mut disk = next(0);
    for _ in 0..2 {
        let found = recover(&mut disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.last, found.zab.trust), (z(1, 9), DatabaseState::Trusted));
    }
    // zkctl cuts it off before it begins the next segment.
    assert!(recover(&mut next(z(1, 5).wire()), &OPTIONS).is_err());
}

/// A sync failed, and the server ended. Its next start read the bytes from memory and voted with them, though they were not on the
/// disk: the next sync did nothing.
#[test]
fn what_a_failed_sync_left_in_memory_is_written_again() {
    for spare_files in 0..2 {
        let mut disk = SimDisk::new();
        for n in 0..spare_files {
            put(&mut disk, &FileRef::data(format!("other.{n}")), b"");
        }
        storage::initialise(&mut disk).unwrap();
        let (bytes, begins) = segment(&(1..=9).map(|n| z(1, n)).collect::<Vec<_>>());
        let file = FileRef::log(storage::log_name(z(1, 1)));
        put(&mut disk, &file, &bytes[..begins[4]]);
        disk.write(&file, begins[4] as u64, &bytes[begins[4]..]).unwrap();
        disk.fault = Some((0, DiskFault::Sync));
        disk.sync(&file).unwrap_err();
        disk.kill();
        let last = recover(&mut disk, &OPTIONS).unwrap().zab.last;
        disk.crash(&mut Prng::new(1));
        assert_eq!(recover(&mut disk, &OPTIONS).unwrap().zab.last, last);
    }
}

/// Whoever removed epoch 2 left nothing that zxids would tell of: an epoch begins at 1 whatever went before. Digests
/// do, where the tree in front of the hole is known to be right.
#[test]
fn an_epoch_that_is_missing_is_told() {
    let notes = |disk: &mut SimDisk| {
        let found = recover(disk, &OPTIONS).unwrap();
        assert_eq!((found.zab.last, found.zab.trust), (z(3, 2), DatabaseState::Trusted));
        found.notes
    };
    for (failed, behind) in [(None, "0x300000001"), (Some(z(3, 1)), "0x300000002")] {
        assert_eq!(notes(&mut three_epochs(failed)), [""; 0]);
        let mut disk = three_epochs(failed);
        disk.remove(&FileRef::log("log.200000001")).unwrap();
        let found = notes(&mut disk);
        assert_eq!(found.len(), 1, "{found:?}");
        // The simulator knows the note by these words (NoFalseAlarm).
        let words = format!("log.300000001: the tree after txn {behind} differs from the leader's tree");
        assert!(found[0].starts_with(&words), "{found:?}");
    }
    // The first epoch, and one behind a snapshot of our own; not where an original's image, or one that it sent, may
    // already hold some of what follows.
    let mut disk = three_epochs(None);
    disk.remove(&FileRef::log("log.100000001")).unwrap();
    assert_eq!(notes(&mut disk).len(), 1);
    for (digest, received, told) in [(None, false, 1), (Some(1), false, 0), (None, true, 0)] {
        let mut io_thread = three_epochs(None);
        cut(&mut io_thread, z(1, 2));
        let tree = recover(&mut io_thread, &OPTIONS).unwrap().tree;
        let mut disk = three_epochs(None);
        put(&mut disk, &FileRef::data(snapshot_name(z(1, 2))), &image_of(tree, z(1, 2), digest));
        if received {
            put(&mut disk, &FileRef::data("zkctl.received"), &received_at(z(1, 2)));
        }
        for log in ["log.100000001", "log.200000001"] {
            disk.remove(&FileRef::log(log)).unwrap();
        }
        assert_eq!(notes(&mut disk).len(), told, "{digest:?}, {received}");
    }
}

/// What an orderly stop drops of a snapshot under way must be missed: the rest of it, handed over later, once got
/// its name without the middle. (Found by the simulator, with slices of a few bytes.)
#[test]
fn a_snapshot_that_a_stop_interrupts_is_no_snapshot() {
    let mut disk = stopped(&[vec![z(1, 1), z(1, 2)]]);
    let recovered = recover(&mut disk, &OPTIONS).unwrap();
    let mut storage = Storage::new(settings::storage_options(OPTIONS, 1), &recovered);
    storage.begin_snapshot(z(1, 2));
    let mut batches = Vec::new();
    for piece in 0..5 {
        storage.snapshot_bytes(vec![piece; 10], None);
        storage.flush(Millis(0), &mut batches);
    }
    storage.stop(&mut batches);
    storage.snapshot_bytes(vec![9; 10], Some(1));
    while !batches.is_empty() {
        let done = storage::execute(&mut disk, batches.remove(0));
        storage.on_done(done, &mut Vec::new());
        storage.flush(Millis(0), &mut batches);
    }
    let names = disk.list(Dir::Data).unwrap();
    assert!(!names.contains(&snapshot_name(z(1, 2))), "{names:?}");
}

/// What stands in front of NEWLEADER may be cut again: the log's epoch counts while the log reaches there, and is
/// not remembered as entered. (Seed 3012381 of the simulator, InitialHistory.)
#[test]
fn the_log_s_epoch_is_promised_and_not_entered() {
    let mut disk = stopped(&[vec![z(1, 1), z(1, 2)], vec![z(2, 1)]]);
    for name in ["acceptedEpoch", "currentEpoch"] {
        put(&mut disk, &FileRef::data(name), b"1");
    }
    let found = recover(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.current_epoch, found.zab.accepted_epoch), (Epoch(1), Epoch(2)));
    // A missing file says as little: seed 4028025, Leadership2.
    disk.remove(&FileRef::data("currentEpoch")).unwrap();
    let found = recover(&mut disk, &OPTIONS).unwrap();
    assert_eq!((found.zab.current_epoch, found.zab.accepted_epoch), (Epoch(0), Epoch(2)));
}

/// A log in epoch 0, whose txns have digests. Each segment has the last txn before it in its header, and the counters of
/// its records. The txns `lost` were part of the history, and are in no segment.
fn log_of(segments: &[(u32, &[u32])], lost: &[u32]) -> SimDisk {
    let mut disk = SimDisk::new();
    storage::initialise(&mut disk).unwrap();
    let mut tree = Tree::new(TreeOptions::default());
    let mut next = 1;
    for (after, counters) in segments {
        let mut bytes = Vec::new();
        txn_log::write_header(&mut bytes, z(0, *after).wire());
        for counter in *counters {
            for n in next..=*counter {
                if n < *counter && !lost.contains(&n) {
                    continue;
                }
                let header =
                    TxnHeader { session: SessionId(1), cxid: 1, zxid: z(0, n), time: 1, op: OpCode::SetData };
                let path = if lost.contains(&n) { "/zookeeper" } else { "/" };
                let txn = Txn::SetData { path, data: Some(&n.to_be_bytes()), version: 1 };
                tree.apply(&header, &txn, None, &mut |_| {});
                if n == *counter {
                    let digest = Some(TxnDigest::new(tree.digest()));
                    let mut body = Vec::new();
                    TxnRecord { header, txn, digest }.encode(&mut body);
                    txn_log::write_record(&mut bytes, &body);
                }
            }
            next = counter + 1;
        }
        put(&mut disk, &FileRef::log(storage::log_name(z(0, counters[0]))), &bytes);
    }
    disk
}

/// Log segments: the counter that the header names, and those of the txns.
type Segments<'a> = &'a [(u32, &'a [u32])];

#[test]
fn a_log_with_a_skipped_zxid_is_read() {
    let cases: [(&str, Segments<'_>, &[u32], bool); 7] = [
        ("skipped within a segment", &[(0, &[1, 2, 4])], &[], true),
        ("lost within a segment", &[(0, &[1, 2, 4])], &[3], false),
        ("skipped between two of Apache's segments", &[(0, &[1, 2]), (0, &[4, 5])], &[], true),
        ("lost between two of Apache's segments", &[(0, &[1, 2]), (0, &[4, 5])], &[3], false),
        ("skipped before one of zkctl's", &[(0, &[1, 2]), (2, &[4, 5])], &[], true),
        ("lost before one of zkctl's", &[(0, &[1, 2]), (3, &[4, 5])], &[3], false),
        ("a segment without effect lost before one of zkctl's", &[(0, &[1, 2]), (3, &[4, 5])], &[], false),
    ];
    for (name, segments, lost, is_read) in cases {
        let recovered = recover(&mut log_of(segments, lost), &OPTIONS).map(|r| r.zab.last);
        match is_read {
            true => {
                assert_eq!(recovered.unwrap(), z(0, *segments.last().unwrap().1.last().unwrap()), "{name}")
            }
            false => assert!(
                matches!(recovered, Err(DiskError::Recovery(storage::RecoveryError::Gap { .. }))),
                "{name}: {recovered:?}"
            ),
        }
    }
}

/// Replaces the database by a leader's snapshot of an empty tree. Returns whether all of it was done.
fn replace_by(disk: &mut SimDisk, sent: Zxid, sets_aside: bool, fuse: Option<Fuse>) -> bool {
    let recovered = recover(disk, &OPTIONS).unwrap();
    let mut storage = Storage::new(settings::storage_options(OPTIONS, 1), &recovered);
    let mut tree = Tree::new(TreeOptions::default());
    let cursor = tree.open_cursor([].into_iter());
    let mut body = Vec::new();
    assert!(tree.read_cursor(cursor, 1 << 20, &mut body));
    storage.begin_incoming(sent);
    storage.incoming_bytes(body, Some(tree.digest()));
    if sets_aside {
        storage.set_database_aside();
    }
    storage.submit(Ticket(1), LogItem::Install { zxid: sent, untrusted: false });
    disk.fuse = fuse;
    let mut batches = Vec::new();
    storage.flush(Millis(0), &mut batches);
    while !batches.is_empty() {
        let done = storage::execute(disk, batches.remove(0));
        if done.result.is_err() {
            return false;
        }
        storage.on_done(done, &mut Vec::new());
        storage.flush(Millis(0), &mut batches);
    }
    true
}

/// A server with data of its own lost its trust in it before the leader's snapshot was in place. After a power cut in
/// between, it could not vote. (Seeds 60027030, 62078608 and 62084898 of the simulator, Liveness.)
#[test]
fn a_power_cut_while_a_snapshot_is_installed_leaves_the_old_database_or_the_new_one() {
    let before = z(1, 30);
    for sent in [Zxid::ZERO, z(1, 12), before, z(2, 5)] {
        for sets_aside in [false, true] {
            let mut whole = ordinary();
            assert!(replace_by(&mut whole, sent, sets_aside, None));
            let mut found = Vec::new();
            for left in 0.. {
                let mut disk = ordinary();
                let is_done = replace_by(&mut disk, sent, sets_aside, Some(Fuse { behind: None, left }));
                disk.crash(&mut Prng::new(left));
                let recovered = recover_repairable(&mut disk, &OPTIONS).unwrap();
                let case = format!("{sent}, set aside: {sets_aside}, cut at {left}");
                assert_eq!(recovered.zab.trust, DatabaseState::Trusted, "{case}");
                assert!([before, sent].contains(&recovered.zab.last), "{case}: {}", recovered.zab.last);
                let names = [Dir::Data, Dir::Log].map(|dir| disk.list(dir).unwrap()).concat();
                let aside = names.iter().filter(|name| name.starts_with("zkctl.replaced.")).count();
                let is_new = recovered.zab.last == sent && names.contains(&snapshot_name(sent));
                // A rename that a power cut interrupts may leave the file under both names.
                let are_kept = if sets_aside && is_new { aside >= 4 } else { aside == 0 };
                assert!(are_kept, "{case}: {names:?}");
                found.push(is_new);
                if is_done {
                    break;
                }
            }
            assert!(found.is_sorted() && !found[0] && found.ends_with(&[true]), "{sent}: {found:?}");
        }
    }
}
