//! Operating ensembles: facts, plan, steps.
//!
//! | module | owns |
//! |---|---|
//! | `inventory` | what an ensemble is to be, and edits of that text |
//! | `template` | how templates are read |
//! | `render` | the files of a node |
//! | `monitoring` | the files for Prometheus and Grafana |
//! | `import` | ensembles that zkctl did not set up |
//! | `found_file` | changes to a zoo.cfg that somebody else wrote |
//! | `jvm_settings` | settings on the command line of Apache's servers |
//! | `agent` | what zkctl does on a node's own host |
//! | `transport` | reaching hosts |
//! | `facts` | what is true of hosts and servers |
//! | `named_files` | files on hosts that settings name |
//! | `plan` | facts and a goal to literal steps: pure |
//! | `check` | what would make a deploy fail or a server slow: pure |
//! | `backup` | copying a database from a host, and putting one in the place of others |
//! | `authority` | the cluster's certificate authority |
//! | `archive` | Apache ZooKeeper's archive on the operator's machine |
//! | `audit` | who changed what |
//! | `execute` | carrying out steps, each proven by a write |
//! | `status` | facts to a verdict: pure |
//! | `verbs` | a goal and a question to the operator |
//! | `event`, `failure` | what operations report, ask, and say when they fail |
//!
//! Deliberately absent: printing and prompting (`cli`), and any private record by which verbs decide: the inventory and the hosts
//! are the truth.

pub mod agent;

pub mod audit;

pub mod backup;
pub mod certificates;
pub mod check;
mod clock;
mod engine;
pub mod event;
pub mod execute;
pub mod facts;
pub mod failure;
pub mod files;

pub mod import;
pub mod inventory;
mod job;
mod jvm_settings;
mod monitoring;
pub mod pem;
pub mod plan;
pub mod render;
#[cfg(test)]
mod simulated;
pub mod status;
mod template;
pub mod transport;
pub mod verbs;
