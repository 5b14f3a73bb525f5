//! What most commands import.

pub(super) use std::path::{Path, PathBuf};

pub(super) use clap::{Args, Parser, Subcommand};
pub(super) use serde_json::json;

pub(super) use crate::cli::invocation::client_flags::ClientFlags;
pub(super) use crate::cli::invocation::flags::{Converge, DryRun, EngineName, Nodes, ignores, ignores_all};
pub(super) use crate::cli::invocation::{Invocation, Run, block_on, complete, default_inventory};
pub(super) use crate::cli::output::{
    Screen, can_redraw, err, failure_json, missing, out, paint, print_json, refuse,
};
pub(super) use zkctl_ops::base::failure::{Failure, exit};
pub(super) use zkctl_ops::features::{self, Context};
