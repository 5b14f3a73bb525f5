//! Renders a node's files: zoo.cfg, myid and the systemd unit.
//!
//! Templates are embedded, and a directory can override them. Undefined values are errors. Every rendered zoo.cfg is parsed
//! back with the server's parser, and must match the inventory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use minijinja::Environment;
use minijinja::value::{Serde, Value};
use serde::Serialize;
use thiserror::Error;

use super::{jaas_file, listening};
use crate::base::template::environment;
use crate::engine::JVM_OPTIONS;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::agent::unit_word;
use crate::hosts::facts::Facts;
use crate::inventory::jvm_settings;
use crate::inventory::kerberos::{JAAS_FILE, OF_JAAS};
use crate::inventory::session_key::{KEY, has_key};
use crate::inventory::{Apache, Ensemble, Node, SETTINGS, Scope, secrets};
use zkctl_proto::config::{
    Cause, Causes, ConfigErrors, Draft, Member, MemberList, MyId, Problem, ServerConfig, escaped,
    finish_with_causes, names_members, without,
};
use zkctl_proto::text::{Kind, has_raw_bytes, latin1};

/// A `shortened` list has this number of voters, and as many observers.
const SHORT_LIST_MEMBERS: usize = 9;

/// The files of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rendered {
    pub zoo_cfg: String,
    pub my_id: String,
    /// The systemd unit, for hosts that have systemd.
    pub unit: String,
    /// The files beside zoo.cfg, by name. For Apache ZooKeeper, `Apache::FILES` if zkctl installs it, else the options of its JVM
    /// if it needs any. For either engine, the JAAS file of `kerberos`.
    pub apache: Vec<(&'static str, String)>,
}

impl Rendered {
    /// Adapts the files of a foreign Apache ZooKeeper to what it has from its own start script or unit: a setting that its JVM has
    /// already changes no file.
    pub(crate) fn beside_own_flags(mut self, node: &Node, facts: Option<&Facts>) -> Rendered {
        let Some(facts) = facts.filter(|_| node.is_foreign()) else { return self };
        let has_options = facts.apache_files.contains_key(JVM_OPTIONS);
        if has_options {
            self.apache.retain(|(name, _)| *name != JVM_OPTIONS);
            self.apache.insert(0, (JVM_OPTIONS, jvm_settings::options_file(&node.config)));
        }
        let process = facts.process.as_ref().filter(|process| process.engine == node.engine);
        let Some(process) = process.filter(|_| facts.zoo_cfg.is_some()) else { return self };
        if !has_options && crate::hosts::agent::lacking_flags(facts, &node.config).is_empty() {
            self.apache.retain(|(name, _)| *name != JVM_OPTIONS);
        }
        let lines = facts.decoded().zoo_cfg.known().cloned().unwrap_or_default();
        // Apache ZooKeeper reads zoo.cfg as Latin-1, so a path in UTF-8 names another directory than it seems to.
        let is_read_as = |key: &str, path: &str| {
            let read =
                lines.get(key).or(lines.get("dataDir")).map(|entry| jvm_settings::misread(&entry.value));
            // A relative path stays too.
            read.is_some_and(|read| {
                (!path.is_ascii() && read.trim_end_matches('/') == path)
                    || crate::engine::base_of(path, &read).is_some()
            })
        };
        let stays = |key: &str| match jvm_settings::is_jvm_only(key) {
            _ if key == "dataDir" => is_read_as(key, &node.paths.data),
            _ if key == "dataLogDir" => is_read_as(key, &node.paths.txlog),
            true => self.apache.iter().all(|(name, _)| *name != JVM_OPTIONS),
            false => {
                let is_there = |value: &String| jvm_settings::has(&process.jvm_settings, key, value);
                lines.get(key).is_none() && node.config.get(key).is_some_and(is_there)
            }
        };
        let kept = lines.entries.iter().filter(|entry| stays(&entry.key));
        let kept: String =
            kept.map(|entry| format!("{}={}\n", escaped(&entry.key), escaped(&entry.value))).collect();
        Rendered { zoo_cfg: kept + &without(&self.zoo_cfg, stays), ..self }
    }
}

