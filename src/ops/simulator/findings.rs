//! Stories that a search has found red. Each must keep all rules until the operator's last `deploy`.

use super::edits::{Edit, Level};
use super::events::{Disks, Event};
use super::moves::Move::{self, Deploys, Edits, Happens, Interrupts, Runs};
use super::moves::{MOVE_AND_KEEP, NEW_TXLOG, REPLACE, Start, set};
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
fn a_server_that_has_not_finished_joining_can_be_given_up() {
    keeps_the_rules(Start::Healthy, &[Interrupts(REPLACE, 21), Edits(Edit::RemoveLast)]);
    keeps_the_rules(Start::Healthy, &[Interrupts("add zk6 --host 10.0.0.6", 16), Deploys(Edit::RemoveLast)]);
}

#[test]
fn an_interrupted_restore_can_be_finished_with_an_edited_inventory() {
    let (user, txlog) =
        (set("service/user", "zookeeper"), Edit::Set(Level::Node(2), "paths/txlog", "/fast/zk3"));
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

/// Seed 584. Nothing on the old hosts says any longer that the ensemble has moved on.
#[test]
#[ignore = "red: the old nodes start with the data from before the move"]
fn the_destroyed_old_nodes_of_a_move_do_not_start_with_their_outdated_data() {
    let story = [Interrupts("destroy", 8), Move::FreshClone, Happens(Event::Reinstall(&[5, 6]))];
    keeps_the_rules(Start::HalfMoved, &story);
}

/// Seed 28922. `destroy` removes every record of the recovery, and the lost servers then return.
#[test]
#[ignore = "red: status is healthy beside the second ensemble"]
fn a_survivor_that_was_destroyed_and_deployed_again_knows_of_the_lost_servers() {
    let story = [Interrupts("destroy", 16), Happens(Event::Away(&[2, 3])), Runs("add-observer zk2")];
    keeps_the_rules(Start::Recovered, &story);
}

/// Seed 29137. The original has gone on writing, and then lost its address.
#[test]
#[ignore = "red: the outdated clone starts in the place of the only voter"]
fn the_only_voter_does_not_move_to_an_outdated_clone() {
    let story =
        [Happens(Event::Clone(1)), Edits(Edit::SpareHosts(&[2])), Happens(Event::SwapAddresses(3, 1))];
    keeps_the_rules(Start::Recovered, &story);
}
