//! The files of a server that a reconfig has removed, and whose dynamic file therefore lacks its line.

use std::fs;
use std::io;
use std::path::Path;

use super::protocol::NodeSpec;
use super::{read_config, read_draft};
use crate::base::durable::{self, Access};
use crate::base::pinned;
use zkctl_proto::config::{Draft, last_line};

/// The name and text of the dynamic file as the server reads it: with the last line of a removed server.
pub fn read_dynamic(draft: &mut Draft) -> Option<(String, String)> {
    let file = draft.dynamic_config_file()?.to_owned();
    let text = read_config(&file).ok()?;
    Some((file, with_last_line(draft, &text).unwrap_or(text)))
}

fn with_last_line(draft: &mut Draft, dynamic: &str) -> Option<String> {
    last_line::restore(draft, dynamic, |file| read_config(file).ok())
}

/// Writes the server's last line into its dynamic file before a start. Apache ZooKeeper and the release of a rollback do not start
/// without that line; this release removes it again.
pub(super) fn restore_line(node: &NodeSpec) -> Result<(), String> {
    restore_beside(node.zoo_cfg().as_ref())
        .map_err(|e| format!("editing the dynamic file of {}: {e}", node.zoo_cfg()))
}

fn restore_beside(zoo_cfg: &Path) -> io::Result<()> {
    let (Ok((_, draft)), Ok(zoo_cfg)) = (read_draft(zoo_cfg, &[]), fs::canonicalize(zoo_cfg)) else {
        return Ok(());
    };
    // The server's user can edit zoo.cfg, and must not choose which file root replaces.
    let prefix = format!("{}.dynamic.", zoo_cfg.display());
    let is_servers =
        |file: &&str| file.strip_prefix(&prefix).is_some_and(|end| u64::from_str_radix(end, 16).is_ok());
    let Some(file) = draft.dynamic_config_file().filter(is_servers) else { return Ok(()) };
    let Some(text) = read_config(file).ok().and_then(|text| with_last_line(&mut draft.clone(), &text)) else {
        return Ok(());
    };
    let name = pinned::Name::of(file)?;
    let old = fs::symlink_metadata(name.path())?;
    if old.is_file() { durable::replace(name.path(), text, Access::Like(&old)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::{DynamicFile, MyId};
    use zkctl_proto::format::files::MEMBERS;

    /// `Draft::finish` reads the files as earlier releases do.
    #[test]
    fn an_earlier_release_can_start_with_the_restored_line() {
        let place = crate::base::scratch::dir("removed");
        let dir = fs::canonicalize(&*place).unwrap();
        let (zoo_cfg, at) = (dir.join("zoo.cfg"), dir.display());
        fs::create_dir(dir.join("version-2")).unwrap();
        fs::write(dir.join("myid"), "3\n").unwrap();
        fs::write(dir.join("version-2").join(MEMBERS), "0\n0\n# last: server.3=c:2888:3888;2181\n").unwrap();
        for (name, is_restored) in [("zoo.cfg.dynamic.100000002", true), ("other", false)] {
            let file = format!("{at}/{name}");
            fs::write(&file, "server.1=a:2888:3888;2181\nserver.2=b:2888:3888;2181").unwrap();
            fs::write(
                &zoo_cfg,
                format!("dataDir={at}\ninitLimit=5\nsyncLimit=2\ndynamicConfigFile={file}\n"),
            )
            .unwrap();
            restore_beside(&zoo_cfg).unwrap();
            let dynamic = DynamicFile { file: &file, text: &read_config(&file).unwrap() };
            let started = read_draft(&zoo_cfg, &[]).unwrap().1.finish(MyId::Text("3"), Some(dynamic));
            assert_eq!(started.is_ok(), is_restored, "{name}");
        }
    }
}
