//! Helpers around the standard library that several modules need.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex whose value stays consistent if a holder panics.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The names in a directory, in no order. Those that are not UTF-8 are none of zkctl's, and are converted lossily.
pub(crate) fn names_in(dir: impl AsRef<Path>) -> io::Result<Vec<String>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Whether both paths exist, and lead to the same file or directory.
pub(crate) fn is_same_file(one: impl AsRef<Path>, other: impl AsRef<Path>) -> bool {
    matches!((fs::canonicalize(one), fs::canonicalize(other)), (Ok(one), Ok(other)) if one == other)
}

/// The lines of a script's output, each split into its first word and the rest.
pub(crate) fn keyed_lines(output: &str) -> impl Iterator<Item = (&str, &str)> {
    output.lines().map(|line| line.split_once(' ').unwrap_or((line, "")))
}
