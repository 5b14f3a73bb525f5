//! `zkctl logs`.

use std::time::{SystemTime, UNIX_EPOCH};

use super::prelude::*;
use zkctl_proto::time::rfc3339;

/// Show the logs of all nodes, merged by time
#[derive(Parser)]
#[command(name = "logs", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl logs
  zkctl logs -f zk2
  zkctl logs --since 10m -n 1000

They include systemd's messages about a node's unit. Times are in UTC.")]
pub(super) struct Logs {
    #[command(flatten)]
    nodes: Nodes,
    /// Keep printing new lines
    #[arg(short, long)]
    follow: bool,
    /// Nothing from before this: 90s, 10m, 2h, 3d, or a time such as 2026-12-17T10:00
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// The last lines of each node; 50 by default, with --since all
    #[arg(short = 'n', long, value_name = "COUNT")]
    lines: Option<usize>,
}

/// Lines of each log, unless the operator says how many or since when.
const LINES: usize = 50;

impl Run for Logs {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventory()).operate(async |context, screen| {
            let since = self.since.as_deref().map(since).transpose()?;
            let lines = self.lines.unwrap_or(if since.is_some() { usize::MAX } else { LINES });
            let how = (lines, since.as_deref(), self.follow);
            let line = |line: &verbs::LogLine| {
                if screen.json {
                    out(&format!("{}\n", json!({ "time": line.time, "node": line.node, "text": line.text })));
                } else {
                    out(&format!("{} {} {}\n", line.time, line.node, line.text));
                }
            };
            let failed = verbs::logs(context, &self.nodes.names(), how, line).await?;
            Ok(missing(&failed))
        })
    }
}

/// The time that `--since` means, as logs write it: a length of time before now, or a time.
fn since(text: &str) -> Result<String, Failure> {
    let wrong = || {
        Failure::new(
            exit::USAGE,
            format!("--since {text}: write 90s, 10m, 2h, 3d, or a time such as 2026-12-17T10:00"),
        )
    };
    if text.starts_with("20") && text.contains('-') {
        return Ok(text.replace(' ', "T"));
    }
    let unit = text.chars().last().ok_or_else(wrong)?;
    let number: u64 = text[..text.len() - unit.len_utf8()].parse().map_err(|_| wrong())?;
    let seconds = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3600,
        'd' => 86_400,
        _ => return Err(wrong()),
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs());
    Ok(rfc3339(now.saturating_sub(number.saturating_mul(seconds))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_lengths_or_times() {
        assert_eq!(since("2026-12-17 10:00").unwrap(), "2026-12-17T10:00");
        assert!(since("10m").unwrap() > since("2h").unwrap());
        assert!(since("soon").unwrap_err().what.contains("write 90s"));
    }
}
