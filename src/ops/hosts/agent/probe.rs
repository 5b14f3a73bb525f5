//! Gathers the facts of all nodes on this host concurrently.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::task::{JoinError, spawn_blocking};

use super::apply::{account_of, retired};
use super::client_port::ClientPort;
use super::control::PID_FILE;
use super::protocol::{
    Answer, HostFacts, NO_ANSWER, NodeFacts, NodeSpec, ProbeRequest, ProcessFacts, SCHEMA,
};
use super::state::{self, State, sha256};
use super::{
    FullTree, Mntr, Mode, accounts, apache, java, process, read_config, script_facts, sockets, units, vitals,
    wire,
};
use crate::base::clock::unix_seconds;
use crate::base::pem::{certificates_in, seconds_left};
use crate::base::support::names_in;
use crate::base::trust::is_protected;
use crate::engine::{ARCHIVE, JVM_OPTIONS};
use crate::inventory::Apache;
use crate::inventory::kerberos::JAAS_FILE;
use zkctl_proto::config::MemberList;
use zkctl_proto::config::Tls;
use zkctl_proto::format::files::{SnapshotName, TRUNCATED};
use zkctl_proto::text::Kind;
use zkctl_proto::wire::words::{ReportError, ServerReport};
use zkctl_security::{certificates, check_identity};

/// Answers `Request::Survey`.
pub(super) async fn survey(request: &ProbeRequest) -> Result<HostFacts, String> {
    if request.schema != SCHEMA {
        return Err(format!("this agent has schema {SCHEMA}, not {}", request.schema));
    }
    let output = script_facts::run(request)?;
    let mut host = gather(request).await;
    script_facts::add(&mut host, &output, request);
    Ok(host)
}

/// Answers `zkctl probe`, by which an operator of another schema asks. That operator's script reports the `script_facts`.
pub async fn probe(request: &ProbeRequest) -> HostFacts {
    let mut host = gather(request).await;
    host.java = request.java.as_ref().and_then(|given| java::find(given, &request.base()));
    host.nodes.iter_mut().for_each(wire::pack);
    host
}

async fn gather(request: &ProbeRequest) -> HostFacts {
    let within = Duration::from_millis(request.timeout_ms);
    let tasks: Vec<_> = request
        .nodes
        .iter()
        .map(|node| tokio::spawn(node_facts(node.clone(), request.session, request.certificates, within)))
        .collect();
    let mut nodes = Vec::new();
    for task in tasks {
        nodes.extend(task.await.into_iter().flatten());
    }
    HostFacts {
        schema: SCHEMA,
        programs: programs(),
        arch: std::env::consts::ARCH.into(),
        systemd: has_systemd(),
        uid: rustix::process::getuid().as_raw(),
        nodes,
        ..HostFacts::default()
    }
}

/// Whether systemd is PID 1 here.
pub(crate) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// How many `observers` of an Apache leader are in no member list. `zkctl shadow` joins like that, and the leader's metrics do not
/// tell it from a removed observer.
fn possible_shadows(facts: &NodeFacts, observers: u64) -> u64 {
    let apache = facts.process.as_ref().filter(|process| process.engine.profile().runs_on_jvm);
    let list = apache.and_then(|process| MemberList::from_dynamic_text("members", &process.members).ok());
    list.map_or(0, |list| observers.saturating_sub(list.observers().count() as u64))
}

