//! Sorts more entries than fit into memory: sorted runs go to temporary files, and are merged as they are read.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _, Write as _};

use snap::read::FrameDecoder;
use snap::write::FrameEncoder;

/// The memory for the entries of a run.
const RUN_BYTES: usize = if cfg!(test) { 1 << 10 } else { 32 << 20 };
/// What an entry takes beside its bytes.
const ENTRY_OVERHEAD: usize = 96;
/// Each run keeps a file open. So after this number of them, the next ones are longer.
const RUNS_OF_ONE_LENGTH: usize = 32;

/// An order of paths.
pub type Order = fn(&str, &str) -> Ordering;

pub(super) struct Entry {
    pub(super) path: String,
    /// Of two entries with the same path, the one with the shorter value is first.
    pub(super) value: Vec<u8>,
}

impl Entry {
    fn compare(&self, other: &Entry, order: Order) -> Ordering {
        order(&self.path, &other.path).then(self.value.len().cmp(&other.value.len()))
    }
}

type Run = Box<dyn Iterator<Item = io::Result<Entry>> + Send + Sync>;

pub(super) struct Sorter {
    order: Order,
    entries: Vec<Entry>,
    bytes: usize,
    runs: Vec<Run>,
}

fn in_temporary_file(error: io::Error) -> io::Error {
    let dir = std::env::temp_dir();
    io::Error::other(format!(
        "sorting its znodes in {}: {error}; set TMPDIR to another directory",
        dir.display()
    ))
}

impl Sorter {
    pub(super) fn new(order: Order) -> Sorter {
        Sorter { order, entries: Vec::new(), bytes: 0, runs: Vec::new() }
    }

    pub(super) fn push(&mut self, entry: Entry) -> io::Result<()> {
        self.bytes += entry.path.len() + entry.value.len() + ENTRY_OVERHEAD;
        self.entries.push(entry);
        if self.bytes > RUN_BYTES * (1 + self.runs.len() / RUNS_OF_ONE_LENGTH) {
            let run = write_run(self.take_sorted()).map_err(in_temporary_file)?;
            self.runs.push(run);
        }
        Ok(())
    }

    fn take_sorted(&mut self) -> Vec<Entry> {
        self.bytes = 0;
        self.entries.sort_unstable_by(|a, b| a.compare(b, self.order));
        std::mem::take(&mut self.entries)
    }

    pub(super) fn finish(mut self) -> io::Result<Sorted> {
        let last: Run = Box::new(self.take_sorted().into_iter().map(Ok));
        let mut heads = BinaryHeap::new();
        for mut rest in self.runs.into_iter().chain([last]) {
            heads.extend(rest.next().transpose()?.map(|entry| Head { entry, rest, order: self.order }));
        }
        Ok(Sorted { heads })
    }
}

/// The file has no name. It is compressed, since a compressed snapshot may hold far more than the disk does.
fn write_run(entries: Vec<Entry>) -> io::Result<Run> {
    let mut out = FrameEncoder::new(tempfile::tempfile()?);
    for entry in &entries {
        for field in [entry.path.as_bytes(), &entry.value] {
            out.write_all(&field.len().to_le_bytes())?;
            out.write_all(field)?;
        }
    }
    let mut file = out.into_inner().map_err(|error| error.into_error())?;
    file.rewind()?;
    let mut input = BufReader::new(FrameDecoder::new(file));
    Ok(Box::new(std::iter::from_fn(move || read_entry(&mut input).map_err(in_temporary_file).transpose())))
}

fn read_entry(input: &mut BufReader<impl Read>) -> io::Result<Option<Entry>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut field = || {
        let mut len = [0; size_of::<usize>()];
        input.read_exact(&mut len)?;
        let mut bytes = vec![0; usize::from_le_bytes(len)];
        input.read_exact(&mut bytes).map(|()| bytes)
    };
    Ok(Some(Entry { path: String::from_utf8(field()?).map_err(io::Error::other)?, value: field()? }))
}

/// The next entry of a run. The first entry of all is the greatest `Head`.
struct Head {
    entry: Entry,
    rest: Run,
    order: Order,
}

impl Ord for Head {
    fn cmp(&self, other: &Head) -> Ordering {
        other.entry.compare(&self.entry, self.order)
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Head) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head {
    fn eq(&self, other: &Head) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Head {}

pub(super) struct Sorted {
    heads: BinaryHeap<Head>,
}

impl Sorted {
    pub(super) fn next(&mut self) -> io::Result<Option<Entry>> {
        let Some(mut head) = self.heads.peek_mut() else { return Ok(None) };
        Ok(Some(match head.rest.next().transpose()? {
            Some(next) => std::mem::replace(&mut head.entry, next),
            None => std::collections::binary_heap::PeekMut::pop(head).entry,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn entries_of_many_runs_come_in_order(entries in prop::collection::vec(("[a-c/é]{0,4}", 0..300usize), 0..400)) {
            let mut sorter = Sorter::new(str::cmp);
            for (path, len) in &entries {
                sorter.push(Entry { path: path.clone(), value: vec![*len as u8; *len] }).unwrap();
            }
            let (mut sorted, mut expected) = (sorter.finish().unwrap(), entries);
            expected.sort();
            for (path, len) in expected {
                let entry = sorted.next().unwrap().unwrap();
                prop_assert_eq!((entry.path, entry.value), (path, vec![len as u8; len]));
            }
            prop_assert!(sorted.next().unwrap().is_none());
        }
    }
}
