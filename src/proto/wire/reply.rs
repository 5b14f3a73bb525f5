//! What servers send to clients: reply headers, stats, watch events.
//!
//! Replies are appended to a connection's buffer. Length and header come first but are known last: `ReplyFrame` leaves
//! room for them and fills them in at the end. Deliberately absent: the bodies of the replies (`pipeline::reply`).

use super::errcode::ErrorCode;
use super::frame;
use super::opcode::xid;
use crate::jute::{self, Error, Reader};

pub const REPLY_HEADER_LEN: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyHeader {
    /// The xid of the request, or a reserved one from `opcode::xid`.
    pub xid: i32,
    /// Zxid of the last txn that the server has applied; 0 in answers to `addauth`.
    pub zxid: i64,
    pub err: ErrorCode,
}

impl ReplyHeader {
    pub fn read(reader: &mut Reader<'_>) -> Result<ReplyHeader, Error> {
        Ok(ReplyHeader { xid: reader.i32()?, zxid: reader.i64()?, err: ErrorCode(reader.i32()?) })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        jute::put_i32(out, self.xid);
        jute::put_i64(out, self.zxid);
        jute::put_i32(out, self.err.0);
    }
}

/// A reply under construction, at the end of a buffer.
#[derive(Debug)]
#[must_use = "a reply that is not ended has no length"]
pub struct ReplyFrame {
    open: frame::OpenFrame,
    xid: i32,
}

impl ReplyFrame {
    /// Begins a reply at the end of `out`. The caller appends the body and then calls `end`.
    pub fn begin(out: &mut Vec<u8>, xid: i32) -> ReplyFrame {
        let open = frame::begin(out);
        out.extend_from_slice(&[0; REPLY_HEADER_LEN]);
        ReplyFrame { open, xid }
    }

    /// Fills in length and header. If there is an error, the reply has no body: what was appended is removed. A body
    /// too long for an int gives the error MARSHALLINGERROR.
    pub fn end(self, out: &mut Vec<u8>, zxid: i64, err: ErrorCode) {
        let at = self.open.payload_at();
        let too_long = out.len() - at > i32::MAX as usize;
        let err = if too_long { ErrorCode::MARSHALLINGERROR } else { err };
        if !err.is_ok() {
            out.truncate(at + REPLY_HEADER_LEN);
        }
        out[at..at + 4].copy_from_slice(&self.xid.to_be_bytes());
        out[at + 4..at + 12].copy_from_slice(&zxid.to_be_bytes());
        out[at + 12..at + 16].copy_from_slice(&err.0.to_be_bytes());
        self.open.end(out);
    }
}

pub fn put_header_only(out: &mut Vec<u8>, header: ReplyHeader) {
    jute::put_i32(out, REPLY_HEADER_LEN as i32);
    header.write(out);
}

/// A znode's stat, as clients see it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    /// Zxid of the txn that created the znode.
    pub czxid: i64,
    /// Zxid of the txn that last set the data.
    pub mzxid: i64,
    /// When the znode was created, in milliseconds since 1970.
    pub ctime: i64,
    /// When the data was last set, in milliseconds since 1970.
    pub mtime: i64,
    /// Number of changes of the data.
    pub version: i32,
    /// Number of times that a child was created or deleted.
    pub cversion: i32,
    /// Number of changes of the ACL.
    pub aversion: i32,
    /// The session that owns the znode; 0 if it is not an ephemeral.
    pub ephemeral_owner: i64,
    /// Length of the data in bytes; 0 for null.
    pub data_length: i32,
    pub num_children: i32,
    /// Zxid of the txn that last created or deleted a child.
    pub pzxid: i64,
}

impl Stat {
    pub const LEN: usize = 68;

    pub fn read(reader: &mut Reader<'_>) -> Result<Stat, Error> {
        Ok(Stat {
            czxid: reader.i64()?,
            mzxid: reader.i64()?,
            ctime: reader.i64()?,
            mtime: reader.i64()?,
            version: reader.i32()?,
            cversion: reader.i32()?,
            aversion: reader.i32()?,
            ephemeral_owner: reader.i64()?,
            data_length: reader.i32()?,
            num_children: reader.i32()?,
            pzxid: reader.i64()?,
        })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let mut raw = [0; Stat::LEN];
        raw[0..8].copy_from_slice(&self.czxid.to_be_bytes());
        raw[8..16].copy_from_slice(&self.mzxid.to_be_bytes());
        raw[16..24].copy_from_slice(&self.ctime.to_be_bytes());
        raw[24..32].copy_from_slice(&self.mtime.to_be_bytes());
        raw[32..36].copy_from_slice(&self.version.to_be_bytes());
        raw[36..40].copy_from_slice(&self.cversion.to_be_bytes());
        raw[40..44].copy_from_slice(&self.aversion.to_be_bytes());
        raw[44..52].copy_from_slice(&self.ephemeral_owner.to_be_bytes());
        raw[52..56].copy_from_slice(&self.data_length.to_be_bytes());
        raw[56..60].copy_from_slice(&self.num_children.to_be_bytes());
        raw[60..68].copy_from_slice(&self.pzxid.to_be_bytes());
        out.extend_from_slice(&raw);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i32)]
