//! Ensembles of zkctl and Apache ZooKeeper: every kind of server in every role, while clients write.
//!
//! Debian's Apache 3.8 and the newest 3.9 from Maven, both by tests/install-deps. A link between two running
//! servers that ends without a reason given by the test is a failure.

mod compressed_snapshots;
mod digests;
mod dual_stack;
mod far_behind;
mod idle;
mod local_sessions;
mod multis;
mod observer_masters;
mod oracle;
mod quorum_sasl;
mod quorum_tls;
mod reconfig;
mod rejoin;
mod releases;
mod rolling_migration;
pub(super) mod setup;
mod skipped_zxids;
mod syncs;
mod weights;
