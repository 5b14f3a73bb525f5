//! What `zkctl shell` is given on its command line.

use super::super::tls::Files;
use clap::Args;
use zkctl_client::ServerList;

/// `shell`.
#[derive(Debug, Args)]
pub(in crate::cli) struct Shell {
    /// Servers to connect to, as HOST:PORT,HOST:PORT/ROOT; the inventory's nodes unless given
    #[arg(short, long, value_name = "LIST")]
    pub(in crate::cli) server: Option<ServerList>,
    /// The session timeout to ask for, in milliseconds
    #[arg(short, long, value_name = "MS")]
    pub(in crate::cli) timeout: Option<u64>,
    /// Also use a server that has lost its quorum and only answers reads
    #[arg(short, long)]
    pub(in crate::cli) read_only: bool,
    #[command(flatten)]
    pub(in crate::cli) tls: Files,
    /// One command with its arguments
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    pub(in crate::cli) command: Vec<String>,
}
