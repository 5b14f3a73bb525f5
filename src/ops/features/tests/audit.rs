//! What commands record in the audit log.

use super::*;

#[test]
fn a_change_is_noted_here_and_on_every_host() {
    let world = World::running("audit", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", "config: { syncLimit: 7 }\n"));
    // After the three locks, the three entries in the hosts' indexes, and the first new file.
    world.hosts.fail_at(7, Fault::Before);
    let failure = world.run(&Invocation::Deploy).unwrap_err();
    world.hosts.heal();
    world.run(&Invocation::Deploy).unwrap();
    // It has nothing to do.
    world.run(&Invocation::Deploy).unwrap();
    let noted = |nodes: &[&str]| {
        let nodes: Vec<String> = nodes.iter().map(|name| (*name).to_owned()).collect();
        world.block_on(audit(&world.context(), &nodes)).unwrap()
    };
    let (entries, silent) = noted(&[]);
    assert!(silent.is_empty() && entries.len() == 3, "{entries:?}");
    assert!(entries.iter().all(|entry| entry.command == "zkctl verb" && entry.ended.is_some()));
    assert!(entries[1].failure.as_ref().unwrap().ends_with(&failure.what), "{:?}", entries[1]);
    assert_eq!(
        (&entries[1].changes[..], &entries[2].failure),
        (&["-syncLimit=5".to_owned(), "+syncLimit=7".into()][..], &None)
    );

    // Another operator has no log, and does not reach every host.
    std::fs::remove_file(world.place.join(".zkctl/audit.log")).unwrap();
    world.hosts.cut("10.0.0.1");
    let (elsewhere, silent) = noted(&[]);
    assert_eq!((elsewhere, silent.len(), silent[0].node.as_str()), (entries, 1, "zk1"));
    assert!(noted(&["zk1"]).0.is_empty());
}

#[test]
fn a_command_for_all_nodes_is_noted_with_those_where_it_failed() {
    use zkctl_proto::wire::order::Order;

    let world = World::running("audit-all", "zk1 zk2 zk3");
    let context = world.context();
    let failure = || world.block_on(audit(&context, &[])).unwrap().0.pop().unwrap().failure;
    let set_level = || world.block_on(order(&context, &[], &Order::LogLevel("debug".into()), drop)).unwrap();
    set_level();
    assert_eq!(failure(), None);
    world.hosts.cut("10.0.0.2");
    set_level();
    assert!(failure().is_some_and(|why| why.starts_with("zk2: ") && !why.contains("zk1")), "{:?}", failure());
    world.block_on(exec(&context, &["zk2".into()], &["true".into()], drop)).unwrap();
    assert!(failure().is_some_and(|why| why.starts_with("zk2: ")), "{:?}", failure());
}
