//! The Helm chart. `chart` needs only helm. The others run on real Kubernetes, in `make platform-kubernetes`.

mod chart;
mod deployment;
mod pod_writer;
mod scenarios;
mod secret;
mod takeover;
