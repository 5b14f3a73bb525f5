//! A sequential ZooKeeper: what every request does and answers if requests come one after the other.
//!
//! Written for plainness, from Apache's rules: one map from path to znode. Every change is also put
//! into a list of triggers, which `watches` holds events against. The root's own stat is not modelled:
//! what is below `/zookeeper` moves it.

use super::acl::{ADMIN, Acl, CREATE, DELETE, READ, WRITE, user};
use super::keeper::{Child, KeeperOp, passes};
use super::{NotOffered, Op, Outcome};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zkctl_proto::wire::reply::Stat;

pub const NO_NODE: i32 = -101;
pub const NO_AUTH: i32 = -102;
const BAD_VERSION: i32 = -103;
const NO_CHILDREN_FOR_EPHEMERALS: i32 = -108;
const NODE_EXISTS: i32 = -110;
const NOT_EMPTY: i32 = -111;
const AUTH_FAILED: i32 = -115;
const RUNTIME_INCONSISTENCY: i32 = -2;
pub const UNIMPLEMENTED: i32 = -6;
pub const NO_WATCHER: i32 = -121;
pub const QUOTA_EXCEEDED: i32 = -125;
pub const RECONFIG_DISABLED: i32 = -123;

/// No event: only who may hear of others changes.
pub const ACL_CHANGED: i32 = 0;
pub const CREATED: i32 = 1;
pub const DELETED: i32 = 2;
pub const DATA_CHANGED: i32 = 3;
pub const CHILDREN_CHANGED: i32 = 4;

/// Where the quotas of the znodes below `/` stand.
pub const QUOTAS: &str = "/zookeeper/quota";

/// How long the simulator's servers keep a container that never had a child, in milliseconds.
pub const NEVER_USED_MS: i64 = 2000;

/// When a znode without children may go by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Life {
    /// Never.
    Unlimited,
    /// When it has had children, or never had one for long.
    Container,
    /// So many milliseconds behind its last change.
    Ttl(i64),
}

#[derive(Clone, Debug)]
struct Znode {
    data: Vec<u8>,
    acl: Arc<Acl>,
    czxid: i64,
    mzxid: i64,
    pzxid: i64,
    ctime: i64,
    mtime: i64,
    version: i32,
    /// Children ever born: what sequence numbers count.
    births: i32,
    aversion: i32,
    owner: i64,
    life: Life,
    children: BTreeSet<String>,
}

/// A change that watchers hear of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    pub zxid: i64,
    pub path: String,
    pub kind: i32,
    /// Of the znode it is about, then: who may not read that does not hear.
    pub acl: Arc<Acl>,
}

#[derive(Clone, Debug)]
pub struct Model {
    znodes: BTreeMap<String, Znode>,
    /// Ephemerals by session.
    owned: BTreeMap<i64, BTreeSet<String>>,
    pub triggers: Vec<Trigger>,
    /// How to take back what the multi under way has done.
    undo: Option<Vec<Undo>>,
}

/// One change of one znode, to be taken back.
#[derive(Clone, Debug)]
enum Undo {
    /// It was made; what its parent counted and said before.
    Made(String, Above),
    Removed(String, Znode, Above),
    Changed(String, Content),
}

/// A parent's births and pzxid.
#[derive(Clone, Copy, Debug)]
struct Above(i32, i64);

#[derive(Clone, Debug)]
struct Content {
    data: Vec<u8>,
    version: i32,
    mzxid: i64,
    mtime: i64,
}

/// Where and when a txn stands, and who asked for it.
#[derive(Clone, Copy, Debug)]
pub struct TxnContext<'a> {
    pub zxid: i64,
    pub time: i64,
    pub session: i64,
    /// Ids of the scheme digest.
    pub who: &'a [String],
}

type Answer = Result<Outcome, i32>;

fn parent(path: &str) -> &str {
    match path.rfind('/') {
        Some(0) | None => "/",
        Some(at) => &path[..at],
    }
}

fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

impl Znode {
    fn stat(&self) -> Stat {
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: self.births * 2 - self.children.len() as i32,
            aversion: self.aversion,
            ephemeral_owner: self.owner,
            data_length: self.data.len() as i32,
            num_children: self.children.len() as i32,
            pzxid: self.pzxid,
        }
    }

    fn new(data: &[u8], acl: Acl, owner: i64, at: TxnContext<'_>) -> Znode {
        Znode {
            data: data.to_vec(),
            acl: Arc::new(acl),
            czxid: at.zxid,
            mzxid: at.zxid,
            pzxid: at.zxid,
            ctime: at.time,
            mtime: at.time,
            version: 0,
            births: 0,
            aversion: 0,
            owner,
            life: Life::Unlimited,
            children: BTreeSet::new(),
        }
    }
}

