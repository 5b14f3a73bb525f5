//! Recoveries beside servers that still run, or that return afterwards.

use super::{BREAK_PROBES, MOVE, assert_says, expect, run_in, tell};
use crate::operate::bad_days::day::Day;
use crate::operate::bad_days::story::Checkout::{Main, Stale};
use crate::operate::bad_days::story::Disks::Both;
use crate::operate::bad_days::story::Event::{Away, Lose, Mend};
use crate::operate::bad_days::story::Move::{Happens, Runs};
use crate::operate::bad_days::story::Verb;
use crate::operate::bad_days::world::{BLOCK_SSH, PORTS, address, inventory, morning_inventory};

/// With `--survivor`, an old node that had missed the end of a move became a second ensemble.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_is_refused_once_the_new_servers_have_a_quorum() {
    tell(&[|day| {
        day.expect("lead zk2", 0);
        day.begin_move();
        day.happen(Away(&[1]));
        day.expect(&format!("{MOVE} --gone 1"), 0);
        day.happen(Lose(&[2, 3], Both));
        day.happen(Mend);
        let deploy = "deploy --gone 2 --gone 3 --survivor zk1";
        assert_says(&day.expect_in(Stale, deploy, 5), &["a second ensemble", "zk7 on", "zk8 on"]);
        day.expect("stop zk7 zk8", 0);
        assert_says(&day.expect_in(Stale, deploy, 5), &["a second ensemble"]);
    }]);
}

/// With `--survivor`, a new server that no host could probe counted as stopped.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_is_refused_if_no_host_can_probe_a_new_server() {
    tell(&[|day| {
        day.expect("lead zk3", 0);
        day.begin_change(Verb::Add(5), &[5], PORTS[0]);
        day.happen(Lose(&[1, 2], Both));
        day.world.on(5, BLOCK_SSH);
        for host in 1..=3 {
            day.world.on(host, BREAK_PROBES);
        }
        day.world.hosts.write("stale/inventories/prod.yaml", &morning_inventory());
        let (code, said) = run_in(day, "stale", "deploy --gone 1 --gone 2 --survivor zk3 --yes");
        assert_eq!(code, 4, "{said}");
        assert_says(&said, &["zk4 may still be running"]);
    }]);
}

/// `status` looked only for former members, and called the recovered ensemble healthy.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn new_servers_that_return_with_a_quorum_are_reported() {
    tell(&[|day| {
        day.expect("lead zk2", 0);
        day.begin_move();
        day.happen(Away(&[1]));
        day.expect(&format!("{MOVE} --gone 1"), 0);
        day.happen(Away(&[2, 3, 4, 5]));
        day.world.bring_back(1);
        day.world.hosts.write("stale/inventories/prod.yaml", &inventory("prod", &[(1, 1)], PORTS[0]));
        let (code, said) = run_in(day, "stale", "deploy --gone 2 --gone 3 --survivor zk1 --yes");
        assert_eq!(code, 0, "{said}");
        assert_eq!(run_in(day, "stale", "status").0, 0);
        day.world.bring_back(4);
        day.world.bring_back(5);
        harness::wait::until("status reports the second ensemble", || {
            let status = day.world.command("stale", &["status"]).output().unwrap();
            let said = String::from_utf8([status.stdout, status.stderr].concat()).unwrap();
            status.status.code() == Some(10)
                && said.contains("an earlier membership change, leads a second ensemble")
        });
        assert_eq!(run_in(day, "stale", "deploy --yes").0, 10);
    }]);
}

/// A node that had left the inventory was probed under its ssh name, so a broken management network let a recovery split the ensemble.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_probes_the_addresses_of_the_member_list() {
    tell(&[|day| {
        day.expect("stop zk1", 0);
        let use_dead_names =
            r#"sed -i '/"host"/s/10\.1\([23]\)/10.9\1/' /data/server/zk1/conf/zkctl-cluster.json"#;
        day.world.on(1, use_dead_names);
        let (code, said) = give_up_all_but_zk1(day);
        assert_eq!(code, 4, "{said}");
        assert_says(&said, &[&format!("of {}, though ssh cannot reach 192.168.10.92", address(2))]);
    }]);
}

/// A new firewall rule turns the probes away, but leaves the servers' connections open.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_is_refused_while_writes_are_acknowledged() {
    tell(&[|day| {
        day.expect("lead zk3", 0);
        for host in [2, 3] {
            day.world.on(host, BLOCK_SSH);
            day.world.on(host, "nft 'add rule inet off input tcp flags == syn reject with tcp reset'");
        }
        let (code, said) = give_up_all_but_zk1(day);
        assert_eq!(code, 5, "{said}");
        assert_says(&said, &["zk1 has just acknowledged a write"]);
    }]);
}

