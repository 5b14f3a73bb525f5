//! Names the items of the hardening checklist that an ensemble lacks. None of them keeps it from running, so they are no findings.

use crate::hosts::facts::NodeView;
use crate::identity::older::protections;
use crate::inventory::Ensemble;
use crate::planner::secret::Rollout;

pub(super) fn lacking(ensemble: &Ensemble, rollout: &Rollout, views: &[NodeView]) -> Vec<&'static str> {
    let (enabled, nodes) = (protections(ensemble), &ensemble.nodes);
    let has = |name: &str| enabled.contains(name);
    let has_client_tls = has("client-tls-required");
    let [has_password, has_key] = rollout.protections();
    let is_unknown = !views.iter().any(NodeView::is_deployed) && views.iter().any(|view| view.facts.is_err());
    let authenticates_servers = has_password || has("quorum-tls-required") || has("quorum-sasl-required");
    let items = [
        (authenticates_servers || is_unknown, "authentication between servers"),
        (has_key || is_unknown, "keyed session passwords"),
        (has_client_tls, "mandatory TLS for clients"),
        (
            has("client-auth-required") || (has_client_tls && has("client-certificates")),
            "mandatory authentication of clients",
        ),
        (!nodes.iter().any(|node| node.has_setting("skipACL", "yes")), "ACL checks"),
    ];
    items.into_iter().filter(|(is_there, _)| !is_there).map(|(_, name)| name).collect()
}
