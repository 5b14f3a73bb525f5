//! Stories that a search has found red. Each must keep all rules until the operator's last `deploy`.

use super::commands::Line;
use super::edits::{Edit, Level};
use super::events::{Disks, Event};
use super::moves::Move::{self, Deploys, Edits, Happens, Interrupts, Runs};
use super::moves::{MOVE, MOVE_AND_KEEP, NEW_BASE, NEW_TXLOG, OWN_PLACES, PINNED_COPY, REPLACE, Start, set};
use super::rules::Rule;
use super::samples::after;

#[track_caller]
fn keeps_the_rules(start: Start, story: &[Move]) {
    after(start, story).finish().unwrap();
}

#[test]
fn destroy_during_a_move_does_not_let_a_second_ensemble_be_founded() {
    keeps_the_rules(Start::HalfMoved, &[Runs("destroy --data"), Runs("deploy")]);
}

#[test]
fn destroy_reports_no_success_while_servers_run_on_their_former_hosts() {
    keeps_the_rules(Start::Healthy, &[Edits(Edit::SpareHosts(&[1, 2])), Runs("destroy")]);
    keeps_the_rules(Start::Mixed, &[Edits(Edit::SpareHosts(&[2])), Runs("destroy")]);
}

#[test]
fn a_restart_after_a_change_of_address_is_no_dead_end() {
    for change in [Event::SwapAddresses(2, 3), Event::Readdress(&[1])] {
        keeps_the_rules(Start::Healthy, &[Happens(change), Runs("restart")]);
    }
}

#[test]
fn a_move_goes_on_after_its_old_hosts_were_reinstalled() {
    keeps_the_rules(Start::Healthy, &[Interrupts(MOVE_AND_KEEP, 5), Happens(Event::Reinstall(&[2, 3]))]);
}

#[test]
fn a_server_that_has_not_finished_joining_can_be_declared_lost() {
    keeps_the_rules(Start::Healthy, &[Interrupts(REPLACE, 21), Edits(Edit::RemoveLast)]);
    keeps_the_rules(Start::Healthy, &[Interrupts("add zk6 --host 10.0.0.6", 16), Deploys(Edit::RemoveLast)]);
}

#[test]
fn an_interrupted_restore_can_be_finished_with_an_edited_inventory() {
    let (user, txlog) = (set("service/user", "zoo"), Edit::Set(Level::Node(2), "paths/txlog", "/fast/zk3"));
    keeps_the_rules(Start::Healthy, &[Edits(Edit::Pin), Interrupts("restore backup", 10), Deploys(user)]);
    keeps_the_rules(Start::Healthy, &[Edits(txlog), Interrupts("restore backup", 19)]);
}

#[test]
fn a_node_can_leave_while_the_others_change_addresses() {
    keeps_the_rules(Start::Healthy, &[Edits(Edit::RemoveLast), Happens(Event::SwapAddresses(1, 2))]);
    keeps_the_rules(Start::Healthy, &[Interrupts(REPLACE, 4), Happens(Event::Readdress(&[2]))]);
}

#[test]
fn a_wrong_pin_does_not_hide_a_node_on_another_host() {
    let pin = Edits(set("cluster_id", "'0123456789abcdef'"));
    keeps_the_rules(
        Start::Healthy,
        &[Happens(Event::SwapAddresses(1, 2)), pin, Happens(Event::Reinstall(&[2, 3]))],
    );
}

#[test]
fn a_move_that_keeps_the_old_servers_survives_their_mishaps() {
    keeps_the_rules(Start::Healthy, &[Interrupts(MOVE_AND_KEEP, 17), Happens(Event::Readdress(&[1, 2, 3]))]);
    keeps_the_rules(Start::HalfReplaced, &[Interrupts(MOVE_AND_KEEP, 18), Happens(Event::Revert(2))]);
}

#[test]
fn a_changed_id_is_noticed_on_a_node_that_has_lost_its_disks() {
    let (loss, new_id) = (Event::Lose(&[1, 3], Disks::Both), Edit::Set(Level::Node(2), "id", "9"));
    keeps_the_rules(Start::Recovered, &[Happens(loss), Interrupts(MOVE_AND_KEEP, 18), Edits(new_id)]);
}

