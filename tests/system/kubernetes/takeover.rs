//! Volumes that Apache ZooKeeper wrote in the layout of Bitnami's chart, on real Kubernetes.

use std::fs;
use std::path::{Path, PathBuf};

use harness::client::{Client, create_body, get_body};
use harness::command::{must, program};
use harness::engine::Engine;
use harness::ensemble::{Ensemble, three_servers};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

use super::pod_writer::PodWriter;
use super::scenarios::{firewall, install, is_whole, service, upgrade};
use crate::rigs::kubernetes::Cluster;

const BITNAMI: &str = "uid=1001,replicas=3,takeOverWithout={tls,authentication}";
/// The znodes that the server writes after it is left alone, in thousands.
const THOUSANDS: usize = 300;

/// Three Apache servers that were killed, with the writer and the number of writes that each has.
fn apache_with_writes() -> (Ensemble, PodWriter, u64) {
    let dir = fresh_dir("bitnami");
    let mut servers = three_servers(&dir, "");
    servers.iter_mut().for_each(|server| server.engine = Engine::Apache39);
    servers.iter_mut().for_each(Server::start);
    let mut apache = Ensemble::of(dir, servers);
    apache.wait_serving();
    let earlier = PodWriter::at(apache.addresses()[0]);
    earlier.goes_on();
    earlier.writer.abandon();
    let count = earlier.count();
    // This is the last txn, and the first server has it on its disk.
    Client::of(apache.addresses()[0]).create("/last", b"");
    harness::wait::until("the first server has logged it", || {
        let logs = apache.servers[0].files("log.").into_iter().map(|log| fs::read(log).unwrap());
        logs.into_iter().any(|log| log.windows(5).take(1 << 20).any(|bytes| bytes == b"/last"))
    });
    apache.servers.iter_mut().rev().for_each(Server::kill);
    (apache, earlier, count)
}

/// Makes the claims of the pods, on the volumes from number `first` on, with copies of these data directories.
fn claim(cluster: &Cluster, first: usize, data: &[PathBuf]) {
    for (n, data) in data.iter().enumerate() {
        let volume = format!("{}/volumes/v{}", cluster.dir.display(), first + n);
        must("cp", &["-r", &data.display().to_string(), &format!("{volume}/data")]);
        must("chown", &["-R", "1001:1001", &volume]);
        let claim = format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data-zk-{n}}},
              spec: {{volumeName: v{}, accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 8Gi}}}}}}}}",
            first + n
        );
        fs::write(cluster.dir.join("claim.yaml"), format!("---\n{claim}")).unwrap();
        cluster.run("kubectl create -f claim.yaml");
    }
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn volumes_in_the_layout_of_bitnami_s_chart_are_taken_over() {
    let (apache, earlier, count) = apache_with_writes();
    let cluster = Cluster::start("takeover", None);
    claim(&cluster, 0, &Vec::from_iter(apache.servers.iter().map(Server::data)));
    // One of three servers may lack acknowledged writes.
    let too_few = Cluster::helm("install", "uid=1001,replicas=1,jobs.timeoutSeconds=30");
    cluster.try_to(&too_few).expect(1).says("more claims than replicas");
    let unconfirmed = Cluster::helm("upgrade", "replicas=3,jobs.timeoutSeconds=240");
    cluster.try_to(&unconfirmed).expect(1).says("would serve without TLS and authentication");
    assert!(cluster.ready().is_empty());
    upgrade(&cluster, BITNAMI);
    cluster.await_voters(3).values().for_each(|pod| earlier.check(*pod, count));
    let writer = PodWriter::at(service());
    upgrade(&cluster, "replicas=1");
    is_whole(&cluster, 1, &writer);
    earlier.check(service(), count);
}

/// As Bitnami's chart does with one replica.
fn make_standalone(server: &mut Server) {
    let zoo_cfg = server.configuration();
    let lines =
        zoo_cfg.lines().filter(|line| !line.starts_with("server.") && !line.starts_with("standalone"));
    server.configure(&lines.map(|line| format!("{line}\n")).collect::<String>());
}

/// Runs a server alone until it has a tree that takes seconds to load.
fn goes_on_alone(server: &mut Server) {
    make_standalone(server);
    server.start();
    server.wait_serving();
    let mut client = Client::of(server.address());
    client.create("/alone", b"");
    for thousand in 0..THOUSANDS {
        let create = |n| (OpCode::Create, create_body(&format!("/alone/{thousand}-{n}"), &[7; 100]));
        let replies = client.pipeline(&Vec::from_iter((0..1000).map(create))).unwrap();
        assert!(replies.iter().all(|reply| reply.err == ErrorCode::OK));
    }
    server.kill();
}