async fn node_facts(
    node: NodeSpec,
    session: bool,
    certificates: bool,
    within: Duration,
) -> Result<NodeFacts, JoinError> {
    // This is slow on a busy host. On the runtime's thread it would use up the timeouts of the queries below.
    let looked = spawn_blocking(move || {
        let (mut facts, server) = local_facts(&node);
        if certificates {
            facts.peer_identity = facts.zoo_cfg.as_deref().and_then(peer_identity);
        }
        (facts, server, node)
    });
    let (mut facts, server, node) = looked.await?;
    facts.answer = server.ask(within).await;
    if facts.answer == Answer::Refused && facts.unit.is_some() && facts.process.is_some() {
        let unit = units::of_node(&node);
        if spawn_blocking(move || units::has_failed_repeatedly(&unit)).await? {
            facts.take_process_for_an_attempt();
        }
    }
    let mut mntr = String::new();
    if session
        && matches!(facts.answer, Answer::Serving(_))
        && takes_clients(&facts.answer, facts.zoo_cfg.as_deref())
    {
        facts.session = Some(server.open_session(within).await);
        mntr = server.word("mntr", within).await.unwrap_or_default();
        let mntr = Mntr(&mntr);
        facts.digest_mismatches = mntr.number("digest_mismatches_count").unwrap_or(0);
        facts.full_tree = FullTree::find(&facts, mntr);
        let shadows = possible_shadows(&facts, mntr.number("synced_observers").unwrap_or(0));
        facts.learners = mntr.number("learners").unwrap_or(0).saturating_sub(shadows);
        // The connection on which `mntr` was asked may be one of them.
        let own = u64::from(!server.only_tls());
        facts.plain_clients = mntr.number("connections_without_tls").map(|count| count.saturating_sub(own));
    }
    if session {
        facts.vitals = vitals::ask_vitals(&facts.answer, Mntr(&mntr), |word| server.word(word, within)).await;
        vitals::complete_on_host(&mut facts, &node, server.port);
        if let (Answer::Serving(srvr), Some(Ok(_))) = (&facts.answer, &facts.session)
            && (!facts.vitals.digests.is_empty() || facts.vitals.doubtful_mismatches > 0)
        {
            facts.charset = server.charset(srvr, within).await;
        }
    }
    Ok(facts)
}

/// The facts that files, /proc and systemd give without querying the server, and the node's client port.
fn local_facts(node: &NodeSpec) -> (NodeFacts, ClientPort) {
    let (state, unknown) = match state::look(node) {
        Ok(state) => (state, None),
        Err(why) => (None, Some(why)),
    };
    let of_server = state.as_ref().and_then(|state| {
        state.engine.profile().driver.problem(&node.layout(), &mut process::open_files(state.pid))
    });
    let zoo_cfg = read_config(node.zoo_cfg()).ok();
    let is_foreign = node.is_foreign();
    // zkctl did not write the unit of a foreign server, so there is nothing to compare it with.
    let unit = if is_foreign { None } else { fs::read_to_string(unit_file(node)).ok() };
    let pem = read_text(&node.certificate());
    let authority = read_text(&node.authority());
    let certificate = pem.as_deref().map(certificates_in);
    let releases = Path::new(&node.dir).join("releases");
    let mut facts = NodeFacts {
        name: node.name.clone(),
        release: linked(node, "bin").filter(|release| !is_foreign && is_whole(&releases.join(release))),
        previous: linked(node, "previous"),
        releases: releases_in(&releases),
        apache_files: Apache::FILES
            .iter()
            .chain(&[JVM_OPTIONS, JAAS_FILE])
            .filter_map(|name| Some(((*name).to_owned(), read_text(&format!("{}/conf/{name}", node.dir))?)))
            .collect(),
        my_id: read_config(format!("{}/myid", node.data)).ok(),
        certificate_left_s: certificate.as_deref().and_then(|pem| seconds_left(pem, unix_seconds())),
        certificate,
        certificate_problem: pem
            .as_ref()
            .and_then(|pem| check_identity(pem, authority.as_deref()?, false).err()),
        certificate_sha256: pem.map(|pem| sha256(pem.as_bytes())),
        authority,
        enabled: if is_foreign || unit.is_some() { units::is_enabled(node) } else { None },
        unit_alone: state.is_none() && units::keeps_starting(node, unit.is_some()),
        unit,
        node_file: accounts::read_record(node, &node.node_file()).ok(),
        cluster_file: accounts::read_record(node, &node.cluster_file()).ok(),
        has_exited_unasked: state.is_none()
            && unknown.is_none()
            && (has_process_file(node) || units::has_lost_its_server(node)),
        unknown,
        truncated: truncated_copies(node),
        has_data: has_data(&node.data) || has_data(&node.txlog),
        free_bytes: free_bytes(node),
        process: state.as_ref().map(|state| facts_of(state, process::up_ms(state))),
        last_members: if state.is_none() { last_members(node, zoo_cfg.as_deref()) } else { None },
        taken_ports: sockets::taken_ports(node, state.as_ref().map(|s| s.pid)),
        secret: super::secret::facts(node),
        ..NodeFacts::default()
    };
    if let Some(finding) = of_server.or_else(|| Some(*account_of(node).err()?)) {
        facts.set_finding(finding);
    }
    let server = ClientPort::of(node, state.as_ref(), zoo_cfg.as_deref());
    facts.retired = zoo_cfg.is_none() && Path::new(&retired(&node.zoo_cfg())).exists();
    facts.zoo_cfg = zoo_cfg;
    (facts, server)
}

