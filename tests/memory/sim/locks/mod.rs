//! The systematic search of the lock rules: faults begin and end just before and just after the deadlines of the real servers.
//!
//! | part | holds |
//! |---|---|
//! | `schedule` | what a schedule is: a setup, and moves at named moments |
//! | `bounds` | which setups, faults and moves the search tries |
//! | `clients` | the holder of the lock and its rival |
//! | `faults` | what a move does to the world |
//! | `moments` | the deadlines that the servers reach |
//! | `run` | one schedule, from the first election to the healed ensemble |
//! | `search` | all pairs of faults, and seeded triples |
//! | `named` | single schedules. A red schedule is printed as Rust, and belongs here |
//! | `terms` | which terms of the rules the search catches when they are taken away |

mod bounds;
mod clients;
mod faults;
mod moments;
mod named;
mod run;
mod schedule;
mod search;
#[cfg(feature = "mutants")]
mod terms;
