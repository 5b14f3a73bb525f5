//! Recoveries from a loss of quorum, and lost hosts that return afterwards.

use std::sync::atomic::Ordering;

use super::lost::Begun;
use super::*;
use crate::features::backup::backup;
use crate::features::backup::history::logs_of_ensemble;
use crate::hosts::agent::Srvr;
use crate::hosts::facts::{ClusterFile, Standing};
use crate::identity::behind;
use crate::runner::job::Job;

const START: Invocation = Invocation::Control(Verb::Start, &[]);

/// zk1 has gone on alone. The hosts of zk2 and zk3 are back, with their servers stopped.
fn recovered(name: &str) -> World {
    let world = World::running(name, "zk1 zk2 zk3");
    world.lose(2..=3);
    world.write(&inventory("zk1", ""));
    world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
    world.hosts.heal();
    world
}

/// The project's record of a recovery.
fn record(world: &World) -> Option<PathBuf> {
    let mut files = std::fs::read_dir(world.place.join(".zkctl")).unwrap().map(|entry| entry.unwrap().path());
    files.find(|file| file.file_name().unwrap().to_string_lossy().starts_with("recovery-of-prod"))
}

#[test]
fn lost_nodes_are_not_started_while_the_survivor_is_unreachable() {
    let world = recovered("survivor-away");
    world.hosts.cut("10.0.0.1");
    world.write(&inventory("zk1 zk2 zk3", ""));
    // A command that succeeds must not replace the record with what the lost nodes know.
    world.run(&Invocation::Control(Verb::Stop, &["zk2"])).unwrap();
    for command in [START, Invocation::Control(Verb::Restart, &["zk2"]), Invocation::Deploy] {
        world.refuses(&command, "the ensemble was recovered without zk2");
        assert_eq!(world.shown(), "zk1/1");
    }

    world.lose([1]);
    std::fs::remove_file(record(&world).unwrap()).unwrap();
    world.run(&Invocation::Control(Verb::Start, &["zk2", "zk3"])).unwrap();
    assert_eq!(world.shown(), "zk2/3 zk3/3");
}

#[test]
fn the_project_has_its_record_before_the_survivor_restarts() {
    let world = World::running("killed", "zk1 zk2 zk3");
    world.lose(2..=3);
    world.write(&inventory("zk1", ""));
    let context = world.context();
    let interrupted = Arc::clone(&context.interrupted);
    let hosts = world.hosts.clone();
    let lose_the_answer = move |step: &str| {
        if step.starts_with("restart") {
            interrupted.store(true, Ordering::Relaxed);
            hosts.fail_at(0, Fault::Cut);
        }
    };
    let context = Context { reporter: Arc::new(Begun(lose_the_answer)), ..context };
    world.run_in(&context, &Invocation::DeployWithout(&[2, 3])).unwrap_err();

    world.hosts.heal();
    world.hosts.cut("10.0.0.1");
    world.write(&inventory("zk1 zk2 zk3", ""));
    world.refuses(&START, "the ensemble was recovered without zk2, zk3");
}

/// A colleague's project has no record, but the survivor answers on its client port.
#[test]
fn a_stopped_majority_is_not_started_beside_a_server_that_serves_without_it() {
    let world = recovered("colleague");
    std::fs::remove_file(record(&world).unwrap()).unwrap();
    world.hosts.cut("10.0.0.1");
    world.hosts.open_client_ports();
    world.write(&inventory("zk1 zk2 zk3", ""));
    let cause = "zk1 serves clients without zk2, zk3";
    for command in [START, Invocation::Control(Verb::Restart, &["zk2"]), Invocation::Deploy] {
        world.refuses(&command, cause);
        assert_eq!(world.shown(), "zk1/1");
    }
    let status = world.block_on(examine(&world.context(), &[])).unwrap().status;
    assert_eq!(status.exit(), exit::PARTIAL);
    assert!(status.summary.contains(cause) && !status.summary.contains("zkctl start"), "{}", status.summary);
}

