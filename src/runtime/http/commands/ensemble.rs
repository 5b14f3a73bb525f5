//! Commands about the other servers: `leader`, `observers`, `voting_view`, `zabstate`.

use super::{AdminServer, Reply};
use crate::http::json::{Json, fields};
use zkctl_proto::config::{HostPort, Member};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::words::Mode;
use zkctl_proto::zxid::Zxid;

fn texts(places: &[HostPort]) -> Vec<String> {
    places.iter().map(HostPort::to_string).collect()
}

/// One of a member's ports, with Apache ZooKeeper's fields except those about reachability.
fn addresses(places: &[HostPort]) -> Json {
    let wildcards: Vec<_> = places.iter().map(|place| format!("0.0.0.0:{}", place.port)).collect();
    let mut all = fields![
        "empty" => places.is_empty(),
        "all_addresses" => texts(places),
        "wildcard_addresses" => wildcards,
        "all_ports" => places.iter().map(|place| place.port).collect::<Vec<_>>(),
        "all_host_strings" => places.iter().map(|place| place.host.as_str()).collect::<Vec<_>>(),
    ];
    all.extend(places.first().map(|first| ("one".to_owned(), first.to_string().into())));
    Json::object(all)
}

struct ZabState {
    member: Option<Member>,
    mode: Option<Mode>,
    leader: Option<Sid>,
    is_voter: bool,
    last: Zxid,
    me: Sid,
    client_port: i32,
}

impl AdminServer {
    pub(super) fn leader(&self) -> Reply {
        let (leader, me, host) = self.inspector.look(|server, _| {
            let leader = server.leader();
            let member = leader.and_then(|leader| server.zab().members().find(leader));
            (leader, server.sid(), member.map(|member| member.address().host.clone()))
        })?;
        let Some(leader) = leader else { return Ok(fields!["error" => "server is not initialized"]) };
        Ok(
            fields!["is_leader" => leader == me, "leader_id" => leader.0, "leader_ip" => host.unwrap_or_default()],
        )
    }

    pub(super) fn observers(&self) -> Reply {
        let observers = self.inspector.look(|server, _| server.zab().observer_sids())?;
        let count = observers.len();
        let list = Json::list(observers.into_iter().map(|sid| Json::object(fields!["sid" => sid.0])));
        Ok(fields!["synced_observers" => count, "observers" => list])
    }

    pub(super) fn voting_view(&self) -> Reply {
        let voters: Vec<Member> = self.inspector.look(|server, _| {
            let members = server.zab().members();
            let all = members.list().members.iter();
            all.filter(|member| members.quorum().is_voter(member.sid)).cloned().collect()
        })?;
        let voters = voters.into_iter().map(|member| {
            let voter = fields![
                "server_addresses" => texts(&member.quorum_places()),
                "election_addresses" => texts(&member.election_places()),
                "client_address" => member.client.as_ref().map(HostPort::to_string).unwrap_or_default(),
                "learner_type" => "participant",
            ];
            (member.sid.to_string(), Json::object(voter))
        });
        Ok(fields!["current_config" => Json::object(voters)])
    }

    pub(super) fn zabstate(&self) -> Reply {
        let seen = self.inspector.look(|server, _| {
            let (members, me) = (server.zab().members(), server.sid());
            ZabState {
                member: members.find(me).cloned(),
                mode: server.srvr().map(|srvr| srvr.mode),
                leader: server.leader(),
                is_voter: members.quorum().is_voter(me),
                last: server.tree().last_zxid(),
                me,
                client_port: server.client_port(),
            }
        })?;
        let Some(member) = seen.member.filter(|_| seen.mode != Some(Mode::Standalone)) else {
            return Ok(fields!["voting" => false, "zabstate" => ""]);
        };
        let client = member.client.as_ref().map(HostPort::to_string);
        Ok(fields![
            "myid" => seen.me.0,
            "is_leader" => seen.leader == Some(seen.me),
            "quorum_address" => addresses(&member.quorum_places()),
            "election_address" => addresses(&member.election_places()),
            "client_address" => client.unwrap_or_else(|| format!("0.0.0.0:{}", seen.client_port)),
            "voting" => seen.is_voter,
            "last_zxid" => format!("{:#x}", seen.last.0),
            "zab_epoch" => seen.last.epoch().0,
            "zab_counter" => seen.last.counter(),
            "zabstate" => if seen.leader.is_some() { "broadcast" } else { "election" },
        ])
    }
}
