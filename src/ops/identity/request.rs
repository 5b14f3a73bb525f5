//! What the operator asks of a deploy, beyond its inventory.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::base::advice::{Advice, Arguments, zkctl};
use zkctl_proto::ids::Sid;

/// The flags of `deploy` and of the commands that are built on it. The default asks for nothing risky.
#[derive(Clone, Debug, Default)]
pub struct DeployRequest {
    pub dry_run: bool,
    /// The binary, release archive or directory of them for nodes that have none. If absent, the inventory's, or the running one.
    pub binary: Option<PathBuf>,
    /// Templates to use instead of the embedded ones.
    pub template_dir: Option<PathBuf>,
    /// `--allow-move`: the nodes whose address, directory or cluster may change.
    pub moves: BTreeSet<String>,
    /// The members whose hosts or databases are permanently lost.
    pub gone: BTreeSet<Sid>,
    /// The node whose database goes on after a loss of quorum.
    pub survivor: Option<String>,
    /// The nodes that begin without the database in their directories, if they cannot use it. `None` for a command that has no
    /// such flag.
    pub set_aside: Option<BTreeSet<String>>,
    /// Whether the ensemble begins with the stopped databases of another one.
    pub adopt: bool,
    /// Whether the inventory may be older than the ensemble.
    pub allow_older: bool,
    /// Whether servers that leave keep serving clients, without a vote.
    pub keep_old: bool,
    /// Whether existing nodes may get the defaults of new ones (`planner::new_defaults`). Only `deploy` and `check` set it.
    pub adopts_defaults: bool,
    /// Whether this is `migrate --finish`, which asks for the ensemble's secret.
    pub finishes_migration: bool,
    /// The paths of the new and the old inventory, for a `move` that leaves nodes behind.
    pub move_inventories: Option<[String; 2]>,
}

impl DeployRequest {
    /// The request of `deploy` itself, which adopts new defaults unless a flag shows an emergency or a move.
    pub(crate) fn of_deploy(&self) -> DeployRequest {
        let sets_aside = self.set_aside.as_ref().is_some_and(|nodes| !nodes.is_empty());
        let is_emergency = !self.gone.is_empty() || self.survivor.is_some() || sets_aside || self.adopt;
        DeployRequest { adopts_defaults: !is_emergency && self.moves.is_empty(), ..self.clone() }
    }

    /// For a `move`: the arguments that complete it if it is interrupted.
    pub(crate) fn move_arguments(&self) -> Option<Arguments> {
        let [new, old] = self.move_inventories.as_ref()?;
        let words = [new.as_str(), "--from", old].into_iter().chain(self.keep_old.then_some("--keep-old"));
        Some(words.map(str::to_owned).collect())
    }

    /// The command, for advice that repeats it with `--gone` or other flags. A `move` stays one, because a `deploy` with either
    /// inventory would not see all databases.
    pub(crate) fn command(&self) -> Advice {
        let command = match &self.move_inventories {
            Some([new, old]) => {
                zkctl!("move", new, "--from", old).args(self.keep_old.then_some("--keep-old"))
            }
            None => zkctl!("deploy"),
        };
        command
            .args(self.set_aside.iter().flatten().flat_map(|node| ["--set-aside", node]))
            .args(self.adopt.then_some("--adopt"))
            .args(self.allow_older.then_some("--allow-older"))
    }

    pub(crate) fn command_without_keep_old(&self) -> Advice {
        DeployRequest { keep_old: false, ..self.clone() }.command()
    }

    /// For a `move`: the deploy that goes on with the database of an old node. The move itself cannot, because it does not rewrite
    /// the member lists of old nodes.
    pub(crate) fn deploy_of_old_nodes(&self) -> Option<Advice> {
        self.move_inventories.as_ref().map(|[_, old]| zkctl!("deploy", "-i", old))
    }
}

pub(crate) fn gone_flags(gone: impl IntoIterator<Item = Sid>) -> Vec<String> {
    gone.into_iter().flat_map(|sid| ["--gone".to_owned(), sid.to_string()]).collect()
}
