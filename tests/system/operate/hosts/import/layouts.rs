//! Untidy installations as tutorials build them. The next commands work with the imported inventory, or `import` says why not.

use crate::operate::hosts::HOSTS;
use crate::rigs::load::Operator as _;
use crate::rigs::manual_apache::ManualApache;
use crate::rigs::ssh_hosts::SshHosts;
use harness::log::Log;
use harness::wait::until;

const HOME: &str = "/data/zookeeper";

/// A host with the account `deploy`, which has no sudo.
fn host() -> SshHosts {
    let world = SshHosts::new(&HOSTS[..1]);
    world.add_operator("zk1", "/bin/sh", "unused", "");
    world.on("zk1", "chmod 755 /var/lib/zkctl");
    world
}

/// Lets `user` install a standalone server, run `before_start` in its directory, and start it.
fn install(world: &SshHosts, user: &str, before_start: &str) {
    let commands = ManualApache { id: 1, dir: HOME, port: 2181 }.commands("");
    let commands =
        commands.replace("bin/zkServer.sh start", &format!("{before_start}\n{HOME}/bin/zkServer.sh start"));
    world.write("install.sh", &commands);
    let script = world.dir.join("install.sh");
    world.on(
        "zk1",
        &format!("setpriv --reuid {user} --regid {user} --clear-groups bash <{}", script.display()),
    );
    let ask = "(exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && cat <&3) 2>/dev/null || true";
    until("the server serves", || world.on("zk1", ask).contains("Mode: "));
}

/// The zoo.cfg of Apache's "Getting Started" has no `initLimit`, and only the ssh configuration names the user.
#[test]
#[ignore = "restarts a JVM many times: make soak-apache"]
fn a_user_without_root_operates_the_server_that_it_has_started() {
    let world = host();
    world.write("ssh/config", "User deploy\n");
    let zoo_cfg =
        "tickTime = 2000\\ndataDir=../data/\\ndataLogDir=/data//zookeeper/bin/../log\\nclientPort=2181\\n";
    install(&world, "deploy", &format!("printf '{zoo_cfg}' >conf/zoo.cfg && cd bin"));
    let imported = world.zkctl("import 192.168.10.126").expect(0);
    let added = imported.stdout.lines().filter(|line| line.starts_with("  +"));
    assert_eq!(Vec::from_iter(added), ["  +dataDir=/data/zookeeper/data"]);
    Log::of(|| world.zkctl("logs").expect(0).stdout)
        .wait_until("lines are shown", |log| log.lines().count() > 1);
    for line in [
        "status",
        "check",
        "create /kept before",
        "restart --yes",
        "backup --to backups",
        "migrate --to zkctl --yes",
        "migrate --to apache --yes",
    ] {
        world.zkctl(line).expect(0);
    }
    world.zkctl("get /kept").expect(0).says("before");
}

#[test]
#[ignore = "starts a JVM: make soak-apache"]
fn import_says_what_keeps_the_next_commands_from_working() {
    let world = host();
    install(&world, "root", "");
    world
        .zkctl("import deploy@192.168.10.126 -i -")
        .expect(0)
        .says("cannot stop, start or migrate the server as deploy: the server runs as root")
        .says("import again with --sudo");

    world.on("zk1", &format!("chmod a-x {HOME}/bin/zkServer.sh"));
    world.zkctl("import 192.168.10.126").expect(0).says("`zkctl restart` would refuse").says("zkServer.sh");
    world.zkctl("restart --yes").expect(8);

    // Apache ZooKeeper expands no variables, so this is the directory's name.
    world.on("zk1", &format!("sed -i 's|^dataLogDir=.*|dataLogDir=/data/${{USER}}|' {HOME}/conf/zoo.cfg"));
    let refused = world.zkctl("import 192.168.10.126 --name other").expect(3);
    refused.says(&format!("192.168.10.126: {HOME}/conf/zoo.cfg:5: dataLogDir: `/data/${{USER}}`"));
    assert!(!refused.both().contains("other.yaml"));
}

/// Three servers share an archive and its log directory, and call each other `localhost`.
#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn three_servers_on_one_host_are_reached_from_another_machine() {
    let world = host();
    let three = r#"for id in 1 2 3; do
  mkdir data$id && echo $id >data$id/myid
  printf '%s\n' tickTime=2000 initLimit=10 syncLimit=5 "dataDir=$PWD/data$id" "clientPort=218$id" \
    server.1=localhost:2887:3887 server.2=localhost:2888:3888 server.3=localhost:2889:3889 >conf/zoo$id.cfg
done
bin/zkServer.sh start zoo2.cfg && bin/zkServer.sh start zoo3.cfg && mv conf/zoo1.cfg conf/zoo.cfg"#;
    install(&world, "deploy", three);
    until("the third server listens", || world.listens("zk1", 2183));
    world.zkctl("import deploy@192.168.10.126").expect(0).says("would change nothing either");

    // The operator's own machine has a server on the first port too.
    let mut own = world.operator_command(&["nc.openbsd", "-lk", "127.0.0.1", "2181"]).spawn().unwrap();
    until("the operator's port is open", || world.shell("nc.openbsd -z 127.0.0.1 2181").code == 0);
    let created = world.zkctl("create /kept before");
    own.kill().unwrap();
    own.wait().unwrap();
    created.expect(0).says("going through ssh");

    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy: 3 of 3");
    world.zkctl("migrate --to apache zk2 --yes").expect(0).says("healthy: 3 of 3");
    world.zkctl("get /kept").expect(0).says("before");
}
