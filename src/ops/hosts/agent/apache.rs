//! Detects running Apache ZooKeeper servers, reads their zoo.cfg, and unpacks their archive. They write no state file, so /proc
//! shows which one runs with which zoo.cfg.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};

use flate2::read::GzDecoder;

use super::protocol::{Answer, NodeFacts, NodeSpec, ProcessFacts};
use super::state::{State, Unit, settings_sha256, sha256};
use super::{accounts, process, read_config, units};
use crate::engine::{JVM_OPTIONS, release_numbers};
use crate::inventory::jvm_settings;
use crate::inventory::{Apache, Engine};
use zkctl_proto::config::{
    ClientAddress, Draft, MemberList, MyId, Properties, ServerConfig, my_id_from_text, names_members,
    version_of_file_name, without,
};

/// The server's main classes. On the command line, the path of zoo.cfg follows the class.
const MAIN: [&str; 2] =
    ["org.apache.zookeeper.server.quorum.QuorumPeerMain", "org.apache.zookeeper.server.ZooKeeperServerMain"];

/// The Apache server that runs with this node's zoo.cfg, if one does.
pub(super) fn running(node: &NodeSpec) -> Option<State> {
    // Skip the scan of /proc if the node has no Apache ZooKeeper.
    let java_env = format!("{}/conf/{}", node.dir, Apache::FILES[0]);
    if node.zoo_cfg.is_none() && !Path::new(&java_env).exists() {
        return None;
    }
    let zoo_cfg = fs::canonicalize(node.zoo_cfg()).ok()?;
    let is_main = |word: &[u8]| MAIN.iter().any(|main| main.as_bytes() == word);
    let has_zoo_cfg = |pid: &i32| process::file_after(*pid, is_main).is_some_and(|file| file == zoo_cfg);
    let pid = process::pids().filter(has_zoo_cfg).find(|pid| accounts::may_be_server(node, *pid))?;
    let text = read_config(&zoo_cfg).unwrap_or_default();
    let dynamic = dynamic_file(&text).and_then(|file| Some((file.clone(), read_config(file).ok()?)));
    let units = [unit(node), Some(units::of_node(node)).filter(|unit| !unit.name.is_empty())];
    let unit = units.into_iter().flatten().find(|unit| is_in_unit(pid, unit));
    let mut state = State {
        pid,
        start_ticks: process::start_ticks(pid)?,
        boot_id: process::boot_id(),
        config: zoo_cfg.display().to_string(),
        config_sha256: String::new(),
        settings_sha256: settings(&text),
        bind: None,
        client_port: None,
        only_tls: false,
        members: members(&text, dynamic.as_ref().map(|(file, text)| (file.as_str(), text.as_str()))),
        program: process::open_release(pid).filter(|_| node.zoo_cfg.is_none()).unwrap_or_default(),
        user_unit: Some(unit.as_ref().is_some_and(|unit| unit.of_user)),
        unit: unit.map(|unit| unit.name),
        engine: Engine::Apache,
    };
    let my_id = read_config(Path::new(&node.data).join("myid")).ok();
    if let Some((client, only_tls)) = client_of_member(&text, &state.members, my_id.as_deref()) {
        (state.bind, state.client_port, state.only_tls) = (client.address, Some(client.port), only_tls);
    }
    let started = SystemTime::now().checked_sub(Duration::from_millis(process::up_ms(&state)));
    // A modification time in the future says nothing.
    let known = |at: SystemTime| if at.elapsed().is_ok() { at } else { SystemTime::UNIX_EPOCH };
    let written = |file: &Path| fs::metadata(file).and_then(|meta| meta.modified()).ok().map(known);
    let by_server = dynamic_file(&text).and_then(|file| written(Path::new(&file)));
    // The files that zkctl writes beside zoo.cfg are read at startup too.
    let others: &[&str] = if node.zoo_cfg.is_none() { &Apache::FILES } else { &[JVM_OPTIONS] };
    let others = others.iter().filter_map(|name| written(Path::new(&format!("{}/conf/{name}", node.dir))));
    let has_read_others =
        others.max().is_none_or(|at| started.is_some_and(|started| has_read(started, at, None)));
    if has_read_others
        && started.zip(written(&zoo_cfg)).is_some_and(|(started, at)| has_read(started, at, by_server))
    {
        state.config_sha256 = sha256(text.as_bytes());
    }
    Some(state)
}

