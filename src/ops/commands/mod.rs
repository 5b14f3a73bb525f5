//! The commands that operate an ensemble: those that change it give `pipeline` an operation.

mod audit;
mod client_ports;
mod control;
mod deploy;
mod destroy;
mod fan_out;
mod inspect;
mod liveness;
mod members;
mod migrate;
mod old_server;
mod relocate;
mod secret_file;
mod session_key;
#[cfg(test)]
pub(crate) mod tests;
mod upgrade;

pub use audit::audit;
pub use client_ports::{ClientPorts, ServerPrincipals};
pub use control::{ControlOptions, control};
pub use deploy::{ConvergeOptions, deploy};
pub use destroy::destroy;
pub use fan_out::{LogLine, bring_agents, connections, exec, logs, order, words};
pub(crate) use fan_out::{WITH_UPLOAD, glance, lag_of};
pub use inspect::{
    Builds, Linted, Rendering, lint, render, render_monitoring, show, show_builds, show_through,
};
pub use members::{MemberChange, NewMember, Ports, change_members};
pub use migrate::{finish_migration, migrate};
pub use relocate::move_ensemble;
pub use session_key::random_digits;
pub use upgrade::{rollback, upgrade};

pub use crate::job::{Context, NOT_BEGUN, NodeReply, Outcome, confirm};
pub use crate::pipeline::left_over;
pub use crate::plan::control::Verb;
