//! The output of verbs that ask every node at once.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use comfy_table::{ContentArrangement, Table, presets};
use serde_json::json;

use super::arguments::{Exec, Words, nodes};
use super::operate::Screen;
use super::{complete, err, out, show};
use zkctl_ops::failure::{Failure, exit};
use zkctl_ops::transport::Output;
use zkctl_ops::verbs::{self, Context, Said};
use zkctl_proto::time::rfc3339;
use zkctl_proto::wire::order::Order;

/// Shows what a command says on each host, each line behind the names of its nodes.
pub(super) async fn exec(context: &Context, wanted: &Exec, screen: &Screen) -> Result<u8, Failure> {
    let mut worst = 0;
    let told = |said: Said<Output>| match said.result {
        Ok(output) if screen.json => {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let nodes: Vec<&str> = said.node.split(',').collect();
            let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
            worst = worst.max(code_of(&output));
            out(&format!(
                "{}\n",
                json!({ "nodes": nodes, "code": output.code, "stdout": stdout, "stderr": stderr })
            ));
        }
        Ok(output) => {
            let lines = |bytes: &[u8]| -> String {
                String::from_utf8_lossy(bytes)
                    .lines()
                    .map(|line| format!("{}: {line}\n", said.node))
                    .collect()
            };
            out(&lines(&output.stdout));
            err(&lines(&output.stderr));
            let code = code_of(&output);
            if code != 0 {
                err(&format!("{}: it ended with exit code {code}\n", said.node));
            }
            worst = worst.max(code);
        }
        Err(why) => {
            err(&format!("{}: {why}\n", said.node));
            worst = worst.max(exit::PARTIAL);
        }
    };
    verbs::exec(context, &nodes(&wanted.nodes), &wanted.command, told).await?;
    Ok(worst)
}

/// The exit code of a command. A signal counts as a shell counts it.
fn code_of(output: &Output) -> u8 {
    output.code.map_or(128, |code| u8::try_from(code).unwrap_or(u8::MAX))
}

/// Names the nodes that did not answer; the exit code that belongs to it.
pub(super) fn missing<T>(said: &[Said<T>]) -> u8 {
    let failed = said.iter().filter_map(|said| Some((&said.node, said.result.as_ref().err()?)));
    failed.fold(0, |_, (node, why)| {
        err(&format!("{node}: {why}\n"));
        exit::PARTIAL
    })
}

/// A line of an answer as key and value: `key=value`, `Key: value`, or separated by a tab.
fn pair(line: &str) -> (&str, &str) {
    let parts = line.split_once('\t').or_else(|| line.split_once('=')).or_else(|| line.split_once(": "));
    parts.map_or((line, ""), |(key, value)| (key.trim(), value.trim()))
}

/// Values that are longer do not go into the table if they are the same on all servers.
const WIDE: usize = 24;

/// Words whose answers consist of keys and values.
const KEYED: [&str; 4] = ["srvr", "mntr", "conf", "envi"];

/// Shows the answers of all servers: one line for each key if there are keys, else one after the other.
pub(super) async fn words(context: &Context, wanted: &Words, screen: &Screen) -> Result<u8, Failure> {
    let said = verbs::words(context, &nodes(&wanted.nodes), &wanted.word).await?;
    let code = missing(&said);
    let answers: Vec<(&str, &str)> =
        said.iter().filter_map(|said| Some((said.node.as_str(), said.result.as_deref().ok()?))).collect();
    if screen.json {
        let nodes: BTreeMap<&str, BTreeMap<&str, &str>> =
            answers.iter().map(|(node, text)| (*node, text.lines().map(pair).collect())).collect();
        out(&show::json(&json!({ "schema": 1, "word": wanted.word, "nodes": nodes })));
        return Ok(code);
    }
    if answers.is_empty() {
        return Ok(code);
    }
    // Answers such as those to `ruok`, `cons` and `dump` are no keys with values.
    let is_table = |text: &&str| text.lines().any(|line| !pair(line).1.is_empty());
    if !KEYED.contains(&wanted.word.as_str())
        || !answers.iter().map(|(_, text)| *text).all(|text| is_table(&text))
    {
        for line in
            answers.iter().flat_map(|(node, text)| text.lines().map(move |line| format!("{node}: {line}\n")))
        {
            out(&line);
        }
        return Ok(code);
    }
    let mut keys: Vec<&str> = Vec::new();
    for key in answers.iter().flat_map(|(_, text)| text.lines()).map(|line| pair(line).0) {
        if !key.is_empty() && !keys.contains(&key) {
            keys.push(key);
        }
    }
    let mut long: Vec<String> = Vec::new();
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled).force_no_tty();
    table.set_header(["", "KEY"].into_iter().chain(answers.iter().map(|(node, _)| *node)));
    for key in keys {
        let value = |text: &str| {
            text.lines().map(pair).find(|(k, _)| *k == key).map_or("-".to_owned(), |(_, v)| v.to_owned())
        };
        let mut values: Vec<String> = answers.iter().map(|(_, text)| value(text)).collect();
        let differ = if values.windows(2).any(|pair| pair[0] != pair[1]) { "*" } else { "" };
        // A long text that is the same everywhere would make all columns as wide.
        if differ.is_empty() && values.iter().any(|value| value.len() > WIDE) {
            long.push(format!("{key}: {}\n", values.swap_remove(0)));
            continue;
        }
        table.add_row([differ.to_owned(), key.to_owned()].into_iter().chain(values));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    out(&table.lines().map(|line| format!("{}\n", line.trim_end())).collect::<String>());
    if !long.is_empty() {
        out(&format!("\nthe same on all:\n{}", long.concat()));
    }
    Ok(code)
}

