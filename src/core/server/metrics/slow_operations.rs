//! Logs writes and syncs that took long, and where their time went. Reads wait for neither disks nor other servers.
//!
//! Of the operations that are answered in one turn, only the slowest is looked at. The times are those of the events, kept
//! once for each turn and for each write to the log.

use super::Metrics;
use crate::server::common::{Action, Level, RareWarning, not_logged};
use crate::zab::History;
use std::collections::VecDeque;
use std::net::SocketAddr;
use zkctl_proto::ids::SessionId;
use zkctl_proto::time::Now;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::TxnRecord;
use zkctl_proto::zxid::Zxid;

/// At most one line in this time.
const LOG_EVERY_MS: u64 = 10_000;

/// Times are in microseconds.
#[derive(Debug)]
pub(super) struct SlowOperations {
    /// The last txn that this server had accepted at the end of a turn, and when that was. Txns that are applied are left out.
    accepted: VecDeque<(Zxid, u64)>,
    /// The last txn of each write to the log, and when the write began and ended. Likewise.
    logged: VecDeque<(Zxid, u64, u64)>,
    /// The operation that has waited longest, of those answered in this turn.
    slowest: Option<Operation>,
    /// An operation that takes longer is logged.
    threshold: u64,
    warning: RareWarning,
}

/// A write or sync of a client. Times are in microseconds.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) op: OpCode,
    /// `None` for a sync.
    pub(crate) zxid: Option<Zxid>,
    pub(crate) client: SocketAddr,
    pub(crate) session: SessionId,
    pub(crate) arrived: u64,
    pub(crate) applied: u64,
}

/// What an operation waits for, one after the other. A sync waits for one of them only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Leader,
    Queue,
    Disk,
    Quorum,
    /// Of a sync, which needs no disk of theirs.
    Answers,
    Apply,
}

impl Part {
    fn name(self) -> &'static str {
        match self {
            Part::Leader => "leader",
            Part::Queue => "queue",
            Part::Disk => "disk",
            Part::Quorum | Part::Answers => "quorum",
            Part::Apply => "apply",
        }
    }

    fn text(self) -> &'static str {
        match self {
            Part::Leader => "the leader",
            Part::Queue => "the writes before it",
            Part::Disk => "this server's disk",
            Part::Quorum => "the disks of other servers",
            Part::Answers => "answers of the other servers",
            Part::Apply => "this server to apply it",
        }
    }
}

impl SlowOperations {
    pub(super) fn new(threshold_ms: u64) -> SlowOperations {
        let (threshold, warning) = (threshold_ms.saturating_mul(1000), RareWarning::new(LOG_EVERY_MS));
        SlowOperations {
            accepted: VecDeque::new(),
            logged: VecDeque::new(),
            slowest: None,
            threshold,
            warning,
        }
    }

    /// A write to the log has ended. It began at `began`, and this server now has all txns up to `last` on disk.
    pub(super) fn on_logged(&mut self, last: Zxid, began: u64, now: u64) {
        if self.logged.back().is_none_or(|(known, _, _)| *known < last) {
            self.logged.push_back((last, began, now));
        }
    }

    /// The parts of the time that an operation took, in milliseconds.
    fn parts(&self, operation: &Operation, is_learner: bool, now: u64) -> Vec<(Part, u64)> {
        let Some(zxid) = operation.zxid else {
            let part = if is_learner { Part::Leader } else { Part::Answers };
            return vec![(part, now.saturating_sub(operation.arrived) / 1000)];
        };
        let accepted = self.accepted.iter().find(|(last, _)| *last >= zxid);
        let logged = self.logged.iter().find(|(last, _, _)| *last >= zxid);
        let accepted = accepted.filter(|_| is_learner).map_or(operation.arrived, |(_, at)| *at);
        let (began, ended) = logged.map_or((accepted, accepted), |(_, began, ended)| (*began, *ended));
        let ends = [
            (Part::Leader, accepted),
            (Part::Queue, began),
            (Part::Disk, ended),
            (Part::Quorum, operation.applied),
            (Part::Apply, now),
        ];
        let mut from = operation.arrived;
        let parts = ends.map(|(part, end)| {
            let took = end.saturating_sub(from);
            from = from.max(end);
            (part, took / 1000)
        });
        parts.into_iter().filter(|(part, _)| is_learner || *part != Part::Leader).collect()
    }
}

impl Metrics {
    pub(crate) fn on_answered(&mut self, operation: Operation) {
        let slowest = &mut self.slow_operations.slowest;
        if slowest.as_ref().is_none_or(|slowest| operation.arrived < slowest.arrived) {
            *slowest = Some(operation);
        }
    }

    /// Ends a turn: logs the slowest operation if it took longer than `zkctl.slowOperationMs`.
    pub(crate) fn log_slowest(
        &mut self,
        now: Now,
        history: &History,
        is_learner: bool,
        out: &mut Vec<Action>,
    ) {
        let slow = &mut self.slow_operations;
        if slow.accepted.back().is_none_or(|(known, _)| *known < history.last()) {
            slow.accepted.push_back((history.last(), now.micros));
        }
        if let Some(operation) = slow.slowest.take()
            && now.micros.saturating_sub(operation.arrived) > slow.threshold
            && let Some(more) = slow.warning.admit(now.mono)
        {
            let parts = slow.parts(&operation, is_learner, now.micros);
            let txn = operation
                .zxid
                .and_then(|zxid| history.get(zxid))
                .and_then(|txn| TxnRecord::decode(&txn.bytes).ok());
            let path = txn.and_then(|record| record.txn.path()).map(|path| format!(" {path}"));
            let most = parts.iter().max_by_key(|(_, ms)| *ms).map_or("", |(part, _)| part.text());
            let each: Vec<_> = parts.iter().map(|(part, ms)| format!("{} {ms} ms", part.name())).collect();
            let text = format!(
                "slow operation: {}{} took {} ms, most of it waiting for {most} ({}); client {}, session {}{}",
                operation.op.name(),
                path.unwrap_or_default(),
                (now.micros - operation.arrived) / 1000,
                each.join(", "),
                operation.client,
                operation.session,
                not_logged(more)
            );
            out.push(Action::Log(Level::Warn, text));
        }
        let applied = history.delivered();
        while slow.accepted.pop_front_if(|(last, _)| *last <= applied).is_some() {}
        while slow.logged.pop_front_if(|(last, _, _)| *last <= applied).is_some() {}
    }
}
