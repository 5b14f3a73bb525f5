//! A non-blocking TCP connection, encrypted or not, with the bytes that are not sent yet.

use crate::connections::outbox::{Outbox, WriteResult};
use crate::tls::{Session, SocketRead};
use mio::net::TcpStream;
use std::io::{self, Read};
use std::net::Shutdown;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use zkctl_proto::limits;

/// Sets TCP_NODELAY and keepalive: firewalls may forget an idle connection, and a host that loses power closes none. The
/// connection also works if this fails.
pub(crate) fn prepare(tcp: &TcpStream) {
    let _ = tcp.set_nodelay(true);
    let _ = rustix::net::sockopt::set_socket_keepalive(tcp, true);
}

/// The kernel fills up a segment of at most 64 KB, although the limit for unsent bytes is reached. This is the average excess.
const UNSENT_EXCESS: usize = 32 << 10;

/// How many connections this process has, wherever they are, and until their sockets are closed.
static OPEN: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn open() -> usize {
    OPEN.load(Ordering::Relaxed)
}

/// Counts a connection while it exists.
#[derive(Debug)]
struct OpenCount;

impl OpenCount {
    fn new() -> OpenCount {
        OPEN.fetch_add(1, Ordering::Relaxed);
        OpenCount
    }
}

impl Drop for OpenCount {
    fn drop(&mut self) {
        OPEN.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) tcp: TcpStream,
    tls: Option<Session>,
    pub(crate) outbox: Outbox,
    /// With more bytes of unsent answers the socket is not read.
    pub(crate) unread_max: usize,
    /// The memory that the socket takes while it is full, if that counts towards the process's limit.
    pub(crate) full_socket_bytes: usize,
    /// No byte was sent or received yet.
    pub(crate) unused: bool,
    /// The server has closed this connection. It ends when all bytes are sent and the peer has closed it as well.
    pub(crate) closing: bool,
    /// This side is shut down.
    pub(crate) is_shut_down: bool,
    /// The peer has closed its side. No further event reports this, so the socket must be read to its end.
    pub(crate) ended: bool,
    /// The socket is not read until all unsent bytes are sent.
    pub(crate) held: bool,
    /// The connection is in the main loop's queue of readable connections.
    pub(crate) queued: bool,
    /// Notify the server when all bytes are sent.
    pub(crate) reports_drained: bool,
    /// Its watch events wait for one of the next turns.
    pub(crate) waits_to_write: bool,
    /// Its input is handled before that of other connections.
    pub(crate) comes_first: bool,
    /// Its last answer was a long one.
    pub(crate) asks_for_much: bool,
    /// The socket takes no bytes. Do not write until it is reported as writable.
    pub(crate) blocked: bool,
    /// When the server was last told that this client lives, although it is not read.
    pub(crate) last_sign_of_life: Option<Instant>,
    _counted: OpenCount,
}

impl Stream {
    pub(crate) fn new(tcp: TcpStream, tls: Option<Session>) -> Stream {
        Stream {
            tcp,
            tls,
            outbox: Outbox::default(),
            unread_max: limits::CLIENT_OUT_BYTES_MAX,
            full_socket_bytes: 0,
            unused: true,
            closing: false,
            is_shut_down: false,
            ended: false,
            held: false,
            queued: false,
            reports_drained: false,
            waits_to_write: false,
            comes_first: false,
            asks_for_much: false,
            blocked: false,
            last_sign_of_life: None,
            _counted: OpenCount::new(),
        }
    }

    /// Makes the socket refuse output while it has this many `bytes` that the peer's window does not take. Bytes in flight do not
    /// count, so a distant reader is not slowed down.
    pub(crate) fn limit_unsent(&mut self, bytes: u32) {
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&self.tcp).set_tcp_notsent_lowat(bytes);
        self.full_socket_bytes = bytes as usize + UNSENT_EXCESS;
    }

    pub(crate) fn backlog(&self) -> usize {
        self.outbox.len()
    }

    /// Whether the peer has so many answers to read that nothing more is read from it. Watch events do not count: the
    /// pings of a client that takes long for them must keep its session alive.
    pub(crate) fn has_too_much_unread(&self) -> bool {
        self.backlog() - self.outbox.events() > self.unread_max
    }

    /// Whether it is not read until the peer has read its answers.
    pub(crate) fn waits_for_reader(&self) -> bool {
        self.held || self.reports_drained || self.has_too_much_unread()
    }

    /// Whether nothing is under way on it, so that another thread can take it over.
    pub(crate) fn is_quiet(&self) -> bool {
        self.backlog() == 0 && !self.closing && !self.reports_drained && !self.held
    }

    /// Adds `bytes`, of which `events` belong to watch events, to those that are unsent. False if the connection is broken.
    pub(crate) fn add(&mut self, bytes: Vec<u8>, events: usize) -> bool {
        self.unused = false;
        self.outbox.add(bytes, events, self.tls.as_mut())
    }

    /// Tells the peer that nothing follows.
    pub(crate) fn end(&mut self) {
        if let Some(tls) = &mut self.tls
            && tls.end(&mut self.outbox.wire).is_ok()
        {
            self.write(usize::MAX);
        }
        let _ = self.tcp.shutdown(Shutdown::Write);
        self.is_shut_down = true;
    }

    /// As `Outbox::write`, unless the socket is known to take nothing.
    pub(crate) fn write(&mut self, enough: usize) -> (WriteResult, usize) {
        if self.blocked {
            return (WriteResult::Waits, 0);
        }
        let (wrote, work) = self.outbox.write(&mut self.tcp, self.tls.as_mut(), enough);
        self.blocked = wrote == WriteResult::Waits;
        (wrote, work)
    }

    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> SocketRead {
        if let Some(tls) = &mut self.tls {
            let got = tls.read(&mut self.tcp, buffer);
            self.unused &= matches!(got, SocketRead::Nothing | SocketRead::End);
            // TLS may have output of its own. If bytes are waiting already, it leaves with them.
            let waits = self.outbox.len() > 0;
            let is_broken = tls.take_output(&mut self.outbox.wire).is_err();
            if is_broken || !waits && self.write(usize::MAX).0 == WriteResult::Broken {
                return SocketRead::End;
            }
            return got;
        }
        loop {
            match self.tcp.read(buffer) {
                Ok(0) => return SocketRead::End,
                Ok(n) => {
                    self.unused = false;
                    return if n < buffer.len() { SocketRead::Last(n) } else { SocketRead::Bytes(n) };
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return SocketRead::Nothing,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return SocketRead::End,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_connections_are_probed() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let tcp = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        prepare(&tcp);
        assert_eq!(rustix::net::sockopt::socket_keepalive(&tcp), Ok(true));
        assert!(tcp.nodelay().unwrap());
    }
}
