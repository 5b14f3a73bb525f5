//! Counts the output that sockets have not taken, and chooses the clients to close when it exceeds its room.
//!
//! Answers wait long before that (`client_share`). What remains are watch events, very many clients, and a room that shrinks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;
use zkctl_proto::limits;

/// A client whose socket has taken nothing for this long makes no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Clients that ask for much at the same moment exceed the budget before `STALL_TIMEOUT` has passed. Among those with at least a
/// quarter of the largest output, this much shorter time tells readers from others.
const SHORT_STALL_TIMEOUT: Duration = Duration::from_millis(40);
/// Clients are cut off until this part of the budget is free, so that they are not ranked again for each event.
const MARGIN_PART: usize = 64;
/// How long a client with many unsent watch events may read nothing.
const EVENTS_STALL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The budget is exceeded, and the client has read nothing for this long.
    Stalled(Duration),
    /// The budget is exceeded, and the client has the most output.
    Largest,
    /// The client has many unsent watch events, and has read nothing for this long.
    IgnoresEvents(Duration),
    /// One turn has made too much output that cannot wait, and much of it is the client's.
    OneTurn,
    /// Too much of an answer has changed in the tree before the client has read it.
    OldValues,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exceeded = "the unsent output of all clients exceeds zkctl.clientOutputMb";
        match self {
            Cause::Stalled(time) => {
                write!(f, "{exceeded}, and this client has read nothing for {} ms", time.as_millis())
            }
            Cause::Largest => write!(f, "{exceeded}, and this client has the most unsent output"),
            Cause::IgnoresEvents(time) => {
                write!(f, "the client has not read its watch events for {} s", time.as_secs())
            }
            Cause::OneTurn => f.write_str(
                "a single burst of responses and watch events exceeds zkctl.clientOutputMb, and this \
                 client's share is among the largest",
            ),
            Cause::OldValues => {
                write!(
                    f,
                    "{exceeded}, and this client's unsent response pins the most memory in outdated znode values"
                )
            }
        }
    }
}

/// Why a connection was closed for its output.
#[derive(Clone, Debug)]
pub struct CutOff {
    pub bytes: usize,
    pub cause: Cause,
    /// See `last_long_read`.
    pub path: Option<String>,
}

/// A connection has an account only while its socket has not taken all its output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountId(u64);

#[derive(Debug, Default)]
pub struct OutputLedger {
    /// The bytes of all entries and of the events that they share.
    total: usize,
    entries: BTreeMap<AccountId, Entry>,
    /// Accounts whose connections are to be closed. They have no entry.
    marked: BTreeMap<AccountId, Cause>,
    /// By their number: the bytes of shared events, and how many entries hold them.
    shared: BTreeMap<u64, (usize, usize)>,
    last_id: u64,
    markings: u64,
}

#[derive(Debug, Default)]
struct Entry {
    own: usize,
    /// The numbers of the shared events that it holds, oldest first, and their bytes.
    shared: VecDeque<u64>,
    shared_bytes: usize,
    stalled: Duration,
}

/// What a connection holds now.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub own: usize,
    /// The number and bytes of shared events that were added since the last update.
    pub new_shared: Option<(u64, usize)>,
    /// How many shared events are left, the new ones included.
    pub shared: usize,
    /// The bytes of its unsent watch events.
    pub events: usize,
    /// For how long its socket is known to have taken nothing.
    pub stalled: Duration,
}

impl OutputLedger {
    pub fn open(&mut self) -> AccountId {
        self.last_id += 1;
        self.entries.insert(AccountId(self.last_id), Entry::default());
        AccountId(self.last_id)
    }

    pub fn close(&mut self, id: AccountId) {
        self.remove(id);
        self.marked.remove(&id);
    }

    pub fn total(&self) -> usize {
        self.total
    }

    /// Changes when accounts were marked. Their owners then update them to learn which.
    pub fn markings(&self) -> u64 {
        self.markings
    }

    /// Records what a connection holds, and marks accounts until the rest fits into `room`. Returns a cause if this connection
    /// must be closed.
    pub fn update(&mut self, id: AccountId, usage: Usage, room: usize) -> Option<Cause> {
        self.set(id, usage);
        if self.total > room {
            self.mark_down_to(room - room / MARGIN_PART);
            self.markings += 1;
        }
        let ignores_events =
            usage.stalled >= EVENTS_STALL_TIMEOUT && usage.events > limits::CLIENT_EVENTS_BYTES_MAX;
        self.marked.get(&id).copied().or(ignores_events.then_some(Cause::IgnoresEvents(usage.stalled)))
    }

