//! The step in which a node's running server gives way to one of the other engine. What others will see differently is announced
//! before, and compared afterwards. If the new server does not come up, the previous one is restored.

use std::time::Duration;

use tokio::time::Instant;

use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::{Finding, Verdict};
use crate::engine::release_numbers;
use crate::hosts::facts::surface::{self, Surface, Tense};
use crate::hosts::facts::{NodeView, Service};
use crate::inventory::jvm_settings::DIRECTED_STORES;
use crate::planner::listening::as_deployed;
use crate::planner::{Plan, Step};
use crate::runner::event::Event;
use crate::runner::executor::Executor;
use crate::runner::job::Job;

/// Longest wait for a server that serves clients to open its other ports.
const OPEN_PORTS_TIMEOUT: Duration = Duration::from_secs(10);

fn changes(view: &NodeView, step: &Step) -> bool {
    let has_other = view.process().is_some_and(|process| process.engine != view.node.engine);
    has_other && step.starts() && step.nodes.contains(&view.node.name)
}

/// Whether the node gets zkctl's server, of which it is known beforehand what it opens.
fn is_predictable(view: &NodeView) -> bool {
    view.node.engine.profile().reads_zkctl_settings
}

/// Warns of what others will see differently after the plan, and refuses one that would turn authentication off.
pub(super) async fn check_engine_change(job: &Job<'_>, plan: &Plan, views: &[NodeView]) -> Verdict {
    let mut out = Verdict::default();
    for view in views.iter().filter(|view| plan.steps.iter().any(|step| changes(view, step))) {
        let title = view.node.engine.profile().title;
        let seen = surface::ask(&job.fleet, &job.ensemble, view).await;
        let unknown = |why: &str| {
            let what = format!("cannot tell whether its server admits unauthenticated clients: {why}");
            let fix = "run the command again when the server answers. This check needs bash on the host, and with \
                 TLS it also needs an openssl that can connect to the server";
            Finding::error(what, fix).on(&view.node.name)
        };
        let obstacle = match seen.as_ref().map(|before| before.would_open(&view.node)) {
            Ok(Some((port, true))) => {
                let what = format!(
                    "on port {port} its server refuses clients that do not authenticate, \
                     but zkctl's server would admit them"
                );
                let fix = "write `sessionRequireClientSASLAuth`, `enforce.auth.*` or `ssl.clientAuth` below `config:`, with \
                           the values that the running server uses";
                Some(Finding::error(what, fix).on(&view.node.name))
            }
            // A server without a quorum answers no client, and is judged by its settings.
            Ok(Some((port, false))) if matches!(view.service(), Service::As(_)) => {
                Some(unknown(&format!("no session could be opened on port {port}")))
            }
            Ok(_) => None,
            Err(why) => Some(unknown(why)),
        };
        if obstacle.is_some() && is_predictable(view) {
            out.refuse(exit::PREFLIGHT, obstacle);
            continue;
        }
        let lines = match seen {
            Ok(before) if is_predictable(view) && before.ports.is_empty() => {
                let unseen = "ports that are not in the inventory may be closed; zkctl cannot list them, because \
                 the ssh user cannot see the server's sockets";
                [
                    vec![unseen.to_owned()],
                    before.differences(&before.expected(&as_deployed(view)), Tense::Future),
                ]
                .concat()
            }
            Ok(before) if is_predictable(view) => {
                before.differences(&before.expected(&as_deployed(view)), Tense::Future)
            }
            Ok(_) if view.node.needs_archive() => {
                vec!["its JMX agent may listen on all addresses, unless its settings say otherwise".into()]
            }
            Ok(_) => vec![
                "its AdminServer and JMX may listen on all addresses, unless its settings say otherwise"
                    .into(),
            ],
            Err(why) => {
                vec![format!("cannot tell what will change for clients and monitoring: {why}")]
            }
        };
        let finding = |line| Finding::warning(format!("with {title}, {line}"), "").on(&view.node.name);
        out.warn(lines.into_iter().map(finding));
    }
    out
}

/// The servers that a step replaces, as they were before it.
pub(super) struct EngineChange {
    before: Vec<(NodeView, Surface)>,
    /// Whether they are to serve after the step.
    serves: bool,
}

impl EngineChange {
    /// Fails if a server that is to give way to zkctl's does not show whom it admits, as the check of the plan does. The way back to
    /// Apache ZooKeeper stays open.
    pub(super) async fn begin(
        executor: &Executor,
        step: &Step,
        views: &[NodeView],
    ) -> Result<EngineChange, Failure> {
        let mut before = Vec::new();
        for view in views.iter().filter(|view| changes(view, step)) {
            let seen = surface::ask(&executor.fleet, &executor.ensemble, view).await;
            if let Err(why) = &seen {
                let question = "whether its server admits unauthenticated clients";
                if is_predictable(view) {
                    return Err(Failure::listing(
                        exit::PARTIAL,
                        [&Finding::unknown(question, why).on(&view.node.name)],
                    ));
                }
                let warning = Finding::unchecked(question, why).on(&view.node.name);
                executor.reporter.report(&Event::Warning(warning.to_string()));
            }
            before.push((view.clone(), seen.unwrap_or_default()));
        }
        Ok(EngineChange { before, serves: step.serves })
    }

