//! True power cuts under load: whatever was acknowledged is on every server afterwards.
//!
//! `POWER_CUTS` and `POWER_SEED` ask for more and other cuts. They come in turns at different moments of a
//! server's life; who is hit and how long the moment is waited for is drawn.

use crate::rigs::disk_ensemble::DiskEnsemble;
use crate::rigs::disk_images::Image;
use crate::rigs::power_switch::PowerSwitch;
use harness::client::Client;
use harness::ledger;
use harness::run_dir::fresh_dir;
use harness::trees::{assert_equal, dump};
use harness::wait::{setting, until};
use harness::writers::Writers;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};
use zkctl_proto::prng::Prng;

const WRITERS: u64 = 4;
/// Acknowledged writes between two cuts, at least, and a drawn number more.
const BETWEEN: u64 = 40;
const BETWEEN_MORE: u64 = 200;
/// Writes that go on while a moment is waited for.
const SLACK: u64 = 400;
/// A moment that is not seen within this time has been missed, and is brought about again.
const MOMENT: Duration = Duration::from_secs(3);
/// The pause between two looks for a moment. On a busy machine, a thread that yields gets the CPU back later than one that sleeps.
const LOOK_PAUSE: Duration = Duration::from_micros(50);
/// Cuts of one ensemble; then another begins, with other settings.
const ROUND: u64 = 12;
/// A `snapCount` that no round reaches, so that no snapshot and no new log segment comes.
const NO_SNAPSHOTS: u64 = 100_000;

/// When the power goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    /// During the very first start, before there is anything to lose but the start itself.
    FirstStart,
    /// While clients write.
    Load,
    /// While a snapshot is being written.
    Snapshot,
    /// When a log segment has just begun.
    RollOver,
    /// While a server that lags behind takes the difference.
    Diff,
    /// While a server that has lost everything takes a snapshot.
    Snap,
    /// While a server that was just cut off recovers.
    Recovery,
}

/// The turns. What comes first is in the short form.
const TURNS: [Moment; ROUND as usize] = [
    Moment::FirstStart,
    Moment::Load,
    Moment::Snapshot,
    Moment::Snap,
    Moment::RollOver,
    Moment::Diff,
    Moment::Load,
    Moment::Recovery,
    Moment::Load,
    Moment::Snap,
    Moment::Snapshot,
    Moment::Diff,
];

/// Mostly a count that gives many snapshots.
fn snap_count(prng: &mut Prng, round: u64) -> u64 {
    if round == 0 { 60 } else { [20, 60, 300, NO_SNAPSHOTS][prng.below(4) as usize] }
}

/// What a run did.
#[derive(Debug, Default)]
struct Tally {
    cuts: u64,
    servers_cut: u64,
    writes: u64,
}

/// One ensemble and who writes to it.
struct Run<'a> {
    disks: DiskEnsemble,
    takes_snapshots: bool,
    prng: &'a mut Prng,
    switch: &'a mut PowerSwitch,
    tally: &'a mut Tally,
}

