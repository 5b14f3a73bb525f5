//! Derives a status from what client ports have told. No I/O.

use super::kinship::are_alike;
use super::{Asked, Origin, Survey, member_of, unlisted};
use crate::hosts::agent::Mode;
use crate::hosts::agent::protocol::Answer;
use crate::planner::status::{Health, NodeState, Row, Status, add_remark, fill_srvr};
use zkctl_proto::config::{HostPort, Member, MemberList};
use zkctl_proto::ids::Sid;

const SHARED: &str = "this address leads to several servers, as a load balancer does, and the row shows an answer of any of \
                      them; name each server's own address in --server";

/// A row, and the server behind it unless its address is unknown.
type Line<'a> = (Row, Option<&'a Asked>);

pub(super) fn survey(
    cluster: String,
    list: Option<&MemberList>,
    places: &[(HostPort, Origin)],
    all: &[Asked],
) -> Survey {
    let mut lines: Vec<Line<'_>> = Vec::new();
    for (list, member) in list.iter().flat_map(|list| list.members.iter().map(move |member| (list, member))) {
        lines.push(member_line(list, member, places, all));
    }
    let is_shown = |asked: &Asked| {
        list.is_some_and(|list| member_of(list, &asked.probe).is_some())
            || lines.iter().any(|(_, of)| of.is_some_and(|of| of.address == asked.address))
    };
    let others: Vec<&Asked> =
        all.iter().filter(|asked| asked.origin == Origin::Named && !is_shown(asked)).collect();
    // Named servers that do not say who they are may be the members without an address.
    let unplaced = lines.iter().filter(|(_, asked)| asked.is_none()).count();
    if others.iter().filter(|asked| asked.probe.id.is_none()).count() >= unplaced {
        lines.retain(|(_, asked)| asked.is_some());
    }
    lines.extend(others.into_iter().map(|asked| (other_row(list, asked), Some(asked))));
    let address = |asked: &Asked| (asked.address.host.clone(), asked.address.port);
    let mut addresses: Vec<_> = lines.iter().map(|(_, asked)| asked.map(address)).collect();
    let is_exclusive = list.is_some() && recognize_exclusive_leader(&mut lines);
    let is_own: Vec<bool> =
        lines.iter().map(|(_, asked)| !asked.is_some_and(|asked| asked.probe.is_foreign)).collect();
    let mut nodes: Vec<Row> = lines.into_iter().map(|(row, _)| row).collect();
    let mut leaders: Vec<&mut Row> = nodes
        .iter_mut()
        .zip(&is_own)
        .filter(|(row, is_own)| **is_own && leads(row))
        .map(|(row, _)| row)
        .collect();
    if leaders.len() > 1 {
        leaders
            .iter_mut()
            .for_each(|row| add_remark(row, "another server also reports that it is the leader"));
    }
    // What a foreign server acknowledges or leads says nothing about this ensemble.
    let counted = |(row, is_own): (&Row, &bool)| {
        if *is_own { row.clone() } else { Row { writes: None, mode: None, ..row.clone() } }
    };
    let mut counted: Vec<Row> = nodes.iter().zip(&is_own).map(counted).collect();
    let shared: Vec<&Asked> = all.iter().filter(|asked| asked.origin == Origin::Shared).collect();
    if !shared.is_empty() && !nodes.iter().any(has_answered) {
        // The shared addresses are the only way to the servers.
        addresses.fill(None);
        for asked in shared {
            let mut row = row(asked);
            add_remark(&mut row, SHARED);
            counted.push(Row { mode: None, ..row.clone() });
            nodes.push(row);
            addresses.push(Some(address(asked)));
        }
    }
    let is_whole = unlisted::is_whole(all);
    let (health, mut summary) = judge(list, &counted, unplaced, is_whole);
    if is_whole.is_some() {
        summary += &format!("\nnote: {}", unlisted::NOTE);
    }
    if is_exclusive {
        summary += "\nnote: the leader does not accept client sessions, perhaps because of leaderServes=no";
    }
    if all.iter().any(|asked| asked.probe.denies_access) {
        summary += "\nnote: the servers report more details to an authenticated client; pass --auth, --user, --kerberos or --cert";
    }
    if all.iter().any(|asked| asked.probe.refuses_mntr) {
        summary += "\nnote: to see uptime, data size and fsync time, add mntr to `4lw.commands.whitelist`";
    }
    Survey { status: Status { schema: 1, cluster, health, summary, tls: None, nodes }, addresses }
}

