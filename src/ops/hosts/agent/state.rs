//! The state file, in which a server records its process, the configuration it started with, and its members.
//!
//! It replaces a pid file. A process is signalled only if pid, start time and command line all match, so a stale file never
//! hits another process.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::protocol::NodeSpec;
use super::{accounts, apache, process, read_config, read_draft};
use crate::base::durable::{self, Access};
use crate::base::trust::UntrustedRecord;
use crate::inventory::Engine;
use zkctl_proto::config::{DynamicFile, MemberList, MyId, Properties, names_members};
use zkctl_proto::ids::Sid;

/// What a server writes when it starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Default))]
pub struct State {
    pub pid: i32,
    /// When it started, in the kernel's ticks since boot; without /proc, in seconds since 1970.
    pub start_ticks: u64,
    /// The boot id that the server sees. Only earlier releases compare it: in a container, a unit and a login can see different
    /// ones.
    #[serde(default)]
    pub boot_id: String,
    /// The path of its zoo.cfg.
    pub config: String,
    /// SHA-256 of that file's content.
    pub config_sha256: String,
    /// SHA-256 of the settings that need a restart (`settings_of`). Servers of earlier releases do not write it.
    #[serde(default)]
    pub settings_sha256: Option<String>,
    /// The address its client port is bound to, if not all.
    pub bind: Option<String>,
    pub client_port: Option<u16>,
    /// Whether clients must use TLS there.
    #[serde(default)]
    pub only_tls: bool,
    /// The current member list, as dynamic configuration.
    pub members: String,
    /// The canonical path of its binary.
    pub program: String,
    /// The systemd unit it belongs to.
    pub unit: Option<String>,
    /// Whether `unit` is a user unit; absent if the server was not told, as in files of earlier releases.
    #[serde(default)]
    pub user_unit: Option<bool>,
    /// Only zkctl's servers write this file.
    #[serde(skip)]
    pub engine: Engine,
}

/// The systemd unit of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unit {
    pub name: String,
    /// Whether it is a user unit.
    pub of_user: bool,
}

impl State {
    /// The process that wrote this state.
    pub(super) fn process(&self) -> process::Identity {
        process::Identity { pid: self.pid, start_ticks: self.start_ticks }
    }

    /// The unit that this server runs in. Earlier releases guessed the name, so for them the node's unit is taken.
    pub(super) fn unit_of(&self, node: &NodeSpec) -> Option<Unit> {
        let name = self.unit.clone()?;
        match self.user_unit {
            Some(of_user) => Some(Unit { name, of_user }),
            None if node.systemd == Some(false) || node.unit.is_empty() => None,
            None => Some(Unit { name: node.unit.clone(), of_user: node.user_unit }),
        }
    }
}

/// SHA-256 as hexadecimal digits.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// The settings that need a restart, one a line: no comments, and no members or client ports, which a reconfig changes.
fn settings_of(text: &str) -> String {
    let changes = |key: &str| {
        !names_members(key)
            && !key.starts_with("clientPort")
            && !key.starts_with("zkctl.joined.")
            && key != "standaloneEnabled"
    };
    let entries = Properties::parse("zoo.cfg", text).map(|properties| properties.entries).unwrap_or_default();
    let entries = entries.into_iter().filter(|entry| changes(&entry.key));
    let mut lines: Vec<String> = entries.map(|entry| format!("{}={}\n", entry.key, entry.value)).collect();
    lines.sort_unstable();
    lines.concat()
}

pub(crate) fn settings_sha256(text: &str) -> String {
    sha256(settings_of(text).as_bytes())
}

