//! Every alert rule that `zkctl render --monitoring` writes, in a real Prometheus: it fires when it should, and else not.

use harness::run_dir::fresh_dir;
use std::fs;
use std::process::Command;

/// The summaries quote this name for a shell, for a Go template and for YAML.
const INVENTORY: &str = r#"the "{{prod}}".yaml"#;

/// A metric, and its values at a healthy server and at one that is not, one a minute.
type Series = (&'static str, &'static str, &'static str);

/// Each alert, with metrics at which it tells of the second server.
const ALERTS: &[(&str, &[Series])] = &[
    ("ZooKeeperServerDown", &[("up", "1x20", "0x20")]),
    ("ZooKeeperNoServerAnswers", &[("up", "stale", "stale"), ("learners", "stale", "stale")]),
    ("ZooKeeperNoLeader", &[("learners", "stale", "stale")]),
    // Both targets follow a leader that is none, as after `replace`.
    ("ZooKeeperLeaderNotScraped", &[("learners", "stale", "stale"), ("synced_observers", "0x20", "0x20")]),
    ("ZooKeeperNotServing", &[("up", "1x20", "1x20"), ("uptime", "1+60000x20", "stale")]),
    ("ZooKeeperVoterMissing", &[("synced_followers", "2x20", "1x20"), ("quorum_size", "3x20", "3x20")]),
    ("ZooKeeperWritesRefused", &[("writes_refused", "0x20", "1x20")]),
    (
        "ZooKeeperTreeNearLimit",
        &[("tree_bytes", "700x20", "900x20"), ("tree_limit_bytes", "1000x20", "1000x20")],
    ),
    ("ZooKeeperDiskLow", &[("disk_low", "0x20", "1x20")]),
    ("ZooKeeperDiskFull", &[("disk_full", "0x20", "1x20")]),
    (
        "ZooKeeperValueNearLimit",
        &[("largest_value_bytes", "700x20", "800x20"), ("jute_maxbuffer_bytes", "1000x20", "1000x20")],
    ),
    (
        "ZooKeeperChildListNearLimit",
        &[("largest_child_list_bytes", "700x20", "800x20"), ("jute_maxbuffer_bytes", "1000x20", "1000x20")],
    ),
    ("ZooKeeperSequenceNearLimit", &[("highest_sequence_number", "1700000000x20", "1720000000x20")]),
    ("ZooKeeperMaxBufferDiffers", &[("jute_maxbuffer_bytes", "2000x20", "1000x20")]),
    (
        "ZooKeeperAddressAtLimit",
        &[("address_connections_highest", "90x20", "60x20"), ("address_connections_limit", "0x20", "60x20")],
    ),
    ("ZooKeeperElections", &[("looking_count", "1x20", "1+1x20")]),
    (
        "ZooKeeperSlowDisk",
        &[("fsynctime_sum", "0+100x20", "0+12000x20"), ("fsynctime_count", "0+100x20", "0+100x20")],
    ),
    ("ZooKeeperRequestsWait", &[("outstanding_requests", "5x20", "500x20")]),
    ("ZooKeeperMainLoopBusy", &[("main_loop_cpu_seconds_total", "0+40x20", "0+55x20")]),
    ("ZooKeeperDatabaseDiffers", &[("digest_mismatches_count", "0x20", "0+1x20")]),
    (
        "ZooKeeperFewFilesLeft",
        &[
            ("open_file_descriptor_count", "100x20", "900x20"),
            ("max_file_descriptor_count", "1000x20", "1000x20"),
        ],
    ),
    ("ZooKeeperCertificateEnds", &[("certificate_left_seconds", "8000000x20", "5000000x20")]),
];

/// The same with the counters of Apache ZooKeeper 3.10.
const ALERTS_OF_3_10: &[(&str, &[Series])] = &[
    ("ZooKeeperElections", &[("looking_count_total", "1x20", "1+1x20")]),
    ("ZooKeeperDatabaseDiffers", &[("digest_mismatches_count_total", "0x20", "0+1x20")]),
    // Both servers are upgraded, so each has both names within one range.
    (
        "ZooKeeperElections",
        &[("looking_count", "1x8 stale", "1x8 stale"), ("looking_count_total", "_x9 1x11", "_x9 1+1x11")],
    ),
    // The servers are standalone, so neither lacks a leader.
    (
        "ZooKeeperRequestsWait",
        &[
            ("outstanding_requests", "5x20", "500x20"),
            ("learners", "stale", "stale"),
            ("looking_count_total", "0x20", "0x20"),
        ],
    ),
];

/// What is true of a healthy server where an alert's own metrics say nothing else.
const HEALTHY: &[(&str, &str)] = &[("up", "1x20"), ("uptime", "1+60000x20"), ("learners", "2x20")];

#[test]
fn every_alert_fires_on_a_real_prometheus() {
    let dir = fresh_dir("alerts");
    let inventory = "cluster: prod\ndefaults: { metrics_port: 7000 }\ntls: auto\nnodes:\n- { name: zk1, id: 1, host: h }\n";
    fs::write(dir.join(INVENTORY), inventory).unwrap();
    let mut render = Command::new(env!("CARGO_BIN_EXE_zkctl"));
    let rendered =
        render.current_dir(&dir).args(["render", INVENTORY, "--monitoring", "--to", "."]).output().unwrap();
    assert!(rendered.status.success(), "{rendered:?}");
    let rules = fs::read_to_string(dir.join("prometheus-alerts.yaml")).unwrap();
    let named = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    assert_eq!(named.collect::<Vec<_>>(), ALERTS.iter().map(|(name, _)| *name).collect::<Vec<_>>());
    assert_eq!(rules.matches("severity:").count(), ALERTS.len());

    let mut tests = String::from("rule_files: [prometheus-alerts.yaml]\nevaluation_interval: 1m\ntests:\n");
    for (alert, metrics) in ALERTS.iter().chain(ALERTS_OF_3_10) {
        tests += "- interval: 1m\n  input_series:\n";
        let healthy = HEALTHY.iter().filter(|(name, _)| metrics.iter().all(|(own, ..)| own != name));
        let healthy = healthy.map(|(name, values)| (*name, *values, *values));
        for (name, first, second) in metrics.iter().copied().chain(healthy) {
            for (instance, values) in [("a", first), ("b", second)] {
                tests += &format!(
                    "  - {{ series: '{name}{{job=\"zookeeper-prod\", instance=\"{instance}\"}}', values: '{values}' }}\n"
                );
            }
        }
        // One alert, and only of the second server; that no server leads is told once.
        tests += &format!(
            "  promql_expr_test:\n  - expr: count by (alertname) (ALERTS{{alertstate=\"firing\", instance!=\"a\"}})\n    \
             eval_time: 19m\n    exp_samples: [{{ labels: '{{alertname=\"{alert}\"}}', value: 1 }}]\n  - expr: \
             count(ALERTS{{alertstate=\"firing\", instance=\"a\"}})\n    eval_time: 19m\n    exp_samples: []\n"
        );
    }
    let summary = "prod has a leader, but Prometheus does not get its metrics. If the members have changed, \
        `zkctl render --monitoring -i 'the \"{{prod}}\".yaml'` has the new targets.";
    let only_an_observer = serde_json::json!({
        "interval": "1m",
        "input_series": [{ "series": r#"observer_master_id{job="zookeeper-prod"}"#, "values": "3x20" }],
        "alert_rule_test": [{
            "eval_time": "19m",
            "alertname": "ZooKeeperLeaderNotScraped",
            "exp_alerts": [{
                "exp_labels": { "job": "zookeeper-prod", "severity": "warning" },
                "exp_annotations": { "summary": summary },
            }],
        }],
    });
    tests += &format!("- {only_an_observer}\n");
    fs::write(dir.join("tests.yaml"), tests).unwrap();
    let said = Command::new("promtool").current_dir(&dir).args(["test", "rules", "tests.yaml"]).output();
    let said = said.expect("promtool of Debian's package prometheus");
    let text = format!("{}{}", String::from_utf8_lossy(&said.stdout), String::from_utf8_lossy(&said.stderr));
    assert!(said.status.success(), "{text}");
}
