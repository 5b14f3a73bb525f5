//! `zkctl ui`: its flags, and the address that it prints.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use super::operate::Screen;
use super::tls::Files;
use super::{complete, err, out, show};
use zkctl_ops::failure::{Failure, exit};
use zkctl_ops::verbs::Context;
use zkctl_web::serve;

pub(super) const HELP: &str = "\
Examples
  zkctl ui
  zkctl ui inventories/prod.yaml --allow-changes
  ssh -L 8000:127.0.0.1:8000 ops.example zkctl ui --port 8000

It prints an address for a browser on this machine, which works once. The page
shows the servers, the tree and the sessions until you press Ctrl-C.

It reads znodes as anyone can. You can log in there as a user whom ACLs name.
Where clients must use TLS, it makes itself a certificate if it can. Without the
key of the cluster's authority, name files with --ca and --cert.";

/// `ui`.
#[derive(Debug, Args)]
pub(super) struct Ui {
    /// The inventory to show
    #[arg(value_name = "INVENTORY", add = complete::inventories())]
    pub(super) file: Option<PathBuf>,
    /// The port on this machine; any free one unless given
    #[arg(short, long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Let the page create, change and delete znodes
    #[arg(long)]
    allow_changes: bool,
    #[command(flatten)]
    tls: Files,
}

/// Serves the page until the operator ends it.
pub(super) async fn ui(context: &Context, wanted: &Ui, screen: &Screen) -> Result<u8, Failure> {
    let opened = |address: &str| {
        if screen.json {
            out(&show::json(&json!({ "schema": 1, "address": address })));
        } else {
            out(&format!("{address}\n"));
            err("open this address in a browser; it works once. Ctrl-C ends the page\n");
        }
    };
    let tls = wanted.tls.load().map_err(|why| Failure::new(exit::USAGE, why))?;
    serve(context, wanted.port, wanted.allow_changes, tls, opened).await.map(|()| 0)
}
