//! The ensemble's secret: a password for SASL between its servers, and the key for session passwords.
//!
//! Each node has a `Stage`, which is a fact in its zoo.cfg. `Rollout::next` says which stage a node gets at its next restart. It always
//! fits the stages of all other nodes, so a run may end after any restart. `secret_values` says where the values come from.
//!
//! Passwords have numbers, and the cluster file has the number that the last loss of a host demands. In a rotation, all servers
//! first accept the new password, then use it, and then drop the old one. A node that does not fit the serving ones, such as one
//! from a snapshot of its host, starts at their stage.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::goal::Goal;
use super::new_defaults::may_adopt_defaults;
use super::protections::{Adoption, TLS, has_read};
use super::secret_stage::{Stage, deployed_zoo_cfg, forbids_passwords};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::secret::{self, SESSION_KEY, SecretFacts};
use crate::hosts::agent::server_release::precedes;
use crate::hosts::facts::{NodeView, Service, Standing};
use crate::identity::{self, Intent, MemberHistory};
use crate::inventory::kerberos::JAAS;
use crate::inventory::session_key::{KEY, KEY_FILE, KEY_FROM, KEY_OPTIONAL, NEVER, has_key};
use crate::inventory::{Node, jvm_settings};
use zkctl_proto::config::Properties;
use zkctl_proto::ids::Sid;

/// A host whose clock is further behind may start its server for the last time before `keyFrom`.
const SKEW_MS: i64 = 2000;

/// Servers of earlier releases get no secret until they are upgraded.
const FIRST_RELEASE: &str = "0.6.0";

/// A node that has a stage.
#[derive(Clone)]
pub(super) struct Deployed {
    stage: Stage,
    /// False if its server was started with another zoo.cfg, whose stage is unknown. All nodes then keep theirs until it has restarted.
    is_certain: bool,
}

/// The stages of all nodes, and where they are going.
#[derive(Clone, Default)]
pub(crate) struct Rollout {
    /// The nodes that fit the typical one. Any other is new, or has missed a change while it was declared lost.
    pub(super) deployed: BTreeMap<Sid, Deployed>,
    /// The stage with which other nodes start.
    of_others: Stage,
    /// `None`: each node keeps its stage.
    password_goal: Option<Adoption>,
    key_goal: Option<Adoption>,
    /// The number of the password that no lost host has.
    newest: u32,
    /// The inventory's nodes, each with whether its engine has session keys.
    nodes: BTreeMap<Sid, bool>,
    /// The line with the key that is in use, unless the key is the secret's or none is in use.
    own_key: Option<(String, String)>,
    has_secret_key: bool,
    /// `None` if all sessions have keyed passwords.
    key_from: Option<String>,
    /// Whether the inventory wants no secret.
    is_off: bool,
    /// Whether a node's stage could not be read. The others then keep theirs.
    pub(super) is_unknown: bool,
    /// Whether no server runs, so that servers need not fit while they start.
    at_once: bool,
    /// Whether a server authenticates its peers as the inventory once said. The password then waits.
    pub(super) has_other_sasl: bool,
}

pub(super) fn secret_facts(view: &NodeView) -> Option<&SecretFacts> {
    view.facts.as_ref().ok()?.secret.as_ref()
}

/// The facts of the directory that has the node's stage and values. A node that moves without its `conf` has left them behind.
pub(super) fn home(view: &NodeView) -> &NodeView {
    view.whereabouts.old_view.as_deref().filter(|_| !view.is_deployed()).unwrap_or(view)
}

/// The settings that show a node's stage. `None` for a new node, and for one that is not the ensemble's as it is.
pub(super) fn settings(view: &NodeView) -> Option<Properties> {
    let zoo_cfg = deployed_zoo_cfg(view).or(view.is_running().then_some(""))?;
    // Wrong `paths` keep a node from being deployed, but its server still goes by its zoo.cfg.
    let is_misplaced = view.judgement.standing == Standing::Misplaced && deployed_zoo_cfg(view).is_some();
    let is_own = identity::permits(Intent::Deploy, view) || is_misplaced;
    is_own.then(|| Properties::parse("zoo.cfg", zoo_cfg).unwrap_or_default())
}

pub(crate) const INCOMPLETE: &str = "its copy of the ensemble's secret is incomplete";

/// Whether a node is known to lack a value that its zoo.cfg names.
pub(crate) fn has_incomplete_copy(view: &NodeView) -> bool {
    secret_facts(view).zip(settings(view)).is_some_and(|(facts, lines)| {
        secret::named_values(&lines).iter().any(|name| !facts.fingerprints.contains_key(name))
    })
}

