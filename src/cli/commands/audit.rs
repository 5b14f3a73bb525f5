//! `zkctl audit`: the commands that changed an ensemble, oldest first.

use super::prelude::*;
use zkctl_ops::runner::audit::Entry;

/// Show who changed the ensemble, when, and how
#[derive(Parser)]
#[command(name = "audit", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl audit
  zkctl audit -n 100 -o json
  zkctl audit zk2

Changes are recorded next to the inventories and on the hosts. The client
commands `shell`, `ui`, `bench` and `words` are not recorded. If you name nodes,
only the records of their hosts are shown. Times are in UTC.")]
pub(super) struct Audit {
    #[command(flatten)]
    nodes: Nodes,
    /// The number of recent commands to show
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 20)]
    lines: usize,
}

impl Run for Audit {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventories()).operate(async |context, screen| {
            let (entries, silent) = features::audit(context, &self.nodes.names()).await?;
            let code = missing(&silent);
            let last = &entries[entries.len().saturating_sub(self.lines)..];
            if screen.json {
                print_json(&json!({ "schema": 1, "commands": last }));
            } else if last.is_empty() {
                out("nothing was changed yet\n");
            } else {
                out(&last.iter().map(|entry| text(entry, screen)).collect::<String>());
            }
            Ok(code)
        })
    }
}

fn text(entry: &Entry, screen: Screen) -> String {
    let result = match (&entry.failure, &entry.ended) {
        (Some(why), _) => format!("failed: {}", why.replace('\n', "; ")),
        (None, Some(_)) => "done".to_owned(),
        (None, None) => "not finished: the command is still running or was killed".to_owned(),
    };
    let mut out =
        format!("{}  {}  {}\n", entry.begun, entry.who, paint(screen.colour_out, "1", &entry.command));
    let lines = entry.changes.iter().chain(&entry.steps).chain([&result]);
    lines.for_each(|line| out.push_str(&format!("  {line}\n")));
    out
}
