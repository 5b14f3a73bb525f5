//! What runs in the pods and Jobs of the Helm chart, `packaging/helm/zkctl`.
//!
//! | runs in | modules |
//! |---|---|
//! | a server's pod, without an API token | `startup`: from which members the server starts; `names`: DNS; `agent`: answers the Jobs; `volume`, `history`, `settings`, `secret`: their files |
//! | Jobs and hooks | `founding` with `takeover` and `admission`, `secret_rollout`, `scaling` with `fixed`, `controller`, `backups`: each a series of `steps` on a `cluster` |
//! | the way from a Job to a pod | `api`, `exec` |
//!
//! docs/internals/kubernetes.md says why every prefix of a Job is safe.

mod admission;
mod agent;
mod api;
mod backups;
mod cluster;
mod controller;
mod exec;
mod fixed;
mod founding;
mod history;
mod names;
mod release;
mod scaling;
mod secret;
mod secret_rollout;
mod settings;
mod startup;
mod steps;
mod takeover;
#[cfg(test)]
mod tests;
mod volume;

pub use agent::answer;
pub use backups::back_up;
pub use controller::control;
pub use founding::{Restore, found};
pub use history::record_stop;
pub use release::Release;
pub use scaling::{Hook, scale};
pub use startup::{ServerFiles, prepare_server, test_service};
pub use steps::Log;
