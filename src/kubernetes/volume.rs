//! A pod's volume, from empty to that of a member.
//!
//! | in the data directory | meaning |
//! |---|---|
//! | `zkctl.prepared/` | a ticket, perhaps with a restored database. It has no effect until the founding is decided |
//! | `zkctl.founded/` | the same after that decision; the pod's main process installs it |
//! | `zkctl.superseded/` | the same, if the takeover has chosen another volume's history. The database is set aside when a pod leads |
//! | `zkctl.first-members` | the members with which the server first started. They go into every zoo.cfg, and the server replaces them with those of the last reconfig |
//!
//! A ticket is used up before the server starts, so a volume that is lost later has none.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::history::is_continued_by_apache;
use super::release::Release;
use zkctl_ops::base::clock::utc_now;
use zkctl_ops::base::durable::{self, Access, rename, sync_dir};
use zkctl_ops::features::backup::store::Stage;
use zkctl_ops::hosts::agent::read_config;
use zkctl_ops::hosts::database::sha256;
use zkctl_proto::config::MemberList;
use zkctl_proto::format::files::{MEMBERS, SnapshotName, parse};

const PREPARED: &str = "zkctl.prepared";
const FOUNDED: &str = "zkctl.founded";
const SUPERSEDED: &str = "zkctl.superseded";
const TICKET: &str = "ticket.json";
const FIRST_MEMBERS: &str = "zkctl.first-members";
pub(super) const DATABASE: &str = "version-2";
pub(super) const EPOCH_FILES: [&str; 2] = ["acceptedEpoch", "currentEpoch"];
/// Beside the logs. It names the last one that zkctl began.
pub(super) const LAST_SEGMENT: &str = "zkctl.segment";
/// Lets a server begin with an empty database, once.
const INITIALIZE: &str = "initialize";
/// In the run directory, once this pod's server may start.
const ADMITTED: &str = "admitted";
/// In the run directory, once this pod has got a ticket.
const TICKETED: &str = "ticketed";
/// The key of the ConfigMap `NAME-compared`, and the directory at which that is mounted.
pub(super) const COMPARED: &str = "compared";

/// One attempt to found an ensemble.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ticket {
    pub(super) id: String,
    pub(super) generation: u32,
    pub(super) voters: usize,
    pub(super) origin: Origin,
    /// Without it, all of `voters` vote from the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) takeover: Option<Takeover>,
}

/// How an ensemble begins on several volumes of another chart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Takeover {
    /// The pods whose volumes have the chosen history. The others join them as empty pods do.
    pub(super) voters: Vec<usize>,
    /// The highest epoch on any volume. The ensemble begins above it, since clients may have seen its zxids.
    pub(super) epoch: u32,
}

/// Where the first database of an ensemble comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Origin {
    Empty,
    /// The backup with this file name.
    Backup(String),
    /// What another chart has left on the volumes.
    Volumes,
    /// The same, in the ticket of a volume whose history was not chosen.
    OtherVolumes,
}

/// The snapshot with which a restored ensemble begins.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Snapshot {
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) sha256: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Content {
    Empty,
    /// A database without a member list, such as that of Bitnami's chart.
    Foreign {
        has_log: bool,
    },
    /// The volume's server starts without further help.
    Member,
}

/// Access to the volume, shared by the pod's main process and its agents.
pub(super) struct Volume<'a> {
    release: &'a Release,
    _lock: File,
}

/// `None` if the file does not exist.
pub(super) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn names_in(dir: &Path) -> io::Result<Vec<String>> {
    let entries = if_found(fs::read_dir(dir))?.into_iter().flatten();
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Whether a file holds a tree: a snapshot, or one from a leader that the next start installs.
pub(super) fn is_tree(name: &str) -> bool {
    SnapshotName::parse(name).is_some()
        || name.starts_with("zkctl.installing")
        || name.starts_with("zkctl.replacing")
}

fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    durable::replace(path, bytes, Access::Default)
}

