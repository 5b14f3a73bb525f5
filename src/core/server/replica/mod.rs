//! This server's place in the ensemble: its Zab state machine, the role that it serves in, and whether it is stopping.

mod member_ports;
mod read_only;
mod warnings;

pub(crate) use member_ports::own_ports;

use crate::server::common::{Action, RareWarning, Settings};
use crate::zab::{self, Input, Service, Ticket, TxnBlocks, Zab, encode_session_pairs};
use bytes::Bytes;
use member_ports::MemberPorts;
use read_only::ReadOnly;
use std::collections::BTreeSet;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::limits;
use zkctl_proto::time::{Millis, Now};

/// A longer list of actions, as after a DIFF, is freed.
const ACTIONS_KEPT: usize = 4096;

pub(crate) struct Replica {
    zab: Zab,
    /// What Zab has asked for and the server has not executed yet.
    actions: Vec<zab::Action>,
    /// An empty list that takes the place of `actions` while those are executed.
    spare_actions: Vec<zab::Action>,
    txn_blocks: TxnBlocks,
    service: Service,
    /// False from a change of `service` until the other parts are ready for it, and permanently if the server stops instead.
    has_role: bool,
    role_since: Millis,
    pub(crate) ports: MemberPorts,
    read_only: ReadOnly,
    /// Apache learners with refused writes. They cannot be sent the error, and block later writes of their clients
    /// until they join again.
    stuck_learners: BTreeSet<LinkId>,
    /// The version of the member list that is recorded in files.
    saved_members: u64,
    /// The write after which the configuration files get a list that lacks this server.
    storing_removal: Option<Ticket>,
    kept_out_warning: RareWarning,
    /// This server stops as soon as its leadership transfer has ended.
    stops_after_transfer: bool,
    stopping: bool,
}

impl Replica {
    pub(crate) fn new(settings: &Settings, zab: Zab) -> Replica {
        Replica {
            zab,
            actions: Vec::new(),
            spare_actions: Vec::new(),
            txn_blocks: TxnBlocks::default(),
            service: Service::Down,
            has_role: false,
            role_since: Millis(0),
            ports: MemberPorts::new(settings),
            read_only: ReadOnly::Off,
            stuck_learners: BTreeSet::new(),
            saved_members: 0,
            storing_removal: None,
            kept_out_warning: RareWarning::new(limits::LINK_WARNING_MS),
            stops_after_transfer: false,
            stopping: false,
        }
    }

    pub(crate) fn zab(&self) -> &Zab {
        &self.zab
    }

    /// Calls a method of Zab, and queues the actions that result.
    pub(crate) fn drive<R>(&mut self, call: impl FnOnce(&mut Zab, &mut Vec<zab::Action>) -> R) -> R {
        call(&mut self.zab, &mut self.actions)
    }

    pub(crate) fn input(&mut self, now: Now, input: Input) {
        self.zab.handle(now.mono, input, &mut self.actions);
    }

    /// Takes the queued actions; `None` if there are none.
    pub(crate) fn take_actions(&mut self) -> Option<Vec<zab::Action>> {
        (!self.actions.is_empty())
            .then(|| std::mem::replace(&mut self.actions, std::mem::take(&mut self.spare_actions)))
    }

    /// Takes back the emptied result of `take_actions`, so that a write allocates no list.
    pub(crate) fn reuse(&mut self, emptied: Vec<zab::Action>) {
        if emptied.capacity() <= ACTIONS_KEPT {
            self.spare_actions = emptied;
        }
    }

    pub(crate) fn txn_blocks(&mut self) -> &mut TxnBlocks {
        &mut self.txn_blocks
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.zab.next_deadline().into_iter().chain(self.read_only.deadline()).min()
    }

    pub(crate) fn service(&self) -> Service {
        self.service
    }

    /// Gives up the present role for `service`. False if the role goes on: a reconfig has only given or taken this learner's
    /// vote, and its clients notice nothing.
    pub(crate) fn change_service(&mut self, service: Service) -> bool {
        let before = std::mem::replace(&mut self.service, service);
        let goes_on = before.link().is_some() && before.link() == service.link();
        self.has_role &= goes_on;
        !goes_on
    }

    /// Begins to act as the leader or learner that `service` names.
    pub(crate) fn assume_role(&mut self, now: Now) {
        (self.has_role, self.role_since) = (true, now.mono);
    }

    /// Since when this server has its present leader.
    pub(crate) fn role_since(&self) -> Option<Millis> {
        self.has_leader().then_some(self.role_since)
    }

