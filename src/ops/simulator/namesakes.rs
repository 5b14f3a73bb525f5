//! A cluster is created anew under its old name, while a host or a project still has the earlier one.

use super::checkout::MAIN;
use super::commands::Line;
use super::edits::Edit;
use super::events::Event;
use super::moves::Move::{Deploys, FreshClone, Happens, JobDeploys, Runs};
use super::moves::{Move, Start};
use super::samples::after;
use super::world::{World, inventory};
use crate::base::failure::exit;

const ANEW: [Move; 2] = [Runs("destroy --data"), Runs("deploy")];
const FROM_BEFORE: &str = "/data/server/zk1 is from before cluster `prod` was created anew";
const ANOTHER: &str = "another ensemble than the one that this project has deployed";

#[track_caller]
fn assert_says(world: &mut World, line: &str, code: u8, part: &str) {
    assert!(world.expect(line, code).contains(part), "{part} in\n{}", world.transcript());
}

/// The cluster was created anew, and then host 1 has returned from a snapshot of the earlier one.
fn with_returned_host(more: &[Move]) -> World {
    after(Start::Healthy, &[&ANEW, more, &[Happens(Event::Snapshot(1))]].concat())
}

#[track_caller]
fn assert_is_repaired(world: &mut World) {
    assert_says(world, "status", 0, "healthy: 3 of 3 voters serve");
    let network = &world.network;
    assert!(network.kept.is_subset(&network.writes_of(network.rightful_leader().unwrap())));
}

#[test]
fn a_host_from_before_the_cluster_was_created_anew_hinders_no_backup_and_one_command_repairs_it() {
    for more in [&[][..], &[FreshClone], &[Deploys(Edit::Pin)]] {
        let mut world = with_returned_host(more);
        assert_says(&mut world, "backup", 0, &format!("the data of zk1 is not used, because {FROM_BEFORE}"));
        assert_says(&mut world, "status", exit::DEGRADED, "run `zkctl deploy --set-aside zk1`");

        let refused = world.run(&Line::parse("deploy")).unwrap();
        assert!(refused.said.contains(FROM_BEFORE) && refused.steps.is_empty(), "{}", world.transcript());
        assert_eq!(refused.advised, [["deploy", "--set-aside", "zk1"]]);
        world.expect("deploy --set-aside zk1", 0);
        assert_is_repaired(&mut world);
    }
}

#[test]
fn the_repair_of_such_a_host_can_be_interrupted_at_any_change() {
    let (returned, line) = (with_returned_host(&[]), Line::parse("deploy --set-aside zk1"));
    for changes in 0.. {
        let mut world = returned.clone();
        if !world.run_for(&line, changes).unwrap().was_interrupted {
            break;
        }
        world.expect("deploy --set-aside zk1", 0);
        assert_is_repaired(&mut world);
    }
}

#[test]
fn one_command_repairs_such_a_host_also_if_its_server_follows_the_new_leader() {
    let mut world = World::deployed(&inventory(&[(1, 1), (2, 2), (3, 3)], "ensemble_secret: false\n"));
    // The leader's epoch must be at least that of the snapshot.
    for next in [&ANEW[..], &[Runs("restart"), Runs("lead zk3"), Happens(Event::Snapshot(1))]].concat() {
        world.play(next).unwrap();
    }
    assert_says(&mut world, "status", exit::DEGRADED, "3 of 3 voters serve");

    let mut without_zk2 = world.clone();
    without_zk2.play(Happens(Event::Lag(2))).unwrap();
    assert_says(&mut without_zk2, "deploy --set-aside zk1", exit::FAILED, "`zkctl stop zk1`, then");

    world.expect("deploy --set-aside zk1", 0);
    assert_is_repaired(&mut world);
}

#[test]
fn such_a_host_can_be_replaced() {
    let mut world = with_returned_host(&[]);
    world.expect("replace zk1 --host 10.0.0.5", 0);
    assert_is_repaired(&mut world);
}

#[test]
fn the_only_host_that_has_not_returned_keeps_its_database() {
    let mut world = with_returned_host(&[]);
    world.play(Happens(Event::Snapshot(2))).unwrap();
    for line in ["backup", "deploy --set-aside zk3"] {
        let ran = world.run(&Line::parse(line)).unwrap();
        assert!(ran.code != Some(0) && ran.said.contains(ANOTHER), "{}", world.transcript());
    }

    // Without the project's record, only the times of the deploys tell.
    let path = "/data/server/zk3/conf/zkctl-cluster.json";
    let machine = world.network.host(3);
    let later = machine.text(path).unwrap().replace("\"at\": \"2", "\"at\": \"3");
    machine.write(path, &later);
    world.play(FreshClone).unwrap();
    assert_says(&mut world, "deploy --set-aside zk3", exit::FAILED, "another cluster that is also called");
}

#[test]
fn a_project_does_not_accept_an_empty_ensemble_that_a_job_has_founded_on_its_hosts() {
    let wiped = Happens(Event::Reinstall(&[1, 2, 3]));
    // The nodes stay as they are, or all get other names, ids and directories.
    for prefix in ["zk", "zk1"] {
        let mut world = after(Start::Healthy, &[wiped]);
        let mut text = world.checkout.files[MAIN].replace("name: zk", &format!("name: {prefix}"));
        text = text.replace("id: ", &format!("id: {}", &prefix[2..]));
        world.checkout.replace_text(&text);
        let (project, relation) = (world.checkout.clone(), world.relation);
        world.play(JobDeploys).unwrap();
        assert_says(&mut world, "status", 0, "healthy");

        (world.checkout, world.relation) = (project, relation);
        for (line, code) in [
            ("status", exit::DEGRADED),
            ("backup", exit::PREFLIGHT),
            ("deploy", exit::FAILED),
            ("destroy --data", exit::PREFLIGHT),
        ] {
            assert_says(&mut world, line, code, ANOTHER);
        }

        let said = world.expect("check", exit::PREFLIGHT);
        let pin = said.split('`').find(|part| part.starts_with("cluster_id: ")).unwrap();
        world.checkout.replace_text(&format!("{pin}\n{text}"));
        assert_says(&mut world, "status", 0, "healthy");
    }
}

#[test]
fn a_project_accepts_the_ensemble_that_it_deploys_itself() {
    let project = Start::Healthy.world().checkout;
    // A colleague has left the databases of a cluster with another id.
    let mut world = after(Start::Healthy, &[&ANEW[..], &[Runs("destroy")]].concat());
    world.checkout = project;
    world.expect("deploy", 0);
    assert_says(&mut world, "status", 0, "healthy");
}
