//! One modelled host: its files, its databases, and how a server starts on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::reboots::RebootStage;
use super::secret::Credentials;
use crate::hosts::agent::earlier_wording::missing_user;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::agent::{Owner, allows_reconfig, members_in, settings_sha256, sha256, static_settings};
use crate::hosts::facts::ClusterFile;
use crate::inventory::{ACCOUNT, Engine};
use zkctl_proto::config::{Member, MemberList, names_members, without};
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

/// The numbers of clients' writes.
pub(super) type Writes = BTreeSet<u32>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Txn {
    pub(super) zxid: Zxid,
    /// Unique in a story.
    pub(super) number: u32,
    /// False for the txns of sessions and reconfigs.
    pub(super) is_write: bool,
}

pub(super) fn writes_in<'a>(txns: impl IntoIterator<Item = &'a Txn>) -> Writes {
    txns.into_iter().filter(|txn| txn.is_write).map(|txn| txn.number).collect()
}

/// A `version-2` directory. That of `dataDir` has the snapshot and the epochs, and that of `dataLogDir` has the later txns.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Directory {
    pub(super) owner: Option<Owner>,
    /// Pairs the two directories of a database.
    pub(super) database: Option<u32>,
    pub(super) snapshot: Option<Vec<Txn>>,
    pub(super) log: Vec<Txn>,
    /// The txns that a leader lacked, which the server has copied aside.
    pub(super) truncated: Vec<Txn>,
    pub(super) current_epoch: u32,
    pub(super) accepted_epoch: u32,
    pub(super) is_untrusted: bool,
    pub(super) awaits_log: bool,
    pub(super) members: Option<StoredMembers>,
}

impl Directory {
    pub(super) fn has_txns(&self) -> bool {
        !self.log.is_empty() || self.snapshot.as_ref().is_some_and(|txns| !txns.is_empty())
    }

    pub(super) fn writes(&self) -> Writes {
        writes_in(self.snapshot.iter().flatten().chain(&self.log).chain(&self.truncated))
    }
}

/// `zkctl.members`: the list of the last reconfig, and the lists that it has replaced.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct StoredMembers {
    pub(super) decided: Arc<MemberList>,
    pub(super) replaced: Vec<Arc<MemberList>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Entry {
    Text(Arc<str>),
    Directory(Arc<Directory>),
}

/// Files by their absolute paths.
pub(super) type Files = BTreeMap<String, Entry>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Looking,
    /// Follows or observes the server with this pid.
    Following(i32),
    Leading,
}

#[derive(Clone, Debug)]
pub(super) struct ServerProcess {
    /// Unique in a story.
    pub(super) pid: i32,
    pub(super) sid: Sid,
    pub(super) cluster: String,
    pub(super) spec: Arc<NodeSpec>,
    pub(super) release: Option<String>,
    pub(super) config_sha256: String,
    pub(super) settings_sha256: String,
    /// The list in its zoo.cfg when it started.
    pub(super) configured: Arc<MemberList>,
    pub(super) members: Arc<MemberList>,
    pub(super) joined: BTreeMap<Sid, i64>,
    pub(super) state: State,
    /// Whether it takes part in reconfigs. Otherwise its members change only with a restart.
    pub(super) reconfigures: bool,
    /// How many clients stay connected to it.
    pub(super) clients: u64,
    pub(super) credentials: Arc<Credentials>,
    /// The files of its machine that have got another content since it started.
    pub(super) rewritten: BTreeSet<String>,
}

impl ServerProcess {
    pub(super) fn votes(&self) -> bool {
        self.members.get(self.sid).is_some_and(Member::votes)
    }

    pub(super) fn runs_as_root(&self) -> bool {
        self.spec.user.as_ref().is_none_or(|user| user == "root")
    }

