//! The rules of the pipeline, for every command that changes an ensemble.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use super::Invocation::*;
use super::lost::Begun;
use super::older::{convert, remove};
use super::*;
use crate::hosts::agent::Srvr;
use crate::hosts::agent::protocol::{ProcessFacts, TakenPort};
use crate::planner::model::Effect;
use crate::planner::{Action, Plan, Step};
use crate::simulator::{Distortion, NodeFiles};

/// The commands that change no server or file on a host by a plan.
const OTHERS: &str = "init, import, render, check, status, top, audit, logs, log-level, tls, tls client, tls check, words, \
    backup, backup verify, data, data du, data find, data export, data import, data copy, data diff, shell, ui, serve, health, \
    lint, purge, snapshot, snapshot take, snapshot dump, snapshot summary, snapshot diff, txnlog, txnlog dump, txnlog verify, \
    txnlog repair, bench, schema, completions, man, ls, get, set, create, delete, watch, recover, shadow";

const SECRET: &str = "hunter2";
const FOUR: &str = "zk1/4 zk2/4 zk3/4 zk4/4";
const THREE: &str = "zk1/3 zk2/3 zk3/3";

const TLS: &str = "tls: auto\n";
/// A foreign Apache ZooKeeper that reads the zoo.cfg of the deployed nodes.
const ALSO_APACHE: &str =
    "service: { unit: zookeeper }\npaths: { zoo_cfg: '/data/server/{name}/conf/zoo.cfg' }\n";
const STUCK: Distortion = |facts| (facts.answer, facts.session) = (Answer::NotServing, None);
const RUNS: Distortion = |facts| facts.process = Some(ProcessFacts::example());
const UNTRUSTING: Distortion = |facts| facts.authority = Some(String::new());
/// It follows, in the first epoch.
const STALE: Distortion = |facts| facts.answer = Answer::Serving(Srvr::example(Mode::Follower));

/// A command in a situation.
struct Row {
    asks: bool,
    /// Prepares a deployed ensemble of three, and returns the command.
    prepare: fn(&World) -> Invocation,
    /// The goal is missed if the facts of `victim` are changed by `miss`.
    victim: &'static str,
    miss: Distortion,
    /// The servers afterwards, as `World::shown` lists them.
    result: &'static str,
}

/// Makes a test of each row, which holds its command against all rules. To run one row alone:
/// `cargo test -p zkctl-ops --lib follows_the_rules::lead`.
macro_rules! table {
    ($($test:ident: $command:literal, $asks:literal, $prepare:expr, $victim:literal, $miss:expr, $result:expr;)*) => {
        const COMMANDS: &[&str] = &[$($command),*];

        mod follows_the_rules {
            use super::*;
            $(
                #[test]
                fn $test() {
                    check_rules(&Row { asks: $asks, prepare: $prepare, victim: $victim, miss: $miss, result: $result });
                }
            )*
        }
    };
}