impl Default for Model {
    fn default() -> Model {
        let given =
            Znode::new(&[], Acl::anyone(31), 0, TxnContext { zxid: 0, time: 0, session: 0, who: &[] });
        let znodes = ["/", QUOTAS].map(|path| (path.to_owned(), given.clone())).into();
        Model { znodes, owned: BTreeMap::new(), triggers: Vec::new(), undo: None }
    }
}

impl Model {
    /// Does a write. A refused one changes nothing.
    pub fn write(&mut self, op: &Op, at: TxnContext<'_>) -> Outcome {
        match op {
            Op::Multi(ops) => Outcome::Many(self.multi(ops, at, None)),
            Op::CloseSession => {
                self.close(at);
                Outcome::Done
            }
            Op::NotOffered { what: NotOffered::Reconfig, .. } => Outcome::Failed(RECONFIG_DISABLED),
            Op::NotOffered { .. } => Outcome::Failed(UNIMPLEMENTED),
            single => self.one(single, at).unwrap_or_else(Outcome::Failed),
        }
    }

    /// What a write answers that was refused for a quota. Which of a multi's parts that is, the server says: it goes by
    /// what it has applied, and that may be less than stands before this write.
    pub fn refuse(&mut self, op: &Op, part: usize, at: TxnContext<'_>) -> Outcome {
        match op {
            Op::Multi(ops) => Outcome::Many(self.multi(ops, at, Some(part))),
            single => self.multi(std::slice::from_ref(single), at, Some(0)).remove(0),
        }
    }

    fn multi(&mut self, ops: &[Op], at: TxnContext<'_>, over_quota: Option<usize>) -> Vec<Outcome> {
        let triggers = self.triggers.len();
        self.undo = Some(Vec::new());
        let mut out = Vec::new();
        for (nth, op) in ops.iter().enumerate() {
            let mut answer = self.one(op, at);
            // The quota is looked at before the version.
            if over_quota == Some(nth) && matches!(answer, Ok(_) | Err(BAD_VERSION)) {
                answer = Err(QUOTA_EXCEEDED);
            }
            match answer {
                Ok(done) => out.push(done),
                Err(code) => {
                    self.take_back();
                    self.triggers.truncate(triggers);
                    let of = |other: usize| match other.cmp(&nth) {
                        std::cmp::Ordering::Less => 0,
                        std::cmp::Ordering::Equal => code,
                        std::cmp::Ordering::Greater => RUNTIME_INCONSISTENCY,
                    };
                    return (0..ops.len()).map(|other| Outcome::Failed(of(other))).collect();
                }
            }
        }
        self.undo = None;
        out
    }

    fn take_back(&mut self) {
        for undo in self.undo.take().into_iter().flatten().rev() {
            match undo {
                Undo::Made(path, above) => {
                    self.detach(&path);
                    self.above(&path, above);
                }
                Undo::Removed(path, node, above) => {
                    self.attach(path.clone(), node);
                    self.above(&path, above);
                }
                Undo::Changed(path, Content { data, version, mzxid, mtime }) => {
                    if let Some(node) = self.znodes.get_mut(&path) {
                        (node.data, node.version, node.mzxid, node.mtime) = (data, version, mzxid, mtime);
                    }
                }
            }
        }
    }

    /// Sets what a path's parent counts and says.
    fn above(&mut self, path: &str, above: Above) {
        if let Some(node) = self.znodes.get_mut(parent(path)) {
            (node.births, node.pzxid) = (above.0, above.1);
        }
    }

    fn attach(&mut self, path: String, node: Znode) {
        if let Some(above) = self.znodes.get_mut(parent(&path)) {
            above.children.insert(name(&path).to_owned());
        }
        if node.owner != 0 {
            self.owned.entry(node.owner).or_default().insert(path.clone());
        }
        self.znodes.insert(path, node);
    }

    fn detach(&mut self, path: &str) -> Option<Znode> {
        let node = self.znodes.remove(path)?;
        if let Some(above) = self.znodes.get_mut(parent(path)) {
            above.children.remove(name(path));
        }
        if let Some(paths) = self.owned.get_mut(&node.owner) {
            paths.remove(path);
        }
        Some(node)
    }

