//! Watch events, and what fronts have noted of the reads that they answered: watches, activity and counters.
//!
//! Clients rely on the order: on every connection the watch event comes before any reply that shows the change, even on
//! the connection that has made it.

use super::{Client, Connections};
use crate::auth;
use crate::server::database::Database;
use crate::server::metrics::{Counter, Sample};
use crate::server::writes::Ctx;
use crate::tree::Outcome;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::reply::{EventKind, put_event};
use zkctl_proto::wire::txn::{Txn, TxnRecord};

impl Connections {
    /// Has the database apply a txn, and sends each watch event to the watchers that may READ its znode.
    pub(crate) fn apply_with_events(&mut self, ctx: &mut Ctx<'_>, record: &TxnRecord<'_>) -> Outcome {
        mutant!(self.collect_watches(ctx.db), NotedWatchMissesChange => ());
        let (rules, stats, mut watchers) = (&ctx.settings.rules, ctx.metrics.tally(), Vec::new());
        let ends_session = matches!(record.txn, Txn::CloseSession { .. });
        ctx.db.apply(record, &mut |trigger| {
            if ends_session && trigger.kind == EventKind::Deleted {
                self.audit.ephemeral_deleted(record.header.session, trigger.path);
            }
            self.watches.fire(trigger.kind, trigger.path, &mut watchers);
            if watchers.is_empty() {
                return;
            }
            stats.record(watchers_of(trigger.kind), watchers.len() as u64);
            let mut event = Vec::new();
            put_event(&mut event, trigger.kind, trigger.path, trigger.zxid.wire());
            for conn in watchers.drain(..) {
                let may_read = |client: &&mut Client| auth::may_read(rules, trigger.acl, &client.identities);
                let Some(client) = self.clients.get_mut(&conn).filter(may_read) else { continue };
                mutant!(client.revoke_permit(), ReadOvertakesEvent => ());
                client.out.extend_from_slice(&event);
                client.events += event.len();
                client.traffic.sent += 1;
                stats.sent += 1;
                stats.count(Counter::WatchBytes, event.len() as u64);
                if !std::mem::replace(&mut client.dirty, true) {
                    self.dirty.push(conn);
                }
            }
        })
    }

    /// Lets the fronts read the tree. Permits must have been revoked for all its changes.
    pub(crate) fn lend_tree(&mut self, db: &mut Database) {
        if self.front_clients > 0 {
            db.lend_tree();
            self.has_all_watches = false;
        }
    }

    /// Takes the tree back and completes the table of watches. Must be called before watches fire, or are checked or removed.
    pub(super) fn collect_watches(&mut self, db: &mut Database) {
        if !std::mem::replace(&mut self.has_all_watches, true) {
            db.visit_notes(|notes| {
                notes.take_watches(|conn, path, mode| {
                    if self.clients.get(&conn).is_some() || mutants::on(Mutant::WatchOfClosedClientKept) {
                        self.watches.add(conn, path, mode);
                    }
                });
            });
        }
    }

    /// Collects all notes. Must be called before sessions expire or are reported to the leader, and before counters are shown.
    pub(crate) fn collect_notes(&mut self, ctx: &mut Ctx<'_>) {
        self.collect_watches(ctx.db);
        let mut activities = Vec::new();
        ctx.db.visit_notes(|notes| notes.take_activities(ctx.now.mono, &mut activities));
        for activity in activities {
            let Some((holder, last)) = activity.last() else { continue };
            // Also if the connection has ended since.
            if !mutants::on(Mutant::FrontTouchesLost) {
                ctx.sessions.touch(holder.session, holder.scope, holder.timeout_ms, last.at);
            }
            let mut client = self.clients.get_mut(&holder.conn);
            activity.add_to(ctx.metrics.tally(), client.as_mut().map(|client| &mut client.traffic));
            let Some(client) = client else { continue };
            client.last_active = client.last_active.max(last.at);
            if client.at_front.as_ref().is_some_and(|at_front| at_front.is_latest(&activity)) {
                client.traffic.last = Some(last.after(client.traffic.last));
            }
        }
    }
}

fn watchers_of(kind: EventKind) -> Sample {
    match kind {
        EventKind::Created => Sample::CreatedWatchers,
        EventKind::Deleted => Sample::DeletedWatchers,
        EventKind::DataChanged => Sample::ChangedWatchers,
        EventKind::ChildrenChanged => Sample::ChildrenWatchers,
    }
}
