//! `zkctl import`: reads an ensemble that was set up by hand, reports its problems, and writes an inventory that leaves it
//! unchanged.

mod findings;
mod host_checks;
mod host_scripts;
mod inventory_text;
mod origins;
mod run;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub use findings::version;
pub(crate) use host_scripts::{Files, HostReport, Process, Wanted, files, read_files, read_servers, servers};
pub use inventory_text::{Login, has_secrets};
pub use run::{Import, ImportOptions, import};

use crate::engine::script_of;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::agent::secret::without_secret;
use crate::hosts::agent::srvr_answer;
use crate::hosts::facts::own_line::with_host;
use crate::hosts::facts::{ClusterFile, Contact};
use crate::inventory::jvm_settings;
use crate::inventory::node_names::{UnnamedNode, named_by_host};
use crate::inventory::{Destination, is_wildcard, normal};
use zkctl_proto::config::{
    Cause, ClientAddress, Draft, DynamicFile, Entry, Member, MemberList, MyId, PeerAddress, Problem,
    Properties, Role, ServerConfig, escaped, finish_with_causes, is_loopback,
};
use zkctl_proto::ids::Sid;

#[derive(Clone, Debug)]
pub struct ImportedServer {
    pub process: Process,
    pub files: Files,
    pub zoo_cfg: String,
    /// The lines of zoo.cfg.
    pub settings: BTreeMap<String, String>,
    /// The parsed configuration, including the properties on the command line.
    pub config: ServerConfig,
    /// Settings that are probably not read as they were meant.
    pub warnings: Vec<Problem>,
    /// The answer to `srvr`.
    pub answer: Answer,
}

/// The properties on the command line that are settings of the server.
fn defines(process: &Process) -> Vec<(String, String)> {
    jvm_settings::of_command(process.command.iter().map(String::as_str))
}

/// A zoo.cfg with the lines that its server does not read made into comments, and with absolute paths of its data.
fn effective(process: &Process, zoo_cfg: &str) -> String {
    let entries = Properties::parse("", zoo_cfg).unwrap_or_default().entries;
    let is_ignored = |entry: &&Entry| process.is_apache() && jvm_settings::is_jvm_only(&entry.key);
    let ignored: BTreeSet<usize> = entries.iter().filter(is_ignored).map(|entry| entry.line).collect();
    let is_relative = |entry: &&Entry| {
        ["dataDir", "dataLogDir", "dynamicConfigFile"].contains(&entry.key.as_str())
            && !entry.value.trim().is_empty()
            && !entry.value.starts_with('/')
            && !process.cwd.is_empty()
    };
    let line = |(line, number): (&str, usize)| match entries
        .iter()
        .filter(is_relative)
        .find(|entry| entry.line == number)
    {
        Some(Entry { key, value, .. }) => {
            format!("{key}={}\n", escaped(&normal(&format!("{}/{}", process.cwd, value.trim()))))
        }
        None if ignored.contains(&number) => format!("#{line}"),
        None => line.to_owned(),
    };
    zoo_cfg.split_inclusive('\n').zip(1..).map(line).collect()
}

/// The directory that zkctl gave a node. An Apache server with a zoo.cfg of its own shows it only by a certificate of `tls`.
fn own_dir<'a>(process: &'a Process, zoo_cfg: &str, key_store: Option<&'a str>) -> Option<&'a str> {
    let of_tls = || key_store?.strip_suffix("/conf/tls/node.pem").filter(|_| process.is_apache());
    process.own_dir().or_else(|| of_tls().filter(|dir| zoo_cfg != format!("{dir}/conf/zoo.cfg")))
}

const KEY_STORE: &str = "ssl.quorum.keyStore.location";

