//! Reads the txn logs of a history one at a time, and notes which txns they lack.

use std::collections::BTreeSet;

use super::history::{History, first_zxid};
use super::source::Listed;
use crate::features::files::txn_log_file;
use zkctl_proto::format::txn_log::Follows;
use zkctl_proto::wire::txn::{TxnHeader, TxnRecord};
use zkctl_proto::zxid::Zxid;

pub(super) struct Scan<'h, 'a> {
    history: &'h History<'a>,
    newest_log: Option<Zxid>,
    /// The zxids of snapshots that were in no log so far. A server has no log of the txns before a snapshot from its leader.
    unlogged: BTreeSet<Zxid>,
    last: Option<Zxid>,
    /// The newest corruption: the txn before it, and its description.
    corrupt: Option<(Option<Zxid>, String)>,
}

impl<'h, 'a> Scan<'h, 'a> {
    pub(super) fn new(history: &'h History<'a>) -> Scan<'h, 'a> {
        let newest_log = history.logs().last().and_then(|log| first_zxid(log));
        Scan { history, newest_log, unlogged: history.snapshots().collect(), last: None, corrupt: None }
    }

    /// Calls `each` for the txns of a log. Returns the first txn.
    pub(super) async fn read(
        &mut self,
        log: &Listed,
        mut each: impl FnMut(TxnRecord<'_>),
    ) -> Result<Option<TxnHeader>, String> {
        let file = self.history.local(log).await?;
        let (mut first, mut last) = (None, None);
        let end = txn_log_file::scan(&file, |record| {
            first.get_or_insert(record.header);
            last = Some(record.header.zxid);
            self.unlogged.remove(&record.header.zxid);
            each(record);
        });
        let end = end.map_err(|error| format!("{}: {error}", log.name()))?;
        self.last = self.last.max(last);
        // The last log of a running server may end within a record.
        let end =
            end.ok().filter(|end| first_zxid(log) != self.newest_log || end.follows != Follows::Nothing);
        if let Some(why) = end.as_ref().and_then(txn_log_file::damage) {
            let found = (last.or(first_zxid(log)), format!("{}: {why}", log.name()));
            self.corrupt = self.corrupt.take().max(Some(found));
        }
        Ok(first)
    }

    /// Why the logs that were read do not have every txn after `from`. `newest` is the last txn of the ensemble.
    pub(super) fn gap(&self, from: Zxid, newest: Option<Zxid>) -> Option<String> {
        let missing = self.unlogged.iter().copied().chain(newest.filter(|_| newest > self.last));
        let missing = missing.filter(|zxid| zxid.counter() > 0 && *zxid > from).min();
        let corrupt = self.corrupt.clone().filter(|(after, _)| *after > Some(from));
        missing.map(|zxid| format!("its logs lack txns before zxid {zxid}")).or(corrupt.map(|(_, why)| why))
    }
}