impl Run<'_> {
    fn any(&mut self) -> usize {
        self.prng.below(3) as usize
    }

    /// One server, the leader, a majority or all.
    fn victims(&mut self) -> Vec<usize> {
        let any = self.any();
        match self.prng.below(10) {
            0..=2 => vec![any],
            3 | 4 => vec![self.disks.ensemble.leader()],
            5..=7 => vec![any, (any + 1) % 3],
            _ => vec![0, 1, 2],
        }
    }

    fn cut(&mut self, victims: &[usize]) {
        self.disks.cut(self.switch, victims);
        self.tally.cuts += 1;
        self.tally.servers_cut += victims.len() as u64;
    }

    /// A drawn part of a moment that has begun. Not a wait for anything: when within it the power goes is
    /// what is drawn.
    fn a_while(&mut self, up_to_ms: u64) {
        thread::sleep(Duration::from_micros(self.prng.below(up_to_ms * 1000)));
    }

    /// Looks until something is there. Returns whether it was seen.
    fn catch(&self, mut look: impl FnMut(&DiskEnsemble) -> bool) -> bool {
        let deadline = Instant::now() + MOMENT;
        while Instant::now() < deadline {
            if look(&self.disks) {
                return true;
            }
            thread::sleep(LOOK_PAUSE);
        }
        false
    }

    fn database(&self, index: usize) -> PathBuf {
        self.disks.ensemble.servers[index].database()
    }

    /// Waits for the moment, and returns who is hit. A busy machine can miss a moment that lasts a millisecond, so it is brought
    /// about until it is seen.
    fn await_moment(&mut self, moment: Moment, writers: &Writers) -> Vec<usize> {
        let victims = match moment {
            Moment::Diff | Moment::Snap => vec![self.any()],
            _ => self.victims(),
        };
        until(&format!("the moment {moment:?} is seen"), || self.bring_about(moment, &victims, writers));
        victims
    }

    /// Returns whether the moment was seen.
    fn bring_about(&mut self, moment: Moment, victims: &[usize], writers: &Writers) -> bool {
        let first = victims[0];
        writers.wait_for(BETWEEN + self.prng.below(BETWEEN_MORE));
        match moment {
            Moment::FirstStart | Moment::Load => true,
            Moment::Snapshot | Moment::RollOver if !self.takes_snapshots => true,
            Moment::Snapshot => {
                let unfinished = self.database(first).join("zkctl.snapshot.zkctl-tmp");
                self.catch(|_| unfinished.exists())
            }
            Moment::RollOver => {
                let newest = self.disks.ensemble.servers[first].files("log.").pop();
                self.catch(|disks| disks.ensemble.servers[first].files("log.").pop() != newest)
            }
            Moment::Diff | Moment::Snap => self.fall_behind(first, moment == Moment::Snap, writers),
            Moment::Recovery => {
                self.cut(victims);
                self.disks.restart(victims);
                self.a_while(60);
                true
            }
        }
    }

    /// Stops a server, lets the others go on, and starts it. Returns whether it was seen being brought up to date.
    fn fall_behind(&mut self, index: usize, wiped: bool, writers: &Writers) -> bool {
        self.disks.ensemble.servers[index].kill();
        if wiped {
            self.disks.ensemble.servers[index].wipe();
        }
        writers.wait_for(BETWEEN + self.prng.below(BETWEEN_MORE));
        let sent = diffs_sent(&self.disks, index);
        self.disks.ensemble.servers[index].start();
        let incoming = self.database(index).join("zkctl.incoming.zkctl-tmp");
        let is_seen =
            self.catch(|disks| if wiped { incoming.exists() } else { diffs_sent(disks, index) > sent });
        self.a_while(10);
        is_seen
    }

    /// All serve again, and hold all that was acknowledged.
    fn check(&mut self, writers: &Writers) {
        self.disks.wait_serving();
        let written = writers.pause();
        let tree = assert_equal(&self.disks.ensemble);
        written.iter().for_each(|w| w.check(&tree));
        writers.go_on();
    }

    /// Cuts the power of a drawn set of servers while they start for the first time ever.
    fn first_start(&mut self) {
        let files = ["", "zkctl.lock", "acceptedEpoch", "currentEpoch", "snapshot.0"];
        let file = files[self.prng.below(files.len() as u64) as usize];
        let watching = self.any();
        let watched = self.database(watching).join(file);
        until(&format!("a first start writes {}", watched.display()), || {
            self.disks.begin_anew();
            for server in &mut self.disks.ensemble.servers {
                server.start();
            }
            self.catch(|_| watched.exists())
        });
        self.a_while(40);
        let chosen = 1 + self.prng.below(7);
        let victims: Vec<_> = (0..3).filter(|v| chosen & (1 << v) != 0).collect();
        self.cut(&victims);
        self.disks.restart(&victims);
        self.disks.wait_serving();
    }

    fn round(&mut self, cuts: u64) {
        let until_cuts = self.tally.cuts + cuts;
        self.first_start();
        let writers = Writers::start(&self.disks.ensemble.addresses(), WRITERS).hold_back(SLACK);
        for moment in TURNS.into_iter().skip(1) {
            if self.tally.cuts >= until_cuts {
                break;
            }
            let victims = self.await_moment(moment, &writers);
            self.cut(&victims);
            // Half of the time the others go on alone first.
            if victims.len() == 1 && self.prng.chance(1, 2) {
                writers.wait_for(BETWEEN);
            }
            self.disks.restart(&victims);
            self.check(&writers);
        }
        let written = writers.end();
        let tree = assert_equal(&self.disks.ensemble);
        written.iter().for_each(|w| w.check(&tree));
        self.tally.writes += written.iter().map(|w| w.count()).sum::<u64>();
    }
}

