//! What helm makes of the chart, without a cluster.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use harness::command::{Finished, must};
use harness::paths::root;
use harness::run_dir::fresh_dir;
use zkctl::config::{Draft, MyId};

use crate::rigs::kubernetes::{chart, tool};

const EVERYTHING: &str = "tls.secretName=tls,sasl.secretName=users,backup.enabled=true,restoreFrom=zk.tar.gz,uid=null,\
    metrics.serviceMonitor.enabled=true,metrics.dashboard.enabled=true,persistence.logClaimName=data-log";

fn helm(arguments: &[&str], chart: &Path, values: &str) -> Finished {
    let mut command = tool("helm");
    command.args(arguments).arg(chart).args(["--set", values]).env_clear().env("HOME", fresh_dir("helm"));
    if arguments[0] == "template" {
        command.arg("--kube-version=1.34.3");
    }
    let output = command.output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    Finished { code: output.status.code().unwrap(), stdout, stderr, took: Default::default() }
}

#[track_caller]
fn render(values: &str) -> String {
    helm(&["template", "zk"], &chart(), values).expect(0).stdout
}

/// The first object that contains `part`.
#[track_caller]
fn object<'a>(objects: &'a str, part: &str) -> &'a str {
    objects.split("\n---\n").find(|object| object.contains(part)).expect(part)
}

#[test]
fn helm_lint_passes() {
    for values in ["replicas=3", EVERYTHING, "hooks=false,networkPolicy.enabled=true"] {
        helm(&["lint", "--strict"], &chart(), values).expect(0);
    }
}

#[test]
fn the_pod_template_does_not_depend_on_the_size_or_the_founding() {
    let template = |values| {
        object(&render(values), "kind: StatefulSet").split_once("\n  template:").unwrap().1.to_owned()
    };
    let one = template("replicas=1");
    assert_eq!(one, template("replicas=5,generation=2,restoreFrom=zk.tar.gz,backup.enabled=true"));
    assert_eq!(one, template("hooks=false,takeOverFrom=zk-0:0x5"));
    assert_ne!(one, template("replicas=1,config.tickTime=1000"));
    assert!(one.contains("automountServiceAccountToken: false"));
}

#[test]
fn the_server_reads_the_zoo_cfg_without_a_warning() {
    let tls = ["disabled", "accepted", "used"]
        .map(|stage| format!("tls.secretName=t,tls.plaintext=true,tls.quorum={stage}"));
    for values in tls.iter().map(String::as_str).chain(["replicas=1", "kerberos.secretName=k", EVERYTHING]) {
        let objects = render(&format!("{values},config.jute\\.maxbuffer=4000000"));
        let lines = object(&objects, "zoo.cfg: |").split_once("zoo.cfg: |").unwrap().1;
        let jaas = if values == EVERYTHING { "java.security.auth.login.config=/jaas.conf" } else { "" };
        let voters: String = (1..=3).map(|id| format!("server.{id}=zk-{id}:2888:3888\n")).collect();
        let text = format!("{lines}\ndataDir=/data\n{voters}{jaas}\n");
        let (config, warnings) = Draft::read("zoo.cfg", &text, &[]).finish(MyId::Text("1"), None).unwrap();
        assert!(warnings.is_empty(), "{values}: {warnings:?}");
        if values.starts_with("kerberos") {
            assert_eq!(config.logins.jaas_file.as_deref(), Some("/etc/zkctl/kerberos/jaas.conf"));
            assert!(
                objects.contains("mountPath: /etc/zkctl/kerberos") && objects.contains("secretName: \"k\"")
            );
        }
        assert!(config.zkctl.admit_unlisted_servers, "a new pod joins before it is listed");
        assert!(!config.skip_acl && !config.reconfig_enabled && !config.standalone_enabled);
        assert_eq!((config.jute_max_buffer, config.client.is_some()), (4_000_000, values != EVERYTHING));
    }
}

