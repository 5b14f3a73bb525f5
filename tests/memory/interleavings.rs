//! What the main loop and the I/O threads pass to each other, under many interleavings of their steps.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

#[path = "../../src/runtime/io_threads/mailbox.rs"]
#[allow(dead_code, reason = "the check for a thread that hangs depends on no order")]
mod mailbox;
#[path = "../../src/core/tree/shared.rs"]
#[allow(unreachable_pub, reason = "the library exports it")]
mod shared;

/// What `io_threads::sync` and `tree::sync` have, of types that know when all threads sleep.
mod sync {
    pub(crate) use shuttle::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
    pub(crate) use shuttle::sync::{Arc, Mutex, MutexGuard};
    use std::io;
    pub(crate) use std::sync::PoisonError;

    #[derive(Debug)]
    pub(crate) struct Waker {
        woken: Mutex<bool>,
        changed: shuttle::sync::Condvar,
    }

    impl Waker {
        pub(crate) fn new() -> Arc<Waker> {
            Arc::new(Waker { woken: Mutex::new(false), changed: shuttle::sync::Condvar::new() })
        }

        pub(crate) fn wake(&self) -> io::Result<()> {
            *self.woken.lock().unwrap() = true;
            self.changed.notify_one();
            Ok(())
        }

        /// Sleeps as in a poller, which also remembers that it was woken before.
        pub(crate) fn sleep(&self) {
            let mut woken = self.woken.lock().unwrap();
            while !*woken {
                woken = self.changed.wait(woken).unwrap();
            }
            *woken = false;
        }
    }
}

use mailbox::{Mailbox, Unhandled};
use shared::{Generation, Shared};
use sync::{Arc, Waker};

/// How many are tried, at random. A wake-up that is missing shows within some hundreds.
fn orders() -> usize {
    harness::wait::setting("INTERLEAVINGS", 5_000) as usize
}

#[test]
fn no_message_is_slept_through() {
    shuttle::check_random(
        || {
            let waker = Waker::new();
            let inbox = Arc::new(Mailbox::new(Arc::clone(&waker)));
            let sender = Arc::clone(&inbox);
            let thread = shuttle::thread::spawn(move || (1..=2).for_each(|n| sender.put(&mut vec![n])));
            let (mut got, mut new) = (Vec::new(), Vec::new());
            while got.len() < 2 {
                if inbox.may_sleep() {
                    waker.sleep();
                }
                inbox.take(&mut new);
                got.append(&mut new);
            }
            assert_eq!(got, [1, 2]);
            thread.join().unwrap();
        },
        orders(),
    );
}

#[test]
fn a_thread_that_has_to_wait_goes_on() {
    shuttle::check_random(
        || {
            let (own, other) = (Waker::new(), Waker::new());
            let orders = Arc::new(Mailbox::<()>::new(Arc::clone(&own)));
            let reports = Arc::new(Mailbox::new(Arc::clone(&other)));
            let unhandled = Arc::new(Unhandled::new(0));
            let io_thread = {
                let (orders, reports, unhandled) =
                    (Arc::clone(&orders), Arc::clone(&reports), Arc::clone(&unhandled));
                shuttle::thread::spawn(move || {
                    let mut left = 2;
                    while left > 0 {
                        if unhandled.may_sleep(&orders, true) {
                            own.sleep();
                        }
                        if !unhandled.is_full() {
                            unhandled.add(1);
                            reports.put(&mut vec![left]);
                            left -= 1;
                        }
                    }
                })
            };
            let (mut handled, mut new) = (0, Vec::new());
            while handled < 2 {
                if reports.may_sleep() {
                    other.sleep();
                }
                reports.take(&mut new);
                for _ in new.drain(..) {
                    unhandled.handled(1, &orders);
                    handled += 1;
                }
            }
            io_thread.join().unwrap();
        },
        orders(),
    );
}

/// Two I/O threads read a znode with a watch while the core changes it twice. The tree is the znode's version, and a note is the version at
/// which a watch was set. `revokes_first`: the core revokes permits before it lends the tree, as `Server::handle` does.
fn reads_beside_changes(revokes_first: bool) {
    let mut tree = Shared::<u64, Vec<u64>>::new(0);
    let readers = [(); 2].map(|()| tree.add_reader(Vec::new()));
    let generations = [(); 2].map(|()| Arc::new(Generation::default()));
    tree.lend();
    let io_thread = |(reader, generation): (shared::Reader<u64, Vec<u64>>, Arc<Generation>)| {
        shuttle::thread::spawn(move || {
            let read = |version: &u64, watches: &mut Vec<u64>| {
                (generation.get() == 0).then(|| {
                    watches.push(*version);
                    *version
                })
            };
            let seen: Vec<_> = (0..3).filter_map(|_| reader.read(read).flatten()).collect();
            assert!(seen.iter().all(|version| *version == seen[0]), "a change was seen before its event");
            seen.len()
        })
    };
    let io_threads: Vec<_> = readers.into_iter().zip(generations.clone()).map(io_thread).collect();
    let mut collected = 0;
    for version in 0..2 {
        let mut watches = Vec::new();
        tree.visit_notes(|notes| watches.push(std::mem::take(notes)));
        assert!(watches.iter().flatten().all(|at| *at == version), "a watch has missed a change");
        collected += watches.iter().flatten().count();
        *tree.change() += 1;
        if !revokes_first {
            tree.lend();
        }
        generations
            .iter()
            .zip(watches)
            .filter(|(_, watches)| !watches.is_empty())
            .for_each(|(g, _)| g.raise());
        tree.lend();
    }
    let answered: usize = io_threads.into_iter().map(|io_thread| io_thread.join().unwrap()).sum();
    tree.visit_notes(|notes| collected += notes.len());
    assert_eq!(collected, answered, "a watch is lost");
}

#[test]
fn no_io_thread_shows_a_change_before_its_event_or_loses_a_watch() {
    shuttle::check_random(|| reads_beside_changes(true), orders());
}

#[test]
#[should_panic(expected = "a change was seen before its event")]
fn a_tree_that_is_lent_too_early_is_noticed() {
    let mut config = shuttle::Config::new();
    config.failure_persistence = shuttle::FailurePersistence::None;
    let scheduler = shuttle::scheduler::RandomScheduler::new_from_seed(1, orders());
    shuttle::Runner::new(scheduler, config).run(|| reads_beside_changes(false));
}
