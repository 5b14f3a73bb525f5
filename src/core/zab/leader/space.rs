//! What a leader does when disks fill up. `disk_space::decide` has the rules.

use super::Leader;
use crate::zab::disk_space::{self, DiskSpace, Voter};
use crate::zab::progress::Stage;
use crate::zab::shared::{Ctx, NextRole, Shared};
use zkctl_proto::ids::LinkId;
use zkctl_proto::limits;

impl Leader {
    pub(crate) fn refuses_writes(&self) -> bool {
        self.refuses_writes
    }

    pub(crate) fn is_leaving_for_disk_space(&self) -> bool {
        self.is_transferring
    }

    pub(crate) fn on_learner_disk_space(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        disk_space: DiskSpace,
    ) -> NextRole {
        let Some(learner) = self.learners.by_link.get_mut(&link) else { return NextRole::Same };
        if learner.disk_space.replace(disk_space) == Some(disk_space) {
            return NextRole::Same;
        }
        self.check_disk_space(ctx)
    }

    /// Compares the voters' free disk space, and transfers leadership, refuses writes or closes links accordingly.
    pub(crate) fn check_disk_space(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        if !self.is_established() {
            return NextRole::Same;
        }
        let shared = &*ctx.shared;
        let voters = self.voters_with_space(shared);
        let decision =
            disk_space::decide(shared.cfg.me, shared.space_to_lead(), &voters, shared.members.quorum());

        // When all disks fill up or empty at once, their reports arrive one by one. Wait for all before a transfer.
        let reports_ms = limits::DISK_SPACE_EVERY_MS + shared.cfg.tick_ms;
        if decision.better_leader.is_some() {
            let since = *self.better_candidate_since.get_or_insert(ctx.now);
            self.is_transferring = ctx.now >= since + reports_ms && ctx.now >= self.transfer_from;
        } else {
            self.better_candidate_since = None;
            self.is_transferring = false;
        }

        let is_all_committed = shared.history.last() == self.learners.committed;
        if let Some((candidate, is_caught_up)) = decision.better_leader
            && self.is_transferring
            && is_caught_up
            && is_all_committed
        {
            return NextRole::looking(match shared.disk_space {
                DiskSpace::Ample => {
                    format!(
                        "this server has too little memory for the tree; server {candidate} can become leader"
                    )
                }
                space => format!(
                    "disk space on this server is {}; server {candidate} has more free space and can become leader",
                    space.text()
                ),
            });
        }
        self.set_refuses_writes(ctx, decision.refuses_writes || self.is_transferring);
        for link in decision.not_needed {
            self.learners.drop(
                ctx,
                link,
                "the learner's disk is full, and the other servers form a quorum without it",
            );
        }
        NextRole::Same
    }

    /// The other voters in broadcast, with what they have reported of their disks.
    fn voters_with_space(&self, shared: &Shared) -> Vec<Voter> {
        let mut voters = Vec::new();
        for (link, learner) in &self.learners.by_link {
            if learner.stage == Stage::Active && learner.votes(shared.members.quorum()) {
                voters.push(Voter {
                    link: *link,
                    sid: learner.sid,
                    reports: learner.zkctl,
                    disk_space: learner.disk_space,
                    caught_up: learner.acked.max(learner.new_leader_covers) >= shared.history.last(),
                });
            }
        }
        voters
    }

    fn set_refuses_writes(&mut self, ctx: &mut Ctx<'_>, refuses_writes: bool) {
        if self.refuses_writes == refuses_writes {
            return;
        }
        self.refuses_writes = refuses_writes;
        let text = if !refuses_writes {
            "writes are accepted again"
        } else if self.is_transferring && ctx.shared.disk_space == DiskSpace::Ample {
            "this server has too little memory for the tree: writes wait until another server leads"
        } else if self.is_transferring {
            "disk space is low: writes wait until another server leads"
        } else {
            "writes are refused: the disks of too many voters are full"
        };
        ctx.note(text.into());
    }
}