/// Why a file could not be rendered.
#[derive(Debug, Error)]
pub(crate) enum RenderError {
    /// A template is invalid, or uses an undefined value.
    #[error("template {name}: {reason}")]
    Template { name: String, reason: String },
    /// The server would refuse the rendered zoo.cfg.
    #[error("the zoo.cfg rendered for {node} would not start:\n{reason}")]
    Refused { node: String, reason: String },
}

pub(super) const STANDALONE: &str = "standaloneEnabled";
const ZOO_CFG: &str = "zoo.cfg.j2";
const MY_ID: &str = "myid.j2";
const UNIT: &str = "zkctl.service.j2";
/// The templates of `Apache::FILES`.
const APACHE: [(&str, &str); 3] = [
    ("java.env.j2", include_str!("../../../templates/java.env.j2")),
    ("logback.xml.j2", include_str!("../../../templates/logback.xml.j2")),
    ("log4j.properties.j2", include_str!("../../../templates/log4j.properties.j2")),
];

/// The scripts that are installed beside the binary, named as Apache ZooKeeper's.
pub const SCRIPTS: &[(&str, &str)] = &[
    ("zkServer.sh", include_str!("../../../templates/zkServer.sh")),
    ("zkCli.sh", include_str!("../../../templates/zkCli.sh")),
    ("zkCleanup.sh", include_str!("../../../templates/zkCleanup.sh")),
    ("zkEnv.sh", include_str!("../../../templates/zkEnv.sh")),
];

pub(crate) struct Renderer {
    environment: Environment<'static>,
    /// Keys of zoo.cfg whose values are not shown.
    secrets: BTreeSet<String>,
}

impl Renderer {
    /// Loads the embedded templates, or their overrides in `directory`.
    pub(crate) fn new(directory: Option<&Path>) -> Result<Renderer, RenderError> {
        let mut environment = environment().map_err(|e| template(ZOO_CFG, &e))?;
        for (name, embedded) in [
            (ZOO_CFG, include_str!("../../../templates/zoo.cfg.j2")),
            (MY_ID, include_str!("../../../templates/myid.j2")),
            (UNIT, include_str!("../../../templates/zkctl.service.j2")),
        ]
        .into_iter()
        .chain(APACHE)
        {
            let own = directory.map(|d| d.join(name)).filter(|p| p.exists());
            let source = match own {
                None => embedded.to_owned(),
                Some(path) => {
                    let text = std::fs::File::open(&path).and_then(|file| Kind::Other.read(file));
                    let name = path.display().to_string();
                    text.map_err(|error| RenderError::Template { name, reason: error.to_string() })?
                        .into_string()
                }
            };
            environment.add_template_owned(name, source).map_err(|e| template(name, &e))?;
        }
        Ok(Renderer { environment, secrets: BTreeSet::new() })
    }

    /// Treats the values of these keys as secrets too.
    pub(crate) fn hide(mut self, secrets: BTreeSet<String>) -> Renderer {
        self.secrets.extend(secrets);
        self
    }

    /// Warnings about settings that the server ignores or may misread, without duplicates.
    pub(crate) fn warnings(&self, ensemble: &Ensemble) -> Vec<String> {
        self.examine(ensemble).1
    }