/// The files to read for a server process. Fails if its zoo.cfg is unreadable or names no dataDir.
pub(crate) fn wanted(process: &Process, login: &str) -> Result<Wanted, String> {
    let pid = process.pid;
    let unreadable = format!(
        "cannot be read as {login}; run the command again with --sudo, or with --user {}",
        process.user
    );
    let path = process.zoo_cfg_path().ok_or_else(|| format!("the zoo.cfg of process {pid} {unreadable}"))?;
    let text = process.zoo_cfg.as_deref().ok_or_else(|| format!("{path} {unreadable}"))?;
    let text = effective(process, text);
    let draft = Draft::read(&path, &text, &defines(process));
    let settings = Properties::parse(&path, &text).map_err(|error| error.to_string())?;
    let value = |key: &str| settings.get(key).map(|entry| entry.value.clone());
    let data =
        draft.data_dir().ok_or_else(|| format!("{path} does not specify a data directory"))?.to_owned();
    if !data.starts_with('/') {
        return Err(format!(
            "dataDir is a relative path, and the working directory of process {pid} {unreadable}"
        ));
    }
    Ok(Wanted {
        txlog: value("dataLogDir").unwrap_or_else(|| data.clone()),
        data,
        dynamic: draft.dynamic_config_file().map(str::to_owned),
        unit: process.unit.clone(),
        bind: value("clientPortAddress").filter(|address| address != "0.0.0.0"),
        client_port: value("clientPort").and_then(|port| port.parse().ok()),
        own_dir: own_dir(process, &path, value(KEY_STORE).as_deref()).map(str::to_owned),
        script: script_of(&process.command).filter(|_| process.engine().profile().may_be_foreign),
        zoo_cfg: path,
    })
}

impl ImportedServer {
    /// Combines a host's reports about one server. Fails if its configuration is unreadable or invalid.
    pub(crate) fn of(process: Process, wanted: Wanted, files: Files) -> Result<ImportedServer, String> {
        if let Some(path) = &files.closed {
            let user = &process.user;
            return Err(format!(
                "{path} cannot be read; run the command again with --sudo, or with --user {user}"
            ));
        }
        let text = without_secret(process.zoo_cfg.as_deref().unwrap_or_default());
        let draft = Draft::read(&wanted.zoo_cfg, &effective(&process, &text), &defines(&process));
        let dynamic = wanted.dynamic.as_deref().zip(files.dynamic.as_deref());
        let dynamic = dynamic.map(|(file, text)| DynamicFile { file, text });
        let my_id = files.my_id.as_deref().map_or(MyId::Missing, MyId::Text);
        let (finished, causes) = finish_with_causes(draft, my_id, dynamic);
        let (config, mut warnings) = finished.map_err(|errors| errors.to_string())?;
        // What zkctl's server lacks is no fault of a running one.
        warnings.retain(|warning| {
            !matches!(causes.of(warning), Some(Cause::AbsentFeature | Cause::OnlyForApache))
        });
        let settings = Properties::parse(&wanted.zoo_cfg, &text).unwrap_or_default().entries;
        let settings = settings.into_iter().map(|entry| (entry.key, entry.value)).collect();
        let answer = files.srvr.as_deref().map_or(Answer::None, srvr_answer);
        Ok(ImportedServer { process, files, zoo_cfg: wanted.zoo_cfg, settings, config, warnings, answer })
    }

    /// The member list. For a standalone server without one, a list of itself, with ports that no server of its host has.
    fn members(&self, host: &Asked) -> MemberList {
        let mut list = self.config.members.clone();
        if list.members.is_empty() {
            let is_taken = |port: u16| {
                host.servers().any(|server| {
                    let mut peers = server.config.members.members.iter().flat_map(|member| &member.addresses);
                    let mut clients = server.config.client.iter().chain(&server.config.secure_client);
                    clients.any(|at| at.port == port)
                        || peers.any(|at| [at.quorum_port, at.election_port].contains(&port))
                })
            };
            let free =
                [2182].into_iter().chain(2888..3888).find(|port| !is_taken(*port) && !is_taken(port + 1));
            let quorum_port = free.unwrap_or(2182);
            let address = PeerAddress {
                host: Destination::of(&host.host).host,
                quorum_port,
                election_port: quorum_port + 1,
            };
            let sid = self.config.my_sid.unwrap_or(Sid(1));
            let (client, secure_client) = (None, None);
            list.members = vec![Member {
                sid,
                addresses: vec![address],
                role: Role::Participant,
                client,
                secure_client,
            }];
        }
        list
    }