fn deployed(view: &NodeView) -> Option<Deployed> {
    let (facts, mut stage) = (view.facts.as_ref().ok()?, Stage::of(&settings(view)?));
    let Some(zoo_cfg) = deployed_zoo_cfg(view) else {
        // The zoo.cfg of a running server was deleted. Its values show what it is likely to require.
        let names = secret_facts(view).into_iter().flat_map(|facts| facts.fingerprints.keys());
        for name in names {
            match name.rsplit_once('.').and_then(|(_, number)| number.parse().ok()) {
                Some(number) => {
                    (stage.password, stage.used) = (Adoption::Required, number);
                    stage.accepted.insert(number);
                }
                None => stage.key = Adoption::Required,
            }
        }
        return Some(Deployed { stage, is_certain: false });
    };
    Some(Deployed { stage, is_certain: has_read(facts, zoo_cfg) })
}

/// The highest number of a password on these nodes.
pub(crate) fn newest_password(views: &[NodeView]) -> u32 {
    views.iter().filter_map(deployed).flat_map(|it| it.stage.accepted).max().unwrap_or(0)
}

/// Whether the inventory rules out a password between servers.
fn excludes_password(node: &Node) -> bool {
    // Only a file with a plain, absolute path can be included in the secret's.
    let is_includable = |file: &str| file.starts_with('/') && !file.contains("${");
    node.config.keys().any(|key| key.starts_with("quorum.auth."))
        || forbids_passwords(node)
        || node.config.get(JAAS).is_some_and(|file| !is_includable(jvm_settings::plain(JAAS, file)))
}

impl Rollout {
    pub(crate) fn new(goal: &Goal, views: &[NodeView]) -> Rollout {
        let nodes = &goal.ensemble.nodes;
        let all = Vec::from_iter(views.iter().map(home).filter_map(|view| Some((view, deployed(view)?))));
        let rank = |(view, it): &&(&NodeView, Deployed)| {
            (matches!(view.service(), Service::As(_)), it.is_certain, it.stage.clone())
        };
        let typical = all.iter().max_by_key(rank).map(|(view, it)| (view.node.sid, &it.stage));
        let fitting = || all.iter().filter(|(_, it)| typical.is_some_and(|(_, one)| it.stage.fits(one)));
        let is_unknown = |view: &NodeView| view.facts.is_err() && !goal.request.gone.contains(&view.node.sid);
        let mut rollout = Rollout {
            deployed: fitting().map(|(view, it)| (view.node.sid, it.clone())).collect(),
            newest: MemberHistory::of(&goal.ensemble.name, views).password.max(newest_password(views)),
            nodes: nodes.iter().map(|it| (it.sid, it.engine.profile().reads_zkctl_settings)).collect(),
            is_off: !goal.ensemble.has_secret || nodes.iter().any(|node| node.paths.zoo_cfg.is_some()),
            is_unknown: views.iter().any(is_unknown),
            at_once: !views.iter().any(NodeView::is_running),
            ..Rollout::default()
        };
        rollout.choose_goals(goal, views, typical.is_none());
        rollout.choose_key(views, &Vec::from_iter(fitting().filter_map(|(view, _)| settings(view))));
        rollout.of_others = match typical {
            // All servers start together, so the typical one is at its next stage by then.
            Some((sid, stage)) if rollout.at_once => rollout.advance(sid, stage),
            Some((_, stage)) => stage.clone(),
            None => rollout.first_stage(),
        };
        rollout
    }

    pub(super) fn any(&self, has: impl Fn(&Stage) -> bool) -> bool {
        self.deployed.values().any(|it| has(&it.stage))
    }

    /// What the inventory asks for is pursued by every command. What it does not ask for is a new default.
    fn choose_goals(&mut self, goal: &Goal, views: &[NodeView], is_new: bool) {
        let nodes = &goal.ensemble.nodes;
        let is_too_old =
            |view: &NodeView| goal.release_for(view).is_some_and(|it| precedes(it, FIRST_RELEASE));
        let adopts = (is_new || goal.request.finishes_migration || may_adopt_defaults(goal, views))
            && !views.iter().any(is_too_old);

        let has_tls = nodes.iter().any(|node| TLS.of_node(node) > Adoption::Off);
        self.password_goal = if self.is_off || nodes.iter().any(excludes_password) {
            Some(Adoption::Off)
        } else {
            (adopts && (!has_tls || self.any(|it| it.password > Adoption::Off))).then_some(Adoption::Required)
        };

        let has_own_key = nodes.iter().any(has_key);
        let says = |key: &str, value: &str| nodes.iter().any(|node| node.has_setting(key, value));
        self.key_goal = if says(KEY_FROM, NEVER) || (self.is_off && !has_own_key) {
            // Sessions with keyed passwords may live on.
            (has_own_key || self.any(|it| it.key > Adoption::Off)).then_some(Adoption::Accepted)
        } else if !self.nodes.values().all(|has_keys| *has_keys) || !(has_own_key || adopts) {
            None
        } else {
            Some(if says(KEY_OPTIONAL, "true") { Adoption::Used } else { Adoption::Required })
        };
    }

