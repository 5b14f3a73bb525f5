//! Operates ZooKeeper ensembles: gather facts, make a plan, execute its steps. Each layer uses only those below it.
//!
//! | layer | owns |
//! |---|---|
//! | `simulator` | tests only: modelled hosts, and searches over the operator's days |
//! | `features` | one folder for each feature: `deploy`, `members`, `migrate`, `backup`, `check`, `certificates` and others |
//! | `runner` | consent, locks, the loop over the steps, their execution, the final check and the audit log |
//! | `rules` | the one table of what a command may not do to an ensemble |
//! | `planner` | pure functions from a goal and facts to steps, rendered files and a status |
//! | `identity` | which nodes an inventory means, and what each of them is |
//! | `hosts` | ssh and local hosts, the agent that runs there, and the facts that it reports |
//! | `inventory` | the desired state |
//! | `engine` | what differs between Apache ZooKeeper and zkctl's server |
//! | `base` | failures, findings and their advice, durable files, the clock |
//!
//! This crate neither prints nor prompts. docs/internals/architecture.md follows one `deploy` through these layers.

pub mod base;
mod engine;
pub mod features;
pub mod hosts;
mod identity;
pub mod inventory;
pub mod planner;
mod rules;
pub mod runner;
#[cfg(test)]
mod simulator;