#[test]
fn a_move_stops_old_servers_whose_hosts_have_new_addresses() {
    keeps_the_rules(Start::HalfMoved, &[Happens(Event::Readdress(&[2, 3]))]);
    keeps_the_rules(Start::HalfMoved, &[Happens(Event::Readdress(&[3])), Edits(NEW_TXLOG)]);
}

#[test]
fn a_plan_claims_no_outage_while_a_node_cannot_be_asked() {
    let story = [Happens(Event::BlockSsh(2)), Happens(Event::Revert(1)), Deploys(Edit::SpareHosts(&[2]))];
    keeps_the_rules(Start::HalfMoved, &story);
}

#[test]
fn a_restore_can_be_finished_after_its_nodes_were_destroyed() {
    keeps_the_rules(Start::Healthy, &[Interrupts("restore backup", 7), Runs("destroy")]);
}

#[test]
fn a_move_finds_an_old_member_that_neither_inventory_names() {
    keeps_the_rules(Start::Healthy, &[Edits(Edit::RemoveLast), Runs(MOVE_AND_KEEP)]);
}

#[test]
fn a_total_loss_after_a_removal_from_the_inventory_is_no_dead_end() {
    let (removal, loss) = (Edits(Edit::RemoveLast), Happens(Event::MoveFiles("/data/disk2", "/fast")));
    keeps_the_rules(Start::Healthy, &[removal, loss, removal]);
}

#[test]
fn destroy_keeps_the_projects_record_while_all_servers_run_on_their_former_hosts() {
    let mut world = after(Start::Recovered, &[Edits(Edit::SpareHosts(&[2]))]);
    assert!(world.expect("destroy --data", 8).contains("its server runs on 10.0.0.1"));

    // Earlier releases have not written this record.
    assert!(world.checkout.files.remove(".zkctl/deploy-of-prod").is_some());
    assert!(world.expect("destroy --data", 8).contains("its server runs on 10.0.0.1"));
}

#[test]
fn replace_does_not_leave_the_old_server_running_on_a_host_that_the_inventory_has_lost() {
    for host in ["h5.test", "nowhere.test"] {
        let mut world = after(Start::Healthy, &[Edits(Edit::Set(Level::Node(2), "host", host))]);
        assert!(world.expect(REPLACE, 8).contains("its server runs on 10.0.0.3"));
    }
}

#[test]
fn two_members_can_get_new_hosts_before_they_are_deployed() {
    keeps_the_rules(Start::Mixed, &[Edits(Edit::AddTwoVoters), Happens(Event::Readdress(&[5, 6]))]);
}

#[test]
fn a_partial_stop_counts_a_voter_that_runs_on_another_host() {
    let mut world = after(Start::HalfReplaced, &[Move::Relocates, Move::StaleBranch]);
    world.expect("stop zk1 zk2", 5);
}

#[test]
fn a_plan_counts_on_the_unreachable_voter_that_the_leader_needs() {
    keeps_the_rules(Start::HalfReplaced, &[Happens(Event::BlockSsh(1))]);
}

#[test]
fn stop_ends_the_crash_loop_of_an_imported_server() {
    let mut world = after(Start::Mixed, &[Edits(Edit::RespellHosts), Happens(Event::CrashLoop(&[1, 2, 3]))]);
    world.expect("stop", 0);
    assert!(world.network.machines[..3].iter().all(|machine| machine.active.is_empty()));
}

#[test]
fn a_move_probes_a_gone_member_of_which_it_knows_only_the_address() {
    keeps_the_rules(Start::Healthy, &[Happens(Event::BlockSsh(1)), Interrupts("give-up", 18), Runs(MOVE)]);
}

#[test]
fn the_record_of_a_recovery_that_its_survivor_has_lost_stops_no_deploy_midway() {
    keeps_the_rules(Start::Recovered, &[Edits(Edit::RespellHosts), Happens(Event::Snapshot(1))]);
}

