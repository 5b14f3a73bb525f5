//! The client's side of SASL GSSAPI, and the tickets that it needs.
//!
//! With a keytab, each service ticket is fetched into a memory cache of its own, which replaces the previous one only when it is
//! complete. So a renewal that fails or hangs takes nothing away.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use super::acceptor::{LAYERS, NO_LAYER};
use super::error::{Cause, Error};
use super::ffi::{Context, Credential, Krb5, Name, Usage};
use super::library::Library;

/// A ticket with less time left could expire while the library reads it.
const REMAINING_LIFETIME_MIN: Duration = Duration::from_secs(2);

/// Where an initiator's tickets come from. A principal without a realm is in the default realm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// By default the system's keytab, and its first principal.
    Keytab { path: Option<PathBuf>, principal: Option<String> },
    /// A cache that `kinit` has filled; by default the user's. It is read for each authentication.
    TicketCache { name: Option<String>, principal: Option<String> },
}

/// Authenticates to servers. Clones share their tickets.
///
/// A target is a principal, such as `zookeeper/zk1.example.com`, and is not looked up in DNS. Without a realm, it is in the one that
/// `[domain_realm]` gives its host, or else in the default realm, as in Java. If that yields no ticket, the client's realm is tried.
#[derive(Clone, Debug)]
pub struct Initiator {
    library: Library,
    credentials: Credentials,
    /// Used whenever `credentials` have no current ticket.
    fallback: Option<Credentials>,
    tickets: Arc<Mutex<BTreeMap<String, Ticket>>>,
}

#[derive(Clone, Debug)]
struct Ticket {
    /// `None` if the ticket is in the user's cache.
    cache: Option<Arc<MemoryCache>>,
    expires: SystemTime,
}

/// A private ticket cache, which is destroyed with this value.
#[derive(Debug)]
struct MemoryCache(Library, String);

impl MemoryCache {
    fn new(library: Library) -> MemoryCache {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        MemoryCache(library, format!("MEMORY:zkctl-{}", COUNT.fetch_add(1, Ordering::Relaxed)))
    }
}

impl Drop for MemoryCache {
    fn drop(&mut self) {
        let _ = Krb5::new(self.0.0).and_then(|krb5| krb5.destroy_cache(&self.1));
    }
}

/// A credential, and the cache that it refers to.
struct Login {
    credential: Credential,
    cache: Option<Arc<MemoryCache>>,
}

/// The authentication to one server.
pub struct ClientExchange {
    context: Context,
    login: Login,
    target: Name,
    principal: String,
    /// How long the ticket was valid at the start.
    lifetime: Duration,
    /// Whether the server must still prove who it is.
    awaits_proof: bool,
    is_complete: bool,
}

impl Initiator {
    /// This call does not block.
    pub fn new(library: Library, credentials: Credentials) -> Initiator {
        Initiator { library, credentials, fallback: None, tickets: Arc::default() }
    }

    pub(crate) fn or_else(self, fallback: Credentials) -> Initiator {
        Initiator { fallback: Some(fallback), ..self }
    }

    /// The client's principal, with its realm. Gets a TGT with the keytab, or checks that the cache has one.
    pub fn principal(&self) -> Result<String, Error> {
        self.log_in()?.principal()
    }

    /// Fetches and keeps a ticket for `target`, and returns how long it is valid. After a failure, the previous ticket is still used.
    pub fn renew(&self, target: &str) -> Result<Duration, Error> {
        let (exchange, _) = self.begin(self.log_in()?, target, false)?;
        self.keep(target, &exchange);
        Ok(exchange.lifetime)
    }

    /// How long the kept ticket for `target` is valid. This call does not block.
    pub fn remaining(&self, target: &str) -> Option<Duration> {
        self.tickets().get(target)?.remaining()
    }

    /// Begins an exchange, and returns its first token. Asks the KDC only if no valid ticket is kept.
    pub fn start(&self, target: &str, is_mutual: bool) -> Result<(ClientExchange, Vec<u8>), Error> {
        let kept = self
            .tickets()
            .get(target)
            .filter(|ticket| ticket.remaining() >= Some(REMAINING_LIFETIME_MIN))
            .cloned();
        if let Some(cache) = kept.and_then(|ticket| ticket.cache) {
            // With the real keytab, the library would ask the KDC for a new TGT after half of its lifetime.
            let store = [(c"ccache", cache.1.as_bytes()), (c"client_keytab", b"MEMORY:zkctl-empty")];
            let credential = self.library.0.acquire(None, Usage::Initiate, &store)?;
            return self.begin(Login { credential, cache: Some(cache) }, target, is_mutual);
        }
        let (exchange, token) = self.begin(self.log_in()?, target, is_mutual)?;
        self.keep(target, &exchange);
        Ok((exchange, token))
    }