/// The survivor zk1 is unreachable, and a project without the record has started zk2 and zk3. The inventory is the old one.
fn with_second_ensemble(name: &str) -> World {
    let world = recovered(name);
    world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
    let (file, hidden) = (record(&world).unwrap(), world.place.join("hidden"));
    std::fs::rename(&file, &hidden).unwrap();
    world.hosts.cut("10.0.0.1");
    world.write(&inventory("zk1 zk2 zk3", ""));
    world.run(&Invocation::Control(Verb::Start, &["zk2", "zk3"])).unwrap();
    std::fs::rename(hidden, file).unwrap();
    world
}

#[test]
fn a_second_ensemble_is_reported_and_not_extended_while_the_survivor_is_unreachable() {
    let world = with_second_ensemble("abandoned");
    let cause = "recovered without zk2, zk3, which came back and formed a second ensemble";
    let summary = || world.block_on(examine(&world.context(), &[])).unwrap().status.summary;
    assert!(summary().contains("DANGER") && summary().contains(cause), "{}", summary());
    let findings = world.block_on(check(&world.context(), &[])).unwrap().findings;
    assert_eq!(findings.iter().filter(|finding| finding.what.contains(cause)).count(), 1, "{findings:?}");
    let started = world.run(&Invocation::Control(Verb::Start, &["zk2", "zk3"])).unwrap();
    assert!(started.status.unwrap().summary.contains(cause));
    world.refuses(&add("zk4", 4, Role::Observer), cause);
    world.refuses(&Invocation::Deploy, cause);
    assert_eq!(world.shown(), "zk2/3 zk3/3");

    std::fs::remove_file(record(&world).unwrap()).unwrap();
    assert!(!summary().contains("DANGER"), "{}", summary());
}

/// No copy is accepted as a database, so a backup that is not refused fails later, with another exit code.
fn try_backup(world: &World, node: Option<&str>) -> Failure {
    let (context, stage) = (world.context(), world.place.join("stage"));
    world
        .block_on(backup(&context, node, (&stage, |_| Err("no database".to_owned().into())), false))
        .err()
        .unwrap()
}

fn try_history(world: &World) -> Failure {
    world.block_on(logs_of_ensemble(&world.context(), None)).map(drop).unwrap_err()
}

#[track_caller]
fn assert_data_is_refused(world: &World, cause: &str) {
    for failure in [try_backup(world, None), try_backup(world, Some("zk2")), try_history(world)] {
        assert!(failure.exit == exit::PREFLIGHT && failure.to_string().contains(cause), "{failure}");
    }
}

#[test]
fn the_data_of_a_lost_node_is_refused_without_a_reachable_leader() {
    let world = with_second_ensemble("no-leader");
    world.hosts.cut("10.0.0.3");
    assert_data_is_refused(&world, "The recovered ensemble (zk1 on 10.0.0.1) is unreachable");
    world.hosts.stop("zk2");
    assert_data_is_refused(&world, "whose data may be outdated");

    std::fs::remove_file(record(&world).unwrap()).unwrap();
    assert_eq!(try_backup(&world, Some("zk2")).exit, exit::FAILED);
}

#[test]
fn a_damaged_record_refuses_data_only_while_a_node_is_unreachable() {
    let world = with_second_ensemble("damaged-for-backup");
    std::fs::write(record(&world).unwrap(), "{").unwrap();
    assert_data_is_refused(&world, "cannot be read");
    world.hosts.heal();
    assert_eq!(try_backup(&world, Some("zk1")).exit, exit::FAILED);
}

#[test]
fn a_backup_saves_the_record_if_the_lost_hosts_have_other_names() {
    let world = recovered("other-names-for-backup");
    std::fs::remove_file(record(&world).unwrap()).unwrap();
    world.write(&inventory("zk1 zk2 zk3", "").replace("10.0.0.2", "h2.test").replace("10.0.0.3", "h3.test"));
    try_backup(&world, None);
    assert!(record(&world).is_some());
}

