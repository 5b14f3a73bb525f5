//! The variables of `bitnami/zookeeper`, with the defaults of its last free images.

use super::{Lines, Variables};

type Table = &'static [(&'static str, &'static str, &'static str)];

pub(super) const DEFAULT_WHITELIST: &str = "srvr, mntr";

/// Variable, key and default.
const SETTINGS: Table = &[
    ("ZOO_DATA_LOG_DIR", "dataLogDir", ""),
    ("ZOO_PORT_NUMBER", "clientPort", "2181"),
    ("ZOO_TICK_TIME", "tickTime", "2000"),
    ("ZOO_INIT_LIMIT", "initLimit", "10"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "5"),
    ("ZOO_PRE_ALLOC_SIZE", "preAllocSize", "65536"),
    ("ZOO_SNAPCOUNT", "snapCount", "100000"),
    ("ZOO_MAX_CNXNS", "maxCnxns", "0"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", "60"),
    ("ZOO_MAX_SESSION_TIMEOUT", "maxSessionTimeout", "40000"),
    ("ZOO_AUTOPURGE_INTERVAL", "autopurge.purgeInterval", "0"),
    ("ZOO_AUTOPURGE_RETAIN_COUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist", DEFAULT_WHITELIST),
    ("ZOO_ADMIN_SERVER_ADDRESS", "admin.serverAddress", ""),
    ("ZOO_ADMIN_SERVER_PORT_NUMBER", "admin.serverPort", "8080"),
    ("ZOO_PEER_TYPE", "peerType", ""),
];

/// Those whose `yes` and `no` become `true` and `false`.
const SWITCHES: Table = &[
    ("ZOO_ENABLE_ADMIN_SERVER", "admin.enableServer", "yes"),
    ("ZOO_RECONFIG_ENABLED", "reconfigEnabled", "no"),
    ("ZOO_LISTEN_ALLIPS_ENABLED", "quorumListenOnAllIPs", "no"),
];

/// Switches, and the lines that each adds. A line without a variable is fixed.
const FEATURES: [(&str, Table); 5] = [
    (
        "ZOO_ENABLE_AUTH",
        &[("", "authProvider.1", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider")],
    ),
    (
        "ZOO_ENABLE_QUORUM_AUTH",
        &[
            ("", "quorum.auth.enableSasl", "true"),
            ("", "quorum.auth.learnerRequireSasl", "true"),
            ("", "quorum.auth.serverRequireSasl", "true"),
        ],
    ),
    (
        "ZOO_ENABLE_PROMETHEUS_METRICS",
        &[
            (
                "",
                "metricsProvider.className",
                "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
            ),
            ("ZOO_PROMETHEUS_METRICS_PORT_NUMBER", "metricsProvider.httpPort", "7000"),
        ],
    ),
    (
        "ZOO_TLS_CLIENT_ENABLE",
        &[
            ("ZOO_TLS_PORT_NUMBER", "secureClientPort", "3181"),
            ("ZOO_TLS_CLIENT_AUTH", "ssl.clientAuth", "need"),
            ("ZOO_TLS_CLIENT_KEYSTORE_FILE", "ssl.keyStore.location", ""),
            ("ZOO_TLS_CLIENT_KEYSTORE_PASSWORD", "ssl.keyStore.password", ""),
            ("ZOO_TLS_CLIENT_KEYSTORE_TYPE", "ssl.keyStore.type", ""),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_FILE", "ssl.trustStore.location", ""),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD", "ssl.trustStore.password", ""),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_TYPE", "ssl.trustStore.type", ""),
        ],
    ),
    (
        "ZOO_TLS_QUORUM_ENABLE",
        &[
            ("", "sslQuorum", "true"),
            ("ZOO_TLS_QUORUM_CLIENT_AUTH", "ssl.quorum.clientAuth", "need"),
            ("ZOO_TLS_QUORUM_KEYSTORE_FILE", "ssl.quorum.keyStore.location", ""),
            ("ZOO_TLS_QUORUM_KEYSTORE_PASSWORD", "ssl.quorum.keyStore.password", ""),
            ("ZOO_TLS_QUORUM_KEYSTORE_TYPE", "ssl.quorum.keyStore.type", ""),
            ("ZOO_TLS_QUORUM_TRUSTSTORE_FILE", "ssl.quorum.trustStore.location", ""),
            ("ZOO_TLS_QUORUM_TRUSTSTORE_PASSWORD", "ssl.quorum.trustStore.password", ""),
            ("ZOO_TLS_QUORUM_TRUSTSTORE_TYPE", "ssl.quorum.trustStore.type", ""),
        ],
    ),
];

/// One kind of SASL authentication: its switch, and the JAAS section and variables' prefix of each side.
struct Sasl {
    switch: &'static str,
    server: (&'static str, &'static str),
    client: (&'static str, &'static str),
}

const SASL: [Sasl; 2] = [
    Sasl { switch: "ZOO_ENABLE_AUTH", server: ("Server", "ZOO_SERVER"), client: ("Client", "ZOO_CLIENT") },
    Sasl {
        switch: "ZOO_ENABLE_QUORUM_AUTH",
        server: ("QuorumServer", "ZOO_QUORUM_SERVER"),
        client: ("QuorumLearner", "ZOO_QUORUM_LEARNER"),
    },
];

const OTHERS: &[&str] = &[
    "ALLOW_ANONYMOUS_LOGIN",
    "ALLOW_EMPTY_PASSWORD",
    "JVMFLAGS",
    "SERVER_JVMFLAGS",
    "ZOO_FIPS_MODE",
    "ZOO_HC_TIMEOUT",
    "ZOO_HEAP_SIZE",
    "ZOO_LOG_LEVEL",
    "ZOO_SERVERS",
    "ZOO_SERVER_ID",
];

pub(super) fn names() -> Vec<String> {
    let rows = SETTINGS.iter().chain(SWITCHES).chain(FEATURES.iter().flat_map(|(_, table)| *table));
    let fixed = rows.map(|(name, ..)| name).chain(FEATURES.iter().map(|(name, _)| name)).chain(OTHERS);
    let credentials = SASL.iter().flat_map(|Sasl { server: (_, server), client: (_, client), .. }| {
        [(server, "USERS"), (server, "PASSWORDS"), (client, "USER"), (client, "PASSWORD")]
            .map(|(prefix, rest)| format!("{prefix}_{rest}"))
    });
    fixed.filter(|name| !name.is_empty()).map(|name| (*name).to_owned()).chain(credentials).collect()
}

/// The key of a variable `ZOO_CFG_*`. `ZOO_CFG_EXTRA` is the official image's.
pub(super) fn setting_of(name: &str) -> Option<String> {
    let key = name.strip_prefix("ZOO_CFG_").filter(|key| !matches!(*key, "" | "EXTRA" | "EXTRA_FILE"));
    key.map(|key| key.replace('_', "."))
}

/// The switch without which a variable has no effect. That of a switch is itself.
pub(super) fn switch_of(name: &str) -> Option<&'static str> {
    let is_account = |sasl: &&Sasl| {
        [sasl.server.1, sasl.client.1].iter().any(|start| name.starts_with(&format!("{start}_")))
    };
    let feature =
        FEATURES.iter().find(|(switch, table)| *switch == name || table.iter().any(|row| row.0 == name));
    feature.map(|(switch, _)| *switch).or(SASL.iter().find(is_account).map(|sasl| sasl.switch))
}

/// What the image's entry point exports.
pub(super) fn environment() -> Vec<(&'static str, &'static str)> {
    let others = [
        ("ZOO_BASE_DIR", "/opt/bitnami/zookeeper"),
        ("ZOO_BIN_DIR", "/opt/bitnami/zookeeper/bin"),
        ("ZOO_CONF_DIR", "/opt/bitnami/zookeeper/conf"),
        ("ZOO_CONF_FILE", "/opt/bitnami/zookeeper/conf/zoo.cfg"),
        ("ZOO_DATA_DIR", "/bitnami/zookeeper/data"),
        ("ZOO_LOG_DIR", "/opt/bitnami/zookeeper/logs"),
        ("ZOO_VOLUME_DIR", "/bitnami/zookeeper"),
    ];
    SETTINGS.iter().map(|(name, _, default)| (*name, *default)).chain(others).collect()
}

pub(super) fn is_yes(value: &str) -> bool {
    ["yes", "true", "1"].iter().any(|word| word.eq_ignore_ascii_case(value.trim()))
}

fn is_on(variables: &Variables, name: &str) -> bool {
    variables.get(name).is_some_and(is_yes)
}

fn list<'a>(variables: &'a Variables, name: &str) -> Vec<&'a str> {
    let entries = variables.get(name).unwrap_or_default().split([',', ';', ' ', '\t', '\r', '\n']);
    entries.filter(|entry| !entry.is_empty()).collect()
}