    fn tickets(&self) -> MutexGuard<'_, BTreeMap<String, Ticket>> {
        self.tickets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn keep(&self, target: &str, exchange: &ClientExchange) {
        let ticket =
            Ticket { cache: exchange.login.cache.clone(), expires: SystemTime::now() + exchange.lifetime };
        // The previous cache is destroyed after the lock is released, since that reads krb5.conf.
        let _previous = self.tickets().insert(target.to_owned(), ticket);
    }

    fn log_in(&self) -> Result<Login, Error> {
        let login = self.log_in_with(&self.credentials);
        match &self.fallback {
            Some(fallback) if !login.as_ref().is_ok_and(|login| login.principal().is_ok()) => {
                self.log_in_with(fallback)
            }
            _ => login,
        }
    }

    fn log_in_with(&self, credentials: &Credentials) -> Result<Login, Error> {
        let api = self.library.0;
        match credentials {
            Credentials::Keytab { path, principal } => {
                let keytab = self.library.checked_keytab(path.as_deref(), principal.as_deref())?;
                let cache = Arc::new(MemoryCache::new(self.library));
                let store = [(c"ccache", cache.1.as_bytes()), (c"client_keytab", &keytab)];
                let credential = api.acquire(principal.as_deref(), Usage::Initiate, &store)?;
                Ok(Login { credential, cache: Some(cache) })
            }
            Credentials::TicketCache { name, principal } => {
                Krb5::new(api)?;
                let store = name.as_ref().map(|name| (c"ccache", name.as_bytes()));
                let credential = api.acquire(principal.as_deref(), Usage::Initiate, store.as_slice())?;
                Ok(Login { credential, cache: None })
            }
        }
    }

    fn begin(&self, login: Login, target: &str, is_mutual: bool) -> Result<(ClientExchange, Vec<u8>), Error> {
        let principal = login.principal()?;
        let attempt = |target: &str| {
            let (target, mut context) = (self.library.0.name(target)?, Context::new(self.library.0));
            let first = context.initiate(&login.credential, &target, is_mutual, &[])?;
            Ok::<_, Error>((context, target, first))
        };
        let (usual, other) = self.with_realm(target, &principal)?;
        let (context, target, (is_established, token, lifetime)) =
            attempt(&usual).or_else(|error| other.and_then(|other| attempt(&other).ok()).ok_or(error))?;
        let awaits_proof = !is_established;
        Ok((
            ClientExchange { context, login, target, principal, lifetime, awaits_proof, is_complete: false },
            token,
        ))
    }

    /// The target's principal, and the one to try after it.
    fn with_realm(&self, target: &str, client: &str) -> Result<(String, Option<String>), Error> {
        if target.contains('@') {
            return Ok((target.to_owned(), None));
        }
        let mapped = match target.split_once('/') {
            Some((_, host)) => Krb5::new(self.library.0)?.host_realm(host)?,
            None => String::new(),
        };
        if !mapped.is_empty() {
            return Ok((format!("{target}@{mapped}"), None));
        }
        let own = client.rsplit('@').next().unwrap_or_default();
        let default = self.library.default_realm().unwrap_or_else(|_| own.to_owned());
        Ok((format!("{target}@{default}"), (default != own).then(|| format!("{target}@{own}"))))
    }
}

impl Ticket {
    fn remaining(&self) -> Option<Duration> {
        self.expires.duration_since(SystemTime::now()).ok()
    }
}

impl Login {
    fn principal(&self) -> Result<String, Error> {
        match self.credential.inquire()? {
            (principal, Duration::ZERO) => {
                Err(Error::new(Cause::Expired, format!("the ticket of {principal} has expired")))
            }
            (principal, _) => Ok(principal),
        }
    }
}

impl ClientExchange {
    /// Answers the server's token. The last answer has the client's own principal as the authorization id, as Java's does.
    pub fn step(&mut self, challenge: &[u8]) -> Result<Vec<u8>, Error> {
        let malformed = |why: &str| Error::new(Cause::BadToken, why);
        if self.is_complete || challenge.is_empty() {
            return Err(malformed("the server's answer is not the expected step of the Kerberos exchange"));
        }
        if self.awaits_proof {
            let (is_established, token, _) =
                self.context.initiate(&self.login.credential, &self.target, true, challenge)?;
            self.awaits_proof = !is_established;
            return Ok(token);
        }
        match self.context.verify(challenge).map_err(|error| malformed(&error.detail))?[..] {
            [layers, _, _, _] if layers & NO_LAYER != 0 => {}
            _ => {
                return Err(malformed(
                    "the server requires a SASL security layer, which ZooKeeper does not support",
                ));
            }
        }
        let choice = self.context.wrap(&[&LAYERS, self.principal.as_bytes()].concat())?;
        self.is_complete = true;
        Ok(choice)
    }

    /// Whether `step` has returned the last token.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }
}

impl fmt::Debug for ClientExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientExchange")
    }
}