    /// Completes the step, whose own result is `result`.
    pub(super) async fn end(self, executor: &Executor, result: Result<(), Failure>) -> Result<(), Failure> {
        if self.before.is_empty() {
            return result;
        }
        let views = executor.facts().await;
        let now =
            |old: &NodeView| views.iter().find(|view| view.node.name == old.node.name && view.facts.is_ok());
        let pairs = self.before.iter().filter_map(|(old, seen)| Some((old, seen, now(old)?)));
        let Err(mut failure) = result else {
            if self.serves {
                for (old, seen, view) in pairs {
                    check_release(executor, old, view).await?;
                    compare(executor, old, view, seen).await?;
                }
            }
            return Ok(());
        };
        // A server that serves has come up, whatever else has failed. The previous one may not have been stopped at all.
        let has_failed = |view: &NodeView| {
            !matches!(view.service(), Service::As(_))
                && view.process().is_none_or(|new| new.engine == view.node.engine)
        };
        let mut states = Vec::new();
        for (old, ..) in pairs.filter(|(_, _, view)| has_failed(view)) {
            states.extend(put_back(executor, old, self.serves).await);
        }
        if !states.is_empty() {
            failure.state = Some(states.join("; "));
        }
        Err(failure)
    }
}

/// Puts the previous server back if Apache's turns out to be too old for the node's stores. Before its start, only the names of
/// files told its release.
async fn check_release(executor: &Executor, old: &NodeView, view: &NodeView) -> Result<(), Failure> {
    let release = view.srvr().filter(|_| view.runs_apache()).and_then(|srvr| release_numbers(&srvr.version));
    let Some([major, minor, _]) = release.filter(|release| *release < [3, 10, 0]) else { return Ok(()) };
    let is_accepted = |key: &str| executor.approver.accepts_setting(key);
    let is_set = |key: &str| view.node.config.get(key).is_some_and(|value| !value.trim().is_empty());
    let Some(key) = DIRECTED_STORES.into_iter().find(|key| is_set(key) && !is_accepted(key)) else {
        return Ok(());
    };
    let what =
        format!("{} has started Apache ZooKeeper {major}.{minor}, which ignores {key}", view.node.name);
    let failure = Failure::new(exit::FAILED, what).next(format!(
        "install 3.10 or later there, or give `zkctl migrate` the flag --accept-setting {key}"
    ));
    Err(failure.state(put_back(executor, old, true).await.unwrap_or_default()))
}

/// Starts the previous server of a node again, and says with what result.
async fn put_back(executor: &Executor, old: &NodeView, serves: bool) -> Option<String> {
    let (name, title) = (&old.node.name, old.process()?.engine.profile().title);
    Some(match executor.put_back(old, serves).await {
        Ok(()) if serves => format!("{title} was restored on {name} and acknowledges writes"),
        Ok(()) => format!("{title} was restored on {name} and is running"),
        Err(why) => {
            let answer = why.answer.as_ref().map(|answer| format!(": {answer}")).unwrap_or_default();
            format!("{title} could not be restored on {name}: {}{answer}", why.what)
        }
    })
}

/// Fails if others see zkctl's new server otherwise than was announced. What Apache ZooKeeper opens depends on its release and its
/// launcher, so its differences are reported. A server of either engine that drops authentication is replaced again.
async fn compare(
    executor: &Executor,
    old: &NodeView,
    view: &NodeView,
    before: &Surface,
) -> Result<(), Failure> {
    let (name, title) = (&view.node.name, view.node.engine.profile().title);
    let expected = if is_predictable(view) { before.expected(&as_deployed(view)) } else { before.clone() };
    let begun = Instant::now();
    loop {
        let now = surface::ask(&executor.fleet, &executor.ensemble, view).await;
        if let Some(port) = now.as_ref().ok().and_then(|now| before.opened_by(now)) {
            let what = format!("with {title}, {name} admits unauthenticated clients on port {port}");
            let failure = Failure::new(exit::FAILED, what)
                .next("give both engines the same settings for authentication");
            return Err(failure.state(put_back(executor, old, true).await.unwrap_or_default()));
        }
        if let Some(port) = before.unproven_by(now.as_ref().unwrap_or(&Surface::default())) {
            if begun.elapsed() < OPEN_PORTS_TIMEOUT {
                tokio::time::sleep(Duration::from_millis(500)).await;
                continue;
            }
            let what = format!(
                "with {title}, zkctl could not verify that {name} refuses unauthenticated clients on port {port}"
            );
            let failure =
                Failure::new(exit::FAILED, what).advise(advice!("`{}` may say why", zkctl!("logs", name)));
            return Err(failure.state(put_back(executor, old, true).await.unwrap_or_default()));
        }
        let found = now
            .map(|now| expected.differences(&now, Tense::Present))
            .unwrap_or_else(|why| {
                vec![format!("could not check what has changed for clients and monitoring: {why}")]
            })
            .join("; ");
        if found.is_empty() || *before == Surface::default() {
            return Ok(());
        }
        if !is_predictable(view) {
            executor.reporter.report(&Event::Warning(format!("{name}: with {title}, {found}")));
            return Ok(());
        }
        if begun.elapsed() > OPEN_PORTS_TIMEOUT {
            let what =
                format!("{name} runs {title} and serves, but its behavior differs from the plan: {found}");
            let next = advice!(
                "`{}` may show the cause. Run the command again to continue, or roll back with `{}`",
                zkctl!("logs", name),
                zkctl!("migrate", "--to", "apache", name)
            );
            return Err(Failure::new(exit::FAILED, what).advise(next));
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