/// The row of a named server that has not shown itself to be a listed member.
fn other_row(list: Option<&MemberList>, asked: &Asked) -> Row {
    let (mut row, probe) = (row(asked), &asked.probe);
    if (list.is_some() || probe.is_foreign) && probe.id.is_some() && !probe.denies_access {
        let is_alike = list.is_none_or(|list| probe.list.as_ref().is_some_and(|own| are_alike(list, own)));
        let sign = if is_alike && probe.is_foreign {
            "this server does not see the other servers' writes"
        } else {
            "its member list differs from the other servers' list"
        };
        add_remark(&mut row, &format!("{sign}; it may belong to another ensemble, and is not counted"));
    }
    row
}

fn has_answered(row: &Row) -> bool {
    matches!(row.state, NodeState::Serving | NodeState::NoQuorum)
}

/// Finds a leader that works and takes no clients. Apache's says that it does not serve, so it is known only if all others follow.
fn recognize_exclusive_leader(lines: &mut [Line<'_>]) -> bool {
    let others = lines.iter().filter(|(row, _)| row.writes == Some(true) && !leads(row)).count();
    let is_last = others + 1 == lines.len();
    let is_it = |(row, asked): &&mut Line<'_>| match asked.map(|asked| &asked.probe) {
        Some(probe) if leads(row) => probe.refuses_sessions,
        Some(probe) => is_last && probe.answer == Answer::NotServing,
        None => false,
    };
    let Some((row, _)) = lines.iter_mut().find(is_it).filter(|_| others > 0) else { return false };
    (row.state, row.mode) = (NodeState::Serving, Some(Mode::Leader.text().into()));
    (row.writes, row.remark) = (None, None);
    true
}

fn leads(row: &Row) -> bool {
    [Mode::Leader, Mode::Standalone].iter().any(|mode| row.mode.as_deref() == Some(mode.text()))
}

fn member_line<'a>(
    list: &MemberList,
    member: &Member,
    places: &[(HostPort, Origin)],
    all: &'a [Asked],
) -> Line<'a> {
    let sid = member.sid;
    let place = places.iter().find(|(_, origin)| [Origin::Listed(sid), Origin::Tried(sid)].contains(origin));
    let there = place.and_then(|(address, _)| all.iter().find(|asked| asked.address == *address));
    let is_other = |asked: &Asked| {
        asked.probe.is_foreign
            || asked.origin == Origin::Shared
            || asked.probe.id.is_some_and(|id| id != sid.0 as u8)
            || asked.probe.list.as_ref().is_some_and(|own| !are_alike(own, list))
    };
    // Silence at a port that was only tried says nothing about the member.
    let is_evidence = |asked: &Asked| {
        matches!(place, Some((_, Origin::Listed(_))))
            || asked.origin == Origin::Named
            || asked.probe.id.is_some()
    };
    let asked = there.filter(|asked| !is_other(asked) && is_evidence(asked));
    let peer = member.address();
    let unplaced = || {
        let why = match there {
            Some(there) if there.origin == Origin::Shared => {
                format!("{} leads to several servers", there.address)
            }
            Some(there) if is_other(there) => format!("another server answers at {}", there.address),
            Some(there) => format!(
                "the member list has no client port for this server, and the server does not serve at {}",
                there.address
            ),
            None => "the member list has no client port for this server".to_owned(),
        };
        let remark = Some(format!("{why}; add its address to --server"));
        Row { node: format!("server.{sid}"), host: peer.host.clone(), remark, ..Row::default() }
    };
    let (quorum_port, election_port) = (peer.quorum_port, peer.election_port);
    let row = asked.map_or_else(unplaced, row);
    (Row { id: sid.0, role: member.role.to_string(), quorum_port, election_port, ..row }, asked)
}

