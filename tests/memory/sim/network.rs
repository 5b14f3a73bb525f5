//! Links between servers: bytes in order, in whatever pieces, late, slow, cut one way or both, half-open, reset.
//!
//! What was sent before a close arrives before it, however long its backlog takes.

use crate::invariants::Check;
use crate::world::{SimEvent, World};
use harness::memory::earlier_release::{MissingFeatures, has_keeper_write};
use harness::memory::settings::{ELECTION, QUORUM};
use std::collections::VecDeque;
use zkctl_core::server::{Event, PeerPort};
use zkctl_proto::ids::LinkId;
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::quorum::SNAP_SIGNATURE;

/// A slow link delivers some bytes at this interval.
const THROTTLE_STEP_MS: u64 = 50;
/// The first interval between retransmissions. It is a tenth of Linux's, as a tick is a tenth of the usual one.
const RETRANSMIT_MS: u64 = 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Throttle {
    pub(crate) bytes_per_step: usize,
    pub(crate) until: u64,
}

/// One direction of a connection.
#[derive(Debug, Default)]
pub(crate) struct Pipe {
    bytes: VecDeque<Vec<u8>>,
    closed: bool,
    /// When a cut first held something back.
    lost_at: Option<u64>,
    /// Nothing arrives before this time, for which an event is due.
    busy_until: u64,
}

impl Pipe {
    /// When the sender next repeats what a cut has held back, with an interval that doubles each time.
    fn next_retransmission(&mut self, now: u64) -> Option<u64> {
        let lost_at = self.lost_at.take()?;
        let intervals = (now - lost_at).div_ceil(RETRANSMIT_MS) + 1;
        Some(lost_at + (intervals.next_power_of_two() - 1) * RETRANSMIT_MS)
    }

    /// Only a part of what is under way arrives, up to any byte.
    fn cut_short(&mut self, prng: &mut Prng) {
        self.bytes.truncate(prng.below(self.bytes.len() as u64 + 1) as usize);
        if let Some(last) = self.bytes.back_mut() {
            last.truncate(piece(last.len(), prng));
        }
    }
}

/// Where a piece of so many bytes ends: anywhere, near its ends more often than not.
fn piece(len: usize, prng: &mut Prng) -> usize {
    let within = |most: usize, prng: &mut Prng| prng.below(most as u64 + 1) as usize;
    match prng.below(3) {
        0 => within(len, prng),
        1 => within(len.min(40), prng),
        _ => len - within(len.min(40), prng),
    }
}

/// A connection between two servers; an end is a server, its incarnation, and its name for the link.
#[derive(Debug)]
pub(crate) struct Wire {
    pub(crate) ends: [(u64, u64, LinkId); 2],
    pipes: [Pipe; 2],
}

impl World {
    pub(crate) fn dialled(&mut self, sid: u64, life: u64, link: LinkId, to: u64, port: u16) -> Check {
        if self.nodes[&sid].life != life || self.nodes[&sid].server.is_none() {
            return Ok(());
        }
        let is_blocked = self.options.unreachable && (to, port) == (self.options.voters, QUORUM);
        if is_blocked || self.is_cut(sid, to) || self.is_cut(to, sid) {
            let refused = self.rejected.contains(&sid) != self.rejected.contains(&to);
            return self.give(sid, Event::PeerDialFailed { link, refused });
        }
        let Some(other) = self.nodes.get(&to) else { return Ok(()) };
        let open = other.server.is_some() && (port == ELECTION || other.learner_port == Some(port));
        if !open {
            return self.give(sid, Event::PeerDialFailed { link, refused: true });
        }
        let theirs = LinkId(self.new_id() << 1);
        let wire = self.new_id();
        let ends = [(sid, life, link), (to, self.nodes[&to].life, theirs)];
        self.wires.insert(wire, Wire { ends, pipes: [Pipe::default(), Pipe::default()] });
        self.by_link.insert(ends[0], wire);
        self.by_link.insert(ends[1], wire);
        let port = if port == ELECTION { PeerPort::Election } else { PeerPort::Quorum };
        self.give(to, Event::PeerAccepted { link: theirs, port, from: [127, 0, 0, 1].into() })?;
        self.give(sid, Event::PeerDialled(link))
    }

    pub(crate) fn peer_send(
        &mut self,
        sid: u64,
        life: u64,
        link: LinkId,
        mut bytes: Vec<u8>,
        reports_drained: bool,
    ) -> Check {
        self.check_proven(sid, link, &bytes)?;
        self.hash(&bytes);
        if let Some(id) = self.by_link.get(&(sid, life, link)).copied() {
            let wire = self.wires.get_mut(&id).unwrap();
            if wire
                .ends
                .iter()
                .any(|(end, ..)| self.nodes.get(end).is_some_and(|node| node.is_earlier_release))
            {
                MissingFeatures::KEEPER_WRITES.hide_in(&mut bytes);
                if has_keeper_write(&bytes) {
                    return Err(format!(
                        "KnownPackets: server {sid} forwards a write that an earlier release would ignore"
                    ));
                }
            }
            let side = usize::from(wire.ends[0] != (sid, life, link));
            wire.pipes[side].bytes.push_back(bytes);
            let delay = self.delay();
            self.after(delay, SimEvent::Bytes(id));
        }
        if reports_drained { self.give(sid, Event::PeerDrained(link)) } else { Ok(()) }
    }