fn has_superseded_files(volume: &Path) -> bool {
    let mut names = fs::read_dir(volume.join("data")).unwrap().flatten();
    names.any(|entry| entry.file_name().to_string_lossy().starts_with("version-2.superseded-"))
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn an_interrupted_takeover_is_compared_again_by_the_next_install() {
    let (mut apache, earlier, count) = apache_with_writes();
    let alone = &mut apache.servers[0];
    make_standalone(alone);
    alone.start();
    alone.wait_serving();
    Client::of(alone.address()).create("/alone", b"newest");
    alone.kill();
    let cluster = Cluster::start("resumed", None);
    claim(&cluster, 0, &Vec::from_iter(apache.servers.iter().map(Server::data)));
    // The other pods do not find the leader, so they keep their databases.
    let clients = "-p tcp --dport 2181";
    firewall("-A", clients);
    cluster.run(&Cluster::helm("install --no-hooks", BITNAMI));
    cluster.await_log("-l zkctl/founds=zk", "generation 1 is founded");
    cluster.await_log("zk-0", "leading epoch");
    cluster.uninstall();
    firewall("-D", clients);
    cluster.run(&Cluster::helm("install --wait", BITNAMI));
    cluster.await_log("-l zkctl/founds=zk", "the volumes are compared again");
    for pod in cluster.await_voters(3).into_values() {
        earlier.check(pod, count);
        assert_eq!(Client::of(pod).get("/alone").0, b"newest");
    }
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn stale_claims_never_outvote_the_server_that_went_on_alone() {
    let (mut apache, earlier, count) = apache_with_writes();
    let data = Vec::from_iter(apache.servers.iter().map(Server::data));
    let copy = |n: usize| {
        let to = fresh_dir("stale").join("data");
        must("cp", &["-r", data[n].to_str().unwrap(), to.to_str().unwrap()]);
        to
    };
    let prefixes = [data[0].clone(), copy(1), copy(2)];
    // The other two elect a leader before their pods are deleted, so their zxids are the higher ones.
    apache.servers[1..].iter_mut().for_each(Server::start);
    apache.servers[1].wait_serving();
    Client::of(apache.addresses()[1]).create("/stale", b"");
    apache.servers[1..].iter_mut().for_each(Server::kill);
    goes_on_alone(&mut apache.servers[0]);

    let cluster = Cluster::start("stale", None);
    let has_every_write = |first_volume: usize| {
        for pod in cluster.await_voters(3).into_values() {
            earlier.check(pod, count);
            let mut client = Client::of(pod);
            assert_eq!(client.get("/alone").1.num_children as usize, THOUSANDS * 1000);
            assert_eq!(client.insist(OpCode::Exists, &get_body("/stale")).err, ErrorCode::NONODE);
            client.close();
        }
        let volumes = [0, 1, 2].map(|n| cluster.dir.join(format!("volumes/v{}", first_volume + n)));
        assert_eq!(volumes.map(|volume| has_superseded_files(&volume)), [false, true, true]);
    };
    let install = Cluster::helm("install", BITNAMI);
    claim(&cluster, 0, &prefixes);
    cluster.run(&format!("{install} --wait"));
    has_every_write(0);

    cluster.uninstall();
    cluster.run("kubectl delete pvc/data-zk-0 pvc/data-zk-1 pvc/data-zk-2 configmap/zk-ensemble");
    claim(&cluster, 3, &data);
    let refused = cluster.try_to(&install).expect(1);
    refused.says("diverge").says("zk-1:0x2").says("has its last txn at 20").says("takeOverFrom");
    assert!(cluster.ready().is_empty());
    let backup = cluster.command("kubectl exec zk-1 -- zkctl backup --to -").output().unwrap();
    let file = cluster.dir.join("zk-1.tar.gz");
    fs::write(&file, backup.stdout).unwrap();
    let verified = must(&program(), &["backup", "verify", file.to_str().unwrap()]);
    assert!(verified.contains("up to zxid 0x2"), "{verified}");
    let said = refused.both();
    let choice = said.split(' ').find(|word| word.starts_with("zk-0:0x1")).unwrap();
    upgrade(&cluster, &format!("takeOverFrom={choice}"));
    has_every_write(3);
    cluster.run("helm test zk --logs").says("voters: 3");

    cluster.uninstall();
    returns_and_is_taken_over(&cluster, &mut apache.servers[0], &cluster.dir.join("volumes/v3/data"));
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn nor_do_the_chart_s_own_members_after_zkctl_went_on_alone() {
    let cluster = Cluster::start("alone", None);
    let writer = install(&cluster, BITNAMI);
    is_whole(&cluster, 3, &writer);
    writer.writer.abandon();
    cluster.uninstall();
    let volume = cluster.run("kubectl get pvc data-zk-0 -o jsonpath={.spec.volumeName}").stdout;
    let mut alone = three_servers(&fresh_dir("standalone"), "").remove(0);
    make_standalone(&mut alone);
    returns_and_is_taken_over(&cluster, &mut alone, &cluster.dir.join(format!("volumes/{volume}/data")));
}

/// Bitnami's chart runs again with one replica, on `volume`. The other claims are those of zkctl's own members.
fn returns_and_is_taken_over(cluster: &Cluster, alone: &mut Server, volume: &Path) {
    let replace = |from: &Path, to: &Path| {
        fs::remove_dir_all(to).unwrap();
        must("cp", &["-r", from.to_str().unwrap(), to.to_str().unwrap()]);
    };
    replace(volume, &alone.data());
    alone.start();
    alone.wait_serving();
    Client::of(alone.address()).create("/returned", b"newest");
    alone.kill();
    replace(&alone.data(), volume);
    must("chown", &["-R", "1001:1001", volume.to_str().unwrap()]);
    let refused = cluster.try_to(&Cluster::helm("install", BITNAMI)).expect(1);
    refused.says("the volumes of zk-0 were written independently of").says("generation=2");
    cluster.await_log("zk-1", "waits until the volumes of all pods are compared");
    assert!(cluster.ready().is_empty());
    for pod in ["zk-0", "zk-1"] {
        cluster.run(&format!("kubectl exec {pod} -- zkctl backup --to /tmp"));
    }
    cluster.uninstall();
    cluster.run("kubectl delete pvc data-zk-1 data-zk-2");
    cluster.run(&Cluster::helm("install --wait", &format!("{BITNAMI},replicas=1,generation=2")));
    upgrade(cluster, "replicas=3");
    for pod in cluster.await_voters(3).into_values() {
        assert_eq!(Client::of(pod).get("/returned").0, b"newest");
    }
}
