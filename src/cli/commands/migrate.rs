//! `zkctl migrate`.

use super::prelude::*;

/// Migrate a live ensemble from Apache ZooKeeper to zkctl, or back
#[derive(Parser)]
#[command(name = "migrate")]
#[command(after_help = "\
Examples
  zkctl migrate --to zkctl --dry-run
  zkctl migrate --to zkctl zk3              only this node, as a trial
  zkctl migrate --to apache                 back again
  zkctl migrate --finish                    permanently

The servers are replaced in a rolling restart, the leader last, on the same data
directories, ports and zoo.cfg. Sessions survive. A mixed ensemble works, so you
can stop after any node and later continue or revert.

The command first checks that the new server can start with each node's
settings, certificates and database. Settings on the command line of Apache's
JVM are written into the inventory. If the new server would ignore a protective
setting, the migration is refused.

--finish gives zkctl's servers a zoo.cfg of their own, so that Apache ZooKeeper
can be removed. After --finish, new sessions get unpredictable passwords.")]
pub(super) struct Migrate {
    #[command(flatten)]
    nodes: Nodes,
    /// The server implementation to migrate to
    #[arg(long, value_name = "ENGINE", required_unless_present = "finish")]
    to: Option<EngineName>,
    /// Complete the migration, once all nodes run zkctl and Apache ZooKeeper is no longer needed
    #[arg(long, conflicts_with = "to")]
    finish: bool,
    /// Migrate even if the server that takes over would not honour this setting. May be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with = "finish")]
    accept_setting: Vec<String>,
    #[command(flatten)]
    converge: Converge,
}

impl Run for Migrate {
    fn run(self, cli: Invocation) -> u8 {
        let nodes = self.nodes.names();
        let mut cli = cli.on(self.nodes.inventories());
        cli.accepted_settings = self.accept_setting;
        cli.change(&self.converge.dry, async |context| {
            let request = self.converge.request(context, None).await?;
            match self.to {
                Some(engine) => features::migrate(context, &request, engine.into(), &nodes).await,
                None => features::finish_migration(context, &request, &nodes).await,
            }
        })
    }
}
