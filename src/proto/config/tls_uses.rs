//! Which stores a TLS connection uses. Since Apache ZooKeeper 3.10, that depends on which side has opened it (ZOOKEEPER-5070).

use super::keys::Setting;
use super::server::ServerConfig;
use super::tls::{Store, TlsSettings};

/// The stores that replace `keyStore` or `trustStore` in one direction. A store without a location replaces nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DirectedStores {
    /// `server.trustStore.*`: the CAs of incoming connections.
    incoming_trust: Store,
    /// `client.keyStore.*`: the identity on outgoing connections.
    outgoing_key: Store,
}

impl DirectedStores {
    /// Applies a key that begins with `prefix`. Returns whether it is one of these settings.
    pub(super) fn apply(&mut self, prefix: &str, s: &mut Setting<'_>) -> bool {
        let (store, name) = match s.key.strip_prefix(prefix).and_then(|key| key.rsplit_once('.')) {
            Some(("server.trustStore", name)) => (&mut self.incoming_trust, name),
            Some(("client.keyStore", name)) => (&mut self.outgoing_key, name),
            _ => return false,
        };
        match (name, s.value) {
            ("location", "") => store.location.clear(),
            ("passwordPath", "") => store.password_path.clear(),
            _ => return store.apply(name, s),
        }
        true
    }
}

/// One side of one kind of TLS connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsUse {
    FromClients,
    /// A tool on the server's host connects to the client port.
    AsClient,
    FromServers,
    ToServers,
}

impl TlsUse {
    /// The uses for which a server with this configuration needs keys.
    pub fn needed(config: &ServerConfig) -> Vec<TlsUse> {
        let mut uses = Vec::new();
        if config.secure_client.is_some() || config.tls.client_port_accepts {
            uses.push(TlsUse::FromClients);
        }
        if config.tls.accepts_servers() {
            uses.push(TlsUse::FromServers);
            if TlsUse::ToServers.settings(config) != TlsUse::FromServers.settings(config) {
                uses.push(TlsUse::ToServers);
            }
        }
        uses
    }

    /// How the names of its settings begin.
    pub fn prefix(self) -> &'static str {
        match self {
            TlsUse::FromClients | TlsUse::AsClient => "ssl.",
            TlsUse::FromServers | TlsUse::ToServers => "ssl.quorum.",
        }
    }

    pub fn settings(self, config: &ServerConfig) -> TlsSettings {
        let (mut settings, directed) = match self {
            TlsUse::FromClients | TlsUse::AsClient => (config.tls.clients.clone(), &config.client_stores),
            TlsUse::FromServers | TlsUse::ToServers => (config.tls.servers.clone(), &config.server_stores),
        };
        let (store, replacement) = match self {
            TlsUse::FromClients | TlsUse::FromServers => {
                (&mut settings.trust_store, &directed.incoming_trust)
            }
            TlsUse::AsClient | TlsUse::ToServers => (&mut settings.key_store, &directed.outgoing_key),
        };
        if !replacement.location.is_empty() {
            store.clone_from(replacement);
        }
        settings
    }

    /// The setting that this use lacks, and why it is needed.
    pub(super) fn missing(self, config: &ServerConfig) -> Option<(String, &'static str)> {
        let settings = self.settings(config);
        let (mut key, why) = settings.missing(self.prefix())?;
        let shared = if self.prefix() == "ssl." { &config.tls.clients } else { &config.tls.servers };
        if settings.trust_store != shared.trust_store {
            key = key.replace("trustStore", "server.trustStore");
        }
        if settings.key_store != shared.key_store {
            key = key.replace("keyStore", "client.keyStore");
        }
        Some((key, why))
    }
}
