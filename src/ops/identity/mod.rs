//! Decides which nodes an inventory means, what each of them is, and what is wrong with it. `rules` decides which of these
//! findings refuse a command. docs/internals/planner.md explains the model.
//!
//! | files | own |
//! |---|---|
//! | `request` | what the operator declares and allows with the flags of a deploy |
//! | `records`, `project`, `unfinished_move` | the evidence on the hosts and in the project, and what "the same server" means |
//! | `gather`, `locate`, `copies`, `units` | finding the nodes, also outside the inventory and outside its paths |
//! | `judgement` | what each node is, and the table of intents; `ownership`, `misplaced`, `other_deploys` and `recoveries` are its parts |
//! | `earlier` | what is inferred where an earlier release has stored less |
//! | `attributes`, `older`, `founding` | what a deploy would change: ids, addresses and paths; the members; the ensemble itself |
//! | `databases`, `survivors`, `behind` | which database goes on after a loss of quorum |
//! | `gone`, `new_servers`, `ensembles` | probes for servers that must not be running |

pub(crate) mod attributes;
pub(crate) mod behind;
mod copies;
pub(crate) mod databases;
pub(crate) mod earlier;
pub(crate) mod ensembles;
pub(crate) mod founding;
mod gather;
pub(crate) mod gone;
mod judgement;
mod locate;
mod misplaced;
mod new_servers;
pub(crate) mod older;
mod other_deploys;
mod ownership;
mod project;
mod records;
mod recoveries;
mod request;
pub(crate) mod survivors;
pub(crate) mod unfinished_move;
pub(crate) mod units;

pub(crate) use gather::Inquiry;
pub(crate) use judgement::{Evidence, Intent, judge, permits};
pub(crate) use ownership::{unmarked, unreadable};
pub(crate) use project::Project;
pub(crate) use records::{DeployedList, MemberHistory, RecordedServer, cluster_id, joined, known_elsewhere};
pub use request::DeployRequest;
pub(crate) use request::gone_flags;
