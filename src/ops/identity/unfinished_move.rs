//! Remembers in the project that a `move` has begun. Until it is complete, neither of its inventories describes the ensemble.

use std::path::PathBuf;
use std::{fs, io};

use super::Project;
use crate::base::advice::{Advice, Arguments, advice, zkctl};
use crate::base::finding::Finding;
use crate::inventory::Ensemble;

const RECORD: &str = "move";

/// `arguments` are those after `zkctl move`.
pub(crate) fn begin(project: &Project, ensemble: &Ensemble, arguments: &Arguments) -> io::Result<()> {
    project.write(RECORD, ensemble, &arguments.join("\n"))
}

pub(crate) fn end(project: &Project, ensemble: &Ensemble) {
    project.file(RECORD, ensemble).into_iter().for_each(|file| drop(fs::remove_file(file)));
}

pub(super) struct UnfinishedMove {
    pub(super) new_inventory: PathBuf,
    /// The command that completes it.
    pub(super) command: Advice,
}

pub(super) fn find(project: &Project, ensemble: &Ensemble) -> Option<UnfinishedMove> {
    let arguments = fs::read_to_string(project.file(RECORD, ensemble)?).ok()?;
    let arguments: Vec<&str> = arguments.lines().collect();
    let [new, "--from", old, flags @ ..] = arguments.as_slice() else { return None };
    let command = zkctl!("move", new, "--from", old).args(flags);
    Some(UnfinishedMove { new_inventory: project.directory.as_ref()?.join(new), command })
}

pub(crate) fn finding(project: &Project, ensemble: &Ensemble) -> Option<Finding> {
    let (command, file) = (find(project, ensemble)?.command, project.file(RECORD, ensemble)?);
    let file = file.display();
    let fix = advice!(
        "run `{}` to complete the move. If the move was already completed from another directory, remove {file}",
        command
    );
    Some(Finding::error(format!("a move of cluster `{}` is unfinished", ensemble.name), fix))
}