    fn remember(&mut self, undo: impl FnOnce() -> Undo) {
        if let Some(list) = &mut self.undo {
            list.push(undo());
        }
    }

    fn one(&mut self, op: &Op, at: TxnContext<'_>) -> Answer {
        match op {
            Op::Create { path, data, flags, ttl_ms, acl, with_stat } => {
                let life = match (flags, ttl_ms) {
                    (_, Some(ms)) => Life::Ttl(*ms),
                    (4, None) => Life::Container,
                    _ => Life::Unlimited,
                };
                // createContainer and createTTL always answer with the stat.
                let with_stat = *with_stat || life != Life::Unlimited;
                self.create(path, data, (*flags, life, acl, with_stat), at)
            }
            Op::Delete { path, version } => self.delete(path, *version, at),
            Op::SetData { path, data, version } => {
                let node = self.changeable(path, WRITE, at)?;
                expect(node.version, *version)?;
                let (mzxid, mtime) = (node.mzxid, node.mtime);
                let before = Content { data: node.data.clone(), version: node.version, mzxid, mtime };
                node.version += 1;
                node.data.clone_from(data);
                (node.mzxid, node.mtime) = (at.zxid, at.time);
                let (stat, acl) = (node.stat(), node.acl.clone());
                self.remember(|| Undo::Changed(path.clone(), before));
                self.trigger(at, path, DATA_CHANGED, acl);
                Ok(Outcome::Stat(stat))
            }
            Op::SetAcl { path, acl, version } => {
                let acl = Arc::new(acl.stored(at.who)?);
                let node = self.changeable(path, ADMIN, at)?;
                expect(node.aversion, *version)?;
                node.aversion += 1;
                node.acl = acl.clone();
                let stat = self.shown(path, &self.znodes[path]).1;
                self.trigger(at, path, ACL_CHANGED, acl);
                Ok(Outcome::Stat(stat))
            }
            Op::Check { path, version } => {
                let node = self.changeable(path, READ, at)?;
                expect(node.version, *version)?;
                Ok(Outcome::Done)
            }
            Op::Keeper(KeeperOp::CreateIfNotExists { path, data, flags, acl }) => {
                match self.create(path, data, (*flags, Life::Unlimited, acl, false), at) {
                    Err(NODE_EXISTS) => Ok(Outcome::Created { path: path.clone(), stat: None }),
                    Err(NO_AUTH) if self.changeable(path, READ, at).is_ok() => {
                        Ok(Outcome::Created { path: path.clone(), stat: None })
                    }
                    other => other,
                }
            }
            Op::Keeper(KeeperOp::CheckStat { .. }) => self.read_one(op, (at.session, at.who), false),
            other => panic!("{other:?} is no write"),
        }
    }

    fn changeable(&mut self, path: &str, perm: i32, at: TxnContext<'_>) -> Result<&mut Znode, i32> {
        let node = self.znodes.get_mut(path).ok_or(NO_NODE)?;
        if node.acl.allows(perm, at.who) { Ok(node) } else { Err(NO_AUTH) }
    }

    fn create(
        &mut self,
        path: &str,
        data: &[u8],
        how: (i32, Life, &Acl, bool),
        at: TxnContext<'_>,
    ) -> Answer {
        let (flags, life, acl, with_stat) = how;
        let acl = acl.stored(at.who)?;
        let above = parent(path).to_owned();
        let births = self.changeable(&above, CREATE, at)?.births;
        let path = if matches!(flags, 2 | 3 | 6) { format!("{path}{births:010}") } else { path.to_owned() };
        if self.znodes.contains_key(&path) {
            return Err(NODE_EXISTS);
        }
        let above_node = self.changeable(&above, CREATE, at)?;
        if above_node.owner != 0 {
            return Err(NO_CHILDREN_FOR_EPHEMERALS);
        }
        let before = Above(above_node.births, above_node.pzxid);
        above_node.births += 1;
        above_node.pzxid = at.zxid;
        let owner = if matches!(flags, 1 | 3) { at.session } else { 0 };
        let node = Znode { life, ..Znode::new(data, acl, owner, at) };
        let (stat, acl) = (with_stat.then(|| node.stat()), node.acl.clone());
        self.attach(path.clone(), node);
        self.remember(|| Undo::Made(path.clone(), before));
        self.trigger(at, &path, CREATED, acl);
        self.tell_above(at, &path);
        Ok(Outcome::Created { path, stat })
    }

