//! A socket of the load, encrypted or not.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, Stream};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use zkctl_security::explain_io;

/// `None`: plaintext. Host names are not verified, since the load carries nothing of value.
pub(super) type Encryption = Option<Arc<ClientConfig>>;

#[derive(Debug)]
pub(super) struct Socket<T> {
    pub(super) tcp: T,
    tls: Option<Box<ClientConnection>>,
}

impl<T> Socket<T> {
    pub(super) fn new(tcp: T, server: SocketAddr, encryption: &Encryption) -> io::Result<Socket<T>> {
        let connection = |config: &Arc<ClientConfig>| {
            ClientConnection::new(Arc::clone(config), ServerName::IpAddress(server.ip().into()))
        };
        let tls = encryption.as_ref().map(connection).transpose().map_err(io::Error::other)?;
        Ok(Socket { tcp, tls: tls.map(Box::new) })
    }

    /// Whether a read that fills a part of the buffer has taken everything that had arrived.
    pub(super) fn reads_all(&self) -> bool {
        self.tls.is_none()
    }
}

impl<T: Read + Write> Read for Socket<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.tcp.read(buffer),
            Some(tls) => Stream::new(&mut **tls, &mut self.tcp).read(buffer).map_err(explain_io),
        }
    }
}

impl<T: Read + Write> Write for Socket<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.tcp.write(bytes),
            Some(tls) => Stream::new(&mut **tls, &mut self.tcp).write(bytes).map_err(explain_io),
        }
    }

    /// Sends what is encrypted and was not taken by the socket yet.
    fn flush(&mut self) -> io::Result<()> {
        match &mut self.tls {
            None => Ok(()),
            Some(tls) => Stream::new(&mut **tls, &mut self.tcp).flush(),
        }
    }
}
