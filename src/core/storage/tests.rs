//! When storage preallocates, snapshots and purges, and how its files depend on each other.

use super::*;

use crate::tree::ExtendedTypes;

const MB: u64 = 1 << 20;

fn storage(snap_count: Option<u64>) -> Storage {
    let recovery = RecoveryOptions {
        seed: 1,
        extended_types: ExtendedTypes::default(),
        may_begin: true,
        trust_empty: false,
    };
    begin(StorageOptions {
        snap_count,
        snap_bytes: u64::MAX,
        log_bytes: None,
        index_spacing: MB,
        prealloc_bytes: 0,
        preallocate_from: Millis(0),
        disk_space: DiskSpaceThresholds::default(),
        compression: None,
        force_sync: true,
        purge: (3, 0),
        recovery,
        seed: 1,
    })
}

/// Storage whose directories were listed and found empty. Its disk could not be measured, and so counts as ample.
fn begin(options: StorageOptions) -> Storage {
    let mut storage = Storage::begin(options, Zxid::ZERO, None, None, LogAmount::default());
    storage.gauge.begin_measuring(Millis(0), 0, 0);
    storage.gauge.on_failed();
    storage.log.needed.begin_listing(Millis(0), None);
    storage.log.needed.on_listing(&Listing::default());
    storage
}

#[test]
fn a_snapshot_is_due_when_the_log_has_outgrown_the_tree() {
    // Size of the tree, log bytes since the last snapshot, whether a snapshot is due for every seed or for none.
    let cases = [
        (MB, 10 * MB, false),
        (MB, 64 * MB, true),
        (400 * MB, 400 * MB - 1, false),
        (400 * MB, 800 * MB, true),
        (2000 * MB, 2000 * MB - 1, false),
        (2000 * MB, 4000 * MB, true),
        // `snapSizeLimitInKb` ends the interval of a larger tree.
        (9000 * MB, 2000 * MB, false),
        (9000 * MB, 4096 * MB, true),
    ];
    for (tree, log, due) in cases {
        let mut storage = begin(StorageOptions { snap_bytes: 4096 * MB, ..storage(None).options });
        storage.since_snapshot = LogAmount { txns: 10_000_000, bytes: log };
        assert_eq!(storage.wants_snapshot(tree), due, "tree of {tree}, log of {log} bytes");
    }
}

#[test]
fn a_log_of_large_txns_is_longer_between_snapshots() {
    for (txns, log, due) in [(255, 255 * MB, false), (512, 512 * MB, true), (8192, 80 * MB, true)] {
        let mut storage = begin(StorageOptions { snap_bytes: 4096 * MB, ..storage(None).options });
        storage.since_snapshot = LogAmount { txns, bytes: log };
        assert_eq!(storage.wants_snapshot(10 * MB), due, "{txns} txns of {log} bytes");
    }
}

/// All parts of a snapshot that were handed over may be in flight when the server stops. It once waited for the rest
/// of the snapshot, and for a segment that was being preallocated.
#[test]
fn a_stop_waits_for_no_snapshot_and_no_segment() {
    let mut storage = storage(None);
    storage.options.prealloc_bytes = 100 * ZERO_SLICE;
    let mut in_flight = Vec::new();
    storage.begin_snapshot(Zxid(1));
    storage.flush(Millis(0), &mut in_flight);
    assert_eq!((in_flight.len(), storage.bulk_queue.len()), (2, 0));
    storage.stop(&mut in_flight);
    for batch in in_flight {
        storage.on_done(BatchDone { lane: Lane::Bulk, id: batch.id, result: Ok(None) }, &mut Vec::new());
        storage.snapshot_bytes(vec![0; 100], None);
        let mut more = Vec::new();
        storage.flush(Millis(0), &mut more);
        assert_eq!(more, []);
    }
    assert!(storage.bulk_is_idle());
}

#[test]
fn only_a_large_spare_is_put_off() {
    for (prealloc_bytes, waits) in [(ZERO_SLICE, false), (2 * ZERO_SLICE, true)] {
        let preallocate_from = Millis(500);
        let mut storage = begin(StorageOptions { prealloc_bytes, preallocate_from, ..storage(None).options });
        let mut batches = Vec::new();
        storage.flush(Millis(499), &mut batches);
        assert_eq!((batches.is_empty(), storage.next_deadline() == Some(preallocate_from)), (waits, waits));
        storage.flush(preallocate_from, &mut batches);
        assert!(
            matches!(batches[0].ops[0], DiskOp::Zero { .. })
                && storage.next_deadline() > Some(preallocate_from)
        );
    }
}

