//! Commands that are sent to many nodes at once: `exec`, `words`, `logs`, `log-level`, `snapshot take`.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::stragglers::{Requests, STRAGGLER_TIMEOUT, SUSPECT_TIMEOUT};
use crate::hosts::agent::protocol::{LogPart, LogPlace, LogSearch, NodeSpec, Request, Response};
use crate::hosts::agent::{time_for, time_of};
use crate::hosts::facts::{NodeView, STATUS_TIMEOUT};
use crate::hosts::transport::{Command, FactsTimeout, Fleet, Output, by_host};
use crate::identity::{Inquiry, Project};
use crate::inventory::{Ensemble, Node};
use crate::planner::Plan;
use crate::planner::releases;
use crate::planner::render::settings;
use crate::runner::job::{Context, Job, NodeReply};
use zkctl_proto::config::nearest;
use zkctl_proto::wire::order::Order;
use zkctl_proto::wire::words::{self, Word};
use zkctl_reports::certificates::{self, Report, TlsClient};
use zkctl_reports::sessions::{self, Connection};

/// Timeout of an `exec` command.
pub(crate) const EXEC_TIMEOUT: Duration = Duration::from_secs(3600);
/// Timeout of an agent request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of a search through all log files of a node.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(120);
/// How much longer than the others a first request may take: an agent may have to be copied to its host.
pub(crate) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(600);
/// After this long, the operator is told which servers have not answered yet.
const WAITING_NOTE_DELAY: Duration = Duration::from_secs(3);

/// Runs a command on every host, once for each. A single word is a line for sh. `told` gets each result as it comes.
pub async fn exec(
    context: &Context,
    names: &[String],
    words: &[String],
    mut told: impl FnMut(NodeReply<Output>),
) -> Result<(), Failure> {
    let (job, nodes) = Job::open(context, names)?;
    job.note_begin(nodes.clone(), &Plan::default()).await;
    let mut tasks = JoinSet::new();
    for (_, here) in by_host(&job.ensemble, &nodes) {
        let names: Vec<&str> = here.iter().map(|node| node.name.as_str()).collect();
        let (names, node) = (names.join(","), here[0].clone());
        let (fleet, ensemble) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble));
        let command = Command::typed(words).timeout(EXEC_TIMEOUT);
        tasks.spawn(async move {
            let result = fleet.run(&ensemble, &node, command).await;
            NodeReply { node: names, result }
        });
    }
    let mut failures = Vec::new();
    while let Some(done) = tasks.join_next().await {
        let Ok(reply) = done else { continue };
        // The output may hold secrets, so the audit log gets only the exit code.
        failures.extend(match &reply.result {
            Ok(output) if output.is_ok() => None,
            Ok(output) => Some(format!("{}: {}", reply.node, output.with_code(b""))),
            Err(why) => Some(format!("{}: {why}", reply.node)),
        });
        told(reply);
    }
    end(&job, failures).await
}

/// Records the nodes' failures in the audit log. The caller has them in the replies.
async fn end(job: &Job<'_>, mut failures: Vec<String>) -> Result<(), Failure> {
    failures.sort();
    let failure = (!failures.is_empty()).then(|| Failure::new(exit::PARTIAL, failures.join("; ")));
    job.end(failure.map_or(Ok(()), Err)).await.or(Ok(()))
}

/// A server would take an unknown word for the start of a client request, and wait for more.
pub(crate) fn known_word(word: &str) -> Result<Word, Failure> {
    let Some(known) = words::ALL.iter().copied().find(|known| known.text() == word) else {
        let near = nearest(word, words::ALL.iter().map(|known| known.text()));
        let near = near.map(|near| format!("did you mean {near}? ")).unwrap_or_default();
        let all: Vec<&str> = words::ALL.iter().map(|known| known.text()).collect();
        return Err(Failure::new(exit::USAGE, format!("no server answers `{word}`"))
            .next(format!("{near}words that servers know: {}", all.join(", "))));
    };
    Ok(known)
}

