//! What the agent of a modelled host reports, and how it carries out requests.

use super::machine::{Machine, ServerProcess, State, owner_file, pid_file, unit_file, working_directory};
use super::network::Network;
use super::scripts::INDEX;
use crate::base::pem::certificates_in;
use crate::engine::APACHE_RELEASE;
use crate::hosts::agent::protocol::{
    Answer, ApplyRequest, Awaited, HostFacts, NodeFacts, NodeSpec, ProbeRequest, ProcessFacts, Request,
    Response, SCHEMA, Started, TakenPort,
};
use crate::hosts::agent::{
    Directory, DirectoryUser, Java, Mode, Owner, Sibling, Srvr, Storage, secret, sha256,
};
use crate::hosts::transport::Program;
use crate::inventory::is_wildcard;
use zkctl_proto::config::MemberList;
use zkctl_proto::wire::order::{self, Order};
use zkctl_reports::certificates;

/// The only user and password with which Apache ZooKeeper's servers accept a reconfig.
const SUPERUSER: &str = "super:x";

pub(super) fn survey(network: &Network, at: usize, request: &ProbeRequest) -> HostFacts {
    let (machine, base) = (&network.machines[at], request.base());
    let programs = Vec::from_iter(machine.names_in(&format!("{base}/.zkctl/programs")));
    let own = Program::own().unwrap();
    let agent = programs
        .iter()
        .filter(|release| !release.starts_with(APACHE_RELEASE))
        .max_by_key(|it| **it == own.release);
    let with_siblings = |spec: &NodeSpec| NodeFacts {
        siblings: siblings(machine, spec, request),
        ..node_facts(network, at, spec, request.session)
    };
    HostFacts {
        schema: SCHEMA,
        agent: agent.map(|release| format!("{base}/.zkctl/programs/{release}/zkctl")),
        programs,
        arch: machine.arch.unwrap_or(std::env::consts::ARCH).into(),
        systemd: !machine.lacks_systemd,
        java: request.java.is_some().then(|| Java { home: "/usr".into(), version: 17 }),
        nodes: request.nodes.iter().map(with_siblings).collect(),
        ..HostFacts::default()
    }
}

pub(super) fn node_facts(network: &Network, at: usize, spec: &NodeSpec, opens_session: bool) -> NodeFacts {
    let (machine, dir) = (&network.machines[at], &spec.dir);
    let text = |path: &str| machine.text(path).filter(|_| !machine.is_closed(path)).map(str::to_owned);
    let server = machine.server_of(spec);
    let port = server.map_or(spec.ports[0], |server| server.spec.ports[0]);
    let answer = answer_on(network, at, port);
    let is_taken = |port: &u16| {
        machine
            .servers
            .iter()
            .any(|other| Some(other.pid) != server.map(|it| it.pid) && other.spec.ports.contains(port))
    };
    let unit = text(&unit_file(spec)).filter(|_| !spec.is_foreign());
    let unit_dir =
        if spec.is_foreign() { Some(dir.as_str()) } else { unit.as_deref().and_then(working_directory) };
    let attempt = machine.attempt_of(spec).map(|it| ProcessFacts { up_ms: 1000, ..process_facts(it) });
    let process = server.map(process_facts).or(attempt);
    let zoo_cfg = text(&spec.zoo_cfg());
    let is_stuck = server.is_some_and(|server| !network.acknowledges_writes(server));
    let session = if is_stuck { Err("no write was acknowledged".into()) } else { Ok(1) };
    let pem = text(&spec.certificate());
    let mut facts = NodeFacts {
        name: spec.name.clone(),
        release: text(&format!("{dir}/bin")).filter(|_| !spec.is_foreign()),
        previous: text(&format!("{dir}/previous")),
        releases: Vec::from_iter(machine.names_in(&format!("{dir}/releases"))),
        retired: zoo_cfg.is_none() && text(&format!("{}.retired", spec.zoo_cfg())).is_some(),
        zoo_cfg,
        my_id: text(&format!("{}/myid", spec.data)),
        certificate: pem.as_deref().map(certificates_in),
        certificate_sha256: pem.map(|pem| sha256(pem.as_bytes())),
        authority: text(&spec.authority()),
        enabled: unit.as_ref().map(|_| true),
        unit_alone: process.is_none() && unit_dir.is_some_and(|dir| machine.active.contains(dir)),
        unit,
        node_file: text(&spec.node_file()),
        cluster_file: text(&spec.cluster_file()),
        has_data: [&spec.data, &spec.txlog]
            .iter()
            .any(|it| !machine.is_closed(it) && machine.directory(it).is_some_and(|it| it.has_txns())),
        free_bytes: Some(if machine.is_full { 0 } else { 1 << 40 }),
        last_members: text(&spec.state_file()).filter(|_| process.is_none()),
        process,
        learners: server.map_or(0, |server| network.ensemble_of(server.pid).count() as u64 - 1),
        taken_ports: spec
            .ports
            .into_iter()
            .filter(is_taken)
            .map(|port| TakenPort { port, by: None })
            .collect(),
        session: (opens_session && matches!(answer, Answer::Serving(_))).then_some(session),
        answer,
        storage: Some(storage(machine, spec)),
        secret: Some(network.secret_facts(at, spec)),
        problem: machine.require_user(spec).err(),
        ..NodeFacts::default()
    };
    for name in machine.names_in(&format!("{dir}/conf")) {
        if !name.starts_with("zoo.cfg") && !name.ends_with(".json") && !name.ends_with(".retired") {
            facts.apache_files.extend(text(&format!("{dir}/conf/{name}")).map(|text| (name, text)));
        }
    }
    facts.apache_files.remove("zkctl-marked");
    facts.apache_files.remove("zkctl-moved");
    facts
}

