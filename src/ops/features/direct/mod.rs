//! An ensemble that is known only by client ports (`--server`): no inventory, ssh or agent.
//!
//! The members are those of `/zookeeper/config`. Which of them a server is, the first byte of its session ids tells.

mod probe;
mod verdict;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::task::JoinSet;

use crate::base::support::locked;
use crate::planner::status::Status;
use probe::{Probe, probe};
use zkctl_client::{Sasl, Tls};
use zkctl_proto::config::{HostPort, Member, MemberList};
use zkctl_proto::ids::Sid;

/// How to connect and authenticate to client ports.
#[derive(Clone, Default)]
pub struct Login {
    pub tls: Option<Tls>,
    /// The user's name, if it is known, and the authentication.
    pub sasl: Option<(Option<String>, Sasl)>,
    /// `SCHEME:CREDENTIALS` for `addauth`.
    pub identities: Vec<String>,
}

/// Why a server is asked at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// `--server` names it.
    Named,
    /// It is this member's by the member list, or the member has answered there.
    Listed(Sid),
    /// The list has no client port for this member, so that of a named server is tried on its host.
    Tried(Sid),
}

/// A server that was asked.
struct Asked {
    address: HostPort,
    origin: Origin,
    probe: Probe,
}

/// What earlier surveys have found. Without a quorum no server opens a session, so it cannot be found out again.
#[derive(Clone, Default)]
struct Memory {
    /// The member list, and the server that has told it.
    list: Option<(MemberList, HostPort)>,
    addresses: BTreeMap<Sid, HostPort>,
}

/// The state of an ensemble, and where its servers are.
pub struct Survey {
    pub status: Status,
    /// The client port of each row; `None` if it is not known.
    pub addresses: Vec<Option<(String, u16)>>,
}

pub struct Direct {
    named: Vec<HostPort>,
    pub login: Arc<Login>,
    memory: Mutex<Memory>,
}

impl Direct {
    pub fn new(servers: &[(String, u16)], login: Login) -> Direct {
        let named = servers.iter().cloned().map(|(host, port)| HostPort { host, port }).collect();
        Direct { named, login: Arc::new(login), memory: Mutex::default() }
    }

    /// What stands for the cluster's name: the first server.
    pub fn name(&self) -> String {
        self.named.first().map(ToString::to_string).unwrap_or_default()
    }

    /// Asks the named servers, and the other members as soon as one has told them. With `writes`, each is asked to acknowledge
    /// a write that changes nothing.
    pub async fn survey(&self, writes: bool) -> Survey {
        let mut memory = locked(&self.memory).clone();
        let (mut tasks, mut addresses, mut all) = (JoinSet::new(), Vec::new(), Vec::new());
        let named = self.named.iter().cloned().map(|address| (address, Origin::Named));
        let mut wanted: Vec<(HostPort, Origin)> = named.chain(self.members(&memory)).collect();
        let mut is_list_fresh = false;
        loop {
            for (address, origin) in wanted.drain(..) {
                if !addresses.contains(&address) {
                    let (place, login) = (addresses.len(), Arc::clone(&self.login));
                    addresses.push(address.clone());
                    tasks.spawn(async move {
                        (place, Asked { probe: probe(&address, &login, writes).await, address, origin })
                    });
                }
            }
            let Some(Ok((place, asked))) = tasks.join_next().await else { break };
            // A port that is only tried may be another ensemble's.
            let is_source = !is_list_fresh && !matches!(asked.origin, Origin::Tried(_));
            if let Some(list) = asked.probe.list.as_ref().filter(|_| is_source) {
                is_list_fresh = true;
                memory.addresses.retain(|sid, _| list.get(*sid).is_some());
                memory
                    .addresses
                    .extend(member_of(list, &asked.probe).map(|sid| (sid, asked.address.clone())));
                memory.list = Some((list.clone(), asked.address.clone()));
                wanted = self.members(&memory);
            }
            all.push((place, asked));
        }
        all.sort_by_key(|(place, _)| *place);
        let all: Vec<Asked> = all.into_iter().map(|(_, asked)| asked).collect();
        let list = memory.list.as_ref().map(|(list, _)| list);
        for asked in all.iter().rev() {
            if let Some(sid) = list.and_then(|list| member_of(list, &asked.probe)) {
                memory.addresses.insert(sid, asked.address.clone());
            }
        }
        let survey = verdict::survey(self.name(), list, &self.members(&memory), &all);
        *locked(&self.memory) = memory;
        survey
    }