/// Asks servers for a four-letter word: those with these names, or all.
pub async fn words(
    context: &Context,
    names: &[String],
    word: &str,
) -> Result<Vec<NodeReply<String>>, Failure> {
    let known = known_word(word)?;
    let (job, nodes) = Job::open(context, names)?;
    let views = glance(&job.fleet, &job.ensemble).await;
    let out = read_texts(&job, &nodes, &views, &|node| Request::Word { node, word: word.to_owned() }).await;
    job.fleet.close().await;
    let refusal = words::refusal(known);
    if out.iter().any(|said| said.result.as_ref() == Ok(&refusal))
        && out.iter().all(|said| said.result.as_ref().map_or(true, |text| *text == refusal))
    {
        let asked = views.iter().filter(|view| nodes.iter().any(|node| node.name == view.node.name));
        return Err(match releases::lacks_word(asked, word) {
            Some(finding) => Failure::listing(exit::PARTIAL, [&finding]),
            None => not_allowed(&nodes[0], word),
        });
    }
    Ok(out)
}

/// The clients of one server.
pub struct Clients {
    pub connections: Vec<Connection>,
    /// Those of the connections that use TLS.
    pub with_tls: Vec<TlsClient>,
}

/// The clients that each server has.
pub async fn clients(context: &Context) -> Result<Vec<NodeReply<Clients>>, Failure> {
    let (job, nodes) = Job::open(context, &[])?;
    let views = glance(&job.fleet, &job.ensemble).await;
    let ask = async |order: String| {
        read_texts(&job, &nodes, &views, &|node| Request::Order { node, order: order.clone() }).await
    };
    let (listings, reports) =
        tokio::join!(ask(Order::List(Word::Cons).to_string()), ask(certificates::COMMAND.into()));
    job.fleet.close().await;
    let read = |(listing, report): (NodeReply<String>, NodeReply<String>)| {
        let result = listing.result.and_then(|text| {
            let text: String = serde_json::from_str(&text).map_err(|e| e.to_string())?;
            let report: Report = serde_json::from_str(&report.result?).map_err(|e| e.to_string())?;
            let connections = sessions::connections(&listing.node, &text).collect();
            Ok(Clients { connections, with_tls: report.clients })
        });
        NodeReply { node: listing.node, result }
    };
    Ok(listings.into_iter().zip(reports).map(read).collect())
}

/// The failure for a word that is not in the servers' whitelist.
fn not_allowed(node: &Node, word: &str) -> Failure {
    const KEY: &str = "4lw.commands.whitelist";
    let allowed = settings(node).find(|(key, _)| *key == KEY).map_or("", |(_, words)| words);
    let what = format!("the servers do not answer `{word}`: it is not in their whitelist");
    Failure::new(exit::FAILED, what).advise(advice!(
        "write `{KEY}: \"{allowed}, {word}\"` below `config:` in the inventory, and run `{}`",
        zkctl!("deploy")
    ))
}

/// Sends an admin command to the named servers, or to all. `told` gets each reply as it arrives. Slow servers are reported by
/// name.
pub async fn order(
    context: &Context,
    names: &[String],
    order: &Order,
    mut told: impl FnMut(NodeReply<String>),
) -> Result<(), Failure> {
    let (job, nodes) = Job::open(context, names)?;
    job.facts().await;
    job.note_begin(nodes.clone(), &Plan::default()).await;
    let request = |node| Request::Order { node, order: order.to_string() };
    // Let the agent's own timeout, which has the better message, expire first.
    let within = time_for(order) + REQUEST_TIMEOUT;
    let mut tasks = JoinSet::new();
    for node in &nodes {
        let (answer, node) = (ask(&job, node, &request, text_of, within), node.name.clone());
        tasks.spawn(async move { NodeReply { node, result: answer.await } });
    }
    let mut awaited: Vec<String> = nodes.into_iter().map(|node| node.name).collect();
    let slow = tokio::time::sleep(WAITING_NOTE_DELAY);
    tokio::pin!(slow);
    let mut failures = Vec::new();
    loop {
        tokio::select! {
            done = tasks.join_next() => match done {
                None => break,
                Some(Ok(said)) => {
                    failures.extend(said.result.as_ref().err().map(|why| format!("{}: {why}", said.node)));
                    awaited.retain(|name| *name != said.node);
                    told(said);
                }
                Some(Err(_)) => {}
            },
            () = &mut slow, if !slow.is_elapsed() => {
                context.reporter.waiting(format!("waiting for an answer from {}", awaited.join(", ")));
            }
        }
    }
    end(&job, failures).await
}

