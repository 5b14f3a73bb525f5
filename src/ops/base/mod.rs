//! What every layer uses: failures, findings and advice, durable files, the clock.

pub mod advice;
pub(crate) mod checksum;
pub(crate) mod claim;
pub mod clock;
pub mod durable;
pub mod failure;
pub mod finding;
pub(crate) mod git;
pub mod git_ignore;
pub(crate) mod operator;
pub mod pem;
pub(crate) mod pinned;
pub mod planted;
#[cfg(test)]
pub(crate) mod scratch;
pub mod stragglers;
pub(crate) mod support;
pub(crate) mod template;
pub(crate) mod trust;
pub(crate) mod walk;
