//! Compares a source with a target, and makes the requests that bring the target in line. Nothing is written to servers here.
//!
//! Creates and changes come first, then deletes, and last the ACLs that might lock the importer out. Until then such a znode has a
//! *working ACL*: the final one, the importer's identities, and a marker entry without permissions. So the run after an interrupted
//! one can read and compare all that was written, and concludes nothing about what it cannot read.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::access::{IdentityNeed, Servers, failure};
use super::checks::{Checks, LISTED_MAX};
use super::open::Reading;
use super::progress::counted;
use super::recovery::{Recovery, Replaced, diff_heading};
use super::source::{Source, is_ephemeral, next_pair};
use super::spool::{Phase, Spool, Stage};
use super::values::value_diff;
use zkctl_client::subtree::path::{absolute, is_below, relative};
use zkctl_client::subtree::{DEFAULT_RATE, Hidden, Mode, Znode, acl_buf};
use zkctl_client::{AclItem, ClientError, CreateMode, ErrorCode, Stat};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::{Finding, Severity};
use zkctl_proto::jute;
use zkctl_proto::limits::JUTE_MAX_BUFFER;
use zkctl_proto::wire::acl::{AclBuf, AclEntry, perms};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::{CreateRequest, PathIntRequest, SetAclRequest, SetDataRequest};

const MARKER: AclEntry<'static> = AclEntry { perms: 0, scheme: b"digest", id: b"zkctl-import:unfinished" };
const IMPORTER: AclEntry<'static> = AclEntry { perms: perms::ALL, scheme: b"auth", id: b"" };
const AFTER_EPHEMERAL: &str =
    "run the command again when the session that owns the ephemeral znode has ended";
/// The digits of a sequential znode's number.
const SEQUENCE_DIGITS: usize = 10;
/// If the sequence counters need longer, the user must say whether to advance them.
const ADVANCE_SECONDS_MAX: u64 = 60;
/// A subtree that takes more memory is not kept for the undo of its deletion, but read again.
const KEPT_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Copy, Default)]
pub struct PlanOptions {
    pub prunes: bool,
    pub advances_counters: bool,
    /// The plan lists every change, and cannot be applied.
    pub is_dry_run: bool,
    /// Znodes that exist keep their values and ACLs.
    pub only_missing: bool,
    /// Pruning leaves the subtrees alone that an export marks as unreadable, instead of failing.
    pub keeps_unreadable: bool,
    /// Advances the sequence counters of new znodes, and the counters that would collide with a child, if that is quick.
    /// `advances_counters` advances all counters, however long it takes.
    pub restores_counters: bool,
    pub shows_values: bool,
    /// The values of changed znodes are shown, with the times at which they were written.
    pub shows_changes: bool,
    /// Set if the source is an earlier state of the target.
    pub recovery: Option<Recovery>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Create,
    Change {
        data: bool,
        acl: bool,
    },
    Delete,
    /// Raises the sequence counter to this number.
    Advance(i64),
}

#[derive(Default)]
pub struct Plan {
    /// Actions with their paths in the target, and how the value changes if the plan shows that.
    pub listed: Vec<(Action, String, Option<String>)>,
    pub creates: u64,
    pub changes: u64,
    pub deletes: u64,
    pub advances: u64,
    pub unchanged: u64,
    pub notes: Vec<String>,
    /// The unreadable paths of both sides that are left out.
    pub skipped: Vec<String>,
    pub findings: Vec<Finding>,
    pub(super) top: String,
    pub(super) spool: Spool,
    pub(super) identity: IdentityNeed,
    /// Whether the target is saved for an undo even if znodes are only created.
    pub(super) saves_before_creates: bool,
    /// The first znode that is deleted although this client cannot read all of it.
    pub(super) unreadable_deletion: Option<String>,
    /// All znodes of the target, as the plan has seen them.
    pub(super) kept: Option<Vec<Znode>>,
}

impl Plan {
    pub fn actions(&self) -> u64 {
        self.creates + self.changes + self.deletes + self.advances
    }

