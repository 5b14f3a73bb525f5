//! The takeover of another chart's volumes, with real txn logs.

use std::fs;

use super::super::founding::Founding;
use super::super::startup::joining;
use super::super::takeover::TakeoverValues;
use super::super::volume::{Content, Volume, names_in};
use super::{Simulated, with_every_kill};
use zkctl_proto::format::snapshot::END_MARK;
use zkctl_proto::format::txn_log::{write_header, write_record};
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Zxid;

/// Writes the files that these words describe. `FIRST-LAST@DAY` is a log with these zxids, in hex, written on that day of
/// 1970. It ends with half a record after `~`, and has a corrupt first one after `!`. Any other word is a file's name.
pub(super) fn write(cluster: &Simulated, ordinal: usize, words: &str) {
    let dir = cluster.pods[ordinal].data_dir.join("version-2");
    for word in words.split_whitespace() {
        cluster.write(ordinal, &["snapshot.0"]);
        let Some((range, day)) = word.trim_end_matches(['~', '!']).split_once('@') else {
            fs::write(dir.join(word), if word.starts_with("snapshot") { &END_MARK[..] } else { b"7" })
                .unwrap();
            continue;
        };
        let (first, last) = range.split_once('-').unwrap();
        let mut log = Vec::new();
        write_header(&mut log, 0);
        for zxid in u64::from_str_radix(first, 16).unwrap()..=u64::from_str_radix(last, 16).unwrap() {
            let (time, mut body) = ((day.parse::<i64>().unwrap() - 1) * 86_400_000, Vec::new());
            TxnHeader { session: SessionId(1), cxid: 0, zxid: Zxid(zxid), time, op: OpCode::SetData }
                .write(&mut body);
            body.resize(1000, 1);
            write_record(&mut log, &body);
        }
        log.truncate(log.len() - if word.ends_with('~') { 500 } else { 0 });
        log[100] ^= u8::from(word.ends_with('!'));
        log.resize(log.len() + if word.ends_with('~') { 3 << 20 } else { 100 }, 0);
        fs::write(dir.join(format!("log.{first}")), log).unwrap();
    }
}

pub(super) fn with_volumes(volumes: &[&str]) -> Simulated {
    let cluster = Simulated::new("takeover", volumes.len());
    volumes.iter().enumerate().for_each(|(ordinal, words)| write(&cluster, ordinal, words));
    cluster
}

fn take_over(cluster: &Simulated, choice: Option<&str>) -> Result<(), String> {
    take_over_with(cluster, TakeoverValues { choice: choice.map(str::to_owned), unconfirmed: None })
}

fn take_over_with(cluster: &Simulated, takeover: TakeoverValues) -> Result<(), String> {
    let replicas = cluster.with(|state| state.replicas);
    let founding = Founding { replicas, generation: 1, restore: None, takeover };
    cluster.run(|cluster| founding.step(cluster))
}

#[test]
fn only_a_takeover_needs_the_users_word_to_go_without_tls_or_authentication() {
    let values = || TakeoverValues { choice: None, unconfirmed: Some("tls,authentication".into()) };
    for volumes in [&["1-5@1"][..], &["1-5@1"; 3]] {
        let cluster = with_volumes(volumes);
        let refused = take_over_with(&cluster, values()).unwrap_err();
        assert!(refused.contains("without TLS and authentication"), "{refused}");
        assert_eq!(cluster.started(), [0; 0]);
    }
    take_over_with(&with_volumes(&[""; 3]), values()).unwrap();
}

/// The pods that start, each of which must have exactly these as its voters.
#[track_caller]
fn voters(cluster: &Simulated) -> Vec<usize> {
    let started = cluster.started();
    for ordinal in &started {
        let list = Volume::lock(&cluster.pods[*ordinal]).unwrap().members().unwrap().unwrap();
        assert_eq!(list.voters().map(|voter| voter.sid.0 as usize - 1).collect::<Vec<_>>(), started);
        assert!(!cluster.pods[*ordinal].data_dir.join("initialize").exists());
    }
    started
}

#[test]
fn only_volumes_with_every_write_vote_at_first() {
    let rows: [(&[&str], &[usize]); 10] = [
        (&["1-5@1"], &[0]),
        (&["1-5@1", "1-5@1", "1-5@1"], &[0, 1, 2]),
        (&["1-5@1", "1-5@1", ""], &[0, 1]),
        (&["1-5@1 6-9@2", "1-5@1", "1-4@1"], &[0]),
        (&["1-4@1", "1-5@1", "1-2@1 3-5@1"], &[1, 2]),
        (&["1-1000@1", "1-c00@1", "1-5@1"], &[0]),
        (&["1-5@1", "1-6@1~", "1-5@1 log.6"], &[0, 1, 2]),
        (&["1-5@1", "1-5@1", "1-5@1 200000001-200000002@2"], &[2]),
        (&["1-5@1", "1-5@1 snapshot.9", "1-5@1 snapshot.5"], &[1]),
        (&["1-9@1", "", "1-5@1", "1-5@1", "1-5@1"], &[0]),
    ];
    for (volumes, expected) in rows {
        let cluster = with_volumes(volumes);
        assert_eq!(take_over(&cluster, None), Ok(()), "{volumes:?}");
        assert_eq!(voters(&cluster), expected, "{volumes:?}");
    }
}