    fn sid(&self) -> Option<Sid> {
        let alone = || self.config.members.members.first().map_or(Some(Sid(1)), |member| Some(member.sid));
        self.config.my_sid.or_else(|| if self.config.is_standalone() { alone() } else { None })
    }

    fn own_dir(&self) -> Option<&str> {
        own_dir(&self.process, &self.zoo_cfg, self.settings.get(KEY_STORE).map(String::as_str))
    }

    /// The host in its own `server.N` line.
    fn listens_at(&self) -> Option<&str> {
        Some(&self.config.members.get(self.sid()?)?.address().host)
    }

    /// The client port; the one for TLS if there is no other.
    fn client(&self) -> Option<&ClientAddress> {
        self.config.client.as_ref().or(self.config.secure_client.as_ref())
    }

    /// The settings that it has from its command line only.
    fn hidden(&self) -> jvm_settings::Hidden {
        let zoo_cfg = self.process.zoo_cfg.as_deref().unwrap_or_default();
        jvm_settings::hidden(&defines(&self.process), zoo_cfg, &BTreeMap::new())
    }

    /// Whether the server ignores this key in zoo.cfg.
    fn ignores(&self, key: &str) -> bool {
        self.process.is_apache() && jvm_settings::is_jvm_only(key)
    }

    /// The cluster file, if `deploy` set the server up.
    pub(crate) fn deployed(&self) -> Option<ClusterFile> {
        ClusterFile::read(self.files.cluster_file.as_deref()?)
    }

    /// The server's own entry in the cluster file.
    fn contact(&self) -> Option<Contact> {
        self.deployed()?.nodes.remove(&self.sid()?.0)
    }
}

/// A host's report and its servers, each of which may be unreadable.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    pub report: HostReport,
    pub servers: Vec<Result<ImportedServer, String>>,
}

/// A host, by its ssh name, with its report or the error.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub host: String,
    pub answer: Result<Seen, String>,
}

impl Asked {
    fn servers(&self) -> impl Iterator<Item = &ImportedServer> {
        self.answer.iter().flat_map(|seen| seen.servers.iter().flatten())
    }

    /// Whether an address in a member list refers to this host.
    fn is_at(&self, address: &str) -> bool {
        let known = |seen: &Seen| {
            let short = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
            address.parse::<IpAddr>().map_or_else(
                |_| short(address).eq_ignore_ascii_case(&short(&seen.report.name)),
                |address| seen.report.addresses.contains(&address),
            )
        };
        Destination::of(&self.host).host == address || self.answer.as_ref().is_ok_and(known)
    }
}

/// A member of the ensemble.
#[derive(Clone, Debug)]
pub struct Found {
    /// The node's name in the inventory.
    pub name: String,
    /// How ssh reaches it.
    pub host: String,
    pub member: Member,
    /// The member's server, or why it is unknown.
    pub server: Result<ImportedServer, String>,
}

/// An ensemble as its hosts describe it.
#[derive(Clone, Debug)]
pub struct Imported {
    /// Its name, if zkctl deployed it.
    pub name: Option<String>,
    /// In the order of their ids.
    pub members: Vec<Found>,
    /// Servers of other ensembles on these hosts: host and client port.
    pub others: Vec<(String, u16)>,
    /// Cron files that mention ZooKeeper: host and file.
    pub cron: Vec<(String, String)>,
}

impl Imported {
    /// The members whose servers were found.
    pub(crate) fn servers(&self) -> impl Iterator<Item = (&Found, &ImportedServer)> {
        self.members.iter().filter_map(|found| Some((found, found.server.as_ref().ok()?)))
    }
}

fn client_port(server: &ImportedServer) -> u16 {
    server.client().map_or(0, |client| client.port)
}

/// A server and its host.
type Located<'a> = (&'a Asked, &'a ImportedServer);

