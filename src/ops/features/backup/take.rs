//! `zkctl backup`: copies the database of a running server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::fetch::{self, Fetched, fetch};
use super::manifest::{Lineage, Manifest, Provenance, VERSION};
use super::retention::Present;
use super::source::{choose, last_txn, older, serves};
use crate::base::advice::{advice, zkctl};
use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::NodeView;
use crate::identity::{MemberHistory, cluster_id, survivors::survivors};
use crate::inventory::Node;
use crate::runner::event::Event;
use crate::runner::job::{Context, Job};
use zkctl_proto::format::contents::{Contents, Digest, ReadError};
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::{Epoch, Zxid};

/// Attempts to get a complete copy.
pub(super) const TRIES: u32 = 8;
/// The first wait between attempts; it doubles. Apache ZooKeeper writes some txns to disk only after clients see them.
pub(super) const FIRST_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Reads the database below a directory.
pub(crate) type Read = fn(&Path) -> Result<Contents, ReadError>;

/// Describes a database that was copied into a stage.
pub struct Copied {
    pub manifest: Manifest,
    pub provenance: Provenance,
    pub present: Present,
}

/// Copies the database of `node`, or else of a serving follower or observer, into `stage`, and verifies it with `read`. The
/// copy holds every write that was acknowledged before the call. The manifest lists no files yet.
/// `with_history` adds the older snapshots and logs that the host keeps.
pub async fn backup(
    context: &Context,
    node: Option<&str>,
    (stage, read): (&Path, Read),
    with_history: bool,
) -> Result<Copied, Failure> {
    let named: Vec<String> = node.iter().map(|name| (*name).to_owned()).collect();
    let (job, _) = Job::open(context, &named)?;
    let taken = utc_now();
    // After a write through each server, each has every txn acknowledged earlier.
    job.settled_facts().await;
    let views = job.facts().await;
    let history = MemberHistory::of(&job.ensemble.name, &views);
    // A scheduled backup runs in a project that sees no other command, and whose inventory may still list the lost nodes.
    let lists_lost_node = history.lost.iter().any(|server| job.ensemble.node_of(Sid(server.id)).is_some());
    if lists_lost_node && !history.recoveries.is_empty() {
        job.remember_recovery(&views);
    }
    let current = job.usable_nodes(&views, |view| Some(view.node.name.as_str()) == node).await?;
    let source = match node {
        Some(name) => named_source(name, &views),
        None => best_source(&job, &current).await,
    };
    let hangs = views.iter().filter_map(NodeView::hang).map(|finding| finding.to_string());
    for missing in hangs.chain(views.iter().filter_map(NodeView::why_unknown)).filter(|_| source.is_ok()) {
        context.warning(missing);
    }
    let copied = match &source {
        Ok(view) => copy(&job, view, last_txn(&current), (stage, read)).await,
        Err(failure) => Err(failure.clone()),
    };
    let history = match (&source, &copied) {
        (Ok(view), Ok((_, contents))) if with_history => {
            add_history(&job, &view.node, contents, (stage, read)).await
        }
        _ => Ok(()),
    };
    job.fleet.close().await;
    history.map_err(|why| no_history(&why))?;
    let ((epoch, contents), source) = (copied?, source?);
    let lineage = Lineage {
        cluster_id: cluster_id(&job.ensemble.name, &current),
        lineage: MemberHistory::of(&job.ensemble.name, &current).lineage(),
    };
    let source = &source.node;
    let node = source.name.clone();
    let cluster = job.ensemble.name.clone();
    let manifest =
        Manifest { version: VERSION, cluster, node, taken, epoch, contents, files: Default::default() };
    Ok(Copied {
        manifest,
        provenance: Provenance { host: Some(source.host.clone()), lineage },
        present: Present::of(&current),
    })
}

async fn best_source<'a>(job: &Job<'_>, views: &'a [NodeView]) -> Result<&'a NodeView, Failure> {
    job.refuse_second_leader(views).await?;
    choose(views).ok_or_else(|| {
        // Which of these is the newest only a recovery finds out.
        let with_data = survivors(views).find(|view| view.in_inventory).map(|view| view.node.name.as_str());
        let node = with_data.unwrap_or("NODE");
        let of_one = zkctl!("backup", node, "--to", "DIR");
        let of_one = advice!("`{}` copies the files of one node, which may lack the last writes", of_one);
        let unasked: Vec<String> = views.iter().filter_map(NodeView::why_unknown).collect();
        if unasked.len() * 2 > views.len() {
            let what = format!("too few servers could be asked for the newest data\n{}", unasked.join("\n"));
            let cause = advice!("`{}` shows the cause", zkctl!("check"));
            let next = if with_data.is_some() { advice!("{}; {}", cause, of_one) } else { cause };
            return Failure::new(exit::PARTIAL, what).advise(next);
        }
        let what = "no server is serving clients, so zkctl cannot tell which one has the newest data";
        Failure::new(exit::NO_QUORUM, what).advise(advice!(
            "`{}` shows each server's state; {}",
            zkctl!("status"),
            of_one
        ))
    })
}

