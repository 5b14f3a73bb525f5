//! Selects the inventory for a command, and remembers the one that was deployed last.
//!
//! An argument wins, then `ZKCTL_INVENTORY`, then `.zkctl/current`, then the only file in `inventories/`. The last two
//! are looked for in this directory, then in the directories above it. A project that another user has planted there is not used.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::base::planted::{self, Planted};
use zkctl_proto::text::Kind;

/// Stands for a `.zkctl` that is planted. Nothing can be read or written below this path.
const NO_STATE: &str = "/dev/null/.zkctl";

/// How the inventory was selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SelectedBy {
    /// The inventory was given on the command line.
    Argument,
    /// `ZKCTL_INVENTORY` names it.
    Environment,
    /// The inventory was the last one deployed from this project.
    Current,
    /// The inventory is the only file in `inventories/`.
    Only,
}

impl SelectedBy {
    /// The reason, as shown to the operator.
    pub(crate) fn remark(self) -> &'static str {
        match self {
            SelectedBy::Argument => "as given",
            SelectedBy::Environment => "from ZKCTL_INVENTORY",
            SelectedBy::Current => "the last one deployed from this project",
            SelectedBy::Only => "the only one in inventories/",
        }
    }
}

/// No inventory was found, or several.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("{0}")]
pub struct NotLocated(pub String);

/// The project directory: the nearest one, unless it is planted. The operator's own records stay in use if another user adds
/// inventories beside them.
pub(super) fn project(directory: &Path) -> &Path {
    let nearest = nearest_project(directory);
    let is_planted = planted_state(nearest).is_some()
        || (!current_file(nearest).exists() && planted_inventories(nearest).is_some());
    if is_planted { directory } else { nearest }
}

/// The nearest directory from `directory` upwards with `.zkctl/current` or inventories, else
/// `directory` itself. The search stops at a parent owned by another user, whose inventory would decide where this
/// user's ssh keys are used.
fn nearest_project(directory: &Path) -> &Path {
    let mine = |dir: &Path| {
        let owner = fs::metadata(dir).map(|meta| meta.uid()).ok();
        dir == directory || owner == Some(rustix::process::geteuid().as_raw())
    };
    let is_project = |dir: &&Path| current_file(dir).exists() || !candidates(dir).is_empty();
    directory.ancestors().take_while(|dir| mine(dir)).find(is_project).unwrap_or(directory)
}

/// The first planted one of a project's directory `name` and its files. Subdirectories of local nodes may belong to a service user.
fn planted_in(project: &Path, name: &str) -> Option<Planted> {
    planted::on_path(project, Path::new(name)).or_else(|| {
        let entries = fs::read_dir(project.join(name)).ok()?.flatten();
        let mut files = entries.filter(|entry| !entry.file_type().is_ok_and(|kind| kind.is_dir()));
        files.find_map(|file| planted::on_path(project, &Path::new(name).join(file.file_name())))
    })
}

fn planted_state(project: &Path) -> Option<Planted> {
    planted_in(project, ".zkctl")
}

/// Keys lie beside the inventories, so every file counts.
fn planted_inventories(project: &Path) -> Option<Planted> {
    planted_in(project, "inventories")
}

/// The first planted part of the nearest project.
fn planted_project(directory: &Path) -> Option<Planted> {
    let nearest = nearest_project(directory);
    let is_project = current_file(nearest).exists() || !candidates(nearest).is_empty();
    is_project.then(|| planted_state(nearest).or_else(|| planted_inventories(nearest))).flatten()
}

/// Fails if an inventory that the operator has not named by its path is planted, or its project is.
fn refuse_planted(directory: &Path, inventory: Option<&Path>) -> Result<(), NotLocated> {
    let on_its_path = || planted::on_path(nearest_project(directory), &directory.join(inventory?));
    planted_project(directory).or_else(on_its_path).map_or(Ok(()), |planted| Err(not_used(&planted)))
}

