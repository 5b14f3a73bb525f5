//! Requests to change the members: from a client (`reconfig`), and from the operator.
//!
//! Checks them in Apache ZooKeeper's order, with its error codes. What the change does to votes and quorums is up to `zab`.

use super::{Ctx, WritePath};
use crate::pipeline::WriteRequest;
use crate::zab::{Service, Zab};
use zkctl_proto::config::{Member, MemberList, is_loopback};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::request::ReconfigRequest;
use zkctl_proto::zxid::Zxid;

/// The list that a request makes of `now`. Its version is still that of `now`.
fn next_list(now: &MemberList, request: &ReconfigRequest<'_>) -> Result<MemberList, ErrorCode> {
    let next = match request.members {
        Some(all) => whole_list(&all.replace(',', "\n"))?,
        // As in Apache ZooKeeper, servers join and leave one by one only where every voter counts once.
        None if now.groups.is_some() => return Err(ErrorCode::BADARGUMENTS),
        None => {
            let mut next = now.clone();
            for id in items(request.leaving, ',') {
                let sid = sid_in(id)?;
                next.members.retain(|m| m.sid != sid);
            }
            for line in items(request.joining, ',') {
                let member = joining(line)?;
                if next.members.iter().any(|other| collide(other, &member)) {
                    return Err(ErrorCode::BADARGUMENTS);
                }
                next.members.retain(|m| m.sid != member.sid);
                next.members.push(member);
            }
            next.members.sort_by_key(|m| m.sid);
            next
        }
    };
    Ok(MemberList { version: now.version, ..next })
}

/// The parts of a text that are not empty.
fn items(text: Option<&str>, separator: char) -> impl Iterator<Item = &str> {
    text.unwrap_or_default().split(separator).map(str::trim).filter(|part| !part.is_empty())
}

/// Parses a server id. Apache ZooKeeper does not expect that this fails, and answers with MARSHALLINGERROR then.
fn sid_in(text: &str) -> Result<Sid, ErrorCode> {
    text.parse().map(Sid).map_err(|_| ErrorCode::MARSHALLINGERROR)
}

/// The server that joins by a line such as `server.4=host:2182:2183;2181`. As in Apache ZooKeeper, only what follows the
/// last dot of its name counts.
fn joining(line: &str) -> Result<Member, ErrorCode> {
    let parts: Vec<&str> = items(Some(line), '=').collect();
    let [name, addresses] = parts[..] else { return Err(ErrorCode::BADARGUMENTS) };
    let sid = sid_in(name.rsplit('.').next().unwrap_or(name))?;
    let list = MemberList::from_dynamic_text("", &format!("server.{sid}={addresses}"));
    let member = list.map_err(|_| refusal_of(addresses))?.members.pop();
    member.filter(|member| member.client.is_some()).ok_or(ErrorCode::BADARGUMENTS)
}

/// The list that a request names as a whole, one member a line.
fn whole_list(text: &str) -> Result<MemberList, ErrorCode> {
    MemberList::from_dynamic_text("", text).map_err(|_| {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let entries: Vec<(&str, &str)> =
            lines.map(|line| line.split_once('=').unwrap_or((line, ""))).collect();
        let is_known = |key: &str| {
            ["server.", "group", "weight"].iter().any(|known| key.starts_with(known)) || key == "version"
        };
        if !entries.iter().all(|(key, _)| is_known(key)) {
            return ErrorCode::BADARGUMENTS;
        }
        let is_number = |text: &str| text.parse::<i64>().is_ok();
        let has_numbers = |(key, value): &(&str, &str)| match key.split_once('.') {
            Some(("server", id)) => is_number(id) && refusal_of(value) == ErrorCode::BADARGUMENTS,
            Some((_, id)) => is_number(id) && value.split(':').all(is_number),
            None => i64::from_str_radix(value, 16).is_ok(),
        };
        if entries.iter().all(has_numbers) { ErrorCode::BADARGUMENTS } else { ErrorCode::MARSHALLINGERROR }
    })
}

/// The error for addresses that cannot be used. Apache ZooKeeper does not expect a number that is too large for a port.
fn refusal_of(addresses: &str) -> ErrorCode {
    let is_no_port = |part: &str| part.trim().parse::<i32>().is_ok_and(|n| u16::try_from(n).is_err());
    if addresses.split([':', ';', '|']).any(is_no_port) {
        ErrorCode::MARSHALLINGERROR
    } else {
        ErrorCode::BADARGUMENTS
    }
}