fn named_source<'a>(name: &str, views: &'a [NodeView]) -> Result<&'a NodeView, Failure> {
    let view = views.iter().find(|view| view.node.name == name);
    let view = view.ok_or_else(|| Failure::new(exit::FAILED, format!("nothing is known of {name}")))?;
    match &view.facts {
        Ok(_) => Ok(view),
        Err(gone) => Err(Failure::new(exit::PARTIAL, format!("{name}: {gone}"))),
    }
}

/// Copies until the database can be read back and contains the txn `last`.
async fn copy(
    job: &Job<'_>,
    view: &NodeView,
    last: Option<Zxid>,
    (stage, read): (&Path, Read),
) -> Result<(Epoch, Contents), Failure> {
    let node = &view.node;
    let report = |event: Event<'_>| job.context.reporter.report(&event);
    let tell = |text| report(Event::Working { node: node.name.clone(), text });
    let serves = serves(view);
    if !serves {
        let text =
            format!("{} is not serving clients; the backup contains the data on that node's disk", node.name);
        report(Event::Warning(text));
    }
    let last = last.filter(|_| serves);
    let (mut wait, mut skipped, mut problem) = (FIRST_RETRY_DELAY, 0, String::new());
    for tried in 1..=TRIES {
        let fetched = fetch(job, node, (stage, skipped), tell).await;
        problem = match fetched.map_err(|why| failed(view, why))? {
            Fetched::Changed(why) => why,
            // The newest snapshot was unreadable, and may be complete by now.
            Fetched::NoSnapshot if skipped > 0 => {
                skipped = 0;
                problem
            }
            Fetched::NoRoom(why) => {
                let next = "free some disk space there, or choose another directory with --to (if you use `--to -`, set TMPDIR \
                     instead)";
                return Err(failed(view, why).next(next));
            }
            Fetched::NoSnapshot => return Err(failed(view, "there is no complete snapshot".into())),
            Fetched::All(epoch) => {
                tell("reading the copy back".into());
                match read_back(stage, read).await {
                    Err(error) => {
                        let _ = std::fs::remove_dir_all(stage.join("version-2"));
                        skipped += 1;
                        error.to_string()
                    }
                    Ok(contents) if last.is_some_and(|last| contents.last_zxid < last) => {
                        format!(
                            "its log ends with zxid {}, but other servers have later txns",
                            contents.last_zxid
                        )
                    }
                    // Retry a digest mismatch only a few times: some trees of Apache ZooKeeper never match the leader's digest.
                    Ok(contents) if contents.digest == Digest::Differs && tried < TRIES / 2 => String::new(),
                    Ok(contents) => {
                        if contents.digest == Digest::Differs {
                            report(Event::Warning(differs(node, &contents)));
                        }
                        report(Event::Done { node: node.name.clone(), text: "copied".into() });
                        return Ok((epoch, contents));
                    }
                }
            }
        };
        tokio::time::sleep(wait).await;
        wait *= 2;
    }
    Err(failed(view, problem))
}

async fn add_history(
    job: &Job<'_>,
    node: &Node,
    contents: &Contents,
    (stage, read): (&Path, Read),
) -> Result<(), String> {
    let (files, dir) = (fetch::list(job, node).await?, stage.join("version-2"));
    let report = |event: Event<'_>| job.context.reporter.report(&event);
    for file in older(&files, contents.first_zxid, |name| dir.join(name).exists()) {
        report(Event::Working { node: node.name.clone(), text: format!("copying {}", file.name()) });
        fetch::copy(job, node, file, dir.join(file.name())).await?;
    }
    report(Event::Done { node: node.name.clone(), text: String::new() });
    reads_the_same(stage, read, contents).await
}

/// Older files must not change what a server, or `restore`, makes of the backup.
pub(super) async fn reads_the_same(stage: &Path, read: Read, contents: &Contents) -> Result<(), String> {
    let is_same = read_back(stage, read).await.map_err(|error| error.to_string())? == *contents;
    is_same.then_some(()).ok_or("with those files, the backup would restore a different database".into())
}

pub(super) fn no_history(why: &str) -> Failure {
    Failure::new(exit::FAILED, format!("the older snapshots and logs could not be added: {why}"))
        .next("try again, choose another node, or leave out --history")
}

fn differs(node: &Node, contents: &Contents) -> String {
    format!(
        "the znodes of {} differ from the leader's at zxid {}. Compare with a backup of another node",
        node.name, contents.last_zxid
    )
}

pub(super) async fn read_back(stage: &Path, read: Read) -> Result<Contents, ReadError> {
    let stage: PathBuf = stage.to_owned();
    tokio::task::spawn_blocking(move || read(&stage)).await.map_err(|e| e.to_string())?
}

fn failed(view: &NodeView, why: String) -> Failure {
    let mut failure = Failure::new(exit::FAILED, "its database could not be copied");
    failure.at = Some((view.node.name.clone(), view.node.host.clone()));
    failure.answer = Some(why);
    failure
        .advise(advice!("`{}` takes the backup from another node", zkctl!("backup", "NODE", "--to", "DIR")))
}
