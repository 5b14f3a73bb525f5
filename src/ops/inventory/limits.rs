//! Limits on the content of an inventory, far above real use. Past one of them the inventory is refused at once.
//!
//! The size of the file is limited by `zkctl_proto::text::Kind`.

/// Keys, values, lists and mappings. Each use of an alias counts with all that it stands for.
pub(super) const VALUES_MAX: usize = 50_000;
/// Bytes of all keys and values, counted like `VALUES_MAX`.
pub(super) const BYTES_MAX: usize = 16 << 20;
/// Bytes of one key or value.
pub(super) const SCALAR_BYTES_MAX: usize = 64 << 10;
/// Lists and mappings inside each other.
pub(super) const DEPTH_MAX: usize = 32;
/// There are no more server ids.
pub(super) const NODES_MAX: usize = 255;
/// Settings in `config`, summed over the nodes that get them.
pub(super) const SETTINGS_MAX: usize = 10_000;
/// Bytes of these settings.
pub(super) const SETTINGS_BYTES_MAX: usize = 4 << 20;
/// Jump hosts on the way to one node.
pub(super) const JUMPS_MAX: usize = 32;
/// Errors or warnings that are shown. A last line says that there are more.
pub(super) const PROBLEMS_MAX: usize = 50;

/// A limit on the YAML text that was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excess {
    Values,
    Bytes,
    ScalarBytes,
    Depth,
}

impl Excess {
    pub(super) fn message(self) -> String {
        let what = match self {
            Excess::Values => format!("more than {VALUES_MAX} keys and values, with aliases expanded"),
            Excess::Bytes => format!("more than {} MiB of text, with aliases expanded", BYTES_MAX >> 20),
            Excess::ScalarBytes => format!("a value of more than {} KiB", SCALAR_BYTES_MAX >> 10),
            Excess::Depth => format!("lists and mappings nested more than {DEPTH_MAX} deep"),
        };
        format!("this file exceeds the limit for an inventory: it has {what}")
    }
}
