//! The ensemble's secret comes, changes and goes. `Rule::SecretIsSeamless` watches every change on a host.

use std::collections::BTreeSet;

use super::commands::Line;
use super::edits::Edit;
use super::events::Event;
use super::moves::Move::{Deploys, Edits, FreshClone, Happens, Runs};
use super::moves::{MOVE, MOVE_AND_KEEP, NEW_BASE, NEW_TXLOG, REPLACE, Start, set};
use super::network::CLUSTER;
use super::samples::after;
use super::secret::Credentials;
use super::world::World;
use crate::hosts::agent::secret;

const OFF: Edit = set("ensemble_secret", "false");
const OWN_KEY: Edit = set("config/zkctl.session.key", "0123456789abcdef0123456789abcdef");

impl World {
    fn credentials(&self) -> Vec<&Credentials> {
        let own = self.network.servers().filter(|(_, server)| server.cluster == CLUSTER);
        own.map(|(_, server)| &*server.credentials).collect()
    }

    /// Whether all servers require one password and issue keyed session passwords.
    fn is_protected(&self) -> bool {
        let protects =
            |it: &&Credentials| it.requires_login && it.accepted.len() == 1 && it.issues_keyed_passwords();
        self.credentials().iter().all(protects)
    }

    fn is_open(&self) -> bool {
        self.credentials().iter().all(|it| it.accepted.is_empty() && !it.issues_keyed_passwords())
    }

    /// The servers' password, and the session key.
    fn values(&self) -> [String; 2] {
        let all =
            BTreeSet::from_iter(self.credentials().into_iter().map(|it| [it.login.clone(), it.key.clone()]));
        assert_eq!(all.len(), 1, "\n{}", self.transcript());
        all.into_iter().next().unwrap().map(Option::unwrap)
    }

    /// Deploys, and returns how often the server that restarted most has restarted.
    fn most_restarts(&mut self) -> usize {
        let ran = self.run(&Line::parse("deploy")).unwrap();
        assert_eq!(ran.code, Some(0), "\n{}", self.transcript());
        let restarts = |name| {
            ran.steps.iter().filter(|title| title.starts_with("restart") && title.contains(name)).count()
        };
        ["zk1", "zk2", "zk3"].map(restarts).into_iter().max().unwrap()
    }

    /// Kills the deploy after each of its changes. Then a server crashes, and the deploy is repeated.
    fn deploy_with_every_interruption(&self, has_arrived: fn(&World) -> bool) {
        for changes in 0.. {
            let mut world = self.clone();
            if !world.run_for(&Line::parse("deploy"), changes).unwrap().was_interrupted {
                return assert!(changes > 6 && has_arrived(&world), "\n{}", world.transcript());
            }
            world.play(Happens(Event::Crash([&[1], &[2], &[3]][changes % 3]))).unwrap();
            world.expect("deploy", 0);
            assert!(has_arrived(&world), "\n{}", world.transcript());
        }
    }
}

#[test]
fn an_ensemble_gets_the_secret_in_three_rolling_restarts_after_any_interruption() {
    let start = Start::Earlier.world();
    assert!(start.is_open());
    start.deploy_with_every_interruption(World::is_protected);
    let mut world = start.clone();
    assert_eq!((world.most_restarts(), world.most_restarts()), (3, 0));
    assert!(world.transcript().contains("That takes up to three restarts of each server"));
}

#[test]
fn the_secret_is_turned_off_after_any_interruption_and_comes_back_with_the_same_key() {
    let mut world = Start::Healthy.world();
    let [_, key] = world.values();
    world.play(Edits(OFF)).unwrap();
    world.deploy_with_every_interruption(World::is_open);
    world.expect("deploy", 0);
    world.play(Deploys(set("ensemble_secret", "true"))).unwrap();
    assert!(world.is_protected() && world.values()[1] == key);
}

#[test]
fn other_commands_and_a_deploy_in_an_emergency_keep_each_stage() {
    for command in ["restart", "add zk6 --host 10.0.0.6", "remove zk2", "add-observer zk2", REPLACE, MOVE] {
        assert!(after(Start::Earlier, &[Runs(command)]).is_open(), "{command}");
    }
    assert!(after(Start::Earlier, &[Happens(Event::Lag(1)), Runs("deploy")]).is_open());
    let mut world =
        after(Start::Earlier, &[Happens(Event::BlockSsh(1)), Edits(set("config/syncLimit", "7"))]);
    world.expect("deploy", 4);
    assert!(world.is_open());
}

#[test]
fn new_hosts_get_the_values_of_a_member_and_old_hosts_lose_them() {
    let values = Start::Healthy.world().values();
    for (command, old_hosts) in
        [("add zk6 --host 10.0.0.6", 0..0), ("remove zk2", 1..2), (REPLACE, 2..3), (MOVE, 0..3)]
    {
        let world = after(Start::Healthy, &[Runs(command)]);
        assert!(world.is_protected() && world.values() == values, "{command}");
        for value in &values {
            assert!(
                !world.network.machines[old_hosts.clone()].iter().any(|it| it.has_text(value)),
                "{command}"
            );
            assert!(
                !world.transcript().contains(value)
                    && !world.checkout.files.values().any(|it| it.contains(value))
            );
        }
    }
    let moved =
        after(Start::Healthy, &[Runs("stop"), Edits(NEW_BASE), Runs("deploy --allow-move zk1,zk2,zk3")]);
    assert!(
        moved.transcript().contains("/srv/zk/zk1") && moved.values() == values,
        "\n{}",
        moved.transcript()
    );
}

