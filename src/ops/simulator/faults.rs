//! What goes wrong between the operator's machine and the modelled hosts. `events` has what goes wrong on the hosts.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::transport::{Command, Output};

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It has no effect.
    Before,
    /// It takes effect, and the response is lost.
    After,
    /// Like `After`, and the host becomes unreachable.
    Cut,
    /// It succeeds, and then the host becomes unreachable.
    Gone,
}

/// Changes the facts of a node before they are reported.
pub(crate) type Distortion = fn(&mut NodeFacts);

/// Gets a host's name and a command. With `None`, the model answers.
pub(super) type Shell = Arc<dyn Fn(&str, &Command) -> Option<Output> + Send + Sync>;

#[derive(Default)]
pub(super) struct Faults {
    /// The number of the call that fails, and how.
    pub(super) planned: Option<(usize, Fault)>,
    /// How many calls have been made. Those that gather facts do not count.
    pub(super) calls: usize,
    /// Nodes whose admin commands hang, and reachable hosts that answer nothing.
    pub(super) hung: BTreeSet<String>,
    /// Hosts that run commands but return no facts.
    pub(super) mute: BTreeSet<String>,
    /// How often all connections were closed.
    pub(super) disconnects: usize,
    /// A node, and how its host misreports it.
    pub(super) distortion: Option<(String, Distortion)>,
    pub(super) shell: Option<Shell>,
    /// The operator's machine cannot connect to the servers' client ports.
    pub(super) blocks_client_ports: bool,
}

impl Faults {
    /// Counts a call, and returns its fault.
    pub(super) fn begin_call(&mut self) -> Option<Fault> {
        let fault = self.planned.filter(|(call, _)| *call == self.calls);
        self.calls += 1;
        fault.map(|(_, fault)| fault)
    }

    pub(super) fn distort(&self, facts: &mut NodeFacts) {
        if let Some((_, distortion)) = self.distortion.as_ref().filter(|(name, _)| *name == facts.name) {
            distortion(facts);
        }
    }
}
