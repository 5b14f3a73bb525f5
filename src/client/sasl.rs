//! SASL authentication of a connection: by Kerberos, or by a mechanism of one challenge, such as DIGEST-MD5, which the caller supplies.
//!
//! `Login` does no socket I/O, so the load generator's connections use it too.

use std::fmt;
use std::io::ErrorKind;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;

use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;

use super::connection::{packet, read_frame};
use super::ensemble_check::EnsembleCheck;
use super::operations::body;
use super::stream::Stream;
use zkctl_gssapi::{Cause, ClientExchange, Initiator};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::request::AuthPacket;

type Respond = dyn Fn(&[u8]) -> Option<(Vec<u8>, Vec<u8>)> + Send + Sync;
type Target = dyn Fn(&str) -> String + Send + Sync;

const WRONG_PASSWORD: &str = "the server did not accept the username and password";

/// All that a client presents on each of its connections, and what it demands of the server.
#[derive(Clone, Default)]
pub struct Authentication {
    pub sasl: Option<Sasl>,
    /// `SCHEME:CREDENTIALS` for `addauth`.
    pub identities: Vec<String>,
    /// `None` if any server that answers will do. The load generator does not run this check.
    pub ensemble: Option<EnsembleCheck>,
}

impl Authentication {
    pub(super) fn auth_bodies(&self) -> impl Iterator<Item = Vec<u8>> {
        let identities = self.identities.iter().filter_map(|line| line.split_once(':'));
        identities.map(|(scheme, auth)| body(|out| AuthPacket { scheme, auth: auth.as_bytes() }.encode(out)))
    }

    /// For the load generator: begins the exchange that follows `done` others, and returns its first request. `None` after the last.
    pub(super) fn begin(
        &self,
        done: usize,
        server: SocketAddr,
    ) -> Result<Option<(Login, Vec<u8>)>, SaslError> {
        if let (Some(sasl), 0) = (&self.sasl, done) {
            let known = sasl.hosts.iter().find(|(address, _)| *address == server);
            let host = known.map_or_else(|| server.ip().to_string(), |(_, host)| host.clone());
            return Login::begin(sasl, &host, false).map(Some);
        }
        let body = self.auth_bodies().nth(done - usize::from(self.sasl.is_some()));
        Ok(body.map(|body| (Login::Identity, packet(xid::AUTH, OpCode::Auth, &body))))
    }
}

/// A SASL mechanism with a user's credentials, for `Client::connect_as` and `Client::open_as`. The module `client::sasl` has
/// DIGEST-MD5 and Kerberos.
#[derive(Clone)]
pub struct Sasl {
    mechanism: Mechanism,
    /// The hosts of the addresses that the load generator connects to.
    hosts: Arc<[(SocketAddr, String)]>,
}

#[derive(Clone)]
enum Mechanism {
    Password(Arc<Respond>),
    Kerberos(Initiator, Arc<Target>),
}

impl fmt::Debug for Sasl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sasl")
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum SaslError {
    /// The connection ended before the server had judged the credentials.
    #[error("the connection was lost during SASL")]
    Lost,
    #[error("SASL authentication failed: {0}")]
    Refused(&'static str),
    #[error("the server refuses the identity given with --auth")]
    IdentityRefused,
    /// The client has no ticket for the server, or cannot verify its answer.
    #[error("SASL authentication failed: {0}{advice}", advice = kinit_advice(.0.cause))]
    Kerberos(zkctl_gssapi::Error),
}

fn kinit_advice(cause: Cause) -> &'static str {
    if matches!(cause, Cause::NoTicket | Cause::Expired) { "; run kinit" } else { "" }
}

impl Sasl {
    /// `respond` gets the server's challenge. It returns the answer and the proof that the server must then send, or `None` if the
    /// challenge is not of its mechanism.
    pub fn new(respond: impl Fn(&[u8]) -> Option<(Vec<u8>, Vec<u8>)> + Send + Sync + 'static) -> Sasl {
        Sasl { mechanism: Mechanism::Password(Arc::new(respond)), hosts: Arc::default() }
    }

    /// Kerberos, with mutual authentication. `target` gives a server's principal for its host in the server list, and may block.
    #[doc(hidden)]
    pub fn kerberos(initiator: Initiator, target: impl Fn(&str) -> String + Send + Sync + 'static) -> Sasl {
        Sasl { mechanism: Mechanism::Kerberos(initiator, Arc::new(target)), hosts: Arc::default() }
    }

