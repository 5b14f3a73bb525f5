//! As whom the server of a node runs whose inventory names no user.
//!
//! A new node gets the default account, if commands run as root. A deployed node keeps root until a deploy moves it.

use super::NodeView;
use crate::inventory::ACCOUNT;

impl NodeView {
    /// Gives the node the user that its facts call for.
    pub(crate) fn settle_user(&mut self) {
        if !self.node.service.has_default_user || self.facts.is_err() {
            return;
        }
        let is_root = self.host.uid == 0;
        let has_account = match self.node_file() {
            Some(deployed) => deployed.user.as_ref().is_some_and(|user| is_root || user == ACCOUNT),
            None => is_root && (!self.is_deployed() || self.storage().is_some_and(|it| it.has_account)),
        };
        self.node.service.user = has_account.then(|| ACCOUNT.into());

        // The survey has named the account in any case. Its absence is a problem only if a server needs it, and no deploy creates it.
        let is_needed = has_account && (self.is_deployed() || !self.node.service.creates_user);
        if let Ok(facts) = &mut self.facts
            && facts.has_problem_with_user()
            && !is_needed
        {
            (facts.lacks_account, facts.problem) = (facts.lacks_user(), None);
        }
    }

    /// Whether the node is deployed as root, although the inventory does not ask for that.
    pub(crate) fn awaits_account(&self) -> bool {
        let service = &self.node.service;
        self.facts.is_ok() && self.host.uid == 0 && service.has_default_user && service.user.is_none()
    }
}