#[test]
fn where_the_newest_history_is_unknown_no_server_starts() {
    let rows: [(&[&str], &str); 13] = [
        (&["1-5@1 6-9@3", "1-6@1", "1-6@1"], "zk-0 and zk-1 diverge: they have different txns at zxid 0x6"),
        (&["1-5@3", "1-5@1", "1-5@1"], "diverge: they have different txns at zxid 0x5"),
        (
            &["1-9@3", "200000001-200000002@1", "200000001-200000002@1"],
            "the logs of zk-1 begin after txn 0x9",
        ),
        (&["1-5@1 6-9@3", "1-5@1 200000001-200000002@2", "1-5@1"], "the logs of zk-1 lack txn 0x9"),
        (&["1-5@1 6-9@3", "1-5@1 snapshot.200000000", "1-5@1"], "the logs of zk-1 lack txn 0x9"),
        (&["8-9@3", "1-5@1", "1-5@1"], "the logs of zk-0 begin after txn 0x5"),
        (&["1-9@1", "1-5@1 snapshot.7", "1-5@1"], "the history of zk-1 ends with a snapshot"),
        (&["1-9@1!", "1-5@1", "1-5@1"], "zk-0 cannot be read (log.1: corrupt at byte 16"),
        (&["1-5@1 zkctl.untrusted", "1-5@1", "1-5@1"], "zkctl.untrusted marks the database as incomplete"),
        (&["", "1-5@1", "1-5@1"], "last size was 1, the volumes that are now empty"),
        (&["1-5@1", "", ""], "last size was 3, the volumes that are now empty"),
        (&["1-5@1", "", "", "1-5@1", "1-5@1"], "last size was 3, the volumes that are now empty"),
        (&["snapshot.5", "snapshot.5", "snapshot.5"], "logClaimName"),
    ];
    for (volumes, reason) in rows {
        let cluster = with_volumes(volumes);
        let refused = take_over(&cluster, None).unwrap_err();
        assert!(refused.contains(reason), "{volumes:?}: {refused}");
        assert_eq!(cluster.hook(super::Hook::Grow, volumes.len()), Err(refused));
        assert_eq!(cluster.started(), [0; 0], "{volumes:?}");
    }
    for (volume, claims, reason) in [("1-5@1", 3, "set replicas to 3"), ("", 2, "delete pvc data-zk-1")] {
        let cluster = with_volumes(&[volume]);
        cluster.with(|state| state.claims = claims);
        assert!(take_over(&cluster, None).unwrap_err().contains(reason));
        assert_eq!(cluster.started(), [0; 0]);
    }
    assert!(
        take_over(&with_volumes(&["", ""]), Some("zk-0:0x5")).unwrap_err().contains("all volumes are empty")
    );
}

#[test]
fn the_chosen_history_stays_and_the_others_are_set_aside_once_it_has_a_leader() {
    with_every_kill(|calls| {
        let cluster = with_volumes(&["1-9@3", "200000001-200000002@1 acceptedEpoch", ""]);
        let volumes = "The volumes: zk-0:0x9 has its last txn at 1970-01-03T00:00:00Z, \
                       zk-1:0x200000002 has its last txn at 1970-01-01T00:00:00Z, zk-2 is empty; back up each";
        for choice in [None, Some("zk-0:0x8"), Some("zk-2:0x0")] {
            let refused = take_over(&cluster, choice).unwrap_err();
            assert!(refused.contains(volumes), "{refused}");
        }
        let (stale, list) = (&cluster.pods[1], joining(&cluster.pods[1], 1, cluster.pods[1].voters(1)));
        let join =
            || Volume::lock(stale).and_then(|volume| volume.join(&list).and(volume.content())).unwrap();
        cluster.with(|state| state.calls_left = Some(calls));
        let is_complete = take_over(&cluster, Some("zk-0:0x9")).is_ok();
        if cluster.with(|state| state.record.generation == 0) {
            assert_eq!((cluster.started(), join()), (vec![], Content::Foreign { has_log: true }));
        }
        cluster.with(|state| state.calls_left = None);
        take_over(&cluster, Some("zk-0:0x9")).unwrap();
        assert_eq!(voters(&cluster), [0]);
        assert_eq!(fs::read(cluster.pods[0].data_dir.join("version-2/acceptedEpoch")).unwrap(), b"7");
        assert!(stale.data_dir.join("version-2/log.200000001").exists());
        assert_eq!(join(), Content::Member);
        let mut names = names_in(&stale.data_dir).unwrap();
        names.sort();
        assert_eq!([&names[0], &names[2]], ["myid", "zkctl.first-members"], "{names:?}");
        assert!(stale.data_dir.join(&names[1]).join("log.200000001").exists() && names.len() == 3);
        is_complete
    });
}

