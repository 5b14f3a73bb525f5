//! Which directories count as a copy, what a start changes in them, and when a copy votes.

use harness::memory::client::{connect, create};
use harness::memory::cluster::{MemoryCluster, recovery_options};
use harness::memory::disk::{Fuse, SimDisk};
use harness::memory::settings::ELECTION;
use zkctl_core::server::{PeerPort, Server, ServerParts};
use zkctl_core::storage::{self, Dir, Disk, DiskError, DurableMark, FileRef, Recovered, read_all};
use zkctl_core::zab::DatabaseState;
use zkctl_proto::format::{snapshot, txn_log};
use zkctl_proto::ids::Sid;
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::vote::{Hello, Notification, PeerState};
use zkctl_proto::zxid::{Epoch, Zxid};

const LOG: &str = "log.100000001";

fn read(disk: &mut SimDisk, file: &FileRef) -> Vec<u8> {
    read_all(disk, file).unwrap().unwrap()
}

/// Writes into the file that has this name, as `cp` does.
fn overwrite(disk: &mut SimDisk, file: &FileRef, bytes: &[u8]) {
    disk.write(file, 0, bytes).unwrap();
    disk.set_len(file, bytes.len() as u64).unwrap();
    disk.sync(file).unwrap();
    disk.sync_dir(file.dir).unwrap();
}

/// Puts another file in its place, as tar and rsync do.
fn replace(disk: &mut SimDisk, file: &FileRef, bytes: &[u8]) {
    disk.remove(file).unwrap();
    overwrite(disk, file, bytes);
}

/// Three voters that have logged 41 txns in one segment, and have marked them as durable.
fn written() -> MemoryCluster {
    let mut cluster = MemoryCluster::ensemble(&[1, 2, 3], None);
    cluster.pass(3000);
    connect(&mut cluster, 1, 1);
    (0..40).for_each(|n| cluster.client_says(1, 1, &create(n, &format!("/{n}"), &[0x55; 50])));
    cluster.pass(1100);
    cluster
}

/// A voter's disk, its log, and the offset after each record.
fn stopped() -> (SimDisk, Vec<u8>, Vec<usize>) {
    let mut disk = written().take_disk(1);
    let log = read(&mut disk, &FileRef::log(LOG));
    let ends = record_ends(&log);
    (disk, log, ends)
}

fn record_ends(log: &[u8]) -> Vec<usize> {
    let records = txn_log::Records::new(&log[txn_log::HEADER_LEN..], txn_log::HEADER_LEN as u64);
    records.map(|(offset, body)| offset as usize + txn_log::RECORD_OVERHEAD + body.len()).collect()
}

fn recover(disk: &mut SimDisk) -> Result<Recovered, DiskError> {
    storage::recover(disk, &recovery_options())
}

#[track_caller]
fn assert_copy(disk: &mut SimDisk, txns: u32) -> Recovered {
    let found = storage::recover_repairable(disk, &recovery_options()).unwrap();
    assert!(storage::is_copy(disk).unwrap(), "{:?}", found.notes);
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Lost, Zxid::new(Epoch(1), txns)));
    found
}

#[track_caller]
fn assert_corrupt(disk: &mut SimDisk) {
    assert!(matches!(recover(&mut disk.clone()), Err(DiskError::Recovery(_))));
    let found = storage::recover_repairable(disk, &recovery_options()).unwrap();
    assert_eq!((found.zab.trust, storage::is_copy(disk)), (DatabaseState::Lost, Ok(false)));
}

#[test]
fn a_short_log_is_a_copy_in_another_file_and_corrupt_in_its_own() {
    let (disk, log, ends) = stopped();
    let mut with_hole = log.clone();
    with_hole[ends[9]..(ends[9] + 12).next_multiple_of(512)].fill(0);
    let preallocated = [&log[..ends[9] + 20], &[0; 4096]].concat();
    for short in [&log[..ends[9]], &log[..ends[9] + 5], &log[..ends[9] + 40], &preallocated, &with_hole] {
        let (mut copied, mut overwritten) = (disk.clone(), disk.clone());
        replace(&mut copied, &FileRef::log(LOG), short);
        assert_copy(&mut copied, 10);
        overwrite(&mut overwritten, &FileRef::log(LOG), short);
        assert_corrupt(&mut overwritten);
    }
}

