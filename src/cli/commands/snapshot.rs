//! `zkctl snapshot`: takes snapshots on running servers, and reads snapshot files.

use std::fs::{self, File};
use std::io::BufReader;

use serde_json::Value;

use super::log_level::send;
use super::prelude::*;
use zkctl_client::shell::data_json;
use zkctl_client::subtree::Usage;
use zkctl_ops::features::backup::history::{History, Moment, Rebuilt};
use zkctl_ops::features::files::kind::{expand, is_backup};
use zkctl_ops::features::files::snapshot_file::{self, Difference, differences, read};
use zkctl_proto::format::snapshot::NodeRecord;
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
each has the whole tree. The other subcommands read files into memory, including
compressed snapshots and Apache ZooKeeper's. For a backup they show the tree
after its last txn. `diff` exits with 1 if the znodes differ.")]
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

/// Reads a snapshot, which may be compressed, or makes one of a backup. The error is the exit code.
fn load(file: &Path) -> Result<Vec<u8>, u8> {
    let failed = |why: String| refuse(exit::FAILED, &format!("{}: {why}", file.display()));
    if !is_backup(file) {
        return fs::read(file)
            .map_err(|e| e.to_string())
            .and_then(|bytes| expand(file, bytes))
            .map_err(failed);
    }
    let archive = File::open(file).map_err(|e| failed(e.to_string()))?;
    let history = History::of_backup(BufReader::new(archive)).map_err(failed)?;
    let rebuilt = block_on(history.rebuild(None, rebuild)).map_err(|e| failed(e.to_string()))?;
    rebuilt.map(|rebuilt| rebuilt.snapshot).map_err(failed)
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
    Ok(Rebuilt { snapshot: database.into_snapshot().map_err(|e| e.to_string())?, contents, next })
}

pub(super) fn until(moment: Option<Moment>) -> Until {
    match moment {
        None => Until::End,
        Some(Moment::Zxid(zxid)) => Until::Zxid(zxid),
        Some(Moment::Time(ms)) => Until::Time(ms),
    }
}

fn parsed<'a>(file: &Path, bytes: &'a [u8]) -> Result<snapshot_file::Snapshot<'a>, u8> {
    let failed = |e| format!("{} is not a complete snapshot: {e}", file.display());
    read(bytes).map_err(|e| refuse(exit::FAILED, &failed(e)))
}

/// A path as clients write it.
fn shown(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}

fn no_znode(file: &Path, path: &str) -> u8 {
    refuse(exit::FAILED, &format!("{} has no znode {path}", file.display()))
}

fn dump_snapshot(file: &Path, path: &str, data: bool, json: bool) -> Result<u8, u8> {
    let bytes = load(file)?;
    let snapshot = parsed(file, &bytes)?;
    let mut text = String::new();
    for znode in snapshot.below(path) {
        if json {
            text += &format!("{}\n", znode_json(znode, data));
            continue;
        }
        text += &znode_line(znode);
        if data && let Some(data) = znode.data {
            text += &format!(" \"{}\"", data.escape_ascii());
        }
        text.push('\n');
    }
    if text.is_empty() {
        return Err(no_znode(file, path));
    }
    out(&text);
    Ok(0)
}

fn znode_line(znode: &NodeRecord<'_>) -> String {
    let stat = &znode.stat;
    let owner = if stat.owner == 0 { String::new() } else { format!(" owner {:#x}", stat.owner) };
    format!(
        "{} czxid {:#x} mzxid {:#x} version {} cversion {} aversion {}{owner} {} bytes",
        shown(znode.path),
        stat.czxid,
        stat.mzxid,
        stat.version,
        stat.cversion,
        stat.aversion,
        znode.data.map_or(0, <[u8]>::len)
    )
}

/// With the keys that the shell's JSON has for the same things.
fn znode_json(znode: &NodeRecord<'_>, with_data: bool) -> Value {
    let stat = &znode.stat;
    let mut out = json!({
        "path": shown(znode.path),
        "czxid": stat.czxid,
        "mzxid": stat.mzxid,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "ephemeral_owner": format!("{:#x}", stat.owner),
        "data_length": znode.data.map_or(0, <[u8]>::len),
    });
    if with_data {
        let (key, data) = data_json(znode.data);
        out[key] = data;
    }
    out
}

fn summary(file: &Path, path: &str, depth: usize, json: bool) -> Result<u8, u8> {
    let bytes = load(file)?;
    let snapshot = parsed(file, &bytes)?;
    let sizes = snapshot.sizes(path, depth);
    if sizes.is_empty() {
        return Err(no_znode(file, path));
    }
    let subtrees = sizes.into_iter().map(|(path, size)| (shown(path).to_owned(), size)).collect();
    let usage = Usage { subtrees, ..Usage::default() };
    let (znodes, sessions) = (snapshot.znodes.len(), snapshot.sessions.len());
    let zxid = snapshot.tail.last_zxid.map(|zxid| format!("{zxid:#x}"));
    if json {
        let paths = usage.json()["paths"].take();
        print_json(
            &json!({ "schema": 1, "znodes": znodes, "sessions": sessions, "zxid": zxid, "paths": paths }),
        );
        return Ok(0);
    }
    let zxid = zxid.map(|zxid| format!(" at zxid {zxid}")).unwrap_or_default();
    out(&format!("{znodes} znodes and {sessions} sessions{zxid}\n{}", usage.table()));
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
    let (a, b) = (load(first)?, load(second)?);
    let found = differences(&parsed(first, &a)?, &parsed(second, &b)?);
    let (mut paths, mut text) = (Vec::new(), String::new());
    for (path, difference) in &found {
        let (line, value) = describe(shown(path), *difference, "stat");
        match json {
            true => paths.push(value),
            false => text += &line,
        }
    }
    if json {
        print_json(&json!({ "schema": 1, "paths": paths }))
    } else {
        out(&text)
    }
    Ok(u8::from(!found.is_empty()))
}