    fn set(&mut self, id: AccountId, usage: Usage) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let mut freed = entry.own.saturating_sub(usage.own);
        self.total += usage.own.saturating_sub(entry.own);
        (entry.own, entry.stalled) = (usage.own, usage.stalled);
        if let Some((number, bytes)) = usage.new_shared {
            let (_, holders) = self.shared.entry(number).or_insert((bytes, 0));
            self.total += if *holders == 0 { bytes } else { 0 };
            *holders += 1;
            entry.shared.push_back(number);
            entry.shared_bytes += bytes;
        }
        for number in entry.shared.drain(..entry.shared.len() - usage.shared) {
            let Some((bytes, holders)) = self.shared.get_mut(&number) else { continue };
            entry.shared_bytes -= *bytes;
            *holders -= 1;
            if *holders == 0 {
                freed += *bytes;
                self.shared.remove(&number);
            }
        }
        self.total -= freed;
    }

    fn remove(&mut self, id: AccountId) {
        self.set(id, Usage::default());
        self.entries.remove(&id);
    }

    fn mark_down_to(&mut self, most: usize) {
        let size = |entry: &Entry| entry.own + entry.shared_bytes;
        let largest = self.entries.values().map(size).max().unwrap_or(0);
        let ranked = self.entries.iter().map(|(id, entry)| (rank(entry.stalled, size(entry), largest), *id));
        let mut ranked: Vec<_> = ranked.collect();
        ranked.sort_unstable();
        for (Reverse((stalled, _)), id) in ranked {
            if self.total <= most {
                break;
            }
            self.remove(id);
            self.marked.insert(id, stalled.map_or(Cause::Largest, Cause::Stalled));
        }
    }
}

/// The order of cutting off: clients without progress, the longest stalled first, and then the largest.
fn rank(stalled: Duration, size: usize, largest: usize) -> Reverse<(Option<Duration>, usize)> {
    let enough = if size >= largest / 4 { SHORT_STALL_TIMEOUT } else { STALL_TIMEOUT };
    Reverse(((stalled >= enough).then_some(stalled), size))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(own: usize, stalled_ms: u64) -> Usage {
        Usage { own, stalled: Duration::from_millis(stalled_ms), ..Usage::default() }
    }

    #[test]
    fn clients_without_progress_go_first_and_then_the_largest() {
        let stalled = |ms| Some(Cause::Stalled(Duration::from_millis(ms)));
        let clients = [usage(10, 500), usage(400, 0), usage(10, 2000), usage(200, 60), usage(300, 10)];
        for (newcomer, expected) in [
            (80, [None, None, None, None, None]),
            (81, [None, None, stalled(2000), stalled(60), None]),
            (290, [None, Some(Cause::Largest), stalled(2000), stalled(60), None]),
        ] {
            let mut ledger = OutputLedger::default();
            let accounts = clients.map(|usage| (ledger.open(), usage));
            let update =
                |ledger: &mut OutputLedger| accounts.map(|(id, usage)| ledger.update(id, usage, 1000));
            assert_eq!(update(&mut ledger), [None; 5]);
            let account = ledger.open();
            assert_eq!(ledger.update(account, usage(newcomer, 0), 1000), None);
            assert_eq!(update(&mut ledger), expected, "with {newcomer} more bytes");
            assert!(ledger.total() <= 1000);
            accounts.iter().map(|(id, _)| *id).chain([account]).for_each(|id| ledger.close(id));
            assert_eq!((ledger.total(), ledger.marked.len()), (0, 0));
        }
    }

    #[test]
    fn shared_events_count_once_until_their_last_watcher_has_them() {
        let mut ledger = OutputLedger::default();
        let accounts: Vec<_> = (0..50).map(|_| ledger.open()).collect();
        let holds = Usage { new_shared: Some((7, 600)), shared: 1, ..usage(2, 0) };
        assert!(accounts.iter().all(|id| ledger.update(*id, holds, 1000).is_none()));
        assert_eq!(ledger.total(), 700);
        accounts[1..].iter().for_each(|id| ledger.close(*id));
        assert_eq!(ledger.total(), 602);
        ledger.update(accounts[0], usage(5, 0), 1000);
        assert_eq!(ledger.total(), 5);
    }
}
