//! Reconfigs: how a server's member lists follow its log and its leader.
//!
//! A reconfig is a txn like any other. From the moment at which it is in a server's log, that server needs a majority of the
//! old voters and of the new ones, for elections and for commits. When the txn is committed, the new voters decide alone.
//! The lists are stored before the txn is written to the log, so that no server can forget whom to ask.
//!
//! A snapshot can include reconfigs that the receiving server has never seen. If that server crashed before it learned the new
//! voters, no server could lead. So a zkctl leader sends its member lists with the SNAP, and the learner stores the lists first.
//! An Apache leader sends no lists, so a server that got its snapshot from an Apache leader will not lead until a NEWLEADER has
//! named the members.
//!
//! If only some servers have logged a reconfig, an election may need the votes of servers that have never heard of that
//! reconfig. A server that receives a vote therefore uses its own member lists to decide whether the sender is a voter.
//!
//! A server that is no longer a voter may hold txns that the remaining voters lack. None of these txns has been committed, so a
//! voter that lacks them is still allowed to become the leader.

use super::action::Action;
use super::history::Proposal;
use super::members::MemberLists;
use super::shared::{Ctx, DiskWrite};
use zkctl_proto::config::MemberList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};
use zkctl_proto::zxid::Zxid;

pub fn reconfigured(proposal: &Proposal) -> Option<MemberList> {
    // Every txn comes here, so only the operation is looked at first: the last four bytes of the header.
    let op = proposal.bytes.get(TxnHeader::LEN - 4..TxnHeader::LEN)?;
    if op != OpCode::Reconfig.wire().to_be_bytes() {
        return None;
    }
    let record = TxnRecord::decode(&proposal.bytes).ok()?;
    let Txn::SetData { data: Some(text), .. } = record.txn else { return None };
    let list = MemberList::from_dynamic_text("", std::str::from_utf8(text).ok()?).ok()?;
    Some(MemberList { version: proposal.zxid.0, ..list })
}

impl Ctx<'_> {
    fn store_members(&mut self) {
        if self.shared.members.has_reconfig() {
            // It may have removed a server that still runs.
            self.shared.failover.expect_outsiders(self.now);
        }
        let ticket = self.shared.begin_write(self.now, DiskWrite::Members);
        self.out.push(Action::WriteMembers { ticket, stored: self.shared.members.to_stored() });
    }

    /// Takes note of a reconfig that is about to be written to the log. Returns whether `proposal` is a new one.
    pub(super) fn accept_reconfig(&mut self, proposal: &Proposal) -> bool {
        let is_new = reconfigured(proposal).is_some_and(|list| self.shared.members.propose(list));
        if is_new {
            self.store_members();
        }
        is_new
    }

    /// Puts a reconfig into effect if it is among the committed txns. Returns whether one was.
    pub(super) fn decide_reconfig(&mut self, committed: Zxid) -> bool {
        let is_decided = self.shared.members.decide(committed);
        if is_decided {
            self.store_members();
            self.note_members();
        }
        is_decided
    }

    pub(super) fn withdraw_reconfig(&mut self, last: Zxid) {
        if self.shared.members.withdraw_after(last) {
            self.store_members();
        }
    }

    /// Takes note of the member list in a snapshot that is about to be installed.
    pub(super) fn skip_reconfigs(&mut self, in_tree: u64) {
        if self.shared.members.skip_to(in_tree) {
            self.store_members();
        }
    }

    /// Takes over the lists of a zkctl leader, whose history this server now has.
    pub(super) fn adopt_lists(&mut self, text: &str) {
        if let Some(lists) = MemberLists::from_text(text) {
            self.adopt(lists);
        }
    }

    fn adopt(&mut self, lists: MemberLists) {
        if self.shared.members.adopt(lists) {
            self.store_members();
            self.note_members();
        }
    }

    /// Takes over the member list of a leader that is established. An Apache leader names the new list during a reconfig;
    /// then the reconfig itself is still to come, and `committed` is below its version.
    pub(super) fn adopt_list(&mut self, text: &str, committed: Zxid) {
        let Some(MemberLists { decided, .. }) = MemberLists::from_text(text) else { return };
        let members = &self.shared.members;
        if decided.is_from_reconfig() {
            if Zxid(decided.version) <= committed {
                self.adopt(MemberLists { decided, proposed: members.proposed().cloned() });
            }
        } else if self.shared.cfg.reconfig && decided.members == members.list().members {
            self.number_members(decided.version);
        }
    }

    /// Gives the member list from zoo.cfg the version that the ensemble has agreed on.
    pub(super) fn number_members(&mut self, version: u64) {
        if self.shared.members.number(version) {
            self.store_members();
        }
    }

    fn note_members(&mut self) {
        let list = self.shared.members.list();
        let ids = |votes: bool| {
            let some = list.members.iter().filter(|m| m.votes() == votes).map(|m| m.sid.to_string());
            some.collect::<Vec<_>>().join(", ")
        };
        let (voters, observers) = (ids(true), ids(false));
        let observers = if observers.is_empty() { "none".into() } else { observers };
        self.note(format!(
            "the members of the ensemble have changed: voters are {voters}; observers: {observers} (version {:x})",
            list.version
        ));
    }
}
