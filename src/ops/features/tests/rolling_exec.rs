//! `exec --rolling` on simulated hosts: its order, its refusals, reboots, and the advice after it has ended at any point.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

use super::pipeline::titles;
use super::*;
use crate::base::advice::Advice;
use crate::base::support::locked;

const THREE: &str = "zk1/3 zk2/3 zk3/3";
const UPGRADE: &str = "-- apt-get upgrade";
const REBOOT: &str = "--reboot -- systemctl reboot";

/// The arguments that follow `zkctl exec --rolling`.
fn options(line: &str) -> RollingExecOptions {
    let words: Vec<&str> = line.split(' ').collect();
    let (head, tail) = words.split_at(words.iter().position(|word| *word == "--").unwrap());
    RollingExecOptions {
        nodes: head.iter().filter(|word| !word.starts_with('-')).map(|word| (*word).to_owned()).collect(),
        words: owned(&tail[1..]),
        reboots: head.contains(&"--reboot"),
        ..RollingExecOptions::default()
    }
}

pub(super) fn exec(line: &str) -> Invocation {
    Invocation::Exec(options(line))
}

fn is_operators(command: &Command) -> bool {
    ["apt-get", "systemctl", "shutdown"].contains(&command.words[0].as_str())
}

impl World {
    /// Three nodes whose units start them at boot.
    fn with_units(name: &str) -> World {
        let world = World::new(name, "zk1 zk2 zk3");
        world.hosts.use_systemd();
        deployed(&world);
        world
    }

    /// Records each host that gets the operator's command, and asserts that only this host's server is stopped then.
    fn record_commands(&self) -> Arc<Mutex<Vec<String>>> {
        let (hosts, record) = (self.hosts.clone(), Arc::<Mutex<Vec<String>>>::default());
        let result = Arc::clone(&record);
        self.hosts.answer_commands(move |host, command| {
            if is_operators(command) {
                for id in 1..=3 {
                    let runs = hosts.node(&format!("zk{id}")).unwrap().process.is_some();
                    assert_eq!(runs, host != format!("10.0.0.{id}"), "zk{id}, with the command on {host}");
                }
                locked(&record).push(host.to_owned());
            }
            None
        });
        result
    }

    fn plan_of(&self, line: &str) -> crate::planner::Plan {
        self.block_on(exec(line).run_as(&self.context(), true)).unwrap().plan
    }

    /// Runs the advised commands once the hosts are back.
    #[track_caller]
    fn follow(&self, advice: &Advice) {
        assert!(self.hosts.leader().is_some(), "no quorum: {}", self.shown());
        self.hosts.finish_reboots();
        for command in advice.commands() {
            let line = command.join(" ");
            if let Some(arguments) = line.strip_prefix("exec --rolling ") {
                self.run(&exec(arguments)).unwrap_or_else(|failure| panic!("{line}: {failure}"));
            } else if command[0] == "start" {
                let options = ControlOptions { nodes: command[1..].to_vec(), ..ControlOptions::default() };
                let outcome = self.block_on(control(&self.context(), Verb::Start, &options)).unwrap();
                assert_eq!(outcome.refused, None);
            } else {
                assert_eq!(line, "status");
            }
        }
        assert_eq!(self.shown(), THREE, "{advice}");
    }
}

#[test]
fn hosts_are_rebooted_one_after_the_other_and_the_leaders_last() {
    for world in [World::with_units("exec-units"), World::running("exec-no-units", "zk1 zk2 zk3")] {
        world.run(&Invocation::Control(Verb::Lead, &["zk1"])).unwrap();
        world.hosts.take_granted_locks();
        let commands = world.record_commands();
        let plan = world.run(&exec(REBOOT)).unwrap().plan;
        assert_eq!(
            titles(&plan)[6..],
            [
                "stop zk1: another server becomes leader",
                "run the command on 10.0.0.1, and wait until it has rebooted",
                "start zk1"
            ]
        );
        assert_eq!(*locked(&commands), ["10.0.0.2", "10.0.0.3", "10.0.0.1"]);
        assert_eq!((world.hosts.reboots(), world.shown().as_str()), ([1, 1, 1], THREE));
        assert_eq!(world.hosts.take_granted_locks()[3..], *locked(&commands));
        assert_eq!((world.hosts.changed_without_lock(), world.hosts.locks_held()), ([].into(), 0));
    }
}

