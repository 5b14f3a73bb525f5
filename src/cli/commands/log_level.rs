//! `zkctl log-level`, and sending an admin command to running servers.

use std::collections::BTreeMap;

use super::prelude::*;
use zkctl_ops::features::NodeReply;
use zkctl_proto::wire::order::Order;

/// Change the log level of running servers
#[derive(Parser)]
#[command(name = "log-level", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl log-level debug
  zkctl log-level info zk2

The new level applies until the server restarts. Servers start with level info.")]
pub(super) struct LogLevel {
    /// The lowest level to log
    #[arg(value_parser = ["error", "warn", "info", "debug", "trace"])]
    level: String,
    #[command(flatten)]
    nodes: Nodes,
}

impl Run for LogLevel {
    fn run(self, cli: Invocation) -> u8 {
        send(cli, &self.nodes, &Order::LogLevel(self.level))
    }
}

/// Sends an admin command to running servers, and prints the answer of each.
pub(super) fn send(cli: Invocation, nodes: &Nodes, order: &Order) -> u8 {
    cli.on(nodes.inventories()).operate(async |context, screen| {
        let mut code = 0;
        let mut done = BTreeMap::new();
        let told = |said: NodeReply<String>| {
            code = code.max(missing(std::slice::from_ref(&said)));
            let Ok(text) = said.result else { return };
            if !screen.json {
                out(&format!("{}: {text}\n", said.node));
            }
            done.insert(said.node, text);
        };
        features::order(context, &nodes.names(), order, told).await?;
        if screen.json {
            print_json(&json!({ "schema": 1, "nodes": done }));
        }
        Ok(code)
    })
}