/// The row of a server, with the id 0 and no role.
fn row(Asked { address, probe, .. }: &Asked) -> Row {
    let (node, host) = (address.to_string(), address.host.clone());
    let mut row = Row { node, host, client_port: address.port, uptime_ms: probe.uptime_ms, ..Row::default() };
    let (state, remark) = match &probe.answer {
        Answer::Serving(srvr) => {
            fill_srvr(&mut row, srvr);
            (if srvr.mode == Mode::ReadOnly { NodeState::NoQuorum } else { NodeState::Serving }, None)
        }
        Answer::NotServing => (NodeState::NoQuorum, None),
        Answer::Refused => (NodeState::Unreachable, Some("no server listens there".to_owned())),
        Answer::Silent(why) => (NodeState::Silent, Some(why.clone())),
        Answer::Strange(text) => {
            (NodeState::Foreign, Some(format!("its port answers: {}", text.trim().escape_debug())))
        }
        Answer::None => (NodeState::Unknown, None),
    };
    (row.state, row.writes) = (state, probe.write.as_ref().map(Result::is_ok));
    row.write_ms = probe.write.clone().and_then(Result::ok);
    row.remark = remark.or(probe.write.clone().and_then(Result::err));
    probe.findings.iter().for_each(|finding| add_remark(&mut row, &finding.to_string()));
    row
}

/// What the answers prove. From here, a server that does not answer may be down or only out of reach. `is_whole` is set
/// only for an ensemble without a member list, and tells whether all its servers seem to be named.
fn judge(
    list: Option<&MemberList>,
    nodes: &[Row],
    unplaced: usize,
    is_whole: Option<bool>,
) -> (Health, String) {
    let serves = |row: &Row| row.state == NodeState::Serving;
    let is_written = nodes.iter().any(|row| row.writes == Some(true));
    let is_leader = |row: &Row| row.mode.as_deref() == Some(Mode::Leader.text());
    let is_well = |row: &Row| row.writes.unwrap_or(is_written && is_leader(row)) && row.remark.is_none();
    let leader = nodes.iter().find(|row| is_leader(row));
    let leader = leader.map(|row| format!(", {} leads", row.node)).unwrap_or_default();
    let unasked: Vec<&str> =
        nodes.iter().filter(|row| !has_answered(row)).map(|row| row.node.as_str()).collect();
    let unasked = if unasked.is_empty() {
        String::new()
    } else {
        format!("; {} could not be asked", unasked.join(", "))
    };
    let writes = match (
        is_written,
        nodes.iter().any(|row| row.writes == Some(false) || row.state == NodeState::NoQuorum),
    ) {
        (true, _) => "writes are acknowledged",
        (false, true) => "none of the queried servers acknowledges a write",
        (false, false) => "it is not known whether writes are acknowledged",
    };
    if let Some(is_whole) = is_whole.filter(|_| is_written) {
        let up = nodes.iter().filter(|row| serves(row) && row.mode.is_some()).count();
        let counted = format!("{up} of {} named servers serve{leader}; {writes}{unasked}", nodes.len());
        return match nodes.iter().all(is_well) {
            true if is_whole => (Health::Healthy, format!("healthy: {counted}")),
            true => (
                Health::Unknown,
                format!("unknown: {counted}; there seem to be more servers, so name all in --server"),
            ),
            false if up * 2 > nodes.len() => (Health::Degraded, format!("degraded: {counted}")),
            false => (Health::Unknown, format!("unknown: at least {counted}")),
        };
    }
    let Some(list) = list else {
        let is_standalone = nodes.iter().any(|row| row.mode.as_deref() == Some(Mode::Standalone.text()));
        return match is_standalone && is_written {
            true if nodes.iter().all(is_well) => {
                (Health::Healthy, format!("healthy: a standalone server; {writes}"))
            }
            true => (Health::Degraded, format!("degraded: a standalone server; {writes}{unasked}")),
            false => (
                Health::Unknown,
                format!("unknown: the member list could not be read from any server; {writes}{unasked}"),
            ),
        };
    };
    let is = |sid: Sid, test: &dyn Fn(&Row) -> bool| {
        nodes.iter().any(|row| row.id == sid.0 && !row.role.is_empty() && test(row))
    };
    let (up, voters) = (list.voters().filter(|voter| is(voter.sid, &serves)).count(), list.voters().count());
    let counted = format!("{up} of {voters} voters serve{leader}; {writes}{unasked}");
    let fails = |row: &Row| row.writes == Some(false) || row.state == NodeState::NoQuorum;
    let has_fault = nodes.iter().any(|row| row.state != NodeState::Unknown && !is_well(row));
    match is_written {
        false if !list.is_quorum(|sid| !is(sid, &fails)) => {
            (Health::NoQuorum, format!("NO QUORUM: {counted}"))
        }
        true if has_fault && list.is_quorum(|sid| is(sid, &has_answered)) => {
            (Health::Degraded, format!("degraded: {counted}"))
        }
        true if !has_fault && unplaced == 0 => (Health::Healthy, format!("healthy: {counted}")),
        _ => (Health::Unknown, format!("unknown: at least {counted}")),
    }
}

