//! The keys that `remove`, `replace` and `move` leave on hosts, and `tls revoke` for them.

use super::*;
use crate::base::clock::unix_seconds;
use zkctl_security::{pem_certificates, revoked_names, subject, validity};

const TLS: &str = "tls: { clients: required }\n";

fn with_tls(name: &str, nodes: &str) -> World {
    let world = World::new(name, nodes);
    world.write(&inventory(nodes, TLS));
    deployed(&world);
    world.told();
    world
}

fn certificate(world: &World, node: &str) -> String {
    world.hosts.node(node).unwrap().certificate.unwrap()
}

/// Whether the trust store of `node` lists this certificate, as its server would judge.
fn refuses(world: &World, node: &str, pem: &str) -> bool {
    let revoked = revoked_names(&world.hosts.node(node).unwrap().authority.unwrap()).unwrap();
    let leaf = &pem_certificates(pem.as_bytes()).unwrap()[0];
    revoked.get(&subject(leaf).unwrap()).is_some_and(|until| validity(leaf).unwrap().end <= *until)
}

fn revoked(world: &World, name: &str) -> Outcome {
    world.block_on(revoke(&world.context(), name, false)).unwrap()
}

fn remove(name: &str, gone: bool) -> Invocation {
    Invocation::Members(MemberChange::Remove { name: name.into(), gone })
}

#[track_caller]
fn advises(world: &World, names: &[&str]) {
    let told = world.told();
    let advised = told.split("`zkctl tls revoke ").skip(1).filter_map(|rest| rest.split('`').next());
    assert_eq!(Vec::from_iter(advised), names, "{told}");
}

#[test]
fn a_removed_node_loses_its_access_and_gets_a_new_key_when_it_returns() {
    let world = with_tls("retired-removed", "zk1 zk2 zk3 zk4");
    let (old, lost) = (certificate(&world, "zk3"), certificate(&world, "zk4"));
    world.lose([4]);
    world.run(&remove("zk4", true)).unwrap();
    advises(&world, &["zk4"]);
    world.run(&remove("zk3", false)).unwrap();
    advises(&world, &["zk3"]);
    for (name, pem) in [("zk3", &old), ("x509:CN=zk4,O=prod", &lost)] {
        assert!(revoked(&world, name).plan.later.is_empty());
        assert!(refuses(&world, "zk1", pem) && refuses(&world, "zk2", pem), "{name}");
    }
    assert!(!world.told().contains("check its spelling"));
    assert!(revoked(&world, "zk9").done && world.told().contains("check its spelling"));

    world.run(&add("zk3", 3, Role::Participant)).unwrap();
    advises(&world, &[]);
    assert!(refuses(&world, "zk3", &old) && !refuses(&world, "zk1", &certificate(&world, "zk3")));
}

#[test]
fn the_old_key_of_a_replaced_node_is_revoked_and_its_current_key_never() {
    let world = with_tls("retired-replaced", "zk1 zk2 zk3");
    let (old, deployed_at) = (certificate(&world, "zk3"), unix_seconds());
    // Certificates of one name differ by the second in which they expire.
    while unix_seconds() == deployed_at {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    world.run(&replace("zk3", "10.0.0.9")).unwrap();
    advises(&world, &["zk3"]);
    let current = certificate(&world, "zk3");
    assert!(current != old);

    world.hosts.cut("10.0.0.9");
    assert!(
        revoked(&world, "zk3").plan.later.concat().contains("no key of a node with this name is revoked")
    );
    assert!(!refuses(&world, "zk1", &current));

    world.hosts.heal();
    assert!(revoked(&world, "zk3").plan.later.is_empty());
    for node in ["zk1", "zk2", "zk3"] {
        assert!(refuses(&world, node, &old) && !refuses(&world, node, &current), "{node}");
    }
    assert!(!world.run(&Invocation::Deploy).unwrap().done);
}

#[test]
fn the_old_nodes_of_a_move_keep_their_keys_until_they_stop() {
    let world = with_tls("retired-moved", "zk1 zk2 zk3");
    let old = certificate(&world, "zk1");
    std::fs::copy(world.file(), world.place.join("old.yaml")).unwrap();
    world.write(&inventory("zk4 zk5 zk6", TLS));
    world.run(&Invocation::Move(true)).unwrap();
    advises(&world, &[]);
    revoked(&world, "zk1");
    assert!(!refuses(&world, "zk4", &old));

    world.run(&Invocation::Move(false)).unwrap();
    advises(&world, &["zk1", "zk2", "zk3"]);
    revoked(&world, "zk1");
    assert!(refuses(&world, "zk4", &old));
}
