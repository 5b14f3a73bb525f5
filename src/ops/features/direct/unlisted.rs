//! An ensemble of ZooKeeper 3.4, which tells no member list. The named servers stand for its members.

use super::kinship::see_same_writes;
use super::shared::Resolved;
use super::{Asked, Origin};
use crate::hosts::agent::Mode;
use crate::hosts::agent::protocol::Answer;

pub(super) const NOTE: &str = "ZooKeeper 3.4 does not report its members, so a server that is down is noticed only if --server names it";

/// The mode of a member of such an ensemble that has opened a session.
fn mode_of(asked: &Asked) -> Option<Mode> {
    let Answer::Serving(srvr) = &asked.probe.answer else { return None };
    (srvr.version.starts_with("3.4.") && srvr.mode != Mode::Standalone && asked.probe.id.is_some())
        .then_some(srvr.mode)
}

/// Marks the servers that share their writes with the leader, or else with the first server, and the foreign servers.
pub(super) async fn find_members(all: &mut [Asked], resolved: &[Resolved]) {
    let Some((first, _)) = (all.iter().enumerate())
        .filter_map(|(at, asked)| Some((at, mode_of(asked)?)))
        .min_by_key(|(_, mode)| *mode != Mode::Leader)
    else {
        return;
    };
    // A DNS name for several servers names each of them.
    for (name, address) in resolved {
        if all.iter().any(|asked| asked.address == *name && asked.origin == Origin::Shared) {
            all.iter_mut().filter(|asked| asked.address == *address).for_each(|it| it.origin = Origin::Named);
        }
    }
    for at in 0..all.len() {
        if all[at].origin != Origin::Named || mode_of(&all[at]).is_none() {
            continue;
        }
        let id = all[at].probe.id;
        if at != first && see_same_writes(&all[first].probe, &all[at].probe).await == Some(false) {
            all[at].probe.is_foreign = true;
        } else if all.iter().any(|other| other.probe.is_unlisted_member && other.probe.id == id) {
            all[at].origin = Origin::Alias;
        } else {
            all[at].probe.is_unlisted_member = true;
        }
    }
}

/// Whether the members that were found look like a whole ensemble: an odd number of voters, with a leader that has no further
/// learner. `None` if there are none.
pub(super) fn is_whole(all: &[Asked]) -> Option<bool> {
    let members: Vec<&Asked> = all.iter().filter(|asked| asked.probe.is_unlisted_member).collect();
    let voters = members.iter().filter(|asked| mode_of(asked) != Some(Mode::Observer)).count();
    let leader = members.iter().find(|asked| mode_of(asked) == Some(Mode::Leader));
    let has_no_other =
        |leader: &&Asked| leader.probe.learners.is_none_or(|count| count < members.len() as u64);
    (!members.is_empty()).then(|| voters >= 3 && voters % 2 == 1 && leader.is_some_and(has_no_other))
}
