//! `zkctl exec`: prints the output of each host behind the names of its nodes.

use std::sync::{Mutex, PoisonError};

use super::prelude::*;
use crate::cli::invocation::command_line::has_hidden_part;
use crate::cli::output::relay_err;
use zkctl_ops::base::advice::Advice;
use zkctl_ops::features::{NodeReply, RollingExecOptions};
use zkctl_ops::hosts::transport::Output;

/// Run a command on all hosts
#[derive(Parser)]
#[command(name = "exec", mut_arg("dry_run", |arg| arg.requires("rolling")))]
#[command(after_help = "\
Examples
  zkctl exec -- uptime
  zkctl exec zk1 zk2 -- df -h /data
  zkctl exec -- 'df -h | grep data'
  zkctl exec -o json -- cat /etc/machine-id
  zkctl exec --rolling -- apt-get -y upgrade
  zkctl exec --rolling --reboot -- systemctl reboot

The command runs once on each host. It runs as root if the inventory sets
`become: sudo`. If you pass several arguments after --, they are executed
directly, without a shell. A single argument is run as a command line by sh.

Without --rolling, the command runs on all hosts at once, and no question is
asked. The exit code is the highest of all hosts. Ctrl-C terminates zkctl;
commands that have started on the hosts keep running.

With --rolling, zkctl takes one host after the other, the leader's last. It
checks that the quorum stays, stops the host's servers, runs the command, and
starts the servers. Each must acknowledge a write before the next host begins.
If the command fails or you press Ctrl-C, zkctl starts the servers again, and
prints the command for the remaining hosts. The exit codes are those of
`zkctl restart`.")]
pub(super) struct Exec {
    #[command(flatten)]
    nodes: Nodes,
    /// Take one host after the other, and stop its servers while the command runs
    #[arg(long)]
    rolling: bool,
    /// With --rolling: the command reboots the host; wait up to 20 minutes until the host is back
    #[arg(long, requires = "rolling")]
    reboot: bool,
    #[command(flatten)]
    dry: DryRun,
    /// The command with its arguments, or one line for sh
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Run for Exec {
    fn run(self, cli: Invocation) -> u8 {
        let cli = cli.on(self.nodes.inventories());
        if self.rolling { self.run_rolling(&cli) } else { self.run_at_once(&cli) }
    }
}

impl Exec {
    fn run_at_once(&self, cli: &Invocation) -> u8 {
        cli.operate(async |context, screen| {
            let mut worst = 0;
            let told = |said: NodeReply<Output>| match said.result {
                Ok(output) => {
                    print_output(screen, &said.node, &output);
                    let code = code_of(&output);
                    if code != 0 && !screen.json {
                        err(&format!("{}: the command exited with code {code}\n", said.node));
                    }
                    worst = worst.max(code);
                }
                Err(why) => {
                    err(&format!("{}: {why}\n", said.node));
                    worst = worst.max(exit::PARTIAL);
                }
            };
            features::exec(context, &self.nodes.names(), &self.command, told).await?;
            Ok(worst)
        })
    }

    fn run_rolling(&self, cli: &Invocation) -> u8 {
        let (screen, resume) = (cli.screen, Mutex::<Advice>::default());
        let advice = || resume.lock().unwrap_or_else(PoisonError::into_inner).clone();
        cli.change_with_advice(&self.dry, advice, async |context| {
            let options = RollingExecOptions {
                nodes: self.nodes.names(),
                words: self.command.clone(),
                has_secret: has_hidden_part(&context.command),
                reboots: self.reboot,
                dry_run: self.dry.dry_run,
            };
            let show_output = move |nodes: &str, output: &Output| print_output(screen, nodes, output);
            features::rolling_exec(context, &options, &resume, show_output).await
        })
    }
}

/// Prints the output of one host. `nodes` are the names of its nodes, separated by commas.
fn print_output(screen: Screen, nodes: &str, output: &Output) {
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if screen.json {
        let nodes: Vec<&str> = nodes.split(',').collect();
        let line = json!({ "nodes": nodes, "code": output.code, "stdout": stdout, "stderr": stderr });
        out(&format!("{line}\n"));
    } else {
        let lines =
            |text: &str| -> String { text.lines().map(|line| format!("{nodes}: {line}\n")).collect() };
        out(&lines(&stdout));
        relay_err(&lines(&stderr));
    }
}

/// The exit code of a command. A signal counts as a shell counts it.
fn code_of(output: &Output) -> u8 {
    output.code.map_or(128, |code| u8::try_from(code).unwrap_or(u8::MAX))
}
