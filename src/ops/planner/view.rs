//! A plan as the library, the JSON output and the audit log show it. Releases have fixed these types, so the planner and the runner
//! do not work with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;

use super::NodePlan;
use super::model::Effect;
use super::step::{self, Reconfig, Update};
use crate::base::finding::{self, Finding};
use zkctl_proto::config::MemberList;

/// Why a plan must not run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Refusal {
    pub exit: u8,
    /// The problem and its fix.
    pub message: String,
}

impl Refusal {
    fn of(refusal: &finding::Refusal) -> Refusal {
        Refusal { exit: refusal.exit, message: refusal.message() }
    }

    fn to_refusal(&self) -> finding::Refusal {
        finding::Refusal::new(self.exit, Finding::error(&self.message, ""))
    }
}

/// What a step does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Copies zkctl to the nodes' hosts.
    Upload,
    /// Writes files that no running server has to read.
    Configure,
    Start,
    Restart,
    /// Transfers leadership.
    Lead,
    /// Changes the members by a reconfig.
    Reconfigure,
    Stop,
    /// Stops a server permanently, as it leaves the ensemble.
    Retire,
    /// Removes what deploy made, but not the data.
    Destroy,
    /// Removes everything.
    DestroyData,
    /// Copies a backup beside the nodes' databases.
    CopyBackup,
    /// Replaces the databases with the copied backup.
    Restore,
}

/// One step of a plan, executed exactly as shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    pub action: Action,
    /// These are handled concurrently.
    pub nodes: Vec<String>,
    /// The member list that the nodes' files get; absent if their files stay as they are.
    #[serde(skip)]
    pub members: Option<MemberList>,
    /// The new number of voters in the nodes' list, if it changes.
    #[serde(skip)]
    pub voters: Option<usize>,
    /// A description of a reconfig, or of a step that `action` describes only roughly.
    #[serde(skip)]
    pub change: String,
    /// The release that the nodes get, if it changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The effect on writes.
    pub writes: Effect,
    /// Whether the nodes serve clients after it. If not, it is done when they run.
    #[serde(skip)]
    pub serves: bool,
}

/// What will be done, why, and what it does to the ensemble.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    /// What differs, by node; empty for commands that change no files.
    pub nodes: Vec<NodePlan>,
    pub steps: Vec<Step>,
    /// What the operator should know before agreeing.
    pub notes: Vec<String>,
    /// Changes that cannot be made now, each with the reason.
    pub later: Vec<String>,
    pub refusals: Vec<Refusal>,
    /// Whether this is the first start of a new ensemble.
    pub initialize: bool,
    /// Whether acknowledged writes may be lost, because the quorum is permanently lost.
    pub may_lose_writes: bool,
    /// Client connections to the old servers that a move stops. These clients may know no other addresses.
    #[serde(skip)]
    pub stranded_clients: u64,
    /// Whether no server leads before the first step.
    #[serde(skip)]
    pub leaderless: bool,
}

impl Step {
    /// A step that changes neither files nor writes.
    pub fn new(action: Action, nodes: Vec<String>) -> Step {
        Step {
            action,
            nodes,
            members: None,
            voters: None,
            change: String::new(),
            release: None,
            writes: Effect::None,
            serves: false,
        }
    }

    /// The step's description for the operator.
    pub fn title(&self) -> String {
        let step = self.to_step();
        if matches!(self.action, Action::Configure | Action::Retire) && !self.change.is_empty() {
            format!("{}{}", self.change, step.effect_on_writes())
        } else {
            step.title()
        }
    }

    /// The step that a program means by this view. A view holds no backup, so the steps of a restore cannot be executed.
    fn to_step(&self) -> step::Step {
        let update =
            Update { members: self.members.clone(), voters: self.voters, release: self.release.clone() };
        let action = match self.action {
            Action::Upload => step::Action::Upload,
            Action::Configure => step::Action::Configure(update),
            Action::Start => step::Action::Start(update),
            Action::Restart => step::Action::Restart(update),
            Action::Lead => step::Action::Lead,
            Action::Reconfigure => step::Action::Reconfigure(Reconfig {
                members: update.members.unwrap_or_default(),
                voters: self.voters,
                summary: self.change.clone(),
            }),
            Action::Stop => step::Action::Stop,
            Action::Retire => step::Action::Retire,
            Action::Destroy => step::Action::Destroy,
            Action::DestroyData => step::Action::DestroyData,
            Action::CopyBackup => step::Action::CopyBackup(Arc::default()),
            Action::Restore => step::Action::Restore(Arc::default()),
        };
        step::Step { action, nodes: self.nodes.clone(), writes: self.writes, serves: self.serves }
    }
}

