//! A subtree of a snapshot of any size, sorted by path.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use super::snapshot_file::Difference;
use super::snapshot_scan::{Outline, scan};
use super::sorter::{Entry, Order, Sorted, Sorter};
use zkctl_client::subtree::path::{is_below, order, relative};
use zkctl_client::subtree::{Detail, Mode, Znode};
use zkctl_client::{AclItem, Stat};
use zkctl_proto::format::snapshot::{NodeRecord, StoredStat};
use zkctl_proto::jute::{self, Reader};

/// A znode as a snapshot has it. The root's path is empty.
pub struct StoredZnode {
    pub path: String,
    /// `None` if it is null, or was not asked for.
    pub data: Option<Vec<u8>>,
    pub data_length: i32,
    pub stat: StoredStat,
    acl_id: i64,
    children: i32,
}

pub struct SortedSnapshot {
    pub outline: Outline,
    /// The ACL ids of the znodes above the subtree, by path.
    ancestors: Vec<(String, i64)>,
    /// The entry of a znode follows those that count its children, whose values are only a number.
    entries: Sorted,
}

/// The znodes that were last added, if they have one parent.
#[derive(Default)]
struct Siblings {
    parent: String,
    count: i32,
}

impl Siblings {
    fn add(&mut self, parent: &str, sorter: &mut Sorter) -> io::Result<()> {
        if parent != self.parent {
            std::mem::replace(self, Siblings { parent: parent.to_owned(), count: 0 }).finish(sorter)?;
        }
        self.count += 1;
        Ok(())
    }

    fn finish(self, sorter: &mut Sorter) -> io::Result<()> {
        sorter.push(Entry { path: self.parent, value: self.count.to_be_bytes().into() })
    }
}

impl SortedSnapshot {
    /// Reads the whole file, so that no znode of a corrupt one is used.
    pub fn read(input: impl Read, top: &str, with_data: bool, order: Order) -> io::Result<SortedSnapshot> {
        let (mut sorter, mut siblings, mut ancestors) = (Sorter::new(order), Siblings::default(), Vec::new());
        let outline = scan(input, |znode| {
            let Some(below) = relative(top, znode.path) else {
                if !znode.path.is_empty() && is_below(znode.path, top) {
                    ancestors.push((znode.path.to_owned(), znode.acl_id));
                }
                return Ok(());
            };
            if let Some((parent, _)) = znode.path.rsplit_once('/').filter(|_| !below.is_empty()) {
                siblings.add(parent, &mut sorter)?;
            }
            sorter.push(Entry { path: znode.path.to_owned(), value: encode(&znode, with_data) })
        })?;
        siblings.finish(&mut sorter)?;
        Ok(SortedSnapshot { outline, ancestors, entries: sorter.finish()? })
    }

    pub fn next_znode(&mut self) -> io::Result<Option<StoredZnode>> {
        let mut children = 0;
        while let Some(Entry { path, value }) = self.entries.next()? {
            match value.as_array() {
                Some(count) => children += i32::from_be_bytes(*count),
                None => return decode(path, &value, children).map(Some).map_err(io::Error::other),
            }
        }
        Ok(None)
    }
}

fn encode(znode: &NodeRecord<'_>, with_data: bool) -> Vec<u8> {
    let data = znode.data.filter(|_| with_data);
    let mut value = Vec::with_capacity(16 + StoredStat::LEN + data.map_or(0, <[u8]>::len));
    jute::put_buffer_or_null(&mut value, data);
    jute::put_vec_len(&mut value, znode.data.map_or(0, <[u8]>::len));
    znode.stat.write(&mut value);
    jute::put_i64(&mut value, znode.acl_id);
    value
}

fn decode(path: String, value: &[u8], children: i32) -> Result<StoredZnode, jute::Error> {
    let mut reader = Reader::new(value);
    Ok(StoredZnode {
        path,
        data: reader.buffer()?.map(<[u8]>::to_vec),
        data_length: reader.i32()?,
        stat: StoredStat::read(&mut reader)?,
        acl_id: reader.i64()?,
        children,
    })
}

