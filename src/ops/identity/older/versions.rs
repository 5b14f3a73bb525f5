//! The contents that an inventory has had in git.

use std::path::Path;

use crate::base::git::{self, Gap};
use crate::hosts::agent::sha256;
use crate::hosts::facts::content_record::Content;
use crate::inventory::{self, Ensemble};
use zkctl_proto::text::Text;

pub(super) struct Version {
    pub(super) commit: String,
    /// Seconds since 1970.
    pub(super) date: u64,
    pub(super) content: Content,
}

#[derive(Default)]
pub(super) struct Versions {
    /// Those that are valid inventories of this cluster, the newest first. The file may have begun as a copy of another cluster's.
    pub(super) of_cluster: Vec<Version>,
    /// The SHA-256 of every version's text.
    checksums: Vec<String>,
    gap: Option<Gap>,
}

impl Versions {
    pub(super) fn of(ensemble: &Ensemble) -> Versions {
        let history = git::history(&ensemble.file);
        let base = ensemble.file.parent().unwrap_or(Path::new("."));
        let parse = |version: &git::Version| {
            let text = Text::decode(&version.bytes).ok()?;
            let (parsed, _) = inventory::parse("", text.as_str(), base).ok()?;
            let version =
                Version { commit: version.commit.clone(), date: version.date, content: Content::of(&parsed) };
            (parsed.name == ensemble.name).then_some(version)
        };
        let checksum = |version: &git::Version| sha256(String::from_utf8_lossy(&version.bytes).as_bytes());
        Versions {
            of_cluster: history.versions.iter().filter_map(parse).collect(),
            checksums: history.versions.iter().map(checksum).collect(),
            gap: history.gap,
        }
    }

    /// Why versions may be missing. Git has no usable version of a file that a filter encrypts.
    pub(super) fn gap(&self) -> Option<Gap> {
        self.gap.or(self.of_cluster.is_empty().then_some(Gap::NeverCommitted))
    }

    pub(super) fn has_text(&self, checksum: &String) -> bool {
        self.checksums.contains(checksum)
    }

    pub(super) fn any(&self, matches: impl Fn(&Content) -> bool) -> bool {
        self.of_cluster.iter().any(|version| matches(&version.content))
    }
}
