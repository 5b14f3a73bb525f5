//! Pauses of the servers on the stage, and outages and backlogs of the links between them.

use super::{MemoryCluster, Pending};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use zkctl_proto::ids::LinkId;

#[derive(Default)]
pub(super) struct Disturbances {
    /// Pairs of sender and receiver between which no new connection is made.
    cuts: BTreeSet<(i64, i64)>,
    /// By receiver and its link: what has been sent, and does not arrive yet.
    backlogs: BTreeMap<(i64, LinkId), VecDeque<Pending>>,
    /// By paused server: what has arrived meanwhile.
    paused: BTreeMap<i64, Vec<Pending>>,
}

impl Disturbances {
    pub(super) fn is_cut(&self, a: i64, b: i64) -> bool {
        self.cuts.contains(&(a, b)) || self.cuts.contains(&(b, a))
    }

    pub(super) fn is_paused(&self, sid: i64) -> bool {
        self.paused.contains_key(&sid)
    }

    /// Returns what a server has sent on a link, unless it joins a backlog.
    pub(super) fn pass_link(&mut self, receiver: (i64, LinkId), sent: Pending) -> Option<Pending> {
        let Some(backlog) = self.backlogs.get_mut(&receiver) else { return Some(sent) };
        backlog.push_back(sent);
        None
    }

    /// Returns what has arrived at a server, unless that is paused.
    pub(super) fn pass_server(&mut self, sid: i64, arrived: Pending) -> Option<Pending> {
        let Some(waiting) = self.paused.get_mut(&sid) else { return Some(arrived) };
        waiting.push(arrived);
        None
    }
}

impl MemoryCluster {
    /// What `from` sends to `to` on their present links waits in a backlog. New connections work.
    pub fn stall(&mut self, from: i64, to: i64) {
        for ((sender, _), receiver) in &self.wires {
            if (*sender, receiver.0) == (from, to) {
                self.disturbances.backlogs.entry(*receiver).or_default();
            }
        }
    }

    /// Nothing passes between these servers, and new connections get no answer.
    pub fn cut(&mut self, a: i64, b: i64) {
        self.stall(a, b);
        self.stall(b, a);
        self.disturbances.cuts.insert((a, b));
    }

    /// New connections work again. The old ones stay stalled, as in TCP's back-off.
    pub fn end_cuts(&mut self) {
        self.disturbances.cuts.clear();
    }

    /// Of each backlog for `to`, the oldest write arrives, or at most `bytes_max` of it.
    pub fn trickle(&mut self, to: i64, bytes_max: usize) {
        for (_, backlog) in self.disturbances.backlogs.iter_mut().filter(|((sid, _), _)| *sid == to) {
            match backlog.front_mut() {
                Some(Pending::Bytes(link, bytes)) if bytes.len() > bytes_max => {
                    self.due.push_back((to, Pending::Bytes(*link, bytes.drain(..bytes_max).collect())));
                }
                _ => self.due.extend(backlog.pop_front().map(|oldest| (to, oldest))),
            }
        }
        self.pump();
    }

    /// What the backlogs for `to` hold at present arrives. What is sent in response waits in them again.
    pub fn deliver_backlogs(&mut self, to: i64) {
        for (_, backlog) in self.disturbances.backlogs.iter_mut().filter(|((sid, _), _)| *sid == to) {
            self.due.extend(backlog.drain(..).map(|sent| (to, sent)));
        }
        self.pump();
    }

    /// All links work again, and all backlogs arrive.
    pub fn heal(&mut self) {
        self.end_cuts();
        for ((to, _), backlog) in std::mem::take(&mut self.disturbances.backlogs) {
            self.due.extend(backlog.into_iter().map(|sent| (to, sent)));
        }
        self.pump();
    }

    /// All links between these servers end, for both at once.
    pub fn reset(&mut self, a: i64, b: i64) {
        let is_between = |from: i64, to: i64| (from, to) == (a, b) || (from, to) == (b, a);
        for (sid, link) in self.wires.keys().copied().collect::<Vec<_>>() {
            if is_between(sid, self.wires[&(sid, link)].0) {
                self.wires.remove(&(sid, link));
                self.due.push_back((sid, Pending::Closed(link)));
            }
        }
        self.pump();
    }

    /// The server gets no ticks, and nothing from its links or its disk. Its host still accepts connections.
    pub fn pause(&mut self, sid: i64) {
        self.disturbances.paused.insert(sid, Vec::new());
    }

    pub fn resume(&mut self, sid: i64) {
        let waiting = self.disturbances.paused.remove(&sid).unwrap();
        self.due.extend(waiting.into_iter().map(|arrived| (sid, arrived)));
        self.pump();
    }
}
