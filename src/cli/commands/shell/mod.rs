//! `zkctl shell`: the flags and the printing of `zkctl_client::shell`.

mod editor;
mod script;
pub(super) mod zkcli;

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use super::prelude::*;
use super::target::Target;
use crate::cli::invocation::stdin::{Sharing, sharing};
use crate::cli::output::on_lost_output;
use zkctl_client::shell::{self, HardQuotas, Next, Output, OutputStyle};
use zkctl_client::{Authentication, Options, ServerList};
use zkctl_proto::text::{LAYOUT, escape_control};

/// Read and change znodes, as with zkCli.sh
#[derive(Parser)]
#[command(name = "shell", args = ignores(&["yes"]), mut_arg("server", |arg| arg.short('s')))]
#[command(after_help = "\
Examples
  zkctl shell
  zkctl shell --server zk1:2181,zk2:2181/app ls -R /
  zkctl shell get /app/config -o json
  zkctl shell --stop-on-error < commands.txt
  zkctl shell --server zk1:2281 --ca ca.pem --cert me.pem ls /
  zkctl shell --server zk1.example.com --kerberos whoami

Without a command, the shell is interactive, or reads commands from standard
input. Type `help` to list the commands. They have the options and the output of
Apache ZooKeeper's zkCli.sh. bin/zkCli.sh on the hosts also takes the same
arguments.

