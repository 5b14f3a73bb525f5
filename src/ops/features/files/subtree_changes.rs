//! `zkctl txnlog dump --path`: finds the changes of a subtree among txns, and the zxids from which it can be brought back.

use std::collections::BTreeMap;
use std::fmt;

use zkctl_client::subtree::path::relative;
use zkctl_proto::ids::SessionId;
use zkctl_proto::time::time_text;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, Txn, TxnHeader};
use zkctl_proto::zxid::Zxid;

/// A session's deletes count as one deletion while none comes later than this after the one before.
pub(super) const PAUSE_MS: i64 = 60_000;

/// Other deletes within this time before a removal may have been a first attempt at it.
const ATTEMPT_MS: i64 = 600_000;

/// Deletes of one session, without another change of that session between them.
#[derive(Clone, Copy)]
struct Deletion {
    first: TxnHeader,
    last_time: i64,
    znodes: u64,
    /// `SubtreeChanges::writes` at its first step.
    writes_before: u64,
    /// The time of the last delete before its first step.
    earlier_delete: Option<i64>,
}

impl fmt::Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Deletion { first, znodes, .. } = self;
        let (plural, time) = (if *znodes == 1 { "" } else { "s" }, time_text(first.time));
        let (session, before) = (first.session.0, before(first.zxid));
        write!(f, "{znodes} znode{plural} by session {session:#x} at {time}; the preceding zxid is {before}")
    }
}

/// A deletion that ends with the top of the subtree.
#[derive(Clone, Copy)]
pub struct Removal {
    deletion: Deletion,
    last: Zxid,
    /// The txns that wrote to the subtree meanwhile.
    writes: u64,
    /// The largest deletion since, which has left the top.
    later: Option<Deletion>,
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.deletion.fmt(f)
    }
}

impl Removal {
    pub fn session(&self) -> SessionId {
        self.deletion.first.session
    }

    /// The moment before its first step.
    pub(crate) fn before(&self) -> Zxid {
        before(self.deletion.first.zxid)
    }

    /// Whether txns before `time` could move the beginning of the deletion, or add a doubt.
    pub(crate) fn depends_on_txns_before(&self, time: i64) -> bool {
        let Deletion { first, writes_before, .. } = self.deletion;
        first.time - time <= ATTEMPT_MS || first.op == OpCode::DeleteContainer && writes_before == 0
    }

    /// Why the subtree of that moment may not be the wanted one.
    pub fn doubts(&self) -> impl Iterator<Item = String> {
        let advice = "`zkctl txnlog dump --path` lists all changes, and --to-zxid or --to-time chooses another point in time";
        let Deletion { first, earlier_delete, .. } = self.deletion;
        let writes = (self.writes > 0).then(|| {
            format!("other sessions wrote to the subtree during the deletion, in {} of the txns; those writes are not recovered", self.writes)
        });
        let earlier = earlier_delete.filter(|time| first.time - time <= ATTEMPT_MS).map(|time| {
            format!(
                "znodes of the subtree were also deleted shortly before this deletion (most recently at {}); those \
                 znodes are recovered only if they had been re-created before this deletion",
                time_text(time)
            )
        });
        let later = self.later.map(|later| {
            format!(
                "the subtree was created again afterwards, and a later deletion may have stopped half way: {later}"
            )
        });
        later.into_iter().chain(writes).chain(earlier).map(move |doubt| format!("{doubt}. {advice}"))
    }
}

pub struct SubtreeChanges {
    top: String,
    first: Option<Zxid>,
    txns: u64,
    /// By session.
    open: BTreeMap<i64, Deletion>,
    largest: Option<Deletion>,
    /// The deletion with the last delete, and `writes` at that time.
    latest: Option<(Deletion, u64)>,
    /// The txns that create or change znodes, except ephemerals' creation.
    writes: u64,
    removal: Option<Removal>,
}

/// The zxid that `--to-zxid` takes for the moment before a txn.
pub(crate) fn before(zxid: Zxid) -> Zxid {
    Zxid(zxid.0.saturating_sub(1))
}

