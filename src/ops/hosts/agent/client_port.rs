//! Connects to a node's client port from its own host. On a TLS-only port, the server's certificate is used as the
//! client certificate.

use std::fs::File;
use std::io::ErrorKind;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use super::probe::srvr_answer;
use super::protocol::{Answer, NO_ANSWER, NodeSpec};
use super::relay::Relay;
use super::state::{self, State};
use super::{Charset, Srvr, apache, read_config};
use zkctl_client::{ClientError, Options, ServerList, Tls, WordError, connect_with_cause, four_letter_word};
use zkctl_proto::config::{ServerConfig, TlsSettings, TlsUse, escaped};
use zkctl_proto::text::Kind;
use zkctl_proto::wire::errcode::ErrorCode;

/// Address and TLS settings of a server's client port.
pub struct ClientPort {
    /// Needed for a relay; a server in a container has none.
    node: Option<NodeSpec>,
    pub(super) host: String,
    pub(super) port: u16,
    /// `None` if the port accepts plaintext; an error if the server's certificate cannot be read.
    tls: Option<Result<Tls, String>>,
    /// Set once the server has closed a direct connection, and answered through a relay.
    relay: OnceLock<Relay>,
}

impl ClientPort {
    /// Takes the address from the running server, else from the deployed zoo.cfg, else from the inventory.
    pub(super) fn of(node: &NodeSpec, state: Option<&State>, zoo_cfg: Option<&str>) -> ClientPort {
        let local = |bind: Option<String>| bind.unwrap_or_else(|| "127.0.0.1".into());
        let running = state.and_then(|state| Some((state.bind.clone(), state.client_port?, state.only_tls)));
        let deployed = || {
            let (client, only_tls) = apache::client_of(&apache::configuration(zoo_cfg)?)?;
            Some((client.address, client.port, only_tls))
        };
        let (bind, port, only_tls) =
            running.or_else(deployed).unwrap_or_else(|| (node.bind.clone(), node.ports[0], false));
        let tls = only_tls.then(|| {
            // The key store is named in zoo.cfg, so read that file if the caller did not.
            let text = zoo_cfg.map(str::to_owned).or_else(|| read_config(node.zoo_cfg()).ok());
            as_server(text.and_then(|text| client_tls(&text, state)))
        });
        ClientPort { node: Some(node.clone()), host: local(bind), port, tls, relay: OnceLock::new() }
    }

    /// Like `of`, reading the server's state and zoo.cfg from disk.
    pub(super) fn now(node: &NodeSpec) -> ClientPort {
        let zoo_cfg = read_config(node.zoo_cfg()).ok();
        ClientPort::of(node, state::running(node).as_ref(), zoo_cfg.as_deref())
    }

    /// The port that `config` names, at `host`.
    pub fn at(host: String, config: &ServerConfig) -> Option<ClientPort> {
        let port = config.client.as_ref().or(config.secure_client.as_ref())?.port;
        let tls = config.client.is_none().then(|| as_server(Some(TlsUse::AsClient.settings(config))));
        Some(ClientPort { node: None, host, port, tls, relay: OnceLock::new() })
    }

    pub(super) fn only_tls(&self) -> bool {
        self.tls.is_some()
    }

    fn tls(&self) -> Result<Option<&Tls>, String> {
        self.tls.as_ref().map(|tls| tls.as_ref().map_err(Clone::clone)).transpose()
    }

    /// Sends a four-letter word and returns the response.
    pub async fn word(&self, word: &str, within: Duration) -> Result<String, WordError> {
        let tls = self.tls().map_err(|why| WordError::Other(std::io::Error::other(why)))?;
        let (host, port) = self.address();
        let direct = four_letter_word(&host, port, tls, word, within).await;
        if was_closed(&direct)
            && self.relay.get().is_none()
            && let Some(node) = &self.node
            && let Ok(relay) = Relay::to(node, &host, port).await
        {
            let (host, port) = (relay.address.ip().to_string(), relay.address.port());
            let relayed = four_letter_word(&host, port, tls, word, within).await;
            if relayed.as_ref().is_ok_and(|text| !text.is_empty()) {
                let _ = self.relay.set(relay);
                return relayed;
            }
        }
        direct
    }

    fn address(&self) -> (String, u16) {
        match self.relay.get() {
            Some(relay) => (relay.address.ip().to_string(), relay.address.port()),
            None => (self.host.clone(), self.port),
        }
    }

    /// Sends `srvr` and parses the response.
    pub(super) async fn ask(&self, within: Duration) -> Answer {
        answer_to_srvr(self.word("srvr", within).await)
    }

    pub(super) fn options(&self) -> Result<Options, String> {
        Ok(Options { tls: self.tls()?.cloned(), ..Options::default() })
    }

    pub(super) fn servers(&self) -> ServerList {
        ServerList { servers: vec![self.address()], chroot: String::new() }
    }

