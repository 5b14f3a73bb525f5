//! Remembers in the project that a `move` has begun. Until it is complete, neither of its inventories describes the ensemble.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::base::advice::{Advice, Arguments, advice, zkctl};
use crate::base::durable;
use crate::base::finding::Finding;
use crate::inventory::{create_state_dir, state_dir};

fn file(directory: &Path, cluster: &str) -> PathBuf {
    state_dir(directory).join(format!("move-of-{cluster}"))
}

/// `arguments` are those after `zkctl move`.
pub(crate) fn begin(directory: &Path, cluster: &str, arguments: &Arguments) -> io::Result<()> {
    create_state_dir(directory)?;
    durable::rewrite(&file(directory, cluster), arguments.join("\n"))
}

pub(crate) fn end(directory: &Path, cluster: &str) {
    let _ = fs::remove_file(file(directory, cluster));
}

pub(crate) struct UnfinishedMove {
    pub(crate) new_inventory: PathBuf,
    /// The command that completes it.
    pub(crate) command: Advice,
}

pub(crate) fn find(directory: &Path, cluster: &str) -> Option<UnfinishedMove> {
    let arguments = fs::read_to_string(file(directory, cluster)).ok()?;
    let arguments: Vec<&str> = arguments.lines().collect();
    let [new, "--from", old, flags @ ..] = arguments.as_slice() else { return None };
    let command = zkctl!("move", new, "--from", old).args(flags);
    Some(UnfinishedMove { new_inventory: directory.join(new), command })
}

pub(crate) fn finding(directory: &Path, cluster: &str) -> Option<Finding> {
    let command = find(directory, cluster)?.command;
    let file = file(directory, cluster);
    let file = file.display();
    let fix = advice!(
        "run `{}` to complete the move. If the move was already completed \
         from another directory, remove {file}",
        command
    );
    Some(Finding::error(format!("a move of cluster `{cluster}` is unfinished"), fix))
}
