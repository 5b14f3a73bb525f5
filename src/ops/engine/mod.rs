//! Everything that differs between the two server engines, zkctl's own and Apache ZooKeeper.
//!
//! Callers ask an engine's [`Profile`] for the capability they need, and its [`Driver`] for what must be done on a host. They do not
//! compare engines, except where the engine itself is the subject: detecting it, and `migrate`.

mod apache;
mod command_line;
mod launch_files;
mod zkctl;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
pub(crate) use apache::{
    APACHE_RELEASE, ARCHIVE, INCOMPLETE, JVM_OPTIONS, base_of, is_side_log, release_in_name, release_numbers,
    script_of,
};
pub(crate) use command_line::{Program, programs_of_command};
pub(crate) use launch_files::files_of_program;

/// The comment above the JVM properties in a java.env that `deploy` writes.
pub(crate) const JAVA_ENV_HEADING: &str = "# Settings that Apache ZooKeeper does not read from zoo.cfg.";

/// The server implementation that a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// `zkctl serve`.
    #[default]
    Zkctl,
    /// Apache ZooKeeper.
    Apache,
}

impl Engine {
    pub(crate) const ALL: [Engine; 2] = [Engine::Zkctl, Engine::Apache];

    pub(crate) fn profile(self) -> &'static Profile {
        match self {
            Engine::Zkctl => &zkctl::PROFILE,
            Engine::Apache => &apache::PROFILE,
        }
    }

    /// The engine's name in an inventory.
    pub(crate) fn word(self) -> &'static str {
        self.profile().word
    }

    /// The engine of a release, by the release's name.
    pub(crate) fn of_release(release: &str) -> Engine {
        if release.starts_with(APACHE_RELEASE) { Engine::Apache } else { Engine::Zkctl }
    }

    /// How a node with this engine is installed. `external_zoo_cfg`: the inventory names a zoo.cfg that zkctl did not write.
    pub(crate) fn installation(self, external_zoo_cfg: bool) -> Installation {
        let profile = self.profile();
        if external_zoo_cfg && profile.may_be_foreign { Installation::Foreign } else { profile.installation }
    }
}

/// Where a node's server software comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Installation {
    /// zkctl uploads its own binary, which is also the host's agent.
    Binary,
    /// zkctl uploads and unpacks the archive that the inventory names.
    Archive,
    /// It was installed without zkctl, and keeps its own unit or start script.
    Foreign,
}

/// An engine's names and capabilities.
pub(crate) struct Profile {
    word: &'static str,
    /// The name in messages.
    pub(crate) title: &'static str,
    /// How zkctl installs it.
    pub(crate) installation: Installation,
    /// The name of the uploaded file in a host's `programs/RELEASE`.
    pub(crate) package_file: &'static str,
    /// An installation that zkctl did not make is operated in place, through its own unit or script.
    pub(crate) may_be_foreign: bool,
    /// It needs Java, and takes settings from the JVM's command line too.
    pub(crate) runs_on_jvm: bool,
    /// It reads zoo.cfg with zkctl's parser, `zkctl.*` keys included, so zkctl can validate the file beforehand.
    pub(crate) reads_zkctl_settings: bool,
    /// It has a control socket. Without one, a reconfig must be requested as a client.
    pub(crate) takes_admin_commands: bool,
    /// With `reconfigEnabled` it keeps its members in a dynamic file, and may rewrite zoo.cfg at any time.
    pub(crate) rewrites_zoo_cfg: bool,
    /// Its leader counts synced observers towards the quorum of a proposed member list.
    pub(crate) counts_joining_observers: bool,
    /// It starts a new ensemble only if dataDir has the file `initialize`.
    pub(crate) needs_initialize_file: bool,
    /// It keeps running with too little space for a new txn log, where zkctl's server leaves the ensemble.
    pub(crate) runs_on_full_disk: bool,
    /// A digest mismatch that it reports means that its tree has diverged.
    pub(crate) has_reliable_digest: bool,
    /// zoo.cfg lines that it needs for `tls`, beyond the common ones.
    pub(crate) tls_settings: &'static [(&'static str, &'static str)],
    /// Longest wait for a started server to listen.
    pub(crate) start_timeout: Duration,
    /// The detached command exits once it has started the server.
    pub(crate) launcher_exits: bool,
    pub(crate) driver: &'static dyn Driver,
}

/// A node's paths on its host, and how its server is launched.
pub(crate) struct Layout<'a> {
    pub(crate) dir: &'a str,
    pub(crate) data: &'a str,
    pub(crate) txlog: &'a str,
    pub(crate) logs: &'a str,
    pub(crate) zoo_cfg: String,
    pub(crate) state_file: String,
    /// Path of zkServer.sh; `None` for a foreign installation whose inventory names no script.
    pub(crate) script: Option<String>,
    pub(crate) user: Option<&'a str>,
    /// Whether the node has an installation that zkctl did not make, whichever engine runs now.
    pub(crate) is_adopted: bool,
    /// The systemd unit of that installation.
    pub(crate) foreign_unit: Option<&'a str>,
}

/// What is done on a host to run an engine's server.
pub(crate) trait Driver: Sync {
    /// The `ExecStart` of the systemd unit `unit`.
    fn unit_command(&self, node: &Layout<'_>, unit: &str, user_unit: bool) -> Vec<String>;

    /// The command that starts the server without systemd.
    fn detached_command(&self, node: &Layout<'_>) -> Result<Command, String>;

    /// The server's current log file, if that is not `zkctl.log`.
    fn log_file(&self, _logs: &Path) -> Option<PathBuf> {
        None
    }

    /// Fails if the server must not start with the node's database. Changes nothing.
    fn check_database(&self, _node: &Layout<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Runs just before the server is started.
    fn before_start(&self, _node: &Layout<'_>) -> Result<(), String> {
        Ok(())
    }

    /// Runs before a server outside systemd is sent SIGTERM.
    fn before_signal(&self, _node: &Layout<'_>, _pid: i32) -> Result<(), String> {
        Ok(())
    }

    /// A problem that the open files of the running server reveal.
    fn problem(&self, _node: &Layout<'_>, _open_files: &mut dyn Iterator<Item = PathBuf>) -> Option<Finding> {
        None
    }
}
