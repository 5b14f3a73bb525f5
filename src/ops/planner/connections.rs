//! Enables or disables TLS and SASL authentication between servers without downtime. Rolling restarts take the servers
//! through stages, so that any two of them can always connect.

use std::collections::BTreeMap;

use super::Plan;
use super::goal::{Certificate, Goal};
use super::protections::{Adopted, Adoption, OF_SASL, PROTECTIONS, TLS, has_read, value};
use super::secret::Rollout;
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::Node;
use zkctl_proto::ids::Sid;
use zkctl_security::check_chain;

/// The current stages of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ServerStages {
    /// The stages in its zoo.cfg.
    adopted: Adopted,
    /// False if it was started with a different zoo.cfg, whose stages are unknown.
    is_certain: bool,
}

impl ServerStages {
    fn of(view: &NodeView) -> Option<ServerStages> {
        let is_certain = has_read(view.facts.as_ref().ok()?, view.zoo_cfg()?);
        Some(ServerStages { adopted: PROTECTIONS.each_ref().map(|one| one.as_deployed(view)), is_certain })
    }
}

/// The state of a rollout across all servers.
pub(super) struct Progress {
    /// The current stages of the servers that have a zoo.cfg.
    places: BTreeMap<Sid, ServerStages>,
    /// The final stages of the inventory's nodes.
    targets: BTreeMap<Sid, Adopted>,
    /// Whether no server runs, so that all can go directly to their final stages.
    at_once: bool,
    /// Whether some server's stages could not be read. The others then keep theirs.
    is_unknown: bool,
    /// A server has the secret's password or the inventory's SASL, so one of them goes before the other comes.
    pub(super) secret: Rollout,
}

impl Progress {
    pub(super) fn new(goal: &Goal, views: &[NodeView]) -> Progress {
        let known = views.iter().filter(|view| !goal.request.gone.contains(&view.node.sid));
        let place = |view: &NodeView| Some((view.node.sid, ServerStages::of(view)?));
        let target = |view: &NodeView| PROTECTIONS.each_ref().map(|one| one.of_node(&view.node));
        let nodes = views.iter().filter(|view| view.in_inventory);
        let mut progress = Progress {
            places: known.clone().filter_map(place).collect(),
            targets: nodes.map(|view| (view.node.sid, target(view))).collect(),
            at_once: !views.iter().any(NodeView::is_running),
            is_unknown: known.clone().any(|view| view.facts.is_err()),
            secret: Rollout::new(goal, views),
        };
        progress.note_sasl();
        progress
    }

    fn note_sasl(&mut self) {
        self.secret.has_other_sasl = self.places.values().any(|place| place.adopted[OF_SASL] > Adoption::Off);
    }

    /// The stages that a server gets at its next restart.
    fn next_of(&self, sid: Sid, targets: Adopted) -> Adopted {
        std::array::from_fn(|protection| self.next_step(sid, protection, targets[protection]))
    }

    fn next_step(&self, sid: Sid, protection: usize, target: Adoption) -> Adoption {
        let present = self.places.get(&sid).map(|place| place.adopted[protection]);
        if protection == OF_SASL && target > Adoption::Off && self.secret.keeps_password() {
            return Adoption::Off;
        }
        if self.at_once {
            return target;
        }
        let others = self.places.iter().filter(|(other, _)| **other != sid).map(|(_, place)| place);
        // One restart may move a server by two stages. Only the present stages are known to fit a server that has missed its restart.
        let is_uncertain = others.clone().any(|place| !place.is_certain);
        match present {
            Some(present) if self.is_unknown || is_uncertain => present,
            None if is_uncertain => {
                others.max_by_key(|place| place.is_certain).map_or(target, |place| place.adopted[protection])
            }
            _ => target
                .nearest_that_fits(others.map(|place| place.adopted[protection]))
                .or(present)
                .unwrap_or(target),
        }
    }

    pub(super) fn next(&self) -> BTreeMap<Sid, Adopted> {
        self.targets.iter().map(|(sid, targets)| (*sid, self.next_of(*sid, *targets))).collect()
    }

    /// Records that a server was restarted.
    pub(super) fn restarted(&mut self, sid: Sid) {
        if let Some(targets) = self.targets.get(&sid) {
            let adopted = self.next_of(sid, *targets);
            self.places.insert(sid, ServerStages { adopted, is_certain: true });
            self.secret.restarted(sid);
            self.note_sasl();
        }
    }

    /// The servers whose next restart changes a stage. A server without a zoo.cfg starts at the right stages.
    pub(super) fn behind(&self) -> Vec<Sid> {
        let next = self.next().into_iter();
        let is_there = |sid: &Sid, adopted| self.places.get(sid).is_none_or(|place| place.adopted == adopted);
        let is_uncertain = |sid: &Sid| self.places.get(sid).is_some_and(|place| !place.is_certain);
        let blocks_others =
            |sid: &Sid| is_uncertain(sid) && !self.is_unknown && !self.unfinished().is_empty();
        next.filter(|(sid, adopted)| {
            !is_there(sid, *adopted) || blocks_others(sid) || self.secret.is_behind(*sid)
        })
        .map(|(sid, _)| sid)
        .collect()
    }

    /// Indexes into `PROTECTIONS` of the rollouts that some server's next restart does not complete.
    fn unfinished(&self) -> Vec<usize> {
        let next = self.next();
        let is_short = |at: &usize| self.targets.iter().any(|(sid, targets)| next[sid][*at] != targets[*at]);
        (0..PROTECTIONS.len()).filter(is_short).collect()
    }

