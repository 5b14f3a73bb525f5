//! Recognises failures that agents and servers of earlier releases report only as text. Their wording can no longer change.

use super::protocol::{Answer, NO_ANSWER, NodeFacts};
use crate::base::finding::Finding;

/// How `NodeFacts::problem` begins if the service's user does not exist.
const NO_USER: &str = "there is no user `";

/// How it begins if commands cannot run the server as that user.
pub(super) const NEEDS_ROOT: &str = "service.user is `";

/// The finding that `NodeFacts::lacks_user` recognises, in every release.
pub(crate) fn missing_user(name: &str) -> Finding {
    Finding::error(format!("{NO_USER}{name}` on this host"), "create it, or change service.user")
}

impl NodeFacts {
    pub(crate) fn lacks_user(&self) -> bool {
        self.problem.as_ref().is_some_and(|problem| problem.starts_with(NO_USER))
    }

    pub(crate) fn has_problem_with_user(&self) -> bool {
        self.lacks_user() || self.problem.as_ref().is_some_and(|problem| problem.starts_with(NEEDS_ROOT))
    }
}

/// Why a client port gave no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Silence {
    /// The server closed the connection, as it does beyond `maxClientCnxns`.
    Closed,
    /// The query timed out, or failed in another way.
    Unanswered,
}

impl Answer {
    pub(crate) fn silence(&self) -> Option<Silence> {
        let Answer::Silent(reason) = self else { return None };
        Some(if reason == NO_ANSWER { Silence::Closed } else { Silence::Unanswered })
    }
}

/// Whether an agent's error says that it does not know a request.
pub(crate) fn is_unknown_request(error: &str) -> bool {
    error.contains("the request is not understood")
}

/// Whether a server's reply says that it does not know an admin command or a four-letter word.
pub fn is_unknown_command(reply: &str) -> bool {
    reply.starts_with("this server does not know the ")
        || reply.get(4..) == Some(" is not answered by this server yet.\n")
}

/// Whether an agent's reason for a silent server is that the server closed the connection, as it does beyond `maxClientCnxns`.
/// Such a server is not hung, and may well serve.
pub(crate) fn is_closed_connection(reason: &str) -> bool {
    ["Connection reset", "Broken pipe", "tls handshake eof", "close_notify"]
        .iter()
        .any(|text| reason.contains(text))
}
