//! The features, each in its own folder. A command that changes an ensemble gives the runner an `Operation`.

mod audited;
pub mod backup;
pub mod certificates;
pub mod check;
mod client_ports;
mod deploy;
pub(crate) mod deploy_goal;
pub mod direct;
pub mod files;
pub mod import;
mod inspect;
mod lifecycle;
mod members;
mod migrate;
mod own_servers;
pub mod shadow;
#[cfg(test)]
pub(crate) mod tests;
pub mod top;

pub use crate::hosts::agent::secret::random_digits;
pub use audited::{audited, is_audited, refuse_other_cluster, refuse_renamed_copy};
pub use client_ports::{ClientPorts, cluster_of, ensemble_check, hard_quotas};
pub use deploy::deploy;
pub use deploy::gone_names::gone_ids;
pub use inspect::audit::audit;
pub use inspect::fan_out::{Clients, LogFilter, LogLine, clients, exec, logs, order, words};
pub(crate) use inspect::fan_out::{UPLOAD_TIMEOUT, glance, lag_of};
pub use inspect::{Builds, Examination, examine, lint, render, render_monitoring, show_through};
pub use lifecycle::control::{ControlOptions, control};
pub use lifecycle::destroy::destroy;
pub use lifecycle::rolling_exec::{RollingExecOptions, rolling_exec};
pub use lifecycle::upgrade::{rollback, upgrade};
pub use members::relocate::move_ensemble;
pub use members::{MemberChange, NewMember, Ports, change_members};
pub use migrate::finish::finish_migration;
pub use migrate::migrate;
pub use own_servers::refuse_other_ensemble;

pub use crate::identity::DeployRequest;
pub use crate::planner::causes::expiry_text;
pub use crate::planner::control::Verb;
pub use crate::runner::job::{Context, NOT_BEGUN, NodeReply, Outcome, confirm};
pub use crate::runner::left_over;
