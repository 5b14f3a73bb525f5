//! Asks several servers at once, and does not let one that hangs hold up the answers of the others.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// How much longer than the others a server may take before a live view goes on without it.
pub const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a server that has just failed to answer.
pub const SUSPECT_TIMEOUT: Duration = Duration::from_millis(300);

/// Requests to numbered servers. One that is late goes on, and its answer is taken when it comes.
pub struct Requests<T> {
    tasks: JoinSet<(usize, Result<T, String>)>,
    /// When each open request was sent, and how much longer than the others it may take.
    open: BTreeMap<usize, (Instant, Duration)>,
}

impl<T> Default for Requests<T> {
    fn default() -> Requests<T> {
        Requests { tasks: JoinSet::new(), open: BTreeMap::new() }
    }
}

impl<T: Send + 'static> Requests<T> {
    /// Whether this server's last request is still open.
    pub(crate) fn is_open(&self, server: usize) -> bool {
        self.open.contains_key(&server)
    }

    /// Sends a request, which needs a timeout of its own, unless the server's last one is still open.
    pub fn send(
        &mut self,
        server: usize,
        lag: Duration,
        request: impl Future<Output = Result<T, String>> + Send + 'static,
    ) {
        if !self.is_open(server) {
            self.open.insert(server, (Instant::now(), lag));
            self.tasks.spawn(async move { (server, request.await) });
        }
    }

    /// The result of each open request. After an answer, the others have their lag and twice the time that it took, so a
    /// slow network or a busy machine makes no server late.
    pub async fn answers(&mut self) -> BTreeMap<usize, Result<T, String>> {
        let (begun, mut results) = (Instant::now(), BTreeMap::new());
        let mut allowed = None;
        while let Some(lag) = self.open.values().map(|(_, lag)| *lag).max() {
            let next = match allowed {
                Some(allowed) => timeout_at(allowed + lag, self.tasks.join_next()).await.ok().flatten(),
                None => self.tasks.join_next().await,
            };
            let Some(Ok((server, result))) = next else { break };
            self.open.remove(&server);
            if result.is_ok() {
                allowed = Some(Instant::now() + begun.elapsed() * 2);
            }
            results.insert(server, result);
        }
        for (server, (sent, lag)) in &mut self.open {
            *lag = SUSPECT_TIMEOUT;
            let why = format!(
                "no answer after {:.1} s, although other servers have answered",
                sent.elapsed().as_secs_f64()
            );
            results.insert(*server, Err(why));
        }
        results
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The servers answer after so many seconds. Returns those that have, and how long the round took.
    async fn round(requests: &mut Requests<()>, seconds: [u64; 3]) -> (Vec<usize>, u128) {
        let begun = Instant::now();
        for (server, seconds) in seconds.into_iter().enumerate() {
            requests.send(server, STRAGGLER_TIMEOUT, async move {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                Ok(())
            });
        }
        let answered = requests.answers().await.into_iter().filter(|(_, result)| result.is_ok());
        (answered.map(|(server, _)| server).collect(), begun.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_server_is_waited_for_once_and_slow_ones_always() {
        let mut requests = Requests::default();
        assert_eq!(round(&mut requests, [5, 9, 20]).await, (vec![0, 1, 2], 20_000));
        assert_eq!(round(&mut requests, [0, 60, 0]).await, (vec![0, 2], 2000));
        assert_eq!(round(&mut requests, [0, 0, 0]).await, (vec![0, 2], 300));
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(round(&mut requests, [0, 0, 0]).await, (vec![0, 1, 2], 0));
    }
}
