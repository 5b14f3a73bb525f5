//! The notes that vitals lead to.

use super::*;
use zkctl_proto::vitals::{Election, SlowWrite};

fn server(name: &str, mode: Mode, vitals: Vitals) -> ExaminedServer {
    let srvr = Srvr { zxid: "0x200000001".into(), ..Srvr::example(mode) };
    let lead = Some(zkctl!("lead", name));
    ExaminedServer { name: name.into(), srvr: Some(srvr), vitals, lead, ..ExaminedServer::default() }
}

#[test]
fn a_high_sequence_counter_is_named_once() {
    let server = |next| {
        let high_counters = vec![HighCounter { next, path: Some("/queue".into()) }];
        ExaminedServer { vitals: Vitals { high_counters, ..Vitals::default() }, ..ExaminedServer::default() }
    };
    let notes = high_counters(&[server(1_800_000_001), server(1_800_000_000)]);
    assert_eq!(notes.len(), 1);
    assert!(notes[0].what.starts_with("the sequence counter of /queue is at 1800000001, 84 % of its range"));
}

#[test]
fn an_election_is_explained_by_the_leader_that_stepped_down_just_before_it() {
    let event = |ago_ms, reason: &str| Some(Election { ago_ms, reason: Some(reason.into()) });
    let note = |stepped_down_ago_ms| {
        let elected = Vitals { election: event(9000, "the connection ended"), ..Vitals::default() };
        let former = Vitals { stepped_down: event(stepped_down_ago_ms, "no room"), ..Vitals::default() };
        election(&[server("zk1", Mode::Leader, elected), server("zk2", Mode::Follower, former)]).unwrap().what
    };
    assert_eq!(note(9700), "zk1 was elected 9s ago (zk2 led before, and says: no room)");
    for unrelated in [2000, 60_000] {
        assert_eq!(note(unrelated), "zk1 was elected 9s ago (zk1 says: the connection ended)");
    }
}

#[test]
fn a_slow_leader_is_advised_to_yield_only_to_a_follower_with_a_good_disk() {
    let slow = |ms| Vitals { slow_write: Some(SlowWrite { ms, is_recent: true }), ..Vitals::default() };
    let advised = |third: ExaminedServer| {
        let low = Vitals { is_disk_low: true, ..Vitals::default() };
        let all = [server("zk1", Mode::Leader, slow(1700)), server("zk2", Mode::Follower, low), third];
        disks::slow_disk(&all[0], &all, &[]).unwrap().fix.commands().concat().join(" ")
    };
    assert_eq!(advised(server("zk3", Mode::Follower, slow(120))), "lead zk3");
    assert_eq!(advised(server("zk3", Mode::Follower, slow(1200))), "");
    assert_eq!(advised(server("zk3", Mode::Observer, Vitals::default())), "");
}

#[test]
fn a_short_delay_or_an_old_one_is_a_note_only_if_a_write_has_failed() {
    for (ms, is_recent) in [(800, true), (1900, false)] {
        let vitals = Vitals { slow_write: Some(SlowWrite { ms, is_recent }), ..Vitals::default() };
        let all = [server("zk1", Mode::Leader, vitals)];
        let note =
            |writes| disks::slow_disk(&all[0], &all, &[Row { writes: Some(writes), ..Row::default() }]);
        assert!(note(true).is_none());
        assert!(note(false).unwrap().what.contains(&format!("{ms} ms")));
    }
}
