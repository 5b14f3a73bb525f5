//! Apache's servers that keep their members in dynamic files: zkctl changes the members by reconfig, as a client does, while other
//! clients write. The servers are the newest 3.9.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::rigs::library_client::write_in_one_session;
use harness::project::Project;
use zkctl::client::Options;

/// What stands for Apache's zkServer.sh.
const SCRIPT: &str = "#!/bin/sh\n[ \"$1\" = start ] || exit 1\nnohup java -Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -Dzookeeper.admin.enableServer=false -cp 'JARS/*' org.apache.zookeeper.server.quorum.QuorumPeerMain \"$2\" \
    >>\"$2.log\" 2>&1 </dev/null &\n";

/// The digest of `super:x`.
const SUPER: &str = "super:eXJov8znpQ4dl1Mi6FnyKh1mSgw=";

/// An inventory of these nodes, all on this machine.
fn write_inventory(project: &Project, ids: &[u16], more: &str) {
    let at = project.path.display();
    let mut text = format!(
        "cluster: dynamic\nengine: apache\nconnection: local\n{more}service: {{ script: {at}/zkServer.sh }}\n\
         paths: {{ base: {at}/own, zoo_cfg: \"{at}/{{name}}/zoo.cfg\", data: \"{at}/{{name}}/data\", txlog: \"{at}/{{name}}/data\" }}\n\
         config: {{ reconfigEnabled: true, DigestAuthenticationProvider.superDigest: \"{SUPER}\", maxClientCnxns: 0 }}\nnodes:\n"
    );
    for id in ids {
        let port = project.ports[0] + (id - 1) * 10;
        text += &format!(
            "  - {{ name: zk{id}, id: {id}, client_port: {port}, quorum_port: {}, election_port: {} }}\n",
            port + 1,
            port + 2
        );
    }
    fs::write(project.path.join("inventories/local.yaml"), text).unwrap();
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn members_of_apache_change_by_reconfig_while_a_client_writes() {
    let project = Project::new("reconfigs");
    let jars = harness::paths::apache_jars();
    let script = project.path.join("zkServer.sh");
    fs::write(&script, SCRIPT.replace("JARS", &jars.display().to_string())).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    write_inventory(&project, &[1, 2, 3], "");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let zoo_cfg = |id: u16| fs::read_to_string(project.path.join(format!("zk{id}/zoo.cfg"))).unwrap();
    assert!(zoo_cfg(1).contains("dynamicConfigFile="), "{}", zoo_cfg(1));
    let nothing_to_do = || {
        let said = project.expect("deploy --dry-run", 0);
        assert!(said.contains("nothing to change"), "{said}");
    };
    nothing_to_do();

    // Nobody may change the members yet.
    let add = &format!(
        "add-observer zk4 --host 127.0.0.1 --client-port {} --engine apache --yes",
        project.ports[0] + 30
    );
    let said = project.expect(add, 8);
    assert!(said.contains("write `reconfig_auth: "), "{said}");
    write_inventory(&project, &[1, 2, 3], "reconfig_auth: super:wrong\n");
    let said = project.expect(add, 1);
    assert!(said.contains("the user in `reconfig_auth` may not change the members"), "{said}");
    write_inventory(&project, &[1, 2, 3], "reconfig_auth: super:x\n");

    let servers = (0..3).map(|i| ("127.0.0.1".to_owned(), project.ports[0] + i * 10)).collect();
    let writer = write_in_one_session(servers, Options::default());
    let said = project.expect(add, 0);
    assert!(said.contains("reconfigure the ensemble: zk4 becomes an observer"), "{said}");
    nothing_to_do();
    let said = project.expect("promote zk4 --yes", 0);
    assert!(said.contains("reconfigure the ensemble to 4 voters: zk4 becomes a voter"), "{said}");
    assert!(said.contains("healthy: 4 of 4 voters serve"), "{said}");
    // The third, which led at first, is exchanged for a fifth.
    write_inventory(&project, &[1, 2, 4, 5], "reconfig_auth: super:x\n");
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("healthy: 4 of 4 voters serve") && !said.contains("restart"), "{said}");
    nothing_to_do();
    let said = project.expect("remove zk5 --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    // One of zkctl's servers comes and goes.
    let said =
        project.expect(&format!("add zk6 --host 127.0.0.1 --client-port {} --yes", project.ports[0] + 50), 0);
    assert!(said.contains("healthy: 4 of 4 voters serve") && said.contains("-zkctl."), "{said}");
    nothing_to_do();
    project.expect("remove zk6 --yes", 0);
    nothing_to_do();
    let written = writer.end();
    eprintln!("{} writes, the longest took {:?}", written.count(), written.longest_wait());
    assert!(written.count() > 100);
    // Each of them starts again with what it has.
    project.expect("restart --yes", 0);
    nothing_to_do();
}
