//! Servers leave the member list of an ensemble with TLS, whose leader accepts only the certificates of members. That check needs
//! hosts with addresses of their own, because every certificate names 127.0.0.1.

use harness::wait::until;
use zkctl::client::Options;

use crate::operate::hosts::HOSTS;
use crate::rigs::library_client::write_in_one_session;
use crate::rigs::ssh_hosts::SshHosts;

const MOVE: &str = "move inventories/new.yaml --from inventories/prod.yaml --yes";

fn inventory(hosts: &[(&str, &str, u32)]) -> String {
    let mut text =
        "cluster: prod\ntls: auto\nconfig: { reconfigEnabled: true, skipACL: yes }\nnodes:\n".to_owned();
    for (name, address, _) in hosts {
        text += &format!("- {{ name: {name}, id: {}, host: {address} }}\n", &name[2..]);
    }
    text
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn with_tls_the_old_servers_of_a_move_keep_their_clients() {
    let world = SshHosts::new(&HOSTS);
    let (old, new) = HOSTS.split_at(2);
    world.write("inventories/prod.yaml", &inventory(old));
    world.zkctl("deploy --yes").expect(0);
    world.join_operators_network();
    let servers = old.iter().map(|(_, address, _)| ((*address).to_owned(), 2181)).collect();
    let writer = write_in_one_session(servers, Options::default());

    world.write("inventories/new.yaml", &inventory(new));
    let said = world.zkctl(&format!("{MOVE} --keep-old")).expect(0).both();
    for wrong in ["no quorum", "on the old nodes", "`zkctl deploy` changes it"] {
        assert!(!said.contains(wrong), "{said}");
    }
    // With nothing to do, the exit code is that of `status`: degraded until the move is complete.
    world
        .zkctl(&format!("{MOVE} --keep-old"))
        .expect(10)
        .says("nothing to change")
        .says("TLS for clients: accepted");
    world.zkctl("restart zk3 --yes").expect(0);
    until("the old servers follow the restarted leader", || {
        old.iter().all(|(name, ..)| world.word(name, "srvr").contains("Mode: observer"))
    });
    until("a deploy would warn about the client", || {
        let said = world.zkctl("deploy --dry-run").expect(0).both();
        assert!(!said.contains("clients have changed the members"), "{said}");
        said.contains("clients are still connected")
    });
    writer.end();

    world.cut("zk2", true);
    world.zkctl(MOVE).expect(1).says("add --gone 2 to the command and run it again");
    world.zkctl(&format!("{MOVE} --gone 2")).expect(0);
    world.zkctl("status").expect(0).says("healthy: 1 of 1 voters serve");
    let members = world.zkctl("get /zookeeper/config").expect(0).both();
    assert_eq!(members.matches("server.").count(), 1, "{members}");
    assert!(!world.listens("zk1", 2181));
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn with_tls_the_last_step_of_a_move_removes_the_kept_observer() {
    let world = SshHosts::new(&HOSTS[..2]);
    world.write("inventories/prod.yaml", &inventory(&HOSTS[..1]));
    world.zkctl("deploy --yes").expect(0);
    world.write("inventories/new.yaml", &inventory(&HOSTS[1..2]));
    world.zkctl(&format!("{MOVE} --keep-old")).expect(0);
    world.zkctl("status -o json").expect(10).says(r#""role": "observer""#);
    world.zkctl(MOVE).expect(0).says("healthy: 1 of 1 voters serve");
    let members = world.zkctl("get /zookeeper/config").expect(0).both();
    assert_eq!(members.matches("server.").count(), 1, "{members}");
    assert!(!world.listens("zk1", 2181));
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn with_tls_a_deploy_brings_back_a_server_that_a_client_has_removed() {
    let world = SshHosts::new(&HOSTS);
    world.write("inventories/prod.yaml", &inventory(&HOSTS));
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("lead zk1").expect(0);
    world.zkctl(&format!("shell --server {}:2181 reconfig -remove 3", HOSTS[0].1)).expect(0);
    world.zkctl("lead zk2").expect(0);
    until("the new leader refuses zk3", || !world.word("zk3", "srvr").contains("Mode: "));
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
}
