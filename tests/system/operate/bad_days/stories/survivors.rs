//! Recoveries that are resumed, and those whose survivors are observers or are outside the inventory.

use super::{assert_says, expect, tell};
use crate::operate::bad_days::day::Day;
use crate::operate::bad_days::story::Disks::{self, Both, Data, Log};
use crate::operate::bad_days::story::Event::{Away, Lose};
use crate::operate::bad_days::story::Verb;
use crate::operate::bad_days::world::{BLOCK_SSH, PORTS, address, inventory};

/// While a learner still served, the survivors were not compared, and the stale voter went on.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_compares_survivors_that_have_not_noticed_the_loss() {
    tell(&[|day| {
        day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
        let file = "main/inventories/prod.yaml";
        let patient = day
            .world
            .hosts
            .read(file)
            .replace("tickTime: 500", "tickTime: 500, syncLimit: 240, zkctl.leader.silenceMs: 'off'");
        day.world.hosts.write(file, &patient);
        day.expect("deploy", 0);
        day.expect("stop zk1", 0);
        expect(day, "create /late", 0);
        expect(day, &format!("get /late --server {}:2181", address(5)), 0);
        for host in [2, 3] {
            day.world.on(host, BLOCK_SSH);
            day.world.on(host, "nft add rule inet off input iif eth0 drop");
        }
        let_zk4_vote_instead_of_zk2_and_zk3(day);
        expect(day, "deploy --gone 2 --gone 3 --yes", 0);
        expect(day, "get /late", 0);
    }]);
}