/// Whether a server has loaded the zoo.cfg that was last modified at `written`. With reconfig enabled, the server rewrites
/// zoo.cfg itself, together with its dynamic file (`by_server`).
fn has_read(started: SystemTime, written: SystemTime, by_server: Option<SystemTime>) -> bool {
    const CLOCK_SKEW_MAX: Duration = Duration::from_secs(1);
    written <= started.max(by_server.unwrap_or(started)) + CLOCK_SKEW_MAX
}

/// SHA-256 of the settings that need a restart, if the server can reconfig. Its members are in a dynamic file then.
fn settings(zoo_cfg: &str) -> Option<String> {
    (dynamic_file(zoo_cfg).is_some() && allows_reconfig(zoo_cfg)).then(|| settings_sha256(zoo_cfg))
}

/// Whether a server with this zoo.cfg takes part in a reconfig. One that does not keeps counting votes by its old list.
pub(crate) fn allows_reconfig(zoo_cfg: &str) -> bool {
    let has = Properties::parse("", zoo_cfg).unwrap_or_default();
    has.get("reconfigEnabled").is_some_and(|entry| entry.value.trim().eq_ignore_ascii_case("true"))
}

/// The members in the dynamic file of a stopped server.
pub(super) fn last_members(zoo_cfg: &str) -> Option<String> {
    let file = dynamic_file(zoo_cfg)?;
    let text = read_config(&file).ok()?;
    Some(members_in(&file, &text))
}

/// Facts about a running server on a host without an agent, from its pid, its uptime and the age of its zoo.cfg.
pub(crate) fn process_facts(
    (pid, up, age): (i32, Duration, Duration),
    unit: Option<String>,
    zoo_cfg: &str,
    dynamic: Option<(&str, &str)>,
) -> ProcessFacts {
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1 << 32);
    // The age of the dynamic file is unknown here.
    let has_read = has_read(now - up, now - age, dynamic_file(zoo_cfg).map(|_| now - age));
    let client = client(zoo_cfg);
    ProcessFacts {
        pid,
        up_ms: up.as_millis() as u64,
        release: None,
        config_sha256: if has_read { sha256(zoo_cfg.as_bytes()) } else { String::new() },
        settings_sha256: settings(zoo_cfg),
        client: client.map(|(client, _)| (client.address, client.port)),
        members: members(zoo_cfg, dynamic),
        unit,
        engine: Engine::Apache,
        jvm_settings: Vec::new(),
    }
}

/// The settings on the command line and in the environment of a process.
pub(super) fn jvm_settings(pid: i32) -> Vec<(String, String)> {
    jvm_settings::of_command(jvm_words(pid).split('\0'))
}

/// The keys of an inventory's `config` that the node's JVM lacks. A server that does not tell its release is taken for a new one.
pub(crate) fn lacking_flags<'a>(facts: &NodeFacts, config: &'a BTreeMap<String, String>) -> Vec<&'a str> {
    let Some(process) = &facts.process else { return Vec::new() };
    let mut settings = process.jvm_settings.clone();
    let (key, value) = jvm_settings::DEFAULT_FROM_3_10;
    let is_older =
        matches!(&facts.answer, Answer::Serving(srvr) if release_numbers(&srvr.version) < Some([3, 10, 0]));
    if !is_older && settings.iter().all(|(own, _)| own != key) {
        settings.push((key.into(), value.into()));
    }
    jvm_settings::lacking(config, &settings)
}

