//! An ensemble that is known only by client ports (`--server`): no inventory, ssh or agent.
//!
//! The members are those of `/zookeeper/config`. Which of them a server is, the first byte of its session ids tells.

mod causes;
mod kinship;
mod probe;
mod shared;
mod unlisted;
mod verdict;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinSet;

use crate::base::failure::Failure;
use crate::base::support::locked;
use crate::features::inspect::fan_out::known_word;
use crate::hosts::agent::Mode;
use crate::hosts::agent::protocol::Answer;
use crate::inventory::is_wildcard;
use crate::planner::status::Status;
use crate::runner::job::{NodeReply, in_order};
use kinship::{are_alike, are_one_ensemble};
use probe::{Probe, probe};
use zkctl_client::{Sasl, Tls};
use zkctl_proto::config::{HostPort, Member, MemberList};
use zkctl_proto::ids::Sid;
use zkctl_proto::vitals::{ClientPorts, Vitals};
use zkctl_proto::wire::words::{Word, refusal};

/// How long a server may take to answer the word of `zkctl words`.
const WORD_TIMEOUT: Duration = Duration::from_secs(5);
/// How a port that takes only TLS begins its answer to plaintext.
const TLS_ALERT: char = '\x15';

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
    /// `--server` names it, and connections to it reach different servers.
    Shared,
    /// Another address behind a named one. It gets a row only as the address of a listed member.
    Alias,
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
    /// What zkctl's servers have told of each other, by id.
    ports: BTreeMap<i64, ClientPorts>,
    /// The named addresses that were shown to lead to one server, with that server's id at the time.
    unshared: Vec<(HostPort, Option<u8>)>,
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

    /// The member list of the last survey, and the server that has told it.
    pub(crate) fn member_list(&self) -> Option<(MemberList, HostPort)> {
        locked(&self.memory).list.clone()
    }

    /// Sends a four-letter word to the named servers.
    pub async fn words(&self, word: &str) -> Result<Vec<NodeReply<String>>, Failure> {
        let word = known_word(word)?;
        let answers = ask_word(&self.named, &self.login, word, WORD_TIMEOUT).await;
        let reply = |(address, answer): (&HostPort, Result<String, String>)| {
            let result = answer.and_then(|text| match text {
                _ if text == refusal(word) => {
                    Err(format!("its 4lw.commands.whitelist lacks {}", word.text()))
                }
                _ if text.is_empty() && word != Word::Hash || text.starts_with(TLS_ALERT) => Err(
                    "the server has closed the connection; its port may need TLS, or maxClientCnxns may have been reached"
                        .into(),
                ),
                _ => Ok(text),
            });
            NodeReply { node: address.to_string(), result }
        };
        Ok(self.named.iter().zip(answers).map(reply).collect())
    }

    /// Like `examine`, without the notes.
    pub async fn survey(&self, writes: bool) -> Survey {
        self.examine(writes).await.0
    }

    /// Asks the named servers, and then the members that they name. With `writes`, each is asked to acknowledge a write that
    /// changes nothing. Also returns causes and warnings that do not change the health.
    pub async fn examine(&self, writes: bool) -> (Survey, Vec<String>) {
        let mut memory = locked(&self.memory).clone();
        let named = self.named.iter().cloned().map(|address| (address, Origin::Named));
        let mut all = Vec::new();
        let resolved = shared::resolve(&self.named).await;
        let aliases = resolved.iter().map(|(_, address)| (address.clone(), Origin::Alias));
        self.ask(&mut all, named.chain(self.members(&memory)).chain(aliases).collect(), writes).await;
        shared::mark(&mut all, &resolved, &mut memory, &self.login, writes).await;
        if let Some(source) = choose_ensemble(&mut all, &memory).await {
            memory.list = all[source].probe.list.clone().map(|list| (list, all[source].address.clone()));
            kinship::lend_list(&mut all, source, 0).await;
            memory.learn(&all);
            let known = all.len();
            self.ask(&mut all, self.members(&memory), writes).await;
            for at in known..all.len() {
                all[at].probe.is_foreign = all[at].probe.list.is_some()
                    && !are_one_ensemble(&all[source].probe, &all[at].probe).await;
            }
            kinship::lend_list(&mut all, source, known).await;
            memory.learn(&all);
        } else if memory.list.is_none() {
            unlisted::find_members(&mut all, &resolved).await;
        }
        causes::ask_charsets(&mut all).await;
        let sessions = all.iter_mut().filter_map(|asked| asked.probe.session.take());
        sessions.map(probe::close).collect::<JoinSet<()>>().join_all().await;
        let list = memory.list.as_ref().map(|(list, _)| list);
        let mut survey = verdict::survey(self.name(), list, &self.members(&memory), &all);
        let notes = causes::explain(&mut survey.status, &all, &self.login).await;
        *locked(&self.memory) = memory;
        (survey, notes)
    }

    /// Asks those of the `wanted` addresses at once that are not in `all` yet.
    async fn ask(&self, all: &mut Vec<Asked>, wanted: Vec<(HostPort, Origin)>, writes: bool) {
        let (mut tasks, mut addresses) =
            (JoinSet::new(), Vec::from_iter(all.iter().map(|asked| asked.address.clone())));
        for (place, (address, origin)) in wanted.into_iter().enumerate() {
            if !addresses.contains(&address) {
                addresses.push(address.clone());
                let login = Arc::clone(&self.login);
                tasks.spawn(async move {
                    (place, Asked { probe: probe(&address, &login, writes).await, address, origin })
                });
            }
        }
        all.extend(in_order(tasks).await);
    }

    /// Where to ask each member for which there is an address.
    fn members(&self, memory: &Memory) -> Vec<(HostPort, Origin)> {
        let Some((list, source)) = &memory.list else { return Vec::new() };
        let place = |member: &Member| match memory.addresses.get(&member.sid) {
            Some(known) => Some((known.clone(), Origin::Listed(member.sid))),
            None => address_of(&memory.with_told_ports(member), list, source, self.login.tls.is_some()),
        };
        list.members.iter().filter_map(place).collect()
    }
}

