//! `replace` and `migrate` have several parts, and still run as one plan under one set of locks.

use jiff::Timestamp;

use super::Invocation::*;
use super::lost::Begun;
use super::pipeline::titles;
use super::*;
use crate::inventory::session_key::KEY_FROM;
use crate::runner::job::apache_archive::example;

/// zkctl's servers, with an inventory that names an archive of Apache ZooKeeper.
fn with_archive(name: &str, more: &str) -> World {
    let world = World::new(name, "zk1");
    let archive = example(&world.place, "3.9.6");
    world.write(&inventory("zk1 zk2 zk3", &format!("apache: {{ archive: {} }}\n{more}", archive.display())));
    deployed(&world);
    world
}

const KEYED: &str = "config: { zkctl.session.key: 0123456789abcdef0123456789abcdef }\n";

impl World {
    fn dry_run(&self, verb: &Invocation) -> Outcome {
        self.block_on(verb.run_as(&self.context(), true)).unwrap()
    }

    fn planned_actions(&self, verb: &Invocation) -> Vec<&'static str> {
        self.dry_run(verb).plan.steps.iter().map(|step| step.action.name()).collect()
    }

    /// Runs a command, and interrupts it after this many steps.
    fn interrupt_after(&self, verb: &Invocation, steps: usize) {
        let result = self.run_steps(verb, move |number, context| {
            context.interrupted.store(number == steps, std::sync::atomic::Ordering::Relaxed);
        });
        assert_eq!(result.unwrap_err().exit, exit::INTERRUPTED);
    }

    fn nodes_with(&self, line: &str) -> usize {
        self.hosts.zoo_cfgs().iter().filter(|zoo_cfg| zoo_cfg.contains(line)).count()
    }
}

const ROLLING_RESTART: &[&str] = &["restart"; 3];

#[test]
fn the_plan_of_a_finish_has_the_restarts_that_are_left() {
    let all = [ROLLING_RESTART, &["switch-passwords"], ROLLING_RESTART].concat();
    for done in 1..all.len() {
        let world = World::running("finish-rest", "zk1 zk2 zk3");
        assert_eq!(world.planned_actions(&FinishMigration), all);
        world.interrupt_after(&FinishMigration, done);
        assert_eq!(world.planned_actions(&FinishMigration), all[done..]);
        // The operator who goes on has another release.
        world.hosts.lose_agents();
        world.run_as_one(&FinishMigration, true).unwrap();
        assert_eq!(world.nodes_with("keyFrom=20"), 3);
    }
}

/// A server's sessions need keyed passwords if the server started at or after `keyFrom`. This test runs on the real clock.
#[test]
fn keyed_passwords_begin_after_the_last_start() {
    let world = World::running("key-from", "zk1 zk2 zk3");
    let steps_began = Arc::new(Mutex::new(Vec::new()));
    let times = Arc::clone(&steps_began);
    let reporter = Arc::new(Begun(move |_: &str| times.lock().unwrap().push(Timestamp::now())));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(FinishMigration.run(&Context { reporter, ..world.context() })).unwrap();

    let key_from: Timestamp =
        read(&world.file()).unwrap().ensemble.nodes[0].config[KEY_FROM].parse().unwrap();
    let steps_began = steps_began.lock().unwrap();
    assert!(steps_began[3] < key_from && steps_began[4] >= key_from, "{key_from}: {steps_began:?}");
}

#[test]
fn the_way_back_to_apache_disables_the_key_in_one_run_and_migrates_in_the_next() {
    let world = with_archive("key-off", KEYED);
    let back = Migrate(Engine::Apache);
    let planned = titles(&world.dry_run(&back).plan);
    assert_eq!(planned.len(), 7, "{planned:?}");
    assert!(world.run_as_one(&back, true).unwrap_err().what.contains("keep running for now"));
    assert_eq!(world.last_entry().steps, planned);
    assert_eq!(world.nodes_with("keyFrom=never"), 3);

    world.run_as_one(&back, true).unwrap();
    assert_eq!(world.shown(), apache::APACHE);
}

