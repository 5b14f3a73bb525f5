//! What variables and mounted files say about members, authentication, ACLs and TLS. No container starts without one of these claims.

use std::fmt;
use std::path::{Path, PathBuf};

use super::reading::{Author, Config, Files, Reading, SCRIPTS, Settings, author, defines, entries, id_of};
use super::{Dialect, Variables, bitnami};
use crate::config::names_members;
use crate::ids::Sid;

/// Switches that keep clients or servers out. No other setting of the topic stands in for one of them.
pub(super) const GATES: [&str; 7] = [
    "enforce.auth.enabled",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "secureClientPort",
    "sessionRequireClientSASLAuth",
    "sslQuorum",
];
/// Variables that only clients in the container read, or that zkctl sets.
pub(super) const OF_CLIENTS: [&str; 5] = [
    "CLIENT_JVMFLAGS",
    "ZKCTL_JVM_FLAGS",
    "ZOOKEEPER_SASL_ENABLED",
    "ZOO_CLIENT_PASSWORD",
    "ZOO_CLIENT_USER",
];

/// A compose file's list of variables and an env file keep these in the value.
pub(super) const QUOTES: [char; 2] = ['"', '\''];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Members,
    Authentication,
    Acls,
    Tls,
}

impl Topic {
    pub(super) fn name(self) -> &'static str {
        match self {
            Topic::Members => "members",
            Topic::Authentication => "authentication",
            Topic::Acls => "ACLs",
            Topic::Tls => "TLS",
        }
    }
}

/// The topic of a key or a variable, by its name.
pub(super) fn topic(name: &str) -> Option<Topic> {
    let lower = name.to_ascii_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| lower.contains(word));
    if lower.starts_with("sasl.client") || lower == "client.secure" {
        None
    } else if names_members(name) {
        Some(Topic::Members)
    } else if has(&["skipacl", "_acl"]) {
        Some(Topic::Acls)
    } else if has(&["ssl", "tls", "https", "secure", "keystore", "truststore", "unification"]) {
        Some(Topic::Tls)
    } else if has(&["auth", "sasl", "jaas", "kerberos", "krb5", "superuser", "_users", "_passwords"]) {
        Some(Topic::Authentication)
    } else {
        None
    }
}

pub(super) fn is_off(value: &str) -> bool {
    let value = value.trim().trim_matches(QUOTES);
    ["false", "no", "0", "off", "none", "disabled"].iter().any(|word| word.eq_ignore_ascii_case(value))
}

/// The member list without client ports and default roles. It is empty for a standalone server.
fn members(settings: &Settings) -> Settings {
    let plain = |(key, value): (&String, &String)| {
        let peer = value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        (key.clone(), peer.trim_end_matches(":participant").to_owned())
    };
    let all: Settings =
        settings.iter().filter(|(key, _)| names_members(key) && *key != "peerType").map(plain).collect();
    let servers = all.keys().filter(|key| key.starts_with("server.")).count();
    if servers > 1 || all.contains_key("dynamicConfigFile") { all } else { Settings::new() }
}

impl Reading {
    /// Whether the server has peers, or may have by its dynamic configuration.
    pub(super) fn is_ensemble(&self) -> bool {
        !members(&self.settings).is_empty()
    }
}

/// How many `HOST:PORT:PORT` a value holds.
fn peers_in(value: &str) -> usize {
    let is_peer = |entry: &&str| {
        let parts: Vec<&str> = entry.rsplit(']').next().unwrap_or_default().split(':').skip(1).collect();
        parts.windows(2).any(|two| two.iter().all(|port| port.parse::<u16>().is_ok()))
    };
    value.split(|c: char| c.is_whitespace() || ",;".contains(c)).filter(is_peer).count()
}

/// What must hold of a reading that does not read the claim's source.
enum Need {
    Members(Settings),
    /// Any peers. This is asked of the dialect that reads the variable too.
    Ensemble,
    Id(Sid),
    /// The same, but the dialect's own variable may overrule it.
    UnknownId(Sid),
    Setting(String, String),
    /// Any setting of the topic. This is asked of the dialect that reads the variable too.
    Topic,
    /// Nothing else will do.
    Reader,
}

enum Source {
    /// A variable that stands for lines of zoo.cfg, or for an id.
    Variable(String),
    Flags(String),
    Config(PathBuf),
    Script(PathBuf),
}

/// One thing that a variable or a file demands. It is shown without values, which may be passwords.
pub(super) struct Claim {
    source: Source,
    topic: Option<Topic>,
    need: Need,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::Variable(name) | Source::Flags(name) => f.write_str(name)?,
            Source::Config(file) | Source::Script(file) => file.display().fmt(f)?,
        }
        write!(f, " ({})", self.topic.map_or("unreadable", Topic::name))
    }
}

