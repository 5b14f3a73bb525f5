//! Reads a subtree from servers, in tree order and with pipelined requests.
//!
//! One getChildren2 for each znode gives the structure and the sizes of the values. Values are then read in batches of bounded
//! size, so memory grows only with the names that are listed and not yet visited.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;

use super::pace::Pace;
use super::path::{absolute, is_below};
use super::znode::{Hidden, Mode, Znode, acl_items};
use crate::batch::Batch;
use crate::error::ClientError;
use crate::operations::AclItem;
use crate::session::Client;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::acl::{AclList, perms};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::Stat;
use zkctl_proto::wire::request::WatchedRequest;

/// What to read of each znode besides its stat.
#[derive(Clone, Copy, Debug, Default)]
pub struct Detail {
    pub data: bool,
    pub acl: bool,
}

type Answer<'a> = Result<Reader<'a>, ErrorCode>;

enum State {
    Unlisted,
    /// The znode's children follow it in `Walk::pending`. It has their names only with `Walk::keeps_names`.
    Listed(Box<(Stat, Vec<String>)>),
    Unreadable,
}

/// A subtree that is being read. Znodes that are deleted meanwhile are left out.
pub struct Walk {
    client: Client,
    top: String,
    detail: Detail,
    /// Whether `next_with_names` is used.
    keeps_names: bool,
    pace: Pace,
    /// The znodes to visit, the next one last.
    pending: Vec<(String, State)>,
    ready: VecDeque<(Znode, Vec<String>)>,
    /// The last ACL, encoded and decoded. Most znodes share it with their neighbours.
    last_acl: (Vec<u8>, Arc<[AclItem]>),
    is_super: Option<bool>,
}

impl Walk {
    /// `rate` is in znodes per second; 0 for no limit. The stream is empty if `top` does not exist.
    pub fn new(client: &Client, top: &str, detail: Detail, rate: u32) -> Result<Walk, ClientError> {
        let (client, top) = client.absolute(top)?;
        Ok(Walk {
            pace: Pace::new(&client, rate),
            client,
            top,
            detail,
            keeps_names: false,
            pending: vec![(String::new(), State::Unlisted)],
            ready: VecDeque::new(),
            last_acl: Default::default(),
            is_super: None,
        })
    }

    pub async fn next(&mut self) -> Result<Option<Znode>, ClientError> {
        Ok(self.next_ready().await?.map(|(znode, _)| znode))
    }

    /// Like `next`, with the sorted names of the znode's children. A walk uses only one of the two.
    pub(crate) async fn next_with_names(&mut self) -> Result<Option<(Znode, Vec<String>)>, ClientError> {
        self.keeps_names = true;
        self.next_ready().await
    }

    async fn next_ready(&mut self) -> Result<Option<(Znode, Vec<String>)>, ClientError> {
        loop {
            if let Some((mut znode, names)) = self.ready.pop_front() {
                if looks_masked(&znode.acl) && !self.is_super().await {
                    znode.hidden = Some(Hidden::Masked);
                }
                return Ok(Some((znode, names)));
            }
            if self.pending.is_empty() {
                return Ok(None);
            }
            self.next_batch().await?;
        }
    }