pub(super) fn check(variables: &Variables) -> Result<(), String> {
    let choices = ["ZOO_ENABLE_AUTH", "ALLOW_ANONYMOUS_LOGIN", "ALLOW_EMPTY_PASSWORD"];
    if choices.iter().any(|name| is_on(variables, name)) {
        return Ok(());
    }
    Err("no authentication is configured; set ZOO_ENABLE_AUTH=yes with ZOO_SERVER_USERS and ZOO_SERVER_PASSWORDS, or \
         ALLOW_ANONYMOUS_LOGIN=yes to let every client in"
        .into())
}

pub(super) fn root_users(variables: &Variables) -> Vec<&str> {
    let is_first = variables.get("ZOO_SERVER_ID").is_none_or(|id| id.trim().parse() == Ok(1));
    if is_first && is_on(variables, "ZOO_ENABLE_AUTH") {
        list(variables, "ZOO_SERVER_USERS")
    } else {
        Vec::new()
    }
}

/// Adds the lines of zoo.cfg. Returns the JAAS file, if one is needed.
pub(super) fn translate(variables: &Variables, lines: &mut Lines) -> Result<Option<String>, String> {
    lines.set_all(variables, SETTINGS);
    for (name, key, default) in SWITCHES {
        lines.set(key, &is_yes(variables.get(name).unwrap_or(default)).to_string());
    }
    lines.set("electionPortBindRetry", "0");
    servers(variables, lines)?;
    for (_, table) in FEATURES.iter().filter(|(switch, _)| is_on(variables, switch)) {
        lines.set_all(variables, table);
    }
    for (name, key) in variables.names().filter_map(|name| Some((name, setting_of(name)?))) {
        lines.set_all(variables, &[(name, &key, "")]);
    }
    let kinds = SASL.iter().filter(|sasl| is_on(variables, sasl.switch));
    let jaas = kinds.map(|sasl| sasl.sections(variables)).collect::<Result<String, String>>()?;
    Ok(Some(jaas).filter(|jaas| !jaas.is_empty()))
}

