//! What runs in the pods and Jobs of the Helm chart, `packaging/helm/zkctl`.
//!
//! | runs in | modules |
//! |---|---|
//! | a server's pod, without an API token | `startup`: from which members the server starts; `agent`: answers the Jobs; `volume`, `settings`: their files |
//! | Jobs and hooks | `founding`, `scaling`, `backups`, each a series of `steps` on a `cluster` |
//! | the way from a Job to a pod | `api`, `exec` |
//!
//! docs/internals/kubernetes.md says why every prefix of a Job is safe.

mod agent;
mod api;
mod backups;
mod cluster;
mod exec;
mod founding;
mod release;
mod scaling;
mod settings;
mod startup;
mod steps;
#[cfg(test)]
mod tests;
mod volume;

pub use agent::answer;
pub use backups::back_up;
pub use founding::{Restore, found};
pub use release::Release;
pub use scaling::{Hook, scale};
pub use startup::{ServerFiles, prepare_server, test_service};
pub use steps::Log;
