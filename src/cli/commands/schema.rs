//! `zkctl schema`.

use super::prelude::*;
use zkctl_ops::inventory::SCHEMA;

/// Print the JSON schema of inventories
#[derive(Parser)]
#[command(name = "schema", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl schema > inventories/schema.json
  zkctl schema | jq .properties.nodes

To get completion and validation in editors that use the YAML language server,
start the inventory with this line:
  # yaml-language-server: $schema=schema.json")]
pub(super) struct Schema;

impl Run for Schema {
    fn run(self, _: Invocation) -> u8 {
        out(SCHEMA);
        0
    }
}
