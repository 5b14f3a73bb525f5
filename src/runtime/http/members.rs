//! The members of an ensemble, as one of them sees them. It asks the others for `srvr` as any client can.

use crate::admin::facts;
use crate::clock;
use crate::net::addresses;
use crate::tls::Keys;
use rustls::StreamOwned;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;
use zkctl_core::server::Server;
use zkctl_proto::config::{HostPort, Member};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::words::{Mode, ServerReport, Word};
use zkctl_reports::ensemble::{Health, NodeState, Row, Status};
use zkctl_reports::hex;

/// How long another server may take to connect, and to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// More is no answer to `srvr`, in bytes.
const ANSWER_MAX: u64 = 64 << 10;

/// The name of a server, of which only the number is in the member list.
pub(super) fn name(sid: Sid) -> String {
    format!("server {sid}")
}

pub(super) struct EnsembleView {
    me: Sid,
    leader: Option<Sid>,
    own: Option<ServerReport>,
    client_port: u16,
    members: Vec<Member>,
    /// Voters that do not follow it, if it leads.
    missing: Option<usize>,
}

impl EnsembleView {
    pub(super) fn by(server: &Server) -> EnsembleView {
        EnsembleView {
            me: server.sid(),
            leader: server.leader(),
            own: server.srvr(),
            client_port: u16::try_from(server.client_port()).unwrap_or(0),
            members: server.zab().members().list().members.clone(),
            missing: server.missing_voters(),
        }
    }

    /// Where a member's clients connect, if that can be told. Servers on hosts of their own usually have the same port.
    fn clients_of(&self, member: &Member) -> Option<HostPort> {
        let host = &member.address().host;
        let is_anywhere = |place: &HostPort| ["0.0.0.0", "::"].contains(&place.host.as_str());
        let at_host = |port| HostPort { host: host.clone(), port };
        if let Some(place) = &member.client {
            return Some(if is_anywhere(place) { at_host(place.port) } else { place.clone() });
        }
        let is_alone = self.members.iter().filter(|other| other.address().host == *host).count() == 1;
        (is_alone && self.client_port > 0).then(|| at_host(self.client_port))
    }

    fn row(&self, member: &Member, keys: Option<&Keys>) -> Row {
        let address = member.address();
        let leads = self.leader == Some(member.sid);
        let mut row = Row {
            node: name(member.sid),
            id: member.sid.0,
            host: address.host.clone(),
            role: member.role.to_string(),
            mode: leads.then(|| Mode::Leader.text().to_owned()),
            client_port: self.client_port,
            quorum_port: address.quorum_port,
            election_port: address.election_port,
            ..Row::default()
        };
        if member.sid == self.me {
            put_own(&mut row, self);
        } else if let Some(place) = self.clients_of(member) {
            match srvr(&place, keys) {
                Ok(report) => put(&mut row, &report),
                Err(e) => {
                    row.state = NodeState::Silent;
                    row.remark = Some(format!("{place} gives no answer to `srvr`: {e}"));
                }
            }
        }
        row
    }
}

fn put_own(row: &mut Row, seen: &EnsembleView) {
    let now = clock::since_1970().as_secs_f64();
    row.uptime_ms = Some(((now - facts::process().started).max(0.0) * 1000.0) as u64);
    row.state = NodeState::NoQuorum;
    if let Some(report) = &seen.own {
        // The local report is not fetched over a connection.
        put(row, &ServerReport { connections: report.connections + 1, ..report.clone() });
    }
}

fn put(row: &mut Row, report: &ServerReport) {
    let count = |n: i64| u64::try_from(n).ok();
    row.state = NodeState::Serving;
    row.mode = Some(report.mode.text().to_owned());
    row.zxid = Some(hex(report.zxid as i64));
    row.clients = count(report.connections - 1);
    row.outstanding = count(report.outstanding);
    row.received = count(report.received);
    row.latency_ms = Some([report.latency.min as f64, report.latency.avg, report.latency.max as f64]);
    row.version = report.version.split(',').next().map(str::to_owned);
}

/// Asks another server; with `keys`, by TLS.
fn srvr(place: &HostPort, keys: Option<&Keys>) -> io::Result<ServerReport> {
    let address = addresses::of(&place.host, place.port)?[0];
    let stream = TcpStream::connect_timeout(&address, ANSWER_TIMEOUT)?;
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    let text = match keys {
        Some(keys) => ask(StreamOwned::new(keys.dial(&place.host)?, stream)),
        None => ask(stream),
    };
    ServerReport::parse(&text.map_err(zkctl_security::explain_io)?)
        .map_err(|_| io::Error::other("it does not serve"))
}

fn ask(mut stream: impl Read + Write) -> io::Result<String> {
    stream.write_all(Word::Srvr.text().as_bytes())?;
    let mut text = String::new();
    stream.take(ANSWER_MAX).read_to_string(&mut text)?;
    Ok(text)
}

/// The state of the ensemble. Takes as long as the slowest of the other servers. `keys` are for asking them where clients must use TLS.
pub(super) fn status(seen: EnsembleView, keys: Option<&Keys>) -> Status {
    let ask = |member: &Member| seen.row(member, keys);
    let mut nodes: Vec<Row> = thread::scope(|scope| {
        let asked: Vec<_> = seen.members.iter().map(|member| scope.spawn(move || ask(member))).collect();
        asked.into_iter().filter_map(|row| row.join().ok()).collect()
    });
    if nodes.is_empty() {
        let (node, client_port) = (name(seen.me), seen.client_port);
        let mut row = Row { node, id: seen.me.0, client_port, ..Row::default() };
        put_own(&mut row, &seen);
        nodes.push(row);
    }
    let (health, summary) = judge(&seen, &nodes);
    Status { schema: 1, cluster: name(seen.me), health, summary, tls: None, nodes }
}

fn judge(seen: &EnsembleView, nodes: &[Row]) -> (Health, String) {
    let me = name(seen.me);
    if seen.own.is_none() {
        return (Health::NoQuorum, format!("NO QUORUM: {me} has no leader"));
    }
    if let Some(missing) = seen.missing.filter(|missing| *missing > 0) {
        let (voters, follow) = if missing == 1 { ("voter", "does") } else { ("voters", "do") };
        return (
            Health::Degraded,
            format!("degraded: {me} leads, and {missing} {voters} {follow} not follow it"),
        );
    }
    let leads = seen.leader.map(|leader| format!(", {} leads", name(leader))).unwrap_or_default();
    let count = |state| nodes.iter().filter(|row| row.state == state).count();
    let (up, silent) = (count(NodeState::Serving), count(NodeState::Silent));
    if silent > 0 {
        return (Health::Degraded, format!("degraded: {up} of {} servers serve{leads}", nodes.len()));
    }
    if up == nodes.len() {
        return (Health::Healthy, format!("healthy: {up} of {up} servers serve{leads}"));
    }
    if seen.missing.is_some() {
        return (Health::Healthy, format!("healthy: {me} leads, and all voters follow it"));
    }
    (Health::Unknown, format!("serving: {me} serves{leads}; this server cannot query the other servers"))
}
