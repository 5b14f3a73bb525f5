//! A recovery shows in the data: its zxids are above all that the lost servers can reach.

use super::{expect, tell};
use crate::operate::bad_days::clients::Session;
use crate::operate::bad_days::day::Day;
use crate::operate::bad_days::story::Event::{Away, Mend};
use crate::operate::bad_days::world::{PORTS, address, inventory, socket};
use harness::wait::until;

const MARGIN: i64 = 1 << 16;

fn epoch_of(day: &Day<'_>, host: usize, node: &str) -> i64 {
    day.world.on(host, &format!("cat /data/disk1/{node}/version-2/currentEpoch")).trim().parse().unwrap()
}

/// Recovers with zk1 and zk4, which is an observer on host 5 until then.
fn recover(day: &mut Day<'_>) {
    expect(day, "create /before", 0);
    day.happen(Away(&[2, 3]));
    until("zk1 has noticed the loss", || Session::open(socket(1, PORTS[0])).is_none());
    let line = day.give_up_hosts().unwrap();
    expect(day, &format!("{line} --yes"), 0);
    expect(day, "status", 0);
    for (host, node) in [(1, "zk1"), (5, "zk4")] {
        assert!(epoch_of(day, host, node) > MARGIN, "{node}");
        expect(day, &format!("get /before --server {}", socket(host, PORTS[0])), 0);
    }
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn a_second_ensemble_refuses_the_clients_of_the_recovered_one() {
    tell(&[|day| {
        day.expect(&format!("add-observer zk4 --host {}", address(5)), 0);
        recover(day);
        let first = epoch_of(day, 1, "zk1");
        day.happen(Mend);
        let (recovered, second) = (socket(1, PORTS[0]), socket(2, PORTS[0]));
        until("the lost servers serve", || Session::open(second).is_some());
        assert!(Session::open_after(recovered, first << 32).is_some());
        assert!(Session::open_after(second, first << 32).is_none());

        day.happen(Away(&[1, 2, 3]));
        until("zk4 has noticed the loss", || Session::open(socket(5, PORTS[0])).is_none());
        let line = day.give_up_hosts().unwrap();
        expect(day, &format!("{line} --yes"), 0);
        assert!(epoch_of(day, 5, "zk4") > first + MARGIN);
        expect(day, "get /before", 0);
    }]);
}

#[test]
#[ignore = "restarts servers many times: make soak-bad-days-stories"]
fn apaches_servers_go_on_in_the_raised_epoch() {
    tell(&[|day| {
        expect(day, "destroy --data --confirm prod", 0);
        let archive = day.world.apache_archive().display().to_string();
        let nodes = inventory("prod", &[(1, 1), (2, 2), (3, 3), (4, 5)], PORTS[0]);
        let nodes = nodes
            .replace("id: 1", "id: 1, engine: apache")
            .replace("id: 4", "id: 4, engine: apache, role: observer");
        day.world.hosts.write(
            "main/inventories/prod.yaml",
            &format!("apache: {{ archive: {archive}, heap: 96 }}\n{nodes}"),
        );
        expect(day, "deploy --yes", 0);
        recover(day);
        expect(day, &format!("add zk5 --host {} --engine zkctl --yes", address(4)), 0);
        assert!(epoch_of(day, 4, "zk5") > MARGIN);
    }]);
}
