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
