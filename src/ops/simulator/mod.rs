//! The operator's half in memory: the real commands, runner, planner and checks run over modelled hosts, and rules are checked after
//! each command. docs/internals/simulator.md says how to run it.
//!
//! | files | model |
//! |---|---|
//! | `machine`, `network` | files, databases, servers and their elections |
//! | `secret` | the passwords between servers, and those of sessions |
//! | `agent`, `scripts`, `formats`, `transport` | what a host answers |
//! | `faults`, `locks`, `reboots` | lost calls, the locks of commands, and the reboots that commands cause |
//! | `hosts` | the same hosts for `features::tests` |
//! | `checkout`, `edits`, `commands` | the operator's machine |
//! | `events`, `moves`, `world`, `operator` | what happens in a story, and how advice is followed |
//! | `rules`, `claims` | what must hold |
//! | `search`, `samples`, `evidence`, `namesakes`, `faulty_records`, `findings`, `rule_stories`, `secret_stories`, `comparison` | the tests |

mod agent;
mod checkout;
mod claims;
mod commands;
mod comparison;
mod edits;
mod events;
mod evidence;
mod faults;
mod faulty_records;
mod findings;
mod formats;
mod hosts;
mod locks;
mod machine;
mod moves;
mod namesakes;
mod network;
mod operator;
mod reboots;
mod rule_stories;
mod rules;
mod samples;
mod scripts;
mod search;
mod secret;
mod secret_stories;
mod transport;
mod world;

pub(crate) use faults::{Distortion, Fault};
pub(crate) use hosts::{Hosts, NodeFiles};
