//! `Transport` and `Host` over the modelled network. It can kill a command between any two changes.

use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;

use super::agent;
use super::network::Network;
use super::scripts::Script;
use crate::hosts::agent::protocol::{Answer, HostFacts, ProbeRequest, Request, Response};
use crate::hosts::transport::{
    Command, Hold, Host, HostLock, LockError, Output, Program, Reply, Target, Transport,
};

/// The network while one command runs.
pub(super) struct Session {
    pub(super) network: Mutex<Network>,
    /// How many changes the command may make before it is killed.
    pub(super) changes_left: Mutex<usize>,
    pub(super) killed: Notify,
    /// The nodes that the command has waited for in vain.
    pub(super) vain_waits: Mutex<Vec<String>>,
}

impl Session {
    pub(super) fn new(network: Network, changes: usize) -> Arc<Session> {
        let (network, changes_left) = (Mutex::new(network), Mutex::new(changes));
        Arc::new(Session { network, changes_left, killed: Notify::new(), vain_waits: Mutex::default() })
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock().unwrap()
    }

    /// Changes a host. The servers react, and a client writes.
    async fn change<T>(&self, change: impl FnOnce(&mut Network) -> T) -> T {
        let left = self.changes_left.lock().unwrap().checked_sub(1);
        let Some(left) = left else {
            self.killed.notify_one();
            return pending().await;
        };
        *self.changes_left.lock().unwrap() = left;
        let mut network = self.network();
        let result = change(&mut network);
        network.settle();
        network.write();
        result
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
        Box::pin(ready(Ok(agent::survey(&self.session.network(), self.at, base, request))))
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
                Request::Await(_) | Request::Log { .. } => answer(&mut self.session.network()),
                _ => self.session.change(answer).await,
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
        Box::pin(self.session.change(move |network| {
            network.machines[self.at].write(&path, "");
            Ok(())
        }))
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
                true => self.session.change(run).await,
                false => run(&mut self.session.network()),
            };
            Ok(printed.map_or_else(|why| Output::example(1, "", &why), |text| Output::example(0, &text, "")))
        })
    }

    fn is_connected(&self) -> Reply<'_, bool> {
        Box::pin(ready(true))
    }

    fn close(self: Arc<Self>) -> Reply<'static, ()> {
        Box::pin(ready(()))
    }
}
