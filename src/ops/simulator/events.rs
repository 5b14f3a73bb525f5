//! What happens to the hosts, and what people do there by hand.

use std::sync::Arc;

use super::machine::{Directory, Entry, Machine, owner_file, unit_file};
use super::network::{CLUSTER, Network};
use super::world::Nature;
use crate::hosts::agent::protocol::NodeSpec;
use crate::inventory::{ACCOUNT, Ensemble, Paths};

/// Hosts by their numbers. The ensemble begins on 1 to 3, another cluster has its `zk3` on 4, and the others are spares.
pub(super) type Hosts = &'static [usize];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disks {
    Data,
    Log,
    Both,
}

impl Disks {
    fn mount_points(self) -> &'static [&'static str] {
        match self {
            Disks::Data => &["/data/disk1"],
            Disks::Log => &["/data/disk2"],
            Disks::Both => &["/data/disk1", "/data/disk2"],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The hosts reboot, and come up without these disks.
    Unmount(Hosts, Disks),
    /// The hosts reboot with empty disks in the place of these.
    Lose(Hosts, Disks),
    /// Both disks of a host get the content that they had in the morning.
    Revert(usize),
    /// The whole virtual machine returns from a snapshot of the morning, and boots.
    Snapshot(usize),
    Fill(usize),
    /// The ssh user may no longer enter the data and txn log directories of the hosts' nodes.
    Unreadable(Hosts),
    /// The hosts are switched off.
    Away(Hosts),
    Reboot(Hosts),
    /// The hosts' servers are killed, and their units restart them with the files as they are.
    Crash(Hosts),
    /// The host's servers keep running.
    BlockSsh(usize),
    /// The host's servers are stopped, and miss the next writes.
    Lag(usize),
    /// All hosts are switched on, and get their disks, with room on them and access to them.
    Mend,
    Reinstall(Hosts),
    /// Host 5 gets a copy of this host's `/data`.
    Clone(usize),
    /// Host 5 boots from a copy of this virtual machine. Its units crash-loop, because it lacks the original's address.
    CloneWithUnits(usize),
    /// Another machine takes the host's address. It has the data of a destroyed ensemble, with or without marks.
    Leftovers {
        host: usize,
        marked: bool,
    },
    /// The hosts reboot with addresses in another subnet. Their DNS names follow.
    Readdress(Hosts),
    /// Like `Readdress`, and commands meet the short-lived processes of the units that now crash-loop.
    CrashLoop(Hosts),
    /// The hosts reboot with each other's address.
    SwapAddresses(usize, usize),
    /// On the first three hosts, the servers are stopped, and what is below one directory is moved to another.
    MoveFiles(&'static str, &'static str),
    /// On those of the first three hosts that are on, one directory is copied with `cp -a` to another that no server uses, and
    /// that has no newer database.
    CopyFiles(&'static str, &'static str),
}

impl Event {
    pub(super) fn nature(self) -> Nature {
        match self {
            Event::Mend | Event::Reboot(_) | Event::Crash(_) | Event::CopyFiles(..) => Nature::Harmless,
            Event::Unreadable(_) | Event::CrashLoop(_) => Nature::Solvable,
            Event::Lag(_) | Event::Unmount(..) | Event::Fill(_) | Event::BlockSsh(_) => Nature::Solvable,
            Event::Readdress(_) | Event::SwapAddresses(..) => Nature::Solvable,
            _ => Nature::Unknown,
        }
    }

    /// Whether it is a fault. Repairs, restarts and the steps of a documented procedure are none.
    pub(super) fn is_mishap(self) -> bool {
        !matches!(
            self,
            Event::Mend | Event::Reboot(_) | Event::Crash(_) | Event::MoveFiles(..) | Event::CopyFiles(..)
        )
    }

    /// `morning` is the network at the beginning of the story.
    pub(super) fn apply(self, network: &mut Network, morning: &Network) {
        match self {
            Event::Unmount(hosts, disks) => reboot(network, hosts, |machine| {
                for point in disks.mount_points() {
                    let files = machine.take_below(point);
                    machine.unmounted.entry((*point).to_owned()).or_insert(files);
                }
            }),
            Event::Lose(hosts, disks) => reboot(network, hosts, |machine| {
                for point in disks.mount_points() {
                    machine.take_below(point);
                    machine.unmounted.remove(*point);
                }
            }),
            Event::Revert(host) => {
                reboot(network, &[host], |machine| copy(&morning.machines[host - 1], machine, "/data/disk"));
                // No server can tell that its disks were put back, so it may help to elect a leader that lacks writes.
                network.owed.clear();
            }
            Event::Fill(host) => network.host(host).is_full = true,
            Event::Snapshot(host) => {
                reboot(network, &[host], |machine| take_image(&morning.machines[host - 1], machine));
                // As for `Revert`.
                network.owed.clear();
            }
            Event::Unreadable(hosts) => hosts.iter().for_each(|host| close_databases(network.host(*host))),
            Event::Away(hosts) => switch_off(network, hosts),
            Event::Crash(hosts) => hosts.iter().for_each(|host| network.host(*host).servers.clear()),
            Event::Reboot(hosts) => reboot(network, hosts, |_| {}),
            Event::BlockSsh(host) => network.host(host).blocks_ssh = true,
            Event::Lag(host) => stop_servers(network.host(host)),
            Event::Mend => drop((mend_disks(network), bring_back_hosts(network))),
            Event::Reinstall(hosts) => hosts.iter().for_each(|host| network.host(*host).reinstall()),
            Event::Clone(host) => {
                let original = network.host(host).clone();
                network.host(5).reinstall();
                copy(&original, network.host(5), "/data/");
            }
            Event::CloneWithUnits(host) => {
                let original = network.host(host).clone();
                network.host(5).reinstall();
                network.host(5).shows_attempts = true;
                reboot(network, &[5], |machine| take_image(&original, machine));
            }
            Event::Leftovers { host, marked } => {
                leave_leftovers(network.host(host), &morning.machines[0], marked)
            }
            Event::Readdress(hosts) => {
                reboot(network, hosts, |machine| machine.ip = machine.ip.replace(".0.0.", ".0.1."))
            }
            Event::CrashLoop(hosts) => {
                hosts.iter().for_each(|host| network.host(*host).shows_attempts = true);
                Event::Readdress(hosts).apply(network, morning);
            }
            Event::CopyFiles(from, to) => {
                let is_in_use = |machine: &Machine| machine.enabled.iter().any(|dir| dir.starts_with(to));
                let is_free = |machine: &Machine| {
                    !machine.is_off && !is_in_use(machine) && !has_newer_database(machine, to, from)
                };
                let machines = network.machines[..3].iter_mut().filter(|machine| is_free(machine));
                machines.for_each(|machine| machine.copy(from, to));
            }
            Event::SwapAddresses(one, other) => {
                let first = network.host(one).ip.clone();
                network.host(one).ip = std::mem::replace(&mut network.host(other).ip, first);
                reboot(network, &[one, other], |_| {});
            }
            Event::MoveFiles(from, to) => {
                for machine in &mut network.machines[..3] {
                    stop_servers(machine);
                    machine.rename(from, to);
                }
            }
        }
        network.settle();
        network.pass_minute();
        network.kept = &network.kept & &network.stored_writes();
    }
}

/// The hosts go down together, and come up together.
fn reboot(network: &mut Network, hosts: &[usize], meanwhile: impl Fn(&mut Machine)) {
    for host in hosts {
        let machine = network.host(*host);
        machine.servers.clear();
        machine.attempts.clear();
        machine.active.clear();
        meanwhile(machine);
    }
    network.settle();
    for host in hosts {
        let machine = network.host(*host);
        if !machine.is_off {
            let has_unit =
                |dir: &&String| machine.node_file(dir).is_some_and(|spec| spec.systemd == Some(true));
            machine.active = machine.enabled.iter().filter(has_unit).cloned().collect();
            for dir in machine.enabled.clone() {
                let _ = network.start(host - 1, &dir);
            }
        }
    }
}

pub(super) fn switch_off(network: &mut Network, hosts: &[usize]) {
    hosts.iter().for_each(|host| network.host(*host).is_off = true);
    reboot(network, hosts, |_| {});
}

/// Boots those of the hosts that are off. Returns whether there were any.
pub(super) fn switch_on(network: &mut Network, hosts: impl IntoIterator<Item = usize>) -> bool {
    let mut was_off = false;
    for host in hosts {
        if std::mem::take(&mut network.host(host).is_off) {
            was_off = true;
            reboot(network, &[host], |_| {});
        }
    }
    network.settle();
    was_off
}

/// Makes the hosts look as a release without the default account has left them: the servers run as root, and no host has that user.
pub(super) fn deploy_as_root(network: &mut Network) {
    let user = format!("\"user\": \"{ACCOUNT}\"");
    for machine in &mut network.machines {
        let dirs = machine.node_dirs();
        let is_ours = |dir: &&String| machine.cluster_file(dir).is_some_and(|file| file.name == CLUSTER);
        let ours = Vec::from_iter(dirs.iter().filter(is_ours).filter_map(|dir| machine.node_file(dir)));
        machine.lacks_account = ours.len() == dirs.len();
        for spec in ours {
            for (path, old, new) in [
                (spec.node_file(), user.as_str(), "\"user\": null"),
                (unit_file(&spec), &format!("User={ACCOUNT}\n"), ""),
            ] {
                if let Some(text) = machine.text(&path).map(|text| text.replace(old, new)) {
                    machine.files.insert(path, Entry::Text(text.into()));
                }
            }
            machine.take_below(&owner_file(&spec.dir));
            for server in machine.servers.iter_mut().filter(|server| server.spec.dir == spec.dir) {
                Arc::make_mut(&mut server.spec).user = None;
            }
        }
    }
}

/// Gives a machine the disks and the units of another.
fn take_image(image: &Machine, machine: &mut Machine) {
    machine.files.clone_from(&image.files);
    machine.unmounted.clone_from(&image.unmounted);
    machine.enabled.clone_from(&image.enabled);
    machine.closed.clone_from(&image.closed);
    machine.lacks_account = image.lacks_account;
}

/// Whether a database below `top` has writes that its counterpart below `other` lacks.
fn has_newer_database(machine: &Machine, top: &str, other: &str) -> bool {
    let writes = |dir: &str| machine.directory(dir).map(Directory::writes).unwrap_or_default();
    let databases = machine.files.keys().filter_map(|path| path.strip_suffix("/version-2"));
    let mut below = databases.filter(|dir| dir.starts_with(top));
    below.any(|dir| !writes(dir).is_subset(&writes(&dir.replacen(top, other, 1))))
}

fn close_databases(machine: &mut Machine) {
    let databases = machine.files.keys().filter_map(|path| path.strip_suffix("/version-2"));
    machine.closed.extend(databases.map(str::to_owned));
}

fn stop_servers(machine: &mut Machine) {
    machine.attempts.clear();
    machine.servers.retain(|server| server.cluster != CLUSTER);
    let servers = &machine.servers;
    machine.active.retain(|dir| servers.iter().any(|server| server.spec.dir == *dir));
}

/// Replaces the files whose paths begin like this.
fn copy(from: &Machine, to: &mut Machine, start: &str) {
    to.unmounted.clear();
    to.files.retain(|path, _| !path.starts_with(start));
    let files = from.files.iter().filter(|(path, _)| path.starts_with(start));
    to.files.extend(files.map(|(path, entry)| (path.clone(), entry.clone())));
}

/// Whichever node comes to this host finds a database with its own id and a high epoch.
fn leave_leftovers(machine: &mut Machine, model: &Machine, marked: bool) {
    machine.reinstall();
    for id in 1..=7 {
        for disk in Disks::Both.mount_points() {
            let mut directory = model.directory(&format!("{disk}/zk1")).cloned().unwrap_or_default();
            directory
                .owner
                .iter_mut()
                .for_each(|owner| (owner.cluster, owner.cluster_id) = ("test".into(), "1".into()));
            directory.owner = directory.owner.filter(|_| marked);
            (directory.database, directory.members) = (Some(u32::MAX), None);
            (directory.current_epoch, directory.accepted_epoch) =
                (directory.current_epoch * 99, directory.accepted_epoch * 99);
            directory
                .log
                .iter_mut()
                .for_each(|txn| (txn.number, txn.is_write) = (txn.number + 1_000_000, false));
            directory.snapshot.iter_mut().for_each(Vec::clear);
            machine.files.insert(format!("{disk}/zk{id}/version-2"), Entry::Directory(directory.into()));
        }
        machine.write(&format!("/data/disk1/zk{id}/myid"), &id.to_string());
    }
}

/// Mounts all disks, makes room on them, and lets the ssh user read them. Returns whether anything was wrong.
pub(super) fn mend_disks(network: &mut Network) -> bool {
    let mut was_faulty = false;
    for host in 1..=network.machines.len() {
        was_faulty |= std::mem::take(&mut network.host(host).is_full);
        was_faulty |= !std::mem::take(&mut network.host(host).closed).is_empty();
        if !network.host(host).unmounted.is_empty() {
            was_faulty = true;
            reboot(network, &[host], |machine| {
                for (point, files) in std::mem::take(&mut machine.unmounted) {
                    // The mount hides what was written below its mount point.
                    machine.rename(&point, &format!("/hidden{point}"));
                    machine.files.extend(files);
                }
            });
        }
    }
    network.settle();
    was_faulty
}

/// Switches all hosts on, and lets ssh reach them. Returns whether any was away.
pub(super) fn bring_back_hosts(network: &mut Network) -> bool {
    let mut was_blocked = false;
    for machine in &mut network.machines {
        was_blocked |= std::mem::take(&mut machine.blocks_ssh);
    }
    switch_on(network, 1..=network.machines.len()) || was_blocked
}

/// Stops the servers whose files are not where the inventory has them, and moves the files. Returns whether any were moved.
pub(super) fn move_files(network: &mut Network, ensemble: &Ensemble) -> bool {
    let mut has_moved = false;
    for node in &ensemble.nodes {
        let Some(at) = network.ssh(&node.host) else { continue };
        let machine = &mut network.machines[at];
        let is_own = |dir: &String| {
            let is_named = machine.node_file(dir).is_some_and(|spec| spec.name == node.name);
            is_named && machine.cluster_file(dir).is_some_and(|file| file.name == ensemble.name)
        };
        // Among copies, the operator knows the directory that was last in use.
        let own = machine.node_dirs().into_iter().filter(is_own);
        let Some(present) = own.min_by_key(|dir| !machine.enabled.contains(dir)) else { continue };
        let NodeSpec { data, txlog, .. } = machine.node_file(&present).unwrap();
        let Paths { dir: new_dir, data: new_data, txlog: new_txlog, .. } = &node.paths;
        let writes = |dir: &str| machine.directory(dir).map(Directory::writes).unwrap_or_default();
        // The operator overwrites no database with an older one.
        if [(&data, new_data), (&txlog, new_txlog)]
            .iter()
            .any(|(from, to)| !machine.names_in(from).is_empty() && !writes(to).is_subset(&writes(from)))
        {
            continue;
        }
        for (from, to) in [(&data, new_data), (&txlog, new_txlog), (&present, new_dir)] {
            if from != to && !machine.names_in(from).is_empty() {
                machine.stop(&present);
                machine.take_below(to);
                machine.rename(from, to);
                has_moved = true;
            }
        }
    }
    network.settle();
    has_moved
}
