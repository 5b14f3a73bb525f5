//! `Transport` and `Host` over the modelled network. It can interrupt a command between any two changes, and let any call fail.

use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;

use super::agent;
use super::events::{self, Hosts};
use super::faults::{Fault, Faults};
use super::locks::{self, Locks};
use super::network::Network;
use super::reboots;
use super::scripts::{BOOT, Script};
use crate::base::support::locked;
use crate::hosts::agent::protocol::{Answer, HostFacts, ProbeRequest, Request, Response};
use crate::hosts::transport::{
    Command, Host, HostLock, LockError, NoFacts, Output, Program, Reply, Target, Transport,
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

/// The network while commands run. A story has a session for each command.
pub(super) struct Session {
    pub(super) network: Mutex<Network>,
    interruption: Option<Interruption>,
    /// How many changes the command has begun.
    changes: Mutex<usize>,
    pub(super) killed: Notify,
    /// The nodes that the command has waited for in vain.
    pub(super) vain_waits: Mutex<Vec<String>>,
    pub(super) faults: Mutex<Faults>,
    pub(super) locks: Arc<Mutex<Locks>>,
    /// By the positions of the machines.
    pub(super) audit_logs: Mutex<BTreeMap<usize, String>>,
}

impl Session {
    pub(super) fn new(network: Network, interruption: Option<Interruption>) -> Arc<Session> {
        let (changes, killed, vain_waits, faults, locks, audit_logs) = Default::default();
        let network = Mutex::new(network);
        Arc::new(Session { network, interruption, changes, killed, vain_waits, faults, locks, audit_logs })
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

    /// Advances the reboot of the host with this name, if a command has caused one.
    pub(super) fn advance_reboot(&self, host: &str) {
        let mut network = self.network();
        if let Some(at) = network.machines.iter().position(|machine| machine.has_address(host)) {
            reboots::advance(&mut network, &mut locked(&self.locks), at);
        }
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
    ) -> Reply<'a, Result<Arc<dyn Host>, NoFacts>> {
        self.0.advance_reboot(target.name());
        let at = self
            .0
            .network()
            .ssh(target.name())
            .ok_or_else(|| NoFacts::Unreachable("no route to the host".to_owned()));
        let (session, name) = (Arc::clone(&self.0), target.name().to_owned());
        let earlier_disconnects = locked(&session.faults).disconnects;
        let login = |at: usize| {
            let earlier_boots = session.network().machines[at].boots;
            Arc::new(Login { session, at, name, earlier_disconnects, earlier_boots }) as Arc<dyn Host>
        };
        Box::pin(ready(at.map(login)))
    }

    fn ask_server<'a>(&'a self, address: &'a str, port: u16, _: Duration) -> Reply<'a, Answer> {
        if locked(&self.0.faults).blocks_client_ports {
            return Box::pin(ready(Answer::None));
        }
        let network = self.0.network();
        let answer = network.route(address).map(|at| agent::answer_on(&network, at, port));
        Box::pin(ready(answer.unwrap_or_else(|| Answer::Silent("no answer".into()))))
    }
}

/// A connection to the machine at a position.
struct Login {
    session: Arc<Session>,
    at: usize,
    /// The name by which the operator has reached the machine.
    name: String,
    earlier_disconnects: usize,
    earlier_boots: usize,
}

const LOST: &str = "the connection was lost";
const NO_OUTPUT: &str = "nothing came back";

impl Login {
    fn faults(&self) -> MutexGuard<'_, Faults> {
        locked(&self.session.faults)
    }

    /// The network, unless the connection has ended.
    fn network(&self) -> Result<MutexGuard<'_, Network>, String> {
        let network = self.session.network();
        let machine = &network.machines[self.at];
        let is_closed =
            self.faults().disconnects != self.earlier_disconnects || machine.boots != self.earlier_boots;
        if machine.is_off || machine.blocks_ssh || is_closed { Err(LOST.into()) } else { Ok(network) }
    }

    /// Like `network`, and fails also if the host hangs.
    fn responsive_network(&self) -> Result<MutexGuard<'_, Network>, String> {
        let network = self.network()?;
        if self.faults().hung.contains(&self.name) { Err(NO_OUTPUT.into()) } else { Ok(network) }
    }

    /// Makes a call that may be the one to fail.
    fn call<T>(&self, work: impl FnOnce(&mut Network) -> T) -> Result<T, String> {
        let mut network = self.network()?;
        let fault = self.faults().begin_call();
        if fault == Some(Fault::Before) {
            return Err(LOST.into());
        }
        let result = work(&mut network);
        network.machines[self.at].blocks_ssh = matches!(fault, Some(Fault::Cut | Fault::Gone));
        if matches!(fault, Some(Fault::After | Fault::Cut)) { Err(LOST.into()) } else { Ok(result) }
    }

    /// Changes the host. The servers react, and a client writes.
    async fn change<T>(&self, change: impl FnOnce(&mut Network) -> T) -> Result<T, String> {
        self.session.begin_change().await;
        self.call(|network| {
            locked(&self.session.locks).note_change(&self.name);
            let result = change(network);
            network.settle();
            network.write();
            result
        })
    }
}

impl Host for Login {
    fn survey<'a>(&'a self, request: &'a ProbeRequest) -> Reply<'a, Result<HostFacts, String>> {
        Box::pin(async move {
            let mut network = self.responsive_network()?;
            let faults = self.faults();
            if faults.mute.contains(&self.name) {
                return Err(NO_OUTPUT.into());
            }
            network.pass_second(self.at);
            let mut facts = agent::survey(&network, self.at, request);
            facts.nodes.iter_mut().for_each(|node| faults.distort(node));
            Ok(facts)
        })
    }

    fn ask<'a>(
        &'a self,
        _: &'a str,
        request: &'a Request,
        within: Duration,
    ) -> Reply<'a, Result<Response, String>> {
        Box::pin(async move {
            if matches!(request, Request::Order { node, .. } if self.faults().hung.contains(&node.name)) {
                tokio::time::sleep(within).await;
                return Err("the command timed out".into());
            }
            let answer = |network: &mut Network| agent::answer(network, self.at, request);
            let response =
                if agent::changes_host(request) { self.change(answer).await? } else { self.call(answer)? };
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
        Box::pin(async move {
            let event = locked(&self.session.locks).at_next_request.take();
            if let Some(event) = event {
                event();
            }
            if locked(&self.session.locks).are_taken {
                return Err((0, LockError::Taken("held by another".into())));
            }
            self.call(|_| ()).map_err(|why| (0, LockError::Failed(why)))?;
            Ok(locks::grant(&self.session.locks, &self.name))
        })
    }

    fn note<'a>(&'a self, _: &'a str, line: &'a str) -> Reply<'a, Result<(), String>> {
        Box::pin(ready(self.network().map(|_| {
            *locked(&self.session.audit_logs).entry(self.at).or_default() += &format!("{line}\n");
        })))
    }

    fn notes<'a>(&'a self, _: &'a str) -> Reply<'a, Result<String, String>> {
        let log = locked(&self.session.audit_logs).get(&self.at).cloned().unwrap_or_default();
        Box::pin(ready(self.network().map(|_| log)))
    }

    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>> {
        Box::pin(async move {
            if command.words.iter().any(|word| word.ends_with(BOOT)) {
                self.session.advance_reboot(&self.name);
            }
            drop(self.responsive_network()?);
            let shell = self.faults().shell.clone();
            if let Some(output) = shell.and_then(|shell| shell(&self.name, &command)) {
                return Ok(output);
            }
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
