//! The commands that change the members: `add`, `add-observer`, `promote`, `remove` and `replace`.

use std::collections::BTreeSet;

use clap::value_parser;

use super::prelude::*;
use crate::cli::invocation::flags::Older;
use crate::cli::invocation::flags::SetAside;
use zkctl_ops::features::{DeployRequest, MemberChange, NewMember, Ports};
use zkctl_proto::config::Role;

/// Add a node as a voter
#[derive(Parser)]
#[command(name = "add")]
#[command(after_help = "\
Examples
  zkctl add zk4 --host 10.0.0.4
  zkctl add zk4 --host 10.0.0.1 --client-port 2191    beside another node

The new server joins as an observer, and becomes a voter once it has
synchronized with the leader. No server is restarted.")]
pub(super) struct Add {
    /// The new node's name
    node: String,
    /// The ssh address of the new node's host
    #[arg(long)]
    host: String,
    #[command(flatten)]
    ports: Endpoints,
    /// The new node's id; the next free one by default
    #[arg(long)]
    id: Option<i64>,
    /// The node's server implementation. The default is zkctl, unless the inventory names an archive of Apache ZooKeeper
    #[arg(long)]
    engine: Option<EngineName>,
    #[command(flatten)]
    converge: Converge,
    #[command(flatten)]
    set_aside: SetAside,
}

impl Run for Add {
    fn run(self, cli: Invocation) -> u8 {
        let new = self.ports.node(self.node, self.host, self.id, self.engine);
        let wanted = MemberChange::Add { new, role: Role::Participant };
        converge(&cli, &self.converge, self.set_aside.nodes(), &wanted)
    }
}

/// Convert a node to an observer, or add a new one
#[derive(Parser)]
#[command(name = "add-observer")]
#[command(after_help = "\
Examples
  zkctl add-observer zk3                    convert zk3
  zkctl add-observer zk4 --host 10.0.0.4    add a new node

An observer serves clients and has no vote. The new quorum size is shown before
anything is done. The inventory is edited in place; its comments and layout are
preserved.")]
pub(super) struct AddObserver {
    /// The node: an existing node is converted, and a new node is added
    #[arg(add = complete::nodes())]
    node: String,
    /// The ssh address of the new node's host
    #[arg(long)]
    host: Option<String>,
    #[command(flatten)]
    ports: Endpoints,
    /// The new node's id; the next free one by default
    #[arg(long, requires = "host")]
    id: Option<i64>,
    /// The new node's server implementation. The default is zkctl, unless the inventory names an archive of Apache ZooKeeper
    #[arg(long, requires = "host")]
    engine: Option<EngineName>,
    #[command(flatten)]
    converge: Converge,
    #[command(flatten)]
    set_aside: SetAside,
}

impl Run for AddObserver {
    fn run(self, cli: Invocation) -> u8 {
        let role = Role::Observer;
        let wanted = match self.host {
            Some(host) => {
                MemberChange::Add { new: self.ports.node(self.node, host, self.id, self.engine), role }
            }
            None => MemberChange::Convert { name: self.node, role },
        };
        converge(&cli, &self.converge, self.set_aside.nodes(), &wanted)
    }
}

/// Make an observer a voter
#[derive(Parser)]
#[command(name = "promote")]
#[command(after_help = "\
Examples
  zkctl promote zk3
  zkctl promote zk3 --dry-run")]
pub(super) struct Promote {
    /// The observer
    #[arg(add = complete::nodes())]
    node: String,
    #[command(flatten)]
    converge: Converge,
}

impl Run for Promote {
    fn run(self, cli: Invocation) -> u8 {
        let wanted = MemberChange::Convert { name: self.node, role: Role::Participant };
        converge(&cli, &self.converge, None, &wanted)
    }
}

/// Remove a node permanently
#[derive(Parser)]
#[command(name = "remove")]
#[command(after_help = "\
Examples
  zkctl remove zk4
  zkctl remove zk3 --gone       its host does not exist any more

The other servers continue without the node and are not restarted. Then the
node's server is stopped permanently. Its data stays on its host.")]
pub(super) struct Remove {
    /// The node
    #[arg(add = complete::nodes())]
    node: String,
    /// Declare that the node's host is permanently lost, and that its server will never run again
    #[arg(long)]
    gone: bool,
    #[command(flatten)]
    dry: DryRun,
    #[command(flatten)]
    older: Older,
}

impl Run for Remove {
    fn run(self, cli: Invocation) -> u8 {
        let wanted = MemberChange::Remove { name: self.node, gone: self.gone };
        let request = self.older.request(&self.dry);
        cli.change(&self.dry, async |context| features::change_members(context, &request, &wanted).await)
    }
}

/// Replace a node's host; the node keeps its id
#[derive(Parser)]
#[command(name = "replace")]
#[command(after_help = "\
Examples
  zkctl replace zk3 --host 10.0.0.9
  zkctl replace zk3 --host 10.0.0.9 --dry-run

The new server copies the database from the other servers. If the old server is
still running, it is stopped permanently first.")]
pub(super) struct Replace {
    /// The node
    #[arg(add = complete::nodes())]
    node: String,
    /// The ssh address of the node's new host
    #[arg(long)]
    host: String,
    #[command(flatten)]
    ports: Endpoints,
    #[command(flatten)]
    dry: DryRun,
    #[command(flatten)]
    set_aside: SetAside,
    #[command(flatten)]
    older: Older,
}

impl Run for Replace {
    fn run(self, cli: Invocation) -> u8 {
        let NewMember { name, host, address, ports, .. } = self.ports.node(self.node, self.host, None, None);
        let wanted = MemberChange::Replace { name, host, address, ports };
        let request = DeployRequest { set_aside: self.set_aside.nodes(), ..self.older.request(&self.dry) };
        cli.change(&self.dry, async |context| features::change_members(context, &request, &wanted).await)
    }
}

/// The address and the ports of a node on a new host.
#[derive(Args)]
struct Endpoints {
    /// The address at which the other servers reach the node, if it differs from the host
    #[arg(long, requires = "host")]
    address: Option<String>,
    /// The node's client port. On a host that already has a node, free ports are chosen by default
    #[arg(long, value_name = "PORT", requires = "host", value_parser = value_parser!(u16).range(1..))]
    client_port: Option<u16>,
    /// The node's quorum port
    #[arg(long, value_name = "PORT", requires = "host", value_parser = value_parser!(u16).range(1..))]
    quorum_port: Option<u16>,
    /// The node's election port
    #[arg(long, value_name = "PORT", requires = "host", value_parser = value_parser!(u16).range(1..))]
    election_port: Option<u16>,
}

impl Endpoints {
    fn node(self, name: String, host: String, id: Option<i64>, engine: Option<EngineName>) -> NewMember {
        let ports: Ports = [self.client_port, self.quorum_port, self.election_port];
        NewMember { name, host, address: self.address, engine: engine.map(Into::into), id, ports }
    }
}

fn converge(
    cli: &Invocation,
    flags: &Converge,
    set_aside: Option<BTreeSet<String>>,
    wanted: &MemberChange,
) -> u8 {
    cli.change(&flags.dry, async |context| {
        let request = DeployRequest { set_aside: set_aside.clone(), ..flags.request(context, None).await? };
        features::change_members(context, &request, wanted).await
    })
}