    /// Why the files of nodes cannot be rendered, and the `warnings`.
    pub(crate) fn examine(&self, ensemble: &Ensemble) -> (Vec<RenderError>, Vec<String>) {
        let (mut errors, mut out) = (Vec::new(), Vec::<String>::new());
        let all = ensemble.members();
        for (at, node) in ensemble.nodes.iter().enumerate() {
            let is_ours = node.engine.profile().reads_zkctl_settings;
            out.extend(jvm_settings::fips_warning(&node.config).filter(|_| node.needs_java()));
            // All nodes have the same member list, so it is enough that one reads all of it.
            let members = if at == 0 { all.clone() } else { shortened(&all, node) };
            let checked = self.fill_templates(ensemble, node, &members).and_then(|files| {
                let (parsed, causes) = read_back(&files);
                if is_ours {
                    compare_with_inventory(node, &members, &parsed)?;
                }
                Ok((parsed, causes))
            });
            let Ok((Ok((config, warnings)), causes)) = checked.map_err(|error| errors.push(error)) else {
                continue;
            };
            if is_ours && !config.unused.is_empty() {
                let keys = config.unused.join(", ");
                out.push(format!("config: these settings have no effect, since zkctl does not have the features that they tune: {keys}"));
            }
            // A warning without a key concerns the members, which the inventory's validation has checked.
            let warnings = warnings.into_iter().filter(|warning| warning.key.is_some());
            // Of the others, only those about a value that Apache ZooKeeper ignores too apply to it.
            for warning in warnings.filter(|warning| is_ours || causes.of(warning) == Some(Cause::NotTheWord))
            {
                out.push(Problem { file: "config".into(), line: None, ..warning }.to_string());
            }
        }
        let mut seen = BTreeSet::new();
        out.retain(|text| seen.insert(text.clone()));
        (errors, out)
    }

    /// A file's text without the secrets in it.
    pub(crate) fn mask(&self, text: &str) -> String {
        secrets::mask(text, &self.secrets)
    }

    /// Whether the value of a key is not shown.
    pub(crate) fn hides(&self, key: &str) -> bool {
        self.secrets.contains(key) || secrets::is_secret(key)
    }

    /// The keys whose values are not shown.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = &String> {
        self.secrets.iter()
    }

    /// Whether this text holds a secret, so that only the server and root may read the file.
    pub(crate) fn is_secret(&self, text: &str) -> bool {
        text.lines()
            .filter_map(|line| line.split_once('='))
            .any(|(key, _)| self.secrets.contains(key) || key == KEY)
    }

    /// Renders one node's files with a member list, and reads its zoo.cfg back.
    pub(crate) fn render(
        &self,
        ensemble: &Ensemble,
        node: &Node,
        members: &MemberList,
    ) -> Result<Rendered, RenderError> {
        let rendered = self.fill_templates(ensemble, node, members)?;
        if node.engine.profile().reads_zkctl_settings {
            compare_with_inventory(node, members, &read_back(&rendered).0)?;
        }
        Ok(rendered)
    }

    fn fill_templates(
        &self,
        ensemble: &Ensemble,
        node: &Node,
        members: &MemberList,
    ) -> Result<Rendered, RenderError> {
        let node = &listening::with_defaults(ensemble, node);
        let context = Value::from(Serde(&context(ensemble, node, members)));
        let one = |name: &str| -> Result<String, RenderError> {
            let found = self.environment.get_template(name).map_err(|e| template(name, &e))?;
            let text = found.render(context.clone()).map_err(|e| template(name, &e))?;
            if text.is_ascii() {
                return Ok(text);
            }
            if text.lines().filter_map(|line| line.split('#').next()).any(has_raw_bytes) {
                let reason = "a value has bytes that are not UTF-8; save the file as UTF-8".into();
                return Err(RenderError::Template { name: name.into(), reason });
            }
            Ok(latin1(&text))
        };
        let apache = Apache::FILES.into_iter().zip(APACHE).filter(|_| node.needs_java());
        let apache = apache.map(|(file, (template, _))| Ok((file, one(template)?)));
        let mut apache = apache.collect::<Result<Vec<_>, RenderError>>()?;
        // These lines are not in the template, so that they also reach the java.env of an operator's own template.
        let jvm_lines = jvm_settings::java_env_lines(&node.config);
        match apache.first_mut() {
            Some((_, java_env)) => java_env.push_str(&jvm_lines),
            None if node.is_foreign() && !jvm_lines.is_empty() => {
                apache.push((JVM_OPTIONS, jvm_settings::options_file(&node.config)));
            }
            None => {}
        }
        apache.extend(jaas_file::render(node).map(|text| (JAAS_FILE, text)));
        Ok(Rendered { zoo_cfg: one(ZOO_CFG)?, my_id: one(MY_ID)?, unit: one(UNIT)?, apache })
    }
}

