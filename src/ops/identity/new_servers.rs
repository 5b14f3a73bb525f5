//! Checks a recovery against the new servers of an unfinished `add`, `replace` or `move`. They receive every write before they
//! are members, while neither the member list nor an older inventory names them.

use std::collections::{BTreeMap, BTreeSet};

use super::records::{MemberHistory, RecordedServer, cluster_id};
use super::survivors::{DatabaseFiles, describe, is_contained_in_one_of, survivors};
use super::unfinished_move::{self, UnfinishedMove};
use super::{DeployRequest, Inquiry, gone_flags};
use crate::base::advice::advice;
use crate::base::failure::Failure;
use crate::base::finding::Finding;
use crate::hosts::facts::{ANSWER_TIMEOUT, NodeView};
use crate::hosts::transport::FactsTimeout;
use crate::inventory::{self, Node};
use zkctl_proto::ids::Sid;

const REGARDLESS: &str = "To keep the database of an old node regardless, deploy the old inventory with --gone and --survivor NODE";

impl Inquiry<'_> {
    /// The finding if new servers could go on as an ensemble of their own, or may have writes that none of the nodes in `views` has.
    /// An operator who names a survivor gives up those writes. Fails if a new server is given up, but may still run.
    pub(super) async fn against_leaving_new_servers(
        self,
        views: &[NodeView],
        request: &DeployRequest,
        files: &dyn DatabaseFiles,
    ) -> Result<Option<Finding>, Failure> {
        let (gone, names_survivor) = (&request.gone, request.survivor.is_some());
        let unfinished = unfinished_move::find(self.project, self.ensemble);
        let of_move = match nodes_of_move(unfinished.as_ref()) {
            Err(finding) if !names_survivor => return Ok(Some(*finding)),
            // Without a readable inventory of the move, the hosts' record remains.
            nodes => nodes.unwrap_or_default(),
        };
        let new = self.new_servers(views, &of_move).await;
        if let Some(finding) =
            own_quorum(&new, unfinished.as_ref().filter(|_| self.ensemble.leaving.is_empty()))
        {
            return Ok(Some(finding));
        }
        let is_named = |view: &NodeView| gone.contains(&view.node.sid) && has_own_id(view.node.sid, views);
        let (declared_lost, new): (Vec<NodeView>, Vec<NodeView>) =
            new.into_iter().partition(|view| view.facts.is_err() && (names_survivor || is_named(view)));
        for view in &declared_lost {
            self.refuse_unless_silent(views, &view.node).await?;
        }
        if names_survivor {
            return Ok(None);
        }
        let unfinished = unfinished.filter(|_| self.ensemble.leaving.is_empty());
        Ok(compare(views, &new, gone, unfinished, files).await.or_else(|| unreachable(views, &new)))
    }

    /// Whether the project's unfinished move has, or may have, deployed other nodes than those of these facts.
    pub(crate) async fn has_begun_to_move(self, views: &[NodeView]) -> bool {
        let nodes =
            nodes_of_move(unfinished_move::find(self.project, self.ensemble).as_ref()).unwrap_or_default();
        !nodes.is_empty() && !self.new_servers(views, &nodes).await.is_empty()
    }

    /// The facts of the new servers that `views` lack, and that are or may be deployed. The hosts have a record of them, unless those
    /// hosts were away when the servers started. So the nodes of an unfinished move count too.
    async fn new_servers(self, views: &[NodeView], of_move: &[Node]) -> Vec<NodeView> {
        let recorded = MemberHistory::of(&self.ensemble.name, views).joining.into_values();
        let recorded = recorded.filter(|server| of_move.iter().all(|node| node.sid.0 != server.id));
        let mut nodes: Vec<Node> =
            recorded.filter_map(|server| server.node(self.ensemble)).chain(of_move.iter().cloned()).collect();
        nodes.retain(|node| !views.iter().any(|view| RecordedServer::of(self.ensemble, node).shows(view)));
        let id = cluster_id(&self.ensemble.name, views);
        let is_foreign =
            |view: &NodeView| view.cluster_file().zip(id.as_ref()).is_some_and(|(file, id)| file.id != *id);
        let mut new = self.survey(&nodes, false, FactsTimeout::ForAnswers(ANSWER_TIMEOUT)).await;
        new.retain(|view| view.facts.is_err() || (view.is_deployed() && !is_foreign(view)));
        new
    }
}

