//! `zkctl exec`: prints the output of each host behind the names of its nodes.

use super::prelude::*;
use crate::cli::output::relay_err;
use zkctl_ops::features::NodeReply;
use zkctl_ops::hosts::transport::Output;

/// Run a command on all hosts
#[derive(Parser)]
#[command(name = "exec", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl exec -- uptime
  zkctl exec zk1 zk2 -- df -h /data
  zkctl exec -- 'df -h | grep data'
  zkctl exec -o json -- cat /etc/machine-id

The command runs once on each host. It runs as root if the inventory sets
`become: sudo`. The exit code is the highest of all hosts. Ctrl-C terminates
zkctl; commands that have started on the hosts keep running.

If you pass several arguments after --, they are executed directly, without a
shell. A single argument is run as a command line by sh.")]
pub(super) struct Exec {
    #[command(flatten)]
    nodes: Nodes,
    /// The command with its arguments, or one line for sh
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Run for Exec {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventories()).operate(async |context, screen| {
            let mut worst = 0;
            let told = |said: NodeReply<Output>| match said.result {
                Ok(output) if screen.json => {
                    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                    let nodes: Vec<&str> = said.node.split(',').collect();
                    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
                    worst = worst.max(code_of(&output));
                    let line =
                        json!({ "nodes": nodes, "code": output.code, "stdout": stdout, "stderr": stderr });
                    out(&format!("{line}\n"));
                }
                Ok(output) => {
                    let lines = |bytes: &[u8]| -> String {
                        let text = String::from_utf8_lossy(bytes);
                        text.lines().map(|line| format!("{}: {line}\n", said.node)).collect()
                    };
                    out(&lines(&output.stdout));
                    relay_err(&lines(&output.stderr));
                    let code = code_of(&output);
                    if code != 0 {
                        err(&format!("{}: it ended with exit code {code}\n", said.node));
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
}

/// The exit code of a command. A signal counts as a shell counts it.
fn code_of(output: &Output) -> u8 {
    output.code.map_or(128, |code| u8::try_from(code).unwrap_or(u8::MAX))
}
