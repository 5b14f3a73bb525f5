//! `zkctl logs`.

use jiff::tz::TimeZone;

use super::data::session;
use super::prelude::*;
use crate::cli::invocation::time;

/// Show the logs of all nodes, merged by time
#[derive(Parser)]
#[command(name = "logs", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl logs
  zkctl logs -f zk2
  zkctl logs --since 10m -n 1000
  zkctl logs --session 0x100004a2b3c0001

The logs include systemd's messages about a node's unit. Times are in UTC.")]
pub(super) struct Logs {
    #[command(flatten)]
    nodes: Nodes,
    /// Keep printing new lines
    #[arg(short, long)]
    follow: bool,
    /// Show only lines since this time: 90s, 1h30m, 3d, seconds since 1970, or a time such as 2026-12-17T10:00 (UTC unless a
    /// zone is given)
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Show only the lines about this session, for example to find the client's address
    #[arg(long, value_name = "SESSION", value_parser = session)]
    session: Option<i64>,
    /// How many of the last lines to show for each node; 50 by default, or all lines with --since or --session
    #[arg(short = 'n', long, value_name = "COUNT")]
    lines: Option<usize>,
}

/// Lines of each log, unless the operator says how many or since when.
const LINES: usize = 50;

impl Run for Logs {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventory()).operate(async |context, screen| {
            let since = self.since.as_deref().map(since).transpose()?;
            let lines = self.lines.unwrap_or(if since.is_some() || self.session.is_some() {
                usize::MAX
            } else {
                LINES
            });
            let how = (lines, since.as_deref(), self.follow);
            let (session, mut is_found) = (self.session.map(|id| format!("{id:#x}")), false);
            let line = |line: &features::LogLine| {
                let mut words = line.text.split(|c: char| !c.is_ascii_alphanumeric());
                if session.as_ref().is_some_and(|id| !words.any(|word| word == id)) {
                    return;
                }
                is_found = true;
                if screen.json {
                    out(&format!("{}\n", json!({ "time": line.time, "node": line.node, "text": line.text })));
                } else {
                    out(&format!("{} {} {}\n", line.time, line.node, line.text));
                }
            };
            let failed = features::logs(context, &self.nodes.names(), how, line).await?;
            if let Some(id) = session.filter(|_| !is_found) {
                err(&format!(
                    "no log line mentions session {id}: the session may be older than these logs, or log \
                 rate limiting may have dropped its lines\n"
                ));
            }
            Ok(missing(&failed))
        })
    }
}

/// The time that `--since` means, in a form that sorts among the times in logs.
fn since(text: &str) -> Result<String, Failure> {
    let instant = time::instant(text, &TimeZone::UTC);
    let instant = instant.map_err(|why| Failure::new(exit::USAGE, format!("--since {text}: {why}")))?;
    time::announce("--since", instant);
    Ok(format!("{instant:.3}").trim_end_matches('Z').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_the_given_second_are_shown() {
        let since = since("2026-12-17T11:00:00+01:00").unwrap();
        let lines = ["09:59:59.999Z", "10:00:00.000Z", "10:00:00.000123Z", "10:00:00Z"];
        assert_eq!(lines.map(|time| format!("2026-12-17T{time}") >= since), [false, true, true, true]);
    }
}
