//! `zkctl txnlog`: reads and repairs txn log files.

use std::fs::File;
use std::io::BufReader;

use jiff::Timestamp;

use super::prelude::*;
use super::restore::announced;
use crate::cli::invocation::time;
use crate::cli::output::Lines;
use zkctl_data::znode_path;
use zkctl_ops::features::backup::history::{History, logs_of_ensemble};
use zkctl_ops::features::files::kind::is_backup;
use zkctl_ops::features::files::subtree_changes::SubtreeChanges;
use zkctl_ops::features::files::txn_log_file::{self, Repaired, damage, describe_header, repair};
use zkctl_proto::format::txn_log::Follows;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, Txn, TxnHeader};

/// Show, check or repair txn log files
#[derive(Parser)]
#[command(name = "txnlog", args = ignores(&["yes", "output", "color"]))]
#[command(after_help = "\
Examples
  zkctl txnlog dump txlog/version-2/log.100000001
  zkctl txnlog dump prod-20261222T040000Z.tar.gz
  zkctl txnlog dump --path /app/config --since 2h
  zkctl txnlog verify txlog/version-2/log.*
  zkctl txnlog repair txlog/version-2/log.100000001 --data-dir data

A zkctl server repairs its own log if the ensemble has other voters. In all
other cases, use `repair`. It truncates the log after the last intact txn and
keeps a copy of the file. Writes that were acknowledged after that txn are then
missing.")]
pub(super) enum TxnLog {
    /// Show every txn, or those that change a subtree
    #[command(after_help = "\
Examples
  zkctl txnlog dump txlog/version-2/log.100000001
  zkctl txnlog dump --path /app/config --since 2h")]
    Dump {
        /// Log files, backups or data directories. If you give --path and no file, the logs on the inventory's hosts are read
        #[arg(required_unless_present = "path")]
        files: Vec<PathBuf>,
        /// Show only changes to this znode and its descendants, and the zxid that precedes those changes
        #[arg(long, value_name = "PATH", value_parser = znode_path)]
        path: Option<String>,
        /// Show only txns since this time (local time unless a zone is given). A duration such as 2h means that long ago
        #[arg(long, value_name = "TIME", value_parser = time::instant)]
        since: Option<Timestamp>,
    },
    /// Find corruption
    #[command(args = ignores_all())]
    #[command(after_help = "\
Examples
  zkctl txnlog verify txlog/version-2/log.*
  zkctl txnlog verify prod-20261222T040000Z.tar.gz")]
    Verify {
        /// Log files, backups or data directories
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Truncate a corrupt log after its last intact txn
    #[command(args = ignores_all())]
    #[command(after_help = "\
Examples
  zkctl txnlog repair data/version-2/log.100000001
  zkctl txnlog repair txlog/version-2/log.100000001 --data-dir data")]
    Repair {
        /// The log file
        file: PathBuf,
        /// The server's dataDir, if its logs are elsewhere
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
    },
}

impl Run for TxnLog {
    fn run(self, cli: Invocation) -> u8 {
        if cli.screen.json {
            return refuse(exit::USAGE, "`txnlog` prints text only; leave out `-o json`");
        }
        match &self {
            TxnLog::Dump { files, path, since } => {
                let (since, changes) =
                    (announced("--since", *since), path.as_deref().map(SubtreeChanges::new));
                let mut scan = Scan { shows_txns: true, since, changes, code: 0 };
                if !files.is_empty() {
                    return match cli.refuse_inventory("files are named") {
                        Ok(()) => scan.files(files),
                        Err(failure) => cli.screen.fail(&failure),
                    };
                }
                cli.operate(async |context, _| {
                    scan.history(&logs_of_ensemble(context, since).await?, "", true);
                    Ok(scan.end())
                })
            }
            TxnLog::Verify { files } => {
                Scan { shows_txns: false, since: None, changes: None, code: 0 }.files(files)
            }
            TxnLog::Repair { file, data_dir } => match repair(file, data_dir.as_deref()) {
                Err(why) => refuse(exit::FAILED, &format!("{why}; nothing was changed")),
                Ok(Repaired { last, original, mark }) => {
                    let last = last.map_or("there is no txn left in the log".into(), |zxid| {
                        format!("its last txn is {zxid}")
                    });
                    out(&format!(
                        "cut {}: {last}\nthe uncut file is {}\nTxns may be missing, so the marker file {} keeps the \
                         server from serving. If the ensemble has a leader, the server copies the leader's \
                         database. To accept the loss instead, remove the marker file.\n",
                        file.display(),
                        original.display(),
                        mark.display()
                    ));
                    0
                }
            },
        }
    }
}

/// One pass over txn logs.
struct Scan {
    shows_txns: bool,
    /// Milliseconds since 1970.
    since: Option<i64>,
    changes: Option<SubtreeChanges>,
    code: u8,
}

impl Scan {
    /// Reads log files, backups and data directories.
    fn files(mut self, files: &[PathBuf]) -> u8 {
        for file in files {
            let name = file.display().to_string();
            let history = match File::open(file) {
                _ if file.is_dir() => History::of_directory(file, None),
                Ok(archive) if is_backup(file) => History::of_backup(BufReader::new(archive)),
                _ => {
                    self.log(file, &name, false);
                    continue;
                }
            };
            match history {
                Ok(history) if history.logs().is_empty() && file.is_dir() => {
                    self.code = refuse(
                        exit::FAILED,
                        &format!("{name} has no txn logs; name the server's dataLogDir"),
                    );
                }
                Ok(history) => self.history(&history, &format!("{name}: "), false),
                Err(why) => self.code = refuse(exit::FAILED, &format!("{name}: {why}")),
            }
        }
        self.end()
    }