    /// Why the plan cannot be applied.
    pub fn refusal(&self) -> Option<Failure> {
        let finding = self.findings.iter().find(|finding| finding.severity == Severity::Error)?;
        Some(finding.clone().into_failure(exit::FAILED).state("nothing was changed"))
    }
}

/// A znode of the target whose descendants are being planned.
#[derive(Default)]
struct Frame {
    path: String,
    /// The final ACL, and the version of the one that it replaces.
    closing: Option<(Arc<[AclItem]>, i32)>,
    /// For a znode to prune, as it was seen. It has its value only if that is shown.
    pruned: Option<(Stat, Option<Vec<u8>>)>,
    is_new: bool,
    /// The number that the target would give to the next sequential child.
    counter: i64,
    /// The same in the source; 0 if it is unknown.
    source_counter: i64,
    /// The highest number among the source's sequential children.
    highest: Option<i64>,
}

/// Counts for the plan's notes.
#[derive(Default)]
struct Tally {
    ephemerals: u64,
    extra: u64,
    /// Znodes that differ, and stay because only missing ones are written.
    different: u64,
    /// New znodes whose sequence counter stays below the source's.
    lower_counters: u64,
    counter_steps: u64,
    /// The first znode whose new ACL may take READ or ADMIN from the importer.
    locked: Option<String>,
    replaced: Replaced,
}

#[derive(Default)]
struct Planner {
    options: PlanOptions,
    /// The importer's schemes and names.
    identities: Vec<(String, String)>,
    is_super: bool,
    frames: Vec<Frame>,
    /// The target's ancestors with a working ACL, outermost first: path, final ACL, and the version of the working one.
    unclosed_ancestors: Vec<(String, Arc<[AclItem]>, i32)>,
    tally: Tally,
    checks: Checks,
    plan: Plan,
}

/// Plans to make `top` on `servers` equal to `source`.
pub async fn plan(
    reading: &Reading<'_>,
    source: &mut Source,
    (servers, top): (&mut Servers, &str),
    options: PlanOptions,
) -> Result<Plan, Failure> {
    if relative("/zookeeper", top).is_some() {
        let what = "/zookeeper is reserved for the servers, so zkctl does not write to it";
        return Err(Finding::error(what, "choose another target").into_failure(exit::USAGE));
    }
    servers.identify(IdentityNeed::None).await?;
    let mut planner = Planner::new(top, options, servers.identities().await)?;
    let mut target = reading.live(servers, top)?;
    source.skips_unreadable &= !options.prunes || options.keeps_unreadable;
    if source.peek().await?.is_some_and(|first| first.path.is_empty() && is_ephemeral(first)) {
        let what = format!("{} is an ephemeral znode, which cannot be copied or recovered", source.top);
        let fix = "let the application that owns the znode create it again";
        return Err(Finding::error(what, fix).into_failure(exit::FAILED));
    }
    let has_top = target.peek().await?.is_some();
    planner.plan.saves_before_creates = has_top && options.recovery == Some(Recovery::AtMoment);
    let ancestor_acls = std::mem::take(&mut source.ancestor_acls);
    planner.resume_ancestors(servers, &ancestor_acls, has_top).await?;
    if !has_top && let Some(first) = source.peek().await?.filter(|first| first.hidden.is_none()) {
        planner.create_ancestors(servers, &ancestor_acls, &first.acl).await?;
    }
    loop {
        let (wanted, found) = next_pair(source, &mut target).await?;
        let Some(either) = wanted.as_ref().or(found.as_ref()) else { break };
        planner.leave(Some(&either.path))?;
        if !planner.visit([source, &mut target], wanted.as_ref(), found.as_ref()).await? {
            if wanted.is_some()
                && found
                    .as_ref()
                    .is_some_and(|top| top.path.is_empty() && (is_ephemeral(top) || top.hidden.is_some()))
            {
                let what =
                    format!("nothing can be written, since {top} itself is an ephemeral or cannot be read");
                planner.plan.findings.push(Finding::error(
                    what,
                    "choose another target, or pass an identity that may read it",
                ));
            }
            source.skip_below(either);
            target.skip_below(either);
        }
    }
    planner.leave(None)?;
    planner.close_ancestors()?;
    source.end();
    planner.explain(source, reading.rate);
    let Planner { mut plan, checks, .. } = planner;
    plan.skipped = [source.skipped.as_slice(), &target.skipped].concat();
    plan.findings.extend(checks.finish(&servers.client).await?);
    Ok(plan)
}