/// The survivor's host is cut off from the majority, so its probes find nothing.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_is_refused_beside_a_leader_that_only_the_operator_reaches() {
    tell(&[|day| {
        day.expect("lead zk3", 0);
        day.expect("stop zk1", 0);
        for host in [2, 3] {
            day.world.on(host, BLOCK_SSH);
            day.world.on(host, &format!("nft add rule inet off input ip saddr {} drop", address(1)));
        }
        let (code, said) = give_up_all_but_zk1(day);
        assert_eq!(code, 5, "{said}");
        assert_says(&said, &["zk3 leads an ensemble at"]);
    }]);
}

fn give_up_all_but_zk1(day: &Day<'_>) -> (i32, String) {
    day.world.hosts.write("main/inventories/prod.yaml", &inventory("prod", &[(1, 1)], PORTS[0]));
    run_in(day, "main", "deploy --gone 2 --gone 3 --yes")
}

/// The record outlived `remove`, and made a later recovery wait for the removed node's host.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn the_server_of_an_interrupted_add_is_named_until_it_is_removed() {
    tell(&[|day| {
        day.begin_change(Verb::Add(5), &[5], PORTS[0]);
        assert_says(&day.expect_in(Stale, "status", 10), &["membership change has started zk4 on"]);
        day.expect("remove zk4", 0);
        let file = day.world.on(3, "cat /data/server/zk3/conf/zkctl-cluster.json");
        assert!(!file.contains("joining"), "{file}");
    }]);
}

fn recover_and_let_the_majority_return(day: &mut Day<'_>) {
    day.happen(Away(&[2, 3]));
    let (code, said) = give_up_all_but_zk1(day);
    assert_eq!(code, 0, "{said}");
    expect(day, "create /recovered", 0);
    day.happen(Mend);
    harness::wait::until("the lost servers lead again", || {
        run_in(day, "main", "deploy --dry-run").1.contains("has come back")
    });
    assert_says(&expect(day, "deploy --gone 2 --gone 3 --yes", 5), &["leads a second ensemble"]);
}

/// `backup` copied a follower of the second ensemble, and `--keep` then deleted the good backups.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn an_old_inventory_does_not_lead_to_the_data_of_a_second_ensemble() {
    const BACKUP: &str = "backup --to . --keep 1 -i old.yaml";
    const EXPORT: &str = "data export /deleted --before-delete -i old.yaml";
    const COPY: &str = "data copy /acknowledged-000000 /copy --yes -i old.yaml";
    const IMPORT: &str = "data import saved.zk --to /imported --yes -i old.yaml";
    tell(&[|day| {
        recover_and_let_the_majority_return(day);
        day.world.hosts.write("main/old.yaml", &morning_inventory());
        expect(day, "create /deleted", 0);
        expect(day, "delete /deleted", 0);
        for line in [BACKUP, EXPORT] {
            assert_says(&expect(day, line, 0), &["the data of zk2 is not used"]);
        }
        let backup = day.world.newest_backup("main").unwrap();
        expect(day, "data export /recovered --to saved.zk", 0);
        for line in [COPY, IMPORT] {
            assert_says(&expect(day, line, 8), &["was recovered without this node"]);
        }

        day.world.on(1, BLOCK_SSH);
        for line in [BACKUP, EXPORT, COPY, IMPORT, "deploy --yes -i old.yaml"] {
            assert_says(&expect(day, line, 8), &["came back and formed a second ensemble"]);
        }

        // This project has no record until one of its backups reaches the survivor.
        day.world.hosts.write("stale/old.yaml", &morning_inventory());
        let (code, said) = run_in(day, "stale", "backup zk2 --to ../main --keep 1 -i old.yaml");
        assert!(
            code == 0 && said.contains(&format!("is the last backup of zk1 on {}", address(1))),
            "{said}"
        );
        for host in [2, 3] {
            day.world.on(host, BLOCK_SSH);
        }
        let (code, said) = run_in(day, "stale", COPY);
        assert!(code == 8 && said.contains("both act as leaders"), "{said}");
        for host in [2, 3] {
            day.world.on(host, "nft delete table inet off");
        }
        for cause in ["both act as leaders", "came back and formed a second ensemble"] {
            for line in [BACKUP, EXPORT, COPY, "recover /deleted --yes -i old.yaml"] {
                let (code, said) = run_in(day, "stale", line);
                assert!(code == 8 && said.contains(cause), "{line}: {said}");
            }
            day.world.on(1, "nft delete table inet off");
            assert_eq!(run_in(day, "stale", BACKUP).0, 0);
            day.world.on(1, BLOCK_SSH);
        }

        day.world.on(1, "nft delete table inet off");
        expect(day, "stop zk2 zk3 --force --yes -i old.yaml", 0);
        day.world.on(1, BLOCK_SSH);
        for line in [&format!("{BACKUP} zk2"), EXPORT] {
            assert_says(&expect(day, line, 8), &["whose data may be outdated"]);
        }

        day.world.on(1, "nft delete table inet off");
        expect(day, &format!("restore {backup} --confirm prod"), 0);
        expect(day, "get /recovered", 0);
    }]);
}

