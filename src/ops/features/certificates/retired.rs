//! The keys that stay on the hosts of removed, replaced and moved nodes.
//!
//! They are valid as client certificates until they expire. The commands that retire a node do not revoke its key themselves,
//! because a revocation keeps Apache's servers and the earliest releases out of the ensemble.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;

use crate::base::advice::{advice, zkctl};
use crate::base::durable;
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::{Ensemble, create_state_dir, refuse_name, state_dir};

/// The setting that replaces the trust store in which revocations are recorded.
pub(super) const OWN_TRUST: &str = "ssl.server.trustStore.location";

/// The nodes that a change takes off their hosts, if these may have a key.
pub(crate) struct RetiredKeys {
    nodes: BTreeSet<String>,
}

impl RetiredKeys {
    /// `replaced` names the nodes that move to another host. With `keeps_old`, the nodes that the inventory lacks go on serving.
    pub(crate) fn of(
        ensemble: &Ensemble,
        views: &[NodeView],
        replaced: Vec<String>,
        keeps_old: bool,
    ) -> RetiredKeys {
        let may_have_key =
            |view: &&NodeView| view.facts.as_ref().map_or(true, |facts| facts.certificate.is_some());
        let leaving = views.iter().filter(|view| !view.in_inventory && !keeps_old).filter(may_have_key);
        let nodes = leaving.map(|view| view.node.name.clone()).chain(replaced);
        RetiredKeys { nodes: if ensemble.tls.is_some() { nodes.collect() } else { BTreeSet::new() } }
    }

    /// For each key, how to end its access.
    pub(crate) fn findings(&self, ensemble: &Ensemble) -> Vec<Finding> {
        let can_revoke = ensemble
            .nodes
            .iter()
            .all(|node| node.engine.profile().reads_zkctl_settings && !node.config.contains_key(OWN_TRUST));
        let finding = |name: &String| {
            let what =
                format!("the servers accept the key that {name} leaves on its old host until it expires");
            if !ensemble.makes_certificates() {
                let fix = "unless a current node uses the same certificate, revoke the certificate at your CA, and name the \
                           CRL in `zkctl.ssl.crlFiles` and `zkctl.ssl.quorum.crlFiles`";
                Finding::warning(what, fix)
            } else if can_revoke && refuse_name(name).is_ok() {
                Finding::warning(what, advice!("to end its access, run `{}`", zkctl!("tls", "revoke", name)))
            } else {
                let fix = advice!("to end its access, replace the CA with `{}`", zkctl!("tls", "rotate"));
                Finding::warning(what, fix)
            }
        };
        self.nodes.iter().map(finding).collect()
    }

    /// Records the names in the project, so that `tls revoke` does not take them for typing errors.
    pub(crate) fn remember(&self, directory: &Path, cluster: &str) -> io::Result<()> {
        if self.nodes.is_empty() {
            return Ok(());
        }
        let names: String =
            retired_names(directory, cluster).union(&self.nodes).flat_map(|name| [name, "\n"]).collect();
        durable::rewrite(&create_state_dir(directory)?.join(record(cluster)), names)
    }
}

fn record(cluster: &str) -> String {
    format!("retired-of-{cluster}")
}

/// The nodes that commands in this project have taken off a host.
pub(super) fn retired_names(directory: &Path, cluster: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(state_dir(directory).join(record(cluster))).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}
