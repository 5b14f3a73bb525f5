//! `zkctl snapshot`: takes snapshots on running servers, and reads snapshot files.

use std::fmt::Display;
use std::fs::File;
use std::io::{BufReader, Cursor, Read};

use serde_json::Value;

use super::log_level::send;
use super::prelude::*;
use crate::cli::output::Lines;
use zkctl_client::shell::data_json;
use zkctl_client::subtree::{Detail, Sizes, Usage};
use zkctl_data::counted;
use zkctl_ops::features::backup::history::{History, Moment, Rebuilt};
use zkctl_ops::features::files::kind::{expanded, is_backup};
use zkctl_ops::features::files::snapshot_file::Difference;
use zkctl_ops::features::files::sorted_snapshot::{SortedSnapshot, StoredZnode, Subtree, compare};
use zkctl_proto::format::contents::ReadError;
use zkctl_proto::limits;
use zkctl_proto::wire::order::Order;
use zkctl_runtime::{Database, Until};

/// Take a snapshot now; show or compare snapshot files
#[derive(Parser)]
#[command(name = "snapshot", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl snapshot take zk1
  zkctl snapshot summary data/version-2/snapshot.100000035 /app -n 2
  zkctl snapshot dump data/version-2/snapshot.100000035 /app --data
  zkctl snapshot diff zk1/snapshot.100000035 zk2/snapshot.100000035

`take` makes running servers write a snapshot. One server is enough, because
each has the whole tree. The other subcommands read files of any size, including
compressed snapshots and Apache ZooKeeper's, and sort large ones in TMPDIR. For
a backup they show the tree after its last txn. `diff` exits with 1 if the
znodes differ.")]
pub(super) enum Snapshot {
    /// Make running servers write a snapshot now, and show its path
    #[command(after_help = "\
Examples
  zkctl snapshot take zk1
  zkctl snapshot take")]
    Take(Nodes),
    /// Show every znode with its stat
    #[command(args = ignores(&["inventory", "quiet", "color"]))]
    #[command(after_help = "\
Examples
  zkctl snapshot dump data/version-2/snapshot.100000035
  zkctl snapshot dump prod-20261222T040000Z.tar.gz /app --data")]
    Dump {
        /// The snapshot file, or a backup
        file: PathBuf,
        /// Only this znode and those below it
        #[arg(default_value = "/")]
        path: String,
        /// Show the data too
        #[arg(short, long)]
        data: bool,
    },
    /// Show how many znodes and bytes are below each path
    #[command(args = ignores(&["inventory", "quiet", "color"]))]
    #[command(after_help = "\
Examples
  zkctl snapshot summary data/version-2/snapshot.100000035
  zkctl snapshot summary prod-20261222T040000Z.tar.gz /app -n 2")]
    Summary {
        /// The snapshot file, or a backup
        file: PathBuf,
        /// The root of the subtree to summarize
        #[arg(default_value = "/")]
        path: String,
        /// How many levels below the path to show
        #[arg(short = 'n', long, default_value_t = 1)]
        depth: usize,
    },
    /// Show the znodes in which two snapshots differ
    #[command(args = ignores(&["inventory", "quiet", "color"]))]
    #[command(after_help = "\
Examples
  zkctl snapshot diff zk1/snapshot.100000035 zk2/snapshot.100000035
  zkctl snapshot diff prod-20261222T040000Z.tar.gz zk1/snapshot.100000035")]
    Diff {
        /// One snapshot file, or a backup
        first: PathBuf,
        /// The second snapshot file or backup
        second: PathBuf,
    },
}

impl Run for Snapshot {
    fn run(self, cli: Invocation) -> u8 {
        let json = cli.screen.json;
        let result = match &self {
            Snapshot::Take(nodes) => return send(cli, nodes, &Order::Snapshot),
            Snapshot::Dump { file, path, data } => dump_snapshot(file, path, *data, json),
            Snapshot::Summary { file, path, depth } => summary(file, path, *depth, json),
            Snapshot::Diff { first, second } => diff(first, second, json),
        };
        result.unwrap_or_else(|code| code)
    }
}

/// Returns the exit code.
fn failed(file: &Path, why: impl Display) -> u8 {
    refuse(exit::FAILED, &format!("{}: {why}", file.display()))
}

/// The content of a snapshot, which may be compressed, or that of one which is made of a backup.
fn open(file: &Path) -> Result<Box<dyn Read>, u8> {
    let input = BufReader::new(File::open(file).map_err(|why| failed(file, why))?);
    if !is_backup(file) {
        return Ok(Box::new(expanded(file, input).map_err(|why| failed(file, why))?));
    }
    let history = History::of_backup(input).map_err(|why| failed(file, why))?;
    let rebuilt = block_on(history.rebuild(None, rebuild)).map_err(|why| failed(file, why))?;
    Ok(Box::new(Cursor::new(rebuilt.map_err(|why| failed(file, why))?.snapshot)))
}

fn sorted(file: &Path, top: &str, with_data: bool) -> Result<SortedSnapshot, u8> {
    SortedSnapshot::read(open(file)?, top, with_data, str::cmp).map_err(|why| failed(file, why))
}

/// Lets the operator's half read a database.
pub(super) fn rebuild(dir: &Path, moment: Option<Moment>) -> Result<Rebuilt, String> {
    let database = Database::read(dir, until(moment))?;
    if let Some(charset) = database.digest_charset() {
        err(&format!(
            "note: the digests in these files are those of a JVM without a UTF-8 locale, which encodes paths as {charset}; \
             the data is not affected\n"
        ));
    }
    let (contents, next) = (database.contents().clone(), database.next_zxid());
    let snapshot = database.into_snapshot().map_err(|error| match error.kind() {
        std::io::ErrorKind::OutOfMemory => ReadError::TooLittleMemory.to_string(),
        _ => error.to_string(),
    })?;
    Ok(Rebuilt { snapshot, contents, next })
}

