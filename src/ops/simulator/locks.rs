//! The locks that commands take on the modelled hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::{Arc, Mutex};

use crate::base::support::locked;
use crate::hosts::transport::{Hold, HostLock, Reply};

#[derive(Default)]
pub(super) struct Locks {
    /// How many locks are held on each host.
    pub(super) held: BTreeMap<String, usize>,
    /// The host of each lock that was granted.
    pub(super) granted: Vec<String>,
    /// How often the hosts have dropped all locks.
    pub(super) losses: usize,
    /// How often each host has dropped its own locks.
    releases: BTreeMap<String, usize>,
    /// Another operator holds all locks.
    pub(super) are_taken: bool,
    /// Called once, when the next lock is requested.
    pub(super) at_next_request: Option<Box<dyn FnOnce() + Send>>,
    /// The hosts that were changed while no lock was held there.
    pub(super) changed_without_lock: BTreeSet<String>,
}

impl Locks {
    pub(super) fn release_on(&mut self, host: &str) {
        self.held.remove(host);
        *self.releases.entry(host.to_owned()).or_default() += 1;
    }

    fn releases_on(&self, host: &str) -> usize {
        self.releases.get(host).copied().unwrap_or(0)
    }

    pub(super) fn note_change(&mut self, host: &str) {
        if self.held.get(host).is_none_or(|count| *count == 0) {
            self.changed_without_lock.insert(host.to_owned());
        }
    }
}

pub(super) fn grant(locks: &Arc<Mutex<Locks>>, host: &str) -> HostLock {
    let mut all = locked(locks);
    *all.held.entry(host.to_owned()).or_default() += 1;
    all.granted.push(host.to_owned());
    let (earlier_losses, earlier_releases) = (all.losses, all.releases_on(host));
    Box::new(Lock { locks: Arc::clone(locks), host: host.to_owned(), earlier_losses, earlier_releases })
}

struct Lock {
    locks: Arc<Mutex<Locks>>,
    host: String,
    earlier_losses: usize,
    earlier_releases: usize,
}

impl Drop for Lock {
    fn drop(&mut self) {
        let mut locks = locked(&self.locks);
        if locks.releases_on(&self.host) == self.earlier_releases {
            locks.held.entry(self.host.clone()).and_modify(|count| *count -= 1);
        }
    }
}

impl Hold for Lock {
    fn is_held(&self) -> Reply<'_, bool> {
        let locks = locked(&self.locks);
        let is_held =
            locks.losses == self.earlier_losses && locks.releases_on(&self.host) == self.earlier_releases;
        Box::pin(ready(is_held))
    }
}
