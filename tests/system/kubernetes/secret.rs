//! The ensemble's secret on real Kubernetes.

use std::path::Path;
use std::time::{Duration, Instant};

use harness::client::{Client, delete_body};
use harness::command::must;
use harness::log::Log;
use harness::paths::root;
use harness::run_dir::fresh_dir;
use harness::secret::{accepts_a_forged_password, unlisted_observer};
use harness::writer::{Writer, Znodes};
use zkctl::wire::opcode::OpCode;

use super::pod_writer::PodWriter;
use super::scenarios::{install, is_whole, service, upgrade};
use crate::rigs::kubernetes::{Cluster, chart};

/// Upgrades the release, and waits until its Job has made all restarts.
fn upgrade_through_all_stages(cluster: &Cluster, values: &str) {
    let begun = Instant::now();
    cluster.run(&(Cluster::helm("upgrade", values) + " --wait --wait-for-jobs --timeout 10m"));
    println!("measured: all stages with {values} take {} s", begun.elapsed().as_secs());
}

fn logs(cluster: &Cluster) -> Log<'_> {
    Log::of(|| cluster.ask("kubectl logs --tail=-1 -l app.kubernetes.io/instance=zk"))
}

#[track_caller]
fn assert_is_protected(cluster: &Cluster) {
    let pods = cluster.await_voters(3);
    assert!(pods.values().all(|pod| !accepts_a_forged_password(*pod)));
    let lines = (1..).zip(pods.values()).map(|(id, pod)| format!("server.{id}={}:2888:3888\n", pod.ip()));
    // The cluster's network does not enforce the NetworkPolicy.
    let observer = unlisted_observer(fresh_dir("observer"), "10.244.0.1", &lines.collect::<String>());
    logs(cluster).wait_for("it does not authenticate");
    assert_eq!(observer.mode(), None);
}

/// A writer that fails if its session expires.
fn writer_in_one_session(parent: &'static str) -> Writer {
    // An earlier writer has left its ephemeral.
    Client::of(service()).insist(OpCode::Delete, &delete_body("/session"));
    let session = || Client::with_session(&[service()], Duration::from_secs(40));
    let writer = Writer::start(Duration::from_millis(25), move || Znodes::in_one_session(parent, session()));
    writer.wait_for(1);
    writer
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn a_new_release_is_protected_from_its_first_start() {
    let cluster = Cluster::start("secret", None);
    let isolation = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}}}";
    std::fs::write(cluster.dir.join("policy.yaml"), format!("---\n{isolation}")).unwrap();
    let writer = install(&cluster, "replicas=3");
    assert_is_protected(&cluster);
    let stored = || cluster.run("kubectl get secret zk-ensemble -o jsonpath={.data}").stdout;
    let key = cluster.run("kubectl exec zk-0 -- cat /run/zkctl/session.key").stdout;
    for shown in [cluster.run("helm get all zk").stdout, logs(&cluster).wait_for("all servers require")] {
        assert!(key.len() == 64 && !shown.contains(&key));
    }
    let opens_other_ports = || cluster.run("kubectl get networkpolicy zk -o yaml").stdout.contains("endPort");
    assert!(opens_other_ports());

    let before = stored();
    cluster.run("kubectl create -f policy.yaml");
    cluster.run("kubectl delete secret/zk-ensemble pod/zk-1");
    cluster.await_log("zk-1", "this server waits for the Secret zk-ensemble");
    upgrade(&cluster, "replicas=3");
    is_whole(&cluster, 3, &writer);
    assert_eq!(stored(), before);
    assert!(!opens_other_ports());
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn a_release_without_the_secret_gets_it_in_stages_and_can_be_rolled_back() {
    let build = root().join("tests/releases/build");
    let [binary, sources] =
        ["--unoptimised", "--sources"].map(|flag| must(build.to_str().unwrap(), &["60397008", flag]));
    let packaging = Path::new(sources.trim()).join("packaging");
    let cluster =
        Cluster::start_with("stages", |node| node.arg(root().join("packaging/image")).arg(binary.trim()));
    let [earlier, own] = [packaging.join("helm/zkctl"), chart()].map(|chart| chart.display().to_string());
    cluster.run(&Cluster::helm("install --wait", "image.tag=other,replicas=3").replace(&own, &earlier));
    let (writer, first_session) = (PodWriter::at(service()), writer_in_one_session("/first"));
    assert!(accepts_a_forged_password(service()));

    upgrade_through_all_stages(&cluster, "image.tag=latest");
    assert_is_protected(&cluster);
    is_whole(&cluster, 3, &writer);
    first_session.end();

    let begun = Instant::now();
    cluster.run("helm rollback zk 1 --wait --timeout 10m");
    is_whole(&cluster, 3, &writer);
    let gap = writer.writer.since(0).longest_gap();
    println!(
        "measured: a rollback takes {} s; longest gap {} ms",
        begun.elapsed().as_secs(),
        gap.as_millis()
    );

    // As the manual goes back without the loss of a session.
    let second_session = writer_in_one_session("/second");
    upgrade_through_all_stages(&cluster, "image.tag=latest");
    second_session.end();
    let keyed_session = writer_in_one_session("/keyed");
    upgrade_through_all_stages(&cluster, "ensembleSecret=false");
    cluster.run("helm rollback zk 1 --wait");
    is_whole(&cluster, 3, &writer);
    keyed_session.end();
}
