//! The observer of `zkctl shadow`: it applies an Apache leader's txns to a tree in memory, and compares the digests.
//!
//! It has no election, no clients and no disk. All that it can send is the handshake of an observer, and empty answers to pings.

mod digests;
mod lag;
#[cfg(test)]
mod tests;
mod writes;

pub use writes::Writes;

use crate::session::SessionTable;
use crate::tree::charsets::DigestCharset;
use crate::tree::{DigestCheck, Loader, Tree, TreeOptions};
use crate::zab::{Message, Proposal};
use bytes::Bytes;
use digests::{DigestJudge, Judgement};
use lag::Lag;
use std::collections::BTreeSet;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_proto::jute::{Error, Reader};
use zkctl_proto::limits::RECORD_BYTES_MAX;
use zkctl_proto::wire::quorum::{LearnerInfo, PROTOCOL_VERSION, SNAP_SIGNATURE};
use zkctl_proto::wire::txn::{Txn, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

/// The shadow gives up instead of costing the leaders one more snapshot.
pub const SNAPSHOTS_MAX: u64 = 3;
/// A snapshot gets one more millisecond for this many bytes. The leader's queue thus stays in proportion to its tree.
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
    /// Compared digests that Apache ZooKeeper is known to get wrong, and after which the digests agreed again.
    pub digests_excused: u64,
    /// Txns that the shadow has never seen, because a new snapshot took their place. It is a lower bound across elections.
    pub skipped: u64,
    /// Successful txns that carried no digest.
    pub without_digest: u64,
    pub snapshots: u64,
    /// For how long the copy was complete and a leader was heard.
    pub followed_ms: u64,
    /// How long the last txn has waited for the shadow. The time until its commit does not count.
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

#[derive(Default)]
enum Phase {
    #[default]
    Joining,
    /// The leader is about to choose between DIFF and SNAP.
    Admitted,
    Loading(Box<Loader>, Zxid),
    AwaitingSignature,
    CatchingUp,
    Following,
}

/// What is known about the present link. Times are milliseconds of the caller's clock.
#[derive(Default)]
struct Link {
    phase: Phase,
    admitted: u64,
    received_bytes: u64,
    progressed: u64,
    inbound: Vec<u8>,
    /// An observer gets proposals only while it catches up, each directly before its commit.
    proposal: Option<Proposal>,
    lag: Lag,
    /// The last message was a ping.
    is_idle: bool,
}

impl Link {
    fn new(now: u64) -> Link {
        Link { admitted: now, progressed: now, ..Link::default() }
    }
}

/// How far the shadow is with the last step of a run, which shows that it has not been left behind unnoticed.
#[derive(Clone, Copy)]
enum Finish {
    NotBegun,
    AwaitingPing,
    Awaiting {
        /// The last txn that the leader had proposed when the run was to end.
        proposed: Zxid,
        /// When the wait began, or a txn last arrived.
        progressed: u64,
    },
}

/// The time limits that depend on the ensemble, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Bounds the transfer of a small snapshot, during which the leader queues every txn.
    pub snapshot_ms: u64,
    /// The ensemble's `syncLimit`. At the end of a run, the shadow gives up when it has waited this long for a commit.
    pub sync_ms: u64,
}

pub struct Shadow {
    sid: Sid,
    limits: Limits,
    link: Link,
    tree: Tree,
    sessions: SessionTable,
    /// Apache's snapshot is fuzzy. The tree has the leader's digests only from the next NEWLEADER on.
    is_exact: bool,
    wants_snapshot: bool,
    members: MemberList,
    counts: Counts,
    writes: Writes,
    judge: DigestJudge,
    /// The last txn that was applied, or else the zxid of the last snapshot that was begun after a complete copy.
    reached: Option<Zxid>,
    finish: Finish,
}

fn unreadable(why: impl std::fmt::Display) -> LinkEnd {
    LinkEnd::Final(format!("zkctl cannot read what the leader has sent: {why}"))
}

impl Shadow {
    pub fn new(sid: Sid, seed: u64, limits: Limits) -> Shadow {
        Shadow {
            sid,
            limits,
            link: Link::new(0),
            tree: Tree::new(TreeOptions { seed, ..TreeOptions::default() }),
            sessions: SessionTable::new(),
            is_exact: false,
            wants_snapshot: true,
            members: MemberList::default(),
            counts: Counts::default(),
            writes: Writes::default(),
            judge: DigestJudge::default(),
            reached: None,
            finish: Finish::NotBegun,
        }
    }

    pub fn counts(&self) -> Counts {
        self.counts
    }

    pub fn writes(&self) -> &Writes {
        &self.writes
    }