/// As `siblings.sh` reports them.
fn siblings(machine: &Machine, spec: &NodeSpec, request: &ProbeRequest) -> Vec<Sibling> {
    let prefix = spec.unit.strip_suffix(&format!("{}.service", spec.name)).unwrap_or("none");
    let sibling = |dir: String| {
        let deployed = machine.node_file(&dir)?;
        let has_unit = deployed.unit.starts_with(prefix) && machine.unit_dir(&deployed) == Some(&dir);
        let is_known = machine.server_in(&dir).is_some() || machine.text(&format!("{INDEX}{dir}")).is_some();
        let id = |dir: &str| Some(machine.cluster_file(dir)?.id);
        let is_reported = has_unit || (is_known && id(&dir) == id(&spec.dir));
        if !is_reported {
            return None;
        }
        let pid = machine.text(&pid_file(&dir)).and_then(|pid| pid.parse().ok());
        Some(Sibling { cluster_id: id(&dir)?, name: deployed.name, dir, has_unit, pid })
    };
    let is_asked_for = |dir: &String| request.nodes.iter().any(|node| node.dir == *dir);
    machine.node_dirs().into_iter().filter(|dir| !is_asked_for(dir)).filter_map(sibling).collect()
}

/// What a client port answers to `srvr`.
pub(super) fn answer_on(network: &Network, at: usize, port: u16) -> Answer {
    let server = network.machines[at].servers.iter().find(|server| server.spec.ports[0] == port);
    let Some(server) = server else { return Answer::Refused };
    if network.machines[at].is_silent {
        return Answer::Silent("the connection was closed".into());
    }
    let Some(mode) = network.mode(server) else { return Answer::NotServing };
    let is_standalone = !server.is_apache() && !server.reconfigures && server.members.members.len() == 1;
    let mode = if is_standalone { Mode::Standalone } else { mode };
    let version = if server.is_apache() { "3.9.5" } else { "3.9.5-zkctl" }.into();
    let (zxid, connections) = (network.last_zxid((at, server)).to_string(), server.clients + 1);
    Answer::Serving(Srvr { version, zxid, connections, znodes: 100, ..Srvr::example(mode) })
}

fn process_facts(server: &ServerProcess) -> ProcessFacts {
    ProcessFacts {
        pid: server.pid,
        up_ms: 3_600_000,
        release: server.release.clone(),
        engine: server.spec.engine,
        config_sha256: server.config_sha256.clone(),
        settings_sha256: server.reconfigures.then(|| server.settings_sha256.clone()),
        client: Some((server.spec.bind.clone().filter(|bind| !is_wildcard(bind)), server.spec.ports[0])),
        members: server.members.to_dynamic_text(),
        ..ProcessFacts::default()
    }
}

