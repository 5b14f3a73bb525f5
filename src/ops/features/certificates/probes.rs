//! Asks the client ports of the running servers whether they take TLS.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::inventory::Ensemble;
use zkctl_client::{Tls, WordError, four_letter_word, takes_only_tls};

/// Longest wait for the answer of the first server, and for each further one.
const FIRST_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const FURTHER_PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// Whether some servers respond, and all of those answer a client with these settings. Such servers log nothing about this probe.
pub(crate) async fn accept(ensemble: &Ensemble, tls: &Tls) -> bool {
    let ask = |host: String, port| {
        let tls = tls.clone();
        async move {
            match four_letter_word(&host, port, Some(&tls), "srvr", FIRST_PROBE_TIMEOUT).await {
                Ok(answer) => Some(!answer.is_empty()),
                Err(WordError::Other(_)) => Some(false),
                Err(WordError::Refused | WordError::TimedOut(_)) => None,
            }
        }
    };
    let answers = answers(ensemble, ask).await;
    !answers.is_empty() && !answers.contains(&false)
}

/// Whether a server is known to require TLS from clients. While TLS is rolled out, only some do. Each of them logs a warning.
pub(crate) async fn take_only_tls(ensemble: &Ensemble) -> bool {
    answers(ensemble, |host, port| async move { takes_only_tls(&host, port).await }).await.contains(&true)
}

/// What the servers that respond in time answer to `ask`.
async fn answers<F>(ensemble: &Ensemble, ask: impl Fn(String, u16) -> F) -> Vec<bool>
where
    F: Future<Output = Option<bool>> + Send + 'static,
{
    let mut asked: JoinSet<_> =
        ensemble.client_ports().into_iter().map(|(host, port)| ask(host, port)).collect();
    let mut answers = Vec::new();
    loop {
        let within = if answers.is_empty() { FIRST_PROBE_TIMEOUT } else { FURTHER_PROBE_TIMEOUT };
        let Ok(Some(answer)) = timeout(within, asked.join_next()).await else { return answers };
        answers.extend(answer.ok().flatten());
    }
}
