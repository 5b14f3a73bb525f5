//! Every command on simulated hosts: without faults, and with a fault at each of its calls in turn, followed by a rerun.

mod account;
mod advice;
mod apache;
mod architectures;
mod audit;
mod connections;
mod earlier_readings;
mod gone;
mod listening;
mod lost;
mod older;
mod older_in_git;
mod one_run;
mod pipeline;
mod reconfig;
mod recoveries;
mod retired_keys;
mod rollbacks;
mod rolling_exec;
mod unknown;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::*;
use crate::base::failure::{Failure, exit};
use crate::features::backup::manifest::Manifest;
use crate::features::backup::restore;
use crate::features::certificates::{RotateOptions, revoke, rotate};
use crate::features::check::{Severity, check, exit_code};
use crate::hosts::agent::Mode;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::transport::{Command, Output, Program};
use crate::inventory::Engine;
use crate::runner::event::{Approval, Approver, Event, Question, Reporter};
use crate::runner::job::read;
use crate::simulator::{Fault, Hosts};
use zkctl_proto::config::{MemberList, Role};
use zkctl_proto::ids::Sid;

/// Approves every question, and records all messages and questions.
#[derive(Default)]
struct Transcript {
    texts: Mutex<Vec<String>>,
}

impl Reporter for Transcript {
    fn report(&self, event: &Event<'_>) {
        let mut told = self.texts.lock().unwrap();
        match event {
            Event::Plan(plan) => {
                told.extend(plan.notes.iter().cloned().chain(plan.steps.iter().map(|step| step.title())))
            }
            Event::Note(text) | Event::Warning(text) => told.push(text.clone()),
            _ => {}
        }
    }
}

impl Approver for Transcript {
    fn approve(&self, question: &Question) -> Approval {
        self.texts.lock().unwrap().push(question.text.clone());
        Approval::Yes
    }
}

/// Hosts, and a directory with an inventory for them.
pub(crate) struct World {
    pub(crate) place: crate::base::scratch::Dir,
    pub(crate) hosts: Hosts,
    told: Arc<Transcript>,
}

/// An inventory of nodes such as `zk1 zk2 zk3o`, where `o` makes an observer.
pub(crate) fn inventory(nodes: &str, more: &str) -> String {
    let node = |word: &str| {
        let (name, role) = word.strip_suffix('o').map_or((word, ""), |name| (name, ", role: observer"));
        let id: i64 = name[2..].parse().unwrap();
        format!("- {{ name: {name}, id: {id}, host: 10.0.0.{id}{role} }}\n")
    };
    format!("cluster: prod\n{more}nodes:\n{}", nodes.split(' ').map(node).collect::<String>())
}

impl World {
    pub(crate) fn new(name: &str, nodes: &str) -> World {
        let place = crate::base::scratch::dir(&format!("verbs-{name}"));
        std::fs::create_dir_all(place.join("inventories")).unwrap();
        let world = World { place, hosts: Hosts::default(), told: Arc::default() };
        world.write(&inventory(nodes, ""));
        world
    }

    fn running(name: &str, nodes: &str) -> World {
        let world = World::new(name, nodes);
        deployed(&world);
        world
    }

    fn file(&self) -> PathBuf {
        self.place.join("inventories/prod.yaml")
    }

    pub(crate) fn write(&self, text: &str) {
        std::fs::write(self.file(), text).unwrap();
    }

    pub(crate) fn context(&self) -> Context {
        Context {
            directory: self.place.to_path_buf(),
            argument: None,
            environment: None,
            transport: self.hosts.transport(),
            reporter: Arc::clone(&self.told) as Arc<dyn Reporter>,
            approver: Arc::clone(&self.told) as Arc<dyn Approver>,
            interrupted: Arc::default(),
            changes: Arc::default(),
            command: "zkctl verb".into(),
        }
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(work)
    }

    /// What the operator was told and asked since the last call.
    fn told(&self) -> String {
        std::mem::take(&mut *self.told.texts.lock().unwrap()).join("\n")
    }

    fn run(&self, verb: &Invocation) -> Result<Outcome, Failure> {
        self.run_in(&self.context(), verb)
    }

    /// Fails if the command's exit code would not be 0.
    fn run_in(&self, context: &Context, verb: &Invocation) -> Result<Outcome, Failure> {
        let outcome = self.block_on(verb.run(context));
        assert_eq!(self.hosts.secret_faults(), [""; 0]);
        let outcome = outcome?;
        match (&outcome.refused, left_over(&outcome.plan)) {
            (Some(refused), _) => Err(refused.clone()),
            (None, Some(left)) => Err(left),
            _ => Ok(outcome),
        }
    }

    /// These hosts and their servers are permanently lost.
    fn lose(&self, ids: impl IntoIterator<Item = i64>) {
        for id in ids {
            self.hosts.cut(&format!("10.0.0.{id}"));
            self.hosts.stop(&format!("zk{id}"));
        }
    }

    /// Asserts that the change of the servers' password is all that is left to do after a loss.
    #[track_caller]
    fn changes_only_the_password(&self) {
        let plan = self.run(&Invocation::Deploy).unwrap().plan;
        assert!(
            plan.notes.iter().any(|note| note.starts_with("the servers' password changes, because")),
            "{:?}",
            plan.notes
        );
        assert!(plan.steps.iter().all(crate::planner::Step::restarts));
        assert!(!self.run(&Invocation::Deploy).unwrap().done);
    }