/// Zeros take half of the disk's bandwidth while much is written, and make small writes faster. "begin" stands for
/// the first record in another log file.
#[test]
fn new_log_files_are_reserved_while_writes_are_large_and_zeroed_while_they_are_small() {
    let mut storage = begin(StorageOptions { prealloc_bytes: 2 * ZERO_SLICE, ..storage(None).options });
    // Appends a record, carries out all batches, and returns the operations that prepared a spare.
    let mut zxid = 0;
    let mut write = |bytes: usize| {
        zxid += 1;
        let record = Proposal { zxid: Zxid(zxid), bytes: vec![1; bytes].into() };
        // The spares keep their length while snapshots are frequent.
        storage.reset_snapshot_counters();
        storage.log.needed.on_snapshot_written(Zxid(zxid));
        storage.submit(Ticket(zxid), LogItem::Append(record));
        let mut prepared = Vec::new();
        loop {
            let mut batches = Vec::new();
            storage.flush(Millis(0), &mut batches);
            if batches.is_empty() {
                return prepared;
            }
            for Batch { lane, id, ops } in batches {
                prepared.extend(ops.iter().filter_map(|op| match op {
                    DiskOp::Zero { .. } => Some("zero"),
                    DiskOp::Reserve { .. } => Some("reserve"),
                    DiskOp::Rename { .. } => Some("begin"),
                    _ => None,
                }));
                storage.on_done(BatchDone { lane, id, result: Ok(None) }, &mut Vec::new());
            }
        }
    };
    assert_eq!(write(100), ["begin", "zero", "zero"]);
    let large = limits::LOG_WRITE_LARGE as usize * 8;
    let prepared: Vec<_> = (0..24).flat_map(|_| write(large)).collect();
    assert_eq!(prepared, ["begin", "reserve", "reserve", "begin", "reserve", "reserve"]);
    let prepared: Vec<_> = (0..40).flat_map(|_| write(100)).collect();
    assert_eq!(prepared, ["zero", "zero", "begin", "zero"], "the reserved file is left, and zeros trickle");
}

/// The log takes 10 MB a second in small writes. Returns the zeros in the second half of the run.
fn zeros_on_a_disk_with(bytes_per_ms: u64) -> u64 {
    let mut storage = begin(StorageOptions { prealloc_bytes: 4 * ZERO_SLICE, ..storage(None).options });
    let (mut bulk, mut bulk_free, mut zeros) = (VecDeque::new(), 0, 0);
    let record = bytes::Bytes::from(vec![1; 10_000]);
    for ms in 1..=10_000 {
        storage.reset_snapshot_counters();
        storage.log.needed.on_snapshot_written(Zxid(ms));
        storage.submit(Ticket(ms), LogItem::Append(Proposal { zxid: Zxid(ms), bytes: record.clone() }));
        let mut batches = Vec::new();
        storage.flush(Millis(ms), &mut batches);
        for Batch { lane, id, ops } in batches {
            let done = BatchDone { lane, id, result: Ok(None) };
            if lane == Lane::Log {
                storage.on_done(done, &mut Vec::new());
                continue;
            }
            let len: u64 =
                ops.iter().map(|op| if let DiskOp::Zero { len, .. } = op { *len } else { 0 }).sum();
            zeros += if ms > 5000 { len } else { 0 };
            bulk_free = ms.max(bulk_free) + len / bytes_per_ms;
            bulk.push_back((bulk_free, done));
        }
        while let Some((_, done)) = bulk.pop_front_if(|(at, _)| *at <= ms) {
            storage.on_done(done, &mut Vec::new());
        }
    }
    zeros
}

#[test]
fn no_zeros_are_written_while_the_log_needs_the_disks_bandwidth() {
    assert_eq!(zeros_on_a_disk_with(30_000), 0);
    assert!(zeros_on_a_disk_with(125_000) > 30 * MB);
}

