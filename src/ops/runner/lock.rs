//! Takes the hosts' locks, and begins the audit entry.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::base::git_ignore;
use crate::base::operator::operator_here;
use crate::hosts::transport::{LockError, TakenLock};
use crate::inventory::{Connection, Ensemble, Node};
use crate::planner::Plan;
use crate::runner::job::Job;

pub(super) async fn take(
    job: &Job<'_>,
    nodes: Vec<Node>,
    command: &str,
    plan: &Plan,
) -> Result<Vec<Arc<TakenLock>>, Failure> {
    job.context.changes.store(true, Ordering::Relaxed);
    let holder =
        format!("{}, process {}, `zkctl {command}` since {}", operator_here(), std::process::id(), utc_now());
    let locks = job.fleet.lock(&job.ensemble, &nodes, &holder).await;
    ignore_local_nodes(&job.ensemble);
    let locks = locks.map_err(|(node, error)| match error {
        LockError::Taken(who) => {
            Failure::new(exit::LOCKED, format!("another command is operating {node}: {who}"))
                .next("wait until that command has finished; the lock is released when its process exits")
        }
        LockError::Failed(why) => {
            let mut failure = Failure::new(exit::FAILED, format!("{node}: its lock could not be taken"));
            failure.answer = Some(why);
            failure
        }
    })?;
    job.note_begin(nodes, plan).await;
    Ok(locks)
}

/// Keeps the `.zkctl` directories of local nodes out of git. They need not be the project's own.
/// Call it after the lock, which creates them so that the service's user can enter, whatever the operator's umask.
fn ignore_local_nodes(ensemble: &Ensemble) {
    if ensemble.connection != Connection::Local {
        return;
    }
    let dirs = ensemble.nodes.iter().flat_map(|node| Path::new(&node.paths.dir).ancestors());
    for dir in dirs.filter(|dir| dir.ends_with(".zkctl") && dir.is_dir()) {
        // If the directory cannot be written, taking the lock reports it.
        let _ = git_ignore::create_dir(dir);
    }
}