    pub(super) fn is_apache(&self) -> bool {
        self.spec.engine == Engine::Apache
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    pub(super) ip: String,
    /// Resolves to `ip` everywhere.
    pub(super) name: String,
    pub(super) is_off: bool,
    /// How many reboots commands have caused.
    pub(super) boots: usize,
    pub(super) reboot: RebootStage,
    pub(super) blocks_ssh: bool,
    pub(super) is_full: bool,
    pub(super) lacks_systemd: bool,
    /// It has no user of the name of the default account.
    pub(super) lacks_account: bool,
    /// The files that no other user than root can read.
    pub(super) root_only: BTreeSet<String>,
    /// Its architecture, if that is not the operator's.
    pub(super) arch: Option<&'static str>,
    /// zkctl's servers are of a release that cannot reconfig.
    pub(super) has_earlier_release: bool,
    /// A release whose servers exit at once.
    pub(super) broken_release: Option<String>,
    /// The binaries, scripts and units that start its servers are reported as missing.
    pub(super) lacks_launchers: bool,
    /// Its servers do not answer `srvr`.
    pub(super) is_silent: bool,
    /// The directories that the ssh user may not enter. The servers' user may.
    pub(super) closed: BTreeSet<String>,
    pub(super) files: Files,
    /// By mount point: the files of the disks that are not mounted.
    pub(super) unmounted: BTreeMap<String, Files>,
    pub(super) servers: Vec<ServerProcess>,
    /// The node directories whose servers start at boot.
    pub(super) enabled: BTreeSet<String>,
    /// The node directories whose servers systemd keeps starting.
    pub(super) active: BTreeSet<String>,
    /// Whether commands can meet an attempt of a crash loop. Otherwise they always look between two attempts.
    pub(super) shows_attempts: bool,
    /// The processes of crash loops. Each has written its state file and locked its directories, and waits for an address that the
    /// host lacks. It listens on no port, and will exit.
    pub(super) attempts: Vec<ServerProcess>,
    /// The host's clock, by which attempts begin and end.
    pub(super) seconds: usize,
    /// How far the host's wall clock is ahead.
    pub(super) clock_offset_ms: i64,
}

fn is_below(path: &str, top: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(super) fn unit_file(spec: &NodeSpec) -> String {
    format!("/etc/systemd/system/{}", spec.unit)
}

/// An agent knows a node's process by its directory, and that of an imported Apache server by its zoo.cfg.
fn find_process<'a>(processes: &'a [ServerProcess], node: &NodeSpec) -> Option<&'a ServerProcess> {
    let has_zoo_cfg =
        |it: &&ServerProcess| node.is_foreign() && it.spec.is_foreign() && it.spec.zoo_cfg == node.zoo_cfg;
    processes.iter().find(|it| it.spec.dir == node.dir).or_else(|| processes.iter().find(has_zoo_cfg))
}

/// The node directory in which a unit of zkctl runs its server.
pub(super) fn working_directory(unit: &str) -> Option<&str> {
    unit.lines().find_map(|line| line.strip_prefix("WorkingDirectory="))
}

/// Stands for the owner of `run`, if that is not root.
pub(super) fn owner_file(dir: &str) -> String {
    format!("{dir}/run/owner")
}

/// Stands for the pid in `run/server.json`, which a copy of the directory keeps.
pub(super) fn pid_file(dir: &str) -> String {
    format!("{dir}/run/pid")
}

impl Machine {
    pub(super) fn has_address(&self, address: &str) -> bool {
        self.ip == address || self.name == address
    }

    pub(super) fn reinstall(&mut self) {
        let Machine { ip, name, lacks_systemd, .. } = std::mem::take(self);
        *self = Machine { ip, name, lacks_systemd, ..Machine::default() };
    }

    pub(super) fn text(&self, path: &str) -> Option<&str> {
        match self.files.get(path)? {
            Entry::Text(text) => Some(text),
            Entry::Directory(_) => None,
        }
    }

    pub(super) fn write(&mut self, path: &str, text: &str) {
        if self.text(path).is_some_and(|old| old != text) {
            self.servers.iter_mut().for_each(|server| _ = server.rewritten.insert(path.to_owned()));
        }
        self.files.insert(path.to_owned(), Entry::Text(text.into()));
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) {
        let moved = self.take_below(from);
        self.files.extend(moved.into_iter().map(|(path, entry)| (path.replacen(from, to, 1), entry)));
    }

    /// `cp -a`: the copy has the original's records, marks and state files.
    pub(super) fn copy(&mut self, from: &str, to: &str) {
        let originals = self.files.iter().filter(|(path, _)| is_below(path, from));
        let copies: Files =
            originals.map(|(path, entry)| (path.replacen(from, to, 1), entry.clone())).collect();
        self.files.extend(copies);
    }

    /// Removes a file or a tree, and returns it.
    pub(super) fn take_below(&mut self, top: &str) -> Files {
        self.files.extract_if(.., |path, _| is_below(path, top)).collect()
    }

    /// Whether the ssh user cannot reach a path.
    pub(super) fn is_closed(&self, path: &str) -> bool {
        self.closed.iter().any(|dir| is_below(path, dir))
    }