table! {
    deploy_settings: "deploy", true, |w| with(w, "zk1 zk2 zk3", "# Another secret.\n", Deploy), "zk1", STUCK, THREE;
    deploy_tls: "deploy", true, |w| with(w, "zk1 zk2 zk3", TLS, Deploy), "zk1", STUCK, THREE;
    start: "start", false, |w| after(w, "", Control(Verb::Stop, &["zk1"]), Control(Verb::Start, &[])), "zk1", STUCK, THREE;
    stop: "stop", true, |_| Control(Verb::Stop, &["zk1"]), "zk1", RUNS, "zk2/3 zk3/3";
    restart: "restart", false, |_| Control(Verb::Restart, &[]), "zk1", |facts| facts.process = None, THREE;
    rolling_exec: "exec", true, |_| rolling_exec::exec("-- apt-get upgrade"), "zk1", STUCK, THREE;
    lead: "lead", false, |_| Control(Verb::Lead, &["zk1"]), "zk1", STALE, THREE;
    add_voter: "add", true, |_| add("zk4", 4, Role::Participant), "zk4", STUCK, FOUR;
    add_observer: "add-observer", true, |_| add("zk4", 4, Role::Observer), "zk4", STALE, "zk1/3 zk2/3 zk3/3 zk4o/3";
    promote: "promote", true, |w| after(w, "", add("zk4", 4, Role::Observer), convert("zk4", Role::Participant)), "zk4", STUCK, FOUR;
    remove_node: "remove", true, |_| remove("zk1"), "zk2", |facts| facts.cluster_file = None, "zk2/2 zk3/2";
    replace_node: "replace", true, |_| replace("zk3", "10.0.0.9"), "zk3", STUCK, THREE;
    replace_follower: "replace", true, |_| replace("zk1", "10.0.0.9"), "zk1", STUCK, THREE;
    move_ensemble: "move", true, |w| with(w, "zk4 zk5 zk6", "", Move(false)), "zk4", STUCK, "zk4/3 zk5/3 zk6/3";
    upgrade: "upgrade", true, |w| Upgrade(Some(other_program(&w.place))), "zk1", STUCK, THREE;
    rollback: "rollback", true, |w| after(w, "", Upgrade(Some(other_program(&w.place))), Rollback), "zk1", STUCK, THREE;
    migrate_engine: "migrate", true, |w| after(w, ALSO_APACHE, Deploy, Migrate(Engine::Apache)), "zk1", STUCK, apache::APACHE;
    migrate_finish: "migrate", true, |w| after(w, ALSO_APACHE, Deploy, FinishMigration), "zk1", STUCK, THREE;
    restore: "restore", true, |_| Restore, "zk1", STALE, THREE;
    destroy: "destroy", true, |_| Destroy, "zk1", |facts| facts.zoo_cfg = Some(String::new()), "";
    tls_rotate_begin: "tls rotate", true, |w| after(w, TLS, Deploy, Rotate(false)), "zk1", UNTRUSTING, THREE;
    tls_rotate_finish: "tls rotate", true, |w| after(w, TLS, Rotate(false), Rotate(true)), "zk1", UNTRUSTING, THREE;
    tls_revoke: "tls revoke", true, |w| after(w, TLS, Deploy, Revoke), "zk1", UNTRUSTING, THREE;
}

fn check_rules(row: &Row) {
    nothing_changes_without_consent_or_the_locks(row);
    the_steps_of_the_dry_run_are_run_under_the_locks_and_audited(row);
    a_run_can_end_after_any_step_and_be_resumed(row);
    no_step_goes_by_the_facts_from_before_the_locks(row);
    a_voter_that_fails_before_the_locks_costs_no_quorum(row);
    success_means_that_the_goal_was_observed(row);
    no_server_is_stopped_that_cannot_be_started(row);
}

/// Writes an inventory with a secret, keeps the previous one as `old.yaml`, and returns `then`.
fn with(world: &World, nodes: &str, more: &str, then: Invocation) -> Invocation {
    std::fs::copy(world.file(), world.place.join("old.yaml")).unwrap();
    world.write(&inventory(nodes, &format!("config: {{ my.password: {SECRET}{} }}\n{more}", more.len())));
    then
}

/// Deploys further lines, runs `first`, and returns `then`.
fn after(world: &World, more: &str, first: Invocation, then: Invocation) -> Invocation {
    world.run(&with(world, "zk1 zk2 zk3", more, Deploy)).unwrap();
    world.run(&first).unwrap();
    then
}

impl World {
    /// All that is on the hosts and in the project.
    fn contents(&self) -> String {
        let dirs = ["", "inventories", ".zkctl"].map(|dir| std::fs::read_dir(self.place.join(dir)));
        let files = dirs.into_iter().flatten().flatten().map(|entry| entry.unwrap().path());
        let files: std::collections::BTreeMap<_, _> =
            files.map(|file| (file.clone(), std::fs::read_to_string(file).ok())).collect();
        format!("{} {files:?}", self.hosts.contents())
    }