#[test]
fn a_complete_log_is_trusted_in_any_file_and_known_from_then_on() {
    let (mut disk, log, ends) = stopped();
    replace(&mut disk, &FileRef::log(LOG), &log);
    assert_eq!(recover(&mut disk).unwrap().zab.trust, DatabaseState::Trusted);
    overwrite(&mut disk, &FileRef::log(LOG), &log[..ends[9]]);
    assert_corrupt(&mut disk);
}

#[test]
fn a_flipped_bit_in_another_file_is_corruption() {
    let (disk, log, ends) = stopped();
    for at in 0..ends[ends.len() - 2] {
        let (mut disk, mut flipped) = (disk.clone(), log.clone());
        flipped[at] ^= 0x10;
        replace(&mut disk, &FileRef::log(LOG), &flipped);
        let _ = recover(&mut disk);
        assert_eq!(storage::is_copy(&mut disk), Ok(false), "flip at {at}");
    }
}

#[test]
fn the_mark_of_an_earlier_release_knows_no_file_until_the_first_start() {
    let (mut disk, log, ends) = stopped();
    make_mark_old(&mut disk);
    let mut unstarted = disk.clone();
    replace(&mut unstarted, &FileRef::log(LOG), &log[..ends[9]]);
    assert_corrupt(&mut unstarted);
    recover(&mut disk).unwrap();
    replace(&mut disk, &FileRef::log(LOG), &log[..ends[9]]);
    assert_copy(&mut disk, 10);
}

/// A copy whose small files are of a later moment than its log, and not all of the same one.
fn with_later_small_files() -> SimDisk {
    let (mut disk, log, ends) = stopped();
    replace(&mut disk, &FileRef::log(LOG), &log[..ends[9] + 40]);
    replace(&mut disk, &FileRef::log("zkctl.segment"), b"log.700000001");
    replace(&mut disk, &FileRef::data("acceptedEpoch"), b"6");
    replace(&mut disk, &FileRef::data("currentEpoch"), b"7");
    let zxid = "0000000600000009";
    let received = format!("{zxid} {:08x}\n", crc32fast::hash(zxid.as_bytes()));
    replace(&mut disk, &FileRef::data("zkctl.received"), received.as_bytes());
    disk
}

#[test]
fn a_copy_is_recorded_first_and_gets_the_epoch_of_its_last_txn_whenever_the_power_fails() {
    let original = with_later_small_files();
    let mark = read(&mut original.clone(), &FileRef::log("zkctl.durable"));
    for left in 0.. {
        let mut disk = original.clone();
        disk.fuse = Some(Fuse { behind: None, left });
        let was_cut_short = recover(&mut disk).is_err();
        disk.crash(&mut Prng::new(left));
        let has_old_mark =
            read_all(&mut disk, &FileRef::log("zkctl.durable")).unwrap().as_ref() == Some(&mark);
        assert!(has_old_mark || storage::is_copy(&mut disk).unwrap(), "after {left} operations");
        let found = assert_copy(&mut disk, 10);
        assert_eq!((found.zab.current_epoch, found.zab.accepted_epoch), (Epoch(1), Epoch(7)));
        if !was_cut_short {
            assert!(left > 10);
            return;
        }
    }
}

/// The server got the txns up to 1:41 in a snapshot that the copy lacks, and has logged those of the next epoch.
#[test]
fn a_copy_that_lacks_the_end_of_an_epoch_is_corrupt() {
    let mut cluster = written();
    cluster.kill(3);
    cluster.pass(3000);
    connect(&mut cluster, 1, 2);
    cluster.kill(1);
    cluster.start_again(1, Server::new);
    cluster.pass(3000);
    connect(&mut cluster, 1, 3);
    cluster.client_says(1, 3, &create(1, "/last", b""));
    cluster.pass(1100);
    let mut disk = cluster.take_disk(1);
    let logs: Vec<String> =
        disk.list(Dir::Log).unwrap().into_iter().filter(|name| name.starts_with("log.")).collect();
    assert_eq!(logs, [LOG, "log.300000001"]);
    for (name, records) in logs.iter().zip([10, 1]) {
        let log = read(&mut disk, &FileRef::log(name));
        replace(&mut disk, &FileRef::log(name), &log[..record_ends(&log)[records - 1]]);
    }
    assert_corrupt(&mut disk);
}

/// Kills a voter. Its next start finds a copy with this many txns.
fn put_copy_back(cluster: &mut MemoryCluster, sid: i64, txns: usize) {
    let log = read(cluster.disk(sid), &FileRef::log(LOG));
    replace(cluster.disk(sid), &FileRef::log(LOG), &log[..record_ends(&log)[txns - 1]]);
    cluster.kill(sid);
}