/// As `storage.sh` reports it.
fn storage(machine: &Machine, spec: &NodeSpec) -> Storage {
    let left = machine.text(&format!("{}.retired", spec.cluster_file()));
    let left: serde_json::Value = left.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let own_pid = machine.server_in(&spec.dir).map(|server| server.pid.to_string());
    let told = machine.text(&format!("{}/run/joined", spec.dir)).unwrap_or_default().lines();
    let told = told.filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
        [pid, sid, time] if Some(pid) == own_pid.as_deref() => sid.parse().ok().zip(time.parse().ok()),
        _ => None,
    });
    Storage {
        data: directory(machine, spec, &spec.data),
        txlog: directory(machine, spec, &spec.txlog),
        unreadable: [&spec.txlog, &spec.data].into_iter().find(|dir| machine.is_closed(dir)).cloned(),
        marked_as: machine.text(&format!("{}/conf/zkctl-marked", spec.dir)).map(str::to_owned),
        left_cluster: left["id"].as_str().map(str::to_owned),
        left_after_recovery: left["recoveries"]
            .as_array()
            .and_then(|all| all.last()?.as_str())
            .map(str::to_owned),
        told_joined: told.collect(),
        has_account: machine.text(&owner_file(&spec.dir)).is_some(),
        moved: machine.text(&format!("{}/conf/zkctl-moved", spec.dir)).unwrap_or_default().to_owned(),
    }
}

fn directory(machine: &Machine, spec: &NodeSpec, path: &str) -> Directory {
    let Some(directory) = machine.directory(path).filter(|_| !machine.is_closed(path)) else {
        return Directory::default();
    };
    let is_used_by = |owner: &Owner| {
        let names_it = |other: NodeSpec| other.data == path || other.txlog == path;
        owner.node_dir != spec.dir && machine.node_file(&owner.node_dir).is_some_and(names_it)
    };
    let is_own = |server: &ServerProcess| {
        let own = machine.server_of(spec).or(machine.attempt_of(spec));
        own.is_some_and(|own| own.pid == server.pid)
            || machine.text(&pid_file(&spec.dir)) == Some(&server.pid.to_string())
    };
    let user = machine.user_of(path).filter(|server| !is_own(server));
    Directory {
        marked_by: None,
        has_files: true,
        has_snapshot: directory.snapshot.is_some(),
        has_txns: directory.has_txns(),
        epoch: directory.current_epoch,
        is_untrusted: directory.is_untrusted,
        awaits_log: directory.awaits_log,
        is_copy: false,
        has_replaced_files: false,
        members_version: directory.members.as_ref().map_or(0, |stored| stored.decided.version),
        database: directory.database.map(|number| number.to_string()),
        is_used_by_owner: directory.owner.as_ref().is_some_and(is_used_by),
        owner: directory.owner.clone(),
        user: user.map(|server| DirectoryUser {
            pid: server.pid,
            config: server.spec.zoo_cfg(),
            cluster: Some(server.cluster.clone()),
        }),
    }
}

pub(super) fn changes_host(request: &Request) -> bool {
    match request {
        Request::Await(_) | Request::Log { .. } | Request::ReadSecret(_) => false,
        Request::Order { order, .. } => order != certificates::COMMAND,
        Request::ReconfigureAsClient { members, .. } => members.is_some(),
        _ => true,
    }
}