fn not_used(planted: &Planted) -> NotLocated {
    NotLocated(format!(
        "no inventory is used from here: {planted}. An inventory can run commands; if you trust it, name it by its path, as in \
         -i ./inventories/prod.yaml"
    ))
}

/// The directory for zkctl's state in the project that contains `directory`. If another user has planted that directory, the result
/// is a path that cannot exist.
pub(crate) fn state_dir(directory: &Path) -> PathBuf {
    let project = project(directory);
    if planted_state(project).is_some() { NO_STATE.into() } else { project.join(".zkctl") }
}

/// Creates `state_dir`, which git ignores.
pub(crate) fn create_state_dir(directory: &Path) -> io::Result<PathBuf> {
    let project = project(directory);
    let dir = project.join(".zkctl");
    // The check comes second, because another user may create the directory at any moment.
    let _ = fs::create_dir(&dir);
    if let Some(planted) = planted_state(project) {
        return Err(io::Error::other(planted.to_string()));
    }
    crate::base::git_ignore::create_dir(&dir).map(|()| dir)
}

/// The file that names the last successfully deployed inventory.
pub(crate) fn current_file(directory: &Path) -> PathBuf {
    directory.join(".zkctl/current")
}

/// The file that says where the project was when `current_file` was written. Releases up to 0.3.0 did not write it.
fn origin_file(project: &Path) -> PathBuf {
    project.join(".zkctl/current.origin")
}

fn read_path(file: &Path) -> Option<PathBuf> {
    // Opening a pipe would wait for its writer.
    let opened = file.is_file().then(|| fs::File::open(file).ok())??;
    let text = String::from_utf8(Kind::Other.read_bytes(opened).ok()?).ok()?;
    Some(PathBuf::from(text.trim_end_matches('\n')))
}

fn write_path(file: &Path, path: &Path) -> io::Result<()> {
    if read_path(file).is_some_and(|old| old == path) {
        return Ok(());
    }
    crate::base::durable::rewrite(file, format!("{}\n", path.display()))
}

/// The inventory that was last deployed from the project, given the path that was `recorded` then. A copied or moved project uses
/// its own file, because the original's may describe another ensemble. The error says what is wrong with the recorded path.
fn last_deployed(project: &Path, recorded: &Path) -> Result<PathBuf, String> {
    let path = match read_path(&origin_file(project)) {
        Some(origin) => {
            recorded.strip_prefix(origin).map_or_else(|_| recorded.to_owned(), |it| project.join(it))
        }
        None if may_be_a_copy(project, recorded) => {
            return Err(format!(
                "{}, which belongs to another project. This directory may be a copy of that project",
                recorded.display()
            ));
        }
        None => recorded.to_owned(),
    };
    if path.is_file() {
        Ok(path)
    } else if path == recorded {
        Err(format!("{}, which does not exist", path.display()))
    } else {
        Err(format!(
            "{}, but the project has been copied or moved, and {} does not exist",
            recorded.display(),
            path.display()
        ))
    }
}

/// Whether `inventory` belongs to another project that has deployed, although `project` has inventories of its own.
fn may_be_a_copy(project: &Path, inventory: &Path) -> bool {
    if fs::canonicalize(project).is_ok_and(|project| inventory.starts_with(project)) {
        return false;
    }
    let other = inventory.ancestors().find(|dir| current_file(dir).exists());
    let Some(place) = other.and_then(|other| inventory.strip_prefix(other).ok()) else { return false };
    let own = candidates(project).into_iter().chain([project.join(place)]);
    // One of them may be a symlink to `inventory`.
    let own: Vec<PathBuf> = own.filter_map(|file| fs::canonicalize(file).ok()).collect();
    !own.is_empty() && own.iter().all(|file| file != inventory)
}