/// The arguments and the environment of a process, and the files of options that they name, separated by NUL bytes.
pub(super) fn jvm_words(pid: i32) -> String {
    let line = ["cmdline", "environ"]
        .map(|file| fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default())
        .concat();
    let mut words = String::from_utf8_lossy(&line).into_owned();
    for name in jvm_settings::option_files(&Vec::from_iter(words.split('\0'))) {
        let base = if name.starts_with('/') { "root" } else { "cwd" };
        if let Ok(text) = fs::read(format!("/proc/{pid}/{base}/{name}")) {
            words += &format!("{}{name}\n{}\0", jvm_settings::OPTIONS_FILE, String::from_utf8_lossy(&text));
        }
    }
    words
}

/// The member list of a server, as dynamic configuration.
fn members(zoo_cfg: &str, dynamic: Option<(&str, &str)>) -> String {
    match dynamic {
        Some((file, text)) => members_in(file, text),
        None => {
            configuration(Some(zoo_cfg)).map(|config| config.members).unwrap_or_default().to_dynamic_text()
        }
    }
}

/// The members in a dynamic file, with the version from the file's name.
pub(crate) fn members_in(file: &str, text: &str) -> String {
    let list = MemberList::from_dynamic_text(file, text).unwrap_or_default();
    MemberList { version: version_of_file_name(file), ..list }.to_dynamic_text()
}

/// The client address in zoo.cfg, and whether it requires TLS. `None` if only the dynamic file has it.
pub(crate) fn client(zoo_cfg: &str) -> Option<(ClientAddress, bool)> {
    client_of(&configuration(Some(&as_standalone(zoo_cfg)))?)
}

/// Like `client`. Whether TLS is required also depends on the server's line among the `members`, which may name either port.
pub(crate) fn client_of_member(
    zoo_cfg: &str,
    members: &str,
    my_id: Option<&str>,
) -> Option<(ClientAddress, bool)> {
    let in_file = client(zoo_cfg);
    let list = MemberList::from_dynamic_text("members", members).unwrap_or_default();
    let Some(me) = my_id.and_then(|text| list.get(my_id_from_text(text).ok()?)) else { return in_file };
    let (place, only_tls) = match (&in_file, &me.client, &me.secure_client) {
        (Some((_, true)), Some(plain), _) => (plain, false),
        (None, None, Some(secure)) => (secure, true),
        _ => return in_file,
    };
    let address = Some(place.host.clone()).filter(|host| host != "0.0.0.0" && host != "::");
    Some((ClientAddress { address, port: place.port }, only_tls))
}

/// The client address, and whether it requires TLS: the plaintext one if there are both.
pub(super) fn client_of(config: &ServerConfig) -> Option<(ClientAddress, bool)> {
    Some((config.client.clone().or(config.secure_client.clone())?, config.client.is_none()))
}

fn dynamic_file(zoo_cfg: &str) -> Option<String> {
    Draft::read("zoo.cfg", zoo_cfg, &[]).dynamic_config_file().map(str::to_owned)
}

/// Like `configuration`, for callers that do not need the members, which a reconfig may have moved to a dynamic file. The client
/// port may then be missing too.
pub(crate) fn static_settings(zoo_cfg: Option<&str>) -> Option<ServerConfig> {
    configuration(zoo_cfg).or_else(|| configuration(Some(&as_standalone(zoo_cfg?))))
}

/// A zoo.cfg without its members, which can be parsed without the dynamic file.
pub(super) fn as_standalone(zoo_cfg: &str) -> String {
    without(zoo_cfg, |key| names_members(key) || key == "standaloneEnabled")
}

