//! Temporary directories for tests.

use std::ops::Deref;
use std::path::{Path, PathBuf};

/// Removed on drop.
pub(crate) struct Dir(PathBuf);

/// Creates an empty directory. Tests that run at the same time need different names.
pub(crate) fn dir(name: &str) -> Dir {
    let path = std::env::temp_dir().join(format!("zkctl-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&path);
    std::fs::create_dir_all(&path).unwrap();
    Dir(path)
}

impl Deref for Dir {
    type Target = Path;
    fn deref(&self) -> &Path {
        &self.0
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