fn leaders(cluster: &MemoryCluster, sids: &[i64]) -> Vec<Option<Sid>> {
    sids.iter().map(|sid| cluster.server(*sid).leader()).collect()
}

#[test]
fn the_latest_of_three_copies_leads_once_all_are_there() {
    let mut cluster = written();
    [(1, 30), (2, 10), (3, 20)].into_iter().for_each(|(sid, txns)| put_copy_back(&mut cluster, sid, txns));
    cluster.start_again(2, Server::new);
    cluster.start_again(3, Server::new);
    cluster.pass(30_000);
    assert_eq!(leaders(&cluster, &[2, 3]), [None; 2]);
    cluster.start_again(1, Server::new);
    cluster.pass(500);
    assert_eq!(leaders(&cluster, &[1, 2, 3]), [Some(Sid(1)); 3]);
    for sid in 1..=3 {
        assert!(cluster.server(sid).tree().find("/28").is_some());
        assert_eq!(storage::is_copy(cluster.disk(sid)), Ok(false));
    }
}

#[test]
fn copies_that_have_seen_later_writes_do_not_elect_each_other_when_that_voter_dies() {
    let mut cluster = written();
    put_copy_back(&mut cluster, 2, 10);
    put_copy_back(&mut cluster, 3, 10);
    // Each copy sees the intact voter, but not the other copy.
    cluster.start_again(2, Server::new);
    cluster.pass(500);
    cluster.pause(2);
    cluster.start_again(3, Server::new);
    cluster.pass(500);
    cluster.kill(1);
    cluster.resume(2);
    cluster.pass(60_000);
    assert_eq!(leaders(&cluster, &[2, 3]), [None; 2]);
    cluster.start_again(1, Server::new);
    cluster.pass(3000);
    assert_eq!(leaders(&cluster, &[1, 2, 3]), [Some(Sid(1)); 3]);
    assert!(cluster.server(3).tree().find("/39").is_some());
}

#[test]
fn copies_wait_for_a_voter_whose_database_is_incomplete() {
    let mut cluster = written();
    replace(cluster.disk(1), &FileRef::data("zkctl.untrusted"), b"log.1 is corrupt\n");
    cluster.kill(1);
    put_copy_back(&mut cluster, 2, 10);
    put_copy_back(&mut cluster, 3, 10);
    cluster.start_again(1, Server::new);
    cluster.start_again(2, Server::new);
    cluster.start_again(3, Server::new);
    cluster.pass(30_000);
    assert_eq!(leaders(&cluster, &[1, 2, 3]), [None; 3]);
    assert!(cluster.log.iter().any(|line| line.contains("It waits for server 1,")), "{:?}", cluster.log);
}

/// An Apache server begins a link by repeating its last notification, even if it has logged many txns since.
#[test]
fn only_the_second_notification_of_an_apache_voter_shows_its_database() {
    let mut cluster = written();
    cluster.kill(3);
    put_copy_back(&mut cluster, 1, 10);
    put_copy_back(&mut cluster, 2, 10);
    cluster.start_again(1, Server::new);
    cluster.start_again(2, Server::new);
    let mut vote = Vec::new();
    Notification {
        state: PeerState::Looking,
        leader: Sid(3),
        zxid: 0,
        round: 1,
        peer_epoch: 0,
        version: 2,
        config: "version=0".into(),
        zkctl: false,
        is_new: false,
    }
    .encode(&mut vote);
    let hello = Hello { sid: Sid(3), addresses: vec![format!("3:{ELECTION}")] }.encode();
    let links = [1, 2].map(|sid| (sid, cluster.open_peer(sid, PeerPort::Election)));
    for (sid, link) in links {
        cluster.peer_says(sid, link, &[&hello[..], &vote].concat());
    }
    cluster.pass(1000);
    assert_eq!(leaders(&cluster, &[1, 2]), [None; 2]);
    for (sid, link) in links {
        cluster.peer_says(sid, link, &vote);
    }
    cluster.pass(1000);
    assert_eq!(leaders(&cluster, &[1, 2]), [Some(Sid(2)); 2]);
}

