//! The steps that a plan can have. A step holds the data that its execution needs, and its title is derived from that data.
//!
//! Some steps hold private keys, so `Debug` and the JSON show none of that data.

use std::collections::BTreeMap;
use std::fmt;
use std::mem::discriminant;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use super::model::Effect;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Command, Output};
use crate::inventory::Node;
use zkctl_proto::config::MemberList;
use zkctl_proto::zxid::Epoch;

/// One step of a plan.
#[derive(Clone)]
pub struct Step {
    pub(crate) action: Action,
    /// The nodes that the step changes. Empty for a step on the operator's machine.
    pub(crate) nodes: Vec<String>,
    /// The step's effect on writes.
    pub(crate) writes: Effect,
    /// Whether the nodes serve clients after the step. If not, a start is complete when their processes run.
    pub(crate) serves: bool,
}

/// What a step does. `Executor::execute` has an arm for each action.
#[derive(Clone)]
pub(crate) enum Action {
    /// Copies the agent, and the binary or archive of the servers, to the nodes' hosts.
    Upload,
    /// Creates system users. Holds the names of the nodes by the name of their user.
    CreateUsers(BTreeMap<String, Vec<String>>),
    /// Writes files that no running server has to read.
    Configure(Update),
    Start(Update),
    Restart(Update),
    /// Transfers leadership to the node.
    Lead,
    /// Changes the members while the servers run.
    Reconfigure(Reconfig),
    Stop,
    /// Runs the operator's command on the one host of the nodes, whose servers are stopped.
    Exec {
        command: Arc<HostCommand>,
        host: String,
    },
    /// Stops servers permanently, as they leave the ensemble.
    Retire,
    /// Permanently stops a node's server on the host that the node leaves. Holds the facts of that host, which the inventory
    /// no longer names.
    RetireReplaced(Box<NodeView>),
    /// Removes what `deploy` made, but not the data.
    Destroy,
    /// Removes what `deploy` made, and the data.
    DestroyData,
    /// Renames the nodes' databases, so that their servers begin without one.
    SetAside,
    /// Makes the stopped databases of another ensemble the nodes' own.
    Adopt,
    /// Copies a backup beside the nodes' databases.
    CopyBackup(Arc<Backup>),
    /// Replaces the databases with the backup that `CopyBackup` has copied.
    Restore(Arc<Backup>),
    /// Saves the cluster's first CA. Fails if the file exists.
    CreateAuthority(AuthorityFile),
    /// Saves the new CA of a rotation.
    AddAuthority(AuthorityFile),
    /// Saves the CA file without the old CA of a rotation.
    RemoveAuthority(AuthorityFile),
    /// Replaces certificate files on the hosts, in the order of `files`.
    WriteCertificates {
        purpose: CertificatePurpose,
        files: Vec<CertificateFile>,
    },
}

/// The files or the release that a step gives its nodes.
#[derive(Clone, Default)]
pub(crate) struct Update {
    /// The member list in the nodes' files. Without one, a start leaves the files as they are.
    pub(crate) members: Option<MemberList>,
    /// The number of voters in `members`, if that number changes.
    pub(crate) voters: Option<usize>,
    /// The release that the nodes get, if it changes.
    pub(crate) release: Option<String>,
}

/// A dynamic reconfiguration.
#[derive(Clone)]
pub(crate) struct Reconfig {
    pub(crate) members: MemberList,
    /// The number of voters in `members`, if that number changes.
    pub(crate) voters: Option<usize>,
    /// How `members` differs from the current list, for the title only.
    pub(crate) summary: String,
}

/// Gets the names of a host's nodes, and the output of the command there.
pub(crate) type ShowOutput = Box<dyn Fn(&str, &Output) + Send + Sync>;

/// The command of `exec --rolling`. It may hold a secret, so no title shows it.
pub(crate) struct HostCommand {
    pub(crate) line: Command,
    /// Whether the step is complete only when the host has rebooted.
    pub(crate) reboots: bool,
    pub(crate) show_output: ShowOutput,
}

/// Writes the snapshot from which the ensemble starts in an epoch, and returns its path.
pub(crate) type WriteSnapshot = Box<dyn FnOnce(Epoch) -> Result<PathBuf, String> + Send>;

/// The backup that the steps of one restore share.
#[derive(Default)]
pub(crate) struct Backup {
    /// The highest epoch in the backup.
    pub(crate) epoch: Epoch,
    pub(crate) write_snapshot: Mutex<Option<WriteSnapshot>>,
    /// The epoch in which the restored ensemble starts. It is set once all nodes have the copy.
    pub(crate) new_epoch: OnceLock<Epoch>,
}

/// A file with CA keys on the operator's machine.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct AuthorityFile {
    pub(crate) path: PathBuf,
    pub(crate) text: String,
}

