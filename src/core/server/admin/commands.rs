//! Orders of the operator to this running server, and when they are answered.

use super::Server;
use super::event::Action;
use crate::zab::Service;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::time::Now;
use zkctl_proto::wire::order::{self, Order, Outcome};
use zkctl_proto::zxid::Zxid;

/// Identifies an order until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrderId(pub u64);

/// What has been begun for orders and is not done yet.
#[derive(Debug, Default)]
pub(super) struct Orders {
    hand_over: Option<OrderId>,
    /// The reconfig that has to be committed.
    members: Option<(OrderId, Zxid)>,
    /// A snapshot of this zxid or a later one.
    snapshot: Option<(OrderId, Zxid)>,
}

fn answer(id: OrderId, outcome: Outcome, out: &mut Vec<Action>) {
    out.push(Action::Answer { id, outcome });
}

impl Server {
    pub(super) fn on_order(&mut self, now: Now, id: OrderId, order: &Order, out: &mut Vec<Action>) {
        let begun = match order {
            Order::Lead(to) if *to == Some(self.settings.me) && self.leader_state.is_some() => {
                return answer(id, Ok("this server leads already".into()), out);
            }
            Order::Lead(to) => self
                .zab
                .hand_over(now.mono, *to, &mut self.zab_out)
                .map(|()| self.orders.hand_over = Some(id)),
            Order::Members(list) => {
                self.propose_members(now, list).map(|version| self.orders.members = Some((id, version)))
            }
            Order::Joined(servers) => {
                self.zab.note_joined(servers);
                return answer(id, Ok("noted".into()), out);
            }
            Order::Snapshot => self.order_snapshot().map(|zxid| self.orders.snapshot = Some((id, zxid))),
            Order::Expect(_) | Order::LogLevel(_) | Order::List(_) | Order::History(_) => {
                Err("the runtime does this".into())
            }
        };
        if let Err(why) = begun {
            answer(id, Err(why), out);
        }
    }

    fn order_snapshot(&mut self) -> Result<Zxid, String> {
        let last = self.tree.last_zxid();
        match () {
            () if self.orders.snapshot.is_some() => Err("a snapshot was ordered already".into()),
            () if last == Zxid::ZERO => Err("the database is empty".into()),
            () if !self.storage.order_snapshot() => Err("the disk has no space for a snapshot".into()),
            () => Ok(last),
        }
    }

    /// A snapshot was given up. If it was ordered, another one begins.
    pub(super) fn repeat_ordered_snapshot(&mut self) {
        if self.orders.snapshot.is_some() {
            self.storage.order_snapshot();
        }
    }

    /// A hand-over has ended.
    pub(super) fn answer_hand_over(&mut self, outcome: Outcome, out: &mut Vec<Action>) {
        if let Some(id) = self.orders.hand_over.take() {
            answer(id, outcome, out);
        }
    }

    /// This server has another service: a hand-over that it began has ended with that, unless it is still under way.
    pub(super) fn review_hand_over(&mut self, out: &mut Vec<Action>) {
        let outcome = match self.service {
            Service::Changing => return,
            Service::Following { leader, .. } | Service::Observing { leader, .. } => {
                Ok(format!("server {leader} leads"))
            }
            _ => Err("the other server did not begin to lead in time, and an election has begun".into()),
        };
        self.answer_hand_over(outcome, out);
    }

    /// Answers an order to change the members when its txn is applied here, or when it can no longer be told whether it
    /// will be.
    pub(super) fn review_members_order(&mut self, out: &mut Vec<Action>) {
        let Some((id, version)) = self.orders.members else { return };
        let outcome = if self.zab.members().list().version >= version.0 {
            Ok(order::members_changed(version.0))
        } else if self.leader_state.is_none() {
            Err("this server lost its leadership meanwhile, and the change may or may not be decided".into())
        } else {
            return;
        };
        self.orders.members = None;
        answer(id, outcome, out);
    }

    pub(super) fn on_snapshot_written(&mut self, zxid: Zxid, out: &mut Vec<Action>) {
        if let Some((id, _)) = self.orders.snapshot.take_if(|(_, from)| zxid >= *from) {
            let name = SnapshotName { zxid, compression: self.settings.storage.compression };
            answer(id, Ok(format!("{}/{name}", self.settings.conf.data_dir)), out);
        }
    }
}
