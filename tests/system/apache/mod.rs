//! zkctl beside Apache ZooKeeper: the same answers, files and scripts, and both in one ensemble.

pub(crate) mod client_log;
mod container_znodes;
mod data_directories;
mod differential;
mod direct;
mod drop_in_parity;
mod file_copies;
mod four_letter_parity;
mod mixed;
mod release_3_10;
mod setting_names;
pub(crate) mod shadow;
mod subtrees;
mod waiting_requests;
mod zkcli_parity;

#[path = "../../local/data/scenarios.rs"]
mod scenarios;
#[path = "../../local/cli/stranger_scenarios.rs"]
mod stranger_scenarios;
#[path = "../../local/cli/znode_scenarios.rs"]
mod znode_scenarios;
