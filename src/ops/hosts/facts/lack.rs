//! What a node's database lacks, if its server cannot vote with it.

use super::NodeView;
use crate::hosts::agent::Storage;

/// Why a server cannot vote until it has taken a leader's database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lack {
    /// It has no database, and nothing shows that it ever had one.
    NeverHadOne,
    DataDirectory,
    LogDirectory,
    /// Its logs are not those of its snapshots. The server refuses to start.
    Mismatch,
    Incomplete,
    /// It was put back from a copy of its files. The server also votes once every voter has shown its database.
    Copy,
    HalfRestored,
}

impl Lack {
    /// `None` if the node has a complete database, or its facts are unknown.
    pub(crate) fn of(view: &NodeView) -> Option<Lack> {
        let facts = view.facts.as_ref().ok()?;
        if view.is_half_restored() {
            return Some(Lack::HalfRestored);
        }
        let Some(storage @ Storage { data, txlog, .. }) = view.storage() else {
            return (!view.is_deployed() && !facts.has_data).then_some(Lack::NeverHadOne);
        };
        let has_database = data.has_snapshot || data.has_txns || data.has_epoch();
        if !has_database {
            // `deploy` writes the node file after myid and the marks.
            let is_gone = facts.node_file.is_some()
                && (!data.has_files || (facts.my_id.is_none() && data.owner.is_none()));
            return Some(if is_gone || txlog.has_txns { Lack::DataDirectory } else { Lack::NeverHadOne });
        }
        if !storage.belongs_together() {
            return Some(Lack::Mismatch);
        }
        if data.awaits_log {
            // Without the other mark, the operator has accepted the loss.
            return (data.is_untrusted && txlog.database.is_none()).then_some(Lack::LogDirectory);
        }
        if data.is_untrusted {
            return Some(if data.is_copy { Lack::Copy } else { Lack::Incomplete });
        }
        (data.database.is_some() && txlog.database.is_none() && !txlog.has_txns).then_some(Lack::LogDirectory)
    }

    /// Whether files are missing that the node has had.
    pub(crate) fn is_loss(self) -> bool {
        !matches!(self, Lack::NeverHadOne | Lack::HalfRestored)
    }

    pub(crate) fn describe(self, view: &NodeView) -> String {
        let (data, txlog) = (&view.node.paths.data, &view.node.paths.txlog);
        match self {
            Lack::NeverHadOne => format!("{data} holds no database"),
            Lack::DataDirectory => format!("its database in {data} is gone"),
            Lack::LogDirectory => format!("its txn logs in {txlog} are missing"),
            Lack::Mismatch => format!("the txn logs in {txlog} do not belong to the database in {data}"),
            Lack::Incomplete => {
                format!("its database is incomplete ({data}/version-2/zkctl.untrusted says why)")
            }
            Lack::Copy => "its database is a copy that may lack the server's last writes".to_owned(),
            Lack::HalfRestored => "a restore was interrupted there".to_owned(),
        }
    }
}