#[test]
fn ctrl_c_in_any_step_leaves_all_servers_running_and_no_host_is_rebooted_twice() {
    for last in 1..9 {
        let world = World::running("exec-ctrl-c", "zk1 zk2 zk3");
        world.record_commands();
        let result = world.run_steps(&exec(REBOOT), move |number, context| {
            context.interrupted.store(number >= last, Ordering::Relaxed);
        });
        let failure = result.unwrap_err();
        assert_eq!((failure.exit, world.shown().as_str()), (exit::INTERRUPTED, THREE), "{failure}");
        world.follow(&failure.advice());
        assert_eq!(world.hosts.reboots(), [1, 1, 1], "step {last}: {failure}");
    }
}

/// Wakes its waiter at the event with a number, counted from the first step.
struct QuitAt {
    event: usize,
    seen: AtomicUsize,
    quit: Notify,
}

impl Reporter for QuitAt {
    fn report(&self, event: &Event<'_>) {
        let is_counted = matches!(event, Event::Step { .. } | Event::Working { .. } | Event::Done { .. });
        if is_counted && self.seen.fetch_add(1, Ordering::Relaxed) == self.event {
            self.quit.notify_one();
        }
    }
}

/// As by a second Ctrl-C.
#[test]
fn a_run_that_is_quit_within_any_step_says_how_to_go_on() {
    for event in sample(0.., 7) {
        let world = World::running("exec-quit", "zk1 zk2 zk3");
        world.record_commands();
        let reporter = Arc::new(QuitAt { event, seen: AtomicUsize::new(0), quit: Notify::new() });
        let context = Context { reporter: reporter.clone(), ..world.context() };
        let (options, resume) = (options(REBOOT), Mutex::default());
        let has_quit = world.block_on(async {
            tokio::select! {
                biased;
                () = reporter.quit.notified() => true,
                outcome = rolling_exec(&context, &options, &resume, |_, _| {}) => !outcome.unwrap().done,
            }
        });
        if !has_quit {
            return assert!(event > 30, "{event}");
        }
        world.follow(&locked(&resume));
        // Whether the command has run on the current host is unknown, so that host gets it again.
        let mut reboots = world.hosts.reboots::<3>();
        reboots.sort_unstable();
        assert!([[1, 1, 1], [1, 1, 2]].contains(&reboots), "event {event}: {reboots:?}");
    }
}

#[test]
fn the_advice_completes_a_run_after_any_fault() {
    for (kind, fault) in [Fault::Before, Fault::After, Fault::Cut, Fault::Gone].into_iter().enumerate() {
        let first = if std::env::var_os("FAULT_STRIDE").is_some() { 0 } else { kind };
        for call in sample(first.., 11) {
            let world = World::with_units("exec-faults");
            world.record_commands();
            world.hosts.fail_at(call, fault);
            let result = world.run(&exec(REBOOT));
            let was_injected = world.hosts.heal();
            match result {
                Ok(_) => assert_eq!(world.hosts.reboots(), [1, 1, 1], "{fault:?} at call {call}"),
                // It has failed before its first step.
                Err(failure) if failure.commands.is_empty() => {
                    assert_eq!((world.hosts.reboots(), world.shown().as_str()), ([0; 3], THREE), "{failure}");
                }
                Err(failure) => {
                    world.follow(&failure.advice());
                    assert!(!world.hosts.reboots::<3>().contains(&0), "{fault:?} at call {call}: {failure}");
                }
            }
            if !was_injected {
                assert!(call > 12, "{call}");
                break;
            }
        }
    }
}