    /// The key that is in use stays, and so does the time from which it applies. `deployed` are the nodes' settings.
    fn choose_key(&mut self, views: &[NodeView], deployed: &[Properties]) {
        let mut lines = deployed.iter().filter_map(|lines| lines.get(KEY).or(lines.get(KEY_FILE)));
        self.has_secret_key = lines.clone().any(|line| secret::is_file(&line.value, SESSION_KEY));
        self.own_key =
            lines.next().filter(|_| !self.has_secret_key).map(|it| (it.key.clone(), it.value.clone()));

        let is_held =
            |view: &NodeView| secret_facts(view).is_some_and(|it| it.fingerprints.contains_key(SESSION_KEY));
        let has_only_keyed_sessions = match self.deployed.is_empty() {
            true => !views.iter().any(NodeView::has_data) || views.iter().any(is_held),
            false => self.any(|it| it.key >= Adoption::Used),
        };
        let issuing = deployed.iter().filter(|lines| Stage::of(lines).key >= Adoption::Used);
        let stored = issuing.filter_map(|lines| Some(lines.get(KEY_FROM)?.value.clone())).min();
        self.key_from = stored.or_else(|| {
            // Each server that has issued Apache ZooKeeper's passwords was started before now, by the clock of its own host.
            let now = views.iter().filter_map(secret_facts).map(|facts| facts.now_ms + 1).max();
            let now = now.and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or_else(Timestamp::now);
            (!has_only_keyed_sessions).then(|| now.to_string())
        });
    }

    /// The stage of an ensemble of which no node is known to be deployed. `source` draws no value while a host may have it.
    fn first_stage(&self) -> Stage {
        let [password, key] = [self.password_goal, self.key_goal].map(Option::unwrap_or_default);
        let stage = Stage { password, key, ..Stage::default() };
        match stage.password {
            Adoption::Off => stage,
            _ => Stage { used: self.newest, accepted: [self.newest].into(), ..stage },
        }
    }

    /// The stage that a node gets at its next restart.
    pub(crate) fn next(&self, sid: Sid) -> Stage {
        let mut next = match self.deployed.get(&sid) {
            None => self.of_others.clone(),
            Some(own) => self.advance(sid, &own.stage),
        };
        if self.nodes.get(&sid) == Some(&false) {
            next.key = Adoption::Off;
        }
        next
    }

    fn advance(&self, sid: Sid, own: &Stage) -> Stage {
        if self.is_unknown || self.deployed.values().any(|it| !it.is_certain) {
            return own.clone();
        }
        let others = || self.deployed.iter().filter(move |(other, _)| **other != sid).map(|(_, it)| it);
        let toward = |goal: Option<Adoption>, of: fn(&Stage) -> Adoption| {
            goal.and_then(|goal| goal.nearest_that_fits(others().map(|it| of(&it.stage)))).unwrap_or(of(own))
        };
        let key = match toward(self.key_goal, |it| it.key) {
            // If this server was restarted after `keyFrom`, its clients first need a chance to get keyed passwords.
            Adoption::Required if own.key == Adoption::Accepted => Adoption::Used,
            key => key,
        };
        let password = match self.password_goal {
            Some(Adoption::Off) if self.at_once => Adoption::Off,
            Some(Adoption::Required) if self.has_other_sasl => own.password,
            goal => toward(goal, |it| it.password),
        };
        if password == Adoption::Off {
            return Stage { key, ..Stage::default() };
        }

        let with_password = [own].into_iter().chain(others().map(|it| &it.stage));
        let (mut used, mut accepted) = match with_password.clone().find(|it| it.password > Adoption::Off) {
            Some(stage) => (stage.used, stage.accepted.clone()),
            None => (self.newest, [self.newest].into()),
        };
        let requires = |it: &Deployed| it.stage.password == Adoption::Required;
        if self.password_goal == Some(Adoption::Required) && self.deployed.values().all(requires) {
            if others().all(|it| it.stage.accepted.contains(&self.newest)) {
                used = self.newest;
            }
            accepted = others().map(|it| it.stage.used).chain([used, self.newest]).collect();
        }
        Stage { used, accepted, password, key }
    }

    /// Records that a server was restarted.
    pub(super) fn restarted(&mut self, sid: Sid) {
        if self.nodes.contains_key(&sid) {
            let stage = self.next(sid);
            self.deployed.insert(sid, Deployed { stage, is_certain: true });
        }
    }

    /// Whether a server's next restart changes its stage, or lets the others go on. A node without one starts at the right stage.
    pub(super) fn is_behind(&self, sid: Sid) -> bool {
        let blocks_others = |own: &Deployed| !own.is_certain && !self.is_unknown && self.is_unfinished();
        self.deployed.get(&sid).is_some_and(|own| own.stage != self.next(sid) || blocks_others(own))
    }