/// Plans to delete `top` and all below it, ephemerals too.
pub async fn plan_deletion(
    reading: &Reading<'_>,
    (servers, top): (&mut Servers, &str),
    is_dry_run: bool,
) -> Result<Plan, Failure> {
    if top == "/" || relative("/zookeeper", top).is_some() {
        let what = format!("{top} belongs to the servers, and cannot be deleted");
        return Err(Finding::error(what, "name another znode").into_failure(exit::USAGE));
    }
    let options = PlanOptions { prunes: true, is_dry_run, ..PlanOptions::default() };
    let mut planner = Planner::new(top, options, Vec::new())?;
    let mut target = reading.live(servers, top)?;
    if target.peek().await?.is_none() {
        return Err(Failure::new(exit::NO_ZNODE, format!("{top} does not exist")));
    }
    let (mut kept, mut kept_bytes) = (Some(Vec::new()), 0);
    while let Some(found) = target.next().await? {
        planner.leave(Some(&found.path))?;
        if is_ephemeral(&found) {
            let what = format!(
                "{} is an ephemeral of an open session, and an undo cannot restore it",
                target.path(&found)
            );
            planner.checks.add(
                "ephemerals",
                Finding::warning(
                    what,
                    "if the client that owns this znode still relies on it, stop the client first",
                ),
            );
        }
        planner.prune(&mut target, &found).map_err(|failure| {
            failure.state("nothing was changed").next("pass an identity with --auth, --user or --cert")
        })?;
        kept_bytes += size_of::<Znode>() + found.path.len() + found.data.as_ref().map_or(0, Vec::len);
        match &mut kept {
            Some(znodes) if kept_bytes <= KEPT_BYTES_MAX => znodes.push(found),
            _ => kept = None,
        }
    }
    planner.leave(None)?;
    planner.plan.kept = kept;
    target.end();
    let Planner { mut plan, checks, .. } = planner;
    plan.findings.extend(checks.finish(&servers.client).await?);
    Ok(plan)
}

/// The stored cversion, from the one that clients see.
fn counter(stat: &Stat) -> i64 {
    (i64::from(stat.cversion as u32) + i64::from(stat.num_children)) / 2
}

/// The number at the end of a name, if a server may have given it. Names that end in a Unix time look alike, so a number of ten
/// significant digits counts only if the parent's counter has passed it.
fn sequence_number(path: &str, parent_counter: i64) -> Option<i64> {
    let digits = path.get(path.len().checked_sub(SEQUENCE_DIGITS)?..)?;
    let number = digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    (digits.starts_with('0') || number < parent_counter).then_some(number)
}

fn is_open(acl: &[AclItem]) -> bool {
    acl.iter().any(|item| item.scheme == "world" && item.perms & perms::ALL == perms::ALL)
}

fn is_working(acl: &[AclItem]) -> bool {
    acl.last().is_some_and(|item| item.id.as_bytes().starts_with(MARKER.id))
}

impl Planner {
    fn new(top: &str, options: PlanOptions, identities: Vec<(String, String)>) -> Result<Planner, Failure> {
        let plan = Plan { top: top.into(), spool: Spool::new(!options.is_dry_run)?, ..Plan::default() };
        let is_super = identities.iter().any(|(scheme, _)| scheme == "super");
        let checks = Checks::new(options.is_dry_run);
        Ok(Planner { options, identities, is_super, checks, plan, ..Planner::default() })
    }

