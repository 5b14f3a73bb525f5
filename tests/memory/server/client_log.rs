//! The rate limit of the log lines about clients. `processes/client_log.rs` compares their words with Apache ZooKeeper's.

use crate::client::connect;
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::Event;

#[test]
fn a_flood_of_one_kind_of_line_is_counted_and_hides_no_other() {
    let mut stage = MemoryCluster::standalone();
    stage.give(1, Event::DebugLogging(false));
    let too_long = |stage: &mut MemoryCluster, conn| {
        stage.open_client(1, conn);
        stage.client_says(1, conn, &[1; 8]);
    };
    connect(&mut stage, 1, 1);
    (2..102).for_each(|conn| too_long(&mut stage, conn));
    stage.pass(10_000);
    too_long(&mut stage, 200);
    let lines = |words| stage.log.iter().filter(|line| line.contains(words)).collect::<Vec<_>>();
    assert_eq!((lines("Len error").len(), lines("Expiring session").len()), (21, 1));
    assert!(lines("Len error")[20].ends_with("(80 more since the last such line)"));
}
