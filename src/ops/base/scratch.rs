//! Temporary directories for tests.

use std::ops::Deref;
use std::path::Path;

use tempfile::TempDir;

/// Removed on drop.
pub(crate) struct Dir(TempDir);

/// Creates an empty directory that no other test has.
pub(crate) fn dir(name: &str) -> Dir {
    Dir(TempDir::with_prefix(format!("zkctl-{name}-")).unwrap())
}

impl Deref for Dir {
    type Target = Path;
    fn deref(&self) -> &Path {
        self.0.path()
    }
}
