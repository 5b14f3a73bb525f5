//! The causes that `status` names, from the `Vitals` of all servers. No I/O.
//!
//! A fault goes into the server's row, and degrades the ensemble. A note explains or warns, and leaves the exit code alone.

mod disks;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::divergence::{Divergence, differing_digest};
use super::status::{Health, NodeState, Row, Status, add_remark, duration};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::clock::unix_seconds;
use crate::base::finding::{Finding, Severity};
use crate::hosts::agent::{Charset, Mode, Srvr, is_apache};
use crate::identity::databases::INCOMPLETE_CAUSES;
use zkctl_proto::format::files::UNTRUSTED;
use zkctl_proto::limits::JUTE_MAX_BUFFER;
use zkctl_proto::time::rfc3339;
use zkctl_proto::vitals::{
    CrowdedAddress, ExpiringClient, FailingClient, HighCounter, LargeItem, LargeKind, Vitals, is_near_buffer,
};

/// An older election is not mentioned.
const RECENT_MS: u64 = 10 * 60 * 1000;
/// A leader that stepped down longer before an election is not taken for its cause.
const ELECTION_MS_MAX: u64 = 5000;
const SEE_LOGS: &str = "for the reason, see the servers' logs from that time";
const DIVERGED: &str = "see \"A server's data has diverged\" in docs/operating/disaster-recovery.md";

/// What is known of one server.
#[derive(Default)]
pub(crate) struct ExaminedServer {
    /// The name of its row.
    pub(crate) name: String,
    pub(crate) srvr: Option<Srvr>,
    pub(crate) vitals: Vitals,
    /// As an Apache server has reported it.
    pub(crate) charset: Option<Charset>,
    /// The command that deletes its old snapshots and logs. `None` without an inventory, or if its host has no binary for that.
    pub(crate) purge: Option<Advice>,
    /// The command that makes it the leader. `None` without an inventory, or if it cannot take the leadership in that way.
    pub(crate) lead: Option<Advice>,
}

impl ExaminedServer {
    /// Whether the two are known to compute different digests for a path that is not ASCII.
    fn has_other_charset_than(&self, other: &ExaminedServer) -> bool {
        let charset = |server: &ExaminedServer| match is_apache(server.srvr.as_ref()?) {
            true => server.charset.clone(),
            false => Some(Charset::utf8()),
        };
        charset(self).zip(charset(other)).is_some_and(|(own, other)| own != other)
    }
}

/// Adds the faults to the status, and returns the notes. `counted` are the divergences that numbers of znodes have proven.
pub(crate) fn explain(
    status: &mut Status,
    servers: &[ExaminedServer],
    counted: Vec<Divergence>,
) -> Vec<String> {
    let divergences = if counted.is_empty() { by_digests(servers) } else { counted };
    let charsets = unequal_charsets(servers).filter(|_| divergences.is_empty());
    let are_mismatches_explained = !divergences.is_empty() || charsets.is_some();
    let mut notes = Vec::new();
    for server in servers {
        if let Some(finding) = divergence_of(server, &divergences) {
            add_fault(status, &server.name, &finding);
        }
        if let Some(undersized) = server.vitals.undersized {
            let what = format!("it was started with too little memory: {undersized}");
            let fix = "give it as much memory as the other servers, and raise zkctl.treeLimitMb if it is set";
            add_fault(status, &server.name, &Finding::warning(what, fix));
        }
        let own = disks::little_space(server)
            .into_iter()
            .chain(disks::slow_disk(server, servers, &status.nodes))
            .chain(notes_of(server, are_mismatches_explained))
            .chain(why_no_vote(server, servers, &status.nodes));
        notes.extend(own.map(|note| format!("{}: {note}", server.name)));
    }
    let of_all = charsets
        .into_iter()
        .chain(large_items(servers))
        .chain(high_counters(servers))
        .chain(unequal_buffers(servers))
        .chain(expiring_certificates(servers))
        .chain(election(servers));
    notes.extend(of_all.map(|note| note.to_string()));
    notes
}

pub(crate) fn add_fault(status: &mut Status, node: &str, finding: &Finding) {
    let Some(row) = status.nodes.iter_mut().find(|row| row.node == node) else { return };
    add_remark(row, &finding.to_string());
    degrade(status);
}

/// Adds what the search for a second ensemble has found to the summary.
pub(crate) fn add_danger(status: &mut Status, second_ensemble: Option<Finding>) {
    let Some(finding) = second_ensemble else { return };
    if finding.severity == Severity::Error {
        degrade(status);
        status.summary += &format!("\nDANGER: {finding}");
    } else {
        status.summary += &format!("\n{finding}");
    }
}

pub(crate) fn degrade(status: &mut Status) {
    if status.health == Health::Healthy {
        status.health = Health::Degraded;
        status.summary = status.summary.replacen("healthy", "degraded", 1);
    }
}

