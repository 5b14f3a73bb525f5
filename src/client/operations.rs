//! A method of `Client` for each operation: it encodes the request and decodes the answer.
//!
//! Paths are relative to the chroot of the client's server list. They are checked before a request is sent.

use super::driver::{Event, Operation};
use super::error::ClientError;
use super::path;
use super::session::Client;
use super::watches::{Effect, WatchKind};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::acl::{AclBuf, AclEntry, AclList};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::Stat;
use zkctl_proto::wire::request::{
    AuthPacket, CreateRequest, PathIntRequest, ReconfigRequest, SetAclRequest, SetDataRequest, WatchedRequest,
};

/// Kinds of znodes that a client can create. Values are the numbers on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum CreateMode {
    Persistent = 0,
    /// Deleted at the end of the session.
    Ephemeral = 1,
    /// Persistent. The server appends a number to the name.
    PersistentSequential = 2,
    /// Ephemeral. The server appends a number to the name.
    EphemeralSequential = 3,
    /// Deleted by the server some time after its last child.
    Container = 4,
    /// Deleted by the server when it has no children and its data has not changed for its time to live.
    PersistentWithTtl = 5,
    /// Like `PersistentWithTtl`. The server appends a number to the name.
    PersistentSequentialWithTtl = 6,
}

impl CreateMode {
    fn is_sequential(self) -> bool {
        use CreateMode::{EphemeralSequential, PersistentSequential, PersistentSequentialWithTtl};
        matches!(self, EphemeralSequential | PersistentSequential | PersistentSequentialWithTtl)
    }

    pub(super) fn op(self) -> OpCode {
        match self {
            CreateMode::Container => OpCode::CreateContainer,
            CreateMode::PersistentWithTtl | CreateMode::PersistentSequentialWithTtl => OpCode::CreateTtl,
            _ => OpCode::Create,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct NewZnode<'a> {
    pub path: &'a str,
    /// `None` is null, which is not the same as empty data.
    pub data: Option<&'a [u8]>,
    /// `None` permits everything to everyone.
    pub acl: Option<&'a [AclItem]>,
    pub mode: CreateMode,
    /// Time to live in milliseconds, for the two modes that have one.
    pub ttl_ms: i64,
}

impl<'a> NewZnode<'a> {
    pub(super) fn request(&self, path: &'a str, acl: Option<&'a AclBuf>) -> CreateRequest<'a> {
        CreateRequest {
            path,
            data: self.data,
            acl: acl.map_or(AclList::OPEN, AclBuf::list),
            flags: self.mode as i32,
            ttl_ms: (self.mode.op() == OpCode::CreateTtl).then_some(self.ttl_ms),
        }
    }
}

/// One entry of an access control list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclItem {
    /// Bits of `wire::acl::perms`.
    pub perms: i32,
    /// `world`, `digest` and so on.
    pub scheme: String,
    /// The identity, in a form that depends on the scheme.
    pub id: String,
}

/// Kinds of watches that stay after they have fired. Values are the numbers on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum WatchMode {
    /// Fires when the znode or the list of its children changes.
    Persistent = 0,
    /// Fires when the znode or any znode below it changes.
    PersistentRecursive = 1,
}

/// The bytes that `encode` writes.
pub(super) fn body(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    encode(&mut out);
    out
}

pub fn acl_buf(acl: &[AclItem]) -> AclBuf {
    let mut list = AclBuf::new();
    for item in acl {
        list.push(AclEntry { perms: item.perms, scheme: item.scheme.as_bytes(), id: item.id.as_bytes() });
    }
    list
}

impl Client {
    /// Checks a path and prepends the chroot.
    pub(super) fn with_chroot(&self, path: &str) -> Result<String, ClientError> {
        path::check(path).map_err(ClientError::Path)?;
        Ok(match (&*self.chroot, path) {
            ("", _) => path.to_owned(),
            (chroot, "/") => chroot.to_owned(),
            (chroot, _) => format!("{chroot}{path}"),
        })
    }

