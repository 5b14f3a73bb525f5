//! `zkctl txnlog`: reads and repairs txn log files.

use super::prelude::*;
use super::snapshot::load;
use zkctl_ops::files::txn_log_file::{self, Repaired, damage, describe_header, repair};
use zkctl_proto::wire::txn::{CreateKind, Txn};

/// Show, check or repair txn log files
#[derive(Parser)]
#[command(name = "txnlog", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl txnlog dump txlog/version-2/log.100000001
  zkctl txnlog verify txlog/version-2/log.*
  zkctl txnlog repair txlog/version-2/log.100000001 --data-dir data

A zkctl server with other voters repairs its log by itself. `repair` is for all
others. It cuts the log after the last intact txn and keeps a copy of the file.
What was acknowledged after that txn is missing.")]
pub(super) enum TxnLog {
    /// Show every txn
    Dump {
        /// The log files
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Find corruption
    Verify {
        /// The log files
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Cut a corrupt log after its last intact txn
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
            TxnLog::Dump { files } => each_log(files, true),
            TxnLog::Verify { files } => each_log(files, false),
            TxnLog::Repair { file, data_dir } => match repair(file, data_dir.as_deref()) {
                Err(why) => refuse(exit::FAILED, &format!("{why}; nothing was changed")),
                Ok(Repaired { last, original, mark }) => {
                    let last = last.map_or("there is no txn left in it".into(), |zxid| {
                        format!("its last txn is {zxid}")
                    });
                    out(&format!(
                        "cut {}: {last}\nthe uncut file is {}\nTxns may be missing, so {} keeps the server from serving. It takes a \
                     leader's database if there is one. To accept the loss, remove that file.\n",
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
