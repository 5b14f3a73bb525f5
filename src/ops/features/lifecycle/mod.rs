//! The commands that change no configuration: `start`, `stop`, `restart`, `lead`, `exec --rolling`, `upgrade`, `rollback` and `destroy`.

pub(crate) mod control;
pub(crate) mod destroy;
mod downgrade;
pub(crate) mod rolling_exec;
pub(crate) mod upgrade;