fn remove(path: &Path) -> io::Result<()> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| path.parent().map_or(Ok(()), sync_dir)),
    }
}

/// Writes a ticket, and the snapshot that `input` yields, into a directory for `Volume::prepare`. That may take long, so it
/// needs no lock.
pub(super) fn stage(
    release: &Release,
    ticket: &Ticket,
    snapshot: Option<&Snapshot>,
    input: &mut dyn Read,
) -> io::Result<Stage> {
    let stage = Stage::new(&release.data_dir).map_err(io::Error::other)?;
    if let Some(snapshot) = snapshot {
        let name = SnapshotName::parse(&snapshot.name).ok_or(io::ErrorKind::InvalidInput)?;
        let dir = stage.0.join(DATABASE);
        fs::create_dir(&dir)?;
        let path = dir.join(name.to_string());
        let mut file = File::create(&path)?;
        io::copy(&mut input.take(snapshot.bytes), &mut file)?;
        durable::sync(&file)?;
        if sha256(&path)? != snapshot.sha256 {
            return Err(io::Error::other("the copy of the backup is incomplete or corrupt"));
        }
        for file in EPOCH_FILES {
            write_durably(&dir.join(file), name.zxid.epoch().to_string().as_bytes())?;
        }
    }
    write_durably(&stage.0.join(TICKET), &serde_json::to_vec(ticket)?)?;
    Ok(stage)
}