    /// Asserts that a command fails with this in its message.
    #[track_caller]
    fn refuses(&self, verb: &Invocation, part: &str) {
        let failure = self.run(verb).unwrap_err();
        assert!(failure.what.contains(part), "{failure}");
    }

    /// The servers that run, with their modes and the number of voters they count.
    fn shown(&self) -> String {
        let node = |i: i64| {
            let facts = self.hosts.node(&format!("zk{i}"))?;
            let process = facts.process?;
            let voters = MemberList::from_dynamic_text("f", &process.members).unwrap().voters().count();
            let mode = match facts.answer {
                Answer::Serving(srvr) if srvr.mode == Mode::Observer => "o",
                Answer::Serving(_) => "",
                _ => "?",
            };
            let engine = if process.engine == Engine::Apache { " of Apache" } else { "" };
            Some(format!("zk{i}{mode}/{voters}{engine}"))
        };
        (1..9).filter_map(node).collect::<Vec<_>>().join(" ")
    }
}

/// A command with its arguments.
enum Invocation {
    Deploy,
    /// With `--allow-older`.
    DeployOlder,
    /// With `--gone`.
    DeployWithout(&'static [i64]),
    Destroy,
    Members(MemberChange),
    Control(Verb, &'static [&'static str]),
    /// With `--rolling`.
    Exec(RollingExecOptions),
    /// To the binary in this file, or to the running one.
    Upgrade(Option<PathBuf>),
    UpgradeNodes(Option<PathBuf>, &'static [&'static str]),
    RollbackNodes(&'static [&'static str]),
    Rollback,
    /// From the nodes of `old.yaml`, with or without `--keep-old`.
    Move(bool),
    Migrate(Engine),
    FinishMigration,
    Restore,
    /// With or without `--finish`.
    Rotate(bool),
    Revoke,
}

impl Invocation {
    async fn run(&self, context: &Context) -> Result<Outcome, Failure> {
        self.run_as(context, false).await
    }

    async fn run_as(&self, context: &Context, dry_run: bool) -> Result<Outcome, Failure> {
        let request = DeployRequest { dry_run, ..DeployRequest::default() };
        match self {
            Invocation::Restore => {
                let snapshot = context.directory.join("snapshot.1");
                let write = Box::new(move |_| {
                    std::fs::write(&snapshot, Hosts::empty_snapshot())
                        .map(|()| snapshot)
                        .map_err(|e| e.to_string())
                });
                restore(context, (&Manifest::example(), None), dry_run, write).await
            }
            Invocation::Rotate(finish) => {
                rotate(context, RotateOptions { finish: *finish, force: false, dry_run }).await
            }
            Invocation::Revoke => revoke(context, "app", dry_run).await,
            Invocation::Deploy => deploy(context, &request).await,
            Invocation::DeployOlder => deploy(context, &DeployRequest { allow_older: true, ..request }).await,
            Invocation::DeployWithout(gone) => {
                let gone = gone.iter().map(|id| Sid(*id)).collect();
                deploy(context, &DeployRequest { gone, ..request }).await
            }
            Invocation::Destroy => destroy(context, false, dry_run).await,
            Invocation::Members(change) => change_members(context, &request, change).await,
            Invocation::Control(verb, nodes) => {
                control(context, *verb, &ControlOptions { nodes: owned(nodes), dry_run, force: false }).await
            }
            Invocation::Exec(options) => {
                let options = RollingExecOptions { dry_run, ..options.clone() };
                rolling_exec(context, &options, &Mutex::default(), |_, _| {}).await
            }
            Invocation::Upgrade(file) => upgrade(context, file.as_deref(), &[], dry_run).await,
            Invocation::UpgradeNodes(file, nodes) => {
                upgrade(context, file.as_deref(), &owned(nodes), dry_run).await
            }
            Invocation::RollbackNodes(nodes) => rollback(context, &owned(nodes), dry_run).await,
            Invocation::Rollback => rollback(context, &[], dry_run).await,
            Invocation::Migrate(engine) => migrate(context, &request, *engine, &[]).await,
            Invocation::FinishMigration => finish_migration(context, &request, &[]).await,
            Invocation::Move(keep_old) => {
                let request = DeployRequest { keep_old: *keep_old, ..request };
                move_ensemble(context, &request, Path::new("old.yaml")).await
            }
        }
    }
}

fn add(name: &str, id: i64, role: Role) -> Invocation {
    let new = NewMember { name: name.into(), host: format!("10.0.0.{id}"), ..NewMember::default() };
    Invocation::Members(MemberChange::Add { new, role })
}

/// Every `step`th case, or all cases if `FAULT_STRIDE` is set, as it is in `make gate`.
fn sample<T>(cases: impl IntoIterator<Item = T>, step: usize) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(if std::env::var_os("FAULT_STRIDE").is_some() { 1 } else { step })
}

