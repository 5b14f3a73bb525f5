//! Ensembles of zkctl and Apache ZooKeeper: every kind of server in every role, while clients write.
//!
//! Debian's Apache 3.8 and the newest 3.9 from Maven, both by tests/install-deps. A link between two running
//! servers that ends without a reason given by the test is a failure. The helpers are those of `tests/processes`.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stderr, reason = "a failing test tells its story")]
#![allow(dead_code, reason = "helpers shared with tests/processes, of which not all are needed here")]

#[path = "../common/certificates.rs"]
mod certificates;
#[path = "../processes/client.rs"]
mod client;
#[path = "../processes/ensemble.rs"]
mod ensemble;
#[path = "../common/framed.rs"]
mod framed;
#[path = "../processes/leftovers.rs"]
mod leftovers;
#[path = "../processes/load.rs"]
mod load;
#[path = "../processes/program.rs"]
mod program;
#[path = "../processes/server.rs"]
mod server;
#[path = "../processes/state.rs"]
mod state;
#[allow(dead_code, reason = "tests/torture needs more faults")]
#[path = "../torture/strace.rs"]
mod strace;
#[path = "../processes/trees.rs"]
mod trees;

mod compressed;
mod far_behind;
mod idle;
mod local_sessions;
mod locked;
mod logins;
mod mix;
mod multis;
mod names;
mod observer_masters;
mod oracle;
mod reconfigured;
mod releases;
mod replacing;
mod returning;
mod skipped;
mod syncs;
mod weights;
