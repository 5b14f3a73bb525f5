//! The short forms of the help: what `zkctl` prints without arguments, and `-h`.

use clap::{Arg, Args as _, Command};

use super::invocation::client_flags::ClientFlags;

pub(super) const TITLE: &str = concat!(
    "zkctl ",
    env!("CARGO_PKG_VERSION"),
    " - a ZooKeeper server, and a tool to operate its ensembles"
);
pub(super) const USAGE: &str = "Usage: zkctl <COMMAND> [OPTIONS]";

const COMMON: &[&str] =
    &["init", "deploy", "status", "logs", "ls", "get", "create", "set", "delete", "recover", "backup", "ui"];

/// The common commands, on one screen.
pub(super) fn overview(root: &Command) -> String {
    let line = |name: &&str| Some(format!("  {name:9}{}\n", root.find_subcommand(name)?.get_about()?));
    let commands: String = COMMON.iter().filter_map(line).collect();
    format!(
        "{TITLE}\n\n{USAGE}\n\nCommon commands\n{commands}\n\
         `zkctl --help` lists all commands, and `zkctl help deploy` explains one.\n"
    )
}

/// Reduces the connection options to one line in the `-h` of every command below `root`. `--help` explains them.
pub(super) fn fold_connection_options(root: Command) -> Command {
    let flags = ClientFlags::augment_args(Command::new(""));
    fold(root, &flags.get_arguments().collect::<Vec<_>>())
}

fn fold(command: Command, connection: &[&Arg]) -> Command {
    let command = command.mut_subcommands(|sub| fold(sub, connection));
    let is_connection = |arg: &Arg| connection.iter().any(|it| it.get_id() == arg.get_id());
    if command.get_arguments().filter(|arg| is_connection(arg)).count() < connection.len() {
        return command;
    }
    let shows_server = command.get_arguments().any(|arg| arg.get_id() == "server" && !arg.is_hide_set());
    let server = if shows_server { "--server, " } else { "" };
    let line = format!("Connection options: {server}--auth, --ca, --user, --kerberos; see --help");
    let long = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    command
        .mut_args(|arg| if is_connection(&arg) { arg.hide_short_help(true) } else { arg })
        .after_help(format!("{line}\n\n{long}"))
        .after_long_help(long)
}