    /// Whether an ACL might keep the importer from reading or writing. It cannot know which entries match it.
    fn closes(&self, acl: &[AclItem]) -> bool {
        !self.is_super && !is_open(acl)
    }

    /// The permissions that the importer can expect from an ACL.
    fn granted(&self, acl: &[AclItem]) -> i32 {
        let is_mine = |item: &&AclItem| {
            let name = item
                .id
                .split_once(':')
                .filter(|_| item.scheme == "digest")
                .map_or(&*item.id, |(user, _)| user);
            item.scheme == "world"
                || self.identities.iter().any(|(scheme, own)| *scheme == item.scheme && own == name)
        };
        acl.iter().filter(is_mine).fold(0, |all, item| all | item.perms)
    }

    /// Notes an ACL that is written. An undo has to read and replace it.
    fn check_acl(&mut self, path: &str, acl: &Arc<[AclItem]>) {
        self.checks.acl(path, acl);
        let needed = perms::READ | perms::ADMIN;
        if self.tally.locked.is_none() && self.closes(acl) && self.granted(acl) & needed != needed {
            self.tally.locked = Some(path.into());
        }
    }

    /// Whether the importer can expect to read all of a znode with this ACL. If it is wrong, a second run fails.
    fn can_read(&self, acl: &[AclItem]) -> bool {
        let granted = self.granted(acl);
        let has_digest = acl.iter().any(|item| item.scheme == "digest");
        granted & perms::READ != 0 && (granted & perms::ADMIN != 0 || !has_digest)
    }

    /// With a need, the working ACL.
    fn encoded(&mut self, acl: &[AclItem], need: IdentityNeed) -> AclBuf {
        let mut list = acl_buf(acl);
        if need != IdentityNeed::None {
            self.plan.identity = self.plan.identity.max(need);
            list.push(IMPORTER);
            list.push(MARKER);
        }
        list
    }

    /// `values` are the old and the new one.
    fn record(&mut self, action: Action, path: &str, [old, new]: [Option<&[u8]>; 2]) {
        let count = match action {
            Action::Create => &mut self.plan.creates,
            Action::Change { .. } => &mut self.plan.changes,
            Action::Delete => &mut self.plan.deletes,
            Action::Advance(_) => &mut self.plan.advances,
        };
        *count += 1;
        if self.options.is_dry_run || *count <= LISTED_MAX {
            let shows_value = self.options.shows_values
                || self.options.shows_changes && matches!(action, Action::Change { data: true, .. });
            self.plan.listed.push((action, path.into(), shows_value.then(|| value_diff(old, new))));
        }
    }

    /// Creates the missing ancestors of the target, without values. Each gets the ACL that the source has for the same path, or else
    /// `top_acl`, that of the subtree's top.
    async fn create_ancestors(
        &mut self,
        servers: &Servers,
        known: &BTreeMap<String, Arc<[AclItem]>>,
        top_acl: &Arc<[AclItem]>,
    ) -> Result<(), Failure> {
        let top = self.plan.top.clone();
        for path in top.match_indices('/').skip(1).map(|(end, _)| &top[..end]) {
            match servers.client.exists(path).await {
                Ok(None) => {}
                Ok(Some(_)) | Err(ClientError::Server(ErrorCode::NOAUTH)) => continue,
                Err(why) => return Err(failure(why)),
            }
            let (acl, reason) = match known.get(path) {
                Some(acl) => (acl, "as it is in the source"),
                None if self.closes(top_acl) => {
                    let what = format!("the target's ancestor {path} does not exist");
                    let fix = "create the ancestor with a suitable ACL, or include the ancestor in the copy";
                    return Err(Finding::error(what, fix).into_failure(exit::FAILED));
                }
                None => (top_acl, "like the top of the copied subtree"),
            };
            if acl.iter().any(|item| item.scheme == "world" && item.perms & !perms::READ != 0) {
                let what = format!("the missing parent {path} is created open to everyone, {reason}");
                let fix = "to protect it, first create it with `zkctl create --acl`";
                self.checks.add("open parents", Finding::warning(what, fix));
            }
            let need = if self.closes(acl) { IdentityNeed::ForParents } else { IdentityNeed::None };
            self.push_create(path, &Znode { acl: Arc::clone(acl), ..Znode::default() }, need)?;
            if need != IdentityNeed::None {
                self.unclosed_ancestors.push((path.into(), Arc::clone(acl), 0));
            }
        }
        Ok(())
    }

