//! What one client port tells: by four-letter words, and in a session.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Login;
use crate::base::finding::Finding;
use crate::hosts::agent::earlier_wording::Silence;
use crate::hosts::agent::protocol::{Answer, NO_ANSWER};
use crate::hosts::agent::{FullTree, Mode, answer_to_srvr};
use crate::hosts::facts::ANSWER;
use zkctl_client::{
    Client, ClientError, ConnectFailure, ErrorCode, Options, connect_with_cause, four_letter_word, mismatch,
};
use zkctl_proto::config::{HostPort, MemberList};
use zkctl_proto::wire::words::{Word, refusal};

const CONFIG: &str = "/zookeeper/config";
/// Time for each step of a session on a server that has answered `srvr`. It includes TLS and a KDC.
const STEP: Duration = Duration::from_secs(3);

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
    /// What its metrics say that an operator must know.
    pub(super) findings: Vec<Finding>,
}

pub(super) async fn probe(address: &HostPort, login: &Login, writes: bool) -> Probe {
    let server = (address.host.clone(), address.port);
    let word =
        |word: Word| four_letter_word(&address.host, address.port, login.tls.as_ref(), word.text(), ANSWER);
    let begun = Instant::now();
    let mut probe = Probe { answer: answer_to_srvr(word(Word::Srvr).await), ..Probe::default() };
    match &probe.answer {
        Answer::Serving(srvr) if srvr.mode != Mode::ReadOnly => {
            let (mntr, session) = tokio::join!(word(Word::Mntr), session(&mut probe, server, login, writes));
            let mntr = mntr.unwrap_or_default();
            probe.refuses_mntr = mntr == refusal(Word::Mntr);
            let metric = |name: &str| {
                mntr.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t')?.parse().ok())
            };
            probe.findings.extend(FullTree::reported(metric).map(FullTree::finding));
            probe.uptime_ms = metric("zk_uptime");
            probe.write = session.transpose();
        }
        Answer::Silent(_) | Answer::Strange(_) if begun.elapsed() < ANSWER => {
            if let Some(why) = mismatch(&server, login.tls.is_some()).await {
                probe.answer = Answer::Silent(why.into());
            } else if probe.answer.silence() == Some(Silence::Closed) {
                probe.answer = Answer::Silent(format!("{NO_ANSWER}; maxClientCnxns may be reached"));
            }
        }
        _ => {}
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
    let options = Options { open: STEP, connect: STEP, retry, tls: login.tls.clone(), ..Options::default() };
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
        match client.get(CONFIG).await {
            Ok((text, _)) => {
                let list = MemberList::from_dynamic_text(CONFIG, &String::from_utf8_lossy(&text));
                probe.list = list.ok().filter(|list| !list.members.is_empty());
            }
            Err(ClientError::Server(ErrorCode::NONODE)) => {}
            Err(ClientError::Server(ErrorCode::NOAUTH)) => probe.denies_access = true,
            Err(error) => return Err(error),
        }
        if writes { client.write_nothing().await } else { Ok(()) }
    };
    let done = timeout(STEP, work).await;
    let took = begun.elapsed().as_millis() as u64;
    let _ = timeout(Duration::from_millis(500), client.close()).await;
    match done {
        Ok(Ok(())) => Ok(writes.then_some(took)),
        // The session may be a local one, which proves no quorum.
        Ok(Err(ClientError::Server(code))) if is_denial(code) => {
            probe.denies_access = true;
            Ok((code == ErrorCode::NOAUTH).then_some(took))
        }
        Ok(Err(why)) => Err(format!("a request failed: {why}")),
        Err(_) => Err(format!("no write was acknowledged within {} ms", STEP.as_millis())),
    }
}

impl Login {
    /// Gives a session the identities.
    pub async fn identify(&self, client: &Client) -> Result<(), ClientError> {
        for (scheme, auth) in self.identities.iter().filter_map(|line| line.split_once(':')) {
            client.add_auth(scheme, auth.as_bytes()).await?;
        }
        Ok(())
    }
}
