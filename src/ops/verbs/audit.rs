//! Notes what verbs change, and `audit`, which shows it.

use tokio::task::JoinSet;

use super::{Context, Job, Said, chosen, operator_here, utc_now};
use crate::audit::{Entry, merged, read_here};
use crate::event::Event;
use crate::failure::Failure;
use crate::inventory::Node;
use crate::plan::Plan;
use crate::transport::by_host;

/// The entry of the verb that runs, and the nodes on whose hosts it is.
pub(super) struct Noted {
    entry: Entry,
    nodes: Vec<Node>,
}

impl Job<'_> {
    /// Notes that a verb begins to change these nodes.
    pub(super) async fn note_begin(&self, nodes: Vec<Node>, plan: &Plan) {
        let entry = Entry::new(&self.ensemble.name, &operator_here(), &self.context.command, plan);
        let noted = Noted { entry: Entry { begun: utc_now(), ..entry }, nodes };
        self.write(&noted, true).await;
        *self.noted.lock().await = Some(noted);
    }

    /// Notes what came of it, if it changed anything, and ends all connections.
    pub(super) async fn end<T>(&self, outcome: Result<T, Failure>) -> Result<T, Failure> {
        if let Some(Noted { entry, nodes }) = self.noted.lock().await.take() {
            let place = |(node, _): &(String, String)| format!("{node}: ");
            let failure = outcome.as_ref().err().map(|failure| {
                format!("{}{}", failure.at.as_ref().map(place).unwrap_or_default(), failure.what)
            });
            let entry = Entry { ended: Some(utc_now()), failure, ..entry };
            self.write(&Noted { entry, nodes }, false).await;
        }
        self.fleet.close().await;
        outcome
    }

    async fn write(&self, noted: &Noted, warns: bool) {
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

/// The audit log of the cluster, oldest first: what the hosts of these nodes have, or else all hosts and this project. Then the
/// hosts that did not tell theirs.
pub async fn audit(context: &Context, names: &[String]) -> Result<(Vec<Entry>, Vec<Said<()>>), Failure> {
    let (_, inventory) = context.load()?;
    let nodes = chosen(&inventory.ensemble, names)?;
    let job = Job::new(context, inventory.ensemble);
    let mut tasks = JoinSet::new();
    for (target, here) in by_host(&job.ensemble, &nodes) {
        let names: Vec<&str> = here.iter().map(|node| node.name.as_str()).collect();
        let (fleet, node, base) = (job.fleet.clone(), names.join(","), here[0].paths.base());
        tasks.spawn(async move { Said { node, result: fleet.notes(&target, &base).await } });
    }
    let mut logs = Vec::new();
    if names.is_empty() {
        logs.push(read_here(&context.directory));
    }
    let mut silent = Vec::new();
    for said in tasks.join_all().await {
        match said.result {
            Ok(log) => logs.push(log),
            Err(why) => silent.push(Said { node: said.node, result: Err(why) }),
        }
    }
    job.fleet.close().await;
    silent.sort_by(|a, b| a.node.cmp(&b.node));
    Ok((merged(logs.iter().map(String::as_str), &job.ensemble.name), silent))
}
