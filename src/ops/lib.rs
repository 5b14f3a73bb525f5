//! Operates ZooKeeper ensembles: gather facts, make a plan, execute its steps. Each layer uses only those below it.
//!
//! | layer | modules |
//! |---|---|
//! | commands | `commands` (deploy, start, members, migrate, ...), and a folder for each feature: `backup`, `import`, `check`, `certificates`, `data`, `files`, `kubernetes`, `migration` |
//! | the runner | `pipeline`: facts, checks, plan, consent, lock, steps, final check, audit |
//! | one run of a command | `job`: context, connections, audit log |
//! | execution | `execute`: runs one step, and verifies it by a write; `status`, `audit`, `event` |
//! | planning (pure) | `plan`: from facts and a goal to steps; `finding`; `render` and `monitoring`: the files to write |
//! | facts | `facts`: the state of hosts and servers; `transport`: ssh and local hosts |
//! | on the host | `agent`: probes, writes files, starts and stops the server |
//! | desired state | `inventory`; `engine`: what differs between Apache ZooKeeper and zkctl's server |
//!
//! This crate neither prints nor prompts. It keeps no private state to decide by: the inventory and the hosts are the only
//! sources of truth.

pub mod advice;
pub mod agent;
pub mod audit;
pub mod backup;
pub mod certificates;
pub mod check;
mod clock;
pub mod commands;
pub mod compat;
pub mod data;
mod deploy_goal;
pub mod direct;
pub mod durable;
mod engine;
pub mod event;
pub mod execute;
pub mod facts;
pub mod failure;
pub mod files;
pub mod finding;
pub mod git_ignore;
pub mod import;
pub mod inventory;
mod jaas_file;
mod job;
mod jvm_settings;
pub mod kubernetes;
mod migration;
mod monitoring;
mod operator;
pub mod pem;
mod pipeline;
pub mod plan;
mod releases;
pub mod render;
#[cfg(test)]
mod scratch;
#[cfg(test)]
mod simulated;
pub mod status;
pub mod stragglers;
mod support;
mod template;
pub mod top;
pub mod transport;
