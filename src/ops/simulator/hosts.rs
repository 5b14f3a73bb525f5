//! The modelled hosts for the tests of single commands, which keep one project on the disk and can act while a command runs.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};

use super::faults::{Distortion, Fault, Faults};
use super::formats::encode_snapshot;
use super::locks::Locks;
use super::machine::{Machine, ServerProcess, State, unit_file};
use super::network::Network;
use super::reboots::{self, RebootStage};
use super::transport::{Session, SimulatedSsh};
use super::{agent, events};
use crate::base::support::locked;
use crate::hosts::agent::protocol::{NodeFacts, NodeSpec};
use crate::hosts::transport::{Command, Output, Transport};
use crate::planner::model::{Life, Model, Registry};
use zkctl_proto::ids::Sid;

/// The hosts 10.0.0.1 to 10.0.0.9, which have no systemd. Nodes are named by their names, and hosts by their addresses.
#[derive(Clone)]
pub(crate) struct Hosts(Arc<Session>);

impl Default for Hosts {
    fn default() -> Hosts {
        let hosts = Hosts(Session::new(Network::new(9), None));
        hosts.on_all_machines(|machine| machine.lacks_systemd = true);
        hosts.faults().blocks_client_ports = true;
        hosts
    }
}

/// The texts of a node's files. `None` stands for a missing file.
pub(crate) struct NodeFiles {
    pub(crate) zoo_cfg: Option<String>,
    pub(crate) my_id: Option<String>,
    pub(crate) node_file: Option<String>,
    pub(crate) cluster_file: Option<String>,
    pub(crate) unit: Option<String>,
    pub(crate) authority: Option<String>,
}

/// What is on the hosts.
impl Hosts {
    pub(crate) fn transport(&self) -> Arc<dyn Transport> {
        Arc::new(SimulatedSsh(Arc::clone(&self.0)))
    }

    /// A snapshot of an empty database, which a restore can copy to the hosts.
    pub(crate) fn empty_snapshot() -> Vec<u8> {
        encode_snapshot(&[])
    }

    /// Each time that a session has expired, or a server was locked out.
    pub(crate) fn secret_faults(&self) -> Vec<String> {
        self.network().secret_faults.clone()
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        locked(&self.0.network)
    }

    /// A node's facts. If two hosts have the node, those of the running server.
    pub(crate) fn node(&self, name: &str) -> Option<NodeFacts> {
        let network = self.network();
        let (at, spec) = locate(&network, name)?;
        Some(agent::node_facts(&network, at, &spec, true))
    }

    /// The zoo.cfg of each node that has one.
    pub(crate) fn zoo_cfgs(&self) -> Vec<String> {
        let network = self.network();
        let zoo_cfg = |(at, spec): (usize, NodeSpec)| network.machines[at].text(&spec.zoo_cfg());
        deployed_nodes(&network).filter_map(zoo_cfg).map(str::to_owned).collect()
    }

    /// The nodes whose servers run as root.
    pub(crate) fn run_as_root(&self) -> String {
        let network = self.network();
        let servers = network.servers().filter(|(_, server)| server.runs_as_root());
        Vec::from_iter(servers.map(|(_, server)| server.spec.name.as_str())).join(" ")
    }

    /// Whether two servers run with one id.
    pub(crate) fn has_twins(&self) -> bool {
        let mut known = BTreeSet::new();
        self.network().servers().any(|(_, server)| !known.insert(server.sid))
    }

    /// How often commands have rebooted each of the first `N` hosts.
    pub(crate) fn reboots<const N: usize>(&self) -> [usize; N] {
        std::array::from_fn(|at| self.network().machines[at].boots)
    }

    pub(crate) fn leader(&self) -> Option<Sid> {
        self.network().leaders().next().map(|(_, leader)| leader.sid)
    }

    /// Whether two groups of servers could each elect a leader, once those that are down have started.
    pub(crate) fn can_split(&self) -> bool {
        let network = self.network();
        let running = network.servers().map(|(_, server)| {
            let life = match server.state {
                State::Looking => Life::Looking,
                State::Following(_) => Life::Following,
                State::Leading => Life::Leading,
            };
            (server.clone(), life)
        });
        let stopped = deployed_nodes(&network).filter_map(|(at, spec)| {
            let machine = &network.machines[at];
            let server =
                machine.load(&spec.dir, 0).ok().filter(|_| machine.server_in(&spec.dir).is_none())?;
            Some((server, Life::Down))
        });
        // A running server takes the place of a stopped one with its id.
        let servers: Vec<(ServerProcess, Life)> = stopped.chain(running).collect();
        let lists = servers.iter().map(|(server, _)| &*server.members);
        let mut registry = Registry::new(lists, servers.iter().map(|(server, _)| server.sid));
        let mut model = Model::new(registry.sids.len());
        for (server, life) in &servers {
            let list = registry.list(&server.members);
            model.set(registry.index(server.sid).unwrap(), list, *life);
        }
        model.split().is_some()
    }