fn pairs(servers: &[ExaminedServer]) -> impl Iterator<Item = (&ExaminedServer, &ExaminedServer)> {
    servers.iter().enumerate().flat_map(|(at, one)| servers[at + 1..].iter().map(move |other| (one, other)))
}

fn by_digests(servers: &[ExaminedServer]) -> Vec<Divergence> {
    let divergence = |(one, other): (&ExaminedServer, &ExaminedServer)| {
        let zxid = differing_digest(&one.vitals.digests, &other.vitals.digests)?;
        let proof = format!("at zxid {zxid:#x}, {} and {} have different digests", one.name, other.name);
        Some(Divergence { servers: [one.name.clone(), other.name.clone()], proof })
    };
    pairs(servers).filter(|(one, other)| !one.has_other_charset_than(other)).filter_map(divergence).collect()
}

/// The note for digests that differ between servers whose digests cannot be compared.
fn unequal_charsets(servers: &[ExaminedServer]) -> Option<Finding> {
    let differ = |(one, other): &(&ExaminedServer, &ExaminedServer)| {
        one.vitals.doubtful_mismatches + other.vitals.doubtful_mismatches > 0
            || differing_digest(&one.vitals.digests, &other.vitals.digests).is_some()
    };
    pairs(servers).filter(|(one, other)| one.has_other_charset_than(other)).find(differ)?;
    let lacks_utf8 =
        |server: &&ExaminedServer| server.charset.as_ref().is_some_and(|it| *it != Charset::utf8());
    let names: Vec<&str> = servers.iter().filter(lacks_utf8).map(|server| server.name.as_str()).collect();
    let what = format!(
        "the servers' digests differ, but that does not show a divergence: Java runs without a UTF-8 locale on {}, and so \
         computes another digest for each path that is not ASCII",
        names.join(", ")
    );
    Some(Finding::warning(what, compare_two()))
}

fn compare_two() -> Advice {
    advice!("`{}` compares two servers", zkctl!("data", "diff", "zk://ONE:2181/", "zk://OTHER:2181/"))
}

/// Of two servers that differ, the one that differs from more others gets the finding, or both do.
fn divergence_of(server: &ExaminedServer, all: &[Divergence]) -> Option<Finding> {
    if server.vitals.has_diverged {
        return Some(Finding::warning("its znodes differ from the leader's", DIVERGED));
    }
    let count = |name: &String| all.iter().filter(|pair| pair.servers.contains(name)).count();
    let is_own = |pair: &&Divergence| {
        pair.servers.contains(&server.name)
            && pair.servers.iter().all(|name| count(name) <= count(&server.name))
    };
    Some(Finding::warning(format!("the servers have diverged: {}", all.iter().find(is_own)?.proof), DIVERGED))
}

fn notes_of(server: &ExaminedServer, are_mismatches_explained: bool) -> Vec<Finding> {
    let (vitals, mut notes) = (&server.vitals, Vec::new());
    if vitals.doubtful_mismatches > 0 && !are_mismatches_explained {
        let what = format!(
            "it has counted {} digest mismatches, but Apache ZooKeeper can report \
             mismatches even when all znodes are identical",
            vitals.doubtful_mismatches
        );
        notes.push(Finding::warning(what, compare_two()));
    }
    for CrowdedAddress { address, limit } in &vitals.crowded {
        let address = address.as_deref().unwrap_or("one address");
        let what = format!(
            "{address} has reached maxClientCnxns={limit}, so further \
             connections from that address are refused"
        );
        notes.push(Finding::warning(
            what,
            "`ss -tnp` on that client's host shows which program holds the connections; \
             fix that program, or raise the limit",
        ));
    }
    for FailingClient { address, requests, last_error } in &vitals.failing {
        let client = address.as_deref().unwrap_or("one client");
        let what =
            format!("the last {requests} requests of {client} have all failed, the latest with {last_error}");
        notes.push(Finding::warning(
            what,
            advice!("`{}` shows its requests", zkctl!("top", "--sort", "failed")),
        ));
    }
    notes
}