    /// Whether any server still has the password after its next restart.
    pub(super) fn keeps_password(&self) -> bool {
        self.nodes.keys().any(|sid| self.next(*sid).password > Adoption::Off)
    }

    /// Gives a node the settings of its next stage.
    pub(super) fn set(&self, node: &mut Node) {
        let stage = self.next(node.sid);
        stage.set_password(node);
        let wanted_from = node.config.get(KEY_FROM).filter(|time| *time != NEVER).cloned();
        let is_leaving = node.has_setting(KEY_OPTIONAL, "true") || (self.is_off && !has_key(node));
        if self.has_secret_key || stage.key == Adoption::Off {
            node.config.retain(|key, _| key != KEY && key != KEY_FILE);
        }
        if stage.key == Adoption::Off {
            return;
        }
        if !has_key(node) {
            let of_secret = || (KEY_FILE.to_owned(), secret::path(&node.paths.dir, SESSION_KEY));
            node.config.extend([self.own_key.clone().unwrap_or_else(of_secret)]);
        }
        let (from, is_optional) = match stage.key {
            // With `keyOptional`, a client that resumes its session gets Apache ZooKeeper's password for it.
            Adoption::Accepted => (Some(NEVER.to_owned()), is_leaving),
            key => (
                wanted_from.filter(|_| !self.has_secret_key).or(self.key_from.clone()),
                key == Adoption::Used,
            ),
        };
        node.config.remove(KEY_FROM);
        node.config.extend(from.map(|time| (KEY_FROM.to_owned(), time)));
        if is_optional != node.has_setting(KEY_OPTIONAL, "true") {
            node.config.insert(KEY_OPTIONAL.to_owned(), is_optional.to_string());
        }
    }

    /// The node with the settings of its next stage.
    pub(super) fn configured(&self, node: &Node) -> Node {
        let mut node = node.clone();
        self.set(&mut node);
        node
    }

    /// Whether a release that renders zoo.cfg from the inventory alone would lock the node's server out, or end sessions.
    pub(crate) fn bars_earlier_releases(&self, node: &Node) -> bool {
        let stage = self.next(node.sid);
        let is_in_use = stage.password > Adoption::Off || stage.key > Adoption::Accepted;
        let is_joining = stage.key == Adoption::Accepted && self.key_goal > Some(Adoption::Accepted);
        (is_in_use || is_joining) && self.configured(node).config != node.config
    }

    /// Why a running server must restart although its settings stay.
    pub(super) fn reason_to_restart(&self, view: &NodeView) -> Option<&'static str> {
        if has_incomplete_copy(view) {
            return Some(INCOMPLETE);
        }
        let (facts, lines) = (secret_facts(view)?, settings(view)?);
        let from = lines.get(KEY_FROM)?.value.parse::<Timestamp>().ok()?.as_millisecond();
        let is_early = facts.started_ms? < from && from < facts.now_ms;
        (is_early && !self.is_unfinished() && self.key_goal >= Some(Adoption::Used))
            .then_some("it was started before `keyFrom`, and so does not issue keyed session passwords yet")
    }

    /// Whether a node has yet to reach the goals.
    fn is_short(&self, stage: &Stage, sid: Sid) -> bool {
        let has_old_password =
            stage.password == Adoption::Required && stage.accepted != BTreeSet::from([self.newest]);
        self.password_goal.is_some_and(|goal| goal != stage.password || has_old_password)
            || self.key_goal.is_some_and(|goal| goal != stage.key && self.nodes.get(&sid) == Some(&true))
    }

    fn is_unfinished(&self) -> bool {
        self.deployed.iter().any(|(sid, it)| self.nodes.contains_key(sid) && self.is_short(&it.stage, *sid))
    }
}

/// What plans, `check` and finished commands say about the secret.
impl Rollout {
    /// The rollout with the goals of a plain `deploy` on a healthy ensemble.
    fn if_healthy(&self, goal: &Goal, views: &[NodeView]) -> Rollout {
        let mut healthy = self.clone();
        healthy.choose_goals(goal, views, true);
        healthy
    }

    /// What the run has to leave undone.
    pub(super) fn later(&self, goal: &Goal, views: &[NodeView]) -> Option<String> {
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
    pub(super) fn notes(&self, goal: &Goal, views: &[NodeView]) -> Vec<String> {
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
        let all = |of: fn(&Stage) -> Adoption| match self.deployed.is_empty() {
            true => of(&self.of_others) == Adoption::Required,
            false => !self.any(|it| of(it) < Adoption::Required),
        };
        [all(|it| it.password), all(|it| it.key)]
    }
}
