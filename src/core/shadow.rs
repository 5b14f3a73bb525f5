//! The observer of `zkctl shadow`: it applies an Apache leader's txns to a tree in memory, and compares the digests.
//!
//! It has no election, no clients and no disk. All that it can send is the handshake of an observer, and empty answers to pings.

use crate::session::SessionTable;
use crate::tree::{DigestCheck, Loader, Tree, TreeOptions};
use crate::zab::{Message, Proposal};
use bytes::Bytes;
use std::collections::BTreeSet;
use zkctl_proto::config::MemberList;
use zkctl_proto::format::snapshot::Writer;
use zkctl_proto::ids::Sid;
use zkctl_proto::jute::{Error, Reader};
use zkctl_proto::limits::RECORD_BYTES_MAX;
use zkctl_proto::wire::quorum::{LearnerInfo, PROTOCOL_VERSION, SNAP_SIGNATURE};
use zkctl_proto::wire::txn::{Txn, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

/// The shadow gives up instead of costing the leaders one more snapshot.
pub const SNAPSHOTS_MAX: u64 = 3;
/// The link is reset when txns have arrived this late for `LATE_MAX_MS`. A single late one may come from a pause of the leader.
const LAG_MAX_MS: u64 = 5000;
const LATE_MAX_MS: u64 = 1000;
/// A snapshot gets one more millisecond for so many bytes. The leader's queue thus stays in proportion to its tree.
const SNAPSHOT_BYTES_PER_MS: u64 = 10_000;
/// The link is reset when the handshake or a snapshot makes no progress for this long.
pub const STALL_MAX_MS: u64 = 5000;
/// The same at other times. An idle leader sends only a ping in every half tick.
const SILENCE_MAX_MS: u64 = 20_000;
const CHUNK: usize = 1 << 20;

#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub transactions: u64,
    pub digests_compared: u64,
    pub digests_differing: u64,
    /// Successful txns that carried no digest.
    pub without_digest: u64,
    pub snapshots: u64,
    /// For how long the copy was complete and a leader was heard.
    pub followed_ms: u64,
    /// How much later the last txn arrived than the fastest one of this link. It needs no common clock with the leader.
    pub lag_ms: u64,
    pub highest_lag_ms: u64,
    pub largest_transaction: usize,
}

/// Why a link must end.
#[derive(Debug, PartialEq, Eq)]
pub enum LinkEnd {
    /// Another link may do better.
    Retry(String),
    /// The shadow must end too.
    Final(String),
}

enum Phase {
    Joining,
    /// The leader is about to choose between DIFF and SNAP.
    Admitted,
    Loading(Box<Loader>, Zxid),
    AwaitingSignature,
    CatchingUp,
    Following,
}

/// What is known about the present link. Times are milliseconds of the caller's clock.
struct Link {
    phase: Phase,
    admitted: u64,
    received_bytes: u64,
    progressed: u64,
    inbound: Vec<u8>,
    /// An observer gets proposals only while it catches up, each directly before its commit.
    proposal: Option<Proposal>,
    /// The least difference between the arrival of a txn and its time on the leader.
    least_delay: i64,
    late_since: Option<u64>,
    is_idle: bool,
}

impl Link {
    fn new(now: u64) -> Link {
        Link {
            phase: Phase::Joining,
            admitted: now,
            received_bytes: 0,
            progressed: now,
            inbound: Vec::new(),
            proposal: None,
            least_delay: i64::MAX,
            late_since: None,
            is_idle: false,
        }
    }
}

pub struct Shadow {
    sid: Sid,
    snapshot_ms: u64,
    link: Link,
    tree: Tree,
    sessions: SessionTable,
    /// Apache's snapshot is fuzzy. The tree has the leader's digests only from the next NEWLEADER on.
    is_exact: bool,
    wants_snapshot: bool,
    members: MemberList,
    counts: Counts,
}

fn unreadable(why: impl std::fmt::Display) -> LinkEnd {
    LinkEnd::Final(format!("zkctl cannot read what the leader has sent: {why}"))
}