/// The note for a running server whose database keeps it from voting. `rows` are those of `all` servers.
fn why_no_vote(server: &ExaminedServer, all: &[ExaminedServer], rows: &[Row]) -> Option<Finding> {
    const RECOVERY: &str = "see docs/operating/disaster-recovery.md";
    if server.srvr.is_some() {
        return None;
    }
    let vitals = &server.vitals;
    let has_leader = rows.iter().any(|row| row.writes == Some(true));
    let accept = format!("remove version-2/{UNTRUSTED} from this server's dataDir, and restart the server");
    if let Some(awaited) = vitals.copy_waits_for.as_ref().filter(|awaited| !awaited.is_empty() && !has_leader)
    {
        let name = |sid: &i64| match rows.iter().find(|row| row.id == *sid) {
            Some(row) => format!("server {sid} ({})", row.node),
            None => format!("server {sid}"),
        };
        let names = awaited.iter().map(name).collect::<Vec<_>>().join(" and ");
        let what = format!("its database is a copy, and it waits for {names}, where later writes may be");
        let fix = format!(
            "start or repair what it waits for. To accept the loss of those writes instead, {accept}"
        );
        return Some(Finding::warning(what, fix));
    }
    let state = match (vitals.is_empty, vitals.is_incomplete) {
        (true, _) => "it has no database",
        (false, true) => "its database is incomplete",
        (false, false) => return None,
    };
    let what = format!("{state}, so it does not vote until it has received a leader's database");
    let is_any_down = rows.iter().any(|row| !matches!(row.state, NodeState::Serving | NodeState::NoQuorum));
    let fix = if has_leader {
        String::new()
    } else if is_any_down {
        format!("start the voters that are down; if their data is lost too, {RECOVERY}")
    } else if let Some(step) = step_for_empty_servers(all).filter(|_| vitals.is_empty) {
        step
    } else if vitals.is_empty || vitals.copy_waits_for.is_some() {
        format!("if too few voters have a database, {RECOVERY}")
    } else {
        return Some(Finding::warning(
            format!("{what}. {INCOMPLETE_CAUSES}"),
            format!("if all voters run, and too few have a complete database, accept the loss: {accept}"),
        ));
    };
    Some(Finding::warning(what, fix))
}

/// How empty servers come to elect a server that has a database. `None` while a database is incomplete: its server does not vote, so
/// the empty servers could elect one of their own.
fn step_for_empty_servers(all: &[ExaminedServer]) -> Option<String> {
    let holders: Vec<&str> =
        all.iter().filter(|server| !server.vitals.is_empty).map(|server| server.name.as_str()).collect();
    let can_vote = !holders.is_empty() && all.iter().all(|server| !server.vitals.is_incomplete);
    can_vote.then(|| {
        format!(
            "to go on with the data of {0}, and accept the loss of any later writes, keep {0} running. Then, on one empty \
             server at a time until a leader is elected, create the empty file `initialize` in dataDir and restart the server",
            holders.join(" and ")
        )
    })
}

/// All servers have the same tree, so each item is named once, with the lowest limit.
fn large_items(servers: &[ExaminedServer]) -> Vec<Finding> {
    let lowest = servers.iter().filter_map(|server| server.vitals.max_buffer).min();
    let (limit, setting) = lowest
        .map_or((JUTE_MAX_BUFFER as u64, "the default jute.maxbuffer"), |bytes| (bytes, "jute.maxbuffer"));
    let mut largest = BTreeMap::<_, u64>::new();
    for LargeItem { kind, bytes, path } in servers.iter().flat_map(|server| &server.vitals.large) {
        let known = largest.entry((*kind, path.as_deref())).or_default();
        *known = (*known).max(*bytes);
    }
    let note = |((kind, path), bytes): ((LargeKind, Option<&str>), u64)| {
        let znode = path.unwrap_or("a protected znode");
        let (subject, effect) = match kind {
            LargeKind::Value => (format!("the value of {znode} has"), "writes fail"),
            LargeKind::ChildList => (format!("the child list of {znode} has"), "Java clients cannot read it"),
            LargeKind::Write => {
                ("the largest write that the current leader has proposed was".to_owned(), "writes fail")
            }
            LargeKind::Answer => (
                "a value or child list returned to a client had a size of".to_owned(),
                "Java clients cannot read it",
            ),
        };
        let what = format!(
            "{subject} {} KB, {} % of {setting}; beyond that limit, {effect}",
            bytes >> 10,
            bytes * 100 / limit.max(1)
        );
        Finding::warning(what, advice!("`{}` names all such znodes that exist now", zkctl!("data", "du")))
    };
    largest.into_iter().filter(|(_, bytes)| is_near_buffer(*bytes, limit)).map(note).collect()
}

/// Each znode is named once, with the highest counter that a server has reported.
fn high_counters(servers: &[ExaminedServer]) -> Vec<Finding> {
    let mut highest = BTreeMap::<_, i32>::new();
    for HighCounter { next, path } in servers.iter().flat_map(|server| &server.vitals.high_counters) {
        let known = highest.entry(path.as_deref()).or_default();
        *known = (*known).max(*next);
    }
    let note = |(path, next): (Option<&str>, i32)| {
        let what = format!(
            "the sequence counter of {} is at {next}, {:.0} % of its range; at the end of that range, sequential \
             creates repeat a number or fail",
            path.unwrap_or("a protected znode"),
            f64::from(next) * 100.0 / f64::from(i32::MAX)
        );
        Finding::warning(
            what,
            "stop the application that uses the znode, and delete and create the znode again",
        )
    };
    highest.into_iter().map(note).collect()
}