/// The facts for a command that only reads: it waits no longer for a silent host than `status` does.
pub(crate) async fn glance(fleet: &Arc<Fleet>, ensemble: &Ensemble) -> Vec<NodeView> {
    Inquiry { fleet, ensemble, project: &Project::default() }
        .gather(false, FactsTimeout::InAll(STATUS_TIMEOUT))
        .await
}

/// How much longer than the others a node may take: `usual`, unless its server has just failed to answer.
pub(crate) fn lag_of(views: &[NodeView], node: &Node, usual: Duration) -> Duration {
    if views.iter().any(|view| view.node.name == node.name && view.is_silent()) {
        SUSPECT_TIMEOUT
    } else {
        usual
    }
}

fn text_of(response: Response) -> Option<String> {
    match response {
        Response::Word(text) | Response::Ordered(text) => Some(text),
        _ => None,
    }
}

/// A request to a node's agent.
fn ask<T>(
    job: &Job<'_>,
    node: &Node,
    request: &dyn Fn(NodeSpec) -> Request,
    answer: fn(Response) -> Option<T>,
    within: Duration,
) -> impl Future<Output = Result<T, String>> + use<T> {
    let (fleet, ensemble, node) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), node.clone());
    let request = request(NodeSpec::of(&ensemble, &node));
    async move {
        let response = fleet.ask(&ensemble, &node, &request, within).await?;
        answer(response).ok_or_else(|| "the agent sent an unexpected reply".into())
    }
}

/// Asks all servers at once for a text.
async fn read_texts(
    job: &Job<'_>,
    nodes: &[Node],
    views: &[NodeView],
    request: &dyn Fn(NodeSpec) -> Request,
) -> Vec<NodeReply<String>> {
    let mut requests = Requests::default();
    for (at, node) in nodes.iter().enumerate() {
        requests.send(
            at,
            lag_of(views, node, UPLOAD_TIMEOUT),
            ask(job, node, request, text_of, REQUEST_TIMEOUT),
        );
    }
    replies(nodes, &mut requests).await
}

async fn replies<T: Send + 'static>(nodes: &[Node], requests: &mut Requests<T>) -> Vec<NodeReply<T>> {
    let reply = |(at, result): (usize, _)| NodeReply { node: nodes[at].name.clone(), result };
    requests.answers().await.into_iter().map(reply).collect()
}

/// A line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogLine {
    /// As the server wrote it, in UTC.
    pub time: String,
    pub node: String,
    pub text: String,
}

/// Decides whether a line is shown, given the node's name and the line. It sees each node's lines in their order.
pub type LogFilter<'a> = &'a mut (dyn FnMut(&str, &str) -> bool + Send);

