//! `zkctl status`.

use std::time::Duration;

use super::prelude::*;
use crate::cli::output::escape::own_sequences;
use crate::cli::output::progress::with_known_inventory;
use crate::cli::output::{can_redraw, json_text, status, try_out};
use zkctl_ops::features::Examination;

/// Also moves the cursor to the top.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Show every node, and whether writes are acknowledged
#[derive(Parser)]
#[command(name = "status", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl status
  zkctl status --wide
  zkctl status -w
  zkctl status -o json | jq -r .health
  zkctl status --server zk1:2181

The command tests writes by opening a session on each node that serves clients.
Exit code: 0 healthy, 10 degraded, 11 no write is acknowledged, 4 unknown: too
few servers could be asked. Notes on limits, elections and failing clients do
not change the exit code.

With --server, the command needs no inventory or ssh. It finds the other members
in /zookeeper/config, and shows the information available on their client ports.")]
pub(super) struct Status {
    #[command(flatten)]
    nodes: Nodes,
    /// Show the three ports of each node too
    #[arg(long)]
    wide: bool,
    /// Refresh the status every two seconds
    #[arg(short, long)]
    watch: bool,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Status {
    fn run(self, cli: Invocation) -> u8 {
        let (inventory, nodes) = self.nodes.split();
        cli.on(inventory).operate(async |context, screen| {
            let direct = self.client.only_with_server(context, &nodes)?;
            let context = if self.watch && direct.is_none() {
                with_known_inventory(context.settled()?)
            } else {
                context.clone()
            };
            let redraws = self.watch && can_redraw(std::io::stdout());
            loop {
                let Examination { status, builds, notes } = match &direct {
                    Some(direct) => {
                        let (survey, notes) = direct.examine(true).await;
                        Examination { status: survey.status, builds: features::Builds::new(), notes }
                    }
                    None => features::examine(&context, &nodes).await?,
                };
                let report = if screen.json {
                    json_text(&status::json(&status, &builds, &notes))
                } else {
                    let status = status::with_builds(&status, &builds);
                    let table = status::for_stdout(&status, &notes, self.wide, screen.colour_out);
                    match (self.watch, redraws) {
                        (false, _) => table,
                        (true, true) => own_sequences(CLEAR_SCREEN) + &table,
                        (true, false) => table + "\n",
                    }
                };
                let has_reader = try_out(&report).is_ok();
                if !self.watch || !has_reader {
                    return Ok(status.exit());
                }
                tokio::time::sleep(Duration::from_secs(2)).await;
            }
        })
    }
}
