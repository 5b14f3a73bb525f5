//! Apache ZooKeeper's metrics by namespace, which is the first name of a path (`zkctl.metrics.namespaces`).
//!
//! The sizes are Apache's: data in bytes, and paths and names in UTF-16 units. Every server counts every write that it applies.

use super::distribution::{Distribution, bucket};
use super::stats::Latencies;
use crate::tree::Gap;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::jute::{Error, Reader};
use zkctl_proto::wire::keeper::{ListRequest, Operation, Operations};
use zkctl_proto::wire::measure::{KeyedMeasure, Value};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, Stat};
use zkctl_proto::wire::request::decode_path;
use zkctl_proto::wire::txn::Txn;

/// A thread counts the reads of this many namespaces between two collections of its notes.
const PENDING_MAX: usize = 1 << 16;
/// Longer names have no metrics.
const NAME_BYTES_MAX: usize = 256;

fn namespace(path: &str) -> Option<&str> {
    path.split('/').nth(1).filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()))
}

fn java_length(text: &str) -> usize {
    if text.is_ascii() { text.len() } else { text.encode_utf16().count() }
}

/// A `Distribution` takes sizes in thousandths.
fn size(path: &str, bytes: usize) -> u64 {
    (java_length(path) + bytes) as u64 * 1000
}

/// Skips what follows the names in the result of one of ClickHouse Keeper's lists.
fn skip_rest_of_list(list: &ListRequest<'_>, result: &mut Reader<'_>, gaps: &[Gap]) -> Result<(), Error> {
    result.take(Stat::LEN)?;
    if list.details.is_none() {
        return Ok(());
    }
    let copied_entries = |result: &mut Reader<'_>| {
        let count = result.i32()?;
        let is_gap = gaps.binary_search_by_key(&result.position(), |gap| gap.at).is_ok();
        Ok(if is_gap { 0 } else { count as usize })
    };
    let stats = copied_entries(result)?;
    result.take(stats * Stat::LEN)?;
    (0..copied_entries(result)?).try_for_each(|_| result.buffer().map(drop))
}

/// The sizes of the reads that one thread has answered, by namespace and bucket.
#[derive(Debug, Default)]
pub(super) struct NamespaceReads(BTreeMap<Box<str>, BTreeMap<usize, Latencies>>);

impl NamespaceReads {
    /// Counts a read by its request's body and its answer's frame. Reads that fail do not count.
    pub(super) fn add(&mut self, op: OpCode, body: &[u8], (buffer, from): (&[u8], usize), gaps: &[Gap]) {
        let mut answer = Reader::new(buffer);
        // A request that cannot be decoded has failed.
        let _ = answer.take(from).and_then(|_| self.add_frame(op, body, &mut answer, gaps));
    }

    fn add_frame(
        &mut self,
        op: OpCode,
        body: &[u8],
        answer: &mut Reader<'_>,
        gaps: &[Gap],
    ) -> Result<(), Error> {
        use OpCode::{Exists, GetChildren, GetChildren2, GetData, MultiRead};
        if !matches!(op, Exists | GetChildren | GetChildren2 | GetData | MultiRead) {
            return Ok(());
        }
        answer.i32()?;
        if !ReplyHeader::read(answer)?.err.is_ok() {
            return Ok(());
        }
        if op != MultiRead {
            return self.add_result(op, decode_path(body)?, answer, gaps);
        }
        for operation in Operations::new(body) {
            let operation = operation?;
            let (kind, _is_last, error) = (answer.i32()?, answer.bool()?, answer.i32()?);
            if error != 0 {
                // Only Apache's form repeats the error.
                answer.take(if kind == OpCode::Error.wire() { 4 } else { 0 })?;
            } else if let Operation::Exists(get) = operation {
                self.add_result(Exists, get.path, answer, gaps)?;
                answer.take(Stat::LEN)?;
            } else {
                self.add_result(operation.as_plain().op(), operation.path(), answer, gaps)?;
                if let Operation::List(list) = operation {
                    skip_rest_of_list(&list, answer, gaps)?;
                }
            }
        }
        Ok(())
    }