/// Each certificate is named once, to whichever servers its clients are connected.
fn expiring_certificates(servers: &[ExaminedServer]) -> Vec<Finding> {
    let all: BTreeSet<&ExpiringClient> = servers.iter().flat_map(|server| &server.vitals.expiring).collect();
    let note = |ExpiringClient { expires, subject }: &ExpiringClient| {
        let client =
            subject.as_ref().map_or("a connected client".into(), |it| format!("the connected client {it}"));
        let what = format!(
            "the certificate of {client} {}; with an expired certificate, the client cannot reconnect",
            expiry_text(*expires)
        );
        let fix = advice!(
            "give the client a new certificate, and restart it; `{}` lists all such clients",
            zkctl!("tls", "check")
        );
        Finding::warning(what, fix)
    };
    all.into_iter().map(note).collect()
}

/// Says when a certificate expires or has expired, given that time in seconds since 1970.
pub fn expiry_text(expires: u64) -> String {
    match expires.checked_sub(unix_seconds()) {
        Some(left) => format!("expires in {} ({})", duration(left * 1000), rfc3339(expires)),
        None => format!("has expired ({})", rfc3339(expires)),
    }
}

fn unequal_buffers(servers: &[ExaminedServer]) -> Option<Finding> {
    let known = || servers.iter().filter_map(|server| Some((&server.name, server.vitals.max_buffer?)));
    let values: Vec<String> = known().map(|(name, bytes)| format!("{name} has {bytes}")).collect();
    let what = format!(
        "jute.maxbuffer differs ({}), so a large write succeeds or fails \
         depending on the server that receives it",
        values.join(", ")
    );
    let differs = known().map(|(_, bytes)| bytes).collect::<BTreeSet<_>>().len() > 1;
    differs.then(|| Finding::warning(what, "give all servers the highest value"))
}

fn leader_and_epoch(servers: &[ExaminedServer]) -> Option<(&ExaminedServer, u64)> {
    let leader =
        servers.iter().find(|server| server.srvr.as_ref().is_some_and(|srvr| srvr.mode == Mode::Leader))?;
    let zxid = u64::from_str_radix(leader.srvr.as_ref()?.zxid.trim_start_matches("0x"), 16).ok()?;
    Some((leader, zxid >> 32))
}

/// The note for a leader that does not tell when it was elected, and whose first follower joined it `ago_ms` ago.
pub(crate) fn likely_election(servers: &[ExaminedServer], ago_ms: u64) -> Option<String> {
    let (leader, epoch) = leader_and_epoch(servers)?;
    let what = format!(
        "{} was elected {} ago (inferred from when its followers connected; they may only have reconnected)",
        leader.name,
        duration(ago_ms)
    );
    let is_news = leader.vitals.election.is_none() && epoch > 1 && ago_ms < RECENT_MS;
    is_news.then(|| Finding::warning(what, SEE_LOGS).to_string())
}

fn election(servers: &[ExaminedServer]) -> Option<Finding> {
    let (leader, epoch) = leader_and_epoch(servers)?;
    let ago_ms = leader.vitals.election.as_ref().filter(|election| election.ago_ms < RECENT_MS)?.ago_ms;
    // A server that has joined much later lost its leader for a reason of its own.
    let witness = |server: &ExaminedServer| {
        let election =
            server.vitals.election.as_ref().filter(|election| election.ago_ms.abs_diff(ago_ms) < 2000)?;
        Some(format!("{} says: {}", server.name, election.reason.as_ref()?))
    };
    // The followers only see the connection end, so the former leader knows best. It stepped down just before the election.
    let former_leader = |server: &ExaminedServer| {
        let step = server.vitals.stepped_down.as_ref()?;
        let is_cause = (ago_ms.saturating_sub(500)..ago_ms + ELECTION_MS_MAX).contains(&step.ago_ms);
        let reason = step.reason.as_ref().filter(|_| is_cause)?;
        Some((step.ago_ms, format!("{} led before, and says: {reason}", server.name)))
    };
    let reason = servers.iter().filter_map(former_leader).min().map(|(_, reason)| reason);
    let reason = reason.or_else(|| std::iter::once(leader).chain(servers).find_map(witness));
    let what = format!("{} was elected {} ago", leader.name, duration(ago_ms));
    match reason {
        Some(reason) => Some(Finding::warning(format!("{what} ({reason})"), "")),
        // The first election founds the ensemble.
        None if epoch <= 1 => None,
        None if servers.iter().all(|server| server.vitals.started_ms > 0) => {
            Some(Finding::warning(format!("{what}, after the servers had started"), ""))
        }
        None => Some(Finding::warning(what, SEE_LOGS)),
    }
}
