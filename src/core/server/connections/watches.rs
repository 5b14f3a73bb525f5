//! Watch events, and what I/O threads have noted of the reads that they answered: watches, activity and counters.
//!
//! Clients rely on the order: on every connection the watch event comes before any reply that shows the change, even on
//! the connection that has made it.

use super::Connections;
use super::client::ClientStage;
use crate::auth::{Access, AuthRules, SharedAcl};
use crate::keeper;
use crate::server::common::{Action, COMPARISON_WORK, Recorder, Settings};
use crate::server::database::Database;
use crate::server::memory::Cause;
use crate::server::metrics::{Counter, Metrics, Sample, Stats};
use crate::server::writes::Ctx;
use crate::tree::{Outcome, Trigger};
use std::sync::Arc;
use zkctl_proto::ids::ConnId;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::acl::perms;
use zkctl_proto::wire::reply::{EventKind, put_event};
use zkctl_proto::wire::txn::{Txn, TxnRecord};

/// The cost of visiting a watcher, in bytes of answers.
const WATCHER_WORK: usize = 64;
/// Sharing costs each watcher about as much as this many short events, or as one event of this many bytes.
const SHARING_EVENTS: usize = 16;
const SHARING_BYTES: usize = 1 << 10;
/// An event's length, header, kind, state and the path's length.
const BESIDE_PATH: usize = 32;

/// The state of sharing events among watchers (`common::shared_events`).
pub(super) struct EventSharing {
    rules: Arc<AuthRules>,
    /// The number of txns whose events were shared.
    txns: u64,
    /// What copying events has cost in this turn, in bytes of answers.
    pub(super) work: usize,
    /// `Settings::event_copy_work`.
    work_max: usize,
}

impl EventSharing {
    pub(super) fn new(settings: &Settings) -> EventSharing {
        EventSharing {
            rules: Arc::new(settings.rules.clone()),
            txns: 0,
            work: 0,
            work_max: settings.event_copy_work,
        }
    }
}

/// The events of the txn that is being applied.
#[derive(Default)]
struct TxnEvents {
    /// The watchers of the present event.
    watchers: Vec<ConnId>,
    /// The number of events that were copied.
    copied: usize,
    /// Gets all further events, once sharing has begun.
    recorder: Option<Box<Recorder>>,
    /// Watchers that have too much output.
    cut_off: Vec<ConnId>,
}

impl Connections {
    /// Has the database apply a txn, and sends each watch event to the watchers that may READ its znode.
    pub(crate) fn apply_with_events(&mut self, ctx: &mut Ctx<'_>, record: &TxnRecord<'_>) -> Outcome {
        mutant!(self.collect_watches(ctx.db), NotedWatchMissesChange => ());
        let (rules, metrics, mut firing) = (&ctx.settings.rules, &mut *ctx.metrics, TxnEvents::default());
        let ends_session = matches!(record.txn, Txn::CloseSession { .. });
        let outcome = ctx.db.apply(record, &mut |trigger, acl| {
            if ends_session && trigger.kind == EventKind::Deleted {
                self.audit.ephemeral_deleted(record.header.session, trigger.path);
                metrics.namespaces().into_iter().for_each(|all| all.on_deleted(trigger.path));
            }
            let watchers = match &mut firing.recorder {
                Some(recorder) => {
                    let watchers = recorder.fire(&mut self.watches, &trigger, acl);
                    count_shared(metrics, &trigger, watchers);
                    watchers
                }
                None => self.fire(&mut firing, rules, metrics, &trigger, acl),
            };
            if watchers > 0 {
                metrics.tally().record(watchers_of(trigger.kind), watchers as u64);
            }
        });
        if self.watches.may_watch_details() && outcome.err.is_ok() {
            self.fire_for_details(ctx, &mut firing, record);
        }
        if let Some(namespaces) = ctx.metrics.namespaces().filter(|_| outcome.err.is_ok()) {
            namespaces.on_txn(&record.txn);
        }
        firing.cut_off.into_iter().for_each(|conn| self.cut_off(ctx, conn, Cause::OneTurn));
        if let Some(recorder) = firing.recorder {
            self.hand_out(ctx, *recorder);
        }
        outcome
    }

    /// Fires the watches of ClickHouse Keeper's detailed lists for a txn that has been applied.
    fn fire_for_details(&mut self, ctx: &mut Ctx<'_>, firing: &mut TxnEvents, record: &TxnRecord<'_>) {
        let tree = ctx.db.tree();
        keeper::changed_details(tree, &record.txn, &mut |path, children| {
            firing.watchers = self.watches.fire_for_details(path, children);
            if firing.watchers.is_empty() {
                return;
            }
            let Some(parent) = tree.find(path) else { return };
            let trigger = Trigger {
                kind: EventKind::ChildrenChanged,
                path,
                zxid: record.header.zxid,
                acl: parent.acl(),
            };
            if let Some(recorder) = &mut firing.recorder {
                recorder.add(&trigger, parent.shared_acl(), &firing.watchers);
                count_shared(ctx.metrics, &trigger, firing.watchers.len());
            } else {
                self.send_event(firing, &ctx.settings.rules, ctx.metrics, &trigger, parent.shared_acl());
            }
        });
    }

    /// Fires the watches of one change and copies its event to them, or begins to share. Returns the number of watchers.
    fn fire(
        &mut self,
        firing: &mut TxnEvents,
        rules: &AuthRules,
        metrics: &mut Metrics,
        trigger: &Trigger<'_>,
        acl: Option<&SharedAcl>,
    ) -> usize {
        firing.watchers.clear();
        self.watches.fire(trigger.kind, trigger.path, &mut firing.watchers);
        if firing.watchers.is_empty() {
            return 0;
        }
        self.send_event(firing, rules, metrics, trigger, acl)
    }

