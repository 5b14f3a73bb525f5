//! The one value that the rules judge: what a command wants, the facts of the ensemble, and the plan that follows from them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::OnceLock;

use crate::hosts::facts::NodeView;
use crate::identity::attributes::Wanted;
use crate::identity::survivors::DatabaseFiles;
use crate::identity::{Inquiry, Intent};
use crate::inventory::Inventory;
use crate::planner::Plan;
use crate::planner::control::{self, Control};
use crate::planner::converge::Recovery;
use crate::planner::goal::Goal;
use crate::planner::preparation;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

pub(crate) struct Situation<'a> {
    pub(super) cluster: &'a str,
    pub(super) intent: Intent,
    /// The facts as they were gathered.
    pub(super) gathered: &'a [NodeView],
    /// The facts as they will be once the command has set databases aside, or has adopted them.
    pub(super) views: Cow<'a, [NodeView]>,
    /// The nodes on which the command acts, by their positions in `views`.
    subjects: Vec<usize>,
    request: Request<'a>,
    /// `None` if no host is asked, as in `rules::plans`.
    pub(super) inquiry: Option<Inquiry<'a>>,
    /// `None` for a command that starts no server from the database that it finds.
    pub(super) files: Option<&'a dyn DatabaseFiles>,
    planner: Box<dyn Fn() -> Plan + Send + Sync + 'a>,
    plan: OnceLock<Plan>,
}

/// What the rules need to know of a command beyond its intent.
enum Request<'a> {
    Plain,
    Control(&'a Control),
    Deploy(Deploy<'a>),
}

/// A deploy, or a command that is built on it.
#[derive(Clone, Copy)]
pub(crate) struct Deploy<'a> {
    pub(crate) goal: &'a Goal,
    pub(crate) recovery: &'a Recovery,
    /// `None` if there is only a goal, as in `plans::converge`.
    pub(crate) invocation: Option<Invocation<'a>>,
}

/// What the probes need to know of a deploy.
#[derive(Clone, Copy)]
pub(crate) struct Invocation<'a> {
    /// `deploy`, `check`, `replace` or another command.
    pub(crate) verb: &'a str,
    pub(crate) inventory: &'a Inventory,
    /// The member list before the command's own change.
    pub(crate) origin: &'a MemberList,
    /// The servers of `--gone` that have not rejoined.
    pub(crate) gone: &'a BTreeSet<Sid>,
    /// A node that is new on its host.
    pub(crate) new_node: Option<&'a str>,
    /// Whether the command first stops the server that `new_node` replaces.
    pub(crate) stops_old_server: bool,
}

impl<'a> Situation<'a> {
    /// A command that acts on all nodes of the inventory, and has no steps.
    pub(crate) fn new(cluster: &'a str, intent: Intent, views: &'a [NodeView]) -> Situation<'a> {
        let situation = Situation {
            cluster,
            intent,
            gathered: views,
            views: Cow::Borrowed(views),
            subjects: Vec::new(),
            request: Request::Plain,
            inquiry: None,
            files: None,
            planner: Box::new(Plan::default),
            plan: OnceLock::new(),
        };
        situation.acting_on(|view| view.in_inventory)
    }

    /// `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
    pub(crate) fn of_control(wanted: &'a Control, views: &'a [NodeView]) -> Situation<'a> {
        Situation {
            views: Cow::Owned(control::prepare(wanted, views).views),
            request: Request::Control(wanted),
            ..Situation::new(&wanted.ensemble.name, wanted.intent(), views)
        }
        .acting_on(|view| wanted.acts_on(view))
    }

    pub(crate) fn of_restore(wanted: &'a Control, views: &'a [NodeView]) -> Situation<'a> {
        Situation {
            request: Request::Control(wanted),
            ..Situation::new(&wanted.ensemble.name, Intent::Restore, views)
        }
    }

    /// A deploy without an invocation sets no database aside, so it is judged by the facts as they are.
    pub(crate) fn of_deploy(deploy: Deploy<'a>, gathered: &'a [NodeView]) -> Situation<'a> {
        let views = match deploy.invocation {
            Some(_) => {
                Cow::Owned(preparation::prepare(deploy.goal, &deploy.recovery.choices, gathered).views)
            }
            None => Cow::Borrowed(gathered),
        };
        Situation {
            views,
            request: Request::Deploy(deploy),
            ..Situation::new(&deploy.goal.ensemble.name, Intent::Deploy, gathered)
        }
        .acting_on(preparation::is_subject)
    }

    pub(crate) fn acting_on(mut self, is_subject: impl Fn(&NodeView) -> bool) -> Situation<'a> {
        self.subjects = (0..self.views.len()).filter(|at| is_subject(&self.views[*at])).collect();
        self
    }

    pub(crate) fn planned_by(self, planner: impl Fn() -> Plan + Send + Sync + 'a) -> Situation<'a> {
        Situation { planner: Box::new(planner), ..self }
    }

    pub(crate) fn with_inquiry(self, inquiry: Inquiry<'a>) -> Situation<'a> {
        Situation { inquiry: Some(inquiry), ..self }
    }

    pub(crate) fn with_files(self, files: &'a dyn DatabaseFiles) -> Situation<'a> {
        Situation { files: Some(files), ..self }
    }

    pub(crate) fn intent(&self) -> Intent {
        self.intent
    }

    /// The nodes on which the command acts.
    pub(crate) fn subjects(&self) -> impl Iterator<Item = &NodeView> + Clone {
        self.subjects.iter().map(|at| &self.views[*at])
    }

    /// The inventory's nodes.
    pub(super) fn listed(&self) -> impl Iterator<Item = &NodeView> + Clone {
        self.views.iter().filter(|view| view.in_inventory)
    }

    pub(super) fn plan(&self) -> &Plan {
        self.plan.get_or_init(&self.planner)
    }

    pub(super) fn discard_plan(&mut self) {
        self.plan = OnceLock::from(Plan::default());
    }

    pub(super) fn into_plan(self) -> Plan {
        self.plan.into_inner().unwrap_or_else(self.planner)
    }

    pub(super) fn control(&self) -> &'a Control {
        let Request::Control(wanted) = self.request else { panic!("{:?} controls no nodes", self.intent) };
        wanted
    }

    pub(super) fn deploy(&self) -> Deploy<'a> {
        let Request::Deploy(deploy) = self.request else { panic!("{:?} is no deploy", self.intent) };
        deploy
    }

    pub(super) fn wanted(&self) -> Wanted<'a> {
        self.deploy().goal.wanted()
    }

    /// For a probe of a deploy.
    pub(super) fn invocation(&self) -> Invocation<'a> {
        self.deploy().invocation.expect("only a command probes for a deploy")
    }

    /// For a probe.
    pub(super) fn ask(&self) -> Inquiry<'a> {
        self.inquiry.expect("probes need an inquiry")
    }
}
