//! Runs one command line over the modelled network, as the binary would.

use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::checkout::Checkout;
use super::formats::{decode, encode_snapshot};
use super::machine::{Txn, Writes, writes_in};
use super::network::Network;
use super::transport::{Interruption, Session, SimulatedSsh};
use crate::base::advice::Arguments;
use crate::base::claim::Claim;
use crate::base::failure::{Failure, exit};
use crate::base::support::{locked, names_in};
use crate::base::{git, scratch};
use crate::features::backup::manifest::Manifest;
use crate::features::backup::retention::purge_beside;
use crate::features::backup::store::{Stage, pack};
use crate::features::backup::{Copied, backup, restore};
use crate::features::check::{check, exit_code};
use crate::features::{self, Context, ControlOptions, DeployRequest, MemberChange, NewMember, Outcome, Verb};
use crate::inventory::Engine;
use crate::planner::status::Status;
use crate::runner::event::{Approval, Approver, Event, Question, Reporter};
use zkctl_proto::config::Role;
use zkctl_proto::format::contents::{Contents, ReadError};

/// The flags that take no value.
const SWITCHES: [&str; 5] = ["--allow-older", "--adopt", "--keep-old", "--data", "--force"];

/// The exit code of a Rust program after a panic.
pub(super) const PANICKED: u8 = 101;

/// A file of `zkctl backup`.
#[derive(Clone, Debug)]
pub(super) struct Backup {
    pub(super) name: String,
    archive: Arc<[u8]>,
    manifest: Arc<Manifest>,
    txns: Arc<[Txn]>,
}

impl Backup {
    pub(super) fn writes(&self) -> Writes {
        writes_in(&*self.txns)
    }
}

/// A command that has ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Ran {
    /// `None` if it was killed.
    pub(super) code: Option<u8>,
    /// Whether it was killed, or hosts have failed while it ran.
    pub(super) was_interrupted: bool,
    /// All that it has printed, but for the differences of files.
    pub(super) said: String,
    /// What its output states as facts.
    pub(super) claims: Vec<Claim>,
    /// The commands that its failure advises.
    pub(super) advised: Vec<Arguments>,
    /// The titles of the steps that have begun.
    pub(super) steps: Vec<String>,
    pub(super) may_lose_writes: bool,
    pub(super) founds_ensemble: bool,
    /// The nodes that it has started, and that did not come to serve.
    pub(super) vain_waits: Vec<String>,
}

impl Ran {
    /// Whether this was a `move` that is complete. If it had nothing left to do, its exit code is that of `status`, to which the old
    /// servers of `--keep-old` are a degradation.
    pub(super) fn has_moved(&self, line: &Line) -> bool {
        let keeps_old = line.has("--keep-old") && self.code == Some(exit::DEGRADED);
        line.verb == "move" && (self.code == Some(0) || keeps_old)
    }
}

/// Agrees to everything, and records what a command prints.
#[derive(Default)]
struct Terminal {
    ran: Mutex<Ran>,
}

impl Terminal {
    fn print(&self, line: &str) {
        self.ran.lock().unwrap().said += &format!("{line}\n");
    }

    fn print_status(&self, status: &Status) {
        for row in &status.nodes {
            self.print(&format!(
                "  {} {:?} {}",
                row.node,
                row.state,
                row.remark.as_deref().unwrap_or_default()
            ));
        }
        self.print(&status.summary);
    }
}

impl Reporter for Terminal {
    fn report(&self, event: &Event<'_>) {
        match event {
            Event::Plan(plan) => {
                for node in plan.nodes.iter().filter(|node| !node.why.is_empty()) {
                    self.print(&format!("  {}: {}", node.node, node.why.join("; ")));
                }
                plan.notes.iter().for_each(|note| self.print(&format!("note: {note}")));
                let mut ran = self.ran.lock().unwrap();
                (ran.may_lose_writes, ran.founds_ensemble) = (plan.may_lose_writes, plan.initialize);
            }
            Event::Step { number, text, .. } => {
                self.print(&format!("[{number}] {text}"));
                self.ran.lock().unwrap().steps.push(text.clone());
            }
            Event::Note(text) => self.print(text),
            Event::Warning(text) => self.print(&format!("warning: {text}")),
            _ => {}
        }
    }
}

impl Approver for Terminal {
    fn approve(&self, question: &Question) -> Approval {
        self.print(&question.text);
        Approval::Yes
    }
}

/// The words after `zkctl`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line {
    pub(super) verb: String,
    pub(super) operands: Vec<String>,
    /// A list of values counts as one flag for each. A switch has an empty value.
    pub(super) flags: BTreeSet<(String, String)>,
}

impl Line {
    pub(super) fn parse(text: &str) -> Line {
        let mut words = text.split(' ').map(str::to_owned);
        let mut line = Line { verb: words.next().unwrap(), operands: Vec::new(), flags: BTreeSet::new() };
        while let Some(word) = words.next() {
            if SWITCHES.contains(&word.as_str()) || (word == "--gone" && line.verb == "remove") {
                line.flags.insert((word, String::new()));
            } else if word.starts_with('-') {
                let values = words.next().unwrap();
                line.flags.extend(values.split(',').map(|value| (word.clone(), value.to_owned())));
            } else {
                line.operands.push(word);
            }
        }
        line
    }