/// The planner trusted the member lists of the returned nodes, and gave them back to the survivor.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_node_that_was_given_up_joins_only_as_a_new_server() {
    tell(&[
        |day| {
            recover_and_let_the_majority_return(day);
            for (id, new_id) in [(2, 2), (3, 7)] {
                let add = format!("add zk{id} --id {new_id} --host {} --yes", address(id));
                assert_says(&expect(day, &add, 1), &[&format!("--set-aside zk{id}")]);
                expect(day, &format!("{add} --set-aside zk{id}"), 0);
                assert_says(&day.world.on(id, &format!("ls /data/disk2/zk{id}")), &["version-2.set-aside-"]);
            }
            expect(day, "restart --yes", 0);
            expect(day, "status", 0);
            expect(day, "get /recovered", 0);
        },
        |day| {
            recover_and_let_the_majority_return(day);
            let restart = day.world.command("main", &["restart", "--yes"]).output().unwrap();
            assert_says(&String::from_utf8([restart.stdout, restart.stderr].concat()).unwrap(), &["DANGER"]);
            expect(day, &format!("create /majority --server {}:2181", address(2)), 0);
            day.world.hosts.write("main/old.yaml", &morning_inventory());
            expect(day, "stop zk2 zk3 --force --yes -i old.yaml", 0);
            assert_says(&expect(day, "start -i old.yaml", 8), &["was recovered without this node"]);
            // The way back to the data of the majority.
            expect(day, "destroy --data --confirm prod", 0);
            expect(day, "deploy --yes -i old.yaml", 0);
            expect(day, "status", 0);
            expect(day, "get /recovered", 12);
            expect(day, "get /majority", 0);
        },
    ]);
}

