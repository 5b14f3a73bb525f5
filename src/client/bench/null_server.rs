//! A server that answers every request at once, with a prepared reply of realistic length. A run against it measures
//! the cost of the kernel and of the generator alone.

use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token, Waker};
use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::thread::JoinHandle;
use zkctl_proto::jute;
use zkctl_proto::wire::connect::{ConnectResponse, PASSWORD_LEN};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{EventKind, ReplyFrame, Stat, put_event};
use zkctl_proto::wire::request::RequestHeader;

const LISTENER: Token = Token(usize::MAX);
const WAKER: Token = Token(usize::MAX - 1);
const FRAME_BYTES_MAX: usize = 64 << 20;

#[derive(Debug)]
pub(super) struct NullServer {
    pub(super) address: SocketAddr,
    /// Ends the thread.
    waker: Waker,
    thread: JoinHandle<()>,
}

impl NullServer {
    /// Starts the server on a free port of 127.0.0.1. With `notifies` it tells all clients of each setData.
    pub(super) fn start(value_bytes: usize, notifies: bool) -> io::Result<NullServer> {
        let mut listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
        let address = listener.local_addr()?;
        let poll = Poll::new()?;
        poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let thread = std::thread::Builder::new().name("null-server".into()).spawn(move || {
            let (clients, answers) = (HashMap::new(), Answers::new(value_bytes, notifies));
            let _ = Loop { poll, listener, clients, next: 0, answers }.run();
        })?;
        Ok(NullServer { address, waker, thread })
    }

    /// Stops the server and waits for its thread.
    pub(super) fn stop(self) {
        let _ = self.waker.wake();
        let _ = self.thread.join();
    }
}

/// Prepared replies by operation. Only the xid is filled in.
struct Answers {
    get: Vec<u8>,
    set: Vec<u8>,
    other: Vec<u8>,
    /// What all clients get when one of them changes something.
    event: Vec<u8>,
}

impl Answers {
    fn new(value_bytes: usize, notifies: bool) -> Answers {
        let make = |body: &dyn Fn(&mut Vec<u8>)| {
            let mut out = Vec::new();
            let reply = ReplyFrame::begin(&mut out, 0);
            body(&mut out);
            reply.end(&mut out, 1, ErrorCode::OK);
            out
        };
        let mut event = Vec::new();
        put_event(&mut event, EventKind::DataChanged, "/zkctl-bench-null/keys/000000000", 1);
        Answers {
            get: make(&|out| {
                jute::put_buffer(out, &vec![7; value_bytes]);
                Stat::default().write(out);
            }),
            set: make(&|out| Stat::default().write(out)),
            other: make(&|_| {}),
            event: if notifies { event } else { Vec::new() },
        }
    }

    fn put(&self, header: RequestHeader, out: &mut Vec<u8>) {
        let answer = match OpCode::from_wire(header.op) {
            Some(OpCode::GetData) => &self.get,
            Some(OpCode::SetData | OpCode::Create) => &self.set,
            _ => &self.other,
        };
        let at = out.len();
        out.extend_from_slice(answer);
        out[at + 4..at + 8].copy_from_slice(&header.xid.to_be_bytes());
    }
}

struct NullClient {
    stream: TcpStream,
    inbound: Vec<u8>,
    out: Vec<u8>,
    opened: bool,
    /// The client has sent closeSession.
    ends: bool,
    /// The client has changed a znode, and the watchers are not notified yet.
    changed: bool,
}

struct Loop {
    poll: Poll,
    listener: TcpListener,
    clients: HashMap<usize, NullClient>,
    next: usize,
    answers: Answers,
}

impl Loop {
    fn run(mut self) -> io::Result<()> {
        let mut events = Events::with_capacity(1024);
        loop {
            self.poll.poll(&mut events, None)?;
            for event in &events {
                match event.token() {
                    LISTENER => self.accept()?,
                    WAKER => return Ok(()),
                    Token(token) => {
                        let Some(client) = self.clients.get_mut(&token) else { continue };
                        if serve(client, &self.answers).is_err() {
                            self.clients.remove(&token);
                        } else if std::mem::take(&mut client.changed) {
                            self.notify();
                        }
                    }
                }
            }
        }
    }

    fn notify(&mut self) {
        for client in self.clients.values_mut() {
            client.out.extend_from_slice(&self.answers.event);
            // A client that is gone is noticed when it is read.
            let _ = send(client);
        }
    }

    fn accept(&mut self) -> io::Result<()> {
        while let Ok((mut stream, _)) = self.listener.accept() {
            stream.set_nodelay(true)?;
            let interest = Interest::READABLE | Interest::WRITABLE;
            self.poll.registry().register(&mut stream, Token(self.next), interest)?;
            let client = NullClient {
                stream,
                inbound: Vec::new(),
                out: Vec::new(),
                opened: false,
                ends: false,
                changed: false,
            };
            self.clients.insert(self.next, client);
            self.next += 1;
        }
        Ok(())
    }
}

/// Reads all requests that have arrived, and sends all answers together.
fn serve(client: &mut NullClient, answers: &Answers) -> io::Result<()> {
    let mut buffer = [0; 64 << 10];
    loop {
        match client.stream.read(&mut buffer) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(n) => {
                client.inbound.extend_from_slice(&buffer[..n]);
                answer(client, answers);
                if n < buffer.len() {
                    break;
                }
            }
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
            Err(e) => return Err(e),
        }
    }
    send(client)?;
    if client.ends && client.out.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
}

fn send(client: &mut NullClient) -> io::Result<()> {
    while !client.out.is_empty() {
        match client.stream.write(&client.out) {
            Ok(n) => drop(client.out.drain(..n)),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
            Err(e) => return Err(e),
        }
    }
    Ok(())
}

fn answer(client: &mut NullClient, answers: &Answers) {
    let mut used = 0;
    while let Ok((payload, n)) = frame::next(&client.inbound[used..], FRAME_BYTES_MAX) {
        used += n;
        if !client.opened {
            client.opened = true;
            let response = ConnectResponse {
                timeout_ms: 30_000,
                session: 1,
                password: [0; PASSWORD_LEN],
                read_only: Some(false),
            };
            client.out.extend(crate::connection::framed(|out| response.encode(out)));
        } else if let Ok((header, _)) = RequestHeader::split(payload) {
            client.ends |= header.op == OpCode::CloseSession.wire();
            client.changed |= header.op == OpCode::SetData.wire() && !answers.event.is_empty();
            answers.put(header, &mut client.out);
        }
    }
    client.inbound.drain(..used);
}
