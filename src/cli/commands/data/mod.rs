//! `zkctl data`: its subcommands and their flags.

mod inspect;
mod recover;
mod sources;
mod transfer;

pub(super) use recover::Recover;
pub(super) use transfer::{ApplyFlags, delete_subtree};

use jiff::Timestamp;

use super::prelude::*;
use super::restore::announced;
use crate::cli::invocation::time;
use sources::{Common, Sides};
use zkctl_data::{Filter, Location};
use zkctl_proto::limits;

/// Measure, search, export, compare and copy subtrees
#[derive(Parser)]
#[command(name = "data")]
#[command(after_help = "\
Examples
  zkctl data du /kafka
  zkctl data find / --open-acl
  zkctl data export /app --to app.zk
  zkctl data import app.zk --to zk://test1:2181/app --prune
  zkctl data copy /app /app --before-delete
  zkctl data copy /app/config /app/config --to-time 15m
  zkctl data diff prod-20261222T040000Z.tar.gz /app

Write a source or target as /path or as zk://HOST:PORT,HOST:PORT/path. A plain
/path refers to the ensemble given by the inventory or by --server. A source may
also be a backup, a snapshot, a data directory or an export; --path chooses a
subtree of it. If this machine has a file at /path, write zk:///path for the
znode.")]
pub(super) enum Data {
    /// Show the znodes and bytes of each subtree, largest first
    #[command(args = ignores(&["yes"]))]
    #[command(after_help = "\
Examples
  zkctl data du
  zkctl data du /kafka --depth 2
  zkctl data du prod-20261222T040000Z.tar.gz")]
    Du {
        /// The subtree
        #[arg(default_value = "/")]
        source: Location,
        /// How many levels below the path to show
        #[arg(short = 'n', long, default_value_t = 1)]
        depth: usize,
        /// The jute.maxbuffer of the clients; values and child lists that reach 75 % of this limit are reported
        #[arg(long, value_name = "BYTES", value_parser = size, default_value_t = limits::JUTE_MAX_BUFFER as u64)]
        max_buffer: u64,
        #[command(flatten)]
        common: Common,
    },
    /// List the znodes that meet all conditions
    #[command(args = ignores(&["yes"]))]
    #[command(after_help = "\
Examples
  zkctl data find / --open-acl
  zkctl data find prod-20261222T040000Z.tar.gz --path /app --open-acl")]
    Find {
        /// The subtree
        source: Location,
        #[command(flatten)]
        conditions: Conditions,
        #[command(flatten)]
        common: Common,
    },
    /// Write a subtree with its ACLs as text
    #[command(args = ignores(&["yes"]))]
    #[command(after_help = "\
Examples
  zkctl data export /app --to app.zk
  zkctl data export zk://test1:2181/app | less")]
    Export {
        /// The subtree
        source: Location,
        /// Write to this file, with mode 0600, instead of standard output
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
        #[command(flatten)]
        common: Common,
    },
    /// Write an export to an ensemble
    #[command(after_help = "\
Examples
  zkctl data import app.zk --dry-run
  zkctl data import app.zk --to zk://test1:2181/app --prune")]
    Import {
        /// The export; - for standard input
        file: PathBuf,
        /// Where to write the subtree; by default at the exported path in the inventory's ensemble
        #[arg(long, value_name = "TARGET", value_parser = Location::target)]
        to: Option<Location>,
        #[command(flatten)]
        write: transfer::WriteFlags,
        #[command(flatten)]
        common: Common,
    },
    /// Copy a subtree, or an earlier state of it, between ensembles or paths
    #[command(after_help = "\
Examples
  zkctl data copy /app zk://test1:2181/app
  zkctl data copy /app /app --before-delete
  zkctl data copy prod-20261222T040000Z.tar.gz /app")]
    Copy {
        /// The subtree to copy. For a backup, snapshot or data directory, the path defaults to the target's
        /// path
        source: Location,
        /// The znode to copy the subtree to
        #[arg(value_parser = Location::target)]
        target: Location,
        /// Like --auth, but only for the target; --auth then applies only to the source
        #[arg(long, value_name = "IDENTITY")]
        target_auth: Vec<String>,
        #[command(flatten)]
        write: transfer::WriteFlags,
        #[command(flatten)]
        common: Common,
    },
    /// Show the differences between two subtrees. The exit code is 1 if they differ, and 2 or higher on errors
    #[command(args = ignores(&["yes"]))]
    #[command(after_help = "\
Examples
  zkctl data diff /app zk://test1:2181/app --values
  zkctl data diff prod-20261222T040000Z.tar.gz /app")]
    Diff {
        /// The first subtree; --to-zxid, --to-time and --before-delete apply to this subtree
        first: Location,
        /// The second subtree
        second: Location,
        /// Compare ephemerals and /zookeeper too
        #[arg(long)]
        all: bool,
        /// Show how values differ: text line by line, binary values by size and hash
        #[arg(long)]
        values: bool,
        /// Like --auth, but only for the second subtree; --auth then applies only to the first
        #[arg(long, value_name = "IDENTITY")]
        second_auth: Vec<String>,
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Args)]
pub(super) struct Conditions {
    /// The name matches this pattern, with * and ?
    #[arg(long, value_name = "PATTERN", value_parser = name_pattern)]
    name: Option<String>,
    /// The value contains this text
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    contains: Option<String>,
    /// The value was last set before this time (local time unless a zone is given). A duration such as 30d means that long ago
    #[arg(long, value_name = "TIME", value_parser = time::instant)]
    older_than: Option<Timestamp>,
    /// The value was set since this time. A duration such as 1h means that long ago
    #[arg(long, value_name = "TIME", value_parser = time::instant)]
    newer_than: Option<Timestamp>,
    /// The value has at least this size, such as 100 or 512k
    #[arg(long, value_name = "BYTES", value_parser = size)]
    min_size: Option<u64>,
    /// The value has at most this size
    #[arg(long, value_name = "BYTES", value_parser = size)]
    max_size: Option<u64>,
    /// The znode is ephemeral and owned by this session, such as 0x100004a2b3c0001
    #[arg(long, value_name = "SESSION", value_parser = session)]
    owner: Option<i64>,
    /// The znode is ephemeral
    #[arg(long)]
    ephemeral: bool,
    /// The znode's ACL grants everyone a permission other than read
    #[arg(long)]
    open_acl: bool,
}

