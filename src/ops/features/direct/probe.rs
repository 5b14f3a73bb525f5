//! What one client port tells: by four-letter words, and in a session.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Login;
use crate::base::clock::unix_seconds;
use crate::base::finding::Finding;
use crate::hosts::agent::earlier_wording::Silence;
use crate::hosts::agent::protocol::{Answer, NO_ANSWER};
use crate::hosts::agent::{Charset, FullTree, Mntr, Mode, answer_to_srvr, ask_vitals};
use crate::hosts::facts::ANSWER_TIMEOUT;
use zkctl_client::{
    Client, ClientError, ConnectFailure, ErrorCode, MEMBERS_ZNODE, Options, Stat, WordError,
    connect_with_cause, four_letter_word, mismatch,
};
use zkctl_proto::config::{HostPort, MemberList};
use zkctl_proto::vitals::Vitals;
use zkctl_proto::wire::words::Word;

/// Time for each step of a session on a server that has answered `srvr`. It includes TLS and a KDC.
pub(super) const SESSION_STEP_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Probe {
    pub(super) answer: Answer,
    /// The low byte of its id.
    pub(super) id: Option<u8>,
    pub(super) list: Option<MemberList>,
    /// How long a write took, in ms, or why it failed. `None` if none was tried.
    pub(super) write: Option<Result<u64, String>>,
    /// Whether it wants an identity that the session lacks.
    pub(super) denies_access: bool,
    /// Whether it closes the connection instead of answering a handshake.
    pub(super) refuses_sessions: bool,
    pub(super) refuses_mntr: bool,
    pub(super) uptime_ms: Option<u64>,
    /// For a follower, the time since it joined its leader.
    pub(super) synced_ago_ms: Option<u64>,
    /// What its metrics say that an operator must know.
    pub(super) findings: Vec<Finding>,
    pub(super) vitals: Vitals,
    /// A session that works. The caller closes it.
    pub(super) session: Option<Client>,
    /// It belongs to another ensemble than the one that is shown.
    pub(super) is_foreign: bool,
    /// It belongs to the ensemble that is shown, which has no member list.
    pub(super) is_unlisted_member: bool,
    /// For a leader of ZooKeeper 3.4, the number of its followers and observers.
    pub(super) learners: Option<u64>,
    /// Asked only if digests differ.
    pub(super) charset: Option<Charset>,
}

pub(super) async fn probe(address: &HostPort, login: &Login, writes: bool) -> Probe {
    let server = (address.host.clone(), address.port);
    let send = |text: &'static str| login.word(address, text, ANSWER_TIMEOUT);
    let word = |word: Word| send(word.text());
    let begun = Instant::now();
    let mut probe = Probe { answer: answer_to_srvr(word(Word::Srvr).await), ..Probe::default() };
    match &probe.answer {
        Answer::Serving(srvr) if srvr.mode != Mode::ReadOnly => {
            // One connection at a time, so that the probe itself does not use up maxClientCnxns.
            let mntr = word(Word::Mntr).await.unwrap_or_default();
            let mntr = Mntr(&mntr);
            probe.vitals = ask_vitals(&probe.answer, mntr, send).await;
            probe.refuses_mntr = mntr.is_refused();
            let full_tree = FullTree::reported(mntr).filter(|_| probe.vitals.undersized.is_none());
            probe.findings.extend(full_tree.map(FullTree::finding));
            (probe.uptime_ms, probe.learners) = (mntr.number("uptime"), mntr.number("followers"));
            probe.write = session(&mut probe, server, login, writes).await.transpose();
        }
        Answer::Silent(_) | Answer::Strange(_) if begun.elapsed() < ANSWER_TIMEOUT => {
            if let Some(why) = mismatch(&server, login.tls.is_some()).await {
                probe.answer = Answer::Silent(why.into());
            } else if probe.answer.silence() == Some(Silence::Closed) {
                probe.answer = Answer::Silent(format!(
                    "{NO_ANSWER}; this machine may have reached the maxClientCnxns limit; run `ss -tnp` here to list \
                     the connections"
                ));
            }
        }
        answer => probe.vitals = ask_vitals(answer, Mntr(""), send).await,
    }
    probe
}

