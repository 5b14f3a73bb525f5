//! Creates and updates a node's directories, files and links. Every operation is idempotent.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::path::Path;

use super::destroy::remove_own_tree;
use super::earlier_wording::{NEEDS_ROOT, missing_user};
use super::probe::{is_protected_release, is_whole, linked, own_uploads};
use super::protocol::{ApplyRequest, FileSpec, NodeSpec};
use super::{accounts, apache, launcher, marks, owner, read_config, secret, selinux, units};
use crate::base::durable::{self, Access};
use crate::base::finding::Finding;
use crate::base::pinned::{self, Name};
use crate::base::trust;
use crate::base::walk::Entry;
use crate::engine::ARCHIVE;
use crate::inventory::kerberos::JAAS_FILE;
use zkctl_proto::config::{Properties, bytes_like};
use zkctl_proto::format::files::{MEMBERS, OWNER, UNTRUSTED};
use zkctl_proto::optional_calls::if_supported;
use zkctl_proto::text::is_utf16;

pub(super) type Done<T> = Result<T, String>;

pub(super) fn at<T>(path: &str, what: &str, result: io::Result<T>) -> Done<T> {
    result.map_err(|error| format!("{what} {path}: {error}"))
}

#[derive(Clone, Copy)]
pub(super) struct Account {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

/// The account of `service.user`, if one is named. Only root can run the server as another user.
pub(super) fn account_of(node: &NodeSpec) -> Result<Option<Account>, Box<Finding>> {
    let Some(name) = node.user.as_deref() else { return Ok(None) };
    let user = uzers::get_user_by_name(name).ok_or_else(|| missing_user(name))?;
    let me = rustix::process::geteuid();
    if !me.is_root() && me.as_raw() != user.uid() {
        let me = me.as_raw();
        let what = format!("{NEEDS_ROOT}{name}`, but commands run here as user {me} without root");
        return Err(Finding::error(what, "set ssh.become: sudo, or leave service.user out").into());
    }
    Ok(Some(Account { uid: user.uid(), gid: user.primary_group_id() }))
}

/// Brings the node's files to the requested state. Returns a description of each change.
pub(super) fn apply(wanted: &ApplyRequest) -> Done<Vec<String>> {
    let node = &wanted.node;
    let owner = account_of(node).map_err(|finding| finding.to_string())?;
    // The host would start this engine at its next boot.
    node.engine.profile().driver.check_database(&node.layout())?;
    let mut changed = Vec::new();
    set_umask();
    // What root executes or trusts stays owned by root; the server's user owns only what the server writes.
    for (sub, owner) in [("", None), ("/conf", None), ("/run", owner)] {
        directory(&format!("{}{sub}", node.dir), 0o755, 0o755, owner, &mut changed)?;
    }
    for (dir, mode) in [(&node.data, 0o750), (&node.txlog, 0o750), (&node.logs, 0o755)] {
        directory(dir, mode, 0o700, owner, &mut changed)?;
    }
    accounts::remember_previous(node)?;
    if has_stale_data(wanted) {
        let path = format!("{}/version-2/{UNTRUSTED}", node.data);
        let why = "this server had its id before, and another one has had it since\n";
        write(&path, why, 0o640, owner)?;
        changed.push(format!("wrote {path}, since the data there is out of date: another server has used this id in the meantime"));
    }
    let reader = accounts::reader(node)?;
    changed.extend(secret::store(node, &wanted.secret)?);
    for spec in &wanted.files {
        if let Some(database) = spec.path.strip_suffix(&format!("/{OWNER}")) {
            directory(database, 0o750, 0o700, owner, &mut changed)?;
        }
        if node.zoo_cfg.is_some() && Path::new(&spec.path).exists() && !spec.path.starts_with(&node.dir) {
            if !node.is_foreign() && spec.mode & 0o007 == 0 {
                hide(&spec.path, reader)?;
            }
            changed.extend(replace(spec, node)?.then(|| format!("wrote {}", spec.path)));
            continue;
        }
        // The server reads secret files through its group.
        let reader = reader.filter(|_| spec.mode & 0o007 == 0).map(|account| Account { uid: 0, ..account });
        let owner = owner.filter(|_| Path::new(&spec.path).starts_with(&node.data)).or(reader);
        if write(&spec.path, &spec.content, spec.mode, owner)? {
            changed.push(format!("wrote {}", spec.path));
        }
        if let Some(account) = reader {
            give_to_group(&spec.path, account)?;
        }
    }
    if let Some(id) = marks::marked_id(node) {
        write(&format!("{}/conf/{}", node.dir, marks::MARKED), id + "\n", 0o644, None)?;
    }
    // `service.user` may have changed since the key was written.
    let key = node.certificate();
    if let Some(account) = reader.filter(|_| Path::new(&key).exists()) {
        give_to_group(&key, account)?;
    }
    secret::settle(node)?;
    changed.extend(remove_unused_files(wanted)?);
    if wanted.forget_members {
        changed.extend(forget_members(node)?);
    }
    if let Some(release) = &wanted.release {
        changed.extend(switch(node, &wanted.programs, release)?);
    }
    let path = format!("{}/initialize", node.data);
    if wanted.initialize && !Path::new(&path).exists() {
        write(&path, "", 0o640, owner)?;
        changed.push(format!("wrote {path}"));
    }
    units::settle(node, wanted.unit.as_deref(), &mut changed)?;
    launcher::settle(node, &mut changed)?;
    if write(&node.node_file(), wanted.node_file(), 0o644, None)? {
        changed.push(format!("wrote {}", node.node_file()));
    }
    let given = owner::settle(node)?;
    if given > 0 {
        let user = node.user.as_deref().unwrap_or_default();
        let entries = if given == 1 { "path" } else { "paths" };
        changed.push(format!("made {user} the owner of {given} {entries}"));
    }
    Ok(changed)
}

/// New directories must be readable for all and writable only for their owner, whatever the caller's umask.
fn set_umask() {
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
}

/// Removes the node's key, certificates and JAAS file if its new zoo.cfg does not name them any more.
fn remove_unused_files(wanted: &ApplyRequest) -> Done<Vec<String>> {
    let node = &wanted.node;
    let Some(zoo_cfg) = wanted.files.iter().find(|file| file.path == node.zoo_cfg()) else {
        return Ok(Vec::new());
    };
    let lines = Properties::parse("zoo.cfg", &zoo_cfg.content).map_err(|why| why.to_string())?;
    let mut changed = Vec::new();
    for path in [node.certificate(), node.authority(), format!("{}/conf/{JAAS_FILE}", node.dir)] {
        let is_sent = wanted.files.iter().any(|file| file.path == path);
        if !is_sent && !lines.entries.iter().any(|entry| entry.value == path) && remove(Path::new(&path))? {
            changed.push(format!("removed {path}"));
            // This fails if the directory holds other files, which are not zkctl's.
            pinned::remove_if_empty(durable::directory(Path::new(&path)));
        }
    }
    Ok(changed)
}

/// Writes `zkctl-cluster.json`.
pub(super) fn note(node: &NodeSpec, cluster_file: String) -> Done<Vec<String>> {
    let path = node.cluster_file();
    let is_new = write(&path, cluster_file, 0o644, None)?;
    Ok(is_new.then(|| format!("wrote {path}")).into_iter().collect())
}

/// Sets aside the member list that the server has stored, so that the one in zoo.cfg applies.
pub(super) fn forget_members(node: &NodeSpec) -> Done<Option<String>> {
    let path = format!("{}/version-2/{MEMBERS}", node.data);
    let cluster_files = [node.cluster_file(), retired(&node.cluster_file())];
    if !Path::new(&path).exists() || marks::has_foreign_mark(node, &cluster_files) {
        return Ok(None);
    }
    at(&path, "renaming", pinned::rename(&path, format!("{path}.before")))?;
    Ok(Some(format!("renamed {path}, so that zoo.cfg defines the members")))
}

/// Whether the server gets back an id that another host has held meanwhile. Its data lacks the txns acknowledged there, so its
/// vote could lose them. A new ensemble has no such txns.
fn has_stale_data(wanted: &ApplyRequest) -> bool {
    let node = &wanted.node;
    let joined = |zoo_cfg: &str, id: &str| {
        let key = format!("zkctl.joined.{id}=");
        zoo_cfg.lines().find_map(|line| line.strip_prefix(&key)).map(str::to_owned)
    };
    let new = |path: &str| wanted.files.iter().find(|file| file.path == path).map(|file| file.content.trim());
    let (Some(zoo_cfg), Some(id)) = (new(&node.zoo_cfg()), new(&format!("{}/myid", node.data))) else {
        return false;
    };
    let since = joined(zoo_cfg, id);
    let present = read_config(node.zoo_cfg()).ok();
    let deployed = accounts::deployed(node);
    let lacks_line =
        present.is_some() && deployed.is_some_and(|old| !old.engine.profile().reads_zkctl_settings);
    let before = present.or_else(|| read_config(retired(&node.zoo_cfg())).ok());
    let is_other = match since {
        // Apache ZooKeeper's zoo.cfg has no `zkctl.joined` line.
        Some(since) if lacks_line => is_older(&node.node_file(), &since),
        since => before.is_some_and(|before| joined(&before, id) != since),
    };
    is_other && !wanted.initialize && Path::new(&node.data).join("version-2").is_dir()
}

/// Whether a file was last modified more than an hour, the margin for clock skew, before `time` (UTC, `YYYYMMDDhhmmss`).
fn is_older(path: &str, time: &str) -> bool {
    let time = jiff::civil::DateTime::strptime("%Y%m%d%H%M%S", time);
    let time = time.and_then(|time| jiff::tz::TimeZone::UTC.to_timestamp(time));
    let written = fs::metadata(path).map(|file| file.mtime());
    matches!((written, time), (Ok(written), Ok(time)) if written + 3600 < time.as_second())
}

/// Creates the directory of the text logs again, if it has been removed since the deploy. An error is left to the server, which
/// reports a log that it cannot open.
pub(super) fn restore_log_directory(node: &NodeSpec) {
    if !Path::new(&node.logs).exists()
        && let Ok(owner) = account_of(node)
    {
        set_umask();
        let _ = directory(&node.logs, 0o755, 0o700, owner, &mut Vec::new());
    }
}

/// Creates a directory with `mode`. An existing one gets only the `needed` bits, so that an operator can keep it stricter.
fn directory(
    path: &str,
    mode: u32,
    needed: u32,
    owner: Option<Account>,
    changed: &mut Vec<String>,
) -> Done<()> {
    if Path::new(path).is_dir() {
        if owner::open_up(path, needed)? {
            changed.push(format!("gave the server access to {path}"));
        }
        return Ok(());
    }
    let created = at(path, "creating", pinned::create_dir(path))?;
    let mode = fs::Permissions::from_mode(mode);
    at(path, "setting the mode of", if_supported(fs::set_permissions(created.path(), mode)))?;
    if let Some(Account { uid, gid }) = owner.filter(|_| rustix::process::geteuid().is_root()) {
        at(path, "changing the owner of", chown(created.path(), Some(uid), Some(gid)))?;
    }
    changed.push(format!("created {path}"));
    Ok(())
}

/// Writes a file unless it has that content. Returns whether it changed.
pub(super) fn write(name: &str, bytes: impl AsRef<[u8]>, mode: u32, owner: Option<Account>) -> Done<bool> {
    let path = Path::new(name);
    // A symlink is always replaced: its target may be removed with another installation.
    if fs::symlink_metadata(path).is_ok_and(|meta| meta.is_file())
        && fs::read(path).is_ok_and(|old| old == bytes.as_ref())
    {
        return Ok(false);
    }
    let parent = durable::directory(path);
    let pinned = at(&parent.display().to_string(), "creating", Name::with_directory(path))?;
    let access = match owner.filter(|_| rustix::process::geteuid().is_root()) {
        Some(Account { uid, gid }) => Access::Owned { mode, uid, gid },
        None => Access::Mode(mode),
    };
    at(name, "writing", durable::replace(pinned.path(), bytes, access))?;
    Ok(true)
}

/// Rewrites a file that zkctl did not create. Follows safe links, and keeps the owner, the mode and the encoding.
fn replace(spec: &FileSpec, node: &NodeSpec) -> Done<bool> {
    let old = at(&spec.path, "reading", fs::read(&spec.path))?;
    // Apache ZooKeeper cannot read UTF-16.
    let can_stay = node.engine.profile().reads_zkctl_settings || !is_utf16(&old);
    let bytes = bytes_like(if can_stay { &old } else { &[] }, &spec.content);
    if bytes == old {
        return Ok(false);
    }
    let Entry { location, meta, .. } = at(&spec.path, "writing", pinned::open(&spec.path))?;
    let owner = Account { uid: meta.uid(), gid: meta.gid() };
    write(&location.display().to_string(), bytes, meta.mode() & 0o7777, Some(owner))
}

/// Lets the server read a file through its group.
fn give_to_group(path: &str, account: Account) -> Done<()> {
    at(path, "giving", pinned::open(path).and_then(|file| chown(file.path(), None, Some(account.gid))))
}

/// Makes a file that zkctl did not create unreadable for others, before it gets a secret. The server's group can read it.
fn hide(path: &str, owner: Option<Account>) -> Done<()> {
    let file = at(path, "hiding", pinned::open(path))?;
    if let Some(account) = owner {
        give_to_group(path, account)?;
    }
    let mode = fs::Permissions::from_mode(file.meta.mode() & 0o770 | 0o040);
    at(path, "hiding", fs::set_permissions(file.path(), mode))
}

/// Points `bin` at a release, and `previous` at the old one. A rollback removes `previous`, so that it cannot be rolled back to
/// the release just abandoned.
pub(super) fn switch(node: &NodeSpec, programs: &str, release: &str) -> Done<Vec<String>> {
    let mut changed = Vec::new();
    set_umask();
    install(node, programs, release, &mut changed)?;
    let (before, previous) = (linked(node, "bin"), linked(node, "previous"));
    if link(node, "bin", release, &mut changed)? {
        match before {
            Some(before) if previous.as_deref() != Some(release) => {
                link(node, "previous", &before, &mut Vec::new())?;
            }
            _ => drop(remove(Path::new(&format!("{}/previous", node.dir)))?),
        }
    }
    prune(node, release);
    if !changed.is_empty() {
        selinux::register(node);
    }
    Ok(changed)
}

/// Number of releases that a node keeps.
const RELEASES_KEPT: usize = 3;

/// Creates the node's release directory from the copy that was uploaded to this host.
fn install(node: &NodeSpec, programs: &str, release: &str, changed: &mut Vec<String>) -> Done<()> {
    let releases = format!("{}/releases", node.dir);
    at(&releases, "creating", pinned::create_dir(&releases))?;
    let to = format!("{releases}/{release}");
    if is_whole(Path::new(&to)) {
        return Ok(());
    }
    let from = uploaded(programs, release)?;
    let part = format!("{releases}/.{release}.part");
    let _ = pinned::remove(&part);
    let new = at(&part, "creating", pinned::create_dir(&part))?;
    let archive = format!("{from}/{ARCHIVE}");
    if Path::new(&archive).is_file() {
        at(&archive, "unpacking", apache::unpack(Path::new(&archive), &new.path()))?;
    } else {
        for entry in at(&from, "reading", fs::read_dir(&from))?.flatten() {
            let (from, to) = (entry.path(), new.path().join(entry.file_name()));
            at(&format!("{part}/{}", entry.file_name().display()), "copying to", link_or_copy(&from, &to))?;
        }
    }
    at(&part, "syncing", durable::sync_dir(&new.path()))?;
    remove(Path::new(&to))?;
    at(&to, "renaming into", pinned::rename(&part, &to))?;
    changed.push(format!("installed release {release}"));
    Ok(())
}

/// The directory of an uploaded release: in `programs`, or else in its twin, or beside the agent, which may be another base's.
fn uploaded(programs: &str, release: &str) -> Done<String> {
    let places = trust::places(Path::new(programs)).chain(own_uploads());
    let mut places = places.map(|dir| dir.join(release));
    let missing =
        || format!("{programs}/{release} is missing, or other users can change it; run the command again");
    Ok(places.find(|dir| is_protected_release(dir)).ok_or_else(missing)?.display().to_string())
}

/// The nodes of a host share one file if they are on one file system.
fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).or_else(|_| {
        let (mut source, mut copy) = (fs::File::open(from)?, fs::File::create_new(to)?);
        io::copy(&mut source, &mut copy)?;
        if_supported(copy.set_permissions(source.metadata()?.permissions()))?;
        durable::sync(&copy)
    })
}

