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

/// A help text without the options that `top`, the help of zkctl itself, describes.
fn without_global_options(help: &str, top: &str) -> String {
    let mut global = false;
    let is_own = |line: &&str| {
        if !line.is_empty() && !line.starts_with("        ") {
            global = line.trim_start().starts_with('-') && top.lines().any(|known| known == *line);
        }
        !global
    };
    let own: String = help.lines().filter(is_own).map(|line| format!("{line}\n")).collect();
    own.replace("Options:\nExamples", "Examples")
        .trim_end()
        .trim_end_matches("Options:")
        .trim_end()
        .to_owned()
}

/// The section of a command, followed by those of its subcommands.
fn section(project: &Project, top: &str, command: &str) -> String {
    let help = help(project, command);
    let level = "#".repeat(1 + command.split(' ').count());
    let own = format!("\n{level} zkctl {command}\n\n```text\n{}\n```\n", without_global_options(&help, top));
    commands(&help).iter().fold(own, |text, name| text + &section(project, top, &format!("{command} {name}")))
}

#[test]
fn the_command_reference_is_the_help() {
    let project = Project::empty("reference");
    let top = help(&project, "");
    let sections: String = commands(&top).iter().map(|name| section(&project, &top, name)).collect();
    assert!(
        sections.contains("## zkctl deploy\n") && sections.contains("### zkctl txnlog repair\n"),
        "{top}"
    );
    let update = format!("{UPDATE}=1 cargo test --test local cli::reference");
    let page = format!(
        "# Commands\n\nThe help of every command. The options in the first block are not repeated. A command ignores those that its `--help` does not list, and only `zkctl` itself takes `--version`.\n\n\
         <!-- Generated; to update: {update} -->\n\n```text\n{top}```\n{sections}"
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
