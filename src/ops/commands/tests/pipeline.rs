//! The rules of the pipeline, for every command that changes an ensemble.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::Invocation::*;
use super::lost::{Asked, Begun};
use super::older::{convert, remove};
use super::*;
use crate::agent::Srvr;
use crate::agent::protocol::{ProcessFacts, TakenPort};
use crate::plan::model::Effect;
use crate::plan::{Plan, Step};
use crate::simulated::Distortion;

/// The commands that change no server or file on a host by a plan.
const OTHERS: &str = "init, import, render, check, status, top, audit, logs, log-level, tls, tls client, tls check, words, exec, \
    backup, backup verify, data, data du, data find, data export, data import, data copy, data diff, shell, ui, serve, health, \
    lint, purge, snapshot, snapshot take, snapshot dump, snapshot summary, snapshot diff, txnlog, txnlog dump, txnlog verify, \
    txnlog repair, bench, schema, completions, man";

const SECRET: &str = "hunter2";
const FOUR: &str = "zk1/4 zk2/4 zk3/4 zk4/4";
const THREE: &str = "zk1/3 zk2/3 zk3/3";

const TLS: &str = "tls: auto\n";
const STUCK: Distortion = |facts| (facts.answer, facts.session) = (Answer::NotServing, None);
const RUNS: Distortion = |facts| facts.process = Some(ProcessFacts::example());
const UNTRUSTING: Distortion = |facts| facts.authority = Some(String::new());
/// It follows, in the first epoch.
const STALE: Distortion = |facts| facts.answer = Answer::Serving(Srvr::example(Mode::Follower));

/// A command's name; whether it asks; a function that prepares a deployed ensemble of three and returns the command; a node and
/// a change of its facts by which the goal is missed; and the servers afterwards.
struct Row(&'static str, bool, fn(&World) -> Invocation, (&'static str, Distortion), &'static str);

#[rustfmt::skip]
const TABLE: &[Row] = &[
    Row("deploy", true, |w| with(w, "zk1 zk2 zk3", "# Another secret.\n", Deploy), ("zk1", STUCK), THREE),
    Row("deploy", true, |w| with(w, "zk1 zk2 zk3", TLS, Deploy), ("zk1", STUCK), THREE),
    Row("start", false, |w| after(w, "", Control(Verb::Stop, &["zk1"]), Control(Verb::Start, &[])), ("zk1", STUCK), THREE),
    Row("stop", true, |_| Control(Verb::Stop, &["zk1"]), ("zk1", RUNS), "zk2/3 zk3/3"),
    Row("restart", false, |_| Control(Verb::Restart, &[]), ("zk1", |facts| facts.process = None), THREE),
    Row("lead", false, |_| Control(Verb::Lead, &["zk1"]), ("zk1", STALE), THREE),
    Row("add", true, |_| add("zk4", 4, Role::Participant), ("zk4", STUCK), FOUR),
    Row("add-observer", true, |_| add("zk4", 4, Role::Observer), ("zk4", STALE), "zk1/3 zk2/3 zk3/3 zk4o/3"),
    Row("promote", true, |w| after(w, "", add("zk4", 4, Role::Observer), convert("zk4", Role::Participant)), ("zk4", STUCK), FOUR),
    Row("remove", true, |_| remove("zk1"), ("zk2", |facts| facts.cluster_file = None), "zk2/2 zk3/2"),
    Row("replace", true, |_| replace("zk3", "10.0.0.9"), ("zk3", STUCK), THREE),
    Row("move", true, |w| with(w, "zk4 zk5 zk6", "", Move(false)), ("zk4", STUCK), "zk4/3 zk5/3 zk6/3"),
    Row("upgrade", true, |w| Upgrade(Some(other_program(&w.place))), ("zk1", STUCK), THREE),
    Row("rollback", true, |w| after(w, "", Upgrade(Some(other_program(&w.place))), Rollback), ("zk1", STUCK), THREE),
    Row("migrate", true, |w| after(w, INSTALLED, Deploy, Migrate(Engine::Apache)), ("zk1", STUCK), apache::APACHE),
    Row("migrate", true, |w| after(w, INSTALLED, Deploy, FinishMigration), ("zk1", STUCK), THREE),
    Row("restore", true, |w| Restore(w.hosts.clone()), ("zk1", STALE), THREE),
    Row("destroy", true, |_| Destroy, ("zk1", |facts| facts.zoo_cfg = Some(String::new())), ""),
    Row("tls rotate", true, |w| after(w, TLS, Deploy, Rotate(false)), ("zk1", UNTRUSTING), THREE),
    Row("tls rotate", true, |w| after(w, TLS, Rotate(false), Rotate(true)), ("zk1", UNTRUSTING), THREE),
    Row("tls revoke", true, |w| after(w, TLS, Deploy, Revoke), ("zk1", UNTRUSTING), THREE),
];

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
    fn run_steps(
        &self,
        verb: &Invocation,
        at: impl Fn(usize, &Context) + Send + Sync + 'static,
    ) -> Result<Outcome, Failure> {
        let (context, count) = (self.context(), AtomicUsize::new(0));
        let inner = context.clone();
        let begun = Begun(move |_: &str| at(count.fetch_add(1, Ordering::Relaxed) + 1, &inner));
        self.run_in(&Context { reporter: Arc::new(begun), ..context }, verb)
    }

    fn last_entry(&self) -> crate::audit::Entry {
        let log = std::fs::read_to_string(self.place.join(".zkctl/audit.log")).unwrap();
        serde_json::from_str(log.lines().last().unwrap()).unwrap()
    }

    /// No two majorities are disjoint, and writes go on unless the plan announced a gap.
    #[track_caller]
    fn is_safe(&self, plan: &Plan) {
        let model = self.hosts.model();
        assert!(model.split().is_none() && !self.hosts.has_twins(), "{}", self.shown());
        assert!(model.leader().is_some() || plan.worst() >= Effect::Gap, "no quorum: {}", self.shown());
    }
}