pub(super) fn answer(network: &mut Network, at: usize, request: &Request) -> Result<Response, String> {
    let (machine, done) = (&mut network.machines[at], Response::Applied(Vec::new()));
    if !machine.files.keys().any(|path| path.contains("/.zkctl/programs/")) {
        return Err("there is no agent".into());
    }
    match request {
        Request::Apply(wanted) => {
            apply(machine, wanted)?;
            network.check_new_files(at, &wanted.node.dir);
        }
        Request::ReadSecret(node) => return Ok(Response::Secret(machine.secret_values(&node.dir))),
        Request::Note { node, cluster_file } => machine.write(&node.cluster_file(), cluster_file),
        Request::Switch { node, release, programs } => switch(machine, node, programs, release)?,
        Request::Start(node) => return start(network, at, node),
        Request::Stop(node) => {
            stop(machine, node);
            return Ok(Response::Stopped { was_running: true });
        }
        Request::Restart(node) => {
            stop(machine, node);
            network.settle();
            return start(network, at, node);
        }
        Request::Retire(node) => retire(machine, node),
        Request::Destroy { node, data } => {
            destroy(machine, node, *data)?;
            // The operator has ended the ensemble, and with it the sessions.
            network.sessions.clear();
        }
        Request::Await(wanted) if machine.attempt_of(&wanted.node).is_some() => {
            machine.attempts.clear();
            network.settle();
            let reason = Some("its process has exited".into());
            let awaited = Awaited { answer: Answer::Refused, session_ms: None, reason, alive: false };
            return Ok(Response::Awaited(Box::new(awaited)));
        }
        Request::Await(wanted) => {
            let server = network.machines[at].server_of(&wanted.node);
            let answer = server.map_or(Answer::Refused, |it| answer_on(network, at, it.spec.ports[0]));
            let serves = matches!(answer, Answer::Serving(_));
            let reason = (!serves).then(|| "it has no leader".into());
            let awaited =
                Awaited { answer, session_ms: serves.then_some(1), reason, alive: server.is_some() };
            return Ok(Response::Awaited(Box::new(awaited)));
        }
        Request::Order { order, .. } if order == certificates::COMMAND => {
            return Ok(Response::Ordered(serde_json::to_string(&certificates::Report::default()).unwrap()));
        }
        Request::Order { node, order } => return give(network, at, node, Order::parse(order)?),
        Request::Reconfigure { node, members } => {
            return reconfigure(network, leader_in(network, at, node)?, members);
        }
        Request::ReconfigureAsClient { node, auth, members, .. } => {
            let leader = network.machines[at].server_of(node).and_then(|server| network.leader_of(server));
            let leader = leader.ok_or("its server does not serve")?.1.pid;
            return match members {
                _ if auth.as_deref() != Some(SUPERUSER) => Err("NoAuth".into()),
                Some(members) => reconfigure(network, leader, members),
                None => Ok(Response::Ordered("it may".into())),
            };
        }
        Request::Log { .. } => return Ok(Response::Log(Vec::new())),
        other => panic!("the simulator has no model of {other:?}"),
    }
    Ok(done)
}

fn reconfigure(network: &mut Network, leader: i32, members: &str) -> Result<Response, String> {
    let list = MemberList::from_dynamic_text("members", members).unwrap();
    Ok(Response::Ordered(order::members_changed(network.reconfigure(leader, list)?)))
}

fn leader_in(network: &Network, at: usize, node: &NodeSpec) -> Result<i32, String> {
    let server = network.machines[at].server_in(&node.dir).filter(|server| server.state == State::Leading);
    Ok(server.ok_or("it does not lead")?.pid)
}

fn give(network: &mut Network, at: usize, node: &NodeSpec, order: Order) -> Result<Response, String> {
    let pid = network.machines[at].server_in(&node.dir).ok_or("its server does not run")?.pid;
    match order {
        Order::Lead(Some(to)) => network.transfer_leadership(leader_in(network, at, node)?, to)?,
        Order::Joined(times) => network.server_mut(pid).joined.extend(times),
        Order::Expect(_) | Order::LogLevel(_) => {}
        other => panic!("the simulator has no model of {other:?}"),
    }
    Ok(Response::Ordered("done".into()))
}

