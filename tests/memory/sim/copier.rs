//! A program like tar, rsync or cp, which copies a server's directories piece by piece while the server writes.

use harness::memory::disk::SimDisk;
use std::collections::{BTreeMap, VecDeque};
use zkctl_core::storage::{Dir, Disk, FileRef};
use zkctl_proto::prng::Prng;

pub(crate) type Files = BTreeMap<FileRef, Vec<u8>>;

#[derive(Clone, Copy, Debug)]
enum Order {
    Names,
    ReversedNames,
    Shuffled,
}

pub(crate) struct Copier {
    prng: Prng,
    order: Order,
    /// Bytes that one read takes.
    chunk: usize,
    unlisted: Vec<Dir>,
    /// The files that were listed, and are not open yet.
    queue: VecDeque<FileRef>,
    /// The file that is being read, and its identity.
    open: Option<(FileRef, u128)>,
    next_at: u64,
    pub(crate) files: Files,
}

impl Copier {
    pub(crate) fn new(mut prng: Prng, now: u64) -> Copier {
        let order =
            [Order::Names, Order::Names, Order::ReversedNames, Order::Shuffled][prng.below(4) as usize];
        let chunk = [512, 4096, 1 << 20][prng.below(3) as usize];
        let unlisted = if prng.chance(1, 2) { vec![Dir::Data, Dir::Log] } else { vec![Dir::Log, Dir::Data] };
        let next_at = now + prng.below(800);
        Copier {
            prng,
            order,
            chunk,
            unlisted,
            queue: VecDeque::new(),
            open: None,
            next_at,
            files: Files::new(),
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.unlisted.is_empty() && self.queue.is_empty() && self.open.is_none()
    }

    /// Does what is due by `now`.
    pub(crate) fn advance(&mut self, disk: &mut SimDisk, now: u64) {
        while !self.is_done() && self.next_at <= now {
            let pause = if let Some((file, identity)) = self.open.take() {
                self.read(disk, file, identity)
            } else if let Some(file) = self.queue.pop_front() {
                self.open = disk.file_identity(&file).map(|identity| (file, identity));
                self.open.iter().for_each(|(file, _)| drop(self.files.insert(file.clone(), Vec::new())));
                0
            } else {
                self.list(disk);
                0
            };
            self.next_at = now + pause;
        }
    }

    fn list(&mut self, disk: &mut SimDisk) {
        let Some(dir) = self.unlisted.pop() else { return };
        let mut names = disk.list(dir).unwrap();
        match self.order {
            Order::Names => {}
            Order::ReversedNames => names.reverse(),
            Order::Shuffled => {
                for last in (1..names.len()).rev() {
                    names.swap(last, self.prng.below(last as u64 + 1) as usize);
                }
            }
        }
        self.queue = names.into_iter().map(|name| FileRef { dir, name }).collect();
    }

    /// Reads the next chunk of an open file. Returns the pause that follows, in milliseconds.
    fn read(&mut self, disk: &SimDisk, file: FileRef, identity: u128) -> u64 {
        let (content, copied) = (disk.content(identity), self.files.get_mut(&file).unwrap());
        let rest = content.get(copied.len()..).unwrap_or_default();
        copied.extend(&rest[..rest.len().min(self.chunk)]);
        if rest.len() > self.chunk {
            self.open = Some((file, identity));
            return if self.prng.chance(1, 8) { self.prng.below(100) } else { 0 };
        }
        // The long pause stands for large logs. The durable mark is written once a second.
        let is_last_log = file.name.starts_with("log.")
            && self.queue.front().is_some_and(|next| !next.name.starts_with("log."));
        if is_last_log || self.prng.chance(1, 30) { self.prng.between(300, 1500) } else { self.prng.below(5) }
    }
}