/// Calls `each` for the znodes that differ between two snapshots, by path.
pub fn compare(
    snapshots: [SortedSnapshot; 2],
    order: Order,
    mut each: impl FnMut(&str, Difference),
) -> io::Result<()> {
    let [mut first, mut second] = snapshots;
    let (mut a, mut b) = (first.next_znode()?, second.next_znode()?);
    while let Some(path) = a.iter().chain(&b).map(|znode| &znode.path).min_by(|x, y| order(x, y)).cloned() {
        let take = |next: &mut Option<StoredZnode>, snapshot: &mut SortedSnapshot| {
            let Some(znode) = next.take_if(|znode| znode.path == path) else { return io::Result::Ok(None) };
            *next = snapshot.next_znode()?;
            // ACL ids differ between servers, so compare the ACLs themselves.
            Ok(Some((
                znode.data.unwrap_or_default(),
                snapshot.outline.acls.get(&znode.acl_id).cloned(),
                znode.stat,
            )))
        };
        if let Some(difference) = Difference::between(take(&mut a, &mut first)?, take(&mut b, &mut second)?) {
            each(&path, difference);
        }
    }
    Ok(())
}

/// A subtree in tree order, with relative paths and the stats that clients would see.
pub struct Subtree {
    snapshot: SortedSnapshot,
    top: String,
    needs_acls: bool,
}

impl Subtree {
    pub fn read(input: impl Read, top: &str, detail: Detail) -> io::Result<Subtree> {
        let snapshot = SortedSnapshot::read(input, top, detail.data, order)?;
        Ok(Subtree { snapshot, top: top.to_owned(), needs_acls: detail.acl })
    }

    pub fn outline(&self) -> &Outline {
        &self.snapshot.outline
    }

    /// The ACLs of the znodes above the subtree, by path.
    pub fn ancestor_acls(&self) -> BTreeMap<String, Arc<[AclItem]>> {
        let with_acl =
            |(path, id): &(String, i64)| Some((path.clone(), self.outline().acls.get(id)?.clone()));
        self.snapshot.ancestors.iter().filter_map(with_acl).collect()
    }

    pub fn next_znode(&mut self) -> io::Result<Option<Znode>> {
        let Some(znode) = self.snapshot.next_znode()? else { return Ok(None) };
        let acl = match self.outline().acls.get(&znode.acl_id) {
            None if self.needs_acls => {
                return Err(io::Error::other(format!("the ACL of {} is only in the txn log", znode.path)));
            }
            acl => acl.cloned().unwrap_or_default(),
        };
        let StoredStat { czxid, mzxid, ctime, mtime, version, cversion, aversion, owner, pzxid } = znode.stat;
        let mode = mode(owner, &self.outline().sessions);
        let stat = Stat {
            czxid,
            mzxid,
            ctime,
            mtime,
            version,
            cversion: cversion.wrapping_mul(2).wrapping_sub(znode.children),
            aversion,
            ephemeral_owner: if mode == Mode::Ephemeral { owner } else { 0 },
            data_length: znode.data_length,
            num_children: znode.children,
            pzxid,
        };
        let path = relative(&self.top, &znode.path).unwrap_or_default().to_owned();
        Ok(Some(Znode { path, data: znode.data, acl, mode, stat, hidden: None }))
    }
}