#[test]
fn history_is_not_requested_from_a_lost_host_that_is_slow_to_answer() {
    let world = recovered("slow-lost-host");
    world.write(&inventory("zk1 zk2 zk3", ""));
    world.hosts.cut("10.0.0.2");
    world.hosts.answer_commands(|_, command| {
        let is_listing =
            command.words.iter().any(|word| word.ends_with(include_str!("../backup/fetch/list.sh")));
        is_listing.then(|| Output::example(1, "", "Input/output error"))
    });
    let tried = try_history(&world).to_string();
    assert!(tried.contains("zk1:") && !tried.contains("zk2:"), "{tried}");
}

#[test]
fn check_reports_a_second_ensemble_once() {
    let world = with_second_ensemble("reported-once");
    world.hosts.heal();
    world.hosts.open_client_ports();
    world.write(&inventory("zk1", ""));
    let findings = world.block_on(check(&world.context(), &[])).unwrap().findings;
    let reports = findings.iter().filter(|finding| finding.what.contains("leads a second ensemble"));
    assert_eq!(reports.count(), 1, "{findings:?}");
}

#[test]
fn servers_start_beside_an_ordinary_member_that_ssh_cannot_reach() {
    for stopped in [&["zk2"][..], &["zk2", "zk3"]] {
        let world = World::running("ordinary", "zk1 zk2 zk3");
        world.hosts.open_client_ports();
        world.hosts.cut("10.0.0.1");
        stopped.iter().for_each(|name| world.hosts.stop(name));
        world.run(&Invocation::Control(Verb::Start, &["zk2", "zk3"])).unwrap();
        assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
    }
}

#[test]
fn a_second_recovery_replaces_the_record_of_the_first() {
    let world = recovered("recovered-twice");
    world.lose([1, 3]);
    world.write(&inventory("zk2", ""));
    world.run(&Invocation::DeployWithout(&[1, 3])).unwrap();
    world.run(&Invocation::Control(Verb::Restart, &[])).unwrap();
    assert_eq!(world.shown(), "zk2/1");

    world.hosts.heal();
    world.hosts.cut("10.0.0.2");
    world.write(&inventory("zk1", ""));
    world.refuses(&START, "the ensemble was recovered without zk1");
}

/// Releases up to 0.3.0 kept no record, and a stopped survivor does not show that it can lead alone.
#[test]
fn a_start_does_not_give_a_quorum_to_two_groups() {
    let world = recovered("no-record");
    world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
    std::fs::remove_file(record(&world).unwrap()).unwrap();
    world.hosts.change("zk1", |files| {
        files.cluster_file =
            files.cluster_file.as_ref().map(|text| text.replace("\"deployed\"", "\"unread\""));
    });
    world.write(&inventory("zk1 zk2 zk3", ""));
    for command in [START, Invocation::Control(Verb::Restart, &[])] {
        world.refuses(&command, "the groups of nodes (zk1) and (zk2, zk3) have different member lists");
        assert_eq!(world.shown(), "");
    }
    world.run(&Invocation::Control(Verb::Start, &["zk1"])).unwrap();
    assert_eq!(world.shown(), "zk1/1");
}

#[test]
fn a_recovery_does_not_count_on_a_leader_without_a_quorum() {
    let world = World::running("stale-leader", "zk1 zk2 zk3");
    world.lose(1..=2);
    world.hosts.distort("zk3", |facts| {
        facts.answer = Answer::Serving(Srvr::example(Mode::Leader));
        facts.session = Some(Err("no write was acknowledged".into()));
    });
    world.write(&inventory("zk3", ""));
    world.refuses(&Invocation::DeployWithout(&[1, 2]), "zk3 still acts as the leader");

    world.hosts.distort("zk3", |_| {});
    world.run(&Invocation::DeployWithout(&[1, 2])).unwrap();
    assert_eq!(world.shown(), "zk3/1");
}

#[test]
fn a_record_that_cannot_be_read_starts_no_stopped_majority() {
    let world = recovered("corrupt-record");
    let file = record(&world).unwrap();
    let whole = std::fs::read(&file).unwrap();
    world.hosts.cut("10.0.0.1");
    world.write(&inventory("zk1 zk2 zk3", ""));
    for content in [&whole[..whole.len() / 2], b"", b"\xff"] {
        std::fs::write(&file, content).unwrap();
        world.run(&Invocation::Control(Verb::Stop, &["zk2"])).unwrap();
        world.refuses(&START, &format!("{} cannot be read", file.display()));
        assert_eq!(world.shown(), "zk1/1");
    }
}

