//! `zkctl words`: the answers of all servers to a four-letter word.

use std::collections::BTreeMap;

use super::prelude::*;
use crate::cli::output::table;

/// Send a four-letter word to all servers and compare the replies
#[derive(Parser)]
#[command(name = "words", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl words mntr
  zkctl words conf -o json
  zkctl words srvr --server zk1:2181,zk2:2181

An asterisk marks the lines whose values differ between servers. With --server,
only the named servers are asked. Four-letter words need no authentication other
than TLS.")]
pub(super) struct Words {
    /// The word, such as mntr
    #[arg(add = complete::words())]
    word: String,
    #[command(flatten)]
    nodes: Nodes,
    #[command(flatten)]
    client: ClientFlags,
}

/// Values that are longer do not go into the table if they are the same on all servers.
const WIDE: usize = 24;

/// Words whose answers consist of keys and values, unlike those to `ruok`, `cons` and `dump`.
const KEYED: [&str; 4] = ["srvr", "mntr", "conf", "envi"];

impl Run for Words {
    fn run(self, cli: Invocation) -> u8 {
        cli.on(self.nodes.inventories()).operate(async |context, screen| {
            let names = self.nodes.names();
            let said = match self.client.only_with_server(context, &names)? {
                Some(direct) => direct.words(&self.word).await?,
                None => features::words(context, &names, &self.word).await?,
            };
            let code = missing(&said);
            let answers = said.iter().filter_map(|said| Some((&*said.node, said.result.as_deref().ok()?)));
            let answers: Vec<(&str, &str)> = answers.collect();
            let has_values = |(_, text): &(&str, &str)| text.lines().any(|line| !pair(line).1.is_empty());
            if screen.json {
                let nodes: BTreeMap<&str, BTreeMap<&str, &str>> =
                    answers.iter().map(|(node, text)| (*node, text.lines().map(pair).collect())).collect();
                print_json(&json!({ "schema": 1, "word": self.word, "nodes": nodes }));
            } else if KEYED.contains(&self.word.as_str())
                && !answers.is_empty()
                && answers.iter().all(has_values)
            {
                print_table(&answers);
            } else {
                for (node, text) in &answers {
                    text.lines().for_each(|line| out(&format!("{node}: {line}\n")));
                }
            }
            Ok(code)
        })
    }
}

/// Prints a row for each key, with a column for each node.
fn print_table(answers: &[(&str, &str)]) {
    let mut keys: Vec<&str> = Vec::new();
    for key in answers.iter().flat_map(|(_, text)| text.lines()).map(|line| pair(line).0) {
        if !key.is_empty() && !keys.contains(&key) {
            keys.push(key);
        }
    }
    let (mut long, mut rows) = (Vec::new(), Vec::new());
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
        rows.push([vec![differ.to_owned(), key.to_owned()], values].concat());
    }
    let header: Vec<&str> = ["", "KEY"].into_iter().chain(answers.iter().map(|(node, _)| *node)).collect();
    out(&table(&header, rows, false));
    if !long.is_empty() {
        out(&format!("\nthe same on all:\n{}", long.concat()));
    }
}

/// A line of an answer as key and value: `key=value`, `Key: value`, or separated by a tab.
fn pair(line: &str) -> (&str, &str) {
    let parts = line.split_once('\t').or_else(|| line.split_once('=')).or_else(|| line.split_once(": "));
    parts.map_or((line, ""), |(key, value)| (key.trim(), value.trim()))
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
}
