//! The chart on real Kubernetes, while a client writes. Lines that begin with `measured:` have the times.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use harness::certificates;
use harness::client::{Client, create_body, get_body};
use harness::command::must;
use harness::run_dir::fresh_dir;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

use super::pod_writer::PodWriter;
use crate::rigs::kubernetes::{Cluster, SERVICE, eventually};

pub(super) fn service() -> SocketAddr {
    SocketAddr::new(SERVICE.parse().unwrap(), 2181)
}

/// Installs the chart, and starts a writer at its client service.
pub(super) fn install(cluster: &Cluster, values: &str) -> PodWriter {
    let begun = Instant::now();
    cluster.run(&Cluster::helm("install --wait", values));
    let writer = PodWriter::at(service());
    eventually("a write is acknowledged", || writer.count() > 0);
    println!("measured: helm install --wait with {values} serves after {} ms", begun.elapsed().as_millis());
    writer
}

pub(super) fn upgrade(cluster: &Cluster, values: &str) {
    cluster.run(&(Cluster::helm("upgrade", values) + " --wait"));
}

/// The ensemble has so many voters and takes writes, each server has all acknowledged ones, and no epoch had two leaders.
#[track_caller]
pub(super) fn is_whole(cluster: &Cluster, voters: usize, writer: &PodWriter) {
    let ready = cluster.await_voters(voters);
    writer.goes_on();
    ready.values().for_each(|pod| writer.check(*pod, writer.count()));
    cluster.leader();
}

/// Runs `change` with a session at each pod that is or becomes ready. Prints the longest gap at the first `staying` pods.
fn with_session_at_each_pod(cluster: &Cluster, what: &str, staying: usize, change: impl FnOnce() + Send) {
    let mut writers: BTreeMap<SocketAddr, PodWriter> = BTreeMap::new();
    let stays = |(pod, _): &(String, SocketAddr)| pod["zk-".len()..].parse::<usize>().unwrap() < staying;
    let pods = || cluster.ready().into_iter().filter(stays).map(|(_, address)| address).collect::<Vec<_>>();
    let mut follow = || {
        for pod in pods() {
            writers.entry(pod).or_insert_with(|| PodWriter::at(pod));
        }
    };
    follow();
    thread::scope(|scope| {
        let change = scope.spawn(change);
        while !change.is_finished() {
            thread::sleep(Duration::from_secs(2));
            follow();
        }
    });
    follow();
    let pods = pods();
    pods.iter().for_each(|pod| writers[pod].goes_on());
    writers.values().for_each(|writer| writer.check(pods[0], writer.count()));
    println!(
        "measured: {what}: longest gap {} ms",
        writers.values().map(|pod| pod.writer.since(0).longest_gap().as_millis()).max().unwrap()
    );
}

pub(super) fn pod_uid(cluster: &Cluster) -> String {
    cluster
        .run("kubectl get pod zk-0 -o jsonpath={.metadata.uid}/{.status.containerStatuses[0].restartCount}")
        .stdout
}