/// Removes the oldest releases, except the current and the previous one. Errors are ignored.
fn prune(node: &NodeSpec, in_use: &str) {
    let before = fs::read_link(format!("{}/previous", node.dir)).unwrap_or_default();
    let mut old: Vec<_> = fs::read_dir(format!("{}/releases", node.dir))
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| {
            entry.file_name() != in_use && Some(entry.file_name().as_os_str()) != before.file_name()
        })
        .filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path())))
        .collect();
    old.sort();
    let surplus = (old.len() + 1 + usize::from(before.file_name().is_some())).saturating_sub(RELEASES_KEPT);
    for (_, path) in old.into_iter().take(surplus) {
        let _ = remove_own_tree(&path);
    }
}

/// The name that a file gets when its server leaves the ensemble.
pub(super) fn retired(file: &str) -> String {
    format!("{file}.retired")
}

/// Decommissions a stopped server: systemd no longer starts it, and later deploys do not count it. Its data stays, its configuration
/// is renamed, and its copy of the ensemble's secret is deleted.
pub(super) fn retire(node: &NodeSpec) -> Done<Vec<String>> {
    let mut changed = Vec::new();
    units::remove_all(node, &mut changed)?;
    launcher::release(node, &mut changed)?;
    // First, because no later command comes back to a node without zoo.cfg.
    let deleted = secret::delete(node);
    for file in [node.zoo_cfg(), node.node_file(), node.cluster_file()] {
        if Path::new(&file).exists() {
            let to = retired(&file);
            let renamed = pinned::rename(&file, &to);
            if renamed.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::ReadOnlyFilesystem) {
                return Err(format!(
                    "{file} is on a disk that has become read-only; power the host off; zkctl then \
                     treats it as permanently lost"
                ));
            }
            at(&file, "renaming", renamed)?;
            changed.push(format!("renamed {file} to {to}"));
        }
    }
    changed.extend(deleted?);
    // If the node is added again, its old member list must not apply.
    changed.extend(forget_members(node)?);
    remove(Path::new(&node.state_file()))?;
    Ok(changed)
}

