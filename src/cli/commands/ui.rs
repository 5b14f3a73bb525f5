//! `zkctl ui`: starts the web UI and prints its address.

use super::prelude::*;
use zkctl_ops::features::direct::Direct;
use zkctl_web::{Servers, serve_on};

/// Show servers, znodes and sessions in a browser
#[derive(Parser)]
#[command(name = "ui", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl ui
  zkctl ui inventories/prod.yaml --allow-changes
  zkctl ui --server zk1:2181
  ssh -L 8000:127.0.0.1:8000 ops.example zkctl ui --port 8000

The command prints a single-use URL to open in a browser on this machine. The
web UI shows the servers, the tree and the sessions until you press Ctrl-C.

The command authenticates with --auth, --user or your Kerberos ticket, if there
is one. You can add a `digest` identity in the web UI. If the inventory has tls,
the command issues itself a certificate with the key of the cluster's CA. If you
lack that key, pass --ca and --cert. If a client port is not directly reachable,
the command connects through ssh.

With --server, the command needs no inventory or ssh. It then shows the
information available on the members' client ports.")]
pub(super) struct Ui {
    /// The inventory to show
    #[arg(value_name = "INVENTORY", add = complete::inventories())]
    file: Option<PathBuf>,
    /// The port on this machine; any free one by default
    #[arg(short, long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Let the web UI create, change and delete znodes
    #[arg(long)]
    allow_changes: bool,
    #[command(flatten)]
    client: ClientFlags,
}

impl Run for Ui {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.file).operate(async |context, screen| {
            let opened = |address: &str| {
                if screen.json {
                    print_json(&json!({ "schema": 1, "address": address }));
                } else {
                    out(&format!("{address}\n"));
                    err(
                        "open this address in a browser; it can be used only once. Ctrl-C stops the web UI\n",
                    );
                }
            };
            let login = self.client.login()?;
            let servers = match self.client.named(context, &[])? {
                Some(servers) => Servers::of_ports(Direct::new(&servers, login)).await,
                None => {
                    let sasl = login.sasl.clone().map(|(_, sasl)| sasl);
                    Servers::of_inventory(context, login, |ports| self.client.sasl.at(ports, sasl)).await?
                }
            };
            serve_on(context, servers, self.port, self.allow_changes, opened).await.map(|()| 0)
        })
    }
}
