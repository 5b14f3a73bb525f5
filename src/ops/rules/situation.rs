//! The one value that the rules judge: what a command wants, the facts of the ensemble, and the plan that follows from them.

use std::borrow::Cow;
use std::sync::OnceLock;

use crate::hosts::facts::NodeView;
use crate::identity::attributes::Wanted;
use crate::identity::survivors::DatabaseFiles;
use crate::identity::{DeployRequest, Inquiry, Intent};
use crate::inventory::Inventory;
use crate::planner::Plan;
use crate::planner::control::{self, Control};
use crate::planner::goal::Goal;
use crate::planner::preparation;
use zkctl_proto::config::MemberList;

pub(crate) struct Situation<'a> {
    pub(super) cluster: &'a str,
    pub(crate) intent: Intent,
    /// The facts as they were gathered.
    pub(crate) gathered: &'a [NodeView],
    /// The facts as they will be once the command has set databases aside, or has adopted them.
    pub(super) views: Cow<'a, [NodeView]>,
    /// The nodes on which the command acts, by their positions in `views`.
    subjects: Vec<usize>,
    command: Command<'a>,
    pub(super) inquiry: Inquiry<'a>,
    /// `None` for a command that starts no server from the database that it finds.
    pub(super) files: Option<&'a dyn DatabaseFiles>,
    planner: Box<dyn Fn() -> Plan + Send + Sync + 'a>,
    plan: OnceLock<Plan>,
}

/// What the rules need to know of a command beyond its intent.
enum Command<'a> {
    Plain,
    Control(&'a Control),
    Deploy(Deploy<'a>),
}

/// A deploy, or a command that is built on it.
pub(crate) struct Deploy<'a> {
    /// `deploy`, `check`, `replace` or another command.
    pub(crate) verb: &'a str,
    pub(crate) goal: &'a Goal,
    pub(crate) inventory: &'a Inventory,
    /// The member list before the command's own change.
    pub(crate) origin: MemberList,
    /// A node that is new on its host.
    pub(crate) new_node: Option<&'a str>,
    /// Whether the command first stops the server that `new_node` replaces.
    pub(crate) stops_old_server: bool,
}

impl<'a> Situation<'a> {
    /// A command that acts on all nodes of the inventory, and has no steps.
    pub(crate) fn new(inquiry: Inquiry<'a>, intent: Intent, views: &'a [NodeView]) -> Situation<'a> {
        let situation = Situation {
            cluster: &inquiry.ensemble.name,
            intent,
            gathered: views,
            views: Cow::Borrowed(views),
            subjects: Vec::new(),
            command: Command::Plain,
            inquiry,
            files: None,
            planner: Box::new(Plan::default),
            plan: OnceLock::new(),
        };
        situation.acting_on(|view| view.in_inventory)
    }

    /// `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
    pub(crate) fn of_control(
        inquiry: Inquiry<'a>,
        wanted: &'a Control,
        views: &'a [NodeView],
    ) -> Situation<'a> {
        Situation {
            views: Cow::Owned(control::prepare(wanted, views).views),
            command: Command::Control(wanted),
            ..Situation::new(inquiry, wanted.intent(), views)
        }
        .acting_on(|view| wanted.acts_on(view))
    }

    pub(crate) fn of_restore(
        inquiry: Inquiry<'a>,
        wanted: &'a Control,
        views: &'a [NodeView],
    ) -> Situation<'a> {
        Situation { command: Command::Control(wanted), ..Situation::new(inquiry, Intent::Restore, views) }
    }

    pub(crate) fn of_deploy(
        inquiry: Inquiry<'a>,
        deploy: Deploy<'a>,
        gathered: &'a [NodeView],
    ) -> Situation<'a> {
        Situation {
            views: Cow::Owned(preparation::prepare(deploy.goal, gathered).views),
            command: Command::Deploy(deploy),
            ..Situation::new(inquiry, Intent::Deploy, gathered)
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

    pub(crate) fn with_files(self, files: &'a dyn DatabaseFiles) -> Situation<'a> {
        Situation { files: Some(files), ..self }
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
        let Command::Control(wanted) = &self.command else { panic!("{:?} controls no nodes", self.intent) };
        wanted
    }

    pub(super) fn deploy(&self) -> &Deploy<'a> {
        let Command::Deploy(deploy) = &self.command else { panic!("{:?} is no deploy", self.intent) };
        deploy
    }

    pub(super) fn wanted(&self) -> Wanted<'a> {
        self.deploy().goal.wanted()
    }

    pub(super) fn request(&self) -> &'a DeployRequest {
        &self.deploy().goal.request
    }
}