/// A node's file with its key and certificate, or with the CAs that it trusts.
#[derive(Clone)]
pub(crate) struct CertificateFile {
    pub(crate) node: Node,
    pub(crate) path: String,
    pub(crate) text: String,
}

/// Why certificate files are replaced.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum CertificatePurpose {
    /// Running servers get their new certificates before a deploy restarts the first server.
    Renew,
    TrustBothAuthorities,
    Reissue,
    DropOldAuthority,
    Revoke {
        subject: String,
    },
}

impl Action {
    /// The value of the JSON key `operation`.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Action::Upload => "upload",
            Action::CreateUsers(_) => "create-users",
            Action::Configure(_) => "configure",
            Action::Start(_) => "start",
            Action::Restart(_) => "restart",
            Action::Lead => "lead",
            Action::Reconfigure(_) => "reconfigure",
            Action::Stop => "stop",
            Action::Exec { .. } => "exec",
            Action::Retire => "retire",
            Action::RetireReplaced(_) => "retire-replaced",
            Action::Destroy => "destroy",
            Action::DestroyData => "destroy-data",
            Action::SetAside => "set-aside",
            Action::Adopt => "adopt",
            Action::CopyBackup(_) => "copy-backup",
            Action::Restore(_) => "restore",
            Action::CreateAuthority(_) => "create-authority",
            Action::AddAuthority(_) => "add-authority",
            Action::RemoveAuthority(_) => "remove-authority",
            Action::WriteCertificates { .. } => "write-certificates",
        }
    }

    /// The value of the JSON key `action`, which groups the rarer actions with a common one.
    fn group(&self) -> &'static str {
        match self {
            Action::RetireReplaced(_) => "retire",
            Action::CreateUsers(_)
            | Action::SetAside
            | Action::Adopt
            | Action::CreateAuthority(_)
            | Action::AddAuthority(_)
            | Action::RemoveAuthority(_)
            | Action::WriteCertificates { .. } => "configure",
            _ => self.name(),
        }
    }

    /// Whether the operator's consent to this action extends to `later`, which was planned from newer facts.
    pub(super) fn covers(&self, later: &Action) -> bool {
        match self {
            // A server may have stopped or started since. The intermediate member lists depend on which server leads.
            Action::Start(_) | Action::Restart(_) => matches!(later, Action::Start(_) | Action::Restart(_)),
            Action::Upload
            | Action::Configure(_)
            | Action::Lead
            | Action::Reconfigure(_)
            | Action::Stop
            | Action::Exec { .. }
            | Action::Retire
            | Action::Destroy
            | Action::DestroyData
            | Action::SetAside
            | Action::Adopt
            | Action::CopyBackup(_)
            | Action::Restore(_) => discriminant(self) == discriminant(later),
            Action::CreateUsers(agreed) => {
                matches!(later, Action::CreateUsers(users) if users.keys().all(|user| agreed.contains_key(user)))
            }
            Action::RetireReplaced(agreed) => {
                matches!(later, Action::RetireReplaced(old) if old.node.host == agreed.node.host)
            }
            Action::CreateAuthority(agreed) => {
                matches!(later, Action::CreateAuthority(file) if file == agreed)
            }
            Action::AddAuthority(agreed) => matches!(later, Action::AddAuthority(file) if file == agreed),
            Action::RemoveAuthority(agreed) => {
                matches!(later, Action::RemoveAuthority(file) if file == agreed)
            }
            Action::WriteCertificates { purpose: agreed, .. } => {
                matches!(later, Action::WriteCertificates { purpose, .. } if purpose == agreed)
            }
        }
    }
}

impl Step {
    /// A step that has no effect on writes.
    pub(crate) fn new(action: Action, nodes: Vec<String>) -> Step {
        Step { action, nodes, writes: Effect::None, serves: false }
    }

    pub(crate) fn uploads(&self) -> bool {
        matches!(self.action, Action::Upload)
    }

    /// Whether the nodes' servers run after the step.
    pub(crate) fn starts(&self) -> bool {
        matches!(self.action, Action::Start(_) | Action::Restart(_))
    }

    pub(crate) fn restarts(&self) -> bool {
        matches!(self.action, Action::Restart(_))
    }

    /// Whether the nodes' servers are stopped after the step.
    pub(crate) fn stops(&self) -> bool {
        matches!(self.action, Action::Stop | Action::Retire)
    }

    pub(crate) fn retires(&self) -> bool {
        matches!(self.action, Action::Retire)
    }

    /// Whether the step takes a database from its nodes, or gives them another's.
    pub(crate) fn changes_databases(&self) -> bool {
        matches!(self.action, Action::DestroyData | Action::SetAside | Action::Adopt)
    }

    /// Whether a run needs this step at most once. Servers may have to restart, and to get new files, several times.
    pub(crate) fn is_final(&self) -> bool {
        self.changes_databases() || matches!(self.action, Action::Destroy | Action::Retire)
    }

