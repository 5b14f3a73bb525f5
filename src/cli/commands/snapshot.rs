//! `zkctl snapshot`: takes snapshots on running servers, and reads snapshot files.

use std::fs;

use serde_json::Value;

use super::log_level::send;
use super::prelude::*;
use zkctl_client::shell::data_json;
use zkctl_ops::files::snapshot_file::{self, Difference, Size, differences, read};
use zkctl_proto::format::compressed::Expander;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::format::snapshot::NodeRecord;
use zkctl_proto::wire::order::Order;

/// Take a snapshot now; show or compare snapshot files
#[derive(Parser)]
#[command(name = "snapshot", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl snapshot take zk1
  zkctl snapshot summary data/version-2/snapshot.100000035 /app -n 2
  zkctl snapshot dump data/version-2/snapshot.100000035 /app --data
  zkctl snapshot diff zk1/snapshot.100000035 zk2/snapshot.100000035

`take` asks running servers; any one of them has the whole tree. The others read
files into memory, also those of Apache ZooKeeper and compressed ones. `diff`
exits with 1 if the znodes differ.")]
pub(super) enum Snapshot {
    /// Let running servers write a snapshot now, and show its path
    Take(Nodes),
    /// Show every znode with its stat
    #[command(args = ignores(&["inventory", "quiet", "color"]))]
    Dump {
        /// The snapshot file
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
    Summary {
        /// The snapshot file
        file: PathBuf,
        /// Begin here
        #[arg(default_value = "/")]
        path: String,
        /// How many levels below it to show
        #[arg(short = 'n', long, default_value_t = 1)]
        depth: usize,
    },
    /// Show the znodes in which two snapshots differ
    #[command(args = ignores(&["inventory", "quiet", "color"]))]
    Diff {
        /// One snapshot file
        first: PathBuf,
        /// Another one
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

/// Reads a file, and decompresses a compressed snapshot. The error is the exit code.
pub(super) fn load(file: &Path) -> Result<Vec<u8>, u8> {
    let failed = |why: String| refuse(exit::FAILED, &format!("{}: {why}", file.display()));
    let bytes = fs::read(file).map_err(|e| failed(e.to_string()))?;
    let name = file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let compression = SnapshotName::parse(&name).and_then(|name| name.compression);
    let Some(compression) = compression else { return Ok(bytes) };
    let mut expander = Expander::new(compression);
    let mut out = expander.push(&bytes).map_err(failed)?;
    out.extend(expander.end().map_err(failed)?);
    Ok(out)
}

fn parsed<'a>(file: &Path, bytes: &'a [u8]) -> Result<snapshot_file::Snapshot<'a>, u8> {
    let failed = |e| format!("{} is not a whole snapshot: {e}", file.display());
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
    if json {
        let size = |(path, size): (&str, Size)| json!({ "path": shown(path), "znodes": size.znodes, "bytes": size.bytes });
        let paths: Vec<Value> = sizes.into_iter().map(size).collect();
        let (znodes, sessions) = (snapshot.znodes.len(), snapshot.sessions.len());
        let zxid = snapshot.tail.last_zxid.map(|zxid| format!("{zxid:#x}"));
        let all =
            json!({ "schema": 1, "znodes": znodes, "sessions": sessions, "zxid": zxid, "paths": paths });
        print_json(&all);
        return Ok(0);
    }
    let zxid = snapshot.tail.last_zxid.map(|zxid| format!(" at zxid {zxid:#x}")).unwrap_or_default();
    let mut text =
        format!("{} znodes and {} sessions{zxid}\n", snapshot.znodes.len(), snapshot.sessions.len());
    text += &format!("{:>10} {:>12}  PATH\n", "ZNODES", "BYTES");
    for (path, size) in sizes {
        text += &format!("{:>10} {:>12}  {}\n", size.znodes, size.bytes, shown(path));
    }
    out(&text);
    Ok(0)
}

/// As with diff(1), the exit code is 1 if there are differences.
fn diff(first: &Path, second: &Path, json: bool) -> Result<u8, u8> {
    let (a, b) = (load(first)?, load(second)?);
    let found = differences(&parsed(first, &a)?, &parsed(second, &b)?);
    let (mut paths, mut text) = (Vec::new(), String::new());
    for (path, difference) in &found {
        let (what, sign, note) = match difference {
            Difference::OnlyInFirst => ("only-in-first", '-', ""),
            Difference::OnlyInSecond => ("only-in-second", '+', ""),
            Difference::Changed { data: true, acl: true } => ("data-and-acl", '~', " (data and ACL)"),
            Difference::Changed { data: true, .. } => ("data", '~', " (data)"),
            Difference::Changed { acl: true, .. } => ("acl", '~', " (ACL)"),
            Difference::Changed { .. } => ("stat", '~', " (stat)"),
        };
        match json {
            true => paths.push(json!({ "path": shown(path), "differs": what })),
            false => text += &format!("{sign} {}{note}\n", shown(path)),
        }
    }
    if json {
        print_json(&json!({ "schema": 1, "paths": paths }))
    } else {
        out(&text)
    }
    Ok(u8::from(!found.is_empty()))
}
