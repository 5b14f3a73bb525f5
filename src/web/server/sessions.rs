//! Sessions with their watches and ephemerals. zkctl's servers list them on the control socket; Apache ZooKeeper does if
//! its whitelist allows the four-letter words.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::ensemble::{EnsembleState, ServerState};
use super::tree::known;
use super::{HttpError, Reply, Shared, Site};
use zkctl_ops::base::stragglers::STRAGGLER_TIMEOUT;
use zkctl_ops::features::direct::Login;
use zkctl_ops::hosts::agent::earlier_wording::is_unknown_command;
use zkctl_proto::wire::order::Order;
use zkctl_proto::wire::words::{NOT_SERVING, Word, refusal};
use zkctl_reports::sessions::{Sessions, SessionsWanted};

/// How long an answer of the servers is used: a search sends a request for each key.
const CACHE_TTL: Duration = Duration::from_secs(4);
/// The servers rest for this multiple of the time that they took: long lists are made by the threads that serve.
const PAUSE_FACTOR: u32 = 10;

/// The last session list, and when it was fetched.
#[derive(Default)]
pub(super) struct SessionCache(Mutex<Option<(Instant, Arc<Sessions>)>>);

async fn ask(server: ServerState, login: Arc<Login>) -> Result<Sessions, String> {
    let word = async |word: Word| match server.tell(Order::List(word).to_string()).await {
        Ok(text) => Ok(text),
        Err(why) => match server.word(login.tls.as_ref(), word).await {
            // The first release has neither. `why` names the release that is needed.
            Ok(text) if is_unknown_command(&text) => Err(why),
            answer => answer,
        },
    };
    let name = &server.row().node;
    let (cons, watches, dump) = tokio::join!(word(Word::Cons), word(Word::Wchc), word(Word::Dump));
    let cons = cons?;
    // A whitelist refuses a word whether or not the server serves.
    if cons == NOT_SERVING
        || cons == refusal(Word::Cons) && server.word(login.tls.as_ref(), Word::Srvr).await? == NOT_SERVING
    {
        return Err("it runs, but has no quorum".into());
    }
    let mut told = Sessions::default();
    let mut allowed = |word: Word, answer: Result<String, String>| match answer {
        Err(why) => {
            told.problems = vec![format!("{name}: {why}")];
            String::new()
        }
        Ok(text) if text == NOT_SERVING => {
            told.problems = vec![format!("{name}: it has stopped serving")];
            String::new()
        }
        Ok(text) if text == refusal(word) => {
            told.refused.push(word.text());
            String::new()
        }
        Ok(text) => text,
    };
    let (mut cons, watches, dump) =
        (allowed(Word::Cons, Ok(cons)), allowed(Word::Wchc, watches), allowed(Word::Dump, dump));
    if told.refused.contains(&Word::Cons.text()) {
        cons = word(Word::Stat).await?;
    }
    told.add(name, &cons, &watches, &dump);
    Ok(told)
}

/// Fails if no server lists its sessions.
async fn ask_all(site: &Site, seen: &Arc<EnsembleState>) -> Result<Sessions, HttpError> {
    let answers = seen.ask_all(|server| ask(server, Arc::clone(&site.tree.login))).await;
    let has_list = answers.iter().any(|(_, told)| told.is_ok());
    let mut all = Sessions::default();
    for (name, told) in answers {
        match told {
            Ok(told) => all.merge(told),
            Err(why) => all.problems.push(format!("{name}: {why}")),
        }
    }
    if !has_list {
        let why = format!("No server lists its sessions. {}", all.problems.join("; "));
        return Err(HttpError(StatusCode::SERVICE_UNAVAILABLE, why));
    }
    all.finish();
    Ok(all)
}

pub(super) async fn sessions(State(site): Shared, Query(wanted): Query<SessionsWanted>) -> Reply {
    let mut told = site.sessions.0.lock().await;
    let all = match &*told {
        Some((until, all)) if Instant::now() < *until => Arc::clone(all),
        _ => {
            let (seen, begun) = (site.observer.recent().await?, Instant::now());
            let all = Arc::new(ask_all(&site, &seen).await?);
            // Waiting for a server that hangs has cost the others nothing.
            let took = begun.elapsed().saturating_sub(if all.problems.is_empty() {
                Duration::ZERO
            } else {
                STRAGGLER_TIMEOUT
            });
            let until = Instant::now() + CACHE_TTL.max(took * PAUSE_FACTOR);
            Arc::clone(&told.insert((until, all)).1)
        }
    };
    drop(told);
    let known = known(&site, all.listed(&wanted)).await?;
    Ok(Json(all.answer(&wanted, Some(&known))))
}