    pub(crate) fn reconfigures(&self) -> bool {
        matches!(self.action, Action::Reconfigure(_))
    }

    /// The files or the release that the nodes get in this step.
    pub(crate) fn update(&self) -> Option<&Update> {
        match &self.action {
            Action::Configure(update) | Action::Start(update) | Action::Restart(update) => Some(update),
            _ => None,
        }
    }

    /// The step's description for the operator.
    pub fn title(&self) -> String {
        self.task() + self.effect_on_writes()
    }

    /// The part of the title that says what is done.
    pub(crate) fn task(&self) -> String {
        let nodes = self.nodes.join(", ");
        let at_once = if self.nodes.len() > 1 { " at once" } else { "" };
        match &self.action {
            Action::Upload => format!("copy zkctl to {nodes}"),
            Action::CreateUsers(users) => {
                let users: Vec<String> =
                    users.iter().map(|(user, nodes)| format!("`{user}` for {}", nodes.join(", "))).collect();
                format!("create the system user {}", users.join("; "))
            }
            Action::Configure(Update { release: Some(release), .. }) => {
                format!("switch {nodes} to release {release}")
            }
            Action::Configure(_) => format!("write the files of {nodes}"),
            Action::Start(update) => format!("start {nodes}{at_once}{}", update.suffix()),
            Action::Restart(update) => format!("restart {nodes}{at_once}{}", update.suffix()),
            Action::Lead => format!("transfer leadership to {nodes}"),
            Action::Reconfigure(reconfig) => {
                let to = reconfig.voters.map(|count| format!(" to {}", voters(count))).unwrap_or_default();
                format!("reconfigure the ensemble{to}: {}", reconfig.summary)
            }
            Action::Stop => format!("stop {nodes}{at_once}"),
            Action::Exec { command, host } => {
                let wait = if command.reboots { ", and wait until it has rebooted" } else { "" };
                format!("run the command on {host}{wait}")
            }
            Action::Retire => {
                let whose = if self.nodes.len() > 1 { "their" } else { "its" };
                format!("stop {nodes} permanently; {whose} data stays")
            }
            Action::RetireReplaced(old) => {
                format!("stop the server of {nodes} on {} permanently; its data stays there", old.node.host)
            }
            Action::Destroy => format!("remove binaries, configuration and logs of {nodes}"),
            Action::DestroyData => format!("remove {nodes} with all data"),
            Action::SetAside => format!("set the database of {nodes} aside"),
            Action::Adopt => format!("adopt the copied database of {nodes}"),
            Action::CopyBackup(_) => format!("copy the backup to {nodes}"),
            Action::Restore(_) => format!("replace the databases of {nodes}"),
            Action::CreateAuthority(file) => format!("create a CA in {}", file.path.display()),
            Action::AddAuthority(file) => format!("create a new CA in {}", file.path.display()),
            Action::RemoveAuthority(file) => format!("remove the old CA from {}", file.path.display()),
            Action::WriteCertificates { purpose, .. } => match purpose {
                CertificatePurpose::Renew => format!("renew the certificates of {nodes}"),
                CertificatePurpose::TrustBothAuthorities => format!("trust both CAs on {nodes}"),
                CertificatePurpose::Reissue => format!("reissue the server's certificate on {nodes}"),
                CertificatePurpose::DropOldAuthority => format!("drop the old CA on {nodes}"),
                CertificatePurpose::Revoke { subject } => {
                    format!("refuse all existing certificates of {subject} on {nodes}")
                }
            },
        }
    }

    /// The end of the title, which says what happens to writes.
    fn effect_on_writes(&self) -> &'static str {
        let stays_down = self.stops() || matches!(self.action, Action::RetireReplaced(_));
        match self.writes {
            Effect::None => "",
            Effect::Election => ": another server becomes leader",
            Effect::Gap | Effect::LongGap | Effect::Stuck if stays_down => ": no majority is left",
            Effect::Gap | Effect::LongGap | Effect::Stuck => ": writes wait until this step is done",
        }
    }
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title())
    }
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut keys = serializer.serialize_map(None)?;
        keys.serialize_entry("action", self.action.group())?;
        keys.serialize_entry("operation", self.action.name())?;
        keys.serialize_entry("nodes", &self.nodes)?;
        if let Some(release) = self.update().and_then(|update| update.release.as_ref()) {
            keys.serialize_entry("release", release)?;
        }
        keys.serialize_entry("writes", &self.writes)?;
        keys.end()
    }
}

impl Update {
    /// Names the new release or the new number of voters, for the title of a start.
    fn suffix(&self) -> String {
        if let Some(release) = &self.release {
            format!(" with release {release}")
        } else if let Some(count) = self.voters {
            format!(" with {}", voters(count))
        } else {
            String::new()
        }
    }
}

pub(super) fn voters(count: usize) -> String {
    format!("{count} voter{}", if count == 1 { "" } else { "s" })
}