impl Shadow {
    /// `snapshot_ms` bounds the transfer of a small snapshot, during which the leader queues every txn.
    pub fn new(sid: Sid, seed: u64, snapshot_ms: u64) -> Shadow {
        Shadow {
            sid,
            snapshot_ms,
            link: Link::new(0),
            tree: Tree::new(TreeOptions { seed, ..TreeOptions::default() }),
            sessions: SessionTable::new(),
            is_exact: false,
            wants_snapshot: true,
            members: MemberList::default(),
            counts: Counts::default(),
        }
    }

    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// `None` until the copy is complete.
    pub fn tree(&self) -> Option<&Tree> {
        self.is_exact.then_some(&self.tree)
    }

    /// The last list that a leader has sent.
    pub fn members(&self) -> &MemberList {
        &self.members
    }

    pub fn is_admitted(&self) -> bool {
        !matches!(self.link.phase, Phase::Joining)
    }

    pub fn state(&self) -> &'static str {
        match self.link.phase {
            Phase::Joining | Phase::Admitted => "joining",
            Phase::Loading(..) | Phase::AwaitingSignature => "receiving a snapshot",
            Phase::CatchingUp => "catching up",
            Phase::Following => "following",
        }
    }

    /// The schemes in the tree's ACLs that need a Java class.
    pub fn custom_schemes(&self) -> BTreeSet<String> {
        let schemes = self
            .tree
            .acl_lists()
            .flat_map(|list| list.entries())
            .map(|entry| String::from_utf8_lossy(entry.scheme));
        let is_built_in = |scheme: &str| ["world", "auth", "digest", "ip", "sasl", "x509"].contains(&scheme);
        schemes.filter(|scheme| !is_built_in(scheme)).map(String::from).collect()
    }

    pub fn on_connected(&mut self, now: u64, out: &mut Vec<u8>) {
        self.link = Link::new(now);
        // With epoch and version 0, it cannot influence a leader that is still being established. A zkctl leader returns the mark.
        let info = LearnerInfo {
            sid: self.sid,
            protocol: PROTOCOL_VERSION,
            config_version: 0,
            zkctl: true,
            joined: None,
        };
        Message::Info { accepted_epoch: Epoch(0), info, observer: true }.encode(out);
    }

    /// Only a shadow that kept up asks for a DIFF. Apache reads a long one from its disk while it holds up all commits, and a
    /// shadow that is too slow must run out of snapshots.
    pub fn on_disconnected(&mut self, was_stalled: bool) -> Result<(), String> {
        let kept_up =
            matches!(self.link.phase, Phase::Following) && !was_stalled && self.link.late_since.is_none();
        self.wants_snapshot |= self.is_admitted() && !kept_up;
        self.link = Link::new(0);
        if self.wants_snapshot { self.check_snapshots() } else { Ok(()) }
    }

    fn check_snapshots(&self) -> Result<(), String> {
        if self.counts.snapshots < SNAPSHOTS_MAX {
            return Ok(());
        }
        Err(format!(
            "the shadow gives up: the leader has already sent it {SNAPSHOTS_MAX} snapshots, and it would need another"
        ))
    }

    /// Handles what has arrived, which may be nothing, and checks the time limits.
    pub fn on_bytes(&mut self, now: u64, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), LinkEnd> {
        let mut inbound = std::mem::take(&mut self.link.inbound);
        inbound.extend_from_slice(bytes);
        let mut used = 0;
        while let length @ 1.. = self.take_next(now, &inbound[used..], out)? {
            used += length;
        }
        inbound.drain(..used);
        if used > CHUNK {
            inbound.shrink_to(CHUNK);
        }
        self.link.inbound = inbound;
        let is_loading = matches!(self.link.phase, Phase::Loading(..));
        if used > 0 || (is_loading && !bytes.is_empty()) {
            if matches!(self.link.phase, Phase::Following) {
                self.counts.followed_ms += now - self.link.progressed;
            }
            self.link.progressed = now;
        }
        self.link.received_bytes += bytes.len() as u64;
        let taken_ms = now - self.link.admitted;
        if is_loading
            && !bytes.is_empty()
            && taken_ms > self.snapshot_ms.saturating_add(self.link.received_bytes / SNAPSHOT_BYTES_PER_MS)
        {
            return Err(LinkEnd::Final(format!(
                "the snapshot arrives too slowly ({} MB in {} s), and the leader queues every transaction \
                 meanwhile. Run the shadow nearer to the leader. Raise --snapshot-timeout only if the \
                 leader's free heap can hold all writes made during the transfer",
                self.link.received_bytes >> 20,
                taken_ms / 1000
            )));
        }
        let limit = if is_loading || !self.is_admitted() { STALL_MAX_MS } else { SILENCE_MAX_MS };
        if now - self.link.progressed > limit {
            return Err(LinkEnd::Retry(format!("no message has arrived for {} s", limit / 1000)));
        }
        Ok(())
    }

    /// Returns how many bytes it has used; 0 if it needs more.
    fn take_next(&mut self, now: u64, bytes: &[u8], out: &mut Vec<u8>) -> Result<usize, LinkEnd> {
        match &mut self.link.phase {
            Phase::Loading(loader, _) => {
                let progress = loader.push(bytes).map_err(unreadable)?;
                if progress.done
                    && let Phase::Loading(loader, zxid) =
                        std::mem::replace(&mut self.link.phase, Phase::AwaitingSignature)
                {
                    let (tree, sessions) = loader.finish(zxid).map_err(unreadable)?;
                    (self.tree, self.sessions) = (tree, SessionTable::from_loaded(sessions));
                }
                Ok(progress.consumed)
            }
            Phase::AwaitingSignature => {
                let mut reader = Reader::new(bytes);
                match reader.buffer() {
                    Ok(Some(text)) if text == SNAP_SIGNATURE.as_bytes() => {
                        self.link.phase = Phase::CatchingUp
                    }
                    Err(Error::Short(_)) => return Ok(0),
                    _ => return Err(unreadable("the snapshot lacks its signature")),
                }
                Ok(reader.position())
            }
            _ => match Message::decode(bytes, RECORD_BYTES_MAX) {
                Ok((message, length)) => self.on_message(now, message, out).map(|()| length),
                Err(Error::Short(_)) => Ok(0),
                Err(_) if !self.is_admitted() => {
                    Err(LinkEnd::Retry("the server does not answer like a ZooKeeper leader".into()))
                }
                Err(error) => Err(unreadable(error)),
            },
        }
    }

    fn on_message(&mut self, now: u64, message: Message, out: &mut Vec<u8>) -> Result<(), LinkEnd> {
        use Phase::{Admitted, CatchingUp, Following, Joining};
        match (&self.link.phase, message) {
            (Joining, Message::LeaderInfo { zkctl: true, .. }) => {
                return Err(LinkEnd::Final(
                    "the leader runs zkctl, and a shadow would delay the expiry of its sessions".into(),
                ));
            }
            (Joining, Message::LeaderInfo { .. }) => {
                self.counts.snapshots += u64::from(self.wants_snapshot);
                let last = (!self.wants_snapshot).then(|| self.tree.last_zxid());
                Message::AckEpoch { last, current_epoch: None }.encode(out);
                (self.link.phase, self.link.admitted) = (Admitted, now);
            }
            (Admitted, Message::Snap { zxid, .. }) => {
                if !self.wants_snapshot {
                    self.check_snapshots().map_err(LinkEnd::Final)?;
                    self.counts.snapshots += 1;
                }
                let options = self.tree.options();
                (self.tree, self.is_exact) = (Tree::new(options), false);
                self.link.phase = Phase::Loading(Box::new(Loader::new(options, 0)), zxid);
            }
            (Admitted, Message::Diff(_)) if !self.wants_snapshot => self.link.phase = CatchingUp,
            (CatchingUp | Following, Message::Propose(proposal)) => self.link.proposal = Some(proposal),
            (CatchingUp | Following, Message::Commit(zxid)) => {
                let proposal = self.link.proposal.take().filter(|proposal| proposal.zxid == zxid);
                self.apply(now, &proposal.ok_or_else(|| unreadable("a COMMIT has no PROPOSAL"))?)?;
            }
            (CatchingUp | Following, Message::Inform(proposal)) => self.apply(now, &proposal)?,
            (CatchingUp | Following, Message::InformAndActivate { reconfig, .. }) => {
                if let Ok(TxnRecord { txn: Txn::SetData { data: Some(list), .. }, .. }) =
                    TxnRecord::decode(&reconfig.bytes)
                {
                    self.learn_members(list);
                }
                self.apply(now, &reconfig)?;
            }
            (CatchingUp, Message::NewLeader { zxid, config }) => {
                self.learn_members(&config);
                (self.is_exact, self.wants_snapshot) = (true, false);
                Message::Ack(zxid).encode(out);
                self.link.phase = Following;
            }
            (Following, Message::Ping { zxid, .. }) => {
                if std::mem::replace(&mut self.link.is_idle, true) {
                    self.counts.lag_ms = 0;
                }
                Message::Ping { zxid, touched: Some(Bytes::new()) }.encode(out);
            }
            (CatchingUp, Message::Ping { .. }) | (Following, Message::UpToDate) => {}
            (_, other) => {
                return Err(LinkEnd::Retry(format!(
                    "the leader sent {} while the shadow was {}",
                    other.name(),
                    self.state()
                )));
            }
        }
        Ok(())
    }

    fn learn_members(&mut self, text: &[u8]) {
        if let Ok(list) = MemberList::from_dynamic_text("the leader", &String::from_utf8_lossy(text)) {
            self.members = list;
        }
    }

    fn apply(&mut self, now: u64, proposal: &Proposal) -> Result<(), LinkEnd> {
        // The leader begins to queue txns before it takes the snapshot's zxid.
        if proposal.zxid <= self.tree.last_zxid() {
            return Ok(());
        }
        let TxnRecord { header, txn, digest } = TxnRecord::decode(&proposal.bytes).map_err(unreadable)?;
        let outcome = self.tree.apply(&header, &txn, digest, &mut |_| {});
        self.sessions.apply(&header, &txn);
        let counts = &mut self.counts;
        counts.transactions += 1;
        counts.largest_transaction = counts.largest_transaction.max(proposal.bytes.len());
        match outcome.digest {
            DigestCheck::Absent => counts.without_digest += u64::from(outcome.err.is_ok()),
            _ if !self.is_exact => {}
            DigestCheck::Match => counts.digests_compared += 1,
            // A digest covers the whole tree, so the later ones would tell nothing more.
            DigestCheck::Mismatch => {
                counts.digests_compared += 1;
                counts.digests_differing += 1;
                return Err(LinkEnd::Final(format!(
                    "after transaction {}, zkctl's digest differs from the leader's",
                    header.zxid
                )));
            }
        }
        self.measure_lag(now, header.time)
    }

    fn measure_lag(&mut self, now: u64, leader_time: i64) -> Result<(), LinkEnd> {
        let (link, counts) = (&mut self.link, &mut self.counts);
        // The own clock is slowed by a thousandth, so that a drift between the two clocks does not add up to a lag.
        let delay = ((now - now / 1000) as i64).saturating_sub(leader_time);
        link.least_delay = link.least_delay.min(delay);
        link.is_idle = false;
        counts.lag_ms = delay.abs_diff(link.least_delay);
        counts.highest_lag_ms = counts.highest_lag_ms.max(counts.lag_ms);
        if counts.lag_ms <= LAG_MAX_MS {
            link.late_since = None;
        } else if now - *link.late_since.get_or_insert(now) > LATE_MAX_MS {
            return Err(LinkEnd::Retry(format!("the shadow has fallen {} s behind", counts.lag_ms / 1000)));
        }
        Ok(())
    }

    /// Hands the copy to `write` as a snapshot file, in pieces.
    pub fn write_snapshot<E>(&mut self, mut write: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
        let mut bytes = Vec::new();
        let mut writer = Writer::begin(&mut bytes);
        let cursor = self.tree.open_cursor(self.sessions.iter());
        let mut is_done = false;
        while !is_done {
            write(&std::mem::take(&mut bytes))?;
            is_done = self.tree.read_cursor(cursor, CHUNK, &mut bytes);
            writer.cover(&bytes);
        }
        self.tree.close_cursor(cursor);
        writer.finish(&mut bytes, self.tree.last_zxid(), self.tree.digest());
        write(&bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::TxnHeader;

    /// Joins a leader with an empty tree, whose bytes arrive one by one.
    fn join(shadow: &mut Shadow) {
        let (mut bytes, mut tree) = (Vec::new(), Tree::new(TreeOptions::default()));
        Message::LeaderInfo { epoch: Epoch(1), zkctl: false }.encode(&mut bytes);
        Message::Snap { zxid: Zxid::ZERO, lists: Bytes::new() }.encode(&mut bytes);
        let cursor = tree.open_cursor([].into_iter());
        while !tree.read_cursor(cursor, CHUNK, &mut bytes) {}
        zkctl_proto::jute::put_string(&mut bytes, SNAP_SIGNATURE);
        Message::NewLeader { zxid: Epoch(1).first_zxid(), config: Bytes::new() }.encode(&mut bytes);
        shadow.on_connected(0, &mut Vec::new());
        bytes.chunks(1).for_each(|byte| shadow.on_bytes(0, byte, &mut Vec::new()).unwrap());
        assert_eq!(shadow.state(), "following");
    }

    /// The leader writes once a second, and a write arrives every `interval_ms`. Returns the write that ends the link.
    fn follow(shadow: &mut Shadow, interval_ms: u64) -> Option<u64> {
        (1..20_000).find(|n| {
            let (zxid, mut txn, mut bytes) = (Zxid(*n), Vec::new(), Vec::new());
            let header = TxnHeader {
                session: SessionId(1),
                cxid: 0,
                zxid,
                time: *n as i64 * 1000,
                op: OpCode::Delete,
            };
            TxnRecord { header, txn: Txn::Delete { path: "/a" }, digest: None }.encode(&mut txn);
            Message::Inform(Proposal { zxid, bytes: txn.into() }).encode(&mut bytes);
            shadow.on_bytes(n * interval_ms, &bytes, &mut Vec::new()).is_err()
        })
    }

    #[test]
    fn a_snapshot_gets_more_time_only_while_it_arrives_fast() {
        for (bytes_per_s, end) in [(240_000, Some(6)), (12_000_000, None)] {
            let (mut shadow, mut head) = (Shadow::new(Sid(9), 0, 5000), Vec::new());
            Message::LeaderInfo { epoch: Epoch(1), zkctl: false }.encode(&mut head);
            Message::Snap { zxid: Zxid::ZERO, lists: Bytes::new() }.encode(&mut head);
            // No sessions, no ACLs, and a root with a long value.
            [0, 0, 0, 100 << 20].into_iter().for_each(|number| zkctl_proto::jute::put_i32(&mut head, number));
            shadow.on_bytes(0, &head, &mut Vec::new()).unwrap();
            let is_ended = |second: &u64| {
                shadow.on_bytes(second * 1000, &vec![0; bytes_per_s], &mut Vec::new()).is_err()
            };
            assert_eq!((1..8).find(is_ended), end);
        }
    }

    #[test]
    fn a_slow_shadow_leaves_and_gives_up_after_three_snapshots() {
        let mut shadow = Shadow::new(Sid(9), 0, 1000);
        for round in 1..=3 {
            join(&mut shadow);
            assert_eq!(follow(&mut shadow, 2000), Some(8));
            assert_eq!(shadow.on_disconnected(false).is_err(), round == 3);
        }
    }

    #[test]
    fn a_drifting_clock_is_no_lag() {
        let mut shadow = Shadow::new(Sid(9), 0, 1000);
        join(&mut shadow);
        assert_eq!(follow(&mut shadow, 1001), None);
    }
}