impl Row {
    /// A world before the command, the command, and the plan of its dry run.
    fn fresh(&self) -> (World, Invocation, Plan) {
        let world = World::new("pipeline", "zk1");
        world.hosts.answer_commands(|_, _| Output::example(0, "", ""));
        world.run(&with(&world, "zk1 zk2 zk3", "", Deploy)).unwrap();
        let verb = (self.2)(&world);
        let before = world.contents();
        world.told();
        let plan = world.block_on(verb.run_as(&world.context(), true)).unwrap().plan;
        assert!(!plan.is_empty() && plan.refusals.is_empty() && world.contents() == before, "{plan:?}");
        (world, verb, plan)
    }
}

fn titles(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(Step::title).collect()
}

fn nothing_changes_without_consent_or_the_locks(row: &Row) {
    let (world, verb, _) = row.fresh();
    let (before, of_dry_run) = (world.contents(), world.told());
    world.hosts.lock_for_another();
    let approver = Arc::new(older::Answers { approval: || Approval::No, allows_older: false });
    let failure = world.run_in(&Context { approver, ..world.context() }, &verb).unwrap_err();
    assert_eq!(failure.exit, if row.1 { exit::DECLINED } else { exit::LOCKED });
    let told = world.told();
    assert!(told == of_dry_run && !told.contains(SECRET), "{told}\n--dry-run:\n{of_dry_run}");
    assert_eq!((world.run(&verb).unwrap_err().exit, world.contents()), (exit::LOCKED, before));
}

fn the_steps_of_the_dry_run_are_run_under_the_locks_and_audited(row: &Row) {
    let (world, verb, plan) = row.fresh();
    let steps = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&steps);
    let reporter = Arc::new(Begun(move |text: &str| seen.lock().unwrap().push(text.to_owned())));
    let outcome = world.run_in(&Context { reporter, ..world.context() }, &verb).unwrap();
    // Which server leads after an election is not known beforehand, and `migrate --finish` plans one rolling restart at a time.
    let kind = |title: &String| title.split(' ').next().map(str::to_owned);
    let kinds = |titles: &[String]| titles.iter().map(kind).collect::<Vec<_>>();
    let rounds = if matches!(verb, FinishMigration) { 2 } else { 1 };
    assert_eq!(kinds(&steps.lock().unwrap()), kinds(&vec![titles(&plan); rounds].concat()));
    assert_eq!((world.shown().as_str(), world.hosts.changed_without_lock()), (row.4, [].into()));
    let entry = world.last_entry();
    assert!(
        entry.ended.is_some() && entry.failure.is_none() && entry.steps == titles(&outcome.plan),
        "{entry:?}"
    );
    assert!(world.hosts.contents().contains(&entry.id));
    assert!(!format!("{plan:?} {outcome:?} {entry:?}").contains(SECRET));
}

