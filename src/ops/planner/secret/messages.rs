//! What plans, `check` and finished commands say about the ensemble's secret.

use super::{INCOMPLETE, Rollout, has_incomplete_copy, secret_facts};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::session_key::{KEY, KEY_FILE, has_key};
use crate::planner::connections::Adoption;
use crate::planner::goal::Goal;
use crate::planner::new_defaults::may_adopt_defaults;
use crate::planner::secret_stage::Stage;

/// A host whose clock is further behind may start its server for the last time before `keyFrom`.
const SKEW_MS: i64 = 2000;

impl Rollout {
    /// The rollout with the goals of a plain `deploy` on a healthy ensemble.
    fn if_healthy(&self, goal: &Goal, views: &[NodeView]) -> Rollout {
        let mut healthy = self.clone();
        healthy.choose_goals(goal, views, true);
        healthy
    }

    /// What the run has to leave undone.
    pub(in crate::planner) fn later(&self, goal: &Goal, views: &[NodeView]) -> Option<String> {
        let is_interrupted = goal.request.adopts_defaults
            && !may_adopt_defaults(goal, views)
            && self.if_healthy(goal, views).is_unfinished();
        (is_interrupted || (self.is_unknown && self.is_unfinished())).then(|| {
            "the next stage of the ensemble's secret, once all hosts answer and all servers serve".into()
        })
    }

    fn gets_password(&self) -> bool {
        self.any(|it| Some(it.password) < self.password_goal)
    }

    fn gets_key(&self) -> bool {
        self.key_goal >= Some(Adoption::Used) && self.any(|it| Some(it.key) < self.key_goal)
    }

    fn admits_lost_host(&self) -> bool {
        self.any(|it| it.accepted.iter().any(|number| *number != self.newest))
    }

    /// What only a plain `deploy` mends, and what should not wait for the next change of the inventory.
    pub(crate) fn warnings(&self, goal: &Goal, views: &[NodeView]) -> Vec<Finding> {
        let warning = |what: &str| Finding::warning(what, advice!("run `{}`", zkctl!("deploy")));
        let incomplete = views.iter().filter(|view| view.in_inventory && has_incomplete_copy(view));
        let incomplete = incomplete.map(|view| warning(INCOMPLETE).on(&view.node.name));
        let healthy = self.if_healthy(goal, views);
        let pending = match self.admits_lost_host() {
            true => Some("a host that was declared lost has a password that the servers still accept"),
            false => (healthy.gets_password() || healthy.gets_key())
                .then_some("the servers do not require the ensemble's secret yet"),
        };
        incomplete.chain(pending.map(warning)).collect()
    }

    /// Explains the restarts that the inventory's changes do not.
    pub(in crate::planner) fn notes(&self, goal: &Goal, views: &[NodeView]) -> Vec<String> {
        let mut notes = Vec::new();
        if self.has_secret_key && goal.ensemble.nodes.iter().any(has_key) {
            notes.push(format!(
                "the inventory's session key is not used: the hosts have their own, and another key would end all sessions. \
                 Remove `{KEY}` and `{KEY_FILE}` from the inventory"
            ));
        }
        if self.is_unknown || !self.is_unfinished() {
            return notes;
        }
        let is_above = |goal: Option<Adoption>, of: fn(&Stage) -> Adoption| {
            goal.is_some_and(|goal| self.any(|it| of(it) > goal))
        };
        let rotates = self.password_goal == Some(Adoption::Required) && self.admits_lost_host();
        let changes = [
            (self.gets_password(), "the servers begin to require a password of each other"),
            (rotates, "the servers' password changes, because a host was declared lost"),
            (is_above(self.password_goal, |it| it.password), "the servers stop using zkctl's password"),
            (self.gets_key(), "new sessions get passwords that need a secret key"),
            (
                is_above(self.key_goal, |it| it.key),
                "servers accept the session passwords of Apache ZooKeeper again",
            ),
        ];
        let changes =
            Vec::from_iter(changes.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text));
        if !changes.is_empty() {
            notes.push(format!(
                "{}. That takes up to three restarts of each server, so that any two servers can always connect and no session \
                 expires; the zoo.cfg changes shown are for the first restart only (docs/operating/authentication.md, \"The \
                 ensemble's secret\")",
                changes.join(", and ")
            ));
        }
        let clocks = || views.iter().filter_map(|view| Some((secret_facts(view)?.now_ms, &view.node.name)));
        if let Some(((slowest, name), (fastest, _))) = clocks().min().zip(clocks().max())
            && self.gets_key()
            && fastest - slowest > SKEW_MS
        {
            notes.push(format!(
                "the hosts' clocks differ, so {name} may need one more restart before it issues such passwords; a later deploy \
                 makes that restart"
            ));
        }
        notes
    }

    /// Whether all deployed servers, or those of a first deploy, require the password and the key.
    pub(crate) fn protections(&self) -> [bool; 2] {
        let all = |of: fn(&Stage) -> Adoption| {
            of(&self.typical) == Adoption::Required && !self.any(|it| of(it) < Adoption::Required)
        };
        [all(|it| it.password), all(|it| it.key)]
    }
}
