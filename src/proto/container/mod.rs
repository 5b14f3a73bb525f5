//! The container dialects: how the variables and directories of the official, the Confluent and the Bitnami image of ZooKeeper become
//! a configuration. Start with [`decide`].
//!
//! Deliberately absent: reading and writing the files (`runtime::container`).

mod bitnami;
mod choice;
#[cfg(test)]
mod choice_tests;
mod claims;
mod confluent;
mod mounts;
mod official;
mod reading;
#[cfg(test)]
mod tests;
mod typos;
mod variables;
mod whitelist;

pub use choice::{Choice, decide};
pub use mounts::{Mounts, Storage};
pub use reading::{Config, Database, Files, SCRIPTS};
pub use variables::{Variables, command_environment};

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The key that names the JAAS file.
pub const JAAS: &str = "java.security.auth.login.config";

/// The directory of the control socket, if this process runs in the zkctl image. It also holds `zoo.cfg`, or a link to it.
pub fn run_dir() -> Option<PathBuf> {
    std::env::var_os("ZKCTL_RUN_DIR").filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// Chooses the advice of a message. A container has no inventory, so most of the operator's commands do not work there.
pub fn advice(on_a_host: &'static str, in_a_container: &'static str) -> &'static str {
    if run_dir().is_some() { in_a_container } else { on_a_host }
}

/// The image whose interface a container has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Official,
    Confluent,
    Bitnami,
}

/// The files that variables stand for. It has no `Debug`: both may hold passwords.
pub struct Generated {
    pub zoo_cfg: String,
    pub jaas: Option<String>,
}

/// Lines of a zoo.cfg, in which a later value of a key replaces the earlier one. As in the images, values are not escaped.
#[derive(Default)]
struct Lines(Vec<(String, String)>);

impl Lines {
    fn set(&mut self, key: &str, value: &str) {
        self.0.retain(|(known, _)| known != key);
        self.0.push((key.into(), value.trim().into()));
    }

    /// Applies a table of variable, key and default. An empty default writes no line.
    fn set_all(&mut self, variables: &Variables, table: &[(&str, &str, &str)]) {
        for (name, key, default) in table {
            if let Some(value) = variables.get(name).or(Some(*default).filter(|value| !value.is_empty())) {
                self.set(key, value);
            }
        }
    }

    fn text(&self) -> String {
        self.0.iter().map(|(key, value)| format!("{key}={value}\n")).collect()
    }
}

impl Dialect {
    pub const ALL: [Dialect; 3] = [Dialect::Official, Dialect::Confluent, Dialect::Bitnami];