fn template(name: &str, error: &minijinja::Error) -> RenderError {
    let line = error.line().map(|l| format!("line {l}: ")).unwrap_or_default();
    let detail = error.detail().map(|d| format!(": {d}")).unwrap_or_default();
    RenderError::Template { name: name.into(), reason: format!("{line}{}{detail}", error.kind()) }
}

/// The values for templates. All are strings, because minijinja prints other types as Python does.
#[derive(Serialize)]
struct Context {
    cluster: String,
    node: BTreeMap<&'static str, String>,
    settings: Vec<BTreeMap<&'static str, String>>,
    members: Vec<BTreeMap<&'static str, String>>,
    unit: BTreeMap<&'static str, String>,
    java: BTreeMap<&'static str, String>,
}

/// Whether a server refuses this list unless standalone mode is off. A membership change can pass through such a list.
pub(super) fn needs_ensemble_mode(list: &MemberList) -> bool {
    list.voters().count() == 1 && list.members.len() > 1
}

/// The first voters and observers of a long list, and the node. Groups need all their voters.
fn shortened(list: &MemberList, node: &Node) -> MemberList {
    let mut seen = [0, 0];
    let is_kept = |member: &&Member| {
        let of_role = &mut seen[usize::from(member.votes())];
        *of_role += 1;
        *of_role <= SHORT_LIST_MEMBERS || member.sid == node.sid || member.votes() && list.groups.is_some()
    };
    let members = list.members.iter().filter(is_kept).cloned().collect();
    MemberList { members, version: list.version, groups: list.groups.clone() }
}

fn context(ensemble: &Ensemble, node: &Node, list: &MemberList) -> Context {
    let role = list.get(node.sid).map_or(node.role, |member| member.role);
    let mut of_node = BTreeMap::from([
        ("name", node.name.clone()),
        ("id", node.sid.to_string()),
        ("address", node.address.clone()),
        ("role", role.to_string()),
        ("data", escaped(&node.paths.data)),
        ("txlog", escaped(&node.paths.txlog)),
        ("client_port", node.client_port.to_string()),
        ("clients", if node.takes_only_tls() { "tls" } else { "any" }.to_owned()),
        ("quorum_port", node.quorum_port.to_string()),
        ("election_port", node.election_port.to_string()),
    ]);
    if let Some(bind) = &node.bind {
        of_node.insert("bind", bind.clone());
    }

    let has_one_voter = list.voters().count() == 1;
    let needs_ensemble_mode = needs_ensemble_mode(list);
    // Groups and weights go with the members.
    let own = settings(node)
        .filter(|(key, _)| !(names_members(key) || (needs_ensemble_mode && *key == STANDALONE)));
    let own = own.map(|(key, value)| (escaped(key), escaped(value)));
    // A single voter still runs as an ensemble, so that others can join without a restart.
    let is_ours = node.engine.profile().reads_zkctl_settings;
    let lone = needs_ensemble_mode || (is_ours && has_one_voter && !node.config.contains_key(STANDALONE));
    let lone = lone.then(|| (STANDALONE.to_owned(), "false".to_owned()));
    // Without these, a server that was replaced while its host was off could return and vote again.
    let leaving = Some(node).filter(|node| ensemble.node_of(node.sid).is_none());
    let known = ensemble.nodes.iter().chain(leaving).filter(|_| is_ours);
    let joined =
        known.filter_map(|node| Some((format!("zkctl.joined.{}", node.sid), node.joined?.to_string())));
    let member = |m: &Member| {
        let at = m.address();
        let host = if at.host.contains(':') { format!("[{}]", at.host) } else { at.host.clone() };
        let role = if m.votes() { "" } else { ":observer" };
        let address = format!("{host}:{}:{}{role}", at.quorum_port, at.election_port);
        BTreeMap::from([("id", m.sid.to_string()), ("address", address)])
    };
    let members = list.members.iter().map(member).collect();
    let groups = list.groups.as_ref().map(ToString::to_string).unwrap_or_default();
    let groups = groups.lines().filter_map(|line| line.split_once('='));
    let groups = groups.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let setting = |(key, value)| BTreeMap::from([("key", key), ("value", value)]);
    Context {
        cluster: ensemble.name.clone(),
        node: of_node,
        settings: own.chain(lone).chain(joined).chain(groups).map(setting).collect(),
        members,
        unit: unit(ensemble, node),
        java: java(node),
    }
}