/// Removes a file or a directory tree. Returns whether it existed.
pub(super) fn remove(path: &Path) -> Done<bool> {
    at(&path.display().to_string(), "removing", pinned::remove(path))
}

/// Atomically points a link in the node's directory at a release. Returns whether it changed.
fn link(node: &NodeSpec, name: &str, release: &str, changed: &mut Vec<String>) -> Done<bool> {
    let link = format!("{}/{name}", node.dir);
    let mut target = format!("releases/{release}");
    // Link to the release's own `bin`, so that Apache's script is the node's `bin/zkServer.sh`.
    if name == "bin" && Path::new(&node.dir).join(&target).join("bin").is_dir() {
        target.push_str("/bin");
    }
    if fs::read_link(&link).is_ok_and(|old| old == Path::new(&target)) {
        return Ok(false);
    }
    if Path::new(&link).is_dir() && fs::read_link(&link).is_err() {
        return Err(format!("{link} is a directory that zkctl did not make; move it away"));
    }
    let part = format!("{link}.part");
    let _ = pinned::remove(&part);
    at(&part, "linking", Name::of(&part).and_then(|name| symlink(&target, name.path())))?;
    at(&link, "renaming into", pinned::rename(&part, &link))?;
    changed.push(format!("{link} -> {target}"));
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Engine;

    #[test]
    fn a_node_keeps_three_releases_with_and_without_a_previous_one() {
        let place = crate::base::scratch::dir("prune");
        let node = NodeSpec { dir: place.display().to_string(), ..NodeSpec::default() };
        let install = |name: &str| fs::create_dir_all(place.join("releases").join(name)).unwrap();
        let kept = || ["a", "b", "c", "d"].map(|name| place.join("releases").join(name).exists());
        ["a", "b", "c"].into_iter().for_each(install);
        prune(&node, "b");
        assert_eq!(kept(), [true, true, true, false], "after a rollback");
        install("d");
        symlink("releases/b", place.join("previous")).unwrap();
        prune(&node, "d");
        assert_eq!(kept(), [false, true, true, true]);
    }

    /// Voters that joined Apache ZooKeeper by `zkctl add` must keep their vote after `migrate --to zkctl`.
    #[test]
    fn data_is_from_an_earlier_life_only_if_another_server_had_the_id_since() {
        let place = crate::base::scratch::dir("life");
        let dir = place.display().to_string();
        let data = format!("{dir}/data");
        let spec = |engine| NodeSpec { dir: dir.clone(), data: data.clone(), engine, ..NodeSpec::default() };
        let [none, past, future] =
            ["", "zkctl.joined.3=20200101000000\n", "zkctl.joined.3=20990101000000\n"].map(str::to_owned);
        for (engine, found, before, now, expected) in [
            (Engine::Apache, "zoo.cfg", &none, &past, false),
            (Engine::Apache, "zoo.cfg", &none, &future, true),
            (Engine::Apache, "zoo.cfg.retired", &none, &past, true),
            (Engine::Zkctl, "zoo.cfg", &none, &past, true),
            (Engine::Zkctl, "zoo.cfg", &past, &past, false),
            (Engine::Zkctl, "zoo.cfg.retired", &past, &future, true),
        ] {
            let _ = fs::remove_dir_all(&*place);
            fs::create_dir_all(place.join("data/version-2")).unwrap();
            fs::create_dir_all(place.join("conf")).unwrap();
            fs::write(place.join("conf").join(found), before).unwrap();
            let node = spec(Engine::Zkctl);
            fs::write(node.node_file(), spec(engine).to_node_file(false)).unwrap();
            let file = |path: String, text: &str| FileSpec { path, content: text.into(), mode: 0o644 };
            let files = vec![file(node.zoo_cfg(), now), file(format!("{data}/myid"), "3\n")];
            let wanted = ApplyRequest { files, node, ..ApplyRequest::default() };
            assert_eq!(has_stale_data(&wanted), expected, "{engine:?} {found} {before} {now}");
        }
    }
}
