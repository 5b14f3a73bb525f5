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

pub mod base;
pub mod compat;
mod engine;
pub mod features;
pub mod hosts;
pub mod inventory;
pub mod planner;
pub mod runner;
