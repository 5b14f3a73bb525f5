//! `zkctl shell`, and the `zkCli.sh` on the hosts: what people do with the original's.
//!
//! | file | owns |
//! |---|---|
//! | `arguments` | the command line of `zkctl shell` |
//! | `words`, `options`, `command`, `acl` | a line to a typed command |
//! | `execute`, `quota` | a command to requests |
//! | `reply`, `messages` | answers, errors and events in the original's words, and as JSON |
//! | `runner` | one shell: its session, its history, what a line does |
//! | `interactive`, `complete` | the line editor |
//! | `original` | the command line of `zkCli.sh` |

mod acl;
pub(super) mod arguments;
mod command;
mod complete;
mod execute;
mod interactive;
mod messages;
mod options;
mod original;
mod quota;
mod reconfig;
mod reply;
mod runner;
mod words;

use std::io::IsTerminal as _;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, BufReader};

use self::arguments::Shell as Wanted;
use self::runner::{Next, OutputStyle, Shell};
use super::arguments::{Arguments, Output};
use super::{block_on, err, operate, out, refuse};
use zkctl_client::{Options, ServerList};
use zkctl_ops::agent;
use zkctl_ops::failure::{Failure, exit};

/// The session timeout of the original's shell.
const SESSION_MS: u64 = 30_000;

fn options(timeout_ms: Option<u64>, read_only: bool) -> Options {
    let session = Duration::from_millis(timeout_ms.unwrap_or(SESSION_MS));
    let retry = Duration::from_millis(250);
    Options { session, retry, read_only, ..Options::default() }
}

/// `zkctl shell`.
pub(super) fn run(wanted: &Wanted, arguments: &Arguments) -> u8 {
    let mut command = wanted.command.clone();
    // As one is used to from zkCli.sh.
    let server = match command.first().map(String::as_str) {
        Some("-server") if command.len() > 1 => match command[1].parse() {
            Ok(list) => {
                command.drain(..2);
                Some(list)
            }
            Err(why) => return refuse(exit::USAGE, &format!("-server: {why}")),
        },
        _ => wanted.server.clone(),
    };
    // A whole command may come as one argument.
    if let [line] = command.as_slice()
        && let Ok(split) = words::split(line)
    {
        command = split;
    }
    let json = output_behind(&mut command).unwrap_or(arguments.output) == Output::Json;
    // These two commands need no server, so they work without an inventory.
    let alone = matches!(command.first().map(String::as_str), Some("help" | "version"));
    let given = match wanted.tls.load() {
        Ok(given) => given,
        Err(why) => return refuse(exit::USAGE, &why),
    };
    let list = match server {
        Some(list) => Ok((list, given)),
        None if alone => Ok((ServerList { servers: Vec::new(), chroot: String::new() }, None)),
        None => operate::servers(arguments, "zkctl shell --server HOST:PORT", given, |_| None),
    };
    let (list, tls) = match list {
        Ok(found) => found,
        Err(code) => return code,
    };
    let style = if json { OutputStyle::Json } else { OutputStyle::Plain };
    let options = Options { tls, ..options(wanted.timeout, wanted.read_only) };
    serve(list, options, style, &command)
}

/// Removes `-o json` from the end of a command, where users also write it. No command has an option -o.
fn output_behind(command: &mut Vec<String>) -> Option<Output> {
    let [.., option, form] = command.as_slice() else { return None };
    let form = match (option.as_str(), form.as_str()) {
        ("-o" | "--output", "json") => Output::Json,
        ("-o" | "--output", "table") => Output::Table,
        _ => return None,
    };
    command.truncate(command.len() - 2);
    Some(form)
}

/// `zkCli.sh` with its arguments. Without `-server` it connects to the server that `config`, a zoo.cfg, belongs to.
pub(super) fn original(config: &Path, arguments: &[String]) -> u8 {
    let wanted = original::parse(arguments).and_then(|wanted| {
        let own = || agent::client_address_of(config).unwrap_or_else(|| "localhost:2181".into());
        let list: ServerList = wanted.servers.clone().unwrap_or_else(own).parse()?;
        Ok((wanted, list))
    });
    let (wanted, list) = match wanted {
        Ok(wanted) => wanted,
        Err(why) => {
            err(&format!("Error: {why}\n"));
            return exit::USAGE;
        }
    };
    let options = options(wanted.timeout_ms, wanted.read_only);
    // Some scripts skip a fixed number of lines.
    if !wanted.command.is_empty() {
        out(&format!("Connecting to {list}\n"));
    } else if !typed() {
        out(&format!("Connecting to {list}\nWelcome to ZooKeeper!\nJLine support is disabled\n"));
    }
    serve(list, options, OutputStyle::Original, &wanted.command)
}

/// Whether stdin and stdout are a terminal that can be edited on.
fn typed() -> bool {
    let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    std::io::stdin().is_terminal() && std::io::stdout().is_terminal() && !dumb
}

/// Runs one command, or a shell.
fn serve(list: ServerList, options: Options, style: OutputStyle, command: &[String]) -> u8 {
    let person = command.is_empty() && style != OutputStyle::Json && typed();
    let style = if person { OutputStyle::Interactive } else { style };
    let terminal = std::io::stdout().is_terminal();
    let ran = block_on(async {
        let mut shell = Shell::open(list, options, style, terminal);
        if person {
            return interactive::run(shell).await;
        }
        if command.is_empty() {
            return lines(shell).await;
        }
        let (Next::Line(code) | Next::Leave(code)) = shell.command(command).await;
        shell.end().await;
        code
    });
    ran.unwrap_or_else(|error| {
        err(&format!("{}\n", Failure::new(exit::FAILED, error.to_string())));
        exit::FAILED
    })
}

/// Commands from standard input; the exit code is the last one's, as the original's.
async fn lines(mut shell: Shell) -> u8 {
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    let mut code = 0;
    loop {
        let line = tokio::select! {
            line = input.next_line() => line,
            () = shell.print_next_event() => continue,
        };
        match line {
            Ok(Some(line)) => match shell.line(&line).await {
                Next::Line(last) => code = last,
                Next::Leave(last) => return last,
            },
            Ok(None) => break,
            Err(error) => {
                err(&format!("standard input cannot be read: {error}\n"));
                code = exit::FAILED;
                break;
            }
        }
    }
    shell.end().await;
    code
}
