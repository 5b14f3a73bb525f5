//! Watch events that are kept once for all their watchers, and copied for each one only as it reads.
//!
//! One txn can fire tens of thousands of events, and a thousand clients can watch all of them. Recording such a txn costs
//! its events plus its watches, not their product. The ACLs are checked during the copying, as they were at the change.

use crate::auth::{Access, AuthRules, SharedAcl};
use crate::tree::{Audience, Trigger, WatchTable};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::acl::perms;
use zkctl_proto::wire::quorum;
use zkctl_proto::wire::reply::put_event;

/// The work of finding an event for a client, and of one comparison in an ACL check, in bytes copied.
const EVENT_WORK: usize = 64;
pub(crate) const COMPARISON_WORK: usize = 8;

/// The events of one txn.
#[derive(Debug)]
struct Burst {
    number: u64,
    rules: Arc<AuthRules>,
    frames: Vec<u8>,
    /// For each event, where it ends in `frames`, and the ACL of its znode.
    events: Vec<(usize, Option<SharedAcl>)>,
    /// For each audience, its events in ascending order.
    lists: Vec<Vec<u32>>,
    /// Its memory in bytes.
    size: usize,
}

/// The next event for a client from one of its watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Cursor {
    event: u32,
    /// The list and the position of `event` in it; `None` if the watch has no other event.
    rest: Option<(u32, u32)>,
}

/// Collects the events of a txn while it is applied.
pub(crate) struct Recorder {
    burst: Burst,
    /// The list of each audience, and the number of its members.
    lists: BTreeMap<Audience, (u32, usize)>,
    cursors: BTreeMap<ConnId, Vec<Reverse<Cursor>>>,
    /// The ACLs that count in the burst's size: it may outlive their znodes.
    acls: BTreeSet<usize>,
}

impl Recorder {
    pub(crate) fn new(number: u64, rules: Arc<AuthRules>) -> Recorder {
        let burst =
            Burst { number, rules, frames: Vec::new(), events: Vec::new(), lists: Vec::new(), size: 0 };
        Recorder { burst, lists: BTreeMap::new(), cursors: BTreeMap::new(), acls: BTreeSet::new() }
    }

    /// Fires the watches of a change, and records its event. Returns the number of watches.
    pub(crate) fn fire(
        &mut self,
        watches: &mut WatchTable,
        trigger: &Trigger<'_>,
        acl: Option<&SharedAcl>,
    ) -> usize {
        let (mut once, mut audiences) = (Vec::new(), Vec::new());
        watches.fire_by_audience(trigger.kind, trigger.path, &mut once, &mut audiences, |audience| {
            self.lists.contains_key(audience)
        });
        if once.is_empty() && audiences.is_empty() {
            return 0;
        }
        let (event, mut count) = (self.add(trigger, acl, &once), once.len());
        for audience in audiences {
            let (list, members) = *self.lists.entry(audience).or_insert_with(|| {
                let list = self.burst.lists.len() as u32;
                self.burst.lists.push(Vec::new());
                let members = watches.members(audience);
                for conn in &members {
                    self.cursors
                        .entry(*conn)
                        .or_default()
                        .push(Reverse(Cursor { event, rest: Some((list, 0)) }));
                }
                (list, members.len())
            });
            self.burst.lists[list as usize].push(event);
            count += members;
        }
        count
    }

    /// Records an event for these watchers, and returns its number.
    pub(crate) fn add(&mut self, trigger: &Trigger<'_>, acl: Option<&SharedAcl>, watchers: &[ConnId]) -> u32 {
        let (burst, acl) = (&mut self.burst, acl.filter(|acl| !acl.is_open()));
        let event = burst.events.len() as u32;
        put_event(&mut burst.frames, trigger.kind, trigger.path, trigger.zxid.wire());
        burst.events.push((burst.frames.len(), acl.cloned()));
        burst.size += acl.filter(|acl| self.acls.insert(acl.key())).map_or(0, |acl| acl.list().raw().len());
        for conn in watchers {
            self.cursors.entry(*conn).or_default().push(Reverse(Cursor { event, rest: None }));
        }
        event
    }

    /// Each watcher with its events. The caller must set their identities.
    pub(crate) fn finish(self) -> impl Iterator<Item = (ConnId, SharedEvents)> {
        let mut burst = self.burst;
        let lists: usize =
            burst.lists.iter().map(|list| size_of::<Vec<u32>>() + size_of_val(&list[..])).sum();
        burst.size += burst.frames.len() + size_of_val(&burst.events[..]) + lists;
        let burst = Arc::new(burst);
        self.cursors.into_iter().map(move |(conn, cursors)| {
            let (burst, identities) = (Arc::clone(&burst), Bytes::new());
            (conn, SharedEvents { burst, cursors: cursors.into(), last: None, identities })
        })
    }
}

/// The watch events of one txn that one client has yet to get.
#[derive(Debug)]
pub struct SharedEvents {
    burst: Arc<Burst>,
    cursors: BinaryHeap<Reverse<Cursor>>,
    /// A client gets an event once, however many of its watches fire.
    last: Option<u32>,
    /// The client's identities at the time of the txn, encoded.
    pub(crate) identities: Bytes,
}

impl SharedEvents {
    /// A number that is the same for all watchers of the txn, and the bytes of memory that they hold together.
    pub fn shared(&self) -> (u64, usize) {
        (self.burst.number, self.burst.size)
    }

    /// The bytes of memory that only this client holds. It does not change.
    pub fn own_bytes(&self) -> usize {
        size_of::<SharedEvents>() + self.cursors.capacity() * size_of::<Cursor>()
    }

    pub fn is_done(&self) -> bool {
        self.cursors.is_empty()
    }

    /// Appends the next events to `out`, until that has cost as much as copying `enough` bytes. Returns what it has cost.
    pub fn write(&mut self, out: &mut Vec<u8>, enough: usize) -> usize {
        let burst = &*self.burst;
        let identities = quorum::decode_auth(&self.identities).unwrap_or_default();
        let access = Access::new(&burst.rules, &identities);
        let mut work = 0;
        while work + access.cost() * COMPARISON_WORK < enough
            && let Some(Reverse(Cursor { event, rest })) = self.cursors.pop()
        {
            work += EVENT_WORK;
            if let Some((list, at)) = rest
                && let Some(&event) = burst.lists[list as usize].get(at as usize + 1)
            {
                self.cursors.push(Reverse(Cursor { event, rest: Some((list, at + 1)) }));
            }
            let (end, acl) = &burst.events[event as usize];
            if self.last.replace(event) != Some(event) && access.allows(acl.as_ref(), perms::READ) {
                let start = event.checked_sub(1).map_or(0, |before| burst.events[before as usize].0);
                out.extend_from_slice(&burst.frames[start..*end]);
                work += end - start;
            }
        }
        work + access.cost() * COMPARISON_WORK + self.identities.len()
    }
}