#[test]
fn a_member_s_volume_that_another_chart_has_used_since_is_taken_over_anew() {
    let cluster = with_volumes(&["1-5@1"; 3]);
    take_over(&cluster, None).unwrap();
    assert_eq!(voters(&cluster), [0, 1, 2]);
    let file = |ordinal: usize, name: &str| cluster.pods[ordinal].data_dir.join("version-2").join(name);
    for ordinal in 0..3 {
        write(&cluster, ordinal, "6-9@2 zkctl.members");
        fs::write(file(ordinal, "zkctl.segment"), "log.6").unwrap();
    }
    // Without forceSync, a crash can lose the note of zkctl's own last log.
    let mut own = Vec::new();
    write_header(&mut own, 9);
    fs::write(file(1, "log.a"), own).unwrap();
    write(&cluster, 0, "a-f@3");
    assert_eq!(cluster.started(), [1, 2]);
    for ordinal in [1, 2] {
        write(&cluster, ordinal, "a-c@3");
    }
    assert_eq!(cluster.started(), [0; 0]);
    let refused = cluster.hook(super::Hook::Grow, 3).unwrap_err();
    assert!(refused.contains("volumes of zk-0, zk-1, zk-2") && refused.contains("generation=2"), "{refused}");
    cluster.found(2, None).unwrap();
    for _restart in 0..2 {
        assert_eq!(voters(&cluster), [0]);
    }
    assert!(!file(0, "zkctl.members").exists());
}

/// A takeover that an uninstall interrupts after so many calls, and whether the Job was complete by then.
fn interrupted(volumes: &[&str], calls: usize, installs_tickets: bool) -> (Simulated, bool) {
    let cluster = with_volumes(volumes);
    cluster.with(|state| state.calls_left = Some(calls));
    let is_complete = take_over(&cluster, None).is_ok();
    cluster.with(|state| state.calls_left = None);
    if installs_tickets {
        cluster.started();
    }
    cluster.reinstall();
    (cluster, is_complete)
}

/// Lets the Job go on after it has withdrawn a founding.
fn take_over_again(cluster: &Simulated) -> Result<(), String> {
    take_over(cluster, None)
        .or_else(|why| if why.ends_with("compared again") { take_over(cluster, None) } else { Err(why) })
}

#[test]
#[ignore = "interrupts six takeovers at every call: make gate-slow"]
fn a_takeover_that_an_uninstall_interrupts_compares_the_volumes_again() {
    // What the other chart then writes on pod 0, and the voters that follow from it.
    let rows: [(&str, &[usize]); 3] = [("", &[1, 2]), ("5-5@1 6-9@2", &[0]), ("5-9@2", &[])];
    for ((words, expected), installs_tickets) in rows.into_iter().flat_map(|row| [(row, false), (row, true)])
    {
        with_every_kill(|calls| {
            let (cluster, is_complete) = interrupted(&["1-4@1", "1-5@1", "1-5@1"], calls, installs_tickets);
            write(&cluster, 0, words);
            assert_eq!(cluster.started(), [0; 0]);
            let hook = cluster.hook(super::Hook::Grow, 3).unwrap_err();
            assert!(!hook.contains("were written independently of"), "{calls}: {hook}");
            let refused = take_over_again(&cluster).err();
            assert_eq!(voters(&cluster), expected, "{words}, {calls}: {refused:?}");
            assert_eq!(refused.is_some_and(|why| why.contains("diverge")), expected.is_empty());
            is_complete
        });
    }
}

#[test]
fn nor_does_an_interrupted_founding_begin_on_volumes_that_have_changed() {
    with_every_kill(|calls| {
        let (cluster, is_complete) = interrupted(&[""; 3], calls, false);
        write(&cluster, 0, "1-9@2");
        assert!(take_over_again(&cluster).is_err() && cluster.started().is_empty(), "{calls}");
        is_complete
    });
    // The lost volume may have had writes of the new ensemble.
    let (cluster, _) = interrupted(&["1-4@1", "1-5@1", "1-4@1"], usize::MAX, true);
    cluster.lose_volume(1);
    assert!(take_over_again(&cluster).unwrap_err().contains("generation=2"));
    assert_eq!(cluster.started(), [0; 0]);
}
