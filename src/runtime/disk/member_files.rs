//! Records the members that a reconfig has made, for the operator's side and, as Apache's servers do, in the configuration
//! files: a dynamic file beside zoo.cfg, and its name in zoo.cfg. An Apache server that takes over the directories needs them.
//!
//! This server itself goes by what is in its database directory. So a failure is only reported.

use crate::file_system::{self, Access};
use crate::logging;
use crate::threading::{lock, spawn};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use zkctl_proto::config::{Draft, MemberList, MyId, escaped, names_members, text_of, without};
use zkctl_proto::ids::Sid;
use zkctl_proto::text::{Kind, Text};

/// Where it is recorded, for the operator's side, that this server runs.
pub trait Record: Send + Sync {
    /// Called when the directories are locked, before the database is read. An error keeps the server from starting.
    fn begin(&self) -> Result<(), String>;

    /// Records that a reconfig has changed the members; this is server `me`. The error says why that failed.
    fn members(&self, me: Sid, list: &MemberList) -> Result<(), String>;
}

pub(crate) struct MemberFiles {
    me: Sid,
    zoo_cfg: PathBuf,
    record: Arc<dyn Record>,
    /// The version that was written last. Each list is written by a thread of its own: a disk may hang.
    written: Mutex<u64>,
}

impl MemberFiles {
    pub(crate) fn new(me: Sid, zoo_cfg: PathBuf, record: Arc<dyn Record>) -> Arc<MemberFiles> {
        Arc::new(MemberFiles { me, zoo_cfg, record, written: Mutex::new(0) })
    }

    pub(crate) fn save(self: &Arc<MemberFiles>, list: MemberList, to_config: bool) {
        let files = Arc::clone(self);
        let write = move || {
            let mut written = lock(&files.written);
            if list.version <= *written {
                return;
            }
            let is_first = std::mem::replace(&mut *written, list.version) == 0;
            if let Err(e) = files.record.members(files.me, &list) {
                logging::warn(&format!(
                    "cannot record the new member list, so `zkctl status` shows the old members: {e}"
                ));
            }
            if to_config && let Err(e) = files.write(&list, is_first) {
                logging::warn(&format!(
                    "{} still names the old members: {e}. This server uses the new members, but Apache \
                     ZooKeeper would use the old members if it were started with this file",
                    files.zoo_cfg.display()
                ));
            }
        };
        if let Err(e) = spawn("members", write) {
            logging::warn(&format!("{} still names the old members: {e}", self.zoo_cfg.display()));
        }
    }

    fn write(&self, list: &MemberList, is_first: bool) -> io::Result<()> {
        // A link stays a link.
        let zoo_cfg = fs::canonicalize(&self.zoo_cfg)?;
        let bytes = Kind::ZooCfg.read_bytes(File::open(&zoo_cfg)?)?;
        let old = Text::decode(&bytes)?;
        if is_first && self.has_members(&text_of(bytes), list) {
            return Ok(());
        }
        let dynamic = PathBuf::from(format!("{}.dynamic.{:x}", zoo_cfg.display(), list.version));
        let text = list.to_dynamic_text();
        let mut lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("version=")).collect();
        lines.sort_unstable();
        let replace = |path: &Path, bytes: &[u8]| {
            let access = Access::Exactly(fs::metadata(&zoo_cfg)?.permissions());
            file_system::replace(path, access, |file| file.write_all(bytes))
        };
        // First, since zoo.cfg must not name a dynamic file that a power cut takes away.
        replace(&dynamic, lines.join("\n").as_bytes())?;
        let has_client = list.get(self.me).is_some_and(|me| me.client.is_some());
        let moved = |key: &str| names_members(key) || (has_client && key.starts_with("clientPort"));
        let mut text = without(old.as_str(), moved);
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        text += &format!("dynamicConfigFile={}\n", escaped(&dynamic.to_string_lossy()));
        // Another encoding would change what Apache ZooKeeper reads in the other lines.
        replace(&zoo_cfg, &old.rewrite(&text))
    }

    /// Whether zoo.cfg itself names these members, as after a deploy. A server that starts with it leaves it as it is.
    fn has_members(&self, zoo_cfg: &str, list: &MemberList) -> bool {
        let Ok((config, _)) = Draft::read("zoo.cfg", zoo_cfg, &[]).finish(MyId::Unchecked, None) else {
            return false;
        };
        let port = list.get(self.me).and_then(|me| me.client.as_ref()).map(|client| client.port);
        let own = config.client.map(|client| client.port);
        config.members.is_same_but_for_clients(list) && (port.is_none() || port == own)
    }
}