#[test]
fn only_a_snapshot_that_is_demanded_leaves_a_preallocated_segment() {
    // snapCount, whether it is ordered, the preallocated length, and whether a new segment begins.
    let cases = [
        (None, false, Some(MB), false),
        (None, false, None, true),
        (None, true, Some(MB), true),
        (Some(10), false, Some(MB), true),
    ];
    for (snap_count, is_ordered, zeroed, rolls) in cases {
        let mut storage = Storage { is_snapshot_requested: is_ordered, ..storage(snap_count) };
        storage.log.segment = Some(Segment { first: Zxid(1), offset: 100, zeroed, checksum: 0 });
        storage.since_snapshot = LogAmount { txns: 100, bytes: 64 * MB };
        storage.begin_snapshot(Zxid(1));
        assert_eq!(storage.log.roll, rolls, "{snap_count:?}, {is_ordered}, {zeroed:?}");
    }
}

#[test]
fn a_spare_holds_the_log_between_two_snapshots() {
    for (interval, len) in [(MB, 64 * MB), (301 * MB, 300 * MB), (1024 * MB, 512 * MB)] {
        let mut storage = begin(StorageOptions { prealloc_bytes: 64 * MB, ..storage(None).options });
        storage.since_snapshot.bytes = interval;
        storage.begin_snapshot(Zxid(1));
        assert_eq!(storage.wanted_spare_len(), len);
    }
}

#[test]
fn a_spare_is_zeroed_as_the_log_needs_it_and_otherwise_in_a_trickle() {
    let mut storage = begin(StorageOptions { prealloc_bytes: 64 * MB, ..storage(None).options });
    // The zeros that are written at this time, when the log has used these megabytes of its segment.
    let mut zeros = |now, used| {
        storage.log.segment =
            Some(Segment { first: Zxid(1), offset: used * MB, zeroed: Some(64 * MB), checksum: 0 });
        let (mut batches, mut sum) = (Vec::new(), 0);
        loop {
            storage.flush(Millis(now), &mut batches);
            let Some(Batch { lane, id, ops }) = batches.pop() else { return sum };
            sum += ops.iter().map(|op| if let DiskOp::Zero { len, .. } = op { *len } else { 0 }).sum::<u64>();
            storage.on_done(BatchDone { lane, id, result: Ok(None) }, &mut Vec::new());
        }
    };
    let written = [(0, 0), (49, 0), (50, 0), (51, 8), (52, 32)].map(|(now, used)| zeros(now, used));
    assert_eq!(written, [MB / 2, 0, MB / 2, 15 * MB + MB / 2, 47 * MB + MB / 2]);
    assert!(storage.log.spare.is_some());
}

#[test]
fn a_configured_snap_count_is_the_upper_limit() {
    for (txns, due) in [(400, false), (1000, true)] {
        let mut storage = storage(Some(1000));
        storage.since_snapshot.txns = txns;
        assert_eq!(storage.wants_snapshot(MB), due, "after {txns} txns");
    }
}

/// A server that restarts more often than it purges would otherwise never purge.
#[test]
fn the_first_purge_is_at_the_start() {
    let mut storage = begin(StorageOptions { purge: (3, 1000), ..storage(None).options });
    let mut purges_at = |now| {
        let mut out = Vec::new();
        storage.flush(Millis(now), &mut out);
        for Batch { lane, id, .. } in &out {
            storage.on_done(BatchDone { lane: *lane, id: *id, result: Ok(None) }, &mut Vec::new());
        }
        out.iter().any(|batch| batch.ops == [DiskOp::Purge { retain: 3 }])
    };
    assert_eq!([0, 1, 999, 1000, 1001].map(&mut purges_at), [true, false, false, true, false]);
}

/// With the newest snapshots corrupt, the purge at the start deleted the one from which the server had just started.
#[test]
fn a_purge_waits_for_a_new_snapshot_after_a_start_from_an_older_one() {
    let begun = begin(StorageOptions { purge: (3, 1000), ..storage(None).options });
    let mut storage = Storage { purge_waits: true, ..begun };
    storage.flush(Millis(0), &mut Vec::new());
    assert!(storage.bulk_in_flight.iter().all(|(_, work)| *work != BulkWork::Purge));
    storage.on_bulk_done(BulkWork::SnapshotEnd(Zxid(1)), None, &mut Vec::new());
    storage.flush(Millis(0), &mut Vec::new());
    assert!(storage.bulk_in_flight.iter().any(|(_, work)| *work == BulkWork::Purge));
}