    /// Finds the ancestors that an interrupted run has left with a working ACL.
    async fn resume_ancestors(
        &mut self,
        servers: &Servers,
        known: &BTreeMap<String, Arc<[AclItem]>>,
        has_top: bool,
    ) -> Result<(), Failure> {
        let top = self.plan.top.clone();
        for (path, acl) in known.iter().filter(|(path, _)| is_below(path, &top)) {
            match servers.client.acl(path).await {
                Ok((found, stat)) if is_working(&found) => {
                    // A change makes the command save the top, which must then exist.
                    if has_top {
                        self.record(Action::Change { data: false, acl: true }, path, [None, None]);
                    }
                    self.unclosed_ancestors.push((path.clone(), Arc::clone(acl), stat.aversion));
                }
                Ok(_) | Err(ClientError::Server(ErrorCode::NONODE | ErrorCode::NOAUTH)) => {}
                Err(why) => return Err(failure(why)),
            }
        }
        Ok(())
    }

    /// Gives the ancestors their final ACLs, after everything below them.
    fn close_ancestors(&mut self) -> Result<(), Failure> {
        while let Some((path, acl, version)) = self.unclosed_ancestors.pop() {
            let list = self.encoded(&acl, IdentityNeed::None);
            self.push_acl((Phase::Close, Stage::Close), &path, &list, version)?;
        }
        Ok(())
    }

    /// Plans one path. Returns whether its descendants are to be planned too.
    async fn visit(
        &mut self,
        [source, target]: [&mut Source; 2],
        wanted: Option<&Znode>,
        found: Option<&Znode>,
    ) -> Result<bool, Failure> {
        if wanted.or(found).is_some_and(|znode| source.is_system(znode) || target.is_system(znode)) {
            return Ok(false);
        }
        let Some(wanted) = wanted.filter(|wanted| !is_ephemeral(wanted)) else {
            self.tally.ephemerals += u64::from(wanted.is_some());
            return found.map_or(Ok(false), |found| self.extra(target, found));
        };
        if !source.is_visible(wanted)? {
            return Ok(false);
        }
        if let Some(parent) = self.frames.last_mut() {
            parent.highest = parent.highest.max(sequence_number(&wanted.path, parent.source_counter));
            parent.counter += i64::from(found.is_none());
        }
        if let Some(found) = found {
            if is_ephemeral(found) {
                let text = "is an ephemeral in the target; it stays, and nothing is written at or below it";
                self.checks.add(
                    "ephemerals",
                    Finding::warning(format!("{} {text}", target.path(found)), AFTER_EPHEMERAL),
                );
                return Ok(false);
            }
            let needs_acl = !self.options.only_missing || found.hidden != Some(Hidden::Masked);
            if needs_acl && !target.is_visible(found)? {
                return Ok(false);
            }
        }
        let is_parent = source.peek().await?.is_some_and(|next| is_below(&wanted.path, &next.path));
        // The servers delete an empty container once it has had a child.
        let source_counter =
            if is_parent || wanted.mode != Mode::Container { counter(&wanted.stat) } else { 0 };
        let advances = self.options.advances_counters || self.options.restores_counters && found.is_none();
        let gets_children = is_parent || advances && source_counter > 0;
        let mut frame = match found {
            None => self.create(wanted, gets_children)?,
            Some(found) => self.change(wanted, found, gets_children)?,
        };
        (frame.path, frame.source_counter) = (wanted.path.clone(), source_counter);
        self.frames.push(frame);
        Ok(true)
    }

