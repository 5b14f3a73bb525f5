//! Prints the value of a znode whenever it changes, until the znode is deleted.

use std::error::Error;
use std::io::Write;

use zkctl::client::{Client, ClientError, ErrorCode, Event, Options};

pub(crate) async fn watch(servers: &str, path: &str, mut out: impl Write) -> Result<(), Box<dyn Error>> {
    let (client, mut events) = Client::open(servers.parse()?, Options::default());
    loop {
        // A watch fires once. Setting it with the read leaves no gap in which a change could be missed.
        match client.get_data(path, true).await {
            Ok((value, _)) => writeln!(out, "{}", String::from_utf8_lossy(&value.unwrap_or_default()))?,
            Err(ClientError::Server(ErrorCode::NONODE)) => break,
            Err(error) => return Err(error.into()),
        }
        while !matches!(events.recv().await, Some(Event::Fired { .. }) | None) {}
    }
    writeln!(out, "{path} does not exist")?;
    Ok(client.close().await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [servers, path] = &arguments[..] else { return Err("usage: watch HOST:PORT PATH".into()) };
    watch(servers, path, std::io::stdout()).await
}
