//! A subtree as a stream of znodes in tree order, from servers, a database or an export.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::access::failure;
use super::export_reader::Export;
use super::open::Reading;
use super::progress::Progress;
use zkctl_client::subtree::path::{absolute, is_below, order, relative};
use zkctl_client::subtree::{Hidden, Mode, Walk, Znode};
use zkctl_client::{AclItem, Client};
use zkctl_ops::base::advice::{advice, zkctl};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::Finding;
use zkctl_ops::features::files::sorted_snapshot::Subtree;

/// After this number of znodes, other tasks get a turn: pings and Ctrl-C.
const ZNODES_PER_YIELD: u64 = 256;

pub(super) const THROUGH_A_FILE: &str = "export the source to a file, and import that file";

pub(super) enum Input {
    Live(Box<Walk>),
    Database(Box<Subtree>),
    Export(Export),
    /// Znodes that were read before.
    Kept(std::vec::IntoIter<Znode>),
}

pub struct Source {
    /// What messages call it.
    name: String,
    /// The absolute path of the subtree.
    pub top: String,
    /// The paths that were left out as unreadable.
    pub skipped: Vec<String>,
    /// Whether an unreadable znode is left out, instead of failing the command.
    pub(super) skips_unreadable: bool,
    /// The session that reads running servers.
    pub(super) client: Option<Client>,
    /// By absolute path, the ACLs of the znodes above the top, if the source is a file or a past state that has them.
    pub(super) ancestor_acls: BTreeMap<String, Arc<[AclItem]>>,
    /// Whether an export of the source has written a znode that holds a secret, by its ACL.
    pub(super) has_protected: bool,
    input: Input,
    peeked: Option<Znode>,
    /// The descendants of this znode are left out.
    closed: Option<String>,
    /// This znode is left out, with its descendants.
    pub(super) left_out: Option<String>,
    /// Reading fails at this znode, because its copy would take the place of the source's top.
    pub(super) collides: Option<String>,
    count: u64,
    progress: Progress,
}

impl Source {
    pub(super) fn new(reading: &Reading<'_>, name: &str, top: &str, input: Input) -> Source {
        Source {
            name: name.into(),
            top: top.into(),
            skipped: Vec::new(),
            skips_unreadable: reading.skips_unreadable,
            client: None,
            has_protected: false,
            ancestor_acls: BTreeMap::new(),
            input,
            peeked: None,
            closed: None,
            left_out: None,
            collides: None,
            count: 0,
            progress: Progress::new(&reading.context.reporter, top),
        }
    }

    /// The error to give if the source lacks its subtree. Call it before reading.
    pub async fn missing(&mut self) -> Result<Option<Failure>, Failure> {
        if self.peek().await?.is_some() {
            return Ok(None);
        }
        let (top, what) = (&self.top, format!("{} has no znode {}", self.name, self.top));
        let is_file_name = top.ends_with(".gz") || top.ends_with(".zk") || top.contains("/version-2");
        Ok(Some(match self.is_live() {
            true if is_file_name => Failure::new(exit::FAILED, what + ", and this machine has no such file"),
            true => Failure::new(exit::FAILED, what),
            false => Failure::new(exit::FAILED, what).advise(advice!(
                "`{}` shows which paths the source contains; --path chooses a subtree of a file",
                zkctl!("data", "du")
            )),
        }))
    }

    pub(super) fn is_live(&self) -> bool {
        matches!(self.input, Input::Live(_))
    }

    /// An export has no stats.
    pub(super) fn is_export(&self) -> bool {
        matches!(self.input, Input::Export(_))
    }

    pub(super) fn path(&self, znode: &Znode) -> String {
        absolute(&self.top, &znode.path)
    }

    pub(super) async fn peek(&mut self) -> Result<Option<&Znode>, Failure> {
        if self.peeked.is_none() {
            self.peeked = self.next().await?;
        }
        Ok(self.peeked.as_ref())
    }

