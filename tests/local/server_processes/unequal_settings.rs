//! Ensembles whose servers have different settings.

use harness::client::Client;
use harness::ensemble::{Ensemble, three_servers};
use harness::server::Server;
use harness::wait::until;

/// The followers refused the txn, and the leader, which had it in its log, won one election after the other.
#[test]
fn followers_take_a_write_that_only_their_leader_allows() {
    let ensemble = Ensemble::start("maxbuffer", |dir| {
        let mut servers = three_servers(dir, "");
        servers.iter_mut().for_each(Server::enable_control_socket);
        servers[2].configure(&format!("{}jute.maxbuffer=4000000\n", servers[2].configuration()));
        servers
    });
    until("the third server leads", || {
        let leader = ensemble.leader();
        leader == 2 || ensemble.servers[leader].admin_command("lead 3").is_ok()
    });
    ensemble.wait_serving();
    let value = vec![7; 3_000_000];
    Client::of(ensemble.servers[2].address()).create("/large", &value);
    for follower in &ensemble.servers[..2] {
        let mut client = Client::of(follower.address());
        client.sync();
        assert!(client.get("/large").0 == value);
        follower.wait_for_log("too large for this server's jute.maxbuffer=1048575");
    }
}
