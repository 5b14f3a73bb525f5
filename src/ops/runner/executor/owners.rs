//! Marks directories with their owner, and executes the steps that give a node an empty directory or another's database.

use std::sync::Arc;

use tokio::task::JoinSet;

use super::{CONTROL_TIMEOUT, Executor};
use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::Owner;
use crate::hosts::agent::protocol::{FileSpec, NodeSpec, Request};
use crate::hosts::database;
use crate::hosts::facts::{NodeView, Standing, search};
use crate::hosts::transport::{Command, Output, by_host};
use crate::identity::{cluster_id, unmarked};
use crate::inventory::{Connection, Node};
use crate::planner::preparation::has_obsolete_configuration;
use crate::runner::event::Event;
use zkctl_proto::format::files::OWNER;

impl Executor {
    /// `None` for a cluster that has no id yet, and gets none from this command.
    fn cluster_id(&self, views: &[NodeView]) -> Option<String> {
        self.goal
            .as_ref()
            .map(|goal| goal.cluster_id.clone())
            .or_else(|| cluster_id(&self.ensemble.name, views))
    }

    /// Marks the directories that are the cluster's, and do not say so yet. A disk that takes no mark keeps no command from running.
    pub(crate) async fn mark_directories(&self, views: &[NodeView]) {
        let Some(id) = self.cluster_id(views) else { return };
        let is_own = |view: &&NodeView| {
            (view.is_deployed() || self.goal.is_some())
                && matches!(view.judgement.standing, Standing::Current | Standing::Joining | Standing::Behind)
        };
        for view in views.iter().filter(is_own) {
            let owner = Owner::new(&self.ensemble.name, &id, &view.node);
            let directories = unmarked(view, &owner);
            if !directories.is_empty()
                && let Err(why) = self.run_script(view, database::mark(&owner, &directories)).await
            {
                let text = format!(
                    "{}: the ownership marker could not be written to its directories: {why}",
                    view.node.name
                );
                self.reporter.report(&Event::Warning(text));
            }
        }
    }

    /// Lets a later search find the nodes that a deploy is about to change, whatever an inventory then says.
    pub(crate) async fn index_directories(&self, views: &[NodeView]) {
        let nodes =
            views.iter().filter(|view| self.goal.is_some() && view.in_inventory && view.facts.is_ok());
        self.update_index(&Vec::from_iter(nodes.clone().map(|view| view.node.clone())), true).await;
        for view in nodes {
            let Some(old) = &view.whereabouts.old_dir else { continue };
            if let Err(why) = self.run_script(view, search::note_move(old, &view.node.paths)).await {
                let text = format!(
                    "{}: its new paths could not be recorded in {old} ({why}); remove that directory, so that no older inventory \
                     starts the node there",
                    view.node.name
                );
                self.reporter.report(&Event::Warning(text));
            }
        }
    }

    /// The index is one of several ways to a node, so a host that cannot write it keeps no command from running. On this machine, the
    /// project's record takes its place.
    pub(super) async fn update_index(&self, nodes: &[Node], is_deployed: bool) {
        if self.ensemble.connection == Connection::Local {
            return;
        }
        let mut tasks = JoinSet::new();
        for (target, here) in by_host(&self.ensemble, nodes) {
            let command = search::update_index(is_deployed, here.iter().map(|node| node.paths.dir.as_str()));
            let fleet = Arc::clone(&self.fleet);
            tasks.spawn(async move { fleet.run_on(&target, command).await.map(drop) });
        }
        tasks.join_all().await;
    }

    pub(super) async fn set_databases_aside(
        &self,
        nodes: &[NodeView],
        views: &[NodeView],
    ) -> Result<(), Failure> {
        let aside = format!("version-2.set-aside-{}", utc_now().replace([':', '-'], ""));
        for view in nodes {
            let owner = self.owner_of(view, views)?;
            let command = database::set_aside(&view.node, &aside, &owner);
            let done = self.run_script(view, command).await;
            done.map_err(|why| self.failure_on(&view.node, "its database could not be set aside", why))?;
            // This comes last, because only its configuration shows that the node was given up.
            if has_obsolete_configuration(view, &owner.cluster_id) {
                let done = self.retire_configuration(view).await;
                done.map_err(|why| {
                    self.failure_on(&view.node, "its configuration could not be set aside", why)
                })?;
            }
            let text = format!("any old database is kept next to the new one, as {aside}");
            self.reporter.report(&Event::Done { node: view.node.name.clone(), text });
        }
        Ok(())
    }

    pub(super) async fn adopt_databases(
        &self,
        nodes: &[NodeView],
        views: &[NodeView],
    ) -> Result<(), Failure> {
        for view in nodes {
            let failed = |why| self.failure_on(&view.node, "its database could not be adopted", why);
            if view.is_deployed() {
                self.retire_configuration(view).await.map_err(failed)?;
            }
            self.run_script(view, database::adopt(&view.node, &self.owner_of(view, views)?))
                .await
                .map_err(failed)?;
            self.reporter.report(&Event::Done { node: view.node.name.clone(), text: "adopted".into() });
        }
        Ok(())
    }

    /// Renames the configuration and removes the unit. On a cloned host, they are those of the node from which it was cloned.
    async fn retire_configuration(&self, view: &NodeView) -> Result<(), String> {
        let mut node = NodeSpec::of(&self.ensemble, &view.node);
        if let Some(copied) = view.node_file().cloned() {
            node =
                NodeSpec { unit: copied.unit, user_unit: copied.user_unit, systemd: copied.systemd, ..node };
        }
        self.fleet.ask(&self.ensemble, &view.node, &Request::Retire(node), CONTROL_TIMEOUT).await.map(drop)
    }

    fn owner_of(&self, view: &NodeView, views: &[NodeView]) -> Result<Owner, Failure> {
        let id = self
            .cluster_id(views)
            .ok_or_else(|| Failure::new(exit::FAILED, "no node knows the cluster's id"))?;
        Ok(Owner::new(&self.ensemble.name, &id, &view.node))
    }

    async fn run_script(&self, view: &NodeView, command: Command) -> Result<String, String> {
        self.fleet.run(&self.ensemble, &view.node, command).await.and_then(Output::into_text)
    }
}

/// The marks for the directories of a node that hold nothing yet.
pub(super) fn first_marks(view: &NodeView, owner: &Owner) -> Vec<FileSpec> {
    let directories = view.storage().into_iter().flat_map(|storage| storage.directories(&view.node));
    let mark =
        |path| FileSpec { path: format!("{path}/version-2/{OWNER}"), content: owner.to_text(), mode: 0o644 };
    directories.filter(|(_, directory)| !directory.has_files).map(|(path, _)| mark(path)).collect()
}