impl<'a> Volume<'a> {
    pub(super) fn lock(release: &'a Release) -> io::Result<Volume<'a>> {
        let lock = File::create(release.run_dir.join("volume.lock"))?;
        flock(&lock, FlockOperation::LockExclusive)?;
        Ok(Volume { release, _lock: lock })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.release.data_dir.join(name)
    }

    fn ticket_in(&self, dir: &str) -> io::Result<Option<Ticket>> {
        let Some(bytes) = if_found(fs::read(self.path(dir).join(TICKET)))? else { return Ok(None) };
        Ok(Some(serde_json::from_slice(&bytes)?))
    }

    /// The ticket that waits for its decision.
    pub(super) fn ticket(&self) -> io::Result<Option<Ticket>> {
        self.ticket_in(PREPARED)
    }

    /// The ticket that an earlier pod has left unused beside a database. Another chart may have written to that since.
    pub(super) fn stale_ticket(&self) -> io::Result<Option<Ticket>> {
        if self.release.run_dir.join(TICKETED).try_exists()? {
            return Ok(None);
        }
        // A restore brings a database of its own.
        let founded = self.ticket_in(FOUNDED)?.filter(|ticket| !matches!(ticket.origin, Origin::Backup(_)));
        match self.ticket()?.or(self.ticket_in(SUPERSEDED)?).or(founded) {
            Some(ticket) if self.database()? != Content::Empty => Ok(Some(ticket)),
            _ => Ok(None),
        }
    }

    /// What the volume holds, judged by the database alone.
    fn database(&self) -> io::Result<Content> {
        let has_log =
            names_in(&self.release.log_dir.join(DATABASE))?.iter().any(|name| parse(name, "log").is_some());
        let has_tree = names_in(&self.path(DATABASE))?.iter().any(|name| is_tree(name));
        Ok(if has_log || has_tree { Content::Foreign { has_log } } else { Content::Empty })
    }

    pub(super) fn content(&self) -> io::Result<Content> {
        // The files of a running server may have been deleted.
        let is_member = self.release.state_file().try_exists()?
            || self.path(FIRST_MEMBERS).try_exists()?
            || self.ticket_in(FOUNDED)?.is_some();
        if is_member { Ok(Content::Member) } else { self.database() }
    }

    /// Whether this is a member that must wait until the Job has compared the volumes of this install.
    pub(super) fn is_held(&self) -> io::Result<bool> {
        let Release { holds_members, mounts, run_dir, .. } = self.release;
        let is_admitted = run_dir.join(ADMITTED).exists() || mounts.join(COMPARED).join(COMPARED).exists();
        Ok(*holds_members && !is_admitted && self.content()? == Content::Member)
    }

    pub(super) fn admit(&self) -> io::Result<()> {
        File::create(self.release.run_dir.join(ADMITTED)).map(drop)
    }

    pub(super) fn disown(&self) -> io::Result<()> {
        if !self.is_held()? {
            return Err(io::Error::other("the pod's volume has changed since it was inspected"));
        }
        if self.ticket_in(FOUNDED)?.is_some() {
            rename(self.path(FOUNDED), self.path(PREPARED))?;
        }
        remove(&self.path(FIRST_MEMBERS))
    }

    /// The last decided members: those of a reconfig, else the first ones.
    pub(super) fn stored_members(&self) -> Option<MemberList> {
        let parse = |text: &str| MemberList::from_dynamic_text("", text.split("\n\n").next()?).ok();
        // Two lines of checksums come first, and a proposed list may follow an empty line.
        let stored = read_config(self.path(DATABASE).join(MEMBERS)).ok();
        let decided = stored.and_then(|text| parse(text.splitn(3, '\n').nth(2)?));
        decided.or_else(|| parse(&read_config(self.path(FIRST_MEMBERS)).ok()?))
    }

    /// Called when the container starts. A volume without a database counts as empty again: with its old member list, a
    /// single voter would begin anew by itself. One that another chart has used since is foreign again: the members that
    /// were not used could outvote it.
    pub(super) fn open(&self) -> io::Result<()> {
        remove(&self.release.state_file())?;
        fs::create_dir_all(&self.release.data_dir)?;
        sync_dir(&self.release.volume)?;
        if is_continued_by_apache(self.release)? {
            remove(&self.path(FIRST_MEMBERS))?;
        }
        let may_begin = self.path(FIRST_MEMBERS).try_exists()? && self.path(INITIALIZE).try_exists()?;
        if may_begin || self.ticket_in(FOUNDED)?.is_some() || self.database()? != Content::Empty {
            return Ok(());
        }
        self.set_aside("incomplete")
    }

    /// Makes the volume empty. Its files stay under another name.
    fn set_aside(&self, reason: &str) -> io::Result<()> {
        remove(&self.path(FIRST_MEMBERS))?;
        remove(&self.path(INITIALIZE))?;
        let aside = format!("{DATABASE}.{reason}-{}", utc_now().replace([':', '-'], ""));
        for dir in [&self.release.data_dir, &self.release.log_dir] {
            match names_in(&dir.join(DATABASE))?.is_empty() {
                true => remove(&dir.join(DATABASE))?,
                false => rename(dir.join(DATABASE), dir.join(&aside))?,
            }
        }
        Ok(())
    }

    /// A directory of the volume that holds a database, up to two levels deep.
    pub(super) fn database_elsewhere(&self) -> Option<PathBuf> {
        let below = |dir: &PathBuf| -> Vec<PathBuf> {
            let names = names_in(dir).unwrap_or_default().into_iter();
            names
                .filter(|name| !name.starts_with(['.']) && !name.starts_with("zkctl."))
                .map(|name| dir.join(name))
                .collect()
        };
        let top = below(&self.release.volume);
        let deeper: Vec<PathBuf> = top.iter().flat_map(below).collect();
        let holds = |dir: &PathBuf| {
            names_in(&dir.join(DATABASE)).is_ok_and(|names| names.iter().any(|name| is_tree(name)))
        };
        [self.release.volume.clone()].into_iter().chain(top).chain(deeper).find(holds)
    }

    /// The id in `myid`, as it is written there.
    pub(super) fn my_id(&self) -> io::Result<Option<String>> {
        Ok(if_found(read_config(self.path("myid")))?.map(|text| text.trim().to_owned()))
    }

    pub(super) fn write_my_id(&self, id: &str) -> io::Result<()> {
        write_durably(&self.path("myid"), format!("{id}\n").as_bytes())
    }

    /// Puts a staged ticket in the place of any earlier one, if the volume is what the ticket takes it for.
    pub(super) fn prepare(&self, ticket: &Ticket, stage: &Stage) -> io::Result<()> {
        match (self.content()?, &ticket.origin) {
            (Content::Empty, Origin::Empty | Origin::Backup(_))
            | (Content::Foreign { .. }, Origin::Volumes | Origin::OtherVolumes) => {}
            _ => return Err(io::Error::other("the pod's volume has changed since it was inspected")),
        }
        remove(&self.path(SUPERSEDED))?;
        // Without its ticket, the rest of the directory means nothing.
        remove(&self.path(PREPARED).join(TICKET))?;
        remove(&self.path(PREPARED))?;
        rename(&stage.0, self.path(PREPARED))?;
        File::create(self.release.run_dir.join(TICKETED)).map(drop)
    }

    /// Records that the founding with this id is decided.
    pub(super) fn decide(&self, id: &str) -> io::Result<()> {
        let is_member = self.content()? == Content::Member;
        let ticket = self.ticket()?.filter(|ticket| ticket.id == id && !is_member);
        let ticket =
            ticket.ok_or_else(|| io::Error::other("its volume is not prepared for this new ensemble"))?;
        let decided = self.path(if ticket.origin == Origin::OtherVolumes { SUPERSEDED } else { FOUNDED });
        remove(&decided)?;
        self.admit()?;
        rename(self.path(PREPARED), decided)
    }

    /// Makes an empty or superseded volume that of a server which gets its database from the leader of these members.
    /// A held member is admitted: servers have started, so the volumes were compared.
    pub(super) fn join(&self, members: &MemberList) -> io::Result<()> {
        self.admit()?;
        if self.ticket_in(SUPERSEDED)?.is_some() && self.content()? != Content::Member {
            self.set_aside("superseded")?;
            remove(&self.path(SUPERSEDED))?;
        }
        if self.content()? != Content::Empty {
            return Ok(());
        }
        remove(&self.path(PREPARED).join(TICKET))?;
        remove(&self.path(PREPARED))?;
        write_durably(&self.path(FIRST_MEMBERS), members.to_dynamic_text().as_bytes())
    }

    /// The members with which the server starts, after a decided founding is installed. `None` if it must wait.
    pub(super) fn members(&self) -> io::Result<Option<MemberList>> {
        if self.is_held()? {
            return Ok(None);
        }
        if let Some(ticket) = self.ticket_in(FOUNDED)? {
            let (founded, mut members) = (self.path(FOUNDED), self.release.voters(ticket.voters));
            if ticket.origin == Origin::Volumes {
                // zkctl may have used this database before the other chart did.
                remove(&self.path(DATABASE).join(MEMBERS))?;
                if is_continued_by_apache(self.release)? {
                    remove(&self.release.log_dir.join(DATABASE).join(LAST_SEGMENT))?;
                }
            }
            if let Some(Takeover { voters, epoch }) = &ticket.takeover {
                members
                    .members
                    .retain(|member| voters.iter().any(|ordinal| self.release.sid(*ordinal) == member.sid));
                for file in EPOCH_FILES {
                    write_durably(&self.path(DATABASE).join(file), epoch.to_string().as_bytes())?;
                }
            }
            if founded.join(DATABASE).try_exists()? {
                rename(founded.join(DATABASE), self.path(DATABASE))?;
            }
            if ticket.origin == Origin::Empty {
                write_durably(&self.path(INITIALIZE), b"")?;
            }
            write_durably(&self.path(FIRST_MEMBERS), members.to_dynamic_text().as_bytes())?;
            remove(&founded)?;
        }
        let Some(text) = if_found(read_config(self.path(FIRST_MEMBERS)))? else { return Ok(None) };
        // A server that runs is not held if the ConfigMap is deleted.
        self.admit()?;
        let list =
            MemberList::from_dynamic_text(FIRST_MEMBERS, &text).ok().filter(|list| list.voters().count() > 0);
        list.map(Some).ok_or_else(|| io::Error::other(format!("{FIRST_MEMBERS} is not a member list")))
    }
}
