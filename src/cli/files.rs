//! `zkctl snapshot` and `zkctl txnlog`: their flags and output.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::arguments::Output;
use super::everywhere::Running;
use super::{out, refuse, show};
use zkctl_ops::failure::exit;
use zkctl_ops::files::snapshot_file::{Difference, Size, Snapshot, differences, read};
use zkctl_ops::files::txn_log_file::{self, Repaired, damage, describe_header, repair};
use zkctl_proto::format::compressed::Expander;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::format::snapshot::NodeRecord;
use zkctl_proto::wire::txn::{CreateKind, Txn};

/// `snapshot`.
#[derive(Debug, Subcommand)]
pub(super) enum SnapshotVerb {
    /// Let running servers write a snapshot now, and show its path
    Take(Running),
    #[command(flatten)]
    Read(SnapshotReader),
}

/// Those of `snapshot` that read files.
#[derive(Debug, Subcommand)]
pub(super) enum SnapshotReader {
    /// Show every znode with its stat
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
    Diff {
        /// One snapshot file
        first: PathBuf,
        /// Another one
        second: PathBuf,
    },
}

/// `txnlog`.
#[derive(Debug, Subcommand)]
pub(super) enum TxnLogVerb {
    /// Show every txn
    Dump {
        /// The log files
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Find damage
    Verify {
        /// The log files
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Cut a damaged log after its last whole txn
    Repair(Repair),
}

/// `txnlog repair`.
#[derive(Debug, Args)]
pub(super) struct Repair {
    /// The log file
    file: PathBuf,
    /// The server's dataDir, if its logs are elsewhere
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

/// The content of a file; of a compressed snapshot, what is in it.
fn load(file: &Path) -> Result<Vec<u8>, u8> {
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

fn parsed<'a>(file: &Path, bytes: &'a [u8]) -> Result<Snapshot<'a>, u8> {
    let failed = |e| format!("{} is not a whole snapshot: {e}", file.display());
    read(bytes).map_err(|e| refuse(exit::FAILED, &failed(e)))
}

/// A path as clients write it.
fn shown(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}

/// Runs `snapshot dump`, `summary` or `diff`; answers the exit code.
pub(super) fn snapshot(verb: &SnapshotReader, output: Output) -> u8 {
    let json = output == Output::Json;
    let result = match verb {
        SnapshotReader::Dump { file, path, data } => dump_snapshot(file, path, *data, json),
        SnapshotReader::Summary { file, path, depth } => summary(file, path, *depth, json),
        SnapshotReader::Diff { first, second } => diff(first, second, json),
    };
    result.unwrap_or_else(|code| code)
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
        let (key, data) = show::data_json(znode.data);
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
        out(&show::json(&all));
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
    if json {
        let change = |(path, difference): &(&str, Difference)| {
            let what = match difference {
                Difference::OnlyInFirst => "only-in-first",
                Difference::OnlyInSecond => "only-in-second",
                Difference::Changed { data: true, acl: true } => "data-and-acl",
                Difference::Changed { data: true, .. } => "data",
                Difference::Changed { acl: true, .. } => "acl",
                Difference::Changed { .. } => "stat",
            };
            json!({ "path": shown(path), "differs": what })
        };
        let paths: Vec<Value> = found.iter().map(change).collect();
        out(&show::json(&json!({ "schema": 1, "paths": paths })));
        return Ok(u8::from(!found.is_empty()));
    }
    let line = |(path, difference): &(&str, Difference)| {
        let path = shown(path);
        match difference {
            Difference::OnlyInFirst => format!("- {path}\n"),
            Difference::OnlyInSecond => format!("+ {path}\n"),
            Difference::Changed { data: true, acl: true } => format!("~ {path} (data and ACL)\n"),
            Difference::Changed { data: true, .. } => format!("~ {path} (data)\n"),
            Difference::Changed { acl: true, .. } => format!("~ {path} (ACL)\n"),
            Difference::Changed { .. } => format!("~ {path} (stat)\n"),
        }
    };
    out(&found.iter().map(line).collect::<String>());
    Ok(u8::from(!found.is_empty()))
}

/// Runs `txnlog`; answers the exit code.
pub(super) fn txn_log(verb: &TxnLogVerb, output: Output) -> u8 {
    if output == Output::Json {
        return refuse(exit::USAGE, "`txnlog` prints text only; leave out `-o json`");
    }
    match verb {
        TxnLogVerb::Dump { files } => each_log(files, true),
        TxnLogVerb::Verify { files } => each_log(files, false),
        TxnLogVerb::Repair(wanted) => match repair(&wanted.file, wanted.data_dir.as_deref()) {
            Err(why) => refuse(exit::FAILED, &format!("{why}; nothing was changed")),
            Ok(Repaired { last, original, mark }) => {
                let last = last
                    .map_or("there is no txn left in it".into(), |zxid| format!("its last txn is {zxid}"));
                out(&format!(
                    "cut {}: {last}\nthe original is {}\nTxns may be missing, so {} keeps the server from serving. It takes a \
                     leader's database if there is one. To accept the loss, remove that file.\n",
                    wanted.file.display(),
                    original.display(),
                    mark.display()
                ));
                0
            }
        },
    }
}

/// Reads log files, shows their txns if wanted, and says of each whether it is whole.
fn each_log(files: &[PathBuf], shows_txns: bool) -> u8 {
    let mut code = 0;
    for file in files {
        let Ok(bytes) = load(file) else { return exit::FAILED };
        let (mut count, mut first, mut last) = (0_u64, None, None);
        let end = txn_log_file::read(&bytes, |record| {
            count += 1;
            first.get_or_insert(record.header.zxid);
            last = Some(record.header.zxid);
            if shows_txns {
                let op = record.header.op.name();
                out(&format!("{} {op}{}\n", describe_header(&record.header), txn_text(&record.txn)));
            }
        });
        let name = file.display();
        let range = first.zip(last).map(|(a, b)| format!(", {a} to {b}")).unwrap_or_default();
        match end.map(|end| damage(&end)) {
            Ok(None) if shows_txns => {}
            Ok(None) => out(&format!("{name}: whole; {count} txns{range}\n")),
            Ok(Some(damage)) => {
                code = refuse(exit::FAILED, &format!("{name}: {damage}; {count} txns before{range}"))
            }
            Err(why) => code = refuse(exit::FAILED, &format!("{name} is no log file: {why}")),
        }
    }
    code
}

fn txn_text(txn: &Txn<'_>) -> String {
    let bytes = |data: &Option<&[u8]>| data.map_or(0, <[u8]>::len);
    match txn {
        Txn::Create(create) => {
            let kind = match create.kind {
                CreateKind::Plain { ephemeral: true } => " ephemeral".to_owned(),
                CreateKind::Ttl { ms } => format!(" ttl {ms} ms"),
                CreateKind::Plain { .. } | CreateKind::Container => String::new(),
            };
            format!(" {}{kind} {} bytes", create.path, bytes(&create.data))
        }
        Txn::SetData { path, data, version } => format!(" {path} version {version} {} bytes", bytes(data)),
        Txn::SetAcl { path, version, .. } => format!(" {path} aversion {version}"),
        Txn::Delete { path } | Txn::Check { path, .. } => format!(" {path}"),
        Txn::Multi(multi) => {
            let parts: Vec<String> =
                multi.iter().map(|(op, txn)| format!("{}{}", op.name(), txn_text(&txn))).collect();
            format!(" [{}]", parts.join("; "))
        }
        Txn::CreateSession { timeout_ms } => format!(" timeout {timeout_ms} ms"),
        Txn::CloseSession { paths } => {
            paths.iter().flat_map(|paths| paths.iter()).map(|path| format!(" {path}")).collect()
        }
        Txn::Error { err } => format!(" {err}"),
    }
}
