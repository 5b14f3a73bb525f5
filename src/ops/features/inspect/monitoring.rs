//! Prometheus scrape configuration, alert rules and a Grafana dashboard for an ensemble.

use std::path::Path;

use crate::hosts::agent::sha256;
use crate::inventory::{Ensemble, Node, is_wildcard};
use crate::planner::listening::{METRICS, with_defaults};
use zkctl_proto::config::is_loopback;

/// The longest uid that Grafana accepts.
const UID_MAX: usize = 40;

const FILES: [(&str, &str); 3] = [
    ("prometheus-scrape.yaml", include_str!("../../../../templates/prometheus-scrape.yaml")),
    ("prometheus-alerts.yaml", include_str!("../../../../templates/prometheus-alerts.yaml")),
    ("grafana-dashboard.json", include_str!("../../../../templates/grafana-dashboard.json")),
];

/// The name and content of each file. `None` if no server has a metrics port. The alerts' commands name the `inventory`.
pub(super) fn files(ensemble: &Ensemble, inventory: &Path) -> Option<Vec<(&'static str, String)>> {
    let target = |address: &str, port| match address.contains(':') {
        true => format!("\"[{address}]:{port}\""),
        false => format!("\"{address}:{port}\""),
    };
    let nodes = ensemble.nodes.iter();
    let targets: Vec<String> = nodes
        .filter_map(|node| Some(target(&metrics_address(ensemble, node), node.metrics_port()?)))
        .collect();
    let days = ensemble.renewal_due_days().to_string();
    let fill = |text: &str| {
        let text = text.replace("@CLUSTER@", &ensemble.name).replace("@TARGETS@", &targets.join(", "));
        let text = text.replace("@CERTIFICATE_DAYS@", &days).replace("@UID@", &uid(&ensemble.name));
        text.replace("@INVENTORY@", &in_summary(inventory))
    };
    (!targets.is_empty()).then(|| FILES.map(|(name, text)| (name, fill(text))).into())
}

/// A file name as a word of a command in an alert's summary, which is a Go template in a YAML string with double quotes.
fn in_summary(file: &Path) -> String {
    let word = shell_words::quote(&file.to_string_lossy()).replace("{{", "{{ `{{` }}");
    let quoted = serde_json::Value::from(word).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

/// Where Prometheus reaches the node's metrics port. A loopback address would mean Prometheus's own host.
fn metrics_address(ensemble: &Ensemble, node: &Node) -> String {
    let own = with_defaults(ensemble, node).config.remove(METRICS);
    own.filter(|host| !is_wildcard(host) && !is_loopback(host)).unwrap_or_else(|| node.address.clone())
}

/// The dashboard's uid, of letters, digits, `-` and `_`. Where the cluster's name does not fit, a hash of it keeps the
/// dashboards of similar names apart.
fn uid(cluster: &str) -> String {
    let plain = format!("zookeeper-{cluster}");
    if plain.len() <= UID_MAX && !plain.contains('.') {
        return plain;
    }
    let hash = &sha256(cluster.as_bytes())[..8];
    let head: String = plain.replace('.', "-").chars().take(UID_MAX - hash.len() - 1).collect();
    format!("{head}-{hash}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::parse;

    fn files(ensemble: &Ensemble) -> Option<Vec<(&'static str, String)>> {
        super::files(ensemble, Path::new("inventories/prod.yaml"))
    }

    fn ensemble(line: &str) -> Ensemble {
        let nodes = "nodes:\n- {name: a, id: 1, host: h}\n- {name: b, id: 2, host: 'fd00::1'}\n";
        parse("f", &format!("cluster: prod\n{line}\n{nodes}"), Path::new("/")).unwrap().0
    }

    #[test]
    fn files_name_the_cluster_and_its_servers() {
        assert_eq!(files(&ensemble("")), None);
        let files = files(&ensemble("defaults: {metrics_port: 7000}")).unwrap();
        for (name, text) in &files {
            assert!(text.contains("zookeeper-prod") && !text.contains('@'), "{name}");
            let _: serde_yaml::Value = serde_yaml::from_str(text).unwrap();
        }
        assert!(files[0].1.contains(r#"targets: ["h:7000", "[fd00::1]:7000"]"#), "{}", files[0].1);
    }

    #[test]
    fn a_target_is_the_address_on_which_its_metrics_port_listens() {
        let mut ensemble = ensemble("defaults: {metrics_port: 7000}");
        ensemble.nodes[0].bind = Some("10.1.0.1".into());
        let scrape = &files(&ensemble).unwrap()[0].1;
        assert!(scrape.contains(r#"targets: ["10.1.0.1:7000", "[fd00::1]:7000"]"#), "{scrape}");
    }

    #[test]
    fn every_name_gives_a_legal_uid_of_its_own() {
        let long = "a".repeat(62);
        let names =
            ["prod", "prod.eu", "prod-eu", "prod_eu", "1.10", &format!("{long}1"), &format!("{long}2")];
        let uids = names.map(|name| {
            let named = Ensemble { name: name.into(), ..ensemble("defaults: {metrics_port: 7000}") };
            let files = files(&named).unwrap();
            let scrape: serde_yaml::Value = serde_yaml::from_str(&files[0].1).unwrap();
            assert_eq!(scrape[0]["job_name"], format!("zookeeper-{name}"));
            let dashboard: serde_json::Value = serde_json::from_str(&files[2].1).unwrap();
            dashboard["uid"].as_str().unwrap().to_owned()
        });
        for uid in &uids {
            let is_legal = uid.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
            assert!(
                is_legal && uid.len() <= 40 && uids.iter().filter(|other| *other == uid).count() == 1,
                "{uid}"
            );
        }
        assert_eq!([&uids[0], &uids[2]], ["zookeeper-prod", "zookeeper-prod-eu"]);
    }

    #[test]
    fn alerts_and_dashboard_use_metrics_that_exist() {
        let tables = include_str!("../../../../docs/reference/metrics.md");
        let (_, rows) = tables.split_once("\n## Comparison with Apache ZooKeeper\n").unwrap();
        let rows = rows.lines().filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
        let is_counter_of_apache = |name: &str| {
            let named = |names: &str| names.split(", ").any(|other| other == name);
            rows.clone().any(|(names, answer)| named(names) && answer.starts_with("same (counter)"))
        };
        let has = |name: &str| {
            let plain = ["_sum", "_count"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(name);
            let named = |names: &str| names.split(", ").any(|other| other == name || other == plain);
            rows.clone().any(|(names, answer)| {
                named(names) && (answer.starts_with("same") || answer.starts_with("only zkctl"))
            })
        };
        let mut count = 0;
        for (name, text) in &FILES[1..] {
            for (at, _) in text.match_indices("{job=") {
                let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
                let begin = text[..at].rfind(|c| !is_part(c)).unwrap() + 1;
                let metric = &text[begin..at];
                let is_of_3_10 = metric.strip_suffix("_total").is_some_and(is_counter_of_apache);
                assert!(metric == "up" || has(metric) || is_of_3_10, "{name}: {metric}");
                if is_counter_of_apache(metric) {
                    let uses = |suffix| text.matches(&format!("{metric}{suffix}{{job=")).count();
                    assert_eq!(uses(""), uses("_total"), "{name}: {metric} has another name in 3.10");
                }
                count += 1;
            }
        }
        assert!(count > 30, "{count}");
    }
}
