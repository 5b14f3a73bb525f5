//! The ways in which the chart is deployed, on real Kubernetes: with wrong values, without hooks, and over an earlier release.

use std::fs;
use std::path::Path;

use harness::command::{must, program, run};
use harness::paths::root;

use super::pod_writer::PodWriter;
use super::scenarios::{install, is_whole, pod_uid, service, upgrade};
use crate::rigs::kubernetes::{Cluster, chart, eventually};

/// Writes the output of `helm template` with these flags and values to objects.yaml.
fn render(cluster: &Cluster, flags: &str, values: &str) {
    let objects = cluster.ask(&Cluster::helm(&format!("template {flags}"), values));
    fs::write(cluster.dir.join("objects.yaml"), objects).unwrap();
}

fn apply(cluster: &Cluster, flags: &str, values: &str) {
    render(cluster, flags, values);
    cluster.run("kubectl apply -f objects.yaml");
}

/// Replaces the StatefulSet of three pods, as the manual does.
fn replace_stateful_set(cluster: &Cluster, values: &str) {
    render(cluster, "-s templates/statefulset.yaml", values);
    let patch =
        r#"kubectl patch --local -f objects.yaml --type merge -p '{"spec": {"replicas": 3}}' -o yaml"#;
    fs::write(cluster.dir.join("objects.yaml"), cluster.ask(patch)).unwrap();
    cluster.run("kubectl replace --force --cascade=orphan -f objects.yaml");
}

