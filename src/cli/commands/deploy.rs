//! `zkctl deploy`.

use super::prelude::*;
use crate::cli::invocation::flags::{SetAside, Survivor};
use zkctl_ops::features::DeployRequest;

/// Make the hosts match the inventory; a second run changes nothing
#[derive(Parser)]
#[command(name = "deploy")]
#[command(after_help = "\
Examples
  zkctl deploy inventories/prod.yaml
  zkctl deploy --dry-run
  zkctl deploy inventories/local.yaml --yes

The command inspects the hosts, shows the plan with file differences, and asks
for confirmation. Running nodes get a rolling restart, the leader last. Each
step is verified with a test write. A second run changes nothing. If a run is
interrupted, run the command again to complete it.")]
pub(super) struct Deploy {
    /// The inventory to act on
    #[arg(value_name = "INVENTORY", add = complete::inventories())]
    file: Option<PathBuf>,
    #[command(flatten)]
    converge: Converge,
    #[command(flatten)]
    set_aside: SetAside,
    #[command(flatten)]
    survivor: Survivor,
    /// Use the existing databases when the disks were copied from another cluster. That cluster must be stopped
    #[arg(long)]
    adopt: bool,
    /// With --adopt: confirm with the cluster's name, to skip the prompt
    #[arg(long, value_name = "NAME", requires = "adopt")]
    confirm: Option<String>,
}

impl Run for Deploy {
    fn run(self, mut cli: Invocation) -> u8 {
        cli.confirm = self.confirm;
        cli.on(self.file).change(&self.converge.dry, async |context| {
            let request = DeployRequest {
                set_aside: self.set_aside.nodes(),
                survivor: self.survivor.survivor.clone(),
                adopt: self.adopt,
                ..self.converge.request(context, None).await?
            };
            features::deploy(context, &request).await
        })
    }
}
