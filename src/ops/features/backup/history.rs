//! The snapshots and txn logs of a backup, a data directory or a host, and the database that they give at any moment.
//!
//! The files are only read: a database is rebuilt from copies in a staging directory.

use std::cmp::Ordering;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::archive::unpack;
use super::fetch::{self, Starts};
use super::shelf::backups_in;
use super::source::{Listed, choose, last_txn, logs, needed, serves};
use super::store::Stage;
use crate::base::advice::Advice;
use crate::base::failure::{Failure, exit};
use crate::base::support::names_in;
use crate::features::files::kind::tail;
use crate::features::files::txn_log_file;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::FactsTimeout;
use crate::inventory::Node;
use crate::runner::event::Event;
use crate::runner::job::{Context, Job};
use zkctl_proto::format::contents::Contents;
use zkctl_proto::format::files::{INNER_LOG, SnapshotName, parse};
use zkctl_proto::time::time_text;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Zxid;

/// How long a host may take to accept the connection, and again to answer. The files of the others are read then.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(1800);

/// A moment of the past: the last txn that counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Zxid(Zxid),
    /// Milliseconds since 1970.
    Time(i64),
}

/// A warning if `moment` is a zxid, and the database that was rebuilt for it ends with another one.
pub fn missed(moment: Option<Moment>, last: Zxid) -> Option<String> {
    let Some(Moment::Zxid(zxid)) = moment else { return None };
    let text = format!(
        "the logs have no txn {zxid}, and the closest earlier txn is {last}. If the requested txn ever existed, a log \
         is missing"
    );
    (zxid != last && zxid.counter() > 0).then_some(text)
}

/// A warning if `moment` is a time after which the files may lack writes. `has_later_txn` says that they reach beyond the moment.
/// `taken` is when they were backed up: they have every write until then.
pub fn beyond_end(
    moment: Option<Moment>,
    contents: &Contents,
    has_later_txn: bool,
    taken: Option<&str>,
) -> Option<String> {
    let Some(Moment::Time(ms)) = moment.filter(|_| !has_later_txn) else { return None };
    let wanted = time_text(ms);
    // Both times are in UTC with whole seconds, so they compare as text.
    let (end, known_until) = match (taken, &contents.last_time) {
        (Some(taken), _) => (format!("the backup was taken at {taken}"), taken),
        (None, Some(time)) => (format!("the txn logs end at {time}"), time.as_str()),
        (None, None) => ("there is no txn after the snapshot".to_owned(), ""),
    };
    (known_until < wanted.as_str())
        .then(|| format!("{end}, so any writes between then and {wanted} are missing"))
}

/// The last txn of a history.
pub(crate) struct End {
    pub(crate) zxid: Zxid,
    /// `None` if only a snapshot has that txn.
    header: Option<TxnHeader>,
}

/// A database at one moment.
pub struct Rebuilt {
    /// The bytes of a snapshot file.
    pub snapshot: Vec<u8>,
    pub contents: Contents,
    /// The first txn of the logs that it does not include.
    pub next: Option<Zxid>,
}

/// Reads one snapshot and its logs below a directory, to their end or to a moment. It may change these files.
pub type Rebuild = fn(&Path, Option<Moment>) -> Result<Rebuilt, String>;

pub struct History<'a> {
    files: Vec<Listed>,
    /// Where the files are, unless on this machine.
    host: Option<(&'a Job<'a>, &'a Node)>,
    stage: Stage,
    /// The logs are from another directory than the snapshots.
    pub(super) has_logs_from_elsewhere: bool,
    /// When the files were backed up, if they are a backup's.
    pub taken: Option<String>,
}

/// The snapshots and logs in a directory.
pub(super) fn list(dir: &Path) -> io::Result<Vec<Listed>> {
    let mut files = Vec::new();
    for name in names_in(dir)? {
        let path = dir.join(&name);
        let (bytes, end) = match SnapshotName::parse(&name) {
            Some(_) => tail(&path)?,
            None if parse(&name, "log").is_some() => Default::default(),
            None => continue,
        };
        files.push(Listed { path: path.display().to_string(), bytes, end });
    }
    Ok(files)
}

