//! `zkctl deploy`.

use super::prelude::*;

/// Make the hosts match the inventory; a second run changes nothing
#[derive(Parser)]
#[command(name = "deploy")]
#[command(after_help = "\
Examples
  zkctl deploy inventories/prod.yaml
  zkctl deploy --dry-run
  zkctl deploy inventories/local.yaml --yes

It gathers facts, shows the plan with file differences, and asks before it
begins. Running nodes get a rolling restart, the leader last, and each step is
proven by an acknowledged write. A second run changes nothing; an interrupted
run is completed by the next.")]
pub(super) struct Deploy {
    /// The inventory to act on
    #[arg(value_name = "INVENTORY", add = complete::inventories())]
    file: Option<PathBuf>,
    #[command(flatten)]
    converge: Converge,
    #[command(flatten)]
    forget: compat::Forget,
}

impl Run for Deploy {
    fn run(self, cli: Invocation) -> u8 {
        let options = self.forget.allow(self.converge.options());
        let cli = cli.on(self.file).allowing(&self.converge.older);
        cli.change(&self.converge.dry, async |context| features::deploy(context, &options).await)
    }
}