impl Memory {
    fn learn(&mut self, all: &[Asked]) {
        let Some((list, _)) = &self.list else { return };
        self.addresses.retain(|sid, _| list.get(*sid).is_some());
        for asked in all.iter().rev() {
            if let Some(sid) = member_of(list, &asked.probe) {
                self.addresses.insert(sid, asked.address.clone());
                // Behind a port mapping, as in Docker, the ports that the servers know are not the ones to connect to.
                let Vitals { own_ports, client_ports, .. } = &asked.probe.vitals;
                if [own_ports.plain, own_ports.secure].contains(&asked.address.port) {
                    self.ports.extend(client_ports);
                }
            }
        }
    }

    /// The member with the client ports that the list leaves out.
    fn with_told_ports(&self, member: &Member) -> Member {
        let (mut member, ports) =
            (member.clone(), self.ports.get(&member.sid.0).copied().unwrap_or_default());
        let at = |port: u16| (port > 0).then(|| HostPort { host: "0.0.0.0".into(), port });
        member.client = member.client.or(at(ports.plain));
        member.secure_client = member.secure_client.or(at(ports.secure));
        member
    }
}

/// Finds the ensemble to which most of the servers belong, or else the first one's, and marks the other servers as foreign.
/// Returns the position of one of its servers.
async fn choose_ensemble(all: &mut [Asked], memory: &Memory) -> Option<usize> {
    let is_known = |asked: &Asked| {
        let sid = memory.list.as_ref().and_then(|(list, _)| member_of(list, &asked.probe));
        sid.is_some_and(|sid| memory.addresses.get(&sid) == Some(&asked.address))
    };
    let mut ensembles: Vec<Vec<usize>> = Vec::new();
    'servers: for (at, asked) in all.iter().enumerate().filter(|(_, asked)| asked.probe.list.is_some()) {
        for ensemble in &mut ensembles {
            let first = &all[ensemble[0]];
            if is_known(first) && is_known(asked) || are_one_ensemble(&first.probe, &asked.probe).await {
                ensemble.push(at);
                continue 'servers;
            }
        }
        ensembles.push(vec![at]);
    }
    // A port that is only tried may be another ensemble's.
    ensembles.retain(|ensemble| ensemble.iter().any(|at| !matches!(all[*at].origin, Origin::Tried(_))));
    let chosen = ensembles.into_iter().rev().max_by_key(Vec::len).unwrap_or_default();
    for (at, asked) in all.iter_mut().enumerate() {
        let is_standalone =
            matches!(&asked.probe.answer, Answer::Serving(srvr) if srvr.mode == Mode::Standalone);
        asked.probe.is_foreign =
            !chosen.contains(&at) && (asked.probe.list.is_some() || is_standalone && !chosen.is_empty());
    }
    chosen.first().copied()
}

/// Sends a word to servers at once.
async fn ask_word(
    servers: &[HostPort],
    login: &Login,
    word: Word,
    within: Duration,
) -> Vec<Result<String, String>> {
    let mut tasks = JoinSet::new();
    for (place, address) in servers.iter().cloned().enumerate() {
        let login = login.clone();
        tasks.spawn(async move {
            (place, login.word(&address, word.text(), within).await.map_err(|why| why.to_string()))
        });
    }
    in_order(tasks).await
}

/// The member that a server has shown itself to be.
fn member_of(list: &MemberList, probe: &Probe) -> Option<Sid> {
    let id = probe
        .id
        .filter(|_| !probe.is_foreign && probe.list.as_ref().is_some_and(|own| are_alike(own, list)))?;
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
    let is_own = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let listed = member.secure_client.as_ref().filter(|_| tls).or(member.client.as_ref());
    let peer = &member.address().host;
    let host = listed.map(|place| &place.host).filter(|host| !is_wildcard(host)).unwrap_or(peer);
    // The loopback address in a list is that of the server's machine, not of this one.
    let is_relative = is_wildcard(host) || is_own(host) && !is_own(&source.host);
    let host = match is_relative {
        true if is_wildcard(peer) || is_own(peer) => source.host.clone(),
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
