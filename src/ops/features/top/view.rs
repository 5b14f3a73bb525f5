//! The servers' reports merged into rates: what `zkctl top` and the web UI show, and their JSON.

use std::collections::BTreeMap;

use serde::Serialize;

use zkctl_proto::top::{ClientName, Counts, Report};

/// How a server's load is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Source {
    /// It counts requests itself.
    Counters,
    /// From its four-letter words, which tell no bytes.
    Words,
}

/// What is known of one server.
pub(super) struct NodeLoad {
    pub(super) node: String,
    /// The error says why nothing is.
    pub(super) source: Result<Source, String>,
    pub(super) report: Report,
    /// Whether the report's watches are known, and its ephemerals.
    pub(super) holdings_known: [bool; 2],
    pub(super) notes: Vec<String>,
}

impl NodeLoad {
    pub(super) fn counted(node: &str, report: Report) -> NodeLoad {
        let source = Ok(Source::Counters);
        NodeLoad { node: node.to_owned(), source, report, holdings_known: [true; 2], notes: Vec::new() }
    }

    pub(super) fn failed(node: &str, why: String) -> NodeLoad {
        NodeLoad { source: Err(why), ..NodeLoad::counted(node, Report::default()) }
    }
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Rates {
    requests: u64,
    bytes: Option<u64>,
    events: u64,
    requests_per_s: f64,
    bytes_per_s: Option<f64>,
    events_per_s: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_per_s: Option<f64>,
}

impl Rates {
    /// Adds what was counted in `ms` milliseconds. `has_failures` says whether failed requests were counted too.
    fn add(&mut self, counts: Counts, ms: u64, source: Source, has_failures: bool) {
        let rate = |count: u64| (count as f64 * 1e5 / ms.max(1) as f64).round() / 100.0;
        self.requests += counts.requests;
        self.requests_per_s += rate(counts.requests);
        self.events += counts.events;
        self.events_per_s += rate(counts.events);
        if has_failures {
            // Requests and failures are sampled apart.
            let failed = counts.failed.min(counts.requests);
            *self.failed.get_or_insert(0) += failed;
            *self.failed_per_s.get_or_insert(0.0) += rate(failed);
        }
        if source == Source::Counters {
            *self.bytes.get_or_insert(0) += counts.bytes;
            *self.bytes_per_s.get_or_insert(0.0) += rate(counts.bytes);
        }
    }
}

#[derive(Clone, Debug, Serialize)]
struct NodeRow {
    node: String,
    source: Option<Source>,
    seconds: f64,
    sampled_one_in: u32,
    error: Option<String>,
    notes: Vec<String>,
    #[serde(flatten)]
    rates: Option<Rates>,
}

#[derive(Clone, Debug, Serialize)]
struct PathRow {
    path: String,
    #[serde(flatten)]
    rates: Rates,
}

#[derive(Clone, Debug, Serialize)]
struct OperationRow {
    operation: String,
    #[serde(flatten)]
    rates: Rates,
}

#[derive(Clone, Debug, Serialize)]
struct ClientLabel {
    node: String,
    address: Option<String>,
    session: Option<String>,
    identity: Option<String>,
}

fn known(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

impl ClientLabel {
    fn new(node: &str, ClientName { address, session, identity }: ClientName) -> ClientLabel {
        ClientLabel {
            node: node.to_owned(),
            address: known(address),
            session: known(session),
            identity: known(identity),
        }
    }
}

#[derive(Clone, Debug, Serialize)]
struct ClientRow {
    #[serde(flatten)]
    who: ClientLabel,
    path: Option<String>,
    #[serde(flatten)]
    rates: Rates,
}

#[derive(Clone, Debug, Serialize)]
struct SessionRow {
    #[serde(flatten)]
    who: ClientLabel,
    watches: Option<u64>,
    ephemerals: Option<u64>,
}

/// The load of an ensemble in one interval. Each list begins with its busiest row.
#[derive(Clone, Debug, Default, Serialize)]
pub struct View {
    schema: u32,
    cluster: Option<String>,
    /// The longest time for which a server has counted; 0 at first.
    seconds: f64,
    total: Rates,
    nodes: Vec<NodeRow>,
    paths: Vec<PathRow>,
    clients: Vec<ClientRow>,
    operations: Vec<OperationRow>,
    sessions: Vec<SessionRow>,
}

impl View {
    /// `written` has the paths and operations of the servers whose source is `Words`.
    pub(super) fn of(cluster: Option<String>, loads: Vec<NodeLoad>, written: Option<Report>) -> View {
        let mut view = View { schema: 1, cluster, ..View::default() };
        let counted = loads.iter().map(|load| (&load.report, Source::Counters));
        let (mut paths, mut operations) =
            (BTreeMap::<String, Rates>::new(), BTreeMap::<String, Rates>::new());
        for (report, source) in counted.chain(written.iter().map(|report| (report, Source::Words))) {
            for (all, rows, has_failures) in [
                (&mut paths, &report.paths, false),
                (&mut operations, &report.operations, report.counts_failures),
            ] {
                rows.iter().for_each(|(name, counts)| {
                    all.entry(name.clone()).or_default().add(*counts, report.ms, source, has_failures)
                });
            }
        }
        view.paths = paths.into_iter().map(|(path, rates)| PathRow { path, rates }).collect();
        view.operations =
            operations.into_iter().map(|(operation, rates)| OperationRow { operation, rates }).collect();
        loads.into_iter().for_each(|load| view.add(load));
        let busier = |a: &Rates, b: &Rates| {
            b.requests_per_s.total_cmp(&a.requests_per_s).then(b.events.cmp(&a.events))
        };
        view.paths.sort_by(|a, b| busier(&a.rates, &b.rates));
        view.operations.sort_by(|a, b| busier(&a.rates, &b.rates));
        view.clients.sort_by(|a, b| busier(&a.rates, &b.rates).then(a.who.address.cmp(&b.who.address)));
        let held = |row: &SessionRow| row.watches.unwrap_or(0) + row.ephemerals.unwrap_or(0);
        view.sessions.sort_by(|a, b| held(b).cmp(&held(a)).then(a.who.session.cmp(&b.who.session)));
        view
    }

    /// Adds a server, with its clients and sessions.
    fn add(&mut self, NodeLoad { node, source, report, holdings_known, notes }: NodeLoad) {
        let (error, source) = (source.clone().err(), source.ok());
        let mut rates = None;
        if let Some(source) = source {
            let rates_of = |counts| {
                let mut rates = Rates::default();
                rates.add(counts, report.ms, source, report.counts_failures);
                rates
            };
            let total = report.total;
            self.total.add(total, report.ms, source, report.counts_failures);
            rates = Some(rates_of(total));
            self.clients.extend(report.clients.into_iter().map(|client| ClientRow {
                who: ClientLabel::new(&node, client.name),
                path: known(client.path),
                rates: rates_of(client.counts),
            }));
        }
        self.sessions.extend(report.sessions.into_iter().map(|held| SessionRow {
            who: ClientLabel::new(&node, held.name),
            watches: holdings_known[0].then_some(held.watches),
            ephemerals: holdings_known[1].then_some(held.ephemerals),
        }));
        let seconds = report.ms as f64 / 1000.0;
        self.seconds = self.seconds.max(seconds);
        self.nodes.push(NodeRow {
            node,
            source,
            seconds,
            sampled_one_in: report.one_in.max(1),
            error,
            notes,
            rates,
        });
    }

    /// Whether every server could be asked.
    pub fn is_whole(&self) -> bool {
        self.nodes.iter().all(|node| node.error.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rates_of_servers_add_up_although_their_intervals_differ() {
        let report = |ms| {
            let counts = Counts { requests: 100, bytes: 1000, events: 10, failed: 0 };
            let (paths, operations) = (vec![("/a".into(), counts)], vec![("getData".into(), counts)]);
            Report { ms, total: counts, paths, operations, ..Report::default() }
        };
        let mut loads = vec![NodeLoad::counted("zk1", report(1000)), NodeLoad::counted("zk2", report(2000))];
        loads.push(NodeLoad::failed("zk3", "the server does not run".into()));
        let view = View::of(None, loads, None);
        assert!(!view.is_whole());
        let view = json!(view);
        let row = json!({ "path": "/a", "requests": 200, "bytes": 2000, "events": 20,
                          "requests_per_s": 150.0, "bytes_per_s": 1500.0, "events_per_s": 15.0 });
        assert_eq!((&view["paths"], &view["total"]["requests_per_s"]), (&json!([row]), &json!(150.0)));
        assert_eq!(view["nodes"][2].get("requests"), None);
    }
}