/// Translates `HOST:PORT:PORT[:ROLE][::ID]`. A list of one means a standalone server.
fn servers(variables: &Variables, lines: &mut Lines) -> Result<(), String> {
    let entries = list(variables, "ZOO_SERVERS");
    let port = variables.get("ZOO_PORT_NUMBER").unwrap_or("2181");
    let mut ids = Vec::new();
    for (entry, position) in entries.iter().zip(1u64..) {
        let given = entry.rsplit_once("::").and_then(|(address, id)| Some((address, id.parse().ok()?)));
        let (address, id) = given.unwrap_or((entry, position));
        if address.contains('=') || address.matches(':').count() < 2 {
            return Err(format!(
                "ZOO_SERVERS: `{entry}` is not valid; write HOST:2888:3888 or HOST:2888:3888::ID, or set \
                 ZKCTL_DIALECT=official to use the syntax of the official image"
            ));
        }
        if ids.contains(&id) {
            return Err(format!(
                "ZOO_SERVERS: two servers have the id {id}; end each entry with its own ::ID"
            ));
        }
        ids.push(id);
        if entries.len() > 1 {
            lines.set(&format!("server.{id}"), &format!("{address};{port}"));
        }
    }
    Ok(())
}

impl Sasl {
    fn sections(&self, variables: &Variables) -> Result<String, String> {
        let Sasl { switch, server: (server_section, server), client: (client_section, client) } = self;
        let [users, passwords] =
            ["USERS", "PASSWORDS"].map(|rest| list(variables, &format!("{server}_{rest}")));
        if users.len() != passwords.len() {
            return Err(format!(
                "{server}_USERS has {} entries and {server}_PASSWORDS has {}; give each user one password. Commas, \
                 semicolons and spaces separate the entries",
                users.len(),
                passwords.len()
            ));
        }
        let accounts = users.iter().zip(passwords).map(|(user, password)| (format!("user_{user}"), password));
        let mut text = section(server_section, accounts);
        match ["USER", "PASSWORD"].map(|rest| variables.get(&format!("{client}_{rest}"))) {
            [Some(user), Some(password)] => {
                text += &section(client_section, [("username".into(), user), ("password".into(), password)]);
            }
            // Only zkCli.sh uses this section.
            _ if *client_section == "Client" => {}
            _ => return Err(format!("{switch} needs {client}_USER and {client}_PASSWORD")),
        }
        Ok(text)
    }
}

fn section<'a>(name: &str, options: impl IntoIterator<Item = (String, &'a str)>) -> String {
    let quoted =
        |text: &str| format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"));
    let option = |(key, value): (String, &str)| format!("\n  {}={}", quoted(&key), quoted(value));
    let options: String = options.into_iter().map(option).collect();
    format!("{name} {{\n  org.apache.zookeeper.server.auth.DigestLoginModule required{options};\n}};\n")
}