/// The values of java.env, quoted for the shell.
fn java(node: &Node) -> BTreeMap<&'static str, String> {
    let word = |text: &String| format!("'{}'", text.replace('\'', r"'\''"));
    let home = node.apache.java.as_ref().map(|home| ("home", word(home)));
    let others = [("logs", word(&node.paths.logs)), ("heap_mb", node.apache.heap_mb.to_string())];
    others.into_iter().chain(home).collect()
}

/// A node's zoo.cfg settings: the common ones first, then its own.
pub(crate) fn settings(node: &Node) -> impl Iterator<Item = (&str, &str)> {
    let fixed =
        SETTINGS.iter().map(|(key, value)| (*key, node.config.get(*key).map_or(*value, String::as_str)));
    let is_ours = node.engine.profile().reads_zkctl_settings;
    let is_for = move |key: &str| is_ours || !key.starts_with("zkctl.") || key.starts_with(OF_JAAS);
    let own = node.config.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    // Without a key of its own, an inventory's settings for the key apply to the secret's, once a node has that.
    let own = own.filter(move |(key, _)| is_for(key) && (has_key(node) || !key.starts_with(KEY)));
    fixed.chain(own.filter(|(key, _)| !SETTINGS.iter().any(|(fixed, _)| fixed == key)))
}

fn unit(ensemble: &Ensemble, node: &Node) -> BTreeMap<&'static str, String> {
    let paths = &node.paths;
    // systemd expands variables in arguments, not in the program's path.
    let spec = NodeSpec::of(ensemble, node);
    let words = node.engine.profile().driver.unit_command(&spec.layout(), &spec.unit, spec.user_unit);
    let (program, arguments) = words.split_at(1);
    let escaped = arguments.iter().map(|word| word.replace('$', "$$"));
    let command: Vec<String> = program.iter().cloned().chain(escaped).map(|word| unit_word(&word)).collect();
    let directories = [&paths.dir, &paths.data, &paths.txlog, &paths.logs];
    // With `-`, a missing directory does not fail the command that creates it. systemd ignores a path below another one anyway.
    let is_nested = Path::new(&paths.logs).starts_with(&paths.dir);
    let logs = if is_nested { paths.logs.clone() } else { format!("-{}", paths.logs) };
    let wanted_by = match node.service.scope {
        Scope::System => "multi-user.target",
        Scope::User => "default.target",
    };
    let mut out = BTreeMap::from([
        ("exec_start", command.join(" ")),
        ("dir", paths.dir.replace('%', "%%")),
        ("writable", directories.map(|path| unit_word(path)).join(" ")),
        (
            "read_write_paths",
            [&paths.dir, &paths.data, &paths.txlog, &logs].map(|path| unit_word(path)).join(" "),
        ),
        ("wanted_by", wanted_by.to_owned()),
    ]);
    if node.needs_java() {
        out.insert("java", "yes".to_owned());
    }
    if node.service.scope == Scope::System {
        // With PrivateTmp, the server would not see a node that lies in /tmp.
        let in_tmp = |path: &String| ["/tmp", "/var/tmp"].iter().any(|tmp| Path::new(path).starts_with(tmp));
        let own_tmp = !directories.into_iter().any(in_tmp);
        out.insert("private_tmp", if own_tmp { "yes" } else { "no" }.to_owned());
        out.extend(node.service.user.clone().map(|user| ("user", user)));
    }
    out
}

/// What a server makes of a zoo.cfg: its configuration and warnings, or errors.
type Parsed = Result<(ServerConfig, Vec<Problem>), ConfigErrors>;

fn read_back(files: &Rendered) -> (Parsed, Causes) {
    finish_with_causes(Draft::read("zoo.cfg", &files.zoo_cfg, &[]), MyId::Text(&files.my_id), None)
}

