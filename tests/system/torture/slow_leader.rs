//! A leader that is slower than its links, as under a CPU quota. Its sockets take whatever it writes.

use harness::client::Client;
use harness::ensemble::Ensemble;
use harness::strace::Strace;
use zkctl_proto::limits::SNAPSHOT_SLICE;

const ZNODES: usize = 24;
const VALUE_BYTES: usize = 1_000_000;

/// The bytes that were sent between each two polls, by the calls that strace has seen.
fn bytes_between_polls(calls: &[String]) -> Vec<usize> {
    let sent = |call: &String| call.rsplit_once(" = ")?.1.split(' ').next()?.parse::<usize>().ok();
    calls.split(|call| call.contains("epoll_")).map(|calls| calls.iter().filter_map(sent).sum()).collect()
}

/// A leader that does not poll sends no PINGs and reads no ACKs, so its followers would replace it.
#[test]
#[ignore = "slows a real server down with strace: make gate-slow"]
fn a_leader_polls_its_sockets_while_it_sends_a_snapshot() {
    let mut ensemble = Ensemble::three("slow-leader", "zkctl.leader.silenceMs=off\n");
    let (leader, follower) = (ensemble.leader(), ensemble.follower());
    let mut client = Client::of(ensemble.servers[leader].address());
    (0..ZNODES).for_each(|number| client.create(&format!("/{number}"), &vec![7; VALUE_BYTES]));
    ensemble.servers[follower].kill();
    ensemble.servers[follower].wipe();

    let (pid, log) =
        (ensemble.servers[leader].pid(), ensemble.servers[leader].data().with_file_name("strace"));
    let strace = Strace::of_log(pid, "/epoll_p?wait,sendto", "delay_exit=20000", &log);
    ensemble.servers[follower].start();
    ensemble.wait_serving();
    let sent = bytes_between_polls(&strace.lines());
    assert!(sent.iter().sum::<usize>() > ZNODES * VALUE_BYTES, "{sent:?}");
    // A slice ends with a whole znode, and a turn may end twice: before and after its write to the log.
    assert!(sent.iter().all(|bytes| *bytes < 3 * (SNAPSHOT_SLICE + VALUE_BYTES)), "{sent:?}");
}