fn start(network: &mut Network, at: usize, node: &NodeSpec) -> Result<Response, String> {
    let machine = &mut network.machines[at];
    // The agent would give the files to the request's user, and the unit would start the server as the deployed one.
    if let Some(deployed) = machine.node_file(&node.dir).filter(|_| !node.is_foreign()) {
        assert_eq!(
            deployed.user, node.user,
            "{} is started as another user than it is deployed with",
            node.name
        );
    }
    if let Some(attempt) = machine.attempt_of(node) {
        return Ok(Response::Started(Started { pid: attempt.pid, already: true }));
    }
    // systemd starts the unit, wherever that runs its server.
    let elsewhere = machine.unit_dir(node).filter(|dir| *dir != node.dir && node.systemd != Some(false));
    if let Some(dir) = elsewhere.filter(|_| machine.server_of(node).is_none()).map(str::to_owned) {
        machine.active.insert(dir);
        return Err("the server did not come up; systemd goes on trying".into());
    }
    machine.enabled.insert(node.dir.clone());
    if machine.text(&unit_file(node)).is_some() {
        machine.active.insert(node.dir.clone());
    }
    Ok(Response::Started(Started { pid: network.start(at, &node.dir)?, already: false }))
}

fn stop(machine: &mut Machine, node: &NodeSpec) {
    machine.stop(&machine.server_of(node).map_or(&node.dir, |server| &server.spec.dir).clone());
    // systemd stops the unit, wherever that runs its server.
    match machine.unit_dir(node).map(str::to_owned) {
        Some(dir) => machine.stop(&dir),
        None => drop(machine.enabled.remove(&node.dir)),
    }
}

fn apply(machine: &mut Machine, wanted: &ApplyRequest) -> Result<(), String> {
    let node = &wanted.node;
    if machine.is_full {
        return Err("no space is left on the device".into());
    }
    require_access(machine, node)?;
    machine.require_user(node)?;
    if let Some(user) = &node.user {
        machine.write(&owner_file(&node.dir), user);
    }
    if has_stale_data(machine, wanted) {
        machine.directory_mut(&node.data).is_untrusted = true;
    }
    for file in &wanted.files {
        match file.path.split_once("/version-2/") {
            Some((dir, "zkctl-owner")) => machine.directory_mut(dir).owner = Owner::read(&file.content),
            Some((dir, "acceptedEpoch")) => {
                assert!(machine.user_of(dir).is_none(), "{} is written while its server runs", file.path);
                machine.directory_mut(dir).accepted_epoch = file.content.parse().unwrap();
            }
            Some(_) => panic!("the simulator has no model of {}", file.path),
            None => machine.write(&file.path, &file.content),
        }
    }
    machine.settle_secret(wanted);
    let id = machine.cluster_file(&node.dir).map(|file| file.id);
    let mark = |dir| Some(machine.directory(dir)?.owner.as_ref()?.cluster_id.clone());
    if let Some(id) = id.clone().filter(|_| mark(&node.data) == id && mark(&node.txlog) == id) {
        machine.write(&format!("{}/conf/zkctl-marked", node.dir), &id);
    }
    if wanted.forget_members {
        forget_members(machine, node);
    }
    if let Some(release) = &wanted.release {
        switch(machine, node, &wanted.programs, release)?;
    }
    if wanted.initialize {
        machine.write(&format!("{}/initialize", node.data), "");
    }
    remove_unit(machine, node, wanted.unit.is_none());
    if let Some(unit) = &wanted.unit {
        install_unit(machine, node, unit)?;
    }
    machine.write(&node.node_file(), &wanted.node_file());
    Ok(())
}

fn require_access(machine: &Machine, node: &NodeSpec) -> Result<(), String> {
    let closed = [&node.data, &node.txlog].into_iter().find(|dir| machine.is_closed(dir));
    closed.map_or(Ok(()), |dir| Err(format!("opening {dir}: permission denied")))
}

/// As `units::install`. A unit's name does not depend on the node's directory, so the unit may have run a server in another one.
fn install_unit(machine: &mut Machine, node: &NodeSpec, unit: &str) -> Result<(), String> {
    if let Some(before) = machine.unit_dir(node).map(str::to_owned) {
        if machine.active.contains(&before) {
            return Err(format!("{} runs a server in {before}; stop that server first", node.unit));
        }
        machine.enabled.remove(&before);
    }
    machine.write(&unit_file(node), unit);
    machine.enabled.insert(node.dir.clone());
    Ok(())
}