/// The parts of a txn that change the subtree at `top`. A closed session counts for its ephemerals.
pub(crate) fn changes_of<'a>(top: &str, header: &TxnHeader, txn: Txn<'a>) -> Vec<(OpCode, Txn<'a>)> {
    let mut parts: Vec<(OpCode, Txn<'a>)> = match txn {
        Txn::Multi(multi) if multi.failed() => Vec::new(),
        Txn::Multi(multi) => multi.iter().collect(),
        Txn::CloseSession { paths: Some(paths) } => {
            paths.iter().map(|path| (OpCode::Delete, Txn::Delete { path })).collect()
        }
        other => vec![(header.op, other)],
    };
    parts.retain(|(_, part)| {
        let path = match part {
            Txn::Create(create) => create.path,
            Txn::Delete { path } | Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => path,
            _ => return false,
        };
        relative(top, path).is_some()
    });
    parts
}

/// What one txn does to the subtree, as far as deletions are concerned.
#[derive(Clone, Copy)]
pub(crate) struct TxnEffect {
    header: TxnHeader,
    /// The number of deleted znodes.
    znodes: u64,
    /// Whether it creates or changes znodes, except ephemerals' creation.
    writes: bool,
    deletes_top: bool,
}

impl TxnEffect {
    /// `None` if the txn does not count. `parts` are its changes of the subtree.
    fn of(top: &str, header: &TxnHeader, parts: &[(OpCode, Txn<'_>)]) -> Option<TxnEffect> {
        let is_write = |part: &Txn<'_>| match part {
            Txn::Create(create) => create.kind != CreateKind::Plain { ephemeral: true },
            other => !matches!(other, Txn::Delete { .. }),
        };
        (!parts.is_empty() && header.op != OpCode::CloseSession).then(|| TxnEffect {
            header: *header,
            znodes: parts.iter().filter(|(_, part)| matches!(part, Txn::Delete { .. })).count() as u64,
            writes: parts.iter().any(|(_, part)| is_write(part)),
            deletes_top: parts.iter().any(|(_, part)| matches!(part, Txn::Delete { path } if *path == top)),
        })
    }
}

/// Finds the last removal of a subtree's top in txn logs that are read from the newest to the oldest.
pub(crate) struct RemovalSearch<'a> {
    top: &'a str,
    /// The steps of the log with the removal, and of the older logs so far.
    steps: Vec<TxnEffect>,
    /// The largest deletion in the logs after that one.
    later: Option<Deletion>,
}

impl<'a> RemovalSearch<'a> {
    pub(crate) fn new(top: &'a str) -> RemovalSearch<'a> {
        RemovalSearch { top, steps: Vec::new(), later: None }
    }

    pub(crate) fn step(&self, header: &TxnHeader, txn: Txn<'_>) -> Option<TxnEffect> {
        TxnEffect::of(self.top, header, &changes_of(self.top, header, txn))
    }

    /// Takes the steps of the next older log. Returns the removal as the logs so far show it.
    pub(crate) fn prepend(&mut self, mut steps: Vec<TxnEffect>) -> Option<Removal> {
        steps.append(&mut self.steps);
        let mut changes = SubtreeChanges::new(self.top);
        steps.iter().for_each(|step| changes.count(*step));
        let with_later =
            |other: Option<Deletion>| other.into_iter().chain(self.later).max_by_key(|it| it.znodes);
        let Some(removal) = changes.removal else {
            self.later = with_later(changes.largest);
            return None;
        };
        let later = with_later(removal.later);
        self.steps = steps;
        Some(Removal { later, ..removal })
    }
}

impl SubtreeChanges {
    pub fn new(top: &str) -> SubtreeChanges {
        let (first, txns, open, largest, latest, writes, removal) = Default::default();
        SubtreeChanges { top: top.into(), first, txns, open, largest, latest, writes, removal }
    }

    /// Takes the next txn, and returns its parts that change the subtree. A closed session counts for its ephemerals.
    pub fn add<'a>(&mut self, header: &TxnHeader, txn: Txn<'a>) -> Vec<(OpCode, Txn<'a>)> {
        let parts = changes_of(&self.top, header, txn);
        if !parts.is_empty() {
            self.first.get_or_insert(header.zxid);
            self.txns += 1;
        }
        if let Some(step) = TxnEffect::of(&self.top, header, &parts) {
            self.count(step);
        }
        parts
    }