    /// Opens a session and commits an empty write, since opening a local session needs no quorum. Returns the time, in
    /// ms.
    pub async fn open_session(&self, within: Duration) -> Result<u64, String> {
        let begun = Instant::now();
        let options =
            Options { open: within, connect: within, retry: Duration::from_millis(20), ..self.options()? };
        let opened = connect_with_cause(self.servers().servers, options, None).await;
        let client = opened.map_err(|failure| match failure.error {
            ClientError::TimedOut { ms, last } => format!("no session opened within {ms} ms: {last}"),
            other => format!("no session opened: {other}"),
        })?;
        let write = tokio::time::timeout(within, client.write_nothing()).await;
        match write {
            Ok(Ok(()) | Err(ClientError::Server(ErrorCode::NOAUTH))) => {}
            // With `enforce.auth.enabled` the write is rejected, so the open session is the only evidence available.
            Ok(Err(ClientError::Server(ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH))) => {}
            Ok(Err(why)) => return Err(format!("a write failed: {why}")),
            Err(_) => return Err(format!("no write was acknowledged within {} ms", within.as_millis())),
        }
        let took = begun.elapsed().as_millis() as u64;
        let _ = tokio::time::timeout(within, client.close()).await;
        Ok(took)
    }

    /// Asks for the server's charset in a session of its own.
    pub(super) async fn charset(&self, srvr: &Srvr, within: Duration) -> Option<Charset> {
        let options = Options { open: within, connect: within, ..self.options().ok()? };
        let client = connect_with_cause(self.servers().servers, options, None).await.ok()?;
        let charset = Charset::ask(&client, srvr, within).await;
        let _ = tokio::time::timeout(within, client.close()).await;
        charset
    }

    /// Whether the server closes the connection instead of opening a session.
    pub(super) async fn refuses_sessions(&self, within: Duration) -> bool {
        let Ok(options) = self.options() else { return false };
        let options = Options { open: within, connect: within, retry: within, ..options };
        match connect_with_cause(self.servers().servers, options, None).await {
            Ok(client) => {
                let _ = tokio::time::timeout(within, client.close()).await;
                false
            }
            Err(failure) => failure.refuses_sessions,
        }
    }
}

/// Whether the server closed the connection without a byte, as it does beyond its limits.
fn was_closed(said: &Result<String, WordError>) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, NotConnected, UnexpectedEof};
    match said {
        Ok(text) => text.is_empty(),
        Err(WordError::Other(error)) => {
            matches!(
                error.kind(),
                BrokenPipe | ConnectionAborted | ConnectionReset | NotConnected | UnexpectedEof
            )
        }
        Err(WordError::Refused | WordError::TimedOut(_)) => false,
    }
}

/// The TLS settings of the client port. A JVM may have them on its command line, and with paths relative to its directory.
fn client_tls(zoo_cfg: &str, state: Option<&State>) -> Option<TlsSettings> {
    let jvm = state.filter(|state| state.engine.profile().runs_on_jvm).map(|state| state.pid);
    let lines = jvm.into_iter().flat_map(apache::jvm_settings).filter(|(key, _)| key.starts_with("ssl."));
    let lines: String =
        lines.map(|(key, value)| format!("{}={}\n", escaped(&key), escaped(&value))).collect();
    let mut settings = TlsUse::AsClient.settings(&apache::static_settings(Some(&(lines + zoo_cfg)))?);
    for path in [&mut settings.key_store.location, &mut settings.trust_store.location] {
        if let Some(pid) = jvm.filter(|_| !path.is_empty() && !path.starts_with('/')) {
            *path = format!("/proc/{pid}/cwd/{path}");
        }
    }
    Some(settings)
}

/// Client TLS with the server's own certificate. Hostname verification is off: it need not cover the local address.
fn as_server(settings: Option<TlsSettings>) -> Result<Tls, String> {
    let settings = settings.ok_or("its zoo.cfg cannot be read")?;
    let settings = TlsSettings { checks_names: false, ..settings };
    let read = |path: &str| Kind::KeyStore.read_bytes(File::open(path)?);
    Tls::load(&settings, &|path| read(path).map_err(|e| format!("cannot read {path}: {e}")))
}

/// Sends `srvr` to a plaintext client port and parses the response.
pub async fn ask(host: &str, port: u16, within: Duration) -> Answer {
    answer_to_srvr(four_letter_word(host, port, None, "srvr", within).await)
}

pub(crate) fn answer_to_srvr(said: Result<String, WordError>) -> Answer {
    match said {
        _ if was_closed(&said) => Answer::Silent(NO_ANSWER.into()),
        Err(WordError::Refused) => Answer::Refused,
        Err(error) => Answer::Silent(error.to_string()),
        Ok(text) => srvr_answer(&text),
    }
}
