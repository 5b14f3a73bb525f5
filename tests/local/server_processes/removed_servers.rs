//! A server that a reconfig has removed: its files have the committed list, and it starts again without a vote.

use super::reconfig::{ask, line_of};
use harness::ensemble::Ensemble;
use harness::server::Server;
use harness::trees::members_of;
use harness::wait::until;
use std::fs;
use zkctl::wire::words::Mode;

/// The ids in the dynamic file that the last line of zoo.cfg names.
fn listed(server: &Server) -> Option<String> {
    let file = server.configuration().lines().last()?.strip_prefix("dynamicConfigFile=")?.to_owned();
    let text = fs::read_to_string(file).unwrap();
    Some(text.lines().filter_map(|line| line.strip_prefix("server.")?.get(..1)).collect())
}

#[test]
fn a_removed_server_writes_the_committed_list_and_starts_without_a_vote() {
    let mut ensemble = Ensemble::three("removed", "reconfigEnabled=true\nskipACL=yes\n");
    let line = line_of(&ensemble, 0);
    // This moves the client port into the line that is removed next.
    ask(&ensemble, std::slice::from_ref(&line), &[]);
    ask(&ensemble, &[], &[1]);
    let removed = &mut ensemble.servers[0];
    removed.stop();
    assert_eq!(listed(removed).as_deref(), Some("23"));

    removed.identify(4);
    assert!(removed.start_and_fail().said.contains("id 4 is not among the members 2, 3"));
    removed.identify(1);
    removed.start();
    removed.wait_serving();
    assert!(members_of(removed).voters().map(|member| member.sid.0).eq([2, 3]));
    removed.stop();
    assert_eq!(listed(removed).as_deref(), Some("23"));

    removed.start();
    removed.wait_serving();
    ask(&ensemble, &[line], &[]);
    until("its file lists it again", || listed(&ensemble.servers[0]).as_deref() == Some("123"));
}

#[test]
fn a_removed_server_does_not_run_standalone_when_one_line_is_left() {
    let mut ensemble =
        Ensemble::three("one-line", "reconfigEnabled=true\nskipACL=yes\nstandaloneEnabled=false\n");
    ask(&ensemble, &[], &[1, 2]);
    until("its file has one line", || listed(&ensemble.servers[0]).as_deref() == Some("3"));
    ensemble.servers.iter_mut().for_each(|server| _ = server.stop());
    let [removed, _, voter] = &mut ensemble.servers[..] else { panic!("there are three servers") };
    // A start script writes the static settings anew.
    removed.configure(&removed.configuration().replace("standaloneEnabled=false\n", ""));
    removed.start();
    until("it answers", || removed.word("srvr").filter(|answer| !answer.is_empty()));
    assert_eq!(removed.mode(), None);
    voter.start();
    assert_eq!(voter.wait_serving(), Mode::Leader);
    assert_ne!(removed.wait_serving(), Mode::Standalone);
}
