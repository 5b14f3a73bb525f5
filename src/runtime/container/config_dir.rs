//! Lets the server rewrite its configuration after a reconfig. Under a custom command, Apache's server stays root, so such a command
//! creates the files as root and does not change their owner.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use zkctl_proto::config::Properties;
use zkctl_proto::container::{Files as _, Mounts};

use super::files::{OnDisk, Owner};

/// The owner of one of these directories could change what root runs at the container's next start.
const SYSTEM: [&str; 9] =
    ["/", "/etc", "/opt", "/opt/zkctl", "/opt/zkctl/bin", "/root", "/usr", "/usr/local", "/usr/local/bin"];
const STICKY: u32 = 0o1000;

/// With `reconfigEnabled`, gives the server's user root's zoo.cfg, its directory and its dynamic file. The error is a warning.
pub(super) fn transfer_leadership(zoo_cfg: &Path, owner: Owner, mounts: &Mounts) -> Result<(), String> {
    // The server writes beside the file to which a link leads.
    let (Some((uid, _)), Ok(zoo_cfg)) = (owner.0, fs::canonicalize(zoo_cfg)) else { return Ok(()) };
    let text = OnDisk.text(&zoo_cfg).and_then(Result::ok).unwrap_or_default();
    let properties = Properties::parse("", text.trim_start_matches('\u{feff}')).unwrap_or_default();
    let value = |key| properties.get(key).map(|entry| entry.value.trim());
    let is_enabled = value("reconfigEnabled").is_some_and(|on| on.eq_ignore_ascii_case("true"));
    // No user can replace a file that is mounted by itself.
    let Some(dir) = zoo_cfg.parent().filter(|_| is_enabled && !mounts.is_mount_point(&zoo_cfg)) else {
        return Ok(());
    };
    if SYSTEM.iter().any(|system| dir == Path::new(system)) {
        return Err(format!(
            "the server runs as uid {uid}, and cannot rewrite {} after a reconfig; put the file into a directory of its own",
            zoo_cfg.display()
        ));
    }
    let dynamic = value("dynamicConfigFile").and_then(|file| fs::canonicalize(file).ok());
    let dynamic = dynamic.as_deref().filter(|file| file.parent() == Some(dir));
    for path in dynamic.into_iter().chain([zoo_cfg.as_path(), dir]) {
        // Every user may create files in a directory such as /tmp.
        if path.metadata().is_ok_and(|found| found.uid() == 0 && found.mode() & STICKY == 0) {
            owner.take(path);
        }
    }
    Ok(())
}
