//! Apache ZooKeeper from an archive, on simulated hosts.

use super::*;
use crate::runner::job::apache_archive::example;

pub(super) const APACHE: &str = "zk1/3 of Apache zk2/3 of Apache zk3/3 of Apache";

/// Lets the inventory name this release of Apache ZooKeeper.
fn with(world: &World, version: &str) {
    let archive = example(&world.place, version).display().to_string();
    let text = format!("engine: apache\napache: {{ archive: {archive} }}\n");
    world.write(&inventory("zk1 zk2 zk3", &text));
}

#[test]
fn apache_is_installed_and_upgraded_after_any_fault() {
    with_every_fault("apache", |world| with(world, "3.8.0"), &Invocation::Deploy, APACHE);
    let newer = |world: &World| {
        with(world, "3.8.0");
        deployed(world);
        with(world, "3.9.6");
    };
    with_every_fault("apache-upgrade", newer, &Invocation::Upgrade(None), APACHE);
    with_every_fault("apache-zkctl", newer, &Invocation::Migrate(Engine::Zkctl), "zk1/3 zk2/3 zk3/3");

    let world = World::new("apache-releases", "zk1 zk2 zk3");
    newer(&world);
    let runs = |start: &str| {
        let release = |name| world.hosts.node(name).unwrap().process.unwrap().release.unwrap();
        assert!(
            ["zk1", "zk2", "zk3"].into_iter().map(release).all(|release| release.starts_with(start)),
            "{start}"
        );
    };
    // `deploy` leaves the release alone.
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    assert!(world.told().contains("the inventory's archive is apache-3.9.6-"));
    runs("apache-3.8.0-");
    world.run(&Invocation::Upgrade(None)).unwrap();
    runs("apache-3.9.6-");
    world.run(&Invocation::Rollback).unwrap();
    runs("apache-3.8.0-");
    // The previous release is the other engine's, so there is no rollback.
    world.run(&Invocation::Migrate(Engine::Zkctl)).unwrap();
    assert!(world.run(&Invocation::Rollback).unwrap_err().what.contains("no node has a previous release"));
    world.run(&Invocation::Migrate(Engine::Apache)).unwrap();
    runs("apache-3.9.6-");
}

#[test]
fn apache_servers_with_kerberos_learn_of_a_new_host_before_its_server_starts() {
    let world = World::new("apache-kerberos", "zk1 zk2 zk3");
    with(&world, "3.9.6");
    world.write(&(std::fs::read_to_string(world.file()).unwrap() + "kerberos: { keytab: /keytab }\n"));
    deployed(&world);
    let plan = world.run(&add("zk4", 4, Role::Observer)).unwrap().plan;
    let starts = plan.steps.iter().filter(|step| step.starts()).map(|step| step.action.name());
    assert_eq!(starts.collect::<Vec<_>>(), ["restart", "restart", "restart", "start"]);
    // One of them leads.
    for (name, host) in [("zk3", "10.0.0.5"), ("zk2", "10.0.0.6"), ("zk1", "10.0.0.7")] {
        let plan = world.run(&replace(name, host)).unwrap().plan;
        assert_eq!(plan.steps.last().map(|step| step.action.name()), Some("start"), "{name}");
    }
}

/// Session passwords are derived from the key only once all servers know it.
#[test]
fn the_end_of_a_migration_waits_for_every_server() {
    let migrated = |world: &World| {
        world.write(&inventory("zk1 zk2 zk3", INSTALLED));
        deployed(world);
    };
    with_every_fault("finish", migrated, &Invocation::FinishMigration, "zk1/3 zk2/3 zk3/3");

    let world = World::new("finish-waits", "zk1 zk2 zk3");
    migrated(&world);
    let with_key = || world.hosts.zoo_cfgs().iter().filter(|text| text.contains("keyFrom=20")).count();
    world.hosts.cut("10.0.0.2");
    assert!(world.run(&Invocation::FinishMigration).is_err());
    assert_eq!(with_key(), 0);
    world.hosts.heal();
    world.run(&Invocation::FinishMigration).unwrap();
    assert_eq!(with_key(), 3);
    assert!(!world.run(&Invocation::FinishMigration).unwrap().done);
}

/// A migration of all nodes was interrupted after it had written the new engine for each of them.
#[test]
fn a_migration_of_one_node_leaves_the_others_as_they_run() {
    let world = World::new("one-migrates", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", INSTALLED));
    deployed(&world);
    world.run(&Invocation::Migrate(Engine::Apache)).unwrap();
    world.write(&inventory("zk1 zk2 zk3", INSTALLED));
    let only = |name: &str, engine| {
        let (context, request, names) = (world.context(), DeployRequest::default(), [name.to_owned()]);
        world.block_on(migrate(&context, &request, engine, &names)).unwrap();
        world.shown()
    };
    assert_eq!(only("zk2", Engine::Zkctl), "zk1/3 of Apache zk2/3 zk3/3 of Apache");
    assert_eq!(only("zk2", Engine::Apache), APACHE);
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
}

/// `import` writes `standaloneEnabled: true` for a standalone server.
#[test]
fn standalone_mode_is_off_only_while_a_single_voter_has_observers() {
    let world = World::new("apache-standalone", "zk1");
    let archive = example(&world.place, "3.9.6").display().to_string();
    let settings =
        format!("engine: apache\napache: {{ archive: {archive} }}\nconfig: {{ standaloneEnabled: true }}\n");
    let deploy = |nodes: &str| {
        world.write(&inventory(nodes, &settings));
        deployed(&world);
        let zoo_cfg = world.hosts.node("zk1").unwrap().zoo_cfg.unwrap();
        let values: Vec<_> =
            zoo_cfg.lines().filter_map(|line| line.strip_prefix("standaloneEnabled=")).collect();
        assert_eq!(values, ["true"], "{nodes}");
        world.told()
    };
    let note = "zoo.cfg gets standaloneEnabled=false";
    assert!(!deploy("zk1").contains(note));
    assert!(deploy("zk1 zk2 zk3").contains(note));
    assert!(!deploy("zk1 zk2 zk3 zk4o").contains(note));
}

#[test]
fn a_new_server_joins_a_standalone_one_with_standalone_mode_off() {
    let world = World::new("apache-growing", "zk1");
    let archive = example(&world.place, "3.9.6").display().to_string();
    let settings =
        format!("engine: apache\napache: {{ archive: {archive} }}\nconfig: {{ standaloneEnabled: true }}\n");
    world.write(&inventory("zk1", &settings));
    deployed(&world);

    world.write(&inventory("zk1 zk2 zk3", &settings));
    let files = Arc::new(Mutex::new(Vec::new()));
    let (hosts, seen) = (world.hosts.clone(), Arc::clone(&files));
    let read_zoo_cfg =
        move |_: &str| seen.lock().unwrap().extend(hosts.node("zk2").and_then(|node| node.zoo_cfg));
    let context = Context { reporter: Arc::new(lost::Begun(read_zoo_cfg)), ..world.context() };
    world.run_in(&context, &Invocation::Deploy).unwrap();
    let files = files.lock().unwrap();
    assert!(files.iter().any(|text| text.contains("standaloneEnabled=false")), "{files:?}");
}