Exit code of a command: 0 done, 1 the servers refused it, 2 wrong usage, 4 no
server could be reached or the connection was lost. With commands from standard
input, the shell exits with the code of the last command.")]
pub(super) struct Shell {
    /// The session timeout to ask for: milliseconds, or a duration such as 30s
    #[arg(short, long, value_name = "MS", value_parser = crate::cli::invocation::time::milliseconds)]
    timeout: Option<u64>,
    /// Also use a server that has lost its quorum and only answers reads
    #[arg(short, long)]
    read_only: bool,
    /// When reading commands from standard input, stop at the first failure and exit with that command's code
    #[arg(long)]
    stop_on_error: bool,
    #[command(flatten)]
    client: ClientFlags,
    /// One command with its arguments
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Run for Shell {
    fn run(mut self, cli: Invocation) -> u8 {
        let mut command = self.command.clone();
        // `-server` is accepted as in zkCli.sh.
        if let [option, list, ..] = command.as_slice()
            && option == "-server"
        {
            match list.parse() {
                Ok(list) if self.client.server.is_none() => self.client.server = Some(list),
                Ok(_) => {
                    return refuse(
                        exit::USAGE,
                        "-server cannot be used with --server; leave out one of them",
                    );
                }
                Err(why) => return refuse(exit::USAGE, &format!("-server: {why}")),
            }
            command.drain(..2);
        }
        let server = match self.client.list(&cli.globals) {
            Ok(list) => list,
            Err(failure) => return cli.screen.fail(&failure),
        };
        // A whole command may come as one argument.
        if let [line] = command.as_slice()
            && let Ok(split) = shell::split(line)
        {
            command = split;
        }
        let json = trailing_format(&mut command).unwrap_or(cli.screen.json);
        // These two commands need no server, so they work without an inventory.
        let alone = matches!(command.first().map(String::as_str), Some("help" | "version"));
        let server =
            server.or_else(|| alone.then(|| ServerList { servers: Vec::new(), chroot: String::new() }));
        let only_reads = command.first().is_some_and(|name| READS.contains(&name.as_str()));
        let cli = if only_reads { cli.reading_znodes() } else { cli };
        if command.is_empty() && sharing() == Sharing::Script {
            let what = "standard input is the shell's script, so the rest of the script would be read as commands of `zkctl shell`";
            let next = "give the command an input of its own, as in `zkctl shell <<EOF`";
            return cli.screen.fail(&Failure::new(exit::USAGE, what).next(next));
        }
        let target = match Target::find(&cli, &self.client, server) {
            Ok(target) => target,
            Err(failure) => return cli.screen.fail(&failure),
        };
        let style = if json { OutputStyle::Json } else { OutputStyle::Plain };
        let hard_quotas = target.hard_quotas();
        let options = Options { tls: target.tls, ..options(self.timeout, self.read_only) };
        serve(target.list, (options, target.authentication), hard_quotas, style, &command, self.stop_on_error)
    }
}

/// The commands that read znodes.
const READS: &[&str] = &["ls", "get", "stat", "getAcl", "getAllChildrenNumber", "getEphemerals", "listquota"];

/// The session timeout of Apache ZooKeeper's shell.
const SESSION_MS: u64 = 30_000;

pub(super) fn options(timeout_ms: Option<u64>, read_only: bool) -> Options {
    let session = Duration::from_millis(timeout_ms.unwrap_or(SESSION_MS));
    let retry = Duration::from_millis(250);
    Options { session, retry, read_only, ..Options::default() }
}

/// Removes `-o json` from the end of a command, where users also write it. No command has an option -o.
/// Returns whether the format is JSON.
fn trailing_format(command: &mut Vec<String>) -> Option<bool> {
    let [.., option, form] = command.as_slice() else { return None };
    let form = match (option.as_str(), form.as_str()) {
        ("-o" | "--output", "json") => true,
        ("-o" | "--output", "table") => false,
        _ => return None,
    };
    command.truncate(command.len() - 2);
    Some(form)
}

/// Whether stdin and stdout are a terminal that can be edited on.
fn typed() -> bool {
    std::io::stdin().is_terminal() && can_redraw(std::io::stdout())
}

/// Runs one command, or a shell.
fn serve(
    list: ServerList,
    access: (Options, Authentication),
    hard_quotas: HardQuotas,
    style: OutputStyle,
    command: &[String],
    stops_on_error: bool,
) -> u8 {
    let person = command.is_empty() && style != OutputStyle::Json && typed();
    let style = if person { OutputStyle::Interactive } else { style };
    let ran = block_on(async {
        let mut shell = shell::open(list, access, hard_quotas, style, zkctl_core::server::VERSION, print);
        if person {
            return editor::run(shell).await;
        }
        if command.is_empty() {
            return lines(shell, stops_on_error).await;
        }
        let (Next::Line(code) | Next::Leave(code)) = shell.command(command).await;
        shell.end().await;
        code
    });
    ran.unwrap_or_else(|error| refuse(exit::FAILED, &error.to_string()))
}

/// Commands from standard input; the exit code is the last one's, as in Apache ZooKeeper.
async fn lines(mut shell: shell::Shell, stops_on_error: bool) -> u8 {
    let mut input = script::from_stdin();
    let mut code = 0;
    loop {
        let line = tokio::select! {
            line = input.recv() => line,
            () = shell.print_next_event() => continue,
        };
        match line {
            Some(Ok(line)) => {
                line.warning.iter().for_each(|warning| err(&format!("warning: {warning}\n")));
                let next = match line.text {
                    Ok(text) => shell.line(&text).await,
                    Err(why) => shell.refuse_line(why),
                };
                match next {
                    Next::Line(last) => code = last,
                    Next::Leave(last) => return last,
                }
                if stops_on_error && code != 0 {
                    err(&format!("stopped at line {} of standard input\n", line.number));
                    break;
                }
            }
            None => break,
            Some(Err(error)) => {
                err(&format!("standard input cannot be read: {error}\n"));
                code = exit::FAILED;
                break;
            }
        }
    }
    shell.end().await;
    code
}

pub(super) fn described(failure: &shell::Failure) -> Failure {
    let mut all = Failure::new(failure.exit, &failure.what);
    (all.state, all.next) = (failure.state.clone(), failure.next.clone());
    all
}

/// Prints what the shell has to say. Returns false when stdout is closed.
fn print(output: Output<'_>) -> bool {
    match output {
        Output::Stdout(text) => out(text),
        Output::Stderr(text) => err(text),
        Output::Json(value) => print_json(value),
        Output::Failure(failure) => err(&format!("{}\n", described(failure))),
        Output::FailureJson(failure) => print_json(&failure_json(&described(failure))),
        Output::Data(data) => {
            let mut stdout = std::io::stdout().lock();
            let escaped = stdout
                .is_terminal()
                .then(|| escape_control(&String::from_utf8_lossy(data), LAYOUT).into_bytes());
            let data = escaped.as_deref().unwrap_or(data);
            return stdout.write_all(data).and_then(|()| stdout.flush()).inspect_err(on_lost_output).is_ok();
        }
    }
    true
}
