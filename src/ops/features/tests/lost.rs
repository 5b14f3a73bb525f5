//! Hosts, connections and locks that are lost while a command runs, and state left by earlier runs.

use std::sync::atomic::Ordering;

use super::*;

/// Does something when the operator is asked, and agrees.
pub(super) struct Asked<F>(pub(super) F);

impl<F: Fn() + Send + Sync> Approver for Asked<F> {
    fn approve(&self, _: &Question) -> Approval {
        (self.0)();
        Approval::Yes
    }
}

/// Gives the same answer to every question.
struct Answers(Approval);

impl Approver for Answers {
    fn approve(&self, _: &Question) -> Approval {
        self.0
    }
}

/// Does something when a step begins.
pub(super) struct Begun<F>(pub(super) F);

impl<F: Fn(&str) + Send + Sync> Reporter for Begun<F> {
    fn report(&self, event: &Event<'_>) {
        if let Event::Step { text, .. } = event {
            (self.0)(text);
        }
    }
}

/// A rerun must still look for the old server, or two servers have one id.
#[test]
fn a_node_is_replaced_after_any_fault() {
    with_every_fault("replace", deployed, &replace("zk3", "10.0.0.9"), "zk1/3 zk2/3 zk3/3");
}

/// After a manual edit of the host, `zkctl replace` must still stop the old server.
#[test]
fn a_host_that_was_edited_by_hand_is_replaced_like_any_other() {
    for has_notes in [true, false] {
        let world = World::running("edited", "zk1 zk2 zk3");
        for name in ["zk1", "zk2", "zk3"].into_iter().filter(|_| !has_notes) {
            world.hosts.change(name, |files| files.cluster_file = None);
        }
        world.write(&inventory("zk1 zk2 zk3", "").replace("10.0.0.3", "10.0.0.9"));
        world.refuses(&Invocation::Deploy, "zkctl replace zk3 --host 10.0.0.9");
        world.run(&replace("zk3", "10.0.0.9")).unwrap();
        assert!(!world.hosts.has_twins());
        assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
        assert!(world.told().contains("stop the server of zk3 on 10.0.0.3 permanently"));
        // The others reject the old server by this `joined` time.
        assert!(world.hosts.node("zk1").unwrap().zoo_cfg.unwrap().contains("zkctl.joined.3="));
    }
}

/// Only sshd is down on the server's host, and no other host has an agent that could probe it.
#[test]
fn a_server_is_gone_only_if_another_host_has_tried_to_reach_it() {
    let world = World::running("witness", "zk1 zk2 zk3");
    world.hosts.lose_agents();
    world.hosts.cut("10.0.0.3");
    let replace = replace("zk3", "10.0.0.9");
    world.refuses(
        &replace,
        "zk3 cannot be treated as permanently lost: zk1 can connect to port 2183 of 10.0.0.3",
    );
    world.hosts.stop("zk3");
    world.hosts.answer_commands(|_, command| {
        let is_dial =
            command.words.iter().any(|word| word.ends_with(include_str!("../../hosts/facts/network.sh")));
        is_dial.then(|| Output::example(0, "missing bash\ndial zk3 2182 127 \n", ""))
    });
    let failure = world.run(&replace).unwrap_err();
    assert!(failure.what.contains("zk3 may still be running") && failure.answer.is_some(), "{failure}");
    assert_eq!(world.shown(), "zk1/3 zk2/3");
}

