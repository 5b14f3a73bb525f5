//! Real processes on loopback: `zkctl serve` as users run it, and the clients they use.
//!
//! Nothing here waits for a time to pass: everything waits for a state, with a generous deadline.
//! Every process is ended by its id, also when a test fails; what an aborted run left behind is
//! ended by the next one (`leftovers`).

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stderr, reason = "a failing test tells its story")]

#[path = "../common/brokers.rs"]
mod brokers;
#[path = "../common/certificates.rs"]
mod certificates;
mod client;
#[path = "../common/dialogue.rs"]
mod dialogue;
mod ensemble;
#[path = "../common/framed.rs"]
mod framed;
#[allow(unreachable_pub, reason = "shared by test programs")]
#[path = "../common/ledger.rs"]
mod ledger;
mod leftovers;
#[allow(dead_code, reason = "tests/torture asks more of the writers")]
mod load;
mod local_sessions;
mod program;
mod script;
mod server;
mod slowest;
mod state;
mod trees;

mod alerts;
mod bench;
mod clients;
mod containers;
mod curator;
mod damage;
mod fronts;
mod greedy;
mod holes;
mod joining;
mod kafka;
mod kazoo;
mod kills;
mod lagging;
mod leading;
mod locked;
mod logins;
mod members;
mod monitoring;
mod originals_words;
mod paused;
mod refusals;
mod replicas;
mod rust_client;
mod scanned;
mod sessions;
mod stops;
mod storm;
mod strangers;
mod throttles;
mod words;
