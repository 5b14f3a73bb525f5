//! Unauthenticated peers: links that no server has made. They claim to be members, with any epoch, or stay silent.
//!
//! They do not vote or acknowledge in a member's name: peers do not authenticate themselves, and an attacker that speaks
//! the whole protocol is not held back.

use crate::invariants::Check;
use crate::world::World;
use zkctl_core::server::{Event, PeerPort};
use zkctl_core::zab::Message;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::quorum::{LearnerInfo, PROTOCOL_VERSION};
use zkctl_proto::wire::vote::Hello;
use zkctl_proto::zxid::Epoch;

impl World {
    /// Somebody connects to a server that runs and is awake, says something or nothing, and stays or goes away.
    pub(crate) fn unauthenticated_peer(&mut self, prng: &mut Prng) -> Check {
        let sid = self.any_server(prng);
        let node = &self.nodes[&sid];
        if node.server.is_none() || node.paused_until > self.now {
            return Ok(());
        }
        let port = if node.learner_port.is_some() && prng.chance(2, 3) {
            PeerPort::Quorum
        } else {
            PeerPort::Election
        };
        let link = LinkId(self.new_id() << 1);
        self.count("unauthenticated peer");
        self.give(sid, Event::PeerAccepted { link, port, from: [127, 0, 0, 1].into() })?;
        let mut bytes = self.claim(port, prng);
        match prng.below(4) {
            0 => bytes.clear(),
            1 => bytes.truncate(prng.below(bytes.len() as u64) as usize),
            _ => {}
        }
        if !bytes.is_empty() {
            self.give(sid, Event::PeerBytes { link, bytes: &bytes })?;
        }
        if prng.chance(1, 3) { self.give(sid, Event::PeerClosed(link)) } else { Ok(()) }
    }

    /// What a member would say first on a link to this port.
    fn claim(&self, port: PeerPort, prng: &mut Prng) -> Vec<u8> {
        let sid = Sid(self.any_server(prng) as i64);
        if port == PeerPort::Election {
            return Hello { sid, addresses: vec![format!("{sid}:3888")] }.encode();
        }
        let epoch = if prng.chance(1, 2) { 0x7fff_ffff } else { prng.below(20) as u32 };
        let info = LearnerInfo {
            sid,
            protocol: PROTOCOL_VERSION,
            config_version: 0,
            zkctl: prng.chance(1, 2),
            joined: None,
        };
        let mut out = Vec::new();
        Message::Info { accepted_epoch: Epoch(epoch), info, observer: prng.chance(1, 4) }.encode(&mut out);
        out
    }
}
