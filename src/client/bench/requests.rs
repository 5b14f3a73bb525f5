//! The requests of a run, encoded once as templates. To send one, its template is copied, and the xid and the digits of
//! the key are filled in.

use super::BenchOptions;
use crate::connection::{Identity, put_request};
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::request::{CreateRequest, SetDataRequest, WatchedRequest};

/// Number of digits that a key has in a path. A key is the number of a znode.
const DIGITS: usize = 9;
pub(super) const KEYS_MAX: u64 = 10u64.pow(DIGITS as u32);
/// Offset of the xid in a frame, after the length.
const XID_AT: usize = 4;
const SESSION_MS: i32 = 30_000;

/// Path of the znode with this key below `dir`.
pub(super) fn key_path(dir: &str, key: u64) -> String {
    format!("{dir}/{key:0width$}", width = DIGITS)
}

/// Parent of the znodes for getData and setData.
pub(super) fn keys_dir(root: &str) -> String {
    format!("{root}/keys")
}

/// Parent of the znodes that a session creates.
pub(super) fn creates_dir(root: &str, connection: usize) -> String {
    format!("{root}/made-{connection:05}")
}

/// A handshake that asks for a new session.
pub(super) fn handshake() -> Vec<u8> {
    Identity::default().hello(SESSION_MS, false)
}

pub(super) fn ping(out: &mut Vec<u8>) {
    put_request(out, xid::PING, OpCode::Ping, |_| {});
}

pub(super) fn close(out: &mut Vec<u8>, request_xid: i32) {
    put_request(out, request_xid, OpCode::CloseSession, |_| {});
}

/// An encoded request without xid and key.
#[derive(Clone, Debug)]
pub(super) struct Template {
    bytes: Vec<u8>,
    key_at: usize,
}

impl Template {
    fn new(op: OpCode, dir: &str, body: impl FnOnce(&str, &mut Vec<u8>)) -> Template {
        let path = key_path(dir, 0);
        let mut bytes = Vec::new();
        put_request(&mut bytes, 0, op, |out| body(&path, out));
        // The path is the first field of every body, after the header (8 bytes) and its own length (4 bytes).
        let key_at = XID_AT + 8 + 4 + path.len() - DIGITS;
        Template { bytes, key_at }
    }

    /// Appends the request.
    pub(super) fn put(&self, out: &mut Vec<u8>, request_xid: i32, key: u64) {
        let at = out.len();
        out.extend_from_slice(&self.bytes);
        out[at + XID_AT..at + XID_AT + 4].copy_from_slice(&request_xid.to_be_bytes());
        let digits = &mut out[at + self.key_at..at + self.key_at + DIGITS];
        let mut rest = key;
        for digit in digits.iter_mut().rev() {
            *digit = b'0' + (rest % 10) as u8;
            rest /= 10;
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Templates {
    pub(super) get: Template,
    /// A getData that sets a watch.
    pub(super) watch: Template,
    pub(super) set: Template,
    /// One for each connection: it creates below a parent of its own.
    pub(super) create: Vec<Template>,
}

/// Data for a znode: pseudo-random bytes, which cannot be compressed.
pub(super) fn value(bytes: usize) -> Vec<u8> {
    let mut prng = zkctl_proto::prng::Prng::new(bytes as u64);
    (0..bytes).map(|_| prng.next_u64() as u8).collect()
}

impl Templates {
    /// `root` is the path below which the znodes of the run are.
    pub(super) fn new(options: &BenchOptions, root: &str) -> Templates {
        let data = value(options.value_bytes);
        let keys = keys_dir(root);
        let create = |connection| {
            let dir = creates_dir(root, connection);
            Template::new(OpCode::Create, &dir, |path, out| {
                let (acl, data) = (AclList::OPEN, Some(&data[..]));
                CreateRequest { path, data, acl, flags: 0, ttl_ms: None }.encode(out);
            })
        };
        let makes = options.mix == super::Mix::Create;
        let get = |watch| {
            Template::new(OpCode::GetData, &keys, |path, out| WatchedRequest { path, watch }.encode(out))
        };
        Templates {
            get: get(false),
            watch: get(true),
            set: Template::new(OpCode::SetData, &keys, |path, out| {
                SetDataRequest { path, data: Some(&data), version: -1 }.encode(out);
            }),
            create: if makes { (0..options.connections).map(create).collect() } else { Vec::new() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::Mix;
    use zkctl_proto::wire::frame;
    use zkctl_proto::wire::request::RequestHeader;

    #[test]
    fn patched_requests_are_what_their_codecs_read() {
        let options = BenchOptions { mix: Mix::Create, connections: 2, value_bytes: 3, ..Default::default() };
        let templates = Templates::new(&options, "/bench");
        let mut out = Vec::new();
        templates.set.put(&mut out, 7, 42);
        templates.get.put(&mut out, 8, KEYS_MAX - 1);
        templates.create[1].put(&mut out, 9, 123_456);
        let mut at = 0;
        let mut next = || {
            let (payload, used) = frame::next(&out[at..], 1000).unwrap();
            at += used;
            RequestHeader::split(payload).unwrap()
        };
        let (header, body) = next();
        assert_eq!((header.xid, header.op), (7, OpCode::SetData.wire()));
        let set = SetDataRequest::decode(body).unwrap();
        assert_eq!((set.path, set.data.unwrap().len()), ("/bench/keys/000000042", 3));
        let (header, body) = next();
        assert_eq!((header.xid, header.op), (8, OpCode::GetData.wire()));
        assert_eq!(WatchedRequest::decode(body).unwrap().path, "/bench/keys/999999999");
        let (header, body) = next();
        assert_eq!((header.xid, header.op), (9, OpCode::Create.wire()));
        let create = CreateRequest::decode(OpCode::Create, body).unwrap();
        assert_eq!(create.path, "/bench/made-00001/000123456");
        assert_eq!(create.acl, AclList::OPEN);
    }
}
