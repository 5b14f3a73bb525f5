//! Situations that were reported, and that need no real hosts. `comparison` has the others.

use super::checkout::MAIN;
use super::commands::Line;
use super::edits::Edit;
use super::events::{Disks, Event};
use super::machine::Entry;
use super::moves::Move::{
    self, Colleague, Copies, Deploys, Edits, FreshClone, Happens, Interrupts, LeaveGit, Runs, StaleBranch,
};
use super::moves::{MOVE, MOVE_AND_KEEP, NEW_BASE, NEW_TXLOG, OWN_PLACES, SESSION_KEY, Start};
use super::operator::Ending;
use super::world::World;

#[track_caller]
pub(super) fn after(start: Start, story: &[Move]) -> World {
    let mut world = start.world();
    story.iter().for_each(|next| world.play(*next).unwrap());
    world
}

#[track_caller]
fn assert_says(world: &mut World, line: &str, code: u8, part: &str) {
    assert!(world.expect(line, code).contains(part), "{part} in\n{}", world.transcript());
}

fn served_epoch(world: &World) -> u32 {
    world.network.last_zxid(world.network.rightful_leader().unwrap()).epoch().0
}

/// Release 0.4.0 took each node at its old address for a server that was replaced while its host was away.
#[test]
fn servers_that_an_earlier_release_has_recorded_under_their_old_names_are_no_second_ensemble() {
    let mut world = after(Start::Healthy, &[Deploys(Edit::RespellHosts)]);
    let morning = world.morning.machines[0].cluster_file("/data/server/zk1").unwrap();
    let lost = morning
        .nodes
        .iter()
        .map(|(id, old)| serde_json::json!({ "id": id, "address": old.host, "contact": old }));
    let lost: serde_json::Value = lost.collect();
    for (at, machine) in world.network.machines[..3].iter_mut().enumerate() {
        let path = format!("/data/server/zk{}/conf/zkctl-cluster.json", at + 1);
        let mut file: serde_json::Value = serde_json::from_str(machine.text(&path).unwrap()).unwrap();
        file["lost"] = lost.clone();
        machine.files.insert(path, Entry::Text(file.to_string().into()));
    }
    assert_says(&mut world, "status", 0, "healthy");
    world.expect("restart", 0);
}

#[test]
fn without_git_the_projects_record_shows_that_an_observer_was_removed_on_purpose() {
    let mut world = after(Start::Healthy, &[LeaveGit, Deploys(Edit::AddObserver), Edits(Edit::RemoveLast)]);
    let mut colleague = world.clone();
    world.expect("deploy", 0);
    colleague.play(FreshClone).unwrap();
    assert_says(&mut colleague, "deploy", 1, "this inventory may be older than the ensemble");
}

#[test]
fn without_git_the_plan_warns_of_removing_voters_that_the_file_may_never_have_had() {
    let mut world =
        after(Start::Healthy, &[LeaveGit, Colleague(Edit::AddTwoVoters), Edits(Edit::AddObserver)]);
    assert_says(&mut world, "deploy", 0, "warning: this inventory may be older than the ensemble");
}

#[test]
fn the_backups_of_an_empty_successor_do_not_displace_the_last_one_with_data() {
    let mut world = after(Start::Healthy, &[Happens(Event::Reinstall(&[1, 2, 3])), Move::JobDeploys]);
    let with_data = world.backups[0].name.clone();
    world.expect("backup --keep 2", 0);
    for _ in 0..3 {
        assert_says(&mut world, "backup --keep 2", 0, "the newest backup of another ensemble with this name");
    }
    assert_eq!((world.backups.len(), &world.backups[0].name), (3, &with_data));
}

#[test]
fn the_last_backup_from_before_a_recovery_stays() {
    let mut world = Start::Recovered.world();
    assert_says(&mut world, "backup --keep 1", 0, "the ensemble was recovered, restored or created anew");
    assert_eq!(world.backups.len(), 2);
}