    pub(crate) fn unsent_to_peers(&self, sid: u64) -> usize {
        let pipes = self.wires.values().flat_map(|wire| wire.ends.iter().zip(&wire.pipes));
        let own = pipes.filter(|((of, life, _), _)| *of == sid && *life == self.nodes[&sid].life);
        own.flat_map(|(_, pipe)| &pipe.bytes).map(Vec::len).sum()
    }

    pub(crate) fn close_wire(&mut self, sid: u64, life: u64, link: LinkId) {
        let Some(id) = self.by_link.remove(&(sid, life, link)) else { return };
        let Some(wire) = self.wires.get_mut(&id) else { return };
        let side = usize::from(wire.ends[0] != (sid, life, link));
        wire.pipes[side].closed = true;
        let delay = self.delay();
        self.after(delay, SimEvent::Bytes(id));
    }

    /// Some link ends, one on which something is under way more likely than another: what was sent ends anywhere.
    pub(crate) fn reset_one(&mut self, prng: &mut Prng) -> Check {
        let busy = |w: &Wire| w.pipes.iter().any(|p| !p.bytes.is_empty());
        let wanted = prng.chance(2, 3);
        let some: Vec<u64> =
            self.wires.iter().filter(|(_, w)| busy(w) == wanted).map(|(id, _)| *id).collect();
        if some.is_empty() {
            return Ok(());
        }
        let id = some[prng.below(some.len() as u64) as usize];
        if let Some(wire) = self.wires.get_mut(&id) {
            wire.pipes.iter_mut().for_each(|pipe| pipe.cut_short(prng));
        }
        self.count("reset");
        self.reset_wire(id)
    }

    /// To the others, these servers that are cut off look as if they had been killed.
    pub(crate) fn reject(&mut self, these: &[u64]) -> Check {
        if !self.options.rejects || self.healed {
            return Ok(());
        }
        self.count("firewall");
        self.rejected = these.to_vec();
        let is_inside = |end: &(u64, u64, LinkId)| these.contains(&end.0);
        let crossing =
            self.wires.values().filter(|wire| is_inside(&wire.ends[0]) != is_inside(&wire.ends[1]));
        let outside: Vec<_> = crossing.flat_map(|wire| wire.ends).filter(|end| !is_inside(end)).collect();
        for (sid, life, link) in outside {
            let runs = self.nodes[&sid].life == life && self.nodes[&sid].paused_until <= self.now;
            if runs && self.by_link.contains_key(&(sid, life, link)) {
                self.close_wire(sid, life, link);
                self.give(sid, Event::PeerClosed(link))?;
            }
        }
        Ok(())
    }

    /// A link ends for both, now.
    fn reset_wire(&mut self, id: u64) -> Check {
        let Some(wire) = self.wires.get(&id) else { return Ok(()) };
        let end = wire.ends[0];
        self.close_wire(end.0, end.1, end.2);
        if self.nodes[&end.0].life == end.1 {
            self.give(end.0, Event::PeerClosed(end.2))?;
        }
        Ok(())
    }

