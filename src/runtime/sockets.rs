//! A non-blocking TCP connection, encrypted or not, with the bytes that are not sent yet.

use super::tls::{Received, Session};
use mio::net::TcpStream;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::sync::atomic::{AtomicUsize, Ordering};
use zkctl_proto::limits;

/// Sets TCP_NODELAY and keepalive: firewalls may forget an idle connection, and a host that loses power closes none. The
/// connection also works if this fails.
pub(super) fn prepare(tcp: &TcpStream) {
    let _ = tcp.set_nodelay(true);
    let _ = rustix::net::sockopt::set_socket_keepalive(tcp, true);
}

/// How many connections this process has, wherever they are, and until their sockets are closed.
static OPEN: AtomicUsize = AtomicUsize::new(0);

pub(super) fn open() -> usize {
    OPEN.load(Ordering::Relaxed)
}

/// Counts a connection while it exists.
#[derive(Debug)]
struct Counted;

impl Counted {
    fn new() -> Counted {
        OPEN.fetch_add(1, Ordering::Relaxed);
        Counted
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        OPEN.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wrote {
    /// The operating system has taken all bytes.
    All,
    /// The socket takes no more bytes now. The rest is sent when it is writable again.
    Waits,
    Broken,
}

#[derive(Debug)]
pub(super) struct Stream {
    pub(super) tcp: TcpStream,
    tls: Option<Session>,
    /// As it goes over the wire.
    unsent: Vec<u8>,
    /// Number of bytes at the beginning of `unsent` that are sent already.
    sent: usize,
    /// No byte was sent or received yet.
    pub(super) unused: bool,
    /// Upper limit of how many unsent bytes belong to watch events.
    pub(super) events: usize,
    /// The server has closed this connection. It ends when all bytes are sent and the peer has closed it as well.
    pub(super) closing: bool,
    /// The peer has closed its side. No further event reports this, so the socket must be read to its end.
    pub(super) ended: bool,
    /// The socket is not read until all unsent bytes are sent.
    pub(super) held: bool,
    /// The connection is in the main loop's queue of readable connections.
    pub(super) queued: bool,
    /// Notify the server when all bytes are sent.
    pub(super) tell: bool,
    /// Its watch events wait for one of the next turns.
    pub(super) waits_to_write: bool,
    /// Its input is handled before that of other connections.
    pub(super) comes_first: bool,
    /// Its last answer was a long one.
    pub(super) asks_for_much: bool,
    /// The socket takes no bytes. Do not write until it is reported as writable.
    blocked: bool,
    _counted: Counted,
}

impl Stream {
    pub(super) fn new(tcp: TcpStream, tls: Option<Session>) -> Stream {
        Stream {
            tcp,
            tls,
            unsent: Vec::new(),
            sent: 0,
            unused: true,
            events: 0,
            closing: false,
            ended: false,
            held: false,
            queued: false,
            tell: false,
            waits_to_write: false,
            comes_first: false,
            asks_for_much: false,
            blocked: false,
            _counted: Counted::new(),
        }
    }

    pub(super) fn backlog(&self) -> usize {
        self.unsent.len() - self.sent
    }

    /// Whether the peer has so much to read that nothing more is read from it.
    pub(super) fn has_too_much_unread(&self) -> bool {
        self.backlog() > limits::CLIENT_OUT_BYTES_MAX
    }

    /// Whether nothing is under way on it, so that another thread can take it over.
    pub(super) fn is_quiet(&self) -> bool {
        self.backlog() == 0 && !self.closing && !self.tell && !self.held
    }

    /// Adds `bytes` to those that are still unsent. False if the connection is broken.
    pub(super) fn add(&mut self, bytes: Vec<u8>) -> bool {
        self.unused = false;
        // Sent bytes are removed only when they are the larger part, or each message to a slow peer would move megabytes.
        if self.sent > self.unsent.len() / 2 {
            self.unsent.drain(..self.sent);
            self.sent = 0;
        }
        match &mut self.tls {
            Some(tls) => {
                if tls.encrypt(&bytes, &mut self.unsent).is_err() {
                    return false;
                }
            }
            None if self.unsent.is_empty() => self.unsent = bytes,
            None => self.unsent.extend_from_slice(&bytes),
        }
        true
    }

    /// Tells the peer that nothing follows.
    pub(super) fn end(&mut self) {
        if let Some(tls) = &mut self.tls
            && tls.end(&mut self.unsent).is_ok()
        {
            self.go_on();
        }
        let _ = self.tcp.shutdown(Shutdown::Write);
    }

    /// Writes unsent bytes unless the socket is known to take none.
    pub(super) fn go_on(&mut self) -> Wrote {
        if self.blocked { Wrote::Waits } else { self.push() }
    }

    pub(super) fn on_writable(&mut self) -> Wrote {
        self.blocked = false;
        self.push()
    }

    /// Writes as many unsent bytes as the socket takes.
    fn push(&mut self) -> Wrote {
        while self.sent < self.unsent.len() {
            match self.tcp.write(&self.unsent[self.sent..]) {
                Ok(0) => return Wrote::Broken,
                Ok(n) => self.sent += n,
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    self.blocked = true;
                    return Wrote::Waits;
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return Wrote::Broken,
            }
        }
        // An idle connection keeps no buffer.
        self.unsent = Vec::new();
        self.sent = 0;
        Wrote::All
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> Received {
        if let Some(tls) = &mut self.tls {
            let got = tls.read(&mut self.tcp, buffer);
            self.unused &= matches!(got, Received::Nothing | Received::End);
            // TLS may have output of its own. If bytes are waiting already, it leaves with them.
            let waits = !self.unsent.is_empty();
            let is_broken = tls.take_output(&mut self.unsent).is_err();
            if is_broken || !waits && self.go_on() == Wrote::Broken {
                return Received::End;
            }
            return got;
        }
        loop {
            match self.tcp.read(buffer) {
                Ok(0) => return Received::End,
                Ok(n) => {
                    self.unused = false;
                    return if n < buffer.len() { Received::Last(n) } else { Received::Bytes(n) };
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Received::Nothing,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => return Received::End,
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