    /// Describes the rollouts that are postponed until all servers can be reached.
    pub(super) fn later(&self) -> Vec<String> {
        let waits = if self.is_unknown { self.unfinished() } else { Vec::new() };
        let text =
            |at: usize| format!("{} between servers, once all servers can be reached", PROTECTIONS[at].name);
        waits.into_iter().map(text).collect()
    }

    /// Notes for the operator if the plan restarts servers more than once.
    pub(super) fn notes(&self, plan: &Plan) -> Vec<String> {
        let restarts = |name: &str| {
            let steps = plan.steps.iter().filter(|step| step.starts());
            steps.filter(|step| step.nodes.iter().any(|node| node == name)).count()
        };
        let more = plan.touched().into_iter().map(restarts).max().unwrap_or(0).saturating_sub(1);
        let again = match more {
            0 => return Vec::new(),
            1 => "One more restart".to_owned(),
            more => format!("Up to {more} more restarts"),
        };
        let text = |at: usize| {
            let end = self.targets.values().map(|targets| targets[at]).max().unwrap_or(Adoption::Off);
            format!(
                "{} between servers: the zoo.cfg changes shown are for the first restart only. {again} \
                 of each server will follow, so that any two servers can always connect. In the end \
                 servers connect {}",
                PROTECTIONS[at].name,
                PROTECTIONS[at].outcome(end)
            )
        };
        self.unfinished().into_iter().map(text).collect()
    }
}

/// Sets a node's config for the given stage of each protection.
pub(super) fn set(node: &mut Node, adopted: Adopted, found: Option<&str>) {
    for (protection, step) in PROTECTIONS.iter().zip(adopted) {
        if protection.of_node(node) != step {
            protection.set(node, step, found);
        }
    }
}

const KEY_STORE: &str = "ssl.quorum.keyStore.location";
const TRUST_STORE: &str = "ssl.quorum.trustStore.location";
/// Where set, these two replace the stores above for the certificate of the server that opens a connection.
const OUTGOING_KEY_STORE: &str = "ssl.quorum.client.keyStore.location";
const INCOMING_TRUST_STORE: &str = "ssl.quorum.server.trustStore.location";

/// Refuses to replace both a server's certificate and its trusted CA in one restart: the first server to be restarted
/// could not connect with the others.
pub(super) fn obstacles(goal: &Goal, views: &[NodeView]) -> Vec<Finding> {
    let exchanges: Vec<(&NodeView, bool)> =
        views.iter().filter_map(|view| Some((view, replaces_both_stores(view)?))).collect();
    if views.iter().filter(|view| view.is_running()).count() < 2
        || exchanges.iter().all(|(view, _)| trusts_new(goal, views, view))
    {
        return Vec::new();
    }
    let obstacle = |(view, by_hand): (&NodeView, bool)| {
        let what = "its server would get new certificates for quorum connections and trust a different CA in the \
         same restart. Servers with the old and the new certificates would refuse each other";
        let fix = if by_hand {
            "first deploy only the new trust store, with a file that holds both CAs; then deploy the new key store"
        } else {
            "keep the CA for this change, or let both sides trust both CAs first; then replace the CA while TLS stays on \
             (docs/operating/tls.md, \"CA rotation\")"
        };
        Finding::error(what, fix).on(&view.node.name)
    };
    exchanges.into_iter().map(obstacle).collect()
}

/// `Some` if a server that uses TLS with its peers would get both a new key store and a new trust store. The value is
/// true if all these files are the operator's own (`config`), not managed by `tls`.
fn replaces_both_stores(view: &NodeView) -> Option<bool> {
    let found = &view.properties()?.entries;
    let is_used = TLS.as_deployed(view) >= Adoption::Used && TLS.of_node(&view.node) > Adoption::Off;
    if !is_used || !view.is_running() || !view.in_inventory {
        return None;
    }
    let of_tls = |path: &str| {
        [view.node.paths.certificate(), view.node.paths.authority()].iter().any(|own| own == path)
    };
    let change = |keys: &[&str]| {
        let old = keys.iter().filter_map(|key| value(found, key)).find(|path| !path.is_empty())?;
        let new =
            keys.iter().filter_map(|key| view.node.config.get(*key)).find(|path| !path.is_empty())?.as_str();
        // Replacing one file managed by `tls` with another is checked where certificates are issued.
        (old != new && !(of_tls(old) && of_tls(new))).then(|| !of_tls(old) && !of_tls(new))
    };
    let both = |key_store: &[&str], trust_store: &[&str]| Some(change(key_store)? && change(trust_store)?);
    both(&[KEY_STORE], &[TRUST_STORE])
        .or_else(|| both(&[OUTGOING_KEY_STORE, KEY_STORE], &[INCOMING_TRUST_STORE, TRUST_STORE]))
}

/// Whether this server and peers with the new certificates would trust each other. False if that is unknown.
fn trusts_new(goal: &Goal, views: &[NodeView], view: &NodeView) -> bool {
    let Some((own, trusted)) = view.facts.as_ref().ok().and_then(|facts| facts.peer_identity.as_ref()) else {
        return false;
    };
    let accepts = |other: &NodeView| {
        let present = other.facts.as_ref().ok().and_then(|facts| facts.certificate.as_ref());
        let Some(Certificate { authority, new }) = goal.certificates.get(&other.node.sid) else {
            return false;
        };
        let pem = new.as_ref().map(|(pem, _)| pem).or(present);
        pem.is_some_and(|pem| check_chain(pem, trusted).is_ok()) && check_chain(own, authority).is_ok()
    };
    views.iter().filter(|view| view.in_inventory && view.facts.is_ok()).all(accepts)
}