    /// The names in a directory.
    pub(super) fn names_in(&self, dir: &str) -> BTreeSet<String> {
        let prefix = format!("{dir}/");
        let below = self.files.range(prefix.clone()..).map_while(|(path, _)| path.strip_prefix(&prefix));
        below.filter_map(|rest| rest.split('/').next()).map(str::to_owned).collect()
    }

    /// The `version-2` of a data or log directory.
    pub(super) fn directory(&self, dir: &str) -> Option<&Directory> {
        match self.files.get(&format!("{dir}/version-2"))? {
            Entry::Directory(directory) => Some(directory),
            Entry::Text(_) => None,
        }
    }

    /// Like `directory`, and creates it.
    pub(super) fn directory_mut(&mut self, dir: &str) -> &mut Directory {
        let entry = self.files.entry(format!("{dir}/version-2"));
        match entry.or_insert_with(|| Entry::Directory(Arc::default())) {
            Entry::Directory(directory) => Arc::make_mut(directory),
            Entry::Text(_) => panic!("{dir}/version-2 is a file"),
        }
    }

    /// All database directories, also those that are set aside or not mounted.
    pub(super) fn all_directories(&self) -> impl Iterator<Item = &Directory> {
        let entries = self.files.values().chain(self.unmounted.values().flat_map(Files::values));
        entries.filter_map(|entry| match entry {
            Entry::Directory(directory) => Some(&**directory),
            Entry::Text(_) => None,
        })
    }

    /// The txns of a complete database.
    pub(super) fn history(&self, data: &str, txlog: &str) -> Option<Vec<Txn>> {
        if self.directory(data)?.is_untrusted { None } else { self.txns(data, txlog) }
    }

    /// Like `history`, also if the database is marked as untrusted.
    pub(super) fn txns(&self, data: &str, txlog: &str) -> Option<Vec<Txn>> {
        let (data, txlog) = (self.directory(data)?, self.directory(txlog)?);
        Some([data.snapshot.as_deref().filter(|_| data.database == txlog.database)?, &txlog.log].concat())
    }

    pub(super) fn node_file(&self, dir: &str) -> Option<NodeSpec> {
        NodeSpec::from_node_file(self.text(&format!("{dir}/conf/zkctl-node.json"))?)
    }

    /// Whether a node has moved on from this directory.
    pub(super) fn is_left_behind(&self, dir: &str) -> bool {
        self.text(&format!("{dir}/conf/zkctl-moved")).is_some()
    }

    pub(super) fn cluster_file(&self, dir: &str) -> Option<ClusterFile> {
        ClusterFile::read(self.text(&format!("{dir}/conf/zkctl-cluster.json"))?)
    }

    /// The directories that have a node file.
    pub(super) fn node_dirs(&self) -> Vec<String> {
        let dirs = self.files.keys().filter_map(|path| path.strip_suffix("/conf/zkctl-node.json"));
        dirs.map(str::to_owned).collect()
    }

    pub(super) fn server_in(&self, dir: &str) -> Option<&ServerProcess> {
        self.servers.iter().find(|server| server.spec.dir == dir)
    }

    /// The server that an agent finds for a node.
    pub(super) fn server_of(&self, node: &NodeSpec) -> Option<&ServerProcess> {
        find_process(&self.servers, node)
    }

    /// The process of the node's crash loop, which an agent takes for its server.
    pub(super) fn attempt_of(&self, node: &NodeSpec) -> Option<&ServerProcess> {
        find_process(&self.attempts, node)
    }

    /// The directory in which the node's unit runs a server, if zkctl has written a unit with its name.
    pub(super) fn unit_dir(&self, node: &NodeSpec) -> Option<&str> {
        working_directory(self.text(&unit_file(node))?)
    }

    /// The node directories whose servers systemd keeps starting in vain.
    pub(super) fn crash_loops(&self) -> impl Iterator<Item = &String> {
        self.active.iter().filter(|dir| self.server_in(dir).is_none())
    }

    /// The server that has a data or log directory open.
    pub(super) fn user_of(&self, dir: &str) -> Option<&ServerProcess> {
        let mut processes = self.servers.iter().chain(&self.attempts);
        processes.find(|server| server.spec.data == dir || server.spec.txlog == dir)
    }

    pub(super) fn stop(&mut self, dir: &str) {
        self.servers.retain(|server| server.spec.dir != dir);
        self.attempts.retain(|attempt| attempt.spec.dir != dir);
        self.active.remove(dir);
    }