    /// Reads the next pending znodes that are listed, and lists those after them, in one round trip. The future is boxed so that it is
    /// compiled once, in this crate, and not in each crate that awaits it.
    #[inline(never)]
    fn next_batch(&mut self) -> Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send + Sync + '_>> {
        Box::pin(async {
            let (listed, bytes) = self.take_listed();
            let ahead = match self.pending.last() {
                Some((_, State::Unlisted)) => {
                    self.pending.split_off(self.pending.len().saturating_sub(self.pace.znodes()))
                }
                _ => Vec::new(),
            };
            let (mut batch, mut count) = (Batch::default(), 0);
            for (path, _) in ahead.iter().filter(|(_, state)| matches!(state, State::Unlisted)) {
                self.ask(&mut batch, OpCode::GetChildren2, path);
                count += 1;
            }
            for (znode, _) in listed.iter().filter(|(znode, _)| znode.hidden.is_none()) {
                if self.detail.data {
                    self.ask(&mut batch, OpCode::GetData, &znode.path);
                }
                if self.detail.acl {
                    self.ask(&mut batch, OpCode::GetAcl, &znode.path);
                }
            }
            self.pace.admit(count, bytes).await;
            let answers = self.client.send_batch(batch).await?;
            let mut answers = answers.iter();
            self.on_lists(ahead, &mut answers)?;
            self.on_details(listed, &mut answers)
        })
    }

    /// Leaves out the descendants of `path`, which are the next znodes.
    pub fn skip_below(&mut self, path: &str) {
        while self.ready.front().is_some_and(|(znode, _)| is_below(path, &znode.path)) {
            self.ready.pop_front();
        }
        while self.pending.pop_if(|(next, _)| is_below(path, next)).is_some() {}
    }

    async fn is_super(&mut self) -> bool {
        match self.is_super {
            Some(known) => known,
            None => *self.is_super.insert(self.client.is_super().await),
        }
    }

    fn ask(&self, batch: &mut Batch, op: OpCode, path: &str) {
        let path = absolute(&self.top, path);
        batch.push(op, |out| match op {
            OpCode::GetAcl => jute::put_string(out, &path),
            _ => WatchedRequest { path: &path, watch: false }.encode(out),
        });
    }

    /// Puts `next` back into `pending`, with the children of those that were not listed yet.
    fn on_lists<'a>(
        &mut self,
        next: Vec<(String, State)>,
        answers: &mut impl Iterator<Item = Answer<'a>>,
    ) -> Result<(), ClientError> {
        for (path, mut state) in next {
            if matches!(state, State::Unlisted) {
                state = match answers.next() {
                    Some(Ok(mut reader)) => {
                        let mut names: Vec<&str> = reader.strings()?.iter().collect();
                        names.sort_unstable_by(|a, b| b.cmp(a));
                        let child = |name: &&str| ([&path, "/", name].concat(), State::Unlisted);
                        self.pending.extend(names.iter().map(child));
                        let kept = if self.keeps_names { &names[..] } else { &[] };
                        let kept = kept.iter().rev().map(|name| (*name).to_owned()).collect();
                        State::Listed(Box::new((Stat::read(&mut reader)?, kept)))
                    }
                    Some(Err(ErrorCode::NOAUTH)) => State::Unreadable,
                    Some(Err(ErrorCode::NONODE)) | None => continue,
                    Some(Err(code)) => return Err(ClientError::Server(code)),
                };
            }
            self.pending.push((path, state));
        }
        Ok(())
    }

    /// The next znodes that are listed, as many as a batch may read, and the bytes of their values that it will read.
    fn take_listed(&mut self) -> (Vec<(Znode, Vec<String>)>, usize) {
        let (mut znodes, mut bytes) = (Vec::new(), 0);
        let (most, most_bytes) = (self.pace.znodes(), self.pace.bytes());
        while znodes.len() < most
            && bytes < most_bytes
            && let Some((path, state)) = self.pending.pop_if(|(_, state)| !matches!(state, State::Unlisted))
        {
            let State::Listed(listed) = state else {
                znodes
                    .push((Znode { path, hidden: Some(Hidden::Unreadable), ..Znode::default() }, Vec::new()));
                continue;
            };
            let (stat, names) = *listed;
            if self.detail.data {
                bytes += stat.data_length.max(0) as usize;
            }
            znodes.push((Znode { path, stat, ..Znode::default() }, names));
        }
        (znodes, bytes)
    }

    fn on_details<'a>(
        &mut self,
        znodes: Vec<(Znode, Vec<String>)>,
        answers: &mut impl Iterator<Item = Answer<'a>>,
    ) -> Result<(), ClientError> {
        let mut lost: Option<String> = None;
        for (mut znode, names) in znodes {
            let mut take =
                |is_asked: bool| (is_asked && znode.hidden.is_none()).then(|| answers.next()).flatten();
            let (data, acl) = (take(self.detail.data), take(self.detail.acl));
            if lost.as_ref().is_some_and(|lost| is_below(lost, &znode.path)) {
                continue;
            }
            match data.transpose().and_then(|data| Ok((data, acl.transpose()?))) {
                Ok((data, acl)) => self.fill(&mut znode, data, acl)?,
                // It has changed since it was listed. Its descendants must not come without it.
                Err(code @ (ErrorCode::NONODE | ErrorCode::NOAUTH)) => {
                    while self.pending.pop_if(|(next, _)| is_below(&znode.path, next)).is_some() {}
                    lost = Some(znode.path.clone());
                    if code == ErrorCode::NONODE {
                        continue;
                    }
                    znode.hidden = Some(Hidden::Unreadable);
                }
                Err(code) => return Err(ClientError::Server(code)),
            }
            self.ready.push_back((znode, names));
        }
        Ok(())
    }

    /// The versions in the stat are those of the data and the ACL as they were read.
    fn fill(
        &mut self,
        znode: &mut Znode,
        data: Option<Reader<'_>>,
        acl: Option<Reader<'_>>,
    ) -> Result<(), jute::Error> {
        if let Some(mut reader) = data {
            znode.data = reader.buffer()?.map(<[u8]>::to_vec);
            znode.stat = Stat::read(&mut reader)?;
        }
        if let Some(mut reader) = acl {
            let list = AclList::read(&mut reader)?;
            if list.raw() != self.last_acl.0 {
                self.last_acl = (list.raw().to_vec(), acl_items(list));
            }
            znode.acl = Arc::clone(&self.last_acl.1);
            znode.stat.aversion = Stat::read(&mut reader)?.aversion;
        }
        if znode.stat.ephemeral_owner != 0 {
            znode.mode = Mode::Ephemeral;
        }
        Ok(())
    }
}

/// Servers show `user:x` for every `digest` entry to a client without the permission ADMIN.
fn looks_masked(acl: &[AclItem]) -> bool {
    let mut digests = acl.iter().filter(|item| item.scheme == "digest").peekable();
    digests.peek().is_some()
        && digests.all(|item| item.id.ends_with(":x"))
        && !acl.iter().any(|item| item.scheme == "world" && item.perms & perms::ADMIN != 0)
}
