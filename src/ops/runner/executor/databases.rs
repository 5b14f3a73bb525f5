//! The steps of a restore: copying a backup to the hosts, and replacing their databases with it.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::Executor;
use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::base::support::locked;
use crate::hosts::database;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Command, Output};
use crate::inventory::Node;
use crate::planner::step::Backup;
use crate::runner::event::Event;
use zkctl_proto::zxid::Epoch;

impl Executor {
    /// Copies the backup beside the databases of `nodes`, as a snapshot of a new epoch.
    pub(super) async fn copy_backup(
        &self,
        backup: &Backup,
        nodes: &[NodeView],
        views: &[NodeView],
    ) -> Result<(), Failure> {
        let epoch = self.unused_epoch(backup.epoch, nodes, views).await?;
        let snapshot = write_snapshot(backup, epoch)
            .await
            .map_err(|why| Failure::new(exit::FAILED, format!("the snapshot could not be written: {why}")))?;
        let sum = database::sha256(&snapshot)
            .map_err(|error| Failure::new(exit::FAILED, format!("{}: {error}", snapshot.display())))?;
        self.run_on_all(nodes, "copying the backup", |node| database::copy(node, &snapshot, &sum, epoch))
            .await?;
        backup.new_epoch.get_or_init(|| epoch);
        Ok(())
    }

    /// Replaces the databases with the copied backup. No server can start between the first replacement and the last.
    pub(super) async fn replace_databases(&self, backup: &Backup, nodes: &[NodeView]) -> Result<(), Failure> {
        if backup.new_epoch.get().is_none() {
            return Err(Failure::new(exit::FAILED, "no backup was copied to the hosts"));
        }
        let aside = format!("version-2.before-restore-{}", utc_now().replace([':', '-'], ""));
        self.run_on_all(nodes, "writing myid", database::bar).await?;
        self.run_on_all(nodes, "replacing the database", |node| database::swap(node, &aside)).await?;
        self.run_on_all(nodes, "writing myid", database::admit).await?;
        self.reporter
            .report(&Event::Note(format!("the old databases are kept next to the new ones, as {aside}")));
        Ok(())
    }

    /// An epoch above all epochs that clients can have seen: `known`, those on the disks of `nodes`, and those that are served.
    pub(crate) async fn unused_epoch(
        &self,
        known: Epoch,
        nodes: &[NodeView],
        views: &[NodeView],
    ) -> Result<Epoch, Failure> {
        let answers = self.run_on_all(nodes, "reading epochs", database::ask_epochs).await?;
        let on_disk = answers.iter().map(|answer| database::epoch_in(answer));
        let served = views.iter().filter_map(NodeView::zxid).map(|zxid| zxid.epoch());
        let highest = on_disk.chain(served).fold(known, Epoch::max);
        database::epoch_after(highest).ok_or_else(|| {
            Failure::new(exit::FAILED, format!("no epoch is left after {highest}: zxids are used up"))
        })
    }

    /// Runs a command for all nodes concurrently, and returns the outputs when all commands have finished.
    async fn run_on_all(
        &self,
        nodes: &[NodeView],
        what: &str,
        command: impl Fn(&Node) -> Command,
    ) -> Result<Vec<String>, Failure> {
        let mut tasks = JoinSet::new();
        for view in nodes {
            let fleet = Arc::clone(&self.fleet);
            let ensemble = Arc::clone(&self.ensemble);
            let node = view.node.clone();
            let command = command(&node);
            tasks.spawn(async move {
                let output = fleet.run(&ensemble, &node, command).await.and_then(Output::into_text);
                (node, output)
            });
        }
        let mut outputs = Vec::new();
        let mut first_failure = None;
        for (node, output) in tasks.join_all().await {
            match output {
                Ok(text) => outputs.push(text),
                Err(why) => {
                    self.reporter.report(&Event::Failed { node: node.name.clone(), text: why.clone() });
                    let mut failure = Failure::new(exit::FAILED, format!("{what} failed"));
                    failure.at = Some((node.name, node.host));
                    failure.answer = Some(why);
                    first_failure.get_or_insert(failure);
                }
            }
        }
        first_failure.map_or(Ok(outputs), Err)
    }
}

async fn write_snapshot(backup: &Backup, epoch: Epoch) -> Result<PathBuf, String> {
    let write = locked(&backup.write_snapshot).take().ok_or("the step has no backup")?;
    tokio::task::spawn_blocking(move || write(epoch)).await.map_err(|error| error.to_string())?
}
