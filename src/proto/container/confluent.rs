//! The variables of `confluentinc/cp-zookeeper`.

use super::{Lines, Variables};

/// That image ignores this variable, although many compose files set it.
pub(super) const WHITELIST: &str = "ZOOKEEPER_4LW_COMMANDS_WHITELIST";

/// Variables without the prefix `ZOOKEEPER_`, and their keys.
const SETTINGS: &[(&str, &str)] = &[
    ("CLIENT_PORT", "clientPort"),
    ("CLIENT_PORT_ADDRESS", "clientPortAddress"),
    ("CLIENT_PORT_UNIFICATION", "client.portUnification"),
    ("SECURE_CLIENT_PORT", "secureClientPort"),
    ("TICK_TIME", "tickTime"),
    ("INIT_LIMIT", "initLimit"),
    ("SYNC_LIMIT", "syncLimit"),
    ("ADMIN_COMMAND_URL", "admin.commandURL"),
    ("ADMIN_ENABLE_SERVER", "admin.enableServer"),
    ("ADMIN_IDLE_TIMEOUT", "admin.idleTimeout"),
    ("ADMIN_SERVER_ADDRESS", "admin.serverAddress"),
    ("ADMIN_SERVER_PORT", "admin.serverPort"),
    ("AUTH_PROVIDER_SASL", "authProvider.sasl"),
    ("AUTH_PROVIDER_X509", "authProvider.x509"),
    ("AUTOPURGE_PURGE_INTERVAL", "autopurge.purgeInterval"),
    ("AUTOPURGE_SNAP_RETAIN_COUNT", "autopurge.snapRetainCount"),
    ("CNX_TIMEOUT", "cnxTimeout"),
    ("ELECTION_ALG", "electionAlg"),
    ("FORCE_SYNC", "forceSync"),
    ("FSYNC_WARNING_THRESHOLDMS", "fsync.warningthresholdms"),
    ("GLOBAL_OUTSTANDING_LIMIT", "globalOutstandingLimit"),
    ("JUTE_MAX_BUFFER", "jute.maxbuffer"),
    ("LEADER_SERVES", "leaderServes"),
    ("MAX_CLIENT_CNXNS", "maxClientCnxns"),
    ("MAX_SESSION_TIMEOUT", "maxSessionTimeout"),
    ("MIN_SESSION_TIMEOUT", "minSessionTimeout"),
    ("PRE_ALLOC_SIZE", "preAllocSize"),
    ("QUORUM_LISTEN_ON_ALL_IPS", "quorumListenOnAllIPs"),
    ("SERVER_CNXN_FACTORY", "serverCnxnFactory"),
    ("SKIP_ACL", "skipACL"),
    ("SNAP_COUNT", "snapCount"),
    ("SSL_AUTH_PROVIDER", "ssl.authProvider"),
    ("SSL_QUORUM", "sslQuorum"),
    ("SYNC_ENABLED", "syncEnabled"),
    ("X509_AUTHENTICATION_PROVIDER_SUPER_USER", "X509AuthenticationProvider.superUser"),
];

/// Those that follow `SSL_` and `SSL_QUORUM_`.
const TLS: &[(&str, &str)] = &[
    ("CIPHER_SUITES", "ciphersuites"),
    ("CLIENT_AUTH", "clientAuth"),
    ("CONTEXT_SUPPLIER_CLASS", "context.supplier.class"),
    ("CRL", "crl"),
    ("ENABLED_PROTOCOLS", "enabledProtocols"),
    ("HANDSHAKE_DETECTION_TIMEOUT_MILLIS", "handshakeDetectionTimeoutMillis"),
    ("HOSTNAME_VERIFICATION", "hostnameVerification"),
    ("KEYSTORE_LOCATION", "keyStore.location"),
    ("KEYSTORE_PASSWORD", "keyStore.password"),
    ("KEYSTORE_TYPE", "keyStore.type"),
    // The image spells it so.
    ("OCPS", "ocsp"),
    ("TRUSTSTORE_LOCATION", "trustStore.location"),
    ("TRUSTSTORE_PASSWORD", "trustStore.password"),
    ("TRUSTSTORE_TYPE", "trustStore.type"),
];

/// Lists with semicolons, whose entries are numbered from 1.
const LISTS: [(&str, &str); 3] =
    [("ZOOKEEPER_SERVERS", "server"), ("ZOOKEEPER_GROUPS", "group"), ("ZOOKEEPER_WEIGHTS", "weight")];

/// Those that give no line of zoo.cfg, or one that Apache's server does not read either.
const OTHERS: &[&str] = &[
    "KAFKA_OPTS",
    WHITELIST,
    "ZOOKEEPER_CLIENT_CNXN_SOCKET",
    "ZOOKEEPER_LOG4J_LOGGERS",
    "ZOOKEEPER_LOG4J_ROOT_LOGLEVEL",
    "ZOOKEEPER_SERVER_CNXN_SOCKET",
    "ZOOKEEPER_SERVER_ID",
    "ZOOKEEPER_TOOLS_LOG4J_LOGLEVEL",
    "ZOOKEEPER_TRACE_FILE",
];

/// Each variable with its key.
fn settings() -> impl Iterator<Item = (String, String)> {
    let with = |table: &'static [(&str, &str)], of_name: &'static str, of_key: &'static str| {
        table.iter().map(move |(name, key)| (format!("ZOOKEEPER_{of_name}{name}"), format!("{of_key}{key}")))
    };
    with(SETTINGS, "", "").chain(with(TLS, "SSL_", "ssl.")).chain(with(TLS, "SSL_QUORUM_", "ssl.quorum."))
}

pub(super) fn names() -> Vec<String> {
    let others = LISTS.iter().map(|(name, _)| name).chain(OTHERS).map(|name| (*name).to_owned());
    settings().map(|(name, _)| name).chain(others).collect()
}

pub(super) fn has_port(variables: &Variables) -> bool {
    variables.get("ZOOKEEPER_CLIENT_PORT").or(variables.get("ZOOKEEPER_SECURE_CLIENT_PORT")).is_some()
}

pub(super) fn translate(variables: &Variables, lines: &mut Lines) -> Result<(), String> {
    if !has_port(variables) {
        return Err("set ZOOKEEPER_CLIENT_PORT, commonly to 2181, or ZOOKEEPER_SECURE_CLIENT_PORT".into());
    }
    lines.set("dataLogDir", "/var/lib/zookeeper/log");
    if variables.get("ZOOKEEPER_SERVERS").is_some() {
        let missing = "ZOOKEEPER_SERVERS needs ZOOKEEPER_SERVER_ID: set ZOOKEEPER_SERVER_ID to this server's position \
            in the list, counting from 1";
        variables.get("ZOOKEEPER_SERVER_ID").ok_or(missing)?;
        lines.set("initLimit", "10");
        lines.set("syncLimit", "5");
    }
    for (name, key) in settings() {
        lines.set_all(variables, &[(&name, &key, "")]);
    }
    for (name, key) in LISTS {
        let entries = variables.get(name).unwrap_or_default().split(';').zip(1..);
        for (entry, number) in entries.filter(|(entry, _)| !entry.trim().is_empty()) {
            lines.set(&format!("{key}.{number}"), entry);
        }
    }
    Ok(())
}
