//! The same operations, drawn from a seed, asked of Apache ZooKeeper and of zkctl: replies, stats, errors and the order
//! of events must be the same, byte for byte, but for times and session ids.
//!
//! Several sessions take turns, each with a few requests under way at once. `DIFFERENTIAL_OPS` and `DIFFERENTIAL_SEED`
//! ask for more or others. A difference is mended, or it is a row of docs/reference/compatibility.md and stands in `known`.

mod audit;
mod config_files;
mod pair;
mod quotas;
mod sasl;

use crate::apache::differential::pair::{Pair, Request};
use harness::generate;
use harness::wait::setting;
use zkctl::jute::Reader;
use zkctl::wire::acl::AclList;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::{REPLY_HEADER_LEN, ReplyHeader, put_multi_end};
use zkctl::wire::request::{
    AuthPacket, CreateRequest, MultiOp, PathIntRequest, SetAclRequest, WatchedRequest,
};
use zkctl_proto::prng::Prng;

/// Sessions that take turns.
const SESSIONS: usize = 4;
/// Requests that one session has under way at once.
const BATCH_MAX: u64 = 8;
/// The session of the superuser, who takes no turns.
const SUPERUSER: usize = SESSIONS;
/// Of `super:secret`.
const SUPER_DIGEST: &str = "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n";

/// Operations whose answer, or end of the connection, is known to differ; each is a row of docs/reference/compatibility.md.
fn known(op: OpCode) -> bool {
    // What clients may not ask for, SASL and reconfig, a check outside a multi, and changes of znodes that a client may
    // not READ, of which setWatches tells.
    matches!(
        op,
        OpCode::CreateSession
            | OpCode::Notification
            | OpCode::Error
            | OpCode::Sasl
            | OpCode::DeleteContainer
            | OpCode::Reconfig
            | OpCode::SetWatches
            | OpCode::SetWatches2
            | OpCode::Check
    )
}

/// A multi as clients make it: Apache answers a null ACL within one with MARSHALLINGERROR.
fn multi(prng: &mut Prng, body: &mut Vec<u8>) {
    for _ in 0..prng.below(5) {
        let op = loop {
            match generate::multi_op(prng, false) {
                MultiOp::Create(_, create) if create.acl == AclList::NULL => {}
                op => break op,
            }
        };
        op.encode(body);
    }
    put_multi_end(body);
}

fn request(prng: &mut Prng) -> Request {
    loop {
        let op = generate::op(prng);
        if known(op) || (op == OpCode::CloseSession && !prng.chance(1, 20)) {
            continue;
        }
        let mut body = Vec::new();
        match op {
            OpCode::Multi => multi(prng, &mut body),
            _ => generate::body(prng, op, &mut body),
        }
        return Request { op, body };
    }
}

#[test]
fn apache_and_zkctl_answer_alike() {
    compare("all", setting("DIFFERENTIAL_OPS", 20_000), |prng, _| request(prng));
}

/// Overwrites a part of one string or value with bytes that are not UTF-8. They are found as a length before printable text.
fn with_malformed_text(prng: &mut Prng, mut request: Request) -> Request {
    let body = &mut request.body;
    let text_at = |at: usize| {
        let text = Reader::new(&body[at..]).buffer().ok()??;
        (!text.is_empty() && text.iter().all(u8::is_ascii_graphic)).then_some(at + 4..at + 4 + text.len())
    };
    let texts: Vec<_> = (0..body.len()).filter_map(text_at).collect();
    if !texts.is_empty() && prng.chance(1, 2) {
        let text = &mut body[texts[prng.below(texts.len() as u64) as usize].clone()];
        let kinds: [&[u8]; 5] = [b"\xff", b"\xe9", b"\xc0\xaf", b"\xed\xa0\x80", b"\xf0\x9f\x98"];
        let from = prng.below(text.len() as u64) as usize;
        text[from..]
            .iter_mut()
            .zip(generate::of(prng, &kinds))
            .for_each(|(byte, malformed)| *byte = *malformed);
    }
    request
}

#[test]
#[ignore = "starts JVMs: make gate-slow"]
fn apache_and_zkctl_read_malformed_text_alike() {
    compare("malformed", setting("DIFFERENTIAL_OPS", 20_000) / 4, |prng, _| {
        let request = request(prng);
        with_malformed_text(prng, request)
    });
}

/// A request of a client that has been away and sets its watches again, among others that change znodes. Every client may read
/// every znode: of hidden changes only Apache tells.
fn request_of_a_returning_client(prng: &mut Prng, zxid: i64) -> Request {
    let op = generate::of(
        prng,
        &[OpCode::SetWatches, OpCode::SetWatches2, OpCode::Create, OpCode::SetData, OpCode::Delete],
    );
    loop {
        let mut body = Vec::new();
        generate::body(prng, op, &mut body);
        match op {
            OpCode::SetWatches | OpCode::SetWatches2 => {
                let seen = zxid - prng.below(30) as i64;
                body[..8].copy_from_slice(&seen.to_be_bytes());
            }
            OpCode::Create if CreateRequest::decode(op, &body).unwrap().acl != AclList::OPEN => continue,
            _ => {}
        }
        return Request { op, body };
    }
}

