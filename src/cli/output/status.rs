//! The status table.

use std::collections::BTreeMap;

use comfy_table::{Cell, CellAlignment, Color, Table};
use serde::Serialize;

use zkctl_ops::features::Builds;
use zkctl_ops::planner::status::{Health, NodeState, Row, Status, TlsStates, duration};
use zkctl_proto::text::escape_control;

/// The table, as wide as the terminal allows.
pub(crate) fn for_stdout(status: &Status, notes: &[String], wide: bool, colour: bool) -> String {
    text(status, notes, wide, colour, Table::new().width())
}

/// The status with the checksum of each zkctl server's binary behind its version, as in `3.9.5-zkctl.0.2.0+27bcd093b120`.
pub(crate) fn with_builds(status: &Status, builds: &Builds) -> Status {
    let mut status = status.clone();
    for row in &mut status.nodes {
        if let Some(version) = row.version.as_mut().filter(|version| version.contains("zkctl"))
            && let Some((_, checksum)) = builds.get(&row.node).and_then(|release| release.rsplit_once('-'))
        {
            *version = format!("{version}+{checksum}");
        }
    }
    status
}

/// The status as JSON, in which each node has a `build`.
pub(crate) fn json<'a>(status: &'a Status, builds: &'a Builds, notes: &'a [String]) -> impl Serialize + 'a {
    #[derive(Serialize)]
    struct Node<'a> {
        #[serde(flatten)]
        row: &'a Row,
        build: Option<&'a String>,
    }
    #[derive(Serialize)]
    struct Json<'a> {
        schema: &'a u32,
        cluster: &'a str,
        health: &'a Health,
        summary: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        tls: Option<TlsStates>,
        nodes: Vec<Node<'a>>,
        notes: &'a [String],
    }
    let Status { schema, cluster, health, summary, tls, nodes } = status;
    let nodes = nodes.iter().map(|row| Node { row, build: builds.get(&row.node) }).collect();
    Json { schema, cluster, health, summary, tls: *tls, nodes, notes }
}

/// The columns, each with whether only `--wide` shows it.
const COLUMNS: &[(&str, bool)] = &[
    ("NODE", false),
    ("ID", false),
    ("HOST", false),
    ("CLIENT", true),
    ("QUORUM", true),
    ("ELECTION", true),
    ("ROLE", false),
    ("MODE", false),
    ("STATE", false),
    ("WRITES", false),
    ("ZXID", false),
    ("CLIENTS", false),
    ("LATENCY", false),
    ("VERSION", false),
    ("UPTIME", false),
];

/// Columns that are dropped on a narrow terminal, in this order.
const SPARED: [&str; 6] = ["VERSION", "LATENCY", "CLIENTS", "UPTIME", "HOST", "ROLE"];

/// The table and the remarks. Columns are dropped until the table fits into `width`.
fn text(status: &Status, notes: &[String], wide: bool, colour: bool, width: Option<u16>) -> String {
    let mut shown: Vec<usize> =
        COLUMNS.iter().enumerate().filter(|(_, (_, only_wide))| wide || !only_wide).map(|(i, _)| i).collect();
    let fits = |shown: &[usize]| {
        let widest = table(status, shown, false).lines().map(|line| line.chars().count()).max();
        width.is_none_or(|width| widest.unwrap_or(0) <= usize::from(width))
    };
    let versions = || status.nodes.iter().filter_map(|row| row.version.as_ref());
    let differ = versions().any(|version| Some(version) != versions().next());
    // While the versions differ, their column is dropped last.
    let spared = SPARED.iter().skip(usize::from(differ)).chain(SPARED.iter().take(usize::from(differ)));
    for spared in spared.filter(|_| !wide) {
        if fits(&shown) {
            break;
        }
        shown.retain(|i| COLUMNS[*i].0 != *spared);
    }
    let mut out = table(status, &shown, colour);
    let has_latency = status.nodes.iter().any(|row| row.latency_ms.is_some());
    if has_latency && shown.iter().any(|i| COLUMNS[*i].0 == "LATENCY") {
        out.push_str("LATENCY: min/avg/max of client requests, in ms\n");
    }
    if shown.iter().all(|i| COLUMNS[*i].0 != "VERSION") {
        out.push_str(&version_lines(status));
    }
    for row in status.nodes.iter().filter(|r| r.remark.is_some()) {
        out.push_str(&format!("{}: {}\n", row.node, row.remark.as_deref().unwrap_or("")));
    }
    for note in notes {
        out.push_str(&format!("note: {}\n", escape_control(note, &[])));
    }
    if let Some(tls) = &status.tls {
        out.push_str(&format!(
            "TLS between servers: {}\nTLS for clients: {}\n",
            tls.servers.word(),
            tls.clients.word()
        ));
    }
    out.push_str(&format!("{}\n", status.summary));
    out
}

/// One line for each version, which names the engine too. The lines stand in for a column that has no room.
fn version_lines(status: &Status) -> String {
    let mut nodes_by_version: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for row in &status.nodes {
        if let Some(version) = short_version(row) {
            nodes_by_version.entry(version).or_default().push(&row.node);
        }
    }
    let line = |(version, nodes): (String, Vec<&str>)| {
        format!("VERSION: {} on {}\n", escape_control(&version, &[]), nodes.join(", "))
    };
    nodes_by_version.into_iter().map(line).collect()
}

/// The server's version without a revision behind it, which only the JSON has.
fn short_version(row: &Row) -> Option<String> {
    let version = row.version.as_ref()?;
    match version.split_once('-') {
        Some((number, rest)) if rest.len() >= 40 => Some(number.to_owned()),
        _ => Some(version.clone()),
    }
}

