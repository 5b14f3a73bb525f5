//! A small HTTP server for monitoring, apart from the threads that serve ZooKeeper's clients.
//!
//! Its clients may be slow or hostile. So requests are short and have little time, few connections are open at once, and a long
//! answer is made piece by piece as the client reads it.

use super::answer::Answer;
use super::connection::{Connection, Https};
use super::request::Request;
use crate::logging;
use crate::net::listeners::ListenAddress;
use crate::threading::{lock, spawn};
use std::collections::VecDeque;
use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;
use zkctl_proto::config::HostPort;

/// Open connections. One more closes the oldest, after `CROWDED_TIMEOUT`.
const CONNECTIONS_MAX: usize = 8;
/// How long to wait for a connection to end when there are too many.
const CROWDED_TIMEOUT: Duration = Duration::from_millis(100);
/// The shortest time between two connections. Each has one request, so a flood cannot starve the server of CPU.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(10);
const BACKLOG: i32 = 16;
/// How long to wait before a port that cannot be opened is tried again.
const LISTEN_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The stack of a connection's thread, in bytes. TLS needs most of it.
const STACK: usize = 512 << 10;

/// Answers GET requests. Fails if the client has gone, or if the hot loop does not answer.
pub(super) trait Site: Send + Sync + 'static {
    fn answer(&self, request: &Request, answer: &mut Answer<'_>) -> io::Result<()>;
}

/// Open connections with their numbers, oldest first.
type Connections = Arc<Mutex<VecDeque<(u64, TcpStream)>>>;

/// Starts a thread that serves `site`. `what` and `setting` name the port for the operator. A port that cannot be opened keeps no
/// server from serving its clients. `opened` is called once the port is open.
pub(super) fn start(
    what: &'static str,
    setting: &'static str,
    place: &HostPort,
    https: Option<Https>,
    site: impl Site,
    opened: impl Fn() + Send + 'static,
) -> io::Result<()> {
    let (place, served) = (ListenAddress::new(place), Arc::new((site, https)));
    let named = format!("the {what} port {place} ({setting})");
    let open = move || {
        let listener = place.listen(BACKLOG, false)?;
        listener.set_nonblocking(false)?;
        tracing::info!("the {what} port {place} is open");
        opened();
        io::Result::Ok(listener)
    };
    // The first attempt is not left to the thread, so that a server that answers clients has this port open, too.
    let first = open().inspect_err(|e| {
        logging::warn(&format!(
            "cannot bind {named}: {e}; trying again every {} s",
            LISTEN_RETRY_DELAY.as_secs()
        ));
    });
    let retry = move |_| loop {
        thread::sleep(LISTEN_RETRY_DELAY);
        if let Ok(listener) = open() {
            return listener;
        }
    };
    spawn(what, move || accept(&first.unwrap_or_else(retry), &served)).map(drop)
}

fn accept(listener: &TcpListener, served: &Arc<(impl Site, Option<Https>)>) {
    let connections = Connections::default();
    for number in 0..=u64::MAX {
        thread::sleep(ACCEPT_INTERVAL);
        // Out of file descriptors, for example.
        let Ok((stream, _)) = listener.accept() else { continue };
        let Ok(other_end) = stream.try_clone() else { continue };
        if lock(&connections).len() >= CONNECTIONS_MAX {
            thread::sleep(CROWDED_TIMEOUT);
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

fn serve(tcp: TcpStream, site: &impl Site, https: Option<&Https>) -> io::Result<()> {
    let mut stream = Connection::open(tcp, https)?;
    let request = Request::read(&mut stream)?;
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
