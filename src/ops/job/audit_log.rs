//! Records in the audit logs when a command begins and ends.

use tokio::task::JoinSet;

use super::Job;
use crate::audit::Entry;
use crate::clock::utc_now;
use crate::event::Event;
use crate::failure::Failure;
use crate::inventory::Node;
use crate::operator::operator_here;
use crate::plan::Plan;
use crate::transport::by_host;

/// The audit entry of the running command, and the nodes whose hosts have it.
pub(super) struct OpenEntry {
    entry: Entry,
    nodes: Vec<Node>,
}

impl Job<'_> {
    /// Records that the command begins to change these nodes.
    pub(crate) async fn note_begin(&self, nodes: Vec<Node>, plan: &Plan) {
        let entry = Entry::new(&self.ensemble.name, &operator_here(), &self.context.command, plan);
        let noted = OpenEntry { entry: Entry { begun: utc_now(), ..entry }, nodes };
        self.write(&noted, true).await;
        *self.noted.lock().await = Some(noted);
    }

    /// Records the result, if a beginning was recorded, and closes all connections.
    pub(crate) async fn end<T>(&self, outcome: Result<T, Failure>) -> Result<T, Failure> {
        if let Some(OpenEntry { entry, nodes }) = self.noted.lock().await.take() {
            let place = |(node, _): &(String, String)| format!("{node}: ");
            let failure = outcome.as_ref().err().map(|failure| {
                format!("{}{}", failure.at.as_ref().map(place).unwrap_or_default(), failure.what)
            });
            let entry = Entry { ended: Some(utc_now()), failure, ..entry };
            self.write(&OpenEntry { entry, nodes }, false).await;
        }
        self.fleet.close().await;
        outcome
    }

    async fn write(&self, noted: &OpenEntry, warns: bool) {
        let line = noted.entry.to_line();
        let mut tasks = JoinSet::new();
        for (target, here) in by_host(&self.ensemble, &noted.nodes) {
            let (fleet, line, base) = (self.fleet.clone(), line.clone(), here[0].paths.base());
            tasks.spawn(async move {
                let result = fleet.note(&target, &base, &line).await;
                result.map_err(|why| format!("{}: its audit log could not be written: {why}", target.name()))
            });
        }
        let here = noted.entry.write_here(&self.context.directory);
        let here = here.map_err(|why| format!("the audit log here could not be written: {why}"));
        let refused = tasks.join_all().await.into_iter().chain([here]).filter_map(Result::err);
        if warns {
            self.context.report_all(refused, Event::Warning);
        }
    }
}