/// `start` made a second ensemble of the lost nodes.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn nodes_that_stay_in_the_inventory_are_given_up_too() {
    tell(&[|day| {
        day.expect("stop zk2 zk3 --force", 0);
        day.happen(Away(&[2, 3]));
        expect(day, "deploy --gone 2 --gone 3 --yes", 4);
        expect(day, "create /recovered", 0);
        day.happen(Mend);
        day.world.on(1, BLOCK_SSH);
        assert_says(&expect(day, "start", 8), &["was recovered without zk2, zk3"]);
        day.world.hosts.write("stale/inventories/prod.yaml", &morning_inventory());
        for (line, wanted) in [("start", 8), ("status", 4)] {
            assert_eq!(run_in(day, "stale", line).0, wanted, "{line} in a project without the record");
        }
        day.world.on(1, "nft delete table inet off");
        assert_says(&expect(day, "start", 8), &["was recovered without this node"]);
        expect(day, "deploy --set-aside zk2,zk3 --yes", 0);
        expect(day, "lead zk2 --yes", 0);
        expect(day, "status", 0);
        expect(day, "get /recovered", 0);
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_without_a_record_is_inferred_from_the_member_lists() {
    tell(&[|day| {
        recover_and_let_the_majority_return(day);
        day.world.on(1, r#"sed -i 's/"deployed"/"unread"/' /data/server/zk1/conf/zkctl-cluster.json"#);
        let add = format!("add zk2 --id 2 --host {} --yes", address(2));
        assert_says(&expect(day, &add, 1), &["--set-aside zk2"]);
        expect(day, &format!("{add} --set-aside zk2"), 0);
        expect(day, "get /recovered", 0);
    }]);
}

/// A repeated move started its former servers as a second ensemble.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_move_does_not_start_the_servers_that_were_given_up() {
    tell(&[|day| {
        day.begin_move();
        day.expect(&format!("{MOVE} --keep-old"), 0);
        day.expect("stop --force", 0);
        day.happen(Away(&[4, 5]));
        day.world.on(3, "rm -r /data/server/zk6 /data/disk[12]/zk6");
        expect(day, "deploy -i inventories/prod.yaml --gone 6,7,8 --allow-older --yes", 0);
        expect(day, "create /recovered", 0);
        day.happen(Mend);
        assert_says(&expect(day, &format!("{MOVE} --yes"), 1), &["--set-aside zk7,zk8"]);
        expect(day, &format!("{MOVE} --yes --set-aside zk7,zk8"), 0);
        expect(day, "status", 0);
        expect(day, "get /recovered", 0);
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_new_server_that_is_declared_lost_holds_up_no_recovery() {
    tell(&[|day| {
        day.begin_change(Verb::Add(5), &[5], PORTS[0]);
        day.happen(Away(&[5]));
        day.expect("remove zk4 --gone", 0);
        day.happen(Lose(&[2, 3], Both));
        day.expect("deploy --gone 2 --gone 3", 0);
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn the_operator_chooses_between_nodes_that_were_recovered_separately() {
    tell(&[|day| {
        day.happen(Away(&[2, 3]));
        assert_eq!(give_up_all_but_zk1(day).0, 0);
        day.happen(Away(&[1]));
        day.world.bring_back(2);
        day.world.hosts.write("main/inventories/prod.yaml", &inventory("prod", &[(2, 2)], PORTS[0]));
        expect(day, "deploy --gone 1 --gone 3 --yes", 0);
        expect(day, "create /second", 0);
        day.world.bring_back(1);
        let add = format!("add zk1 --id 1 --host {} --yes", address(1));
        assert_says(&expect(day, &add, 1), &["recovered separately"]);
        expect(day, &format!("{add} --set-aside zk1"), 0);
        expect(day, "status", 0);
        expect(day, "get /second", 0);
    }]);
}

/// A colleague's project has no record, and the inventory's only survivor has left the recovered ensemble.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_removed_survivor_keeps_the_lost_nodes_from_starting() {
    tell(&[|day| {
        day.expect("stop zk2 zk3 --force", 0);
        day.happen(Away(&[2, 3]));
        assert_eq!(give_up_all_but_zk1(day).0, 0);
        expect(day, &format!("add zk4 --id 4 --host {} --yes", address(5)), 0);
        expect(day, "remove zk1 --yes", 0);
        day.happen(Mend);
        day.world.hosts.write("stale/inventories/prod.yaml", &morning_inventory());
        for line in ["start zk2 zk3", "deploy --yes"] {
            let (code, said) = run_in(day, "stale", line);
            assert_eq!(code, 8, "{line}: {said}");
            assert_says(&said, &["zk1 has since been removed from the recovered ensemble"]);
        }
    }]);
}

/// The survivor of the first recovery was started beside that of the second, which zkctl then advised to stop.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_survivor_is_not_started_beside_the_ensemble_of_a_later_recovery() {
    tell(&[|day| {
        day.happen(Away(&[2, 3]));
        assert_eq!(give_up_all_but_zk1(day).0, 0);
        expect(day, "stop --force --yes", 0);
        day.happen(Away(&[1]));
        day.world.bring_back(2);
        day.world.hosts.write("stale/inventories/prod.yaml", &inventory("prod", &[(2, 2)], PORTS[0]));
        assert_eq!(run_in(day, "stale", "deploy --gone 1 --gone 3 --yes").0, 0);
        day.world.bring_back(1);
        assert_says(&expect(day, "start", 8), &["which another recovery has created"]);
    }]);
}

/// Seed 172100154. The plan did not say that the ensemble goes on without the writes of the second one.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn setting_a_second_ensemble_aside_announces_the_loss_of_its_writes() {
    tell(&[|day| {
        const DEPLOY: &str = "deploy --gone 1 --gone 2";
        day.tell(&[Happens(Away(&[1, 2]))]);
        assert_says(&day.expect(&format!("replace zk2 --host {}", address(4)), 5), &[DEPLOY]);
        // Against the advice, the lost nodes stay in the inventory.
        day.expect(DEPLOY, 4);
        day.tell(&[Happens(Mend), Runs(Main, Verb::Deploy)]);
        assert_says(
            day.transcript(),
            &["as part of a second ensemble, clients will no longer see those writes"],
        );
        day.assert_whole();
    }]);
}