    /// Plans a znode that only the target has.
    fn extra(&mut self, target: &mut Source, found: &Znode) -> Result<bool, Failure> {
        if is_ephemeral(found) {
            let outermost = self.frames.iter().find(|frame| frame.pruned.is_some());
            if let Some(kept) = outermost.map(|frame| absolute(&self.plan.top, &frame.path)) {
                let what =
                    format!("{kept} is not deleted: it contains the ephemeral znode {}", target.path(found));
                self.checks.add("ephemerals", Finding::warning(what, AFTER_EPHEMERAL));
            }
            self.frames.iter_mut().for_each(|frame| frame.pruned = None);
            return Ok(false);
        }
        if !self.options.prunes || found.path.is_empty() {
            self.tally.extra += 1;
            return Ok(false);
        }
        self.prune(target, found).map(|()| true)
    }

    /// Plans to delete a znode after its descendants. Fails if it cannot be read.
    fn prune(&mut self, target: &mut Source, found: &Znode) -> Result<(), Failure> {
        if found.hidden == Some(Hidden::Unreadable) {
            target.is_visible(found)?;
        }
        if found.hidden.is_some() {
            self.plan.unreadable_deletion.get_or_insert_with(|| target.path(found));
        }
        let pruned = Some((found.stat, found.data.as_ref().filter(|_| self.options.shows_values).cloned()));
        self.frames.push(Frame { path: found.path.clone(), pruned, ..Frame::default() });
        Ok(())
    }

    /// Spools a request that carries a value. No server tells its `jute.maxbuffer`.
    fn push_value(&mut self, op: OpCode, path: &str, body: impl FnOnce(&mut Vec<u8>)) -> Result<(), Failure> {
        let bytes = self.plan.spool.push((Phase::Copy, Stage::Write, op), path, body)?;
        if bytes > JUTE_MAX_BUFFER {
            let what = format!(
                "writing {path} takes {bytes} bytes, more than the default jute.maxbuffer of {JUTE_MAX_BUFFER}"
            );
            self.checks.add(
                "large values",
                Finding::warning(
                    what,
                    "the command will fail at that znode, unless the target has a higher limit",
                ),
            );
        }
        Ok(())
    }

    fn push_create(&mut self, path: &str, znode: &Znode, need: IdentityNeed) -> Result<(), Failure> {
        let (op, mode, ttl_ms) = match znode.mode {
            Mode::Container => (OpCode::CreateContainer, CreateMode::Container, None),
            Mode::Ttl(ms) => (OpCode::CreateTtl, CreateMode::PersistentWithTtl, Some(ms)),
            Mode::Persistent | Mode::Ephemeral => (OpCode::Create, CreateMode::Persistent, None),
        };
        let (data, acl) = (znode.data.as_deref(), self.encoded(&znode.acl, need));
        self.record(Action::Create, path, [None, data]);
        self.check_acl(path, &znode.acl);
        let request = CreateRequest { path, data, acl: acl.list(), flags: mode as i32, ttl_ms };
        self.push_value(op, path, |out| request.encode(out))
    }

    fn push_acl(
        &mut self,
        (phase, stage): (Phase, Stage),
        path: &str,
        acl: &AclBuf,
        version: i32,
    ) -> Result<(), Failure> {
        let request = SetAclRequest { path, acl: acl.list(), version };
        self.plan.spool.push((phase, stage, OpCode::SetAcl), path, |out| request.encode(out)).map(drop)
    }

    fn push_verify(&mut self, phase: Phase, path: &str, stat: &Stat) -> Result<(), Failure> {
        let seen = [stat.czxid, stat.mzxid, stat.aversion.into()];
        let body = |out: &mut Vec<u8>| seen.into_iter().for_each(|n| jute::put_i64(out, n));
        self.plan.spool.push((phase, Stage::Verify, OpCode::Exists), path, body).map(drop)
    }