/// What a stored owner stands for. The sessions of the server with id 255 look like a time to live.
fn mode(owner: i64, sessions: &BTreeSet<i64>) -> Mode {
    match owner.to_be_bytes() {
        _ if owner == 0 => Mode::Persistent,
        _ if owner == i64::MIN => Mode::Container,
        [0xff, 0, 0, ..] if !sessions.contains(&owner) => Mode::Ttl(owner & 0xff_ffff_ffff),
        _ => Mode::Ephemeral,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::format::snapshot::{END_PATH, OPEN_ACL_ID, Writer};
    use zkctl_proto::zxid::Zxid;

    /// A snapshot with these paths, and values of these lengths.
    fn snapshot(znodes: &[(String, usize)]) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = Writer::begin(&mut out);
        let from = out.len();
        out.extend([0; 8]);
        for (path, len) in znodes {
            let stat = StoredStat { cversion: 1000, ..StoredStat::default() };
            NodeRecord { path, data: Some(&vec![7; *len]), acl_id: OPEN_ACL_ID, stat }.write(&mut out);
        }
        jute::put_string(&mut out, END_PATH);
        writer.cover(&out[from..]);
        writer.finish(&mut out, Zxid(5), 0);
        out
    }

    /// Siblings are apart, and one value is longer than what is read at a time.
    fn znodes() -> Vec<(String, usize)> {
        let tops = [("", 0), ("/top", 0), ("/top/a-1", 3 << 20), ("/top/a", 1), ("/topmost", 2)];
        let below =
            (0..200).rev().flat_map(|n| [(format!("/top/a/{n:03}"), 9000), (format!("/top/a-1/{n:03}"), n)]);
        tops.map(|(path, len)| (path.to_owned(), len)).into_iter().chain(below).collect()
    }

    #[test]
    fn a_subtree_comes_in_tree_order_with_its_children_counted() {
        let bytes = snapshot(&znodes());
        let mut subtree = Subtree::read(&bytes[..], "/top", Detail { data: true, acl: true }).unwrap();
        assert_eq!((subtree.outline().znodes, subtree.outline().tail.last_zxid), (405, Some(5)));
        let mut expected = vec![(String::new(), 0, 2), ("/a".to_owned(), 1, 200)];
        expected.extend((0..200).map(|n| (format!("/a/{n:03}"), 9000, 0)));
        expected.push(("/a-1".to_owned(), 3 << 20, 200));
        expected.extend((0..200).map(|n| (format!("/a-1/{n:03}"), n, 0)));
        for (path, len, children) in expected {
            let Znode { path: found, data, stat, .. } = subtree.next_znode().unwrap().unwrap();
            assert_eq!((found, stat.num_children, stat.cversion), (path, children, 2000 - children));
            assert!(data == Some(vec![7; len]) && stat.data_length as usize == len);
        }
        assert!(subtree.next_znode().unwrap().is_none());
        let inner = Subtree::read(&bytes[..], "/top/a/007", Detail::default()).unwrap();
        assert_eq!(Vec::from_iter(inner.ancestor_acls().into_keys()), ["/top", "/top/a"]);
    }

    #[test]
    fn a_cut_or_changed_snapshot_gives_no_znode() {
        let whole = snapshot(&znodes());
        let mut changed = whole.clone();
        changed[2 << 20] ^= 1;
        let longer = [&whole[..], &[0; 2 << 20]].concat();
        for bytes in [&whole[..10], &whole[..2 << 20], &whole[..whole.len() - 1], &changed, &longer] {
            let error = Subtree::read(bytes, "/topmost", Detail::default()).err().unwrap();
            assert!(error.to_string().starts_with("it is not a complete snapshot"), "{error}");
        }
    }

    #[test]
    fn differences_are_found_at_the_start_in_the_middle_and_at_the_end() {
        let (mut first, mut second) = (znodes(), znodes());
        first.extend([("/a".to_owned(), 0), ("/z".to_owned(), 0)]);
        second.push(("/top/b".to_owned(), 0));
        second[3].1 += 1;
        let read = |znodes| SortedSnapshot::read(&snapshot(znodes)[..], "/", true, str::cmp).unwrap();
        let mut found = Vec::new();
        compare([read(&first), read(&second)], str::cmp, |path, how| found.push((path.to_owned(), how)))
            .unwrap();
        let expected = [
            ("/a", Difference::OnlyInFirst),
            ("/top/a", Difference::Changed { data: true, acl: false }),
            ("/top/b", Difference::OnlyInSecond),
            ("/z", Difference::OnlyInFirst),
        ];
        assert_eq!(found, expected.map(|(path, how)| (path.to_owned(), how)));
    }
}
