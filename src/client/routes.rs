//! Routes to servers that this process cannot reach directly, such as through ssh.
//!
//! Like a resolver's entry, a route holds for every client in the process. The server keeps its name in messages and for the
//! check of its certificate.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::{TcpStream, UnixStream};

use super::stream::Stream;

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

/// Connects to a server by its route, or else directly.
pub(super) async fn dial(host: &str, port: u16) -> io::Result<Stream> {
    let route = ROUTES.lock().unwrap_or_else(PoisonError::into_inner).get(&(host.to_owned(), port)).cloned();
    if let Some(dial) = route {
        return Ok(Box::new(dial().await?));
    }
    let tcp = TcpStream::connect((host, port)).await?;
    tcp.set_nodelay(true)?;
    Ok(Box::new(tcp))
}
