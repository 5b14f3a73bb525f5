//! Every zkctl command that a message advises is one that the command line accepts. `tests/local/cli/advice.rs` runs some.

use std::fs;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;

use crate::cli::definition;

/// Stands for a value that is only known at run time. It is a valid name, host, id and file.
const VALUE: &str = "1";

/// A Rust file without its comments and unit tests.
struct Source {
    path: PathBuf,
    code: String,
}

fn sources(path: &Path) -> Vec<Source> {
    if path.file_stem().unwrap().to_string_lossy().ends_with("tests") {
        return Vec::new();
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| sources(&entry.unwrap().path())).collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return Vec::new();
    }
    let text = fs::read_to_string(path).unwrap();
    let lines = text.lines().map(str::trim).take_while(|line| !line.ends_with("mod tests {"));
    let code: Vec<&str> = lines.filter(|line| !line.starts_with("//")).collect();
    vec![Source { path: path.to_owned(), code: code.join("\n").replace("\\\n", "") }]
}

/// Parses each command that stands between `open` and `close` in the source. `arguments` splits its text.
fn assert_accepted(open: &str, close: char, arguments: fn(&str) -> Vec<&str>, tolerated: &[ErrorKind]) {
    let mut command_line = definition();
    let (mut count, mut rejected) = (0, String::new());
    for Source { path, code } in sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        for rest in code.split(open).skip(1) {
            count += 1;
            let words = [vec!["zkctl"], arguments(rest.split(close).next().unwrap())].concat();
            if let Err(error) = command_line.try_get_matches_from_mut(&words)
                && error.use_stderr()
                && !tolerated.contains(&error.kind())
            {
                rejected += &format!("{}: {}\n{error}\n", path.display(), words.join(" "));
            }
        }
    }
    assert!(count > 0 && rejected.is_empty(), "of {count} commands:\n{rejected}");
}

#[test]
fn each_command_that_advice_holds_is_complete() {
    fn arguments(text: &str) -> Vec<&str> {
        let expressions = text.split([',', ';']).map(str::trim).filter(|word| !word.is_empty());
        expressions.map(|word| if word.starts_with('"') { word.trim_matches('"') } else { VALUE }).collect()
    }
    assert_accepted("zkctl!(", ')', arguments, &[]);
}

/// Help, notes and log lines may name a command or a flag without its values.
#[test]
fn each_command_that_a_text_quotes_exists_with_its_flags() {
    fn arguments(text: &str) -> Vec<&str> {
        text.split_whitespace().take_while(|word| !word.contains(['{', '>'])).collect()
    }
    let incomplete = [
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
        ErrorKind::MissingRequiredArgument,
        ErrorKind::InvalidValue,
    ];
    assert_accepted("`zkctl ", '`', arguments, &incomplete);
}

#[test]
fn each_command_of_an_alert_is_complete_and_names_its_inventory() {
    let rules = include_str!("../../../templates/prometheus-alerts.yaml");
    let summaries = rules.lines().filter(|line| line.trim_start().starts_with("summary:"));
    let commands: Vec<&str> = summaries.flat_map(|summary| summary.split("`zkctl ").skip(1)).collect();
    assert!(!commands.is_empty());
    for rest in commands {
        let command = format!("zkctl {}", rest.split('`').next().unwrap());
        assert!(command.ends_with(" -i @INVENTORY@"), "{command}");
        definition()
            .try_get_matches_from(command.split(' '))
            .unwrap_or_else(|error| panic!("{command}: {error}"));
    }
}