/// How often any server has logged that it sends this one a DIFF.
fn diffs_sent(disks: &DiskEnsemble, index: usize) -> usize {
    let learner = format!("server {}, ", index + 1);
    let is_diff = |line: &&str| line.contains(&learner) && line.contains("is sent a DIFF");
    disks.ensemble.servers.iter().map(|s| s.log().peek().lines().filter(is_diff).count()).sum()
}

#[test]
fn no_acknowledged_write_is_lost_to_a_power_cut() {
    let cuts = setting("POWER_CUTS", 6);
    let mut prng = Prng::new(setting("POWER_SEED", 1));
    let mut switch = PowerSwitch::new();
    let mut tally = Tally::default();
    let mut round = 0;
    while tally.cuts < cuts {
        let snap_count = snap_count(&mut prng, round);
        let segment_kb = [16, 64][prng.below(2) as usize];
        let disks =
            DiskEnsemble::three("power", &format!("snapCount={snap_count}\npreAllocSize={segment_kb}\n"));
        let takes_snapshots = snap_count != NO_SNAPSHOTS;
        let left = cuts - tally.cuts;
        let mut run = Run { disks, takes_snapshots, prng: &mut prng, switch: &mut switch, tally: &mut tally };
        run.round(left.min(ROUND));
        round += 1;
        eprintln!("{tally:?}: none lost");
    }
    assert!(tally.writes >= tally.cuts * BETWEEN / 2, "void: too few writes: {tally:?}");
    let counts = [
        ("cuts", tally.cuts),
        ("servers cut", tally.servers_cut),
        ("fault: power cut", tally.servers_cut),
        ("writes", tally.writes),
        ("lost", 0),
    ];
    ledger::record("power cuts", "", counts);
}

/// Whether `cut` loses unsynced data. Other tests run `sync`, which flushes every file system of the machine, and a cut
/// just after that has nothing to take. Such a cut is repeated.
fn can_lose(cut: fn(&mut PowerSwitch) -> bool) -> bool {
    const TRIES: u32 = 5;
    let mut switch = PowerSwitch::new();
    (0..TRIES).any(|_| cut(&mut switch))
}

/// The instrument itself: what was not synced is gone, and what was is there.
#[test]
fn a_power_cut_takes_what_was_not_synced() {
    assert!(can_lose(cut_loses_unsynced_files), "unsynced data survived every cut");
}

fn cut_loses_unsynced_files(switch: &mut PowerSwitch) -> bool {
    let dir = fresh_dir("switch");
    let mut image = Image::fresh(dir.join("ext4"), dir.join("at"), 64 << 20);
    let synced = File::create(image.at().join("synced")).unwrap();
    synced.write_all_at(b"kept", 0).unwrap();
    synced.sync_all().unwrap();
    File::open(image.at()).unwrap().sync_all().unwrap();
    synced.write_all_at(b"lost", 4).unwrap();
    fs::write(image.at().join("unsynced"), b"lost").unwrap();
    switch.off(&[image.at()]);
    assert!(synced.sync_data().is_err(), "a file system without power takes nothing more");
    drop(synced);
    image.unmount();
    image.mount();
    let kept = fs::read(image.at().join("synced")).unwrap();
    assert!(kept.starts_with(b"kept"), "{kept:?}");
    let is_lost = !kept.ends_with(b"lost") && !image.at().join("unsynced").exists();
    image.unmount();
    let _ = fs::remove_dir_all(dir);
    is_lost
}

/// The proof proves something: servers that are told not to sync lose what they acknowledged, and the
/// check that finds nothing lost above finds it.
#[test]
fn servers_that_do_not_sync_lose_writes_to_a_power_cut() {
    assert!(can_lose(cut_loses_unsynced_writes), "nothing was lost without a single sync");
}

fn cut_loses_unsynced_writes(switch: &mut PowerSwitch) -> bool {
    let mut disks = DiskEnsemble::three("no-sync", "forceSync=no\n");
    let writers = Writers::start(&disks.ensemble.addresses(), WRITERS);
    writers.wait_for(200);
    let written = writers.end();
    let victims = [0, 1, 2];
    disks.cut(switch, &victims);
    disks.restart(&victims);
    disks.wait_serving();
    let tree = dump(&mut Client::of(disks.ensemble.servers[0].address()));
    written.iter().any(|w| w.is_missing_in(&tree))
}
