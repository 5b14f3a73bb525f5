//! A small HTTP server for monitoring, apart from the threads that serve ZooKeeper's clients.
//!
//! Its clients may be slow or hostile. So requests are short and have little time, few connections are open at once, and a long
//! answer is made piece by piece as the client reads it.

use super::answer::Answer;
use super::connection::{Connection, Https};
use crate::listeners::ListenAddress;
use crate::logging;
use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use zkctl_proto::config::HostPort;

/// Open connections. One more closes the oldest, after `CROWDED_WAIT`.
const CONNECTIONS_MAX: usize = 8;
/// How long to wait for a connection to end when there are too many.
const CROWDED_WAIT: Duration = Duration::from_millis(100);
/// The shortest time between two connections. Each has one request, so a flood cannot starve the server of CPU.
const ACCEPT_EVERY: Duration = Duration::from_millis(10);
const BACKLOG: i32 = 16;
/// The longest request line with all header fields, in bytes.
const HEAD_MAX: usize = 8 << 10;
/// How long to wait before a port that cannot be opened is tried again.
const LISTEN_RETRY: Duration = Duration::from_secs(5);
/// The stack of a connection's thread, in bytes. TLS needs most of it.
const STACK: usize = 512 << 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Request {
    method: String,
    pub(super) path: String,
    pub(super) query: String,
    /// The field `Host`: the name by which the client reached this server.
    pub(super) host: Option<String>,
    /// HTTP/1.0 clients read until the connection ends.
    is_old: bool,
}

impl Request {
    /// Parses a request line, and skips all header fields but `Host`.
    fn parse(head: &str) -> Option<Request> {
        let mut lines = head.lines();
        let mut parts = lines.next()?.split(' ');
        let (method, target, version) = (parts.next()?, parts.next()?, parts.next()?);
        if !version.starts_with("HTTP/1.") || parts.next().is_some() {
            return None;
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let fields = lines.filter_map(|line| line.split_once(':'));
        let mut hosts = fields.filter(|(name, _)| name.eq_ignore_ascii_case("host"));
        Some(Request {
            method: method.to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
            host: hosts.next().map(|(_, host)| host.trim().to_owned()),
            is_old: version == "HTTP/1.0",
        })
    }
}

/// Answers GET requests. Fails if the client has gone, or if the hot loop does not answer.
pub(super) trait Site: Send + Sync + 'static {
    fn answer(&self, request: &Request, answer: &mut Answer<'_>) -> io::Result<()>;
}

/// Open connections with their numbers, oldest first.
type Connections = Arc<Mutex<VecDeque<(u64, TcpStream)>>>;

fn lock(connections: &Connections) -> MutexGuard<'_, VecDeque<(u64, TcpStream)>> {
    connections.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a thread that serves `site`. `what` and `setting` name the port for the operator. A port that cannot be opened keeps no
/// server from serving its clients.
pub(super) fn start(
    what: &'static str,
    setting: &'static str,
    place: &HostPort,
    https: Option<Https>,
    site: impl Site,
) -> io::Result<()> {
    let (place, served) = (ListenAddress::new(place), Arc::new((site, https)));
    thread::Builder::new()
        .name(what.into())
        .spawn(move || accept(&listen(what, setting, &place), &served))
        .map(drop)
}

fn listen(what: &str, setting: &str, place: &ListenAddress) -> TcpListener {
    let mut is_first = true;
    loop {
        match place.listen(BACKLOG, false).and_then(|l| l.set_nonblocking(false).map(|()| l)) {
            Ok(listener) => {
                tracing::info!("the {what} port {place} is open");
                return listener;
            }
            Err(e) if is_first => logging::warn(&format!(
                "cannot bind the {what} port {place} ({setting}): {e}; trying again every {} s",
                LISTEN_RETRY.as_secs()
            )),
            Err(_) => {}
        }
        is_first = false;
        thread::sleep(LISTEN_RETRY);
    }
}

fn accept(listener: &TcpListener, served: &Arc<(impl Site, Option<Https>)>) {
    let connections = Connections::default();
    for number in 0.. {
        thread::sleep(ACCEPT_EVERY);
        // Out of file descriptors, for example.
        let Ok((stream, _)) = listener.accept() else { continue };
        let Ok(other_end) = stream.try_clone() else { continue };
        if lock(&connections).len() >= CONNECTIONS_MAX {
            thread::sleep(CROWDED_WAIT);
        }
        let mut open = lock(&connections);
        if open.len() >= CONNECTIONS_MAX
            && let Some((_, oldest)) = open.pop_front()
        {
            let _ = oldest.shutdown(Shutdown::Both);
        }
        open.push_back((number, other_end));
        drop(open);
        let (served, shared) = (Arc::clone(served), Arc::clone(&connections));
        let serve = move || {
            // The client sees the end of its connection.
            let _ = serve(stream, &served.0, served.1.as_ref());
            lock(&shared).retain(|(other, _)| *other != number);
        };
        if thread::Builder::new().name("http".into()).stack_size(STACK).spawn(serve).is_err() {
            lock(&connections).retain(|(other, _)| *other != number);
        }
    }
}

/// Reads the request line and the header fields.
fn read_request(stream: &mut Connection) -> io::Result<Option<Request>> {
    let mut head = Vec::new();
    let mut buffer = [0; 1024];
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        if head.len() > HEAD_MAX {
            return Ok(None);
        }
        match stream.read(&mut buffer)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            n => head.extend_from_slice(&buffer[..n]),
        }
    }
    Ok(Request::parse(&String::from_utf8_lossy(&head)))
}

fn serve(tcp: TcpStream, site: &impl Site, https: Option<&Https>) -> io::Result<()> {
    let mut stream = Connection::open(tcp, https)?;
    let request = read_request(&mut stream)?;
    let lacks_tls = https.is_some_and(|https| https.is_demanded) && matches!(stream, Connection::Plain(_));
    let mut answer = Answer::new(&mut stream, request.as_ref().is_some_and(|r| r.is_old));
    match request {
        None => answer.refuse("400 Bad Request"),
        Some(_) if lacks_tls => answer.refuse("426 Upgrade Required"),
        Some(request) => match request.method.as_str() {
            "GET" => match site.answer(&request, &mut answer) {
                Err(e) if e.kind() == io::ErrorKind::TimedOut && !answer.has_begun => {
                    answer.refuse("503 Service Unavailable");
                }
                other => other?,
            },
            "HEAD" => {
                answer.has_body = false;
                site.answer(&request, &mut answer)?;
            }
            _ => answer.refuse("405 Method Not Allowed"),
        },
    }
    answer.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_lines() {
        let request = |method: &str, path: &str, query: &str, host: Option<&str>| {
            let host = host.map(str::to_owned);
            Request { method: method.into(), path: path.into(), query: query.into(), host, is_old: false }
        };
        let named = Request::parse("GET /metrics?x=1 HTTP/1.1\r\nAccept: */*\r\nhost: zk1:7000\r\n\r\n");
        assert_eq!(named, Some(request("GET", "/metrics", "x=1", Some("zk1:7000"))));
        let old = Request { is_old: true, ..request("HEAD", "/", "", None) };
        assert_eq!(Request::parse("HEAD / HTTP/1.0"), Some(old));
        for wrong in ["", "GET", "GET /", "GET / HTTP/2", "GET / a HTTP/1.1", "ruok"] {
            assert_eq!(Request::parse(wrong), None, "{wrong}");
        }
    }
}