/// The ensemble of the first server that was found, or of the one with this client port. Also returns addresses of members
/// whose hosts have not been asked yet. `None` if there is no server.
pub(crate) fn assemble(asked: &[Asked], port: Option<u16>) -> Option<(Imported, BTreeSet<String>)> {
    let is_wanted = |server: &ImportedServer| port.is_none_or(|port| client_port(server) == port);
    let home = asked.iter().find(|host| host.servers().any(is_wanted))?;
    let first = home.servers().filter(|server| is_wanted(server)).min_by_key(|server| client_port(server))?;
    let all = || asked.iter().flat_map(|host| host.servers().map(move |server| (host, server)));
    let alike: Vec<Located<'_>> = all().filter(|at| is_same_ensemble((home, first), *at)).collect();
    let (ours, others): (Vec<Located<'_>>, Vec<Located<'_>>) =
        all().partition(|at| is_same_ensemble((home, first), *at) && !is_imitation(first, *at, &alike));
    let lists: Vec<MemberList> = ours.iter().map(|at| members_as_called(*at, &ours)).collect();
    let mut unasked = BTreeSet::new();
    let list = &most_frequent(&lists, member_lines)?.members;
    let mut members: Vec<Found> =
        list.iter().map(|member| find(member, asked, home, &ours, &mut unasked)).collect();
    members.sort_by_key(|found| found.member.sid);
    let deployed = ours.iter().find_map(|(_, server)| server.deployed());
    name_members(&mut members, asked, deployed.as_ref());
    let is_member = |host: &&Asked| members.iter().any(|found| found.host == host.host);
    let cron = asked.iter().filter(is_member).flat_map(|host| {
        let files = host.answer.iter().flat_map(|seen| &seen.report.cron);
        files.map(|file| (host.host.clone(), file.clone()))
    });
    let cron = cron.collect();
    name_hosts_as_deployed(&mut members);
    let others = others.iter().map(|(host, server)| (host.host.clone(), client_port(server))).collect();
    Some((Imported { name: deployed.map(|file| file.name), members, others, cron }, unasked))
}

/// A server's member list, with the address that the other servers have for it. Its own line may only say where it listens.
fn members_as_called((host, server): Located<'_>, ours: &[Located<'_>]) -> MemberList {
    let list = server.members(host);
    let Some(own) = server.sid().and_then(|sid| list.get(sid)) else { return list };
    let others = ours.iter().filter(|(_, other)| other.sid() != Some(own.sid));
    let lines = others.filter_map(|(_, other)| other.config.members.get(own.sid));
    let called: Vec<&String> = lines.map(|member| &member.address().host).collect();
    let listens_at = &own.address().host;
    match most_frequent(&called, |host| (*host).clone()) {
        Some(host) if !called.contains(&listens_at) => with_host(&list, own.sid, host),
        None if is_wildcard(listens_at) => with_host(&list, own.sid, &Destination::of(&host.host).host),
        _ => list,
    }
}

/// Whether an address means on every host that host itself.
fn is_local(address: &str) -> bool {
    is_loopback(address) || is_wildcard(address)
}

/// Orders the servers that claim one place, most credible first: those of `user`, those in root's units, and then the oldest.
fn rank(server: &ImportedServer, user: &str) -> (bool, bool, u64) {
    let process = &server.process;
    (process.user != user, process.unit.is_none() || process.user_unit, process.started)
}

/// Whether a server runs as another user than `first`, and has an id that the ensemble lacks, or that a more credible server among
/// `alike` has on its host. Any user can start a server with the ensemble's member list.
fn is_imitation(first: &ImportedServer, (host, server): Located<'_>, alike: &[Located<'_>]) -> bool {
    let user = &first.process.user;
    let is_outranked = |(other_host, other): &Located<'_>| {
        other_host.host == host.host && other.sid() == server.sid() && rank(other, user) < rank(server, user)
    };
    let is_listed = server.sid().is_some_and(|sid| first.config.members.get(sid).is_some());
    server.process.user != *user && (!is_listed || alike.iter().any(is_outranked))
}