/// `log-level`.
#[derive(Debug, Args)]
pub(super) struct LogLevel {
    /// Write lines from this level on
    #[arg(value_parser = ["error", "warn", "info", "debug", "trace"])]
    level: String,
    #[command(flatten)]
    pub(super) running: Running,
}

/// The running servers that get an order.
#[derive(Debug, Args)]
pub(super) struct Running {
    /// Only these nodes. A name that ends in .yaml is the inventory
    #[arg(value_name = "NODE", add = complete::nodes_or_inventory())]
    pub(super) nodes: Vec<String>,
}

/// Changes the log level of running servers.
pub(super) async fn log_level(context: &Context, wanted: &LogLevel, screen: &Screen) -> Result<u8, Failure> {
    order(context, &wanted.running, &Order::LogLevel(wanted.level.clone()), screen).await
}

/// Gives running servers an order, and shows what each says to it.
pub(super) async fn order(
    context: &Context,
    wanted: &Running,
    order: &Order,
    screen: &Screen,
) -> Result<u8, Failure> {
    let mut code = 0;
    let mut done = BTreeMap::new();
    let told = |said: Said<String>| {
        code = code.max(missing(std::slice::from_ref(&said)));
        let Ok(text) = said.result else { return };
        if !screen.json {
            out(&format!("{}: {text}\n", said.node));
        }
        done.insert(said.node, text);
    };
    verbs::order(context, &nodes(&wanted.nodes), order, told).await?;
    if screen.json {
        out(&show::json(&json!({ "schema": 1, "nodes": done })));
    }
    Ok(code)
}

/// `logs`.
#[derive(Debug, Args)]
pub(super) struct Logs {
    /// Only these nodes. A name that ends in .yaml is the inventory
    #[arg(value_name = "NODE", add = complete::nodes_or_inventory())]
    pub(super) nodes: Vec<String>,
    /// Go on with what is added
    #[arg(short, long)]
    pub(super) follow: bool,
    /// Nothing from before this: 90s, 10m, 2h, 3d, or a time such as 2026-12-17T10:00
    #[arg(long, value_name = "TIME")]
    pub(super) since: Option<String>,
    /// The last lines of each node; 50 unless given, with --since all
    #[arg(short = 'n', long, value_name = "COUNT")]
    pub(super) lines: Option<usize>,
}

/// Lines of each log, unless the operator says how many or since when.
const LINES: usize = 50;

/// Shows log lines as they come.
pub(super) async fn logs(context: &Context, wanted: &Logs, screen: &Screen) -> Result<u8, Failure> {
    let since = wanted.since.as_deref().map(since).transpose()?;
    let lines = wanted.lines.unwrap_or(if since.is_some() { usize::MAX } else { LINES });
    let how = (lines, since.as_deref(), wanted.follow);
    let line = |line: &verbs::LogLine| {
        if screen.json {
            out(&format!("{}\n", json!({ "time": line.time, "node": line.node, "text": line.text })));
        } else {
            out(&format!("{} {} {}\n", line.time, line.node, line.text));
        }
    };
    let failed = verbs::logs(context, &nodes(&wanted.nodes), how, line).await?;
    Ok(missing(&failed))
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
    fn keys_and_values_of_all_words_are_told_apart() {
        for (line, expected) in [
            ("zk_version\t3.9.5", ("zk_version", "3.9.5")),
            ("clientPort=2181", ("clientPort", "2181")),
            ("Mode: follower", ("Mode", "follower")),
            ("imok", ("imok", "")),
        ] {
            assert_eq!(pair(line), expected);
        }
    }

    #[test]
    fn times_are_lengths_or_times() {
        assert_eq!(since("2026-12-17 10:00").unwrap(), "2026-12-17T10:00");
        assert!(since("10m").unwrap() > since("2h").unwrap());
        assert!(since("soon").unwrap_err().what.contains("write 90s"));
    }
}