impl Conditions {
    fn filter(self) -> Filter {
        Filter {
            name: self.name,
            contains: self.contains,
            changed_before: announced("--older-than", self.older_than),
            changed_since: announced("--newer-than", self.newer_than),
            min_size: self.min_size,
            max_size: self.max_size,
            owner: self.owner,
            is_ephemeral: self.ephemeral,
            is_open: self.open_acl,
        }
    }
}

fn name_pattern(text: &str) -> Result<String, String> {
    match text.contains('/') {
        true => Err("a name cannot contain /; give the parent path as the source".into()),
        false => Ok(text.into()),
    }
}

fn size(text: &str) -> Result<u64, String> {
    let lower = text.trim().to_ascii_lowercase();
    let (number, unit) = lower.split_at(lower.find(|c: char| !c.is_ascii_digit()).unwrap_or(lower.len()));
    let unit = match unit.trim() {
        "" | "b" => Some(1),
        "k" | "kb" | "kib" => Some(1 << 10),
        "m" | "mb" | "mib" => Some(1 << 20),
        _ => None,
    };
    let bytes = number.parse::<u64>().ok().zip(unit).and_then(|(number, unit)| number.checked_mul(unit));
    bytes.ok_or_else(|| "write a whole number of bytes, optionally followed by k or M".into())
}

/// Servers print session ids in hexadecimal, and some clients in decimal.
pub(super) fn session(text: &str) -> Result<i64, String> {
    let id = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).ok().map(|id| id as i64),
        None => text.parse().ok(),
    };
    id.ok_or_else(|| "write the session id in hexadecimal, such as 0x100004a2b3c0001".into())
}

impl Run for Data {
    fn run(self, cli: Invocation) -> u8 {
        let writes = matches!(self, Data::Import { .. } | Data::Copy { .. });
        let cli = if writes { cli } else { cli.reading_znodes() };
        let one = |common: &Common, source| Sides::to_read(&cli, common, &[source], &[]);
        let result = match self {
            Data::Du { source, depth, max_buffer, common } => {
                one(&common, source).map(|sides| inspect::du(&cli, &sides, depth, max_buffer))
            }
            Data::Find { source, conditions, common } => {
                one(&common, source).map(|sides| inspect::find(&cli, &sides, &conditions.filter()))
            }
            Data::Export { source, to, common } => inspect::export(&cli, &common, source, to.as_deref()),
            Data::Import { file, to, write, common } => {
                let target = to.unwrap_or(Location::Ensemble { servers: None, path: None });
                transfer::copy(&cli, &common, [Location::File(file), target], &[], &write)
            }
            Data::Copy { source, target, target_auth, write, common } => {
                transfer::copy(&cli, &common, [source, target], &target_auth, &write)
            }
            Data::Diff { first, second, all, values, second_auth, common } => {
                let sides = Sides::to_read(&cli, &common, &[first, second], &second_auth);
                sides.map(|sides| inspect::diff(&cli, &sides, all, values)).map_err(inspect::as_trouble)
            }
        };
        result.unwrap_or_else(|failure| cli.screen.fail(&failure))
    }
}
