//! Selects the inventory for a command, and remembers the one that was deployed last.
//!
//! An argument wins, then `ZKCTL_INVENTORY`, then `.zkctl/current`, then the only file in `inventories/`. The last two
//! are looked for in this directory, then in the directories above it.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// How the inventory was selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// It was given on the command line.
    Argument,
    /// `ZKCTL_INVENTORY` names it.
    Environment,
    /// It was the last one deployed from this project.
    Current,
    /// It is the only file in `inventories/`.
    Only,
}

impl Why {
    /// The reason, as shown to the operator.
    pub fn remark(self) -> &'static str {
        match self {
            Why::Argument => "as given",
            Why::Environment => "from ZKCTL_INVENTORY",
            Why::Current => "deployed from here last",
            Why::Only => "the only one in inventories/",
        }
    }
}

/// No inventory was found, or several.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("{0}")]
pub struct NotLocated(pub String);

/// The project directory: the nearest one from `directory` upwards with `.zkctl/current` or inventories, else
/// `directory` itself. The search stops at a parent owned by another user, whose inventory would decide where this
/// user's ssh keys are used.
pub(super) fn project(directory: &Path) -> &Path {
    let mine = |dir: &Path| {
        let owner = fs::metadata(dir).map(|meta| meta.uid()).ok();
        dir == directory || owner == Some(rustix::process::geteuid().as_raw())
    };
    let is_project = |dir: &&Path| current_file(dir).exists() || !candidates(dir).is_empty();
    directory.ancestors().take_while(|dir| mine(dir)).find(is_project).unwrap_or(directory)
}

/// The directory for zkctl's state in the project that contains `directory`.
pub fn state_dir(directory: &Path) -> PathBuf {
    project(directory).join(".zkctl")
}

/// Creates `state_dir`, which git ignores.
pub(crate) fn create_state_dir(directory: &Path) -> io::Result<PathBuf> {
    let dir = state_dir(directory);
    crate::base::git_ignore::create_dir(&dir).map(|()| dir)
}

/// The file that names the last successfully deployed inventory.
pub fn current_file(directory: &Path) -> PathBuf {
    directory.join(".zkctl/current")
}

/// Finds the inventory to act on.
pub fn locate(
    directory: &Path,
    argument: Option<&Path>,
    environment: Option<&Path>,
) -> Result<(PathBuf, Why), NotLocated> {
    if let Some(path) = argument {
        return Ok((by_name(directory, path), Why::Argument));
    }
    if let Some(path) = environment.filter(|p| !p.as_os_str().is_empty()) {
        return Ok((by_name(directory, path), Why::Environment));
    }
    let project = project(directory);
    let from_here = |path: PathBuf| path.strip_prefix(directory).map(Path::to_owned).unwrap_or(path);
    let current = current_file(project);
    if let Ok(text) = fs::read_to_string(&current) {
        let path = PathBuf::from(text.trim_end_matches('\n'));
        if path.is_file() {
            return Ok((from_here(path), Why::Current));
        }
        let current = current.strip_prefix(directory).unwrap_or(&current).display();
        return Err(NotLocated(format!(
            "{current} names {}, which does not exist; name an inventory with -i, or remove {current}",
            path.display()
        )));
    }
    let mut found: Vec<PathBuf> = candidates(project).into_iter().map(from_here).collect();
    match found.len() {
        1 => Ok((found.remove(0), Why::Only)),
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

/// `prod` stands for the project's `inventories/prod.yaml`, unless a file has that name.
fn by_name(directory: &Path, given: &Path) -> PathBuf {
    let here = directory.join(given);
    if here.exists() && !here.is_dir() {
        return given.to_owned();
    }
    match candidates(project(directory)).iter().find(|file| file.file_stem() == Some(given.as_os_str())) {
        Some(file) => file.strip_prefix(directory).unwrap_or(file).to_owned(),
        None => given.to_owned(),
    }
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

/// Records the inventory's absolute path as the project's current inventory.
pub fn remember(directory: &Path, inventory: &Path) -> io::Result<()> {
    let absolute = fs::canonicalize(inventory)?;
    let file = current_file(project(directory));
    create_state_dir(directory)?;
    let text = format!("{}\n", absolute.display());
    if fs::read_to_string(&file).is_ok_and(|old| old == text) {
        return Ok(());
    }
    crate::base::durable::rewrite(&file, text)
}
