//! One voter under an Apache leader, which the test plays. Such a leader skips a counter when a request fails in a way
//! that it does not expect.

use crate::disk::Disk;
use crate::members::Members;
use crate::notation;
use crate::script::{INIT_MS, ZK1, ZK2, ZK3};
use bytes::Bytes;
use zkctl_core::zab::{Action, Input, Message, Service, Zab};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::time::Millis;
use zkctl_proto::wire::vote::{NOTIFICATION_VERSION, Notification, PeerState};
use zkctl_proto::zxid::{Epoch, Zxid};

/// zk1. Its disk completes each write at once.
struct Follower {
    zab: Zab,
    now: Millis,
    service: Service,
    link: LinkId,
    /// When it has dialled the leader.
    dials: Vec<Millis>,
    /// What it has sent to the leader since `take_sent`.
    sent: Vec<String>,
    shown: Vec<Zxid>,
}

impl Follower {
    fn start() -> Follower {
        let members = Members::voters(&[ZK1, ZK2, ZK3]);
        let zab =
            Zab::new(members.config(ZK1), members.recovered(ZK1, None, 0), Disk::initialised().recovered());
        let (now, link) = (Millis(0), LinkId(0));
        let (dials, sent, shown) = (Vec::new(), Vec::new(), Vec::new());
        let mut follower = Follower { zab, now, service: Service::Down, link, dials, sent, shown };
        let mut out = Vec::new();
        follower.zab.start(now, &mut out);
        follower.carry_out(out);
        follower
    }

    /// It has joined zk3's first epoch, with an empty DIFF.
    fn joined() -> Follower {
        let mut follower = Follower::start();
        follower.hears_of_the_leader();
        follower.joins();
        follower.takes(&[Message::Diff(Zxid::ZERO), new_leader(), Message::UpToDate]);
        assert!(matches!(follower.service, Service::Following { .. }));
        follower
    }

    fn give(&mut self, input: Input) {
        let mut out = Vec::new();
        self.zab.handle(self.now, input, &mut out);
        self.carry_out(out);
    }

    fn carry_out(&mut self, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::Dial { .. } => self.dials.push(self.now),
                Action::Send { message, .. } => self.sent.push(notation::of_item(&message.into())),
                Action::Serve(service) => self.service = service,
                Action::Deliver(proposal) => self.shown.push(proposal.zxid),
                Action::Append { ticket, .. }
                | Action::WriteAcceptedEpoch { ticket, .. }
                | Action::WriteCurrentEpoch { ticket, .. }
                | Action::InstallSnapshot { ticket, .. }
                | Action::MarkTrusted { ticket } => self.give(Input::DiskDone(ticket)),
                _ => {}
            }
        }
    }

    /// The other two tell it that zk3 leads.
    fn hears_of_the_leader(&mut self) {
        for (from, state) in [(ZK2, PeerState::Following), (ZK3, PeerState::Leading)] {
            let notification = Notification {
                state,
                leader: ZK3,
                zxid: 0,
                round: 1,
                peer_epoch: 1,
                version: NOTIFICATION_VERSION,
                config: String::new(),
                zkctl: false,
                is_new: false,
            };
            self.give(Input::Notified { from, notification });
        }
    }

    /// Its link to the leader stands, and the leader proposes epoch 1.
    fn joins(&mut self) {
        self.link = LinkId(self.link.0 + 1);
        self.give(Input::Dialled { leader: ZK3, link: self.link });
        self.takes(&[Message::LeaderInfo { epoch: Epoch(1), zkctl: false }]);
    }

    fn takes(&mut self, messages: &[Message]) {
        for message in messages {
            self.give(Input::Received { link: self.link, message: message.clone() });
        }
    }

    fn take_sent(&mut self) -> Vec<String> {
        std::mem::take(&mut self.sent)
    }

    fn shows(&self, txns: &str) {
        assert_eq!(self.shown, notation::zxids(txns));
    }
}

fn new_leader() -> Message {
    Message::NewLeader { zxid: Epoch(1).first_zxid(), config: Default::default() }
}

fn proposals(txns: &str) -> Vec<Message> {
    notation::zxids(txns).into_iter().map(|zxid| Message::Propose(notation::txn(zxid))).collect()
}

fn commits(txns: &str) -> Vec<Message> {
    notation::zxids(txns).into_iter().map(Message::Commit).collect()
}