#[test]
fn apache_and_zkctl_tell_returning_clients_alike() {
    compare("returning", setting("DIFFERENTIAL_OPS", 20_000) / 5, |prng, zxid| {
        let request = request_of_a_returning_client(prng, zxid);
        if prng.chance(1, 4) { with_malformed_text(prng, request) } else { request }
    });
}

/// `enforce.auth.enabled`: a client is refused and disconnected, and served after `addauth`.
#[test]
fn apache_and_zkctl_demand_authentication_alike() {
    let mut pair = Pair::start("enforced", "enforce.auth.enabled=true\nenforce.auth.schemes=digest\n", 1);
    let read = Request::new(OpCode::GetData, |body| WatchedRequest { path: "/", watch: false }.encode(body));
    let login = Request::new(OpCode::Auth, |body| AuthPacket { scheme: "digest", auth: b"u:p" }.encode(body));
    // The second read finds the connection closed. Another session takes its place.
    let refused = ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH;
    for (request, err) in
        [(&read, refused), (&read, refused), (&login, ErrorCode::OK), (&read, ErrorCode::OK)]
    {
        pair.ask(0, std::slice::from_ref(request));
        assert_eq!(pair.last_error(), err);
    }
}

/// Deletes the znodes from `path` down, and opens the ACLs of those that must stay. Without that, random ACLs lock the tree
/// within a few thousand operations, and no write succeeds again.
fn clear(pair: &mut Pair, path: &str) {
    let list = Request::new(OpCode::GetChildren, |body| WatchedRequest { path, watch: false }.encode(body));
    let answer = pair.ask(SUPERUSER, &[list]).remove(0);
    for name in Reader::new(&answer[REPLY_HEADER_LEN..]).strings().unwrap().iter() {
        clear(pair, &format!("{}/{name}", path.trim_end_matches('/')));
    }
    let request = match path {
        "/zookeeper/config" | "/zookeeper/quota" => return,
        "/" | "/zookeeper" => Request::new(OpCode::SetAcl, |body| {
            SetAclRequest { path, acl: AclList::OPEN, version: -1 }.encode(body)
        }),
        _ => Request::new(OpCode::Delete, |body| PathIntRequest { path, value: -1 }.encode(body)),
    };
    pair.ask(SUPERUSER, &[request]);
    assert_eq!(pair.last_error(), ErrorCode::OK, "{path}");
}

/// Asks both servers for `ops` operations. `draw` gets the last zxid.
fn compare(name: &str, ops: u64, draw: fn(&mut Prng, i64) -> Request) {
    let mut prng = Prng::new(setting("DIFFERENTIAL_SEED", 1));
    let mut pair = Pair::start(name, SUPER_DIGEST, SESSIONS + 1);
    let password = AuthPacket { scheme: "digest", auth: b"super:secret" };
    pair.ask(SUPERUSER, &[Request::new(OpCode::Auth, |body| password.encode(body))]);
    let (mut asked, mut answered, mut late_changes) = (0, 0, 0);
    while asked < ops {
        if prng.chance(1, 100) {
            clear(&mut pair, "/");
        }
        let session = prng.below(SESSIONS as u64) as usize;
        let count = prng.between(1, BATCH_MAX);
        let batch: Vec<Request> = (0..count).map(|_| draw(&mut prng, pair.zxid())).collect();
        // Apache answers addauth at once, whatever was asked before. It may carry out what comes after a closeSession, or
        // not. And it may check what comes after a setACL against the old ACL.
        let is_alone = |r: &Request| matches!(r.op, OpCode::Auth | OpCode::CloseSession | OpCode::SetAcl);
        for part in batch.chunk_by(|a, b| !is_alone(a) && !is_alone(b)) {
            for (request, answer) in part.iter().zip(pair.ask(session, part)) {
                let is_write = matches!(request.op, OpCode::Create | OpCode::SetData | OpCode::Delete);
                let is_done = ReplyHeader::read(&mut Reader::new(&answer))
                    .is_ok_and(|header| header.err == ErrorCode::OK);
                late_changes += u64::from(asked > ops / 2 && is_write && is_done);
                answered += 1;
            }
        }
        asked += count;
    }
    eprintln!(
        "{asked} operations, {} answers and events compared, {late_changes} changes in the second half",
        pair.compared()
    );
    // Some end their connection, and what was asked behind them gets no answer.
    assert!(answered > asked * 9 / 10, "void: too few answers");
    assert!(late_changes > asked / 500, "void: the tree has stopped changing");
}

/// tests/system/apache/comparisons.md calls an operation the same only if it is compared here.
#[test]
fn operations_that_are_called_the_same_are_compared() {
    let page = include_str!("../comparisons.md");
    let (_, table) = page.split_once("\n## Operations\n").unwrap();
    let rows = table.lines().take_while(|line| !line.starts_with("## "));
    let mut same = 0;
    for row in rows.filter(|row| row.contains(" | same")) {
        let number = row.split(" | ").nth(1).unwrap().parse().unwrap();
        let op = OpCode::from_wire(number).unwrap();
        // Checks are compared within multis, and logins by `logins`.
        assert!(!known(op) || matches!(op, OpCode::Check | OpCode::Sasl), "{row}");
        same += 1;
    }
    assert!(same > 20, "{same}");
}