    fn create(&mut self, wanted: &Znode, gets_children: bool) -> Result<Frame, Failure> {
        let need = match self.closes(&wanted.acl) {
            true if gets_children => IdentityNeed::ForParents,
            true if !self.can_read(&wanted.acl) => IdentityNeed::ForLeaves,
            _ => IdentityNeed::None,
        };
        self.push_create(&absolute(&self.plan.top, &wanted.path), wanted, need)?;
        let closing = (need != IdentityNeed::None).then(|| (Arc::clone(&wanted.acl), 0));
        Ok(Frame { closing, is_new: true, ..Frame::default() })
    }

    fn change(&mut self, wanted: &Znode, found: &Znode, gets_children: bool) -> Result<Frame, Failure> {
        let (path, stat) = (absolute(&self.plan.top, &wanted.path), &found.stat);
        let (data, acl) = (wanted.data != found.data, wanted.acl != found.acl && found.hidden.is_none());
        let mut frame = Frame { counter: counter(stat), ..Frame::default() };
        // A working ACL is not what existed, but what an interrupted run has left.
        let is_kept = self.options.only_missing && !is_working(&found.acl);
        if is_kept || !data && !acl {
            self.plan.unchanged += 1;
            self.tally.different += u64::from(data || acl);
            return Ok(frame);
        }
        let data = data && !self.options.only_missing;
        let values = [found, wanted].map(|znode| znode.data.as_deref().filter(|_| data));
        let at = self.plan.listed.len();
        self.record(Action::Change { data, acl }, &path, values);
        if data {
            self.tally.replaced.add(&path, &wanted.stat, stat);
            if let Some((.., Some(diff))) =
                self.plan.listed.get_mut(at).filter(|_| self.options.shows_changes)
            {
                diff.insert_str(0, &diff_heading(&wanted.stat, stat));
            }
        }
        self.push_verify(Phase::Copy, &path, stat)?;
        if acl {
            self.check_acl(&path, &wanted.acl);
            let (closes, mut version) = (self.closes(&wanted.acl), stat.aversion);
            if !closes || data || gets_children || stat.num_children > 0 {
                let list = self
                    .encoded(&wanted.acl, if closes { IdentityNeed::ForParents } else { IdentityNeed::None });
                self.push_acl((Phase::Copy, Stage::Protect), &path, &list, version)?;
                version = version.wrapping_add(1);
            }
            frame.closing = closes.then(|| (Arc::clone(&wanted.acl), version));
        }
        if data {
            let request = SetDataRequest { path: &path, data: wanted.data.as_deref(), version: stat.version };
            self.push_value(OpCode::SetData, &path, |out| request.encode(out))?;
        }
        Ok(frame)
    }

    /// Completes the znodes that are no ancestors of `next`.
    fn leave(&mut self, next: Option<&str>) -> Result<(), Failure> {
        while let Some(frame) =
            self.frames.pop_if(|frame| next.is_none_or(|next| !is_below(&frame.path, next)))
        {
            let path = absolute(&self.plan.top, &frame.path);
            if let Some((stat, value)) = &frame.pruned {
                self.record(Action::Delete, &path, [value.as_deref(), None]);
                self.push_verify(Phase::Prune, &path, stat)?;
                let request = PathIntRequest { path: &path, value: stat.version };
                self.plan
                    .spool
                    .push((Phase::Prune, Stage::Write, OpCode::Delete), &path, |out| request.encode(out))?;
            }
            self.advance(&path, &frame)?;
            if let Some((acl, version)) = frame.closing {
                let list = self.encoded(&acl, IdentityNeed::None);
                self.push_acl((Phase::Close, Stage::Close), &path, &list, version)?;
            }
        }
        Ok(())
    }

