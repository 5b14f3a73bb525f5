//! A port on a host, forwarded through an ssh connection of its own.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openssh::{ForwardType, Socket};
use tokio::net::UnixStream;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::client::SshClient;
use super::login::{Master, log_in};
use crate::inventory::Ssh;

/// How long the host has to accept the ssh connection. Other servers can be used meanwhile.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for sshd's answer whether it forwards at all.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Tunnel {
    client: SshClient,
    host: String,
    ssh: Ssh,
    /// Where the host connects to.
    to: (String, u16),
    master: Arc<Mutex<Option<Master>>>,
}

/// The forwarded port on this machine. Other users cannot reach it: the directory is private.
fn socket(master: &Master) -> PathBuf {
    master.session.control_socket().with_file_name("port")
}

impl Tunnel {
    pub(crate) fn new(client: SshClient, host: &str, ssh: &Ssh, to: (String, u16)) -> Arc<Tunnel> {
        Arc::new(Tunnel { client, host: host.to_owned(), ssh: ssh.clone(), to, master: Arc::default() })
    }

    /// Connects to the port. It logs in if there is no ssh connection: an idle one ends, and hosts are restarted.
    pub(crate) async fn connect(self: Arc<Self>) -> io::Result<UnixStream> {
        let mut master = Arc::clone(&self.master).lock_owned().await;
        if let Some(master) = &*master
            && let Ok(stream) = UnixStream::connect(socket(master)).await
        {
            return Ok(stream);
        }
        // A login may take longer than the caller waits. Its next attempt then finds the connection.
        let opened = tokio::spawn(async move {
            let opened = self.open().await.map_err(io::Error::other)?;
            UnixStream::connect(socket(master.insert(opened))).await
        });
        opened.await?
    }

    async fn open(&self) -> Result<Master, String> {
        let mut master = log_in(&self.client, &self.host, &self.ssh, Some(ACCEPT_TIMEOUT))
            .await
            .map_err(|error| error.reason)?;
        self.forward(&master, socket(&master).into()).await?;
        // ssh accepts every connection, and closes it if the host refuses. Only its output says why.
        master.channels.mark_unchanged();
        let _probe = UnixStream::connect(socket(&master)).await;
        let _ = timeout(FORWARDING_TIMEOUT, master.channels.changed()).await;
        if master.channels.borrow().as_ref().is_err_and(|why| why.starts_with("administratively prohibited"))
        {
            let (host, port) = &self.to;
            return Err(format!(
                "its sshd does not forward to {host}:{port}; set `AllowTcpForwarding local` there and check `PermitOpen`, or \
                 use bin/zkCli.sh on the host"
            ));
        }
        Ok(master)
    }

    async fn forward(&self, master: &Master, from: Socket<'_>) -> Result<(), String> {
        let to = Socket::new(self.to.0.as_str(), self.to.1);
        let forwarded = master.session.request_port_forward(ForwardType::Local, from, to).await;
        forwarded.map_err(|_| "ssh cannot listen for the forwarded port on this machine".to_owned())
    }

    /// Also forwards a free TCP port of this machine's loopback address. `None` without an ssh connection.
    pub(crate) async fn listen(&self) -> Option<SocketAddr> {
        let master = self.master.lock().await;
        // Another process may take the port before ssh does.
        for _ in 0..3 {
            let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|port| port.local_addr()).ok()?;
            if self.forward(master.as_ref()?, free.into()).await.is_ok() {
                return Some(free);
            }
        }
        None
    }
}
