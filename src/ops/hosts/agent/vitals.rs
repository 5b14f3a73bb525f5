//! Asks a server for its `Vitals`. Those of Apache ZooKeeper and of earlier releases are put together from four-letter words.

use std::collections::BTreeMap;
use std::fs;

use super::protocol::{Answer, NodeFacts, NodeSpec};
use super::{Mntr, Mode, Srvr, sockets, static_settings};
use zkctl_client::WordError;
use zkctl_proto::vitals::{
    CrowdedAddress, Election, LISTED_MAX, LargeItem, LargeKind, REQUEST, SLOW_WRITE_FROM_MS, SlowWrite,
    Vitals,
};
use zkctl_proto::wire::words::ServerReport;
use zkctl_reports::sessions;

/// The newest lines of `hash` that are kept. They span 128 txns each.
const DIGESTS_KEPT: usize = 64;

pub(crate) fn is_apache(srvr: &Srvr) -> bool {
    !srvr.version.contains("zkctl")
}

/// `answer` and `mntr` are what the server has said already, and `word` sends it a four-letter word.
pub(crate) async fn ask_vitals<F>(answer: &Answer, mntr: Mntr<'_>, word: impl Fn(&'static str) -> F) -> Vitals
where
    F: Future<Output = Result<String, WordError>>,
{
    let srvr = match answer {
        Answer::Serving(srvr) => Some(srvr),
        Answer::NotServing => None,
        _ => return Vitals::default(),
    };
    if !srvr.is_some_and(is_apache)
        && let Some(vitals) = Vitals::parse(&word(REQUEST).await.unwrap_or_default())
    {
        // The vitals of 0.6.0 lack this.
        return Vitals { is_disk_low: vitals.is_disk_low || is_disk_low(mntr), ..vitals };
    }
    let Some(srvr) = srvr else { return Vitals::default() };
    let mut vitals = of_metrics(srvr, mntr);
    if srvr.mode == Mode::Leader
        && let Ok(ServerReport { proposal_sizes: Some([.., bytes]), .. }) =
            ServerReport::parse(&word("srvr").await.unwrap_or_default())
    {
        vitals.large.push(LargeItem { kind: LargeKind::Write, bytes: bytes.max(0) as u64, path: None });
    }
    if is_apache(srvr) {
        vitals.digests = digests(&word("hash").await.unwrap_or_default());
    }
    let conf = word("conf").await.unwrap_or_default();
    let limit = conf.lines().find_map(|line| line.strip_prefix("maxClientCnxns=")?.trim().parse().ok());
    let limit = limit.unwrap_or(0);
    if (1..srvr.connections).contains(&limit) {
        let stat = word("stat").await.unwrap_or_default();
        let hosts =
            sessions::connections("", &stat).filter_map(|it| Some(it.address.rsplit_once(':')?.0.to_owned()));
        vitals.crowded = crowded(hosts, limit);
    }
    vitals
}

fn is_disk_low(mntr: Mntr<'_>) -> bool {
    mntr.text("disk_room") == Some("low")
}

fn of_metrics(srvr: &Srvr, mntr: Mntr<'_>) -> Vitals {
    let mismatches = mntr.number("digest_mismatches_count").unwrap_or(0);
    let answer = |bytes| LargeItem { kind: LargeKind::Answer, bytes, path: None };
    let slowest_ms = mntr.number("max_fsynctime").filter(|ms| *ms >= SLOW_WRITE_FROM_MS);
    Vitals {
        is_disk_full: mntr.text("disk_room") == Some("full"),
        is_disk_low: is_disk_low(mntr),
        slow_write: slowest_ms.map(|ms| SlowWrite { ms, is_recent: false }),
        has_diverged: mismatches > 0 && !is_apache(srvr),
        doubtful_mismatches: if is_apache(srvr) { mismatches } else { 0 },
        large: Vec::from_iter(mntr.number("max_client_response_size").map(answer)),
        election: mntr.number("leader_uptime").map(|ago_ms| Election { ago_ms, reason: None }),
        ..Vitals::default()
    }
}

fn digests(hash: &str) -> BTreeMap<u64, String> {
    let entry = |line: &str| {
        let (zxid, digest) = line.split_once(": ")?;
        Some((u64::from_str_radix(zxid, 16).ok()?, digest.to_owned()))
    };
    hash.lines().rev().filter_map(entry).take(DIGESTS_KEPT).collect()
}

/// `hosts` has the client's address of each connection.
fn crowded(hosts: impl Iterator<Item = String>, limit: u64) -> Vec<CrowdedAddress> {
    let mut counts = BTreeMap::<String, u64>::new();
    hosts.for_each(|host| *counts.entry(host).or_default() += 1);
    let full = counts.into_iter().filter(|(_, count)| *count >= limit).take(LISTED_MAX);
    full.map(|(host, _)| CrowdedAddress { address: Some(host), limit }).collect()
}

/// Adds what the server's host shows, whatever the whitelist is.
pub(super) fn complete_on_host(facts: &mut NodeFacts, node: &NodeSpec, port: u16) {
    if facts.process.is_none() {
        return;
    }
    let vitals = &mut facts.vitals;
    if vitals.election.is_none() {
        let written =
            fs::metadata(format!("{}/version-2/currentEpoch", node.data)).and_then(|file| file.modified());
        let ago = written.ok().and_then(|time| time.elapsed().ok());
        vitals.election = ago.map(|ago| Election { ago_ms: ago.as_millis() as u64, reason: None });
    }
    let limit =
        static_settings(facts.zoo_cfg.as_deref()).map_or(0, |config| u64::from(config.max_client_cnxns));
    let has_few = matches!(&facts.answer, Answer::Serving(srvr) if srvr.connections <= limit);
    if limit > 0 && !has_few && vitals.crowded.iter().all(|crowded| crowded.address.is_none()) {
        let found = crowded(sockets::clients_of(node, port).iter().map(ToString::to_string), limit);
        if !found.is_empty() {
            vitals.crowded = found;
        }
    }
}
