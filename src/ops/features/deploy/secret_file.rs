//! A secret that a command adds to the inventory as a `file:` reference. The file is written only after consent.

use std::fs;
use std::path::{Path, PathBuf};

use crate::base::durable::{self, Access};
use crate::base::failure::{Failure, exit};
use crate::base::git_ignore;
use crate::inventory::Ensemble;
use crate::inventory::secrets::literal;
use crate::runner::job::Context;
use zkctl_proto::text::Kind;

pub(crate) struct SecretFile {
    /// Beside the inventory.
    pub(crate) path: PathBuf,
    secret: String,
    /// What the secret is, for the operator.
    title: &'static str,
}

/// How an inventory names a file beside it.
pub(crate) fn reference(file: &Path) -> String {
    format!("file:{}", file.file_name().unwrap_or_default().to_string_lossy())
}

impl SecretFile {
    /// Fails if the file exists with another content.
    pub(crate) fn new(path: PathBuf, secret: String, title: &'static str) -> Result<SecretFile, Failure> {
        let stored = fs::File::open(&path).and_then(|file| Kind::Secret.read_bytes(file));
        if path.exists() && !stored.is_ok_and(|bytes| bytes == format!("{secret}\n").as_bytes()) {
            let what = format!(
                "{} is needed for {title}, but already exists with different content",
                path.display()
            );
            return Err(Failure::new(exit::FAILED, what).state("nothing was changed").next("move it away"));
        }
        Ok(SecretFile { path, secret, title })
    }

    /// Puts the secret in the place of its reference, so that the plan does not need the file.
    pub(crate) fn resolve(&self, ensemble: &mut Ensemble) {
        let values = ensemble.nodes.iter_mut().flat_map(|node| node.config.values_mut());
        values
            .filter(|value| **value == reference(&self.path))
            .for_each(|value| *value = literal(&self.secret));
    }

    pub(crate) fn save(&self, context: &Context) -> Result<(), Failure> {
        let (path, line) = (&self.path, format!("{}\n", self.secret));
        // An interrupted run may have written it.
        let create = || if path.exists() { Ok(()) } else { durable::create(path, line, Access::PRIVATE) };
        let written = git_ignore::add(path).and_then(|()| create());
        written.map_err(|error| {
            Failure::new(exit::FAILED, format!("{} could not be written: {error}", path.display()))
        })?;
        context.note(format!(
            "{} holds {}: keep it with the inventory, and keep it secret",
            path.display(),
            self.title
        ));
        Ok(())
    }
}