/// Server 1 has entered epoch 2 without the last txns, and was never followed. The others may have committed those txns in epoch 3
/// (seed 1690 of the simulator's copies).
#[test]
fn a_later_epoch_without_txns_does_not_outrank_two_copies() {
    let mut cluster = written();
    let log = read(cluster.disk(1), &FileRef::log(LOG));
    overwrite(cluster.disk(1), &FileRef::log(LOG), &log[..record_ends(&log)[19]]);
    cluster.disk(1).remove(&FileRef::log("zkctl.durable")).unwrap();
    for name in ["acceptedEpoch", "currentEpoch"] {
        replace(cluster.disk(1), &FileRef::data(name), b"2");
    }
    cluster.kill(1);
    put_copy_back(&mut cluster, 2, 30);
    put_copy_back(&mut cluster, 3, 10);
    cluster.start_again(1, Server::new);
    cluster.start_again(2, Server::new);
    cluster.start_again(3, Server::new);
    cluster.pass(1000);
    assert_eq!(leaders(&cluster, &[1, 2, 3]), [Some(Sid(2)); 3]);
    assert!(cluster.server(1).tree().find("/28").is_some());
}

fn remove_all(disk: &mut SimDisk, prefixes: &[&str]) {
    for dir in [Dir::Data, Dir::Log] {
        for name in disk.list(dir).unwrap() {
            if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
                disk.remove(&FileRef { dir, name }).unwrap();
            }
        }
        disk.sync_dir(dir).unwrap();
    }
}

/// The server has taken part in one more election.
fn enter_epoch_2(disk: &mut SimDisk) {
    for name in ["acceptedEpoch", "currentEpoch"] {
        replace(disk, &FileRef::data(name), b"2");
    }
}

/// A start finds the database incomplete, and the operator accepts the loss.
fn accept_loss(disk: &mut SimDisk) {
    let options = storage::RecoveryOptions { may_begin: false, ..recovery_options() };
    let found = storage::recover_repairable(disk, &options).unwrap();
    assert_eq!((found.zab.trust, found.zab.accepted_epoch), (DatabaseState::Lost, Epoch(2)));
    remove_all(disk, &["zkctl.untrusted"]);
}

/// Server 1 is a copy with 30 txns, and the other two have suffered this loss. All three are stopped.
fn copy_beside(loss: fn(&mut SimDisk)) -> MemoryCluster {
    let mut cluster = written();
    for sid in [2, 3] {
        enter_epoch_2(cluster.disk(sid));
        loss(cluster.disk(sid));
        cluster.kill(sid);
    }
    enter_epoch_2(cluster.disk(1));
    put_copy_back(&mut cluster, 1, 30);
    cluster
}

#[track_caller]
fn assert_copy_leads(cluster: &MemoryCluster) {
    assert_eq!(leaders(cluster, &[1, 2, 3]), [Some(Sid(1)); 3]);
    assert!((1..=3).all(|sid| cluster.server(sid).tree().find("/28").is_some()));
}

#[test]
fn after_an_accepted_loss_the_latest_writes_win_against_a_later_epoch() {
    let overwritten: fn(&mut SimDisk) = |disk| {
        let log = read(disk, &FileRef::log(LOG));
        overwrite(disk, &FileRef::log(LOG), &log[..record_ends(&log)[9]]);
        accept_loss(disk);
    };
    let without_logs: fn(&mut SimDisk) = |disk| {
        remove_all(disk, &["log."]);
        accept_loss(disk);
    };
    let without_log_directory: fn(&mut SimDisk) = |disk| {
        remove_all(disk, &["log.", "zkctl.durable", "zkctl.segment"]);
        disk.remove(&FileRef::log("zkctl.database")).unwrap();
        accept_loss(disk);
    };
    let initialized: fn(&mut SimDisk) = |disk| remove_all(disk, &["log.", "snapshot.", "zkctl.durable"]);
    for loss in [overwritten, without_logs, without_log_directory, initialized] {
        for is_copy_accepted in [false, true] {
            let mut cluster = copy_beside(loss);
            cluster.start_again(1, Server::new);
            if is_copy_accepted {
                remove_all(cluster.disk(1), &["zkctl.untrusted"]);
                cluster.kill(1);
                cluster.start_again(1, Server::new);
            }
            cluster.start_again(2, Server::new);
            cluster.start_again(3, Server::new);
            cluster.pass(3000);
            assert_copy_leads(&cluster);
        }
    }
}