/// Drops or admits packets that the node receives or forwards.
pub(super) fn firewall(verb: &str, rule: &str) {
    must("iptables", &format!("-t raw {verb} PREROUTING {rule} -j DROP").split(' ').collect::<Vec<_>>());
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn replicas_change_by_upgrade_and_rollback() {
    let cluster = Cluster::start("scaling", None);
    let writer = install(&cluster, "replicas=1");
    let first_pod = pod_uid(&cluster);
    for (from, to) in [(1, 3), (3, 5), (5, 3), (3, 1), (1, 3)] {
        let change = || upgrade(&cluster, &format!("replicas={to}"));
        with_session_at_each_pod(&cluster, &format!("{from} to {to} replicas"), from.min(to), change);
        is_whole(&cluster, to, &writer);
    }
    for (revision, replicas) in [(5, 1), (3, 5), (2, 3)] {
        cluster.run(&format!("helm rollback zk {revision} --wait"));
        is_whole(&cluster, replicas, &writer);
    }
    assert_eq!(pod_uid(&cluster), first_pod, "scaling restarts no server");
    cluster.run("helm test zk --logs").says("voters: 3");

    let back = "kubectl -n default scale statefulset/zk --replicas=3";
    cluster.run("kubectl scale statefulset/zk --replicas=1");
    cluster.await_log("zk-0", back);
    cluster.try_to(&Cluster::helm("upgrade", "replicas=1")).expect(1).says(back);
    cluster.run(back);
    is_whole(&cluster, 3, &writer);
    cluster.run("kubectl scale statefulset/zk --replicas=4");
    eventually("the pod observes", || cluster.ready().len() == 4);
    cluster.run(back);
    is_whole(&cluster, 3, &writer);

    // The pod that would stay alone cannot start, so the shrink fails and the other two go on.
    cluster.run("kubectl cordon node");
    cluster.run("kubectl delete pod zk-0");
    let tolerant = "tolerations[0].operator=Exists,jobs.timeoutSeconds=5,replicas=1";
    cluster.try_to(&Cluster::helm("upgrade", tolerant)).expect(1).says("no pod was removed");
    assert_eq!(cluster.ready().into_keys().collect::<Vec<_>>(), ["zk-1", "zk-2"]);
    writer.goes_on();
    cluster.run("kubectl uncordon node");
    is_whole(&cluster, 3, &writer);
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn each_change_of_replicas_survives_an_interruption() {
    let cluster = Cluster::start("interrupted", None);
    let writer = install(&cluster, "replicas=1");
    for (from, to) in [(1, 3), (3, 5), (5, 3), (3, 1), (1, 3)] {
        let values = format!("replicas={to}");
        let hook = format!("-l job-name=zk-{}", if to > from { "grow" } else { "shrink" });
        let pod = || cluster.ask(&format!("kubectl get pods {hook} -o name"));
        let earlier = pod();
        let mut helm =
            cluster.command(&Cluster::helm("upgrade", &values)).stdout(Stdio::null()).spawn().unwrap();
        eventually("the hook exists", || ![String::new(), earlier.clone()].contains(&pod()));
        helm.kill().unwrap();
        helm.wait().unwrap();
        if to > from {
            // New pods run without a vote.
            cluster.run(&format!("kubectl delete pod {hook} --force"));
        } else {
            // Pods run that are members no more.
            cluster.run("kubectl wait --for condition=Complete job/zk-shrink --timeout 200s");
        }
        cluster.run(&format!("kubectl delete pod {}", cluster.leader()));
        writer.goes_on();
        // Helm leaves a killed upgrade pending, and takes only a rollback then.
        cluster.run("helm rollback zk --wait");
        is_whole(&cluster, from, &writer);
        upgrade(&cluster, &values);
        is_whole(&cluster, to, &writer);
    }
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn a_reinstall_admits_a_leader_that_logged_a_write_without_its_followers() {
    let cluster = Cluster::start("reinstall", None);
    let writer = install(&cluster, "replicas=3,config.syncLimit=30");
    is_whole(&cluster, 3, &writer);
    writer.writer.abandon();
    let leader = cluster.ready()[&cluster.leader()];
    let mut client = Client::of(leader);
    let followers = Vec::from_iter(cluster.ready().into_values().filter(|pod| *pod != leader));
    let idle = Instant::now();
    eventually("the pause is longer than a follower may lag", || {
        idle.elapsed() > Duration::from_millis(1500)
    });
    // No reply comes, since the followers are cut off.
    let cut = |verb| followers.iter().for_each(|pod| firewall(verb, &format!("-d {}", pod.ip())));
    cut("-A");
    thread::spawn(move || client.call(OpCode::Create, create_body("/alone", b"")).map(drop));
    let volume = format!("kubectl get pvc data-{} -o jsonpath={{.spec.volumeName}}", cluster.leader());
    let logs = cluster.dir.join(format!("volumes/{}/data/version-2", cluster.run(&volume).stdout));
    eventually("the leader has logged it", || {
        harness::command::run("grep", &["-rq", "/alone", logs.to_str().unwrap()]).status.success()
    });
    cluster.uninstall();
    cut("-D");
    cluster.run(&Cluster::helm("install --wait", "replicas=3"));
    cluster.await_voters(3).values().for_each(|pod| writer.check(*pod, writer.count()));
}

fn pods_and_volumes_fail(dns_cache: Option<u32>) {
    let cluster = Cluster::start("failures", dns_cache);
    let writer = install(&cluster, "replicas=3");
    let first_pod = pod_uid(&cluster);
    with_session_at_each_pod(&cluster, "rolling upgrade", 3, || {
        upgrade(&cluster, "config.maxClientCnxns=70")
    });
    assert_ne!(pod_uid(&cluster), first_pod);
    is_whole(&cluster, 3, &writer);

    cluster.run(&format!("kubectl delete pod {}", cluster.leader()));
    is_whole(&cluster, 3, &writer);
    cluster.run("kubectl delete pod -l app.kubernetes.io/component=server");
    is_whole(&cluster, 3, &writer);
    cluster.lose_volumes(0..1);
    is_whole(&cluster, 3, &writer);
    for replicas in [5, 3] {
        let change = || upgrade(&cluster, &format!("replicas={replicas}"));
        with_session_at_each_pod(&cluster, &format!("to {replicas} replicas"), 3, change);
        is_whole(&cluster, replicas, &writer);
    }

    // The leader is killed, so it transfers nothing, and the others elect one by the addresses that they last knew.
    let (leader, dns) = (cluster.leader(), "-p udp --dport 53");
    firewall("-A", dns);
    let killed = cluster.ready()[&leader];
    let cut = format!("-s {}", killed.ip());
    firewall("-A", &cut);
    cluster.run(&format!("kubectl delete pod {leader} --grace-period=1"));
    eventually("another server leads", || cluster.leader() != leader);
    writer.goes_on();
    [dns, &cut].iter().for_each(|rule| firewall("-D", rule));
    is_whole(&cluster, 3, &writer);

    cluster.uninstall();
    cluster.run(&Cluster::helm("install --wait", "replicas=3"));
    is_whole(&cluster, 3, &writer);
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn no_write_is_lost_when_pods_volumes_and_dns_fail() {
    pods_and_volumes_fail(None);
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn nor_when_dns_is_cached_for_30_s() {
    pods_and_volumes_fail(Some(30));
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn an_empty_pod_waits_until_a_new_generation_restores_a_backup() {
    let cluster = Cluster::start("generations", None);
    let writer = install(&cluster, "replicas=1,backup.enabled=true,backup.keep=1");
    writer.goes_on();
    let backup = cluster.command("kubectl exec zk-0 -- zkctl backup --to -").output().unwrap();
    fs::write(cluster.dir.join("by-hand.tar.gz"), backup.stdout).unwrap();
    let verified = must(
        &harness::command::program(),
        &["backup", "verify", &format!("{}/by-hand.tar.gz", cluster.dir.display())],
    );
    assert!(verified.contains("cluster zk, from zk-0"), "{verified}");
    let (mut before, mut log) = (0, String::new());
    for job in ["first", "second"] {
        before = writer.count();
        cluster.run(&format!("kubectl create job {job} --from cronjob/zk-backup"));
        cluster.run(&format!("kubectl wait --for condition=Complete job/{job} --timeout 200s"));
        log = cluster.run(&format!("kubectl logs job/{job}")).stdout;
    }
    assert!(log.contains("removed zk-"), "{log}");
    let file = log.split([' ', ':']).find(|word| word.ends_with(".tar.gz")).unwrap();
    writer.writer.abandon();

    cluster.lose_volumes(0..1);
    cluster.await_log("zk-0", "`generation`");
    cluster.try_to(&Cluster::helm("upgrade", &format!("restoreFrom={file}"))).expect(1).says("generation=2");
    assert!(cluster.ready().is_empty());
    upgrade(&cluster, &format!("replicas=3,generation=2,restoreFrom={file}"));
    cluster.await_voters(3).values().for_each(|pod| writer.check(*pod, before));
    is_whole(&cluster, 3, &PodWriter::at(service()));

    // Nothing but the record tells this from a first install.
    cluster.uninstall();
    cluster.run("kubectl delete pvc data-zk-0 data-zk-1 data-zk-2");
    cluster.try_to(&Cluster::helm("install", "replicas=1")).expect(1).says("generation=3");
    upgrade(&cluster, "generation=3");
    assert_eq!(Client::of(service()).insist(OpCode::Exists, &get_body("/w0-0")).err, ErrorCode::NONODE);
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn tls_and_sasl_come_from_secrets_and_certificates_are_renewed() {
    let made = certificates::make(&fresh_dir("secrets"));
    let cluster = Cluster::start("secrets", None);
    let write_secret = |name: &str| {
        certificates::add(&made, name, "DNS:zk,DNS:*.zk-headless.default.svc.cluster.local");
        let files = [
            ("tls.crt", format!("{name}.crt")),
            ("tls.key", format!("{name}.key")),
            ("ca.crt", "ca.pem".into()),
        ];
        let files =
            files.map(|(key, file)| format!("--from-file={key}={}", made.join(file).display())).join(" ");
        let secret =
            cluster.ask(&format!("kubectl create secret generic tls {files} --dry-run=client -o yaml"));
        fs::write(cluster.dir.join("secret.yaml"), secret).unwrap();
        cluster.run("kubectl apply -f secret.yaml");
    };
    write_secret("first");
    cluster.run("kubectl create secret generic users --from-literal 'bob=his \"${word}\"'");
    let values =
        "replicas=1,tls.secretName=tls,tls.clientAuth=need,sasl.secretName=users,metrics.enabled=true";
    cluster.run(&Cluster::helm("install --wait", values));
    upgrade(&cluster, "replicas=3");
    cluster.run("helm test zk --logs").says("voters: 3");
    let shell = |password: &str, rest: &str| {
        let server = "zk-2.zk-headless.default.svc.cluster.local:2281";
        let tls = format!("--server {server} --ca /etc/zkctl/tls/ca.crt --cert /run/zkctl/keystore.pem");
        cluster
            .try_to(&format!("kubectl exec zk-1 -- env 'ZKCTL_PASSWORD={password}' zkctl shell {tls} {rest}"))
    };
    let password = "his \"${word}\"";
    shell(password, "--user bob create /bob").expect(0);
    assert_ne!(shell("wrong", "--user bob ls /").code, 0);
    assert_ne!(shell("", "ls /").code, 0);
    cluster.run("kubectl exec zk-1 -- zkctl backup --to /tmp").says("from zk-1");
    cluster.run("kubectl exec zk-1 -- curl -s localhost:7000/metrics").says("certificate_left_seconds");
    cluster.try_to("kubectl exec zk-1 -- ls /var/run/secrets/kubernetes.io").expect(2);
    for (right, answer) in [
        ("create pods/zk-1 --subresource exec", "yes"),
        ("create pods/other-0 --subresource exec", "no"),
        ("get secrets", "no"),
        ("get secrets/users", "no"),
        ("create configmaps", "no"),
    ] {
        cluster
            .try_to(&format!("kubectl auth can-i {right} --as system:serviceaccount:default:zk-jobs"))
            .says(answer);
    }

    let pod = pod_uid(&cluster);
    write_secret("second");
    for address in cluster.ready().values() {
        let (own, server) = (made.join("first.pem").display().to_string(), format!("{}:2281", address.ip()));
        eventually("the new certificate is shown", || {
            let shown = harness::command::run("openssl", &["s_client", "-cert", &own, "-connect", &server]);
            String::from_utf8_lossy(&shown.stdout).replace(' ', "").contains("CN=second")
        });
        assert!(std::net::TcpStream::connect(address).is_err(), "the port without TLS is closed");
    }
    assert_eq!(pod_uid(&cluster), pod);
    cluster.lose_volumes(2..3);
    eventually("it has joined with the new certificate", || cluster.ready().len() == 3);
    shell(password, "--user bob stat /bob").expect(0);
}
