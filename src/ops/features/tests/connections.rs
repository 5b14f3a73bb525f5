//! Enabling and disabling TLS and authentication between servers, with an interruption at any point.

use super::*;
use crate::planner::protections::{Adoption, PROTECTIONS};

const LOGINS: &str = "config: { quorum.auth.enableSasl: true, quorum.auth.learnerRequireSasl: true, \
    quorum.auth.serverRequireSasl: true, java.security.auth.login.config: /jaas }\n";

/// Any two servers must be able to connect, also when they start with the files that are there now.
pub(super) fn can_connect(world: &World) {
    for protection in PROTECTIONS {
        let files = world.hosts.zoo_cfgs();
        let steps: Vec<Adoption> = files.iter().map(|text| protection.of_file(text)).collect();
        if let (Some(low), Some(high)) = (steps.iter().min(), steps.iter().max()) {
            assert!(*high as usize - *low as usize <= 1, "{steps:?}");
        }
    }
}

/// Adds these lines to the inventory of a running ensemble, and removes them again.
fn begins_and_ends(name: &str, lines: &str) {
    let with = inventory("zk1 zk2 zk3", lines);
    let begin = |world: &World| {
        deployed(world);
        world.write(&with);
    };
    with_every_fault(name, begin, &Invocation::Deploy, "zk1/3 zk2/3 zk3/3");
    let end = |world: &World| {
        world.write(&with);
        deployed(world);
        world.write(&inventory("zk1 zk2 zk3", ""));
    };
    with_every_fault(&format!("no-{name}"), end, &Invocation::Deploy, "zk1/3 zk2/3 zk3/3");
}

#[test]
fn tls_begins_and_ends_after_any_fault() {
    begins_and_ends("tls", "tls: auto\n");
    let required = |world: &World| {
        deployed(world);
        world.write(&inventory("zk1 zk2 zk3", "tls: auto\n"));
        deployed(world);
        world.write(&inventory("zk1 zk2 zk3", "tls: { clients: required }\n"));
    };
    with_every_fault("tls-required", required, &Invocation::Deploy, "zk1/3 zk2/3 zk3/3");
}

#[test]
fn logins_between_servers_begin_and_end_after_any_fault() {
    begins_and_ends("logins", LOGINS);
}

#[test]
#[ignore = "slow: make soak-kerberos"]
fn kerberos_between_servers_begins_and_ends_after_any_fault() {
    begins_and_ends("kerberos", "kerberos: { keytab: /keytab }\n");
}

#[test]
fn kerberos_does_not_replace_passwords_between_running_servers() {
    let world = World::new("mechanism", "zk1 zk2 zk3");
    world.write(&inventory("zk1 zk2 zk3", LOGINS));
    deployed(&world);
    for section in ["keytab: /keytab", "keytab: /keytab, quorum: false"] {
        world.write(&inventory("zk1 zk2 zk3", &format!("kerberos: {{ {section} }}\n")));
        world.refuses(&Invocation::Deploy, "would change from DIGEST-MD5 to Kerberos");
    }
}

#[test]
fn a_node_joins_a_locked_ensemble_after_any_fault() {
    let locked = |world: &World| {
        world.write(&inventory("zk1 zk2 zk3", "tls: auto\n"));
        deployed(world);
    };
    with_every_fault("tls-add", locked, &add("zk4", 4, Role::Participant), "zk1/4 zk2/4 zk3/4 zk4/4");
}
