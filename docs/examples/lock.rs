//! Takes a lock, and raises a counter while it holds it. The counter is the value of a znode, whose children queue for the lock.

use std::error::Error;
use std::io::Write as _;

use zkctl::client::{Client, ClientError, CreateMode, ErrorCode, Event, Events, Op, Options};

/// Waits until this session's znode is the first in the queue. Returns its path.
async fn lock(client: &Client, events: &mut Events, parent: &str) -> Result<String, ClientError> {
    let own = client.create(&format!("{parent}/lock-"), b"", CreateMode::EphemeralSequential).await?;
    loop {
        let queue = client.children(parent).await?.into_iter().map(|name| format!("{parent}/{name}"));
        // Each client watches only the one before it, so that a release wakes one client.
        let Some(before) = queue.filter(|path| *path < own).max() else { return Ok(own) };
        if client.exists_watched(&before, true).await?.is_some() {
            while !matches!(events.recv().await, Some(Event::Fired { .. }) | None) {}
        }
    }
}

pub(crate) async fn count(servers: &str, path: &str) -> Result<u64, Box<dyn Error>> {
    let (client, mut events) = Client::open(servers.parse()?, Options::default());
    match client.create(path, b"0", CreateMode::Persistent).await {
        Ok(_) | Err(ClientError::Server(ErrorCode::NODEEXISTS)) => {}
        Err(error) => return Err(error.into()),
    }
    let own = lock(&client, &mut events, path).await?;
    let next = String::from_utf8(client.get(path).await?.0)?.parse::<u64>()? + 1;
    let text = next.to_string();
    // If the session has expired meanwhile, another client has the lock. The delete then fails, and nothing is written.
    client
        .multi(&[
            Op::Set { path, data: text.as_bytes(), version: -1 },
            Op::Delete { path: &own, version: -1 },
        ])
        .await?;
    client.close().await?;
    Ok(next)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [servers, path] = &arguments[..] else { return Err("usage: lock HOST:PORT PATH".into()) };
    Ok(writeln!(std::io::stdout(), "{}", count(servers, path).await?)?)
}