#[test]
fn destroy_removes_the_unit_of_a_directory_that_was_moved() {
    keeps_the_rules(Start::HalfReplaced, &[Edits(NEW_BASE), Runs("destroy --data")]);
}

#[test]
fn a_node_that_leaves_systemd_as_it_moves_leaves_no_unit_behind() {
    let process = Edit::Set(Level::Node(2), "service/manager", "process");
    keeps_the_rules(Start::Healthy, &[Edits(process), Move::RelocatesAndReverts]);
}

#[test]
fn the_new_server_of_an_unfinished_replace_is_found_outside_the_inventory() {
    keeps_the_rules(Start::Healthy, &[Interrupts(REPLACE, 23), Edits(Edit::RemoveLast), Runs("stop zk2")]);
}

#[test]
fn the_directory_that_a_move_has_left_behind_does_not_take_the_place_of_a_removed_node() {
    keeps_the_rules(Start::Healthy, &[Move::Relocates, Runs("destroy")]);
    keeps_the_rules(Start::Healthy, &[Move::Relocates, Runs(MOVE_AND_KEEP)]);
}

#[test]
fn destroying_the_old_nodes_keeps_the_record_of_an_unfinished_move() {
    let files = Happens(Event::MoveFiles("/data/server", "/srv/zk"));
    keeps_the_rules(Start::HalfMoved, &[Edits(Edit::SpareHosts(&[1, 2])), files, Runs("destroy")]);
}

#[test]
fn a_step_that_would_strand_a_server_is_not_blamed_on_the_hosts() {
    let mut world =
        after(Start::Healthy, &[Runs(MOVE_AND_KEEP), Happens(Event::Revert(3)), Happens(Event::Snapshot(1))]);
    world.try_once("upgrade").unwrap();
}

#[test]
fn a_copy_of_the_inventory_removes_no_node_of_the_original() {
    let mut world = after(Start::HalfReplaced, &[Happens(Event::BlockSsh(1)), Move::Copies(OWN_PLACES)]);
    world.try_once("remove zk2").unwrap();
}

/// Seed 28922.
#[test]
fn a_destroy_that_keeps_the_data_keeps_the_record_of_a_recovery() {
    let story = [Interrupts("destroy", 16), Happens(Event::Away(&[2, 3])), Runs("add-observer zk2")];
    keeps_the_rules(Start::Recovered, &story);
    keeps_the_rules(Start::Recovered, &[Runs("destroy"), Happens(Event::Reboot(&[1, 2, 3]))]);
    keeps_the_rules(Start::Recovered, &[Move::FreshClone, Runs("destroy"), Happens(Event::Reboot(&[2, 3]))]);

    let mut world =
        after(Start::Recovered, &[Runs("destroy"), Runs("deploy"), Happens(Event::Reboot(&[2, 3]))]);
    assert!(world.expect("status", 10).contains("leads a second ensemble"));
}

#[test]
fn the_lost_servers_can_take_over_once_the_recovered_data_is_destroyed() {
    let mut world = after(Start::Recovered, &[Runs("destroy"), Move::Reverts]);
    assert!(world.expect("start zk2 zk3", 8).contains("remove .zkctl/recovery-of-prod"));

    let mut world = after(Start::Recovered, &[Runs("destroy"), Runs("destroy --data"), Move::Reverts]);
    world.expect("start zk2 zk3", 0);
}

#[test]
fn a_copy_is_told_from_the_original_while_that_has_an_edit_to_deploy() {
    let mut world = after(Start::Healthy, &[Edits(NEW_TXLOG), Move::Copies(PINNED_COPY)]);
    assert!(world.expect("stop", 8).contains("inventories/prod.yaml"));
}