#[test]
fn no_server_takes_back_keyed_passwords_while_they_are_enabled_again() {
    let world = with_archive("key-on-again", KEYED);
    world.refuses(&Migrate(Engine::Apache), "keep running for now");
    assert_eq!(world.nodes_with("keyOptional=true"), 3);
    world.interrupt_after(&FinishMigration, ROLLING_RESTART.len());
    assert_eq!((world.nodes_with("keyFrom=never"), world.nodes_with("keyOptional=false")), (3, 3));
}

#[test]
fn the_plan_for_replacing_any_voter_has_the_steps_that_run() {
    for node in ["zk1", "zk2", "zk3"] {
        let world = World::running("replace-plan", "zk1 zk2 zk3");
        let command = replace(node, "10.0.0.9");
        let planned = titles(&world.dry_run(&command).plan);
        world.run_as_one(&command, true).unwrap();
        assert_eq!(world.last_entry().steps, planned);
        assert!(planned.iter().any(|title| title.contains(&format!("{node} leaves"))), "{planned:?}");
    }
}

#[test]
fn no_server_of_apache_starts_while_another_issues_keyed_passwords() {
    let back = Migrate(Engine::Apache);
    for done in 1..7 {
        let world = with_archive("key-half-off", KEYED);
        world.interrupt_after(&back, done);
        world.refuses(&back, "keep running for now");
        assert_eq!((world.shown().as_str(), world.nodes_with("keyFrom=never")), ("zk1/3 zk2/3 zk3/3", 3));
    }
}

/// Records how many locks are held when the inventory has been corrected.
struct Correction {
    hosts: Hosts,
    locks: Mutex<Option<usize>>,
}

impl Reporter for Correction {
    fn report(&self, event: &Event<'_>) {
        if matches!(event, Event::Note(text) if text.contains("was updated to match the running engines")) {
            *self.locks.lock().unwrap() = Some(self.hosts.locks_held());
        }
    }
}

#[test]
fn a_failed_migration_corrects_the_inventory_under_its_locks_and_in_its_audit_entry() {
    let world = with_archive("put-back", "engine: apache\n");
    let before = std::fs::read_to_string(world.file()).unwrap();
    world.hosts.break_program(&Program::own().unwrap().release);
    let correction = Arc::new(Correction { hosts: world.hosts.clone(), locks: Mutex::default() });
    let context = Context { reporter: correction.clone(), ..world.context() };

    let failure = world.run_in(&context, &Migrate(Engine::Zkctl)).unwrap_err();
    assert_eq!(world.shown(), apache::APACHE, "{failure}");
    assert_eq!(std::fs::read_to_string(world.file()).unwrap(), before);
    assert_eq!(*correction.locks.lock().unwrap(), Some(3));
    let entry = world.last_entry();
    assert!(
        entry.failure.is_some() && entry.steps.last().unwrap().contains("update the inventory"),
        "{entry:?}"
    );
}

#[test]
fn no_successor_starts_while_the_old_server_may_run() {
    let world = World::running("old-host-silent", "zk1 zk2 zk3");
    let before = std::fs::read_to_string(world.file()).unwrap();
    let hosts = world.hosts.clone();
    world.hosts.at_next_lock(move || hosts.mute("10.0.0.3"));
    world.refuses(&replace("zk3", "10.0.0.9"), "its old server on 10.0.0.3 may still run");
    assert!(!world.hosts.has_twins());
    assert_eq!(std::fs::read_to_string(world.file()).unwrap(), before);
}

#[test]
fn the_old_host_of_a_replacement_gets_an_agent_if_it_has_none() {
    let world = World::running("old-host-agent", "zk1 zk2 zk3");
    world.hosts.lose_agents();
    world.run_as_one(&replace("zk3", "10.0.0.9"), true).unwrap();
    assert!(!world.hosts.has_twins() && world.hosts.changed_without_lock().is_empty());
}
