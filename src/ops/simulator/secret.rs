//! How modelled servers authenticate each other and their clients' sessions. It reads the settings as the server does, and uses
//! nothing of the planner's stages.

use std::collections::BTreeSet;

use super::machine::{Entry, Machine, ServerProcess};
use super::network::Network;
use crate::hosts::agent::protocol::{ApplyRequest, NodeSpec};
use crate::hosts::agent::secret::{self, SecretFacts, SecretValue, SecretValues};
use crate::inventory::Engine;
use zkctl_proto::config::{KeyedSessions, Properties, ServerConfig};

/// The modelled time at which the network's counter is 0.
const EPOCH_MS: i64 = 1_800_000_000_000;
/// Stands for the credentials in any JAAS file of the inventory.
const OWN_LOGIN: &str = "of the inventory";

/// What a server has read at its start.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials {
    started_ms: i64,
    /// The password with which it authenticates to other servers.
    pub(super) login: Option<String>,
    pub(super) accepted: BTreeSet<String>,
    pub(super) requires_login: bool,
    pub(super) key: Option<String>,
    /// `None` if it issues no keyed passwords.
    key_from_ms: Option<i64>,
    is_key_optional: bool,
}

/// A client's session.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ClientSession {
    cluster_id: String,
    /// The pid of the server that it is connected to.
    at: i32,
    /// The start of the server that has opened it, which is a part of its id.
    started_ms: i64,
    /// The key from which its password is derived. `None` for Apache ZooKeeper's password.
    key: Option<String>,
}

impl Credentials {
    fn gets_into(&self, other: &Credentials) -> bool {
        self.login.as_ref().map_or(!other.requires_login, |login| other.accepted.contains(login))
    }

    pub(super) fn can_connect(&self, other: &Credentials) -> bool {
        self.gets_into(other) && other.gets_into(self)
    }

    /// As `Passwords::of`.
    fn key_for(&self, started_ms: i64) -> Option<String> {
        self.key.clone().filter(|_| self.key_from_ms.is_some_and(|from| started_ms >= from))
    }

    pub(super) fn issues_keyed_passwords(&self) -> bool {
        self.key_for(self.started_ms).is_some()
    }

    /// As `Passwords::is_valid`.
    fn accepts(&self, session: &ClientSession) -> bool {
        let accepts_both = self.key_from_ms.is_none() || self.is_key_optional;
        session.key == self.key_for(session.started_ms)
            || (accepts_both && (session.key.is_none() || session.key == self.key))
    }
}

impl Machine {
    fn time_ms(&self, count: i64) -> i64 {
        EPOCH_MS + count * 10 + self.clock_offset_ms
    }

    /// The credentials of the server that starts as process `pid`, or why it exits.
    pub(super) fn credentials(
        &self,
        spec: &NodeSpec,
        config: &ServerConfig,
        pid: i32,
    ) -> Result<Credentials, String> {
        let read = |path: &str| self.text(path).map(str::to_owned).ok_or(format!("{path} is missing"));
        let (peers, zkctl) = (&config.logins.peers, &config.zkctl);
        let passwords = |section: &Option<String>| -> Result<BTreeSet<String>, String> {
            let Some(numbers) = section.as_ref().filter(|name| name.starts_with("Zkctl")) else {
                return Ok([OWN_LOGIN.to_owned()].into());
            };
            let jaas = config.logins.jaas_file.as_deref().unwrap_or_default();
            numbers
                .split('_')
                .skip(1)
                .map(|n| read(&jaas.replace("jaas.conf", &format!("password.{n}"))))
                .collect()
        };
        let of_file = |file: &String| {
            if secret::is_file(file, secret::SESSION_KEY) { read(file) } else { Ok(file.clone()) }
        };
        let key = zkctl.session_key_file.as_ref().map(of_file).transpose()?.or(zkctl.session_key.clone());
        Ok(Credentials {
            started_ms: self.time_ms(pid.into()),
            login: passwords(&peers.own_section)?.pop_first().filter(|_| peers.logs_in),
            accepted: if peers.enabled { passwords(&peers.users_section)? } else { BTreeSet::new() },
            requires_login: peers.demanded,
            key: key.filter(|_| spec.engine == Engine::Zkctl),
            key_from_ms: match zkctl.keyed_sessions {
                KeyedSessions::All => Some(0),
                KeyedSessions::From(ms) => Some(ms as i64),
                KeyedSessions::Never => None,
            },
            is_key_optional: zkctl.session_key_optional,
        })
    }

    pub(super) fn secret_values(&self, dir: &str) -> SecretValues {
        let value =
            |name: String| Some((name.clone(), SecretValue(self.text(&secret::path(dir, &name))?.into())));
        self.names_in(&format!("{dir}/{}", secret::DIRECTORY)).into_iter().filter_map(value).collect()
    }

    /// As `secret::store` and `secret::settle`, after zoo.cfg was written.
    pub(super) fn settle_secret(&mut self, wanted: &ApplyRequest) {
        let dir = &wanted.node.dir;
        wanted.secret.iter().for_each(|(name, value)| self.write(&secret::path(dir, name), &value.0));
        let lines = Properties::parse("", self.text(&wanted.node.zoo_cfg()).unwrap_or_default()).unwrap();
        let named = secret::named_values(&lines);
        for name in self.secret_values(dir).into_keys() {
            if name != secret::SESSION_KEY && !named.contains(&name) {
                self.take_below(&secret::path(dir, &name));
            }
        }
    }

