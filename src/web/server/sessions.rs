//! Sessions with their watches and ephemerals. zkctl's servers list them on the control socket; Apache ZooKeeper does if
//! its whitelist allows the four-letter words.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::ensemble::{EnsembleState, ServerState};
use super::{Reply, Shared, Site};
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
    let cons = Ok(cons?);
    let mut told = Sessions::default();
    let mut allowed = |word: Word, answer: Result<String, String>| match answer {
        Err(why) => {
            told.problems = vec![format!("{name}: {why}")];
            String::new()
        }
        Ok(text) if text == NOT_SERVING => String::new(),
        Ok(text) if text == refusal(word) => {
            told.refused.push(word.text());
            String::new()
        }
        Ok(text) => text,
    };
    let (mut cons, watches, dump) =
        (allowed(Word::Cons, cons), allowed(Word::Wchc, watches), allowed(Word::Dump, dump));
    if told.refused.contains(&Word::Cons.text()) {
        cons = word(Word::Stat).await.unwrap_or_default();
    }
    told.add(name, &cons, &watches, &dump);
    Ok(told)
}

async fn ask_all(site: &Site, seen: &Arc<EnsembleState>) -> Sessions {
    let mut all = Sessions::default();
    for (name, told) in seen.ask_all(|server| ask(server, Arc::clone(&site.tree.login))).await {
        let told = told.unwrap_or_else(|why| Sessions {
            problems: vec![format!("{name}: {why}")],
            ..Sessions::default()
        });
        all.connections.extend(told.connections);
        all.refused.extend(told.refused);
        all.problems.extend(told.problems);
    }
    all.sort();
    all
}

pub(super) async fn sessions(State(site): Shared, Query(wanted): Query<SessionsWanted>) -> Reply {
    let mut told = site.sessions.0.lock().await;
    let all = match &*told {
        Some((until, all)) if Instant::now() < *until => Arc::clone(all),
        _ => {
            let (seen, begun) = (site.observer.recent().await?, Instant::now());
            let all = Arc::new(ask_all(&site, &seen).await);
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
    let known = site.tree.known(all.listed(&wanted)).await;
    Ok(Json(all.answer(&wanted, Some(&known))))
}
