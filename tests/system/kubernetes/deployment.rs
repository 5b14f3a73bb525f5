//! The ways in which the chart is deployed, on real Kubernetes: with wrong values, without hooks, and over an earlier release.

use std::fs;
use std::path::Path;

use harness::command::{must, program, run};
use harness::paths::root;

use super::pod_writer::PodWriter;
use super::scenarios::{install, is_whole, pod_uid, service, upgrade};
use crate::rigs::kubernetes::{Cluster, chart, eventually};

/// `helm template` with these flags and values, and `kubectl apply`.
fn apply(cluster: &Cluster, flags: &str, values: &str) -> String {
    let template = Cluster::helm(&format!("template --kube-version 1.34.3 {flags}"), values);
    let objects = cluster.command(&template).output().unwrap();
    fs::write(cluster.dir.join("objects.yaml"), objects.stdout).unwrap();
    cluster.run("kubectl apply -f objects.yaml").stdout
}

/// Waits until so many pods serve without a vote, by the sum in the chart's alert.
#[track_caller]
fn await_pods_without_vote(cluster: &Cluster, count: f64) {
    eventually("the leader's metrics count the pods without a vote", || {
        cluster.ready().values().any(|pod| {
            let page =
                run("curl", &["-s", "--noproxy", "*", &format!("http://{}:7000/metrics", pod.ip())]).stdout;
            let page = String::from_utf8_lossy(&page);
            let gauge = |name| page.lines().find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok());
            gauge("synced_observers ")
                .zip(gauge("synced_non_voting_followers "))
                .is_some_and(|(a, b)| a + b == count)
        })
    });
}

#[test]
#[ignore = "needs Kubernetes: make soak-kubernetes"]
fn wrong_values_are_named_and_can_be_corrected_on_the_minimal_image() {
    let cluster = Cluster::start_with("values", |node| {
        node.env("CLUSTER_DOMAIN", "corp.example")
            .arg(root().join("packaging/image"))
            .arg("--minimal")
            .arg(program())
    });
    let values =
        "image.tag=other,replicas=3,metrics.enabled=true,backup.enabled=true,networkPolicy.enabled=true";
    let advice = "set the value clusterDomain to corp.example";
    let first =
        Cluster::helm("install", &format!("{values},persistence.storageClass=-,jobs.timeoutSeconds=40"));
    cluster.try_to(&first).expect(1).says(advice);
    ["zk-0", "-l zkctl/founds=zk"].iter().for_each(|pod| cluster.await_log(pod, advice));
    upgrade(&cluster, "clusterDomain=corp.example,jobs.timeoutSeconds=240");
    let writer = PodWriter::at(service());
    is_whole(&cluster, 3, &writer);
    cluster.try_to("kubectl exec zk-0 -- sh -c :").says("executable file not found");
    cluster.run("kubectl create job backup --from cronjob/zk-backup");
    cluster.run("kubectl wait --for condition=Complete job/backup --timeout 200s");
    cluster.run("kubectl exec zk-0 -- zkctl backup --to /tmp").says("from zk-0");

    for (values, reason) in [
        ("persistence.size=9Gi", "persistence.size would change"),
        ("persistence.logClaimName=log", "persistence.logClaimName would change"),
        ("podLabels.team=a/b", "zk-check"),
        ("hooks=false", "would reset this running StatefulSet"),
    ] {
        cluster.try_to(&Cluster::helm("upgrade", &format!("replicas=1,{values}"))).expect(1).says(reason);
        cluster.await_voters(3);
    }
    // Nothing checks this before the shrink. The StatefulSet keeps its pods.
    let fails = Cluster::helm("upgrade", "replicas=1").replace("--force-conflicts", "");
    cluster.run("kubectl scale statefulset/zk --replicas=4");
    cluster.run("kubectl scale statefulset/zk --replicas=3");
    cluster.try_to(&fails).expect(1).says("conflict");
    cluster.await_log("zk-2", "serves without a vote");
    await_pods_without_vote(&cluster, 2.0);
    cluster.try_to("helm test zk --logs").expect(1).says("3 pods serve, but the ensemble has 1 voters");

    // As the manual enlarges volumes.
    let first_pod = pod_uid(&cluster);
    cluster.run("kubectl delete statefulset zk --cascade=orphan");
    upgrade(&cluster, "replicas=3,persistence.size=7Gi");
    is_whole(&cluster, 3, &writer);
    await_pods_without_vote(&cluster, 0.0);
    // A global class does not apply to claims that were made without it.
    upgrade(&cluster, "replicas=2,persistence.size=7168Mi,global.storageClass=fast");
    is_whole(&cluster, 2, &writer);
    cluster.run("helm test zk --logs").says("voters: 2");
    assert_eq!(pod_uid(&cluster), first_pod);
}

