//! The step that runs the operator's command on a host, and waits for the reboot that the command causes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::Executor;
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::NodeView;
use crate::hosts::facts::boot::{Boot, Phase};
use crate::hosts::transport::{LockError, Output, Target, by_host};
use crate::inventory::Node;
use crate::planner::rolling_exec::REBOOT_HINT;
use crate::planner::step::HostCommand;
use crate::runner::event::Event;

/// Longest wait from the end of the command until the host has booted again. Then the step fails.
const REBOOT_TIMEOUT: Duration = Duration::from_mins(20);
const BOOT_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The exit codes with which a shell or sudo reports the signals of a shutdown: SIGHUP, SIGKILL and SIGTERM.
const SHUTDOWN_CODES: [i32; 3] = [129, 137, 143];

impl Executor {
    /// Runs the command once on the host of these nodes.
    pub(super) async fn run_command(&self, command: &HostCommand, views: &[NodeView]) -> Result<(), Failure> {
        let nodes: Vec<Node> = views.iter().map(|view| view.node.clone()).collect();
        let node = &nodes[0];
        if !command.reboots {
            return match self.run_and_show(command, &nodes).await {
                Ok(output) if output.is_ok() => Ok(()),
                Ok(output) => Err(self.command_failure(node, &output)),
                Err(why) => {
                    let what = format!("the result of the command is unknown ({REBOOT_HINT})");
                    Err(self.failure_on(node, &what, why))
                }
            };
        }

        let before = Boot::of(&self.fleet, &Target::of(&self.ensemble, node)).await;
        let before = before.map_err(|why| self.failure_on(node, "its host's boot id cannot be read", why))?;
        // A shutdown drops the connection, or terminates the command with a signal.
        if let Ok(output) = self.run_and_show(command, &nodes).await
            && !output.is_ok()
            && !self.was_ended_by_shutdown(node, &output, &before).await
        {
            return Err(self.command_failure(node, &output));
        }
        self.tell(node, "waiting until its host has rebooted");
        let begun = Instant::now();
        let result = self.await_reboot(node, &before).await;
        let text = match result {
            Ok(()) => format!("its host has rebooted in {} s", begun.elapsed().as_secs()),
            Err(_) => String::new(),
        };
        self.reporter.report(&Event::Done { node: node.name.clone(), text });
        result?;
        self.lock_again(&nodes).await
    }

    /// Whether the command has got a signal of a shutdown, and its host is going down. The OOM killer sends such a signal too.
    async fn was_ended_by_shutdown(&self, node: &Node, output: &Output, before: &Boot) -> bool {
        if output.code.is_some_and(|code| !SHUTDOWN_CODES.contains(&code)) {
            return false;
        }
        let now = Boot::of(&self.fleet, &Target::of(&self.ensemble, node)).await;
        !now.is_ok_and(|boot| boot.id == before.id && boot.phase != Phase::ShutdownPending)
    }

    async fn run_and_show(&self, command: &HostCommand, nodes: &[Node]) -> Result<Output, String> {
        self.tell(&nodes[0], "running the command");
        let result = self.fleet.run(&self.ensemble, &nodes[0], command.line.clone()).await;
        self.reporter.report(&Event::Done { node: nodes[0].name.clone(), text: String::new() });
        if let Ok(output) = &result {
            let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
            (command.show_output)(&names.join(","), output);
        }
        result
    }

    /// The output may hold secrets, so the failure, which goes into the audit log, has only the exit code.
    fn command_failure(&self, node: &Node, output: &Output) -> Failure {
        let what = format!("the command has failed: {}", output.with_code(b""));
        let mut failure = self.failure_on(node, &what, String::new());
        failure.answer = None;
        failure
    }

    /// Waits for another boot than `before`, and until systemd has mounted the disks and started the units.
    async fn await_reboot(&self, node: &Node, before: &Boot) -> Result<(), Failure> {
        let target = Target::of(&self.ensemble, node);
        let deadline = Instant::now() + REBOOT_TIMEOUT;
        let minutes = REBOOT_TIMEOUT.as_secs() / 60;
        loop {
            let is_late = Instant::now() > deadline;
            self.fleet.forget_failure(&target);
            match Boot::of(&self.fleet, &target).await {
                // An unrelated unit can keep systemd from ever completing the boot.
                Ok(boot) if boot.id != before.id && (boot.phase != Phase::Booting || is_late) => {
                    return Ok(());
                }
                Ok(boot) if boot.phase == Phase::Up && self.interrupted.load(Ordering::Relaxed) => {
                    let what = format!("interrupted; the host of {} has not begun to reboot", node.name);
                    return Err(Failure::new(exit::INTERRUPTED, what));
                }
                Ok(_) if is_late => {
                    let what = format!("its host has not rebooted within {minutes} minutes");
                    return Err(self.failure_on(node, &what, "the boot id is unchanged".into()));
                }
                Err(why) if is_late => {
                    let what = format!("its host has not come back within {minutes} minutes");
                    return Err(self.failure_on(node, &what, why));
                }
                _ => tokio::time::sleep(BOOT_POLL_INTERVAL).await,
            }
        }
    }

    /// Takes the locks that the reboot has released.
    async fn lock_again(&self, nodes: &[Node]) -> Result<(), Failure> {
        for (target, here) in by_host(&self.ensemble, nodes) {
            self.fleet.lock_again(&target).await.map_err(|error| match error {
                LockError::Taken(who) => {
                    let what = format!("another command has begun to operate {}: {who}", here[0].name);
                    Failure::new(exit::LOCKED, what)
                }
                LockError::Failed(why) => self.failure_on(here[0], "its lock could not be taken again", why),
            })?;
        }
        Ok(())
    }
}