#[test]
fn a_record_that_cannot_be_read_is_only_a_warning_beside_a_leader() {
    let world = recovered("corrupt-but-leading");
    let file = record(&world).unwrap();
    std::fs::write(&file, "").unwrap();
    world.run(&Invocation::Control(Verb::Restart, &[])).unwrap();
    assert!(world.told().contains(&format!("{} cannot be read", file.display())), "{}", world.told());

    std::fs::remove_file(&file).unwrap();
    world.run(&Invocation::Deploy).unwrap();
    assert_eq!(record(&world), Some(file));
}

#[test]
fn another_cluster_of_the_same_name_leaves_the_record_alone() {
    let world = recovered("namesake");
    world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
    std::fs::remove_file(world.place.join(".zkctl/nodes-of-prod")).unwrap();
    world.write(&inventory("zk5", ""));
    world.run(&Invocation::Deploy).unwrap();
    world.run(&Invocation::Destroy).unwrap();

    world.hosts.cut("10.0.0.1");
    world.write(&inventory("zk1 zk2 zk3", ""));
    world.refuses(&START, "the ensemble was recovered without zk2, zk3");
}

#[test]
fn a_recovery_from_an_old_inventory_does_not_overlook_the_recovered_ensemble() {
    let world = recovered("moved-on");
    world.lose([3]);
    for nodes in ["zk1 zk4", "zk1 zk4 zk5", "zk4 zk5"] {
        world.write(&inventory(nodes, ""));
        world.run(&Invocation::Deploy).unwrap();
    }
    world.lose([1]);
    world.write(&inventory("zk2", ""));
    world.refuses(&Invocation::DeployWithout(&[1, 3]), "(zk4 on 10.0.0.4, zk5 on 10.0.0.5) is unreachable");
    assert_eq!(world.shown(), "zk4/2 zk5/2");
}

#[test]
fn a_recovery_does_not_pass_over_an_unreachable_observer() {
    let world = World::running("observer-away", "zk1 zk2 zk3 zk4o");
    world.lose(2..=4);
    for nodes in ["zk1 zk4", "zk1"] {
        world.write(&inventory(nodes, ""));
        world.refuses(
            &Invocation::DeployWithout(&[2, 3]),
            "zk4 cannot be reached, and may have acknowledged writes",
        );
    }
    world.run(&Invocation::DeployWithout(&[2, 3, 4])).unwrap();
    assert_eq!(world.shown(), "zk1/1");
}

/// These servers receive every write, but are in no member list.
#[test]
fn a_recovery_does_not_pass_over_an_unreachable_server_that_a_move_has_kept() {
    for (nodes, gone, expected) in
        [("zk4", &[5, 6][..], "zk4/1"), ("zk1 zk2 zk3", &[4, 5, 6], "zk1/3 zk2/3 zk3/3")]
    {
        let world = World::running("kept-away", "zk1 zk2 zk3");
        std::fs::write(world.place.join("old.yaml"), inventory("zk1 zk2 zk3", "")).unwrap();
        world.write(&inventory("zk4 zk5 zk6", ""));
        world.run(&Invocation::Move(true)).unwrap();
        world.lose(gone.iter().copied().chain([3]));
        world.write(&inventory(nodes, ""));
        let before = world.shown();
        world.refuses(
            &Invocation::DeployWithout(gone),
            "zk3 cannot be reached, and may have acknowledged writes",
        );
        assert_eq!(world.shown(), before);

        world.hosts.heal();
        world.lose(gone.iter().copied());
        world.run(&Invocation::DeployWithout(gone)).unwrap();
        assert_eq!(world.shown(), expected);
    }
}

