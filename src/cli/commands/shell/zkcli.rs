//! `bin/zkCli.sh` on the hosts: the shell with the command line of Apache ZooKeeper's.

use std::path::Path;

use super::{options, serve, typed};
use crate::cli::invocation::sasl;
use crate::cli::output::{err, out};
use zkctl_client::shell::{HardQuotas, OutputStyle};
use zkctl_client::{Authentication, Options, ServerList};
use zkctl_ops::base::failure::exit;
use zkctl_ops::hosts::agent::{self, JvmFlags};

/// Parsed arguments of `zkCli.sh`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Arguments {
    /// `-server`.
    servers: Option<String>,
    /// `-timeout`, in milliseconds.
    timeout_ms: Option<u64>,
    /// `-r`.
    read_only: bool,
    /// `-client-configuration`: a file of properties.
    configuration: Option<String>,
    /// The words of a command; none for a shell.
    command: Vec<String>,
}

const OPTIONS: &str =
    "-server HOST:PORT,..., -timeout MS, -r, -client-configuration FILE and -waitforconnection";

/// `zkCli.sh` with its arguments. Without `-server` it connects to the server that `config`, a zoo.cfg, belongs to.
pub(crate) fn run(config: &Path, arguments: &[String]) -> u8 {
    let wanted = parse(arguments).and_then(|wanted| {
        let mut flags = JvmFlags::of_script()?.unwrap_or_default();
        wanted.configuration.iter().try_for_each(|file| flags.add_file(file))?;
        let tls = sasl::tls_of_flags(&flags)?;
        let list: ServerList =
            wanted.servers.clone().map_or_else(|| own_server(config, tls.is_some()), Ok)?.parse()?;
        Ok((wanted, list, tls, flags))
    });
    let (wanted, list, tls, flags) = match wanted {
        Ok(wanted) => wanted,
        Err(why) => {
            err(&format!("Error: {why}\n"));
            return exit::USAGE;
        }
    };
    let options = Options { tls, ..options(wanted.timeout_ms, wanted.read_only) };
    // Apache's client goes on too: the flags may be shared with a server, whose JAAS file other users cannot read.
    let sasl = sasl::of_flags(&flags).unwrap_or_else(|why| {
        err(&format!("zkctl: {why}; continuing without SASL\n"));
        None
    });
    // Some scripts skip a fixed number of lines.
    if !wanted.command.is_empty() {
        out(&format!("Connecting to {list}\n"));
    } else if !typed() {
        out(&format!("Connecting to {list}\nWelcome to ZooKeeper!\nJLine support is disabled\n"));
    }
    serve(
        list,
        (options, Authentication { sasl, ..Authentication::default() }),
        HardQuotas::Unknown,
        OutputStyle::Apache,
        &wanted.command,
        false,
    )
}

/// The address of the server with this zoo.cfg, or Apache's default if there is no such file.
fn own_server(config: &Path, is_secure: bool) -> Result<String, String> {
    if config.try_exists().is_ok_and(|exists| !exists) {
        return Ok("localhost:2181".into());
    }
    let found =
        if is_secure { agent::secure_client_address_of(config) } else { agent::client_address_of(config) };
    found.ok_or_else(|| {
        format!("no client port can be read from {}; name a server with -server HOST:PORT", config.display())
    })
}

/// Parses the arguments. Apache ZooKeeper ignores unknown options; here they are errors, because a command without the
/// option it was given may do something else than intended.
fn parse(arguments: &[String]) -> Result<Arguments, String> {
    let mut wanted = Arguments::default();
    let mut rest = arguments.iter();
    while let Some(option) = rest.next() {
        let mut value =
            || rest.next().cloned().ok_or_else(|| format!("no argument found for option {option}"));
        match option.as_str() {
            "-server" => wanted.servers = Some(value()?),
            "-timeout" => {
                let ms = value()?;
                wanted.timeout_ms =
                    Some(ms.parse().map_err(|_| format!("-timeout: `{ms}` is not a number"))?);
            }
            "-r" => wanted.read_only = true,
            // Every command waits for a connection.
            "-waitforconnection" => {}
            "-client-configuration" => wanted.configuration = Some(value()?),
            other if other.starts_with('-') => {
                return Err(format!("there is no option {other}; the valid options are {OPTIONS}"));
            }
            _ => {
                wanted.command = std::iter::once(option).chain(rest).cloned().collect();
                break;
            }
        }
    }
    Ok(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Arguments, String> {
        parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn the_originals_options_are_taken() {
        let wanted =
            read("-server a:1,b:2/x -timeout 5000 -r -client-configuration f -waitforconnection get -s /a")
                .unwrap();
        let command = ["get", "-s", "/a"].map(str::to_owned).to_vec();
        let servers = Some("a:1,b:2/x".to_owned());
        let configuration = Some("f".to_owned());
        assert_eq!(
            wanted,
            Arguments { servers, timeout_ms: Some(5000), read_only: true, configuration, command }
        );
        assert_eq!(read(""), Ok(Arguments::default()));
    }

    #[test]
    fn what_cannot_be_done_is_refused() {
        assert_eq!(read("-server"), Err("no argument found for option -server".into()));
        assert_eq!(read("-timeout x"), Err("-timeout: `x` is not a number".into()));
        assert!(
            read("-secure ls /")
                .unwrap_err()
                .starts_with("there is no option -secure; the valid options are -server")
        );
    }
}