/// Whether the node gets back an id that another host has held meanwhile.
fn has_stale_data(machine: &Machine, wanted: &ApplyRequest) -> bool {
    let node = &wanted.node;
    let new = |path: &str| wanted.files.iter().find(|file| file.path == path).map(|file| file.content.trim());
    let (Some(zoo_cfg), Some(id)) = (new(&node.zoo_cfg()), new(&format!("{}/myid", node.data))) else {
        return false;
    };
    let key = format!("zkctl.joined.{id}=");
    let joined = |text: &str| text.lines().find_map(|line| line.strip_prefix(&key)).map(str::to_owned);
    let before = machine.text(&node.zoo_cfg()).or(machine.text(&format!("{}.retired", node.zoo_cfg())));
    let is_other = before.is_some_and(|before| joined(before) != joined(zoo_cfg));
    is_other && !wanted.initialize && machine.directory(&node.data).is_some()
}

fn forget_members(machine: &mut Machine, node: &NodeSpec) {
    if machine.directory(&node.data).is_some() && !machine.is_closed(&node.data) {
        machine.directory_mut(&node.data).members = None;
    }
}

/// As `units::settle` if the node `takes_over` from the directory that its files have come from, and otherwise as `units::remove_all`.
fn remove_unit(machine: &mut Machine, node: &NodeSpec, takes_over: bool) {
    let deployed = machine.node_file(&node.dir);
    for spec in deployed.iter().chain([node]) {
        let has_moved = spec.unit == node.unit && (takes_over || machine.node_file(&spec.dir).is_none());
        let cluster_id = |dir: &str| machine.cluster_file(dir).map(|file| file.id);
        let is_of_cluster = |dir: &str| cluster_id(dir).is_some() && cluster_id(dir) == cluster_id(&node.dir);
        let is_origin = |dir: &str| has_moved && (dir == spec.dir || (takes_over && is_of_cluster(dir)));
        let dir = machine.unit_dir(spec).filter(|dir| *dir == node.dir || is_origin(dir));
        if let Some(dir) = dir.map(str::to_owned) {
            machine.take_below(&unit_file(spec));
            if dir != node.dir {
                machine.enabled.remove(&dir);
            }
        }
    }
}

fn switch(machine: &mut Machine, node: &NodeSpec, programs: &str, release: &str) -> Result<(), String> {
    let dir = &node.dir;
    let installed = format!("{dir}/releases/{release}");
    if machine.text(&installed).or(machine.text(&format!("{programs}/{release}"))).is_none() {
        return Err(format!("there is no release {release}"));
    }
    machine.write(&installed, "");
    let before = machine.text(&format!("{dir}/bin")).map(str::to_owned);
    if before.as_deref() != Some(release) {
        let is_rollback = machine.text(&format!("{dir}/previous")) == Some(release);
        machine.take_below(&format!("{dir}/previous"));
        if let Some(before) = before.filter(|_| !is_rollback) {
            machine.write(&format!("{dir}/previous"), &before);
        }
        machine.write(&format!("{dir}/bin"), release);
    }
    Ok(())
}

fn retire(machine: &mut Machine, node: &NodeSpec) {
    stop(machine, node);
    remove_unit(machine, node, false);
    machine.enabled.remove(&node.dir);
    for file in [node.zoo_cfg(), node.node_file(), node.cluster_file()] {
        machine.rename(&file, &format!("{file}.retired"));
    }
    forget_members(machine, node);
    machine.take_below(&node.state_file());
    machine.take_below(&format!("{}/{}", node.dir, secret::DIRECTORY));
}

fn destroy(machine: &mut Machine, node: &NodeSpec, with_data: bool) -> Result<(), String> {
    remove_unit(machine, node, false);
    machine.enabled.remove(&node.dir);
    machine.active.remove(&node.dir);
    forget_members(machine, node);
    for name in ["bin", "previous", "releases", "run", "conf"] {
        machine.take_below(&format!("{}/{name}", node.dir));
    }
    if !with_data {
        return Ok(());
    }
    require_access(machine, node)?;
    for dir in [&node.data, &node.txlog] {
        for name in machine.names_in(dir).into_iter().filter(|name| !name.contains("set-aside")) {
            machine.take_below(&format!("{dir}/{name}"));
        }
    }
    Ok(())
}