#[test]
fn a_kept_server_is_recognised_under_another_ssh_name() {
    let world = World::running("kept-alias", "zk1 zk2 zk3");
    std::fs::write(world.place.join("old.yaml"), inventory("zk1 zk2 zk3", "")).unwrap();
    world.write(&inventory("zk4 zk5 zk6", ""));
    world.run(&Invocation::Move(true)).unwrap();
    world.lose(3..=6);
    world.write(&inventory("zk1 zk2 zk3", "").replace("host: 10.0.0.3", "host: alias, address: 10.0.0.3"));
    let before = world.shown();
    world.refuses(
        &Invocation::DeployWithout(&[4, 5, 6]),
        "zk3 cannot be reached, and may have acknowledged writes",
    );
    assert_eq!(world.shown(), before);
}

#[test]
fn a_serving_node_is_not_declared_lost() {
    for world in [World::running("serving", "zk1 zk2 zk3"), recovered("serving-recovered")] {
        world.refuses(&Invocation::DeployWithout(&[1]), "zk1 cannot be treated as permanently lost");
    }
}

#[test]
fn a_repeated_recovery_ignores_only_its_own_ids() {
    let world = World::running("rejoined", "zk1 zk2 zk3");
    ["10.0.0.2", "10.0.0.3"].into_iter().for_each(|host| world.hosts.reinstall(host));
    let recovery = Invocation::DeployWithout(&[2, 3]);
    world.run(&recovery).unwrap();
    assert!(world.run(&recovery).unwrap().plan.is_empty());
    assert!(world.told().contains("--gone 2 is ignored"));
    world.refuses(&Invocation::DeployWithout(&[1, 3]), "zk1 cannot be treated as permanently lost");
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

/// The records name the lost hosts differently from the inventory: for ssh alone, or also for the other servers.
#[test]
fn lost_nodes_are_not_started_under_other_names() {
    for prefix in ["\"host\": \"", ""] {
        let world = recovered("lost-alias");
        let rename = |text: &str| {
            [2, 3].iter().fold(text.to_owned(), |text, id| {
                text.replace(&format!("{prefix}10.0.0.{id}"), &format!("{prefix}alias{id}"))
            })
        };
        let file = record(&world).unwrap();
        let text = rename(&std::fs::read_to_string(&file).unwrap());
        assert!(text.contains("alias2"), "{text}");
        std::fs::write(&file, &text).unwrap();
        world.hosts.change("zk1", |files| files.cluster_file = Some(text));
        world.write(&inventory("zk1 zk2 zk3", ""));
        let context = world.context();
        let (job, _) = Job::open(&context, &[]).unwrap();
        let views = world.block_on(job.facts());
        let declared_lost = views.iter().filter(|view| view.judgement.standing == Standing::DeclaredLost);
        assert_eq!(Vec::from_iter(declared_lost.map(|view| view.node.sid)), [Sid(2), Sid(3)]);

        world.hosts.cut("10.0.0.1");
        for command in [Invocation::Control(Verb::Start, &["zk2", "zk3"]), START, Invocation::Deploy] {
            world.refuses(&command, "the ensemble was recovered without zk2, zk3");
            assert_eq!(world.shown(), "zk1/1");
        }
    }
}

#[test]
fn advice_to_give_up_an_observer_names_the_lost_voters_too() {
    let world = World::running("all-flags", "zk1 zk2 zk3 zk4o");
    world.lose(2..=4);
    world.write(&inventory("zk1", ""));
    for advice in ["deploy with", "run the command again with"] {
        world.refuses(&Invocation::DeployWithout(&[2, 3]), &format!("{advice} --gone 2 --gone 3 --gone 4"));
    }
    world.run(&Invocation::DeployWithout(&[2, 3, 4])).unwrap();
    assert_eq!(world.shown(), "zk1/1");
}

/// Loses zk2 and zk3, and recovers with zk1 and zk4. The observer zk4 is unreachable when it should restart.
fn recover_without_the_observer(world: &World) {
    world.lose(2..=3);
    world.write(&inventory("zk1 zk4", ""));
    let hosts = world.hosts.clone();
    let cut_the_observer = move |step: &str| {
        if step.starts_with("restart") {
            hosts.cut("10.0.0.4");
        }
    };
    let context = Context { reporter: Arc::new(Begun(cut_the_observer)), ..world.context() };
    world.run_in(&context, &Invocation::DeployWithout(&[2, 3])).unwrap_err();
    assert!(world.shown().starts_with("zk1/1 zk4") && world.shown().ends_with("/3"), "{}", world.shown());

    world.hosts.heal();
    world.lose(2..=3);
}

/// The observer kept looking for the lost voters, and each repetition of the command waited for it.
#[test]
fn a_repeated_recovery_restarts_an_observer_that_has_missed_it() {
    let world = World::running("observer-missed", "zk1 zk2 zk3 zk4o");
    recover_without_the_observer(&world);
    world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
    assert_eq!(world.shown(), "zk1/2 zk4/2");
}

/// The observer's list is from a reconfig, so it has a higher version than the list of the recovery.
#[test]
fn the_list_of_an_observer_that_has_missed_a_recovery_does_not_count() {
    for (nodes, expected) in [("zk1 zk4", "zk1/2 zk4/2"), ("zk1", "zk1/1")] {
        let world = World::running("observer-reconfigured", "zk1 zk2 zk3");
        world.run(&add("zk4", 4, Role::Observer)).unwrap();
        recover_without_the_observer(&world);
        world.write(&inventory(nodes, ""));
        world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
        assert_eq!(world.shown(), expected);
    }
}

/// The recovery took the outsider's list for the current one, and failed after its first step.
#[test]
fn the_list_of_a_survivor_outside_the_inventory_does_not_count() {
    for (nodes, expected) in [("zk1", "zk1/1"), ("zk1 zk5 zk6", "zk1/3 zk5/3 zk6/3")] {
        let world = World::running("outsider", "zk1 zk2 zk3");
        world.run(&add("zk4", 4, Role::Observer)).unwrap();
        world.lose(2..=3);
        world.write(&inventory(nodes, ""));
        world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
        assert_eq!(world.shown(), expected);
    }
}

#[test]
fn a_recovery_that_an_observer_has_missed_is_repeated_beside_a_stopped_survivor() {
    for observer_has_record in [false, true] {
        let world = World::running("survivor-stopped", "zk1 zk2 zk3");
        world.run(&add("zk4", 4, Role::Observer)).unwrap();
        recover_without_the_observer(&world);
        if observer_has_record {
            let file = world.hosts.node("zk1").unwrap().cluster_file;
            world.hosts.change("zk4", |files| files.cluster_file = file);
        }
        world.hosts.stop("zk1");
        world.refuses(&Invocation::Deploy, "deploy with --gone 2");
        world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
        assert_eq!(world.shown(), "zk1/2 zk4/2");
    }
}

/// With some subsets, no list had a quorum of servers that agreed on it, and the repeated command planned no step.
#[test]
fn a_recovery_is_resumed_whichever_survivors_have_missed_its_restart() {
    let mut cases = Vec::new();
    for nodes in ["zk1 zk2 zk3 zk4 zk5", "zk1 zk2o zk3 zk4 zk5", "zk1o zk2o zk3 zk4 zk5"] {
        for missed in [&[1][..], &[2], &[1, 2]] {
            // A stopped server of the first release does not show that it cannot reconfig, so that case may need a third run.
            for (can_reconfig, reboots) in [(true, false), (true, true), (false, false)] {
                cases.push((nodes, missed, can_reconfig, reboots));
            }
        }
    }
    for (nodes, missed, can_reconfig, reboots) in sample(cases, 4) {
        resume_recovery(nodes, missed, can_reconfig, reboots);
    }
}

/// Recovers with zk1 and zk2, of which the `missed` ones are cut off for the first attempt's restart.
fn resume_recovery(nodes: &str, missed: &'static [i64], can_reconfig: bool, reboots: bool) {
    let world = World::new("resumed", nodes);
    if !can_reconfig {
        world.hosts.use_earlier_release();
    }
    deployed(&world);
    world.lose(3..=5);
    world.write(&inventory("zk1 zk2", ""));
    let recovery = Invocation::DeployWithout(&[3, 4, 5]);
    let hosts = world.hosts.clone();
    let cut = move |step: &str| {
        if step.starts_with("restart") {
            missed.iter().for_each(|id| hosts.cut(&format!("10.0.0.{id}")));
        }
    };
    let context = Context { reporter: Arc::new(Begun(cut)), ..world.context() };
    let failure = world.run_in(&context, &recovery).unwrap_err();
    let cause = format!("zk{0} (10.0.0.{0}): it", missed[0]);
    assert!(failure.to_string().contains(&cause), "{failure}");
    if reboots {
        world.lose(1..=2);
    }

    world.hosts.heal();
    world.lose(3..=5);
    let case = format!("{nodes}, missed by {missed:?}, reconfig {can_reconfig}, reboots {reboots}");
    world.run(&recovery).unwrap_or_else(|failure| panic!("{case}: {failure}"));
    assert_eq!(world.shown(), "zk1/2 zk2/2", "{case}");
}

#[test]
fn only_a_recorded_recovery_takes_a_node_s_member_list_away() {
    let world = World::running("unrecorded", "zk1 zk2 zk3 zk4o");
    recover_without_the_observer(&world);
    let has_missed_it = || {
        let context = world.context();
        let (job, _) = Job::open(&context, &[]).unwrap();
        let views = world.block_on(job.facts());
        behind::waiting_for_lost_voters(&views).contains(&Sid(4))
    };
    assert!(has_missed_it());

    let recorded = world.hosts.node("zk1").unwrap().cluster_file.unwrap();
    let without_recovery = recorded.replace("\"recoveries\"", "\"unread\"");
    let of_namesake = recorded.replace(&ClusterFile::read(&recorded).unwrap().id, "0123456789abcdef");
    for text in [without_recovery, of_namesake] {
        world.hosts.change("zk1", |files| files.cluster_file = Some(text));
        assert!(!has_missed_it());
    }
}

#[test]
fn the_record_beside_the_inventory_counts_in_any_directory() {
    let world = recovered("elsewhere");
    world.hosts.cut("10.0.0.1");
    world.write(&inventory("zk1 zk2 zk3", ""));
    let elsewhere = crate::base::scratch::dir("outside-the-project");
    let context =
        Context { directory: elsewhere.to_path_buf(), argument: Some(world.file()), ..world.context() };
    let failure = world.run_in(&context, &START).unwrap_err();
    assert!(failure.what.contains("the ensemble was recovered without zk2, zk3"), "{failure}");
}

#[test]
fn destroying_the_lost_nodes_keeps_the_record() {
    let world = recovered("lost-destroyed");
    for nodes in ["zk1 zk4", "zk4"] {
        world.write(&inventory(nodes, ""));
        world.run(&Invocation::Deploy).unwrap();
    }
    world.write(&inventory("zk2 zk3", ""));
    world.run(&Invocation::Destroy).unwrap();
    assert!(record(&world).is_some());

    world.write(&inventory("zk4", ""));
    world.run(&Invocation::Destroy).unwrap();
    assert!(record(&world).is_some(), "the host keeps the recovered data");
    world.block_on(destroy(&world.context(), true, false)).unwrap();
    assert_eq!(record(&world), None);
}

#[test]
fn the_record_of_a_recovery_that_never_took_effect_is_removed() {
    let world = World::running("never-recovered", "zk1 zk2 zk3");
    world.lose(2..=3);
    world.write(&inventory("zk1", ""));
    let hosts = world.hosts.clone();
    let cut_the_survivor = move |_: &str| hosts.cut("10.0.0.1");
    let context = Context { reporter: Arc::new(Begun(cut_the_survivor)), ..world.context() };
    world.run_in(&context, &Invocation::DeployWithout(&[2, 3])).unwrap_err();
    assert!(record(&world).is_some());

    world.hosts.heal();
    world.write(&inventory("zk1 zk2 zk3", ""));
    world.run(&START).unwrap();
    assert_eq!((world.shown().as_str(), record(&world)), ("zk1/3 zk2/3 zk3/3", None));
}
