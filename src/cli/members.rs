//! The flags of verbs that change the members, and the change that they stand for.

use clap::{Args, ValueEnum, value_parser};

use super::arguments::{Change, Dry};
use super::complete;
use zkctl_ops::inventory::Engine;
use zkctl_ops::verbs::{MemberChange, NewMember, Ports};
use zkctl_proto::config::Role;

/// The server that nodes run.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum EngineName {
    /// zkctl's own server
    Zkctl,
    /// Apache ZooKeeper
    Apache,
}

impl From<EngineName> for Engine {
    fn from(name: EngineName) -> Engine {
        match name {
            EngineName::Zkctl => Engine::Zkctl,
            EngineName::Apache => Engine::Apache,
        }
    }
}

/// Where a node comes to, apart from its host.
#[derive(Clone, Debug, Args)]
pub(super) struct Place {
    /// Its address for the other servers, where it differs
    #[arg(long, requires = "host")]
    address: Option<String>,
    /// Its client port. Beside another node, free ports are chosen
    #[arg(long, value_name = "PORT", requires = "host", value_parser = value_parser!(u16).range(1..))]
    client_port: Option<u16>,
    /// Its quorum port
    #[arg(long, value_name = "PORT", requires = "host", value_parser = value_parser!(u16).range(1..))]
    quorum_port: Option<u16>,
    /// Its election port
    #[arg(long, value_name = "PORT", requires = "host", value_parser = value_parser!(u16).range(1..))]
    election_port: Option<u16>,
}

impl Place {
    fn ports(&self) -> Ports {
        [self.client_port, self.quorum_port, self.election_port]
    }

    /// A new node at this place.
    fn node(&self, name: &str, host: &str, id: Option<i64>, engine: Option<EngineName>) -> NewMember {
        let (name, host, address) = (name.to_owned(), host.to_owned(), self.address.clone());
        NewMember { name, host, address, engine: engine.map(Into::into), id, ports: self.ports() }
    }
}

/// `add`.
#[derive(Debug, Args)]
pub(super) struct Add {
    /// The new node's name
    node: String,
    /// The new node's host, as ssh reaches it
    #[arg(long)]
    host: String,
    #[command(flatten)]
    place: Place,
    /// The new node's id; the next free one unless given
    #[arg(long)]
    id: Option<i64>,
    /// What it runs: zkctl, unless the inventory names an archive of Apache ZooKeeper
    #[arg(long)]
    engine: Option<EngineName>,
    #[command(flatten)]
    pub(super) change: Change,
}

impl Add {
    pub(super) fn wanted(&self) -> MemberChange {
        let new = self.place.node(&self.node, &self.host, self.id, self.engine);
        MemberChange::Add { new, role: Role::Participant }
    }
}

/// `add-observer`.
#[derive(Debug, Args)]
pub(super) struct AddObserver {
    /// The node: an existing one is converted, a new one added
    #[arg(add = complete::nodes())]
    node: String,
    /// The new node's host, as ssh reaches it
    #[arg(long)]
    host: Option<String>,
    #[command(flatten)]
    place: Place,
    /// The new node's id; the next free one unless given
    #[arg(long, requires = "host")]
    id: Option<i64>,
    /// What the new node runs: zkctl, unless the inventory names an archive of Apache ZooKeeper
    #[arg(long, requires = "host")]
    engine: Option<EngineName>,
    #[command(flatten)]
    pub(super) change: Change,
}

impl AddObserver {
    pub(super) fn wanted(&self) -> MemberChange {
        let role = Role::Observer;
        match &self.host {
            Some(host) => {
                let new = self.place.node(&self.node, host, self.id, self.engine);
                MemberChange::Add { new, role }
            }
            None => MemberChange::Convert { name: self.node.clone(), role },
        }
    }
}

/// `promote`.
#[derive(Debug, Args)]
pub(super) struct Promote {
    /// The observer
    #[arg(add = complete::nodes())]
    node: String,
    #[command(flatten)]
    pub(super) change: Change,
}

impl Promote {
    pub(super) fn wanted(&self) -> MemberChange {
        MemberChange::Convert { name: self.node.clone(), role: Role::Participant }
    }
}

/// `remove`.
#[derive(Debug, Args)]
pub(super) struct Remove {
    /// The node
    #[arg(add = complete::nodes())]
    node: String,
    /// Its host is gone for good, and its server will never run again
    #[arg(long)]
    gone: bool,
    #[command(flatten)]
    pub(super) dry: Dry,
}

impl Remove {
    pub(super) fn wanted(&self) -> MemberChange {
        MemberChange::Remove { name: self.node.clone(), gone: self.gone }
    }
}

/// `replace`.
#[derive(Debug, Args)]
pub(super) struct Replace {
    /// The node
    #[arg(add = complete::nodes())]
    node: String,
    /// Its new host, as ssh reaches it
    #[arg(long)]
    host: String,
    #[command(flatten)]
    place: Place,
    #[command(flatten)]
    pub(super) dry: Dry,
}

impl Replace {
    pub(super) fn wanted(&self) -> MemberChange {
        let (name, host, address) = (self.node.clone(), self.host.clone(), self.place.address.clone());
        MemberChange::Replace { name, host, address, ports: self.place.ports() }
    }
}
