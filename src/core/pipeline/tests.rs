//! Random requests on a small tree: every prepared txn applies as predicted, and snapshots and replayed logs lead to
//! the same tree.

use super::*;
use crate::auth::{AuthRules, identities_of};
use crate::session::{SessionTable, SessionTracker};
use crate::tree::{CursorId, DigestCheck, ExpiryRule, ExtendedTypes, Loader, Tree, TreeOptions};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use zkctl_proto::format::snapshot::{NodeRecord, read_acl, read_session};
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::jute::Reader;
use zkctl_proto::time::{Millis, Now, WallMillis};
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::put_multi_end;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, PathIntRequest, SetAclRequest, SetDataRequest};
use zkctl_proto::wire::txn::{Txn, TxnRecord};
use zkctl_proto::zxid::Zxid;

const ME: Sid = Sid(1);
const OPTIONS: TreeOptions = TreeOptions { seed: 3, extended_types: ExtendedTypes::On };

#[derive(Clone, Debug)]
enum Write {
    Create(String, i32, bool),
    Delete(String, i32),
    SetData(String, u8, i32),
    SetAcl(String, bool),
    Check(String, i32),
}

#[derive(Clone, Debug)]
enum Act {
    One(u8, Write),
    Multi(u8, Vec<Write>),
    OpenSession(u8),
    CloseSession(u8),
    /// Apply this many proposals.
    Apply(u8),
    /// Remove the unused containers, and the TTL znodes that have expired this many milliseconds from now.
    Expire(u8),
    OpenCursor,
    ReadCursors(usize),
    KeepImage,
    SetConfig,
}

fn path() -> impl Strategy<Value = String> {
    prop_oneof![
        9 => "(/[abc]){1,3}",
        1 => prop_oneof![Just("/".to_owned()), Just("/zookeeper".into()), Just("/a/".into()),
            Just("//".into()), Just("/zookeeper/config".into())],
        1 => prop_oneof![Just("/zookeeper/quota/a".to_owned()), Just("/zookeeper/quota/a/b".into()),
            Just("/zookeeper/quota/a/zookeeper_stats".into()), Just("/zookeeper/quota/a/b/zookeeper_stats".into())],
    ]
}

fn version() -> impl Strategy<Value = i32> {
    prop_oneof![4 => Just(-1), 1 => 0..3]
}

fn write() -> impl Strategy<Value = Write> {
    prop_oneof![
        6 => (path(), 0..7, any::<bool>()).prop_map(|(p, f, a)| Write::Create(p, f, a)),
        3 => (path(), version()).prop_map(|(p, v)| Write::Delete(p, v)),
        3 => (path(), 0..40u8, version()).prop_map(|(p, n, v)| Write::SetData(p, n, v)),
        1 => (path(), any::<bool>()).prop_map(|(p, a)| Write::SetAcl(p, a)),
        1 => (path(), version()).prop_map(|(p, v)| Write::Check(p, v)),
    ]
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        12 => (1..4u8, write()).prop_map(|(s, w)| Act::One(s, w)),
        3 => (1..4u8, prop::collection::vec(write(), 0..5)).prop_map(|(s, w)| Act::Multi(s, w)),
        1 => (1..4u8).prop_map(Act::OpenSession),
        1 => (1..4u8).prop_map(Act::CloseSession),
        5 => (1..6u8).prop_map(Act::Apply),
        2 => (0..60u8).prop_map(Act::Expire),
        1 => Just(Act::OpenCursor),
        2 => (1..400usize).prop_map(Act::ReadCursors),
        1 => Just(Act::KeepImage),
        1 => Just(Act::SetConfig),
    ]
}

fn acl(read_only: bool) -> AclList<'static> {
    if read_only {
        AclList::from_checked(b"\0\0\0\x01\0\0\0\x0f\0\0\0\x05world\0\0\0\x06anyone")
    } else {
        AclList::OPEN
    }
}

struct World {
    tree: Tree,
    table: SessionTable,
    tracker: SessionTracker,
    prepare: Prepare,
    zxid: Zxid,
    proposed: VecDeque<Vec<u8>>,
    log: Vec<Vec<u8>>,
    cursors: Vec<(CursorId, Vec<u8>, Vec<u8>)>,
    images: Vec<(Zxid, u64, Vec<u8>)>,
}

impl World {
    fn new() -> World {
        World::with(OPTIONS)
    }

