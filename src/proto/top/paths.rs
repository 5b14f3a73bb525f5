//! Counts by path in bounded memory: a path with a small share joins the group of its parent, `/parent/*`, and a group with a
//! small share joins the one above it (hierarchical heavy hitters). Rows never overlap, so they add up to the total.

use super::Counts;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// A path keeps its own row with one part in this many of all requests, bytes or events.
const PARTS: u64 = 200;
/// Of more siblings, only those keep their rows that have `ABOVE_MEDIAN` times their median.
const SIBLINGS_MAX: usize = 20;
const ABOVE_MEDIAN: u64 = 6;
/// With more rows, those with small shares are grouped at once. At most `3 * PARTS + 1` remain.
const PATHS_MAX: usize = 4096;
/// The digits that a server appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;
const EVERYTHING: &str = "/*";

type Table = HashMap<String, Counts, FixedState>;

#[derive(Debug, Default)]
pub struct PathCounts(Table);

impl PathCounts {
    pub fn add(&mut self, path: &str, counts: Counts) {
        *self.0.entry_ref(&*folded(path)).or_default() += counts;
        if self.0.len() > PATHS_MAX {
            self.0 = grouped(self.0.drain(), PARTS).into_iter().collect();
        }
    }

    /// The rows in the order of their paths, which are cut after `depth` names unless that is 0.
    pub fn into_rows(self, depth: usize) -> Vec<(String, Counts)> {
        grouped(self.0.into_iter().map(|(path, counts)| (cut(path, depth), counts)), PARTS)
    }
}

/// The narrowest group that has at least a third of these paths; of several, the largest. Empty if there are none.
pub fn busiest_group<'a>(paths: impl Iterator<Item = &'a str>, depth: usize) -> String {
    let one = Counts { requests: 1, ..Counts::default() };
    let rows = grouped(paths.map(|path| (cut(folded(path).into_owned(), depth), one)), 3);
    let busiest = rows.into_iter().max_by_key(|(path, counts)| (path != EVERYTHING, counts.requests));
    busiest.map(|(path, _)| path).unwrap_or_default()
}

/// The path with `*` in place of each sequence number.
fn folded(path: &str) -> Cow<'_, str> {
    let is_sequential = |name: &[u8]| {
        name.last_chunk::<SEQUENCE_DIGITS>().is_some_and(|end| end.iter().all(u8::is_ascii_digit))
    };
    if !path.as_bytes().split(|byte| *byte == b'/').any(is_sequential) {
        return path.into();
    }
    let mut text = String::with_capacity(path.len());
    for name in path.split('/') {
        if is_sequential(name.as_bytes()) {
            text.extend([&name[..name.len() - SEQUENCE_DIGITS], "*/"]);
        } else {
            text.extend([name, "/"]);
        }
    }
    text.pop();
    text.into()
}

fn cut(mut path: String, depth: usize) -> String {
    if depth > 0
        && let Some((end, _)) = path.match_indices('/').nth(depth)
    {
        path.truncate(end);
    }
    path
}

/// A number that is lower for the group that a row would join.
fn level(path: &str) -> usize {
    if path == EVERYTHING {
        return 0;
    }
    2 * path.bytes().filter(|byte| *byte == b'/').count() + usize::from(!path.ends_with(EVERYTHING)) + 1
}

/// The path whose group a row would join; empty for the root. Clients may send any text as a path.
fn parent(path: &str) -> &str {
    let own = path.strip_suffix(EVERYTHING).unwrap_or(path);
    &own[..own.rfind('/').unwrap_or(0)]
}

/// What a row needs to stand out among the `numbers` of its siblings.
fn outstanding(numbers: impl Iterator<Item = u64>) -> u64 {
    let mut numbers: Vec<u64> = numbers.filter(|number| *number > 0).collect();
    let middle = numbers.len() / 2;
    if numbers.len() > SIBLINGS_MAX { *numbers.select_nth_unstable(middle).1 * ABOVE_MEDIAN } else { 0 }
}

