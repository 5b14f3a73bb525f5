//! One connection to a port for monitoring, encrypted or not.

use crate::failure::ServeFailure;
use crate::tls::{HANDSHAKE, Keys};
use rustls::{ServerConnection, StreamOwned};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};
use zkctl_proto::config::ServerConfig;

/// How long to wait for a whole request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait until the client reads more of an answer.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(crate) struct Https {
    keys: Arc<Keys>,
    /// Requests without TLS are refused.
    pub(super) is_demanded: bool,
}

impl Https {
    /// Reads the keys of the admin server, if it speaks TLS. As in Apache ZooKeeper, they are those between servers.
    pub(crate) fn load(config: &ServerConfig) -> Result<Option<Https>, ServeFailure> {
        let observation = &config.observation;
        let Some(settings) = observation.admin_tls(&config.tls.servers) else { return Ok(None) };
        let keys = Keys::load(&config.file, "ssl.quorum.", &settings, "the admin server")?;
        Ok(Some(Https { keys, is_demanded: observation.admin_demands_tls }))
    }
}

/// A socket from which a whole request must come in time.
pub(super) struct Socket {
    tcp: TcpStream,
    until: Instant,
}

impl Socket {
    /// Reads or peeks in the time that is left. The kernel does not restart such a call after a signal.
    fn receive(&self, mut call: impl FnMut(&TcpStream) -> io::Result<usize>) -> io::Result<usize> {
        loop {
            let left = self.until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.tcp.set_read_timeout(Some(left))?;
            match call(&self.tcp) {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.receive(|mut tcp| tcp.read(buffer))
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.tcp.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) enum Connection {
    Plain(Socket),
    Encrypted(Box<StreamOwned<ServerConnection, Socket>>),
}

impl Connection {
    /// Waits for the first byte, which shows whether the client speaks TLS.
    pub(super) fn open(tcp: TcpStream, https: Option<&Https>) -> io::Result<Connection> {
        tcp.set_write_timeout(Some(WRITE_TIMEOUT))?;
        let socket = Socket { tcp, until: Instant::now() + REQUEST_TIMEOUT };
        let mut first = [0];
        let keys = match https {
            Some(https) if socket.receive(|tcp| tcp.peek(&mut first))? == 1 && first == [HANDSHAKE] => {
                Some(&https.keys)
            }
            _ => None,
        };
        let Some(keys) = keys else { return Ok(Connection::Plain(socket)) };
        let tls = keys.accept().map_err(io::Error::other)?;
        Ok(Connection::Encrypted(Box::new(StreamOwned::new(tls, socket))))
    }

    /// Tells the client that nothing follows.
    pub(super) fn end(&mut self) -> io::Result<()> {
        let socket = match self {
            Connection::Plain(socket) => socket,
            Connection::Encrypted(stream) => {
                stream.conn.send_close_notify();
                stream.flush()?;
                &mut stream.sock
            }
        };
        socket.tcp.shutdown(Shutdown::Write)
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Connection::Plain(socket) => socket.read(buffer),
            Connection::Encrypted(stream) => stream.read(buffer),
        }
    }
}

impl Write for Connection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Connection::Plain(socket) => socket.write(bytes),
            Connection::Encrypted(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Connection::Plain(socket) => socket.flush(),
            Connection::Encrypted(stream) => stream.flush(),
        }
    }
}
