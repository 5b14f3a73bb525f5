//! Who gets which answer from one server.

use super::*;
use crate::client::request;
use harness::history::keeper::ANY_STAT;
use harness::history::model::{NO_AUTH, NO_NODE, QUOTA_EXCEEDED, UNIMPLEMENTED};
use zkctl_proto::wire::connect::ConnectRequest;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;

const BAD_ARGUMENTS: Outcome = Outcome::Failed(ErrorCode::BADARGUMENTS.0);

#[test]
fn without_the_setting_the_new_requests_are_refused_as_by_apache() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<false>);
    for op in [detailed_list("/"), create_if_absent("/a")] {
        let session = Session::open(&mut stage, 1);
        assert!(!session.reads_flags(&mut stage));
        let multi = session.ask(&mut stage, Op::Multi(vec![create_if_absent("/a")]));
        assert_eq!(multi, Outcome::Failed(ErrorCode::MARSHALLINGERROR.0));
        assert_eq!(session.ask(&mut stage, op), Outcome::Failed(UNIMPLEMENTED));
        assert!(session.is_closed(&stage));
    }
}

#[test]
fn only_a_connection_that_has_read_the_flags_gets_keepers_form_of_multi_read() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<true>);
    let (keeper, other) = (Session::with_flags(&mut stage, 1), Session::open(&mut stage, 1));
    let missing = Outcome::Many(vec![Outcome::Failed(NO_NODE)]);
    assert_eq!(keeper.ask(&mut stage, Op::Keeper(KeeperOp::MultiRead(vec![get("/a")]))), missing);
    assert_eq!(other.ask(&mut stage, Op::MultiRead(vec![get("/a")])), missing);
    let exists = Op::MultiRead(vec![Op::Exists { path: "/".into(), watch: false }]);
    assert_eq!(other.ask(&mut stage, exists), Outcome::Failed(ErrorCode::MARSHALLINGERROR.0));
    // ClickHouse sends this one without asking.
    assert_eq!(other.ask(&mut stage, create_if_absent("/a")), created("/a"));
}

#[test]
fn the_flags_are_in_no_tree_and_a_real_znode_withdraws_them() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<true>);
    let (keeper, other) = (Session::with_flags(&mut stage, 1), Session::open(&mut stage, 1));
    let root = keeper.ask(&mut stage, Op::GetChildren { path: "/".into(), watch: false, with_stat: false });
    assert_eq!(root, Outcome::Children { names: ["zookeeper".into()].into(), stat: None });
    let ops = [
        create("/a", b""),
        create("/keeper", b""),
        Op::Multi(vec![create_if_absent("/keeper")]),
        create("/keepers", b""),
    ];
    keeper.send(&mut stage, &ops);
    assert_eq!(
        keeper.outcomes(&mut stage, &ops),
        [created("/a"), BAD_ARGUMENTS, BAD_ARGUMENTS, created("/keepers")]
    );

    assert_eq!(other.ask(&mut stage, create("/keeper", b"")), created("/keeper"));
    assert!(!other.reads_flags(&mut stage));
    assert!(has_logged(
        &stage,
        "not offered, despite zkctl.keeperExtensions: the tree has a real znode /keeper"
    ));
    assert_eq!(keeper.ask(&mut stage, create_if_absent("/a")), created("/a"), "it has read the flags before");
    other.ask(&mut stage, Op::Delete { path: "/keeper".into(), version: -1 });
    assert!(other.reads_flags(&mut stage));
}

#[test]
fn a_write_that_changes_nothing_is_a_txn_and_needs_no_quota() {
    let mut stage = MemoryCluster::standalone_made(|mut parts| {
        parts.settings.enforce_quota = true;
        with_setting::<true>(parts)
    });
    let session = Session::with_flags(&mut stage, 1);
    let setup = [
        create("/a", b"old"),
        create("/zookeeper/quota/a", b""),
        create(
            "/zookeeper/quota/a/zookeeper_limits",
            b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=1",
        ),
        create("/zookeeper/quota/a/zookeeper_stats", b""),
    ];
    setup.into_iter().for_each(|op| assert_eq!(session.ask(&mut stage, op).error(), 0));
    let state =
        |stage: &MemoryCluster| (stage.server(1).tree().last_zxid().0, stage.server(1).tree().digest());
    let (zxid, digest) = state(&stage);
    let check = Op::Keeper(KeeperOp::CheckStat { path: "/a".into(), version: 0, stat: ANY_STAT });
    assert_eq!(session.ask(&mut stage, create_if_absent("/a")), created("/a"));
    assert_eq!(session.ask(&mut stage, Op::Multi(vec![check])), Outcome::Many(vec![Outcome::Done]));
    assert_eq!(session.ask(&mut stage, create_if_absent("/a/b")), Outcome::Failed(QUOTA_EXCEEDED));
    assert_eq!(state(&stage), (zxid + 3, digest));
}

