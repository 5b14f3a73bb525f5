//! Znodes as the web UI reads them.

use std::collections::VecDeque;

use serde::Deserialize;
use serde_json::{Value, json};

use super::hex;
use super::names::natural_order;
use zkctl_proto::wire::reply::Stat;

/// Children in one answer. The web UI asks for more when it is told to.
pub const CHILDREN: usize = 200;

/// The admin command that tells a znode's mode. Its path follows as a JSON string.
pub const MODE_COMMAND: &str = "mode ";

/// Znodes that a search still has to visit at most.
const SEARCHED_MAX: usize = 200_000;
/// How long a search through the tree goes on, in milliseconds: while the user types, and after a request for more.
const SEARCH_MS: u64 = 300;
const LONG_SEARCH_MS: u64 = 20_000;

/// Query of `/api/children`.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct ChildrenWanted {
    pub path: String,
    /// How many come before those that are wanted.
    #[serde(default)]
    pub from: usize,
    /// Only names with this text in them; those that begin with it come first.
    #[serde(default)]
    pub find: String,
}

/// Query of `/api/znode`.
#[derive(Clone, Debug, Deserialize)]
pub struct ZnodeWanted {
    pub path: String,
}

/// Query of `/api/find`.
#[derive(Clone, Debug, Deserialize)]
pub struct FindWanted {
    pub find: String,
    /// Whether to search on after the first moment.
    #[serde(default)]
    pub long: bool,
}

impl FindWanted {
    /// How long the search may take, in milliseconds.
    pub fn ms(&self) -> u64 {
        if self.long { LONG_SEARCH_MS } else { SEARCH_MS }
    }
}

/// A search through the tree for names with a text in them, level by level: what is near the root is found first.
#[derive(Debug)]
pub struct Search {
    find: String,
    /// Znodes whose children are not known yet.
    left: VecDeque<String>,
    found: Vec<String>,
    seen: usize,
    /// Znodes whose ACL does not permit listing their children.
    unreadable: usize,
    /// Some znodes were left out, since there are too many.
    is_cut: bool,
}

impl Search {
    pub fn new(wanted: FindWanted) -> Search {
        let left = VecDeque::from([String::new()]);
        Search { find: wanted.find, left, found: Vec::new(), seen: 0, unreadable: 0, is_cut: false }
    }

    /// The next znodes whose children are to be added, without a slash at the end. None if the search is over.
    pub fn next(&mut self, count: usize) -> Vec<String> {
        let count = if self.found.len() < CHILDREN { count.min(self.left.len()) } else { 0 };
        self.left.drain(..count).collect()
    }

    pub fn add<'a>(&mut self, parent: &str, names: impl IntoIterator<Item = &'a str>) {
        for name in names {
            self.seen += 1;
            let is_found = name.contains(&self.find) && self.found.len() < CHILDREN;
            let path = format!("{parent}/{name}");
            self.found.extend(is_found.then(|| path.clone()));
            if self.left.len() < SEARCHED_MAX {
                self.left.push_back(path);
            } else {
                self.is_cut = true;
            }
        }
    }

    /// Counts a znode whose children may not be listed.
    pub fn add_unreadable(&mut self) {
        self.unreadable += 1;
    }

    /// Notes that only some children of a znode were added.
    pub fn mark_cut(&mut self) {
        self.is_cut = true;
    }

    /// The paths that were found, how many znodes were looked at, and whether those are all.
    pub fn answer(&self) -> Value {
        let mut found: Vec<&String> = self.found.iter().collect();
        let depth = |path: &str| path.matches('/').count();
        found.sort_unstable_by(|a, b| depth(a).cmp(&depth(b)).then_with(|| natural_order(a, b)));
        let is_whole = self.left.is_empty() && !self.is_cut;
        json!({ "found": found, "seen": self.seen, "is_whole": is_whole, "unreadable": self.unreadable })
    }
}

/// Some of the children of a znode.
#[derive(Debug, PartialEq, Eq)]
pub struct Chosen<'a> {
    pub names: Vec<&'a str>,
    /// How many were to choose from.
    pub found: usize,
    all: usize,
    /// The length of all names in an answer to getChildren, which must fit into a client's `jute.maxbuffer`.
    list_bytes: usize,
    next: Option<usize>,
}

