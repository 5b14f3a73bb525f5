//! Real applications keep their sessions and their data while ZooKeeper is migrated from Apache's servers, loses its
//! leader, restarts, and is migrated back. Each application is one Java class in tests/applications.
//!
//! `make platform-applications`, or `make platform-applications-solr` for one of them.

mod clickhouse;
mod driver;
mod scenario;

#[test]
#[ignore = "needs Flink: make platform-applications"]
fn flink_restarts_its_job_and_emits_each_record_once() {
    scenario::run("Flink", &[]);
}

#[test]
#[ignore = "needs Flink: make platform-applications"]
fn flink_keeps_its_job_running_if_it_tolerates_suspended_connections() {
    scenario::run("Flink", &["-DtolerateSuspendedConnections=true"]);
}

#[test]
#[ignore = "needs HBase: make platform-applications"]
fn hbase_applies_each_increment_once() {
    scenario::run("HBase", &[]);
}

#[test]
#[ignore = "needs Helix: make platform-applications"]
fn helix_keeps_its_records_and_one_leader_for_each_partition() {
    scenario::run("Helix", &[]);
}

#[test]
#[ignore = "needs Pulsar: make platform-applications"]
fn pulsar_keeps_each_message_once_and_in_order() {
    scenario::run("Pulsar", &[]);
}

#[test]
#[ignore = "needs Solr: make platform-applications"]
fn solr_keeps_each_document_in_every_replica() {
    scenario::run("Solr", &[]);
}
