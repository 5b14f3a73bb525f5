//! The commands that start and stop servers or transfer leadership: `start`, `stop`, `restart` and `lead`.

use super::prelude::*;
use zkctl_ops::features::{ControlOptions, Verb};

/// Start nodes
#[derive(Parser)]
#[command(name = "start", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl start
  zkctl start zk2")]
pub(super) struct Start {
    #[command(flatten)]
    control: Control,
}

impl Run for Start {
    fn run(self, cli: Invocation) -> u8 {
        self.control.run(cli, Verb::Start, false)
    }
}

/// Stop nodes
#[derive(Parser)]
#[command(name = "stop")]
#[command(after_help = "\
Examples
  zkctl stop
  zkctl stop zk2 --yes

The command refuses to stop a subset of the nodes if the remaining nodes would
lose their quorum. Pass --force to stop the nodes anyway.")]
pub(super) struct Stop {
    #[command(flatten)]
    control: Control,
    /// Stop even if the remaining servers lose their quorum
    #[arg(long)]
    force: bool,
}

impl Run for Stop {
    fn run(self, cli: Invocation) -> u8 {
        self.control.run(cli, Verb::Stop, self.force)
    }
}

/// Do a rolling restart of nodes, the leader last
#[derive(Parser)]
#[command(name = "restart")]
#[command(after_help = "\
Examples
  zkctl restart
  zkctl restart zk1 zk2

Each restarted server must acknowledge a write before the next one restarts.
If there is no leader, all servers restart at once. The command asks for
confirmation in that case, and whenever writes would stop.")]
pub(super) struct Restart {
    #[command(flatten)]
    control: Control,
}

impl Run for Restart {
    fn run(self, cli: Invocation) -> u8 {
        self.control.run(cli, Verb::Restart, false)
    }
}

/// Transfer leadership to a node; clients stay connected
#[derive(Parser)]
#[command(name = "lead", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl lead zk3
  zkctl lead zk3 --dry-run

There is no election. Writes pause for a few milliseconds, and clients stay
connected. `stop`, `restart` and `upgrade` transfer leadership by themselves.")]
pub(super) struct Lead {
    /// The next leader
    #[arg(add = complete::nodes())]
    node: String,
    #[command(flatten)]
    dry: DryRun,
}

impl Run for Lead {
    fn run(self, cli: Invocation) -> u8 {
        let options = ControlOptions { nodes: vec![self.node], force: false, dry_run: self.dry.dry_run };
        cli.change(&self.dry, async |context| features::control(context, Verb::Lead, &options).await)
    }
}

/// The flags of `start`, `stop` and `restart`.
#[derive(Args)]
struct Control {
    #[command(flatten)]
    nodes: Nodes,
    #[command(flatten)]
    dry: DryRun,
}

impl Control {
    fn run(self, cli: Invocation, verb: Verb, force: bool) -> u8 {
        let (inventories, nodes) = self.nodes.split();
        let options = ControlOptions { nodes, force, dry_run: self.dry.dry_run };
        let work = async |context: &Context| features::control(context, verb, &options).await;
        cli.on(inventories).change(&self.dry, work)
    }
}