/// Gives each node the host under which zkctl deployed it, with the user and port that the `ssh` section cannot hold.
fn name_hosts_as_deployed(members: &mut [Found]) {
    let (user, port) = deployed_login(members);
    for found in members {
        let typed = Destination::of(&found.host);
        // A port may be forwarded, so it counts only for the name that it was typed with.
        let contact =
            found.server.as_ref().ok().and_then(ImportedServer::contact).filter(|_| typed.port.is_none());
        let Some(contact) = contact else { continue };
        let to = Destination {
            user: typed.user.or(contact.user.filter(|_| user.is_none())),
            host: contact.host,
            port: contact.port.filter(|_| port.is_none()),
        };
        found.host = to.to_string();
    }
}

/// The ssh user and port with which zkctl deployed all nodes.
fn deployed_login(members: &[Found]) -> (Option<String>, Option<u16>) {
    let contacts = || members.iter().filter_map(|found| found.server.as_ref().ok()?.contact());
    (shared_by_all(contacts().map(|to| to.user)), shared_by_all(contacts().map(|to| to.port)))
}

/// The value that all have, if there is one.
fn shared_by_all<T: PartialEq>(mut all: impl Iterator<Item = Option<T>>) -> Option<T> {
    let first = all.next()??;
    all.all(|other| other.as_ref() == Some(&first)).then_some(first)
}

/// Whether a server belongs to the ensemble of `first`: their lists share a member, or it runs where `first`'s list says.
fn is_same_ensemble((home, first): Located<'_>, (host, server): Located<'_>) -> bool {
    let is_alone = |server: &ImportedServer| server.config.members.members.is_empty();
    if is_alone(first) || is_alone(server) {
        return std::ptr::eq(first, server);
    }
    let (own, list) = (&first.config.members, &server.config.members);
    let is_shared = |member: &Member| {
        let at = member.address();
        let same_host = host.host == home.host || !is_local(&at.host);
        same_host && own.get(member.sid).is_some_and(|known| known.address() == at)
    };
    let is_there = |member: &Member| {
        let here = list.get(member.sid).filter(|_| server.sid() == Some(member.sid));
        let same_port = here.is_some_and(|here| here.address().quorum_port == member.address().quorum_port);
        same_port && host.is_at(&member.address().host)
    };
    list.members.iter().any(is_shared) || own.members.iter().any(is_there)
}

