//! The directories of running servers are copied, and later put back on one, two or all voters, among the usual faults. A voter may
//! get only a part of a backup, or the backup of another server.
//!
//! While the voters with copies are no quorum, every invariant holds. Otherwise committed writes may be gone, and `KeptWrites` judges
//! the leaders. `SIM_COPY_SEEDS=FROM..TO` asks for other seeds.

use crate::copier::{Copier, Files};
use crate::invariants::{Check, convergence, nothing_lost};
use crate::options::Options;
use crate::ranges::STACK_BYTES;
use crate::world::World;
use crate::{report, run_with, until};
use harness::memory::disk::SimDisk;
use std::collections::BTreeMap;
use std::thread;
use zkctl_core::storage::{self, Dir, Disk, DurableMark, FileRef, LogReader, SnapshotName};
use zkctl_core::zab::DatabaseState;
use zkctl_proto::prng::Prng;
use zkctl_proto::zxid::Zxid;

const WHOLE: &str = "copy of whole directories";
const LOGS_AND_SNAPSHOTS: &str = "copy of logs and snapshots";
const NEWEST_SNAPSHOT: &str = "copy of the newest snapshot and its logs";
const OF_ANOTHER_SERVER: &str = "copy from another server";
const AFTER_MARKED_SEGMENT: &str = "copy whose logs begin after the marked segment";
const IN_EMPTIED_DIRECTORY: &str = "copy in an emptied directory";
const ON_MINORITY: &str = "copies on a minority";
const ON_QUORUM: &str = "copies on a quorum";
const ON_ALL: &str = "copies on all voters";

/// The members stay as they are, and only the copies lose data.
fn options(seed: u64, options: &mut Options) {
    if seed % 10 == 9 {
        options.voters = 2;
    }
    (options.observers, options.reconfig_every, options.groups, options.converted) = (0, 0, None, None);
    (options.wipes, options.rot, options.rot_small, options.deletes) = (false, false, false, false);
    (options.unauthenticated_every, options.unreachable) = (0, false);
    // These options cost time, and have no bearing on files or elections.
    (options.big, options.deep_session, options.holders, options.io_threads) = (false, false, false, 0);
    (options.tree_limit, options.slice) = (None, options.slice.max(1000));
    if has_partial_backups(seed) {
        (options.long_segments, options.snap_count) = (true, options.snap_count.min(20));
        (options.log_bytes, options.prealloc) = (None, if options.prealloc > 0 { 64 << 10 } else { 0 });
    }
}

/// In these seeds each voter gets the backup of any server, cut down to what its newest snapshot needs.
fn has_partial_backups(seed: u64) -> bool {
    seed % 3 != 1
}

/// The directories in which all old files are deleted before a partial backup is put there, and the durable mark with them.
fn emptied_directories(seed: u64) -> &'static [Dir] {
    match seed % 12 {
        5 => &[Dir::Data, Dir::Log],
        11 => &[Dir::Log],
        _ => &[],
    }
}

fn steps(world: &mut World, count: u64) -> Check {
    for _ in 0..count {
        world.step()?;
        world.fault()?;
    }
    Ok(())
}

fn drive(world: &mut World, seed: u64) -> Check {
    let mut prng = world.prng.split();
    steps(world, prng.between(500, 1500))?;
    let copies = copy_directories(world, &mut prng)?;
    // The durable marks move on after the copies, unless faults keep the servers from writing.
    let restore_at = world.now + prng.below(4000);
    while world.now < restore_at {
        steps(world, 1)?;
    }
    put_back(world, &copies, seed, &mut prng)?;
    if !world.nodes.values().any(|node| node.corrupt) {
        return Ok(());
    }
    steps(world, prng.between(300, 1500))?;
    world.heal()?;
    if world.invariants.has_lost_writes {
        return until(world, "the servers do not become equal", convergence::is_equal);
    }
    let before: Vec<u64> = world.clients.values().map(|c| c.operations).collect();
    until(world, "a healed ensemble does not serve everybody", |world| convergence::serves(world, &before))?;
    world.quiet = true;
    until(world, "the servers do not become equal", convergence::is_equal)?;
    nothing_lost::check(world)
}

fn copy_directories(world: &mut World, prng: &mut Prng) -> Result<BTreeMap<u64, Files>, String> {
    let mut copiers: BTreeMap<u64, Copier> =
        world.nodes.keys().map(|sid| (*sid, Copier::new(prng.split(), world.now))).collect();
    while !copiers.values().all(Copier::is_done) {
        steps(world, 1)?;
        for (sid, copier) in &mut copiers {
            copier.advance(&mut world.nodes.get_mut(sid).unwrap().disk, world.now);
        }
    }
    Ok(copiers.into_iter().map(|(sid, copier)| (sid, copier.files)).collect())
}

