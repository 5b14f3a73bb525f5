//! Kafka in ZooKeeper mode on three servers that are killed and rolled; `KafkaLoad.java` accounts for every record.
//!
//! `KAFKA_ROUNDS=100 cargo test --test system clients::kafka -- --ignored --nocapture`, after `tests/install-deps soak`.

use harness::ensemble::Ensemble;
use harness::kafka::Brokers;
use harness::run_dir::fresh_dir;
use harness::script;
use harness::trees;
use harness::wait::setting;
use std::fs;

#[test]
#[ignore = "needs Kafka: make platform-applications-kafka"]
fn kafka_loses_no_record_while_servers_are_killed_and_rolled() {
    let mut ensemble = Ensemble::three("kafka", "");
    let dir = fresh_dir("kafka-brokers");
    let brokers = Brokers::start(&dir, &ensemble.connect_string());
    script::run(&mut ensemble, brokers.load(setting("KAFKA_ROUNDS", 20)));
    drop(brokers);
    trees::assert_equal(&ensemble);
    fs::remove_dir_all(dir).unwrap();
}
