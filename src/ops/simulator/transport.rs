//! `Transport` and `Host` over the modelled network. It can interrupt a command between any two changes.

use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;

use super::agent;
use super::events::{self, Hosts};
use super::network::Network;
use super::scripts::Script;
use crate::hosts::agent::protocol::{Answer, HostFacts, ProbeRequest, Request, Response};
use crate::hosts::transport::{
    Command, Hold, Host, HostLock, LockError, Output, Program, Reply, Target, Transport,
};

/// What happens to a command when it is about to make one more change on the hosts than `changes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    Killed {
        changes: usize,
    },
    /// The hosts are switched off, and the command goes on.
    HostsFail {
        changes: usize,
        hosts: Hosts,
    },
}

/// The network while one command runs.
pub(super) struct Session {
    pub(super) network: Mutex<Network>,
    interruption: Option<Interruption>,
    /// How many changes the command has begun.
    changes: Mutex<usize>,
    pub(super) killed: Notify,
    /// The nodes that the command has waited for in vain.
    pub(super) vain_waits: Mutex<Vec<String>>,
}

impl Session {
    pub(super) fn new(network: Network, interruption: Option<Interruption>) -> Arc<Session> {
        let (changes, killed, vain_waits) = Default::default();
        Arc::new(Session { network: Mutex::new(network), interruption, changes, killed, vain_waits })
    }

    /// Whether the command has got as far as its interruption.
    pub(super) fn was_interrupted(&self) -> bool {
        let Some(Interruption::Killed { changes } | Interruption::HostsFail { changes, .. }) =
            self.interruption
        else {
            return false;
        };
        *self.changes.lock().unwrap() > changes
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock().unwrap()
    }

    /// Counts a change that is about to be made, and interrupts the command if it is time.
    async fn begin_change(&self) {
        *self.changes.lock().unwrap() += 1;
        match self.interruption.filter(|_| self.was_interrupted()) {
            Some(Interruption::Killed { .. }) => {
                self.killed.notify_one();
                pending().await
            }
            Some(Interruption::HostsFail { hosts, .. }) => events::switch_off(&mut self.network(), hosts),
            None => {}
        }
    }
}

pub(super) struct SimulatedSsh(pub(super) Arc<Session>);

impl Transport for SimulatedSsh {
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        _: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, String>> {
        let at = self.0.network().ssh(target.name()).ok_or_else(|| "no route to the host".to_owned());
        Box::pin(ready(at.map(|at| Arc::new(Login { session: Arc::clone(&self.0), at }) as Arc<dyn Host>)))
    }

    fn ask_server<'a>(&'a self, address: &'a str, port: u16, _: Duration) -> Reply<'a, Answer> {
        let network = self.0.network();
        let answer = network.route(address).map(|at| agent::answer_on(&network, at, port));
        Box::pin(ready(answer.unwrap_or_else(|| Answer::Silent("no answer".into()))))
    }
}

/// A connection to the machine at a position.
struct Login {
    session: Arc<Session>,
    at: usize,
}

impl Login {
    /// The network, unless the machine has been switched off.
    fn network(&self) -> Result<MutexGuard<'_, Network>, String> {
        let network = self.session.network();
        if network.machines[self.at].is_off { Err("the connection was lost".into()) } else { Ok(network) }
    }

    /// Changes the host. The servers react, and a client writes.
    async fn change<T>(&self, change: impl FnOnce(&mut Network) -> T) -> Result<T, String> {
        self.session.begin_change().await;
        let mut network = self.network()?;
        let result = change(&mut network);
        network.settle();
        network.write();
        Ok(result)
    }
}

/// One command runs at a time, so no lock is contended.
struct Uncontended;

impl Hold for Uncontended {
    fn is_held(&self) -> Reply<'_, bool> {
        Box::pin(ready(true))
    }
}

impl Host for Login {
    fn survey<'a>(
        &'a self,
        base: &'a str,
        request: &'a ProbeRequest,
    ) -> Reply<'a, Result<HostFacts, String>> {
        Box::pin(ready(self.network().map(|mut network| {
            network.pass_second(self.at);
            agent::survey(&network, self.at, base, request)
        })))
    }

    fn ask<'a>(
        &'a self,
        _: &'a str,
        request: &'a Request,
        _: Duration,
    ) -> Reply<'a, Result<Response, String>> {
        Box::pin(async move {
            let answer = |network: &mut Network| agent::answer(network, self.at, request);
            let response = match request {
                Request::Await(_) | Request::Log { .. } => answer(&mut *self.network()?),
                _ => self.change(answer).await?,
            };
            if let (Request::Await(wanted), Ok(Response::Awaited(awaited))) = (request, &response)
                && awaited.session_ms.is_none()
            {
                // The command may give up earlier.
                tokio::time::sleep(Duration::from_secs(60)).await;
                self.session.vain_waits.lock().unwrap().push(wanted.node.name.clone());
            }
            Ok(response.unwrap_or_else(|message| Response::Failed { message }))
        })
    }

    fn upload<'a>(&'a self, base: &'a str, program: &'a Program) -> Reply<'a, Result<(), String>> {
        let path = format!("{base}/.zkctl/programs/{}", program.release);
        Box::pin(self.change(move |network| network.machines[self.at].write(&path, "")))
    }

    fn lock<'a>(&'a self, _: &'a [&'a str], _: &'a str) -> Reply<'a, Result<HostLock, (usize, LockError)>> {
        Box::pin(ready(Ok(HostLock::held_by(Uncontended))))
    }

    fn note<'a>(&'a self, _: &'a str, _: &'a str) -> Reply<'a, Result<(), String>> {
        Box::pin(ready(Ok(())))
    }

    fn notes<'a>(&'a self, _: &'a str) -> Reply<'a, Result<String, String>> {
        Box::pin(ready(Ok(String::new())))
    }

    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>> {
        Box::pin(async move {
            let script = Script::of(&command);
            let run = |network: &mut Network| script.run(network, self.at, &command);
            let printed = match script.changes_host() {
                true => self.change(run).await?,
                false => run(&mut *self.network()?),
            };
            Ok(printed.map_or_else(|why| Output::example(1, "", &why), |text| Output::example(0, &text, "")))
        })
    }

    fn is_connected(&self) -> Reply<'_, bool> {
        Box::pin(ready(self.network().is_ok()))
    }

    fn close(self: Arc<Self>) -> Reply<'static, ()> {
        Box::pin(ready(()))
    }
}
