//! One session of the load: its socket, the bytes to send, and the requests in flight.

use super::replies::{Head, Replies};
use super::requests::handshake;
use super::socket::{Encryption, Socket};
use crate::sasl::{Authentication, Login};
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use zkctl_proto::jute;
use zkctl_proto::wire::connect::ConnectResponse;
use zkctl_proto::wire::frame;

/// Upper limit for the length of the answer to a handshake.
const HANDSHAKE_BYTES_MAX: usize = 1024;

/// Kinds of requests that are measured separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    Write,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct InFlight {
    pub(super) kind: Kind,
    /// When the request was sent, in nanoseconds since the run began. With a fixed rate: when it was due.
    pub(super) at: u64,
    pub(super) xid: i32,
}

#[derive(Debug)]
pub(super) enum Received {
    /// Everything that had arrived was read.
    All,
    /// The connection has closed, for this reason.
    End(String),
    /// The server has violated the protocol.
    Invalid(String),
}

#[derive(Debug)]
enum State {
    /// There is no socket. The next attempt to connect is at this time.
    Down {
        until: u64,
    },
    Connecting(Socket<TcpStream>),
    /// The handshake is not finished. Holds the part of the answer that has arrived.
    Opening(Socket<TcpStream>, Vec<u8>),
    Open(Socket<TcpStream>),
}

pub(super) struct Connection {
    state: State,
    pub(super) server: SocketAddr,
    encryption: Encryption,
    authentication: Authentication,
    /// The exchanges of the authentication that this connection has begun.
    logins: usize,
    /// Follows the handshake, while the state is still `Opening`.
    login: Option<Login>,
    pub(super) out: Vec<u8>,
    sent: usize,
    blocked: bool,
    replies: Replies,
    pub(super) in_flight: VecDeque<InFlight>,
    /// Due times of requests that have not been sent yet. Used with a fixed rate only.
    pub(super) due: VecDeque<u64>,
    next_xid: i32,
    /// Number of creates sent so far. It is the key of the next one, so each key is used once.
    pub(super) created: u64,
    /// When the last attempt to connect began.
    pub(super) began: u64,
    pub(super) last_sent: u64,
    /// Why the last attempt to connect failed, or the last connection ended.
    pub(super) last_error: String,
}