    /// The server of a node directory when it has read its configuration as process `pid`, or why it exits.
    pub(super) fn load(&self, dir: &str, pid: i32) -> Result<ServerProcess, String> {
        let mut spec = self.node_file(dir).filter(|spec| spec.dir == dir).ok_or("it is not deployed")?;
        let zoo_cfg = self.text(&spec.zoo_cfg()).ok_or("there is no zoo.cfg")?;
        let config = static_settings(Some(zoo_cfg)).ok_or("zoo.cfg is invalid")?;
        let credentials = Arc::new(self.credentials(&spec, &config, pid)?);
        (spec.data, spec.txlog) = (config.data_dir, config.data_log_dir);
        let my_id = self.text(&format!("{}/myid", spec.data)).and_then(|text| text.trim().parse().ok());
        let sid = Sid(my_id.ok_or("myid is missing or invalid")?);
        let configured = Arc::new(self.dynamic_members(zoo_cfg).unwrap_or(config.members));
        let reconfigures = match spec.engine {
            Engine::Zkctl => !self.has_earlier_release,
            Engine::Apache => allows_reconfig(zoo_cfg),
        };
        if spec.engine == Engine::Apache && reconfigures && configured.get(sid).is_none() {
            return Err("its id is not in the member list".into());
        }
        Ok(ServerProcess {
            pid,
            sid,
            cluster: self.cluster_file(dir).ok_or("there is no cluster file")?.name,
            release: self.text(&format!("{dir}/bin")).filter(|_| !spec.is_foreign()).map(str::to_owned),
            config_sha256: sha256(zoo_cfg.as_bytes()),
            settings_sha256: settings_sha256(zoo_cfg),
            members: self.members_at_start(&spec, sid, &configured)?,
            spec: Arc::new(spec),
            configured,
            joined: config.zkctl.joined,
            state: State::Looking,
            reconfigures,
            clients: 0,
            credentials,
            rewritten: BTreeSet::new(),
        })
    }

    /// The members in the dynamic file that a zoo.cfg names.
    fn dynamic_members(&self, zoo_cfg: &str) -> Option<MemberList> {
        let file = zoo_cfg.lines().find_map(|line| line.strip_prefix("dynamicConfigFile="))?;
        MemberList::from_dynamic_text(file, &members_in(file, self.text(file)?)).ok()
    }

    /// With `reconfigEnabled`, Apache ZooKeeper moves the members from zoo.cfg to a dynamic file.
    pub(super) fn write_dynamic_file(&mut self, spec: &NodeSpec, list: &MemberList) {
        let file = format!("{}.dynamic.{:x}", spec.zoo_cfg(), list.version);
        let is_replaced = |key: &str| names_members(key) || key == "dynamicConfigFile";
        let settings = without(self.text(&spec.zoo_cfg()).unwrap_or_default(), is_replaced);
        self.write(&spec.zoo_cfg(), &format!("{settings}dynamicConfigFile={file}\n"));
        self.write(&file, &list.to_dynamic_text());
    }

    /// Starts the server of a node directory as process `pid`, or says why it exits.
    pub(super) fn start(&mut self, dir: &str, pid: i32) -> Result<(), String> {
        let server = self.load(dir, pid)?;
        if server.release.is_some() && server.release == self.broken_release {
            return Err("the server exited at once".into());
        }
        self.require_user(&server.spec)?;
        let zoo_cfg = self.text(&server.spec.zoo_cfg()).unwrap_or_default();
        if !server.runs_as_root() && self.root_only.iter().any(|file| zoo_cfg.contains(file)) {
            return Err("permission denied".into());
        }
        let own = server.members.get(server.sid);
        let lacks_address = own.is_some_and(|own| !self.has_address(&own.address().host));
        let is_own_port = |port: &u16| server.spec.ports.contains(port);
        let has_taken_port = self.servers.iter().any(|other| other.spec.ports.iter().any(is_own_port));
        if lacks_address {
            if self.shows_attempts && self.active.contains(dir) && !has_taken_port {
                self.write_state_file(&server);
                self.attempts.push(server);
            }
            return Err("cannot assign the requested address".into());
        }
        if has_taken_port {
            return Err("a port is in use".into());
        }
        self.open_database(&server.spec, &self.cluster_file(dir).unwrap().id, pid as u32)?;
        if server.is_apache() && server.reconfigures {
            self.write_dynamic_file(&server.spec, &server.members);
        }
        self.write_state_file(&server);
        self.servers.push(server);
        Ok(())
    }

