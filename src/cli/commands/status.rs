//! `zkctl status`.

use std::time::Duration;

use super::prelude::*;
use super::several::{self, Summary, summarize};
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
  zkctl status inventories/*.yaml
  zkctl status -o json | jq -r .health
  zkctl status --server zk1:2181

The command tests writes by opening a session on each node that serves clients.
Exit code: 0 healthy, 10 degraded, 11 no write is acknowledged, 4 unknown: too
few servers could be asked. Notes on limits, elections and failing clients do
not change the exit code. With several inventories, the command prints one row
for each, and exits with the worst code.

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
        let (inventories, nodes) = self.nodes.split();
        let mut cli = cli.on(inventories);
        let several = cli.take_several_inventories();
        cli.operate(async |context, screen| {
            let Some(inventories) = several else { return self.show_one(context, &nodes, screen).await };
            several::refuse_nodes(&nodes)?;
            // This refuses the flags that cannot be used with an inventory.
            let first = Context { argument: inventories.first().cloned(), ..context.clone() };
            self.client.only_with_server(&first, &[])?;
            self.print(screen, async || Ok(summarize(context, screen, &inventories, summary).await)).await
        })
    }
}

async fn summary(context: &Context) -> Result<Summary, Failure> {
    let Examination { status, builds, notes } = features::examine(context, &[]).await?;
    let json = json!(status::json(&status, &builds, &notes));
    Ok(Summary { exit: status.exit(), cluster: status.cluster, line: status.summary, json })
}

impl Status {
    async fn show_one(&self, context: &Context, nodes: &[String], screen: Screen) -> Result<u8, Failure> {
        let direct = self.client.only_with_server(context, nodes)?;
        let context = if self.watch && direct.is_none() {
            with_known_inventory(&context.settled()?)
        } else {
            context.clone()
        };
        self.print(screen, async || {
            let Examination { status, builds, notes } = match &direct {
                Some(direct) => {
                    let (survey, notes) = direct.examine(true).await;
                    Examination { status: survey.status, builds: features::Builds::new(), notes }
                }
                None => features::examine(&context, nodes).await?,
            };
            let text = if screen.json {
                json_text(&status::json(&status, &builds, &notes))
            } else {
                status::for_stdout(
                    &status::with_builds(&status, &builds),
                    &notes,
                    self.wide,
                    screen.colour_out,
                )
            };
            Ok((text, status.exit()))
        })
        .await
    }

    /// Prints the text of `report`, again and again with --watch. Returns the exit code of the last report.
    async fn print(
        &self,
        screen: Screen,
        report: impl AsyncFn() -> Result<(String, u8), Failure>,
    ) -> Result<u8, Failure> {
        let redraws = can_redraw(std::io::stdout());
        loop {
            let (text, code) = report().await?;
            let text = match (self.watch && !screen.json, redraws) {
                (false, _) => text,
                (true, true) => own_sequences(CLEAR_SCREEN) + &text,
                (true, false) => text + "\n",
            };
            let has_reader = try_out(&text).is_ok();
            if !self.watch || !has_reader {
                return Ok(code);
            }
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    }
}
