//! `zkctl audit`: who changed an ensemble, when, and how.

use clap::Args;
use serde_json::json;

use super::arguments::nodes;
use super::everywhere::missing;
use super::operate::Screen;
use super::{complete, out, show};
use zkctl_ops::audit::Entry;
use zkctl_ops::failure::Failure;
use zkctl_ops::verbs::{self, Context};

/// `audit`.
#[derive(Debug, Args)]
pub(super) struct Audit {
    /// Only what the hosts of these nodes have noted. A name that ends in .yaml is the inventory
    #[arg(value_name = "NODE", add = complete::nodes_or_inventory())]
    pub(super) nodes: Vec<String>,
    /// The last commands
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 20)]
    pub(super) lines: usize,
}

/// Shows the last commands, oldest first.
pub(super) async fn audit(context: &Context, wanted: &Audit, screen: &Screen) -> Result<u8, Failure> {
    let (entries, silent) = verbs::audit(context, &nodes(&wanted.nodes)).await?;
    let code = missing(&silent);
    let last = &entries[entries.len().saturating_sub(wanted.lines)..];
    if screen.json {
        out(&show::json(&json!({ "schema": 1, "commands": last })));
    } else if last.is_empty() {
        out("nothing was changed yet\n");
    } else {
        out(&last.iter().map(|entry| text(entry, screen)).collect::<String>());
    }
    Ok(code)
}

fn text(entry: &Entry, screen: &Screen) -> String {
    let result = match (&entry.failure, &entry.ended) {
        (Some(why), _) => format!("failed: {}", why.replace('\n', "; ")),
        (None, Some(_)) => "done".to_owned(),
        (None, None) => "not ended: it still runs, or was killed".to_owned(),
    };
    let mut out =
        format!("{}  {}  {}\n", entry.begun, entry.who, show::paint(screen.colour_out, "1", &entry.command));
    let lines = entry.changes.iter().chain(&entry.steps).chain([&result]);
    lines.for_each(|line| out.push_str(&format!("  {line}\n")));
    out
}
