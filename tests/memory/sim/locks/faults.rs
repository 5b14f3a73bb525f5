//! What the moves of a schedule do to servers and links.

use super::schedule::Fault;
use crate::invariants::Check;
use crate::world::{SimEvent, World};
use std::ops::Range;
use zkctl_core::server::Event;

/// The end of a pause is not known when it begins. So a paused server's events are put off to a period of their own, which no run
/// reaches.
fn waiting_period(sid: u64) -> Range<u64> {
    sid << 32..(sid + 1) << 32
}

fn cuts(fault: Fault, from: u64, to: u64) -> bool {
    match fault {
        Fault::CutOneWay(a, b) => (from, to) == (a, b),
        Fault::Cut(a, b) => (from, to) == (a, b) || (from, to) == (b, a),
        Fault::Isolate(sid) => (from == sid) != (to == sid),
        Fault::IsolateTwo(a, b) => [a, b].contains(&from) != [a, b].contains(&to),
        Fault::Pause(_) | Fault::Kill(_) | Fault::Restart(_) | Fault::HolderDies => false,
    }
}

/// The faults of servers and links that are in effect.
#[derive(Default)]
pub(super) struct LastingFaults(Vec<Fault>);

impl LastingFaults {
    pub(super) fn begin(&mut self, world: &mut World, fault: Fault) -> Check {
        if fault.can_end() {
            self.0.push(fault);
        }
        match fault {
            Fault::Pause(sid) => world.nodes.get_mut(&sid).unwrap().paused_until = waiting_period(sid).start,
            Fault::Kill(sid) => {
                world.nodes.get_mut(&sid).unwrap().stopping = false;
                world.stop(sid, false);
                resume(world, sid)?;
            }
            Fault::Restart(sid) => {
                world.nodes.get_mut(&sid).unwrap().stopping = true;
                world.give(sid, Event::Stop)?;
            }
            _ => self.update_links(world),
        }
        // A server that has exited at once starts before the next move.
        world.run_until(world.now)
    }

    pub(super) fn end(&mut self, world: &mut World, fault: Fault) -> Check {
        self.0.retain(|other| *other != fault);
        match fault {
            Fault::Pause(sid) => resume(world, sid)?,
            Fault::Kill(sid) => world.after(0, SimEvent::Start(sid)),
            _ => {
                world.heal_cuts();
                self.update_links(world);
            }
        }
        world.run_until(world.now)
    }

    pub(super) fn end_all(&mut self, world: &mut World) -> Check {
        self.0.clone().into_iter().try_for_each(|fault| self.end(world, fault))
    }

    fn update_links(&self, world: &mut World) {
        let links = world.nodes.keys().flat_map(|from| world.nodes.keys().map(|to| (*from, *to)));
        world.cuts = links.filter(|(from, to)| self.0.iter().any(|fault| cuts(*fault, *from, *to))).collect();
    }
}

/// The server reads its clients' requests first, before its timers and its links can tell it how long it was paused.
fn resume(world: &mut World, sid: u64) -> Check {
    if world.paused(sid).is_none() {
        return Ok(());
    }
    world.pause_until(sid, world.now);
    world.bring_forward(waiting_period(sid));
    let own = world.conns.iter().filter(|(_, conn)| conn.node == sid);
    let waiting: Vec<(u64, u64)> = own.map(|(id, conn)| (conn.client, *id)).collect();
    waiting.into_iter().try_for_each(|(client, conn)| world.client_bytes(client, conn, true))
}
