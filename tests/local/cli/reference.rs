//! What `docs/reference/commands.md` says about the help. The site generates the rest of that page from the binary.

use harness::project::Project;

#[test]
fn the_commands_that_need_only_a_client_port_share_the_connection_options() {
    let project = Project::empty("reference");
    for command in ["status", "top", "ui", "words", "health", "bench", "data du", "shell", "ls"] {
        let help = project.expect(&format!("{command} --help"), 0);
        for option in ["--server <", "--auth <", "--ca <", "--cert <", "--user <", "--keytab <"] {
            assert!(help.contains(option), "zkctl {command} lacks {option}");
        }
    }
}