#[test]
fn a_copy_of_the_inventory_learns_that_its_name_is_taken() {
    let mut world = after(Start::Healthy, &[Copies(OWN_PLACES)]);
    for (line, code) in [("deploy", 1), ("destroy", 8), ("stop", 8)] {
        assert_says(&mut world, line, code, "the name `prod` is taken");
    }
}

#[test]
fn the_old_inventory_of_an_unfinished_move_is_told_of_the_move() {
    let mut world = Start::HalfMoved.world();
    let said = world.run(&Line::parse("restart")).unwrap().said;
    assert!(
        said.contains("a move of cluster `prod` is unfinished") && !said.contains("no writes are served"),
        "{said}"
    );
}

#[test]
fn a_clone_without_the_session_key_is_told_where_to_get_it() {
    let mut world = after(Start::Healthy, &[Edits(SESSION_KEY), FreshClone]);
    let said = world.run(&Line::parse("deploy")).unwrap().said;
    assert!(said.contains("prod-session.key") && said.contains("copy"), "{said}");
}

#[test]
fn no_checkout_creates_or_accepts_another_ensemble_than_the_pinned_one() {
    let mut world =
        after(Start::Healthy, &[Deploys(Edit::Pin), Happens(Event::Reinstall(&[1, 2, 3])), FreshClone]);
    assert_says(&mut world, "deploy", 1, "remove `cluster_id` from the inventory");

    let pinned = world.checkout.clone();
    world.checkout.edit(|inventory| drop(inventory.as_mapping_mut().unwrap().remove("cluster_id")));
    assert_says(&mut world, "deploy", 0, "and never creates a new one:\ncluster_id: ");
    assert!(!world.checkout.files[MAIN].contains("cluster_id"));

    world.checkout = pinned;
    for (line, code) in [("deploy", 1), ("restart", 8), ("backup", 8), ("destroy --data", 8)] {
        assert_says(&mut world, line, code, "but the inventory pins the id");
    }
}

#[test]
fn the_pin_lets_a_fresh_clone_stop_nodes_outside_its_paths() {
    let mut world = after(Start::Healthy, &[Deploys(Edit::Pin), FreshClone, Edits(OWN_PLACES[0])]);
    world.expect("stop", 0);
    assert!(world.network.rightful_leader().is_none());
}

#[test]
fn gone_takes_the_names_of_nodes_that_the_inventory_no_longer_has() {
    let mut world = after(
        Start::Healthy,
        &[Happens(Event::Away(&[2, 3])), Edits(Edit::RemoveLast), Edits(Edit::RemoveLast)],
    );
    assert_says(&mut world, "deploy --gone zk2 --gone zk33", 2, "zk3 (id 3)");
    world.expect("deploy --gone zk2 --gone 3", 0);
    world.expect("deploy --gone zk2 --gone zk3", 0);
}

#[test]
fn each_recovery_begins_far_above_all_earlier_epochs() {
    let healthy = served_epoch(&Start::Healthy.world());
    let mut world = Start::Recovered.world();
    let first = served_epoch(&world);
    assert!(first > healthy + 100, "{healthy}, {first}");

    // The survivor is lost too. Only the project knows its epoch.
    [Happens(Event::Away(&[1])), StaleBranch].into_iter().for_each(|next| world.play(next).unwrap());
    world.give_up_hosts(&Line::parse("deploy --gone 1"));
    assert_says(&mut world, "deploy --gone 1", 0, "may lose acknowledged writes");
    assert!(served_epoch(&world) > first + 100, "{}", world.transcript());
}

#[test]
fn a_recovery_can_be_repeated_after_an_interruption_at_any_change() {
    let lost = after(Start::Healthy, &[Deploys(Edit::AddObserver), Happens(Event::Away(&[2, 3]))]);
    for changes in 0..16 {
        let mut world = lost.clone();
        let line = world.line_for("give-up").unwrap();
        world.run_for(&line, changes).unwrap();
        assert_eq!(world.pursue(&line).unwrap(), Ending::Success, "{}", world.transcript());
        assert_says(&mut world, "status", 0, "healthy");
        assert!(served_epoch(&world) > 100, "{}", world.transcript());
    }
}