pub(super) fn first_zxid(log: &Listed) -> Option<Zxid> {
    parse(log.name(), "log")
}

fn snapshot_zxid(file: &Listed) -> Option<Zxid> {
    SnapshotName::parse(file.name()).map(|name| name.zxid)
}

/// `dir/version-2`, or `dir` itself if it has snapshots or logs.
pub fn database_dir(dir: &Path) -> Option<PathBuf> {
    let below = dir.join("version-2");
    let is_database = || dir.ends_with("version-2") || list(dir).is_ok_and(|files| !files.is_empty());
    if below.is_dir() { Some(below) } else { is_database().then(|| dir.to_owned()) }
}

/// The name of a directory that `restore` or `--set-aside` has kept, if `dir` is one.
pub(super) fn aside_name(dir: &Path) -> Option<&str> {
    dir.file_name()?.to_str().filter(|name| name.starts_with("version-2."))
}

pub fn only_one_moment(name: &str) -> Failure {
    let what = format!("{name} holds only one point in time; earlier points need txn logs");
    Failure::new(exit::USAGE, what).next("name a backup or a data directory")
}

fn stage() -> Result<Stage, String> {
    Stage::new(&std::env::temp_dir()).map_err(|failure| failure.what.clone())
}

impl<'a> History<'a> {
    fn new(files: Vec<Listed>, stage: Stage) -> History<'a> {
        History { files, host: None, stage, has_logs_from_elsewhere: false, taken: None }
    }

    /// Unpacks and verifies a backup.
    pub fn of_backup(archive: impl Read) -> Result<History<'static>, String> {
        let stage = stage()?;
        let manifest = unpack(archive, Some(&stage.0)).map_err(|error| error.to_string())?;
        let files = list(&stage.0.join("version-2")).map_err(|error| error.to_string())?;
        Ok(History { taken: Some(manifest.taken), ..History::new(files, stage) })
    }

    /// `log_dir` is `dataLogDir`. Without it, logs are looked for in `data`, then where the zkctl image keeps them inside it, then in
    /// the directory that zkctl and the common images have beside it. The logs of a database that was set aside have its name in that directory.
    pub fn of_directory(data: &Path, log_dir: Option<&Path>) -> Result<History<'static>, String> {
        let listed = |dir: &Path| {
            let none = if dir == data { "it is not a dataDir" } else { "--log-dir is not a dataLogDir" };
            let none = || match backups_in(dir).pop() {
                Some((newest, _)) => {
                    format!("{none}, but a directory of backups; name one file, such as {}", newest.display())
                }
                None => format!("{none}: it has no version-2 directory, snapshots or txn logs"),
            };
            list(&database_dir(dir).ok_or_else(none)?).map_err(|error| format!("{}: {error}", dir.display()))
        };
        let mut history = History::new(listed(data)?, stage()?);
        let aside = aside_name(data);
        let up = if data.ends_with("version-2") { "../.." } else { ".." };
        let name = aside.unwrap_or("version-2");
        // The directory may be a link into `version-2`, so `..` is not resolved by the file system.
        let above = std::path::absolute(data).ok().filter(|_| aside.is_some());
        let above =
            above.and_then(|dir| Some(dir.parent()?.parent()?.to_owned())).unwrap_or_else(|| data.join(up));
        let beside = ["txlog", "datalog"].map(|dir| above.join(dir).join(name));
        let inside = database_dir(data).and_then(|dir| database_dir(&dir.join(INNER_LOG)));
        let beside = inside.into_iter().chain(beside).find(|dir| !history.has_logs() && dir.is_dir());
        let named = log_dir.map(|dir| {
            if aside.is_some() && dir.join(name).is_dir() { dir.join(name) } else { dir.to_owned() }
        });
        if let Some(dir) = &named.or(beside) {
            history.has_logs_from_elsewhere = true;
            history.files.retain(|file| first_zxid(file).is_none());
            history.files.extend(listed(dir)?.into_iter().filter(|file| first_zxid(file).is_some()));
        }
        Ok(history)
    }

    pub(crate) async fn of_host(job: &'a Job<'a>, node: &'a Node) -> Result<History<'a>, String> {
        let files = fetch::list(job, node).await?;
        Ok(History { host: Some((job, node)), ..History::new(files, stage()?) })
    }

    pub fn has_logs(&self) -> bool {
        !self.logs().is_empty()
    }

    /// The txn logs, oldest first.
    pub fn logs(&self) -> Vec<&Listed> {
        logs(&self.files)
    }

    /// The zxids in the names of the snapshots.
    pub(super) fn snapshots(&self) -> impl Iterator<Item = Zxid> {
        self.files.iter().filter_map(snapshot_zxid)
    }

    /// When the logs of a host begin. Empty for files on this machine, which cost nothing to look into.
    pub(super) async fn starts(&self) -> Result<Starts, String> {
        match self.host {
            Some((job, node)) => fetch::starts(job, node).await,
            None => Ok(Starts::new()),
        }
    }

    /// Removes this machine's copy of a host's file.
    pub(super) fn discard(&self, file: &Listed) {
        if self.host.is_some() {
            let _ = fs::remove_file(self.stage.0.join(file.name()));
        }
    }

    /// Where a file is on this machine. It is fetched from its host unless there is a copy.
    pub(super) async fn local(&self, file: &Listed) -> Result<PathBuf, String> {
        let Some((job, node)) = self.host else { return Ok(file.path.clone().into()) };
        let to = self.stage.0.join(file.name());
        if !to.exists() {
            let text = format!("copying {}", file.name());
            job.context.reporter.report(&Event::Working { node: node.name.clone(), text });
            let copied = fetch::copy(job, node, file, to.clone()).await;
            job.context.reporter.report(&Event::Done { node: node.name.clone(), text: String::new() });
            copied?;
        }
        Ok(to)
    }

    /// The first txn of a log from zxid `from` on, and its last one.
    async fn ends(&self, log: &Listed, from: Zxid) -> Option<(TxnHeader, TxnHeader)> {
        let mut ends = None;
        let read = txn_log_file::scan(&self.local(log).await.ok()?, |txn| {
            if txn.header.zxid >= from {
                ends.get_or_insert((txn.header, txn.header)).1 = txn.header;
            }
        });
        read.ok()?.ok().and(ends)
    }

    /// Calls `each` with the headers of all txns in a log.
    async fn headers(&self, log: &Listed, mut each: impl FnMut(TxnHeader)) -> Result<(), String> {
        let read = txn_log_file::scan(&self.local(log).await?, |txn| each(txn.header));
        // A log that was just begun may lack even its header.
        read.map(drop).map_err(|error| format!("{}: {error}", log.name()))
    }

    pub(crate) async fn end(&self) -> Result<End, String> {
        let in_snapshot =
            needed(&self.files, 0).first().copied().and_then(snapshot_zxid).unwrap_or(Zxid::ZERO);
        for log in self.logs().into_iter().rev() {
            let mut last = None;
            self.headers(log, |header| last = Some(header)).await?;
            match last {
                Some(header) if header.zxid >= in_snapshot => {
                    return Ok(End { zxid: header.zxid, header: Some(header) });
                }
                Some(_) => break,
                None => {}
            }
        }
        Ok(End { zxid: in_snapshot, header: None })
    }

    /// Whether the logs prove that this history does not have the last txn of another one, which ends no later.
    pub(crate) async fn lacks(&self, other: &End) -> bool {
        let logs = self.logs();
        let Some(at) = logs.iter().rposition(|log| first_zxid(log) <= Some(other.zxid)) else { return false };
        let (mut before, mut same, mut after) = (None, None, None);
        let place = |own: TxnHeader| match own.zxid.cmp(&other.zxid) {
            Ordering::Less => before = Some(own.zxid),
            Ordering::Equal => same = same.or(Some(own)),
            Ordering::Greater => after = after.or(Some(own.zxid)),
        };
        if self.headers(logs[at], place).await.is_err() {
            return false;
        }
        if let Some(own) = same {
            // Two ensembles that went on apart may have given one zxid to different txns.
            return other
                .header
                .is_some_and(|header| (header.time, header.session) != (own.time, own.session));
        }
        let after = after.or_else(|| first_zxid(logs.get(at + 1)?));
        let (Some(before), Some(after)) = (before, after) else { return false };
        // The txns before a snapshot from a leader are in no log.
        let has_gap = self.snapshots().any(|zxid| before < zxid && zxid < after);
        other.zxid.counter() > 0 && !has_gap
    }

    /// The first and the last moment that can be rebuilt, each with its time if a log has it.
    async fn range(&self) -> Option<[(Zxid, Option<i64>); 2]> {
        let all = (0..).map(|skipped| needed(&self.files, skipped)).take_while(|files| !files.is_empty());
        let oldest = all.last()?;
        let first = snapshot_zxid(oldest[0])?;
        let mut range = [(first, None), (snapshot_zxid(needed(&self.files, 0)[0])?, None)];
        for log in &oldest[1..] {
            if let Some((txn, _)) = self.ends(log, first).await {
                range[0].1 = Some(txn.time);
                break;
            }
        }
        for log in oldest[1..].iter().rev() {
            if let Some((_, txn)) = self.ends(log, range[1].0).await {
                range[1] = (txn.zxid, Some(txn.time));
                break;
            }
        }
        Some(range)
    }

    /// The database at a moment, or after its last txn. The error names the range of moments.
    pub async fn rebuild(&self, moment: Option<Moment>, rebuild: Rebuild) -> Result<Rebuilt, String> {
        let mut problem = None;
        let starts =
            if matches!(moment, Some(Moment::Time(_))) { self.starts().await? } else { Starts::new() };
        // A snapshot may be newer than the moment, or hold later changes if an Apache server wrote it.
        for files in (0..).map(|skipped| needed(&self.files, skipped)).take_while(|files| !files.is_empty()) {
            let (why, is_gap) = match self.rebuild_from(&files, &starts, moment, rebuild).await {
                Ok(Some(rebuilt)) => match self.check_for_gap(&rebuilt, moment) {
                    Ok(()) => return Ok(rebuilt),
                    Err(why) => (why, true),
                },
                Ok(None) => continue,
                Err(why) => (why, false),
            };
            if moment.is_some() || problem.is_none() {
                problem = Some(why);
            }
            // An older snapshot needs more logs, and would meet the same gap.
            if is_gap {
                break;
            }
            self.discard(files[0]);
        }
        match moment {
            Some(moment) => Err(self.out_of_reach(moment, problem).await),
            None => Err(problem.unwrap_or_else(|| "there is no complete snapshot".into())),
        }
    }

    async fn out_of_reach(&self, moment: Moment, problem: Option<String>) -> String {
        let Some([first, last]) = self.range().await else { return "there is no complete snapshot".into() };
        let (wanted, is_within) = match moment {
            Moment::Zxid(zxid) => (format!("zxid {zxid}"), (first.0..=last.0).contains(&zxid)),
            Moment::Time(ms) => (time_text(ms), first.1 <= Some(ms) && Some(ms) <= last.1),
        };
        let end = |(zxid, time): (Zxid, Option<i64>)| match time {
            Some(ms) => format!("{zxid} ({})", time_text(ms)),
            None => zxid.to_string(),
        };
        let range =
            format!("its snapshots and logs cover the range from zxid {} to {}", end(first), end(last));
        match problem.filter(|_| is_within) {
            Some(why) => format!("{wanted} cannot be read, although {range}: {why}"),
            None => format!("{wanted} is out of range: {range}"),
        }
    }

    /// `files` are a snapshot and its logs. `None` if the snapshot is newer than the moment.
    async fn rebuild_from(
        &self,
        files: &[&Listed],
        starts: &Starts,
        moment: Option<Moment>,
        rebuild: Rebuild,
    ) -> Result<Option<Rebuilt>, String> {
        let mut count = files.len();
        if let Some(Moment::Zxid(zxid)) = moment {
            if snapshot_zxid(files[0]) > Some(zxid) {
                return Ok(None);
            }
            // One later log shows which txn follows.
            count = count.min(2 + files[1..].partition_point(|log| first_zxid(log) <= Some(zxid)));
        }
        if let (Some(Moment::Time(ms)), Some(log), Some(zxid)) =
            (moment, files.get(1), snapshot_zxid(files[0]))
        {
            let is_later = |log: &&Listed| starts.get(log.name()).map(|time| *time > ms);
            if is_later(log) == Some(true)
                || self.ends(log, zxid).await.is_some_and(|(first, _)| first.time > ms)
            {
                return Ok(None);
            }
            // A leader's clock may have been ahead for a moment, so the last log that begins in time counts.
            let last = files.iter().rposition(|log| is_later(log) == Some(false)).unwrap_or(1);
            let next = files[last..].iter().position(|log| is_later(log) == Some(true));
            count = next.map_or(count, |next| last + next + 1);
        }
        let mut copies = Vec::new();
        for file in &files[..count] {
            copies.push((self.local(file).await?, file.name().to_owned()));
        }
        let work = stage()?;
        let rebuilt = tokio::task::spawn_blocking(move || {
            let dir = work.0.join("version-2");
            fs::create_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
            for (from, name) in copies {
                let copied = File::open(&from)
                    .and_then(|mut from| io::copy(&mut from, &mut File::create(dir.join(&name))?));
                copied.map_err(|error| format!("copying {name} to {}: {error}", dir.display()))?;
            }
            rebuild(&work.0, moment)
        });
        rebuilt.await.map_err(|error| error.to_string())?.map(Some)
    }

    /// A server that got a snapshot from its leader has no log of the txns before it.
    fn check_for_gap(&self, rebuilt: &Rebuilt, moment: Option<Moment>) -> Result<(), String> {
        let last = rebuilt.contents.last_zxid;
        let skips =
            |zxid: &Zxid| zxid.counter() > 0 && *zxid > last && rebuilt.next.is_none_or(|next| *zxid < next);
        match self.snapshots().filter(skips).min() {
            Some(zxid) if moment != Some(Moment::Zxid(last)) => {
                Err(format!("the logs lack the txns between {last} and {zxid}"))
            }
            _ => Ok(()),
        }
    }
}

