//! Sends admin commands to a node's running server through the control socket next to its state file.

use std::fs::File;
use std::io::ErrorKind;
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use super::protocol::NodeSpec;
use super::state;
use zkctl_proto::config::MemberList;
use zkctl_proto::wire::order::{self, Order, Outcome, SOCKET};

/// Timeout of admin commands that wait for other servers.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait for the reply to this admin command before it fails.
pub fn time_for(order: &Order) -> Duration {
    match order {
        // A large snapshot may be written to a slow disk.
        Order::Snapshot => Duration::from_secs(3600),
        // These involve no other server.
        Order::Expect(_) | Order::LogLevel(_) | Order::List(_) | Order::History(_) => Duration::from_secs(5),
        Order::Lead(_) | Order::Members(_) | Order::Joined(_) => REPLY_TIMEOUT,
    }
}

/// Sends an admin command in the format of `wire::order`, and waits for its result.
pub(super) async fn give(node: &NodeSpec, order: &str) -> Result<String, String> {
    let state = node.state_file();
    let dir = Path::new(&state).parent().unwrap_or(Path::new("/"));
    give_in(dir, order).await.map_err(|why| match dir.join(SOCKET) {
        socket if !matches!(socket.try_exists(), Ok(false)) => why,
        _ if state::running(node).is_none() => "the server does not run".into(),
        socket => format!("the server has no control socket {}; its log says why", socket.display()),
    })
}

async fn send(dir: &Path, order: &str) -> std::io::Result<Option<Outcome>> {
    let handle = File::open(dir)?;
    let mut stream = UnixStream::connect(order::socket_in(dir, handle.as_raw_fd())).await?;
    stream.write_all(format!("{order}\n").as_bytes()).await?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    Ok(order::outcome(&line))
}

/// Sends an admin command to the server whose control socket is in `dir`.
pub async fn give_in(dir: &Path, order: &str) -> Result<String, String> {
    let within = Order::parse(order).map_or(REPLY_TIMEOUT, |order| time_for(&order));
    match tokio::time::timeout(within, send(dir, order)).await {
        Err(_) => Err(format!("{} gave no answer within {} s", dir.join(SOCKET).display(), within.as_secs())),
        Ok(Err(e)) if e.kind() == ErrorKind::ConnectionRefused => Err("the server does not run".into()),
        Ok(Err(e)) => Err(format!("{}: {e}", dir.join(SOCKET).display())),
        Ok(Ok(outcome)) => outcome.unwrap_or_else(|| Err("the server exited before it had answered".into())),
    }
}

/// Sets the member list, and waits until this server's state file has the new version, so that the next probe sees it.
pub(super) async fn reconfigure(node: &NodeSpec, members: String) -> Result<String, String> {
    let said = give(node, &Order::Members(members).to_string()).await?;
    let version = order::members_version(&said);
    let is_noted = || {
        let noted = state::last_members(node);
        let noted = noted.and_then(|text| MemberList::from_dynamic_text("members", &text).ok());
        noted.map(|list| list.version) >= version
    };
    let begun = Instant::now();
    while !is_noted() {
        if begun.elapsed() > REPLY_TIMEOUT {
            return Err(format!("{said}, but {} does not list the new members", node.state_file()));
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(said)
}
