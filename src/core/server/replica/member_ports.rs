//! The client ports of all members, with which `zkctl status --server` finds the others from one address.
//!
//! They cannot go into the member list, since Curator would adopt them. So each learner repeats its table in its PINGs, and is
//! sent its leader's if that has more. A server that has sent no table gets none.

use crate::server::common::Settings;
use crate::zab::session_pairs;
use std::collections::BTreeMap;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::vitals::ClientPorts;
use zkctl_proto::wire::ping_key::PingKey;

/// The ports by server id. This server's own are always among them.
#[derive(Debug)]
pub(crate) struct MemberPorts(BTreeMap<i64, ClientPorts>);

pub(crate) fn own_ports(settings: &Settings) -> ClientPorts {
    let port = |port: i32| u16::try_from(port).unwrap_or(0);
    ClientPorts { plain: port(settings.conf.client_port), secure: port(settings.conf.secure_client_port) }
}

fn decode(ping: &[u8]) -> BTreeMap<i64, ClientPorts> {
    let mut numbers =
        session_pairs(ping).filter(|(key, _)| *key == PingKey::MemberPorts.id()).map(|(_, number)| number);
    let entry = || {
        let (high, low, ports) = (numbers.next()?, numbers.next()?, numbers.next()?);
        let ports = ClientPorts { plain: ports as u16, secure: (ports >> 16) as u16 };
        Some((i64::from(high) << 32 | i64::from(low as u32), ports))
    };
    std::iter::from_fn(entry).collect()
}

impl MemberPorts {
    pub(super) fn new(settings: &Settings) -> MemberPorts {
        MemberPorts([(settings.me.0, own_ports(settings))].into())
    }

    pub(crate) fn table(&self) -> &BTreeMap<i64, ClientPorts> {
        &self.0
    }

    /// The table as pairs for a PING.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (SessionId, i32)> {
        let numbers = self.0.iter().flat_map(|(sid, ports)| {
            [(sid >> 32) as i32, *sid as i32, i32::from(ports.secure) << 16 | i32::from(ports.plain)]
        });
        numbers.map(|number| (PingKey::MemberPorts.id(), number))
    }

    /// On a learner: takes the table in a leader's PING. False if there is none.
    pub(crate) fn on_leader_ping(&mut self, settings: &Settings, ping: &[u8]) -> bool {
        let table = decode(ping);
        if table.is_empty() {
            return false;
        }
        self.0 = table;
        self.0.insert(settings.me.0, own_ports(settings));
        true
    }

    /// On a leader or an observer master: learns from a learner's table. True if the learner must be sent the result.
    pub(super) fn on_learner_ping(&mut self, learner: Sid, ping: &[u8], members: &MemberList) -> bool {
        let theirs = decode(ping);
        if !theirs.contains_key(&learner.0) || members.get(learner).is_none() {
            return false;
        }
        self.0.remove(&learner.0);
        for (sid, ports) in theirs.iter().filter(|(sid, _)| members.get(Sid(**sid)).is_some()) {
            self.0.entry(*sid).or_insert(*ports);
        }
        self.0.iter().any(|(sid, ports)| theirs.get(sid) != Some(ports))
    }
}
