//! Every command, flag and enumerated value of the last release is still accepted.

use harness::project::Project;

use crate::record::{Record, nothing_is_lost};

/// Whether the arguments parse. With `--help` at their end, nothing is executed.
fn parses(project: &Project, command: &str, spellings: &[&str]) -> bool {
    let words = command.split(' ').skip(1).chain(spellings.iter().flat_map(|spelling| spelling.split(' ')));
    let line = words.chain(["--help"]).collect::<Vec<_>>().join(" ");
    let output = project.command(&line).env("ZKCTL_INVENTORY", "missing.yaml").output().unwrap();
    // A subcommand that is gone can pass for an operand; the help is then that of its parent.
    output.status.success() && String::from_utf8_lossy(&output.stdout).contains(command)
}

/// The lines of one command that no longer parse. All flags go into one run, once for each of their spellings.
fn lost(project: &Project, lines: &[Vec<&str>]) -> Vec<String> {
    let command = lines[0][0];
    if !parses(project, command, &[]) {
        return vec![command.to_owned()];
    }
    let mut lost = Vec::new();
    for column in 1..lines.iter().map(Vec::len).max().unwrap() {
        let spellings: Vec<&str> = lines.iter().filter_map(|line| line.get(column).copied()).collect();
        if !parses(project, command, &spellings) {
            let refused = spellings.iter().filter(|spelling| !parses(project, command, &[spelling]));
            lost.extend(refused.map(|spelling| format!("{command} {spelling}")));
        }
    }
    lost
}

#[test]
fn commands_and_flags_still_parse() {
    nothing_is_lost(&Record::having("commands.txt"), |record| {
        let (project, text) = (Project::empty("commands"), record.lines("commands.txt"));
        let lines: Vec<Vec<&str>> = text.iter().map(|line| line.split(" | ").collect()).collect();
        lines.chunk_by(|a, b| a[0] == b[0]).flat_map(|lines| lost(&project, lines)).collect()
    });
}

#[test]
fn a_missing_flag_value_or_command_is_noticed() {
    let project = Project::empty("commands-missing");
    let status =
        [vec!["zkctl status", "--wide", "-Z"], vec!["zkctl status", "--output=json", "--output=xml"]];
    assert_eq!(lost(&project, &status), ["zkctl status -Z", "zkctl status --output=xml"]);
    assert_eq!(lost(&project, &[vec!["zkctl backup gone"]]), ["zkctl backup gone"]);
}
