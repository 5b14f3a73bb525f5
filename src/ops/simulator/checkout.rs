//! An operator's project directory. It is a value, and lies on the disk only while a command runs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use serde_yaml::Value;

use crate::base::git::{self, Gap};
use crate::base::support::names_in;
use crate::inventory::{self, Ensemble};

pub(super) const MAIN: &str = "inventories/prod.yaml";
/// The inventory of the nodes to which the ensemble is moved.
pub(super) const MOVED: &str = "inventories/moved.yaml";
/// A copy of the main inventory, for another ensemble.
pub(super) const COPY: &str = "inventories/copy.yaml";

#[derive(Clone, Debug)]
pub(super) struct Checkout {
    /// By their paths in the project.
    pub(super) files: BTreeMap<String, Arc<str>>,
    /// The inventory that commands are run with.
    pub(super) inventory: &'static str,
    /// The texts of the main inventory in the commits of this branch, oldest first. Empty if the project is not in git.
    pub(super) commits: Vec<Arc<str>>,
    /// Names the branch. Each new branch gets the next number.
    pub(super) branch: u32,
}

impl Checkout {
    pub(super) fn new(text: &str) -> Checkout {
        let files = BTreeMap::from([(MAIN.to_owned(), text.into())]);
        Checkout { files, inventory: MAIN, commits: vec![text.into()], branch: 0 }
    }

    pub(super) fn text(&self) -> &str {
        &self.files[self.inventory]
    }

    /// `None` if the inventory is invalid.
    pub(super) fn ensemble(&self, file: &str) -> Option<Ensemble> {
        inventory::parse(file, self.files.get(file)?, Path::new("/nonexistent"))
            .ok()
            .map(|(ensemble, _)| ensemble)
    }

    /// Edits the inventory, and commits it. Returns whether it has changed.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut Value)) -> bool {
        let before: Value = serde_yaml::from_str(self.text()).unwrap();
        let mut after = before.clone();
        change(&mut after);
        if after != before {
            self.replace_text(&serde_yaml::to_string(&after).unwrap());
        }
        after != before
    }

    /// Gives the inventory this text, and commits it.
    pub(super) fn replace_text(&mut self, text: &str) {
        self.files.insert(self.inventory.to_owned(), text.into());
        self.commit();
    }

    pub(super) fn commit(&mut self) {
        if self.commits.last().is_some_and(|last| *last != self.files[MAIN]) {
            self.commits.push(Arc::clone(&self.files[MAIN]));
        }
    }

    /// What git says of a file. A commit's date is its place in the history, so a colleague's later commit is the newer one.
    pub(super) fn history(&self, file: &str) -> git::History {
        if self.commits.is_empty() || file != MAIN {
            let gap = if self.commits.is_empty() { Gap::NoRepository } else { Gap::NeverCommitted };
            return git::History { versions: Vec::new(), gap: Some(gap) };
        }
        let version = |(at, text): (usize, &Arc<str>)| git::Version {
            commit: format!("c{at}"),
            date: at as u64,
            bytes: text.as_bytes().to_vec(),
        };
        git::History { versions: self.commits.iter().enumerate().rev().map(version).collect(), gap: None }
    }

    /// What `git clone` gives: nothing that git ignores.
    pub(super) fn fresh_clone(&self) -> Checkout {
        let mut clone = self.clone();
        clone.files.retain(|path, _| path.ends_with(".yaml"));
        clone
    }

    /// Whether `.zkctl` has a file whose name begins like this.
    pub(super) fn has_record(&self, start: &str) -> bool {
        self.files.keys().any(|path| path.strip_prefix(".zkctl/").is_some_and(|name| name.starts_with(start)))
    }

    pub(super) fn write_to(&self, dir: &Path) {
        for sub in ["inventories", ".zkctl"] {
            let _ = fs::remove_dir_all(dir.join(sub));
            fs::create_dir(dir.join(sub)).unwrap();
        }
        self.files.iter().for_each(|(path, text)| fs::write(dir.join(path), &**text).unwrap());
    }

    /// Leaves out the audit log, and the default inventory, which has an absolute path.
    pub(super) fn read_from(&mut self, dir: &Path) {
        self.files.clear();
        for sub in ["inventories", ".zkctl"] {
            for name in names_in(dir.join(sub)).unwrap() {
                if !["audit", "current", "."].iter().any(|start| name.starts_with(start)) {
                    let path = format!("{sub}/{name}");
                    self.files.insert(path.clone(), fs::read_to_string(dir.join(path)).unwrap().into());
                }
            }
        }
    }
}