    /// Runs a command, and calls `at` with the number of each step as it begins.
    pub(super) fn run_steps(
        &self,
        verb: &Invocation,
        at: impl Fn(usize, &Context) + Send + Sync + 'static,
    ) -> Result<Outcome, Failure> {
        let (context, count) = (self.context(), AtomicUsize::new(0));
        let inner = context.clone();
        let begun = Begun(move |_: &str| at(count.fetch_add(1, Ordering::Relaxed) + 1, &inner));
        self.run_in(&Context { reporter: Arc::new(begun), ..context }, verb)
    }

    /// The number of entries in the project's audit log. An entry has a line for its beginning, and one for its end.
    fn audit_entries(&self) -> usize {
        let log = std::fs::read_to_string(self.place.join(".zkctl/audit.log")).unwrap();
        let ids =
            log.lines().map(|line| serde_json::from_str::<crate::runner::audit::Entry>(line).unwrap().id);
        ids.collect::<BTreeSet<_>>().len()
    }

    /// Runs a command, and asserts that it shows one plan, asks once, locks each host once and before its first step, and makes
    /// one audit entry with the steps that ran. A command that does not ask shows no plan.
    #[track_caller]
    pub(super) fn run_as_one(&self, verb: &Invocation, asks: bool) -> Result<Outcome, Failure> {
        let entries = self.audit_entries();
        self.hosts.take_granted_locks();
        let counts = Arc::new(Counts { hosts: self.hosts.clone(), ..Counts::default() });
        let result = self
            .run_in(&Context { reporter: counts.clone(), approver: counts.clone(), ..self.context() }, verb);
        assert_eq!(counts.plans.load(Ordering::Relaxed), usize::from(asks), "plans");
        assert_eq!(counts.questions.load(Ordering::Relaxed), usize::from(asks), "questions");
        let locked = self.hosts.take_granted_locks();
        assert_eq!(locked.len(), BTreeSet::from_iter(&locked).len(), "{locked:?}");
        assert_eq!(*counts.locks_during_steps.lock().unwrap(), BTreeSet::from([locked.len()]));
        assert_eq!(self.audit_entries(), entries + 1, "audit entries");
        assert_eq!(
            *counts.steps.lock().unwrap(),
            self.last_entry().steps,
            "the steps that ran, and the plan"
        );
        result
    }

    pub(super) fn last_entry(&self) -> crate::runner::audit::Entry {
        let log = std::fs::read_to_string(self.place.join(".zkctl/audit.log")).unwrap();
        serde_json::from_str(log.lines().last().unwrap()).unwrap()
    }

    /// No two majorities are disjoint, and writes go on unless the plan announced a gap.
    #[track_caller]
    fn is_safe(&self, plan: &Plan) {
        assert!(!self.hosts.can_split() && !self.hosts.has_twins(), "{}", self.shown());
        assert!(self.hosts.leader().is_some() || plan.worst() >= Effect::Gap, "no quorum: {}", self.shown());
    }
}

/// Agrees to every question, and counts what a command does.
#[derive(Default)]
struct Counts {
    hosts: Hosts,
    plans: AtomicUsize,
    questions: AtomicUsize,
    /// The titles of the steps that began.
    steps: Mutex<Vec<String>>,
    /// The numbers of locks that were held when a step began.
    locks_during_steps: Mutex<BTreeSet<usize>>,
}

impl Reporter for Counts {
    fn report(&self, event: &Event<'_>) {
        match event {
            Event::Plan(_) => {
                self.plans.fetch_add(1, Ordering::Relaxed);
            }
            Event::Step { text, .. } => {
                self.steps.lock().unwrap().push(text.clone());
                self.locks_during_steps.lock().unwrap().insert(self.hosts.locks_held());
            }
            _ => {}
        }
    }
}

impl Approver for Counts {
    fn approve(&self, _: &Question) -> Approval {
        self.questions.fetch_add(1, Ordering::Relaxed);
        Approval::Yes
    }
}

