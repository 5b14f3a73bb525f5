//! What a node is to the cluster that an inventory means. `identity` judges it, and says what a command may then do.

use crate::base::finding::Finding;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Standing {
    /// A node of the cluster, or an empty place for one.
    #[default]
    Current,
    /// An unfinished membership change has started its server.
    Joining,
    /// It has missed a recovery that did not declare it lost.
    Behind,
    /// A recovery has gone on without it.
    DeclaredLost,
    /// It was declared lost by one recovery, and has taken part in another.
    Forked,
    /// It is deployed, but not where the inventory puts it.
    Misplaced,
    /// Its directory holds a node of another cluster.
    OtherCluster,
    /// Another server runs on its data or log directory, or is deployed with that directory.
    SharedDirectory,
    /// Its database is another cluster's, or nothing shows whose it is. No server on its host needs that database. The whole node may
    /// be left of an earlier cluster, whose place this one has taken.
    ForeignDatabase,
    /// Its host has not answered.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Judgement {
    pub(crate) standing: Standing,
    /// Whether zkctl cannot tell which ensemble is the right one: no survivor of the recovery answers, nothing proves a misplaced
    /// node to be this inventory's, or the inventory pins another cluster id.
    pub(crate) is_in_doubt: bool,
    /// Why a command is refused, for a standing that can refuse one.
    pub(crate) finding: Option<Finding>,
}

impl super::NodeView {
    /// The pid of a server that runs with the node's zoo.cfg, and of which the node's state file knows nothing.
    pub(crate) fn server_by_hand(&self) -> Option<i32> {
        let user = self.storage()?.data.user.as_ref()?;
        (!self.is_running() && user.config == self.node.paths.zoo_cfg()).then_some(user.pid)
    }
}
