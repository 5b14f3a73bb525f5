//! `zkctl move`.

use super::prelude::*;
use crate::cli::invocation::flags::{SetAside, Survivor};
use zkctl_ops::planner::DatabaseChoices;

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
        let choices = DatabaseChoices { survivor: self.survivor.survivor, ..self.set_aside.choices() };
        let cli = cli.on(Some(self.file)).allowing(&self.converge.older);
        cli.change(&self.converge.dry, async |context| {
            let mut options = self.converge.options(context, Some(&self.from)).await?;
            options.allowed.keep_old = self.keep_old;
            features::move_ensemble(context, &options, &choices, &self.from).await
        })
    }
}
