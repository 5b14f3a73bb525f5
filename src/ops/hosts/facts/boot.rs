//! Which boot a host is in, and whether it is about to shut down. A script finds that out, so the agent's release does not matter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use super::NodeView;
use crate::base::support::keyed_lines;
use crate::hosts::transport::{Command, Fleet, Target, by_host};
use crate::inventory::{Ensemble, Node};

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Boot {
    /// The kernel's boot id. Only Linux has one.
    pub(crate) id: Option<String>,
    /// The network namespace, which tells apart the containers that share a kernel.
    network: String,
    pub(crate) phase: Phase,
}

/// A host without systemd always counts as `Up`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    Booting,
    #[default]
    Up,
    /// A shutdown or reboot is scheduled, or has begun.
    ShutdownPending,
}

/// For each reachable node by its name: the boot of its host, or why that is unknown.
pub(crate) type Boots = BTreeMap<String, Result<Boot, String>>;

impl Boot {
    pub(crate) async fn of(fleet: &Fleet, target: &Target) -> Result<Boot, String> {
        let command = Command::host_script(include_str!("boot.sh"), [""; 0]).timeout(QUERY_TIMEOUT);
        Ok(Boot::read(&fleet.run_on(target, command).await?.into_text()?))
    }

    fn read(output: &str) -> Boot {
        let mut boot = Boot::default();
        for line in keyed_lines(output) {
            match line {
                ("id", id) if !id.is_empty() => boot.id = Some(id.to_owned()),
                ("network", network) => network.clone_into(&mut boot.network),
                ("phase", "booting") => boot.phase = Phase::Booting,
                ("phase", "shutdown") => boot.phase = Phase::ShutdownPending,
                _ => {}
            }
        }
        boot
    }

    /// Whether both are known to be one host, by whichever names it was reached.
    pub(crate) fn is_same_host(&self, other: &Boot) -> bool {
        self.id.is_some() && self.id == other.id && self.network == other.network
    }
}

/// Asks the hosts of the nodes whose facts are known.
pub(crate) async fn gather(fleet: &Arc<Fleet>, ensemble: &Ensemble, views: &[NodeView]) -> Boots {
    let reachable = views.iter().filter(|view| view.facts.is_ok());
    let nodes: Vec<Node> = reachable.map(|view| view.node.clone()).collect();
    let mut tasks = JoinSet::new();
    for (target, here) in by_host(ensemble, &nodes) {
        let names: Vec<String> = here.iter().map(|node| node.name.clone()).collect();
        let fleet = Arc::clone(fleet);
        tasks.spawn(async move { (names, Boot::of(&fleet, &target).await) });
    }
    let mut boots = Boots::new();
    for (names, boot) in tasks.join_all().await {
        boots.extend(names.into_iter().map(|name| (name, boot.clone())));
    }
    boots
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_on_one_kernel_and_hosts_without_a_boot_id_are_different_hosts() {
        let host = Boot::read("id 1\nnetwork net:[7]\n");
        assert!(host.is_same_host(&Boot::read("id 1\nnetwork net:[7]\nphase booting\n")));
        assert!(!host.is_same_host(&Boot::read("id 2\nnetwork net:[7]\n")));
        assert!(!host.is_same_host(&Boot::read("id 1\nnetwork net:[8]\n")));
        let unknown = Boot::read("id \nnetwork \n");
        assert!(!unknown.is_same_host(&unknown));
    }
}
