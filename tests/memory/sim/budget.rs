//! What faults may cost together: never so much that halting would be right, so that a halt is always a bug.

use crate::votes;
use crate::world::World;
use zkctl_proto::config::MemberList;

/// Whether `sid` may lose its directory, or a part of it: one server a seed, and only while the voters that keep their
/// memory can decide without it, by every list that some server goes by, or would after a power cut: that a reconfig was
/// decided may not be on its disk yet (seed 2201469). A voter that lost power in its first snapshot has no memory, like a
/// wiped one.
pub(crate) fn may_lose(world: &World, sid: u64) -> bool {
    if world.options.voters == 1 || world.nodes.values().any(|n| n.corrupt) {
        return false;
    }
    let configured = [false, true].map(|converted| world.members(sid, converted));
    let in_use = world.nodes.values().flat_map(|node| {
        let after_a_cut = node.lists_on_disk(&world.recovery(node.sid));
        node.lists().into_iter().chain(after_a_cut)
    });
    let votes = |list: &MemberList| list.voters().any(|m| m.sid.0 as u64 == sid);
    in_use.chain(configured).all(|list| !votes(&list) || remember(world, &list, Some(sid)))
}

/// Whether the voters of a list that keep their memory can decide, without the server that is to lose its own.
pub(crate) fn remember(world: &World, list: &MemberList, but: Option<u64>) -> bool {
    votes::decide(list, |voter| Some(voter) != but && world.nodes[&voter].remembers())
}