    fn delete(&mut self, path: &str, version: i32, at: TxnContext<'_>) -> Answer {
        let above = parent(path).to_owned();
        self.changeable(&above, DELETE, at)?;
        let node = self.znodes.get(path).ok_or(NO_NODE)?;
        expect(node.version, version)?;
        if !node.children.is_empty() {
            return Err(NOT_EMPTY);
        }
        self.remove(path, at);
        Ok(Outcome::Done)
    }

    fn remove(&mut self, path: &str, at: TxnContext<'_>) {
        let above = parent(path).to_owned();
        let Some(node) = self.detach(path) else { return };
        let acl = node.acl.clone();
        if let Some(parent) = self.znodes.get_mut(&above) {
            let before = Above(parent.births, parent.pzxid);
            parent.pzxid = at.zxid;
            self.remember(|| Undo::Removed(path.to_owned(), node, before));
        }
        self.trigger(at, path, DELETED, acl);
        self.tell_above(at, path);
    }

    /// A session ends: its ephemerals go.
    pub fn close(&mut self, at: TxnContext<'_>) {
        for path in self.ephemerals(at.session) {
            self.remove(&path, at);
        }
    }

    /// The leader removes a container or TTL znode by itself; says why it must not, if so.
    pub fn expire(&mut self, path: &str, at: TxnContext<'_>) -> Result<(), String> {
        let node = self.znodes.get(path).ok_or("it does not exist")?;
        let age = at.time - node.mtime;
        let due = match node.life {
            Life::Unlimited => false,
            Life::Container => node.births > 0 || age > NEVER_USED_MS,
            Life::Ttl(ms) => age > ms,
        };
        if !due || !node.children.is_empty() {
            return Err(format!("{:?}, changed {age} ms ago, {} children", node.life, node.children.len()));
        }
        self.remove(path, at);
        Ok(())
    }

    fn trigger(&mut self, at: TxnContext<'_>, path: &str, kind: i32, acl: Arc<Acl>) {
        self.triggers.push(Trigger { zxid: at.zxid, path: path.to_owned(), kind, acl });
    }

    fn tell_above(&mut self, at: TxnContext<'_>, path: &str) {
        if let Some(acl) = self.znodes.get(parent(path)).map(|node| node.acl.clone()) {
            self.trigger(at, parent(path), CHILDREN_CHANGED, acl);
        }
    }

    pub fn ephemerals(&self, session: i64) -> Vec<String> {
        self.owned.get(&session).into_iter().flatten().cloned().collect()
    }

    /// What a read answers now; `None` where the model knows nothing about it.
    pub fn read(&self, op: &Op, session: i64, who: &[String]) -> Option<Outcome> {
        let answer = match op {
            Op::MultiRead(ops) => Ok(Outcome::Many(
                ops.iter()
                    .map(|op| self.read_one(op, (session, who), false).unwrap_or_else(Outcome::Failed))
                    .collect(),
            )),
            Op::Keeper(KeeperOp::MultiRead(ops)) => Ok(Outcome::Many(
                ops.iter()
                    .map(|op| self.read_one(op, (session, who), true).unwrap_or_else(Outcome::Failed))
                    .collect(),
            )),
            Op::Keeper(KeeperOp::ReadFlags) => return None,
            Op::Exists { path, .. } | Op::GetData { path, .. } if path == "/" => return None,
            Op::Sync { .. } | Op::Ping | Op::SetWatches(_) | Op::AddWatch { .. } => return None,
            // What is watched, the checker of watches knows.
            Op::CheckWatches { .. } | Op::RemoveWatches { .. } => return None,
            Op::AddAuth { scheme, .. } => match scheme.as_str() {
                "digest" | "ip" => Ok(Outcome::Done),
                _ => Err(AUTH_FAILED),
            },
            other => self.read_one(other, (session, who), true),
        };
        Some(answer.unwrap_or_else(Outcome::Failed))
    }

    fn allowing(&self, path: &str, perms: i32, who: &[String]) -> Result<&Znode, i32> {
        let node = self.znodes.get(path).ok_or(NO_NODE)?;
        if node.acl.allows(perms, who) { Ok(node) } else { Err(NO_AUTH) }
    }

