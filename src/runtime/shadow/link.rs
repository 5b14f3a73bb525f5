//! Opens a connection to a quorum port, with TLS and SASL if the shadow has credentials for them.

use super::watchdog::{GuardedLink, HEARTBEAT_INTERVAL};
use crate::tls::Keys;
use rustls::ClientConnection;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;
use zkctl_core::auth::digest_md5::{SERVERS, respond};
use zkctl_gssapi::jaas::{JavaProperties, server_property};
use zkctl_gssapi::{Initiator, canonical_name};
use zkctl_proto::config::{HostPort, KerberosSettings, ServerConfig, TlsUse};
use zkctl_proto::jute::Error;
use zkctl_proto::wire::peer_login::{PeerLoginPacket, Progress};
use zkctl_security::{check_names, explain_io};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const CLOSED: &str = "it has closed the connection";

enum Sasl {
    Password { user: String, password: String },
    Kerberos(Box<(Initiator, KerberosSettings)>),
}

/// How the shadow proves that it may join.
pub struct Credentials {
    keys: Option<Arc<Keys>>,
    checks_names: bool,
    sasl: Option<Sasl>,
}

impl Credentials {
    /// Reads the files with which a server of this configuration connects to its peers.
    pub fn load(config: &ServerConfig) -> Result<Credentials, String> {
        let keys = config.tls.with_servers.then(|| Keys::for_use(config, TlsUse::ToServers));
        let jaas_file = config.logins.jaas_file.as_ref().filter(|_| config.logins.peers.logs_in);
        Ok(Credentials {
            keys: keys.transpose().map_err(|failure| failure.message)?,
            checks_names: config.tls.servers.checks_names,
            sasl: jaas_file.map(|file| read_jaas(config, file)).transpose()?,
        })
    }

    /// Why a leader may have closed the connection instead of answering. Apache ZooKeeper tells that only to its own log.
    pub(super) fn likely_refusal(&self) -> &'static str {
        match (&self.keys, &self.sasl) {
            (None, None) => {
                "the server may require TLS (pass --peer-ca and --peer-cert) or SASL (pass --peer-jaas); \
                 check that server's log for the reason"
            }
            (Some(_), None) => {
                "the server may require SASL (pass --peer-jaas) or a certificate for this machine's IP \
                 address; check that server's log for the reason"
            }
            (None, Some(_)) => {
                "the server may require TLS between servers (pass --peer-ca and --peer-cert); check that \
                 server's log for the reason"
            }
            (Some(_), Some(_)) => {
                "the server may require a certificate for this machine's IP address; check that server's log for the reason"
            }
        }
    }
}

fn read_jaas(config: &ServerConfig, named: &str) -> Result<Sasl, String> {
    let java = JavaProperties(&|name| server_property(config, name));
    let name = config.logins.peers.own_section.as_deref().unwrap_or("QuorumLearner");
    let (file, jaas) = java.read(&config.file, named, &[(name, true)])?;
    let missing = || {
        format!("{file}: there is no section {name} with username and password, or with a Krb5LoginModule")
    };
    let section = jaas.section(name).map_err(|problem| problem.to_string())?.ok_or_else(missing)?;
    if let Some(login) = section.kerberos() {
        let initiator = java.library().and_then(|library| java.initiator(library, login));
        let initiator = initiator.map_err(|error| format!("{file}: section {name}: {error}"))?;
        return Ok(Sasl::Kerberos(Box::new((initiator, config.kerberos()))));
    }
    let (user, password) = section.own_login().ok_or_else(missing)?;
    Ok(Sasl::Password { user: user.into(), password: password.into() })
}

pub(super) struct Link {
    pub(super) guard: GuardedLink,
    tls: Option<ClientConnection>,
    has_received: bool,
}

fn connect(place: &HostPort) -> Result<GuardedLink, String> {
    let addresses = (place.host.as_str(), place.port).to_socket_addrs();
    let mut why = "the host name cannot be resolved on this machine";
    for address in addresses.into_iter().flatten() {
        why = match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(tcp) => {
                return GuardedLink::new(tcp)
                    .map_err(|e| format!("the watchdog process cannot be started: {e}"));
            }
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                "the server refuses connections on its quorum port, which is normal for a follower"
            }
            Err(_) => {
                "the server cannot be reached; a firewall may be blocking this machine's access to the quorum port"
            }
        };
    }
    Err(why.into())
}

