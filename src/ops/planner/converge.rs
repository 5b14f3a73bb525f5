//! The plan of `deploy`: brings every node to the state that the inventory describes.

use std::collections::{BTreeMap, BTreeSet};

use super::connections::{self, Progress};
use super::differences::{self, Need};
use super::fitness::{self, needs_program};
use super::goal::Goal;
use super::membership::Change;
use super::model::{Set, each, set_of};
use super::protections;
use super::step::Update;
use super::{Action, Observation, Plan, Step, admission, first_on_each_host, notes, reconfig_obstacles};
use crate::base::advice::advice;
use crate::base::claim::Claim;
use crate::base::failure::exit;
use crate::base::finding::Finding;
use crate::hosts::facts::Standing;
use crate::hosts::facts::{NodeView, live_members, newest_members};
use crate::identity::survivors::{self, Histories};
use crate::identity::{DeployRequest, attributes, behind, databases, gone_flags, older};
use crate::planner::releases;
use zkctl_proto::config::{Member, MemberList, Role};
use zkctl_proto::ids::Sid;

/// Plans a deploy. The rules must have found no contradiction in the facts. With `stops_old_server`, the command first stops a server
/// that is being replaced, which no view shows. `histories` are those of the survivors after a loss of quorum.
pub(crate) fn plan(goal: &Goal, stops_old_server: bool, histories: &Histories, views: &[NodeView]) -> Plan {
    let goal = goal.next_stage(views);
    let mut draft = Draft::observe(&goal, views);
    draft.plan.verdict.refuse(exit::FAILED, reconfig_obstacles::other_weights(&goal, views));
    if stops_old_server {
        draft.predict_election();
    }
    draft.check_keep_old();
    draft.decide_on_founding();
    if let Err(finding) = draft.add_recovery(histories) {
        return Plan { dead_end: Some(*finding), ..Plan::default() };
    }

    draft.add_moves();
    draft.check_starts_outside_the_inventory();
    draft.check_restarts_outside_the_inventory();
    draft.note_quorum_loss();
    draft.check_keep_old_in_recovery();
    draft.compare_files();
    draft.add_file_steps();
    draft.add_connection_stages();
    draft.list_postponed_changes();
    draft.add_uploads();

    draft.check_hosts();
    draft.add_notes();
    draft.plan
}

/// The inventory's members, and the servers that `--keep-old` must keep in the list as observers: with TLS or Kerberos, a leader
/// refuses hosts that are not members.
fn desired_members(goal: &Goal, views: &[NodeView]) -> MemberList {
    let mut list = goal.ensemble.members();
    if goal.request.keep_old && goal.ensemble.nodes.iter().any(protections::authenticates_peers) {
        let live = live_members(views).unwrap_or_default();
        let kept = views.iter().filter(|view| !view.in_inventory && view.is_running());
        for member in kept.filter_map(|view| live.get(view.node.sid)) {
            list.members.push(Member { role: Role::Observer, ..member.clone() });
        }
        list.members.sort_by_key(|member| member.sid);
    }
    list
}

/// A plan while the phases of `plan` build it.
struct Draft<'a> {
    goal: &'a Goal,
    views: &'a [NodeView],
    /// The ensemble as it is now.
    seen: Observation,
    /// The ensemble as it will be after the steps that are planned so far.
    predicted: Change,
    plan: Plan,
}