    fn with(options: TreeOptions) -> World {
        let tree = Tree::new(options);
        let table = SessionTable::new();
        World {
            prepare: Prepare::new(AuthRules::default(), 1, &tree),
            tracker: SessionTracker::new(1000, 1, &table, Millis(0)),
            tree,
            table,
            zxid: Zxid(0x1_0000_0000),
            proposed: VecDeque::new(),
            log: Vec::new(),
            cursors: Vec::new(),
            images: Vec::new(),
        }
    }

    fn propose(&mut self, session: u8, op: OpCode, body: &[u8]) {
        self.zxid = self.zxid.successor().unwrap();
        let ids = identities_of("10.0.0.1".parse().unwrap());
        let request = WriteRequest {
            session: SessionId(session.into()),
            cxid: 1,
            op,
            body,
            identities: &ids,
            owner: ME,
        };
        let wall = WallMillis(1000 + self.zxid.counter() as i64);
        let now = Now::at(Millis(0), wall);
        let txn = self.prepare.prepare(&self.tree, &mut self.tracker, &request, self.zxid, now);
        self.proposed.push_back(txn);
    }

    fn apply_one(&mut self) {
        let Some(txn) = self.proposed.pop_front() else { return };
        let record = TxnRecord::decode(&txn).unwrap();
        self.table.apply(&record.header, &record.txn);
        let outcome = self.tree.apply(&record.header, &record.txn, record.digest, &mut |_| {});
        assert_ne!(outcome.digest, DigestCheck::Mismatch, "predicted wrongly: {record:?}");
        match record.txn {
            Txn::Error { err } => assert_eq!(outcome.err, err),
            Txn::Multi(multi) => assert_eq!(outcome.err.is_ok(), !multi.failed(), "{record:?}"),
            _ => assert_eq!(outcome.err, ErrorCode::OK, "proposed what cannot be applied: {record:?}"),
        }
        if record.header.op == OpCode::CloseSession {
            self.tracker.remove(record.header.session, Millis(0));
            assert_eq!(self.tree.ephemerals(record.header.session).count(), 0);
        }
        self.prepare.committed(record.header.zxid);
        self.log.push(txn);
    }

    /// Proposes the removal of all unused containers and expired TTL znodes, with the wall clock `later` ms ahead.
    fn expire(&mut self, later: u8) {
        let wall = WallMillis(1000 + self.zxid.counter() as i64 + i64::from(later));
        let (rule, now) = (ExpiryRule { wall, never_used_ms: 50 }, Now::at(Millis(0), wall));
        let mut from = Some(0);
        while let Some(at) = from {
            let search = self.tree.search_expired(at, 2, &rule);
            from = search.next;
            let Some(path) = search.found else { continue };
            let zxid = self.zxid.successor().unwrap();
            let (tree, tracker) = (&self.tree, &mut self.tracker);
            if let Some(txn) = self.prepare.prepare_removal(tree, tracker, &path, zxid, now, &rule) {
                self.zxid = zxid;
                self.proposed.push_back(txn);
            }
        }
    }

    fn image(&mut self) -> Vec<u8> {
        let cursor = self.tree.open_cursor(self.table.iter());
        let mut out = Vec::new();
        while !self.tree.read_cursor(cursor, 1 << 20, &mut out) {}
        self.tree.close_cursor(cursor);
        out
    }

    fn act(&mut self, act: &Act) {
        match act {
            Act::One(session, write) => {
                let (op, body) = encode(write);
                self.propose(*session, op, &body);
            }
            Act::Multi(session, writes) => {
                let mut body = Vec::new();
                for write in writes {
                    encode_part(write, &mut body);
                }
                put_multi_end(&mut body);
                self.propose(*session, OpCode::Multi, &body);
            }
            Act::OpenSession(session) => {
                self.propose(*session, OpCode::CreateSession, &4000i32.to_be_bytes());
            }
            Act::CloseSession(session) => self.propose(*session, OpCode::CloseSession, &[]),
            Act::Apply(count) => (0..*count).for_each(|_| self.apply_one()),
            Act::Expire(later) => self.expire(*later),
            Act::OpenCursor => {
                let whole = self.image();
                let cursor = self.tree.open_cursor(self.table.iter());
                self.cursors.push((cursor, whole, Vec::new()));
            }
            Act::ReadCursors(budget) => {
                for (cursor, _, out) in &mut self.cursors {
                    self.tree.read_cursor(*cursor, *budget, out);
                }
            }
            Act::KeepImage => {
                let image = self.image();
                self.images.push((self.tree.last_zxid(), self.tree.digest(), image));
            }
            Act::SetConfig => self.tree.set_config(b"server.1=x", 7, self.zxid.0 as i64),
        }
    }

