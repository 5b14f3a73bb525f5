//! How servers come to run as the default account, and which ones stay with root.

use super::*;

const ALL: &str = "zk1 zk2 zk3";

fn deployed_as_root(name: &str, more: &str) -> World {
    let world = World::new(name, ALL);
    world.write(&inventory(ALL, more));
    deployed(&world);
    assert_eq!(world.hosts.run_as_root(), "", "a new ensemble has the account");
    world.hosts.deploy_as_root();
    world.told();
    world
}

/// The findings of `check` that speak of root.
fn findings(world: &World) -> Vec<String> {
    let checked = world.block_on(check(&world.context(), &[])).unwrap();
    assert!(checked.findings.iter().all(|it| it.severity == Severity::Warning), "{:?}", checked.findings);
    checked.findings.iter().map(ToString::to_string).filter(|text| text.contains("root")).collect()
}

#[test]
fn a_plain_deploy_moves_the_servers_with_one_restart_each() {
    let world = deployed_as_root("account-moves", "");
    assert!(findings(&world)[0].contains("its server runs as root"));
    world.write(&inventory(ALL, "config: { syncLimit: 7 }\n"));
    let plan = world.run(&Invocation::Deploy).unwrap().plan;
    assert_eq!(plan.steps.iter().filter(|step| step.restarts()).count(), 3);
    let told = world.told();
    assert!(told.contains("create the system user") && told.contains("to keep root"), "{told}");
    assert_eq!((world.hosts.run_as_root(), findings(&world)), (String::new(), Vec::new()));
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
}

#[test]
fn the_move_is_completed_after_any_fault() {
    for (call, fault) in (0..40).flat_map(|call| [(call, Fault::Before), (call, Fault::After)]).step_by(3) {
        let world = deployed_as_root("account-faults", "");
        world.hosts.fail_at(call, fault);
        drop(world.run(&Invocation::Deploy));
        if !world.hosts.heal() {
            assert!(call > 10, "{call}");
            return;
        }
        deployed(&world);
        assert_eq!(world.hosts.run_as_root(), "", "{fault:?} at call {call}");
    }
}

#[test]
fn other_commands_and_an_unhealthy_ensemble_keep_root() {
    let world = deployed_as_root("account-stays", "");
    world.run(&Invocation::Control(Verb::Restart, &[])).unwrap();
    world.run(&add("zk4", 4, Role::Observer)).unwrap();
    assert_eq!(
        (world.hosts.run_as_root().as_str(), world.shown().as_str()),
        (ALL, "zk1/3 zk2/3 zk3/3 zk4o/3")
    );
    world.hosts.stop("zk2");
    deployed(&world);
    world.hosts.cut("10.0.0.4");
    drop(world.run(&Invocation::Deploy));
    assert_eq!(world.hosts.run_as_root(), ALL);
}

#[test]
fn a_server_that_could_not_read_a_file_stays_until_that_is_mended() {
    let world = deployed_as_root("account-file", "config: { zkctl.ssl.crlFiles: '/a.crl, /b.crl' }\n");
    world.hosts.keep_for_root("10.0.0.2", &["/b.crl"]);
    deployed(&world);
    assert_eq!(world.hosts.run_as_root(), "zk2");
    let found = findings(&world);
    assert!(
        matches!(&found[..], [one] if one.contains("could not read /b.crl") && one.contains("useradd")),
        "{found:?}"
    );
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    world.run(&Invocation::Control(Verb::Restart, &[])).unwrap();

    world.hosts.keep_for_root("10.0.0.2", &[]);
    deployed(&world);
    assert_eq!(world.hosts.run_as_root(), "");
}

#[test]
fn an_inventory_can_keep_root_or_forbid_new_users() {
    for service in ["user: root", "create_user: false"] {
        let world = deployed_as_root("account-off", "");
        world.write(&inventory(ALL, &format!("service: {{ {service} }}\n")));
        deployed(&world);
        assert_eq!(world.hosts.run_as_root(), ALL, "{service}");
        assert_eq!(findings(&world).is_empty(), service == "user: root");
    }
}

#[test]
fn a_node_keeps_the_account_without_its_node_file() {
    let world = World::running("account-record", ALL);
    world.hosts.stop("zk1");
    world.hosts.change("zk1", |files| files.node_file = None);
    deployed(&world);
    assert_eq!((world.hosts.run_as_root().as_str(), world.shown().as_str()), ("", "zk1/3 zk2/3 zk3/3"));
}

#[test]
fn an_imported_server_keeps_its_user_beyond_the_end_of_its_migration() {
    let world = World::new("account-imported", ALL);
    world.write(&inventory(ALL, INSTALLED));
    deployed(&world);
    world.run(&Invocation::FinishMigration).unwrap();
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
    world.run(&add("zk4", 4, Role::Observer)).unwrap();
    assert_eq!(world.hosts.run_as_root(), ALL);
}