/// Whether two servers would use the same port of the same host.
fn collide(a: &Member, b: &Member) -> bool {
    let ports = |m: &Member| -> Vec<(String, u16)> {
        let peers =
            m.addresses.iter().flat_map(|a| [a.quorum_port, a.election_port].map(|p| (a.host.clone(), p)));
        let all = peers.chain(m.client.iter().map(|c| (c.host.clone(), c.port)));
        // Each host has these addresses for itself.
        all.filter(|(host, _)| !is_loopback(host) && host != "0.0.0.0" && host != "::").collect()
    };
    let taken = ports(a);
    a.sid != b.sid && ports(b).iter().any(|port| taken.contains(port))
}

/// The member list that a client's request asks for, as text with the version `zxid`.
pub(super) fn requested_members(
    ctx: &Ctx<'_>,
    request: &WriteRequest<'_>,
    zxid: Zxid,
) -> Result<String, ErrorCode> {
    let zab = ctx.replica.zab();
    if !ctx.settings.zab.reconfig {
        return Err(ErrorCode::RECONFIGDISABLED);
    }
    if ctx.replica.service() == Service::Standalone {
        return Err(ErrorCode::UNIMPLEMENTED);
    }
    if zab.members().proposed().is_some() {
        return Err(ErrorCode::RECONFIGINPROGRESS);
    }
    let asked = ReconfigRequest::decode(request.body).map_err(|_| ErrorCode::MARSHALLINGERROR)?;
    next_members(zab, &asked, ctx.settings.voters_min, zxid)
}

/// The list that `asked` makes of the decided one, as text with the version `zxid`. It must have this many voters, and a
/// quorum of them must have joined.
fn next_members(
    zab: &Zab,
    asked: &ReconfigRequest<'_>,
    voters_min: usize,
    zxid: Zxid,
) -> Result<String, ErrorCode> {
    let now = zab.members().list();
    if asked.from_version != -1 && asked.from_version != now.version as i64 {
        return Err(ErrorCode::BADVERSION);
    }
    let next = next_list(now, asked)?;
    if next.voters().count() < voters_min {
        // Apache ZooKeeper does not expect a whole list with observers and too few voters.
        let is_unexpected = asked.members.is_some() && next.observers().next().is_some();
        return Err(if is_unexpected { ErrorCode::MARSHALLINGERROR } else { ErrorCode::BADARGUMENTS });
    }
    match zab.can_change_to(&next) {
        true => Ok(MemberList { version: zxid.0, ..next }.to_dynamic_text()),
        false => Err(ErrorCode::NEWCONFIGNOQUORUM),
    }
}

impl WritePath {
    /// Proposes the operator's member list, and returns its version.
    pub(crate) fn propose_members(&mut self, ctx: &mut Ctx<'_>, members: &str) -> Result<Zxid, String> {
        const NOT_LEADER: &str = "this server does not lead";
        let zxid = ctx.replica.drive(|zab, _| zab.next_zxid(ctx.now.mono)).ok_or(NOT_LEADER)?;
        let zab = ctx.replica.zab();
        if !ctx.settings.zab.reconfig && zab.has_apache_voter() {
            return Err(
                "an Apache voter without reconfigEnabled=true would ignore the change, and would keep \
                counting votes against the old member list"
                    .into(),
            );
        }
        if zab.members().proposed().is_some() || zab.is_transferring_leadership() {
            return Err("another change is under way; try again".into());
        }
        let request =
            ReconfigRequest { joining: None, leaving: None, members: Some(members), from_version: -1 };
        let config = next_members(zab, &request, 1, zxid).map_err(|error| match error {
            ErrorCode::NEWCONFIGNOQUORUM => {
                "the voters that have joined the leader would not form a majority of the new voters"
                    .to_owned()
            }
            error => format!("{error:?}: this member list cannot replace the current one"),
        })?;
        let (leader, tracker) = self.leader.as_mut().zip(ctx.sessions.global_mut()).ok_or(NOT_LEADER)?;
        let bytes = leader.prepare.prepare_members(ctx.db.tree(), tracker, zxid, ctx.now, &config);
        ctx.broadcast(zxid, bytes);
        Ok(zxid)
    }
}