#[test]
fn empty_databases_do_not_elect_each_other_while_a_copy_with_txns_waits() {
    let mut cluster = copy_beside(SimDisk::wipe);
    cluster.start_again(1, Server::new);
    cluster.start_again(2, Server::new);
    cluster.pass(500);
    cluster.pause(1);
    cluster.start_again(3, Server::new);
    cluster.pass(1000);
    assert_eq!(cluster.server(2).leader(), None);
    cluster.resume(1);
    cluster.pass(60_000);
    assert_copy_leads(&cluster);
}

fn empty(mut parts: ServerParts) -> Server {
    parts.stored.database.zab.trust = DatabaseState::New;
    Server::new(parts)
}

#[test]
fn an_empty_server_advises_initialize_only_beside_a_database_that_votes() {
    let mut cluster = copy_beside(SimDisk::wipe);
    let has_logged = |cluster: &MemoryCluster, text| cluster.log.iter().any(|line| line.contains(text));
    cluster.start_again(1, Server::new);
    cluster.start_again(2, empty);
    cluster.pass(30_000);
    assert!(
        has_logged(&cluster, "may hold data") && !has_logged(&cluster, "`initialize`"),
        "{:?}",
        cluster.log
    );
    cluster.start_again(3, empty);
    cluster.pass(120_000);
    assert_eq!(leaders(&cluster, &[1, 2, 3]), [None; 3]);
    assert!(has_logged(&cluster, "on one empty server at a time"), "{:?}", cluster.log);
    cluster.kill(2);
    cluster.start_again(2, Server::new);
    cluster.pass(60_000);
    assert_copy_leads(&cluster);
}

#[test]
fn a_backup_from_before_a_received_snapshot_is_a_copy_whenever_the_power_fails() {
    let mut original = with_later_small_files();
    remove_all(&mut original, &["zkctl.durable", "zkctl.segment"]);
    assert!(matches!(recover(&mut original.clone()), Err(DiskError::Recovery(_))));
    for left in 0.. {
        let mut disk = original.clone();
        disk.fuse = Some(Fuse { behind: None, left });
        let was_cut_short = storage::recover_repairable(&mut disk, &recovery_options()).is_err();
        disk.crash(&mut Prng::new(left));
        assert_copy(&mut disk, 10);
        if !was_cut_short {
            return;
        }
    }
}

/// The zxid of the last txn that `written` has logged.
const MARKED: Zxid = Zxid(0x1_0000_0029);

/// The bytes of a snapshot of the whole database.
fn snapshot_of(disk: &mut SimDisk) -> Vec<u8> {
    let Recovered { mut tree, sessions, .. } = recover(disk).unwrap();
    let mut file = Vec::new();
    let mut writer = snapshot::Writer::begin(&mut file);
    let body = file.len();
    let cursor = tree.open_cursor(sessions.iter());
    while !tree.read_cursor(cursor, 1 << 20, &mut file) {}
    writer.cover(&file[body..]);
    writer.finish(&mut file, tree.last_zxid(), tree.digest());
    file
}

/// Replaces the log and the snapshots by those of a server that took a snapshot after 10 txns, and has logged up to the txn `last`.
/// `header` is what that server writes into the header of a segment.
fn put_partial_backup_back(disk: &mut SimDisk, header: i64, last: usize) {
    let log = read(disk, &FileRef::log(LOG));
    let ends = record_ends(&log);
    let mut other = disk.clone();
    remove_all(&mut other, &["zkctl.durable"]);
    overwrite(&mut other, &FileRef::log(LOG), &log[..ends[9]]);
    let mut segment = Vec::new();
    txn_log::write_header(&mut segment, header);
    segment.extend(&log[ends[9]..ends[last - 1]]);
    remove_all(disk, &["log.", "snapshot."]);
    replace(disk, &FileRef::data("snapshot.10000000a"), &snapshot_of(&mut other));
    replace(disk, &FileRef::log("log.10000000b"), &segment);
}

const OF_ZKCTL: i64 = 0x1_0000_000a;
const OF_APACHE: i64 = 0;

/// Leaves of the mark what releases up to 0.5.0 wrote.
fn make_mark_old(disk: &mut SimDisk) {
    let file = FileRef::log("zkctl.durable");
    let mark = DurableMark::decode(&read(disk, &file)).unwrap();
    replace(disk, &file, &mark.encode());
}

#[track_caller]
fn assert_complete(disk: &mut SimDisk) {
    let found = recover(disk).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, MARKED), "{:?}", found.notes);
}

