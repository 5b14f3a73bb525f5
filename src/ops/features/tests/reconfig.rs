//! Membership changes of Apache ZooKeeper by reconfig.

use super::*;

/// Apache's servers with dynamic files, and a user who may change their members.
const RECONFIG: &str = "engine: apache\nreconfig_auth: 'super:x'\nservice: { unit: zookeeper }\n\
    paths: { zoo_cfg: \"/etc/{name}/zoo.cfg\" }\nconfig: { reconfigEnabled: true }\n";

fn deployed_apache(world: &World) {
    world.write(&inventory("zk1 zk2 zk3", RECONFIG));
    deployed(world);
}

fn add_apache(role: Role) -> Invocation {
    let (name, host, engine) = ("zk4".into(), "10.0.0.4".into(), Some(Engine::Apache));
    let new = NewMember { name, host, engine, ..NewMember::default() };
    Invocation::Members(MemberChange::Add { new, role })
}

#[test]
fn members_of_apache_change_by_reconfig_after_any_fault() {
    let of_apache =
        |nodes: &str| nodes.split(' ').map(|node| format!("{node} of Apache")).collect::<Vec<_>>().join(" ");
    let four = of_apache("zk1/4 zk2/4 zk3/4 zk4/4");
    with_every_fault("apache-add", deployed_apache, &add_apache(Role::Participant), &four);
    let observed = |world: &World| {
        deployed_apache(world);
        world.run(&add_apache(Role::Observer)).unwrap();
        assert_eq!(world.shown(), of_apache("zk1/3 zk2/3 zk3/3 zk4o/3"));
    };
    let promote = Invocation::Members(MemberChange::Convert { name: "zk4".into(), role: Role::Participant });
    with_every_fault("apache-promote", observed, &promote, &four);
    let without_third = |world: &World| {
        observed(world);
        world.write(&inventory("zk1 zk2 zk4", RECONFIG));
    };
    with_every_fault("apache-exchange", without_third, &Invocation::Deploy, &of_apache("zk1/3 zk2/3 zk4/3"));
}

/// The default of `zkctl add`.
#[test]
fn a_server_of_zkctl_joins_and_leaves_those_of_apache() {
    let world = World::new("apache-mixed", "zk1 zk2 zk3");
    deployed_apache(&world);
    world.run(&add("zk4", 4, Role::Participant)).unwrap();
    assert_eq!(world.shown(), "zk1/4 of Apache zk2/4 of Apache zk3/4 of Apache zk4/4");
    world.run(&Invocation::Members(MemberChange::Remove { name: "zk4".into(), gone: false })).unwrap();
    assert_eq!(world.shown(), "zk1/3 of Apache zk2/3 of Apache zk3/3 of Apache");
}

/// Right after `zkctl import` no host knows where the others are.
#[test]
fn a_server_is_removed_that_was_never_deployed() {
    let world = World::new("apache-imported", "zk1 zk2 zk3");
    deployed_apache(&world);
    for node in ["zk1", "zk2", "zk3"] {
        world.hosts.change(node, |files| (files.cluster_file, files.node_file) = (None, None));
    }
    let remove = MemberChange::Remove { name: "zk3".into(), gone: false };
    let status = world.run(&Invocation::Members(remove)).unwrap().status.unwrap();
    assert_eq!(world.shown(), "zk1/2 of Apache zk2/2 of Apache");
    assert_eq!(status.nodes.len(), 2, "it has left");
}

#[test]
fn a_server_of_apache_goes_on_on_another_host_and_nothing_is_left_to_do() {
    let world = World::new("apache-replace", "zk1 zk2 zk3");
    deployed_apache(&world);
    let replace = replace("zk3", "10.0.0.9");
    // The old server keeps running if the reconfig is not permitted.
    world.write(&inventory("zk1 zk2 zk3", &RECONFIG.replace("super:x", "super:wrong")));
    let said = world.run(&replace).unwrap_err().to_string();
    assert!(said.contains("Apache's servers do not allow membership changes"), "{said}");
    assert_eq!(world.shown(), "zk1/3 of Apache zk2/3 of Apache zk3/3 of Apache");
    world.write(&inventory("zk1 zk2 zk3", RECONFIG));
    let summary = world.run(&replace).unwrap().status.unwrap().summary;
    assert!(summary.contains("3 of 3 voters serve"), "{summary}");
    assert!(world.run(&Invocation::Deploy).unwrap().plan.is_empty());
}

/// Each refusal changes nothing, and says what to write.
#[test]
fn members_of_apache_stay_where_a_reconfig_would_fail_or_be_ignored() {
    let world = World::new("apache-refused", "zk1 zk2 zk3");
    deployed_apache(&world);
    let refused = |settings: &str, nodes: &str| {
        world.write(&inventory(nodes, settings));
        let failure = world.run(&Invocation::Deploy).unwrap_err();
        assert_eq!(world.shown(), "zk1/3 of Apache zk2/3 of Apache zk3/3 of Apache");
        failure.to_string()
    };
    let four = "zk1 zk2 zk3 zk4";
    let said = refused(&RECONFIG.replace("reconfig_auth: 'super:x'\n", ""), four);
    assert!(said.contains("write `reconfig_auth: \"file:PATH\"` into the inventory"), "{said}");
    let said = refused(&RECONFIG.replace("super:x", "super:wrong"), four);
    assert!(said.contains("Apache's servers do not allow membership changes"), "{said}");
    let said = refused(&RECONFIG.replace("{ reconfigEnabled: true }", "{ snapCount: 500 }"), four);
    assert!(said.contains("the inventory does not set `reconfigEnabled: true` for this node"), "{said}");
    let said = refused(RECONFIG, "zk1");
    assert!(said.contains("cannot be reduced to one voter"), "{said}");
    // No quorum is left to commit a reconfig.
    world.lose(1..=2);
    world.write(&inventory("zk3", RECONFIG));
    let said = world.run(&Invocation::DeployWithout(&[1, 2])).unwrap_err().to_string();
    assert!(said.contains("In each zoo.cfg, replace `dynamicConfigFile` with a `server.N` line"), "{said}");
    world.hosts.heal();
    // Their zoo.cfg has none of it yet.
    world.hosts.change("zk2", |files| {
        let text = files.zoo_cfg.as_mut().unwrap();
        *text = text.replace("reconfigEnabled=true\n", "");
    });
    ["zk1", "zk2"].into_iter().for_each(|name| world.hosts.start(name));
    let said = refused(RECONFIG, four);
    assert!(said.contains("zk2: its zoo.cfg does not have reconfigEnabled=true yet"), "{said}");
}