impl Row {
    /// A world before the command, the command, and the plan of its dry run.
    fn fresh(&self) -> (World, Invocation, Plan) {
        let world = World::new("pipeline", "zk1");
        world.run(&with(&world, "zk1 zk2 zk3", "", Deploy)).unwrap();
        let verb = (self.prepare)(&world);
        let before = world.contents();
        world.told();
        let plan = world.block_on(verb.run_as(&world.context(), true)).unwrap().plan;
        assert!(!plan.is_empty() && !plan.verdict.refuses() && world.contents() == before, "{plan:?}");
        (world, verb, plan)
    }
}

pub(super) fn titles(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(Step::title).collect()
}

fn nothing_changes_without_consent_or_the_locks(row: &Row) {
    let (world, verb, _) = row.fresh();
    let (before, of_dry_run) = (world.contents(), world.told());
    world.hosts.lock_for_another();
    let approver = Arc::new(older::Declining);
    let failure = world.run_in(&Context { approver, ..world.context() }, &verb).unwrap_err();
    assert_eq!(failure.exit, if row.asks { exit::DECLINED } else { exit::LOCKED });
    let told = world.told();
    assert!(told == of_dry_run && !told.contains(SECRET), "{told}\n--dry-run:\n{of_dry_run}");
    assert_eq!((world.run(&verb).unwrap_err().exit, world.contents()), (exit::LOCKED, before));
}

fn the_steps_of_the_dry_run_are_run_under_the_locks_and_audited(row: &Row) {
    let (world, verb, plan) = row.fresh();
    let outcome = world.run_as_one(&verb, row.asks).unwrap();
    assert_eq!(titles(&outcome.plan), titles(&plan));
    assert_eq!((world.shown().as_str(), world.hosts.changed_without_lock()), (row.result, [].into()));
    let entry = world.last_entry();
    assert!(
        entry.ended.is_some() && entry.failure.is_none() && entry.steps == titles(&outcome.plan),
        "{entry:?}"
    );
    assert!(world.hosts.contents().contains(&entry.id));
    assert!(!format!("{plan:?} {outcome:?} {entry:?}").contains(SECRET));
}

fn a_run_can_end_after_any_step_and_be_resumed(row: &Row) {
    for last in sample(1..row.fresh().2.steps.len(), 3) {
        let (world, verb, plan) = row.fresh();
        let (hosts, is_interrupt) = (world.hosts.clone(), last % 2 == 0);
        let failure = world.run_steps(&verb, move |number, context| match number == last {
            true if is_interrupt => context.interrupted.store(true, Ordering::Relaxed),
            true => hosts.drop_locks(),
            false => assert!(number < last),
        });
        assert_eq!(failure.unwrap_err().exit, if is_interrupt { exit::INTERRUPTED } else { exit::LOCKED });
        assert!(world.last_entry().failure.is_some());
        world.is_safe(&plan);
        world.run(&verb).unwrap_or_else(|failure| panic!("after step {last}: {failure}"));
        assert_eq!(world.shown(), row.result, "after step {last}");
    }
}

/// Just before the command gets its locks, the nodes become those of another cluster, with another CA.
fn no_step_goes_by_the_facts_from_before_the_locks(row: &Row) {
    let (world, verb, _) = row.fresh();
    let hosts = world.hosts.clone();
    world.hosts.at_next_lock(move || {
        for name in ["zk1", "zk2", "zk3"] {
            hosts.change(name, |files| {
                files.cluster_file =
                    files.cluster_file.as_ref().map(|text| text.replace("\"prod\"", "\"other\""));
                files.authority = Some(String::new());
            });
        }
    });
    let result = world.run_steps(&verb, |_, _| panic!("a step went by stale facts"));
    assert!(result.is_err());
}

fn a_voter_that_fails_before_the_locks_costs_no_quorum(row: &Row) {
    let (world, verb, plan) = row.fresh();
    let hosts = world.hosts.clone();
    let has_failed = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_failed);
    world.hosts.at_next_lock(move || {
        hosts.stop("zk2");
        flag.store(true, Ordering::Relaxed);
    });
    let result = world.run(&verb);
    assert!(has_failed.load(Ordering::Relaxed));
    if matches!(verb, Control(Verb::Start, _)) {
        // zk1 was down already, so the failure itself has cost the quorum. The plan did not start zk2.
        assert!(result.unwrap_err().what.contains("there is now a step to start zk1, zk2"));
    } else {
        world.is_safe(&plan);
    }
}