impl step::Step {
    /// An action that the released enum lacks is shown as the nearest released one, with its description.
    pub(crate) fn view(&self) -> Step {
        let plain = |action| Step {
            writes: self.writes,
            serves: self.serves,
            ..Step::new(action, self.nodes.clone())
        };
        let described = |action| Step { change: self.task(), ..plain(action) };
        let updating = |action, update: &Update| {
            let Update { members, voters, release } = update.clone();
            Step { members, voters, release, ..plain(action) }
        };
        match &self.action {
            step::Action::Upload => plain(Action::Upload),
            step::Action::Configure(update) => updating(Action::Configure, update),
            step::Action::Start(update) => updating(Action::Start, update),
            step::Action::Restart(update) => updating(Action::Restart, update),
            step::Action::Lead => plain(Action::Lead),
            step::Action::Reconfigure(reconfig) => {
                let Reconfig { members, voters, summary } = reconfig.clone();
                Step { members: Some(members), voters, change: summary, ..plain(Action::Reconfigure) }
            }
            step::Action::Stop => plain(Action::Stop),
            step::Action::Retire => plain(Action::Retire),
            step::Action::RetireReplaced(_) => described(Action::Retire),
            step::Action::Destroy => plain(Action::Destroy),
            step::Action::DestroyData => plain(Action::DestroyData),
            step::Action::CopyBackup(_) => plain(Action::CopyBackup),
            step::Action::Restore(_) => plain(Action::Restore),
            step::Action::CreateUsers(_)
            | step::Action::SetAside
            | step::Action::Adopt
            | step::Action::CreateAuthority(_)
            | step::Action::AddAuthority(_)
            | step::Action::RemoveAuthority(_)
            | step::Action::WriteCertificates { .. }
            | step::Action::SwitchPasswords(_) => described(Action::Configure),
        }
    }
}

impl Plan {
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// The worst effect of any step on writes.
    pub fn worst(&self) -> Effect {
        self.to_plan().worst()
    }

    /// The nodes that have a step.
    pub fn touched(&self) -> BTreeSet<&str> {
        self.steps.iter().flat_map(|step| step.nodes.iter().map(String::as_str)).collect()
    }

    /// Whether a later plan contains nothing that this one lacks.
    pub fn covers(&self, later: &Plan) -> bool {
        self.to_plan().covers(&later.to_plan())
    }

    /// Whether consent to this plan covers a step of a later one.
    pub fn allows(&self, step: &Step) -> bool {
        self.to_plan().allows(&step.to_step())
    }

    /// The plan that a program means by this view.
    pub(crate) fn to_plan(&self) -> super::Plan {
        super::Plan {
            readdresses: false,
            dead_end: None,
            steps: self.steps.iter().map(Step::to_step).collect(),
            nodes: self.nodes.clone(),
            notes: self.notes.clone(),
            later: self.later.clone(),
            refusals: self.refusals.iter().map(Refusal::to_refusal).collect(),
            initialize: self.initialize,
            may_lose_writes: self.may_lose_writes,
            stranded_clients: self.stranded_clients,
            leaderless: self.leaderless,
        }
    }
}

impl super::Plan {
    pub(crate) fn view(&self) -> Plan {
        Plan {
            steps: self.steps.iter().map(step::Step::view).collect(),
            nodes: self.nodes.clone(),
            notes: self.notes.clone(),
            later: self.later.clone(),
            refusals: self.refusals.iter().map(Refusal::of).collect(),
            initialize: self.initialize,
            may_lose_writes: self.may_lose_writes,
            stranded_clients: self.stranded_clients,
            leaderless: self.leaderless,
        }
    }
}
