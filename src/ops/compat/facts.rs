//! The library's `NodeView`, which holds the facts as the host has sent them, and the functions that read it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::features::backup::source;
use crate::features::check;
use crate::hosts::agent::protocol::{HostFacts, NodeFacts};
use crate::hosts::facts::{self, ClusterFile, Facts, Service, Unreachable};
use crate::hosts::transport::{FactsTimeout, Fleet};
use crate::identity::{self, Evidence, Inquiry, Project};
use crate::inventory::{Ensemble, Node};
use crate::planner;
use crate::planner::control::{self, Control};
use crate::planner::fitness;
use crate::planner::goal::Goal;
use crate::planner::render::{RenderError, Rendered};
use crate::planner::status::Status;
use zkctl_proto::config::MemberList;
use zkctl_proto::zxid::Zxid;

/// A node with the facts from its host.
#[derive(Clone, Debug)]
pub struct NodeView {
    pub node: Node,
    /// Whether the inventory names the node. Other members are known from the servers' member lists.
    pub in_inventory: bool,
    /// The host's facts, without `nodes`.
    pub host: HostFacts,
    pub facts: Result<NodeFacts, Unreachable>,
}

impl NodeView {
    pub(super) fn decode(&self) -> facts::NodeView {
        let NodeView { node, in_inventory, host, facts } = self.clone();
        facts::NodeView { in_inventory, ..facts::NodeView::new(node, host, facts) }
    }
}

pub(super) fn decode(views: &[NodeView]) -> Vec<facts::NodeView> {
    views.iter().map(NodeView::decode).collect()
}

/// Like `decode`, with the standing of each node in this cluster.
pub(super) fn judged(cluster: &str, views: &[NodeView]) -> Vec<facts::NodeView> {
    let mut views = decode(views);
    identity::judge(cluster, &Evidence::default(), &mut views);
    views
}

pub(super) fn encode(views: &[facts::NodeView]) -> Vec<NodeView> {
    let encode = |facts::NodeView { node, in_inventory, host, mut facts, extra, .. }| {
        if let Ok(facts) = &mut facts {
            extra.encode_into(facts);
        }
        NodeView { node, in_inventory, host, facts: facts.map(Facts::into_sent) }
    };
    views.iter().cloned().map(encode).collect()
}

/// Defines each method by the method of the same name of the private `NodeView`.
macro_rules! delegate {
    ($(fn $name:ident($($parameter:ident: $type:ty)?) -> $result:ty;)*) => {
        $(pub fn $name(&self $(, $parameter: $type)?) -> $result { self.decode().$name($($parameter)?) })*
    };
}

impl NodeView {
    delegate! {
        fn acknowledges_writes() -> bool;
        fn clients() -> Option<u64>;
        fn clients_by_tls(has_tls: bool) -> Option<u64>;
        fn has_program(release: &str) -> bool;
        fn is_deployed() -> bool;
        fn is_half_restored() -> bool;
        fn is_running() -> bool;
        fn is_silent() -> bool;
        fn members() -> Option<MemberList>;
        fn of_other_cluster(name: &str) -> Option<String>;
        fn runs_apache() -> bool;
        fn says_it_leads() -> bool;
        fn service() -> Service;
        fn takes_no_clients() -> bool;
        fn under_systemd() -> bool;
        fn unit_elsewhere() -> Option<String>;
        fn uses_certificate() -> bool;
    }
}

pub async fn gather(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    session: bool,
    timeout: FactsTimeout,
) -> Vec<NodeView> {
    encode(&Inquiry { fleet, ensemble, project: &Project::default() }.gather(session, timeout).await)
}

pub async fn gather_settled(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    interrupted: impl Fn() -> bool,
    tell: impl Fn(String),
) -> Vec<NodeView> {
    encode(&Inquiry { fleet, ensemble, project: &Project::default() }.gather_settled(interrupted, tell).await)
}

pub fn acknowledges_writes(views: &[NodeView]) -> bool {
    facts::acknowledges_writes(&decode(views))
}

pub fn known_elsewhere(ensemble: &Ensemble, views: &[NodeView], name: &str) -> Option<Node> {
    identity::known_elsewhere(ensemble, &decode(views), name)
}

