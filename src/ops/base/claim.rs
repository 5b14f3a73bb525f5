//! What a message states as a fact about the hosts. The simulator of hosts compares each claim with its model, whatever the wording.

#[cfg(test)]
use std::cell::RefCell;
use std::fmt::Display;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// No node that the command can reach has a database.
    NoData,
    /// None of the command's nodes is deployed.
    NotDeployed,
    /// None of the command's nodes runs.
    NotRunning,
    /// Servers of the cluster have a leader of their own, beside the ensemble.
    SecondEnsemble,
    /// The inventory's nodes acknowledge no writes.
    NoQuorum,
    /// A unit keeps starting a server that exits.
    CrashLoop,
    /// Something else than the command has changed the hosts since the plan was made.
    HostsHaveChanged,
    /// The plan that the operator has agreed to lacks a step that is needed now.
    PlanIsIncomplete,
    /// The inventory lacks changes that are deployed.
    OlderInventory,
}

#[cfg(test)]
thread_local! {
    static WORDED: RefCell<Vec<(Claim, String)>> = RefCell::default();
}

impl Claim {
    /// Returns the message, which makes this claim wherever it is shown.
    pub(crate) fn worded<T: Display>(self, message: T) -> T {
        #[cfg(test)]
        WORDED.with_borrow_mut(|worded| worded.push((self, message.to_string())));
        message
    }

    /// The claims that were worded in this thread since the last call, and whose messages are a part of `output`.
    #[cfg(test)]
    pub(crate) fn take_shown_in(output: &str) -> Vec<Claim> {
        let shown = WORDED.take().into_iter().filter(|(_, message)| output.contains(message));
        shown.map(|(claim, _)| claim).collect()
    }
}