/// All nodes: first the one that a backup would read, then the others that serve, and last those whose hosts did not answer.
fn candidates(views: &[NodeView]) -> Vec<&NodeView> {
    let mut all: Vec<&NodeView> = views.iter().filter(|view| view.in_inventory).collect();
    let best = choose(views).map(|view| &view.node.name);
    all.sort_by_key(|view| (Some(&view.node.name) != best, !serves(view), view.facts.is_err()));
    all
}

/// The facts of the hosts that answer soon. The others are named.
async fn survey(job: &Job<'_>) -> Vec<NodeView> {
    let views = job.inquiry().gather(false, FactsTimeout::InAll(SURVEY_TIMEOUT)).await;
    if views.iter().all(|view| view.facts.is_err()) {
        // The way to all of them may be slow. Closing forgets that they were not reached.
        job.fleet.close().await;
        return job.facts().await;
    }
    for view in views.iter().filter(|view| view.in_inventory && !serves(view)) {
        let why = view.why_unknown().unwrap_or_else(|| format!("{} does not serve", view.node.name));
        job.context.note(format!("note: {why}"));
    }
    views
}

/// Does `work` with the facts of the nodes whose history may be used, and closes the connections to their hosts. Fails if zkctl
/// cannot tell which nodes have the current data.
pub(super) async fn with_current_nodes<T>(
    context: &Context,
    work: impl AsyncFnOnce(&Job<'_>, &[NodeView]) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (job, _) = Job::open(context, &[])?;
    let views = survey(&job).await;
    let views = job.usable_nodes(&views, |_| false).await?;
    job.refuse_second_leader(&views).await?;
    let done = work(&job, &views).await;
    job.fleet.close().await;
    done
}

/// What `read` makes of the files of the first node for which it succeeds, with that node's name. It gets the ensemble's last txn.
pub(crate) async fn of_any_node<T>(
    context: &Context,
    what: &str,
    next: Advice,
    read: impl AsyncFn(History<'_>, Option<Zxid>) -> Result<T, String>,
) -> Result<(String, T), Failure> {
    with_current_nodes(context, async |job, views| {
        let mut reasons = String::new();
        for NodeView { node, .. } in candidates(views) {
            match async { read(History::of_host(job, node).await?, last_txn(views)).await }.await {
                Ok(found) => return Ok((node.name.clone(), found)),
                Err(why) => reasons += &format!("\n  {}: {why}", node.name),
            }
        }
        Err(Failure::new(exit::FAILED, format!("{what} could not be read from any host{reasons}"))
            .advise(next))
    })
    .await
}

/// The inventory's ensemble at a moment, from the first node whose files reach it. Returns that node's name too.
pub async fn of_ensemble(
    context: &Context,
    moment: Moment,
    rebuild: Rebuild,
) -> Result<(String, Rebuilt), Failure> {
    let next =
        Advice::from("choose a point in time that a host's txn logs cover, or name a backup as the source");
    of_any_node(context, "that moment", next, async |history, newest| {
        of_node(history, (moment, newest), rebuild).await
    })
    .await
}

/// `newest` is the last txn of the ensemble. A node that lacks it cannot tell that nothing was written before the moment.
async fn of_node(
    history: History<'_>,
    (moment, newest): (Moment, Option<Zxid>),
    rebuild: Rebuild,
) -> Result<Rebuilt, String> {
    if matches!(moment, Moment::Time(ms) if ms / 1000 > crate::base::clock::unix_seconds() as i64) {
        return Err(history.out_of_reach(moment, None).await);
    }
    let rebuilt = history.rebuild(Some(moment), rebuild).await?;
    let is_behind = rebuilt.next.is_none() && Some(rebuilt.contents.last_zxid) < newest;
    match moment {
        Moment::Time(_) if is_behind => Err(history.out_of_reach(moment, None).await),
        _ => Ok(rebuilt),
    }
}

pub(super) fn no_log(reasons: &str) -> Failure {
    Failure::new(exit::FAILED, format!("no txn log could be read{reasons}"))
}

/// The serving nodes that have txn logs, or else one other node. The first one has the logs that reach back furthest.
pub(super) async fn longest_first<'a>(
    job: &'a Job<'a>,
    views: &'a [NodeView],
) -> Result<Vec<(&'a Node, History<'a>)>, Failure> {
    let (mut histories, mut reasons) = (Vec::new(), String::new());
    for view @ NodeView { node, .. } in candidates(views) {
        if !serves(view) && !histories.is_empty() {
            break;
        }
        match History::of_host(job, node).await {
            Ok(history) if history.has_logs() => histories.push((node, history)),
            Ok(_) => reasons += &format!("\n  {}: there is none", node.name),
            Err(why) => reasons += &format!("\n  {}: {why}", node.name),
        }
    }
    histories.sort_by_key(|(_, history)| first_zxid(history.logs()[0]));
    if histories.is_empty() { Err(no_log(&reasons)) } else { Ok(histories) }
}

/// Copies the txn logs of the serving node whose logs reach back furthest, without those that end before `since`
/// (milliseconds since 1970).
pub async fn logs_of_ensemble(context: &Context, since: Option<i64>) -> Result<History<'static>, Failure> {
    with_current_nodes(context, async |job, views| {
        let (node, history) = longest_first(job, views).await?.remove(0);
        let mut files = Vec::new();
        for log in history.logs().into_iter().rev() {
            let local = history.local(log).await;
            let local = local.map_err(|why| Failure::new(exit::FAILED, format!("{}: {why}", node.name)))?;
            files.push(Listed { path: local.display().to_string(), ..log.clone() });
            if let Some(since) = since
                && history.ends(log, Zxid::ZERO).await.is_some_and(|(first, _)| first.time < since)
            {
                break;
            }
        }
        let first = files.last().and_then(first_zxid).unwrap_or(Zxid::ZERO);
        context.note(format!("reading the txn logs of {}, from zxid {first} on", node.name));
        Ok(History::new(files, history.stage))
    })
    .await
}
