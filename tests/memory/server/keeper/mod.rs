//! ClickHouse Keeper's extensions (`zkctl.keeperExtensions`). `tests/system/applications/clickhouse` compares their answers with Keeper's.

mod ensembles;
mod large_answers;
mod requests;

use crate::client::{connect, take};
use harness::history::acl::Acl;
use harness::history::keeper::KeeperOp;
use harness::history::{Op, Outcome, codec};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Server, ServerParts};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::reply::ReplyHeader;

fn with_setting<const IS_ON: bool>(mut parts: ServerParts) -> Server {
    (parts.settings.frame_max, parts.settings.txn_max) = (0xf_ffff, 2 << 20);
    (parts.settings.keeper_extensions, parts.settings.namespaces_max) = (IS_ON, 4);
    Server::new(parts)
}

#[derive(Clone, Copy)]
struct Session {
    sid: i64,
    conn: u64,
}

impl Session {
    fn open(stage: &mut MemoryCluster, sid: i64) -> Session {
        let conn = stage.clients.len() as u64 + 1;
        connect(stage, sid, conn);
        Session { sid, conn }
    }

    fn with_flags(stage: &mut MemoryCluster, sid: i64) -> Session {
        let session = Session::open(stage, sid);
        assert!(session.reads_flags(stage), "{:#?}", stage.log);
        session
    }

    fn reads_flags(self, stage: &mut MemoryCluster) -> bool {
        self.ask(stage, Op::Keeper(KeeperOp::ReadFlags)).error() == 0
    }

    fn send(self, stage: &mut MemoryCluster, ops: &[Op]) {
        let requests = Vec::from_iter((2..).zip(ops).map(|(xid, op)| codec::request(op, xid)));
        stage.client_says(self.sid, self.conn, &requests.concat());
        stage.pass(0);
    }

    /// The answers to the last `send`.
    fn outcomes(self, stage: &mut MemoryCluster, ops: &[Op]) -> Vec<Outcome> {
        outcomes_in(&take(stage, self.sid, self.conn), ops)
    }

    #[track_caller]
    fn ask(self, stage: &mut MemoryCluster, op: Op) -> Outcome {
        let ops = [op];
        self.send(stage, &ops);
        self.outcomes(stage, &ops).pop().unwrap_or_else(|| panic!("no answer: {:#?}", stage.log))
    }

    fn is_closed(self, stage: &MemoryCluster) -> bool {
        stage.clients[&(self.sid, self.conn)].closed
    }
}

fn outcomes_in(mut bytes: &[u8], ops: &[Op]) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    while let Ok((payload, len)) = frame::next(bytes, bytes.len()) {
        let mut reader = Reader::new(payload);
        let header = ReplyHeader::read(&mut reader).unwrap();
        if header.xid >= 0 {
            assert_eq!(header.xid as usize, 2 + outcomes.len(), "answers come in the order of the requests");
            outcomes.push(codec::outcome(&ops[outcomes.len()], header.err.0, &mut reader).unwrap());
        }
        bytes = &bytes[len..];
    }
    outcomes
}

fn create(path: &str, data: &[u8]) -> Op {
    Op::Create {
        path: path.into(),
        data: data.into(),
        flags: 0,
        ttl_ms: None,
        acl: Acl::anyone(31),
        with_stat: false,
    }
}

fn create_if_absent(path: &str) -> Op {
    Op::Keeper(KeeperOp::CreateIfNotExists {
        path: path.into(),
        data: b"new".into(),
        flags: 0,
        acl: Acl::anyone(31),
    })
}

fn created(path: &str) -> Outcome {
    Outcome::Created { path: path.into(), stat: None }
}

fn get(path: &str) -> Op {
    Op::GetData { path: path.into(), watch: false }
}

fn detailed_list(path: &str) -> Op {
    Op::Keeper(KeeperOp::List {
        path: path.into(),
        watch: false,
        only_ephemeral: None,
        details: Some((true, true)),
    })
}

fn has_logged(stage: &MemoryCluster, text: &str) -> bool {
    stage.log.iter().any(|line| line.contains(text))
}