    /// Takes the client ports in a learner's PING, and sends it those that it lacks.
    pub(crate) fn exchange_ports(&mut self, now: Now, link: LinkId, learner: Sid, ping: &[u8]) {
        if self.ports.on_learner_ping(learner, ping, self.zab.members().list()) {
            self.zab.ping_with(now.mono, link, encode_session_pairs(self.ports.pairs()), &mut self.actions);
        }
    }

    /// Whether this server proposes writes itself: as the leader, or standalone.
    pub(crate) fn leads(&self) -> bool {
        self.has_role && matches!(self.service, Service::Leading(_) | Service::Standalone)
    }

    /// On a learner: the link on which writes are forwarded.
    pub(crate) fn leader_link(&self) -> Option<LinkId> {
        self.service.link().filter(|_| self.has_role)
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.leads() || self.leader_link().is_some()
    }

    /// Whether new writes have to wait for the next leader.
    pub(crate) fn holds_writes(&self) -> bool {
        // This server may have ceased to lead in this turn, and be told in its next step what comes then.
        let has_left = matches!(self.service, Service::Leading(_)) && self.zab.leading_epoch().is_none();
        matches!(self.service, Service::Changing | Service::Down)
            || self.zab.is_transferring_leadership()
            || has_left
    }

    /// Whether this leader may propose something by itself, such as the end of a session.
    pub(crate) fn may_propose(&self) -> bool {
        !self.zab.refuses_writes() && !self.zab.is_transferring_leadership()
    }

    /// While writes are refused, no session can be closed. After a pause, clients may only seem silent.
    pub(crate) fn may_expire_sessions(&self) -> bool {
        self.service != Service::Down && self.may_propose() && self.zab.is_roll_complete()
    }

    /// Informs a learner that a write of its client was refused. An Apache learner cannot be informed, and would answer no
    /// later write of its clients (`CommitProcessor`): `disconnect_stuck_learners` makes it join again.
    pub(crate) fn send_refusal(&mut self, now: Now, link: LinkId, refused: Bytes) {
        if !self.zab.ping_with(now.mono, link, refused, &mut self.actions) {
            self.stuck_learners.insert(link);
        }
    }

    /// On an observer master: passes the leader's list of refused writes on to all observers.
    pub(crate) fn relay_refusal(&mut self, now: Now, refused: &Bytes) {
        for link in self.zab.observers().unwrap_or_default() {
            self.send_refusal(now, link, refused.clone());
        }
    }

    /// Disconnects the learners that wait for a refused write, unless `refuses_writes` says that writes are still refused.
    pub(crate) fn disconnect_stuck_learners(&mut self, now: Now, refuses_writes: impl FnOnce(&Zab) -> bool) {
        if !self.stuck_learners.is_empty() && !refuses_writes(&self.zab) {
            for link in std::mem::take(&mut self.stuck_learners) {
                let why = "the learner is waiting for the result of a refused write, and this server cannot send it the refusal";
                self.zab.disconnect_learner(now.mono, link, why, &mut self.actions);
            }
        }
    }

    /// Has the decided list recorded for the operator, and written to the configuration files if clients may change it. `storing` is
    /// the write that puts the list into the database directory.
    pub(crate) fn save_members(
        &mut self,
        settings: &Settings,
        storing: Option<Ticket>,
        out: &mut Vec<Action>,
    ) {
        let list = self.zab.members().list();
        let is_new = list.version != std::mem::replace(&mut self.saved_members, list.version);
        if is_new && list.is_from_reconfig() {
            // Once its configuration lacks its line, a server can start only with the copy that this write stores.
            self.storing_removal =
                storing.filter(|_| settings.zab.reconfig && list.get(settings.me).is_none());
            let to_config = settings.zab.reconfig && self.storing_removal.is_none();
            out.push(Action::SaveMembers { list: list.clone(), to_config });
        }
    }

    /// The writes up to `done` are on disk.
    pub(crate) fn save_removal(&mut self, done: Ticket, out: &mut Vec<Action>) {
        if self.storing_removal.take_if(|ticket| *ticket <= done).is_some() {
            out.push(Action::SaveMembers { list: self.zab.members().list().clone(), to_config: true });
        }
    }

    /// Begins a leadership transfer, after which this server is to stop. False if none is possible.
    pub(crate) fn transfer_to_stop(&mut self, now: Now) -> bool {
        self.stops_after_transfer = self.zab.transfer_to_stop(now.mono, &mut self.actions).is_ok();
        self.stops_after_transfer
    }

    /// A leadership transfer has ended, if there was one. Returns whether the server must stop now.
    pub(crate) fn end_transfer(&mut self) -> bool {
        std::mem::take(&mut self.stops_after_transfer)
    }

    pub(crate) fn stop(&mut self, now: Now) {
        self.stopping = true;
        self.zab.stop(now.mono, &mut self.actions);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping
    }
}