    /// Applies all proposals, then checks cursors, images and replays.
    fn finish(mut self) {
        while !self.proposed.is_empty() {
            self.apply_one();
        }
        assert_eq!(self.prepare.pending(), 0);
        self.tree.audit();
        for (cursor, whole, mut out) in std::mem::take(&mut self.cursors) {
            while !self.tree.read_cursor(cursor, 64, &mut out) {}
            assert_eq!(out, whole, "an image read in slices");
            self.tree.close_cursor(cursor);
        }
        let last = self.image();
        for (zxid, digest, image) in &self.images {
            self.replay(image, *zxid, *digest, *zxid, &last);
            // Like a fuzzy snapshot: the image already holds some of the txns that are replayed.
            self.replay(image, *zxid, *digest, Zxid(zxid.0 - zxid.counter() as u64 / 2), &last);
            self.replay(image, *zxid, *digest, Zxid::ZERO, &last);
        }
    }

    fn replay(&self, image: &[u8], zxid: Zxid, digest: u64, from: Zxid, last: &[u8]) {
        let mut loader = Loader::new(OPTIONS, 0);
        let mut at = 0;
        for end in (0..image.len() + 97).step_by(97) {
            at += loader.push(&image[at..end.min(image.len())]).unwrap().consumed;
        }
        assert_eq!(at, image.len());
        let (mut tree, sessions) = loader.finish(zxid).unwrap();
        let mut table = SessionTable::from_loaded(sessions);
        tree.audit();
        assert_eq!(tree.digest(), digest, "a loaded image");
        for txn in &self.log {
            let record = TxnRecord::decode(txn).unwrap();
            if record.header.zxid > from {
                tree.apply(&record.header, &record.txn, record.digest, &mut |_| {});
                table.apply(&record.header, &record.txn);
            }
        }
        tree.audit();
        assert_eq!(tree.digest(), self.tree.digest(), "replayed from {from} over {zxid}");
        let mut out = Vec::new();
        let cursor = tree.open_cursor(table.iter());
        while !tree.read_cursor(cursor, 1 << 20, &mut out) {}
        assert_eq!(contents(&out), contents(last));
    }
}

/// The sessions and znodes of an image, without their order and ACL ids, and without `/zookeeper/config`.
fn contents(image: &[u8]) -> BTreeSet<String> {
    let mut reader = Reader::new(image);
    let mut out = BTreeSet::new();
    for _ in 0..reader.i32().unwrap() {
        out.insert(format!("{:?}", read_session(&mut reader).unwrap()));
    }
    let mut acls = BTreeMap::from([(-1, AclList::NULL)]);
    for _ in 0..reader.i32().unwrap() {
        let (id, list) = read_acl(&mut reader).unwrap();
        acls.insert(id, list);
    }
    while let Some(node) = NodeRecord::read(&mut reader).unwrap() {
        if node.path != crate::tree::path::CONFIG {
            out.insert(format!("{:?} {:?} {:?} {:?}", node.path, node.data, acls[&node.acl_id], node.stat));
        }
    }
    out
}

fn encode(write: &Write) -> (OpCode, Vec<u8>) {
    let mut out = Vec::new();
    let data = [7; 64];
    let op = match write {
        Write::Create(path, flags, read_only) => {
            let data = (*flags != 2).then_some(&data[..*flags as usize]);
            let ttl_ms = (*flags > 4).then_some(20);
            CreateRequest { path, data, acl: acl(*read_only), flags: *flags, ttl_ms }.encode(&mut out);
            match flags {
                5 | 6 => OpCode::CreateTtl,
                4 if !read_only => OpCode::CreateContainer,
                _ if *read_only => OpCode::Create,
                _ => OpCode::Create2,
            }
        }
        Write::Delete(path, value) => {
            PathIntRequest { path, value: *value }.encode(&mut out);
            OpCode::Delete
        }
        Write::SetData(path, len, version) => {
            let data = (*len > 0).then_some(&data[..*len as usize]);
            SetDataRequest { path, data, version: *version }.encode(&mut out);
            OpCode::SetData
        }
        Write::SetAcl(path, read_only) => {
            SetAclRequest { path, acl: acl(*read_only), version: -1 }.encode(&mut out);
            OpCode::SetAcl
        }
        Write::Check(path, value) => {
            PathIntRequest { path, value: *value }.encode(&mut out);
            OpCode::Check
        }
    };
    (op, out)
}