/// Parses a zoo.cfg leniently: settings that zkctl's server refuses are dropped, unless they define the members or dataDir. `None` if
/// the members are in a dynamic file.
pub fn configuration(zoo_cfg: Option<&str>) -> Option<ServerConfig> {
    let text = zoo_cfg?;
    let refused = match Draft::read("zoo.cfg", text, &[]).finish(MyId::Unchecked, None) {
        Ok((config, _)) => return Some(config),
        Err(refused) => refused,
    };
    let keys = refused.errors.into_iter().map(|error| error.key).collect::<Option<Vec<String>>>()?;
    // The JVM may name the stores. Without the port there would be no configuration at all.
    let lines = Properties::parse("", text).unwrap_or_default();
    let absent = ["ssl.keyStore.location", "ssl.trustStore.location"]
        .into_iter()
        .filter(|key| lines.get(key).is_none());
    let stores: String = absent.map(|key| format!("{key}=unknown.pem\n")).collect();
    if keys.iter().any(|key| key == "secureClientPort")
        && lines.get("clientPort").is_none()
        && !stores.is_empty()
    {
        return configuration(Some(&(stores + text)));
    }
    let matters = |key: &String| names_members(key) || key == "dynamicConfigFile" || key == "dataDir";
    if keys.iter().any(matters) {
        return None;
    }
    // Other settings may depend on those that are dropped.
    let rest = without(text, |key| keys.iter().any(|refused| refused == key));
    configuration(Some(rest.as_str()).filter(|rest| rest.len() < text.len()))
}

/// The systemd unit of an installation that zkctl did not make.
pub(super) fn unit(node: &NodeSpec) -> Option<Unit> {
    let name = node.apache.as_ref()?.unit()?.to_owned();
    Some(Unit { name, of_user: node.user_unit })
}

fn is_in_unit(pid: i32, unit: &Unit) -> bool {
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    groups.lines().any(|line| line.rsplit('/').next() == Some(&unit.name))
}

