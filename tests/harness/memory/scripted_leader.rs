//! The test as leader: server 3 leads, and server 1 on the stage follows.

use super::cluster::MemoryCluster;
use zkctl_core::server::{Server, ServerParts};
use zkctl_core::zab::{Message, Proposal, Service};
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{Txn, TxnDigest, TxnHeader, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

/// The server that follows.
pub const LEARNER: i64 = 1;
const EPOCH: Epoch = Epoch(1);

pub struct Leader {
    pub link: zkctl_proto::ids::LinkId,
    last: Zxid,
}

impl Leader {
    /// A learner made by `make` follows this leader.
    pub fn of(make: fn(ServerParts) -> Server) -> (MemoryCluster, Leader) {
        let mut stage = MemoryCluster::ensemble_made(&[LEARNER], Some(3), make);
        let leader = Leader::admit(&mut stage, EPOCH, true);
        leader.hear(&mut stage);
        (stage, leader)
    }

    /// The learner, which looks for a leader, joins one that has the same history.
    pub fn admit(stage: &mut MemoryCluster, epoch: Epoch, zkctl: bool) -> Leader {
        let leader = Leader::synchronize(stage, epoch, zkctl);
        leader.say(stage, &[Message::UpToDate]);
        assert!(matches!(stage.server(LEARNER).service(), Service::Following { .. }));
        leader
    }

    /// As `admit`, until the learner waits for UPTODATE.
    pub fn synchronize(stage: &mut MemoryCluster, epoch: Epoch, zkctl: bool) -> Leader {
        let (link, last) = (stage.follows_played(LEARNER), stage.server(LEARNER).zab().durable());
        let leader = Leader { link, last: last.max(epoch.first_zxid()) };
        leader.say(stage, &[Message::LeaderInfo { epoch, zkctl }]);
        let config = b"version=0".to_vec().into();
        let new_leader = Message::NewLeader { zxid: epoch.first_zxid(), config };
        leader.say(stage, &[Message::Diff(last), new_leader]);
        leader
    }

    /// Sends messages that arrive together.
    pub fn say(&self, stage: &mut MemoryCluster, messages: &[Message]) {
        let mut bytes = Vec::new();
        messages.iter().for_each(|message| message.encode(&mut bytes));
        stage.peer_says(LEARNER, self.link, &bytes);
    }

    /// What the learner has sent since the last call.
    pub fn hear(&self, stage: &mut MemoryCluster) -> Vec<Message> {
        let heard = stage.outside.get_mut(&(LEARNER, self.link)).unwrap();
        let bytes = std::mem::take(&mut heard.bytes);
        let (mut rest, mut messages) = (&bytes[..], Vec::new());
        while !rest.is_empty() {
            let (message, used) = Message::decode(rest, 1 << 20).unwrap();
            messages.push(message);
            rest = &rest[used..];
        }
        messages
    }

    /// The session and xid of every request that the learner has forwarded since the last call of `hear`.
    pub fn forwarded(&self, stage: &mut MemoryCluster) -> Vec<(SessionId, i32)> {
        let request = |message| match message {
            Message::Request { session, cxid, .. } => Some((session, cxid)),
            _ => None,
        };
        self.hear(stage).into_iter().filter_map(request).collect()
    }

    /// Proposes a txn, and commits it once the learner has it on disk.
    pub fn decide(
        &mut self,
        stage: &mut MemoryCluster,
        request: (SessionId, i32),
        op: OpCode,
        txn: Txn<'_>,
        digest: Option<u64>,
    ) {
        self.propose(stage, request, op, txn, digest);
        self.say(stage, &[Message::Commit(self.last)]);
    }

    pub fn propose(
        &mut self,
        stage: &mut MemoryCluster,
        (session, cxid): (SessionId, i32),
        op: OpCode,
        txn: Txn<'_>,
        digest: Option<u64>,
    ) {
        self.last = self.last.successor().unwrap();
        let header = TxnHeader { session, cxid, zxid: self.last, time: 1, op };
        let mut bytes = Vec::new();
        TxnRecord { header, txn, digest: digest.map(TxnDigest::new) }.encode(&mut bytes);
        self.say(stage, &[Message::Propose(Proposal { zxid: self.last, bytes: bytes.into() })]);
    }

    /// Time passes, and the leader pings.
    pub fn live(&self, stage: &mut MemoryCluster, ms: u64) {
        for _ in 0..ms.div_ceil(500) {
            stage.pass(500);
            self.say(stage, &[Message::Ping { zxid: self.last.wire(), touched: None }]);
        }
    }
}