#[test]
fn a_failed_command_stops_the_run_and_its_server_is_started_again() {
    for line in [UPGRADE, REBOOT] {
        let world = World::running("exec-fails", "zk1 zk2 zk3");
        world.run(&Invocation::Control(Verb::Lead, &["zk3"])).unwrap();
        world.hosts.answer_commands(|host, command| {
            (is_operators(command) && host == "10.0.0.2").then(|| Output::example(100, "hunter2", "hunter2"))
        });
        let failure = world.run(&exec(line)).unwrap_err();
        assert_eq!(failure.what, "the command has failed: exit code 100");
        assert_eq!((failure.state.as_deref(), world.shown().as_str()), (Some("started again: zk2"), THREE));
        let rest = format!("exec --rolling {}", line.replace("-- ", "zk2 zk3 -- "));
        assert_eq!(Vec::from_iter(failure.commands.iter().map(|words| words.join(" "))), [rest]);
        let entry = world.last_entry();
        assert_eq!(entry.steps.last().unwrap(), "start zk2");
        assert!(entry.failure.is_some() && !format!("{entry:?} {failure}").contains("hunter2"));
    }
}

#[test]
fn the_advice_quotes_the_command_names_the_inventory_and_repeats_no_secret() {
    let world = World::running("exec-advice", "zk1 zk2 zk3");
    world.hosts.answer_commands(|_, command| is_operators(command).then(|| Output::example(1, "", "")));
    let context = Context { argument: Some("inventories/prod.yaml".into()), ..world.context() };
    for (has_secret, shown) in [(false, "apt-get install 'lib*'`"), (true, "COMMAND`")] {
        let options = RollingExecOptions { has_secret, ..options("zk2 -- apt-get install lib*") };
        let next = world.run_in(&context, &Invocation::Exec(options)).unwrap_err().next.clone().unwrap();
        let expected = format!("`zkctl exec --rolling zk2 -i inventories/prod.yaml -- {shown}");
        assert!(next.starts_with(&expected), "{next}");
    }
}

#[test]
fn a_host_that_does_not_reboot_in_time_gets_its_server_back_and_ends_the_run() {
    let world = World::running("exec-no-reboot", "zk1 zk2 zk3");
    let commands = world.record_commands();
    world.refuses(&exec("--reboot -- apt-get upgrade"), "its host has not rebooted within 20 minutes");
    assert_eq!((locked(&commands).len(), world.shown().as_str()), (1, THREE));

    let failure = world.run_steps(&exec("--reboot -- apt-get upgrade"), |number, context| {
        context.interrupted.store(number == 2, Ordering::Relaxed);
    });
    assert_eq!(failure.unwrap_err().what, "interrupted; the host of zk1 has not begun to reboot");
    assert_eq!(world.shown(), THREE);
}

#[test]
fn a_signal_is_a_failure_unless_a_shutdown_has_sent_it() {
    let (segv, kill, term) = (139, 137, 143);
    for (code, reboots, succeeds) in [(term, true, true), (segv, true, false), (kill, false, false)] {
        let world = World::with_units("exec-signal");
        let hosts = world.hosts.clone();
        world.hosts.answer_commands(move |host, command| {
            if reboots && is_operators(command) {
                hosts.request_reboot(host);
            }
            is_operators(command).then(|| Output::example(code, "", ""))
        });
        let invocation = exec("zk1 --reboot -- apt-get upgrade");
        if succeeds {
            world.run(&invocation).unwrap();
            assert_eq!(world.hosts.reboots(), [1, 0, 0]);
        } else {
            world.refuses(&invocation, &format!("the command has failed: exit code {code}"));
        }
    }
}

#[test]
fn another_operator_who_locks_the_rebooted_host_ends_the_run() {
    let world = World::with_units("exec-locked");
    let hosts = world.hosts.clone();
    let failure = world.run_steps(&exec(REBOOT), move |_, _| hosts.lock_for_another()).unwrap_err();
    assert_eq!((failure.exit, world.hosts.reboots()), (exit::LOCKED, [1, 0, 0]), "{failure}");
}

#[test]
fn a_pending_shutdown_ends_the_run_and_refuses_the_next() {
    for line in ["-- systemctl reboot", "-- shutdown -r 02:00"] {
        // Five voters would have a quorum without a second host.
        let world = World::running("exec-pending", "zk1 zk2 zk3 zk4 zk5");
        let failure = world.run(&exec(line)).unwrap_err();
        assert!(failure.what.starts_with("zk1: a shutdown of its host is pending"), "{failure}");
        assert!(failure.what.contains("needs --reboot"), "{failure}");
        assert_eq!(world.shown(), "zk1/5 zk2/5 zk3/5 zk4/5 zk5/5");
        if line.contains("shutdown") {
            world.refuses(&exec(&format!("zk2 {REBOOT}")), "zk1: a shutdown of its host is pending");
        }
    }
}

