//! One encrypted connection after its handshake: bytes of the socket to bytes of the server, and back.

use mio::net::TcpStream;
use rustls::Connection;
use rustls::pki_types::CertificateDer;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::{Arc, Weak};

/// How much is read from the socket at once. What it decrypts to must fit into the buffer of the main loop, together with a record
/// that was left over.
const READ: usize = 32 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SocketRead {
    /// This number of bytes was read. More may be available.
    Bytes(usize),
    /// This number of bytes was read. More bytes bring an event.
    Last(usize),
    Nothing,
    /// The peer has closed the connection, or it is broken.
    End,
}

#[derive(Debug)]
pub(crate) struct Session {
    connection: Box<Connection>,
    /// The peer's certificates, if they are watched for revocation.
    chain: Option<Arc<[CertificateDer<'static>]>>,
}

impl Session {
    pub(super) fn new(mut connection: Connection) -> Session {
        // The main loop limits what is unsent, as for all connections.
        connection.set_buffer_limit(None);
        Session { connection: Box::new(connection), chain: None }
    }

    /// The peer's certificates, for as long as this session lives.
    pub(super) fn share_chain(&mut self) -> Weak<[CertificateDer<'static>]> {
        Arc::downgrade(self.chain.insert(self.connection.peer_certificates().unwrap_or_default().into()))
    }

    /// Encrypts `plain`, and appends it to what is to be sent.
    pub(crate) fn encrypt(&mut self, plain: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        self.connection.writer().write_all(plain)?;
        self.take_output(out)
    }

    /// Says that nothing follows.
    pub(crate) fn end(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        self.connection.send_close_notify();
        self.take_output(out)
    }

    /// Appends what is to be sent: encrypted bytes, or an answer of the protocol's own.
    pub(crate) fn take_output(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        while self.connection.wants_write() {
            self.connection.write_tls(out)?;
        }
        Ok(())
    }

    /// Reads from the socket and decrypts into `buffer`.
    pub(crate) fn read(&mut self, tcp: &mut TcpStream, buffer: &mut [u8]) -> SocketRead {
        if buffer.len() < 2 * READ {
            return self.read_little(tcp, buffer);
        }
        let mut taken = match self.decrypted(buffer) {
            Ok(0) => return SocketRead::End,
            Ok(n) => n,
            Err(e) if e.kind() == ErrorKind::WouldBlock => 0,
            Err(_) => return SocketRead::End,
        };
        let mut wire = [0; READ];
        let read = loop {
            match tcp.read(&mut wire) {
                Ok(0) if taken == 0 => return SocketRead::End,
                Ok(n) => break n,
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(e) if e.kind() == ErrorKind::WouldBlock && taken == 0 => return SocketRead::Nothing,
                Err(e) if e.kind() == ErrorKind::WouldBlock => return SocketRead::Last(taken),
                Err(_) => return SocketRead::End,
            }
        };
        let mut rest = &wire[..read];
        while !rest.is_empty() {
            let Ok(Ok(state)) =
                self.connection.read_tls(&mut rest).map(|_| self.connection.process_new_packets())
            else {
                return SocketRead::End;
            };
            match self.decrypted(&mut buffer[taken..]) {
                Ok(n) => taken += n,
                Err(e) if e.kind() == ErrorKind::WouldBlock => {}
                Err(_) => return SocketRead::End,
            }
            // rustls takes no bytes after close_notify. The next call reports the end.
            if state.peer_has_closed() {
                return SocketRead::Bytes(taken);
            }
        }
        // It may have been a part of a record only.
        match (taken, read < READ) {
            (0, true) => SocketRead::Nothing,
            (n, true) => SocketRead::Last(n),
            (n, false) => SocketRead::Bytes(n),
        }
    }

    /// For a buffer that may not hold a record. The rest stays in the connection, so the caller is always asked to read again.
    fn read_little(&mut self, tcp: &mut TcpStream, buffer: &mut [u8]) -> SocketRead {
        match self.decrypted(buffer) {
            Ok(n @ 1..) => return SocketRead::Bytes(n),
            Err(e) if e.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => return SocketRead::End,
        }
        match self.connection.read_tls(tcp) {
            Ok(1..) if self.connection.process_new_packets().is_ok() => {
                SocketRead::Bytes(self.decrypted(buffer).unwrap_or(0))
            }
            Err(e) if e.kind() == ErrorKind::Interrupted => SocketRead::Bytes(0),
            Err(e) if e.kind() == ErrorKind::WouldBlock => SocketRead::Nothing,
            _ => SocketRead::End,
        }
    }

    /// Takes what is decrypted already. 0 stands for the end of the connection.
    fn decrypted(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut taken = 0;
        while taken < buffer.len() {
            match self.connection.reader().read(&mut buffer[taken..]) {
                Ok(0) => return Ok(taken),
                Ok(n) => taken += n,
                Err(_) if taken > 0 => return Ok(taken),
                Err(e) => return Err(e),
            }
        }
        Ok(taken)
    }
}