#[test]
fn a_move_goes_on_after_two_old_hosts_have_swapped_their_addresses() {
    let story = [Move::DownDuring(&[5], MOVE_AND_KEEP, 13), Happens(Event::SwapAddresses(3, 1))];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn an_old_server_from_a_snapshot_does_not_hide_an_unfinished_move() {
    let mut world = after(Start::HalfMoved, &[Runs("stop"), Move::FreshClone, Happens(Event::Snapshot(2))]);
    assert!(world.expect("deploy", 1).contains("either a move is unfinished"));
}

#[test]
fn the_member_list_of_a_server_from_a_snapshot_does_not_bring_a_replaced_server_back() {
    let story =
        [Runs("destroy"), Deploys(Edit::SpareHosts(&[2])), Move::StaleBranch, Happens(Event::Snapshot(1))];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_move_does_not_start_old_nodes_whose_txn_logs_have_moved() {
    let story = [Edits(NEW_TXLOG), Happens(Event::MoveFiles("/data/disk2", "/fast"))];
    let mut world = after(Start::Healthy, &story);
    world.line_for(MOVE);
    assert!(world.expect(MOVE, 1).contains("new addresses or directories, which were never deployed"));
}

#[test]
fn a_server_that_has_missed_the_new_addresses_of_the_others_is_restarted() {
    let story =
        [Happens(Event::SwapAddresses(2, 3)), Happens(Event::BlockSsh(1)), Deploys(Edit::AddObserver)];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_node_with_a_new_join_time_can_found_an_ensemble() {
    let joined = Edit::Set(Level::Node(2), "joined", "20200101000000");
    keeps_the_rules(Start::Recovered, &[Edits(joined), Happens(Event::Lose(&[1], Disks::Both))]);
}

#[test]
fn a_server_starts_with_the_member_list_of_an_earlier_reconfig_on_its_disk() {
    let story =
        [Deploys(Edit::RespellHosts), Edits(Edit::AddObserver), Happens(Event::Unmount(&[2], Disks::Both))];
    keeps_the_rules(Start::Healthy, &story);
    let story = [
        Deploys(Edit::AddObserver),
        Happens(Event::Lag(1)),
        Happens(Event::BlockSsh(1)),
        Deploys(Edit::AddTwoVoters),
    ];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_survivor_with_new_paths_does_not_start_beside_the_lost_servers() {
    let zoo_cfg = Edit::Set(Level::Node(2), "paths/zoo_cfg", "/etc/zookeeper/zoo.cfg");
    keeps_the_rules(Start::Recovered, &[Happens(Event::Reboot(&[2, 3])), Edits(zoo_cfg)]);
}

#[test]
fn a_voter_leaves_only_when_the_others_can_reach_each_other() {
    let story = [Happens(Event::Readdress(&[1])), Edits(Edit::RespellHosts), Runs("remove zk2")];
    keeps_the_rules(Start::Mixed, &story);
}

#[test]
fn stop_finds_the_deployed_cluster_beside_a_snapshot_of_an_earlier_one() {
    let story =
        [Happens(Event::Reinstall(&[1, 2, 3])), Move::RelocatesAndReverts, Happens(Event::Snapshot(1))];
    after(Start::Healthy, &story).try_once("stop").unwrap();
}

#[test]
fn a_unit_that_crash_loops_is_stopped_before_its_node_moves() {
    keeps_the_rules(Start::Healthy, &[Happens(Event::Unmount(&[3], Disks::Log)), Move::Relocates]);
}

#[test]
fn a_move_does_not_start_the_directories_that_its_old_nodes_have_left_behind() {
    keeps_the_rules(Start::Healthy, &[Move::Relocates, Edits(NEW_BASE), Runs(MOVE)]);
}

#[test]
fn no_outage_is_claimed_while_a_voter_may_run_on_its_former_host() {
    let story =
        [Edits(Edit::SpareHosts(&[2])), Happens(Event::BlockSsh(1)), Edits(set("paths/data", "/big/{name}"))];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn an_old_node_of_an_unfinished_move_is_not_revived_beside_the_new_ones() {
    keeps_the_rules(Start::HalfMoved, &[Happens(Event::Away(&[1, 3])), Runs("give-up"), Move::Reverts]);
}

#[test]
fn no_recovery_goes_on_beside_the_servers_that_an_earlier_one_has_declared_lost() {
    keeps_the_rules(
        Start::Recovered,
        &[Runs("destroy"), Happens(Event::Reboot(&[1, 2, 3])), Deploys(Edit::AddTwoVoters)],
    );
}

#[test]
fn a_survivor_from_a_snapshot_does_not_start_the_lost_servers_beside_the_recorded_ensemble() {
    let story = [Move::Colleague(Edit::AddTwoVoters), Runs("start"), Happens(Event::Snapshot(1))];
    let said = after(Start::Recovered, &story).expect("deploy", 8);
    assert!(said.contains("the ensemble was recovered without zk2, zk3"), "{said}");
}

#[test]
fn a_node_can_leave_after_only_its_directory_has_moved() {
    keeps_the_rules(
        Start::Healthy,
        &[Deploys(Edit::Set(Level::Node(2), "paths/dir", "/opt/third")), Edits(Edit::RemoveLast)],
    );
}

#[test]
fn a_move_goes_on_after_the_directories_of_its_old_nodes_were_moved() {
    let story = [Interrupts(MOVE, 14), Happens(Event::Away(&[1])), Edits(NEW_BASE), Runs("lead zk1")];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_node_does_not_move_to_an_outdated_clone_while_its_former_host_has_newer_data() {
    for command in ["stop", "destroy"] {
        let story = [Happens(Event::Clone(1)), Runs("status"), Runs(command), Edits(Edit::SpareHosts(&[2]))];
        let said = after(Start::Recovered, &story).expect("deploy --allow-move zk1", 1);
        assert!(said.contains("on 10.0.0.1 ends with zxid"), "{said}");
    }
}

#[test]
fn the_new_servers_of_an_abandoned_move_can_be_removed_one_by_one() {
    let story = [
        Move::DownDuring(&[5], MOVE_AND_KEEP, 13),
        Edits(Edit::SwapHosts),
        Happens(Event::SwapAddresses(3, 1)),
    ];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_database_from_before_a_recovery_is_not_deployed_after_a_destroy() {
    let story = [Runs("destroy"), Happens(Event::Revert(1)), Edits(Edit::RespellHosts)];
    let said = after(Start::Recovered, &story).expect("deploy", 8);
    assert!(said.contains("have missed the last recovery") && !said.contains("[1]"), "{said}");
}

#[test]
fn a_later_join_time_does_not_hide_a_node_at_other_paths() {
    let joined = Edit::Set(Level::Node(2), "joined", "20200101000000");
    keeps_the_rules(Start::Recovered, &[Edits(joined), Move::Copies(PINNED_COPY)]);
}

#[test]
fn no_outage_is_claimed_while_an_old_node_may_follow_the_new_ones() {
    let story = [Happens(Event::BlockSsh(1)), Edits(Edit::SpareHosts(&[2]))];
    after(Start::HalfMoved, &story).try_once("stop zk2").unwrap();
}

#[test]
fn a_database_from_before_a_recovery_is_not_recovered_after_a_destroy() {
    let story = [
        Runs("destroy"),
        Happens(Event::Revert(1)),
        Edits(Edit::RespellHosts),
        Happens(Event::Away(&[2, 3])),
    ];
    let said = after(Start::Recovered, &story).expect("deploy --gone 2 --gone 3", 8);
    assert!(said.contains("have missed the last recovery") && !said.contains("[1]"), "{said}");
}

#[test]
fn a_node_that_moves_and_leaves_systemd_leaves_no_unit() {
    let third_dir = Edit::Set(Level::Node(2), "paths/dir", "/opt/third");
    keeps_the_rules(Start::Healthy, &[Edits(third_dir), Edits(set("service/manager", "process"))]);
}

#[test]
fn a_stop_counts_on_a_leader_that_the_inventory_puts_on_another_host() {
    let said =
        after(Start::Healthy, &[Runs("lead zk3"), Edits(Edit::SpareHosts(&[2]))]).expect("stop zk1 zk2", 5);
    assert!(said.contains("writes stop without zk1, zk2"), "{said}");
}

#[test]
fn a_running_server_gets_no_address_that_its_host_lacks() {
    let other_address = Edit::Set(Level::Node(2), "address", "10.0.0.99");
    let said = after(Start::Healthy, &[Edits(other_address)]).expect("deploy --allow-move zk3", 8);
    assert!(said.contains("is not an address of its host") && !said.contains("[1]"), "{said}");
}

#[test]
fn a_server_with_a_later_join_time_can_vote_after_the_deploy() {
    let later_time = Edit::Set(Level::Node(2), "joined", "20200101000000");
    keeps_the_rules(Start::Healthy, &[Deploys(later_time), Runs("stop zk2")]);
}

#[test]
fn a_move_stops_an_old_node_that_its_inventory_puts_on_another_host() {
    keeps_the_rules(Start::Healthy, &[Edits(Edit::SwapHosts), Edits(Edit::RemoveLast), Runs(MOVE)]);
    keeps_the_rules(
        Start::Healthy,
        &[Happens(Event::BlockSsh(3)), Edits(Edit::SwapHosts), Runs(MOVE_AND_KEEP)],
    );
}

#[test]
fn a_move_does_not_try_to_start_an_old_node_that_was_destroyed() {
    keeps_the_rules(Start::Recovered, &[Interrupts(MOVE_AND_KEEP, 13), Runs("destroy"), Runs("restart")]);
}

#[test]
fn a_move_that_has_handed_over_the_votes_needs_no_deploy_of_its_old_nodes() {
    let story = [Edits(NEW_TXLOG), Happens(Event::Lose(&[5, 6], Disks::Log)), Runs("backup --keep 1")];
    keeps_the_rules(Start::HalfMoved, &story);
}

#[test]
fn a_new_server_that_has_missed_the_reconfig_of_a_move_is_restarted() {
    keeps_the_rules(Start::HalfReplaced, &[Move::DownDuring(&[5], MOVE_AND_KEEP, 15)]);
}

#[test]
fn a_database_that_moves_alone_starts_with_its_former_members() {
    let story = [Deploys(Edit::RespellHosts), Deploys(NEW_BASE), Edits(Edit::AddObserver), Move::Relocates];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_clone_does_not_start_while_its_original_runs_in_another_directory() {
    keeps_the_rules(
        Start::Recovered,
        &[Move::Relocates, Happens(Event::Clone(1)), Deploys(Edit::SpareHosts(&[2]))],
    );
}

#[test]
fn no_recovery_is_advised_for_nodes_that_were_never_deployed() {
    let story = [Edits(Edit::AddTwoVoters), Happens(Event::Readdress(&[1, 2, 3]))];
    let said = after(Start::Healthy, &story).expect("replace zk3 --host 10.0.0.4", 4);
    assert!(!said.contains("--gone"), "{said}");
}

#[test]
fn the_leader_of_the_members_is_no_second_ensemble() {
    let story = [Interrupts("add zk6 --host 10.0.0.6", 22), Edits(Edit::RemoveLast), Deploys(NEW_BASE)];
    let mut world = Start::Healthy.world();
    world.clumsiness = Some(Vec::new());
    story.iter().try_for_each(|next| world.play(*next)).unwrap();
}

#[test]
fn a_stopped_node_that_leaves_is_not_started_beside_new_addresses() {
    keeps_the_rules(
        Start::Healthy,
        &[Runs("stop"), Happens(Event::CrashLoop(&[1, 2])), Edits(Edit::RemoveLast)],
    );
}

#[test]
fn a_node_on_a_clone_during_a_restore_is_told_to_correct_its_host() {
    let story = [
        Move::DownDuring(&[3], "restore backup", 6),
        Edits(Edit::SpareHosts(&[2])),
        Happens(Event::CloneWithUnits(3)),
    ];
    keeps_the_rules(Start::Healthy, &story);
}

#[test]
fn a_node_does_not_move_to_an_outdated_clone_while_its_stopped_original_is_in_another_directory() {
    for command in ["stop", "destroy"] {
        let story = [
            Runs("stop"),
            Happens(Event::Clone(1)),
            Move::Relocates,
            Runs("status"),
            Runs(command),
            Move::Reverts,
            Edits(Edit::SpareHosts(&[2])),
        ];
        let said = after(Start::Recovered, &story).expect("deploy --allow-move zk1", 1);
        assert!(said.contains("/srv/copy/disk2/zk1 on 10.0.0.1 ends with zxid"), "{said}");
    }
}

#[test]
fn a_move_whose_old_hosts_were_all_reinstalled_goes_on_with_the_new_servers() {
    let story = [Move::DownDuring(&[5], MOVE_AND_KEEP, 9), Happens(Event::Reinstall(&[1, 2, 3]))];
    let mut world = after(Start::Healthy, &story);
    let said = world.expect(MOVE_AND_KEEP, 8);
    assert!(said.contains("--keep-old --gone 1 --gone 2 --gone 3"), "{said}");
    world.finish().unwrap();
}

/// Asserts that a story does this harm, and that it takes more than two mishaps. No host and no project has the evidence that a rule
/// would need.
#[track_caller]
fn is_beyond_the_rules(start: Start, story: &[Move], rule: Rule) {
    let mut world = start.world();
    let played = story.iter().try_for_each(|next| world.play(*next));
    let violation =
        played.and_then(|()| world.finish()).expect_err("the story is mended; let it keep the rules");
    assert!(
        violation.rule == rule && violation.mishaps > 2,
        "after {} mishaps: {violation:?}",
        violation.mishaps
    );
}

/// Seed 584. Nothing on the old hosts says any longer that the ensemble has moved on.
#[test]
fn the_destroyed_old_nodes_of_a_move_start_with_outdated_data_only_after_three_mishaps() {
    let story = [Interrupts("destroy", 8), Move::FreshClone, Happens(Event::Reinstall(&[5, 6]))];
    is_beyond_the_rules(Start::HalfMoved, &story, Rule::NoWriteIsLost);
}

/// Seed 29137. The original has gone on writing, and then lost its address.
#[test]
fn the_only_voter_moves_to_an_outdated_clone_only_after_three_mishaps() {
    let story =
        [Happens(Event::Clone(1)), Edits(Edit::SpareHosts(&[2])), Happens(Event::SwapAddresses(3, 1))];
    is_beyond_the_rules(Start::Recovered, &story, Rule::NoWriteIsLost);
}

/// Seed 982568028196. The clone knows only the original's first address, at which no host answers any longer.
#[test]
fn a_clone_starts_beside_its_original_only_after_three_mishaps() {
    let story = [
        Happens(Event::CrashLoop(&[1, 2])),
        Move::Relocates,
        Happens(Event::Clone(1)),
        Deploys(Edit::SpareHosts(&[2])),
    ];
    is_beyond_the_rules(Start::Recovered, &story, Rule::NoSecondQuorum);
}

/// Seed 982568038150. The project has recorded a recovery that was interrupted before it took effect. When the lost voter returns,
/// `deploy` takes the ensemble for a second one, and refuses. Its message names the record, which the operator can remove.
#[test]
fn an_unfinished_recovery_is_called_a_second_ensemble_only_after_three_mishaps() {
    let story = [Happens(Event::Away(&[2, 3])), Interrupts("give-up", 4), Deploys(Edit::RemoveLast)];
    is_beyond_the_rules(Start::HalfReplaced, &story, Rule::MessagesAreTrue);
}

/// Seed 982568029646. The only old host that answers has a stopped server, so `replace` advises a recovery. `deploy` refuses that
/// recovery and advises `move`, which cannot reach the other old hosts. The new voters serve all the while.
#[test]
fn the_advice_during_a_move_leads_in_a_circle_only_after_three_mishaps() {
    let story =
        [Happens(Event::Lag(1)), Happens(Event::Readdress(&[2, 3])), Runs("replace zk3 --host 10.0.0.4")];
    is_beyond_the_rules(Start::HalfMoved, &story, Rule::AdviceLeadsSomewhere);
}

/// Seed 982568047327. A server that `--keep-old` has left is in no inventory, so no edit tells `deploy` its host's new address.
/// `deploy` repairs the voters, and then cannot stop that server.
#[test]
fn a_kept_server_is_out_of_reach_only_after_three_mishaps() {
    let story = [
        Move::DownDuring(&[1], "add-observer zk2", 15),
        Move::DownDuring(&[3], MOVE_AND_KEEP, 6),
        Happens(Event::CrashLoop(&[5, 6])),
    ];
    is_beyond_the_rules(Start::HalfReplaced, &story, Rule::PlanIsComplete);
}

#[test]
fn the_advice_of_status_brings_back_a_host_that_has_missed_new_ports() {
    let ports = set("defaults", "{ quorum_port: 2888, election_port: 3888 }");
    let mut world = after(Start::Healthy, &[Happens(Event::Away(&[3])), Edits(ports), Move::JobDeploys]);
    world.play(Happens(Event::Mend)).unwrap();
    world.expect("status", 10);
    world.follow_status().unwrap();
    world.expect("status", 0);
}

/// Seed 347416000937.
#[test]
fn a_server_that_is_bound_to_all_addresses_is_not_restarted_for_that() {
    let mut world = after(Start::Healthy, &[Deploys(Edit::Set(Level::Node(2), "bind", "0.0.0.0"))]);
    let again = world.run(&Line::parse("deploy")).unwrap();
    assert!(again.steps.is_empty(), "\n{}", world.transcript());
    world.play(Edits(set("ensemble_secret", "false"))).unwrap();
    world.finish().unwrap();
}

/// Seed 347416003220.
#[test]
fn destroy_does_not_take_the_clone_of_an_imported_server_for_the_node() {
    let story = [Happens(Event::Clone(3)), Edits(Edit::AddTwoVoters), Runs("destroy"), Runs("destroy")];
    keeps_the_rules(Start::Mixed, &story);
}

/// Seed 347416001560, and simpler stories of its kind. No server runs, so the others give up the password in one step.
#[test]
fn a_node_without_a_stage_of_the_secret_fits_the_servers_that_start_with_it() {
    let own_zoo_cfg = Edit::Set(Level::Node(2), "paths/zoo_cfg", "/etc/zookeeper/zoo.cfg");
    let no_secret = Edits(set("ensemble_secret", "false"));
    keeps_the_rules(Start::Healthy, &[Runs("stop"), Happens(Event::Reinstall(&[3])), no_secret]);
    keeps_the_rules(Start::Healthy, &[Runs("stop"), Happens(Event::Reinstall(&[2, 3])), no_secret]);
    keeps_the_rules(Start::Healthy, &[Runs("stop"), Edits(Edit::AddTwoVoters), no_secret]);
    keeps_the_rules(Start::Healthy, &[Move::RelocatesAndReverts, Edits(own_zoo_cfg)]);
}

/// Seed 347416006824. The new servers of an interrupted move still follow the leader, and would not get the secret.
#[test]
fn the_secret_waits_until_the_servers_of_an_unfinished_change_are_gone() {
    let story =
        [Move::DownDuring(&[5], MOVE_AND_KEEP, 15), Happens(Event::SwapAddresses(2, 3)), Runs(REPLACE)];
    keeps_the_rules(Start::Earlier, &story);
}

/// Seed 347416009373.
#[test]
fn the_copy_that_a_node_has_left_behind_is_not_its_data_after_a_destroy() {
    keeps_the_rules(
        Start::Healthy,
        &[Move::Relocates, Edits(set("paths/txlog", "/fast/{name}")), Runs("destroy")],
    );
}

/// Seed 347416008887. The node would have left its own database behind, and `deploy` then called that database lost.
#[test]
fn a_database_that_is_set_aside_does_not_let_a_node_move_without_its_own() {
    let leftovers = Happens(Event::Leftovers { host: 2, marked: true });
    keeps_the_rules(Start::Healthy, &[leftovers, Edits(Edit::RemoveLast), Move::RelocatesAndReverts]);
}