    /// Where to ask each member for which there is an address.
    fn members(&self, memory: &Memory) -> Vec<(HostPort, Origin)> {
        let Some((list, source)) = &memory.list else { return Vec::new() };
        let place = |member: &Member| match memory.addresses.get(&member.sid) {
            Some(known) => Some((known.clone(), Origin::Listed(member.sid))),
            None => address_of(member, list, source, self.login.tls.is_some()),
        };
        list.members.iter().filter_map(place).collect()
    }
}

/// Whether two lists are of one ensemble. Hosts may differ: in containers, each server lists itself as 0.0.0.0.
fn is_same_ensemble(a: &MemberList, b: &MemberList) -> bool {
    let ports = |list: &MemberList| {
        list.members.iter().map(|member| (member.sid, member.address().quorum_port)).collect::<Vec<_>>()
    };
    ports(a) == ports(b)
}

/// The member that a server has shown itself to be.
fn member_of(list: &MemberList, probe: &Probe) -> Option<Sid> {
    let id = probe.id.filter(|_| probe.list.as_ref().is_some_and(|own| is_same_ensemble(own, list)))?;
    let mut fitting = list.members.iter().map(|member| member.sid).filter(|sid| sid.0 as u8 == id);
    fitting.next().filter(|_| fitting.next().is_none())
}

/// Where a member's clients connect, by the list that the server at `source` has told.
fn address_of(
    member: &Member,
    list: &MemberList,
    source: &HostPort,
    tls: bool,
) -> Option<(HostPort, Origin)> {
    let ip = |host: &str| host.parse::<IpAddr>().ok();
    let is_any = |host: &str| ip(host).is_some_and(|ip| ip.is_unspecified());
    let is_own = |host: &str| host == "localhost" || ip(host).is_some_and(|ip| ip.is_loopback());
    let listed = member.secure_client.as_ref().filter(|_| tls).or(member.client.as_ref());
    let peer = &member.address().host;
    let host = listed.map(|place| &place.host).filter(|host| !is_any(host)).unwrap_or(peer);
    // The loopback address in a list is that of the server's machine, not of this one.
    let is_relative = is_any(host) || is_own(host) && !is_own(&source.host);
    let host = match is_relative {
        true if is_any(peer) || is_own(peer) => source.host.clone(),
        true => peer.clone(),
        false => host.clone(),
    };
    match listed {
        // With TLS, the port for plaintext may be all that the list has.
        Some(place) if !tls || member.secure_client.is_some() => {
            Some((HostPort { host, port: place.port }, Origin::Listed(member.sid)))
        }
        _ if list.members.iter().filter(|other| other.address().host == *peer).count() == 1 => {
            Some((HostPort { host, port: source.port }, Origin::Tried(member.sid)))
        }
        _ => listed.map(|place| (HostPort { host, port: place.port }, Origin::Tried(member.sid))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_asked_where_the_list_says_or_else_at_the_named_port() {
        let (listed, tried) = (Origin::Listed(Sid(1)), Origin::Tried(Sid(1)));
        for (line, tls, place) in [
            ("a:1:2;2191", false, Some(("a:2191", listed))),
            ("a:1:2;b:2191", false, Some(("b:2191", listed))),
            ("a:1:2;127.0.0.1:2191", false, Some(("a:2191", listed))),
            ("127.0.0.1:1:2;2191", false, Some(("seed:2191", listed))),
            ("a:1:2;2191;2291", true, Some(("a:2291", listed))),
            ("a:1:2;2191", true, Some(("a:2181", tried))),
            ("a:1:2", false, Some(("a:2181", tried))),
            ("shared:1:2", false, None),
        ] {
            let text = format!("server.1={line}\nserver.2=shared:3:4\n");
            let list = MemberList::from_dynamic_text("list", &text).unwrap();
            let found =
                address_of(&list.members[0], &list, &HostPort { host: "seed".into(), port: 2181 }, tls);
            let found = found.map(|(address, origin)| (address.to_string(), origin));
            assert_eq!(found, place.map(|(address, origin)| (address.to_owned(), origin)), "{line}");
        }
    }
}
