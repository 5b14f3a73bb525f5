//! Adds up the znodes and bytes of subtrees, and finds what is near `jute.maxbuffer`.

use std::fmt::{self, Write as _};

use serde_json::{Value, json};

use super::path::absolute;
use super::walk::{Detail, Walk};
use crate::error::ClientError;
use crate::session::Client;
use zkctl_proto::limits;
use zkctl_proto::wire::errcode::ErrorCode;

/// From this share of `jute.maxbuffer` on, a value or a list of children is reported.
const NEAR_PERCENT: u64 = 75;

/// Number of znodes in a subtree, and the total size of their data and paths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub znodes: u64,
    pub bytes: u64,
}

/// A value, or a list of children, that is near or above `jute.maxbuffer`. Java clients cannot read a longer one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Large {
    path: String,
    /// The number of children; `None` for a value.
    children: Option<u64>,
    bytes: u64,
    percent: u64,
}

impl fmt::Display for Large {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.children {
            Some(children) => write!(f, "{}: the list of its {children} children", self.path)?,
            None => write!(f, "{}: its value", self.path)?,
        }
        write!(f, " has {} bytes, {} % of jute.maxbuffer", self.bytes, self.percent)
    }
}

/// The sizes of a subtree and its parts. Paths are absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Largest first.
    pub subtrees: Vec<(String, Size)>,
    pub large: Vec<Large>,
    /// Each counts as one znode without a value.
    pub unreadable: Vec<String>,
}

impl Usage {
    pub fn table(&self) -> String {
        let mut text = format!("{:>10} {:>12}  PATH\n", "ZNODES", "BYTES");
        for (path, size) in &self.subtrees {
            let _ = writeln!(text, "{:>10} {:>12}  {path}", size.znodes, size.bytes);
        }
        self.large.iter().fold(text, |text, large| text + &format!("warning: {large}\n"))
    }

    pub fn json(&self) -> Value {
        let size = |(path, size): &(String, Size)| json!({ "path": path, "znodes": size.znodes, "bytes": size.bytes });
        let large =
            |large: &Large| json!({ "path": large.path, "children": large.children, "bytes": large.bytes });
        json!({
            "paths": self.subtrees.iter().map(size).collect::<Value>(),
            "large": self.large.iter().map(large).collect::<Value>(),
            "unreadable": self.unreadable,
        })
    }
}

/// A znode whose descendants are still to come.
struct Ancestor {
    /// The ancestor's path is the start of the last znode's path, with this length.
    path_len: usize,
    size: Size,
    children: u64,
    /// The encoded length of its children's names.
    list_bytes: u64,
}

/// Computes a `Usage` from a stream of znodes.
pub struct Sizes {
    top: String,
    depth: usize,
    max_buffer: u64,
    last: String,
    ancestors: Vec<Ancestor>,
    usage: Usage,
}

impl Sizes {
    /// Lists the subtrees down to `depth` levels below `top`.
    pub fn new(top: &str, depth: usize, max_buffer: usize) -> Sizes {
        let (top, max_buffer) = (top.to_owned(), max_buffer.max(1) as u64);
        Sizes { top, depth, max_buffer, last: String::new(), ancestors: Vec::new(), usage: Usage::default() }
    }

    /// Adds the next znode in tree order. `path` is relative.
    pub fn add(&mut self, path: &str, value_bytes: u64) {
        self.leave(path.bytes().filter(|byte| *byte == b'/').count());
        if let Some(parent) = self.ancestors.last_mut() {
            parent.children += 1;
            parent.list_bytes += 4 + path.len().saturating_sub(parent.path_len + 1) as u64;
        }
        path.clone_into(&mut self.last);
        self.report(path.len(), None, value_bytes);
        let bytes = (self.top.trim_end_matches('/').len() + path.len()) as u64 + value_bytes;
        let size = Size { znodes: 1, bytes };
        self.ancestors.push(Ancestor { path_len: path.len(), size, children: 0, list_bytes: 4 });
    }

    pub fn finish(mut self) -> Usage {
        self.leave(0);
        self.usage.subtrees.sort_unstable_by(|a, b| b.1.bytes.cmp(&a.1.bytes).then_with(|| a.0.cmp(&b.0)));
        self.usage.large.sort_by_key(|large| std::cmp::Reverse(large.bytes));
        self.usage
    }

    /// Completes the subtrees at `level` and below.
    fn leave(&mut self, level: usize) {
        while self.ancestors.len() > level
            && let Some(done) = self.ancestors.pop()
        {
            if done.children > 0 {
                self.report(done.path_len, Some(done.children), done.list_bytes);
            }
            if self.ancestors.len() <= self.depth {
                self.usage.subtrees.push((self.path(done.path_len), done.size));
            }
            if let Some(parent) = self.ancestors.last_mut() {
                parent.size.znodes += done.size.znodes;
                parent.size.bytes += done.size.bytes;
            }
        }
    }

    fn path(&self, len: usize) -> String {
        absolute(&self.top, self.last.get(..len).unwrap_or_default())
    }

    fn report(&mut self, path_len: usize, children: Option<u64>, bytes: u64) {
        let percent = bytes * 100 / self.max_buffer;
        if percent >= NEAR_PERCENT {
            self.usage.large.push(Large { path: self.path(path_len), children, bytes, percent });
        }
    }
}

/// Measures a subtree on servers, without reading its values. `rate` is in znodes per second; 0 for no limit.
pub async fn measure(client: &Client, top: &str, depth: usize, rate: u32) -> Result<Usage, ClientError> {
    let mut walk = Walk::new(client, top, Detail::default(), rate)?;
    let mut sizes = Sizes::new(top, depth, limits::JUTE_MAX_BUFFER);
    while let Some(znode) = walk.next().await? {
        sizes.add(&znode.path, znode.stat.data_length.max(0) as u64);
        sizes.usage.unreadable.extend(znode.hidden.map(|_| absolute(top, &znode.path)));
    }
    Some(sizes.finish())
        .filter(|usage| !usage.subtrees.is_empty())
        .ok_or(ClientError::Server(ErrorCode::NONODE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subtrees_are_summed_and_what_is_near_the_limit_is_named() {
        let mut sizes = Sizes::new("/t", 1, 40);
        for (path, bytes) in [("", 0), ("/a", 1), ("/a/child-one", 0), ("/a/child-two", 29), ("/b", 100)] {
            sizes.add(path, bytes);
        }
        let table = "    ZNODES        BYTES  PATH
         5          168  /t
         1          104  /t/b
         3           62  /t/a
warning: /t/b: its value has 100 bytes, 250 % of jute.maxbuffer
warning: /t/a: the list of its 2 children has 30 bytes, 75 % of jute.maxbuffer
";
        assert_eq!(sizes.finish().table(), table);
    }
}