/// Stops one, two or all voters, and puts copies back on them. One more voter may lose its disk.
fn put_back(world: &mut World, copies: &BTreeMap<u64, Files>, seed: u64, prng: &mut Prng) -> Check {
    let voters = world.options.voters;
    // A copy rightly waits for a voter whose database is incomplete.
    if !world.nodes.values().all(|node| node.remembers()) {
        return Ok(());
    }
    let (first, count) = (prng.below(voters), [1, 2, voters, voters][prng.below(4) as usize].min(voters));
    let mut restored = 0;
    for sid in (first..first + count).map(|nth| nth % voters + 1) {
        world.stop(sid, false);
        world.empty(sid);
        // The same backup is often put on all servers.
        let mut source = if prng.chance(1, 4) { first + 1 } else { sid };
        let mut kinds = if source == sid { &[WHOLE, LOGS_AND_SNAPSHOTS][..] } else { &[LOGS_AND_SNAPSHOTS] };
        if has_partial_backups(seed) {
            source = prng.below(voters) + 1;
            kinds = &[NEWEST_SNAPSHOT, LOGS_AND_SNAPSHOTS];
        }
        // One of two voters elects no leader without the other, and needs no rule for emptied directories.
        let emptied = if world.can_be_repaired(sid) { emptied_directories(seed) } else { &[] };
        if restored * 2 > voters && prng.chance(1, 4) {
            world.nodes.get_mut(&sid).unwrap().disk.wipe();
            lose_memory(world, sid, "wiped directory");
            restored += 1;
        } else if kinds.iter().any(|kind| try_copy(world, sid, &copies[&source], kind, emptied)) {
            if source != sid {
                world.count(OF_ANOTHER_SERVER);
            }
            restored += 1;
        }
    }
    if restored * 2 > voters {
        world.count(if restored == voters { ON_ALL } else { ON_QUORUM });
        let ends: Vec<Zxid> = world.nodes.keys().map(|sid| last_on_disk(world, *sid)).collect();
        world.note(format!("the voters are left with {ends:x?}"));
        world.invariants.lose_writes(&ends);
        // These clients may have seen writes that are gone.
        world.clients_go()?;
        world.session_use = Default::default();
    } else if restored > 0 {
        world.count(ON_MINORITY);
    }
    Ok(())
}

/// Puts a copy back on a stopped server, if the server recognizes it or ought to. A copy whose log reaches its mark votes as with
/// Apache ZooKeeper, and one with a gap in its log is corrupt.
fn try_copy(world: &mut World, sid: u64, copy: &Files, kind: &'static str, emptied: &[Dir]) -> bool {
    let mut disk = world.nodes[&sid].disk.clone();
    disk.kill();
    // A copy of whole directories brings its own mark.
    let marked = marked_txn(&mut disk).filter(|_| kind != WHOLE);
    let copy = if kind == NEWEST_SNAPSHOT { &newest_snapshot_and_its_logs(copy) } else { copy };
    let is_wanted =
        |file: &FileRef| kind == WHOLE || file.name.starts_with("log.") || file.name.starts_with("snapshot.");
    replace_files(&mut disk, &Files::new(), |file| emptied.contains(&file.dir));
    replace_files(&mut disk, copy, is_wanted);
    let mut tried = disk.clone();
    let recover = if emptied.is_empty() { storage::recover } else { storage::recover_repairable };
    let Ok(recovered) = recover(&mut tried, &world.recovery(sid)) else {
        world.count("unused copy that looks corrupt");
        return false;
    };
    let is_trusted = recovered.zab.trust == DatabaseState::Trusted;
    let is_short = marked.is_some_and(|(_, zxid)| recovered.zab.last < zxid);
    let is_used = if is_trusted { is_short } else { storage::is_copy(&mut tried).unwrap() };
    if !is_used {
        world.count(if is_trusted {
            "unused copy that looks complete"
        } else {
            "unused copy that looks corrupt"
        });
        return false;
    }
    if marked.is_some_and(|(mark, _)| segments(copy).all(|first| first > mark.segment)) {
        world.count(AFTER_MARKED_SEGMENT);
    }
    if !emptied.is_empty() {
        world.count(IN_EMPTIED_DIRECTORY);
    }
    world.nodes.get_mut(&sid).unwrap().disk = disk;
    lose_memory(world, sid, kind);
    true
}

/// The durable mark, and the zxid that the log has at the marked place.
fn marked_txn(disk: &mut SimDisk) -> Option<(DurableMark, Zxid)> {
    let mark = DurableMark::decode(&storage::read_all(disk, &FileRef::log("zkctl.durable")).ok()??)?;
    let mut reader = LogReader::open(disk, FileRef::log(storage::log_name(mark.segment))).ok()?;
    loop {
        let record = reader.next(disk).ok()??;
        if reader.offset() == mark.offset {
            return Some((mark, record.zxid));
        }
    }
}

fn segments(copy: &Files) -> impl Iterator<Item = Zxid> {
    copy.keys().filter_map(|file| storage::parse_name(&file.name, "log"))
}