/// Shows the nodes' logs merged by time: the last `lines` of each. With `follow` it continues until interrupted.
///
/// The hosts apply `search` to all files of a log, unless it is empty. The agents of earlier releases ignore it, so the `filter` must
/// also select by its word and level. With a `filter`, `lines` counts only the lines that pass it.
pub async fn logs(
    context: &Context,
    names: &[String],
    (lines, search, follow): (usize, &LogSearch, bool),
    mut filter: Option<LogFilter<'_>>,
    mut show: impl FnMut(&LogLine),
) -> Result<Vec<NodeReply<()>>, Failure> {
    let since = search.since.as_deref();
    let search = Some(search).filter(|search| **search != LogSearch::default());
    let asked = if filter.is_some() { usize::MAX } else { lines };
    let (job, nodes) = Job::open(context, names)?;
    glance(&job.fleet, &job.ensemble).await;
    let (mut requests, mut lag) = (Requests::default(), UPLOAD_TIMEOUT);
    let mut places: Vec<Option<LogPlace>> = vec![None; nodes.len()];
    let mut is_missed = vec![false; nodes.len()];
    let failed = loop {
        let mut parts = {
            let place = |name: &str| nodes.iter().position(|node| node.name == name).and_then(|i| places[i]);
            let request = |node: NodeSpec| Request::ReadLog {
                from: place(&node.name),
                node,
                lines: asked,
                search: search.cloned(),
            };
            let answer = |response| match response {
                Response::LogPart(part) => Some(part),
                _ => None,
            };
            for (at, node) in nodes.iter().enumerate() {
                let lag = if is_missed[at] { SUSPECT_TIMEOUT } else { lag };
                let within =
                    if search.is_some() && places[at].is_none() { SEARCH_TIMEOUT } else { REQUEST_TIMEOUT };
                requests.send(at, lag, ask(&job, node, &request, answer, within));
            }
            replies(&nodes, &mut requests).await
        };
        lag = STRAGGLER_TIMEOUT;
        for (NodeReply { node, result }, place) in parts.iter_mut().zip(&places) {
            let (Ok(part), Some(filter)) = (result, &mut filter) else { continue };
            part.lines.retain(|line| filter(node, line));
            if place.is_none() {
                part.cut &= part.lines.len() < lines;
                part.lines.drain(..part.lines.len().saturating_sub(lines));
            }
        }
        for line in merged(&parts).iter().filter(|line| since.is_none_or(|since| line.time.as_str() >= since))
        {
            show(line);
        }
        let mut failed = Vec::new();
        for (i, said) in parts.into_iter().enumerate() {
            let was_missed = std::mem::replace(&mut is_missed[i], said.result.is_err());
            match said.result {
                Ok(part) => {
                    let is_first = places[i].replace(part.place).is_none();
                    for omission in omissions(&part, is_first && search.is_some()) {
                        context.warning(format!("{}: {omission}", said.node));
                    }
                }
                Err(why) if follow && !was_missed => {
                    context.warning(format!("{}: its log is not shown: {why}", said.node));
                }
                Err(why) => failed.push(NodeReply { node: said.node, result: Err(why) }),
            }
        }
        if !follow {
            break failed;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    };
    job.fleet.close().await;
    Ok(failed)
}

/// What a part lacks of the lines that were asked for.
fn omissions(part: &LogPart, is_search: bool) -> Vec<String> {
    if is_search && part.skipped_files.is_none() {
        let what = "its host has the agent of an earlier release, which searches only the newest 4 MB of the current log file";
        return vec![what.to_owned()];
    }
    let skipped =
        part.skipped_files.iter().flatten().map(|file| format!("a rotated log was not searched: {file}"));
    skipped.chain(part.cut.then(|| "only the newest 4 MB of its log are shown".to_owned())).collect()
}

/// Sorts lines by timestamp. A line without one stays behind its predecessor.
fn merged(parts: &[NodeReply<LogPart>]) -> Vec<LogLine> {
    let mut out = Vec::new();
    for said in parts {
        let mut last = String::new();
        for line in said.result.iter().flat_map(|part| &part.lines) {
            let text = match time_of(line) {
                Some(time) => {
                    time.clone_into(&mut last);
                    line[time.len()..].trim_start().to_owned()
                }
                None => line.clone(),
            };
            out.push(LogLine { time: last.clone(), node: said.node.clone(), text });
        }
    }
    out.sort_by(|a, b| a.time.cmp(&b.time));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_agent_that_has_ignored_a_search_is_named() {
        let part =
            serde_json::from_str(r#"{"lines":[],"place":{"inode":1,"offset":0},"cut":false}"#).unwrap();
        assert!(omissions(&part, true)[0].contains("agent of an earlier release"));
        assert_eq!(omissions(&part, false), [""; 0]);
    }

    #[test]
    fn logs_are_merged_by_time() {
        let part = |node: &str, lines: &[&str]| NodeReply {
            node: node.into(),
            result: Ok(LogPart {
                lines: lines.iter().map(|line| (*line).to_owned()).collect(),
                place: LogPlace { inode: 1, offset: 0 },
                cut: false,
                skipped_files: None,
            }),
        };
        let parts = [
            part("a", &["2026-12-17T10:00:01.5Z  INFO one", "  more", "2026-12-17T10:00:03Z  WARN three"]),
            part("b", &["2026-12-17T10:00:02Z  INFO two"]),
        ];
        let lines = merged(&parts);
        let shown: Vec<String> = lines.iter().map(|line| format!("{} {}", line.node, line.text)).collect();
        assert_eq!(shown, ["a INFO one", "a   more", "b INFO two", "a WARN three"]);
    }
}