    /// For the load generator, which connects to addresses: `servers` are its `HOST:PORT`s, each with the host whose principal it has.
    #[doc(hidden)]
    pub fn with_hosts(self, servers: impl Iterator<Item = (String, String)>) -> Sasl {
        let addresses = |(server, host): (String, String)| {
            server.to_socket_addrs().into_iter().flatten().map(move |address| (address, host.clone()))
        };
        Sasl { hosts: servers.flat_map(addresses).collect(), ..self }
    }

    pub(super) fn is_kerberos(&self) -> bool {
        matches!(self.mechanism, Mechanism::Kerberos(..))
    }

    /// `renews` fetches a new Kerberos ticket even if one is kept.
    pub(super) async fn authenticate(
        &self,
        stream: &mut Stream,
        host: &str,
        renews: bool,
    ) -> Result<(), SaslError> {
        let (sasl, host) = (self.clone(), host.to_owned());
        let begun = spawn_blocking(move || Login::begin(&sasl, &host, renews)).await;
        let (mut login, mut request) = begun.map_err(|_| SaslError::Lost)??;
        loop {
            let exchange = async {
                stream.write_all(&request).await?;
                stream.flush().await?;
                read_frame(stream).await
            };
            let reply = match exchange.await {
                Ok(reply) => reply,
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Err(login.on_close()),
                Err(_) => return Err(SaslError::Lost),
            };
            match login.on_reply(&reply)? {
                Some(next) => request = next,
                None => return Ok(()),
            }
        }
    }
}

/// An authentication that is under way, by what it waits for.
pub(super) enum Login {
    Challenge(Arc<Respond>),
    /// The server must send this, to show that it knows the password.
    Proof(Vec<u8>),
    Kerberos(Box<ClientExchange>),
    /// The answer to `addauth`.
    Identity,
}

fn request(token: &[u8]) -> Vec<u8> {
    packet(0, OpCode::Sasl, &body(|out| jute::put_buffer(out, token)))
}

impl Login {
    /// Also returns the first request. With Kerberos it blocks on files, and on the KDC if there is no ticket yet.
    fn begin(sasl: &Sasl, host: &str, renews: bool) -> Result<(Login, Vec<u8>), SaslError> {
        match &sasl.mechanism {
            Mechanism::Password(respond) => Ok((Login::Challenge(Arc::clone(respond)), request(&[]))),
            Mechanism::Kerberos(initiator, target) => {
                let target = target(host);
                if renews {
                    initiator.renew(&target).map_err(SaslError::Kerberos)?;
                }
                let (exchange, token) = initiator.start(&target, true).map_err(SaslError::Kerberos)?;
                Ok((Login::Kerberos(Box::new(exchange)), request(&token)))
            }
        }
    }

    /// What it means that the server has closed the connection. It may do so instead of refusing a password.
    pub(super) fn on_close(&self) -> SaslError {
        if matches!(self, Login::Proof(_)) { SaslError::Refused(WRONG_PASSWORD) } else { SaslError::Lost }
    }

    /// Takes a reply. Returns the next request, or `None` when the connection is authenticated.
    pub(super) fn on_reply(&mut self, reply: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        let mut reader = Reader::new(reply);
        let is_ok = ReplyHeader::read(&mut reader).is_ok_and(|header| header.err.is_ok());
        let token = reader.buffer().ok().flatten().filter(|token| is_ok && !token.is_empty());
        let answer = match (&mut *self, token) {
            (Login::Identity, _) if is_ok => return Ok(None),
            (Login::Identity, _) => return Err(SaslError::IdentityRefused),
            (Login::Challenge(respond), token) => {
                let answer = token.and_then(|challenge| respond(challenge));
                let (answer, proof) =
                    answer.ok_or(SaslError::Refused("the server has no users with passwords"))?;
                *self = Login::Proof(proof);
                answer
            }
            (Login::Proof(proof), Some(shown)) if shown == proof.as_slice() => return Ok(None),
            (Login::Proof(_), Some(_)) => {
                return Err(SaslError::Refused("the server failed to prove that it knows the password"));
            }
            (Login::Proof(_), None) => return Err(SaslError::Refused(WRONG_PASSWORD)),
            (Login::Kerberos(exchange), None) if is_ok && exchange.is_complete() => return Ok(None),
            (Login::Kerberos(exchange), Some(token)) => exchange.step(token).map_err(SaslError::Kerberos)?,
            (Login::Kerberos(_), None) => {
                return Err(SaslError::Refused(
                    "the server did not accept the Kerberos ticket; its log says why",
                ));
            }
        };
        Ok(Some(request(&answer)))
    }
}