    fn count(&mut self, TxnEffect { header, znodes, writes, deletes_top }: TxnEffect) {
        let earlier = match header.op {
            // The servers delete a container or TTL znode some time after a client has deleted its children.
            OpCode::DeleteContainer => {
                self.latest.filter(|(_, writes)| *writes == self.writes).map(|(latest, _)| latest)
            }
            _ => self.open.remove(&header.session.0).filter(|open| header.time - open.last_time <= PAUSE_MS),
        };
        self.writes += u64::from(writes && !deletes_top);
        // A multi that also writes, such as one that moves an item of a queue, is no step of a deletion.
        if znodes == 0 || (writes && !deletes_top) {
            return;
        }
        let earlier_delete = self.latest.map(|(latest, _)| latest.last_time);
        let new =
            Deletion { first: header, last_time: 0, znodes: 0, writes_before: self.writes, earlier_delete };
        let earlier = earlier.unwrap_or(new);
        let deletion = Deletion { last_time: header.time, znodes: earlier.znodes + znodes, ..earlier };
        self.open.insert(deletion.first.session.0, deletion);
        self.latest = Some((deletion, self.writes));
        if self.largest.is_none_or(|largest| largest.znodes <= deletion.znodes) {
            self.largest = Some(deletion);
        }
        if deletes_top {
            self.removal = Some(Removal {
                deletion,
                last: header.zxid,
                writes: self.writes - deletion.writes_before,
                later: None,
            });
            self.open.clear();
        } else if let Some(removal) = &mut self.removal
            && removal.later.is_none_or(|later| later.znodes <= deletion.znodes)
        {
            removal.later = Some(deletion);
        }
    }

