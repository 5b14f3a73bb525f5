//! How deployed nodes get the default addresses of their ports, and what a migration makes of the admin port.

use super::*;
use crate::runner::job::apache_archive::example;

const LOOPBACK: &str = "admin.serverAddress=127.0.0.1\n";

/// Three Apache servers that an earlier release has installed, with their admin ports on all addresses.
fn installed_earlier(name: &str) -> World {
    let world = World::new(name, "zk1 zk2 zk3");
    let archive = example(&world.place, "3.9.6").display().to_string();
    world.write(&inventory("zk1 zk2 zk3", &format!("engine: apache\napache: {{ archive: {archive} }}\n")));
    deployed(&world);
    assert_eq!(world.nodes_with(LOOPBACK), 3);
    for name in ["zk1", "zk2", "zk3"] {
        world.hosts.stop(name);
        world
            .hosts
            .change(name, |files| files.zoo_cfg = files.zoo_cfg.take().map(|it| it.replace(LOOPBACK, "")));
        world.hosts.start(name);
    }
    world
}

#[test]
fn only_a_plain_deploy_of_a_healthy_ensemble_restricts_an_open_port() {
    let world = installed_earlier("listening-stages");
    world.hosts.stop("zk3");
    let steps = world.run(&Invocation::Deploy).unwrap().plan.steps;
    assert_eq!((steps.len(), world.nodes_with(LOOPBACK)), (1, 0));
    world.run(&add("zk4", 4, Role::Observer)).unwrap();
    assert_eq!(world.nodes_with(LOOPBACK), 1, "only the new node");

    world.told();
    deployed(&world);
    assert_eq!(world.nodes_with(LOOPBACK), 4);
    let told = world.told();
    assert!(told.contains("the admin port of zk1, zk2, zk3 will listen only on loopback"), "{told}");
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
}

/// What `surface.sh` prints for an admin server on all addresses.
fn show_open_admin_ports(world: &World) {
    world.hosts.answer_commands(|_, command| {
        let is_surface = command.words.get(2)?.ends_with(include_str!("../../hosts/facts/surface.sh"));
        is_surface.then(|| Output::example(0, "listen 00000000:1F90\ncommand ruok\n", ""))
    });
}

#[test]
fn a_migration_keeps_an_open_admin_port_only_for_an_imported_server() {
    let imported = World::new("listening-imported", "zk1 zk2 zk3");
    imported.write(&inventory("zk1 zk2 zk3", &format!("engine: apache\n{INSTALLED}")));
    deployed(&imported);
    for (world, address) in [(imported, "0.0.0.0"), (installed_earlier("listening-installed"), "127.0.0.1")] {
        show_open_admin_ports(&world);
        world.block_on(Invocation::Migrate(Engine::Zkctl).run_as(&world.context(), true)).unwrap();
        let told = world.told();
        assert!(told.contains(&format!("admin.serverAddress: {address}")), "{told}");
    }
}

#[test]
fn the_way_back_opens_no_admin_port_that_the_imported_server_lacked() {
    for (lines, expected) in [
        ("", None),
        ("defaults: { admin_port: 9090 }\n", Some("127.0.0.1")),
        ("config: { admin.serverAddress: 0.0.0.0 }\n", Some("0.0.0.0")),
    ] {
        let world = World::new("listening-back", "zk1 zk2 zk3");
        world.write(&inventory("zk1 zk2 zk3", &format!("{INSTALLED}{lines}")));
        deployed(&world);
        world.run(&Invocation::Migrate(Engine::Apache)).unwrap();
        for zoo_cfg in world.hosts.zoo_cfgs() {
            let address = zoo_cfg.lines().find_map(|line| line.strip_prefix("admin.serverAddress="));
            assert_eq!(address, expected, "{zoo_cfg}");
        }
    }
}
