//! An Apache follower that lacks more txns than a zkctl leader has in memory.

use crate::apache::mixed::setup::{RECONFIGURABLE, start};
use harness::client::Client;
use harness::engine::Engine::{Apache38, Apache39, Zkctl};
use harness::trees::assert_equal;
use zkctl_proto::limits;

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn apache_followers_far_behind_get_the_log_of_a_zkctl_leader() {
    let mut ensemble = start("far-behind", [Apache38, Apache39, Zkctl], RECONFIGURABLE);
    let mut client = Client::of(ensemble.servers[2].address());
    (0..40).for_each(|n| client.create(&format!("/{n}"), &[b'x'; 500_000]));
    for follower in 0..2 {
        ensemble.servers[follower].stop();
        client.set_many("/1", b"1", limits::COMMITTED_WINDOW_TXNS + 20_000);
        ensemble.servers[follower].start();
        ensemble.wait_serving();
        let said = ensemble.servers[2].complete_log();
        let about = format!("server {}, ", follower + 1);
        let how = said.lines().rev().find(|line| line.contains(&about) && line.contains("is sent")).unwrap();
        assert!(how.contains("read from the log on disk"), "{how}");
        assert_equal(&ensemble);
    }
    client.close();
}
