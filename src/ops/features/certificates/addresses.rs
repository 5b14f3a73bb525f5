//! The IP addresses that servers' certificates need where Apache ZooKeeper runs.
//!
//! From 3.9.6 it compares a caller's certificate with the address that the connection comes from, and looks up no name. Turning that
//! check off would let every client's certificate join the ensemble.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::in_use;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::support::keyed_lines;
use crate::engine::release_numbers;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Command, Program, by_host};
use crate::inventory::kerberos::JAAS;
use crate::inventory::{Inventory, Node};
use crate::planner::goal::Goal;
use crate::planner::step::{CertificateFile, CertificatePurpose};
use crate::planner::{Action, Plan, Step};
use crate::runner::job::{Context, Job};
use zkctl_proto::ids::Sid;
use zkctl_security::{check_chain, check_names, pem_certificates};

const FIRST_RELEASE: [u32; 3] = [3, 9, 6];

/// The addresses from which each node connects to the others. Empty unless the ensemble has `tls` and Apache ZooKeeper.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    of_nodes: BTreeMap<Sid, BTreeSet<IpAddr>>,
    /// The inventory's archive is known to compare them.
    are_compared: bool,
}

impl Addresses {
    /// Asks the hosts, since the operator's machine may resolve names differently. A host that does not answer adds nothing.
    pub(crate) async fn find(job: &Job<'_>, archive: Option<&Program>) -> Addresses {
        let (ensemble, mut out) = (&job.ensemble, Addresses::default());
        let mut apache = ensemble.nodes.iter().filter(|node| node.engine.profile().runs_on_jvm).peekable();
        if ensemble.tls.is_none() || ensemble.nodes.len() < 2 || apache.peek().is_none() {
            return out;
        }
        out.are_compared =
            archive.is_some_and(|archive| compares(&archive.release)) && apache.any(has_default_check);
        let mut tasks = JoinSet::new();
        for (_, here) in by_host(ensemble, &ensemble.nodes) {
            let here: Vec<Node> = here.into_iter().cloned().collect();
            let names = ensemble.nodes.iter().map(|node| node.address.clone());
            let command = Command::host_script(include_str!("addresses.sh"), names);
            let (fleet, ensemble) = (Arc::clone(&job.fleet), Arc::clone(ensemble));
            tasks.spawn(async move { (fleet.run(&ensemble, &here[0], command).await, here) });
        }
        for (output, here) in tasks.join_all().await {
            let text = output.and_then(|output| output.into_text()).unwrap_or_default();
            for (key, value) in keyed_lines(&text) {
                let (address, name) = value.split_once(' ').unwrap_or((value, ""));
                let Some(address) = address.parse().ok().filter(|ip: &IpAddr| !ip.is_loopback()) else {
                    continue;
                };
                // Behind address translation, or without `ip`, the address of its name is the one that counts.
                let named = ensemble.nodes.iter().filter(|node| key == "name" && node.address == name);
                for node in named.chain(here.iter().filter(|_| key == "source")) {
                    out.of_nodes.entry(node.sid).or_default().insert(address);
                }
            }
        }
        out
    }

    pub(super) fn of(&self, node: &Node) -> Vec<String> {
        self.of_nodes.get(&node.sid).into_iter().flatten().map(IpAddr::to_string).collect()
    }

    /// Why the inventory's Apache ZooKeeper would refuse a node that shows the first certificate in `pem`.
    pub(super) fn refusal(&self, node: &Node, pem: &str) -> Option<String> {
        let wanted = Some(self.of(node)).filter(|wanted| self.are_compared && !wanted.is_empty())?;
        let why = check_names(pem_certificates(pem.as_bytes()).ok()?.first()?, &wanted).err()?;
        Some(format!(
            "tls: {}: {why}; Apache ZooKeeper 3.9.6 and later require a server's certificate to name the server's address",
            node.name
        ))
    }
}

/// The way out for certificates that zkctl does not issue.
pub(super) const ADD_ADDRESS: &str = "add the address to the certificate as an alternative name; or, if reverse DNS gives each \
    server's name, write `fips-mode: false` below `config:`";

fn compares(release: &str) -> bool {
    release.split('-').find_map(release_numbers).is_some_and(|numbers| numbers >= FIRST_RELEASE)
}

/// Without FIPS mode, which a JAAS file may need off, Apache ZooKeeper also tries the name of the address.
fn has_default_check(node: &Node) -> bool {
    let is_off = |key: &str| node.config.get(key).is_some_and(|value| value.eq_ignore_ascii_case("false"));
    !["fips-mode", "ssl.quorum.hostnameVerification", "ssl.quorum.clientHostnameVerification"]
        .into_iter()
        .any(is_off)
        && !node.config.contains_key(JAAS)
}

/// Refuses an upgrade to an archive that would not accept the servers' present certificates.
pub(crate) async fn check_upgrade(
    context: &Context,
    inventory: &Inventory,
    archive: Option<&Program>,
) -> Result<(), Failure> {
    let ensemble = &inventory.ensemble;
    if ensemble.tls.is_none() || !archive.is_some_and(|archive| compares(&archive.release)) {
        return Ok(());
    }
    let job = Job::new(context, inventory);
    let (addresses, views) = (Addresses::find(&job, archive).await, job.facts().await);
    job.fleet.close().await;
    let next = if ensemble.makes_certificates() {
        advice!("run `{}` first, which renews it", zkctl!("deploy"))
    } else {
        ADD_ADDRESS.into()
    };
    match views.iter().find_map(|view| addresses.refusal(&view.node, in_use(view)?.0)) {
        Some(what) => Err(Failure::new(exit::PREFLIGHT, what).state("nothing was changed").advise(next)),
        None => Ok(()),
    }
}

/// The new certificate of a running server, if it works with the CAs that are trusted now.
fn renewal<'a>(goal: &'a Goal, view: &NodeView) -> Option<&'a str> {
    if !view.is_running() {
        return None;
    }
    let (_, trusted) = in_use(view)?;
    let own = view.node.paths.certificate();
    let (_, pem, _) = goal.missing_certificates(view).0.into_iter().find(|(path, ..)| *path == own)?;
    check_chain(pem, trusted).is_ok().then_some(pem)
}

/// The step that renews certificates ahead of a plan's restarts. Otherwise the first Apache ZooKeeper to start would refuse the
/// servers whose turn has not come.
pub(crate) fn early_renewal(goal: &Goal, views: &[NodeView], plan: &Plan) -> Option<Step> {
    if !goal.ensemble.nodes.iter().any(|node| node.engine.profile().runs_on_jvm) {
        return None;
    }
    let mut files = Vec::new();
    for view in views {
        let node = &view.node;
        let restarts = plan.steps.iter().any(|step| step.starts() && step.nodes.contains(&node.name));
        if restarts && let Some(pem) = renewal(goal, view) {
            files.push(CertificateFile {
                node: node.clone(),
                path: node.paths.certificate(),
                text: pem.to_owned(),
            });
        }
    }
    if files.is_empty() {
        return None;
    }
    let nodes = files.iter().map(|file| file.node.name.clone()).collect();
    Some(Step::new(Action::WriteCertificates { purpose: CertificatePurpose::Renew, files }, nodes))
}
