//! Records the members that a reconfig has made, for the operator's side and, as Apache's servers do, in the configuration
//! files: a dynamic file beside zoo.cfg, and its name in zoo.cfg. An Apache server that takes over the directories needs them.
//!
//! Start scripts add a server again if its dynamic file lacks it, so a removed server writes the list without itself too.
//!
//! This server itself goes by what is in its database directory. So a failure is only reported.

use crate::file_system::{self, Access};
use crate::logging;
use crate::threading::{lock, spawn};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use zkctl_proto::config::{
    Draft, MemberList, MyId, escaped, last_line, names_members, text_of, version_of_file_name, without,
};
use zkctl_proto::format::files::MEMBERS;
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
    /// The `version-2` of `dataDir`.
    database: PathBuf,
    record: Arc<dyn Record>,
    /// The versions that were last recorded, and last written to the configuration. Each list is written by a thread of its own: a
    /// disk may hang.
    written: Mutex<(u64, u64)>,
    /// The thread of the newest list.
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl MemberFiles {
    pub(crate) fn new(
        me: Sid,
        zoo_cfg: PathBuf,
        database: PathBuf,
        record: Arc<dyn Record>,
    ) -> Arc<MemberFiles> {
        Arc::new(MemberFiles {
            me,
            zoo_cfg,
            database,
            record,
            written: Mutex::new((0, 0)),
            writer: Mutex::new(None),
        })
    }

    /// Waits until the newest list is written. A script may stop the server right after it has removed the server.
    pub(crate) fn finish(&self) {
        let writer = lock(&self.writer).take();
        // A panic has been reported already.
        let _ = writer.map(JoinHandle::join);
    }

    pub(crate) fn save(self: &Arc<MemberFiles>, list: MemberList, to_config: bool) {
        let files = Arc::clone(self);
        let write = move || {
            let (recorded, configured) = &mut *lock(&files.written);
            let raise = |version: &mut u64| std::mem::replace(version, list.version.max(*version));
            if raise(recorded) < list.version
                && let Err(e) = files.record.members(files.me, &list)
            {
                logging::warn(&format!(
                    "cannot record the new member list, so `zkctl status` shows the old members: {e}"
                ));
            }
            if to_config
                && let before = raise(configured)
                && before < list.version
                && let Err(e) = files.write(&list, before == 0)
            {
                logging::warn(&format!(
                    "{} still names the old members: {e}. This server uses the new members, but Apache \
                     ZooKeeper would use the old members if it were started with this file",
                    files.zoo_cfg.display()
                ));
            }
        };
        match spawn("members", write) {
            Ok(writer) => *lock(&self.writer) = Some(writer),
            Err(e) => logging::warn(&format!("{} still names the old members: {e}", self.zoo_cfg.display())),
        }
    }

    fn write(&self, list: &MemberList, is_first: bool) -> io::Result<()> {
        // A link stays a link.
        let zoo_cfg = fs::canonicalize(&self.zoo_cfg)?;
        let bytes = Kind::ZooCfg.read_bytes(File::open(&zoo_cfg)?)?;
        let old = Text::decode(&bytes)?;
        let (settings, is_listed) = (text_of(bytes), list.get(self.me).is_some());
        let is_written = || self.has_members(&settings, list) || self.has_removal(&settings, list.version);
        if (is_first && is_written()) || !(is_listed || self.may_drop_own_line(&settings)) {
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
        // Apache ZooKeeper and earlier releases would run standalone with the one line that is left.
        let could_run_alone = !is_listed && list.voters().count() == 1;
        let moved = |key: &str| {
            names_members(key)
                || (has_client && key.starts_with("clientPort"))
                || (could_run_alone && key == "standaloneEnabled")
        };
        let mut text = without(old.as_str(), moved);
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        if could_run_alone {
            text += "standaloneEnabled=false\n";
        }
        // Scripts expect this line to be the last.
        text += &format!("dynamicConfigFile={}\n", escaped(&dynamic.to_string_lossy()));
        // Another encoding would change what Apache ZooKeeper reads in the other lines.
        replace(&zoo_cfg, &old.rewrite(&text))
    }

    /// Whether this server can start again without its line. An observer that only its own zoo.cfg lists keeps the line: it is
    /// waiting to be added.
    fn may_drop_own_line(&self, zoo_cfg: &str) -> bool {
        let stored = read_text(&self.database.join(MEMBERS)).unwrap_or_default();
        let has_dynamic_file = Draft::read("zoo.cfg", zoo_cfg, &[]).dynamic_config_file().is_some();
        last_line::of_stored(&stored)
            .is_some_and(|own| own.sid == self.me && (own.votes() || has_dynamic_file))
    }

    /// Whether zoo.cfg names a dynamic file of this version that lacks this server. The server has then added its last line to the
    /// list in memory, and must not write that line back.
    fn has_removal(&self, zoo_cfg: &str, version: u64) -> bool {
        let draft = Draft::read("zoo.cfg", zoo_cfg, &[]);
        let file = draft.dynamic_config_file().filter(|file| version_of_file_name(file) == version);
        let list = file.and_then(|file| MemberList::from_dynamic_text(file, &read_text(file.as_ref())?).ok());
        list.is_some_and(|list| list.get(self.me).is_none())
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

fn read_text(file: &Path) -> Option<String> {
    File::open(file).and_then(|file| Kind::ZooCfg.read_bytes(file)).ok().map(text_of)
}