    pub(crate) fn deliver(&mut self, id: u64) -> Check {
        // One retry serves both directions. With one for each, the events would double while neither end reads.
        let mut will_retry = false;
        for side in 0..2 {
            while let Some(wire) = self.wires.get_mut(&id) {
                let (from, to) = (wire.ends[side], wire.ends[1 - side]);
                let pipe = &mut wire.pipes[side];
                if self.cuts.contains(&(from.0, to.0)) {
                    if self.options.backs_off && (pipe.closed || !pipe.bytes.is_empty()) {
                        pipe.lost_at.get_or_insert(self.now);
                    }
                    break;
                }
                if !self.healed {
                    if let Some(at) = pipe.next_retransmission(self.now) {
                        pipe.busy_until = at;
                        self.at(at, SimEvent::Bytes(id));
                        break;
                    }
                    if self.now < pipe.busy_until {
                        break;
                    }
                }
                let asleep = self.nodes[&to.0].paused_until;
                if asleep > self.now {
                    // As what else waited for it: in any order.
                    let late = self.prng.below(5);
                    self.at(asleep + late, SimEvent::Bytes(id));
                    break;
                }
                let server = self.nodes[&to.0].server.as_ref().filter(|_| self.options.pauses_links);
                if server.is_some_and(|server| !server.takes_peer_bytes(to.2)) {
                    if !std::mem::replace(&mut will_retry, true) {
                        self.after(5, SimEvent::Bytes(id));
                    }
                    break;
                }
                let pipe = &mut wire.pipes[side];
                let Some(bytes) = pipe.bytes.pop_front() else {
                    if pipe.closed {
                        self.end_wire(id, from, to)?;
                    }
                    break;
                };
                if self.nodes[&to.0].life != to.1 {
                    self.sent_to_the_dead(id, from, to)?;
                    break;
                }
                let bytes = self.limit_rate(id, side, bytes);
                if self.transfer_leadership(id, side, to, bytes)? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns those of these bytes that a slow link delivers in one step, and puts the rest back.
    fn limit_rate(&mut self, id: u64, side: usize, mut bytes: Vec<u8>) -> Vec<u8> {
        let wire = self.wires.get_mut(&id).unwrap();
        let throttle = self.throttles.get(&(wire.ends[side].0, wire.ends[1 - side].0));
        let Some(throttle) = throttle.filter(|throttle| self.now < throttle.until && !self.healed) else {
            return bytes;
        };
        let pipe = &mut wire.pipes[side];
        if bytes.len() > throttle.bytes_per_step {
            pipe.bytes.push_front(bytes.split_off(throttle.bytes_per_step));
        }
        let busy_ms = (THROTTLE_STEP_MS * bytes.len() as u64).div_ceil(throttle.bytes_per_step as u64);
        pipe.busy_until = self.now + busy_ms;
        self.after(busy_ms, SimEvent::Bytes(id));
        bytes
    }

    /// Where a link ends within these bytes, if it does.
    fn ends_within(&mut self, bytes: &[u8]) -> Option<usize> {
        if self.options.torn_snaps
            && !self.healed
            && let Some(at) = memchr::memmem::find(bytes, SNAP_SIGNATURE.as_bytes())
            && self.prng.chance(1, 2)
        {
            return Some(at);
        }
        let len = bytes.len() as u64;
        let every = match self.options.reset_bytes / len.max(1) {
            0 => 2,
            every => every + 1,
        };
        let lossy = self.options.reset_bytes > 0 && !self.healed;
        let mut prng = self.chances.draw(if lossy { every } else { 0 })?;
        // Often near the end, where what is long has all come but for its last word.
        let near = prng.between(1, 100).min(len);
        Some(if prng.chance(1, 2) { len - near } else { prng.below(len) } as usize)
    }

    /// Bytes arrive in whatever pieces the network makes of them, the second at once or later. True if later.
    fn transfer_leadership(
        &mut self,
        id: u64,
        side: usize,
        to: (u64, u64, LinkId),
        mut bytes: Vec<u8>,
    ) -> Result<bool, String> {
        if let Some(at) = self.ends_within(&bytes) {
            bytes.truncate(at);
            if !bytes.is_empty() {
                self.give(to.0, Event::PeerBytes { link: to.2, bytes: &bytes })?;
            }
            if let Some(wire) = self.wires.get_mut(&id) {
                wire.pipes.iter_mut().for_each(|pipe| pipe.bytes.clear());
            }
            self.count("reset within a message");
            self.reset_wire(id)?;
            return Ok(true);
        }
        let first = if self.options.scheduled { bytes.len() } else { piece(bytes.len(), &mut self.prng) };
        let rest = bytes.split_off(first);
        let later = !rest.is_empty() && self.prng.chance(1, 16);
        if later && let Some(wire) = self.wires.get_mut(&id) {
            wire.pipes[side].bytes.push_front(rest.clone());
            let delay = self.delay();
            self.after(delay, SimEvent::Bytes(id));
        }
        for part in [bytes, if later { Vec::new() } else { rest }] {
            if !part.is_empty() && self.nodes[&to.0].life == to.1 {
                self.give(to.0, Event::PeerBytes { link: to.2, bytes: &part })?;
            }
        }
        Ok(later)
    }

    fn end_wire(&mut self, id: u64, from: (u64, u64, LinkId), to: (u64, u64, LinkId)) -> Check {
        self.wires.remove(&id);
        self.by_link.remove(&from);
        if self.by_link.remove(&to).is_some() && self.nodes[&to.0].life == to.1 {
            self.give(to.0, Event::PeerClosed(to.2))?;
        }
        Ok(())
    }

    /// A machine that is up again answers what it does not know with a reset; one that is down says nothing.
    fn sent_to_the_dead(&mut self, id: u64, from: (u64, u64, LinkId), to: (u64, u64, LinkId)) -> Check {
        if self.nodes[&to.0].server.is_none() {
            return Ok(());
        }
        self.end_wire(id, to, from)
    }

    /// A server's links end with it, or, half-open, are not heard of again.
    pub(crate) fn end_links_of(&mut self, sid: u64, silently: bool, prng: &mut Prng) {
        let dead: Vec<u64> =
            self.wires.iter().filter(|(_, w)| w.ends.iter().any(|e| e.0 == sid)).map(|(id, _)| *id).collect();
        for id in dead {
            let wire = &mut self.wires.get_mut(&id).unwrap();
            let side = usize::from(wire.ends[0].0 != sid);
            match silently {
                true => wire.pipes[side].bytes.clear(),
                false => wire.pipes[side].cut_short(prng),
            }
            if silently {
                continue;
            }
            wire.pipes[side].closed = true;
            let end = wire.ends[side];
            self.by_link.remove(&end);
            self.after(1, SimEvent::Bytes(id));
        }
    }
}