/// Takes away the files that import none of the remaining ones. Those of a circle stay.
#[test]
#[allow(clippy::disallowed_methods, reason = "the test reads the source")]
fn no_file_of_storage_is_in_an_import_circle() {
    let mut imports = std::collections::BTreeMap::new();
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/storage")).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let code = text.split("#[cfg(test)]\nmod ").next().unwrap().replace("crate::storage::", "super::");
        let name = |path: &str| path.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
        let used: Vec<String> = code.split("super::").skip(1).map(name).collect();
        imports.insert(path.file_stem().unwrap().to_str().unwrap().to_owned(), used);
    }
    imports.remove("tests");
    // A name that is no file, such as an item of this one, is never taken away.
    let mut done = Vec::new();
    while let Some((name, _)) = imports.iter().find(|(_, used)| used.iter().all(|name| done.contains(name))) {
        done.push(name.clone());
        imports.retain(|name, _| !done.contains(name));
    }
    assert!(imports.is_empty(), "{imports:#?}");
}

/// Bursts of writes fill a small disk, while both lanes run in any order. Spares, and the rests of segments that a snapshot
/// ends, must not take the space of records that were accepted.
#[test]
fn accepted_records_always_fit_on_the_disk() {
    let record = bytes::Bytes::from(vec![1; 100_000]);
    for seed in 0..100 {
        let mut prng = Prng::new(seed);
        let mut storage = begin(StorageOptions { prealloc_bytes: 2 * ZERO_SLICE, ..storage(None).options });
        storage.gauge = DiskSpaceGauge::new(DiskSpaceThresholds { soft: Some(2 * MB), hard: Some(MB) });
        let total = prng.between(8, 30) * MB;
        let spaces = |free| Spaces { data: Space { total, free }, log: Space { total, free }, shared: true };
        storage.judge_disk_space(&spaces(total), 0);
        let mut lengths = std::collections::BTreeMap::<String, u64>::new();
        let (mut batches, mut zxid) = (Vec::new(), 0);
        for now in 0..100 {
            let burst = if prng.chance(1, 4) { prng.below(200) } else { 0 };
            for _ in 0..burst {
                if storage.disk_space() != DiskSpace::Full && !storage.gauge.may_have_reached_reserve() {
                    zxid += 1;
                    storage.submit(
                        Ticket(zxid),
                        LogItem::Append(Proposal { zxid: Zxid(zxid), bytes: record.clone() }),
                    );
                }
            }
            storage.log.roll |= prng.chance(1, 20);
            storage.flush(Millis(now * 50), &mut batches);
            let lane = if prng.chance(1, 2) { Lane::Log } else { Lane::Bulk };
            let Some(next) = batches.iter().position(|batch| batch.lane == lane) else { continue };
            let Batch { id, ops, .. } = batches.remove(next);
            let measures = ops.contains(&DiskOp::Measure);
            for op in ops {
                let (name, end) = match op {
                    DiskOp::Append { file, offset, bytes } => (file.name, offset + bytes.len() as u64),
                    DiskOp::Zero { file, offset, len } | DiskOp::Reserve { file, offset, len } => {
                        (file.name, offset + len)
                    }
                    DiskOp::Rename { from, to, .. } => (to, lengths.remove(&from).unwrap()),
                    _ => continue,
                };
                let length = lengths.entry(name).or_default();
                *length = end.max(*length);
            }
            let used: u64 = lengths.values().sum();
            assert!(used <= total, "seed {seed}: {lengths:?} on a disk of {total} bytes");
            let found = measures.then(|| Found::Spaces(spaces(total - used)));
            storage.on_done(BatchDone { lane, id, result: Ok(found) }, &mut Vec::new());
            if measures {
                storage.judge_disk_space(&spaces(total - used), 0);
            }
        }
        assert!(zxid * 100_000 > total / 5, "seed {seed}: only {zxid} records were accepted");
    }
}