    /// Its value of `ZKCTL_DIALECT`.
    pub fn name(self) -> &'static str {
        match self {
            Dialect::Official => "official",
            Dialect::Confluent => "confluent",
            Dialect::Bitnami => "bitnami",
        }
    }

    /// The uid and gid to which a server that was started as root drops.
    pub fn user(self) -> (u32, u32) {
        if self == Dialect::Bitnami { (1001, 0) } else { (1000, 1000) }
    }

    /// Where the image has its configuration.
    pub fn config_file(self, variables: &Variables) -> PathBuf {
        match self {
            Dialect::Official => {
                let dir = variables.get("ZOOCFGDIR").or(variables.get("ZOO_CONF_DIR"));
                Path::new(dir.unwrap_or("/conf")).join(variables.get("ZOOCFG").unwrap_or("zoo.cfg"))
            }
            Dialect::Confluent => "/etc/kafka/zookeeper.properties".into(),
            Dialect::Bitnami => "/opt/bitnami/zookeeper/conf/zoo.cfg".into(),
        }
    }

    /// Whether an existing configuration file takes precedence over the variables.
    pub(crate) fn keeps_config(self, variables: &Variables) -> bool {
        self != Dialect::Confluent || !confluent::has_port(variables)
    }

    /// The `dataDir` of a generated configuration.
    pub(crate) fn data_dir(self, variables: &Variables) -> &str {
        match self {
            Dialect::Official => variables.get("ZOO_DATA_DIR").unwrap_or("/data"),
            Dialect::Confluent => "/var/lib/zookeeper/data",
            Dialect::Bitnami => "/bitnami/zookeeper/data",
        }
    }

    /// The directories at or below which only users of this image mount something.
    fn mount_points(self) -> &'static [&'static str] {
        match self {
            Dialect::Official => &["/data", "/datalog", "/conf"],
            Dialect::Confluent => &["/var/lib/zookeeper", "/etc/zookeeper/secrets", "/etc/kafka"],
            Dialect::Bitnami => &["/bitnami", "/opt/bitnami"],
        }
    }

    /// The variables that the image reads, but for Bitnami's `ZOO_CFG_*`.
    fn names(self) -> &'static [String] {
        static NAMES: LazyLock<[Vec<String>; 3]> =
            LazyLock::new(|| [official::names(), confluent::names(), bitnami::names()]);
        &NAMES[self as usize]
    }

    /// Whether this image reads a variable, or the file that it names.
    fn reads(self, name: &str) -> bool {
        let is_setting = self == Dialect::Bitnami && bitnami::setting_of(name).is_some();
        is_setting
            || self.names().iter().any(|known| known == name || name.strip_suffix("_FILE") == Some(known))
    }

    /// How many of the variables only this image reads.
    fn evidence(self, variables: &Variables) -> usize {
        // Confluent's image does not start without a port, so its other variables are left over from elsewhere.
        if self == Dialect::Confluent && !confluent::has_port(variables) {
            return 0;
        }
        let is_own = |name: &&str| Dialect::ALL.iter().all(|other| other.reads(name) == (*other == self));
        let syntax =
            variables.get("ZOO_SERVERS").map(|list| match list.trim_start().starts_with("server.") {
                true => Dialect::Official,
                false => Dialect::Bitnami,
            });
        variables.names().filter(is_own).count() + usize::from(syntax == Some(self))
    }

    /// Checks what the image demands even if its configuration is mounted.
    ///
    /// # Errors
    /// Which variable is missing or wrong.
    pub(crate) fn check(self, variables: &Variables) -> Result<(), String> {
        if self == Dialect::Bitnami { bitnami::check(variables) } else { Ok(()) }
    }

    /// Translates the variables.
    ///
    /// # Errors
    /// Which variable is missing or wrong. Most values are checked later, as lines of zoo.cfg.
    pub fn generate(self, variables: &Variables) -> Result<Generated, String> {
        let mut lines = Lines::default();
        lines.set("dataDir", self.data_dir(variables));
        let mut jaas = None;
        match self {
            Dialect::Official => official::translate(variables, &mut lines)?,
            Dialect::Confluent => confluent::translate(variables, &mut lines)?,
            Dialect::Bitnami => jaas = bitnami::translate(variables, &mut lines)?,
        }
        Ok(Generated { zoo_cfg: lines.text(), jaas })
    }

    /// The variable with the server's id.
    pub fn id_variable(self) -> &'static str {
        match self {
            Dialect::Official => "ZOO_MY_ID",
            Dialect::Confluent => "ZOOKEEPER_SERVER_ID",
            Dialect::Bitnami => "ZOO_SERVER_ID",
        }
    }

    /// The JVM flags that come before those of the user. As in Apache ZooKeeper the admin port is open on all addresses, so it gets no
    /// web UI, which would show znodes to anyone who reaches it.
    pub fn default_flags(self, variables: &Variables) -> String {
        let admin = "-Dzookeeper.admin.enableServer=true -Dzookeeper.admin.serverAddress=0.0.0.0 -Dzkctl.admin.webUi=false";
        match variables.get(confluent::WHITELIST).filter(|_| self == Dialect::Confluent) {
            Some(words) => {
                format!(
                    "{admin} -Dzookeeper.4lw.commands.whitelist={}",
                    words.replace(char::is_whitespace, "")
                )
            }
            None => admin.into(),
        }
    }

    /// The variables with JVM flags, in the order in which a JVM reads them.
    fn flag_variables(self) -> impl Iterator<Item = &'static str> {
        let own: &[&str] = match self {
            Dialect::Confluent => &["KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_OPTS", "EXTRA_ARGS"],
            _ => &["SERVER_JVMFLAGS", "JVMFLAGS"],
        };
        ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"].iter().chain(own).chain(&["_JAVA_OPTIONS"]).copied()
    }

    /// The JVM flags in the variables.
    pub fn jvm_flags(self, variables: &Variables) -> String {
        self.flag_variables().filter_map(|name| variables.get(name)).collect::<Vec<_>>().join(" ")
    }

    /// The value of `ZKCTL_LOG` for the image's log level, if a known one is set.
    pub fn log_level(self, variables: &Variables) -> Option<&'static str> {
        let name = match self {
            Dialect::Official => "ZOO_LOG4J_PROP",
            Dialect::Confluent => "ZOOKEEPER_LOG4J_ROOT_LOGLEVEL",
            Dialect::Bitnami => "ZOO_LOG_LEVEL",
        };
        match variables.get(name)?.split(',').next()?.trim().to_ascii_lowercase().as_str() {
            "off" | "fatal" | "error" => Some("error"),
            "warn" => Some("warn"),
            "info" => Some("info"),
            "debug" => Some("debug"),
            "trace" | "all" => Some("trace"),
            _ => None,
        }
    }

    /// The SASL users to whom a new database's `/`, `/zookeeper` and `/zookeeper/quota` are restricted; none for an open one.
    pub fn root_users(self, variables: &Variables) -> Vec<&str> {
        if self == Dialect::Bitnami { bitnami::root_users(variables) } else { Vec::new() }
    }
}
