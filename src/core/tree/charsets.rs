//! The tree's digest as a JVM without a UTF-8 locale computes it.
//!
//! Apache ZooKeeper encodes a path for the digest in the JVM's default charset, which follows the locale before Java 18. A
//! character that the charset lacks becomes `?`. The paths on the wire and on disk are UTF-8 in any case.

use super::{Tree, content_crc, node_digest};

/// A JVM's default charset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigestCharset {
    /// Of the locale `C`, which systemd and most container images leave to a process.
    Ascii,
    Latin1,
}

impl DigestCharset {
    const ALL: [DigestCharset; 2] = [DigestCharset::Ascii, DigestCharset::Latin1];

    pub fn name(self) -> &'static str {
        match self {
            DigestCharset::Ascii => "ASCII",
            DigestCharset::Latin1 => "ISO-8859-1",
        }
    }

    /// The charset that has explained a digest which differed from the tree's own.
    pub fn of_digests(tree: &Tree) -> Option<DigestCharset> {
        tree.charsets.matched
    }

    fn encode(self, path: &str) -> Vec<u8> {
        let is_known = |byte: &u8| self == DigestCharset::Latin1 || byte.is_ascii();
        path.chars().map(|letter| u8::try_from(letter).ok().filter(is_known).unwrap_or(b'?')).collect()
    }
}

#[derive(Default)]
pub(super) struct CharsetDigests {
    /// A path that is not ASCII was ever created. Otherwise all charsets give the same digest.
    pub(super) can_differ: bool,
    /// By how much the digest in each of `DigestCharset::ALL` exceeds the tree's own. It is kept only after a first mismatch, so
    /// that it costs nothing among servers that agree.
    excess: Option<[u64; 2]>,
    matched: Option<DigestCharset>,
}

/// Whether a server with the same znodes as `tree` can have computed `digest`.
pub fn has_digest(tree: &mut Tree, digest: u64) -> bool {
    digest == tree.digest || (tree.charsets.can_differ && tree.has_digest_in_other_charset(digest))
}

impl Tree {
    #[cold]
    fn has_digest_in_other_charset(&mut self, digest: u64) -> bool {
        if self.charsets.excess.is_none() {
            self.charsets.excess = Some([0; 2]);
            for index in 0..self.arena.end() {
                if self.arena.is_live(index) {
                    self.add_to_charsets(index);
                }
            }
        }
        let excess = self.charsets.excess.unwrap_or_default();
        let found = excess.iter().position(|excess| self.digest.wrapping_add(*excess) == digest);
        self.charsets.matched = found.map(|at| DigestCharset::ALL[at]).or(self.charsets.matched);
        found.is_some()
    }

    /// Call it after a znode was created or changed.
    pub(super) fn add_to_charsets(&mut self, index: u32) {
        if self.charsets.excess.is_some() {
            self.change_excess(index, u64::wrapping_add);
        }
    }

    /// Call it before a znode is changed or removed.
    pub(super) fn remove_from_charsets(&mut self, index: u32) {
        if self.charsets.excess.is_some() {
            self.change_excess(index, u64::wrapping_sub);
        }
    }

    #[cold]
    fn change_excess(&mut self, index: u32, change: fn(u64, u64) -> u64) {
        let (node, path) = (self.arena.node(index), self.path_of(index));
        if path.is_ascii() || node.is_outside_digest() {
            return;
        }
        for (excess, charset) in self.charsets.excess.iter_mut().flatten().zip(DigestCharset::ALL) {
            let digest = node_digest(content_crc(&charset.encode(&path), node.data()), &node.stat());
            *excess = change(*excess, u64::from(digest).wrapping_sub(node.digest().into()));
        }
    }
}