#[test]
fn a_short_backup_whose_logs_begin_after_the_marked_segment_is_a_copy() {
    let (disk, ..) = stopped();
    for (header, has_old_mark) in [(OF_ZKCTL, false), (OF_APACHE, false), (OF_ZKCTL, true)] {
        let mut disk = disk.clone();
        if has_old_mark {
            make_mark_old(&mut disk);
        }
        put_partial_backup_back(&mut disk, header, 20);
        assert_copy(&mut disk, 20);
    }
}

#[test]
fn a_backup_in_emptied_directories_is_a_copy_whenever_the_power_fails() {
    for emptied in [&[Dir::Log][..], &[Dir::Data, Dir::Log]] {
        let (mut original, ..) = stopped();
        put_partial_backup_back(&mut original, OF_ZKCTL, 20);
        for &dir in emptied {
            let names = original.list(dir).unwrap().into_iter();
            for name in names.filter(|name| !name.starts_with("log.") && !name.starts_with("snapshot.")) {
                original.remove(&FileRef { dir, name }).unwrap();
            }
            original.sync_dir(dir).unwrap();
        }
        for left in 0.. {
            let mut disk = original.clone();
            disk.fuse = Some(Fuse { behind: None, left });
            let was_cut_short = storage::recover_repairable(&mut disk, &recovery_options()).is_err();
            disk.crash(&mut Prng::new(left));
            assert_copy(&mut disk, 20);
            // The operator can accept the copy.
            remove_all(&mut disk, &["zkctl.untrusted"]);
            let found = storage::recover_repairable(&mut disk, &recovery_options()).unwrap();
            assert_eq!(found.zab.trust, DatabaseState::Trusted);
            if !was_cut_short {
                break;
            }
        }
    }
}

#[test]
fn a_database_that_only_apache_has_used_is_no_copy() {
    let (mut disk, ..) = stopped();
    remove_all(&mut disk, &["zkctl."]);
    let found = storage::recover_repairable(&mut disk, &recovery_options()).unwrap();
    assert_eq!((found.zab.trust, found.zab.last), (DatabaseState::Trusted, MARKED));
}

#[test]
fn a_short_backup_whose_newest_log_is_empty_is_not_trusted() {
    let (mut disk, ..) = stopped();
    put_partial_backup_back(&mut disk, OF_ZKCTL, 20);
    replace(&mut disk, &FileRef::log("log.100000015"), b"");
    assert_corrupt(&mut disk);
}

#[test]
fn a_partial_backup_does_not_elect_a_lagging_follower() {
    let mut cluster = written();
    let log = read(cluster.disk(3), &FileRef::log(LOG));
    overwrite(cluster.disk(3), &FileRef::log(LOG), &log[..record_ends(&log)[29]]);
    remove_all(cluster.disk(3), &["zkctl.durable"]);
    put_partial_backup_back(cluster.disk(2), OF_ZKCTL, 20);
    assert_copy(&mut cluster.disk(2).clone(), 20);
    (1..=3).for_each(|sid| cluster.kill(sid));
    cluster.start_again(2, Server::new);
    cluster.start_again(3, Server::new);
    cluster.pass(30_000);
    assert_eq!(leaders(&cluster, &[2, 3]), [None; 2]);
    cluster.start_again(1, Server::new);
    cluster.pass(3000);
    assert!((1..=3).all(|sid| cluster.server(sid).tree().find("/39").is_some()));
}

#[test]
fn a_log_that_was_continued_and_purged_after_the_mark_is_complete() {
    let (disk, ..) = stopped();
    for has_old_mark in [false, true] {
        let mut disk = disk.clone();
        if has_old_mark {
            make_mark_old(&mut disk);
        }
        let mut by_apache = disk.clone();
        put_partial_backup_back(&mut by_apache, OF_APACHE, 41);
        assert_complete(&mut by_apache);
        put_partial_backup_back(&mut disk, OF_ZKCTL, 41);
        replace(&mut disk, &FileRef::log("zkctl.segment"), b"log.10000000b");
        assert_complete(&mut disk);
    }
}

/// The server names a new segment in `zkctl.segment` before that segment exists.
#[test]
fn a_snapshot_of_the_marked_txn_replaces_a_purged_segment_after_a_crash() {
    let (mut disk, ..) = stopped();
    let snapshot = snapshot_of(&mut disk);
    put_partial_backup_back(&mut disk, OF_ZKCTL, 41);
    replace(&mut disk, &FileRef::data("snapshot.100000029"), &snapshot);
    replace(&mut disk, &FileRef::log("zkctl.segment"), b"log.10000002a");
    assert_complete(&mut disk);
}