/// Unpacks the archive without its top directory. Its `conf` is replaced by a link to the node's.
pub(super) fn unpack(archive: &Path, to: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(GzDecoder::new(fs::File::open(archive)?));
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path: PathBuf = entry.path()?.components().skip(1).collect();
        let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
        if path.as_os_str().is_empty() || path.starts_with("conf") || !is_inside {
            continue;
        }
        let path = to.join(path);
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        entry.unpack(path)?;
    }
    symlink("../../conf", to.join("conf"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ZOO_CFG: &str = "tickTime=2000\ndataDir=/d\nclientPort=2181\ninitLimit=10\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\n";

    #[test]
    fn a_default_of_3_10_needs_no_flag_there() {
        use crate::hosts::agent::{Mode, Srvr};
        let (key, value) = jvm_settings::DEFAULT_FROM_3_10;
        let config = BTreeMap::from([(key.into(), value.into())]);
        let lacks = |version: &str| {
            let answer = Answer::Serving(Srvr { version: version.into(), ..Srvr::example(Mode::Leader) });
            lacking_flags(
                &NodeFacts { answer, process: Some(ProcessFacts::example()), ..NodeFacts::default() },
                &config,
            )
            .len()
        };
        assert_eq!(["3.9.6", "3.10.0"].map(lacks), [1, 0]);
    }

    #[test]
    fn the_member_line_decides_too_whether_clients_need_tls() {
        for (lines, ports, expected) in [
            ("secureClientPort=2281", ";2181", (2181, false)),
            ("secureClientPort=2281", "", (2281, true)),
            ("clientPort=2181", ";;2281", (2181, false)),
            ("", ";;2281", (2281, true)),
        ] {
            let zoo_cfg = format!("dataDir=/d\ndynamicConfigFile=/f\n{lines}\n");
            let (at, only_tls) =
                client_of_member(&zoo_cfg, &format!("server.1=a:1:2{ports}"), Some("1\n")).unwrap();
            assert_eq!((at.port, only_tls), expected, "{lines} {ports}");
        }
    }

    #[test]
    fn a_dynamic_file_hides_no_other_setting() {
        let text = "dataDir=/d\ndynamicConfigFile=/c/zoo.cfg.dynamic.100000002\nstandaloneEnabled=false\nsyncLimit=7\n\
                    leaderServes=no\nzkctl.joined.3=17\n";
        let config = static_settings(Some(text)).unwrap();
        assert_eq!((config.data_dir.as_str(), config.sync_limit, config.leader_serves), ("/d", 7, false));
        assert_eq!(Vec::from_iter(config.zkctl.joined.into_values()), [17]);
    }

    #[test]
    fn settings_that_only_apache_has_hide_no_members() {
        // The JVM's command line names the JAAS file.
        let text = format!(
            "{ZOO_CFG}sessionRequireClientSASLAuth=true\nquorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n"
        );
        let config = configuration(Some(&text)).unwrap();
        assert_eq!((config.members.members.len(), config.client.unwrap().port), (2, 2181));
        let only_tls = ZOO_CFG.replace("clientPort", "secureClientPort");
        assert_eq!(configuration(Some(&only_tls)).unwrap().members.members.len(), 2);
        assert_eq!(client(&only_tls).map(|(at, only_tls)| (at.port, only_tls)), Some((2181, true)));
        assert_eq!(configuration(Some(&format!("{ZOO_CFG}server.x=c:1:2\n"))), None);
    }

    #[test]
    fn a_file_that_was_written_after_the_start_is_not_what_runs() {
        let of = |up, age, text: &str| {
            let times = (7, Duration::from_secs(up), Duration::from_secs(age));
            process_facts(times, None, text, Some(("zoo.cfg.dynamic.100000000", "server.1=a:1:2;3\n")))
        };
        assert_eq!(of(10, 100, ZOO_CFG).config_sha256, sha256(ZOO_CFG.as_bytes()));
        assert_eq!(of(100, 10, ZOO_CFG).config_sha256, "");
        // Its own server wrote it.
        let dynamic = "dataDir=/d\ndynamicConfigFile=/c/zoo.cfg.dynamic.100000000\n";
        let facts = of(100, 10, dynamic);
        assert_eq!(facts.config_sha256, sha256(dynamic.as_bytes()));
        assert!(facts.members.contains("server.1=a:1:2") && facts.members.contains("version=100000000"));
        // Without reconfigEnabled=true it goes by that file until it is restarted.
        assert_eq!(facts.settings_sha256, None);
        let facts = of(100, 10, &format!("{dynamic}reconfigEnabled=true\n"));
        assert!(facts.settings_sha256.is_some());
    }

    /// dataLogDir was changed, and the server has not been restarted yet.
    #[test]
    fn a_log_that_the_next_server_would_not_read_is_found() {
        let place = crate::base::scratch::dir("elsewhere");
        for dir in ["old/version-2", "new"] {
            fs::create_dir_all(place.join(dir)).unwrap();
        }
        let node =
            |txlog: &str| NodeSpec { txlog: place.join(txlog).display().to_string(), ..NodeSpec::default() };
        let pid = std::process::id() as i32;
        let log_elsewhere = |node: &NodeSpec, pid| {
            Engine::Apache.profile().driver.problem(&node.layout(), &mut process::open_files(pid))
        };
        assert_eq!(log_elsewhere(&node("new"), pid), None);
        let log = fs::File::create(place.join("old/version-2/log.100000001")).unwrap();
        let what = log_elsewhere(&node("new"), pid).unwrap().what;
        assert!(what.contains(&format!("writes txns to {}/old", place.display())), "{what}");
        assert_eq!(log_elsewhere(&node("old"), pid), None);
        drop(log);
    }

    /// `deploy` had written a setting, and was interrupted before it restarted the server.
    #[test]
    fn a_file_that_was_written_after_the_server_s_own_is_not_what_runs() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        assert!(has_read(at(100), at(150), Some(at(150))));
        assert!(!has_read(at(100), at(200), Some(at(150))));
        assert!(has_read(at(300), at(200), Some(at(150))));
    }
}
