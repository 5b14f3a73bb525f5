//! Bad days that were reported or found. `Day::expect` and `Day::tell` assert the explorer's rules after each command.

mod epochs;
mod second_ensembles;
mod survivors;

use std::fs;

use super::day::Day;
use super::in_world;
use super::story::Checkout::{Copy, Fresh, Main, Stale};
use super::story::Disks::{Both, Data, Log};
use super::story::Event::{Away, Clone, Fill, Leftovers, Lose, Mend, Unmount};
use super::story::Move::{Happens, Interrupts, Runs};
use super::story::Verb;
use super::world::{BLOCK_SSH, PORTS, address, inventory, morning_inventory};

const BREAK_PROBES: &str =
    "mount -t tmpfs tools /usr/local/bin; echo 'exit 127' >/usr/local/bin/bash; chmod +x /usr/local/bin/bash";

/// The days share a world, which takes longer to build than a day lasts.
fn tell(days: &[fn(&mut Day<'_>)]) {
    in_world(|world| days.iter().for_each(|day| day(&mut Day::begin(world))));
}

#[track_caller]
fn assert_says(said: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(said.contains(part), "{part} in\n{said}"));
}

/// Runs a command for which the day's rules do not hold. Returns its exit code and its messages.
fn run_in(day: &Day<'_>, checkout: &str, line: &str) -> (i32, String) {
    let output = day.world.command(checkout, &line.split(' ').collect::<Vec<_>>()).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Like `Day::expect`, but without the day's rules, which assume one ensemble.
#[track_caller]
fn expect(day: &Day<'_>, line: &str, wanted: i32) -> String {
    let (code, said) = run_in(day, "main", line);
    assert_eq!(code, wanted, "{line}: {said}");
    said
}

/// As if an earlier release had deployed the ensemble.
fn remove_marks(day: &Day<'_>) {
    (1..=3).for_each(|host| {
        drop(
            day.world
                .on(host, "rm /data/disk[12]/zk*/version-2/zkctl-owner /data/server/zk*/conf/zkctl-marked"),
        )
    });
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn no_command_takes_what_is_anothers() {
    tell(&[copies_of_the_inventory, hosts_with_other_data]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn unmarked_and_copied_disks_have_owners_too() {
    tell(&[
        directories_of_an_earlier_release,
        swapped_disks,
        leftovers_on_the_new_host,
        only_leftovers_survive,
        copied_disks,
        marks_of_an_earlier_id,
        directories_in_use_by_apache,
        directory_that_cannot_be_read,
        database_that_a_leader_has_replaced,
    ]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn recovery_keeps_the_newest_data() {
    tell(&[
        disks_that_are_not_mounted,
        stale_voter_and_current_observer,
        two_data_disks_are_lost,
        diverged_survivors,
        all_data_disks_are_lost,
    ]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn advice_leads_on_when_disks_fail_around_a_command() {
    tell(&[
        disks_are_lost_in_an_unfinished_replace,
        restart_with_a_full_disk,
        disks_are_lost_in_an_unfinished_move,
        disks_are_lost_before_a_move_has_started_servers,
    ]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn interrupted_commands_lose_nothing() {
    tell(&[
        old_inventory_in_an_unfinished_replace,
        full_disk_and_lost_host,
        old_inventory_after_a_move,
        restore_without_one_host,
        kept_directory,
        rollback_after_an_addition,
        replace_of_the_only_apache_server,
    ]);
}

fn copies_of_the_inventory(day: &mut Day<'_>) {
    let shares_logs = Copy { base: true, ports: true, data: true, txlog: false };
    let owner = "/data/disk2/zk1 is in use by another server of cluster `prod`";
    for (line, code) in [("check", 8), ("deploy --allow-move zk1", 1), ("destroy --data", 8)] {
        assert_says(&day.expect_in(shares_logs, line, code), &[owner]);
    }
    day.expect("stop zk1", 0);
    let said = day.expect_in(shares_logs, "deploy --set-aside zk1", 1);
    assert_says(
        &said,
        &["/data/disk2/zk1 belongs to zk1 of cluster `prod`, which is deployed in /data/server/zk1"],
    );
    day.expect("start", 0);

    let renamed = Copy { base: false, ports: false, data: false, txlog: false };
    for line in
        ["backup --to .", "data copy /acknowledged-000000 /x --prune", "data export /x --before-delete"]
    {
        assert_says(&day.expect_in(renamed, line, 8), &["belongs to cluster `prod`, not to `staging`"]);
    }
    day.world.hosts.write("main/renamed.yaml", &morning_inventory().replace("prod", "staging"));
    let (code, said) = run_in(day, "main", "shell -i renamed.yaml create /x");
    assert!(code == 8 && said.contains("belongs to cluster `prod`"), "{said}");
    let said = day.expect(&format!("replace zk3 --host {}", address(4)), 1);
    assert_says(&said, &["belongs to cluster `bystander`", "nothing was changed"]);
}

fn hosts_with_other_data(day: &mut Day<'_>) {
    for (marked, cause) in
        [(true, "holds the database of zk1 of cluster `test`"), (false, "a database of unknown origin")]
    {
        day.happen(Leftovers { host: 3, marked });
        let said = day.expect("deploy --allow-move zk3", 1);
        assert_says(&said, &[cause, "--set-aside zk3"]);
        assert!(!said.contains("zoo.cfg"), "the refusal comes with no diff:\n{said}");
        day.expect("destroy --data --dry-run", 8);
        day.expect("deploy --set-aside zk3", 0);
        day.world.on(3, "ls /data/disk2/zk3/version-2.set-aside-*/log.*");
    }
    day.assert_whole();
}

fn disks_that_are_not_mounted(day: &mut Day<'_>) {
    for disks in [Both, Log] {
        day.happen(Unmount(&[1, 2, 3], disks));
        assert_says(&day.expect_in(Fresh, "deploy", 1), &["an empty ensemble would be created"]);
        assert_says(&day.expect("restart", 1), &["mount them"]);
        day.happen(Mend);
        day.assert_whole();
    }
}

fn stale_voter_and_current_observer(day: &mut Day<'_>) {
    day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
    day.expect("stop zk1", 0);
    day.write();
    day.happen(Away(&[2, 3]));
    let line = day.give_up_hosts().unwrap();
    let said = day.expect(&line, 0);
    assert_says(&said, &["continues with the database of zk4", "ends with zxid 0x", "a second ensemble"]);
    day.assert_whole();

    let on_survivors = |day: &Day<'_>, script: &str| [1, 5].map(|host| day.world.on(host, script));
    on_survivors(day, BREAK_PROBES);
    assert_says(&day.expect("status", 0), &["no host could check whether"]);
    day.happen(Mend);
    harness::wait::until("the lost servers lead again", || {
        !day.world.command("main", &["status"]).output().unwrap().status.success()
    });
    assert_says(&day.expect("status", 10), &["has come back", "the server is in /data/server/zk"]);
    // From here on only the survivors' hosts can see it.
    for host in [1, 5] {
        fs::remove_file(day.world.path(host, "/usr/local/bin/bash")).unwrap();
    }
    on_survivors(day, "umount /usr/local/bin");
    for host in [2, 3] {
        day.world.on(
            host,
            "nft 'add table inet off; add chain inet off input { type filter hook input priority 0; }; \
                            add rule inet off input iif eth0 tcp dport 2181 reject with tcp reset'",
        );
    }
    for (line, code) in [("status", 10), ("check", 8), ("deploy --dry-run", 0)] {
        assert_says(&day.expect(line, code), &["was declared lost, but has come back"]);
    }
}

fn two_data_disks_are_lost(day: &mut Day<'_>) {
    day.happen(Lose(&[2, 3], Data));
    assert_says(
        &day.expect("deploy", 5),
        &["its database in /data/disk1/zk2 is gone", "`zkctl deploy --gone 2 --gone 3`"],
    );
    day.expect("deploy --gone 2 --gone 3", 0);
    day.assert_whole();
}

/// A host that keeps its configuration gets the disks of a test cluster, whose epoch is higher.
fn swapped_disks(day: &mut Day<'_>) {
    day.expect("stop", 0);
    let from = day.world.hosts.dir.join("leftovers").display().to_string();
    day.world
        .on(1, &format!("for n in 1 2; do rm -r /data/disk$n/zk1; cp -a {from}/$n /data/disk$n/zk1; done"));
    let said = day.world.on(1, "! /data/server/zk1/bin/zkServer.sh start 2>&1");
    assert_says(&said, &["holds the database of zk1 of cluster `test`"]);
    day.world.on(1, "rm /data/disk[12]/zk1/version-2/zkctl-owner");
    assert_says(&day.expect("deploy", 1), &["no leader of cluster `prod` has used the database's epoch"]);
    day.expect("deploy --set-aside zk1", 0);
    day.assert_whole();
}

/// The old server was started, and the command waited for a leader that rejected it.
fn old_inventory_in_an_unfinished_replace(day: &mut Day<'_>) {
    day.tell(&[Interrupts(Verb::Replace { node: 1, host: 5 }, 4)]);
    assert_says(&day.expect_in(Stale, "deploy", 1), &["gave id 2 to another server"]);
    assert_says(&day.expect_in(Stale, "destroy --data", 8), &["are current voters: zk1, zk3"]);
    day.expect(&format!("replace zk2 --host {}", address(5)), 0);
    day.assert_whole();
}

fn leftovers_on_the_new_host(day: &mut Day<'_>) {
    day.happen(Leftovers { host: 5, marked: true });
    let line = format!("replace zk3 --host {}", address(5));
    assert_says(&day.expect(&line, 1), &["start without it, run the command again with --set-aside zk3"]);
    day.expect(&format!("{line} --set-aside zk3"), 0);
    day.assert_whole();
}

/// The restart waited a minute for a write that the leader refused.
fn full_disk_and_lost_host(day: &mut Day<'_>) {
    day.tell(&[Happens(Fill(2, Log)), Happens(Away(&[3]))]);
    let said = day.expect("restart", 1);
    // The server with the longer log wins each election. The follower restarts first, and only a leader knows why writes are refused.
    let first = [1, 2].into_iter().find(|id| said.contains(&format!("[1/2] restart zk{id}"))).expect(&said);
    let leads = day
        .world
        .on(first, &format!("/data/server/zk{first}/bin/zkServer.sh status"))
        .contains("Mode: leader");
    let cause = if leads { "disks are full; make room" } else { "refuses every new session" };
    assert_says(&said, &[&format!("zk{first} ({}): it refuses writes", address(first)), cause]);
}

/// The advice was to go on with a test cluster's database.
fn only_leftovers_survive(day: &mut Day<'_>) {
    day.tell(&[Happens(Leftovers { host: 2, marked: false }), Happens(Lose(&[1, 3], Both))]);
    assert_says(&day.expect("deploy --gone 1 --gone 3", 1), &["a database of unknown origin"]);
    day.tell(&[Runs(Main, Verb::Deploy)]);
}

/// The advice was to mount the disks, and nothing else.
fn all_data_disks_are_lost(day: &mut Day<'_>) {
    day.tell(&[Happens(Lose(&[1, 2, 3], Data)), Runs(Main, Verb::Deploy)]);
    day.world.prepare("main", "status");
}

/// The old leader has logged a write that the others lack, and these have gone on without it.
fn let_survivors_diverge(day: &mut Day<'_>) {
    day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
    day.expect("lead zk1", 0);
    day.expect("stop zk4", 0);
    day.world.log_alone(1, &[2, 3]);
    day.expect("start zk2 zk3 zk4", 0);
}

fn diverged_survivors(day: &mut Day<'_>) {
    let_survivors_diverge(day);
    day.happen(Away(&[2, 3]));
    let line = day.give_up_hosts().unwrap();
    assert_says(&day.expect(&line, 5), &["the survivors have diverged", "--survivor NODE"]);
    assert_says(&day.expect(&format!("{line} --survivor zk1"), 0), &["continues with the database of zk1"]);
    day.world.on(5, "ls /data/disk[12]/zk4/version-2/zkctl.truncated.1");
    day.world.prepare("main", "shell stat /acknowledged-000001");
}

fn old_inventory_after_a_move(day: &mut Day<'_>) {
    day.tell(&[Interrupts(Verb::Move { keep_old: true }, 3)]);
    let said = day.expect("deploy", 1);
    assert_says(
        &said,
        &["is unfinished", "`zkctl move inventories/moved.yaml --from inventories/prod.yaml --keep-old`"],
    );
    assert!(!said.contains("zoo.cfg"), "the refusal comes with no diff:\n{said}");
    let said = day.expect("status", 10);
    assert!(said.contains("is unfinished") && !said.contains("zkctl deploy"), "{said}");
    day.tell(&[Runs(Main, Verb::Move { keep_old: true })]);
    let said = day.expect_in(Stale, "destroy --data", 0);
    assert_says(
        &said,
        &[
            "zk1 on 192.168.10.11: /data/server/zk1 is removed",
            "zk6 on 192.168.10.13 is not in the inventory",
        ],
    );
    day.expect("deploy", 0);
    day.assert_whole();
}

fn restore_without_one_host(day: &mut Day<'_>) {
    day.expect("backup --to .", 0);
    day.happen(Away(&[3]));
    // The first run has ended after it had barred this server.
    day.world
        .on(3, "cd /data/disk1/zk3; cp myid myid.before-restore; echo an unfinished zkctl restore >myid");
    day.expect(&format!("restore {}", day.world.newest_backup("main").unwrap()), 0);
    day.happen(Mend);
    assert_says(&day.expect("status", 10), &["`zkctl start zk3`; the server then receives the database"]);
    day.expect("start zk3", 0);
    day.assert_whole();
}

fn kept_directory(day: &mut Day<'_>) {
    day.expect("backup --to .", 0);
    let backup = day.world.newest_backup("main").unwrap();
    let said = day.expect(&format!("restore {backup} --to-time 2099-01-01T00:00:00Z"), 0);
    assert_says(
        &said,
        &[
            "warning: the backup was taken at",
            "the database in /data/disk1/zk1 and /data/disk2/zk1 is replaced",
        ],
    );
    let node = day.world.hosts.dir.join("main/zk1").display().to_string();
    day.world.on(
        1,
        &format!("mkdir {node}; cp -a /data/disk1/zk1 {node}/data; cp -a /data/disk2/zk1 {node}/elsewhere"),
    );
    let name = day.world.on(1, "cd /data/disk1/zk1; printf %s version-2.before-restore-*");
    let restore = format!("restore {node}/data/{name}");
    assert_says(&day.expect(&restore, 1), &["the directory contains no txn logs"]);
    day.expect(&format!("{restore} --log-dir {node}/elsewhere --dry-run"), 0);
    fs::rename(format!("{node}/elsewhere"), format!("{node}/txlog")).unwrap();
    day.expect(&restore, 0);
    day.world.prepare("main", "shell stat /acknowledged-000001");
    day.assert_whole();
}

fn rollback_after_an_addition(day: &mut Day<'_>) {
    day.tell(&[Runs(Main, Verb::Upgrade)]);
    day.expect(
        &format!("add zk4 --host {} --binary {}/next-release", address(5), day.world.hosts.dir.display()),
        0,
    );
    assert_says(
        &day.expect("rollback", 0),
        &["zk4: the node stays on release", "zkctl upgrade zk4 --binary FILE"],
    );
    assert_says(&day.expect_in(Stale, "destroy --data", 8), &["it names current voters: zk1, zk2, zk3"]);
}

fn copied_disks(day: &mut Day<'_>) {
    day.expect("stop zk1", 0);
    day.happen(Clone(1));
    day.expect("start", 0);
    let text = inventory("drill", &[(1, 5)], PORTS[0]);
    day.world.hosts.write("main/drill/inventories/drill.yaml", &text);
    for (line, code, part) in [
        ("deploy --yes --allow-move zk1", 1, "pass --adopt"),
        ("deploy --yes --adopt", 9, "--confirm drill"),
        ("deploy --adopt --confirm drill", 0, "takes over the database"),
        ("shell stat /acknowledged-000001", 0, ""),
        ("deploy --yes", 0, "nothing to change"),
    ] {
        let (exit, said) = run_in(day, "main/drill", line);
        assert!(exit == code && said.contains(part), "zkctl {line}: exit {exit}\n{said}");
    }
    day.world.prepare("main/drill", "stop --yes");
    day.assert_whole();
}

fn directories_of_an_earlier_release(day: &mut Day<'_>) {
    remove_marks(day);
    let is_marked = |day: &Day<'_>| day.world.path(1, "/data/disk2/zk1/version-2/zkctl-owner").exists();
    for line in ["status", "check", "deploy --dry-run --exit-code", "deploy"] {
        day.expect(line, 0);
        assert!(!is_marked(day), "after {line}");
    }
    day.expect("destroy", 0);
    assert!(is_marked(day));
    day.expect("deploy", 0);
    day.expect("stop", 0);
    remove_marks(day);
    let shares_disks = Copy { base: true, ports: true, data: false, txlog: false };
    for (line, code) in [("check", 8), ("deploy --set-aside zk1,zk2,zk3", 1), ("destroy --data", 8)] {
        assert_says(
            &day.expect_in(shares_disks, line, code),
            &["zk1 of cluster `prod`, which is deployed in /data/server/zk1"],
        );
    }
    day.expect("start", 0);
    day.expect("remove zk3", 0);
    remove_marks(day);
    day.expect(&format!("add zk3 --host {}", address(3)), 0);
    day.assert_whole();
}

/// An earlier release has destroyed the cluster and deployed it again, with a new id. Later a node gets the disks of a namesake.
fn marks_of_an_earlier_id(day: &mut Day<'_>) {
    let change_id = "sed -i 's/^cluster-id .*/cluster-id 1234/' /data/disk[12]/zk*/version-2/zkctl-owner";
    for host in 1..=3 {
        day.world.on(host, &format!("{change_id}; rm /data/server/zk*/conf/zkctl-marked"));
    }
    day.expect("status", 0);
    day.expect("stop zk1", 0);
    day.world.on(1, "! grep -x 'cluster-id 1234' /data/disk[12]/zk1/version-2/zkctl-owner");

    day.world.on(1, change_id);
    let namesake = "zk1 of another cluster that is also called `prod`";
    assert_says(&day.world.on(1, "! /data/server/zk1/bin/zkServer.sh start 2>&1"), &[namesake]);
    assert_says(&day.expect("start", 8), &[namesake]);
}

/// The server has no lock, and no file open before its first write.
fn directories_in_use_by_apache(day: &mut Day<'_>) {
    day.expect("stop zk1", 0);
    let settings =
        "dataDir = disk1/zk1\\ndataLogDir=/data/disk2/zk1\\nclientPort=5181\\nadmin.enableServer=false\\n";
    let server =
        "java -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.ZooKeeperServerMain own.cfg";
    day.world
        .on(1, &format!("cd /data; printf '{settings}' >own.cfg; {server} </dev/null >/dev/null 2>&1 &"));
    harness::wait::until("Apache's server listens", || day.world.hosts.listens("h1", 5181));
    for line in ["destroy --data", "start zk1"] {
        assert_says(&day.expect(line, 8), &["/data/disk1/zk1 is in use by another server", "own.cfg"]);
    }
}

fn directory_that_cannot_be_read(day: &mut Day<'_>) {
    day.happen(Leftovers { host: 5, marked: true });
    day.world.hosts.add_accounts("h5", "deploy", &[]);
    day.world.on(5, "rm -rf /data/server/.zkctl; chown deploy /data/server /data/disk[12]/zk1; chmod 700 /data/disk[12]/zk1/version-2");
    let text = inventory("drill", &[(1, 5)], PORTS[0]) + "ssh: { user: deploy }\n";
    day.world.hosts.write("main/drill/inventories/drill.yaml", &text);
    for line in ["deploy --yes", "destroy --data --confirm drill"] {
        let (code, said) = run_in(day, "main/drill", line);
        assert!(code == 8 && said.contains("may not read /data/disk2/zk1/version-2"), "{line}: {said}");
    }
}

/// Unmarked disks of another ensemble are below a node when its host boots, and win the election.
fn database_that_a_leader_has_replaced(day: &mut Day<'_>) {
    day.expect("stop", 0);
    let from = day.world.hosts.dir.join("leftovers").display().to_string();
    day.world
        .on(1, &format!("for n in 1 2; do rm -r /data/disk$n/zk1; cp -a {from}/$n /data/disk$n/zk1; done"));
    day.world.on(1, "rm /data/disk[12]/zk1/version-2/zkctl-owner");
    for host in [1, 2] {
        day.world.on(host, &format!("/data/server/zk{host}/bin/zkServer.sh start"));
    }
    harness::wait::until("status shows the replaced database", || {
        let output = day.world.command("main", &["status", "-o", "json"]).output().unwrap();
        String::from_utf8_lossy(&output.stdout).contains("/data/disk1/zk2/version-2/zkctl.replaced.*")
    });
}

/// With that server stopped, the plan had a reconfig, which the leader refused again and again.
fn replace_of_the_only_apache_server(day: &mut Day<'_>) {
    day.tell(&[Interrupts(Verb::Migrate(0), 4)]);
    day.expect(&format!("replace zk1 --host {}", address(5)), 0);
    day.assert_whole();
}

/// `deploy` advised `replace`, and `replace` advised `deploy`.
fn disks_are_lost_in_an_unfinished_replace(day: &mut Day<'_>) {
    day.tell(&[Interrupts(Verb::Replace { node: 1, host: 5 }, 2), Happens(Lose(&[1, 2, 3], Data))]);
    day.tell(&[Runs(Main, Verb::Deploy)]);
    day.world.prepare("main", "status");
}

/// Only new servers have the data, and the advice was a `deploy` that did not know of them.
fn disks_are_lost_in_an_unfinished_move(day: &mut Day<'_>) {
    day.tell(&[Interrupts(Verb::Move { keep_old: false }, 3), Happens(Lose(&[1, 2, 3], Both))]);
    day.tell(&[Runs(Main, Verb::Deploy)]);
    day.assert_whole();
}

/// `deploy` advised completing the move, and `move` advised `deploy`.
fn disks_are_lost_before_a_move_has_started_servers(day: &mut Day<'_>) {
    day.tell(&[
        Interrupts(Verb::Move { keep_old: true }, 2),
        Happens(Lose(&[1, 2, 3], Both)),
        Runs(Main, Verb::Deploy),
    ]);
}

/// The command waited a minute for a server that stayed out of the ensemble.
fn restart_with_a_full_disk(day: &mut Day<'_>) {
    day.happen(Fill(3, Data));
    assert_says(&day.expect("restart zk3", 1), &["its disk is full"]);
}

const MOVE: &str = "move inventories/moved.yaml --from inventories/prod.yaml";

/// Seed 139474322. The `move --gone` that the error advised was refused, because the survivor was not in the new inventory.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_survivor_outside_the_inventory_recovers_before_the_move() {
    tell(&[
        |day| {
            day.tell(&[Happens(Lose(&[1, 3], Data)), Runs(Main, Verb::Move { keep_old: false })]);
            day.assert_whole();
            day.expect(MOVE, 0);
            day.assert_whole();
        },
        |day| {
            let moved = inventory("prod", &[(6, 3), (7, 4), (8, 5)], PORTS[1]);
            day.world.hosts.write("main/inventories/moved.yaml", &moved);
            let_survivors_diverge(day);
            day.happen(Lose(&[2, 3], Both));
            let line = format!("{MOVE} --gone 2 --gone 3");
            assert_says(&day.expect(&line, 5), &[&format!("{line} --survivor NODE")]);
            let deploy = "deploy -i inventories/prod.yaml --gone 2 --gone 3 --survivor zk4";
            assert_says(&day.expect(&format!("{line} --survivor zk4"), 5), &[deploy]);
            day.expect(deploy, 0);
            day.assert_whole();
        },
    ]);
}

/// The old survivor was restarted as the only voter, but kept its old member list.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_survivor_outside_the_inventory_leaves_the_vote_to_a_new_node() {
    tell(&[|day| {
        day.begin_move();
        day.tell(&[Happens(Lose(&[1, 2], Both))]);
        let said = day.expect(&format!("{MOVE} --gone 1 --gone 2"), 0);
        assert!((6..=8).any(|id| said.contains(&format!("continues with the database of zk{id}"))), "{said}");
        day.assert_whole();
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_survivor_outside_the_inventory_can_be_chosen_in_an_unfinished_move() {
    tell(&[|day| {
        day.begin_move();
        day.tell(&[Happens(Lose(&[1, 2], Both))]);
        let deploy = "deploy -i inventories/prod.yaml --gone 1 --gone 2 --survivor zk3";
        assert_says(&day.expect(&format!("{MOVE} --gone 1 --gone 2 --survivor zk3"), 5), &[deploy]);
        day.expect(deploy, 0);
        day.expect(MOVE, 0);
        day.assert_whole();
    }]);
}

/// `deploy --gone` went on with the old survivor, although the new servers had later writes.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_compares_the_new_servers_of_an_unfinished_move() {
    const DEPLOY: &str = "deploy --gone 1 --gone 2";
    fn leave_the_survivor_behind(day: &mut Day<'_>) {
        day.expect("lead zk1", 0);
        day.begin_move();
        day.expect("stop zk3", 0);
        day.happen(Lose(&[1, 2], Both));
        assert_says(&day.expect(DEPLOY, 5), &[&format!("{MOVE} --gone 1 --gone 2")]);
    }
    tell(&[
        |day| {
            leave_the_survivor_behind(day);
            day.expect(&format!("{MOVE} --gone 1 --gone 2"), 0);
            day.assert_whole();
        },
        |day| {
            leave_the_survivor_behind(day);
            day.world.hosts.write("main/inventories/moved.yaml", "");
            assert_says(&day.expect(DEPLOY, 5), &["their inventory cannot be read"]);
            day.expect(&format!("{DEPLOY} --survivor zk3"), 0);
            harness::wait::until("a new server keeps a copy of the later writes", || {
                day.world.on(5, "ls /data/disk[12]/zk8/version-2").contains("zkctl.truncated.1")
            });
        },
        |day| {
            // No server can be ahead of the leader.
            day.expect("lead zk3", 0);
            day.begin_move();
            day.happen(Lose(&[1, 2], Both));
            day.expect(DEPLOY, 0);
            day.expect(MOVE, 0);
            day.assert_whole();
        },
    ]);
}

/// Only the directory in which a move had begun knew of its new servers, and none knew of those of an `add`.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_from_another_directory_finds_the_new_servers() {
    const DEPLOY: &str = "deploy --gone 1 --gone 2";
    tell(&[
        |day| {
            day.expect("lead zk1", 0);
            day.begin_move();
            day.expect("stop zk3", 0);
            day.happen(Lose(&[1, 2], Both));
            assert_says(&day.expect_in(Stale, DEPLOY, 5), &["its new servers (zk6 on", "--survivor NODE"]);
            day.expect(&format!("{MOVE} --gone 1 --gone 2"), 0);
            day.assert_whole();
        },
        |day| {
            day.expect("lead zk1", 0);
            day.begin_change(Verb::Add(5), &[5], PORTS[0]);
            day.expect("stop zk3", 0);
            day.happen(Lose(&[1, 2], Both));
            assert_says(&day.expect_in(Stale, DEPLOY, 5), &["may have writes that the old nodes lack"]);
            day.expect(DEPLOY, 0);
            day.assert_whole();
            let file = day.world.on(3, "cat /data/server/zk3/conf/zkctl-cluster.json");
            assert!(!file.contains("joining"), "{file}");
        },
        |day| {
            day.expect("lead zk3", 0);
            day.begin_move();
            day.happen(Lose(&[1, 2], Both));
            day.happen(Away(&[5]));
            for checkout in [Main, Stale] {
                assert_says(&day.expect_in(checkout, DEPLOY, 5), &["zk8: its host cannot be reached"]);
            }
            day.expect(&format!("{DEPLOY} --survivor zk3"), 0);
        },
    ]);
}

/// `--gone` for a server also gave up its replacement.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_gives_up_only_the_new_servers_that_it_names() {
    const DEPLOY: &str = "deploy --gone 1 --gone 2";
    tell(&[
        |day| {
            day.expect("lead zk3", 0);
            day.begin_change(Verb::Replace { node: 1, host: 5 }, &[5], PORTS[0]);
            day.happen(Away(&[1, 2, 5]));
            day.world.hosts.write("main/inventories/prod.yaml", &inventory("prod", &[(3, 3)], PORTS[0]));
            assert_says(&day.expect(DEPLOY, 5), &["its new servers may have the newest data", &address(5)]);
        },
        |day| {
            day.expect("lead zk3", 0);
            day.begin_change(Verb::Add(5), &[5], PORTS[0]);
            day.happen(Lose(&[1, 2], Both));
            day.world.on(5, BLOCK_SSH);
            assert_says(&day.expect_in(Stale, DEPLOY, 5), &["permanently lost, add --gone 4"]);
            let give_up = format!("{DEPLOY} --gone 4");
            assert_says(&day.expect_in(Stale, &give_up, 4), &["zk4 cannot be treated as permanently lost"]);
            let choose = format!("{DEPLOY} --survivor zk3");
            assert_says(&day.expect_in(Stale, &choose, 4), &["zk4 cannot be treated as permanently lost"]);
            day.happen(Away(&[5]));
            day.expect_in(Stale, &give_up, 0);
        },
    ]);
}

/// After a reconfig, the list of the survivor that leaves has a later version than that of the recovery.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_survivor_outside_the_inventory_does_not_bring_back_the_lost_voters() {
    tell(&[|day| {
        day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
        day.happen(Lose(&[2, 3], Both));
        let text = day.world.hosts.read("main/inventories/prod.yaml").replace(", role: observer", "");
        let kept: String = text.split_inclusive('\n').filter(|line| !line.contains("name: zk1")).collect();
        day.world.hosts.write("main/inventories/prod.yaml", &kept);
        day.expect("deploy --gone 2 --gone 3 --survivor zk4", 0);
        day.assert_whole();
    }]);
}

/// Seed 438568038. Apache ZooKeeper refused to start as the only voter beside observers.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_completes_an_interrupted_migration_to_apache() {
    tell(&[|day| {
        day.tell(&[Interrupts(Verb::Migrate(0), 1), Happens(Lose(&[2, 3], Log)), Runs(Main, Verb::Deploy)]);
        day.assert_whole();
        day.world.on(1, "pgrep -f '[Q]uorumPeerMain.*/server/zk1/'");
    }]);
}

/// The only voter was restarted with a list that Apache ZooKeeper refuses.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_single_apache_server_grows_to_an_ensemble() {
    tell(&[|day| {
        day.expect("remove zk3", 0);
        day.expect("remove zk2", 0);
        day.expect("deploy", 0);
        let (file, archive) = ("main/inventories/prod.yaml", day.world.apache_archive());
        let setting = format!("apache: {{ archive: {}, heap: 96 }}\n", archive.display());
        day.world.hosts.write(file, &(setting + &day.world.hosts.read(file)));
        day.expect("migrate --to apache", 4);
        day.expect("migrate --to apache", 0);
        assert_says(&day.world.on(1, "ps -eo comm"), &["java"]);
        day.expect(&format!("add zk4 --host {}", address(5)), 0);
        day.assert_whole();
    }]);
}

/// Seed 438568193. The recovery failed halfway, and blamed the servers' release.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_recovery_in_a_move_does_not_keep_the_old_servers() {
    tell(&[|day| {
        day.begin_change(Verb::Move { keep_old: true }, &[3, 4, 5], PORTS[1]);
        day.happen(Lose(&[1, 2], Log));
        let recovery = format!("{MOVE} --gone 1 --gone 2");
        let said = day.expect(&format!("{recovery} --keep-old"), 8);
        assert_says(&said, &["leave out --keep-old", "nothing was changed"]);
        let said = day.expect(&format!("{recovery} --keep-old --survivor zk6 --allow-older"), 8);
        assert_says(&said, &["--allow-older --gone 1 --gone 2 --survivor zk6`"]);
        day.expect(&recovery, 0);
        day.assert_whole();
    }]);
}

/// Seed 139474277. The command waited a minute for a write through a learner, which does not know why the leader refuses it.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn no_restart_of_a_learner_waits_for_full_disks() {
    tell(&[|day| {
        day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
        day.expect("lead zk2", 0);
        day.expect("stop zk3", 0);
        day.tell(&[Happens(Fill(1, Both))]);
        assert_says(&day.expect("restart zk4", 1), &["refuses every new session"]);
        assert_says(&day.expect("restart zk1", 1), &["disks are full; make room"]);
    }]);
}

/// Apache's server restarted its election without end, because the others' member list had a later version.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn the_way_back_to_apache_is_open_after_a_membership_change() {
    tell(&[|day| {
        day.tell(&[Runs(Main, Verb::Add(5)), Interrupts(Verb::Migrate(0), 9)]);
        assert_says(&day.expect("status", 0), &["Apache 3.9"]);
        day.assert_whole();
    }]);
}

/// Seed 738473206. The error said that no node had data, although two could not be asked.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn hosts_that_are_away_may_have_the_last_database() {
    tell(&[|day| {
        day.tell(&[Happens(Lose(&[1, 2, 3], Both)), Happens(Away(&[2, 3]))]);
        assert_says(&day.expect("deploy", 1), &["no reachable node has data", "bring back zk2, zk3"]);
        day.tell(&[Runs(Main, Verb::Deploy)]);
        day.world.prepare("main", "status");
    }]);
}

/// Seed 738473295. The command waited three times for the server with the full disk, and left the releases mixed.
#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn no_upgrade_begins_that_a_full_disk_would_stop() {
    tell(&[|day| {
        let upgrade = format!("upgrade --binary {}/next-release", day.world.hosts.dir.display());
        day.expect("lead zk3", 0);
        day.tell(&[Happens(Fill(2, Both))]);
        harness::wait::until("zk2 has left the ensemble", || run_in(day, "main", "status").0 != 0);
        let said = day.expect(&upgrade, 1);
        assert_says(&said, &["zk2: its disk is full", "nothing was changed"]);
        assert!(!said.contains("started a moment ago"), "{said}");
        day.expect(&format!("{upgrade} zk1"), 0);
        day.world.mend_disks();
        day.assert_whole();
        day.expect(&upgrade, 0);
        day.assert_whole();
    }]);
}
