//! Warnings about elections that fail, and about servers that are kept out of the ensemble.

use super::Replica;
use crate::server::common::{Action, Level, not_logged};
use crate::zab::Exclusion;
use zkctl_proto::config::Member;
use zkctl_proto::format::files::UNTRUSTED;
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Now;

impl Replica {
    pub(crate) fn warn_kept_out(&mut self, now: Now, sid: Sid, why: Exclusion, out: &mut Vec<Action>) {
        if let Some(more) = self.kept_out_warning.admit(now.mono) {
            let why = match why {
                Exclusion::Replaced => {
                    "another server has taken over its id; stop the old server on its host, and keep it from starting again"
                }
                Exclusion::Unlisted => {
                    "it is not in this server's member list, and has not authenticated; add it to zoo.cfg and restart the \
                     servers one by one, or set zkctl.admitUnlistedServers=true to give the database to any server that asks"
                }
            };
            let text = format!("a server with id {sid} is not allowed to join: {why}{}", not_logged(more));
            out.push(Action::Log(Level::Warn, text));
        }
    }

    /// The warning that no leader can be elected, with the reason for each missing voter.
    pub(crate) fn no_leader_text(&self, missing: &[(Sid, bool)], is_new: bool, data_dir: &str) -> String {
        if let Some(awaited) = self.zab.awaited_by_copy().filter(|awaited| !awaited.is_empty()) {
            return waiting_copy_text(&awaited, data_dir);
        }
        let name = |(sid, reachable): &(Sid, bool)| {
            let address = self.zab.members().find(*sid).map(Member::address);
            let at = address.map(|a| format!(" ({}:{})", a.host, a.election_port));
            let why = match (reachable, is_new) {
                (false, _) => "does not answer",
                (true, true) if self.zab.can_vote(*sid) => "is up and has a database",
                (true, true) => "is up and may hold data, but cannot vote",
                (true, false) => {
                    "is up but cannot vote: its database is missing, incomplete or a waiting copy, or its disk is full"
                }
            };
            format!("server {sid}{} {why}", at.unwrap_or_default())
        };
        let names = missing.iter().map(name).collect::<Vec<_>>().join("; ");
        if !is_new && self.zab.members().proposed().is_some() {
            return format!(
                "no leader can be elected: a membership change is in progress, so an election needs a \
                 majority of the old voters and a majority of the new voters. {names}"
            );
        }
        if !is_new && !self.zab.members().quorum().is_plain() {
            return format!(
                "no leader can be elected: an election needs a majority of the weight in a majority of the groups. {names}"
            );
        }
        if !is_new {
            let voters = self.zab.members().quorum().voters().len();
            return format!(
                "no leader can be elected: {} of {voters} voters are needed, and only {} can vote. {names}",
                voters / 2 + 1,
                voters - missing.len()
            );
        }
        let data_dir = data_dir.trim_end_matches("/version-2");
        if missing.iter().any(|(_, reachable)| *reachable) {
            let can_all_vote = missing.iter().all(|(sid, _)| self.zab.can_vote(*sid));
            return empty_beside_data_text(&names, can_all_vote, data_dir);
        }
        format!(
            "this server's data directory is empty. A new ensemble starts only when all its voters are up \
             with empty directories: {names}. If a missing server holds data, start that server, or its \
             data can be lost. If no server holds data, create the empty file `initialize` in dataDir \
             ({data_dir}) on each new server that is up, and restart those servers"
        )
    }
}

/// The warning of an empty server beside voters that are not empty. `initialize` is advised only if all of those can vote, because
/// the empty servers could otherwise elect one of their own.
fn empty_beside_data_text(names: &str, can_all_vote: bool, data_dir: &str) -> String {
    let step = if can_all_vote {
        format!(
            "If too few voters have a database, and you accept the loss of writes that they lack, keep them running. Then, on one \
             empty server at a time until a leader is elected, create the empty file `initialize` in dataDir ({data_dir}) and \
             restart the server"
        )
    } else {
        "Start the voters that are down, and follow the advice in the logs of those that cannot vote"
            .to_owned()
    };
    format!(
        "this server's data directory is empty, so it does not vote until it has received a leader's database: {names}. {step}"
    )
}

fn waiting_copy_text(awaited: &[Sid], data_dir: &str) -> String {
    let names: Vec<String> = awaited.iter().map(|sid| format!("server {sid}")).collect();
    format!(
        "no leader can be elected: this server's database is a copy, which votes only when every voter has shown an intact \
         database, a copy or an empty disk. It waits for {}, where later writes may be. To accept the loss of those writes, remove \
         {data_dir}/{UNTRUSTED} and restart this server",
        names.join(" and ")
    )
}
