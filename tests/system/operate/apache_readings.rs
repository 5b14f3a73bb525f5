//! What `status` and `shadow` read from Apache's servers that have the Prometheus provider, and different locales.

use super::apache_adoption::{SMALL, manual_ensemble_of};
use harness::client::Client;
use harness::direct::shows;
use harness::ports::free_port;
use harness::project::Project;
use std::net::SocketAddr;

#[test]
#[ignore = "starts three JVMs: make soak-views"]
fn doubles_in_mntr_are_read_and_another_locale_is_no_divergence() {
    let project = Project::empty("apache-readings");
    let ports = project.ports;
    // The script's second argument is the server's zoo.cfg.
    project.write(
        "apache/conf/java.env",
        "case $2 in */zk1/*) export LC_ALL=C ;; *) export LC_ALL=C.UTF-8 ;; esac\n",
    );
    let project = manual_ensemble_of(project, Some("3.9"), SMALL, |text| {
        format!(
            "{text}4lw.commands.whitelist=*\nmetricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={}\n\
             metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n",
            free_port()
        )
    });
    project.wait_until_healthy();
    let server = SocketAddr::from(([127, 0, 0, 1], ports[0]));
    let (mut client, direct) = (
        Client::of(server),
        format!("status --server {}", ports.map(|port| format!("127.0.0.1:{port}")).join(",")),
    );
    (0..12).for_each(|n| client.create(&format!("/large{n}"), &vec![0; 900 << 10]));
    client.get("/large0");
    assert!(project.expect("words mntr", 0).contains("E7"));
    assert!(project.json(&direct)["nodes"][0]["uptime_ms"].is_u64());
    for status in ["status", &direct] {
        let said = shows(&project, status, 0, &["returned to a client had a size of 900 KB"]);
        assert!(!said.contains("locale"), "{said}");
    }
    let said = project.expect("shadow", 9);
    assert!(said.contains("about 11 MB"), "{said}");

    client.create("/größe", b"");
    // A server keeps the digest of every 128th txn.
    client.set_many("/", b"", 200);
    for (status, name) in [("status", "zk1"), (&direct, &server.to_string())] {
        let said = project.expect(status, 0);
        assert!(said.contains(&format!("Java runs without a UTF-8 locale on {name}, and so")), "{said}");
        assert!(!said.contains("diverged") && !said.contains("mismatches"), "{said}");
    }
}