#[test]
fn values_that_are_wrong_or_unsafe_are_refused() {
    for (values, reason) in [
        ("replicas=0", "replicas"),
        ("replicas=16", "replicas"),
        ("uid=0", "uid"),
        ("uid=root", "uid"),
        ("takeOverFrom=zk-0", "takeOverFrom"),
        ("replicaCount=3", "replicaCount"),
        ("persistence.dataPath=../data", "dataPath"),
        ("config.tickTime=2000\nskipACL=yes", "tickTime"),
        ("sasl.secretName=s,kerberos.secretName=k", "each bring a JAAS file"),
        ("config.skipACL=yes", "skipACL belongs to the chart"),
        ("config.zookeeper\\.skipACL=yes", "skipACL belongs to the chart"),
        ("config.reconfigEnabled=true", "reconfigEnabled belongs to the chart"),
        ("config.db\\.autocreate=true", "db.autocreate belongs to the chart"),
        ("config.server\\.4=zk:1:2", "server.4 belongs to the chart"),
    ] {
        helm(&["template", "zk"], &chart(), values).expect(1).says(reason);
    }
}

#[test]
fn the_alerts_and_the_dashboard_are_those_of_zkctl_render() {
    for name in ["prometheus-alerts.yaml", "grafana-dashboard.json"] {
        let [own, shared] =
            [chart().join("files"), root().join("templates")].map(|dir| fs::read(dir.join(name)).unwrap());
        assert!(own == shared, "run: cp templates/{name} packaging/helm/zkctl/files");
    }
    let objects = render(EVERYTHING);
    assert!(object(&objects, "kind: ServiceMonitor").contains("replacement: zookeeper-default-zk-zkctl}"));
    let dashboard = object(&objects, "kind: ConfigMap\nmetadata:\n  name: zk-zkctl-dashboard");
    let dashboard: serde_json::Value =
        serde_json::from_str(dashboard.split_once(".json: |").unwrap().1).unwrap();
    assert!(dashboard.to_string().contains(r#"job=\"zookeeper-default-zk-zkctl\""#));
    let rules = object(&objects, "kind: PrometheusRule").split_once("\nspec:\n").unwrap().1;
    assert!(!rules.contains('@') && !rules.contains("zkctl status"), "{rules}");
    let dir = fresh_dir("alerts");
    fs::write(dir.join("rules.yaml"), rules).unwrap();
    let series = |name, values| {
        format!("{{series: '{name}{{job=\"zookeeper-default-zk-zkctl\"}}', values: {values}}}")
    };
    let firing = |minute, samples| {
        let alerts = r#"count(ALERTS{alertname="ZooKeeperPodsWithoutVote", alertstate="firing"})"#;
        format!("{{expr: '{alerts}', eval_time: {minute}m, exp_samples: [{samples}]}}")
    };
    let test = format!(
        "{{rule_files: [rules.yaml], tests: [{{interval: 1m, input_series: [{}, {}], promql_expr_test: [{}, {}, {}]}}]}}",
        series("synced_observers", "0x9 2x9 0x9"),
        series("synced_non_voting_followers", "0x19 2x9"),
        firing(9, ""),
        firing(19, "{value: 1}"),
        firing(29, "{value: 1}"),
    );
    fs::write(dir.join("test.yaml"), test).unwrap();
    must("promtool", &["test", "rules", dir.join("test.yaml").to_str().unwrap()]);
}

/// The different values that this key has in the objects.
fn values_of(objects: &str, key: &str) -> Vec<String> {
    let found = objects.lines().filter_map(|line| line.trim().strip_prefix(key)?.strip_prefix(": "));
    Vec::from_iter(BTreeSet::from_iter(found.map(|value| value.replace('"', "'"))))
}

#[test]
fn storage_classes_and_registries_mean_what_they_do_in_bitnami_s_chart() {
    let rows: [(&str, &[&str], &str); 4] = [
        ("image.repository=team/zkctl", &[], "'team/zkctl:latest'"),
        ("persistence.storageClass=-,global.imageRegistry=mirror", &["''"], "'mirror/zkctl:latest'"),
        (
            "persistence.storageClass=own,global.storageClass=all,global.imageRegistry=m:5000/a,image.repository=r.example/team/zkctl",
            &["'all'"],
            "'m:5000/a/team/zkctl:latest'",
        ),
        (
            "persistence.storageClass=own,global.defaultStorageClass=else,global.imageRegistry=m,image.repository=team/zkctl",
            &["'else'", "'own'"],
            "'m/team/zkctl:latest'",
        ),
    ];
    for (values, classes, image) in rows {
        let objects = render(&format!(
            "{values},backup.enabled=true,imagePullSecrets[0].name=a,global.imagePullSecrets={{b}}"
        ));
        assert_eq!(values_of(&objects, "storageClassName"), classes);
        assert_eq!(values_of(&objects, "image"), [image]);
        assert_eq!(values_of(&objects, "imagePullSecrets"), ["[{'name':'a'},{'name':'b'}]"]);
        assert!(objects.contains("maxClientCnxns=0\n"));
    }
}

#[test]
fn the_network_policy_admits_only_servers_to_the_servers_ports() {
    let from = "networkPolicy.enabled=true,networkPolicy.clientsFrom[0].podSelector.matchLabels.app=solr";
    let objects = render(&format!("{from},metrics.enabled=true"));
    let policy =
        object(&objects, "kind: NetworkPolicy").replace("app.kubernetes.io/", "").replace(['"', ' '], "");
    let own = "instance:zk,name:zkctl";
    assert_eq!(
        policy.split_once("ingress:").unwrap().1.trim().lines().collect::<Vec<_>>(),
        [
            "-ports:[{port:2888},{port:3888}]",
            &format!("from:[{{podSelector:{{matchLabels:{{component:server,{own}}}}}}}]"),
            "-ports:[{port:2181},{port:2281}]",
            &format!(
                "from:[{{podSelector:{{matchLabels:{{app:solr}}}}}},{{podSelector:{{matchLabels:{{{own}}}}}}}]"
            ),
            "-ports:[{port:7000}]",
        ]
    );
}

#[test]
fn the_defaults_protect_the_servers_ports_and_render_no_secret() {
    let objects = render("replicas=3");
    assert!(object(&objects, "kind: NetworkPolicy").contains("{port: 2889, endPort: 3887}"));
    assert!(objects.contains("\n  ensembleSecret: \"true\"\n") && !objects.contains("kind: Secret"));
    assert!(!render("networkPolicy.enabled=false").contains("kind: NetworkPolicy"));
    assert!(!render("image.tag=0.6.0-minimal").contains("ensembleSecret"));
}

#[test]
fn the_jobs_learn_what_a_takeover_would_drop() {
    for (values, unconfirmed) in [
        ("replicas=3", Some("tls,authentication")),
        ("sasl.secretName=s", Some("tls")),
        ("tls.secretName=t", Some("authentication")),
        ("tls.secretName=t,tls.clientAuth=need", None),
        ("kerberos.secretName=k,takeOverWithout={tls}", None),
    ] {
        let objects = render(values);
        let found = objects
            .split_once("ZKCTL_HELM_UNCONFIRMED, value: \"")
            .and_then(|(_, rest)| rest.split('"').next());
        assert_eq!(found, unconfirmed, "{values}");
    }
}

#[test]
fn another_chart_can_depend_on_it_under_an_alias() {
    let parent = fresh_dir("parent");
    for dir in ["charts", "templates"] {
        fs::create_dir(parent.join(dir)).unwrap();
    }
    must("cp", &["-r", chart().to_str().unwrap(), parent.join("charts").to_str().unwrap()]);
    let dependency = format!(
        "{{name: zkctl, alias: zookeeper, version: {}, condition: zookeeper.enabled}}",
        env!("CARGO_PKG_VERSION")
    );
    fs::write(
        parent.join("Chart.yaml"),
        format!("apiVersion: v2\nname: app\nversion: 1.0.0\ndependencies: [{dependency}]"),
    )
    .unwrap();
    fs::write(
        parent.join("templates/app.yaml"),
        "servers: {{ include \"zkctl.connectString\" .Subcharts.zookeeper }}",
    )
    .unwrap();
    fs::write(parent.join("values.yaml"), "zookeeper: {uid: ''}").unwrap();
    let values = "zookeeper.enabled=true,zookeeper.replicas=5,global.region=eu";
    let rendered = helm(&["template", "solr"], &parent, values).expect(0);
    rendered.says("servers: solr-zookeeper.default.svc.cluster.local:2181").says("replicas: 5");
    assert!(!rendered.stdout.contains("runAsUser") && !rendered.stdout.contains("fsGroup:"));
}

#[test]
fn an_empty_tag_means_the_version_of_the_chart() {
    let objects = render("image.tag=,backup.enabled=true");
    assert_eq!(values_of(&objects, "image"), [format!("'localhost/zkctl:{}'", env!("CARGO_PKG_VERSION"))]);
}