#[test]
fn an_interrupted_restore_that_cannot_be_repeated_is_no_dead_end() {
    for mishap in [Happens(Event::Lose(&[2, 3], Disks::Data)), Edits(NEW_TXLOG)] {
        let mut world = after(Start::Healthy, &[Interrupts("restore backup", 10), mishap]);
        assert_eq!(world.pursue(&Line::parse("deploy")).unwrap(), Ending::Success, "{}", world.transcript());
    }
}

#[test]
fn a_move_finds_the_old_servers_after_their_hosts_have_swapped_addresses() {
    let mut world = after(Start::HalfMoved, &[Happens(Event::SwapAddresses(2, 3)), Runs("deploy")]);
    world.finish().unwrap();
    assert!(
        world.network.machines[..3].iter().all(|machine| machine.servers.is_empty()),
        "{}",
        world.transcript()
    );
}

/// The new servers have no record of the recovery, and took themselves for a second ensemble once the survivors had left.
#[test]
fn a_move_is_completed_after_its_old_nodes_were_recovered() {
    let mut world = Start::Healthy.world();
    world.interrupt_before(MOVE, "reconfigure");
    world.play(Happens(Event::Lose(&[1, 2], Disks::Both))).unwrap();
    world.expect("deploy --gone 1 --gone 2 --survivor zk3", 0);
    world.expect(MOVE, 0);
}

#[test]
fn a_node_does_not_move_to_an_outdated_copy_of_its_files() {
    let mut world = Start::Healthy.world();
    for machine in &mut world.network.machines[..3] {
        let copies = machine.files.iter().filter_map(|(path, entry)| {
            Some((format!("/copy{}", path.strip_prefix("/data")?), entry.clone()))
        });
        machine.files.extend(copies.collect::<Vec<_>>());
    }
    world.expect("status", 0);
    world.expect("stop --force", 0);
    world.checkout.replace_text(&world.checkout.text().replace("/data/disk", "/copy/disk"));
    assert_says(&mut world, "deploy --allow-move zk1,zk2,zk3", 1, "but the copy in /copy/disk1/zk1");
}

#[test]
fn the_last_backup_from_before_a_restore_stays() {
    let mut world = after(Start::Healthy, &[Runs("restore backup")]);
    assert_says(&mut world, "backup --keep 1", 0, "the ensemble was recovered, restored or created anew");
}

#[test]
fn a_branch_does_not_remove_members_that_were_added_again_elsewhere() {
    let removal = [Edits(Edit::RemoveLast), Deploys(Edit::RemoveLast)];
    let mut world = after(
        Start::Healthy,
        &[&[Deploys(Edit::AddTwoVoters)], &removal[..], &[Colleague(Edit::AddTwoVoters)]].concat(),
    );
    assert_says(&mut world, "deploy", 1, "this inventory is older than the ensemble");
}

#[test]
fn a_stale_branch_does_not_descend_through_its_own_later_commits() {
    let edits = [Edits(Edit::Reorder), Edits(Edit::Pin)];
    let mut world =
        after(Start::Healthy, &[&[Deploys(Edit::AddTwoVoters), StaleBranch], &edits[..]].concat());
    assert_says(&mut world, "deploy", 1, "this inventory is older than the ensemble");
}

#[test]
fn old_nodes_that_cannot_start_as_they_are_deployed_are_no_dead_end() {
    let moving = Interrupts(MOVE_AND_KEEP, 5);
    for (start, story) in [
        (Start::Healthy, [Happens(Event::SwapAddresses(2, 3)), Edits(Edit::RemoveLast)]),
        (Start::HalfReplaced, [Edits(NEW_BASE), moving]),
        (Start::HalfReplaced, [moving, Happens(Event::Readdress(&[1, 2, 3]))]),
    ] {
        after(start, &story).finish().unwrap();
    }
}