/// Checks that the server accepts the rendered zoo.cfg, and that it matches the inventory.
fn compare_with_inventory(node: &Node, members: &MemberList, parsed: &Parsed) -> Result<(), RenderError> {
    let refused = |reason: String| RenderError::Refused { node: node.name.clone(), reason };
    let (config, _) = parsed.as_ref().map_err(|errors| refused(errors.to_string()))?;
    let client = if node.takes_only_tls() { &config.secure_client } else { &config.client };
    let is_only_port = !node.takes_only_tls() || config.client.is_none();
    let port = client.as_ref().map(|c| c.port).filter(|_| is_only_port);
    let is_same = config.members.is_same_but_for_clients(members);
    for (what, same) in [
        ("the member list", is_same || members.members.len() == 1),
        ("the id", config.my_sid == Some(node.sid)),
        ("dataDir", config.data_dir == node.paths.data),
        ("dataLogDir", config.data_log_dir == node.paths.txlog),
        ("clientPort", port == Some(node.client_port)),
    ] {
        if !same {
            return Err(refused(format!("{what} is not what the inventory says")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::protocol::NodeFacts;
    use crate::inventory::parse;

    fn ensemble(text: &str) -> Ensemble {
        parse("inv", text, Path::new("/w/inventories")).unwrap().0
    }

    fn rendered(text: &str, name: &str) -> Rendered {
        let ensemble = ensemble(text);
        let node = ensemble.node(name).unwrap();
        Renderer::new(None).unwrap().render(&ensemble, node, &ensemble.members()).unwrap()
    }

    #[test]
    fn each_node_of_a_long_inventory_is_examined() {
        let node = |sid| {
            let role = if sid <= 11 { "participant" } else { "observer" };
            let config = if sid == 30 { ", config: { commitLogCount: 7 }" } else { "" };
            format!("  - {{ name: zk{sid}, id: {sid}, host: 192.0.2.{sid}, role: {role}{config} }}\n")
        };
        let ensemble = ensemble(&format!("cluster: long\nnodes:\n{}", String::from_iter((1..=30).map(node))));
        let (errors, warnings) = Renderer::new(None).unwrap().examine(&ensemble);
        assert!(errors.is_empty(), "{errors:?}");
        assert!(matches!(&warnings[..], [only] if only.contains("commitLogCount")), "{warnings:?}");
    }

    const PROD: &str = include_str!("../../../inventories/prod.yaml");

    #[test]
    fn prod_renders_the_article_s_file() {
        let files = rendered(PROD, "zk2");
        assert_eq!(files.my_id, "2\n");
        let lines: Vec<&str> = files.zoo_cfg.lines().filter(|l| !l.starts_with('#')).collect();
        assert_eq!(
            lines.join("\n"),
            "tickTime=2000\ninitLimit=10\nsyncLimit=5\nautopurge.snapRetainCount=3\nautopurge.purgeInterval=1\n\
             4lw.commands.whitelist=srvr, stat, ruok, conf, isro, mntr, envi\n\ndataDir=/data/server/zk2/data\n\
             dataLogDir=/data/server/zk2/txlog\nclientPort=2181\n\nserver.1=192.168.10.126:2182:2183\n\
             server.2=192.168.10.127:2182:2183\nserver.3=192.168.10.128:2182:2183"
        );
        assert!(files.zoo_cfg.ends_with(":2183\n"));
    }

    #[test]
    fn an_observer_says_so_twice_and_odd_values_survive() {
        let text = "cluster: c\nnodes:\n- {name: a, id: 1, host: h1}\n- {name: b, id: 2, host: h2}\n\
            - {name: d, id: 3, host: h3}\n- {name: o, id: 9, host: h9, address: '::9', bind: '::9', role: observer, \
            paths: {data: '/d\u{e4}ta/a b\\c'}, config: {snapCount: 7, tickTime: 100, x: 'a\\b'}}\n";
        let files = rendered(text, "o");
        for line in [
            "tickTime=100",
            "snapCount=7",
            "x=a\\\\b",
            "dataDir=/d\\u00e4ta/a b\\\\c",
            "clientPortAddress=::9",
            "peerType=observer",
            "server.9=[::9]:2182:2183:observer",
        ] {
            assert!(files.zoo_cfg.lines().any(|l| l == line), "{line} in\n{}", files.zoo_cfg);
        }
        assert!(
            files.unit.contains("ReadWritePaths=/data/server/o \"/d\u{e4}ta/a b\\\\c\""),
            "{}",
            files.unit
        );
    }

    #[test]
    fn an_apache_server_gets_its_own_files_and_none_of_zkctl_s_settings() {
        let text = "cluster: c\nengine: apache\napache: {archive: a.tar.gz, heap: 4000}\nconfig: {zkctl.disk.softMb: 1, snapCount: 7}\n\
            nodes:\n- {name: a, id: 1, host: h, joined: 5, paths: {logs: \"/l/it's\"}, apache: {java: /opt/java}}\n";
        let files = rendered(text, "a");
        assert!(
            files.zoo_cfg.contains("\nsnapCount=7\n") && !files.zoo_cfg.contains("\nzkctl."),
            "{}",
            files.zoo_cfg
        );
        let names: Vec<&str> = files.apache.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, Apache::FILES);
        let lines: Vec<&str> = files.apache[0].1.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            lines,
            [
                "JAVA_HOME='/opt/java'",
                "JMXLOCALONLY=true",
                r"ZOO_LOG_DIR='/l/it'\''s'",
                "SERVER_JVMFLAGS=\"-Xmx4000m $SERVER_JVMFLAGS\""
            ]
        );
        let exec = "ExecStart=/data/server/a/bin/zkServer.sh start-foreground /data/server/a/conf/zoo.cfg\n";
        assert!(files.unit.contains(exec), "{}", files.unit);
        // The JVM writes code while it runs.
        assert!(
            !files.unit.contains("MemoryDenyWriteExecute")
                && rendered(PROD, "zk1").unit.contains("MemoryDenyWriteExecute")
        );
        assert!(rendered(PROD, "zk1").apache.is_empty());
    }

    #[test]
    fn settings_that_apache_reads_only_from_the_jvm_are_in_java_env() {
        let text = "cluster: c\nengine: apache\napache: {archive: a.tar.gz}\nnodes: [{name: a, id: 1, host: h}]\n\
            config: {jute.maxbuffer: 4194304, snapCount: 7, readonlymode.enabled: true}\n";
        let flags =
            "\nSERVER_JVMFLAGS=\"$SERVER_JVMFLAGS -Djute.maxbuffer=4194304 -Dreadonlymode.enabled=true\"\n";
        let java_env = &rendered(text, "a").apache[0].1;
        assert!(java_env.ends_with(flags), "{java_env}");
    }

    #[test]
    fn a_foreign_server_gets_only_the_settings_that_its_jvm_lacks() {
        use crate::hosts::agent::protocol::ProcessFacts;
        // `config`; then the lines of zoo.cfg, and whether the JVM gets options.
        for (config, lines, gets_options) in [
            ("jute.maxbuffer: 5, snapCount: 7", "readonlymode.enabled=true", false),
            ("snapCount: 8", "readonlymode.enabled=true snapCount=8", false),
            ("jute.maxbuffer: 6", "jute.maxbuffer=6", true),
            ("readonlymode.enabled: true", "readonlymode.enabled=true", true),
        ] {
            let text = format!(
                "cluster: c\nengine: apache\nservice: {{unit: z.service}}\npaths: {{zoo_cfg: /z/zoo.cfg}}\n\
                 config: {{{config}}}\nnodes: [{{name: a, id: 1, host: h}}]\n"
            );
            let node = &ensemble(&text).nodes[0];
            let jvm_settings =
                jvm_settings::of_command(["-Djute.maxbuffer=5", "-Dzookeeper.snapCount=7"].into_iter());
            let process = Some(ProcessFacts { engine: node.engine, jvm_settings, ..ProcessFacts::example() });
            let zoo_cfg = Some("readonlymode.enabled = true\n".to_owned());
            let facts = NodeFacts { process, zoo_cfg, ..NodeFacts::default() };
            let files = rendered(&text, "a").beside_own_flags(node, Some(&facts.into()));
            let is_ours =
                |line: &&str| ["jute", "snapCount", "readonly"].iter().any(|key| line.starts_with(key));
            let found = files.zoo_cfg.lines().filter(is_ours).collect::<Vec<_>>().join(" ");
            assert_eq!((found.as_str(), !files.apache.is_empty()), (lines, gets_options), "{config}");
        }
    }

    #[test]
    fn a_zoo_cfg_that_would_not_start_is_not_sent() {
        let mut ensemble = ensemble("cluster: c\nnodes: [{name: a, id: 1, host: h}]\n");
        // A secret that was looked up may hold such characters.
        ensemble.nodes[0].config.insert("tickTime".into(), "soon".into());
        let rendered =
            Renderer::new(None).unwrap().render(&ensemble, &ensemble.nodes[0], &ensemble.members());
        let error = rendered.unwrap_err().to_string();
        assert!(
            error.contains("rendered for a would not start:\nzoo.cfg:3: tickTime: `soon` is not"),
            "{error}"
        );
    }

    #[test]
    fn settings_without_effect_are_named_once() {
        let ensemble = ensemble(&PROD.replace("\nconfig:", "\nconfig:\n  commitLogCount: 7\n  netty.x: 1"));
        let expected = "config: these settings have no effect, since zkctl does not have the features that they tune: commitLogCount, netty.x";
        assert_eq!(Renderer::new(None).unwrap().warnings(&ensemble), [expected]);
    }

    #[test]
    fn templates_are_overridable_and_strict() {
        let dir = crate::base::scratch::dir("templates");
        std::fs::write(dir.join("myid.j2"), "{{ node.nome }}\n").unwrap();
        let ensemble = ensemble(PROD);
        let render =
            || Renderer::new(Some(&*dir)).unwrap().render(&ensemble, &ensemble.nodes[0], &ensemble.members());
        let error = render().unwrap_err().to_string();
        assert!(error.starts_with("template myid.j2: line 1: undefined value"), "{error}");
        std::fs::write(dir.join("myid.j2"), "9\n").unwrap();
        let error = render().unwrap_err().to_string();
        assert!(error.contains("id 9 is not among the members"), "{error}");
        std::fs::write(dir.join("myid.j2"), "{{ node.id }}").unwrap();
        assert_eq!(render().unwrap().my_id, "1");
        // As Windows editors save it.
        let text = "\u{feff}{# \u{e4} #}{{ node.id }}\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16, b"{# \xe4 #}{{ node.id }}\r\n"] {
            std::fs::write(dir.join("myid.j2"), bytes).unwrap();
            assert_eq!(render().unwrap().my_id, "1\n");
        }
        std::fs::write(dir.join("myid.j2"), b"{{ node.id }}\xa0").unwrap();
        assert!(render().unwrap_err().to_string().contains("a value has bytes that are not UTF-8"));
    }

    #[test]
    fn the_unit_quotes_what_systemd_would_read_otherwise() {
        let unit = rendered(PROD, "zk1").unit;
        let exec = "ExecStart=/data/server/zk1/bin/zkctl serve -c /data/server/zk1/conf/zoo.cfg --log-dir \
                    /data/server/zk1/logs --state-file /data/server/zk1/run/server.json --unit zkctl-prod-zk1.service\n";
        assert!(unit.contains(exec), "{unit}");
        assert!(unit.contains("\nUser=zookeeper\n") && unit.contains("\nPrivateTmp=yes\n"));
        assert_eq!(unit_word("/a%b \"c\"$d"), "\"/a%%b \\\"c\\\"$d\"");
        let unit = rendered(&PROD.replace("/data/server ", "/data/$x "), "zk1").unit;
        let exec = "ExecStart=\"/data/$x/zk1/bin/zkctl\" serve -c \"/data/$$x/zk1/conf/zoo.cfg\" --log-dir ";
        assert!(unit.contains(exec) && unit.contains("ReadWritePaths=\"/data/$x/zk1\" "), "{unit}");
    }
}