fn pod_uids(cluster: &Cluster) -> String {
    cluster.run("kubectl get pods zk-0 zk-1 zk-2 -o jsonpath={.items[*].metadata.uid}").stdout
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
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn wrong_values_are_named_and_can_be_corrected_on_the_minimal_image() {
    let cluster = Cluster::start_with("values", |node| {
        node.env("CLUSTER_DOMAIN", "corp.example")
            .arg(root().join("packaging/image"))
            .arg("--minimal")
            .arg(program())
    });
    let values =
        "image.tag=other,replicas=3,metrics.enabled=true,backup.enabled=true,networkPolicy.enabled=true";
    let advice = "set the Helm value clusterDomain to corp.example";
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
        ("hooks=false", "only for `helm template`"),
    ] {
        cluster.try_to(&Cluster::helm("upgrade", &format!("replicas=1,{values}"))).expect(1).says(reason);
        cluster.await_voters(3);
    }
    // Nothing checks this before the shrink. The StatefulSet keeps its pods.
    let fails = Cluster::helm("upgrade", "replicas=1").replace("--force-conflicts", "");
    cluster.run("kubectl scale statefulset/zk --replicas=4");
    cluster.run("kubectl scale statefulset/zk --replicas=3");
    cluster.try_to(&fails).expect(1).says("conflict");
    cluster.await_log("zk-2", "serves clients but is not a voter");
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
#[ignore = "needs Kubernetes: make platform-kubernetes"]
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
    cluster.await_log("zk-2", "set the Helm value hooks=false");
    await_pods_without_vote(&cluster, 2.0);
    let first_pod = pod_uid(&cluster);
    let before = pod_uids(&cluster);
    render(&cluster, "", "hooks=false,metrics.enabled=true,replicas=3");
    cluster.try_to("kubectl apply -f objects.yaml").expect(1).says("updates to statefulset spec");
    replace_stateful_set(&cluster, "hooks=false,metrics.enabled=true,replicas=3");
    control(3);
    is_whole(&cluster, 3, &writer);
    assert_eq!(pod_uids(&cluster), before);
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
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn hooks_are_switched_only_by_replacing_the_stateful_set() {
    let cluster = Cluster::start("switch", None);
    for verb in ["install", "install -n new --create-namespace"] {
        cluster.try_to(&Cluster::helm(verb, "hooks=false")).expect(1).says("only for `helm template`");
    }
    let writer = install(&cluster, "replicas=3");
    let before = pod_uids(&cluster);
    let is_undisturbed = || {
        is_whole(&cluster, 3, &writer);
        assert_eq!(pod_uids(&cluster), before);
    };
    let is_refused = |values| {
        render(&cluster, "-s templates/statefulset.yaml", values);
        for flags in ["", "--server-side --force-conflicts"] {
            let applied = cluster.try_to(&format!("kubectl apply {flags} -f objects.yaml"));
            applied.expect(1).says("updates to statefulset spec");
        }
    };
    is_refused("hooks=false");
    // The second replacement is that for larger volumes.
    for values in ["hooks=false", "hooks=false,persistence.size=7Gi"] {
        replace_stateful_set(&cluster, values);
        apply(&cluster, "", values);
        cluster.run("kubectl rollout status deployment/zk-controller --timeout 200s");
        is_undisturbed();
    }
    cluster.run("kubectl delete secret -l owner=helm,name=zk");
    is_refused("persistence.size=7Gi");

    cluster.run("kubectl delete deployment zk-controller");
    cluster.run("kubectl delete statefulset zk --cascade=orphan");
    cluster.run(&Cluster::helm("install --take-ownership --force-conflicts --wait", "replicas=3"));
    is_undisturbed();
    cluster.run("helm test zk --logs").says("voters: 3");

    // As the manual removes a release.
    writer.writer.abandon();
    cluster.run("helm uninstall zk");
    let kinds = "pod,job,statefulset,serviceaccount,role,rolebinding,pvc";
    cluster.run(&format!("kubectl delete {kinds} -l app.kubernetes.io/instance=zk"));
    cluster.run("kubectl delete configmap,secret zk-ensemble");
    eventually("nothing is left", || {
        !cluster.run(&format!("kubectl get {kinds},all,configmap,secret,pdb -o name")).stdout.contains("zk")
    });
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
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
    cluster.uninstall();
    install(&cluster, "replicas=3");
    is_whole(&cluster, 3, &writer);
}

#[test]
#[ignore = "needs Kubernetes: make platform-kubernetes"]
fn an_upgrade_with_reused_values_takes_the_new_image_unless_a_tag_is_carried_over() {
    let cluster = Cluster::start("versions", None);
    let packager = root().join("packaging/chart");
    for version in ["8.0.0", "9.0.0"] {
        must(packager.to_str().unwrap(), &[version, "localhost/zkctl", cluster.dir.to_str().unwrap()]);
    }
    // No image has these tags, so no pod starts.
    let check = |arguments: &str, tag: &str, advised_tag: Option<&str>| {
        let notes = cluster
            .run(&format!("helm {arguments} --no-hooks --set fullnameOverride=zk,image.pullPolicy=Never"));
        let image =
            cluster.run("kubectl get statefulset zk -o jsonpath={.spec.template.spec.containers[0].image}");
        assert_eq!(image.stdout, format!("localhost/zkctl:{tag}"));
        notes.says(&format!("The image is localhost/zkctl:{tag}."));
        assert_eq!(notes.stdout.split_once("--set image.tag=").map(|(_, rest)| rest.trim()), advised_tag);
    };
    let upgrade = "upgrade zk zkctl-9.0.0.tgz --reuse-values";
    check("install zk zkctl-8.0.0.tgz", "8.0.0", None);
    check(upgrade, "9.0.0", None);
    for (old, advised, new) in
        [("8.0.0", "\"\"", "9.0.0"), ("8.0.0-minimal", "9.0.0-minimal", "9.0.0-minimal")]
    {
        check(&format!("upgrade zk zkctl-8.0.0.tgz --set image.tag={old}"), old, None);
        check(upgrade, old, Some(advised));
        check(&format!("{upgrade} --set image.tag={advised}"), new, None);
    }
    // Like the chart of release 0.3.0, the one in the source has a tag among its defaults.
    check(&format!("upgrade zk {} --reset-values", chart().display()), "latest", Some("\"\""));
    check(upgrade, "latest", Some("\"\""));
    check(&format!("{upgrade} --set image.tag=\"\""), "9.0.0", None);
}