#[test]
fn the_password_changes_after_a_host_was_declared_lost_and_the_key_stays() {
    let [password, key] = Start::Healthy.world().values();
    let mut world = after(Start::Healthy, &[Happens(Event::Away(&[3]))]);
    world.expect(REPLACE, 0);
    assert_eq!(world.values()[0], password);
    world.deploy_with_every_interruption(World::is_protected);
    assert!(world.most_restarts() <= 3 && world.transcript().contains("because a host was declared lost"));
    assert!(world.values()[0] != password && world.values()[1] == key);
    assert!(!world.network.machines.iter().any(|it| !it.is_off && it.has_text(&password)));
    assert_eq!(world.most_restarts(), 0);
}

#[test]
fn values_that_differ_are_refused_and_a_missing_one_is_copied() {
    let (mut world, file) =
        (Start::Healthy.world(), |id| secret::path(&format!("/data/server/zk{id}"), secret::SESSION_KEY));
    let values = world.values();
    world.network.host(2).write(&file(2), &"0".repeat(64));
    assert!(world.expect("deploy", 8).contains(&format!("{} on 10.0.0.2 differs from", file(2))));
    world.network.host(2).take_below(&file(2));
    assert_eq!((world.most_restarts(), world.values()), (1, values));

    (1..=3).for_each(|id| drop(world.network.host(id).take_below(&file(id))));
    assert!(world.expect("deploy", 8).contains("no other host has a copy, but servers still use that value"));
}

#[test]
fn no_value_is_drawn_while_the_nodes_directories_may_only_have_moved() {
    let moved = Happens(Event::MoveFiles("/data/server", "/srv/zk"));
    let mut world = after(Start::Healthy, &[moved]);
    assert!(world.expect("deploy", 8).contains("A new secret would end all sessions"));
    world.expect("destroy", 0);
    world.expect("deploy", 0);
    assert!(world.is_protected());
    after(Start::HalfMoved, &[moved, FreshClone]).finish().unwrap();
}

#[test]
fn a_new_server_does_not_start_without_the_password_that_an_unreachable_one_requires() {
    after(Start::HalfReplaced, &[Happens(Event::BlockSsh(1)), Edits(NEW_TXLOG), Runs("remove zk2")]);
}

#[test]
fn new_nodes_get_the_password_of_a_server_whose_paths_were_edited() {
    after(Start::Recovered, &[Edits(NEW_TXLOG), Runs(MOVE_AND_KEEP)]).finish().unwrap();
}

#[test]
fn a_deploy_after_lost_hosts_have_returned_breaks_no_rule() {
    let returned = Happens(Event::Reboot(&[2, 3]));
    after(Start::Recovered, &[Deploys(Edit::RespellHosts), returned, Runs("deploy")]);
}

#[test]
fn a_server_with_a_slow_clock_is_restarted_when_its_time_has_come() {
    let mut world = Start::Earlier.world();
    world.network.host(2).clock_offset_ms = -3_600_000;
    assert!(world.expect("deploy", 0).contains("so zk2 may need one more restart"));
    assert!(!world.is_protected() && world.most_restarts() == 0);
    world.network.machines.iter_mut().for_each(|machine| machine.clock_offset_ms += 3_600_000);
    assert!(world.most_restarts() == 1 && world.is_protected());
}

#[test]
fn a_key_in_the_inventory_needs_no_time_and_stays_when_it_is_removed() {
    let mut world = after(Start::Earlier, &[Edits(OWN_KEY)]);
    world.deploy_with_every_interruption(World::is_protected);
    world.expect("deploy", 0);
    let values = world.values();
    assert!(values[1].starts_with("0123"));
    world.checkout.edit(|inventory| drop(inventory.as_mapping_mut().unwrap().remove("config")));
    assert_eq!(world.most_restarts(), 0);
    assert!(!world.expect("add zk6 --host 10.0.0.6", 0).contains(&values[1]));
    assert_eq!(world.values(), values);

    let mut late = after(Start::Healthy, &[Edits(OWN_KEY)]);
    assert!(
        late.most_restarts() == 0 && late.transcript().contains("the inventory's session key is not used")
    );
}

#[test]
fn the_inventorys_own_protection_takes_the_place_of_the_password_in_one_deploy() {
    const OWN_SASL: Edit = set(
        "config",
        "{ quorum.auth.enableSasl: true, quorum.auth.learnerRequireSasl: true, quorum.auth.serverRequireSasl: true, \
         java.security.auth.login.config: /jaas }",
    );
    let [password, key] = Start::Healthy.world().values();
    let mut world = after(Start::Healthy, &[Edits(OWN_SASL)]);
    world.expect("deploy", 0);
    assert!(world.is_protected() && world.values()[0] != password && world.values()[1] == key);
    assert_eq!(world.most_restarts(), 0);

    let mut world = after(Start::Healthy, &[Edits(set("config/fips-mode", "true"))]);
    world.expect("deploy", 0);
    assert!(world.credentials().iter().all(|it| it.accepted.is_empty() && it.issues_keyed_passwords()));
}
