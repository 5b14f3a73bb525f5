//! `zkctl recover`.

use super::sources::{Common, Connect};
use super::transfer::{WriteFlags, copy};
use crate::cli::commands::prelude::*;
use zkctl_ops::features::data::{Location, znode_path};

/// Recover a deleted znode and its subtree
#[derive(Parser)]
#[command(name = "recover", mut_arg("server", |arg| arg.hide(true)))]
#[command(after_help = "\
Examples
  zkctl recover /app --dry-run
  zkctl recover /app
  zkctl recover /app --only-missing

This command is short for `zkctl data copy /PATH /PATH --before-delete`. It
reads the txn logs on the hosts, so it needs an inventory. It shows its plan and
asks for confirmation.")]
pub(crate) struct Recover {
    /// The znode that was deleted
    #[arg(value_parser = znode_path)]
    path: String,
    #[command(flatten)]
    write: WriteFlags,
    #[command(flatten)]
    connect: Connect,
}

impl Run for Recover {
    fn run(self, cli: Invocation) -> u8 {
        let lacks_inventory = cli.globals.inventory.is_none() && compat::lacks_default_inventory();
        if lacks_inventory || matches!(self.connect.client.list(&cli.globals), Ok(Some(_))) {
            let failure = Failure::new(
                exit::USAGE,
                "recover reads the txn logs on the hosts, so it needs an inventory, and cannot use --server",
            )
            .next(
                "name an inventory with -i. If you have no inventory, `zkctl data copy DATA_DIR \
                 zk://HOST:2181/PATH --before-delete` reads a server's dataDir",
            );
            return cli.screen.fail(&failure);
        }
        let location = Location::Ensemble { servers: None, path: Some(self.path) };
        copy(&cli, &Common::before_delete(self.connect), [location.clone(), location], &[], &self.write)
            .unwrap_or_else(|failure| cli.screen.fail(&failure))
    }
}
