//! `zkctl destroy`.

use super::prelude::*;

/// Stop an ensemble and remove what deploy made
#[derive(Parser)]
#[command(name = "destroy")]
#[command(after_help = "\
Examples
  zkctl destroy
  zkctl destroy --data --confirm test

Snapshots and txn logs stay unless --data is given. You must type the cluster's
name to confirm. Without a terminal, pass the name with --confirm.")]
pub(super) struct Destroy {
    /// Remove snapshots and txn logs too
    #[arg(long)]
    data: bool,
    /// Confirm with the cluster's name, to skip the prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    dry: DryRun,
}

impl Run for Destroy {
    fn run(self, mut cli: Invocation) -> u8 {
        cli.confirm = self.confirm;
        cli.change(&self.dry, async |context| features::destroy(context, self.data, self.dry.dry_run).await)
    }
}
