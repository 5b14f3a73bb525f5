//! The commands of `zkctl shell`, which are those of Apache ZooKeeper's `zkCli.sh`. The caller reads lines and prints.
//!
//! | file | owns |
//! |---|---|
//! | `words`, `options`, `command`, `reconfig` | a line to a typed command |
//! | `execute`, `quota` | a command to requests |
//! | `reply`, `messages`, `failure` | answers, errors and events in Apache ZooKeeper's words, and as JSON |
//! | `runner` | one shell: its session, its history, what a line does |
//! | `complete` | completion of a line |

mod command;
pub mod complete;
mod execute;
mod failure;
mod messages;
mod options;
mod quota;
mod reconfig;
mod reply;
mod runner;
mod words;

pub use failure::Failure;
pub use quota::HardQuotas;
pub use reply::{data_json, stat_json};
pub use runner::{Next, Output, OutputStyle, Shell, open, why_no_session};
pub use words::split;