/// The observer's outdated cluster file brought the lost nodes back into every command.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn an_observer_that_missed_a_recovery_does_not_bring_back_the_lost_nodes() {
    tell(&[|day| {
        day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
        day.expect(&format!("add-observer zk5 --host {}", address(4)), 0);
        day.happen(Away(&[2, 3, 4]));
        let_zk4_vote_instead_of_zk2_and_zk3(day);
        assert_says(
            &expect(day, "deploy --gone 2 --gone 3 --yes", 5),
            &["zk5 cannot be reached", "--gone 5"],
        );
        expect(day, "deploy --gone 2 --gone 3 --gone 5 --yes", 4);
        day.world.bring_back(4);
        expect(day, "deploy --set-aside zk5 --yes", 0);
        expect(day, "status", 0);
        expect(day, "deploy --yes", 0);
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn an_observer_that_an_interrupted_recovery_has_not_restarted_joins_later() {
    tell(&[|day| {
        day.expect(&format!("add zk4 --host {}", address(5)), 0);
        day.expect(&format!("add-observer zk5 --host {}", address(4)), 0);
        day.expect("stop zk5", 0);
        day.world.on(4, "tar -C /data -cf /data/before.tar server/zk5/conf disk1/zk5 disk2/zk5");
        day.happen(Away(&[2, 3]));
        let text = day.world.hosts.read("main/inventories/prod.yaml");
        day.world.hosts.write("main/inventories/prod.yaml", &without_zk2_and_zk3(&text));
        expect(day, "deploy --gone 2 --gone 3 --yes", 0);

        // The observer gets back the files that it had before the recovery.
        expect(day, "stop zk5 --yes", 0);
        day.world.on(4, "rm -r /data/disk[12]/zk5 && tar -C /data -xf /data/before.tar");
        day.world.on(4, "/data/server/zk5/bin/zkServer.sh start");
        expect(day, "deploy --gone 2 --gone 3 --yes", 0);
        expect(day, "status", 0);
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_that_has_failed_on_an_observer_is_resumed() {
    tell(&[|day| {
        day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
        day.happen(Away(&[2, 3]));
        let_zk4_vote_instead_of_zk2_and_zk3(day);
        // The step fails on the observer, where the stored list cannot be renamed.
        let obstacle = "/data/disk1/zk4/version-2/zkctl.members.before";
        day.world.on(5, &format!("mkdir {obstacle}"));
        assert_says(&expect(day, "deploy --gone 2 --gone 3 --yes", 4), &["renaming"]);
        day.world.on(5, &format!("rmdir {obstacle}"));

        expect(day, "create /after", 0);
        expect(day, "deploy --gone 2 --gone 3 --yes", 0);
        expect(day, "status", 0);
        expect(day, &format!("get /after --server {}:2181", address(5)), 0);
    }]);
}

/// zk1 had the new list and zk4 the old one, so each was an observer by its own list, and the repeated command planned no step.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_that_has_failed_on_the_newest_survivor_is_resumed() {
    tell(&[|day| {
        // No reconfig may precede the loss, so the observer is a founding member.
        expect(day, "destroy --data --confirm prod", 0);
        let nodes = inventory("prod", &[(1, 1), (2, 2), (3, 3), (4, 5)], PORTS[0]);
        day.world.hosts.write("main/inventories/prod.yaml", &nodes.replace("id: 4", "id: 4, role: observer"));
        expect(day, "deploy --yes", 0);
        expect(day, "stop zk1 --yes", 0);
        expect(day, &format!("create /late --server {}:2181", address(5)), 0);
        day.happen(Away(&[2, 3]));
        let_zk4_vote_instead_of_zk2_and_zk3(day);
        // A mount point cannot be replaced.
        let zoo_cfg = "/data/server/zk4/conf/zoo.cfg";
        day.world.on(5, &format!("mount --bind {zoo_cfg} {zoo_cfg}"));
        assert_says(&expect(day, "deploy --gone 2 --gone 3 --yes", 4), &["its files could not be written"]);
        day.world.on(5, &format!("umount {zoo_cfg}"));

        assert_says(&expect(day, "deploy --gone 2 --gone 3 --yes", 0), &["with the database of zk4"]);
        expect(day, &format!("get /late --server {}:2181", address(1)), 0);
    }]);
}

/// The repeated command refused `--gone` for the servers that its first run had restarted.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_from_lost_disks_is_resumed_by_the_same_command() {
    fn resume(day: &mut Day<'_>, disks: Disks, step: usize) {
        let recovery = "deploy --gone 2 --gone 3";
        day.happen(Lose(&[2, 3], disks));
        day.interrupt(recovery, step);
        day.expect(recovery, 0);
        day.assert_whole();
        assert_says(&day.expect(recovery, 0), &["--gone 2 is ignored", "nothing to change"]);
    }
    tell(&[|day| resume(day, Both, 2), |day| resume(day, Data, 2), |day| resume(day, Log, 3)]);
}

/// The recovery took the two names for two servers, and asked for the inventory that it already had.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_continues_with_a_new_server_under_another_ssh_name() {
    tell(&[|day| {
        day.expect("lead zk1", 0);
        day.begin_change(Verb::Add(5), &[5], PORTS[0]);
        day.expect("stop zk3", 0);
        day.happen(Lose(&[1, 2], Both));
        let rename = format!(r#"s/"host": "{}"/"host": "former-name"/"#, address(5));
        for (host, node) in [(3, "zk3"), (5, "zk4")] {
            let file = format!("/data/server/{node}/conf/zkctl-cluster.json");
            assert_says(
                &day.world.on(host, &format!("sed -i '{rename}' {file}; cat {file}")),
                &["former-name"],
            );
        }
        day.expect("deploy --gone 1 --gone 2", 0);
        day.assert_whole();
    }]);
}

/// The plan had no step, because no survivor was a voter.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn an_apache_observer_goes_on_alone() {
    tell(&[|day| {
        expect(day, "destroy --data --confirm prod", 0);
        let archive = day.world.apache_archive().display().to_string();
        let engine = format!("engine: apache\napache: {{ archive: {archive}, heap: 96 }}\n");
        let nodes =
            inventory("prod", &[(2, 2), (3, 3), (4, 5)], PORTS[0]).replace("id: 4", "id: 4, role: observer");
        day.world.hosts.write("main/inventories/prod.yaml", &(engine + &nodes));
        expect(day, "deploy --yes", 0);
        expect(day, &format!("create /late --server {}:2181", address(5)), 0);
        day.happen(Away(&[2, 3]));
        let_zk4_vote_instead_of_zk2_and_zk3(day);
        expect(day, "deploy --gone 2 --gone 3 --yes", 0);
        expect(day, "get /late", 0);
    }]);
}

/// The outsider's list had the highest version, so the recovery failed after its first step.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_ignores_the_list_of_a_survivor_outside_the_inventory() {
    fn recover_after(day: &mut Day<'_>, command: &str) {
        day.expect(&format!("{command} zk4 --host {}", address(5)), 0);
        day.happen(Away(&[2, 3]));
        day.world.hosts.write("main/inventories/prod.yaml", &inventory("prod", &[(1, 1), (5, 4)], PORTS[0]));
        expect(day, "deploy --gone 2 --gone 3 --survivor zk1 --yes", 0);
        expect(day, "status", 0);
    }
    tell(&[|day| recover_after(day, "add"), |day| recover_after(day, "add-observer")]);
}

fn without_zk2_and_zk3(inventory: &str) -> String {
    let stays = |line: &&str| !line.contains("name: zk2") && !line.contains("name: zk3");
    inventory.split_inclusive('\n').filter(stays).collect()
}

fn let_zk4_vote_instead_of_zk2_and_zk3(day: &Day<'_>) {
    let rest = without_zk2_and_zk3(&day.world.hosts.read("main/inventories/prod.yaml"));
    day.world.hosts.write("main/inventories/prod.yaml", &rest.replacen(", role: observer", "", 1));
}