    /// All that is stored and that runs on the hosts, for comparisons.
    pub(crate) fn contents(&self) -> String {
        let network = self.network();
        let machines = Vec::from_iter(network.machines.iter().map(|it| (&it.files, &it.servers)));
        format!("{machines:?} {:?}", locked(&self.0.audit_logs))
    }
}

/// What something other than zkctl does on the hosts.
impl Hosts {
    fn on_all_machines(&self, change: impl FnMut(&mut Machine)) {
        self.network().machines.iter_mut().for_each(change);
    }

    fn on_machine(&self, host: &str, change: impl FnOnce(&mut Machine)) {
        let mut network = self.network();
        let at = network.route(host).unwrap_or_else(|| panic!("there is no host {host}"));
        change(&mut network.machines[at]);
        network.settle();
    }

    /// Does nothing if no host has the node.
    fn on_node(&self, name: &str, change: impl FnOnce(&mut Machine, &NodeSpec)) {
        let mut network = self.network();
        if let Some((at, spec)) = locate(&network, name) {
            change(&mut network.machines[at], &spec);
            network.settle();
        }
    }

    pub(crate) fn use_systemd(&self) {
        self.on_all_machines(|machine| machine.lacks_systemd = false);
    }

    /// zkctl's servers change their members with restarts only.
    pub(crate) fn use_earlier_release(&self) {
        self.on_all_machines(|machine| machine.has_earlier_release = true);
    }

    /// The servers run as root, as an earlier release has deployed them, and no host has the default account.
    pub(crate) fn deploy_as_root(&self) {
        events::deploy_as_root(&mut self.network());
    }

    /// From now on only root can read these files of a host.
    pub(crate) fn keep_for_root(&self, host: &str, files: &[&str]) {
        self.on_machine(host, |machine| machine.root_only = files.iter().map(|&file| file.into()).collect());
    }

    pub(crate) fn set_arch(&self, host: &str, arch: &'static str) {
        self.on_machine(host, |machine| machine.arch = Some(arch));
    }

    /// The servers of this release exit at once.
    pub(crate) fn break_program(&self, release: &str) {
        self.on_all_machines(|machine| machine.broken_release = Some(release.to_owned()));
    }

    /// Removes all agents, as if they were of an incompatible release.
    pub(crate) fn lose_agents(&self) {
        self.on_all_machines(|machine| machine.files.retain(|path, _| !path.contains("/.zkctl/programs/")));
    }

    /// The binaries, scripts and units that start the servers are gone.
    pub(crate) fn lose_launchers(&self) {
        self.on_all_machines(|machine| machine.lacks_launchers = true);
    }

    /// From now on no server answers `srvr`, as when a client uses up their connections.
    pub(crate) fn silence(&self) {
        self.on_all_machines(|machine| machine.is_silent = true);
    }

    /// Stops a host's servers, and removes a file or a tree.
    pub(crate) fn remove(&self, host: &str, path: &str) {
        self.on_machine(host, |machine| {
            machine.servers.clear();
            machine.take_below(path);
        });
    }

    /// Begins a reboot, as `systemctl reboot` on the host does.
    pub(crate) fn request_reboot(&self, host: &str) {
        self.on_machine(host, |machine| machine.reboot = RebootStage::Requested);
    }

    /// Lets the reboots that commands have begun run to their end.
    pub(crate) fn finish_reboots(&self) {
        let (mut network, mut locks) = (self.network(), self.locks());
        for at in 0..network.machines.len() {
            while ![RebootStage::None, RebootStage::Scheduled].contains(&network.machines[at].reboot) {
                reboots::advance(&mut network, &mut locks, at);
            }
        }
    }

    pub(crate) fn reinstall(&self, host: &str) {
        self.on_machine(host, Machine::reinstall);
    }

    pub(crate) fn stop(&self, name: &str) {
        self.on_node(name, |machine, spec| machine.stop(&spec.dir));
    }

    pub(crate) fn start(&self, name: &str) {
        let mut network = self.network();
        let (at, spec) = locate(&network, name).unwrap();
        network.start(at, &spec.dir).unwrap();
        network.settle();
    }

    pub(crate) fn connect_clients(&self, name: &str, count: u64) {
        self.on_node(name, |machine, spec| {
            let mut servers = machine.servers.iter_mut();
            servers.find(|server| server.spec.dir == spec.dir).unwrap().clients = count;
        });
    }