/// Whether the node has a state file, or the pid file of Apache's `zkServer.sh`.
fn has_process_file(node: &NodeSpec) -> bool {
    Path::new(&node.state_file()).exists() || Path::new(&node.data).join(PID_FILE).exists()
}

/// The node's directories with writes that a leader lacked.
fn truncated_copies(node: &NodeSpec) -> Vec<String> {
    let dir = format!("{}/version-2", node.data);
    let names = names_in(&dir).unwrap_or_default().into_iter().filter(|name| name.starts_with(TRUNCATED));
    names.map(|name| format!("{dir}/{name}")).collect()
}

/// The certificate chain and the trusted certificates that a server with this zoo.cfg uses for its peers. `None` if they cannot
/// be read.
fn peer_identity(zoo_cfg: &str) -> Option<(String, String)> {
    let tls = Some(apache::static_settings(Some(zoo_cfg))?.tls).filter(Tls::accepts_servers)?;
    certificates(&tls.servers, &|path| read_bounded(path).map_err(|e| e.to_string())).ok()
}

/// Reads a file that is no larger than a key store may be.
fn read_bounded(path: &str) -> std::io::Result<Vec<u8>> {
    Kind::KeyStore.read_bytes(fs::File::open(path)?)
}

fn read_text(path: &str) -> Option<String> {
    String::from_utf8(read_bounded(path).ok()?).ok()
}

/// The last member list of a stopped server.
fn last_members(node: &NodeSpec, zoo_cfg: Option<&str>) -> Option<String> {
    state::last_members(node).or_else(|| apache::last_members(zoo_cfg?))
}

/// Whether the server accepts sessions. With `leaderServes=no`, the leader does not.
pub(super) fn takes_clients(answer: &Answer, zoo_cfg: Option<&str>) -> bool {
    let leads = matches!(answer, Answer::Serving(srvr) if srvr.mode == Mode::Leader);
    !leads || apache::static_settings(zoo_cfg).is_none_or(|config| config.leader_serves)
}

/// Sends a four-letter word to the node's server, and returns the response.
pub(super) async fn word(node: &NodeSpec, word: &str) -> Result<String, String> {
    ClientPort::now(node).word(word, Duration::from_secs(5)).await.map_err(|error| error.to_string())
}

/// Parses the response to `srvr`.
pub(crate) fn srvr_answer(text: &str) -> Answer {
    match ServerReport::parse(text) {
        Ok(report) => Answer::Serving(report.into()),
        Err(ReportError::NotServing) => Answer::NotServing,
        Err(ReportError::Empty) => Answer::Silent(NO_ANSWER.into()),
        Err(_) => Answer::Strange(text.chars().take(200).collect()),
    }
}

/// Facts about the server that wrote `state`, given the text of /proc/PID/stat. `None` if it has exited or its pid was reused.
pub(crate) fn process_facts(state: &State, stat: &str) -> Option<ProcessFacts> {
    state.process().has(process::parse_stat(stat)?).then(|| facts_of(state, 0))
}

fn facts_of(state: &State, up_ms: u64) -> ProcessFacts {
    let on_jvm = state.engine.profile().runs_on_jvm;
    ProcessFacts {
        pid: state.pid,
        up_ms,
        release: process::release_of(&state.program),
        config_sha256: state.config_sha256.clone(),
        settings_sha256: state.settings_sha256.clone(),
        client: state.client_port.map(|port| (state.bind.clone(), port)),
        members: state.members.clone(),
        unit: state.unit.clone(),
        engine: state.engine,
        jvm_settings: if on_jvm { apache::jvm_settings(state.pid) } else { Vec::new() },
    }
}

/// The release that a link in the node's directory points at.
pub(super) fn linked(node: &NodeSpec, name: &str) -> Option<String> {
    process::release_of(fs::read_link(format!("{}/{name}", node.dir)).ok()?.to_str()?)
}

/// The releases uploaded to this host that no other user can change.
fn programs() -> Vec<String> {
    let Some(dir) = own_uploads() else { return Vec::new() };
    let mut releases = releases_in(&dir);
    releases.retain(|release| is_protected_release(&dir.join(release)));
    releases
}