    /// Every user exists, except perhaps the default account.
    pub(super) fn require_user(&self, spec: &NodeSpec) -> Result<(), String> {
        let is_missing = self.lacks_account && spec.user.as_deref() == Some(ACCOUNT);
        if is_missing { Err(missing_user(ACCOUNT).what) } else { Ok(()) }
    }

    fn write_state_file(&mut self, server: &ServerProcess) {
        self.write(&server.spec.state_file(), &server.members.to_dynamic_text());
        self.write(&pid_file(&server.spec.dir), &server.pid.to_string());
    }

    /// As in `zab::Members::recovered`.
    fn members_at_start(
        &self,
        spec: &NodeSpec,
        sid: Sid,
        configured: &Arc<MemberList>,
    ) -> Result<Arc<MemberList>, String> {
        let stored = self.directory(&spec.data).and_then(|data| data.members.as_ref());
        let Some(StoredMembers { decided, replaced }) = stored.filter(|_| spec.engine == Engine::Zkctl)
        else {
            return Ok(Arc::clone(configured));
        };
        let roles = |list: &MemberList| list.members.iter().map(|m| (m.sid, m.role)).collect::<Vec<_>>();
        if replaced.iter().any(|list| list.is_same_but_for_clients(configured)) {
            Ok(Arc::clone(decided))
        } else if roles(configured) == roles(decided) {
            Ok(Arc::new(MemberList { version: decided.version, ..MemberList::clone(configured) }))
        } else if configured.get(sid).is_some_and(|own| !own.votes()) {
            Ok(Arc::clone(configured))
        } else {
            Err("zoo.cfg names other members than the last reconfig".into())
        }
    }

    fn open_database(&mut self, spec: &NodeSpec, cluster_id: &str, new_number: u32) -> Result<(), String> {
        for dir in [&spec.data, &spec.txlog] {
            if self.user_of(dir).is_some() {
                return Err(format!("another server uses {dir}"));
            }
            let is_foreign = |directory: &Directory| {
                directory.has_txns() && directory.owner.as_ref().is_some_and(|it| it.cluster_id != cluster_id)
            };
            if self.directory(dir).is_some_and(is_foreign) {
                return Err(format!("{dir} holds the database of another cluster"));
            }
        }
        let txlog = self.directory_mut(&spec.txlog);
        let (log_number, has_log) = (txlog.database, !txlog.log.is_empty());
        let is_allowed = !self.take_below(&format!("{}/initialize", spec.data)).is_empty();
        // With its default settings, Apache ZooKeeper creates an empty database.
        let may_found = is_allowed || (spec.engine == Engine::Apache && !spec.is_foreign());
        let data = self.directory_mut(&spec.data);
        match (&data.snapshot, log_number) {
            (None, _) if has_log => return Err("there are txn logs without a snapshot".into()),
            (None, _) if may_found => {
                (data.snapshot, data.database) = (Some(Vec::new()), Some(new_number));
                self.directory_mut(&spec.txlog).database = Some(new_number);
            }
            (None, _) => {}
            (Some(_), _) if data.database.is_none() => {
                data.database = Some(new_number);
                self.directory_mut(&spec.txlog).database = Some(new_number);
            }
            (Some(_), None) => (data.is_untrusted, data.awaits_log) = (true, true),
            (Some(_), number) if number != data.database => {
                return Err("the txn logs belong to another database".into());
            }
            (Some(_), _) if data.awaits_log => (data.is_untrusted, data.awaits_log) = (false, false),
            (Some(_), _) => {}
        }
        Ok(())
    }

    /// Gives a server the history of its leader.
    pub(super) fn synchronize(&mut self, spec: &NodeSpec, leaders: &[Txn], epoch: u32, new_number: u32) {
        let own = self.history(&spec.data, &spec.txlog);
        if let Some(missing) = own.and_then(|own| leaders.strip_prefix(own.as_slice())) {
            self.directory_mut(&spec.txlog).log.extend(missing);
        } else {
            let txlog = self.directory_mut(&spec.txlog);
            let log = std::mem::take(&mut txlog.log);
            txlog.database = Some(new_number);
            let data = self.directory_mut(&spec.data);
            let old = data.snapshot.replace(leaders.to_vec()).into_iter().flatten().chain(log);
            data.truncated.extend(old.filter(|txn| txn.is_write && !leaders.contains(txn)));
            (data.database, data.is_untrusted, data.awaits_log) = (Some(new_number), false, false);
        }
        let data = self.directory_mut(&spec.data);
        (data.current_epoch, data.accepted_epoch) = (epoch, epoch);
    }
}