/// Writes the state file of the current process.
pub fn write_state(file: &Path, config: &Path, unit: Option<Unit>) -> io::Result<()> {
    let (text, mut draft) = read_draft(config, &[])?;
    let my_id = draft.data_dir().and_then(|dir| read_config(Path::new(dir).join("myid")).ok());
    let dynamic = super::read_dynamic(&mut draft);
    let dynamic = dynamic.as_ref().map(|(file, text)| DynamicFile { file, text });
    let parsed = draft.finish(my_id.as_deref().map_or(MyId::Missing, MyId::Text), dynamic).ok();
    let only_tls = parsed.as_ref().is_some_and(|(c, _)| c.client.is_none());
    let client = parsed.as_ref().and_then(|(c, _)| c.client.clone().or(c.secure_client.clone()));
    let pid = i32::try_from(std::process::id()).unwrap_or(0);
    let state = State {
        pid,
        start_ticks: process::start_ticks(pid).unwrap_or(0),
        boot_id: process::boot_id(),
        config: fs::canonicalize(config)?.display().to_string(),
        config_sha256: sha256(text.as_bytes()),
        settings_sha256: Some(settings_sha256(&text)),
        bind: client.as_ref().and_then(|c| c.address.clone()),
        client_port: client.map(|c| c.port),
        only_tls,
        members: parsed.map(|(c, _)| c.members.to_dynamic_text()).unwrap_or_default(),
        program: std::env::current_exe()
            .and_then(|own| fs::canonicalize(&own).or(Ok(own)))
            .map(|p| p.display().to_string())
            .unwrap_or_default(),
        user_unit: unit.as_ref().map(|u| u.of_user),
        unit: unit.map(|u| u.name),
        engine: Engine::Zkctl,
    };
    if let Some(parent) = file.parent() {
        fs::create_dir_all(parent)?;
    }
    replace(file, &state)
}

/// Updates the member list in the state file of the current process, which is server `me`.
pub fn note_members(file: &Path, me: Sid, list: &MemberList) -> io::Result<()> {
    let mut state: State = serde_json::from_slice(&fs::read(file)?)?;
    if let Some(client) = list.get(me).and_then(|member| member.client.as_ref()) {
        state.client_port = Some(client.port);
        state.bind = Some(client.host.clone()).filter(|host| host != "0.0.0.0" && host != "::");
    }
    replace(file, &State { members: list.to_dynamic_text(), ..state })
}

fn replace(file: &Path, state: &State) -> io::Result<()> {
    // Every user must be able to see that the server runs, whatever its unit's umask.
    durable::replace(file, serde_json::to_vec_pretty(state)?, Access::Mode(0o644))
}

/// The member list in the node's state file, whether that server runs or not.
pub(super) fn last_members(node: &NodeSpec) -> Option<String> {
    let state: State = serde_json::from_str(&accounts::read_record(node, &node.state_file()).ok()?).ok()?;
    Some(state.members)
}

/// Like `look`, with an unreadable state file counting as no server.
pub(super) fn running(node: &NodeSpec) -> Option<State> {
    look(node).ok().flatten()
}

/// Whether it is certain that the node's server does not run on this machine.
pub(crate) fn has_no_server(node: &NodeSpec) -> bool {
    matches!(look(node), Ok(None))
}

/// The state of a node's server that runs, if one does. Fails if the state file is there and cannot be read.
pub(super) fn look(node: &NodeSpec) -> Result<Option<State>, String> {
    Ok(by_state_file(node)?.or_else(|| apache::running(node)))
}

fn by_state_file(node: &NodeSpec) -> Result<Option<State>, String> {
    let file = node.state_file();
    let text = match accounts::read_record(node, &file) {
        Ok(text) => text,
        // An untrusted user's server is only a neighbour that holds a port.
        Err(error) if UntrustedRecord::is_cause_of(&error) => return Ok(None),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) => {
            return Ok(None);
        }
        Err(error) => return Err(format!("cannot tell whether a server runs: reading {file}: {error}")),
    };
    let state: Option<State> = serde_json::from_str(&text).ok();
    Ok(state.filter(|state| process::is_alive(state) && process::keeps(state.pid, &file)))
}
