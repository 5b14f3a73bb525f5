//! `zkctl logs`.

use std::collections::BTreeMap;

use clap::ValueEnum;
use jiff::Timestamp;

use super::data::session;
use super::prelude::*;
use crate::cli::invocation::time;
use zkctl_ops::hosts::agent::protocol::{LogLevel, LogSearch};

/// Show the logs of all nodes, merged by time
#[derive(Parser)]
#[command(name = "logs", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl logs
  zkctl logs -f zk2
  zkctl logs --since 10m -n 1000
  zkctl logs --level warn
  zkctl logs --session 0x100004a2b3c0001

The logs include systemd's messages about a node's unit. Times are printed in
UTC. With --since or --session, each host also searches its rotated log files.")]
pub(super) struct Logs {
    #[command(flatten)]
    nodes: Nodes,
    /// Keep printing new lines
    #[arg(short, long)]
    follow: bool,
    /// Show only lines since this time: 90s, 1h30m, 3d, seconds since 1970, or a time such as 2026-12-17T10:00 (local time unless a
    /// zone is given)
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Show only the lines about this session, for example to find the client's address
    #[arg(long, value_name = "SESSION", value_parser = session)]
    session: Option<i64>,
    /// Show only the lines of this level or a more severe one
    #[arg(long, value_enum, ignore_case = true, value_name = "LEVEL")]
    level: Option<Level>,
    /// How many of the last lines to show for each node; 50 by default, or all lines with --since or --session
    #[arg(short = 'n', long, value_name = "COUNT")]
    lines: Option<usize>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Level {
    Error,
    #[value(alias = "warning")]
    Warn,
    Info,
    Debug,
    Trace,
}

impl From<Level> for LogLevel {
    fn from(level: Level) -> LogLevel {
        match level {
            Level::Error => LogLevel::Error,
            Level::Warn => LogLevel::Warn,
            Level::Info => LogLevel::Info,
            Level::Debug => LogLevel::Debug,
            Level::Trace => LogLevel::Trace,
        }
    }
}

/// Lines of each log, unless the operator says how many or since when.
const LINES: usize = 50;

impl Run for Logs {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventories()).operate(async |context, screen| {
            let since = self.since.as_deref().map(since).transpose()?;
            let lines = self.lines.unwrap_or(if since.is_some() || self.session.is_some() {
                usize::MAX
            } else {
                LINES
            });
            let (session, mut is_found) = (self.session.map(|id| format!("{id:#x}")), false);
            let search = LogSearch { since, word: session.clone(), level: self.level.map(LogLevel::from) };
            let how = (lines, &search, self.follow);
            let mut passes = filter(&search);
            let is_filtered = self.level.is_some() || session.is_some();
            let passes = is_filtered.then_some::<features::LogFilter<'_>>(&mut passes);
            let line = |line: &features::LogLine| {
                is_found = true;
                if screen.json {
                    out(&format!("{}\n", json!({ "time": line.time, "node": line.node, "text": line.text })));
                } else {
                    out(&format!("{} {} {}\n", line.time, line.node, line.text));
                }
            };
            let failed = features::logs(context, &self.nodes.names(), how, passes, line).await?;
            if let Some(id) = session.filter(|_| !is_found && self.level.is_none()) {
                err(&format!(
                    "no log line mentions session {id}: the session may be older than these logs, or log \
                 rate limiting may have dropped its lines\n"
                ));
            }
            Ok(missing(&failed))
        })
    }
}

/// Whether the search selects a node's line. The lines of several nodes may come in turn, and each continues only its own node's.
fn filter(search: &LogSearch) -> impl FnMut(&str, &str) -> bool {
    let mut last_levels = BTreeMap::<String, Option<LogLevel>>::new();
    move |node, line| search.selects(line, last_levels.entry(node.to_owned()).or_default())
}

/// The time that `--since` means, in a form that sorts among the times in logs.
fn since(text: &str) -> Result<String, Failure> {
    let instant = time::instant(text);
    let instant = instant.map_err(|why| Failure::new(exit::USAGE, format!("--since {text}: {why}")))?;
    time::announce("--since", instant);
    if instant > Timestamp::now() {
        err(&format!("warning: --since {text} lies in the future\n"));
    }
    Ok(format!("{instant:.3}").trim_end_matches('Z').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stack_trace_has_the_level_of_its_own_node() {
        let search = LogSearch { level: Some(LogLevel::Warn), ..LogSearch::default() };
        let mut passes = filter(&search);
        let lines = [("zk1", "WARN lost"), ("zk2", "INFO closed"), ("zk1", "\tat a.B"), ("zk2", "\tat a.B")];
        assert_eq!(lines.map(|(node, line)| passes(node, line)), [true, false, true, false]);
    }

    #[test]
    fn the_lines_of_the_given_second_are_shown() {
        let since = since("2026-12-17T11:00:00+01:00").unwrap();
        let lines = ["09:59:59.999Z", "10:00:00.000Z", "10:00:00.000123Z", "10:00:00Z"];
        assert_eq!(lines.map(|time| format!("2026-12-17T{time}") >= since), [false, true, true, true]);
    }
}
