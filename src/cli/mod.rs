//! The command line: flags, output, prompts and exit codes. The only place that prints.
//!
//! | module | owns |
//! |---|---|
//! | `commands` | one file for each command, with its flags, help and run function |
//! | `invocation` | what commands share: global flags, completion, the way to `ops` |
//! | `output` | results on stdout; progress, questions and errors on stderr |
//! | `help` | the short forms of the help |
//! | `suggestions` | what an unknown command may have meant |
//! | `option_hints` | what an unknown option may have meant |

mod commands;
mod help;
mod invocation;
mod option_hints;
#[cfg(test)]
mod option_tests;
mod output;
mod suggestions;

use std::process::ExitCode;

use clap::{Args as _, Command};

use invocation::{Globals, Invocation};
use zkctl_ops::base::failure::exit;

const EXAMPLES: &str = "\
Examples
  zkctl init demo --local
  zkctl deploy inventories/demo.yaml
  zkctl status
  zkctl ls / --server zk1:2181
  zkctl create -p /app/key --file key.p12 --acl auth::cdrwa --auth digest:me:pw
  zkctl help deploy";

const DETAILS: &str = "\
Which inventory a command acts on
  A command uses the first of these that applies:
  1. the inventory given as an argument or with -i
  2. ZKCTL_INVENTORY
  3. the inventory that was last deployed in this project (.zkctl/current)
  4. the only file in inventories/
  The project is the nearest directory, from the current directory upwards, that
  contains .zkctl/current or inventories/. `-i prod` means
  inventories/prod.yaml, unless a file named prod exists.
  If none of these applies, ZKCTL_SERVER stands for --server.

Exit codes
  0 done   1 failed   2 wrong usage, or no inventory   3 the inventory is wrong
  4 some hosts failed or cannot be reached   5 the quorum would be lost
  6 another operator holds the lock   7 changes are pending (--exit-code)
  8 a check found a problem to fix   9 declined, or --yes is needed
  130 interrupted
  ls, get, set, create, delete: 12 no such znode, 13 exists or version mismatch
  status: 0 healthy, 4 unknown, 10 degraded, 11 no quorum
  serve: 0 to 3, 12 and 14 as in Apache ZooKeeper; 64 to 66 only in zkctl";

/// The first line is the version alone: every release reads it from a binary that it deploys.
macro_rules! long_version {
    ($build:literal) => {
        concat!(
            env!("CARGO_PKG_VERSION"),
            "\nserves and speaks ZooKeeper 3.9 and 3.10: client protocol 0, quorum protocol 0x10000\ncommit ",
            env!("ZKCTL_COMMIT"),
            $build
        )
    };
}
const LONG_VERSION: &str =
    if cfg!(debug_assertions) { long_version!("\nunoptimized build") } else { long_version!("") };

/// Runs the command line.
pub fn main() -> ExitCode {
    if let Some(code) = zkctl_ops::hosts::transport::run_as_helper(std::io::stdout()) {
        return ExitCode::from(code);
    }
    zkctl_runtime::fit_allocator();
    invocation::complete::answer(definition);
    if let Some(code) = commands::run_alone(definition) {
        return ExitCode::from(output::final_code(code));
    }
    let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into()).collect();
    if words.is_empty() {
        output::err(&help::overview(&definition()));
        return ExitCode::from(exit::USAGE);
    }
    let matches = definition().try_get_matches();
    let ran = matches.and_then(|matches| commands::run(&matches, Invocation::new(&matches, definition)?));
    let code = ran.unwrap_or_else(|error| {
        let error = option_hints::add_to(suggestions::add_to(error, &definition()), definition(), &words);
        if let (Err(failure), false) = (error.print(), error.use_stderr()) {
            output::on_lost_output(&failure);
        }
        u8::try_from(error.exit_code()).unwrap_or(2)
    });
    ExitCode::from(output::final_code(code))
}

