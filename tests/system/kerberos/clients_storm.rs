//! Many Kerberos clients lose their server, and all authenticate to the next one at once. Another client of that server writes meanwhile.
//!
//! `ZKCTL_TEST_PROGRAM` names another binary for the servers, such as that of `make dist`.

use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::JoinSet;

use super::clients_site::{SERVICE, Site};
use super::library::is_own_process;
use harness::ensemble::{Ensemble, three_servers};
use harness::wait::setting;
use harness::writer::Writer;
use zkctl_client::{AclItem, Client, ClientError, CreateMode, Options, Sasl};
use zkctl_gssapi::{Credentials, Initiator, Library};

const SESSION: Duration = Duration::from_secs(40);

/// Waits until each client has read a znode that only its principal may read. A client ends with its session, so all have kept theirs.
async fn all_read(clients: &[Client]) {
    let read = |client: Client| async move {
        while let Err(error) = client.get("/private").await {
            assert_eq!(error, ClientError::ConnectionLoss);
        }
    };
    clients.iter().cloned().map(read).collect::<JoinSet<()>>().join_all().await;
}

/// Returns the other client's longest wait.
fn storm(count: u64) -> Duration {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let site = Site::new();
    let mut ensemble = Ensemble::start("kerberos-storm", |dir| {
        // The two servers that remain keep their quorum if one of them is paused.
        let mut servers = three_servers(dir, &format!("{}syncLimit=30\n", site.lines));
        let wrapper = ["sh", "-c", r#"shift; exec "$0" "$@""#, &harness::command::program()];
        servers.iter_mut().for_each(|server| server.run_under(&wrapper));
        servers
    });
    let credentials =
        Credentials::Keytab { path: Some(site.kdc.keytab("alice.keytab", &["alice"])), principal: None };
    let alice = Initiator::new(Library::load(Some(&site.kdc.conf())).unwrap(), credentials);
    let sasl = Sasl::kerberos(alice, |_| SERVICE.into());
    let (victim, leader) = (ensemble.follower(), ensemble.leader());
    let list = [victim, leader].map(|index| ("127.0.0.1".to_owned(), ensemble.servers[index].port));
    let options = Options { session: SESSION, connect: SESSION, open: SESSION, ..Options::default() };
    // The clients stand for other machines, so they get no more than two threads of this one.
    let runtime =
        tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_all().build().unwrap();
    let clients = runtime.block_on(async {
        let connect = |_| Client::connect_as(list.to_vec(), options.clone(), Some(sasl.clone()));
        let clients = (0..count).map(connect).collect::<JoinSet<_>>().join_all().await;
        let clients: Vec<Client> = clients.into_iter().map(Result::unwrap).collect();
        clients[0].create("/private", b"", CreateMode::Persistent).await.unwrap();
        let acl = [AclItem { perms: 1, scheme: "sasl".into(), id: "alice@EXAMPLE.TEST".into() }];
        clients[0].set_acl("/private", &acl, -1).await.unwrap();
        clients
    });
    let other = Writer::of_one_znode(ensemble.servers[leader].address());
    other.wait_for(count);
    let calm = other.since(0);
    let before = calm.longest_wait();
    let authenticated = |log: String| log.matches("Successfully authenticated").count();
    let at_leader = authenticated(ensemble.servers[leader].complete_log());
    assert_eq!(at_leader, 0, "all clients begin at the server that is killed");
    ensemble.servers[victim].kill();
    let began = Instant::now();
    runtime.block_on(all_read(&clients));
    let (took, waited) = (began.elapsed(), other.since(calm.count()).longest_wait());
    other.end();
    println!(
        "{count} Kerberos clients were back after {took:.1?}; another client waited {waited:.1?} at most, and {before:.1?} before"
    );
    waited
}

#[test]
fn clients_authenticate_again_at_the_next_server() {
    if is_own_process("kerberos::clients_storm::clients_authenticate_again_at_the_next_server") {
        storm(100);
    }
}

#[test]
#[ignore = "a benchmark, for an idle machine"]
fn a_thousand_clients_that_reconnect_hold_up_no_other() {
    if is_own_process("kerberos::clients_storm::a_thousand_clients_that_reconnect_hold_up_no_other") {
        assert!(storm(setting("STORM_CLIENTS", 1000)) < Duration::from_millis(100));
    }
}
