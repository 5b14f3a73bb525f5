//! The variables of the official `zookeeper` image.

use super::{Lines, Variables};

/// Variable, key and default.
const SETTINGS: &[(&str, &str, &str)] = &[
    ("ZOO_DATA_LOG_DIR", "dataLogDir", "/datalog"),
    ("ZOO_TICK_TIME", "tickTime", "2000"),
    ("ZOO_INIT_LIMIT", "initLimit", "5"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "2"),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval", "0"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", "60"),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled", "true"),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer", "true"),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist", ""),
];

const OTHERS: &[&str] = &[
    "JVMFLAGS",
    "SERVER_JVMFLAGS",
    "ZOO_CFG_EXTRA",
    "ZOO_CONF_DIR",
    "ZOO_DATA_DIR",
    "ZOO_LOG4J_PROP",
    "ZOO_LOG_DIR",
    "ZOO_MY_ID",
    "ZOO_PORT",
    "ZOO_SERVERS",
];

pub(super) fn names() -> Vec<String> {
    SETTINGS.iter().map(|(name, ..)| name).chain(OTHERS).map(|name| (*name).to_owned()).collect()
}

/// The `ENV` of the image.
pub(super) fn environment() -> Vec<(&'static str, &'static str)> {
    let others = [("ZOO_CONF_DIR", "/conf"), ("ZOO_DATA_DIR", "/data"), ("ZOO_LOG_DIR", "/logs")];
    SETTINGS.iter().map(|(name, _, default)| (*name, *default)).chain(others).collect()
}

pub(super) fn translate(variables: &Variables, lines: &mut Lines) -> Result<(), String> {
    lines.set_all(variables, SETTINGS);
    let port = variables.get("ZOO_PORT").unwrap_or("2181").trim();
    let alone = format!("server.1=localhost:2888:3888;{port}");
    let servers = variables.get("ZOO_SERVERS").unwrap_or(&alone);
    // The images of ZooKeeper 3.4 wrote this line, so the server lines of their users have no client port.
    if !servers.contains(';') {
        lines.set("clientPort", port);
    }
    for entry in servers.split_whitespace() {
        let (key, value) = entry.split_once('=').ok_or_else(|| {
            format!(
                "ZOO_SERVERS: `{entry}` is not a server line; write server.ID=HOST:2888:3888;2181, or set \
                 ZKCTL_DIALECT=bitnami to use the syntax of the Bitnami image"
            )
        })?;
        lines.set(key, value);
    }
    for entry in variables.get("ZOO_CFG_EXTRA").unwrap_or_default().split_whitespace() {
        // A word without a value is a key, as for Java. The server warns of it.
        let (key, value) = entry.split_once(['=', ':']).unwrap_or((entry, ""));
        lines.set(key, value);
    }
    Ok(())
}
