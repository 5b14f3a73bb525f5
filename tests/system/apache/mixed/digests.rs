//! A zkctl follower compares its tree with the digests of an Apache leader, whose snapshots may be fuzzy.

use crate::apache::mixed::setup::start;
use harness::client::Client;
use harness::engine::Engine::{Apache39, Zkctl};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

const VALUE: &[u8] = b"the value of the leader";

/// Forwards one learner's connection to the leader, and changes a byte of `VALUE` in what the leader sends.
fn corrupt(listener: &TcpListener, leader: &str) -> io::Result<()> {
    let (mut learner, _) = listener.accept()?;
    let mut leader = TcpStream::connect(leader)?;
    let (mut from, mut to) = (learner.try_clone()?, leader.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Both)));
    let mut buffer = vec![0; 1 << 16];
    while let read @ 1.. = leader.read(&mut buffer)? {
        if let Some(at) = memchr::memmem::find(&buffer[..read], VALUE) {
            buffer[at] = b'T';
        }
        learner.write_all(&buffer[..read])?;
    }
    Ok(())
}

#[test]
#[ignore = "make soak-apache"]
fn a_value_that_changes_in_an_apache_leaders_snapshot_is_noticed() {
    let mut ensemble = start("digests", [Zkctl, Zkctl, Apache39], "");
    let mut client = Client::of(ensemble.servers[2].address());
    client.create("/changed", VALUE);
    client.create("/other", b"");
    client.set_many("/other", b"", 600);

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let follower = &mut ensemble.servers[0];
    follower.stop();
    follower.wipe();
    let config = follower.configuration();
    let member = config.lines().find_map(|line| line.strip_prefix("server.3=")).unwrap();
    let leader = member.rsplit_once(':').unwrap().0.to_owned();
    follower.configure(&config.replace(&leader, &listener.local_addr().unwrap().to_string()));
    thread::spawn(move || corrupt(&listener, &leader));
    follower.start();
    follower.wait_serving();

    client.set_many("/other", b"", 100);
    assert_eq!(Client::of(follower.address()).get("/changed").0, b"The value of the leader");
    let count = |at: usize, name: &str| ensemble.servers[at].metric(name).unwrap().parse::<u64>().unwrap();
    assert!(count(0, "zk_digest_mismatches_count") >= 100);
    assert!(count(0, "zk_digests_compared_count") >= 100);
    assert!(count(1, "zk_digests_compared_count") >= 600);
    assert_eq!(count(1, "zk_digest_mismatches_count"), 0);
}
