//! Counts the kinds of write that the shadow has seen, and derives the settings that a server needs for them.

use std::collections::BTreeMap;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, Txn};

/// The default of `jute.maxbuffer`.
const REQUEST_BYTES_DEFAULT: usize = 0xf_ffff;
/// A txn's header and digest are so much longer than the header of its request.
const TXN_OVERHEAD: usize = 36;

#[derive(Clone, Debug, Default)]
pub struct Writes {
    /// By the names of Apache's operations. A multi counts once, and so does each of its operations.
    pub kinds: BTreeMap<&'static str, u64>,
    largest_request: usize,
}

impl Writes {
    /// `bytes` is the length of the serialised txn.
    pub(super) fn count(&mut self, op: OpCode, txn: &Txn<'_>, bytes: usize) {
        let kind = match txn {
            Txn::Multi(multi) if multi.failed() => "rejected",
            Txn::Error { .. } => "rejected",
            Txn::Multi(multi) => {
                multi.iter().for_each(|(op, part)| self.count(op, &part, 0));
                "multi"
            }
            Txn::Create(create) => match create.kind {
                CreateKind::Plain { ephemeral: false } => "create",
                CreateKind::Plain { ephemeral: true } => "createEphemeral",
                CreateKind::Container => "createContainer",
                CreateKind::Ttl { .. } => "createTTL",
            },
            Txn::Delete { .. } => "delete",
            Txn::SetData { .. } if op == OpCode::Reconfig => "reconfig",
            Txn::SetData { .. } => "setData",
            Txn::SetAcl { .. } => "setACL",
            Txn::Check { .. } => "check",
            Txn::CreateSession { .. } => "createSession",
            Txn::CloseSession { .. } => "closeSession",
        };
        *self.kinds.entry(kind).or_default() += 1;
        // The list of a closed session's ephemerals is not part of a request.
        if !matches!(txn, Txn::CloseSession { .. }) {
            self.largest_request = self.largest_request.max(bytes.saturating_sub(TXN_OVERHEAD));
        }
    }

    /// The settings without which a server would refuse these writes: key, value and reason.
    pub fn needed_settings(&self) -> Vec<(&'static str, String, String)> {
        let mut needed = Vec::new();
        if self.largest_request > REQUEST_BYTES_DEFAULT {
            let value = (self.largest_request + 1024).next_multiple_of(1 << 20).to_string();
            needed.push(("jute.maxbuffer", value, format!("a request of {} bytes", self.largest_request)));
        }
        for (kind, key, why) in [
            ("createTTL", "extendedTypesEnabled", "znodes with a TTL"),
            ("reconfig", "reconfigEnabled", "a reconfig"),
        ] {
            if self.kinds.contains_key(kind) {
                needed.push((key, "true".into(), why.into()));
            }
        }
        needed
    }
}