#[test]
#[ignore = "needs Kubernetes: make soak-kubernetes"]
fn without_hooks_pods_warn_until_the_controller_gives_them_votes() {
    let cluster = Cluster::start("gitops", None);
    let control = |replicas: usize| {
        let values = format!("hooks=false,metrics.enabled=true,replicas={replicas}");
        apply(&cluster, "", &values);
        apply(&cluster, "", &values);
        cluster.run("kubectl rollout status deployment/zk-controller --timeout 200s");
    };
    apply(&cluster, "--no-hooks", "replicas=1,metrics.enabled=true");
    cluster.await_voters(1);
    let writer = PodWriter::at(service());
    apply(&cluster, "--no-hooks", "replicas=3,metrics.enabled=true");
    cluster.await_log("zk-2", "set the value hooks=false");
    await_pods_without_vote(&cluster, 2.0);
    let first_pod = pod_uid(&cluster);
    // As the manual switches a running release.
    let all_pods = || cluster.ask("kubectl get pods zk-0 zk-1 zk-2 -o jsonpath={.items[*].metadata.uid}");
    let before = all_pods();
    cluster.run("kubectl annotate statefulset zk kubectl.kubernetes.io/last-applied-configuration-");
    control(3);
    is_whole(&cluster, 3, &writer);
    assert_eq!(all_pods(), before);
    for replicas in [1, 3] {
        control(replicas);
        is_whole(&cluster, replicas, &writer);
    }
    assert_eq!(pod_uid(&cluster), first_pod);
    cluster.run("kubectl scale statefulset/zk --replicas=1");
    eventually("it is scaled back", || {
        cluster.ask("kubectl get statefulset zk -o jsonpath={.spec.replicas}") == "3"
    });
    is_whole(&cluster, 3, &writer);

    writer.writer.abandon();
    cluster.run("kubectl delete --cascade=foreground -f objects.yaml");
    cluster.run("kubectl delete pvc/data-zk-0 pvc/data-zk-1 pvc/data-zk-2 configmap/zk-ensemble");
    control(3);
    cluster.await_voters(3);
    PodWriter::at(service()).goes_on();
    let phases = cluster.ask("kubectl get pods -o jsonpath={..phase}");
    assert!(!phases.contains("Failed"), "{phases}");
}

#[test]
#[ignore = "needs Kubernetes: make soak-kubernetes"]
fn an_upgrade_from_the_first_release_of_the_chart_keeps_all_data() {
    let binary = std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names the binary of release 5e5bc183");
    let sources = must(root().join("tests/releases/build").to_str().unwrap(), &["5e5bc183", "--sources"]);
    let packaging = Path::new(sources.trim()).join("packaging");
    // This needs the network, which the cluster does not have.
    must(packaging.join("image-base").to_str().unwrap(), &[]);
    let cluster = Cluster::start_with("release", |node| node.arg(packaging.join("image")).arg(binary));
    let [earlier, own] = [packaging.join("helm/zkctl"), chart()].map(|chart| chart.display().to_string());
    let first = Cluster::helm("install --wait", "image.tag=other,replicas=3,backup.enabled=true");
    cluster.run(&first.replace(&own, &earlier));
    let writer = PodWriter::at(service());
    is_whole(&cluster, 3, &writer);
    // The new hook removes members from the earlier servers, and their claims return with the next upgrade.
    for replicas in [2, 3] {
        upgrade(&cluster, &format!("image.tag=latest,replicas={replicas}"));
        is_whole(&cluster, replicas, &writer);
    }
    cluster.run("helm test zk --logs").says("voters: 3");
    cluster.run("helm rollback zk 1 --wait");
    is_whole(&cluster, 3, &writer);
    cluster.run("helm uninstall zk --wait --cascade foreground");
    install(&cluster, "replicas=3");
    is_whole(&cluster, 3, &writer);
}