fn encode_part(write: &Write, out: &mut Vec<u8>) {
    let (op, body) = encode(write);
    let part = match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            MultiOp::Create(op, CreateRequest::decode(op, &body).unwrap())
        }
        OpCode::Delete => MultiOp::Delete(PathIntRequest::decode(&body).unwrap()),
        OpCode::SetData => MultiOp::SetData(SetDataRequest::decode(&body).unwrap()),
        OpCode::Check => MultiOp::Check(PathIntRequest::decode(&body).unwrap()),
        // setACL may not stand in a multi.
        _ => return,
    };
    part.encode(out);
}

/// The owner that is stored for a znode made by this create, or the error.
fn created(types: ExtendedTypes, op: OpCode, flags: i32, ttl_ms: Option<i64>) -> Result<i64, ErrorCode> {
    let mut world = World::with(TreeOptions { extended_types: types, ..OPTIONS });
    world.act(&Act::OpenSession(1));
    let mut body = Vec::new();
    CreateRequest { path: "/a", data: None, acl: AclList::OPEN, flags, ttl_ms }.encode(&mut body);
    world.propose(1, op, &body);
    world.apply_one();
    let txn = world.proposed[0].clone();
    world.apply_one();
    if let Txn::Error { err } = TxnRecord::decode(&txn).unwrap().txn {
        return Err(err);
    }
    let path = if matches!(flags, 2 | 3 | 6) { "/a0000000000" } else { "/a" };
    Ok(world.tree.find(path).unwrap().stored().owner)
}

#[test]
fn the_operation_decides_what_a_create_makes() {
    use ExtendedTypes::{Off, On};
    use OpCode::{Create, Create2, CreateContainer, CreateTtl};
    let (unimplemented, bad) = (Err(ErrorCode::UNIMPLEMENTED), Err(ErrorCode::BADARGUMENTS));
    for (types, op, flags, ttl_ms, made) in [
        (Off, CreateContainer, 4, None, Ok(i64::MIN)),
        (Off, CreateContainer, 2, None, Ok(i64::MIN)),
        (Off, Create, 4, None, Ok(0)),
        (Off, CreateTtl, 5, Some(100), unimplemented),
        (Off, Create2, 6, None, unimplemented),
        (On, CreateTtl, 5, Some(100), Ok(0xff00_0000_0000_0064_u64 as i64)),
        (On, CreateTtl, 6, Some(1), Ok(0xff00_0000_0000_0001_u64 as i64)),
        (On, CreateTtl, 5, Some(0xff_ffff_ffff), Ok(0xff00_00ff_ffff_ffff_u64 as i64)),
        (On, CreateTtl, 5, Some(0x100_0000_0000), bad),
        (On, CreateTtl, 5, Some(0), bad),
        (On, CreateTtl, 5, Some(-1), bad),
        (On, CreateTtl, 0, Some(100), bad),
        (On, Create, 5, None, bad),
        (On, Create, 7, None, bad),
    ] {
        assert_eq!(created(types, op, flags, ttl_ms), made, "{types:?} {op:?} {flags} {ttl_ms:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn what_is_proposed_applies_as_predicted_and_images_and_replays_agree(
        acts in prop::collection::vec(act(), 1..120)
    ) {
        let mut world = World::new();
        for session in 1..4 {
            world.act(&Act::OpenSession(session));
        }
        for act in &acts {
            world.act(act);
        }
        world.finish();
    }

    #[test]
    fn no_body_makes_prepare_panic_or_propose_what_cannot_be_read(
        op in prop::sample::select(vec![OpCode::Create, OpCode::Create2, OpCode::Delete, OpCode::SetData,
            OpCode::SetAcl, OpCode::Multi, OpCode::CreateSession, OpCode::CloseSession, OpCode::Check,
            OpCode::CreateTtl, OpCode::CreateContainer, OpCode::DeleteContainer, OpCode::Reconfig]),
        body in prop::collection::vec(prop_oneof![Just(0u8), Just(1), Just(14), Just(b'/'), any::<u8>()], 0..80)
    ) {
        let mut world = World::new();
        world.act(&Act::OpenSession(1));
        world.propose(1, op, &body);
        world.finish();
    }
}
