//! Client libraries in other languages, applications, and crowds of clients.

mod curator;
mod kafka;
pub(crate) mod kazoo;
mod languages;
mod local_sessions;
mod reconnect_storm;
pub(crate) mod unsent_output;