    pub(super) fn has_text(&self, part: &str) -> bool {
        self.files.values().any(|entry| matches!(entry, Entry::Text(text) if text.contains(part)))
    }
}

impl Network {
    pub(super) fn secret_facts(&self, at: usize, spec: &NodeSpec) -> SecretFacts {
        let machine = &self.machines[at];
        let deployed =
            machine.node_file(&spec.dir).map(|it| it.zoo_cfg()).filter(|file| *file != spec.zoo_cfg());
        let values = machine.secret_values(&spec.dir).into_iter();
        SecretFacts {
            fingerprints: values.map(|(name, value)| (name, value.fingerprint())).collect(),
            deployed_zoo_cfg: deployed.and_then(|file| machine.text(&file)).map(str::to_owned),
            now_ms: machine.time_ms(self.counter.into()) + 5,
            started_ms: machine.server_of(spec).map(|server| server.credentials.started_ms),
        }
    }

    /// Deletes the files that a refusal has named as differing. Returns whether there were any.
    pub(super) fn delete_odd_values(&mut self, said: &str) -> bool {
        let lists =
            said.split("different secrets: ").skip(1).filter_map(|rest| rest.split_once(" differs from"));
        let mut has_deleted = false;
        for (file, host) in
            lists.flat_map(|(list, _)| list.split(", ")).filter_map(|it| it.split_once(" on "))
        {
            has_deleted |= self.ssh(host).is_some_and(|at| !self.machines[at].take_below(file).is_empty());
        }
        has_deleted
    }

    /// The id of the cluster that serves, and its servers.
    fn serving(&self) -> Option<(String, Vec<&ServerProcess>)> {
        let (at, leader) = self.rightful_leader()?;
        let id = self.machines[at].cluster_file(&leader.spec.dir)?.id;
        Some((id, self.ensemble_of(leader.pid).map(|(_, server)| server).collect()))
    }

    /// Notes a fault if a node has got files with which its server, whenever it starts, could not connect with one that serves.
    pub(super) fn check_new_files(&mut self, at: usize, dir: &str) {
        let machine = &self.machines[at];
        let Some((id, serving)) = self.serving() else { return };
        if machine.cluster_file(dir).is_none_or(|file| file.id != id) {
            return;
        }
        let fault = match machine.load(dir, self.counter as i32 + 1) {
            Ok(new) => {
                // Hosts that were declared lost may serve by themselves. They are meant to be locked out.
                let is_peer = |it: &ServerProcess| it.sid != new.sid && new.members.get(it.sid).is_some();
                let is_refused =
                    |it: &&&ServerProcess| is_peer(it) && !it.credentials.can_connect(&new.credentials);
                serving
                    .iter()
                    .find(is_refused)
                    .map(|it| format!("server {} is locked out by server {}", new.sid, it.sid))
            }
            Err(why) => why.contains(secret::DIRECTORY).then_some(why),
        };
        self.secret_faults.extend(fault);
    }

    /// Each server has a client. The clients of a server that has stopped resume their sessions on another one. Notes a fault if any
    /// server would refuse a session.
    pub(super) fn serve_sessions(&mut self) {
        let mut sessions = std::mem::take(&mut self.sessions);
        let Some((cluster_id, serving)) = self.serving() else {
            // Sessions outlive their servers, but not their key.
            let is_kept = |key: &String| {
                self.machines.iter().any(|it| !it.is_off && !it.blocks_ssh && it.has_text(key))
            };
            let keys = BTreeSet::from_iter(sessions.iter().filter_map(|session| session.key.as_ref()));
            self.sessions = if keys.into_iter().all(is_kept) { sessions } else { Vec::new() };
            return;
        };
        sessions.retain(|session| session.cluster_id == cluster_id);
        if serving.iter().any(|it| it.is_apache())
            && !serving.iter().any(|it| it.credentials.issues_keyed_passwords())
        {
            // `migrate` has told the operator to restart the clients.
            sessions.retain(|session| session.key.is_none());
        }
        let mut fault = None;
        sessions.retain(|session| {
            let refusing = serving.iter().find(|server| !server.credentials.accepts(session));
            fault = refusing.map(|it| format!("server {} expires a session", it.sid)).or(fault.take());
            refusing.is_none()
        });
        let oldest = serving.iter().min_by_key(|server| server.pid).unwrap();
        for session in sessions.iter_mut().filter(|session| serving.iter().all(|it| it.pid != session.at)) {
            // As `Passwords::of_resumed`.
            let new = &oldest.credentials;
            if new.is_key_optional || session.key != new.key {
                session.key = new.key_for(session.started_ms);
            }
            session.at = oldest.pid;
        }
        for ServerProcess { pid, credentials, .. } in &serving {
            let (started_ms, cluster_id) = (credentials.started_ms, cluster_id.clone());
            let session =
                ClientSession { cluster_id, at: *pid, started_ms, key: credentials.key_for(started_ms) };
            if !sessions.contains(&session) {
                let refusing = serving.iter().find(|server| !server.credentials.accepts(&session));
                fault =
                    refusing.map(|it| format!("server {} expires a new session", it.sid)).or(fault.take());
                sessions.push(session);
            }
        }
        self.sessions = sessions;
        self.secret_faults.extend(fault);
    }
}
