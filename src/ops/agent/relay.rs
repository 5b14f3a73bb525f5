//! Reaches a server on this host from another loopback address.
//!
//! `maxClientCnxns` counts connections by source address. Local clients can hold all those of the host's usual address, and the
//! server then closes the agent's too. The control socket cannot prove a write, and Apache ZooKeeper has none.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpSocket, lookup_host};
use tokio::task::{JoinHandle, JoinSet};

/// A loopback address that clients do not use.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 21, 81);

/// Forwards connections from a port of 127.0.0.1 to the server, until it is dropped.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    task: JoinHandle<()>,
}

impl Relay {
    /// Fails if the server has no IPv4 address: IPv6 has only one loopback address.
    pub(super) async fn to(host: &str, port: u16) -> io::Result<Relay> {
        let server = lookup_host((host, port)).await?.find(SocketAddr::is_ipv4);
        let server = server.ok_or(io::ErrorKind::AddrNotAvailable)?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::<io::Result<(u64, u64)>>::new();
            while let Ok((mut near, _)) = listener.accept().await {
                connections.spawn(async move {
                    let socket = TcpSocket::new_v4()?;
                    socket.bind(SocketAddr::from((SOURCE, 0)))?;
                    let mut far = socket.connect(server).await?;
                    near.set_nodelay(true)?;
                    far.set_nodelay(true)?;
                    copy_bidirectional(&mut near, &mut far).await
                });
            }
        });
        Ok(Relay { address, task })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}