    /// The part of `fire` that follows when `firing.watchers` is known.
    fn send_event(
        &mut self,
        firing: &mut TxnEvents,
        rules: &AuthRules,
        metrics: &mut Metrics,
        trigger: &Trigger<'_>,
        acl: Option<&SharedAcl>,
    ) -> usize {
        let (mut event, clients) = (Vec::new(), self.clients.len());
        put_event(&mut event, trigger.kind, trigger.path, trigger.zxid.wire());
        firing.copied += 1;
        let mut is_costly =
            firing.copied > SHARING_EVENTS || event.len() > SHARING_BYTES && firing.watchers.len() > 1;
        for (at, &conn) in firing.watchers.iter().enumerate() {
            if is_costly && self.sharing.work > self.sharing.work_max {
                self.sharing.txns += 1;
                let recorder = Box::new(Recorder::new(self.sharing.txns, Arc::clone(&self.sharing.rules)));
                firing.recorder.insert(recorder).add(trigger, acl, &firing.watchers[at..]);
                count_shared(metrics, trigger, firing.watchers.len() - at);
                break;
            }
            self.sharing.work += WATCHER_WORK + event.len();
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            let access = Access::new(rules, client.identities.all());
            let (may_read, check_work) = (access.allows(acl, perms::READ), access.cost() * COMPARISON_WORK);
            self.sharing.work += check_work;
            is_costly |= check_work > SHARING_BYTES;
            if !may_read {
                continue;
            }
            mutant!(client.revoke_permit(), ReadOvertakesEvent => ());
            if self.budget.is_above_share(client.out.len(), clients) {
                if std::mem::replace(&mut client.stage, ClientStage::Closing) != ClientStage::Closing {
                    firing.cut_off.push(conn);
                }
                continue;
            }
            client.out.extend_from_slice(&event);
            client.events += event.len();
            client.traffic.sent += 1;
            self.budget.add_output(event.len());
            count_sent(metrics.tally(), trigger, 1);
            if let Some(sampler) = metrics.meter().sampler() {
                sampler.on_event(conn, &mut client.draws, trigger.path, event.len());
            }
            if !std::mem::replace(&mut client.dirty, true) {
                self.dirty.push(conn);
            }
        }
        firing.watchers.len()
    }

    /// Sends each watcher what it has got so far, and then its shared events.
    fn hand_out(&mut self, ctx: &mut Ctx<'_>, recorder: Recorder) {
        for (conn, mut shared) in recorder.finish() {
            if self.withholds_output(ctx) {
                self.close(ctx, conn);
            }
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.revoke_permit();
            shared.identities = client.identities.encoded().clone();
            if self.streaming.contains(conn) {
                self.stream_events(ctx.db, conn, shared);
                continue;
            }
            if let Some(bytes) = client.take_output(ctx.metrics.tally()) {
                let events = std::mem::take(&mut client.events);
                ctx.out.push(Action::ClientSend { conn, bytes, events, reports_drained: false });
            }
            ctx.out.push(Action::ClientSendEvents {
                conn,
                events: Box::new(shared),
                reports_drained: client.paused,
            });
            // For its next permit.
            self.mark_dirty(conn);
        }
    }

    /// Lets the I/O threads read the tree. Permits must have been revoked for all its changes.
    pub(crate) fn lend_tree(&mut self, db: &mut Database) {
        if self.io_thread_clients > 0 {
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
        ctx.db.visit_notes(|notes| {
            notes.take_activities(ctx.now.mono, &mut activities);
            ctx.metrics.collect_reads(Some(&mut notes.meter));
        });
        ctx.metrics.collect_reads(None);
        for activity in activities {
            let Some((holder, last)) = activity.last() else { continue };
            // Also if the connection has ended since.
            if !mutants::on(Mutant::IoThreadTouchesLost) {
                ctx.sessions.touch(holder.session, holder.scope, holder.timeout_ms, last.at);
            }
            let mut client = self.clients.get_mut(&holder.conn);
            activity.add_to(ctx.metrics.tally(), client.as_mut().map(|client| &mut client.traffic));
            let Some(client) = client else { continue };
            client.last_active = client.last_active.max(last.at);
            if client.in_io_thread.as_ref().is_some_and(|in_io_thread| in_io_thread.is_latest(&activity)) {
                client.traffic.last = Some(last.after(client.traffic.last));
            }
        }
    }
}

/// Shared events count when they are recorded, also for watchers that turn out to lack READ.
fn count_shared(metrics: &mut Metrics, trigger: &Trigger<'_>, watchers: usize) {
    count_sent(metrics.tally(), trigger, watchers);
    if let Some(sampler) = metrics.meter().sampler() {
        sampler.on_shared_event(trigger.path, watchers, BESIDE_PATH + trigger.path.len());
    }
}

fn count_sent(stats: &mut Stats, trigger: &Trigger<'_>, watchers: usize) {
    stats.sent += watchers as u64;
    stats.count(Counter::WatchBytes, (watchers * (BESIDE_PATH + trigger.path.len())) as u64);
}

fn watchers_of(kind: EventKind) -> Sample {
    match kind {
        EventKind::Created => Sample::CreatedWatchers,
        EventKind::Deleted => Sample::DeletedWatchers,
        EventKind::DataChanged => Sample::ChangedWatchers,
        EventKind::ChildrenChanged => Sample::ChildrenWatchers,
    }
}
