//! `replace` and `migrate` have several parts, and still run as one plan under one set of locks.

use super::Invocation::*;
use super::pipeline::titles;
use super::*;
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

    pub(super) fn nodes_with(&self, line: &str) -> usize {
        self.hosts.zoo_cfgs().iter().filter(|zoo_cfg| zoo_cfg.contains(line)).count()
    }
}

#[test]
fn the_plan_of_a_finish_has_the_restarts_that_are_left() {
    let without_secret = || {
        let world = World::new("finish-rest", "zk1");
        world.write(&inventory("zk1 zk2 zk3", "ensemble_secret: false\n"));
        deployed(&world);
        world.write(&inventory("zk1 zk2 zk3", ""));
        world
    };
    let all = without_secret().planned_actions(&FinishMigration);
    assert!(all.len() <= 9 && all.iter().all(|action| *action == "restart"), "{all:?}");
    for done in 1..all.len() {
        let world = without_secret();
        world.interrupt_after(&FinishMigration, done);
        assert_eq!(world.planned_actions(&FinishMigration), all[done..]);
        // The operator who goes on has another release.
        world.hosts.lose_agents();
        world.run_as_one(&FinishMigration, true).unwrap();
        assert_eq!((world.nodes_with("keyFrom=20"), world.nodes_with("serverRequireSasl=true")), (3, 3));
    }
}

#[test]
fn the_way_back_to_apache_disables_the_key_in_one_run_and_migrates_in_the_next() {
    for key in ["", KEYED] {
        let world = with_archive("key-off", key);
        let back = Migrate(Engine::Apache);
        let planned = titles(&world.dry_run(&back).plan);
        assert!(planned.len() <= 6, "{planned:?}");
        assert!(world.run_as_one(&back, true).unwrap_err().what.contains("keep running for now"));
        assert_eq!(world.last_entry().steps, planned);
        assert_eq!(world.nodes_with("keyFrom=never"), 3);

        world.run_as_one(&back, true).unwrap();
        assert_eq!((world.shown().as_str(), world.nodes_with("serverRequireSasl=true")), (apache::APACHE, 3));
    }
}

#[test]
fn a_finish_enables_the_key_that_the_way_back_has_disabled() {
    for key in ["", KEYED] {
        let world = with_archive("key-on-again", key);
        world.refuses(&Migrate(Engine::Apache), "keep running for now");
        assert_eq!(world.nodes_with("keyOptional=true"), 3);
        world.run(&FinishMigration).unwrap();
        assert_eq!((world.nodes_with("keyFrom=20"), world.nodes_with("keyOptional")), (3, 0));
    }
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
    for done in 1..with_archive("key-half-off", KEYED).planned_actions(&back).len() {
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
