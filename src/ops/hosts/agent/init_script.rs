//! Sets the runlevel links of an init script for which `systemctl enable` and `disable` fail. They hand such a script to the
//! distribution's tool, and Debian's `update-rc.d` refuses one without an LSB header, such as one that was written for chkconfig.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::apply::{Done, at};
use super::state::Unit;
use super::units;

/// The runlevels whose links systemd follows when it boots.
const RUNLEVELS: [u8; 4] = [2, 3, 4, 5];
/// The place in the start order for a script that has no link yet: after all others.
const LAST: &str = "99";

/// The init script from which systemd has generated a unit.
pub(super) fn of_unit(unit: &Unit) -> Option<PathBuf> {
    let source = PathBuf::from(units::ask(unit, "property", "SourcePath"));
    source.parent()?.ends_with("init.d").then_some(source)
}

/// Turns the script's links into start links or into kill links, as `update-rc.d` would. A link keeps its place in the order.
pub(super) fn set_links(script: &Path, starts: bool) -> Done<()> {
    let name = script.file_name().unwrap_or_default().to_string_lossy();
    let letter = if starts { 'S' } else { 'K' };
    for level in RUNLEVELS {
        let dir = format!("/etc/rc{level}.d");
        let entries = at(&dir, "reading", fs::read_dir(&dir))?.flatten();
        let files = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        let links: Vec<String> =
            files.filter(|file| file.starts_with(['S', 'K']) && file.get(3..) == Some(&name)).collect();
        if links.is_empty() && starts {
            let link = format!("{dir}/S{LAST}{name}");
            at(&link, "linking", symlink(script, &link))?;
        }
        for link in links {
            let (old, new) = (format!("{dir}/{link}"), format!("{dir}/{letter}{}", &link[1..]));
            at(&old, "renaming", fs::rename(&old, new))?;
        }
    }
    Ok(())
}