fn a_run_can_end_after_any_step_and_be_resumed(row: &Row) {
    for last in 1..row.fresh().2.steps.len() {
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
        assert_eq!(world.shown(), row.4, "after step {last}");
    }
}

/// A voter fails while the operator is asked.
fn no_step_goes_by_the_facts_from_before_the_locks(row: &Row) {
    let (world, verb, plan) = row.fresh();
    let hosts = world.hosts.clone();
    let approver = Arc::new(Asked(move || hosts.change("zk2", |facts| facts.process = None)));
    let _ = world.run_in(&Context { approver, ..world.context() }, &verb);
    world.is_safe(&plan);
}

/// All steps succeed, but the goal is missed, or it is not known to be reached.
fn success_means_that_the_goal_was_observed(row: &Row) {
    let (node, miss) = row.3;
    for miss in [miss, |facts| facts.unknown = Some("unreadable".into())] {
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
    if matches!(verb, Control(Verb::Restart, _) | Restore(_) | Migrate(_)) {
        assert!(result.unwrap_err().what.contains("could not be started again"));
        assert_eq!(world.contents(), before);
    } else {
        result.unwrap();
        assert_eq!(
            told.contains("cannot start its server again"),
            plan.steps.iter().any(Step::stops),
            "{told}"
        );
    }
}

#[test]
fn every_command_follows_the_rules_of_the_pipeline() {
    let reference = include_str!("../../../../docs/reference/commands.md").lines();
    for (_, command) in reference.filter_map(|line| line.strip_prefix("##")?.split_once(" zkctl ")) {
        let is_known =
            TABLE.iter().any(|row| row.0 == command) != OTHERS.split(", ").any(|other| other == command);
        assert!(
            is_known,
            "`zkctl {command}` needs a row in TABLE, or a place in OTHERS if it changes no ensemble"
        );
    }
    let rules: [fn(&Row); 6] = [
        nothing_changes_without_consent_or_the_locks,
        the_steps_of_the_dry_run_are_run_under_the_locks_and_audited,
        a_run_can_end_after_any_step_and_be_resumed,
        no_step_goes_by_the_facts_from_before_the_locks,
        success_means_that_the_goal_was_observed,
        no_server_is_stopped_that_cannot_be_started,
    ];
    // The name of a thread is in its panic.
    let fails = |row: &'static Row, rule: fn(&Row)| {
        let thread = std::thread::Builder::new().name(format!("zkctl {}", row.0)).spawn(move || rule(row));
        thread.unwrap().join().is_err()
    };
    let failed: Vec<_> =
        TABLE.iter().flat_map(|row| rules.map(|rule| fails(row, rule).then_some(row.0))).flatten().collect();
    assert_eq!(failed, [""; 0]);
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
        .for_each(|name| world.hosts.change(name, |facts| facts.node_file = None));
    world.write(&inventory("zk1 zk2 zk3", &format!("{nohup}config: {{ syncLimit: 7 }}\n")));
    let before = world.contents();
    let why = "could not be started again: the inventory does not say how it is started";
    for verb in [Control(Verb::Restart, &[]), Deploy, Restore(world.hosts.clone())] {
        world.refuses(&verb, why);
    }
    assert!(world.block_on(check(&world.context(), &[])).unwrap().findings[0].what.contains(why));
    assert_eq!(world.contents(), before);
    world.told();
    world.run(&Control(Verb::Stop, &["zk1"])).unwrap();
    assert!(world.told().starts_with("zk1: zkctl cannot start its server again once it is stopped"));
    let follower = if world.hosts.model().leader() == Some(1) { &["zk3"] } else { &["zk2"] };
    let plan = world.block_on(Control(Verb::Lead, follower).run_as(&world.context(), true)).unwrap().plan;
    assert!(plan.refusals[0].message.contains("takes no admin commands"), "{plan:?}");
}

#[test]
fn a_server_whose_files_are_gone_or_invalid_is_not_restarted() {
    let changes: [(Distortion, &str); 3] = [
        (|facts| facts.zoo_cfg = None, "zoo.cfg is missing"),
        (|facts| facts.my_id = None, "myid is missing"),
        (|facts| facts.zoo_cfg.as_mut().unwrap().push_str("tickTime=soon\n"), "tickTime"),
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
    world.hosts.answer_commands(|_, _| Output::example(0, "files 1024\nmissing 0\nmissing flock\nend\n", ""));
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
