//! Applies an edit to an inventory in memory.

use std::path::Path;

use super::{EditError, Inventory, base_of, of_text};
use crate::base::failure::{Failure, exit};

/// Applies an edit to `text`, which belongs to the inventory at `path`, and parses the result. The edit gets the file's name, the
/// text, and the directory that relative paths refer to.
pub(crate) fn edited(
    path: &Path,
    text: &str,
    edit: impl FnOnce(&str, &str, &Path) -> Result<String, EditError>,
) -> Result<Inventory, Failure> {
    let file = path.display().to_string();
    let base = base_of(path).map_err(|error| Failure::new(exit::USAGE, format!("{file}: {error}")))?;
    let text = edit(&file, text, &base).map_err(|error| Failure::new(exit::INVALID, error.to_string()))?;
    of_text(path, text, &base).map_err(|error| Failure::new(exit::INVALID, error.to_string()))
}