#[cfg(test)]
mod tests {
    use super::super::probe::Probe;
    use super::*;
    use crate::hosts::agent::Srvr;

    /// Each letter is a voter: it acknowledges a `w`rite, has `n`o leader, is `s`ilent at its listed port or at one that is only
    /// `t`ried, or `a`nother ensemble's server is at the tried port. A `l`eader may also be e`x`clusive, and open no session, or `f`ail a write.
    #[test]
    fn health_is_what_the_client_ports_prove() {
        let parse = |text: &str| MemberList::from_dynamic_text("list", text).unwrap();
        let list = parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n");
        let ask = |(id, letter): (u8, char)| {
            let serving = |list: MemberList| Probe {
                answer: Answer::Serving(Srvr::example(Mode::Follower)),
                id: Some(id),
                list: Some(list),
                write: Some(Ok(1)),
                ..Probe::default()
            };
            let probe = match letter {
                'w' => serving(list.clone()),
                'l' => {
                    Probe { answer: Answer::Serving(Srvr::example(Mode::Leader)), ..serving(list.clone()) }
                }
                'x' | 'f' => Probe {
                    refuses_sessions: letter == 'x',
                    answer: Answer::Serving(Srvr::example(Mode::Leader)),
                    write: Some(Err("closed".into())),
                    ..Probe::default()
                },
                'a' => serving(parse("server.1=a:5:6\nserver.2=b:5:6\nserver.3=c:5:6\n")),
                'n' => Probe { answer: Answer::NotServing, ..Probe::default() },
                _ => Probe { answer: Answer::Silent("x".into()), ..Probe::default() },
            };
            let origin = if "ta".contains(letter) { Origin::Tried } else { Origin::Listed };
            Asked {
                address: HostPort { host: format!("h{id}"), port: 1 },
                origin: origin(Sid(id.into())),
                probe,
            }
        };
        for (letters, exit, summary) in [
            ("www", 0, "healthy: 3 of 3 voters serve; writes are acknowledged"),
            ("wws", 10, "degraded: 2 of 3 voters serve; writes are acknowledged; h3:1 could not be asked"),
            ("wln", 10, "degraded: 2 of 3 voters serve, h2:1 leads; writes are acknowledged"),
            ("wwn", 0, "healthy: 3 of 3 voters serve, h3:1 leads"),
            ("wwx", 0, "healthy: 3 of 3 voters serve, h3:1 leads"),
            ("wwf", 10, "degraded: 3 of 3 voters serve, h3:1 leads"),
            ("wsx", 10, "degraded: 2 of 3 voters serve, h3:1 leads"),
            (
                "wwt",
                4,
                "unknown: at least 2 of 3 voters serve; writes are acknowledged; server.3 could not be asked",
            ),
            (
                "wwa",
                4,
                "unknown: at least 2 of 3 voters serve; writes are acknowledged; server.3 could not be asked",
            ),
            (
                "wss",
                4,
                "unknown: at least 1 of 3 voters serve; writes are acknowledged; h2:1, h3:1 could not",
            ),
            (
                "nss",
                4,
                "unknown: at least 0 of 3 voters serve; none of the queried servers acknowledges a write",
            ),
            ("nns", 11, "NO QUORUM: 0 of 3 voters serve"),
        ] {
            let all: Vec<Asked> = (1..).zip(letters.chars()).map(ask).collect();
            let places: Vec<_> = all.iter().map(|asked| (asked.address.clone(), asked.origin)).collect();
            let status = survey(String::new(), Some(&list), &places, &all).status;
            assert!(status.summary.starts_with(summary), "{letters}: {}", status.summary);
            assert_eq!((status.exit(), status.nodes.len()), (exit, 3), "{letters}");
        }
    }
}
