//! Writes an edited inventory back to its file.

use std::path::Path;

use super::read_text;
use crate::base::durable;
use crate::base::failure::{Failure, exit};

/// Durably replaces an inventory's text, unless the file has changed since `before` was read. Symlinks, the owner, the
/// mode, the encoding and the line ends are kept.
pub(crate) fn replace_file(path: &Path, before: &str, text: &str) -> Result<(), Failure> {
    let failed = |e: std::io::Error| {
        Failure::new(exit::FAILED, format!("{} could not be written: {e}", path.display()))
    };
    let path = std::fs::canonicalize(path).map_err(failed)?;
    let now = read_text(&path).map_err(failed)?;
    if now.as_str() == text {
        return Ok(());
    }
    if now.as_str() != before {
        let what = format!("{} was changed by another program meanwhile; nothing was done", path.display());
        return Err(Failure::new(exit::FAILED, what).next("run the command again"));
    }
    durable::rewrite(&path, now.rewrite(text)).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_keeps_what_others_wrote_meanwhile_and_links() {
        let place = crate::base::scratch::dir("replace");
        std::fs::create_dir_all(place.join("real")).unwrap();
        let (file, link) = (place.join("real/inv.yaml"), place.join("inv.yaml"));
        std::fs::write(&file, "a").unwrap();
        std::os::unix::fs::symlink("real/inv.yaml", &link).unwrap();
        replace_file(&link, "a", "b").unwrap();
        assert!(link.is_symlink() && !file.is_symlink());
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "b");
        // Repeating the same edit is no conflict.
        replace_file(&link, "a", "b").unwrap();
        std::fs::write(&file, "b and mine").unwrap();
        let refused = replace_file(&link, "b", "c").unwrap_err();
        assert!(refused.what.contains("changed by another program meanwhile"), "{refused}");
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "b and mine");
    }
}