    fn read_one(&self, op: &Op, (session, who): (i64, &[String]), alone: bool) -> Answer {
        let readable = |path: &str| self.allowing(path, READ, who);
        Ok(match op {
            Op::Exists { path, .. } => Outcome::Stat(self.shown(path, readable(path)?).1),
            Op::GetData { path, .. } => {
                let (data, stat) = self.shown(path, readable(path)?);
                Outcome::Data { data: data.into_owned(), stat }
            }
            Op::GetChildren { path, with_stat, .. } => {
                let node = readable(path)?;
                let stat = (*with_stat && alone).then(|| self.shown(path, node).1);
                Outcome::Children { names: node.children.clone(), stat }
            }
            Op::GetAcl { path } => {
                let node = self.allowing(path, READ | ADMIN, who)?;
                Outcome::Acl { acl: node.acl.shown(who), stat: self.shown(path, node).1 }
            }
            Op::GetEphemerals { prefix } => {
                let all = self.ephemerals(session).into_iter().filter(|p| p.starts_with(prefix.as_str()));
                Outcome::Paths(all.collect())
            }
            Op::CountBelow { path } => {
                readable(path)?;
                let below = format!("{path}/");
                let paths = self.znodes.range(below.clone()..).take_while(|(p, _)| p.starts_with(&below));
                Outcome::Count(paths.count() as i32)
            }
            Op::WhoAmI { address } => {
                let users = who.iter().map(|id| ("digest".to_owned(), user(id).to_owned()));
                Outcome::Identities([("ip".to_owned(), address.clone())].into_iter().chain(users).collect())
            }
            Op::Keeper(KeeperOp::CheckStat { path, version, stat }) => {
                let actual = self.shown(path, readable(path)?).1;
                expect(actual.version, *version)?;
                if passes(stat, &actual) { Outcome::Done } else { return Err(BAD_VERSION) }
            }
            Op::Keeper(KeeperOp::List { path, only_ephemeral, details, .. }) => {
                let (parent, mut children) = (readable(path)?, BTreeMap::new());
                let (with_stat, with_data) = details.unwrap_or_default();
                let tells_more_than_names = only_ephemeral.is_some() || with_stat || with_data;
                for name in &parent.children {
                    let path = format!("{path}/{name}");
                    let node = if tells_more_than_names { readable(&path)? } else { &self.znodes[&path] };
                    if only_ephemeral.is_none_or(|wanted| wanted == (node.owner != 0)) {
                        let (data, stat) = self.shown(&path, node);
                        let child = Child {
                            stat: with_stat.then_some(stat),
                            data: with_data.then(|| data.into_owned()),
                        };
                        children.insert(name.clone(), child);
                    }
                }
                Outcome::List { children, stat: self.shown(path, parent).1 }
            }
            other => panic!("{other:?} is no read"),
        })
    }

    /// A znode's data and stat. Those of `zookeeper_stats` are the usage of the path in its name.
    fn shown<'a>(&self, path: &str, node: &'a Znode) -> (Cow<'a, [u8]>, Stat) {
        let counted = path.strip_prefix(QUOTAS).and_then(|path| path.strip_suffix("/zookeeper_stats"));
        let Some(counted) = counted else { return (Cow::Borrowed(&node.data), node.stat()) };
        let below = format!("{counted}/");
        let all = self.znodes.get(counted).into_iter().chain(
            self.znodes
                .range(below.clone()..)
                .take_while(|(path, _)| path.starts_with(&below))
                .map(|(_, n)| n),
        );
        let (count, bytes) = all.fold((0, 0), |(count, bytes), node| (count + 1, bytes + node.data.len()));
        let text = format!("count={count},bytes={bytes}").into_bytes();
        let stat = Stat { data_length: text.len() as i32, ..node.stat() };
        (Cow::Owned(text), stat)
    }

    /// All znodes that clients made: path, data, ACL, and stat.
    pub fn all(&self) -> impl Iterator<Item = (&str, Cow<'_, [u8]>, &Acl, Stat)> {
        let made = self.znodes.iter().filter(|(path, _)| !["/", QUOTAS].contains(&path.as_str()));
        made.map(|(path, node)| {
            let (data, stat) = self.shown(path, node);
            (path.as_str(), data, &*node.acl, stat)
        })
    }
}

fn expect(version: i32, expected: i32) -> Result<(), i32> {
    if expected == -1 || expected == version { Ok(()) } else { Err(BAD_VERSION) }
}