impl Claim {
    /// Whether the dialect's image has this variable.
    pub(super) fn belongs_to(&self, dialect: Dialect) -> bool {
        matches!(&self.source, Source::Variable(name) | Source::Flags(name) if dialect.reads(name))
    }

    pub(super) fn names_members(&self) -> bool {
        self.topic == Some(Topic::Members)
    }

    fn is_read_by(&self, reading: &Reading) -> bool {
        let dialect = reading.dialect;
        match &self.source {
            Source::Variable(name) => {
                let is_translated =
                    reading.author == Author::Nobody && !matches!(self.need, Need::Ensemble | Need::Topic);
                dialect.reads(name) && (reading.overrides || is_translated || name == dialect.id_variable())
            }
            Source::Flags(name) => dialect.flag_variables().any(|own| own == name),
            Source::Config(file) => matches!(&reading.config, Ok(Config::File(own)) if own == file),
            Source::Script(file) => reading.scripts.as_deref() == file.parent(),
        }
    }

    pub(super) fn is_met_by(&self, reading: &Reading) -> bool {
        let settings = &reading.settings;
        // A reconfig has replaced the members with which the server began.
        let has_moved_on = matches!(reading.author, Author::Zkctl | Author::Command)
            && settings.contains_key("dynamicConfigFile");
        let is_on = |(key, value): (&String, &String)| topic(key) == self.topic && !is_off(value);
        self.is_read_by(reading)
            || match &self.need {
                Need::Members(wanted) => members(settings) == *wanted || has_moved_on,
                Need::Ensemble => reading.is_ensemble(),
                Need::UnknownId(_) if reading.wanted_id().is_some() => true,
                Need::Id(id) | Need::UnknownId(id) => !reading.is_ensemble() || reading.id() == *id,
                // A provider is known by its class, and the key is free.
                Need::Setting(key, class) if key.starts_with("authProvider.") => {
                    settings.iter().any(|(key, own)| key.starts_with("authProvider.") && own == class)
                }
                Need::Setting(key, value) => match settings.get(key) {
                    Some(own) => {
                        own == value
                            || own.eq_ignore_ascii_case("true") && bitnami::is_yes(value)
                            || is_off(own) && is_off(value)
                    }
                    None => is_off(value) && !key.ends_with("Provider.enabled") || value == "participant",
                },
                Need::Topic => settings.iter().any(is_on),
                Need::Reader => false,
            }
    }
}

type Needs = Vec<(Option<Topic>, Need)>;

fn needs_of_settings(settings: Settings) -> Needs {
    let list = Some(members(&settings)).filter(|list| !list.is_empty());
    let is_single = |key: &str| !names_members(key) || key == "peerType";
    let single = settings.into_iter().filter(|(key, _)| is_single(key) && topic(key).is_some());
    let single = single.map(|(key, value)| (topic(&key), Need::Setting(key, value)));
    list.map(|list| (Some(Topic::Members), Need::Members(list))).into_iter().chain(single).collect()
}

/// What a variable demands that at least one dialect reads.
fn needs_of_known(name: &str, value: &str, all: &Variables) -> Needs {
    if Dialect::ALL.iter().any(|dialect| dialect.id_variable() == name) {
        return id_of(value).map(|id| (Some(Topic::Members), Need::Id(id))).into_iter().collect();
    }
    if name.starts_with("ALLOW_") {
        let forbids = name == "ALLOW_ANONYMOUS_LOGIN" && !bitnami::is_yes(value);
        return forbids.then_some((Some(Topic::Authentication), Need::Topic)).into_iter().collect();
    }
    if let Some(switch) = bitnami::switch_of(name) {
        let need = match all.get(switch) {
            Some(on) if bitnami::is_yes(on) => Need::Reader,
            Some(off) if is_off(off) => return Needs::new(),
            None if name.ends_with("_CLIENT_AUTH") && is_off(value) => return Needs::new(),
            // The switch is forgotten or misspelled.
            _ => Need::Topic,
        };
        return topic(switch).map(|topic| (Some(topic), need)).into_iter().collect();
    }
    // The variable alone, in the first dialect that understands it.
    let least = [("ZOOKEEPER_CLIENT_PORT", "2181"), ("ZOOKEEPER_SERVER_ID", "1"), (name, value)];
    let alone = Variables::new(least.map(|(name, value)| (name.into(), value.into())));
    let readers = Dialect::ALL.into_iter().filter(|dialect| dialect.reads(name));
    let translation = readers.filter_map(|dialect| dialect.generate(&alone).ok()).next();
    let mut needs = needs_of_settings(translation.map(|text| entries(&text.zoo_cfg)).unwrap_or_default());
    if ["ZOOKEEPER_GROUPS", "ZOOKEEPER_WEIGHTS"].contains(&name) {
        needs.push((Some(Topic::Members), Need::Reader));
    }
    needs.extend((peers_in(value) > 1).then_some((Some(Topic::Members), Need::Ensemble)));
    needs
}