    /// The charset in which the leader computes its digests, if that is not UTF-8.
    pub fn digest_charset(&self) -> Option<&'static str> {
        DigestCharset::of_digests(&self.tree).map(DigestCharset::name)
    }

    /// Ends the run. Returns false while the shadow must stay on its link, for the txns that the leader has proposed until now.
    pub fn finish(&mut self) -> bool {
        if matches!(self.finish, Finish::NotBegun) {
            self.finish = Finish::AwaitingPing;
        }
        !matches!(self.link.phase, Phase::Following) || self.has_finished()
    }

    fn has_finished(&self) -> bool {
        matches!(self.finish, Finish::Awaiting { proposed, .. } if self.has(proposed))
    }

    /// A leader that has proposed nothing yet names the beginning of its epoch.
    fn has(&self, proposed: Zxid) -> bool {
        proposed.counter() == 0 || proposed <= self.tree.last_zxid()
    }

    /// Why the run does not show that zkctl agrees with the leader, although no digest has differed.
    pub fn inconclusive(&self) -> Option<String> {
        let Counts { skipped, digests_compared, .. } = self.counts;
        if !self.has_finished() {
            return Some(
                "the shadow was not following a leader at the end, so it has missed the last writes".into(),
            );
        }
        if skipped > digests_compared {
            return Some(format!(
                "after an interruption, a new snapshot took the place of {skipped} writes, and only \
                 {digests_compared} were compared"
            ));
        }
        self.judge.undecided().map(|zxid| {
            format!(
                "the digests differ since transaction {zxid}. It has changed the root znode in a way for which Apache \
                 ZooKeeper sends wrong digests, and no later write has shown whether the trees agree"
            )
        })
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
        let kept_up = matches!(self.link.phase, Phase::Following) && !was_stalled && !self.link.lag.is_late();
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
            && taken_ms
                > self.limits.snapshot_ms.saturating_add(self.link.received_bytes / SNAPSHOT_BYTES_PER_MS)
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
        self.check_commits(now)
    }

    /// Ends the wait at the end of a run if the leader commits nothing. Its pings would keep the link open forever.
    fn check_commits(&self, now: u64) -> Result<(), LinkEnd> {
        let Finish::Awaiting { proposed, progressed } = self.finish else { return Ok(()) };
        if self.has(proposed) || now - progressed <= self.limits.sync_ms {
            return Ok(());
        }
        Err(LinkEnd::Final(format!(
            "the leader has proposed transaction {proposed}, but has committed nothing for {} s, so the shadow \
             could not compare the last writes",
            self.limits.sync_ms.div_ceil(1000)
        )))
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
                self.skip_to(zxid).map_err(LinkEnd::Final)?;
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
                self.reached = Some(self.tree.last_zxid());
                Message::Ack(zxid).encode(out);
                self.link.phase = Following;
            }
            (Following, Message::Ping { zxid, .. }) => {
                self.on_ping(now, Zxid::from_wire(zxid).unwrap_or_default());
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

    fn on_ping(&mut self, now: u64, proposed: Zxid) {
        self.link.lag.on_ping(now, proposed);
        if matches!(self.finish, Finish::AwaitingPing) {
            self.finish = Finish::Awaiting { proposed, progressed: now };
        }
        if std::mem::replace(&mut self.link.is_idle, true) {
            self.counts.lag_ms = 0;
            if self.has(proposed) {
                self.judge.on_leader_idle();
            }
        }
    }

    /// Accounts for a snapshot that replaces the copy.
    fn skip_to(&mut self, zxid: Zxid) -> Result<(), String> {
        if let Some(undecided) = self.judge.undecided() {
            return Err(format!(
                "the digests differ since transaction {undecided}, and the link has ended before a later \
                 write could show whether the trees agree"
            ));
        }
        if let Some(reached) = &mut self.reached {
            let before = if reached.epoch() == zxid.epoch() { reached.counter() } else { 0 };
            self.counts.skipped += u64::from(zxid.counter().saturating_sub(before));
            *reached = zxid;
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
        self.writes.count(header.op, &txn, proposal.bytes.len());
        self.reached = self.reached.map(|_| header.zxid);
        match outcome.digest {
            DigestCheck::Absent => counts.without_digest += u64::from(outcome.err.is_ok()),
            _ => counts.digests_compared += u64::from(self.is_exact),
        }
        let check = if self.is_exact { outcome.digest } else { DigestCheck::Absent };
        let difference = digest.map_or(0, |digest| digest.tree.wrapping_sub(self.tree.digest()));
        match self.judge.judge(header.zxid, &txn, check, difference) {
            Judgement::Same { excused } => counts.digests_excused += excused,
            Judgement::Undecided => {}
            // A digest covers the whole tree, so the later ones would tell nothing more.
            Judgement::Differs(zxid) => {
                counts.digests_differing += 1;
                return Err(LinkEnd::Final(format!(
                    "after transaction {zxid}, zkctl's digest differs from the leader's"
                )));
            }
        }
        self.link.is_idle = false;
        if let Finish::Awaiting { progressed, .. } = &mut self.finish {
            *progressed = now;
        }
        counts.lag_ms = self.link.lag.on_txn(now, header.zxid, header.time);
        counts.highest_lag_ms = counts.highest_lag_ms.max(counts.lag_ms);
        if self.link.lag.is_too_late(now) {
            return Err(LinkEnd::Retry(format!("the shadow has fallen {} s behind", counts.lag_ms / 1000)));
        }
        Ok(())
    }

    /// Hands the copy to `write` as a snapshot file, in pieces.
    pub fn write_snapshot<E>(&mut self, write: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
        self.tree.write_snapshot(self.sessions.iter(), write)
    }
}
