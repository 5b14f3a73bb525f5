//! What a client without credentials can learn about znodes. The admin port has no authentication, so it shows no more.

use std::iter::successors;
use zkctl_core::auth::AuthRules;
use zkctl_core::server::Server;
use zkctl_core::tree::path;
use zkctl_proto::config::{ClientAuth, ServerConfig};
use zkctl_proto::wire::acl::perms;

#[derive(Clone)]
pub(super) struct Anonymous {
    pub(super) rules: AuthRules,
    /// Whether the server gives a session to a client that has no certificate and does not authenticate.
    pub(super) is_admitted: bool,
}

impl Anonymous {
    pub(super) fn of(config: &ServerConfig) -> Anonymous {
        let rules = AuthRules::of(config);
        let needs_certificate = config.client.is_none() && config.tls.clients.client_auth == ClientAuth::Need;
        Anonymous { is_admitted: !needs_certificate && rules.admits(&[]), rules }
    }

    /// Whether the parent of `of` exists, and the client may list every znode above `of`. Otherwise the path could reveal a
    /// protected name.
    pub(super) fn may_know(&self, server: &Server, of: &str) -> bool {
        let Some((parent, _)) = path::split(of) else { return self.is_admitted };
        let parent = server.tree().find(parent);
        let mut above = successors(parent, |znode| znode.parent());
        self.is_admitted
            && parent.is_some()
            && above.all(|znode| self.rules.allows(znode.acl(), perms::READ, &[]))
    }
}
