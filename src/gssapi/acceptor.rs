//! The server's side of SASL GSSAPI.

use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use super::error::{Cause, Error};
use super::ffi::{Context, Credential, Usage};
use super::key_version::without_key_version;
use super::library::{Library, plain};

/// The bit for "no security layer".
pub(crate) const NO_LAYER: u8 = 1;
/// The layers that are offered or chosen, and Java's buffer size, which has no meaning without a layer.
pub(crate) const LAYERS: [u8; 4] = [NO_LAYER, 1, 0, 0];

/// Authenticates clients with a keytab. It never asks a KDC, and reads the keytab for each client, so a rotated key takes effect at once.
#[derive(Clone, Debug)]
pub struct Acceptor(Arc<Keys>);

#[derive(Debug)]
struct Keys {
    library: Library,
    keytab: Vec<u8>,
    principal: Option<String>,
    replay_cache: Vec<u8>,
}

/// A client that has proved who it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    /// The client's principal, with its realm.
    pub principal: String,
    /// The principal that the ticket was for.
    pub service: String,
    /// The identity that the client asks for. Nothing vouches for it, and it may be empty.
    pub authorization_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerStep {
    /// A token for the client, which must answer it.
    Challenge(Vec<u8>),
    Done(Authenticated),
}

/// The authentication of one client.
pub struct ServerExchange(State);

enum State {
    New(Acceptor),
    /// The client wanted mutual authentication, and has been sent the proof.
    Proved(Context),
    Offered(Context),
    Ended,
}

impl Acceptor {
    /// Checks the keytab (`None`: the default one) and creates the file of the replay cache. Without a `principal`, tickets for every
    /// principal of the keytab are accepted.
    pub fn new(
        library: Library,
        keytab: Option<&Path>,
        principal: Option<&str>,
        replay_cache: &Path,
    ) -> Result<Acceptor, Error> {
        let keytab = library.checked_keytab(keytab, principal)?;
        File::options().append(true).create(true).mode(0o600).open(replay_cache).map_err(|error| {
            Error::new(Cause::ReplayCache, format!("{}: {}", replay_cache.display(), plain(&error)))
        })?;
        let path = replay_cache.as_os_str().as_bytes();
        let principal = principal.map(str::to_owned);
        let mut keys = Keys { library, keytab, principal, replay_cache: [b"file2:", path].concat() };
        if keys.credential().is_err() {
            // Before 1.18, the library takes only a name, and keeps the file in KRB5RCACHEDIR or /var/tmp.
            let name = path.iter().map(|byte| if *byte == b'/' { b'_' } else { *byte });
            keys.replay_cache = b"dfl:zkctl".iter().copied().chain(name).collect();
            keys.credential()?;
        }
        Ok(Acceptor(Arc::new(keys)))
    }

    /// Begins an exchange. This call does not block.
    pub fn start(&self) -> ServerExchange {
        ServerExchange(State::New(self.clone()))
    }
}

impl Keys {
    fn credential(&self) -> Result<Credential, Error> {
        let store = [(c"keytab", &self.keytab[..]), (c"rcache", &self.replay_cache[..])];
        self.library.0.acquire(self.principal.as_deref(), Usage::Accept, &store).map_err(|error| match error
            .cause
        {
            // The library's "no credentials": the file has been removed, or replaced by one that this user may not read.
            Cause::NoTicket => {
                let keytab =
                    String::from_utf8_lossy(self.keytab.strip_prefix(b"FILE:").unwrap_or(&self.keytab));
                Error::new(Cause::KeytabUnreadable, format!("{keytab}: {}", error.detail))
            }
            _ => error,
        })
    }

    /// Verifies the client's ticket. The token is empty unless the client wants mutual authentication.
    fn accept(&self, token: &[u8]) -> Result<(Context, Vec<u8>), Error> {
        self.accept_as_it_is(token).or_else(|error| {
            // As in Java, the highest version stands in for one that the keytab lacks.
            let lacks_key = matches!(error.cause, Cause::UnknownKeyVersion | Cause::EncryptionType);
            match without_key_version(token).filter(|_| lacks_key).map(|token| self.accept_as_it_is(&token)) {
                Some(Err(Error { cause: Cause::WrongKey | Cause::EncryptionType, .. })) | None => Err(error),
                // The session key's type was refused, after the first attempt had entered the replay cache.
                Some(Err(Error { cause: Cause::Replay, .. })) if error.cause == Cause::EncryptionType => {
                    Err(error)
                }
                Some(outcome) => outcome,
            }
        })
    }

    fn accept_as_it_is(&self, token: &[u8]) -> Result<(Context, Vec<u8>), Error> {
        let foreign = || Error::new(Cause::BadToken, "the first token is not a Kerberos 5 token");
        if token.first() != Some(&0x60) {
            return Err(foreign());
        }
        let mut context = Context::new(self.library.0);
        match context.accept(&self.credential()?, token) {
            Ok((true, proof)) => Ok((context, proof)),
            // The library has no credential for another mechanism, such as SPNEGO.
            Ok((false, _)) | Err(Error { cause: Cause::NoTicket, .. }) => Err(foreign()),
            Err(error) => Err(error),
        }
    }
}

impl ServerExchange {
    /// Takes the client's next token. After an error or `Done`, every token is refused.
    pub fn step(&mut self, token: &[u8]) -> Result<ServerStep, Error> {
        let malformed = |why: &str| Error::new(Cause::BadToken, why);
        let mut context = match std::mem::replace(&mut self.0, State::Ended) {
            State::New(acceptor) => {
                let (context, proof) = acceptor.0.accept(token)?;
                if !proof.is_empty() {
                    self.0 = State::Proved(context);
                    return Ok(ServerStep::Challenge(proof));
                }
                context
            }
            State::Proved(context) if token.is_empty() => context,
            State::Proved(_) => {
                return Err(malformed(
                    "the client's reply to the server's authentication token should be empty, but contains data",
                ));
            }
            State::Offered(mut context) => {
                let choice = context.verify(token).map_err(|error| malformed(&error.detail))?;
                let [NO_LAYER, _, _, _, id @ ..] = &choice[..] else {
                    return Err(malformed(
                        "the client requests a SASL security layer, which ZooKeeper does not support",
                    ));
                };
                let id = str::from_utf8(id).map_err(|_| malformed("the authorization id is not UTF-8"))?;
                let (principal, service) = context.principals()?;
                return Ok(ServerStep::Done(Authenticated {
                    principal,
                    service,
                    authorization_id: id.into(),
                }));
            }
            State::Ended => return Err(malformed("the authentication has already ended")),
        };
        let offer = context.wrap(&LAYERS)?;
        self.0 = State::Offered(context);
        Ok(ServerStep::Challenge(offer))
    }
}