impl<'a> Draft<'a> {
    /// Builds the model of the ensemble, and marks the servers that must restart or may keep running.
    fn observe(goal: &'a Goal, views: &'a [NodeView]) -> Draft<'a> {
        let DeployRequest { gone, keep_old, .. } = &*goal.request;
        let mut seen = Observation::new(views, &desired_members(goal, views), gone);
        let waiting = behind::waiting_for_lost_voters(views);
        let is_outdated = |view: &&NodeView| must_restart(goal, view) || waiting.contains(&view.node.sid);
        seen.change.outdated |= seen.set_of(views.iter().filter(is_outdated));
        if *keep_old {
            seen.change.kept = seen.set_of(views.iter().filter(|view| !view.in_inventory));
        }
        let leaderless = seen.change.model.leader().is_none();
        let plan = Plan { leaderless, readdresses: seen.readdresses, ..Plan::default() };
        Draft { goal, views, predicted: seen.change.clone(), seen, plan }
    }

    /// Servers that serve without a leader in sight follow the one that is being replaced. They elect another when it stops.
    fn predict_election(&mut self) {
        let model = &mut self.predicted.model;
        if model.leader().is_none() && model.serving() != 0 {
            model.elect(None);
        }
    }

    /// `--keep-old` needs servers that can reconfig.
    fn check_keep_old(&mut self) {
        if self.goal.request.keep_old && !self.seen.change.live {
            let what = "the old servers can keep serving without a vote only if all servers agree on the member list and \
                 support reconfigs. For reconfigs, zkctl's servers need release 0.2.0 or later, and Apache's need reconfigEnabled=true";
            let fix = "leave out --keep-old, or first upgrade the servers and complete any unfinished membership change";
            self.plan.verdict.refuse(exit::PREFLIGHT, [Finding::error(what, fix)]);
        }
    }

    /// A recovery gives its member list only to the nodes of the inventory, so an old server would never find the new leader.
    fn check_keep_old_in_recovery(&mut self) {
        if !self.plan.may_lose_writes || self.seen.change.kept & self.seen.change.model.configured() == 0 {
            return;
        }
        let request = &self.goal.request;
        let gone = gone_flags(request.gone.iter().copied());
        let survivor = request.survivor.iter().flat_map(|name| ["--survivor", name]);
        let command = request.command_without_keep_old().args(gone).args(survivor);
        let what = "the old servers cannot keep serving after this recovery, because they would keep the old member list";
        let fix = advice!("leave out --keep-old, so that the move stops the old servers: `{}`", command);
        self.plan.verdict.refuse(exit::PREFLIGHT, [Finding::error(what, fix)]);
    }

    /// A deploy founds a new ensemble only if every node is known to have no data.
    fn decide_on_founding(&mut self) {
        let may_have_data = |view: &NodeView| {
            view.has_data() || view.is_half_restored() || (view.in_inventory && view.facts.is_err())
        };
        self.plan.initialize = !self.views.iter().any(may_have_data);
        if self.plan.initialize && self.goal.ensemble.leaving.is_empty() {
            let mut neighbours = self.views.iter().flat_map(|view| &view.whereabouts.neighbours);
            let note = match neighbours.any(|other| other.cluster == self.goal.ensemble.name) {
                true => {
                    "the inventory's directories have no data, so this command creates a new, empty ensemble"
                        .into()
                }
                false => Claim::NoData
                    .worded("no node has data, so this command creates a new, empty ensemble")
                    .into(),
            };
            self.plan.notes.push(note);
        }
    }

    /// After a permanent loss of quorum, lets the survivor with the newest data go on. Fails if no leader could be elected.
    fn add_recovery(&mut self, histories: &Histories) -> Result<(), Box<Finding>> {
        if !self.plan.leaderless || self.plan.initialize {
            return Ok(());
        }
        let (views, request, list) = (self.views, &self.goal.request, self.seen.list_in_force());
        let is_gone = |sid| request.gone.contains(&sid);
        let has_survived = |sid| survivors::survivors(views).any(|view| view.node.sid == sid);
        let is_accounted_for = list.voters().all(|voter| is_gone(voter.sid) || has_survived(voter.sid));
        if histories.is_empty() || !is_accounted_for || list.is_quorum(has_survived) {
            // Without the survivors' files, the planner's moves let all surviving voters go on.
            return databases::shortage(&list, views, request)
                .filter(|_| !self.seen.change.gives_up_a_majority())
                .map_or(Ok(()), |finding| Err(finding.into()));
        }
        self.plan.may_lose_writes = true;
        // The recovery restarts every node, each with the engine that the inventory names.
        self.predicted.live &=
            !views.iter().any(|view| view.in_inventory && reconfig_obstacles::has_static_members(&view.node));
        let (_, voters) = self.seen.change.voters_and_survivors();
        let would_vote = |sid| self.servers(&[sid]) & voters != 0;
        let chosen = survivors::choose(histories, views, request, would_vote)?;
        // An election among several voters need not hear the one with the newest data.
        let is_as_new = |server: usize| {
            histories.get(&self.seen.registry.sids[server]) == histories.get(&chosen.node.sid)
        };
        // A node outside the inventory keeps its member list, so it cannot vote in a new one.
        let outsiders = self.seen.set_of(views.iter().filter(|view| !view.in_inventory));
        let any_may_lead =
            self.seen.change.gives_up_a_majority() && voters & outsiders == 0 && each(voters).all(is_as_new);
        if !any_may_lead && let Some(survivor) = self.seen.registry.index(chosen.node.sid) {
            let restart = self.predicted.restart_under(survivor);
            self.plan.steps.push(self.seen.make(views, &mut self.predicted, &restart));
        }
        self.plan.notes.extend(survivors::describe(histories, views));
        self.plan.notes.push(format!("the ensemble continues with the database of {}", chosen.node.name));
        Ok(())
    }

    /// Adds the starts, restarts, reconfigs and permanent stops that lead to the desired members and settings.
    fn add_moves(&mut self) {
        let is_recovery = !self.plan.is_empty();
        let mut steps = admission::steps(&self.seen, self.views, &mut self.predicted);
        let is_reachable = |sid| self.views.iter().any(|view| view.node.sid == sid && view.facts.is_ok());
        let is_ordinary = !is_recovery && !self.plan.initialize && !self.seen.change.gives_up_a_majority();
        if self.plan.leaderless
            && is_ordinary
            && !databases::can_elect(&self.seen.list_in_force(), self.views, is_reachable)
        {
            // The model does not know that some servers have no database. They serve when a voter returns that is away.
            let first = steps.iter().position(Step::starts).unwrap_or(steps.len());
            steps.truncate(first + 1);
            steps.iter_mut().for_each(|step| step.serves = false);
        }
        self.plan.steps.extend(steps);
    }

    /// A move writes no files for its old nodes, so it can start only those that are deployed.
    fn check_starts_outside_the_inventory(&mut self) {
        let Some(deploy) = self.goal.request.deploy_of_old_nodes() else { return };
        let starts =
            |name: &String| self.plan.steps.iter().any(|step| step.starts() && step.nodes.contains(name));
        let lacks_files =
            |view: &&NodeView| !view.in_inventory && !view.is_deployed() && starts(&view.node.name);
        let Some(view) = self.views.iter().find(lacks_files) else { return };
        // If too few old voters have a database, deploying them would not bring their quorum back.
        let shortage = newest_members(self.views)
            .and_then(|list| databases::shortage(&list, self.views, &self.goal.request));
        let finding = shortage.unwrap_or_else(|| {
            let what = "the move needs the vote of this old node, but it is not deployed";
            let fix = advice!("run `{}`, and then the move again", deploy.args(["--allow-older"]));
            Finding::error(what, fix).on(&view.node.name)
        });
        self.plan.verdict.refuse(exit::PREFLIGHT, [finding]);
    }

    /// Without reconfigs, servers learn members only from zoo.cfg, which is not rewritten for a node outside the inventory.
    fn check_restarts_outside_the_inventory(&mut self) {
        let needs_zoo_cfg = |view: &&NodeView| !view.in_inventory && self.restarts_with_new_list(view);
        let Some(view) = self.views.iter().find(needs_zoo_cfg) else { return };
        let finding = match releases::first_release(self.views) {
            Some(first) => Finding {
                fix: advice!("{}; or add and remove one node at a time", first.fix.clone()),
                ..first
            },
            None if self.plan.may_lose_writes => return,
            None if self.plan.readdresses => {
                let what = "it would need the new addresses of the other members before it leaves";
                Finding::error(what, attributes::addresses_first(&view.node.name)).on(&view.node.name)
            }
            None => {
                let what = "it would need a new member list before it leaves, because not all servers support reconfigs";
                Finding::error(what, "list it in the inventory, and add and remove one node at a time")
                    .on(&view.node.name)
            }
        };
        self.plan.verdict.refuse(exit::PREFLIGHT, [finding]);
    }

    fn note_quorum_loss(&mut self) {
        self.plan.may_lose_writes |= self.seen.change.gives_up_a_majority();
        let behind = self
            .views
            .iter()
            .map(|view| &view.judgement)
            .filter(|it| it.standing == Standing::Behind && !it.is_in_doubt);
        if let Some(loss) = behind.filter_map(|it| it.finding.as_ref()).next() {
            self.plan.may_lose_writes |= self.plan.leaderless;
            self.plan.notes.push(loss.what.clone());
        }
    }

    /// Compares each node's files with the files that it has after the moves.
    fn compare_files(&mut self) {
        let cluster_file = self.goal.cluster_file_for(self.views).to_text();
        let desired = self.goal.ensemble.members();
        let lists = self.predicted_lists();
        for view in self.reachable_nodes() {
            let members = lists.get(&view.node.sid).unwrap_or(&desired);
            self.plan.nodes.extend(differences::of(
                self.goal,
                view,
                members,
                &cluster_file,
                self.seen.change.live,
            ));
        }
        for view in self.kept_nodes() {
            self.plan.nodes.extend(differences::of_kept(view, &cluster_file));
        }
    }

    /// Adds the steps that write files without a restart, before and after the moves.
    fn add_file_steps(&mut self) {
        let mut update = Update::default();
        if self.seen.change.live {
            // Servers that can reconfig all have the same list.
            update.members = self.predicted_lists().into_values().next();
        }
        let has_leavers = !self.plan.is_empty() && self.views.iter().any(|view| !view.in_inventory);
        let members_change = has_leavers || self.plan.steps.iter().any(Step::reconfigures);

        // A server must not find members in zoo.cfg before the ensemble has committed them.
        if !self.changes_members_live() {
            let moved = self.plan.touched();
            let unmoved = self.plan.nodes.iter().filter(|node| !moved.contains(node.node.as_str()));
            let nodes: Vec<String> =
                unmoved.filter(|node| node.need == Need::Files).map(|node| node.node.clone()).collect();
            if !nodes.is_empty() {
                self.plan.steps.insert(0, Step::new(Action::Configure(update.clone()), nodes));
            }
        }
        if members_change {
            let remaining = self.reachable_nodes().chain(self.kept_nodes());
            // When a server has left, every cluster file changes.
            let outdated = remaining.filter(|view| has_leavers || !self.joins_with_last_list(view));
            let nodes = outdated.map(|view| view.node.name.clone()).collect();
            self.plan.steps.push(Step::new(Action::Configure(update), nodes));
        }
    }

    /// Adds the further rolling restarts that enable or disable TLS and authentication between servers.
    fn add_connection_stages(&mut self) {
        let mut progress = Progress::new(self.goal, self.views);
        for step in self.plan.steps.iter().filter(|step| step.starts()) {
            for sid in self.sids_of(step) {
                progress.restarted(sid);
            }
        }
        // Each restart changes what the other servers may do, so the restarts are planned one at a time.
        while let Some(sids) = self.first_to_restart(&progress.behind()) {
            self.add_restarts(&sids);
            for sid in sids {
                progress.restarted(sid);
            }
        }
        let progress = Progress::new(self.goal, self.views);
        let notes = progress.notes(&self.plan);
        self.plan.notes.extend(notes.into_iter().chain(progress.secret.notes(self.goal, self.views)));
    }

    fn list_postponed_changes(&mut self) {
        notes::add_postponed(self.goal, self.views, &self.predicted, &mut self.plan);
    }

    /// Puts the step first that gives hosts the agent and the binaries for the other steps.
    fn add_uploads(&mut self) {
        let touched = self.plan.touched();
        let lacks_secret = |view: &NodeView| {
            touched.contains(view.node.name.as_str())
                && self.goal.secret.iter().any(|it| it.lacks_values(view))
        };
        // Any node may be the leader that runs a reconfig, or have the secret.
        let needs_all = self.changes_members_live() || self.views.iter().any(lacks_secret);
        let involved =
            self.views.iter().filter(|view| needs_all || touched.contains(view.node.name.as_str()));
        let nodes = first_on_each_host(involved.filter(|view| needs_program(self.goal, view)));
        if !nodes.is_empty() {
            self.plan.steps.insert(0, Step::new(Action::Upload, nodes));
        }
    }

    /// Refuses what would make a step fail. A problem on a node without a step refuses nothing.
    fn check_hosts(&mut self) {
        let touched = self.plan.touched();
        let uploads = self.plan.steps.iter().filter(|step| step.uploads());
        let receivers: BTreeSet<&String> = uploads.flat_map(|step| &step.nodes).collect();
        let mut obstacles = Vec::new();
        for view in self.reachable_nodes() {
            if touched.contains(view.node.name.as_str()) {
                obstacles.extend(fitness::obstacles(self.goal, view, receivers.contains(&view.node.name)));
            }
        }
        obstacles.extend(reconfig_obstacles::obstacles(self.goal, self.views, self.plan.may_lose_writes));
        obstacles.extend(connections::obstacles(self.goal, self.views));
        obstacles.extend(self.goal.secret.iter().flat_map(|secret| secret.obstacles(self.views)));
        self.plan.verdict.refuse(exit::PREFLIGHT, obstacles);
    }

    fn add_notes(&mut self) {
        self.plan.notes.extend(older::notes(&self.goal.ensemble, self.views));
        if let Some(live) = &self.seen.live {
            self.plan.notes.extend(notes::changed_by_clients(self.goal, self.views, live));
        }
        notes::add_consequences(
            self.goal,
            self.views,
            &desired_members(self.goal, self.views),
            &mut self.plan,
        );
    }

    /// The inventory's nodes whose facts are known.
    fn reachable_nodes(&self) -> impl Iterator<Item = &'a NodeView> + use<'a> {
        self.views.iter().filter(|view| view.in_inventory && view.facts.is_ok())
    }

    /// The nodes outside the inventory that `--keep-old` leaves running.
    fn kept_nodes(&self) -> impl Iterator<Item = &'a NodeView> + use<'a> {
        let keep_old = self.goal.request.keep_old;
        self.views.iter().filter(move |view| keep_old && !view.in_inventory && view.is_deployed())
    }

    /// Whether the plan changes the members of servers that can reconfig.
    fn changes_members_live(&self) -> bool {
        self.seen.change.live && self.plan.steps.iter().any(|step| step.reconfigures() || step.retires())
    }

    /// The member list of each server after the steps that are planned so far.
    fn predicted_lists(&self) -> BTreeMap<Sid, MemberList> {
        let registry = &self.seen.registry;
        let mut lists = BTreeMap::new();
        for server in each(self.predicted.model.configured()) {
            let list = self.predicted.model.list(server).unwrap_or(&self.predicted.goal);
            lists.insert(registry.sids[server], registry.member_list(list));
        }
        lists
    }

    /// Whether a new server starts with the desired member list, as an observer does. Its files then need no second change.
    fn joins_with_last_list(&self, view: &NodeView) -> bool {
        if view.is_deployed() || view.node.engine.profile().rewrites_zoo_cfg {
            return false;
        }
        let start =
            self.plan.steps.iter().rfind(|step| step.starts() && step.nodes.contains(&view.node.name));
        let members = start.and_then(|step| step.update()?.members.as_ref());
        members.is_some_and(|members| members.is_same_but_for_clients(&self.goal.ensemble.members()))
    }

    fn restarts_with_new_list(&self, view: &NodeView) -> bool {
        let Some(old) = view.members() else { return false };
        // A stopped server would not find the others at their new addresses either.
        let needs_list = |step: &&Step| step.restarts() || (step.starts() && self.plan.readdresses);
        let restarts =
            self.plan.steps.iter().filter(needs_list).filter(|step| step.nodes.contains(&view.node.name));
        restarts
            .filter_map(|step| step.update()?.members.as_ref())
            .any(|new| !old.is_same_but_for_clients(new))
    }

    /// The servers with which a rolling restart of `sids` would begin. `None` if none of them can be restarted.
    fn first_to_restart(&self, sids: &[Sid]) -> Option<Vec<Sid>> {
        if sids.is_empty() {
            return None;
        }
        let mut trial = Change { outdated: self.servers(sids), ..self.predicted.clone() };
        self.seen.steps(self.views, &mut trial).first().map(|step| self.sids_of(step))
    }

    /// Adds a rolling restart of these servers.
    fn add_restarts(&mut self, sids: &[Sid]) {
        self.predicted.outdated = self.servers(sids);
        self.plan.steps.extend(self.seen.steps(self.views, &mut self.predicted));
    }

    fn servers(&self, sids: &[Sid]) -> Set {
        set_of(sids.iter().filter_map(|sid| self.seen.registry.index(*sid)))
    }

    fn sids_of(&self, step: &Step) -> Vec<Sid> {
        let view_of = |name: &String| self.views.iter().find(|view| view.node.name == *name);
        step.nodes.iter().filter_map(view_of).map(|view| view.node.sid).collect()
    }
}

/// Whether a running server must restart for its settings or its release, whatever its member list.
fn must_restart(goal: &Goal, view: &NodeView) -> bool {
    let Ok(facts) = &view.facts else { return false };
    view.in_inventory && !differences::reasons_to_restart(goal, view, facts).is_empty()
}

/// What would make a step fail on the reachable hosts, including those of nodes that a deploy would not change now.
pub(crate) fn obstacles(goal: &Goal, views: &[NodeView]) -> Vec<Finding> {
    let mut findings = Vec::from_iter(reconfig_obstacles::other_weights(goal, views));
    for view in views.iter().filter(|view| view.in_inventory) {
        findings.extend(fitness::obstacles(goal, view, needs_program(goal, view)));
    }
    findings.extend(reconfig_obstacles::obstacles(goal, views, false));
    findings.extend(connections::obstacles(goal, views));
    findings
}