/// What a variable seems to demand that no image reads. `peers` is how many servers all such variables name.
fn need_of_unknown(name: &str, value: &str, peers: usize) -> Option<(Option<Topic>, Need)> {
    let letters = |text: &str| text.replace(['_', '.'], "").to_ascii_lowercase();
    let rest = letters(name.split_once('_')?.1);
    if peers > 1 && peers_in(value) > 0 {
        Some((Some(Topic::Members), Need::Ensemble))
    } else if ["id", "myid", "serverid", "nodeid"].contains(&rest.as_str()) {
        Some((Some(Topic::Members), Need::UnknownId(id_of(value)?)))
    } else if is_off(value) {
        None
    } else if let Some(gate) = GATES.iter().find(|gate| letters(gate) == rest) {
        Some((topic(gate), Need::Setting((*gate).into(), value.trim().into())))
    } else if rest.contains("skipacl") {
        Some((Some(Topic::Acls), Need::Topic))
    } else {
        // Other ACLs come with authentication.
        let topic = topic(name).map(|topic| if topic == Topic::Acls { Topic::Authentication } else { topic });
        Some((Some(topic?), Need::Topic))
    }
}

fn of_variables(given: &Variables, files: &dyn Files) -> Vec<Claim> {
    let mut claims = Vec::new();
    let is_known = |name: &str| Dialect::ALL.iter().any(|dialect| dialect.reads(name));
    let mut values = Vec::new();
    // A file comes last, since it wins over its variable.
    for (name, value) in given.iter() {
        let is_named =
            |plain: &&str| Dialect::ALL.iter().any(|d| d.names().iter().any(|known| known == plain));
        match name.strip_suffix("_FILE").filter(is_named).map(|plain| (plain, files.secret(value))) {
            None => values.push((name.to_owned(), value.to_owned())),
            Some((plain, Ok(text))) => {
                values.push((plain.into(), text.trim_end_matches(['\r', '\n']).into()))
            }
            Some((_, Err(_))) => {
                claims.push(Claim { source: Source::Variable(name.into()), topic: None, need: Need::Reader })
            }
        }
    }
    let all = Variables::new(values);
    let is_unknown =
        |name: &str| ["ZOO_", "ZOOKEEPER_"].iter().any(|start| name.starts_with(start)) && !is_known(name);
    let peers = all.iter().filter(|(name, _)| is_unknown(name)).map(|(_, value)| peers_in(value)).sum();
    for (name, value) in all.iter().filter(|(name, _)| !OF_CLIENTS.contains(name)) {
        let holds_flags = name.ends_with("FLAGS") || name.ends_with("_OPTS") || name.ends_with("_ARGS");
        let (source, needs): (fn(String) -> Source, Needs) = if holds_flags {
            (Source::Flags, needs_of_settings(defines(value, files)))
        } else if is_known(name) {
            (Source::Variable, needs_of_known(name, value, &all))
        } else if is_unknown(name) {
            (Source::Variable, need_of_unknown(name, value, peers).into_iter().collect())
        } else {
            continue;
        };
        claims.extend(needs.into_iter().map(|(topic, need)| Claim {
            source: source(name.into()),
            topic,
            need,
        }));
    }
    claims
}

/// The claims of a container. Beside a zoo.cfg that its command names, the images' own are files that no setting names.
pub(super) fn all(variables: &Variables, files: &dyn Files, given: Option<&Path>) -> Vec<Claim> {
    let mut claims = of_variables(variables, files);
    let mut add = |source: fn(PathBuf) -> Source, file: &Path, settings: Result<Settings, String>| {
        let needs = settings.map_or_else(|_| vec![(None, Need::Reader)], needs_of_settings);
        claims.extend(needs.into_iter().map(|(topic, need)| Claim {
            source: source(file.into()),
            topic,
            need,
        }));
    };
    for dialect in Dialect::ALL {
        let file = dialect.config_file(variables);
        let text = files.text(&file).filter(|_| given.is_none());
        let is_replaced =
            |author| author == Author::Nobody || author == Author::Zkctl && dialect == Dialect::Confluent;
        if let Some(text) = text.as_ref().filter(|text| !is_replaced(author(Some(text)).0)) {
            add(Source::Config, &file, text.clone().map(|text| entries(&text)));
        }
        let is_run =
            dialect != Dialect::Confluent && given.is_none_or(|given| given.parent() == file.parent());
        for script in SCRIPTS.iter().filter(|_| is_run).map(|name| file.with_file_name(name)) {
            if let Some(text) = files.text(&script) {
                add(Source::Script, &script, text.map(|text| defines(&text, files)));
            }
        }
    }
    claims
}