    /// Removes the chroot from a path; `None` if the path is outside it.
    fn below_chroot<'a>(&self, path: &'a str) -> Option<&'a str> {
        match path.strip_prefix(&*self.chroot)? {
            "" => Some("/"),
            rest => rest.starts_with('/').then_some(rest),
        }
    }

    /// Removes the chroot from a path, if the path is below it.
    pub(super) fn without_chroot(&self, path: &str) -> String {
        self.below_chroot(path).unwrap_or(path).to_owned()
    }

    /// Returns a handle without chroot to the same session, and the path of a znode for use with it.
    pub fn absolute(&self, path: &str) -> Result<(Client, String), ClientError> {
        let path = self.with_chroot(path)?;
        let mut client = self.clone();
        client.chroot = "".into();
        Ok((client, path))
    }

    /// Removes the chroot from the path of an event.
    pub fn event_without_chroot(&self, event: Event) -> Event {
        match event {
            Event::Fired { kind, path, zxid } => {
                Event::Fired { kind, path: self.without_chroot(&path), zxid }
            }
            Event::Removed { kind, path } => Event::Removed { kind, path: self.without_chroot(&path) },
            other => other,
        }
    }

    /// Creates a znode that permits everything to everyone. Returns its path.
    pub async fn create(&self, path: &str, data: &[u8], mode: CreateMode) -> Result<String, ClientError> {
        self.create_znode(NewZnode { path, data: Some(data), acl: None, mode, ttl_ms: 0 }).await
    }

    /// Creates a znode. Returns its path.
    pub async fn create_znode(&self, new: NewZnode<'_>) -> Result<String, ClientError> {
        let (path, acl) = (self.path_to_create(&new)?, new.acl.map(acl_buf));
        let request = new.request(&path, acl.as_ref());
        let answer = self.send(new.mode.op(), body(|out| request.encode(out))).await?;
        Ok(self.without_chroot(Reader::new(&answer).string()?))
    }

    pub(super) fn path_to_create(&self, new: &NewZnode<'_>) -> Result<String, ClientError> {
        // The name of a sequential znode may be nothing but its number. Its path is then given as `/parent/`.
        match new.path.strip_suffix('/') {
            Some(parent) if new.mode.is_sequential() => {
                let parent = self.with_chroot(if parent.is_empty() { "/" } else { parent })?;
                Ok(format!("{}/", parent.trim_end_matches('/')))
            }
            _ => self.with_chroot(new.path),
        }
    }

    /// Deletes a znode that has this version; -1 stands for any.
    pub async fn delete(&self, path: &str, version: i32) -> Result<(), ClientError> {
        let path = self.with_chroot(path)?;
        let request = PathIntRequest { path: &path, value: version };
        self.send(OpCode::Delete, body(|out| request.encode(out))).await.map(|_| ())
    }

    async fn read(&self, op: OpCode, path: &str, effect: Option<Effect>) -> Result<Vec<u8>, ClientError> {
        let path = self.with_chroot(path)?;
        let body = body(|out| WatchedRequest { path: &path, watch: effect.is_some() }.encode(out));
        let effect = effect.map(|effect| (effect, path));
        self.send_operation(Operation { op, body, effect, batch: None }).await
    }

    /// Reads a znode's data and stat. Null becomes empty data.
    pub async fn get(&self, path: &str) -> Result<(Vec<u8>, Stat), ClientError> {
        self.get_data(path, false).await.map(|(data, stat)| (data.unwrap_or_default(), stat))
    }

    /// Reads a znode's data and stat; null data is `None`. With `watch`, also sets a watch on the data.
    pub async fn get_data(&self, path: &str, watch: bool) -> Result<(Option<Vec<u8>>, Stat), ClientError> {
        let answer = self.read(OpCode::GetData, path, watch.then_some(Effect::Data)).await?;
        let mut reader = Reader::new(&answer);
        let data = reader.buffer()?.map(<[u8]>::to_vec);
        Ok((data, Stat::read(&mut reader)?))
    }

    /// Replaces the data of a znode that has this version; -1 stands for any.
    pub async fn set(&self, path: &str, data: &[u8], version: i32) -> Result<Stat, ClientError> {
        let path = self.with_chroot(path)?;
        let request = SetDataRequest { path: &path, data: Some(data), version };
        let answer = self.send(OpCode::SetData, body(|out| request.encode(out))).await?;
        Ok(Stat::read(&mut Reader::new(&answer))?)
    }

    /// Reads a znode's stat; `None` if the znode does not exist.
    pub async fn exists(&self, path: &str) -> Result<Option<Stat>, ClientError> {
        self.exists_watched(path, false).await
    }

    /// Like `exists`. With `watch`, also sets a watch, even if the znode does not exist.
    pub async fn exists_watched(&self, path: &str, watch: bool) -> Result<Option<Stat>, ClientError> {
        match self.read(OpCode::Exists, path, watch.then_some(Effect::Exists)).await {
            Ok(answer) => Ok(Some(Stat::read(&mut Reader::new(&answer))?)),
            Err(ClientError::Server(ErrorCode::NONODE)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads the names of a znode's children.
    pub async fn children(&self, path: &str) -> Result<Vec<String>, ClientError> {
        self.children_watched(path, false).await.map(|(names, _)| names)
    }

    /// Reads the names of a znode's children, and its stat. With `watch`, also sets a watch on the list.
    pub async fn children_watched(
        &self,
        path: &str,
        watch: bool,
    ) -> Result<(Vec<String>, Stat), ClientError> {
        let answer = self.read(OpCode::GetChildren2, path, watch.then_some(Effect::Children)).await?;
        let mut reader = Reader::new(&answer);
        Ok((reader.strings()?.iter().map(str::to_owned).collect(), Stat::read(&mut reader)?))
    }

    /// Counts the znodes below a path, at any depth.
    pub async fn all_children_number(&self, path: &str) -> Result<i32, ClientError> {
        let path = self.with_chroot(path)?;
        let answer =
            self.send(OpCode::GetAllChildrenNumber, body(|out| jute::put_string(out, &path))).await?;
        Ok(Reader::new(&answer).i32()?)
    }

    /// Lists the ephemerals of this session whose paths begin with `prefix`.
    pub async fn ephemerals(&self, prefix: &str) -> Result<Vec<String>, ClientError> {
        let prefix = self.with_chroot(prefix)?;
        let answer = self.send(OpCode::GetEphemerals, body(|out| jute::put_string(out, &prefix))).await?;
        // The server compares text: the prefix /app also matches /apple.
        let paths = Reader::new(&answer).strings()?;
        Ok(paths.iter().filter_map(|path| self.below_chroot(path)).map(str::to_owned).collect())
    }

    /// Reads a znode's ACL and stat.
    pub async fn acl(&self, path: &str) -> Result<(Vec<AclItem>, Stat), ClientError> {
        let path = self.with_chroot(path)?;
        let answer = self.send(OpCode::GetAcl, body(|out| jute::put_string(out, &path))).await?;
        let mut reader = Reader::new(&answer);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let items = AclList::read(&mut reader)?
            .entries()
            .map(|entry| AclItem { perms: entry.perms, scheme: text(entry.scheme), id: text(entry.id) })
            .collect();
        Ok((items, Stat::read(&mut reader)?))
    }

    /// Replaces a znode's ACL if the ACL has this version; -1 stands for any.
    pub async fn set_acl(&self, path: &str, acl: &[AclItem], version: i32) -> Result<Stat, ClientError> {
        let (path, acl) = (self.with_chroot(path)?, acl_buf(acl));
        let request = SetAclRequest { path: &path, acl: acl.list(), version };
        let answer = self.send(OpCode::SetAcl, body(|out| request.encode(out))).await?;
        Ok(Stat::read(&mut Reader::new(&answer))?)
    }

    /// Waits until the server has caught up with the leader. Later reads see all writes acknowledged before.
    pub async fn sync(&self, path: &str) -> Result<(), ClientError> {
        let path = self.with_chroot(path)?;
        self.send(OpCode::Sync, body(|out| jute::put_string(out, &path))).await.map(|_| ())
    }

    /// Changes the members of the ensemble. Returns the new list and its stat.
    pub async fn reconfig(&self, request: &ReconfigRequest<'_>) -> Result<(Vec<u8>, Stat), ClientError> {
        let answer = self.send(OpCode::Reconfig, body(|out| request.encode(out))).await?;
        let mut reader = Reader::new(&answer);
        let list = reader.buffer()?.unwrap_or_default().to_vec();
        Ok((list, Stat::read(&mut reader)?))
    }

    /// Authenticates the client, on this connection and every later one.
    pub async fn add_auth(&self, scheme: &str, auth: &[u8]) -> Result<(), ClientError> {
        self.send(OpCode::Auth, body(|out| AuthPacket { scheme, auth }.encode(out))).await.map(|_| ())
    }

    /// Reads the identities of this connection: scheme and user.
    pub async fn who_am_i(&self) -> Result<Vec<(String, String)>, ClientError> {
        let answer = self.send(OpCode::WhoAmI, Vec::new()).await?;
        let mut reader = Reader::new(&answer);
        let count = reader.vec_len()?.unwrap_or(0);
        (0..count).map(|_| Ok((reader.string()?.to_owned(), reader.string()?.to_owned()))).collect()
    }

    /// Whether ACLs do not apply to this client. False if the server cannot tell, as those before 3.7.
    pub(crate) async fn is_super(&self) -> bool {
        self.who_am_i().await.is_ok_and(|all| all.iter().any(|(scheme, _)| scheme == "super"))
    }

    /// Sets a persistent watch.
    pub async fn add_watch(&self, path: &str, mode: WatchMode) -> Result<(), ClientError> {
        let path = self.with_chroot(path)?;
        let body = body(|out| PathIntRequest { path: &path, value: mode as i32 }.encode(out));
        let effect = match mode {
            WatchMode::Persistent => Effect::Persistent,
            WatchMode::PersistentRecursive => Effect::Recursive,
        };
        let effect = Some((effect, path));
        self.send_operation(Operation { op: OpCode::AddWatch, body, effect, batch: None }).await.map(|_| ())
    }

    /// Removes the watches of a kind from a path. With `locally` this also succeeds if no server can be reached: the
    /// client then does not set the watches again when it connects.
    pub async fn remove_watches(
        &self,
        path: &str,
        kind: WatchKind,
        locally: bool,
    ) -> Result<(), ClientError> {
        let path = self.with_chroot(path)?;
        if !self.watches.lock().has(kind, &path) {
            return Err(ClientError::Server(ErrorCode::NOWATCHER));
        }
        let body = body(|out| PathIntRequest { path: &path, value: kind as i32 }.encode(out));
        let effect = Some((Effect::Remove(kind), path.clone()));
        match self.send_operation(Operation { op: OpCode::RemoveWatches, body, effect, batch: None }).await {
            Err(ClientError::ConnectionLoss | ClientError::TimedOut { .. }) if locally => {
                self.watches.lock().remove(kind, &path);
                Ok(())
            }
            answer => answer.map(|_| ()),
        }
    }
}