/// All steps succeed, but the goal is missed, or it is not known to be reached.
fn success_means_that_the_goal_was_observed(row: &Row) {
    let node = row.victim;
    for miss in [row.miss, |facts| facts.unknown = Some("unreadable".into())] {
        let (world, verb, plan) = row.fresh();
        let hosts = world.hosts.clone();
        let outcome = world.run_steps(&verb, move |number, _| {
            if number == plan.steps.len() {
                hosts.distort(node, miss);
            }
        });
        assert!(outcome.is_err() && world.last_entry().failure.is_some(), "a false success: {outcome:?}");
    }
}

/// Unless it is to stay stopped, and the operator was told.
fn no_server_is_stopped_that_cannot_be_started(row: &Row) {
    let (world, verb, plan) = row.fresh();
    let before = world.contents();
    world.hosts.lose_launchers();
    let (result, told) = (world.run(&verb), world.told());
    // The other commands install the binary of a server that they restart.
    if matches!(verb, Control(Verb::Restart, _) | Exec(_) | Restore | Migrate(_)) {
        assert!(result.unwrap_err().what.contains("could not be started again"));
        assert_eq!(world.contents(), before);
    } else {
        result.unwrap();
        assert_eq!(
            told.contains("cannot start its server again"),
            plan.steps
                .iter()
                .any(|step| matches!(step.action, Action::Stop | Action::Retire | Action::RetireReplaced(_))),
            "{told}"
        );
    }
}

#[test]
fn every_command_that_changes_an_ensemble_has_a_row() {
    // The commands that a recorded help text lists between its usage and its arguments or options.
    let names = |screen: &str| -> Vec<String> {
        let file = format!("{}/../../tests/fixtures/screens/{screen}.snap", env!("CARGO_MANIFEST_DIR"));
        let help = std::fs::read_to_string(&file).expect(&file);
        let lines = help.lines().take_while(|line| !["Arguments:", "Options:", "Options"].contains(line));
        let names = lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        names.filter(|name| !["", "help"].contains(name)).map(str::to_owned).collect()
    };
    let mut listed = names("help");
    for command in names("help") {
        listed.extend(names(&format!("help-{command}")).iter().map(|name| format!("{command} {name}")));
    }
    assert!(listed.len() > COMMANDS.len() && listed.contains(&"tls rotate".to_owned()), "{listed:?}");
    for command in listed.iter().map(String::as_str) {
        let is_known = COMMANDS.contains(&command) != OTHERS.split(", ").any(|other| other == command);
        assert!(
            is_known,
            "`zkctl {command}` needs a row in the table, or a place in OTHERS if it changes no ensemble"
        );
    }
}

#[test]
fn a_bad_zoo_cfg_refuses_a_restart_also_if_it_names_a_dynamic_file() {
    use zkctl_proto::config::{names_members, without};
    let world = World::new("dynamic-restart", "zk1 zk2 zk3");
    deployed(&world);
    let restart = Control(Verb::Restart, &["zk1"]);
    world.hosts.change("zk1", |files| {
        let settings = without(files.zoo_cfg.as_ref().unwrap(), names_members);
        files.zoo_cfg = Some(settings + "\ndynamicConfigFile=/zoo.cfg.dynamic\n");
    });
    assert_eq!(world.block_on(restart.run_as(&world.context(), true)).unwrap().plan.verdict.refusals(), []);

    world.hosts.change("zk1", |files| files.zoo_cfg.as_mut().unwrap().push_str("maxSessionTimeout=long\n"));
    world.refuses(&restart, "maxSessionTimeout");
}