fn newest_snapshot_and_its_logs(copy: &Files) -> Files {
    let names: Vec<String> = copy.keys().map(|file| file.name.clone()).collect();
    let Some(snapshot) = SnapshotName::all(&names).pop() else { return copy.clone() };
    let oldest_needed = segments(copy).filter(|first| first.0 <= snapshot.zxid.0 + 1).max();
    let is_needed = |file: &FileRef| match storage::parse_name(&file.name, "log") {
        Some(first) => Some(first) >= oldest_needed,
        None => file.name == snapshot.to_string(),
    };
    copy.iter()
        .filter(|(file, _)| is_needed(file))
        .map(|(file, bytes)| (file.clone(), bytes.clone()))
        .collect()
}

fn replace_files(disk: &mut SimDisk, copy: &Files, is_wanted: impl Fn(&FileRef) -> bool) {
    for dir in [Dir::Data, Dir::Log] {
        for file in disk.list(dir).unwrap().into_iter().map(|name| FileRef { dir, name }).filter(&is_wanted) {
            disk.remove(&file).unwrap();
        }
        for (file, bytes) in copy.iter().filter(|(file, _)| file.dir == dir && is_wanted(file)) {
            disk.write(file, 0, bytes).unwrap();
            disk.sync(file).unwrap();
        }
        disk.sync_dir(dir).unwrap();
    }
}

fn lose_memory(world: &mut World, sid: u64, kind: &'static str) {
    world.nodes.get_mut(&sid).unwrap().corrupt = true;
    world.invariants.forget(sid);
    world.count(kind);
    world.note(format!("{sid}: {kind}"));
}

/// The last txn that a voter has even after a power cut.
fn last_on_disk(world: &World, sid: u64) -> Zxid {
    let recovered = storage::recover(&mut world.nodes[&sid].disk.surviving(), &world.recovery(sid));
    recovered.map_or(Zxid::ZERO, |found| found.zab.last)
}

/// Runs the seeds on one core, and returns how often each kind of fault has happened.
fn search(seeds: impl Iterator<Item = u64> + Send) -> BTreeMap<&'static str, u64> {
    let run = || {
        let (mut counts, mut failed, mut story) = (BTreeMap::new(), Vec::new(), None);
        for seed in seeds {
            match run_with(World::changed(seed, |drawn| options(seed, drawn)), |world| drive(world, seed)) {
                Ok(world) => world.faults.iter().for_each(|(kind, n)| *counts.entry(*kind).or_default() += n),
                Err((error, world)) => {
                    eprintln!("seed {seed} fails: {}", error.lines().next().unwrap_or_default());
                    story.get_or_insert_with(|| report(seed, &error, &world));
                    failed.push(seed);
                }
            }
        }
        eprintln!("{counts:?}");
        let story = story.unwrap_or_default();
        assert!(
            failed.is_empty(),
            "{story}\nthese seeds of copies fail: {failed:?}; replay them with SIM_COPY_SEEDS=FROM..TO, not with SIM_SEED"
        );
        counts
    };
    thread::scope(|scope| {
        thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, run).unwrap().join().unwrap()
    })
}

#[test]
fn a_copy_loses_no_write_that_a_voter_still_has() {
    let range = std::env::var("SIM_COPY_SEEDS").unwrap_or("0..60".into());
    let (from, to) = range.split_once("..").expect("SIM_COPY_SEEDS=FROM..TO names the seeds");
    let (from, to): (u64, u64) = (from.parse().unwrap(), to.parse().unwrap());
    let counts = search(from..to);
    let kinds = [
        WHOLE,
        LOGS_AND_SNAPSHOTS,
        NEWEST_SNAPSHOT,
        OF_ANOTHER_SERVER,
        IN_EMPTIED_DIRECTORY,
        ON_MINORITY,
        ON_QUORUM,
        ON_ALL,
    ];
    let counts = kinds.map(|kind| (kind, counts.get(kind).copied().unwrap_or(0)));
    let seeds_that_draw =
        |kind: &str| (from..to).filter(|seed| kind != WHOLE || !has_partial_backups(*seed)).count();
    let is_frequent = |(kind, count): &(&str, u64)| *count >= seeds_that_draw(kind) as u64 / 20;
    assert!(counts.iter().all(is_frequent), "the run is void: {counts:?}");
}

/// The only intact voter had entered an epoch that was never established, and the copies truncated a committed txn for it.
#[test]
fn copies_keep_a_write_that_they_committed_in_a_forgotten_epoch() {
    assert_eq!(search(1690..1691).get(ON_QUORUM), Some(&1));
}

/// A voter got another server's newest snapshot and its logs, which all began after the marked segment. It started as a trusted voter
/// without txns that it had acknowledged.
#[test]
fn a_partial_backup_of_another_server_does_not_count_as_complete() {
    assert!(search(42..43).contains_key(AFTER_MARKED_SEGMENT));
}

/// The backups had only `snapshot.0`. The servers counted as complete, and elected a leader without txns.
#[test]
fn an_empty_backup_in_emptied_directories_does_not_vote_at_once() {
    assert!(search(413..414).contains_key(IN_EMPTIED_DIRECTORY));
}