/// Groups the rows that have less than one part in `parts` of each total, or are like many of their siblings.
fn grouped(rows: impl Iterator<Item = (String, Counts)>, parts: u64) -> Vec<(String, Counts)> {
    let (mut levels, mut total) = (BTreeMap::<usize, Table>::new(), Counts::default());
    for (path, counts) in rows {
        total += counts;
        *levels.entry(level(&path)).or_default().entry(path).or_default() += counts;
    }
    let share = total.numbers().map(|all| all.div_ceil(parts).max(1));
    let mut kept = Vec::new();
    while let Some((at, table)) = levels.pop_last() {
        let mut families = HashMap::<&str, Vec<(&String, Counts)>, FixedState>::default();
        table
            .iter()
            .for_each(|(path, counts)| families.entry(parent(path)).or_default().push((path, *counts)));
        for (parent, siblings) in families {
            let numbers = |column: usize| siblings.iter().map(move |(_, counts)| counts.numbers()[column]);
            let least = [0, 1, 2].map(|column| share[column].max(outstanding(numbers(column))));
            let mut rest: Option<Counts> = None;
            for (path, counts) in siblings {
                if at == 0 || counts.numbers().iter().zip(least).any(|(number, least)| *number >= least) {
                    kept.push((path.clone(), counts));
                } else {
                    *rest.get_or_insert_default() += counts;
                }
            }
            if let Some(rest) = rest {
                let group = format!("{parent}{EVERYTHING}");
                *levels.entry(level(&group)).or_default().entry(group).or_default() += rest;
            }
        }
    }
    kept.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn requests(requests: u64) -> Counts {
        Counts { requests, ..Counts::default() }
    }

    #[test]
    fn rare_paths_are_grouped_and_sequence_numbers_folded() {
        let rows = |depth| {
            let mut all = PathCounts::default();
            for n in 0..20_000 {
                all.add("/app/config", requests(1));
                all.add(&format!("/app/users/u{n}/name"), requests(1));
                all.add(&format!("/locks/é-{n:010}/owner"), requests(1));
                assert!(all.0.len() <= PATHS_MAX);
            }
            all.add("/rare", requests(1));
            all.add("/app/watched", Counts { events: 1, ..Counts::default() });
            let rows = all.into_rows(depth).into_iter();
            rows.map(|(path, counts)| format!("{path} {}", counts.requests)).collect::<Vec<_>>()
        };
        assert_eq!(
            rows(0),
            ["/* 1", "/app/config 20000", "/app/users/* 20000", "/app/watched 0", "/locks/é-*/owner 20000"]
        );
        assert_eq!(rows(1), ["/* 1", "/app 40000", "/locks 20000"]);
    }

    #[test]
    fn of_many_siblings_only_those_that_stand_out_have_rows() {
        let mut all = PathCounts::default();
        (0..50).for_each(|n| all.add(&format!("/keys/{n}"), requests(1 + n % 2)));
        all.add("/keys/hot", requests(20));
        assert_eq!(all.into_rows(0), [("/keys/*".into(), requests(75)), ("/keys/hot".into(), requests(20))]);
    }

    #[test]
    fn a_clients_paths_have_one_name() {
        for (paths, depth, group) in [
            ("", 0, ""),
            ("/", 0, "/"),
            ("/a/b /a/b /c /d", 0, "/a/b"),
            ("/a/1 /a/2 /a/3/x /zookeeper/config", 0, "/a/*"),
            ("/a/b/1 /a/b/1", 2, "/a/b"),
            ("/q/n0000000001 /q/n0000000002", 0, "/q/n*"),
            ("/a /b /c /d", 0, "/*"),
        ] {
            assert_eq!(busiest_group(paths.split_whitespace(), depth), group, "{paths}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn rows_add_up_whatever_clients_send(paths in prop::collection::vec("[/*aé0]{0,8}", 0..100), depth in 0..3usize) {
            let mut all = PathCounts::default();
            all.add("/busy", requests(1000));
            paths.iter().for_each(|path| all.add(path, requests(1)));
            let sum: u64 = all.into_rows(depth).iter().map(|(_, counts)| counts.requests).sum();
            prop_assert_eq!(sum, 1000 + paths.len() as u64);
        }
    }
}