/// Finds a member's server among those of its ensemble. If its host has not been asked, its address is added to `unasked`.
fn find(
    member: &Member,
    asked: &[Asked],
    home: &Asked,
    ours: &[Located<'_>],
    unasked: &mut BTreeSet<String>,
) -> Found {
    let address = &member.address().host;
    let mut mine = ours.iter().filter(|(_, server)| server.sid() == Some(member.sid));
    let there = mine.clone().find(|(host, _)| host.is_at(address)).or_else(|| mine.next());
    // `name_members` fills in the name once all hosts are known.
    let found =
        |host: &str, server| Found { name: String::new(), host: host.into(), member: member.clone(), server };
    if let Some((host, server)) = there {
        return found(&host.host, Ok((*server).clone()));
    }
    let local = is_local(address).then_some(home);
    if let Some(host) = asked.iter().find(|host| host.is_at(address)).or(local) {
        return found(&host.host, Err(why_not_found(host, member.sid)));
    }
    unasked.insert(address.clone());
    found(address, Err("its host was not asked".to_owned()))
}

/// Why a queried host reported no server with this id.
fn why_not_found(host: &Asked, sid: Sid) -> String {
    match &host.answer {
        Err(reason) => reason.clone(),
        Ok(seen) => match seen.servers.iter().find_map(|server| server.as_ref().err()) {
            Some(reason) => reason.clone(),
            None => match seen.report.idle.first() {
                Some(file) => format!("no server runs there; {file} may be the zoo.cfg of a stopped server"),
                None => format!("no server with id {sid} runs there"),
            },
        },
    }
}

/// Names each node as zkctl has deployed it, else like its host.
fn name_members(members: &mut [Found], asked: &[Asked], deployed: Option<&ClusterFile>) {
    let unnamed = |found: &Found| {
        let seen =
            asked.iter().find(|host| host.host == found.host).and_then(|host| host.answer.as_ref().ok());
        let own_name = seen.map(|seen| seen.report.name.clone());
        let hosts = own_name.into_iter().chain([found.member.address().host.clone(), found.host.clone()]);
        UnnamedNode { id: found.member.sid.to_string(), hosts: hosts.collect() }
    };
    let names = named_by_host(&Vec::from_iter(members.iter().map(unnamed)));
    for (found, name) in members.iter_mut().zip(names) {
        let known = deployed.and_then(|file| file.nodes.get(&found.member.sid.0));
        found.name = known.map_or(name, |node| node.spec.name.clone());
    }
}

/// A member list as text, for comparisons.
fn member_lines(list: &MemberList) -> String {
    let line = |m: &Member| format!("{}={}:{}", m.sid, m.address().host, m.role);
    list.members.iter().map(line).collect::<Vec<_>>().join(", ")
}

/// The item with the most frequent `text`; the first one in a tie.
fn most_frequent<T>(all: &[T], text: impl Fn(&T) -> String) -> Option<&T> {
    let texts: Vec<String> = all.iter().map(text).collect();
    let count = |text: &String| texts.iter().filter(|other| *other == text).count();
    let best = (0..all.len()).rev().max_by_key(|i| count(&texts[*i]))?;
    all.get(best)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const MAIN: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
    pub(super) const THREE: &str =
        "server.1=10.0.0.1:2182:2183\nserver.2=10.0.0.2:2182:2183\nserver.3=10.0.0.3:2182:2183\n";

    /// Apache ZooKeeper server `id` of a typical manual setup, with `more` appended to its zoo.cfg.
    pub(super) fn apache(id: i64, more: &str) -> ImportedServer {
        let dir = format!("/data/server/zk{id}");
        let zoo_cfg = format!(
            "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={dir}/data\ndataLogDir={dir}/log\nclientPort=2181\n{more}"
        );
        let command =
            format!("java -Dzookeeper.log.dir={dir}/bin/../logs -Xmx1000m {MAIN} {dir}/bin/../conf/zoo.cfg");
        let mut process = host_scripts::tests::process(&command, &zoo_cfg);
        process.unit = None;
        let wanted = wanted(&process, "me").unwrap();
        let script = Some(format!("{dir}/bin/zkServer.sh"));
        let srvr = "Zookeeper version: 3.9.4-7, built on x\nLatency min/avg/max: 0/0.0/0\nReceived: 1\nSent: 0\nConnections: 1\n\
                    Outstanding: 0\nZxid: 0x0\nMode: follower\nNode count: 5\n";
        let place = |path: &str, device: &str| host_scripts::ServerDirectory {
            path: path.into(),
            device: device.into(),
            free_bytes: Some(1 << 40),
        };
        let places = vec![place(&wanted.data, "1"), place(&wanted.txlog, "2")];
        let srvr = Some(srvr.to_owned());
        let files = Files { my_id: Some(format!("{id}\n")), script, srvr, places, ..Files::default() };
        ImportedServer::of(process, wanted, files).unwrap()
    }

    /// A host `10.0.0.N` with servers on it.
    pub(super) fn host(n: u8, name: &str, servers: Vec<ImportedServer>) -> Asked {
        let report =
            HostReport { name: name.into(), addresses: vec![[10, 0, 0, n].into()], ..HostReport::default() };
        let servers = servers.into_iter().map(Ok).collect();
        Asked { host: format!("10.0.0.{n}"), answer: Ok(Seen { report, servers }) }
    }

    fn summary(imported: &Imported) -> Vec<(&str, &str, bool)> {
        imported.members.iter().map(|m| (m.name.as_str(), m.host.as_str(), m.server.is_ok())).collect()
    }

    #[test]
    fn one_host_names_the_others() {
        let one = host(1, "db1.example", vec![apache(1, THREE)]);
        let (_, unasked) = assemble(std::slice::from_ref(&one), None).unwrap();
        assert_eq!(unasked.into_iter().collect::<Vec<_>>(), ["10.0.0.2", "10.0.0.3"]);
        let gone = Asked { host: "10.0.0.3".into(), answer: Err("no route".into()) };
        let asked = [one, host(2, "db2", vec![apache(2, THREE)]), gone];
        let (imported, unasked) = assemble(&asked, None).unwrap();
        assert_eq!(unasked.len(), 0);
        // ssh does not reach it, and the inventory has it all the same.
        assert_eq!(
            summary(&imported),
            [("db1", "10.0.0.1", true), ("db2", "10.0.0.2", true), ("zk3", "10.0.0.3", false)]
        );
        assert_eq!(imported.members[2].server.as_ref().unwrap_err(), "no route");
    }

    #[test]
    fn a_host_can_have_several_servers_and_several_ensembles() {
        let list = "server.1=localhost:2182:2183\nserver.2=localhost:2282:2283\n";
        let port = |id, port: u16, list| apache(id, &format!("clientPort={port}\n{list}"));
        let servers = vec![port(2, 2281, list), port(1, 2181, list), port(1, 2381, "")];
        let asked = [host(1, "a", servers)];
        let (imported, unasked) = assemble(&asked, None).unwrap();
        assert_eq!(summary(&imported), [("zk1", "10.0.0.1", true), ("zk2", "10.0.0.1", true)]);
        assert_eq!((unasked.len(), imported.others), (0, vec![("10.0.0.1".to_owned(), 2381)]));
        let (alone, _) = assemble(&asked, Some(2381)).unwrap();
        assert_eq!(summary(&alone), [("a", "10.0.0.1", true)]);
    }

    #[test]
    fn the_list_that_most_servers_have_counts() {
        let old = THREE.replace("10.0.0.3", "10.0.0.8");
        let asked = [
            host(1, "same", vec![apache(1, &old)]),
            host(2, "same", vec![apache(2, THREE)]),
            host(3, "zk1", vec![apache(3, THREE)]),
        ];
        let (imported, _) = assemble(&asked, None).unwrap();
        // The third host is called zk1, so no other node is.
        assert_eq!(
            summary(&imported),
            [("node1", "10.0.0.1", true), ("node2", "10.0.0.2", true), ("zk1", "10.0.0.3", true)]
        );
    }

    #[test]
    fn hosts_that_count_from_zero_give_their_nodes_their_names() {
        let asked = [1, 2, 3].map(|id| host(id, &format!("zk{}", id - 1), vec![apache(id.into(), THREE)]));
        let (imported, _) = assemble(&asked, None).unwrap();
        assert_eq!(
            summary(&imported),
            [("zk0", "10.0.0.1", true), ("zk1", "10.0.0.2", true), ("zk2", "10.0.0.3", true)]
        );
    }

    #[test]
    fn a_member_s_address_is_what_the_others_call_it() {
        for own in ["0.0.0.0", "[::]", "172.31.0.5"] {
            let server = |id: u8| apache(id.into(), &THREE.replace(&format!("10.0.0.{id}"), own));
            let asked = [1, 2, 3].map(|id| host(id, "x", vec![server(id)]));
            let (imported, unasked) = assemble(&asked, None).unwrap();
            let addresses = imported.members.iter().map(|found| found.member.address().host.as_str());
            assert_eq!(Vec::from_iter(addresses), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
            assert!(unasked.is_empty() && imported.servers().count() == 3);
            let all = findings::findings(&imported, Default::default());
            assert!(all.iter().all(|finding| !finding.what.contains("member list")), "{all:?}");
        }
    }

    #[test]
    fn a_wildcard_does_not_join_two_ensembles() {
        let list = |other: &str| format!("server.1=0.0.0.0:2182:2183\nserver.2={other}:2182:2183\n");
        let asked = [host(1, "a", vec![apache(1, &list("b"))]), host(7, "x", vec![apache(1, &list("y"))])];
        let (imported, _) = assemble(&asked, None).unwrap();
        assert_eq!(imported.members[0].member.address().host, "10.0.0.1");
        assert_eq!(imported.others, [("10.0.0.7".to_owned(), 2181)]);
    }
}
