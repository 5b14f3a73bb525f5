//! Another user's record or server in the place of a node's own. `storage.sh` reports it.

use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::support::keyed_lines;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UntrustedUser {
    name: String,
    /// The path of the record, or the process of the server.
    has: Holding,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Holding {
    Record(String),
    Server(i32),
}

impl UntrustedUser {
    /// Reads the script's line about one node.
    pub(crate) fn read(output: &str, node: &str) -> Option<UntrustedUser> {
        let mut lines = keyed_lines(output).filter(|(key, _)| *key == "untrusted_user");
        let line = lines.find_map(|(_, line)| line.strip_prefix(node)?.strip_prefix(' '))?;
        let (user, has) = match line.split_once(" file ") {
            Some((user, path)) => (user, Holding::Record(path.to_owned())),
            None => {
                let (user, pid) = line.split_once(" process ")?;
                (user, Holding::Server(pid.parse().unwrap_or(0)))
            }
        };
        Some(UntrustedUser { name: user.to_owned(), has })
    }

    pub(crate) fn finding(&self) -> Finding {
        let user = &self.name;
        let (what, if_ours) = match &self.has {
            Holding::Record(path) => (
                format!("{path} belongs to the user {user}, so zkctl does not trust it"),
                format!(
                    " If an administrator has given the node's directory to {user}, give it back with `chown -hR`."
                ),
            ),
            Holding::Server(pid) => (
                format!("the user {user} runs a server with the node's files, as process {pid}"),
                String::new(),
            ),
        };
        let fix = format!(
            "if {user} is the server's own account, set `service.user: {user}` or log in as that user.{if_ours} Otherwise give \
             the node other `paths`"
        );
        Finding::error(what, fix)
    }
}
