//! Makes the GSSAPI calls of a server, on threads beside the main loop. They exist only if the JAAS file asks for Kerberos.
//!
//! Clients, peers that authenticate here, this server's own authentication, and the KDC each have their own threads, so none waits
//! behind another. The core bounds the steps in their queues.

mod setup;
mod tickets;

pub(super) use setup::{KerberosSetup, Sections};

use crate::failure::{ServeFailure, fail};
use crate::threading::{WakingSender, spawn, usable_cores, waking_channel};
use mio::Waker;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use tickets::{Targets, Tickets};
use zkctl_core::server::{GssAction, GssEvent, GssOutcome, Party};
use zkctl_gssapi::{Acceptor, ClientExchange, Error, Initiator, ServerStep};

/// Clients get one thread for every two cores, up to this many. They share the lock of the replay cache.
const CLIENT_THREADS_MAX: usize = 4;

/// The threads' end of the channel to the main loop.
type Results = WakingSender<GssEvent>;

impl Results {
    fn stepped(&self, party: Party, outcome: Result<GssOutcome, Error>) {
        let failed =
            |error: Error| GssOutcome::Failed { cause: error.cause.words(), text: error.to_string() };
        self.send(GssEvent::Stepped(party, outcome.unwrap_or_else(failed)));
    }
}

/// The main loop's end.
pub(super) struct Kerberos {
    clients: Vec<Sender<GssAction>>,
    callers: Option<Sender<GssAction>>,
    callees: Option<Sender<GssAction>>,
    tickets: Option<Sender<GssAction>>,
    events: Receiver<GssEvent>,
}

impl Kerberos {
    /// Starts the threads. The replay cache is a file in `dir`.
    pub(super) fn start(
        setup: &KerberosSetup,
        dir: &Path,
        waker: &Arc<Waker>,
    ) -> Result<Kerberos, ServeFailure> {
        let (results, events) = waking_channel(waker);
        let mut kerberos =
            Kerberos { clients: Vec::new(), callers: None, callees: None, tickets: None, events };
        let [for_clients, for_peers] = setup.acceptors(dir)?;
        let spawn = |name: &str, work: Box<dyn FnOnce() + Send>| {
            spawn(name, work).map(drop).map_err(|e| fail(format!("cannot start a thread for Kerberos: {e}")))
        };
        let start_acceptor = |name, acceptor: Acceptor| {
            let ((send, actions), results) = (channel(), results.clone());
            spawn(name, Box::new(move || accept(&acceptor, &actions, &results))).map(|()| send)
        };
        if let Some(acceptor) = for_clients {
            for _ in 0..(usable_cores() / 2).clamp(1, CLIENT_THREADS_MAX) {
                kerberos.clients.push(start_acceptor("gss-clients", acceptor.clone())?);
            }
        }
        kerberos.callers = for_peers.map(|acceptor| start_acceptor("gss-peers", acceptor)).transpose()?;
        if kerberos.callers.is_some() || setup.initiator.is_some() {
            let ((to_tickets, for_tickets), (to_callees, for_callees)) = (channel(), channel());
            let targets = Targets::new(setup.settings.clone());
            let tickets =
                Tickets::new(setup.initiator.clone(), targets.clone(), to_callees.clone(), results.clone());
            spawn("gss-tickets", Box::new(move || tickets.run(&for_tickets)))?;
            if let Some(initiator) = setup.initiator.clone() {
                let tickets = to_tickets.clone();
                spawn(
                    "gss-own",
                    Box::new(move || initiate(&initiator, &targets, &for_callees, &tickets, &results)),
                )?;
                kerberos.callees = Some(to_callees);
            }
            kerberos.tickets = Some(to_tickets);
        }
        Ok(kerberos)
    }

    /// Passes an action to its thread. False if that thread has ended unexpectedly.
    pub(super) fn execute(&self, action: GssAction) -> bool {
        let thread = match action {
            GssAction::Step { party, .. } | GssAction::Forget(party) => match party {
                Party::Client(conn) => self.clients.get((conn.0 as usize) % self.clients.len().max(1)),
                Party::Caller(_) => self.callers.as_ref(),
                Party::Callee(_) => self.callees.as_ref(),
            },
            GssAction::Initiate { .. } => self.callees.as_ref(),
            GssAction::Prepare(_) | GssAction::Renew(_) => self.tickets.as_ref(),
        };
        thread.is_some_and(|thread| thread.send(action).is_ok())
    }

    pub(super) fn take_event(&self) -> Option<GssEvent> {
        self.events.try_recv().ok()
    }
}

/// Takes the tokens of those that authenticate to this server. It needs no KDC.
fn accept(acceptor: &Acceptor, actions: &Receiver<GssAction>, results: &Results) {
    let mut exchanges = BTreeMap::new();
    for action in actions {
        match action {
            GssAction::Step { party, token } => {
                let mut exchange = exchanges.remove(&party).unwrap_or_else(|| acceptor.start());
                let outcome = exchange.step(&token).map(|step| match step {
                    ServerStep::Challenge(token) => {
                        exchanges.insert(party, exchange);
                        GssOutcome::Token(token)
                    }
                    ServerStep::Done(done) => GssOutcome::Authenticated {
                        principal: done.principal,
                        authorization_id: done.authorization_id,
                    },
                });
                results.stepped(party, outcome);
            }
            GssAction::Forget(party) => drop(exchanges.remove(&party)),
            GssAction::Initiate { .. } | GssAction::Prepare(_) | GssAction::Renew(_) => {}
        }
    }
}

/// Authenticates this server to its peers. A link for which there is no ticket goes to the thread of `tickets`, and comes back
/// when there is one.
fn initiate(
    initiator: &Initiator,
    targets: &Targets,
    actions: &Receiver<GssAction>,
    tickets: &Sender<GssAction>,
    results: &Results,
) {
    let mut exchanges: BTreeMap<Party, ClientExchange> = BTreeMap::new();
    for action in actions {
        let (party, stepped) = match action {
            GssAction::Initiate { link, ref host } => match targets.with_ticket(initiator, host) {
                // As Apache's servers, this one asks for no AP-REP: the peer's next token proves that it has the key.
                Some(target) => (Party::Callee(link), initiator.start(&target, false)),
                None => {
                    let _ = tickets.send(action);
                    continue;
                }
            },
            GssAction::Step { party, token } => {
                let Some(mut exchange) = exchanges.remove(&party) else { continue };
                (party, exchange.step(&token).map(|token| (exchange, token)))
            }
            GssAction::Forget(party) => {
                exchanges.remove(&party);
                continue;
            }
            GssAction::Prepare(_) | GssAction::Renew(_) => continue,
        };
        let outcome = stepped.map(|(exchange, token)| {
            if exchange.is_complete() {
                return GssOutcome::LastToken(token);
            }
            exchanges.insert(party, exchange);
            GssOutcome::Token(token)
        });
        results.stepped(party, outcome);
    }
}