/// Runs a command with a fault at each of its calls, each time in a new world, and repeats it until it is done. Covers servers
/// that can reconfig and those of earlier releases.
fn with_every_fault(name: &str, prepare: impl Fn(&World), verb: &Invocation, expected: &str) {
    let mut faults = 0;
    let with_both = |fault| [(fault, false), (fault, true)];
    let all = [Fault::Before, Fault::After, Fault::Cut].into_iter().flat_map(with_both);
    // Each of the seven kinds hits every `stride`th call, from a different one on. With 7 each call gets one kind
    // (`make gate`), and with 1 all (`make soak`).
    let stride: usize = std::env::var("FAULT_STRIDE").map_or(63, |n| n.parse().unwrap());
    for (kind, (fault, is_earlier_release)) in all.chain([(Fault::Gone, false)]).enumerate() {
        for call in (0..).skip(kind * stride / 7).step_by(stride) {
            let world = World::new(&format!("{name}-{call}"), "zk1 zk2 zk3");
            if is_earlier_release {
                world.hosts.use_earlier_release();
            }
            prepare(&world);
            world.hosts.fail_at(call, fault);
            let first = world.run(verb);
            assert!(!world.hosts.can_split(), "{name}, {fault:?} at call {call}");
            assert!(!world.hosts.has_twins(), "{name}, {fault:?} at call {call}: two servers with one id");
            connections::can_connect(&world);
            if !world.hosts.heal() {
                first.unwrap_or_else(|failure| panic!("{name} without a fault: {failure}"));
                assert_eq!(world.shown(), expected, "{name}");
                break;
            }
            faults += 1;
            let said_done = first.is_ok_and(|outcome| outcome.plan.later.is_empty());
            let again = world.run(verb).or_else(|_| world.run(verb));
            let again = again
                .unwrap_or_else(|failure| panic!("{name}, again after {fault:?} at call {call}: {failure}"));
            assert!(
                !said_done || matches!(verb, Invocation::Control(Verb::Restart, _)) || again.plan.is_empty(),
                "{name}, {fault:?} at call {call}: not done, and nothing said so: {:?}",
                again.plan
            );
            assert_eq!(world.shown(), expected, "{name}, again after {fault:?} at call {call}");
            assert!(!world.hosts.has_twins(), "{name}, again after {fault:?} at call {call}");
        }
    }
    assert!(faults * stride > 5, "{name}: {faults} faults");
}

fn replace(name: &str, host: &str) -> Invocation {
    let (name, host) = (name.into(), host.into());
    Invocation::Members(MemberChange::Replace { name, host, address: None, ports: [None; 3] })
}

pub(crate) fn deployed(world: &World) {
    world.run(&Invocation::Deploy).unwrap();
}

#[test]
fn a_first_deploy_is_completed_after_any_fault() {
    with_every_fault("first", |_| {}, &Invocation::Deploy, "zk1/3 zk2/3 zk3/3");
}

#[test]
fn a_changed_setting_is_completed_after_any_fault() {
    let prepare = |world: &World| {
        deployed(world);
        world.write(&inventory("zk1 zk2 zk3", "config: { syncLimit: 7 }\n"));
    };
    with_every_fault("setting", prepare, &Invocation::Deploy, "zk1/3 zk2/3 zk3/3");
}

/// A deploy may end after it has written such a file, and before the restart.
#[test]
fn a_file_that_is_newer_than_its_server_gets_a_restart() {
    let world = World::new("newer-unit", "zk1 zk2 zk3");
    world.hosts.use_systemd();
    deployed(&world);
    let unit = world.hosts.node("zk2").unwrap().unit;
    world.hosts.change("zk2", |files| files.unit = Some("[Service]\n".into()));
    world.hosts.change("zk2", |files| files.unit = unit);
    let plan = world.run(&Invocation::Deploy).unwrap().plan;
    let restarts = plan.steps.iter().filter(|step| step.restarts());
    assert_eq!(Vec::from_iter(restarts.flat_map(|step| &step.nodes)), ["zk2"]);
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
}

#[test]
fn three_voters_become_five_after_any_fault() {
    let prepare = |world: &World| {
        deployed(world);
        world.write(&inventory("zk1 zk2 zk3 zk4 zk5", ""));
    };
    with_every_fault("five", prepare, &Invocation::Deploy, "zk1/5 zk2/5 zk3/5 zk4/5 zk5/5");
}

#[test]
fn a_node_joins_and_leaves_after_any_fault() {
    with_every_fault("add", deployed, &add("zk4", 4, Role::Participant), "zk1/4 zk2/4 zk3/4 zk4/4");
    with_every_fault("observer", deployed, &add("zk4", 4, Role::Observer), "zk1/3 zk2/3 zk3/3 zk4o/3");
    let convert = Invocation::Members(MemberChange::Convert { name: "zk3".into(), role: Role::Observer });
    with_every_fault("convert", deployed, &convert, "zk1/2 zk2/2 zk3o/2");
    // The inventory does not have the node any more after the first run; `deploy` completes it.
    let prepare = |world: &World| {
        deployed(world);
        world.run(&add("zk4", 4, Role::Participant)).unwrap();
        world.write(&inventory("zk1 zk2 zk4", ""));
    };
    with_every_fault("remove", prepare, &Invocation::Deploy, "zk1/3 zk2/3 zk4/3");
}

#[test]
fn servers_are_restarted_after_any_fault() {
    with_every_fault("restart", deployed, &Invocation::Control(Verb::Restart, &[]), "zk1/3 zk2/3 zk3/3");
    with_every_fault("stop", deployed, &Invocation::Control(Verb::Stop, &[]), "");
    let stopped = |world: &World| {
        deployed(world);
        world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
    };
    with_every_fault("start", stopped, &Invocation::Control(Verb::Start, &[]), "zk1/3 zk2/3 zk3/3");
}

/// A foreign Apache ZooKeeper.
const INSTALLED: &str = "service: { unit: zookeeper }\npaths: { zoo_cfg: \"/etc/{name}/zoo.cfg\" }\n";

