//! The causes that `status` finds at the client ports.

use super::{Asked, Login, Origin, ask_word};
use crate::base::finding::Finding;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::agent::{Charset, Mode, Srvr, srvr_answer};
use crate::hosts::facts::ANSWER_TIMEOUT;
use crate::planner::causes::{self, ExaminedServer};
use crate::planner::divergence::{Census, Round, differing_digest};
use crate::planner::status::Status;
use zkctl_proto::wire::words::Word;

fn srvr_of(answer: &Answer) -> Option<Srvr> {
    if let Answer::Serving(srvr) = answer { Some(srvr.clone()) } else { None }
}

/// Asks for the charsets if they may be why digests differ. The sessions are then good only for closing.
pub(super) async fn ask_charsets(all: &mut [Asked]) {
    let vitals = || all.iter().map(|asked| &asked.probe.vitals);
    if vitals().any(|one| {
        one.doubtful_mismatches > 0
            || vitals().any(|other| differing_digest(&one.digests, &other.digests).is_some())
    }) {
        for Asked { probe, .. } in all {
            if let (Some(session), Answer::Serving(srvr)) = (&probe.session, &probe.answer) {
                probe.charset = Charset::ask(session, srvr, ANSWER_TIMEOUT).await;
            }
        }
    }
}

/// Adds the faults to the status, and returns the notes.
pub(super) async fn explain(status: &mut Status, all: &[Asked], login: &Login) -> Vec<String> {
    let own: Vec<&Asked> =
        all.iter().filter(|asked| !asked.probe.is_foreign && asked.origin != Origin::Shared).collect();
    let mut servers = Vec::new();
    let (mut members, mut answers) = (Vec::new(), Round::new());
    for asked in &own {
        let (name, srvr) = (asked.address.to_string(), srvr_of(&asked.probe.answer));
        if status.nodes.iter().all(|row| row.node != name) {
            continue;
        }
        if let Some(finding) = shared_id(asked, &own) {
            causes::add_fault(status, &name, &finding);
        }
        let mut vitals = asked.probe.vitals.clone();
        // Only the members of one ensemble should have the same tree.
        let is_member = asked.probe.list.is_some() || asked.probe.is_unlisted_member;
        match srvr.clone().filter(|srvr| is_member && srvr.mode != Mode::Standalone) {
            Some(srvr) => {
                members.push(asked.address.clone());
                answers.insert(name.clone(), srvr);
            }
            None => vitals.digests.clear(),
        }
        let charset = asked.probe.charset.clone();
        servers.push(ExaminedServer { name, srvr, vitals, charset, ..ExaminedServer::default() });
    }
    let mut census = Census::new(servers.iter().any(|server| server.vitals.doubtful_mismatches > 0));
    while census.add(&answers) {
        let texts = ask_word(&members, login, Word::Srvr, ANSWER_TIMEOUT).await;
        let named = members.iter().zip(texts);
        answers = named
            .filter_map(|(address, text)| Some((address.to_string(), srvr_of(&srvr_answer(&text.ok()?))?)))
            .collect();
    }
    let mut notes = causes::explain(status, &servers, census.proven);
    notes.extend(longest_following(&own).and_then(|ago_ms| causes::likely_election(&servers, ago_ms)));
    notes
}

/// The time since the first of the followers joined the leader, if all of them tell.
fn longest_following(all: &[&Asked]) -> Option<u64> {
    let followers = all
        .iter()
        .filter(|asked| srvr_of(&asked.probe.answer).is_some_and(|srvr| srvr.mode == Mode::Follower));
    let times: Option<Vec<u64>> = followers.map(|asked| asked.probe.synced_ago_ms).collect();
    times?.into_iter().max()
}

/// The finding if another process has this server's id.
fn shared_id(asked: &Asked, all: &[&Asked]) -> Option<Finding> {
    let (own, id) = (&asked.probe.vitals, asked.probe.vitals.sid?);
    let twin = all.iter().find(|other| {
        let other = &other.probe.vitals;
        other.sid == own.sid && (other.started_ms, other.own_ports) != (own.started_ms, own.own_ports)
    })?;
    let fix = "the file myid in each server's dataDir must have the number of its own server.N line; correct it, and restart that server";
    Some(Finding::warning(format!("this server has the same myid ({id}) as {}", twin.address), fix))
}