#[test]
fn below_a_read_only_root_create_if_not_exists_succeeds_only_for_what_the_client_may_read() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<true>);
    let session = Session::with_flags(&mut stage, 1);
    let allow = |path: &str, perms| Op::SetAcl { path: path.into(), acl: Acl::anyone(perms), version: -1 };
    for op in [create("/own", b"old"), create("/closed", b""), allow("/closed", 30), allow("/", 1)] {
        assert_eq!(session.ask(&mut stage, op).error(), 0);
    }
    assert_eq!(session.ask(&mut stage, create_if_absent("/own")), created("/own"));
    let ancestors = Op::Multi(vec![create_if_absent("/own"), create_if_absent("/own/tables")]);
    assert_eq!(
        session.ask(&mut stage, ancestors),
        Outcome::Many(vec![created("/own"), created("/own/tables")])
    );
    assert!(matches!(session.ask(&mut stage, get("/own")), Outcome::Data { data, .. } if data == b"old"));
    for path in ["/closed", "/absent"] {
        assert_eq!(session.ask(&mut stage, create_if_absent(path)), Outcome::Failed(NO_AUTH), "{path}");
    }
}

#[test]
fn a_write_above_jute_maxbuffer_costs_no_session_after_the_flags() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<true>);
    let (keeper, other) = (Session::with_flags(&mut stage, 1), Session::open(&mut stage, 1));
    let long = Op::Multi(vec![create("/a", &vec![7; 600_000]), create("/b", &vec![7; 600_000])]);
    let ops = [long, create("/c", b"")];
    keeper.send(&mut stage, &ops);
    assert_eq!(keeper.outcomes(&mut stage, &ops), [BAD_ARGUMENTS, created("/c")]);
    assert!(has_logged(&stage, "refused a multi of /a") && has_logged(&stage, "longer than jute.maxbuffer"));
    other.send(&mut stage, &ops);
    assert!(other.is_closed(&stage));
}

#[test]
fn the_watch_of_a_detailed_list_fires_once_for_the_data_of_a_listed_child() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<true>);
    let writer = Session::open(&mut stage, 1);
    writer.ask(&mut stage, Op::Multi(vec![create("/a", b""), create("/a/child", b"")]));
    let lists = [
        (None, (false, true)),
        (Some(false), (true, false)),
        (Some(true), (true, true)),
        (None, (false, false)),
    ];
    let watchers = lists.map(|(only_ephemeral, details)| {
        let session = Session::with_flags(&mut stage, 1);
        let list = KeeperOp::List { path: "/a".into(), watch: true, only_ephemeral, details: Some(details) };
        session.ask(&mut stage, Op::Keeper(list));
        session
    });
    let set = Op::SetData { path: "/a/child".into(), data: b"new".into(), version: -1 };
    let delete = Op::Delete { path: "/a/child".into(), version: -1 };
    for (write, expected) in
        [(&set, [true, true, false, false]), (&set, [false; 4]), (&delete, [false, false, true, true])]
    {
        writer.ask(&mut stage, write.clone());
        assert_eq!(watchers.map(|session| take(&mut stage, 1, session.conn).ends_with(b"/a")), expected);
    }
}

#[test]
fn cut_requests_get_an_error() {
    let mut stage = MemoryCluster::standalone_made(with_setting::<true>);
    let session = Session::with_flags(&mut stage, 1);
    let check = Op::Keeper(KeeperOp::CheckStat { path: "/".into(), version: -1, stat: ANY_STAT });
    let multi_read = Op::Keeper(KeeperOp::MultiRead(vec![detailed_list("/")]));
    for op in [create_if_absent("/a"), detailed_list("/"), Op::Multi(vec![check.clone()]), check, multi_read]
    {
        let whole = codec::request(&op, 2);
        for len in 12..whole.len() {
            let cut = [&(len as i32 - 4).to_be_bytes(), &whole[4..len]].concat();
            stage.client_says(1, session.conn, &cut);
            let outcomes = session.outcomes(&mut stage, std::slice::from_ref(&op));
            assert_eq!(outcomes, [Outcome::Failed(ErrorCode::MARSHALLINGERROR.0)], "{op:?}, {len} bytes");
        }
    }
    stage.client_says(1, session.conn, &request(2, OpCode::Ping, b""));
    assert!(!session.is_closed(&stage) && stage.server(1).tree().find("/a").is_none());
}

#[test]
fn a_handshake_that_cannot_be_read_is_logged_with_the_clients_setting() {
    for (version, setting) in [(11, "use_xid_64"), (12, "pass_opentelemetry_tracing_context")] {
        let mut stage = MemoryCluster::standalone_made(with_setting::<false>);
        let mut hello = 45_i32.to_be_bytes().to_vec();
        let request = ConnectRequest {
            protocol_version: version,
            last_zxid_seen: 0,
            timeout_ms: 30_000,
            session: 0,
            password: &[0; 16],
            read_only: Some(true),
        };
        request.encode(&mut hello);
        hello.splice(8..8, vec![0; version as usize - 10]);
        stage.open_client(1, 1);
        stage.client_says(1, 1, &hello);
        assert!(stage.clients[&(1, 1)].closed);
        assert!(has_logged(&stage, setting) && !has_logged(&stage, "Incorrect password"), "{:#?}", stage.log);
    }
}
