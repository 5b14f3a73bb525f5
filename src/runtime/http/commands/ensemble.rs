//! Commands about the other servers: `leader`, `observers`, `voting_view`, `zabstate`.

use super::{AdminServer, Reply};
use crate::http::json::Json;
use std::io;
use zkctl_proto::config::{HostPort, Member};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::words::Mode;
use zkctl_proto::zxid::Zxid;

fn put_places(json: &mut Json, key: &str, places: &[HostPort]) {
    json.key(key).list();
    places.iter().for_each(|place| json.string(&place.to_string()));
    json.end();
}

/// One of a member's ports, with the fields that the original has for it. Those that say which of several addresses can be reached
/// are left out.
fn put_addresses(json: &mut Json, key: &str, places: &[HostPort]) {
    json.key(key).object();
    json.key("empty").plain(places.is_empty());
    put_places(json, "all_addresses", places);
    let anywhere = |place: &HostPort| HostPort { host: "0.0.0.0".into(), port: place.port };
    put_places(json, "wildcard_addresses", &places.iter().map(anywhere).collect::<Vec<_>>());
    json.key("all_ports").list();
    places.iter().for_each(|place| json.plain(place.port));
    json.end();
    json.key("all_host_strings").list();
    places.iter().for_each(|place| json.string(&place.host));
    json.end();
    if let Some(first) = places.first() {
        json.key("one").string(&first.to_string());
    }
    json.end();
}

/// What `zabstate` shows.
struct Seen {
    member: Option<Member>,
    mode: Option<Mode>,
    leader: Option<Sid>,
    is_voter: bool,
    last: Zxid,
    me: Sid,
    client_port: i32,
}

impl AdminServer {
    pub(super) fn leader(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let (leader, me, host) = self.inspector.look(|server, _| {
            let leader = server.leader();
            let member = leader.and_then(|leader| server.zab().members().find(leader));
            (leader, server.sid(), member.map(|member| member.address().host.clone()))
        })?;
        let Some(leader) = leader else {
            reply.error = Some("server is not initialized".into());
            return Ok(());
        };
        reply.number("is_leader", leader == me);
        reply.number("leader_id", leader);
        reply.string("leader_ip", &host.unwrap_or_default());
        Ok(())
    }

    pub(super) fn observers(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let observers = self.inspector.look(|server, _| server.zab().observer_sids())?;
        reply.number("synced_observers", observers.len());
        reply.json.key("observers").list();
        for sid in observers {
            reply.json.object();
            reply.number("sid", sid);
            reply.json.end();
        }
        reply.json.end();
        Ok(())
    }

    pub(super) fn voting_view(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let voters: Vec<Member> = self.inspector.look(|server, _| {
            let members = server.zab().members();
            let all = members.list().members.iter();
            all.filter(|member| members.quorum().is_voter(member.sid)).cloned().collect()
        })?;
        reply.json.key("current_config").object();
        for member in voters {
            reply.json.key(&member.sid.to_string()).object();
            put_places(&mut reply.json, "server_addresses", &member.quorum_places());
            put_places(&mut reply.json, "election_addresses", &member.election_places());
            let client = member.client.as_ref().map(HostPort::to_string).unwrap_or_default();
            reply.string("client_address", &client);
            reply.string("learner_type", "participant");
            reply.json.end();
        }
        reply.json.end();
        Ok(())
    }

    pub(super) fn zabstate(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let seen = self.inspector.look(|server, _| {
            let (members, me) = (server.zab().members(), server.sid());
            Seen {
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
            reply.number("voting", false);
            reply.string("zabstate", "");
            return Ok(());
        };
        reply.number("myid", seen.me);
        reply.number("is_leader", seen.leader == Some(seen.me));
        put_addresses(&mut reply.json, "quorum_address", &member.quorum_places());
        put_addresses(&mut reply.json, "election_address", &member.election_places());
        let client = member.client.as_ref().map(HostPort::to_string);
        reply.string("client_address", &client.unwrap_or_else(|| format!("0.0.0.0:{}", seen.client_port)));
        reply.number("voting", seen.is_voter);
        reply.string("last_zxid", &format!("{:#x}", seen.last.0));
        reply.number("zab_epoch", seen.last.epoch());
        reply.number("zab_counter", seen.last.counter());
        reply.string("zabstate", if seen.leader.is_some() { "broadcast" } else { "election" });
        Ok(())
    }
}
