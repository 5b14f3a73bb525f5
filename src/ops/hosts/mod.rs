//! The hosts of an ensemble: how they are reached, the agent that runs there, and the facts that they report.

pub mod agent;
mod command;
pub mod database;
pub mod facts;
mod prelude;
pub mod transport;