/// The whole command line as clap sees it.
fn definition() -> Command {
    // In this order, the help of a command lists its own options before the global ones.
    let (root, listing) = commands::add_to(Command::new("zkctl"));
    let root =
        Globals::augment_args(help::fold_connection_options(root)).about(env!("CARGO_PKG_DESCRIPTION"));
    let template =
        format!("{}\n\n{}\n{listing}\nOptions\n{{options}}{{after-help}}", help::TITLE, help::USAGE);
    root.version(env!("CARGO_PKG_VERSION"))
        .long_version(LONG_VERSION)
        .help_template(template)
        .after_help(EXAMPLES)
        .after_long_help(format!("{EXAMPLES}\n\n{DETAILS}"))
        .max_term_width(80)
        .subcommand_required(true)
        .arg_required_else_help(true)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::invocation::command_line::tests::{hidden, stored};
    use super::*;

    #[test]
    fn the_definitions_are_consistent() {
        definition().debug_assert();
    }

    /// A flag that turns up here is new. If it carries no secret, add the name of its value to `PLAIN`.
    #[test]
    fn the_audit_log_hides_the_values_of_these_flags() {
        let hidden: BTreeSet<String> = hidden(&definition()).into_iter().collect();
        assert_eq!(
            Vec::from_iter(hidden),
            ["acl", "auth", "contains", "defines", "second_auth", "target_auth", "value"]
        );
    }

    #[test]
    fn the_audit_log_has_the_command_line_without_secrets() {
        for (typed, line) in [
            ("deploy|inventories/my prod.yaml|-y", "deploy 'inventories/my prod.yaml' -y"),
            ("data|import|a|--auth|digest:bob:s e:c", "data import a --auth digest:bob:(hidden)"),
            ("data|import|a|--auth=own:bob:pw|--auth|@id", "data import a --auth=(hidden) --auth @id"),
            ("data|copy|/a|/b|--target-auth|bob:pw", "data copy /a /b --target-auth (hidden)"),
            ("data|import|a|--user|u|--password-file|f", "data import a --user u --password-file f"),
            ("exec|--|curl|https://bob:p@w@h/x", "exec -- curl https://(hidden)@h/x"),
            ("exec|--|curl|https://bob:token=1@h/x", "exec -- curl https(hidden)"),
            ("exec|--|curl|https://h/x?a=1&token=pw", "exec -- curl 'https://h/x?a=1&token=(hidden)'"),
            ("exec|--|tool|--password|pw|ls", "exec -- tool --password (hidden) ls"),
            ("exec|--|cd /; ZKCTL_PASSWORD='p w' tool", "exec -- 'cd /; ZKCTL_PASSWORD=(hidden)'"),
            ("exec|--|zkCli.sh|addauth|digest|bob:pw", "exec -- zkCli.sh addauth (hidden) (hidden)"),
            (
                "exec|--|zkctl data du --auth digest:bob:pw",
                "exec -- 'zkctl data du --auth digest:bob:(hidden)'",
            ),
            ("exec|--|grep -c token zoo.cfg", "exec -- 'grep -c token zoo.cfg'"),
        ] {
            assert_eq!(stored(definition(), &typed.split('|').collect::<Vec<_>>()), format!("zkctl {line}"));
        }
    }

    #[test]
    fn the_grouped_help_names_every_command_and_no_other() {
        let mut command = definition();
        let help = command.render_help().to_string();
        for sub in command.get_subcommands().filter(|c| !c.is_hide_set() && c.get_name() != "help") {
            assert!(help.contains(&format!("\n  {} ", sub.get_name())), "{}\n{help}", sub.get_name());
        }
    }

    /// The commands that the help of `command` lists, each followed by its own subcommands.
    fn visible_commands(command: &Command) -> Vec<Command> {
        let listed = command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != "help");
        listed.flat_map(|sub| [vec![sub.clone()], visible_commands(sub)].concat()).collect()
    }

    #[test]
    fn no_help_is_wider_than_eighty_columns_and_each_has_two_examples() {
        let mut root = definition();
        root.build();
        let mut all = vec![root.render_long_help().to_string()];
        for mut sub in visible_commands(&root) {
            let text = sub.render_long_help().to_string();
            let examples = text.lines().filter(|l| l.starts_with("  zkctl ")).count();
            assert!(examples >= 2, "{:?}: {examples} examples", sub.get_bin_name());
            all.push(text);
        }
        for text in all {
            for line in text.lines() {
                assert!(line.chars().count() <= 80, "{line}");
            }
        }
    }

    #[test]
    fn the_examples_of_subcommands_parse() {
        let root = definition();
        for sub in visible_commands(&root).iter().flat_map(visible_commands) {
            let help = sub.get_after_help().map(ToString::to_string).unwrap_or_default();
            for example in help.lines().filter(|line| line.starts_with("  zkctl ")) {
                let words = example.split_whitespace().take_while(|word| *word != "|");
                if let Err(error) = root.clone().try_get_matches_from(words) {
                    panic!("{example}: {error}");
                }
            }
        }
    }
}