    fn add_result(
        &mut self,
        op: OpCode,
        path: &str,
        result: &mut Reader<'_>,
        gaps: &[Gap],
    ) -> Result<(), Error> {
        // A gap follows the length of its data or list.
        let gap = gaps.binary_search_by_key(&(result.position() + 4), |gap| gap.at).ok();
        let bytes = match (op, gap.map(|found| gaps[found].len)) {
            (OpCode::Exists, _) => 0,
            (OpCode::GetData, Some(len)) => result.take(4 + Stat::LEN).map(|_| len)?,
            (OpCode::GetData, None) => (result.buffer()?.map_or(0, <[u8]>::len), result.take(Stat::LEN)?).0,
            (_, Some(len)) => len - 4 * result.i32()? as usize,
            (_, None) => result.strings()?.iter().map(java_length).sum(),
        };
        let Some(name) = namespace(path) else { return Ok(()) };
        let size = size(path, bytes + Stat::LEN);
        let add = |buckets: &mut BTreeMap<usize, Latencies>| {
            buckets.entry(bucket(size)).or_default().add(1, size, size, size);
        };
        if let Some(buckets) = self.0.get_mut(name) {
            add(buckets);
        } else if self.0.len() < PENDING_MAX {
            add(self.0.entry(name.into()).or_default());
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Namespace {
    reads: Distribution,
    writes: Distribution,
    quota_errors: u64,
}

/// The metrics of the first `most` namespaces that are used. One whose znode is deleted gives up its place to a new one.
#[derive(Debug)]
pub(crate) struct Namespaces {
    most: usize,
    all: BTreeMap<Box<str>, Box<Namespace>>,
    deleted: BTreeSet<Box<str>>,
    /// The time of the event that is being handled, in microseconds.
    pub(super) now: u64,
}

impl Namespaces {
    pub(super) fn new(most: usize) -> Namespaces {
        Namespaces { most, all: BTreeMap::new(), deleted: BTreeSet::new(), now: 0 }
    }

    pub(super) fn reset(&mut self) {
        *self = Namespaces::new(self.most);
    }

    fn of(&mut self, name: &str) -> Option<&mut Namespace> {
        if !self.all.contains_key(name) {
            if self.all.len() >= self.most {
                self.all.remove(&self.deleted.pop_first()?);
            }
            self.all.insert(name.into(), Box::default());
        }
        self.all.get_mut(name).map(|namespace| &mut **namespace)
    }

    pub(super) fn add_reads(&mut self, reads: NamespaceReads) {
        let now = self.now;
        for (name, buckets) in reads.0 {
            let Some(namespace) = self.of(&name) else { continue };
            for sizes in buckets.values() {
                namespace.reads.add(now, sizes.count, sizes.sum, sizes.min, sizes.max);
            }
        }
    }

    /// Counts a txn that has succeeded, except for the ephemerals that it deletes.
    pub(crate) fn on_txn(&mut self, txn: &Txn<'_>) {
        match txn {
            Txn::Create(create) => self.on_write(create.path, create.data),
            Txn::SetData { path, data, .. } => self.on_write(path, *data),
            Txn::Delete { path } => self.on_deleted(path),
            Txn::Multi(multi) => multi.iter().for_each(|(_, txn)| self.on_txn(&txn)),
            _ => {}
        }
    }

    pub(crate) fn on_deleted(&mut self, path: &str) {
        self.on_write(path, None);
        if let Some(name) = path.get(1..).filter(|name| self.all.contains_key(*name)) {
            self.deleted.insert(name.into());
        }
    }

    fn on_write(&mut self, path: &str, data: Option<&[u8]>) {
        let (Some(name), now) = (namespace(path), self.now) else { return };
        self.deleted.remove(name);
        if let Some(namespace) = self.of(name) {
            namespace.writes.record(now, size(path, data.map_or(0, <[u8]>::len)));
        }
    }

    /// Counts a write that is refused by the quota of `path`.
    pub(crate) fn on_quota_error(&mut self, path: &str) {
        if let Some(namespace) = namespace(path).and_then(|name| self.of(name)) {
            namespace.quota_errors += 1;
        }
    }

    pub(super) fn measures(&self, now: u64) -> Vec<KeyedMeasure> {
        let summary = |sizes: &Distribution| {
            let mut summary = sizes.summary(now, false);
            summary.quantiles = summary.quantiles.map(f64::floor);
            (summary.count > 0).then_some(Value::Summary(summary))
        };
        let measure = |name, kind, value: &dyn Fn(&Namespace) -> Option<Value>| {
            let values = self.all.iter().filter_map(|(key, all)| Some((key.to_string(), value(all)?)));
            KeyedMeasure { name, kind, values: values.collect() }
        };
        vec![
            measure("read_per_namespace", "summary", &|all| summary(&all.reads)),
            measure("write_per_namespace", "summary", &|all| summary(&all.writes)),
            measure("quota_exceeded_error_per_namespace", "counter", &|all| {
                (all.quota_errors > 0).then_some(Value::Counter(all.quota_errors))
            }),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_deleted_namespace_makes_room_for_another() {
        let mut namespaces = Namespaces::new(2);
        let names = |namespaces: &Namespaces| namespaces.all.keys().cloned().collect::<Vec<_>>().join(" ");
        ["/", "/a", "/b/x", "/c"].iter().for_each(|path| namespaces.on_write(path, None));
        namespaces.on_deleted("/b/x");
        namespaces.on_deleted("/a");
        namespaces.on_write("/a", None);
        namespaces.on_write("/c", None);
        assert_eq!(names(&namespaces), "a b");
        namespaces.on_deleted("/b");
        assert_eq!(names(&namespaces), "a b");
        ["/c", "/d"].iter().for_each(|path| namespaces.on_write(path, None));
        assert_eq!(names(&namespaces), "a c");
    }
}