#[test]
fn a_host_that_does_not_say_whether_it_shuts_down_refuses_the_run() {
    let world = World::running("exec-unknown", "zk1 zk2 zk3");
    world.hosts.answer_commands(|host, command| {
        let asks_for_boot = command.words.iter().any(|word| word.contains("boot_id"));
        (asks_for_boot && host == "10.0.0.3").then(|| Output::example(1, "", "no bus"))
    });
    world.refuses(
        &exec("zk1 -- apt-get upgrade"),
        "zk3: cannot tell whether a shutdown of its host is pending",
    );
}

#[test]
fn only_the_host_of_a_voter_that_is_down_can_be_spared() {
    let world = World::running("exec-degraded", "zk1 zk2 zk3");
    world.hosts.stop("zk2");
    let failure = world.run(&exec("zk1 -- apt-get upgrade")).unwrap_err();
    assert_eq!(failure.exit, exit::QUORUM);
    assert!(failure.what.contains("writes stop without zk1: 1 voter is left"), "{failure}");
    assert_eq!(
        titles(&world.plan_of(UPGRADE))[..3],
        ["run the command on 10.0.0.2", "start zk2", "stop zk1"]
    );

    world.hosts.cut("10.0.0.2");
    world.refuses(&exec(UPGRADE), "bring that host back");
    world.hosts.stop("zk1");
    world.refuses(&exec("zk3 -- apt-get upgrade"), "no write is acknowledged");
}

#[test]
fn a_voter_that_fails_while_a_server_is_stopped_keeps_the_command_from_running() {
    let world = World::running("exec-second-failure", "zk1 zk2 zk3");
    let (hosts, commands) = (world.hosts.clone(), world.record_commands());
    let failure = world.run_steps(&exec(REBOOT), move |_, _| hosts.stop("zk2")).unwrap_err();
    assert_eq!((locked(&commands).len(), world.shown().as_str()), (0, "zk1/3 zk3/3"), "{failure}");
}

/// A further node on a host, with ports of its own.
fn beside(id: usize, host: &str) -> String {
    let ports = format!("client_port: 228{id}, quorum_port: 288{id}, election_port: 388{id}");
    format!("- {{ name: zk{id}, id: {id}, host: {host}, {ports} }}\n")
}

#[test]
fn the_quorum_must_stay_without_all_nodes_of_a_host_by_whichever_names() {
    for name in ["10.0.0.1", "h1.test"] {
        let world = World::new("exec-shared", "zk1");
        world.write(&(inventory("zk1 zk2", "") + &beside(3, name)));
        deployed(&world);
        world.refuses(&exec("zk1 -- apt-get upgrade"), "writes stop without zk1, zk3: 1 voter is left");

        let world = World::new("exec-shared-five", "zk1");
        world.write(&(inventory("zk1 zk2 zk3 zk4", "") + &beside(5, name)));
        deployed(&world);
        world.run(&Invocation::Control(Verb::Lead, &["zk5"])).unwrap();
        assert_eq!(
            titles(&world.run(&exec(&format!("zk1 {REBOOT}"))).unwrap().plan),
            [
                "stop zk1",
                "stop zk5: another server becomes leader",
                "run the command on 10.0.0.1, and wait until it has rebooted",
                "start zk1, zk5 at once"
            ]
        );
        assert_eq!((world.hosts.reboots(), world.hosts.changed_without_lock()), ([1, 0, 0, 0], [].into()));
    }
}

#[test]
fn the_plan_names_the_other_ensembles_on_a_host() {
    let world = World::running("exec-neighbours", "zk1 zk2 zk3");
    assert_eq!(world.plan_of(UPGRADE).notes, [""; 0]);
    let neighbour = World { hosts: world.hosts.clone(), ..World::new("exec-neighbour", "zk1") };
    neighbour.write(&format!("cluster: test\nnodes:\n{}", beside(7, "10.0.0.2")));
    deployed(&neighbour);
    let notes = world.plan_of(UPGRADE).notes;
    assert!(notes.len() == 1 && notes[0].starts_with("10.0.0.2 also has zk7 of cluster test;"), "{notes:?}");
}