#[test]
fn a_counter_that_the_leader_skips_is_no_lost_txn() {
    let mut zk1 = Follower::joined();
    zk1.take_sent();
    zk1.takes(&proposals("1:1 1:3 1:6"));
    zk1.takes(&commits("1:1 1:3 1:6"));
    assert_eq!(zk1.take_sent(), ["ACK 1:1", "ACK 1:3", "ACK 1:6"]);
    zk1.shows("1:1 1:3 1:6");
}

/// A log that begins in the middle of an epoch looks as if its first segment were missing. A server that had one could
/// not start again (seen by the fuzz target `learner_stream`).
#[test]
fn after_an_empty_tree_a_skipped_counter_is_asked_for_as_a_snap() {
    let mut zk1 = Follower::joined();
    zk1.takes(&proposals("1:3"));
    assert_eq!(zk1.service, Service::Down);
    zk1.take_sent();
    zk1.hears_of_the_leader();
    zk1.joins();
    assert_eq!(zk1.take_sent(), ["FOLLOWERINFO 1", "ACKEPOCH untrusted promised before"]);
}

#[test]
fn a_lost_proposal_is_noticed_by_its_commit() {
    let mut zk1 = Follower::joined();
    zk1.takes(&proposals("1:1 1:3"));
    zk1.takes(&commits("1:1 1:2"));
    assert_eq!(zk1.service, Service::Down);
    zk1.shows("1:1");
    zk1.take_sent();
    zk1.hears_of_the_leader();
    zk1.joins();
    assert_eq!(zk1.take_sent(), ["FOLLOWERINFO 1", "ACKEPOCH untrusted promised before"]);
}

/// Nothing tells a txn that a DIFF lacks (ZOOKEEPER-4925) from a skipped counter.
#[test]
fn after_a_diff_with_a_gap_it_asks_for_a_snap_once() {
    let mut zk1 = Follower::start();
    zk1.hears_of_the_leader();
    zk1.joins();
    zk1.takes(&[Message::Diff(Zxid::new(Epoch(1), 5))]);
    zk1.takes(&proposals("1:1 1:3"));
    zk1.take_sent();
    zk1.joins();
    assert_eq!(zk1.take_sent(), ["FOLLOWERINFO 1", "ACKEPOCH untrusted promised before"]);
    zk1.takes(&[Message::Snap { zxid: Zxid::new(Epoch(1), 3), lists: Bytes::new() }]);
    zk1.give(Input::SnapshotLoaded { link: zk1.link, members_version: 0 });
    // The next gap is after the snapshot. There is nothing better to ask for.
    zk1.takes(&proposals("1:5"));
    zk1.takes(&commits("1:5"));
    zk1.takes(&[new_leader(), Message::UpToDate]);
    assert!(matches!(zk1.service, Service::Following { leader: Sid(3), .. }));
    zk1.shows("1:5");
}

/// A follower that was refused for a gap once joined and left 200 times a second.
#[test]
fn failed_attempts_to_join_become_rare() {
    let mut zk1 = Follower::start();
    let mut linked = 0;
    for now in 0..5 * INIT_MS {
        zk1.now = Millis(now);
        if zk1.zab.next_deadline().is_some_and(|due| due <= zk1.now) {
            zk1.give(Input::Tick);
        }
        zk1.hears_of_the_leader();
        if zk1.dials.len() > linked {
            linked = zk1.dials.len();
            zk1.joins();
            zk1.give(Input::LinkDown(zk1.link));
        }
    }
    let seconds = 5 * INIT_MS / 1000;
    assert!((seconds..3 * seconds).contains(&(linked as u64)), "{:?}", zk1.dials);
}

/// An Apache leader names no reconfig that is under way, so it goes with its txn.
#[test]
fn a_trunc_takes_a_reconfig_along() {
    let mut zk1 = Follower::joined();
    zk1.takes(&proposals("1:1"));
    let reconfig = Members::voters(&[ZK1, ZK2]).reconfig(Zxid::new(Epoch(1), 2));
    zk1.takes(&[Message::Propose(reconfig)]);
    assert!(zk1.zab.members().proposed().is_some());
    zk1.give(Input::LinkDown(zk1.link));
    zk1.hears_of_the_leader();
    zk1.joins();
    zk1.takes(&[Message::Trunc(Zxid::new(Epoch(1), 1))]);
    assert!(zk1.zab.members().proposed().is_none());
}