pub fn live_members(views: &[NodeView]) -> Option<MemberList> {
    facts::live_members(&decode(views))
}

pub fn status(ensemble: &Ensemble, views: &[NodeView]) -> Status {
    planner::status::status(ensemble, &judged(&ensemble.name, views))
}

pub fn lacks_quorum(views: &[NodeView]) -> bool {
    check::lacks_quorum(&decode(views))
}

pub fn choose(views: &[NodeView]) -> Option<&NodeView> {
    let decoded = decode(views);
    let chosen = source::choose(&decoded)?;
    views.get(decoded.iter().position(|view| std::ptr::eq(view, chosen))?)
}

pub fn last_txn(views: &[NodeView]) -> Option<Zxid> {
    source::last_txn(&decode(views))
}

pub fn zxid_of(view: &NodeView) -> Option<Zxid> {
    view.decode().zxid()
}

pub fn several_leaders(views: &[NodeView]) -> Option<String> {
    planner::several_leaders(&decode(views))
}

pub fn split(views: &[NodeView]) -> Option<(String, String)> {
    planner::split(&decode(views))
}

pub fn leads(view: &NodeView) -> bool {
    control::leads(&view.decode())
}

pub fn bytes_for_deploy(goal: &Goal, view: &NodeView) -> u64 {
    fitness::bytes_for_deploy(goal, &view.decode())
}

pub fn lacks_room(view: &NodeView, free: u64, needed: u64) -> String {
    fitness::lacks_room(&view.decode(), free, needed)
}

impl Control {
    pub fn processes(views: &[NodeView]) -> BTreeMap<String, i32> {
        Control::pids(&decode(views))
    }
}

impl Goal {
    pub fn known(ensemble: &Ensemble, views: &[NodeView]) -> Ensemble {
        Goal::with_join_times(ensemble, &decode(views))
    }

    pub fn at(&self, views: &[NodeView]) -> Goal {
        self.next_stage(&decode(views))
    }

    pub fn certificate_files(&self, view: &NodeView) -> (Vec<(String, &str, u32)>, Option<&str>) {
        self.missing_certificates(&view.decode())
    }

    pub fn files(&self, view: &NodeView, members: &MemberList) -> Result<Rendered, RenderError> {
        self.render(&view.decode(), members)
    }

    pub fn cluster_file(&self, views: &[NodeView]) -> ClusterFile {
        self.cluster_file_for(&decode(views))
    }

    pub fn release_of<'a>(&'a self, view: &'a NodeView) -> Option<&'a str> {
        // The result cannot borrow from the decoded copy.
        let decoded = view.decode();
        let present = view.facts.as_ref().ok().and_then(|facts| facts.release.as_deref());
        if self.release_for(&decoded) == present { present } else { self.newest_for(&decoded) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::status::NodeState;
    use crate::planner::tests::goal;

    const INVENTORY: &str = "cluster: c\nnodes: [{ name: a, id: 1, host: h }]\n";

    fn sent(json: &str) -> [NodeView; 1] {
        let apache_files = [("zkctl-facts.json".into(), json.into())].into();
        let facts = Ok(NodeFacts { apache_files, ..NodeFacts::default() });
        let node = goal(INVENTORY).ensemble.nodes.remove(0);
        [NodeView { node, in_inventory: true, host: HostFacts::default(), facts }]
    }

    #[test]
    fn a_view_loses_no_fact_on_its_way_through_a_program() {
        let views = encode(&decode(&sent(r#"{"truncated":["/d/t"],"of_a_later_release":1}"#)));
        let row = status(&goal(INVENTORY).ensemble, &views).nodes.remove(0);
        assert!(row.remark.unwrap().starts_with(
            "/d/t contains writes that this server discarded because the leader did not have them; see"
        ));
    }

    #[test]
    fn facts_that_cannot_be_parsed_are_unknown_with_the_reason() {
        for json in ["", r#"{"truncated":["/d"#, r#"{"full_tree":"big"}"#] {
            let row = status(&goal(INVENTORY).ensemble, &sent(json)).nodes.remove(0);
            assert_eq!(row.state, NodeState::Unknown, "{json}");
            assert!(row.remark.unwrap().starts_with("the host's status report cannot be parsed: "), "{json}");
        }
    }
}