/// The finding if the `new` servers can elect a leader among themselves, whether or not they run now.
fn own_quorum(new: &[NodeView], unfinished: Option<&UnfinishedMove>) -> Option<Finding> {
    let can_vote = |sid: Sid| survivors(new).any(|view| view.node.sid == sid);
    survivors(new).filter_map(NodeView::members).find(|list| list.is_quorum(can_vote))?;
    let places = survivors(new).map(NodeView::place).collect::<Vec<_>>().join(", ");
    let what = format!(
        "the new servers of a membership change ({places}) already have a quorum of their own, so this recovery would \
         create a second ensemble"
    );
    let fix = match unfinished {
        Some(unfinished) => advice!("run `{}` to complete the move", unfinished.command.clone()),
        None => "use the inventory that lists the new servers. If a move is unfinished, repeat that move with --gone".into(),
    };
    Some(Finding::error(what, fix))
}

/// Whether `--gone` can name this new server. The id of a replacement means its predecessor.
fn has_own_id(new: Sid, views: &[NodeView]) -> bool {
    views.iter().all(|view| view.node.sid != new)
}

/// The nodes in the new inventory of the project's unfinished move.
fn nodes_of_move(unfinished: Option<&UnfinishedMove>) -> Result<Vec<Node>, Box<Finding>> {
    let Some(unfinished) = unfinished else { return Ok(Vec::new()) };
    let inventory = inventory::load(&unfinished.new_inventory).map_err(|why| {
        let what = format!(
            "a move is unfinished, and its new servers may have the newest data, but their inventory cannot be read: {why}"
        );
        Finding::error(what, format!("restore or correct {}. {REGARDLESS}", unfinished.new_inventory.display()))
    })?;
    Ok(inventory.ensemble.nodes)
}

/// The finding unless the old nodes have all txns of the `new` ones.
async fn compare(
    views: &[NodeView],
    new: &[NodeView],
    gone: &BTreeSet<Sid>,
    unfinished: Option<UnfinishedMove>,
    files: &dyn DatabaseFiles,
) -> Option<Finding> {
    survivors(new).next()?;
    // A replacement has the id of its predecessor.
    let is_replaced = |view: &NodeView| new.iter().any(|it| it.node.sid == view.node.sid);
    let old: Vec<NodeView> = views.iter().filter(|view| !is_replaced(view)).cloned().collect();
    let all = [&old, new].concat();
    let histories = files.histories(&all).await;
    let ahead = survivors(new).filter(|view| !is_contained_in_one_of(view, &old, &histories));
    let ahead = ahead.map(NodeView::place).collect::<Vec<_>>().join(", ");
    if ahead.is_empty() {
        return None;
    }
    let lines: String = describe(&histories, &all).iter().map(|line| format!("\n  {line}")).collect();
    let what = format!(
        "a membership change is unfinished, and its new servers ({ahead}) may have writes that the old nodes lack{lines}\n"
    );
    let fix = match unfinished {
        Some(unfinished) => {
            let command = unfinished.command.args(gone_flags(gone.iter().copied()));
            advice!("Run `{}` to continue with the newest database. {REGARDLESS}", command)
        }
        None => format!(
            "To continue with the newest database, use the inventory that lists the new servers. If the change is a move, \
             repeat that move with --gone. {REGARDLESS}"
        )
        .into(),
    };
    Some(Finding::error(what, fix))
}

/// The finding if a new server cannot be asked.
fn unreachable(views: &[NodeView], new: &[NodeView]) -> Option<Finding> {
    let unknown: BTreeMap<Sid, String> =
        new.iter().filter_map(|view| Some((view.node.sid, view.why_unknown()?))).collect();
    if unknown.is_empty() {
        return None;
    }
    let lines: String = unknown.values().map(|line| format!("\n  {line}")).collect();
    let what =
        format!("a membership change is unfinished, and its new servers may have the newest data:{lines}\n");
    let otherwise = if unknown.keys().all(|sid| has_own_id(*sid, views)) {
        format!("If they are permanently lost, add {}", gone_flags(unknown.into_keys()).join(" "))
    } else {
        REGARDLESS.to_owned()
    };
    Some(Finding::error(what, format!("Bring these hosts back first. {otherwise}")))
}