pub(super) fn until(moment: Option<Moment>) -> Until {
    match moment {
        None => Until::End,
        Some(Moment::Zxid(zxid)) => Until::Zxid(zxid),
        Some(Moment::Time(ms)) => Until::Time(ms),
    }
}

/// A path as clients write it.
fn shown(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}

fn no_znode(file: &Path, path: &str) -> u8 {
    refuse(exit::FAILED, &format!("{} has no znode {path}", file.display()))
}

fn dump_snapshot(file: &Path, path: &str, data: bool, json: bool) -> Result<u8, u8> {
    let (mut snapshot, mut lines, mut is_found) = (sorted(file, path, data)?, Lines::default(), false);
    while lines.is_read()
        && let Some(znode) = snapshot.next_znode().map_err(|why| failed(file, why))?
    {
        is_found = true;
        match &znode.data {
            _ if json => lines.add(format_args!("{}", znode_json(&znode, data))),
            Some(data) => lines.add(format_args!("{} \"{}\"", znode_line(&znode), data.escape_ascii())),
            None => lines.add(format_args!("{}", znode_line(&znode))),
        }
    }
    if is_found { Ok(0) } else { Err(no_znode(file, path)) }
}

fn znode_line(znode: &StoredZnode) -> String {
    let stat = &znode.stat;
    let owner = if stat.owner == 0 { String::new() } else { format!(" owner {:#x}", stat.owner) };
    format!(
        "{} czxid {:#x} mzxid {:#x} version {} cversion {} aversion {}{owner} {} bytes",
        shown(&znode.path),
        stat.czxid,
        stat.mzxid,
        stat.version,
        stat.cversion,
        stat.aversion,
        znode.data_length
    )
}

/// With the keys that the shell's JSON has for the same things.
fn znode_json(znode: &StoredZnode, with_data: bool) -> Value {
    let stat = &znode.stat;
    let mut out = json!({
        "path": shown(&znode.path),
        "czxid": stat.czxid,
        "mzxid": stat.mzxid,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "ephemeral_owner": format!("{:#x}", stat.owner),
        "data_length": znode.data_length,
    });
    if with_data {
        let (key, data) = data_json(znode.data.as_deref());
        out[key] = data;
    }
    out
}

fn summary(file: &Path, path: &str, depth: usize, json: bool) -> Result<u8, u8> {
    let mut subtree = Subtree::read(open(file)?, path, Detail::default()).map_err(|why| failed(file, why))?;
    let mut sizes = Sizes::new(path.trim_end_matches('/'), depth, limits::JUTE_MAX_BUFFER);
    while let Some(znode) = subtree.next_znode().map_err(|why| failed(file, why))? {
        sizes.add(&znode.path, znode.stat.data_length as u64);
    }
    let mut subtrees: Vec<_> =
        sizes.finish().subtrees.into_iter().map(|(path, size)| (shown(&path).to_owned(), size)).collect();
    if subtrees.is_empty() {
        return Err(no_znode(file, path));
    }
    subtrees.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
    let (usage, outline) = (Usage { subtrees, ..Usage::default() }, subtree.outline());
    let (znodes, sessions) = (outline.znodes, outline.sessions.len());
    let zxid = outline.tail.last_zxid.map(|zxid| format!("{zxid:#x}"));
    if json {
        let paths = usage.json()["paths"].take();
        print_json(
            &json!({ "schema": 1, "znodes": znodes, "sessions": sessions, "zxid": zxid, "paths": paths }),
        );
        return Ok(0);
    }
    let zxid = zxid.map(|zxid| format!(" at zxid {zxid}")).unwrap_or_default();
    let (znodes, sessions) = (counted(znodes, "znode"), counted(sessions as u64, "session"));
    out(&format!("{znodes} and {sessions}{zxid}\n{}", usage.table()));
    Ok(0)
}

/// A difference as a line of text, and as JSON. `rest` is the word for what differs if data and ACL do not.
pub(super) fn describe(path: &str, difference: Difference, rest: &str) -> (String, Value) {
    let (what, sign, note) = match difference {
        Difference::OnlyInFirst => ("only-in-first", '-', None),
        Difference::OnlyInSecond => ("only-in-second", '+', None),
        Difference::Changed { data: true, acl: true } => ("data-and-acl", '~', Some("data and ACL")),
        Difference::Changed { data: true, .. } => ("data", '~', Some("data")),
        Difference::Changed { acl: true, .. } => ("acl", '~', Some("ACL")),
        Difference::Changed { .. } => (rest, '~', Some(rest)),
    };
    let note = note.map(|note| format!(" ({note})")).unwrap_or_default();
    (format!("{sign} {path}{note}\n"), json!({ "path": path, "differs": what }))
}

/// As with diff(1), the exit code is 1 if there are differences.
fn diff(first: &Path, second: &Path, json: bool) -> Result<u8, u8> {
    let snapshots = [sorted(first, "/", true)?, sorted(second, "/", true)?];
    let (mut paths, mut lines, mut differs) = (Vec::new(), Lines::default(), false);
    let compared = compare(snapshots, str::cmp, |path, difference| {
        let (line, value) = describe(shown(path), difference, "stat");
        differs = true;
        if json { paths.push(value) } else { lines.add(format_args!("{}", line.trim_end_matches('\n'))) }
    });
    compared.map_err(|why| failed(first, why))?;
    if json {
        print_json(&json!({ "schema": 1, "paths": paths }));
    }
    Ok(u8::from(differs))
}
