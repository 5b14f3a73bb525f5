//! `zkctl move`.

use super::prelude::*;
use crate::cli::invocation::flags::SetAside;

/// Move the ensemble to other machines while it serves
#[derive(Parser)]
#[command(name = "move")]
#[command(after_help = "\
Examples
  zkctl move inventories/new.yaml --from inventories/prod.yaml --dry-run
  zkctl move inventories/new.yaml --from inventories/prod.yaml --keep-old

New nodes get names and ids that no old one has. They take over the database and
then all votes at once; no write and no session is lost. Nodes that both
inventories name stay. With --keep-old the old servers go on serving clients
until you run the command without it.")]
pub(super) struct Move {
    /// The inventory of the new nodes
    #[arg(value_name = "NEW", add = complete::inventories())]
    file: PathBuf,
    /// The inventory of the ensemble as it is
    #[arg(long, value_name = "OLD", add = complete::inventories())]
    from: PathBuf,
    /// Let the old servers go on serving clients, without a vote
    #[arg(long)]
    keep_old: bool,
    #[command(flatten)]
    converge: Converge,
    #[command(flatten)]
    set_aside: SetAside,
}

impl Run for Move {
    fn run(self, cli: Invocation) -> u8 {
        let mut options = self.converge.options();
        options.allowed.keep_old = self.keep_old;
        let cli = cli.on(Some(self.file)).allowing(&self.converge.older);
        cli.change(&self.converge.dry, async |context| {
            features::move_ensemble_with(context, &options, &self.set_aside.choices(), &self.from).await
        })
    }
}
