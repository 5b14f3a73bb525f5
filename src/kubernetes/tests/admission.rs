//! An install on the volumes of the chart's own members, which another chart may have used meanwhile.

use std::fs;

use super::super::record_stop;
use super::takeover::{with_volumes, write};
use super::{Hook, Simulated, with_every_kill};

/// Members with these files, after an uninstall and an install. The first `voters` vote.
fn members(volumes: &[&str], voters: usize) -> Simulated {
    let cluster = with_volumes(volumes);
    for (pod, _) in cluster.pods.iter().zip(volumes).filter(|(_, words)| !words.is_empty()) {
        fs::write(pod.data_dir.join("zkctl.first-members"), pod.voters(volumes.len()).to_dynamic_text())
            .unwrap();
    }
    if voters != volumes.len() {
        let mut list = cluster.pods[0].voters(voters);
        list.version = 0x1_0000_0005;
        let stored = format!("00000000\n00000000\n{}\n", list.to_dynamic_text());
        fs::write(cluster.pods[0].data_dir.join("version-2/zkctl.members"), stored).unwrap();
    }
    cluster.with(|state| state.record.generation = 1);
    assert_eq!(cluster.started(), [0; 0]);
    cluster
}

#[test]
fn the_members_of_one_ensemble_start_again() {
    let rows: [(&[&str], usize); 10] = [
        (&["1-5@1 6-9@2"], 1),
        (&["1-5@1 6-9@2", "1-5@1 6-9@2", "1-5@1"], 3),
        (&["1-9@1", "1-7@1", "1-5@1"], 3),
        (&["1-6@1", "1-5@1 200000001-200000002@2", "1-5@1 200000001-200000002@2"], 3),
        (&["1-5@1 6-9@2", "snapshot.9", "snapshot.9"], 3),
        (&["1-9@1", "1-9@1 snapshot.200000000", "1-9@1 snapshot.200000000"], 3),
        (&["1-5@1 6-9@2", "", "1-5@1"], 3),
        (&["1-5@1 6-9@2", "1-5@1", "1-5@1"], 1),
        (&["1-5@1 6-9@2", "1-5@1"], 2),
        (&["1-9@1!", "1-9@1", "1-9@1"], 3),
    ];
    for (volumes, voters) in rows {
        let cluster = members(volumes, voters);
        assert_eq!(cluster.found(1, None), Ok(()), "{volumes:?}");
        assert_eq!(cluster.started().len(), volumes.iter().filter(|words| !words.is_empty()).count());
    }
}

#[test]
fn no_member_starts_that_could_outvote_a_volume_which_went_on_alone() {
    let rows: [(&[&str], &str); 7] = [
        (&["1-5@1 6-9@2", "1-5@1", "1-5@1"], "zk-0"),
        (&["1-5@1 6-7@2", "1-9@1", "1-9@1"], "zk-0"),
        (&["1-5@1 6-9@3", "1-5@1 200000001-200000002@2", "1-5@1 200000001-200000002@2"], "zk-0"),
        (&["1-9@2", "snapshot.0", "snapshot.0"], "zk-0"),
        (&["1-5@1 6-7@2", "1-9@1"], "zk-0"),
        (&["1-5@1 6-7@2", "1-5@1 currentEpoch", ""], "zk-0"),
        (&["1-5@1 6-9@2", "1-5@1 6-9@2", "1-5@1", "1-5@1", "1-5@1"], "zk-0, zk-1"),
    ];
    for (volumes, pods) in rows {
        let cluster = members(volumes, volumes.len());
        for refused in
            [cluster.found(1, None), cluster.hook(Hook::Grow, volumes.len()), cluster.found(2, None)]
        {
            let refused = refused.unwrap_err();
            assert!(refused.contains(&format!("volumes of {pods} were written")), "{volumes:?}: {refused}");
        }
        assert_eq!(cluster.started(), [0; 0], "{volumes:?}");
    }
}

#[test]
fn members_wait_for_every_pod_wherever_the_job_is_killed() {
    with_every_kill(|calls| {
        let cluster = members(&["1-5@1"; 3], 3);
        write(&cluster, 0, "6-9@2");
        cluster.with(|state| state.down = [0].into());
        assert!(cluster.found(1, None).unwrap_err().contains("zk-0 could not be asked"));
        cluster.with(|state| (state.down, state.replicas) = ([].into(), 1));
        assert!(cluster.found(1, None).unwrap_err().contains("--replicas=3"));
        cluster.with(|state| (state.replicas, state.calls_left) = (3, Some(calls)));
        let is_complete = cluster.found(1, None).unwrap_err().contains("generation=2");
        assert_eq!(cluster.started(), [0; 0]);
        cluster.with(|state| state.calls_left = None);
        assert!(cluster.found(1, None).unwrap_err().contains("generation=2"));
        // Either way out that the refusal names.
        if calls % 2 == 0 {
            cluster.lose_volume(0);
            cluster.found(1, None).unwrap();
            assert_eq!(cluster.started(), [1, 2]);
        } else {
            cluster.with(|state| (state.replicas, state.claims) = (1, 1));
            cluster.found(2, None).unwrap();
            assert_eq!(cluster.started(), [0]);
        }
        is_complete
    });
}

#[test]
fn a_leader_that_logged_a_txn_while_its_followers_stopped_starts_again() {
    for others in ["1-5@1", "1-5@1 acceptedEpoch"] {
        let cluster = members(&["1-5@1 6-6@2", others, others], 3);
        cluster.pods[..3].iter().for_each(|pod| record_stop(pod).unwrap());
        assert_eq!(cluster.found(1, None), Ok(()), "{others}");
        assert_eq!(cluster.started(), [0, 1, 2]);
        // The note covers no later txn.
        cluster.reinstall();
        write(&cluster, 0, "7-7@3");
        assert!(cluster.found(1, None).unwrap_err().contains("volumes of zk-0 were written"));
    }
}