/// The old server was probed under its ssh name, which belongs to a broken management network.
#[test]
fn a_replaced_server_is_probed_at_the_address_that_its_successor_keeps() {
    let world = World::running("kept-address", "zk1 zk2 zk3");
    for name in ["zk1", "zk2"] {
        world.hosts.change(name, |files| {
            let file = files.cluster_file.as_mut().unwrap();
            *file = file.replace(r#""host": "10.0.0.3""#, r#""host": "old3""#);
        });
    }
    world.write(&inventory("zk1 zk2 zk3", "").replace("10.0.0.3", "10.0.0.9, address: 10.0.0.3"));
    let (name, host, address) = ("zk3".into(), "10.0.0.9".into(), Some("10.0.0.3".into()));
    let replace = Invocation::Members(MemberChange::Replace { name, host, address, ports: [None; 3] });
    world.refuses(&replace, "zk1 can connect to port 2183 of 10.0.0.3, though ssh cannot reach old3");
}

/// After a power cut, a CI job deploys while /data is not mounted. That must not found an empty ensemble.
#[test]
fn no_new_ensemble_begins_in_the_place_of_one_whose_disks_are_missing() {
    let world = World::new("unmounted", "zk1 zk2 zk3");
    world.hosts.use_systemd();
    deployed(&world);
    let remove = |path| ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map(|host| world.hosts.remove(host, path));
    remove("/data");
    world.refuses(&Invocation::Deploy, "the disk may not be mounted");
    // Servers without units leave no trace on the hosts.
    remove("/etc/systemd");
    world.refuses(&Invocation::Deploy, "cluster `prod` was deployed to zk1 on 10.0.0.1, ");
    assert_eq!(world.shown(), "");
    for answer in [Approval::No, Approval::CannotAsk] {
        let unconfirmed = Context { approver: Arc::new(Answers(answer)), ..world.context() };
        let failure = world.block_on(Invocation::Destroy.run(&unconfirmed)).unwrap_err();
        assert_eq!(failure.exit, exit::DECLINED, "{failure}");
        world.refuses(&Invocation::Deploy, "cluster `prod` was deployed to zk1 on 10.0.0.1, ");
    }
    assert!(!world.run(&Invocation::Destroy).unwrap().done);
    let told = world.told();
    assert!(told.contains("nothing to remove from the hosts: none of these nodes is deployed"), "{told}");
    assert!(told.contains("the next deploy creates a new, empty ensemble"), "{told}");
    assert!(told.contains("no longer records cluster prod as deployed"), "{told}");
    deployed(&world);
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

/// The operator presses Ctrl-C because the server does not come back. It must not stay down.
#[test]
fn an_interrupted_upgrade_gives_a_server_its_old_program_again() {
    let world = World::running("interrupted", "zk1 zk2 zk3");
    let file = other_program(&world.place);
    world.hosts.break_program(&Program::of(Some(&file)).unwrap().release);
    let context = world.context();
    let interrupted = Arc::clone(&context.interrupted);
    let interrupt = move |text: &str| interrupted.store(text.starts_with("restart"), Ordering::Relaxed);
    let context = Context { reporter: Arc::new(Begun(interrupt)), ..context };
    let failure = world.block_on(Invocation::Upgrade(Some(file)).run(&context)).unwrap_err();
    assert!(failure.state.as_ref().unwrap().contains("and serves clients; no further nodes"), "{failure}");
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}

/// An untouched server must not be reported as failing with the new release.
#[test]
fn a_program_that_was_not_copied_is_not_taken_back() {
    let world = World::running("copied", "zk1 zk2 zk3");
    let file = other_program(&world.place);
    world.told();
    // After the three locks.
    world.hosts.fail_at(3, Fault::Before);
    world.refuses(&Invocation::Upgrade(Some(file)), "could not be copied");
    assert!(!world.told().contains("did not come back"));
}

/// ssh closes a connection that is idle for two minutes. Later commands must reconnect.
#[test]
fn a_plan_may_be_read_for_as_long_as_one_likes() {
    let world = World::running("read", "zk1 zk2 zk3");
    for verb in [add("zk4", 4, Role::Participant), replace("zk3", "10.0.0.9")] {
        let hosts = world.hosts.clone();
        let approver = Arc::new(Asked(move || hosts.end_connections()));
        world.block_on(verb.run(&Context { approver, ..world.context() })).unwrap();
    }
    assert_eq!(world.shown(), "zk1/4 zk2/4 zk3/4 zk4/4");
}

/// All servers are down when the plan is made, so it has no step that stops them.
#[test]
fn the_files_of_a_server_are_not_removed_that_was_started_since() {
    let world = World::running("started", "zk1 zk2 zk3");
    world.run(&Invocation::Control(Verb::Stop, &[])).unwrap();
    let hosts = world.hosts.clone();
    let start = move || hosts.start("zk3");
    let context = Context { approver: Arc::new(Asked(start)), ..world.context() };
    let failure = world.block_on(Invocation::Destroy.run(&context)).unwrap_err();
    assert!(failure.what.contains("something changed on the hosts"), "{failure}");
    assert!(world.hosts.node("zk3").unwrap().zoo_cfg.is_some());
}

/// The hosts can be reached, and none says what runs there.
#[test]
fn servers_that_cannot_be_asked_are_not_called_down() {
    let world = World::running("unknown", "zk1 zk2 zk3");
    ["10.0.0.1", "10.0.0.2", "10.0.0.3"].into_iter().for_each(|host| world.hosts.mute(host));
    let status = world.block_on(examine(&world.context(), &[])).unwrap().status;
    assert_eq!(status.exit(), exit::PARTIAL, "{}", status.summary);
}

/// Otherwise a server that could not be asked would seem to log nothing.
#[test]
fn following_logs_says_once_which_are_missing() {
    let world = World::running("follow", "zk1 zk2 zk3");
    world.hosts.cut("10.0.0.3");
    let context = world.context();
    let search = crate::hosts::agent::protocol::LogSearch::default();
    let follow = logs(&context, &[], (1, &search, true), None, |_| {});
    let minute = std::time::Duration::from_secs(60);
    assert!(world.block_on(async { tokio::time::timeout(minute, follow).await }).is_err());
    let told = world.told();
    assert_eq!(told.matches("zk3: its log is not shown: ").count(), 1, "{told}");
}

#[test]
fn nothing_is_claimed_about_nodes_that_could_not_be_asked() {
    let world = World::running("unasked", "zk1 zk2 zk3");
    world.hosts.cut("10.0.0.2");
    world.hosts.cut("10.0.0.3");
    let failure = world.run(&Invocation::Rollback).unwrap_err();
    assert!(failure.exit == exit::PARTIAL && failure.what.starts_with("zk2: its host"), "{failure}");
    world.refuses(&Invocation::Control(Verb::Stop, &["zk1"]), "zk2, zk3 could not be asked");
}
