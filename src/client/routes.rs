//! Routes to servers that this process cannot reach directly, such as through ssh.
//!
//! Like a resolver's entry, a route holds for every client in the process. The server keeps its name in messages and for the
//! check of its certificate.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::stream::Stream;

/// How long an address of a name is tried alone. The next one is then tried beside it, as in RFC 8305.
const NEXT_ATTEMPT_DELAY: Duration = Duration::from_millis(150);

type Dial = Arc<dyn Fn() -> Pin<Box<dyn Future<Output = io::Result<UnixStream>> + Send>> + Send + Sync>;

static ROUTES: Mutex<BTreeMap<(String, u16), Dial>> = Mutex::new(BTreeMap::new());

/// A route, which holds until this is dropped.
pub struct Route((String, u16));

impl Route {
    /// Makes all connections to `server` with `dial`.
    pub fn add<F>(server: (String, u16), dial: impl Fn() -> F + Send + Sync + 'static) -> Route
    where
        F: Future<Output = io::Result<UnixStream>> + Send + 'static,
    {
        let dial: Dial = Arc::new(move || Box::pin(dial()));
        ROUTES.lock().unwrap_or_else(PoisonError::into_inner).insert(server.clone(), dial);
        Route(server)
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        ROUTES.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.0);
    }
}

pub(crate) fn has_route(host: &str, port: u16) -> bool {
    ROUTES.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&(host.to_owned(), port))
}

/// Connects to a server by its route, or else directly. See `dial_directly` for `attempt`.
pub(super) async fn dial(host: &str, port: u16, attempt: usize) -> io::Result<Stream> {
    let route = ROUTES.lock().unwrap_or_else(PoisonError::into_inner).get(&(host.to_owned(), port)).cloned();
    if let Some(dial) = route {
        return Ok(Box::new(dial().await?));
    }
    let tcp = dial_directly(host, port, attempt).await?;
    tcp.set_nodelay(true)?;
    Ok(Box::new(tcp))
}

/// Connects to the first address of `host` that accepts. An address may accept although its server does not serve, so each
/// `attempt`, counted from 0, begins with another address.
pub async fn dial_directly(host: &str, port: u16, attempt: usize) -> io::Result<TcpStream> {
    let mut addresses: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
    let first = attempt % addresses.len().max(1);
    addresses.rotate_left(first);
    dial_any(addresses).await
}

/// Connects to the first of these addresses that accepts.
pub(crate) async fn dial_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    let (mut untried, mut pending) = (addresses.into_iter(), JoinSet::new());
    loop {
        if let Some(address) = untried.next() {
            pending.spawn(TcpStream::connect(address));
        }
        tokio::select! {
            biased;
            ended = pending.join_next() => match ended.transpose()? {
                Some(Ok(tcp)) => return Ok(tcp),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = sleep(NEXT_ATTEMPT_DELAY), if untried.len() > 0 => {}
        }
    }
}