/// `import` finds neither a unit nor a script for a server that was started with `nohup java ...`.
#[test]
fn a_server_without_a_known_start_is_stopped_only_after_a_warning() {
    let world = World::new("nohup", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", &format!("engine: apache\n{INSTALLED}")));
    deployed(&world);
    let nohup = format!("engine: apache\n{}", INSTALLED.split_once('\n').unwrap().1);
    ["zk1", "zk2", "zk3"]
        .into_iter()
        .for_each(|name| world.hosts.change(name, |files| files.node_file = None));
    world.write(&inventory("zk1 zk2 zk3", &format!("{nohup}config: {{ syncLimit: 7 }}\n")));
    let before = world.contents();
    let why = "could not be started again: the inventory does not say how the server is started";
    for verb in [Control(Verb::Restart, &[]), Deploy, Restore] {
        world.refuses(&verb, why);
    }
    assert!(world.block_on(check(&world.context(), &[])).unwrap().findings[0].what.contains(why));
    assert_eq!(world.contents(), before);
    world.told();
    world.run(&Control(Verb::Stop, &["zk1"])).unwrap();
    assert!(world.told().starts_with("zk1: zkctl cannot start its server again once it is stopped"));
    let follower = if world.hosts.leader() == Some(Sid(2)) { &["zk3"] } else { &["zk2"] };
    let plan = world.block_on(Control(Verb::Lead, follower).run_as(&world.context(), true)).unwrap().plan;
    assert!(plan.verdict.refusals()[0].0.to_string().contains("takes no admin commands"), "{plan:?}");
}

#[test]
fn a_server_whose_files_are_gone_or_invalid_is_not_restarted() {
    type Change = fn(&mut NodeFiles);
    let changes: [(Change, &str); 3] = [
        (|files| files.zoo_cfg = None, "zoo.cfg is missing"),
        (|files| files.my_id = None, "myid is gone"),
        (|files| files.zoo_cfg.as_mut().unwrap().push_str("tickTime=soon\n"), "tickTime"),
    ];
    for (change, why) in changes {
        let world = World::running("files-gone", "zk1 zk2 zk3");
        world.hosts.change("zk2", change);
        world.refuses(&Control(Verb::Restart, &[]), why);
    }
}

/// The first run has failed because the server does not serve. Its process is still there.
#[test]
fn a_repeated_command_without_steps_makes_the_final_check_too() {
    let world = World::running("no-steps", "zk1 zk2 zk3");
    world.hosts.distort("zk1", STUCK);
    for verb in [Control(Verb::Start, &[]), Upgrade(None)] {
        world.refuses(&verb, "zk1: its server runs, but does not serve");
    }
}

#[test]
fn check_dry_run_and_deploy_show_the_same_findings() {
    let world = World::running("same-findings", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3 zk4", "config: { java.security.krb5.conf: /krb5.conf }\n"));
    world.hosts.distort("zk4", |facts| facts.taken_ports = vec![TakenPort { port: 2181, by: None }]);
    world.hosts.answer_commands(|_, command| {
        let scripts =
            [include_str!("../../hosts/facts/disks.sh"), include_str!("../../hosts/facts/named_files.sh")];
        let is_inspection =
            command.words.iter().any(|word| scripts.iter().any(|script| word.ends_with(script)));
        is_inspection.then(|| Output::example(0, "files 1024\nmissing 0\nmissing flock\nend\n", ""))
    });
    world.told();
    let found = world.block_on(check(&world.context(), &[])).unwrap().findings;
    for part in ["is taken", "is not there", "no `flock`", "may open only 1024"] {
        assert!(found.iter().any(|finding| finding.what.contains(part)), "{part}: {found:#?}");
    }
    let of_inventory = world.told().lines().count();
    for dry_run in [true, false] {
        let refused = world.block_on(Deploy.run_as(&world.context(), dry_run)).unwrap().refused.unwrap();
        let shown = format!("{}\n{}", refused.what, world.told());
        for finding in &found {
            assert!(
                shown.contains(&format!("{}: {}", finding.nodes.join(", "), finding.what)),
                "{finding:?}: {shown}"
            );
        }
        let of_build = usize::from(cfg!(debug_assertions));
        assert!(!dry_run || shown.lines().count() == found.len() + of_inventory + of_build, "{shown}");
    }
}