fn table(status: &Status, shown: &[usize], colour: bool) -> String {
    let row = |row: &Row| {
        let cells = cells(row);
        let cell = |i: &usize| match (COLUMNS[*i].0, Cell::new(escape_control(&cells[*i], &[]))) {
            ("ID" | "CLIENTS", cell) => cell.set_alignment(CellAlignment::Right),
            ("STATE", cell) if colour => cell.fg(tint(row.state)),
            (_, cell) => cell,
        };
        shown.iter().map(cell).collect()
    };
    let header: Vec<&str> = shown.iter().map(|i| COLUMNS[*i].0).collect();
    super::table::table(&header, status.nodes.iter().map(row), colour)
}

fn tint(state: NodeState) -> Color {
    match state {
        NodeState::Serving => Color::Green,
        NodeState::Stopped | NodeState::NotDeployed | NodeState::Unknown => Color::Yellow,
        _ => Color::Red,
    }
}

/// A row's cells, in the order of `COLUMNS`.
fn cells(row: &Row) -> Vec<String> {
    let dash = || "-".to_owned();
    let writes = match (row.writes, row.write_ms) {
        (Some(true), Some(ms)) => format!("ok {ms}ms"),
        (Some(true), None) => "ok".into(),
        (Some(false), _) => "no".into(),
        (None, _) => dash(),
    };
    let latency = row.latency_ms.map(|[min, avg, max]| format!("{min}/{}/{max}", trimmed(avg)));
    // With --server, a server may be known by nothing but its address.
    let port = |port: u16| if port > 0 { port.to_string() } else { dash() };
    let is_member = !row.role.is_empty();
    vec![
        row.node.clone(),
        if is_member { row.id.to_string() } else { dash() },
        row.host.clone(),
        port(row.client_port),
        port(row.quorum_port),
        port(row.election_port),
        if is_member { row.role.clone() } else { dash() },
        row.mode.clone().unwrap_or_else(dash),
        row.state.word().into(),
        writes,
        row.zxid.clone().unwrap_or_else(dash),
        row.clients.map(|n| n.to_string()).unwrap_or_else(dash),
        latency.unwrap_or_else(dash),
        short_version(row).unwrap_or_else(dash),
        row.uptime_ms.map(duration).unwrap_or_else(dash),
    ]
}

fn trimmed(value: f64) -> String {
    let text = format!("{value:.2}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_narrow_terminal_gets_fewer_columns_and_no_broken_lines() {
        let row = |node: &str| Row {
            node: node.into(),
            id: 1,
            host: "192.168.10.126".into(),
            role: "participant".into(),
            mode: Some("follower".into()),
            state: NodeState::Serving,
            writes: Some(true),
            write_ms: Some(1),
            zxid: Some("0x100000006".into()),
            clients: Some(1),
            outstanding: Some(0),
            received: Some(9),
            latency_ms: Some([0.0, 1.5, 3.0]),
            version: Some("3.9.5-zkctl.0.1.0".into()),
            uptime_ms: Some(1000),
            client_port: 2181,
            quorum_port: 2182,
            election_port: 2183,
            remark: None,
        };
        let all = Status {
            schema: 1,
            cluster: "c".into(),
            health: Health::Healthy,
            summary: "healthy".into(),
            tls: None,
            nodes: vec![row("zk1"), row("zk2")],
        };
        let header = |width: Option<u16>| {
            let text = text(&all, &[], false, false, width);
            let widest = text.lines().map(|l| l.chars().count()).max().unwrap();
            assert!(width.is_none_or(|w| widest <= w.into()), "{text}");
            text.lines().next().unwrap().split_whitespace().map(str::to_owned).collect::<Vec<_>>().join(" ")
        };
        let whole = "NODE ID HOST ROLE MODE STATE WRITES ZXID CLIENTS LATENCY VERSION UPTIME";
        assert_eq!((header(None).as_str(), header(Some(200)).as_str()), (whole, whole));
        assert_eq!(header(Some(110)), "NODE ID HOST ROLE MODE STATE WRITES ZXID CLIENTS LATENCY UPTIME");
        assert_eq!(header(Some(80)), "NODE ID HOST ROLE MODE STATE WRITES ZXID");
        assert_eq!(header(Some(60)), "NODE ID MODE STATE WRITES ZXID");
        let has_legend = |width| text(&all, &[], false, false, Some(width)).contains("LATENCY: min/avg/max");
        assert!(has_legend(110) && !has_legend(80));
        let mut mixed = all.clone();
        mixed.nodes[0].version = Some("Apache 3.8.0".into());
        for width in 40..130 {
            let shown = |status: &Status| text(status, &[], false, false, Some(width));
            assert!(shown(&all).contains("3.9.5-zkctl.0.1.0"), "{}", shown(&all));
            assert!(shown(&mixed).contains("3.9.5-zkctl.0.1.0") && shown(&mixed).contains("Apache 3.8.0"));
        }
        let narrow = text(&all, &[], false, false, Some(80));
        assert!(narrow.ends_with("\nVERSION: 3.9.5-zkctl.0.1.0 on zk1, zk2\nhealthy\n"), "{narrow}");
        let text = text(&mixed, &[], false, false, Some(100));
        assert!(
            text.contains("Apache 3.8.0") && text.lines().all(|line| line.chars().count() <= 100),
            "{text}"
        );
        assert!(
            super::text(&all, &[], true, false, Some(80)).starts_with("NODE  ID  HOST            CLIENT")
        );
    }
}
