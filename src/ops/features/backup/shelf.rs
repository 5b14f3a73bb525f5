//! A directory of backups, given to a command that expects one backup or a data directory.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::archive::manifest_of;
use super::history::database_dir;
use super::manifest::Manifest;
use crate::base::advice::{Advice, advice};
use crate::base::failure::{Failure, exit};
use crate::base::support::names_in;
use crate::runner::job::Context;

/// The backups in a directory, whatever their names, oldest first.
pub(super) fn backups_in(dir: &Path) -> Vec<(PathBuf, Manifest)> {
    let files = names_in(dir).unwrap_or_default().into_iter().map(|name| dir.join(name));
    let backup = |file: PathBuf| Some((file.clone(), manifest_of(File::open(file).ok()?)?.manifest));
    let mut backups: Vec<_> = files.filter(|file| file.is_file()).filter_map(backup).collect();
    backups.sort_by(|(a, first), (b, second)| (&first.taken, a).cmp(&(&second.taken, b)));
    backups
}

/// Fails if `restore` is given a directory of backups, with the command for the newest backup of the inventory's cluster. `flags`
/// are added to that command.
pub fn refuse_directory_of_backups(context: &Context, dir: &Path, flags: &[String]) -> Result<(), Failure> {
    let backups = if dir.is_dir() && database_dir(dir).is_none() { backups_in(dir) } else { Vec::new() };
    let Some(newest) = backups.last() else { return Ok(()) };
    let cluster = context.inventory()?.1.ensemble.name;
    let own = backups.iter().rfind(|(_, manifest)| manifest.cluster == cluster);
    let (file, Manifest { cluster: other, taken, .. }) = own.unwrap_or(newest);
    let what = format!("{} is a directory of backups, and restore needs one file", dir.display());
    let failure = Failure::new(exit::FAILED, what).state("nothing was changed");
    if own.is_none() {
        return Err(failure.next(format!(
            "check the directory and the inventory: none of these backups is of cluster {cluster}. The newest is {}, of cluster {other}",
            file.display()
        )));
    }
    let file = file.to_string_lossy();
    let words: Vec<&str> = ["restore", &file].into_iter().chain(flags.iter().map(String::as_str)).collect();
    Err(failure.advise(advice!(
        "the newest backup of cluster {cluster} was taken at {taken}. To restore it, run:\n  {}",
        Advice::pasteable(&words, context.argument.as_deref())
    )))
}