impl Connection {
    pub(super) fn new(
        server: SocketAddr,
        encryption: Encryption,
        authentication: Authentication,
    ) -> Connection {
        Connection {
            state: State::Down { until: 0 },
            server,
            encryption,
            authentication,
            logins: 0,
            login: None,
            out: Vec::new(),
            sent: 0,
            blocked: false,
            replies: Replies::default(),
            in_flight: VecDeque::new(),
            due: VecDeque::new(),
            next_xid: 1,
            created: 0,
            began: 0,
            last_sent: 0,
            last_error: String::from("no answer"),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    /// Whether no request has been sent yet.
    pub(super) fn is_new(&self) -> bool {
        self.next_xid == 1
    }

    /// Whether every request sent has been answered.
    pub(super) fn is_closed(&self) -> bool {
        self.is_open() && !self.is_new() && self.in_flight.is_empty()
    }

    /// Whether no request is in flight and none is waiting to be sent.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.due.is_empty()
    }

    /// When to connect again; `None` if the session is connected or connecting.
    pub(super) fn down_until(&self) -> Option<u64> {
        match self.state {
            State::Down { until } => Some(until),
            _ => None,
        }
    }

    pub(super) fn connect(&mut self, registry: &Registry, token: Token, now: u64) -> io::Result<()> {
        self.began = now;
        let mut stream = TcpStream::connect(self.server)?;
        registry.register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        self.state = State::Connecting(Socket::new(stream, self.server, &self.encryption)?);
        Ok(())
    }

    /// Drops the socket and the requests in flight, and returns their number. Reconnects at `until`.
    pub(super) fn disconnect(&mut self, until: u64, last_error: String) -> usize {
        self.last_error = last_error;
        self.state = State::Down { until };
        self.login = None;
        self.out.clear();
        (self.sent, self.blocked, self.next_xid) = (0, false, 1);
        self.replies = Replies::default();
        std::mem::take(&mut self.in_flight).len()
    }

    fn stream(&mut self) -> Option<&mut Socket<TcpStream>> {
        match &mut self.state {
            State::Down { .. } => None,
            State::Connecting(stream) | State::Opening(stream, _) | State::Open(stream) => Some(stream),
        }
    }

    /// Notes a request as in flight. Returns its xid; the caller appends it to `out`.
    pub(super) fn begin(&mut self, kind: Kind, at: u64) -> i32 {
        let xid = self.next_xid;
        self.next_xid = if xid == i32::MAX { 1 } else { xid + 1 };
        self.in_flight.push_back(InFlight { kind, at, xid });
        xid
    }

    /// Must be called when the socket becomes writable: the connection is established, or there is room for more bytes.
    pub(super) fn on_writable(&mut self) -> io::Result<()> {
        if let State::Connecting(stream) = &mut self.state {
            if let Some(error) = stream.tcp.take_error()? {
                return Err(error);
            }
            if stream.tcp.peer_addr().is_err() {
                return Ok(());
            }
            stream.tcp.set_nodelay(true)?;
            if let State::Connecting(stream) =
                std::mem::replace(&mut self.state, State::Down { until: u64::MAX })
            {
                self.state = State::Opening(stream, Vec::new());
            }
            self.out.extend_from_slice(&handshake());
        }
        self.blocked = false;
        self.flush()
    }

    /// Sends the bytes in `out`, as far as the socket takes them.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        if matches!(self.state, State::Connecting(_)) {
            return Ok(());
        }
        while self.sent < self.out.len() && !self.blocked {
            let (out, sent) = (std::mem::take(&mut self.out), self.sent);
            let wrote = match self.stream() {
                Some(stream) => stream.write(&out[sent..]),
                None => Ok(out.len() - sent),
            };
            self.out = out;
            match wrote {
                Ok(n) => self.sent += n,
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => self.blocked = true,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        if self.sent == self.out.len() {
            self.out.clear();
            self.sent = 0;
        }
        match self.stream().map_or(Ok(()), Write::flush) {
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => self.blocked = true,
            flushed => flushed?,
        }
        Ok(())
    }

    /// Reads everything that has arrived. Calls `each` with the header of every reply. `ended` says that the server has closed
    /// the connection, which no later event tells again.
    pub(super) fn read(&mut self, buffer: &mut [u8], ended: bool, mut each: impl FnMut(Head)) -> Received {
        loop {
            let Some(stream) = self.stream() else { return Received::All };
            let n = match stream.read(buffer) {
                Ok(0) => return Received::End("the server closed the connection".into()),
                Ok(n) => n,
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Received::All,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => continue,
                // The first event of a socket may report it as readable before it is connected.
                Err(e) if e.kind() == io::ErrorKind::NotConnected => return Received::All,
                Err(e) => return Received::End(e.to_string()),
            };
            let reads_all = stream.reads_all();
            let taken = match &mut self.state {
                State::Open(_) => self.replies.push(&buffer[..n], &mut each),
                State::Opening(_, answer) => {
                    answer.extend_from_slice(&buffer[..n]);
                    if let Some(refusal) = self.open() {
                        return refusal;
                    }
                    Ok(())
                }
                State::Down { .. } | State::Connecting(_) => Ok(()),
            };
            if let Err(bad) = taken {
                return Received::Invalid(format!("a reply of length {}", bad.0));
            }
            if n < buffer.len() && reads_all && !ended {
                return Received::All;
            }
        }
    }

    /// Takes the answer to the handshake or to a step of SASL, if it is complete. Returns what is wrong with the answer, if anything.
    fn open(&mut self) -> Option<Received> {
        let State::Opening(_, answer) = &mut self.state else { return None };
        let invalid =
            |e| Some(Received::Invalid(format!("the server's answer to the handshake is invalid: {e}")));
        let payload = match frame::next(answer, HANDSHAKE_BYTES_MAX) {
            Ok((payload, _)) => payload,
            Err(jute::Error::Short(_)) => return None,
            Err(e) => return invalid(e),
        };
        let request = match &mut self.login {
            Some(login) => login.on_reply(payload),
            None => match ConnectResponse::decode(payload) {
                Err(e) => return invalid(e),
                Ok(response) if response.timeout_ms <= 0 => {
                    return Some(Received::End("the server opened no session".into()));
                }
                Ok(_) => {
                    self.logins = 0;
                    Ok(None)
                }
            },
        };
        let request = match request {
            Ok(None) => self.authentication.begin(self.logins, self.server).map(|next| {
                let (login, request) = next?;
                (self.login, self.logins) = (Some(login), self.logins + 1);
                Some(request)
            }),
            unfinished => unfinished,
        };
        match request {
            Ok(None) => self.login = None,
            Ok(Some(request)) => {
                answer.clear();
                self.out.extend(request);
                return self.flush().err().map(|e| Received::End(e.to_string()));
            }
            Err(why) => return Some(Received::End(why.to_string())),
        }
        if let State::Opening(stream, _) = std::mem::replace(&mut self.state, State::Down { until: u64::MAX })
        {
            self.state = State::Open(stream);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mio::{Events, Poll};
    use std::time::Duration;
    use zkctl_proto::wire::errcode::ErrorCode;
    use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};

    /// A server that restarts sends its last answers and closes. The session stayed there until its next ping, 8 seconds.
    #[test]
    fn a_connection_ends_in_the_same_event_as_its_last_answer() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut connection = Connection::new(listener.local_addr().unwrap(), None, Authentication::default());
        let mut poll = Poll::new().unwrap();
        connection.connect(poll.registry(), Token(0), 0).unwrap();
        let mut server = listener.accept().unwrap().0;
        let State::Connecting(stream) = std::mem::replace(&mut connection.state, State::Down { until: 0 })
        else {
            panic!("no socket");
        };
        connection.state = State::Open(stream);
        let mut answer = Vec::new();
        put_header_only(&mut answer, ReplyHeader { xid: 1, zxid: 1, err: ErrorCode::OK });
        server.write_all(&answer).unwrap();
        drop(server);

        let (mut events, mut xids) = (Events::with_capacity(8), Vec::new());
        let ended = loop {
            poll.poll(&mut events, Some(Duration::from_secs(10))).unwrap();
            let event = events.iter().next().expect("an event within 10 s");
            let received =
                connection.read(&mut [0; 1024], event.is_read_closed(), |head| xids.push(head.xid));
            if event.is_read_closed() {
                break received;
            }
        };
        assert!(matches!(ended, Received::End(_)), "{ended:?}");
        assert_eq!(xids, [1]);
    }

    #[test]
    fn requests_that_wait_for_a_server_are_not_done() {
        let mut connection =
            Connection::new(SocketAddr::from(([127, 0, 0, 1], 1)), None, Authentication::default());
        assert!(connection.is_idle() && !connection.is_open());
        connection.due.push_back(5);
        assert!(!connection.is_idle());
    }
}
