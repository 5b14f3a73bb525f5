//! Reaches the client port of a server on this host whose clients hold all connections.
//!
//! Each connection is announced on the control socket, which exempts it from `maxClientCnxns` and `maxCnxns`. It still goes through
//! the client port, so a write proves what clients see. Apache ZooKeeper and earlier releases know no exemption. For them the
//! connection comes from a loopback address that clients do not use, since `maxClientCnxns` counts by source address.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::task::{JoinHandle, JoinSet};

use super::admin_commands;
use super::protocol::NodeSpec;

/// IPv6 has only one loopback address.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 21, 81);

/// Forwards connections from a port of 127.0.0.1 to the server, until it is dropped.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    task: JoinHandle<()>,
}

impl Relay {
    pub(super) async fn to(node: &NodeSpec, host: &str, port: u16) -> io::Result<Relay> {
        let server: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, node) = (listener.local_addr()?, node.clone());
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::<io::Result<(u64, u64)>>::new();
            while let Ok((mut near, _)) = listener.accept().await {
                let (node, server) = (node.clone(), server.clone());
                connections.spawn(async move {
                    for address in server {
                        let Ok(mut far) = connect(&node, address).await else { continue };
                        near.set_nodelay(true)?;
                        far.set_nodelay(true)?;
                        return copy_bidirectional(&mut near, &mut far).await;
                    }
                    Err(io::ErrorKind::ConnectionRefused.into())
                });
            }
        });
        Ok(Relay { address, task })
    }
}

async fn connect(node: &NodeSpec, server: SocketAddr) -> io::Result<TcpStream> {
    let (socket, source) = match server {
        SocketAddr::V4(_) => (TcpSocket::new_v4()?, SOURCE.into()),
        SocketAddr::V6(_) => (TcpSocket::new_v6()?, Ipv6Addr::LOCALHOST.into()),
    };
    socket.bind(SocketAddr::new(source, 0))?;
    // Without the exemption, the source address may still be enough.
    let _ = admin_commands::give(node, &format!("exempt {}", socket.local_addr()?)).await;
    socket.connect(server).await
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}
