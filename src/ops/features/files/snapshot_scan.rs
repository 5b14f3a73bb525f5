//! Reads a snapshot of any size from its beginning to its end, and checks its checksums.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use super::window::Window;
use zkctl_client::AclItem;
use zkctl_client::subtree::acl_items;
use zkctl_proto::format::snapshot::{
    HEADER_LEN, NodeRecord, OPEN_ACL_ID, SnapshotError, Tail, Verifier, read_acl, read_count, read_session,
};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::acl::AclList;

/// What a snapshot has beside its znodes.
pub struct Outline {
    pub sessions: BTreeSet<i64>,
    /// By id, with the open one.
    pub acls: BTreeMap<i64, Arc<[AclItem]>>,
    pub znodes: u64,
    pub tail: Tail,
}

fn incomplete(why: impl Into<SnapshotError>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("it is not a complete snapshot: {}", why.into()))
}

struct Body<R> {
    window: Window<R>,
    verifier: Verifier,
}

impl<R: Read> Body<R> {
    /// Calls `read` until the window holds the whole record.
    fn next<T>(&mut self, mut read: impl FnMut(&mut Reader<'_>) -> Result<T, jute::Error>) -> io::Result<T> {
        loop {
            let mut reader = Reader::with_field_max(self.window.bytes(), limits::RECORD_BYTES_MAX);
            match read(&mut reader) {
                Ok(value) => {
                    let len = reader.position();
                    self.verifier.cover(&self.window.bytes()[..len]);
                    self.window.consume(len);
                    return Ok(value);
                }
                Err(jute::Error::Short(missing)) if !self.window.has_ended() => {
                    self.window.extend(missing)?
                }
                Err(error) => return Err(incomplete(error)),
            }
        }
    }
}

/// Calls `each` for the znodes in the order of the file. The caller decompresses it (`kind::expanded`).
pub fn scan(input: impl Read, mut each: impl FnMut(NodeRecord<'_>) -> io::Result<()>) -> io::Result<Outline> {
    let mut window = Window::new(input);
    window.extend(HEADER_LEN)?;
    let verifier = Verifier::begin(window.bytes()).map_err(incomplete)?;
    window.consume(HEADER_LEN);
    let mut body = Body { window, verifier };
    let (mut sessions, mut znodes) = (BTreeSet::new(), 0);
    for _ in 0..body.next(read_count)? {
        sessions.insert(body.next(read_session)?.0);
    }
    let mut acls = BTreeMap::from([(OPEN_ACL_ID, acl_items(AclList::OPEN))]);
    for _ in 0..body.next(read_count)? {
        let (id, acl) = body.next(|reader| read_acl(reader).map(|(id, acl)| (id, acl_items(acl))))?;
        acls.insert(id, acl);
    }
    while let Some(done) = body.next(|reader| Ok(NodeRecord::read(reader)?.map(&mut each)))? {
        done?;
        znodes += 1;
    }
    // This reads far more than may follow the body.
    body.window.extend(0)?;
    Ok(Outline { sessions, acls, znodes, tail: body.verifier.tail(body.window.bytes()).map_err(incomplete)? })
}