impl ChildrenWanted {
    /// Chooses from all names, which are in order.
    pub fn choose<'a>(&self, names: &'a [String]) -> Chosen<'a> {
        let find = self.find.as_str();
        let has = |begins: bool| {
            let fits = move |name: &&String| name.starts_with(find) == begins && name.contains(find);
            names.iter().filter(fits).map(String::as_str)
        };
        let (mut chosen, mut found) = (Vec::new(), 0);
        for name in has(true).chain(has(false)) {
            if found >= self.from && chosen.len() < CHILDREN {
                chosen.push(name);
            }
            found += 1;
        }
        let next = self.from.saturating_add(CHILDREN);
        let list_bytes = names.iter().map(|name| 4 + name.len()).sum::<usize>() + 4;
        Chosen { names: chosen, found, all: names.len(), list_bytes, next: (next < found).then_some(next) }
    }
}

impl Chosen<'_> {
    /// The answer. `stats` are those of the chosen names; `None` for a znode that is gone, `Some(None)` for one of which only the
    /// name may be known.
    pub fn answer(&self, stats: impl IntoIterator<Item = Option<Option<Stat>>>) -> Value {
        let child = |(name, stat): (&&str, Option<Option<Stat>>)| {
            let stat = stat?;
            let children = stat.map_or(0, |stat| stat.num_children);
            let is_ephemeral = stat.is_some_and(|stat| stat.ephemeral_owner != 0);
            Some(
                json!({ "name": name, "children": children, "ephemeral": is_ephemeral, "unreadable": stat.is_none() }),
            )
        };
        let children: Vec<Value> = self.names.iter().zip(stats).filter_map(child).collect();
        json!({ "all": self.all, "found": self.found, "children": children, "next": self.next, "list_bytes": self.list_bytes })
    }
}

pub fn stat(stat: &Stat) -> Value {
    json!({
        "czxid": hex(stat.czxid),
        "mzxid": hex(stat.mzxid),
        "pzxid": hex(stat.pzxid),
        "ctime": stat.ctime,
        "mtime": stat.mtime,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "owner": (stat.ephemeral_owner != 0).then(|| hex(stat.ephemeral_owner)),
        "bytes": stat.data_length,
        "children": stat.num_children,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_begin_with_the_text_come_first() {
        let names = ["aa", "ab", "b", "xa"].map(str::to_owned);
        let find = |find: &str| ChildrenWanted { find: find.into(), ..ChildrenWanted::default() };
        assert_eq!(find("a").choose(&names).names, ["aa", "ab", "xa"]);
        assert_eq!(find("").choose(&names).names, ["aa", "ab", "b", "xa"]);
    }

    #[test]
    fn a_search_finds_names_on_all_levels() {
        let mut search = Search::new(FindWanted { find: "b".into(), long: false });
        assert_eq!(search.next(9), [""]);
        search.add("", ["a", "b"]);
        assert_eq!(search.next(1), ["/a"]);
        search.add("/a", ["bc"]);
        let answer = json!({ "found": ["/b", "/a/bc"], "seen": 3, "is_whole": false, "unreadable": 0 });
        assert_eq!(search.answer(), answer);
        assert_eq!(search.next(9), ["/b", "/a/bc"]);
        assert_eq!((search.next(9).len(), &search.answer()["is_whole"]), (0, &json!(true)));
    }

    #[test]
    fn a_large_directory_is_told_in_parts() {
        let names: Vec<String> = (0..1000).map(|n| format!("{n:04}")).collect();
        let part = ChildrenWanted { from: 900, ..ChildrenWanted::default() };
        let chosen = part.choose(&names);
        assert_eq!((chosen.names.len(), chosen.found, chosen.next), (100, 1000, None));
        let part = ChildrenWanted { find: "9".into(), ..ChildrenWanted::default() };
        let chosen = part.choose(&names);
        assert_eq!((chosen.names.len(), chosen.found, chosen.next), (CHILDREN, 271, Some(CHILDREN)));
    }
}