/// The directory of uploads that holds the agent itself.
pub(super) fn own_uploads() -> Option<PathBuf> {
    Some(std::env::current_exe().ok()?.parent()?.parent()?.to_owned())
}

/// Whether an upload exists, and only administrators can change its files.
pub(super) fn is_protected_release(dir: &Path) -> bool {
    is_protected(dir)
        && names_in(dir).is_ok_and(|names| names.iter().all(|name| is_protected(dir.join(name))))
}

/// Whether a directory holds a complete release: zkctl's binary, or Apache ZooKeeper's archive, packed or unpacked.
pub(super) fn is_whole(release: &Path) -> bool {
    let is_executable =
        |file| fs::metadata(release.join(file)).is_ok_and(|it| it.is_file() && it.mode() & 0o100 != 0);
    is_executable("zkctl") || [ARCHIVE, "bin/zkServer.sh"].iter().any(|file| release.join(file).is_file())
}

fn releases_in(dir: &Path) -> Vec<String> {
    let mut out = names_in(dir).unwrap_or_default();
    out.retain(|name| !name.starts_with('.') && is_whole(&dir.join(name)));
    out.sort();
    out
}

pub(super) fn has_data(dir: &str) -> bool {
    names_in(format!("{dir}/version-2")).unwrap_or_default().iter().any(|name| {
        name.starts_with("log.")
            || (name.starts_with("snapshot.")
                && SnapshotName::parse(name).is_none_or(|found| found.zxid.0 > 0))
    })
}

pub(super) fn unit_file(node: &NodeSpec) -> String {
    file_of_unit(&node.unit, node.user_unit)
}

pub(super) fn file_of_unit(unit: &str, of_user: bool) -> String {
    if of_user {
        let home = std::env::var("HOME").unwrap_or_default();
        format!("{home}/.config/systemd/user/{unit}")
    } else {
        format!("/etc/systemd/system/{unit}")
    }
}

/// The least free space among a node's directories, each measured at its nearest existing ancestor.
pub(super) fn free_bytes(node: &NodeSpec) -> Option<u64> {
    let free = |dir: &String| free_at(Path::new(dir).ancestors().find(|path| path.exists())?);
    [&node.dir, &node.data, &node.txlog].into_iter().filter_map(free).min()
}

/// The free space on the disk of a path, in bytes.
pub(crate) fn free_at(path: &Path) -> Option<u64> {
    let stat = rustix::fs::statvfs(path).ok()?;
    Some(stat.f_bavail.saturating_mul(stat.f_frsize))
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use super::*;

    /// Reading one node's files must not block the thread on which another node's answer arrives.
    #[test]
    fn slow_reads_for_one_node_take_no_time_from_the_questions_to_another() {
        let place = crate::base::scratch::dir("probe");
        let node = |name: &str, port: u16| NodeSpec {
            name: name.into(),
            dir: place.join(name).display().to_string(),
            bind: Some("127.0.0.1".into()),
            ports: [port; 3],
            ..NodeSpec::default()
        };
        fs::create_dir_all(place.join("slow/conf")).unwrap();
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let quick = node("quick", server.local_addr().unwrap().port());
        let slow = node("slow", 1);
        // Reading a named pipe blocks until it is written to.
        let pipe = slow.zoo_cfg();
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let (answered, is_answered) = mpsc::channel();
        let serves = std::thread::spawn(move || {
            let (mut client, _) = server.accept().unwrap();
            client.read_exact(&mut [0; 4]).unwrap();
            client.write_all(b"This ZooKeeper instance is not currently serving requests\n").unwrap();
            drop(client);
            let _ = answered.send(());
        });
        let writes = std::thread::spawn(move || {
            let _ = is_answered.recv_timeout(Duration::from_secs(2));
            fs::write(pipe, "").unwrap();
        });
        let nodes = vec![quick, slow];
        let request = ProbeRequest { schema: SCHEMA, nodes, timeout_ms: 1000, ..ProbeRequest::default() };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let facts = runtime.block_on(probe(&request));
        assert_eq!(facts.nodes[0].answer, Answer::NotServing);
        assert_eq!(facts.nodes[1].zoo_cfg.as_deref(), Some(""));
        serves.join().unwrap();
        writes.join().unwrap();
    }
}