    /// Plans a sequence counter, when the znode's children are known.
    fn advance(&mut self, path: &str, frame: &Frame) -> Result<(), Failure> {
        let (counter, wanted) =
            (frame.counter, frame.highest.map_or(0, |highest| highest + 1).max(frame.source_counter));
        if wanted <= counter {
            return Ok(());
        }
        let colliding = frame.highest.filter(|highest| *highest >= counter);
        let is_needed = frame.is_new || colliding.is_some();
        if self.options.advances_counters || self.options.restores_counters && is_needed {
            self.record(Action::Advance(wanted), path, [None, None]);
            self.tally.counter_steps += (wanted - counter) as u64;
            let steps = |out: &mut Vec<u8>| jute::put_i64(out, wanted - counter);
            self.plan.spool.push((Phase::Copy, Stage::Advance, OpCode::Multi), path, steps)?;
        } else if let Some(highest) = colliding {
            let what = format!(
                "the sequence counter of {path} would collide with its children: the next number is \
                 {counter}, and the children's numbers reach {highest}"
            );
            let fix = "to raise it later, repeat the command with --only-missing --advance-counters";
            self.checks.add("sequence counters", Finding::warning(what, fix));
        } else {
            self.tally.lower_counters += u64::from(frame.is_new);
        }
        Ok(())
    }

    /// Adds the notes and warnings about the whole plan.
    fn explain(&mut self, source: &Source, rate: u32) {
        if let Some(path) = self.tally.locked.take().filter(|_| self.plan.changes + self.plan.deletes > 0) {
            let what = format!(
                "this client may be unable to undo the change: the new ACL of {path} denies the client the READ or \
                 ADMIN permission"
            );
            self.checks.add(
                "undo",
                Finding::warning(
                    what,
                    "the undo then needs an identity that has both permissions, or a super user",
                ),
            );
        }
        let discarded = |recovery| self.tally.replaced.warning(recovery, self.plan.actions());
        if let Some(finding) = self.options.recovery.and_then(discarded) {
            self.checks.add("newer values", finding);
        }
        let Tally { ephemerals, extra, different, lower_counters, counter_steps, .. } = self.tally;
        let (writes, rate) =
            (self.plan.creates + self.plan.changes > 0, if rate == 0 { DEFAULT_RATE } else { rate });
        let seconds = counter_steps.div_ceil(rate.into());
        let cost =
            format!("{}: about {} at {rate} a second", counted(counter_steps, "step"), roughly(seconds));
        let needs_choice = seconds > ADVANCE_SECONDS_MAX && !self.options.advances_counters;
        if needs_choice {
            let fix = "pass --advance-counters to spend that time; or pass --no-advance-counters, after which sequential creates \
                       reuse numbers, and fail if their number is taken";
            let what = format!("advancing the sequence counters would take {cost}");
            self.checks.add("slow counters", Finding::error(what, fix));
        }
        let loses_counters = source.is_export() && self.plan.creates + self.plan.advances > 0;
        let mut note = |holds: bool, text: String| self.plan.notes.extend(holds.then_some(text));
        note(writes, "zxids, times and versions cannot be restored; the servers assign new values".into());
        note(
            writes && source.is_live(),
            "a copy from running servers is not a point-in-time snapshot, and container and TTL znodes are copied as \
             persistent znodes"
                .into(),
        );
        note(ephemerals > 0, format!("left out: {}", counted(ephemerals, "ephemeral")));
        note(
            extra > 0,
            format!(
                "kept: {} that only the target has; --prune deletes such subtrees",
                counted(extra, "subtree")
            ),
        );
        note(
            different > 0,
            format!(
                "kept: {} whose value or ACL differs from the source; without --only-missing, such znodes are changed too",
                counted(different, "znode")
            ),
        );
        note(
            loses_counters,
            "an export has no sequence counters, so a counter can be advanced only past the highest exported child, and \
             a drained queue starts at 0"
                .into(),
        );
        let lower = counted(lower_counters, "sequence counter");
        note(
            lower_counters > 0,
            format!("{lower} will be lower than in the source; --advance-counters raises them"),
        );
        note(counter_steps > 0 && !needs_choice, format!("advancing the counters takes {cost}"));
    }
}

fn roughly(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds.div_ceil(60)),
        _ => format!("{} h", seconds.div_ceil(3600)),
    }
}
