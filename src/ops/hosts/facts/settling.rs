//! How long to wait for running servers before their writes count as failing.

use std::time::Duration;

use super::{Lack, NodeView, acknowledges_writes};
use zkctl_proto::ids::Sid;

/// After this long, the operator is told which hosts have not responded.
pub(crate) const SLOW_NOTICE_DELAY: Duration = Duration::from_secs(1);
/// Longest wait for running servers to elect a leader before writes count as failing.
pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long after its start a server may be unresponsive: a JVM on a busy host.
const START_TIMEOUT: Duration = Duration::from_secs(15);
/// Longest wait for followers to give up a dead leader. With a longer syncLimit the command must be repeated.
const DEAD_LEADER_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Servers that acknowledge no write now, but may soon.
pub(crate) struct Wait {
    /// Counted from the first facts.
    pub(crate) patience: Duration,
    /// What the operator is told if it takes longer than an election.
    pub(crate) reason: String,
}

/// `None` if later facts would be no better.
pub(crate) fn wait(views: &[NodeView]) -> Option<Wait> {
    let running = || views.iter().filter(|view| view.is_running());
    let is_silent = |view: &&NodeView| !view.acknowledges_writes() && !view.takes_no_clients();
    let is_settled =
        !running().any(|view| is_silent(&view)) && (acknowledges_writes(views) || running().next().is_none());
    if is_settled || !can_settle(views) {
        return None;
    }
    let has_just_started = |view: &NodeView| {
        view.process().is_some_and(|process| Duration::from_millis(process.up_ms) < START_TIMEOUT)
    };
    let starting =
        running().filter(|view| is_silent(view) && has_just_started(view) && !view.waits_for_room());
    let starting: Vec<&str> = starting.map(|view| view.node.name.as_str()).collect();
    let silence = leader_timeout(views);
    let reason = match silence.as_secs() {
        0 => format!("waiting for {}: started a moment ago", starting.join(", ")),
        seconds => format!("no write is acknowledged; waiting for another leader, up to {seconds} s more"),
    };
    Some(Wait {
        patience: (ELECTION_TIMEOUT + silence).max(if starting.is_empty() {
            ELECTION_TIMEOUT
        } else {
            START_TIMEOUT
        }),
        reason,
    })
}

/// How long the running servers may keep following a leader whose host is unreachable: their `syncLimit`.
fn leader_timeout(views: &[NodeView]) -> Duration {
    if acknowledges_writes(views) || views.iter().all(|view| view.facts.is_ok()) {
        return Duration::ZERO;
    }
    let configs = views.iter().filter(|view| view.is_running()).filter_map(NodeView::static_settings);
    let silences = configs.map(|c| u64::from(c.tick_ms) * u64::from(c.sync_limit));
    Duration::from_millis(silences.max().unwrap_or(0)).min(DEAD_LEADER_TIMEOUT_MAX)
}

/// Whether the running servers form a quorum by the member list of any of them. Only a new ensemble needs no databases for that.
fn can_settle(views: &[NodeView]) -> bool {
    let is_new = !views.iter().any(|view| view.has_data() || Lack::of(view).is_some_and(Lack::is_loss));
    let votes = |view: &NodeView| view.is_running() && (is_new || Lack::of(view).is_none());
    let runs = |sid: Sid| views.iter().any(|view| view.node.sid == sid && votes(view));
    let mut lists = views.iter().filter(|view| view.is_running()).filter_map(NodeView::members);
    lists.any(|list| list.is_quorum(runs))
}