#[test]
fn engines_are_exchanged_after_any_fault() {
    let both = |world: &World| {
        world.write(&inventory("zk1 zk2 zk3", INSTALLED));
        deployed(world);
    };
    let apache = "zk1/3 of Apache zk2/3 of Apache zk3/3 of Apache";
    with_every_fault("to-apache", both, &Invocation::Migrate(Engine::Apache), apache);
    let there = |world: &World| {
        both(world);
        world.run(&Invocation::Migrate(Engine::Apache)).unwrap();
    };
    with_every_fault("to-zkctl", there, &Invocation::Migrate(Engine::Zkctl), "zk1/3 zk2/3 zk3/3");
    with_every_fault("apache-restarts", there, &Invocation::Control(Verb::Restart, &[]), apache);
}

/// A file that counts as another zkctl binary.
fn other_program(place: &Path) -> PathBuf {
    let file = place.join("other-zkctl");
    std::fs::write(&file, "another program, with /conf/zkctl-node.json in it").unwrap();
    file
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn servers_get_another_program_after_any_fault() {
    let place = crate::base::scratch::dir("program");
    let upgrade = Invocation::Upgrade(Some(other_program(&place)));
    with_every_fault("upgrade", deployed, &upgrade, "zk1/3 zk2/3 zk3/3");
    let world = World::running("rollback", "zk1 zk2 zk3");
    let release = |name: &str| world.hosts.node(name).unwrap().process.unwrap().release.unwrap();
    let old = release("zk1");
    world.run(&upgrade).unwrap();
    let new = release("zk1");
    assert!(["zk1", "zk2", "zk3"].iter().all(|name| release(name) == new && new != old));
    // `deploy` does not change the release.
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    world.run(&Invocation::Rollback).unwrap();
    assert!(["zk1", "zk2", "zk3"].iter().all(|name| release(name) == old));
}

#[test]
fn a_program_that_does_not_run_is_taken_back() {
    let world = World::running("broken", "zk1 zk2 zk3");
    let file = other_program(&world.place);
    let new = Program::of(Some(&file)).unwrap().release;
    world.hosts.break_program(&new);
    let failure = world.run(&Invocation::Upgrade(Some(file))).unwrap_err();
    assert!(failure.state.as_ref().unwrap().contains("and serves clients; no further nodes"), "{failure}");
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
    let releases = ["zk1", "zk2", "zk3"].map(|name| world.hosts.node(name).unwrap().release.unwrap());
    assert!(!releases.contains(&new), "{releases:?}");
}

#[test]
fn one_server_grows_to_three_and_keeps_its_data() {
    use crate::planner::model::Effect;
    for worst in [Effect::None, Effect::Gap] {
        let world = World::new("grow", "zk1");
        if worst == Effect::Gap {
            world.hosts.use_earlier_release();
        }
        deployed(&world);
        world.write(&inventory("zk1 zk2 zk3", ""));
        let outcome = world.run(&Invocation::Deploy).unwrap();
        assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
        assert!(!outcome.plan.initialize);
        assert_eq!(outcome.plan.worst(), worst);
    }
}

#[test]
fn members_change_and_no_server_is_restarted() {
    let world = World::running("live", "zk1 zk2 zk3");
    let process = |name: &str| world.hosts.node(name).unwrap().process.map(|process| process.pid);
    let before = ["zk1", "zk2"].map(process);
    for (nodes, shown) in [
        ("zk1 zk2 zk3 zk4 zk5", "zk1/5 zk2/5 zk3/5 zk4/5 zk5/5"),
        ("zk1 zk2 zk6 zk3o", "zk1/3 zk2/3 zk3o/3 zk6/3"),
        ("zk1 zk2 zk4", "zk1/3 zk2/3 zk4/3"),
    ] {
        world.write(&inventory(nodes, ""));
        // The next operator has another release.
        world.hosts.lose_agents();
        world.run(&Invocation::Deploy).unwrap();
        assert_eq!(world.shown(), shown);
        assert_eq!(["zk1", "zk2"].map(process), before);
        assert!(!world.run(&Invocation::Deploy).unwrap().done, "nothing is left to do");
    }
    world.run(&replace("zk4", "10.0.0.9")).unwrap();
    assert_eq!(["zk1", "zk2"].map(process), before);
    // After a full restart, all use the committed list.
    world.run(&Invocation::Control(Verb::Restart, &[])).unwrap();
    assert!(world.run(&Invocation::Deploy).unwrap().plan.is_empty());
}

#[test]
fn a_dead_host_is_left_out_and_the_rest_is_done() {
    let world = World::running("dead", "zk1 zk2 zk3");
    world.lose([3]);
    world.write(&inventory("zk1 zk2 zk3 zk4o", "config: { syncLimit: 7 }\n"));
    let failure = world.run(&Invocation::Deploy).unwrap_err();
    assert_eq!(failure.exit, exit::PARTIAL);
    assert!(failure.what.contains("zk3: its host cannot be reached"), "{failure}");
    for name in ["zk1", "zk2", "zk4"] {
        assert!(world.hosts.node(name).unwrap().zoo_cfg.unwrap().contains("syncLimit=7"), "{name}");
    }
    // Once it is permanently lost, it is replaced under its id.
    world.run(&replace("zk3", "10.0.0.9")).unwrap();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3 zk4o/3");
}

#[test]
fn the_node_leads_that_is_told_to() {
    let world = World::running("lead", "zk1 zk2 zk3 zk4o");
    let leads = |name: &str| match world.hosts.node(name).unwrap().answer {
        Answer::Serving(srvr) => srvr.mode == Mode::Leader,
        _ => false,
    };
    for nodes in [&["zk1"], &["zk2"], &["zk3"]] {
        world.run(&Invocation::Control(Verb::Lead, nodes)).unwrap();
        let leaders: Vec<&str> =
            ["zk1", "zk2", "zk3", "zk4"].into_iter().filter(|name| leads(name)).collect();
        assert_eq!(leaders, nodes);
    }
    let refused = world.run(&Invocation::Control(Verb::Lead, &["zk4"])).unwrap_err();
    assert!(refused.what.contains("zk4 cannot lead: it is an observer"), "{refused}");
}

#[test]
fn a_directory_of_another_cluster_is_refused() {
    let world = World::running("other", "zk1 zk2 zk3");
    let before = world.hosts.node("zk1");
    world.write(&inventory("zk1 zk2 zk3", "defaults: { client_port: 3181 }\n").replace("prod", "test"));
    world.refuses(&Invocation::Deploy, "belongs to cluster `prod`, not to `test`");
    assert_eq!(world.hosts.node("zk1"), before);
    // Commands that change no configuration must check the cluster too.
    for verb in [Verb::Stop, Verb::Start, Verb::Restart] {
        world.refuses(&Invocation::Control(verb, &[]), "belongs to cluster `prod`, not to `test`");
    }
    world.refuses(&Invocation::Destroy, "belongs to cluster `prod`, not to `test`");
    assert_eq!(world.hosts.node("zk1"), before);
}

/// Overwriting another cluster's unit would start an empty server in place of one with data.
#[test]
fn a_unit_that_runs_a_server_in_another_directory_is_refused() {
    let world = World::running("unit", "zk1 zk2 zk3");
    world.hosts.change("zk2", |files| {
        files.unit = Some("[Service]\nWorkingDirectory=/elsewhere/zk2\n".into());
    });
    world.write(&inventory("zk1 zk2 zk3", "config: { syncLimit: 7 }\n"));
    let failure = world.run(&Invocation::Deploy).unwrap_err();
    let what = "zkctl-prod-zk2.service on 10.0.0.2 runs a server in /elsewhere/zk2";
    assert!(failure.what.contains(what), "{failure}");
}

/// The inventory loses the node before its server has left.
#[test]
fn a_removal_that_was_interrupted_goes_on_with_the_same_command() {
    let world = World::running("remove-again", "zk1 zk2 zk3 zk4");
    world.write(&inventory("zk1 zk2 zk3", ""));
    let remove = |name: &str| Invocation::Members(MemberChange::Remove { name: name.into(), gone: false });
    let failure = world.run(&remove("zk9")).unwrap_err();
    assert_eq!(failure.exit, exit::USAGE);
    assert_eq!(world.shown(), "zk1/4 zk2/4 zk3/4 zk4/4");
    world.run(&remove("zk4")).unwrap();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

/// A leader rejects a server whose `joined` time is earlier than the one that the leader knows.
#[test]
fn a_server_keeps_the_time_of_its_id_until_it_has_left() {
    let world = World::running("joined", "zk1 zk2 zk3");
    let before = std::fs::read_to_string(world.file()).unwrap();
    world.run(&add("zk4", 4, Role::Participant)).unwrap();
    let joined = |name: &str| {
        let zoo_cfg = world.hosts.node(name).unwrap().zoo_cfg.unwrap();
        zoo_cfg.lines().find(|line| line.starts_with("zkctl.joined.4=")).map(str::to_owned)
    };
    let time = joined("zk4").unwrap();
    assert_eq!(joined("zk1").as_ref(), Some(&time));
    let file = Invocation::Members(MemberChange::Convert { name: "zk4".into(), role: Role::Observer });
    world.write(&std::fs::read_to_string(world.file()).unwrap().replace(", joined: ", " } # "));
    world.run(&file).unwrap();
    assert_eq!(
        (joined("zk4"), joined("zk1")),
        (Some(time.clone()), Some(time)),
        "also with an inventory that lacks it"
    );
    world.write(&before);
    world.deploy_older();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

/// A repeated rollback must not return to the release that is being abandoned.
#[test]
fn a_rollback_that_was_interrupted_goes_on_with_the_same_command() {
    let world = World::running("rollback-again", "zk1 zk2 zk3");
    let release = |name: &str| world.hosts.node(name).unwrap().process.unwrap().release.unwrap();
    let old = release("zk1");
    world.run(&Invocation::Upgrade(Some(other_program(&world.place)))).unwrap();
    world.run(&Invocation::RollbackNodes(&["zk1"])).unwrap();
    world.run(&Invocation::Rollback).unwrap();
    assert_eq!(["zk1", "zk2", "zk3"].map(release), [old.clone(), old.clone(), old.clone()]);
    // A rollback cannot be rolled back.
    assert!(world.run(&Invocation::Rollback).is_err());
}

#[test]
fn servers_that_do_not_say_whether_they_serve_are_not_restarted_at_once() {
    let world = World::running("silent", "zk1 zk2 zk3");
    world.hosts.silence();
    world.write(&inventory("zk1 zk2 zk3", "config: { syncLimit: 7 }\n"));
    let plan = world.run(&Invocation::Deploy).map(|outcome| outcome.plan);
    let steps = match &plan {
        Ok(plan) => plan.steps.iter().map(|step| step.nodes.len()).max(),
        Err(_) => Some(1),
    };
    assert_eq!(steps, Some(1), "{plan:?}");
}

#[test]
fn a_check_asks_every_host_once_and_changes_none() {
    let world = World::new("check", "zk1 zk2 zk3 zk4");
    world.hosts.cut("10.0.0.3");
    world.hosts.answer_commands(|host: &str, command: &Command| {
        let said = |code, stdout: &str, stderr| Some(Output::example(code, stdout, stderr));
        match (host, command.words[0].as_str()) {
            ("10.0.0.4", _) => said(1, "", "sudo: a password is required"),
            (_, "date") => said(0, "1000000000\n", ""),
            // The values are the nodes and their paths, or the nodes, their addresses and the ports of others.
            _ if command.words.iter().any(|word| word == "2182") => said(0, "dial zk2 2183 124 \nend\n", ""),
            _ => said(0, &format!("address {host}\nmissing flock\nend\n"), ""),
        }
    });
    let found = |names: &[&str]| {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        world.block_on(check(&world.context(), &names)).unwrap().findings
    };
    let all = found(&[]);
    let count = |severity: Severity| all.iter().filter(|f| f.severity == severity).count();
    assert_eq!((count(Severity::Unreachable), exit_code(&all)), (1, exit::PREFLIGHT), "{all:#?}");
    let has = |nodes: &[&str], what: &str| all.iter().any(|f| f.nodes == nodes && f.what.contains(what));
    assert!(has(&["zk3"], "no route to the host"), "{all:#?}");
    assert!(has(&["zk4"], "sudo: a password is required"), "{all:#?}");
    assert!(has(&["zk1", "zk2"], "there is no `flock`"), "{all:#?}");
    // The two hosts share a finding only if they were asked within a tenth of a second.
    let behind = all.iter().filter(|f| f.what.contains("behind this machine's")).flat_map(|f| &f.nodes);
    assert!(behind.eq(["zk1", "zk2"]), "{all:#?}");
    assert!(has(&["zk2"], "port 2183 cannot be reached from zk1: no answer"), "{all:#?}");
    // What concerns one node only.
    let of_one = found(&["zk3"]);
    assert_eq!((of_one.len(), exit_code(&of_one)), (1, exit::PARTIAL), "{of_one:#?}");
    assert!(["zk1", "zk2", "zk3", "zk4"].iter().all(|name| world.hosts.node(name).is_none()));
}

/// A newly written inventory may lack settings that the old one gathered over the years.
#[test]
fn a_move_says_which_settings_the_new_nodes_lack() {
    let world = World::new("move", "zk1 zk2 zk3");
    let config =
        "config: { syncLimit: 7, maxClientCnxns: 500, my.key: 'cmd:echo hunter2' }\nservice: { user: zoo }\n";
    let old = inventory("zk1 zk2 zk3", config);
    world.write(&old);
    deployed(&world);
    std::fs::write(world.place.join("old.yaml"), old).unwrap();
    world.write(&inventory("zk4 zk5 zk6", "config: { maxClientCnxns: 60, tickTime: 2000 }\n"));
    world.told();
    world.run(&Invocation::Move(true)).unwrap();
    let told = world.told();
    let question =
        "Move cluster prod to zk4, zk5, zk6, and let zk1, zk2, zk3 continue to serve clients without voting?";
    let (before, _) = told.split_once(question).unwrap();
    let lines: Vec<&str> = before.lines().filter(|line| line.contains(" on the old nodes, and ")).collect();
    let expected = [
        "maxClientCnxns is `500` on the old nodes, and `60` on the new ones",
        "my.key is a secret on the old nodes, and not set on the new ones",
        "service.user is `zoo` on the old nodes, and not set on the new ones",
        "syncLimit is `7` on the old nodes, and `5` on the new ones",
    ];
    assert_eq!(lines, expected);
    // A rerun resumes, and does not repeat the notes.
    world.run(&Invocation::Move(false)).unwrap();
    assert_eq!(world.shown(), "zk4/3 zk5/3 zk6/3");
    let told = world.told();
    assert!(!told.contains(" on the new ones"));
    assert!(
        told.contains("Move cluster prod to zk4, zk5, zk6, and stop zk1, zk2, zk3 permanently?"),
        "{told}"
    );
}

/// Days after the move, the new inventory is deployed for another reason.
#[test]
fn a_deploy_that_stops_old_servers_says_how_many_clients_they_have() {
    let world = World::running("stranded", "zk1 zk2 zk3");
    std::fs::write(world.place.join("old.yaml"), inventory("zk1 zk2 zk3", "")).unwrap();
    world.write(&inventory("zk4 zk5 zk6", ""));
    world.run(&Invocation::Move(true)).unwrap();
    world.hosts.connect_clients("zk1", 3);
    world.hosts.connect_clients("zk4", 9);
    world.told();
    world.run(&Invocation::Deploy).unwrap();
    let told = world.told();
    assert!(
        told.contains("clients are still connected to servers that will be stopped: zk1 has 3. "),
        "{told}"
    );
    assert!(told.contains("Client connections that this closes: 3."), "{told}");
    assert_eq!(world.shown(), "zk4/3 zk5/3 zk6/3");
}

/// zk1 has most of the weight, so it is a quorum alone, and the others together are not.
#[test]
fn weights_decide_which_servers_may_stop_join_and_leave() {
    let config = "config: { group.1: '1:2:3:4', weight.1: 5 }\n";
    let world = World::new("weights", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", config));
    deployed(&world);
    let failure = world.run(&Invocation::Control(Verb::Stop, &["zk1"])).unwrap_err();
    let what = "writes stop without zk1: 2 voters are left, which are not a quorum under the configured groups and weights";
    assert!(failure.what.starts_with(what), "{failure}");
    world.run(&Invocation::Control(Verb::Stop, &["zk2", "zk3"])).unwrap();
    world.run(&Invocation::Control(Verb::Start, &[])).unwrap();
    world.run(&add("zk4", 4, Role::Participant)).unwrap();
    assert_eq!(world.shown(), "zk1/4 zk2/4 zk3/4 zk4/4");
    let members = |name: &str| world.hosts.node(name).unwrap().process.unwrap().members;
    assert!(members("zk2").contains("group.1=1:2:3:4\nweight.1=5\n"), "{}", members("zk2"));
    let zoo_cfg = world.hosts.node("zk4").unwrap().zoo_cfg.unwrap();
    assert!(zoo_cfg.contains("group.1=1:2:3:4\n") && zoo_cfg.contains("weight.4=1\n"), "{zoo_cfg}");
    world.run(&Invocation::Members(MemberChange::Remove { name: "zk3".into(), gone: false })).unwrap();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk4/3");
    // Other weights are such a change, too.
    let text = std::fs::read_to_string(world.file()).unwrap();
    world.write(&text.replace("weight.1: 5", "weight.1: 1"));
    world.run(&Invocation::Deploy).unwrap();
    assert!(members("zk2").contains("weight.1=1\n") && world.told().contains("majority of the weight"));
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    world.refuses(&add("zk5", 5, Role::Participant), "server 5 is in no group");
    world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
}

/// The ssh login succeeds, so the advice must not be to fix ssh.
#[test]
fn a_host_that_becomes_too_slow_for_a_check_is_called_slow() {
    let world = World::new("slow", "zk1 zk2 zk3");
    let hosts = world.hosts.clone();
    world.hosts.answer_commands(move |host: &str, _: &Command| {
        if host == "10.0.0.2" {
            hosts.hang(host);
        }
        None
    });
    let found = world.block_on(check(&world.context(), &[])).unwrap().findings;
    let slow = found.iter().find(|finding| finding.nodes == ["zk2"] && finding.what.contains("too slowly"));
    assert!(slow.is_some_and(|finding| finding.fix.text().contains("ssh 10.0.0.2 uptime")), "{found:#?}");
}

/// The ssh login succeeds here too.
#[test]
fn a_host_that_answers_nothing_is_not_called_unreachable() {
    let world = World::running("nothing", "zk1 zk2 zk3");
    world.hosts.hang("10.0.0.2");
    let found = world.block_on(check(&world.context(), &[])).unwrap().findings;
    let of_zk2: Vec<_> = found.iter().filter(|finding| finding.nodes == ["zk2"]).collect();
    assert!(of_zk2.len() == 1 && of_zk2[0].what.contains("too slowly to be checked"), "{found:#?}");
    let failure = world.run(&Invocation::Control(Verb::Restart, &["zk2"])).unwrap_err();
    assert_eq!(failure.what, "zk2: its host did not report its state: nothing came back");
}

/// A new node must not get the ports of the host's other node.
#[test]
fn a_second_node_of_a_host_gets_ports_of_its_own() {
    let world = World::running("beside", "zk1 zk2 zk3");
    let ports = |name: &str| {
        let node = read(&world.file()).unwrap().ensemble.node(name).cloned().unwrap();
        [node.client_port, node.quorum_port, node.election_port]
    };
    let add = |name: &str, ports| {
        let new = NewMember { name: name.into(), host: "10.0.0.1".into(), ports, ..NewMember::default() };
        Invocation::Members(MemberChange::Add { new, role: Role::Observer })
    };
    world.run(&add("zk4", [None; 3])).unwrap();
    assert_eq!(ports("zk4"), [2281, 2282, 2283]);
    world.run(&add("zk5", [Some(3181), None, Some(4000)])).unwrap();
    assert_eq!(ports("zk5"), [3181, 3182, 4000]);
    world.run(&replace("zk3", "10.0.0.2")).unwrap();
    assert_eq!(ports("zk3"), [2281, 2282, 2283]);
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3 zk4o/3 zk5o/3");
}

/// A refused removal must keep the node in the inventory, and must not advise the command that just failed.
#[test]
fn a_gone_server_is_removed_only_where_that_is_enough() {
    let remove = |name: &str| Invocation::Members(MemberChange::Remove { name: name.into(), gone: true });
    let world_without = |nodes: &str, gone: &[i64]| {
        let world = World::running(&format!("gone-{}", gone.len()), nodes);
        world.lose(gone.iter().copied());
        world
    };
    let world = world_without("zk1 zk2 zk3", &[2, 3]);
    let before = std::fs::read_to_string(world.file()).unwrap();
    let failure = world.run(&remove("zk3")).unwrap_err();
    assert_eq!(failure.exit, exit::QUORUM);
    assert!(failure.next.as_ref().unwrap().contains("`zkctl deploy --gone 2 --gone 3`"), "{failure}");
    assert_eq!(std::fs::read_to_string(world.file()).unwrap(), before);
    // If no host is reachable, the problem is on the operator's machine.
    world.hosts.cut("10.0.0.1");
    let failure = world.run(&remove("zk3")).unwrap_err();
    assert!(failure.what.starts_with("no host can be reached"), "{failure}");
    let world = world_without("zk1 zk2", &[2]);
    world.run(&remove("zk2")).unwrap();
    assert_eq!(world.shown(), "zk1/1");
}

#[test]
fn a_change_of_members_tells_its_arithmetic_once() {
    let world = World::running("arithmetic", "zk1 zk2 zk3");
    world.told();
    let convert = MemberChange::Convert { name: "zk3".into(), role: Role::Observer };
    world.run(&Invocation::Members(convert)).unwrap();
    let told = world.told();
    assert_eq!(told.matches("no failure").count(), 1, "{told}");
    assert!(told.contains("zkctl add-observer zk4 --host HOST"), "{told}");
}

/// The advice must not suggest the name and id that are taken.
#[test]
fn a_move_to_a_name_that_is_taken_names_a_free_one() {
    let world = World::new("move-taken", "zk4 zk5 zk6");
    std::fs::write(world.place.join("old.yaml"), inventory("zk4 zk5 zk6", "")).unwrap();
    world.write(&inventory("zk4 zk7 zk8", "").replace("10.0.0.4", "10.0.0.9"));
    let failure = world.run(&Invocation::Move(false)).unwrap_err();
    assert!(failure.next.as_ref().unwrap().ends_with("such as zk9 with id 9"), "{failure}");
}

/// The other servers' replies must be shown while one hangs.
#[test]
fn a_server_that_hangs_is_named_and_keeps_no_answer_back() {
    use zkctl_proto::wire::order::Order;

    let world = World::running("hung", "zk1 zk2 zk3");
    world.hosts.hang("zk2");
    world.told();
    let mut answers = Vec::new();
    let seconds = world.block_on(async {
        let begun = tokio::time::Instant::now();
        let told = |said: NodeReply<String>| {
            answers.push((said.node, said.result.is_ok(), world.told(), begun.elapsed().as_secs()));
        };
        order(&world.context(), &[], &Order::LogLevel("debug".into()), told).await.unwrap();
        begun.elapsed().as_secs()
    });
    let (last, others) = answers.split_last().unwrap();
    assert!(
        others.iter().all(|(_, done, _, after)| *done && *after == 0) && others.len() == 2,
        "{answers:?}"
    );
    assert_eq!((last.0.as_str(), last.2.as_str()), ("zk2", "waiting for an answer from zk2"));
    assert!(seconds < 20, "{seconds}");
}

/// `zkctl ui` must not show the status of one cluster beside the tree of another.
#[test]
fn an_open_view_stays_with_its_inventory() {
    let world = World::new("settled", "zk1");
    let context = world.context().settled().unwrap();
    let other = world.place.join("inventories/test.yaml");
    std::fs::write(&other, inventory("zk2", "")).unwrap();
    std::fs::create_dir_all(world.place.join(".zkctl")).unwrap();
    std::fs::write(crate::inventory::current_file(&world.place), other.display().to_string()).unwrap();
    assert_eq!(world.context().inventory().unwrap().0, other);
    assert_eq!(context.inventory().unwrap().0, world.file());
}

#[test]
fn a_node_that_has_left_is_not_started() {
    let world = World::running("left", "zk1 zk2 zk3 zk4");
    let before = std::fs::read_to_string(world.file()).unwrap();
    world.run(&Invocation::Members(MemberChange::Remove { name: "zk4".into(), gone: false })).unwrap();
    world.write(&before);
    world.refuses(
        &Invocation::Control(Verb::Start, &["zk4"]),
        "zk4: this node was moved, replaced or removed",
    );
    world.deploy_older();
    assert_eq!(world.shown(), "zk1/4 zk2/4 zk3/4 zk4/4");
}

/// The new server would have the old one's directory, and wait for the lock that its own command holds.
#[test]
fn a_local_node_cannot_go_to_another_host() {
    let world = World::new("local", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", "connection: local\n"));
    let failure = world.run(&replace("zk3", "10.0.0.9")).unwrap_err();
    assert_eq!(failure.exit, exit::USAGE);
    assert!(failure.what.contains("zk3 cannot be moved to another host"), "{failure}");
}

/// After the first stop, the command must not wait for writes that cannot be acknowledged.
#[test]
fn servers_without_a_quorum_are_stopped_one_after_the_other() {
    let world = World::running("rest", "zk1 zk2 zk3 zk4 zk5");
    for name in ["zk1", "zk2", "zk3"] {
        world.hosts.stop(name);
    }
    world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
    assert_eq!(world.shown(), "");
}

/// An interrupted run has asked the host to start the server.
#[test]
fn a_server_that_starts_while_the_operator_is_asked_hinders_nothing() {
    let world = World::running("meanwhile", "zk1 zk2 zk3");
    world.hosts.stop("zk3");
    let hosts = world.hosts.clone();
    let start = move || hosts.start("zk3");
    let approver = Arc::new(lost::Asked(start));
    let context = Context { approver, ..world.context() };
    let outcome = world.block_on(Invocation::Deploy.run(&context)).unwrap();
    assert_eq!((outcome.plan.steps.len(), world.shown().as_str()), (1, "zk1/3 zk2/3 zk3/3"));
}
