//! Follows the guide in page order, as a reader does who migrates from Debian's ZooKeeper, and ends with the way back.
//!
//! The `console` blocks must print what the pages show. Steps that a page describes in words are quoted here, so a page that no
//! longer has them fails the test.

mod reader;

use super::installations::install;
use super::{ALL, HOSTS, SPARE, until_serving};
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::wait::until;
use reader::{Page, Reader};

#[test]
#[ignore = "boots seven hosts, and restarts their servers many times: make gate-guide"]
fn the_guide_is_true_from_page_to_page() {
    let [start, connect, deploy, migrate, monitor, members, upgrade, patch, ci, backup, undo, down] =
        Page::all();

    let empty_hosts = SystemdHosts::boot(&HOSTS);
    let reader = Reader::new(&empty_hosts, "zk-demo");
    reader.follow(&start);
    reader.follow(&connect);
    reader.follow(&ci);
    reader.run(start.quote("zkctl destroy -i inventories/local.yaml --data --confirm local"));
    deploy_and_go_back(&empty_hosts, &deploy, &patch);
    drop(empty_hosts);

    let world = SystemdHosts::boot(&[HOSTS[0], HOSTS[1], HOSTS[2], SPARE]);
    install(&world, &HOSTS, include_str!("installations/debian.sh"));
    until_serving(&world, &ALL);
    let mut reader = Reader::new(&world, "migrated").on_ensemble("zookeeper", SPARE.1);
    let (migration, way_back) = migrate.split_at_heading("Go back");
    reader.follow(&migration);
    expect_engine(&reader, &migration, "zkctl.");

    reader.follow(&monitor);
    set_up_metrics(&reader, &world, &monitor);
    change_members(&reader, &world, &members);
    reader.install_another_build();
    reader.follow(&upgrade);
    reader.follow(&backup);
    reader.follow(&undo);
    reader.run(&format!("{} --yes", down.quote("zkctl stop zk2 zk3 --force")));
    until("zk1 has lost its quorum", || reader.try_run("zkctl status").stdout.contains("0 of 3 voters"));
    reader.follow(&down);

    go_back_to_apache(&reader, &world, &way_back);
    expect_engine(&reader, &migration, "Apache ");
    assert_eq!(reader.run("zkctl get /jobs/nightly/schedule --quiet"), "04:00");
    a_killed_apache_server_is_told_from_a_stopped_one(&reader, &world);
}

fn a_killed_apache_server_is_told_from_a_stopped_one(reader: &Reader<'_>, world: &SystemdHosts) {
    let note = "zk1: its server has exited, but zkctl did not stop it";
    world.on("zk1", "kill -9 $(cat /run/zookeeper/zookeeper.pid)");
    until("status names the killed server", || reader.try_run("zkctl status").stdout.contains(note));
    reader.run("zkctl start zk1 --yes && zkctl stop zk1 --yes");
    let said = reader.try_run("zkctl status").expect(10).stdout;
    assert!(!said.contains(note), "{said}");
}

fn deploy_and_go_back(world: &SystemdHosts, page: &Page, patch: &Page) {
    for host in ALL {
        world.add_user(host, "deploy");
        world.on(host, "echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy");
    }
    let reader = Reader::new(world, "deployed");
    let said = reader.follow(page);

    page.quote("Add the printed `cluster_id` line to the inventory");
    let cluster_id = said.lines().find(|line| line.starts_with("cluster_id: ")).unwrap();
    reader.edit("prod", "\nnodes:", &format!("\n{cluster_id}\nnodes:"));
    reader.edit("prod", page.quote("maxClientCnxns: 60"), page.quote("maxClientCnxns: 200"));
    assert!(reader.run("zkctl deploy --yes").contains("+maxClientCnxns=200"));
    reader.follow(patch);
    reader.run(page.quote("zkctl destroy -i inventories/prod.yaml --data --confirm prod"));
}

/// Every server's version must be shown with this text, also on a terminal of 80 columns.
fn expect_engine(reader: &Reader<'_>, page: &Page, text: &str) {
    let status = page.quote("zkctl status --wide");
    let said = reader.run(&format!("script -qec 'stty cols 80 rows 24; {status}' /dev/null"));
    let rows = said.lines().filter(|line| line.starts_with("zk") && line.contains(text));
    assert!(said.contains(page.quote("VERSION")) && rows.count() == ALL.len(), "{said}");
}

fn set_up_metrics(reader: &Reader<'_>, world: &SystemdHosts, page: &Page) {
    page.quote("Add the line `metrics_port: 7000` to the inventory's `defaults` section");
    reader.edit("zookeeper", "\ndefaults:\n", "\ndefaults:\n  metrics_port: 7000\n");
    reader.run("zkctl deploy --yes");
    reader.run(page.quote("zkctl render --monitoring --to monitoring"));
    reader.run(&format!("test -s monitoring/{}", page.quote("prometheus-scrape.yaml")));
    for (name, address) in HOSTS {
        let curl = page.quote("curl http://HOST:7000/metrics").replace("HOST", address);
        assert!(reader.run(&format!("no_proxy='*' {curl}")).contains("znode_count"), "{name}");
        assert!(world.listens(name, 3888), "{name} has lost Debian's election port");
    }
}

fn change_members(reader: &Reader<'_>, world: &SystemdHosts, page: &Page) {
    page.quote("add `create_user: true` to the inventory's `service` section");
    reader.edit("zookeeper", "\nservice:\n", "\nservice:\n  create_user: true\n");
    reader.follow(page);

    let replace = format!("{} --yes", page.quote("zkctl replace zk3 --host 192.168.10.129"));
    reader.try_run(&replace).expect(1).says("the data of a removed server");
    page.quote("The data of a removed server stays on its host until you delete it by hand");
    world.on(SPARE.0, "rm -r /var/lib/zookeeper/* /etc/zookeeper && userdel zookeeper");

    // The way back needs Apache ZooKeeper on the new host too.
    install(world, &[SPARE], include_str!("installations/debian_untouched.sh"));
    reader.try_run(&replace).expect(1).says("holds no id").says("write 3 into that file");
    world.on(SPARE.0, "echo 3 >/var/lib/zookeeper/myid");
    reader.run(&replace);

    page.quote("change the node's `host` in the inventory");
    world.on("zk2", "ip addr add 192.168.10.227/24 dev eth0");
    reader.edit("zookeeper", "192.168.10.127", "192.168.10.227");
    let said = reader.run("zkctl deploy --yes");
    assert!(said.contains("zk2 gets a new address") && !said.contains("firewall"), "{said}");
}

fn go_back_to_apache(reader: &Reader<'_>, world: &SystemdHosts, page: &Page) {
    page.quote("Every host needs its Apache installation");
    world.on("zk1", "mv /etc/init.d/zookeeper /root/ && systemctl daemon-reload");
    let refusal = reader.try_run("zkctl migrate --to apache --yes").expect(8);
    refusal.says("zk1: its server would be stopped").says("remove `metrics_port`");
    world.on("zk1", "mv /root/zookeeper /etc/init.d/ && systemctl daemon-reload");

    page.quote("remove `metrics_port` from the inventory");
    reader.edit("zookeeper", "  metrics_port: 7000\n", "");
    reader.follow(page);
}
