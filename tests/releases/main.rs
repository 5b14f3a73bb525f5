//! Holds this build against the record of every release: what worked then works now, and what was stored opens.
//!
//! A record is a directory here, named for the release's commit and written by `record.py`. Records are never edited.
//! What cannot be kept is listed in `breaks.rs`.
//!
//! | file of a record | holds | checked by |
//! |---|---|---|
//! | `commands.txt` | commands, flags, enumerated values; last release only | `commands` |
//! | `settings.txt` | keys of zoo.cfg and inventories, environment variables | `settings` |
//! | `session.txt` | exit codes, JSON keys, metrics and HTTP routes of a local ensemble; last release only | `session` |
//! | `project.tar.gz` `znodes.txt` `backup.tar.gz` `export.zk` | data directories, host state, inventory, a backup, an export | `stored` |
//! | `history.tar.gz` | a backup with history | `stored` |
//! | `truncated.tar.gz` `truncated.txt` | a copy of truncated transactions, and its znodes | `stored` |
//! | `recovered.tar.gz` | a project with a recovery record | `stored` |
//! | `image/` `chart/` | volumes of the container image; volumes and ConfigMaps of the Helm chart | `containers` |
//!
//! `operated` runs this build's commands on the releases' own binaries, and `library` holds the documented names.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::too_many_lines, reason = "a scenario reads best in one piece")]

mod breaks;
mod commands;
mod containers;
mod library;
mod operated;
mod record;
mod secret;
mod session;
mod settings;
mod stored;
