//! A node's `ca.pem`: the CAs that it trusts, and the clients that it refuses.
//!
//! The state of a rotation and the revocations are in this file on the hosts, and not in the project. So a copy of the project
//! that knows nothing of them cannot undo them. They are comment lines, which Apache ZooKeeper skips.

use super::keyring::Keyring;
use crate::base::pem::{NEXT_AUTHORITY, certificates_in};
use crate::hosts::facts::NodeView;
use zkctl_security::{RevokedNames, check_chain, revoked_lines, revoked_names};

const RESTART_DUE: &str = "# zkctl: written after the start of process ";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Trust {
    /// The certificates of the CA, as PEM; during a rotation those of the old one.
    pub(super) current: String,
    /// During a rotation, those of the new CA.
    pub(super) next: Option<String>,
    pub(super) revoked: RevokedNames,
    /// The pid of a server that ran when its files changed, and cannot confirm that it has read them.
    pub(super) restart_due: Option<i32>,
}

impl Trust {
    pub(super) fn parse(text: &str) -> Trust {
        let (current, next) = text.split_once(NEXT_AUTHORITY).unwrap_or((text, ""));
        Trust {
            current: certificates_in(current),
            next: Some(certificates_in(next)).filter(|next| !next.is_empty()),
            // The lines beside a corrupt one still count.
            revoked: text.lines().filter_map(|line| revoked_names(line).ok()).flatten().collect(),
            restart_due: text.lines().find_map(|line| line.strip_prefix(RESTART_DUE)?.parse().ok()),
        }
    }

    /// The node's file, if it has one.
    pub(super) fn of(view: &NodeView) -> Option<Trust> {
        view.facts.as_ref().ok()?.authority.as_deref().map(Trust::parse)
    }

    pub(super) fn to_text(&self) -> String {
        let next = self.next.as_ref().map(|next| format!("{NEXT_AUTHORITY}\n{next}")).unwrap_or_default();
        let due = self.restart_due.map(|pid| format!("{RESTART_DUE}{pid}\n")).unwrap_or_default();
        format!("{}{next}{}{due}", self.current, revoked_lines(&self.revoked))
    }

    pub(super) fn authorities(&self) -> impl Iterator<Item = &str> {
        [&self.current].into_iter().chain(&self.next).map(String::as_str)
    }

    pub(super) fn has(&self, authority: &str) -> bool {
        self.authorities().any(|own| own == authority)
    }
}

/// What the nodes that use TLS have in common.
pub(super) struct Consensus {
    /// Every CA that they trust, and their revocations. New nodes get this.
    pub(super) trust: Trust,
    /// The CA that signs server certificates: in a rotation the old one, until a node has a certificate of the new one.
    pub(super) signer: String,
}

impl Consensus {
    /// `None` if no node uses TLS. At each point of a rotation one CA is trusted by all nodes; so the CA that most nodes trust
    /// decides, and the file of a node without it counts as corrupt or outdated.
    pub(super) fn of(views: &[NodeView], keyring: Option<&Keyring>, now: u64) -> Option<Consensus> {
        let in_use = || views.iter().filter_map(super::in_use);
        let all: Vec<Trust> = in_use().map(|(_, authority)| Trust::parse(authority)).collect();
        let support = |ca: &str| {
            let count = all.iter().filter(|trust| trust.has(ca)).count();
            (count, keyring.is_some_and(|keyring| keyring.knows(ca)))
        };
        let shared =
            all.iter().flat_map(Trust::authorities).max_by_key(|ca| (!ca.is_empty(), support(ca)))?;
        let agreeing = all.iter().filter(|trust| trust.has(shared));
        let widest =
            agreeing.max_by_key(|trust| (trust.next.as_deref().map(support), support(&trust.current)))?;
        let is_used = |next: &&String| {
            all.iter().any(|trust| trust.current == **next)
                || in_use().any(|(certificate, _)| check_chain(certificate, next).is_ok())
        };
        let signer = widest.next.as_ref().filter(is_used).unwrap_or(&widest.current).clone();
        let trust = Trust { revoked: revoked(views, now), restart_due: None, ..widest.clone() };
        Some(Consensus { trust, signer })
    }

    /// Whether a node with this file is at some step of the same rotation as the others, or has the same CA.
    pub(super) fn fits(&self, own: &Trust) -> bool {
        own.has(&self.signer) && own.authorities().all(|ca| self.trust.has(ca))
    }
}

/// The revocations that any node has, except those whose certificates have expired.
pub(super) fn revoked(views: &[NodeView], now: u64) -> RevokedNames {
    let of_nodes = views.iter().filter_map(super::in_use).flat_map(|(_, text)| Trust::parse(text).revoked);
    let mut all: Vec<(String, u64)> = of_nodes.filter(|(_, until)| *until >= now).collect();
    // The last entry of a subject wins.
    all.sort();
    all.into_iter().collect()
}
