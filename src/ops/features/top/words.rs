//! The load of a server that does not count for `top`, from two listings of its connections: `cons`, or `stat` without sessions.
//! If its whitelist has neither, `srvr` still tells the total.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::WatchedServer;
use super::view::{NodeLoad, Source};
use crate::hosts::agent::protocol::Request;
use zkctl_proto::top::{ClientLoad, ClientName, Counts, Holdings, ROWS_MAX, Report, largest};
use zkctl_proto::wire::order::Order;
use zkctl_proto::wire::words::{NOT_SERVING, ServerReport, Word, refusal};
use zkctl_reports::sessions::{Connection, Sessions};

/// Watches and ephemerals are listed again after this time, or after `HOLDINGS_PAUSE_FACTOR` times as long as it took: the lists can be long.
const HOLDINGS_INTERVAL: Duration = Duration::from_secs(10);
const HOLDINGS_PAUSE_FACTOR: u32 = 20;

/// What a server has listed.
pub(super) struct ConnectionListing {
    at: Instant,
    /// By address: the requests and events since the client connected.
    totals: BTreeMap<String, Counts>,
    pub(super) sessions: Vec<String>,
    held: HoldingsListing,
    /// Whether it lists its connections. If not, `totals` has one entry for all.
    has_clients: bool,
}

#[derive(Clone)]
struct HoldingsListing {
    until: Instant,
    rows: Vec<Holdings>,
    known: [bool; 2],
}

/// The answer to a word; `None` if the whitelist lacks it.
async fn list(remote: &WatchedServer, word: Word) -> Result<Option<String>, String> {
    if let Some(agent) = remote.control()
        && let Ok(text) =
            agent.text(|node| Request::Order { node, order: Order::List(word).to_string() }).await
    {
        return Ok(serde_json::from_str(&text).ok());
    }
    match remote.word(word).await? {
        text if text == NOT_SERVING => Err("it does not serve clients".into()),
        text if text == refusal(word) => Ok(None),
        // `cons` lists at least the connection that asks.
        text if word == Word::Cons && remote.agent().is_none() && !text.contains("](") => Err(
            "its port does not answer `cons` like a ZooKeeper server; `zkctl status --server` shows details"
                .into(),
        ),
        text => Ok(Some(text)),
    }
}

fn name(connection: &Connection) -> ClientName {
    let session = connection.session.clone().unwrap_or_default();
    ClientName { address: connection.address.clone(), session, identity: String::new() }
}

fn connections(cons: &str, watches: &str, ephemerals: &str) -> Vec<Connection> {
    let mut all = Sessions::default();
    all.add("", cons, watches, ephemerals);
    all.connections
}

/// Without `cons` no session can be matched with its connection, so nothing is listed.
async fn held(remote: &WatchedServer, cons: Option<&str>) -> Result<HoldingsListing, String> {
    let begun = Instant::now();
    let Some(cons) = cons else {
        return Ok(HoldingsListing { until: begun, rows: Vec::new(), known: [false; 2] });
    };
    let (watches, dump) = tokio::try_join!(list(remote, Word::Wchc), list(remote, Word::Dump))?;
    let known = [watches.is_some(), dump.is_some()];
    let all = connections(cons, &watches.unwrap_or_default(), &dump.unwrap_or_default());
    let row = |of: &Connection| Holdings {
        name: name(of),
        watches: of.watches.count as u64,
        ephemerals: of.ephemerals.count as u64,
    };
    let rows = largest(all.iter().map(row).collect(), ROWS_MAX, |row| [row.watches, row.ephemerals]);
    Ok(HoldingsListing {
        until: Instant::now() + HOLDINGS_INTERVAL.max(begun.elapsed() * HOLDINGS_PAUSE_FACTOR),
        rows,
        known,
    })
}