    /// The lines that follow the txns.
    pub fn summary(&self) -> String {
        let Some(first) = self.first else { return format!("no txn changes {}\n", self.top) };
        let txns = if self.txns == 1 { "1 txn changes".into() } else { format!("{} txns change", self.txns) };
        let mut text =
            format!("{txns} {}; the zxid before the first change is {}\n", self.top, before(first));
        if let Some(Removal { last, .. }) = self.removal {
            text +=
                &format!("{} itself was last deleted by txn {last}, as part of this deletion:\n", self.top);
        }
        if let Some(largest) = self.largest {
            let shown = self.removal.map_or(largest, |removal| removal.deletion);
            let label = if shown.first.zxid == largest.first.zxid { "largest deletion" } else { "deletion" };
            text += &format!("{label}: {shown}\n");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each txn has its session and second. Session 0 is the servers'.
    fn with_headers<'a>(txns: &[(i64, i64, Txn<'a>)]) -> impl Iterator<Item = (TxnHeader, Txn<'a>)> {
        (1..).zip(txns).map(|(zxid, &(session, seconds, txn))| {
            let op = match txn {
                Txn::SetData { .. } => OpCode::SetData,
                _ if session == 0 => OpCode::DeleteContainer,
                _ => OpCode::Delete,
            };
            let header = TxnHeader {
                session: SessionId(session),
                cxid: 0,
                zxid: Zxid(zxid),
                time: seconds * 1000,
                op,
            };
            (header, txn)
        })
    }

    fn changes(txns: &[(i64, i64, Txn<'_>)]) -> SubtreeChanges {
        let mut changes = SubtreeChanges::new("/a");
        with_headers(txns).for_each(|(header, txn)| _ = changes.add(&header, txn));
        changes
    }

    #[test]
    fn the_last_removal_of_the_top_counts_whatever_its_size() {
        let set = Txn::SetData { path: "/a", data: None, version: 1 };
        let [top, child] = ["/a", "/a/1"].map(|path| Txn::Delete { path });
        for (txns, before, doubts) in [
            (
                &[(1, 0, child), (1, 0, child), (1, 0, child), (1, 1, set), (2, 700, child), (2, 700, top)][..],
                4,
                0,
            ),
            (&[(1, 0, child), (1, 0, child), (1, 0, top), (2, 0, set), (1, 1, top)], 4, 1),
            (&[(1, 0, set), (1, 0, child), (2, 0, set), (1, 1, top)], 1, 1),
            (&[(1, 0, set), (1, 0, child), (0, 70, child), (0, 140, top)], 1, 0),
            (&[(1, 0, child), (1, 0, set), (0, 900, top)], 2, 0),
        ] {
            let changes = changes(txns);
            let removal = changes.removal.unwrap();
            assert_eq!((removal.before(), removal.doubts().count()), (Zxid(before), doubts), "{txns:?}");
            assert!(changes.summary().ends_with(&format!("the preceding zxid is {before:#x}\n")));
        }
    }

    #[test]
    fn a_later_deletion_that_left_the_top_puts_the_removal_in_doubt() {
        let [top, child] = ["/a", "/a/1"].map(|path| Txn::Delete { path });
        let changes = changes(&[(1, 0, child), (1, 0, top), (2, 9000, child), (2, 9000, child)]);
        let doubts: Vec<String> = changes.removal.unwrap().doubts().collect();
        assert!(
            matches!(&doubts[..], [doubt] if doubt.contains("may have stopped half way: 2 znodes")),
            "{doubts:?}"
        );
    }

    #[test]
    fn a_search_from_the_newest_log_back_finds_the_same_removal() {
        let set = Txn::SetData { path: "/a", data: None, version: 1 };
        let [top, child] = ["/a", "/a/1"].map(|path| Txn::Delete { path });
        let txns =
            [(3, 0, top), (2, 1, child), (1, 2, child), (2, 2, set), (1, 3, top), (2, 4, set), (2, 5, child)];
        let shown = |removal: Removal| (removal.to_string(), removal.doubts().collect::<Vec<_>>());
        let expected = shown(changes(&txns).removal.unwrap());
        assert_eq!(expected.1.len(), 3);
        for txns_per_log in 1..=txns.len() {
            let mut search = RemovalSearch::new("/a");
            let steps: Vec<TxnEffect> =
                with_headers(&txns).filter_map(|(header, txn)| search.step(&header, txn)).collect();
            let found = steps.chunks(txns_per_log).rev().fold(None, |_, log| search.prepend(log.to_vec()));
            assert_eq!(shown(found.unwrap()), expected, "{txns_per_log}");
        }
    }

    #[test]
    fn a_multi_that_also_writes_is_no_part_of_a_deletion() {
        let [top, child] = ["/a", "/a/1"].map(|path| (OpCode::Delete, Txn::Delete { path }));
        let set = (OpCode::SetData, Txn::SetData { path: "/a", data: None, version: 1 });
        // The multi comes from the deleting session, or from another one.
        for (session, before, writes) in [(1, 2, 0), (2, 0, 1)] {
            let mut changes = SubtreeChanges::new("/a");
            for (zxid, (session, parts)) in
                (1..).zip([(1, &[child][..]), (session, &[child, set]), (1, &[top])])
            {
                let header = TxnHeader {
                    session: SessionId(session),
                    cxid: 0,
                    zxid: Zxid(zxid),
                    time: 0,
                    op: OpCode::Multi,
                };
                changes.count(TxnEffect::of("/a", &header, parts).unwrap());
            }
            let removal = changes.removal.unwrap();
            assert_eq!((removal.before(), removal.writes), (Zxid(before), writes));
        }
    }

    #[test]
    fn a_deletion_is_one_session_s_and_outlasts_the_changes_of_others() {
        let set = Txn::SetData { path: "/a", data: None, version: 1 };
        let delete = |path| Txn::Delete { path };
        let txns = [
            (1, 0, delete("/ab")),
            (1, 0, delete("/a/old")),
            (1, 70, delete("/a/1")),
            (2, 70, delete("/a/lock")),
            (2, 70, set),
            (1, 71, delete("/a/2")),
            (2, 71, delete("/a/lock")),
        ];
        let summary = "6 txns change /a; the zxid before the first change is 0x1\n\
                       largest deletion: 2 znodes by session 0x1 at 1970-01-01T00:01:10Z; the preceding zxid is 0x2\n";
        assert_eq!(changes(&txns).summary(), summary);
    }
}