/// Finds the inventory to act on.
pub fn locate(
    directory: &Path,
    argument: Option<&Path>,
    environment: Option<&Path>,
) -> Result<(PathBuf, SelectedBy), NotLocated> {
    if let Some(path) = argument {
        return Ok((by_name(directory, path)?, SelectedBy::Argument));
    }
    if let Some(path) = environment.filter(|p| !p.as_os_str().is_empty()) {
        return Ok((by_name(directory, path)?, SelectedBy::Environment));
    }
    // The check comes second, so that it covers a file that appears during the search.
    let found = search(directory);
    refuse_planted(directory, found.as_ref().ok().map(|(path, _)| path.as_path()))?;
    found
}

/// The project's last deployed inventory, or else its only one.
fn search(directory: &Path) -> Result<(PathBuf, SelectedBy), NotLocated> {
    let project = nearest_project(directory);
    let from_here = |path: PathBuf| path.strip_prefix(directory).map(Path::to_owned).unwrap_or(path);
    let current = current_file(project);
    if let Some(recorded) = read_path(&current) {
        let current = current.strip_prefix(directory).unwrap_or(&current).display();
        return match last_deployed(project, &recorded) {
            Ok(path) => Ok((from_here(path), SelectedBy::Current)),
            Err(what) => Err(NotLocated(format!(
                "{current} names {what}; name an inventory with -i, or remove {current}"
            ))),
        };
    }
    let mut found: Vec<PathBuf> = candidates(project).into_iter().map(from_here).collect();
    match found.len() {
        1 => Ok((found.remove(0), SelectedBy::Only)),
        0 if zkctl_proto::container::run_dir().is_some() => Err(NotLocated(
            "no inventory: a container does not use one. Use `zkctl health` or `zkServer.sh status` to \
             see the server's state, and `zkctl shell` to browse znodes. Start, stop and configure the \
             server through the container runtime"
                .into(),
        )),
        0 => Err(NotLocated(
            "no inventory: name one with -i FILE, set ZKCTL_INVENTORY, or write one with `zkctl init`".into(),
        )),
        _ => {
            let names: Vec<String> = found.iter().map(|p| p.display().to_string()).collect();
            Err(NotLocated(format!("several inventories: name one with -i: {}", names.join(", "))))
        }
    }
}

/// Like `locate`, for commands that can work without an inventory. Returns `None` if nothing selects one. Fails if the project has
/// deployed an inventory that cannot be used now, because the operator then expects the command to act on that ensemble.
pub fn locate_if_any(
    directory: &Path,
    argument: Option<&Path>,
    environment: Option<&Path>,
) -> Result<Option<PathBuf>, NotLocated> {
    match locate(directory, argument, environment) {
        Ok((file, _)) => Ok(Some(file)),
        Err(error) if state_dir(directory).join("current").exists() => Err(error),
        Err(_) => Ok(None),
    }
}

/// `prod` stands for the project's `inventories/prod.yaml`, unless a file has that name.
fn by_name(directory: &Path, given: &Path) -> Result<PathBuf, NotLocated> {
    let all = candidates(nearest_project(directory));
    let of_project = all.iter().find(|file| file.file_stem() == Some(given.as_os_str()));
    let here = directory.join(given);
    if here.exists() && !here.is_dir() {
        let is_word = given.file_name() == Some(given.as_os_str()) && given.extension().is_none();
        let planted = (is_word || of_project.is_some()).then(|| planted::on_path(directory, given)).flatten();
        return planted.map_or_else(|| Ok(given.to_owned()), |planted| Err(not_used(&planted)));
    }
    let Some(file) = of_project else { return Ok(given.to_owned()) };
    let file = file.strip_prefix(directory).unwrap_or(file);
    refuse_planted(directory, Some(file)).map(|()| file.to_owned())
}

fn candidates(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory.join("inventories")) else { return Vec::new() };
    let mut out: Vec<PathBuf> = entries
        .filter_map(|e| Some(e.ok()?.path()))
        .filter(|p| p.extension().is_some_and(|e| e == "yaml" || e == "yml"))
        .collect();
    out.sort();
    out
}

