//! Generates `docs/reference/commands.md` from the binary's help, and fails if the file differs.

use harness::paths::root;
use harness::project::Project;
use std::fs;

/// If this environment variable is set, the test writes the page.
const UPDATE: &str = "ZKCTL_UPDATE_REFERENCE";

fn help(project: &Project, command: &str) -> String {
    let output = project.command(format!("{command} --help").trim()).env("COLUMNS", "80").output().unwrap();
    assert!(output.status.success(), "zkctl {command} --help");
    String::from_utf8(output.stdout).unwrap().lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// The names that a help text lists between its usage and its arguments or options.
fn commands(help: &str) -> Vec<&str> {
    let lines = help.lines().skip_while(|line| !line.starts_with("Usage:"));
    let listed = lines.take_while(|line| !line.starts_with("Arguments") && !line.starts_with("Options"));
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !["", "help"].contains(name)).collect()
}

/// The index row of a command, followed by the rows of its subcommands.
fn rows(project: &Project, command: &str) -> String {
    let help = help(project, command);
    let summary: Vec<&str> = help.lines().take_while(|line| !line.is_empty()).collect();
    let own = format!("| `zkctl {command}` | {} |\n", summary.join(" "));
    commands(&help).iter().fold(own, |text, name| text + &rows(project, &format!("{command} {name}")))
}

/// One table for each group of commands in `top`, the help of zkctl itself.
fn index(project: &Project, top: &str) -> String {
    let groups = top.split("\n\n").skip_while(|part| !part.starts_with("Usage:")).skip(1);
    let table = |group: &str| {
        let (title, listed) = group.split_once('\n').unwrap();
        let names = listed.lines().filter_map(|line| line.split_whitespace().next());
        let rows: String = names.map(|name| rows(project, name)).collect();
        format!("## {title}\n\n| command | purpose |\n|---|---|\n{rows}\n")
    };
    groups.take_while(|part| !part.starts_with("Options")).map(table).collect()
}

/// A table of the options that a help text lists from `first` up to, but not including, `end`.
fn options(help: &str, first: &str, end: &str) -> String {
    let is_option = |line: &str| line.trim_start().starts_with('-') && !line.starts_with("        ");
    let lines = help.lines().skip_while(|line| !(is_option(line) && line.contains(first)));
    let mut found: Vec<(&str, String)> = Vec::new();
    for line in lines.take_while(|line| !(is_option(line) && line.contains(end))) {
        let text = line.trim();
        if is_option(line) {
            found.push((text, String::new()));
        } else if let Some((value, meaning)) = text.strip_prefix("- ").and_then(|item| item.split_once(':')) {
            found.last_mut().unwrap().1 += &format!(". `{value}`: {}", meaning.trim());
        } else if !["", "Possible values:"].contains(&text) {
            found.last_mut().unwrap().1 += &format!(" {text}");
        }
    }
    assert!(found.len() >= 5, "{help}");
    let rows: String = found.iter().map(|(name, meaning)| format!("| `{name}` |{meaning} |\n")).collect();
    format!("| option | meaning |\n|---|---|\n{rows}")
}

#[test]
fn the_command_reference_is_the_help() {
    let project = Project::empty("reference");
    let top = help(&project, "");
    let index = index(&project, &top);
    for name in commands(&top).into_iter().chain(["deploy", "txnlog repair"]) {
        assert!(index.contains(&format!("| `zkctl {name}` |")), "{name}\n{top}");
    }
    let global = options(&top, "--inventory", "--help");
    let connection = options(&help(&project, "status"), "--server ", "--inventory");
    let update = format!("{UPDATE}=1 cargo test --test local cli::reference");
    let page = format!(
        "# Commands\n\n\
         `zkctl help COMMAND` prints the arguments and options of a command, with examples. This page lists the commands and the options that\n\
         they share. Scripts can rely on the [exit codes](exit-codes.md) and the [JSON output](json.md).\n\n\
         <!-- Generated; to update: {update} -->\n\n{index}\
         ## Global options\n\n\
         The help of each command lists the global options that apply to that command. The other global options are accepted and have no\n\
         effect, except that `txnlog` refuses `-o json`, and `health`, `lint` and `purge` refuse `-i`.\n\n{global}\n\
         ## Connection options\n\n\
         The commands that [need only the client port](../operating/without-inventory.md#name-the-servers) share these options.\n\n{connection}"
    );
    let file = root().join("docs/reference/commands.md");
    if std::env::var_os(UPDATE).is_some() {
        fs::write(&file, &page).unwrap();
    }
    assert!(
        fs::read_to_string(&file).is_ok_and(|text| text == page),
        "{} is out of date: run {update}",
        file.display()
    );
}
