//! Values that earlier releases read in another way: they resolved scalars as YAML does (`4711e2` became `471100.0`), took
//! `~` for a name, and kept a secret file's byte order mark. Hosts may still hold that reading.

/// A value whose reading has changed. It has no `Debug`, because it may hold secrets.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Rereading {
    /// A secret setting. `file` is its file, unless it is written in the inventory.
    Secret { key: String, now: String, earlier: String, file: Option<String> },
    /// The name of the cluster, or of the node that is called `now`.
    Name { of_cluster: bool, now: String, earlier: String },
    /// A path on this machine that is in use under its earlier reading, which the node therefore keeps. `keep` spells
    /// that reading; `now` is absent if the path names an unknown user.
    Path { node: String, key: String, earlier: String, now: Option<String>, keep: String },
}