fn explain(error: io::Error) -> String {
    match error.kind() {
        ErrorKind::InvalidData => explain_io(error).to_string(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "it does not answer".into(),
        _ => CLOSED.into(),
    }
}

impl Link {
    pub(super) fn open(place: &HostPort, credentials: &Credentials) -> Result<Link, String> {
        let link = match &credentials.sasl {
            None => Link::encrypted(place, credentials)?,
            Some(Sasl::Password { user, password }) => {
                let mut link = Link::encrypted(place, credentials)?;
                link.prove_password(user, password)?;
                link
            }
            Some(Sasl::Kerberos(kerberos)) => Link::with_kerberos(place, credentials, kerberos)?,
        };
        link.guard.stream.0.set_read_timeout(Some(HEARTBEAT_INTERVAL)).map_err(explain)?;
        Ok(link)
    }

    fn encrypted(place: &HostPort, credentials: &Credentials) -> Result<Link, String> {
        let mut link = Link { guard: connect(place)?, tls: None, has_received: false };
        let Some(keys) = &credentials.keys else { return Ok(link) };
        let failed = |error: io::Error| match error.kind() {
            ErrorKind::InvalidData => format!("the TLS handshake has failed: {}", explain(error)),
            _ => format!(
                "the TLS handshake has failed: {}; is sslQuorum=true set on that server?",
                explain(error)
            ),
        };
        let mut tls = keys.dial(&place.host).map_err(failed)?;
        while tls.is_handshaking() {
            tls.complete_io(&mut link.guard.stream).map_err(failed)?;
        }
        if credentials.checks_names {
            let shown =
                tls.peer_certificates().and_then(<[_]>::first).ok_or("it has shown no certificate")?;
            check_names(shown, std::slice::from_ref(&place.host))?;
        }
        link.tls = Some(tls);
        Ok(link)
    }

    fn with_kerberos(
        place: &HostPort,
        credentials: &Credentials,
        kerberos: &(Initiator, KerberosSettings),
    ) -> Result<Link, String> {
        let (initiator, settings) = kerberos;
        let failed = |error| format!("Kerberos authentication has failed: {error}");
        let host = match settings.canonicalizes_hosts {
            true => canonical_name(&place.host).map_err(failed)?,
            false => place.host.clone(),
        };
        // The KDC is asked first: the leader accepts no follower while it waits for this authentication.
        let (mut exchange, token) = initiator.start(&settings.target(&host), false).map_err(failed)?;
        let mut link = Link::encrypted(place, credentials)?;
        let mut answer = link.exchange(token)?;
        while !exchange.is_complete() {
            answer = link.exchange(exchange.step(&answer.token).map_err(failed)?)?;
        }
        Ok(link)
    }

    fn prove_password(&mut self, user: &str, password: &str) -> Result<(), String> {
        let challenge = self.exchange(Vec::new())?.token;
        let nonce = format!("{:x}", super::random()?);
        let (answer, proof) = respond(SERVERS, (user, password), &nonce, &challenge)
            .ok_or("the server's SASL challenge cannot be parsed")?;
        if self.exchange(answer)?.token != proof {
            return Err("the server did not prove that it knows the password".into());
        }
        Ok(())
    }

    /// Sends a SASL token, and waits for the answer.
    fn exchange(&mut self, token: Vec<u8>) -> Result<PeerLoginPacket, String> {
        const NO_SASL: &str =
            "the server does not answer SASL; is quorum.auth.enableSasl=true set on that server?";
        let (mut request, mut answer, mut buffer) = (Vec::new(), Vec::new(), [0; 4096]);
        PeerLoginPacket { progress: Progress::GoesOn, token }.encode(&mut request);
        self.send(&request)?;
        loop {
            match self.receive(&mut buffer)? {
                [] => return Err(NO_SASL.into()),
                bytes => answer.extend_from_slice(bytes),
            }
            match PeerLoginPacket::decode(&answer) {
                Ok(Some((packet, _))) if packet.progress == Progress::Failed => {
                    return Err("the server has refused the SASL credentials: the password must be in the \
                        QuorumServer section of that server's JAAS file, and a Kerberos principal must name \
                        a member's host"
                        .into());
                }
                Ok(Some((packet, _))) => return Ok(packet),
                Err(Error::Short(_)) => {}
                _ => return Err(NO_SASL.into()),
            }
        }
    }

    pub(super) fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        let sent = match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.guard.stream).write_all(bytes),
            None => self.guard.stream.write_all(bytes),
        };
        sent.map_err(explain)
    }

    /// The next bytes; none if the read has timed out.
    pub(super) fn receive<'a>(&mut self, buffer: &'a mut [u8]) -> Result<&'a [u8], String> {
        const TLS_ALERT: [u8; 2] = [0x15, 0x03];
        let read = match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.guard.stream).read(buffer),
            None => self.guard.stream.read(buffer),
        };
        match read {
            Ok(0) => Err(CLOSED.into()),
            Ok(_) if !self.has_received && buffer.starts_with(&TLS_ALERT) => {
                Err("that server requires TLS between servers; pass --peer-ca and --peer-cert".into())
            }
            Ok(length) => {
                self.has_received = true;
                Ok(&buffer[..length])
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(&[]),
            Err(error) if !self.has_received && error.kind() == ErrorKind::InvalidData => Err(format!(
                "{}; the certificate must be signed by a CA that the servers trust, and must list this \
                 machine's IP address as a subject alternative name",
                explain(error)
            )),
            Err(error) => Err(explain(error)),
        }
    }
}