pub enum EventKind {
    Created = 1,
    Deleted = 2,
    DataChanged = 3,
    /// A child was created or deleted.
    ChildrenChanged = 4,
}

impl EventKind {
    pub fn from_wire(number: i32) -> Option<EventKind> {
        match number {
            1 => Some(EventKind::Created),
            2 => Some(EventKind::Deleted),
            3 => Some(EventKind::DataChanged),
            4 => Some(EventKind::ChildrenChanged),
            _ => None,
        }
    }
}

/// The state that servers put into every watch event: SyncConnected.
pub const STATE_CONNECTED: i32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatcherEvent<'a> {
    /// Number of the event's kind (see `EventKind::from_wire`).
    pub kind: i32,
    /// State of the connection; `STATE_CONNECTED` in what servers send.
    pub state: i32,
    pub path: &'a str,
}

impl<'a> WatcherEvent<'a> {
    /// Reads the body; the reply header has been read already.
    pub fn read(reader: &mut Reader<'a>) -> Result<WatcherEvent<'a>, Error> {
        Ok(WatcherEvent { kind: reader.i32()?, state: reader.i32()?, path: reader.string()? })
    }
}

/// Appends a watch event. `zxid` is the zxid of the txn that caused the event (since 3.9.0, ZOOKEEPER-4655), or -1 if
/// setWatches found the change.
pub fn put_event(out: &mut Vec<u8>, kind: EventKind, path: &str, zxid: i64) {
    let open = frame::begin(out);
    ReplyHeader { xid: xid::NOTIFICATION, zxid, err: ErrorCode::OK }.write(out);
    jute::put_i32(out, kind as i32);
    jute::put_i32(out, STATE_CONNECTED);
    jute::put_string(out, path);
    open.end(out);
}

/// Appends the header of one result in a multi's reply.
pub fn put_multi_header(out: &mut Vec<u8>, kind: i32, done: bool, err: ErrorCode) {
    jute::put_i32(out, kind);
    jute::put_bool(out, done);
    jute::put_i32(out, err.0);
}

pub fn put_multi_end(out: &mut Vec<u8>) {
    put_multi_header(out, -1, true, ErrorCode(-1));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_patched_and_an_error_drops_the_body() {
        let mut out = Vec::new();
        let reply = ReplyFrame::begin(&mut out, 9);
        jute::put_string(&mut out, "/a");
        reply.end(&mut out, 77, ErrorCode::OK);
        let reply = ReplyFrame::begin(&mut out, 10);
        jute::put_string(&mut out, "/b");
        reply.end(&mut out, 78, ErrorCode::NONODE);

        let (first, used) = frame::next(&out, 100).unwrap();
        let mut reader = Reader::new(first);
        let header = ReplyHeader::read(&mut reader).unwrap();
        assert_eq!(header, ReplyHeader { xid: 9, zxid: 77, err: ErrorCode::OK });
        assert_eq!(reader.string(), Ok("/a"));
        let (second, _) = frame::next(&out[used..], 100).unwrap();
        assert_eq!(second.len(), REPLY_HEADER_LEN);
    }

    #[test]
    fn stat_and_event_survive() {
        let stat = Stat { czxid: 1, pzxid: 2, num_children: 3, cversion: -4, ..Stat::default() };
        let mut out = Vec::new();
        stat.write(&mut out);
        assert_eq!(Stat::read(&mut Reader::new(&out)), Ok(stat));

        let mut out = Vec::new();
        put_event(&mut out, EventKind::Deleted, "/x", 5);
        let mut reader = Reader::new(&out[4..]);
        assert_eq!(ReplyHeader::read(&mut reader).unwrap().xid, -1);
        let event = WatcherEvent::read(&mut reader).unwrap();
        assert_eq!((EventKind::from_wire(event.kind), event.path), (Some(EventKind::Deleted), "/x"));
    }
}
