//! Passphrases and passwords that the operator has typed, in memory only.
//!
//! A new one is tried on one host while the others wait. So it is asked for once, and a typo costs one failed attempt and not
//! one for each host, which would lock a central account.

use std::sync::{Arc, Mutex};

use tokio::sync::OwnedMutexGuard;

use super::client::{Table, Terminal};

use crate::base::support::locked;

/// After this many wrong answers in a row, the operator is not asked again.
const TRIES_MAX: usize = 3;

/// What a secret is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// A question of ssh itself, such as for a key's passphrase, by its text.
    Local(String),
    /// A user's ssh password. That of a jump host is not sent to other hosts.
    Login { user: String, jump: Option<String> },
    /// A user's sudo password.
    Sudo { user: String },
}

#[derive(Default)]
struct Secrets {
    /// The secrets that were accepted, each with its host; the newest is last.
    accepted: Mutex<Vec<(String, String)>>,
    /// Answers since the last accepted one. Locked from a prompt until its answer has been judged.
    unconfirmed: Arc<tokio::sync::Mutex<usize>>,
}

#[derive(Default)]
pub(super) struct Keyring(Table<Topic, Secrets>);

impl Keyring {
    pub(super) fn attempt(&self, topic: Topic, host: &str) -> Attempt {
        let secrets = self.0.get(topic.clone());
        Attempt { topic, host: host.to_owned(), secrets, tried: Vec::new(), turn: None }
    }
}

/// The tries of one host, until a secret is accepted or this is dropped.
pub(super) struct Attempt {
    pub(super) topic: Topic,
    host: String,
    secrets: Arc<Secrets>,
    tried: Vec<String>,
    turn: Option<OwnedMutexGuard<usize>>,
}

impl Attempt {
    /// The next secret to try; the one before it was refused. `None` if the operator gives none.
    pub(super) async fn next(&mut self, terminal: &dyn Terminal, prompt: &str, echo: bool) -> Option<String> {
        if self.turn.is_none() && self.known().is_none() {
            let turn = Arc::clone(&self.secrets.unconfirmed).lock_owned().await;
            // Another host may have confirmed one meanwhile.
            self.turn = self.known().is_none().then_some(turn);
        }
        let secret = match &mut self.turn {
            None => self.known()?,
            Some(unconfirmed) if **unconfirmed >= TRIES_MAX => return None,
            Some(unconfirmed) => {
                let refused = if self.tried.is_empty() { "" } else { "That was not accepted. " };
                let typed = terminal.ask(&format!("{refused}{prompt}"), echo).await;
                let typed = typed.filter(|typed| !typed.is_empty());
                **unconfirmed = if typed.is_some() { **unconfirmed + 1 } else { TRIES_MAX };
                typed?
            }
        };
        self.tried.push(secret.clone());
        Some(secret)
    }

    /// The secret that this host has accepted before, or else the newest, unless it has just been refused.
    fn known(&self) -> Option<String> {
        let accepted = locked(&self.secrets.accepted);
        let (_, secret) = accepted.iter().rfind(|(host, _)| *host == self.host).or(accepted.last())?;
        (!self.tried.contains(secret)).then(|| secret.clone())
    }

    /// Whether the last secret has used up the tries, so that the lack of another prompt proves nothing.
    pub(super) fn is_last_try(&self) -> bool {
        self.tried.len() >= TRIES_MAX
    }

    /// Records that the last secret was accepted.
    pub(super) fn accepted(mut self) {
        let Some(secret) = self.tried.pop() else { return };
        let mut accepted = locked(&self.secrets.accepted);
        accepted.retain(|(host, _)| *host != self.host);
        accepted.push((self.host.clone(), secret));
        if let Some(unconfirmed) = &mut self.turn {
            **unconfirmed = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use tokio::task::JoinSet;

    use super::*;
    use crate::hosts::transport::Reply;

    /// Types these lines, and then nothing.
    struct Typist(Mutex<Vec<&'static str>>);

    impl Terminal for Typist {
        fn note(&self, _: &str) {}

        fn warn(&self, _: &str) {}

        fn helper(&self) -> Option<PathBuf> {
            None
        }

        fn ask<'a>(&'a self, _: &'a str, _: bool) -> Reply<'a, Option<String>> {
            Box::pin(async { Some(self.0.lock().unwrap().remove(0).to_owned()) })
        }
    }

    /// Logs in to hosts with these passwords at once. Returns the logins and the failed attempts.
    async fn log_in(typed: &[&'static str], passwords: &[&'static str]) -> (usize, usize) {
        let (keyring, typist) = (Keyring::default(), Arc::new(Typist(Mutex::new(typed.to_vec()))));
        let mut hosts = JoinSet::new();
        for (host, password) in passwords.iter().copied().enumerate() {
            let mut attempt = keyring.attempt(Topic::Sudo { user: "me".into() }, &host.to_string());
            let typist = Arc::clone(&typist);
            hosts.spawn(async move {
                let mut failures = 0;
                while let Some(secret) = attempt.next(&*typist, "", false).await {
                    tokio::task::yield_now().await;
                    if secret == password {
                        attempt.accepted();
                        return (1, failures);
                    }
                    failures += 1;
                }
                (0, failures)
            });
        }
        let all = hosts.join_all().await;
        assert_eq!(*typist.0.lock().unwrap(), [""; 0], "every line was asked for");
        (all.iter().map(|host| host.0).sum(), all.iter().map(|host| host.1).sum())
    }

    #[tokio::test]
    async fn a_password_is_asked_for_once_and_a_typo_reaches_one_host() {
        assert_eq!(log_in(&["a"], &["a"; 50]).await, (50, 0));
        assert_eq!(log_in(&["typo", "a"], &["a"; 50]).await, (50, 1));
        assert_eq!(log_in(&["x", "y", "z"], &["a"; 50]).await, (0, 3));
        assert_eq!(log_in(&[""], &["a"; 50]).await, (0, 0));
        assert_eq!(log_in(&["a", "b"], &["a", "b", "a", "b"]).await, (4, 2));
    }
}
