//! A refused command succeeds, or is no longer needed, after the command that its refusal advises.

use super::*;

/// Runs the only command that the refusal of `refused` advises.
fn follow_advice(world: &World, refused: &Invocation) {
    let failure = world.run(refused).unwrap_err();
    let [command] = &failure.commands[..] else { panic!("not one command: {failure}") };
    let invocation = match command.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["deploy"] => Invocation::Deploy,
        ["promote", name] => {
            Invocation::Members(MemberChange::Convert { name: name.into(), role: Role::Participant })
        }
        _ => panic!("{command:?}"),
    };
    world.run(&invocation).unwrap();
}

#[test]
fn servers_start_after_the_advised_deploy() {
    let world = World::new("advice-start", "zk1 zk2 zk3");
    follow_advice(&world, &Invocation::Control(Verb::Start, &[]));
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

#[test]
fn an_observer_leads_after_the_advised_promotion() {
    let world = World::running("advice-lead", "zk1 zk2 zk3 zk4o");
    let lead = Invocation::Control(Verb::Lead, &["zk4"]);
    follow_advice(&world, &lead);
    world.run(&lead).unwrap();
}

#[test]
fn the_advice_after_a_loss_of_quorum_names_each_lost_member() {
    let world = World::running("advice-lost", "zk1 zk2 zk3");
    world.lose([2, 3]);
    let remove = Invocation::Members(MemberChange::Remove { name: "zk3".into(), gone: true });
    let failure = world.run(&remove).unwrap_err();
    assert_eq!(failure.advice().commands(), [["deploy", "--gone", "2", "--gone", "3"]]);
}

#[test]
fn a_server_that_has_missed_a_change_of_the_peers_ports_rejoins_after_the_advised_deploy() {
    for lost_meanwhile in [None, Some("zk1")] {
        let world = World::running("advice-ports", "zk1 zk2 zk3");
        world.lose([3]);
        world.write(&inventory("zk1 zk2 zk3", "defaults: { quorum_port: 2888, election_port: 3888 }\n"));
        world.refuses(&Invocation::Deploy, "zk3: its host cannot be reached");
        world.hosts.heal();
        world.hosts.start("zk3");
        assert_eq!(world.shown(), "zk1/3 zk2/3 zk3?/3");
        lost_meanwhile.into_iter().for_each(|name| world.hosts.stop(name));
        let status = world.block_on(examine(&world.context(), &[])).unwrap().status;
        assert!(status.nodes[2].remark.as_ref().unwrap().contains("`zkctl deploy`"), "{status:?}");
        world.run(&Invocation::Deploy).unwrap();
        assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
        assert!(!world.run(&Invocation::Deploy).unwrap().done);
    }
}

#[test]
fn a_change_of_the_members_says_to_render_the_targets_again() {
    const NOTE: &str = "the targets for Prometheus change";
    let world = World::new("advice-targets", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", "defaults: { metrics_port: 7000 }\n"));
    let remove = Invocation::Members(MemberChange::Remove { name: "zk4".into(), gone: false });
    for (command, is_told) in [
        (Invocation::Deploy, false),
        (add("zk4", 4, Role::Observer), true),
        (Invocation::Members(MemberChange::Convert { name: "zk4".into(), role: Role::Participant }), false),
        (replace("zk3", "10.0.0.9"), true),
        (remove, true),
        (Invocation::Deploy, false),
    ] {
        world.run(&command).unwrap();
        let told = world.told();
        assert_eq!(told.contains(NOTE), is_told, "{told}");
    }
}

#[test]
fn status_advises_no_deploy_of_nodes_that_others_have_replaced_on_their_hosts() {
    let world = World::running("advice-replaced", "zk1 zk2 zk3");
    for old in 1..=3 {
        let (name, host) = (format!("zk{}", old + 3), format!("10.0.0.{old}"));
        let new = NewMember { name, host, ports: [3181, 3182, 3183].map(Some), ..NewMember::default() };
        world.run(&Invocation::Members(MemberChange::Add { new, role: Role::Participant })).unwrap();
        world
            .run(&Invocation::Members(MemberChange::Remove { name: format!("zk{old}"), gone: false }))
            .unwrap();
    }
    world.write(&inventory("zk1 zk2 zk3", ""));
    let summary = world.block_on(examine(&world.context(), &[])).unwrap().status.summary;
    assert!(summary.starts_with("unknown: none of the inventory's nodes is deployed, but "), "{summary}");
    assert!(!summary.contains("`zkctl deploy`"), "{summary}");
}
