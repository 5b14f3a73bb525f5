//! Finds the named addresses that lead to several servers: a load balancer, or a DNS name with an address for each server.
//!
//! A probe makes several connections, so at such an address its facts are not one server's. Only the member list is used, and the
//! members are asked at their own addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::probe::{Probe, SESSION_STEP_TIMEOUT, close, probe};
use super::{Asked, Login, Memory, Origin};
use crate::hosts::agent::protocol::Answer;
use crate::hosts::agent::{Mode, answer_to_srvr};
use crate::hosts::facts::ANSWER_TIMEOUT;
use crate::runner::job::in_order;
use zkctl_proto::config::{HostPort, Member};
use zkctl_proto::wire::words::Word;

/// The number of answers in a row that must fit one server to show that there is only one. A balancer that chooses at random between a leader
/// and a follower passes in one of 65,000 runs.
const FITTING: usize = 16;
/// The number of answers that must differ from the one before to show several servers. An election causes fewer.
const MISFITS: usize = 4;
/// How often a shared address is probed again, because a probe has reached a server that opens no session.
const PROBES_MAX: usize = 3;

/// A named address, and one of the several addresses to which its host resolves.
pub(super) type Resolved = (HostPort, HostPort);

/// Leaves out a host with one address for IPv4 and one for IPv6, such as `localhost`.
pub(super) async fn resolve(named: &[HostPort]) -> Vec<Resolved> {
    let mut tasks = JoinSet::new();
    for (place, name) in named.iter().cloned().enumerate() {
        tasks.spawn(async move {
            let found = timeout(ANSWER_TIMEOUT, lookup_host((name.host.clone(), name.port))).await;
            let all = found.into_iter().flatten().flatten().map(|address| address.ip());
            let (v4, v6): (BTreeSet<IpAddr>, _) = all.partition(IpAddr::is_ipv4);
            let several = [v4, v6].into_iter().find(|family| family.len() > 1).unwrap_or_default();
            let pair = |ip: IpAddr| (name.clone(), HostPort { host: ip.to_string(), port: name.port });
            (place, Vec::from_iter(several.into_iter().map(pair)))
        });
    }
    in_order(tasks).await.concat()
}

/// Gives each named address that leads to several servers the origin `Shared`, and drops the facts that need one server.
pub(super) async fn mark(
    all: &mut [Asked],
    resolved: &[Resolved],
    memory: &mut Memory,
    login: &Arc<Login>,
    writes: bool,
) {
    let (mut shared, mut tasks) = (Vec::new(), JoinSet::new());
    for (at, asked) in all.iter().enumerate().filter(|(_, asked)| asked.origin == Origin::Named) {
        let behind =
            all.iter().filter(|other| resolved.contains(&(asked.address.clone(), other.address.clone())));
        let ids: Vec<Option<u8>> = behind.map(|other| other.probe.id).collect();
        if ids.iter().any(Option::is_some) {
            shared.extend(ids.iter().any(|id| *id != asked.probe.id).then_some(at));
        } else if needs_samples(asked) && !memory.unshared.contains(&(asked.address.clone(), asked.probe.id))
        {
            let (address, first, login) =
                (asked.address.clone(), asked.probe.answer.clone(), Arc::clone(login));
            tasks.spawn(async move { (at, misfits(&address, first, &login).await) });
        }
    }
    for (at, misfits) in tasks.join_all().await {
        let asked = &mut all[at];
        match misfits {
            0 => memory.unshared.push((asked.address.clone(), asked.probe.id)),
            // The server has changed its role since the probe began.
            1..MISFITS => probe_again(asked, login, writes).await,
            _ => {
                for _ in 0..PROBES_MAX {
                    if asked.probe.id.is_none() {
                        probe_again(asked, login, writes).await;
                    }
                }
                shared.push(at);
            }
        }
    }
    for at in shared {
        let asked = &mut all[at];
        let Probe { answer, list, write, denies_access, session, .. } = std::mem::take(&mut asked.probe);
        asked.probe = Probe { answer, list, write, denies_access, session, ..Probe::default() };
        asked.origin = Origin::Shared;
        memory.addresses.retain(|_, address| *address != asked.address);
    }
}

async fn probe_again(asked: &mut Asked, login: &Login, writes: bool) {
    if let Some(session) = asked.probe.session.take() {
        close(session).await;
    }
    asked.probe = probe(&asked.address, login, writes).await;
}

/// Whether a member of an ensemble has answered at an address that the member list does not give to any member.
fn needs_samples(Asked { address, probe, .. }: &Asked) -> bool {
    let listens_there = |member: &Member| {
        let mut ports = member.client.iter().chain(&member.secure_client);
        ports.any(|own| {
            own.port == address.port && [&own.host, &member.address().host].contains(&&address.host)
        })
    };
    match &probe.answer {
        Answer::Serving(srvr) if srvr.mode == Mode::Standalone => false,
        Answer::Serving(_) | Answer::NotServing => {
            !probe.list.iter().flat_map(|list| &list.members).any(listens_there)
        }
        _ => false,
    }
}

/// Repeats `srvr`, and counts the answers that the server of the answer before would not have given, up to `MISFITS`.
async fn misfits(address: &HostPort, mut last: Answer, login: &Login) -> usize {
    let (begun, mut fitting, mut misfits) = (Instant::now(), 0, 0);
    for _ in 0..FITTING * MISFITS {
        if fitting == FITTING || misfits == MISFITS || begun.elapsed() > SESSION_STEP_TIMEOUT {
            break;
        }
        let answer = answer_to_srvr(login.word(address, Word::Srvr.text(), ANSWER_TIMEOUT).await);
        let fits = match (&last, &answer) {
            (Answer::Serving(last), Answer::Serving(next)) => {
                last.mode == next.mode && last.received <= next.received
            }
            (_, Answer::Serving(_) | Answer::NotServing) => last == answer,
            // One server closes connections too, at maxClientCnxns.
            _ => {
                fitting += 1;
                continue;
            }
        };
        (fitting, misfits) = if fits { (fitting + 1, misfits) } else { (0, misfits + 1) };
        last = answer;
    }
    misfits
}