    /// Writes or removes a node's files. Its server goes on as it is.
    pub(crate) fn change(&self, name: &str, change: impl FnOnce(&mut NodeFiles)) {
        self.on_node(name, |machine, spec| {
            let my_id = format!("{}/myid", spec.data);
            let paths = [
                spec.zoo_cfg(),
                my_id,
                spec.node_file(),
                spec.cluster_file(),
                unit_file(spec),
                spec.authority(),
            ];
            let [zoo_cfg, my_id, node_file, cluster_file, unit, authority] =
                paths.each_ref().map(|path| machine.text(path).map(str::to_owned));
            let mut files = NodeFiles { zoo_cfg, my_id, node_file, cluster_file, unit, authority };
            change(&mut files);

            let NodeFiles { zoo_cfg, my_id, node_file, cluster_file, unit, authority } = files;
            for (path, text) in paths.iter().zip([zoo_cfg, my_id, node_file, cluster_file, unit, authority]) {
                match text {
                    Some(text) => machine.write(path, &text),
                    None => drop(machine.take_below(path)),
                }
            }
        });
    }
}

/// Faults between the operator's machine and the hosts.
impl Hosts {
    fn faults(&self) -> MutexGuard<'_, Faults> {
        locked(&self.0.faults)
    }

    /// Makes the call with this number fail, counted from now. Calls that gather facts do not count.
    pub(crate) fn fail_at(&self, call: usize, fault: Fault) {
        let mut faults = self.faults();
        (faults.calls, faults.planned) = (0, Some((call, fault)));
    }

    /// ssh no longer reaches the host. Its servers go on.
    pub(crate) fn cut(&self, host: &str) {
        self.on_machine(host, |machine| machine.blocks_ssh = true);
    }

    /// Undoes `cut` and `fail_at`. Returns whether the planned fault was injected.
    pub(crate) fn heal(&self) -> bool {
        self.on_all_machines(|machine| machine.blocks_ssh = false);
        let mut faults = self.faults();
        faults.planned.take().is_some_and(|(call, _)| faults.calls > call)
    }

    pub(crate) fn open_client_ports(&self) {
        self.faults().blocks_client_ports = false;
    }

    /// From now on this node's admin commands hang, or this host answers nothing.
    pub(crate) fn hang(&self, name: &str) {
        self.faults().hung.insert(name.to_owned());
    }

    /// From now on this host returns no facts.
    pub(crate) fn mute(&self, host: &str) {
        self.faults().mute.insert(host.to_owned());
    }

    /// Ends all connections. New ones can be made.
    pub(crate) fn end_connections(&self) {
        self.faults().disconnects += 1;
    }

    /// From now on the facts of this node are changed before they are reported.
    pub(crate) fn distort(&self, name: &str, change: Distortion) {
        self.faults().distortion = Some((name.to_owned(), change));
    }

    /// From now on `shell` gets each command with its host first. The model answers if it returns `None`.
    pub(crate) fn answer_commands(
        &self,
        shell: impl Fn(&str, &Command) -> Option<Output> + Send + Sync + 'static,
    ) {
        self.faults().shell = Some(Arc::new(shell));
    }
}

/// The hosts' locks.
impl Hosts {
    fn locks(&self) -> MutexGuard<'_, Locks> {
        locked(&self.0.locks)
    }

    /// The hosts drop all locks that they have now.
    pub(crate) fn drop_locks(&self) {
        self.locks().losses += 1;
    }

    pub(crate) fn lock_for_another(&self) {
        self.locks().are_taken = true;
    }

    /// Lets something happen after a command's first facts, just before it takes its locks.
    pub(crate) fn at_next_lock(&self, event: impl FnOnce() + Send + 'static) {
        self.locks().at_next_request = Some(Box::new(event));
    }

    /// The host of each lock that was granted since the last call.
    pub(crate) fn take_granted_locks(&self) -> Vec<String> {
        std::mem::take(&mut self.locks().granted)
    }

    pub(crate) fn locks_held(&self) -> usize {
        self.locks().held.values().sum()
    }

    pub(crate) fn changed_without_lock(&self) -> BTreeSet<String> {
        self.locks().changed_without_lock.clone()
    }
}

/// Each node file, with the position of its machine.
fn deployed_nodes(network: &Network) -> impl Iterator<Item = (usize, NodeSpec)> {
    network.machines.iter().enumerate().flat_map(|(at, machine)| {
        machine.node_dirs().into_iter().filter_map(move |dir| Some((at, machine.node_file(&dir)?)))
    })
}

/// Where a node runs, or else where it is deployed.
fn locate(network: &Network, name: &str) -> Option<(usize, NodeSpec)> {
    let running = network.servers().map(|(at, server)| (at, NodeSpec::clone(&server.spec)));
    running.chain(deployed_nodes(network)).find(|(_, spec)| spec.name == name)
}
