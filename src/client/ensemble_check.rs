//! Keeps a client from using a server of another ensemble that answers at one of its addresses.
//!
//! On each connection, the driver asks for the member list ahead of the first request. Reads follow without waiting, so the check
//! costs them no round trip, and their answers are used only if the server passes. A write is not sent until then.

use std::pin::Pin;
use std::sync::Arc;

use super::stream::Tls;

/// The znode with the member list; an absolute path, also for a client with a chroot.
pub const MEMBERS_ZNODE: &str = "/zookeeper/config";

/// A server that has opened a session.
pub struct ReachedServer {
    pub address: (String, u16),
    /// The value of `MEMBERS_ZNODE`. Empty if the server has none, or does not show it.
    pub members: Vec<u8>,
    /// How the client has connected.
    pub tls: Option<Tls>,
}

type Verdict = Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// Decides whether a server belongs to the ensemble that the client wants. The error is the message for the user.
#[derive(Clone)]
pub struct EnsembleCheck(Arc<dyn Fn(ReachedServer) -> Verdict + Send + Sync>);

impl EnsembleCheck {
    pub fn new<F>(check: impl Fn(ReachedServer) -> F + Send + Sync + 'static) -> EnsembleCheck
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        EnsembleCheck(Arc::new(move |server| Box::pin(check(server))))
    }

    pub async fn run(&self, server: ReachedServer) -> Result<(), String> {
        (self.0)(server).await
    }
}
