//! Tests that need root, or what tests/install-deps installs: Apache ZooKeeper, clients in other languages, hosts with
//! sshd or systemd, loop devices, a browser.
//!
//! Plain `cargo test` does not run them; `make test` and `cargo test --test system` do. A test fails if what it needs is
//! missing. `local.rs` declares the other files of `processes` and `shell`.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::too_many_lines, reason = "a scenario reads best in one piece")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a failing test shows what happened")]

mod containers;
mod differential;
mod hosts;
mod kerberos;
mod kubernetes;
mod mixed;
mod operate;
mod packaging;
mod systemd;
mod torture;
mod ui;

mod cli {
    mod default_ports;
    mod lint_certificates;
}

mod data {
    mod apache;
    mod scenarios;
}

mod processes {
    mod advisories;
    mod alerts;
    mod certificate_chains;
    mod certificate_names;
    mod certificate_servers;
    mod client_log;
    mod client_tls;
    mod clients;
    mod containers;
    mod curator;
    mod data_directories;
    mod drop_in_parity;
    mod four_letter_parity;
    mod four_letter_words;
    mod group_volumes;
    mod kafka;
    mod kazoo;
    mod local_sessions;
    mod monitoring;
    mod namespace_metrics;
    mod pem_files;
    mod pid_1;
    mod pki;
    mod port_scans;
    mod reconnect_storm;
    pub(crate) mod sasl;
    mod unauthenticated_peers;
    mod unsent_output;
}

mod shell {
    mod zkcli_parity;
}