/// The project's current inventory, if it has one that exists.
pub(crate) fn current_inventory(directory: &Path) -> Option<PathBuf> {
    let project = project(directory);
    last_deployed(project, &read_path(&current_file(project))?).ok()
}

/// Records the inventory's absolute path as the project's current inventory.
pub(crate) fn remember(directory: &Path, inventory: &Path) -> io::Result<()> {
    let absolute = fs::canonicalize(inventory)?;
    let project = project(directory);
    create_state_dir(directory)?;
    // The origin comes last: beside the old path, a new origin would lead a copied project to the original's inventory.
    write_path(&current_file(project), &absolute)?;
    write_path(&origin_file(project), &fs::canonicalize(project)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROD: &str = "inventories/prod.yaml";

    /// A project from which its only inventory has been deployed.
    fn deployed(project: PathBuf) -> PathBuf {
        fs::create_dir_all(project.join("inventories")).unwrap();
        fs::write(project.join(PROD), "").unwrap();
        remember(&project, &project.join(PROD)).unwrap();
        project
    }

    fn copy(project: &Path, name: &str) -> PathBuf {
        let copy = project.with_file_name(name);
        assert!(
            std::process::Command::new("cp").arg("-a").args([project, &copy]).status().unwrap().success()
        );
        copy
    }

    fn used_in(project: &Path) -> Result<PathBuf, String> {
        locate(project, None, None).map(|(path, _)| path).map_err(|error| error.0)
    }

    #[test]
    fn a_copied_or_moved_project_uses_its_own_inventory() {
        let dir = crate::base::scratch::dir("locate-copy");
        let original = deployed(dir.join("original"));
        let staging = copy(&original, "staging");
        assert_eq!(used_in(&staging), Ok(PROD.into()));

        fs::rename(staging.join(PROD), staging.join("inventories/staging.yaml")).unwrap();
        let error = used_in(&staging).unwrap_err();
        assert!(error.contains("original/inventories/prod.yaml, but the project has been copied"), "{error}");
        assert!(error.contains("staging/inventories/prod.yaml does not exist"), "{error}");

        fs::rename(&original, dir.join("moved")).unwrap();
        assert_eq!(used_in(&dir.join("moved")), Ok(PROD.into()));
    }

    #[test]
    fn an_inventory_that_was_deployed_from_outside_its_project_stays_the_default() {
        let dir = crate::base::scratch::dir("locate-outside");
        let (here, there) = (deployed(dir.join("here")), deployed(dir.join("there")));
        let outside = fs::canonicalize(there.join(PROD)).unwrap();
        remember(&here, &outside).unwrap();
        assert_eq!(used_in(&here), Ok(outside.clone()));
        assert_eq!(used_in(&copy(&here, "copy")), Ok(outside.clone()));

        fs::remove_file(origin_file(&here)).unwrap();
        fs::remove_file(here.join(PROD)).unwrap();
        assert_eq!(used_in(&here), Ok(outside.clone()), "as an earlier release has recorded it");
        std::os::unix::fs::symlink(&outside, here.join(PROD)).unwrap();
        assert_eq!(used_in(&here), Ok(outside));
    }

    #[test]
    fn a_copy_of_an_earlier_releases_project_must_name_its_inventory() {
        let dir = crate::base::scratch::dir("locate-earlier");
        let original = deployed(dir.join("original"));
        fs::remove_file(origin_file(&original)).unwrap();
        assert_eq!(original.join(used_in(&original).unwrap()), original.join(PROD));

        let staging = copy(&original, "staging");
        assert!(used_in(&staging).unwrap_err().contains("belongs to another project"));
        fs::rename(staging.join(PROD), staging.join("inventories/staging.yaml")).unwrap();
        assert!(used_in(&staging).unwrap_err().contains("belongs to another project"));
        fs::remove_file(current_file(&staging)).unwrap();
        assert_eq!(used_in(&staging), Ok("inventories/staging.yaml".into()));
    }
}
