//! `zkctl move`.

use super::prelude::*;
use crate::cli::invocation::flags::{SetAside, Survivor};
use zkctl_ops::features::DeployRequest;

/// Move a live ensemble to other machines
#[derive(Parser)]
#[command(name = "move")]
#[command(after_help = "\
Examples
  zkctl move inventories/new.yaml --from inventories/prod.yaml --dry-run
  zkctl move inventories/new.yaml --from inventories/prod.yaml --keep-old

Give the new nodes names and ids that differ from those of the old nodes. The
new nodes copy the database, and then replace the old voters in one step. No
write or session is lost. A node stays in the ensemble if it is listed in both
inventories. With --keep-old, the old servers keep serving clients until you run
the command again without that flag.")]
pub(super) struct Move {
    /// The inventory of the new nodes
    #[arg(value_name = "NEW", add = complete::inventories())]
    file: PathBuf,
    /// The ensemble's current inventory
    #[arg(long, value_name = "OLD", add = complete::inventories())]
    from: PathBuf,
    /// Let the old servers go on serving clients, without a vote
    #[arg(long)]
    keep_old: bool,
    #[command(flatten)]
    converge: Converge,
    #[command(flatten)]
    set_aside: SetAside,
    #[command(flatten)]
    survivor: Survivor,
}

impl Run for Move {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(Some(self.file)).change(&self.converge.dry, async |context| {
            let request = DeployRequest {
                set_aside: self.set_aside.nodes(),
                survivor: self.survivor.survivor.clone(),
                keep_old: self.keep_old,
                ..self.converge.request(context, Some(&self.from)).await?
            };
            features::move_ensemble(context, &request, &self.from).await
        })
    }
}