/// Opens a session and reads the member list. Returns how long it took to acknowledge a write, if that is known.
async fn session(
    probe: &mut Probe,
    server: (String, u16),
    login: &Login,
    writes: bool,
) -> Result<Option<u64>, String> {
    let begun = Instant::now();
    let retry = Duration::from_millis(250);
    let options = Options {
        open: SESSION_STEP_TIMEOUT,
        connect: SESSION_STEP_TIMEOUT,
        retry,
        tls: login.tls.clone(),
        ..Options::default()
    };
    let sasl = login.sasl.as_ref().map(|(_, sasl)| sasl.clone());
    let client = match connect_with_cause(vec![server], options, sasl).await {
        Ok(client) => client,
        Err(ConnectFailure { error: ClientError::TimedOut { ms, last }, refuses_sessions }) => {
            probe.refuses_sessions = refuses_sessions;
            return Err(format!("no session opened within {ms} ms: {last}"));
        }
        Err(ConnectFailure { error, .. }) => return Err(format!("no session opened: {error}")),
    };
    probe.id = Some((client.session() >> 56) as u8);
    let is_denial = |code| [ErrorCode::NOAUTH, ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH].contains(&code);
    let work = async {
        login.identify(&client).await?;
        match client.get(MEMBERS_ZNODE).await {
            Ok((text, stat)) => {
                probe.synced_ago_ms = time_since_sync(&stat);
                let list = MemberList::from_dynamic_text(MEMBERS_ZNODE, &String::from_utf8_lossy(&text));
                probe.list = list.ok().filter(|list| !list.members.is_empty());
            }
            Err(ClientError::Server(ErrorCode::NONODE)) => {}
            Err(ClientError::Server(ErrorCode::NOAUTH)) => probe.denies_access = true,
            Err(error) => return Err(error),
        }
        if writes { client.write_nothing().await } else { Ok(()) }
    };
    let done = timeout(SESSION_STEP_TIMEOUT, work).await;
    let took = begun.elapsed().as_millis() as u64;
    match done {
        Ok(Ok(())) => probe.session = Some(client),
        _ => close(client).await,
    }
    match done {
        Ok(Ok(())) => Ok(writes.then_some(took)),
        // The session may be a local one, which proves no quorum.
        Ok(Err(ClientError::Server(code))) if is_denial(code) => {
            probe.denies_access = true;
            Ok((code == ErrorCode::NOAUTH).then_some(took))
        }
        Ok(Err(why)) => Err(format!("a request failed: {why}")),
        Err(_) => Err(format!("no write was acknowledged within {} ms", SESSION_STEP_TIMEOUT.as_millis())),
    }
}

pub(super) async fn close(session: Client) {
    let _ = timeout(Duration::from_millis(500), session.close()).await;
}

/// A follower rewrites its copy of the member list whenever it joins a leader. After a reconfig, the time may be the reconfig's.
fn time_since_sync(config: &Stat) -> Option<u64> {
    let ago_s: u64 = (unix_seconds() as i64 - config.mtime / 1000).try_into().ok()?;
    (MemberList::reconfig_of(config.mzxid as u64) == 0).then_some(ago_s * 1000)
}

impl Login {
    pub(super) async fn word(
        &self,
        at: &HostPort,
        word: &str,
        within: Duration,
    ) -> Result<String, WordError> {
        four_letter_word(&at.host, at.port, self.tls.as_ref(), word, within).await
    }

    /// Gives a session the identities.
    pub async fn identify(&self, client: &Client) -> Result<(), ClientError> {
        for (scheme, auth) in self.identities.iter().filter_map(|line| line.split_once(':')) {
            client.add_auth(scheme, auth.as_bytes()).await?;
        }
        Ok(())
    }
}