    pub(super) async fn next(&mut self) -> Result<Option<Znode>, Failure> {
        if self.peeked.is_some() {
            return Ok(self.peeked.take());
        }
        loop {
            let next = match &mut self.input {
                Input::Live(walk) => walk.next().await.map_err(failure)?,
                Input::Database(subtree) => subtree
                    .next_znode()
                    .map_err(|why| Failure::new(exit::FAILED, format!("{}: {why}", self.name)))?,
                Input::Export(export) => export.next()?,
                Input::Kept(znodes) => znodes.next(),
            };
            let Some(znode) = next else { return Ok(None) };
            self.count += 1;
            if self.count.is_multiple_of(ZNODES_PER_YIELD) {
                self.progress.report(|| format!("{} znodes read", self.count));
                tokio::task::yield_now().await;
            }
            if self.collides.as_ref() == Some(&znode.path) {
                let what =
                    format!("the copy of {} would overwrite the source {}", self.path(&znode), self.top);
                return Err(Finding::error(what, THROUGH_A_FILE).into_failure(exit::USAGE));
            }
            if self.left_out.as_ref() == Some(&znode.path) {
                self.skip_below(&znode);
            } else if !self.closed.as_ref().is_some_and(|closed| is_below(closed, &znode.path)) {
                return Ok(Some(znode));
            }
        }
    }

    /// Leaves out the descendants of the znode that `next` has just returned.
    pub(super) fn skip_below(&mut self, znode: &Znode) {
        self.peeked.take_if(|next| is_below(&znode.path, &next.path));
        if let Input::Live(walk) = &mut self.input {
            walk.skip_below(&znode.path);
        }
        self.closed = Some(znode.path.clone());
    }

    /// Whether all of a znode could be read. If not, this fails, or leaves out its subtree with a warning.
    pub(super) fn is_visible(&mut self, znode: &Znode) -> Result<bool, Failure> {
        let Some(hidden) = znode.hidden else { return Ok(true) };
        let path = self.path(znode);
        let why = match hidden {
            _ if self.is_export() => "was unreadable when the export was made",
            Hidden::Unreadable => "is unreadable: this client lacks the permission READ",
            Hidden::Masked => "has an ACL with masked digests: this client lacks the permission ADMIN",
        };
        if !self.skips_unreadable {
            let next = match self.is_export() {
                true => "add --keep-unreadable, or export again with an identity that may read the znode",
                false => {
                    "pass an identity (--auth, --user, --cert), or skip the znode with --skip-unreadable"
                }
            };
            return Err(Finding::error(format!("{path} {why}"), next).into_failure(exit::FAILED));
        }
        self.progress.warn(format!("skipped {path}, which {why}"));
        self.skipped.push(path);
        self.skip_below(znode);
        Ok(false)
    }

    /// Whether a znode is the servers' own: `/zookeeper` or below it, unless the subtree itself is there.
    pub(super) fn is_system(&self, znode: &Znode) -> bool {
        self.top == "/" && relative("/zookeeper", &znode.path).is_some()
    }

    /// Takes the progress line off the terminal.
    pub(super) fn end(&self) {
        self.progress.end();
    }
}

pub(super) fn is_ephemeral(znode: &Znode) -> bool {
    znode.mode == Mode::Ephemeral
}

/// The next path of two subtrees, with its znode in each of them. Both are `None` at the end.
pub(super) async fn next_pair(
    first: &mut Source,
    second: &mut Source,
) -> Result<(Option<Znode>, Option<Znode>), Failure> {
    let ordering = match (first.peek().await?, second.peek().await?) {
        (Some(a), Some(b)) => order(&a.path, &b.path),
        _ => Ordering::Equal,
    };
    Ok((first.peeked.take_if(|_| ordering.is_le()), second.peeked.take_if(|_| ordering.is_ge())))
}