    pub(super) fn values<'a>(&'a self, flag: &'a str) -> impl Iterator<Item = String> + 'a {
        self.flags.iter().filter(move |(name, _)| name == flag).map(|(_, value)| value.clone())
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.values(flag).next().is_some()
    }

    /// The inventory that the line names, or else the checkout's.
    pub(super) fn inventory(&self, checkout: &Checkout) -> String {
        let operand = self.operands.first().filter(|operand| operand.ends_with(".yaml")).cloned();
        operand.or_else(|| self.values("-i").next()).unwrap_or_else(|| checkout.inventory.to_owned())
    }
}

impl std::fmt::Display for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let flags = self.flags.iter().flat_map(|(flag, value)| [flag, value]);
        let words =
            [&self.verb].into_iter().chain(&self.operands).chain(flags).filter(|word| !word.is_empty());
        f.write_str(&words.cloned().collect::<Vec<_>>().join(" "))
    }
}

/// What a command can change.
pub(super) struct Surroundings<'a> {
    pub(super) network: &'a mut Network,
    pub(super) checkout: &'a mut Checkout,
    pub(super) backups: &'a mut Vec<Backup>,
}

pub(super) fn run(
    line: &Line,
    interruption: Option<Interruption>,
    Surroundings { network, checkout, backups }: Surroundings<'_>,
) -> Ran {
    thread_local! {
        static PROJECT: scratch::Dir = scratch::dir("simulator");
    }
    let directory = PROJECT.with(|dir| dir.to_path_buf());
    checkout.write_to(&directory);
    git::simulate(checkout.branch.to_string(), checkout.history(&line.inventory(checkout)));
    let session = Session::new(network.clone(), interruption);
    let terminal = Arc::new(Terminal::default());
    let context = Context {
        directory: directory.clone(),
        argument: Some(line.inventory(checkout).into()),
        environment: None,
        transport: Arc::new(SimulatedSsh(Arc::clone(&session))),
        reporter: Arc::clone(&terminal) as Arc<dyn Reporter>,
        approver: Arc::clone(&terminal) as Arc<dyn Approver>,
        interrupted: Arc::default(),
        changes: Arc::default(),
        command: format!("zkctl {line}"),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let work = async {
        tokio::select! {
            result = Box::pin(execute(line, &context, &terminal, backups)) => Some(result),
            () = session.killed.notified() => None,
        }
    };
    let result = catch_unwind(AssertUnwindSafe(|| runtime.unwrap().block_on(work)));
    let result = result.unwrap_or_else(|_| Some(Err(Failure::new(PANICKED, "it has panicked"))));
    if let Some(Err(failure)) = &result {
        terminal.print(&format!("error: {failure}"));
    }
    network.clone_from(&locked(&session.network));
    network.pass_minute();
    checkout.read_from(&directory);
    let mut ran = terminal.ran.lock().unwrap().clone();
    ran.claims = Claim::take_shown_in(&ran.said);
    ran.said = ran.said.replace(&format!("{}/", directory.display()), "");
    ran.was_interrupted = session.was_interrupted();
    ran.vain_waits.clone_from(&session.vain_waits.lock().unwrap());
    if let Some(Err(failure)) = &result {
        ran.advised = failure.advice().commands().to_vec();
    }
    Ran { code: result.map(|result| result.unwrap_or_else(|failure| failure.exit)), ..ran }
}

async fn execute(
    line: &Line,
    context: &Context,
    terminal: &Terminal,
    backups: &mut Vec<Backup>,
) -> Result<u8, Failure> {
    let outcome = match line.verb.as_str() {
        "status" => {
            let status = features::examine(context, &[]).await?.status;
            terminal.print_status(&status);
            return Ok(status.exit());
        }
        "check" => {
            let findings = check(context, &[]).await?.findings;
            findings.iter().for_each(|finding| terminal.print(&finding.to_string()));
            return Ok(exit_code(&findings));
        }
        "backup" => return back_up(line, context, backups).await.map(|()| 0),
        "restore" => restore_newest(context, backups).await?,
        _ => Box::pin(change(line, context)).await?,
    };
    if let Some(failure) = outcome.refused.or_else(|| features::left_over(&outcome.plan)) {
        return Err(failure);
    }
    outcome.status.iter().for_each(|status| terminal.print_status(status));
    let (verb, health) = (line.verb.as_str(), outcome.status.map_or(0, |status| status.exit()));
    let needs_quorum = (outcome.done && verb != "stop") || matches!(verb, "start" | "upgrade" | "rollback");
    let was_idle_deploy = !outcome.done && !outcome.plan.nodes.is_empty();
    Ok(if (health == exit::NO_QUORUM && needs_quorum) || was_idle_deploy { health } else { 0 })
}

async fn change(line: &Line, context: &Context) -> Result<Outcome, Failure> {
    let from = line.values("--from").next().map(PathBuf::from);
    let gone: Vec<String> = line.values("--gone").filter(|value| !value.is_empty()).collect();
    let request = &DeployRequest {
        moves: line.values("--allow-move").collect(),
        gone: features::gone_ids(context, &gone, from.as_deref()).await?,
        survivor: line.values("--survivor").next(),
        set_aside: Some(line.values("--set-aside").collect()),
        adopt: line.has("--adopt"),
        allow_older: line.has("--allow-older"),
        keep_old: line.has("--keep-old"),
        ..DeployRequest::default()
    };
    let name = line.operands.first().cloned().unwrap_or_default();
    let host = line.values("--host").next().unwrap_or_default();
    let nodes = ControlOptions { nodes: line.operands.clone(), force: line.has("--force"), dry_run: false };
    let change = match line.verb.as_str() {
        "deploy" => return features::deploy(context, request).await,
        "start" => return features::control(context, Verb::Start, &nodes).await,
        "stop" => return features::control(context, Verb::Stop, &nodes).await,
        "restart" => return features::control(context, Verb::Restart, &nodes).await,
        "lead" => return features::control(context, Verb::Lead, &nodes).await,
        "destroy" => return features::destroy(context, line.has("--data"), false).await,
        "upgrade" => return features::upgrade(context, Some(&next_release(context)), &[], false).await,
        "rollback" => return features::rollback(context, &[], false).await,
        "migrate" => {
            let engine =
                if line.values("--to").any(|to| to == "apache") { Engine::Apache } else { Engine::Zkctl };
            return features::migrate(context, request, engine, &line.operands).await;
        }
        "move" => return features::move_ensemble(context, request, &from.unwrap()).await,
        "add" => MemberChange::Add {
            new: NewMember { name, host, ..NewMember::default() },
            role: Role::Participant,
        },
        "add-observer" => MemberChange::Convert { name, role: Role::Observer },
        "promote" => MemberChange::Convert { name, role: Role::Participant },
        "remove" => MemberChange::Remove { name, gone: line.has("--gone") },
        "replace" => MemberChange::Replace { name, host, address: None, ports: [None; 3] },
        other => panic!("the simulator has no command {other}"),
    };
    features::change_members(context, request, &change).await
}

/// A file that counts as another zkctl binary.
fn next_release(context: &Context) -> PathBuf {
    let file = context.directory.join("next-release");
    fs::write(&file, "another program, with /conf/zkctl-node.json in it").unwrap();
    file
}

fn staged_txns(stage: &Path) -> Vec<Txn> {
    let dir = stage.join("version-2");
    let names = names_in(&dir).unwrap();
    let file = |start| names.iter().find(|name| name.starts_with(start)).map(|name| decode(&dir.join(name)));
    ["snapshot.", "log."].into_iter().filter_map(file).flatten().collect()
}

fn contents_of(stage: &Path) -> Result<Contents, ReadError> {
    let last_zxid = staged_txns(stage).last().map_or(zkctl_proto::zxid::Zxid::ZERO, |txn| txn.zxid);
    Ok(Contents { last_zxid, ..Manifest::example().contents })
}

async fn back_up(line: &Line, context: &Context, backups: &mut Vec<Backup>) -> Result<(), Failure> {
    let dir = context.directory.join("backups");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir(&dir).unwrap();
    backups.iter().for_each(|backup| fs::write(dir.join(&backup.name), &backup.archive).unwrap());
    let stage = Stage::new(&dir)?;
    let node = line.operands.first().map(String::as_str);
    let Copied { manifest, provenance, present } =
        backup(context, node, (&stage.0, contents_of), false).await?;
    let (txns, archive) = (staged_txns(&stage.0).into(), pack(&stage, &manifest, provenance).await?);
    let file = stage.publish(&archive, &dir)?;
    if let Some(keep) = line.values("--keep").next() {
        let purged = purge_beside(&file, &manifest.cluster, keep.parse().unwrap(), &present)?;
        purged
            .spared
            .values()
            .for_each(|why| context.warning(format!("a backup was not deleted, because {why}")));
        backups.retain(|backup| !purged.removed.contains(&dir.join(&backup.name)));
    }
    let name = file.file_name().unwrap().to_string_lossy().into_owned();
    backups.push(Backup {
        name,
        archive: fs::read(&file).unwrap().into(),
        manifest: Arc::new(manifest),
        txns,
    });
    Ok(())
}

async fn restore_newest(context: &Context, backups: &[Backup]) -> Result<Outcome, Failure> {
    let backup = backups.last().unwrap();
    let (file, bytes) = (context.directory.join("snapshot.1"), encode_snapshot(&backup.txns));
    let write = Box::new(move |_| fs::write(&file, bytes).map(|()| file).map_err(|error| error.to_string()));
    restore(context, (&backup.manifest, None), false, write).await
}
