//! Records in the audit logs when a command begins and ends.

use std::path::PathBuf;

use tokio::task::JoinSet;

use super::Job;
use crate::base::clock::utc_now;
use crate::base::failure::Failure;
use crate::base::operator::operator_here;
use crate::hosts::transport::by_host;
use crate::inventory::Node;
use crate::planner::Plan;
use crate::runner::audit::Entry;
use crate::runner::event::Event;

/// The audit entry of the running command, and the nodes whose hosts have it.
pub(super) struct OpenEntry {
    entry: Entry,
    nodes: Vec<Node>,
    /// The operator's working directory.
    directory: PathBuf,
}

impl OpenEntry {
    fn end(&mut self, failure: Option<String>) {
        (self.entry.ended, self.entry.failure) = (Some(utc_now()), failure);
    }
}

impl Drop for OpenEntry {
    /// Ctrl-C has ended the command within a step. There is no time for the hosts, so only the project's log gets the result.
    fn drop(&mut self) {
        if self.entry.ended.is_none() {
            self.end(Some("interrupted".into()));
            let _ = self.entry.write_here(&self.directory);
        }
    }
}

impl Job<'_> {
    /// Records that the command begins to change these nodes.
    pub(crate) async fn note_begin(&self, nodes: Vec<Node>, plan: &Plan) {
        let unwritten = self.open_entry(nodes, self.entry(plan)).await;
        let warning = |(host, why)| format!("{host}: its audit log could not be written: {why}");
        self.context.report_all(unwritten.into_iter().map(warning), Event::Warning);
    }

    /// Adds to the open entry a change that the plan did not have, because it undoes a failed step.
    pub(crate) async fn note_undo(&self, title: String) {
        if let Some(open) = self.noted.lock().await.as_mut() {
            open.entry.steps.push(title);
        }
    }

    pub(crate) fn entry(&self, plan: &Plan) -> Entry {
        let entry = Entry::new(&self.ensemble.name, &operator_here(), &self.context.command, plan);
        Entry { begun: utc_now(), ..entry }
    }

    /// Writes the entry that `end` completes. Returns the hosts that lack it, each with the reason.
    pub(crate) async fn open_entry(&self, nodes: Vec<Node>, entry: Entry) -> Vec<(String, String)> {
        if let Err(why) = entry.write_here(&self.context.directory) {
            self.context.warning(format!("the local audit log could not be written: {why}"));
        }
        let mut noted = self.noted.lock().await;
        let open = noted.insert(OpenEntry { entry, nodes, directory: self.context.directory.clone() });
        self.write_to_hosts(open).await
    }

    /// Records the result, if a beginning was recorded, and closes all connections.
    pub(crate) async fn end<T>(&self, outcome: Result<T, Failure>) -> Result<T, Failure> {
        if let Some(mut open) = self.noted.lock().await.take() {
            let place = |(node, _): &(String, String)| format!("{node}: ");
            open.end(outcome.as_ref().err().map(|failure| {
                format!("{}{}", failure.at.as_ref().map(place).unwrap_or_default(), failure.what)
            }));
            // A log that cannot be written was reported at the beginning.
            let _ = open.entry.write_here(&open.directory);
            self.write_to_hosts(&open).await;
        }
        self.fleet.close().await;
        outcome
    }

    async fn write_to_hosts(&self, open: &OpenEntry) -> Vec<(String, String)> {
        let mut tasks = JoinSet::new();
        for (target, here) in by_host(&self.ensemble, &open.nodes) {
            let (fleet, line, base) = (self.fleet.clone(), open.entry.to_line(), here[0].paths.base());
            tasks.spawn(async move {
                fleet.note(&target, &base, &line).await.map_err(|why| (target.name().to_owned(), why))
            });
        }
        let mut unwritten: Vec<_> = tasks.join_all().await.into_iter().filter_map(Result::err).collect();
        unwritten.sort();
        unwritten
    }
}