    /// The last log of a running server may end within a record.
    fn history(&mut self, history: &History<'_>, prefix: &str, is_running: bool) {
        let logs = history.logs();
        for (at, log) in logs.iter().enumerate() {
            self.log(
                log.path.as_ref(),
                &format!("{prefix}{}", log.name()),
                is_running && at + 1 == logs.len(),
            );
        }
    }

    /// Shows the txns of a log if that is wanted, and says whether it is whole.
    fn log(&mut self, file: &Path, name: &str, may_be_torn: bool) {
        let (mut count, mut first, mut last, mut lines) = (0_u64, None, None, Lines::default());
        let end = txn_log_file::scan(file, |record| {
            count += 1;
            first.get_or_insert(record.header.zxid);
            last = Some(record.header.zxid);
            if self.shows_txns
                && lines.is_read()
                && self.since.is_none_or(|since| record.header.time >= since)
            {
                self.show(&record.header, record.txn, &mut lines);
            }
        });
        lines.flush();
        let end = match end {
            Ok(end) => end,
            Err(why) => return self.code = refuse(exit::FAILED, &format!("{name}: {why}")),
        };
        let range = first.zip(last).map(|(a, b)| format!(", {a} to {b}")).unwrap_or_default();
        match end.map(|end| damage(&end).filter(|_| !may_be_torn || end.follows != Follows::Nothing)) {
            Ok(None) if self.shows_txns => {}
            Ok(None) => out(&format!("{name}: valid; {count} txns{range}\n")),
            Ok(Some(damage)) => {
                self.code = refuse(exit::FAILED, &format!("{name}: {damage}; {count} txns before{range}"))
            }
            Err(why) => self.code = refuse(exit::FAILED, &format!("{name} is not a log file: {why}")),
        }
    }

    fn show(&mut self, header: &TxnHeader, txn: Txn<'_>, lines: &mut Lines) {
        let text = match self.changes.as_mut().map(|changes| changes.add(header, txn)) {
            Some(parts) if parts.is_empty() => return,
            Some(parts) if matches!(txn, Txn::Multi(_) | Txn::CloseSession { .. }) => parts_text(parts),
            _ => txn_text(&txn),
        };
        lines.add(format_args!("{} {}{text}", describe_header(header), header.op.name()));
    }

    fn end(self) -> u8 {
        if let Some(changes) = self.changes {
            out(&changes.summary());
        }
        self.code
    }
}

fn parts_text<'a>(parts: impl IntoIterator<Item = (OpCode, Txn<'a>)>) -> String {
    let parts: Vec<String> =
        parts.into_iter().map(|(op, txn)| format!("{}{}", op.name(), txn_text(&txn))).collect();
    format!(" [{}]", parts.join("; "))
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
        Txn::Multi(multi) => parts_text(multi.iter()),
        Txn::CreateSession { timeout_ms } => format!(" timeout {timeout_ms} ms"),
        Txn::CloseSession { paths } => {
            paths.iter().flat_map(|paths| paths.iter()).map(|path| format!(" {path}")).collect()
        }
        Txn::Error { err } => format!(" {err}"),
    }
}
