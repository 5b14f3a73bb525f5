//! `zkctl health`: the liveness and readiness probes.

use std::fs::File;
use std::io::ErrorKind;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use super::prelude::*;
use crate::cli::invocation::client_flags::servers_of_variable;
use crate::cli::invocation::time;
use zkctl_client::{Tls, four_letter_word};
use zkctl_proto::container::run_dir;
use zkctl_proto::wire::order;
use zkctl_proto::wire::words::{Mode, NOT_SERVING};
use zkctl_runtime::container::{ROOT_ACL_PENDING, is_claimed};

/// Probe a server's liveness or readiness
#[derive(Parser)]
#[command(name = "health", args = ignores_all(), mut_arg("server", |arg| arg.short('s')))]
#[command(after_help = "\
Examples
  zkctl health --live
  zkctl health --ready --timeout 2
  zkctl health --ready --server zk1:2181

In a container, the command queries the local server's control socket, so it
needs no certificate or password. Elsewhere it sends `srvr` to localhost:2181,
or to the server given with --server or ZKCTL_SERVER. `srvr` needs no
authentication other than TLS.

Exit code: 0 healthy, 1 unhealthy.")]
pub(super) struct Health {
    /// Check that the server responds or is starting; no quorum is required
    #[arg(long, conflicts_with = "ready")]
    live: bool,
    /// Check that the server is the leader, is synchronized with a leader, or is standalone (the default check)
    #[arg(long)]
    ready: bool,
    /// How long to wait for the answer: seconds, or a duration such as 500ms
    #[arg(short, long, value_name = "SECONDS", default_value = "5", value_parser = time::seconds)]
    timeout: Duration,
    #[command(flatten)]
    client: ClientFlags,
}

/// What a server that lives is doing: its mode, or why it does not serve.
type State = Result<Mode, &'static str>;

const NO_LEADER: &str = "it is not synchronized with a leader; its log says which servers it cannot reach";

async fn ask_socket(run_dir: &Path) -> Result<State, String> {
    let ask = async {
        let dir = File::open(run_dir)?;
        let mut stream = UnixStream::connect(order::socket_in(run_dir, dir.as_raw_fd())).await?;
        stream.write_all(b"health\n").await?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await.map(|_| line)
    };
    match ask.await {
        Ok(line) => match Mode::parse(&order::outcome(&line).ok_or("the server has exited")??) {
            Some(_) if run_dir.join(ROOT_ACL_PENDING).exists() => Ok(Err("the ACL of / is not set yet")),
            mode => Ok(mode.ok_or(NO_LEADER)),
        },
        Err(e) if !matches!(e.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused) => Err(format!(
            "cannot use the control socket in {}: {e}; run this as the server's user",
            run_dir.display()
        )),
        Err(_) if is_claimed(run_dir) => Ok(Err("it is starting")),
        Err(_) => Err("no server runs in this container".into()),
    }
}

async fn ask_port((host, port): (String, u16), tls: Option<&Tls>, within: Duration) -> Result<State, String> {
    let answer = four_letter_word(&host, port, tls, "srvr", within).await;
    let answer = answer.map_err(|why| format!("{host}:{port}: {why}"))?;
    match answer.lines().find_map(|line| Mode::parse(line.strip_prefix("Mode: ")?)) {
        Some(mode) => Ok(Ok(mode)),
        None if answer.trim_end() == NOT_SERVING.trim_end() => Ok(Err(NO_LEADER)),
        None => Err(format!(
            "{host}:{port} does not answer `srvr`; if the port requires TLS, use --ca and --cert"
        )),
    }
}

impl Run for Health {
    fn run(self, cli: Invocation) -> u8 {
        if let Err(failure) = cli.refuse_inventory("`health` probes one server") {
            return cli
                .screen
                .print_error(&failure.next("name the server with --server, or run `zkctl status`"));
        }
        // A container's probe is about its own server, whatever ZKCTL_SERVER says.
        let list = match self.client.server {
            None if run_dir().is_none() => servers_of_variable(),
            given => Ok(given),
        };
        let list = match list {
            Ok(list) => list,
            Err(failure) => return refuse(exit::USAGE, &failure.what),
        };
        let server = match list.as_ref().map(|list| list.servers.as_slice()) {
            None => None,
            Some([server]) => Some(server.clone()),
            Some(_) => {
                return refuse(
                    exit::USAGE,
                    "name one server with --server; to check several servers, use `zkctl status`",
                );
            }
        };
        let tls = match self.client.tls.load() {
            Ok(tls) => tls,
            Err(why) => return refuse(exit::USAGE, &why),
        };
        let asked = block_on(async {
            let Some(dir) = run_dir().filter(|_| server.is_none()) else {
                let server = server.unwrap_or(("localhost".into(), 2181));
                return ask_port(server, tls.as_ref(), self.timeout).await;
            };
            let silent = |_| format!("no answer within {} ms", self.timeout.as_millis());
            tokio::time::timeout(self.timeout, ask_socket(&dir)).await.map_err(silent)?
        });
        let verdict = asked.map_err(|e| e.to_string()).and_then(|asked| match asked? {
            Ok(Mode::ReadOnly) if !self.live => Err(format!("it serves reads only: {NO_LEADER}")),
            Ok(mode) => Ok(mode.text()),
            Err(why) if self.live => Ok(why),
            Err(why) => Err(why.into()),
        });
        let probe = if self.live { "live" } else { "ready" };
        // Kubernetes and Docker show a probe's stdout.
        match &verdict {
            Ok(state) => out(&format!("{probe}: {state}\n")),
            Err(why) => out(&format!("not {probe}: {why}\n")),
        }
        u8::from(verdict.is_err())
    }
}