/// A connection's totals, and what it has done since `before`. Whatever it was sent beyond its answers is events.
fn progress(connection: &Connection, before: Option<Counts>) -> (Counts, Counts) {
    // `crst` resets the counters.
    let before = before.filter(|before| before.requests <= connection.received).unwrap_or_default();
    let events = (connection.sent + connection.queued).saturating_sub(connection.received).max(before.events);
    let totals = Counts { requests: connection.received, events, ..Counts::default() };
    (
        totals,
        Counts {
            requests: totals.requests - before.requests,
            events: events - before.events,
            ..Counts::default()
        },
    )
}

/// The packets that a server has received and sent, as if they were one connection's.
async fn packets(remote: &WatchedServer) -> Result<Connection, String> {
    let srvr = ServerReport::parse(&remote.word(Word::Srvr).await?).map_err(|why| why.to_string())?;
    let mut all = Connection::default();
    (all.received, all.sent) = (srvr.received.max(0) as u64, srvr.sent.max(0) as u64);
    Ok(all)
}

fn notes(remote: &WatchedServer, has_cons: bool, has_clients: bool, known: [bool; 2]) -> Vec<String> {
    let limits = match remote.agent() {
        Some(_) => {
            "byte counts and the paths of reads are not shown, because the figures come from four-letter words and the txn log"
        }
        None => {
            "an inventory is needed to show paths, operations and byte counts; create one with `zkctl import`"
        }
    };
    let words = [("cons", has_cons), ("wchc", known[0]), ("dump", known[1])];
    let refused: Vec<&str> = words.iter().filter(|(_, is_known)| !is_known).map(|(word, _)| *word).collect();
    let clients = if has_clients { "" } else { "clients, " };
    let needs = format!(
        "for {clients}sessions, watches and ephemerals, `4lw.commands.whitelist` needs {}",
        refused.join(", ")
    );
    std::iter::once(limits.to_owned()).chain((!refused.is_empty()).then_some(needs)).collect()
}

pub(super) async fn load(remote: &WatchedServer) -> Result<(NodeLoad, ConnectionListing), String> {
    let before = remote.listed.as_deref();
    // Each refused word would be a warning in the server's log, and count as a request.
    let has_clients = before.is_none_or(|before| before.has_clients);
    let cons = if has_clients { list(remote, Word::Cons).await? } else { None };
    let lines = match &cons {
        None if has_clients => list(remote, Word::Stat).await?,
        cons => cons.clone(),
    };
    let has_clients = lines.is_some();
    let all = match lines {
        Some(lines) => connections(&lines, "", ""),
        None => vec![packets(remote).await?],
    };
    let at = Instant::now();
    let held = match before.filter(|before| at < before.held.until) {
        Some(before) => before.held.clone(),
        None => held(remote, cons.as_deref()).await?,
    };
    let mut report = Report { sessions: held.rows.clone(), ..Report::default() };
    let mut listed =
        ConnectionListing { at, totals: BTreeMap::new(), sessions: Vec::new(), held, has_clients };
    for connection in all {
        let (totals, counts) =
            progress(&connection, before.and_then(|all| all.totals.get(&connection.address).copied()));
        if before.is_some() {
            report.total += counts;
            let client = ClientLoad { name: name(&connection), path: String::new(), counts };
            report.clients.extend(has_clients.then_some(client));
        }
        listed.sessions.extend(connection.session);
        listed.totals.insert(connection.address, totals);
    }
    report.ms = before.map_or(0, |before| (at.duration_since(before.at).as_millis() as u64).max(1));
    report.clients = largest(report.clients, ROWS_MAX, |client| client.counts.numbers());
    if !has_clients {
        // `srvr` counts itself.
        report.total.requests = report.total.requests.saturating_sub(1);
    }
    let (node, known) = (remote.name.clone(), listed.held.known);
    let notes = notes(remote, cons.is_some(), has_clients, known);
    Ok((NodeLoad { node, source: Ok(Source::Words), report, holdings_known: known, notes }, listed))
}
