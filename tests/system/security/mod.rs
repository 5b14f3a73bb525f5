//! TLS, certificates, SASL, and input from unauthenticated peers.

mod advisories;
mod certificate_chains;
mod certificate_names;
mod certificate_servers;
mod check_warnings;
mod client_tls;
mod generated_chains;
mod lint_certificates;
mod pem_files;
mod planted_projects;
mod port_scans;
pub(crate) mod sasl;
mod threat_model;
pub(crate) mod unauthenticated_peers;
