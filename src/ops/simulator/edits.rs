//! Edits of the inventory.

use serde_yaml::Value;

use super::network::{Network, address};
use super::world::Nature;
use crate::hosts::agent::Owner;

/// Where a key is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Top,
    /// In the entry of the node at this position.
    Node(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    /// Sets a key, whose parts are separated by slashes, to a YAML value.
    Set(Level, &'static str, &'static str),
    /// The hosts' IP addresses become their DNS names, and the other way round.
    RespellHosts,
    /// Only the address for the other servers becomes a DNS name.
    AddressesByName,
    /// Each node gets the present address of the machine that has its files.
    FollowMachines,
    /// The nodes at these positions get spare hosts.
    SpareHosts(&'static [usize]),
    /// Two nodes get each other's hosts.
    SwapHosts,
    Reorder,
    AddObserver,
    AddTwoVoters,
    RemoveLast,
    /// Writes the cluster's id into the inventory.
    Pin,
}

/// The paths below `/srv/copy`, to which stories copy `/data`.
pub(super) const COPIED_PATHS: Edit = Edit::Set(
    Level::Top,
    "paths",
    "{ base: /srv/copy/server, data: '/srv/copy/disk1/{name}', txlog: '/srv/copy/disk2/{name}' }",
);

/// A value for each key of the inventory, and what deploying it takes.
pub(super) const SETTINGS: &[(Edit, Nature)] = {
    use Level::{Node, Top};
    use Nature::{Harmless, Solvable, Unknown};
    &[
        (Edit::Set(Top, "version", "1"), Harmless),
        (Edit::Set(Top, "cluster", "production"), Unknown),
        (Edit::Set(Top, "cluster_id", "'0123456789abcdef'"), Unknown),
        (Edit::Set(Top, "engine", "zkctl"), Harmless),
        (Edit::Set(Top, "binary", "missing-zkctl"), Unknown),
        (Edit::Set(Top, "apache/heap", "512"), Harmless),
        (Edit::Set(Top, "reconfig_auth", "'super:secret'"), Harmless),
        (Edit::Set(Top, "ensemble_secret", "false"), Harmless),
        (Edit::Set(Top, "connection", "ssh"), Harmless),
        (Edit::Set(Top, "ssh/user", "admin"), Harmless),
        (Edit::Set(Top, "ssh/port", "2222"), Harmless),
        (Edit::Set(Top, "ssh/become", "sudo"), Harmless),
        (Edit::Set(Top, "ssh/jump", "bastion.test"), Harmless),
        (Edit::Set(Top, "service/manager", "process"), Harmless),
        (Edit::Set(Top, "service/user", "zoo"), Harmless),
        (Edit::Set(Top, "paths/base", "/srv/zk"), Solvable),
        (Edit::Set(Top, "paths/data", "/big/{name}"), Solvable),
        (Edit::Set(Top, "paths/txlog", "/fast/{name}"), Solvable),
        (COPIED_PATHS, Solvable),
        (Edit::Set(Top, "paths/logs", "/var/log/zk/{name}"), Harmless),
        (Edit::Set(Top, "defaults/client_port", "2191"), Harmless),
        (Edit::Set(Top, "defaults/metrics_port", "7000"), Harmless),
        (Edit::Set(Top, "config/syncLimit", "7"), Harmless),
        (Edit::Set(Top, "config/zkctl.session.key", "'file:prod-session.key'"), Unknown),
        (Edit::Set(Node(2), "name", "third"), Unknown),
        (Edit::Set(Node(2), "id", "9"), Unknown),
        (Edit::Set(Node(2), "host", "nowhere.test"), Unknown),
        (Edit::Set(Node(2), "address", "10.0.0.99"), Unknown),
        (Edit::Set(Node(2), "bind", "0.0.0.0"), Harmless),
        (Edit::Set(Node(2), "role", "observer"), Solvable),
        (Edit::Set(Node(2), "client_port", "2192"), Harmless),
        (Edit::Set(Node(2), "quorum_port", "2888"), Harmless),
        (Edit::Set(Node(2), "election_port", "3888"), Harmless),
        (Edit::Set(Node(2), "metrics_port", "7001"), Harmless),
        (Edit::Set(Node(2), "admin_port", "8081"), Harmless),
        (Edit::Set(Node(2), "joined", "20200101000000"), Unknown),
        (Edit::Set(Node(2), "paths/dir", "/opt/third"), Solvable),
        (Edit::Set(Node(2), "paths/data", "/opt/third-data"), Solvable),
        (Edit::Set(Node(2), "paths/txlog", "/opt/third-txlog"), Solvable),
        (Edit::Set(Node(2), "paths/zoo_cfg", "/etc/zookeeper/zoo.cfg"), Unknown),
        (Edit::Set(Node(2), "ssh/user", "other"), Harmless),
        (Edit::Set(Node(2), "service/manager", "process"), Harmless),
        (Edit::Set(Node(2), "apache/heap", "256"), Harmless),
        (Edit::Set(Node(2), "engine", "apache"), Unknown),
        (Edit::Set(Node(2), "config/maxClientCnxns", "500"), Harmless),
    ]
};

pub(super) fn nodes(inventory: &mut Value) -> &mut Vec<Value> {
    inventory["nodes"].as_sequence_mut().unwrap()
}

fn host(node: &Value) -> &str {
    node["host"].as_str().unwrap()
}

fn add(inventory: &mut Value, id: usize, more: &str) {
    let node = format!("{{ name: zk{id}, id: {id}, host: {}{more} }}", address(id));
    if nodes(inventory).iter().all(|known| known["id"] != id) {
        nodes(inventory).push(serde_yaml::from_str(&node).unwrap());
    }
}

impl Edit {
    pub(super) fn nature(self) -> Nature {
        match self {
            Edit::Set(..) => {
                SETTINGS.iter().find(|(edit, _)| *edit == self).map_or(Nature::Unknown, |it| it.1)
            }
            Edit::RespellHosts | Edit::AddressesByName | Edit::Reorder | Edit::Pin => Nature::Harmless,
            Edit::AddObserver | Edit::AddTwoVoters | Edit::RemoveLast => Nature::Harmless,
            Edit::FollowMachines | Edit::SwapHosts => Nature::Solvable,
            Edit::SpareHosts(_) => Nature::Unknown,
        }
    }

    pub(super) fn apply(self, inventory: &mut Value, network: &Network) {
        let machine = |node: &Value| network.machines.iter().find(|machine| machine.has_address(host(node)));
        let count = nodes(inventory).len();
        match self {
            Edit::Set(level, key, value) => {
                let section = match level {
                    Level::Top => inventory,
                    Level::Node(at) => &mut nodes(inventory)[at % count],
                };
                *key.split('/').fold(section, |section, part| &mut section[part]) =
                    serde_yaml::from_str(value).unwrap();
            }
            Edit::RespellHosts | Edit::AddressesByName => {
                for node in nodes(inventory) {
                    let Some(machine) = machine(node) else { continue };
                    match self {
                        Edit::AddressesByName => node["address"] = machine.name.as_str().into(),
                        _ if host(node) == machine.ip => node["host"] = machine.name.as_str().into(),
                        _ => node["host"] = machine.ip.as_str().into(),
                    }
                }
            }
            Edit::FollowMachines => {
                nodes(inventory).iter_mut().for_each(|node| follow_machine(node, network))
            }
            Edit::SpareHosts(positions) => {
                for (spare, at) in positions.iter().enumerate() {
                    nodes(inventory)[at % count]["host"] = address(5 + spare).into();
                }
            }
            Edit::SwapHosts => {
                let nodes = nodes(inventory);
                let (first, last) = (nodes[0]["host"].clone(), nodes[count - 1]["host"].clone());
                (nodes[0]["host"], nodes[count - 1]["host"]) = (last, first);
            }
            Edit::Reorder => nodes(inventory).reverse(),
            Edit::AddObserver => add(inventory, 7, ", role: observer"),
            Edit::AddTwoVoters => [5, 6].into_iter().for_each(|id| add(inventory, id, "")),
            Edit::RemoveLast => nodes(inventory).truncate((count - 1).max(1)),
            Edit::Pin => {
                let ids = network.machines.iter().flat_map(|machine| {
                    let files = machine.node_dirs().into_iter().filter_map(|dir| machine.cluster_file(&dir));
                    files.filter(|file| inventory["cluster"] == file.name).map(|file| file.id)
                });
                if let Some(id) = ids.collect::<Vec<_>>().first() {
                    inventory["cluster_id"] = id.as_str().into();
                }
            }
        }
    }
}

/// Gives the inventory and its nodes the service, paths and ports of an `earlier` version.
pub(super) fn take_settings(inventory: &mut Value, earlier: &Value) {
    let take = |section: &mut Value, old: Option<&Value>| {
        for key in ["service", "paths", "defaults", "bind", "client_port", "quorum_port", "election_port"] {
            match old.and_then(|old| old.get(key)) {
                Some(value) => section[key] = value.clone(),
                None => drop(section.as_mapping_mut().unwrap().remove(key)),
            }
        }
    };
    take(inventory, Some(earlier));
    for node in nodes(inventory) {
        let old = earlier["nodes"].as_sequence().unwrap().iter().find(|old| old["id"] == node["id"]);
        take(node, old);
    }
}

/// Leaves the node as it is if its host has its files.
fn follow_machine(node: &mut Value, network: &Network) {
    let has_node = |machine: &&super::machine::Machine| {
        machine.node_dirs().iter().any(|dir| {
            let is_named = machine.node_file(dir).is_some_and(|spec| node["name"] == spec.name);
            is_named && machine.cluster_file(dir).is_some_and(|file| file.name == super::network::CLUSTER)
        })
    };
    let mut homes = network.machines.iter().filter(has_node);
    // `destroy` leaves the database.
    let has_database = |machine: &super::machine::Machine| {
        let is_own = |owner: &Owner| node["name"] == owner.node && owner.cluster == super::network::CLUSTER;
        machine.has_address(host(node))
            && machine.all_directories().any(|it| it.owner.as_ref().is_some_and(is_own))
    };
    if !homes.clone().any(|machine| machine.has_address(host(node)))
        && (homes.clone().any(|machine| !machine.servers.is_empty())
            || !network.machines.iter().any(has_database))
        && let Some(home) = homes.next()
    {
        node["host"] = home.ip.as_str().into();
    }
    if node["address"].as_str().is_some_and(|address| network.route(address) != network.route(host(node))) {
        node.as_mapping_mut().unwrap().remove("address");
    }
    let in_new_subnet = host(node).replace(".0.0.", ".0.1.");
    if network.route(host(node)).is_none() && network.route(&in_new_subnet).is_some() {
        node["host"] = in_new_subnet.into();
    }
}

#[test]
fn every_key_of_the_inventory_is_edited() {
    // The modelled hosts have neither certificates nor a KDC. The other edits change `nodes`.
    let is_left_out = |key: &str| ["tls", "kerberos", "nodes"].contains(&key);
    let schema: serde_json::Value = serde_json::from_str(crate::inventory::SCHEMA).unwrap();
    let of_top = schema["properties"].as_object().unwrap();
    let of_node = schema["properties"]["nodes"]["items"]["properties"].as_object().unwrap();
    for (level, keys) in [(Level::Top, of_top), (Level::Node(2), of_node)] {
        for key in keys.keys().filter(|key| !is_left_out(key)) {
            let sets_it = |(edit, _): &(Edit, Nature)| matches!(edit, Edit::Set(at, path, _) if *at == level && path.split('/').next() == Some(key));
            assert!(SETTINGS.iter().any(sets_it), "no edit sets {key} at {level:?}");
        }
    }
}
