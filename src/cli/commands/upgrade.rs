//! `zkctl upgrade` and `zkctl rollback`.

use super::prelude::*;

/// Do a rolling upgrade of the servers to another release
#[derive(Parser)]
#[command(name = "upgrade")]
#[command(after_help = "\
Examples
  zkctl upgrade                         this binary
  zkctl upgrade --binary ./zkctl-0.2    another one
  zkctl upgrade --binary releases/      the matching archive for each host
  zkctl upgrade zk3                     on one node first

The leader is upgraded last. Each server must acknowledge a write before the
next one is upgraded. A server that does not come back is rolled back, and the
upgrade stops at that node. The configuration stays as it is.

Servers of Apache ZooKeeper get the archive that the inventory names.")]
pub(super) struct Upgrade {
    #[command(flatten)]
    nodes: Nodes,
    /// The binary, release archive or directory of archives to use; by default the inventory's `binary`, or else the running
    /// zkctl binary
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    #[command(flatten)]
    dry: DryRun,
}

impl Run for Upgrade {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventories()).change(&self.dry, async |context| {
            features::upgrade(context, self.binary.as_deref(), &self.nodes.names(), self.dry.dry_run).await
        })
    }
}

/// Roll the servers back to their previous release
#[derive(Parser)]
#[command(name = "rollback")]
#[command(after_help = "\
Examples
  zkctl rollback
  zkctl rollback zk3")]
pub(super) struct Rollback {
    #[command(flatten)]
    nodes: Nodes,
    #[command(flatten)]
    dry: DryRun,
}

impl Run for Rollback {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventories()).change(&self.dry, async |context| {
            features::rollback(context, &self.nodes.names(), self.dry.dry_run).await
        })
    }
}
