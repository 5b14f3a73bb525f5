//! The audit log (`audit.enable`): who has written what, in Apache ZooKeeper's words. Each server records what its own
//! clients ask for, and the ephemerals that it deletes when a session ends.
//!
//! Deliberately absent: times, and where the lines go (`runtime`).

use super::client::Client;
use crate::auth::AuthRules;
use crate::pipeline::AnsweredRequest;
use crate::server::common::{Action, AuditLine};
use crate::tree::Outcome;
use std::fmt::Write;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::acl::{AclList, perms};
use zkctl_proto::wire::keeper::plain_operations;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::AuthInfo;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, SetAclRequest, path_of};
use zkctl_proto::wire::txn::{Txn, TxnRecord};

/// The lines of one turn.
#[derive(Debug)]
pub(super) struct Audit {
    /// The user that runs this server; `None` if nothing is recorded.
    server_user: Option<String>,
    lines: Vec<AuditLine>,
}

/// One line's fields, in their order. Those that do not apply are left out.
#[derive(Clone, Default)]
struct Fields<'a> {
    session: String,
    user: &'a str,
    ip: &'a str,
    operation: &'a str,
    znode: Option<&'a str>,
    znode_type: Option<&'a str>,
    acl: Option<&'a str>,
    failed: bool,
}

impl Fields<'_> {
    fn line(&self) -> AuditLine {
        let not_empty = |text| Some(text).filter(|text: &&str| !text.is_empty());
        let fields = [
            ("session", not_empty(&self.session)),
            ("user", not_empty(self.user)),
            ("ip", not_empty(self.ip)),
            ("operation", Some(self.operation)),
            ("znode", self.znode),
            ("znode_type", self.znode_type),
            ("acl", self.acl),
            ("result", Some(if self.failed { "failure" } else { "success" })),
        ];
        let mut text = String::new();
        for (name, value) in fields.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            text.push_str(if text.is_empty() { "" } else { "\t" });
            let _ = write!(text, "{name}=");
            // A client chooses its name. It could make up other fields, or whole lines.
            for c in value.chars() {
                let _ =
                    if c.is_control() { write!(text, "{}", c.escape_unicode()) } else { write!(text, "{c}") };
            }
        }
        AuditLine { text, failed: self.failed }
    }
}

/// Apache ZooKeeper's name of a create mode, by its number.
fn mode_name(flags: i32) -> Option<&'static str> {
    let names = [
        "persistent",
        "ephemeral",
        "persistent_sequential",
        "ephemeral_sequential",
        "container",
        "persistent_with_ttl",
        "persistent_sequential_with_ttl",
    ];
    names.get(usize::try_from(flags).ok()?).copied()
}

/// As Apache ZooKeeper writes them: without anything between two entries.
fn acl_text(acl: AclList<'_>) -> String {
    let letters = [
        (perms::CREATE, 'c'),
        (perms::DELETE, 'd'),
        (perms::READ, 'r'),
        (perms::WRITE, 'w'),
        (perms::ADMIN, 'a'),
    ];
    acl.entries().fold(String::new(), |text, entry| {
        let granted = letters.iter().filter(|(bit, _)| entry.perms & bit != 0).map(|(_, letter)| letter);
        let [scheme, id] = [entry.scheme, entry.id].map(String::from_utf8_lossy);
        text + &format!("{scheme}:{id}:") + &granted.collect::<String>()
    })
}

impl Audit {
    pub(super) fn new(server_user: Option<String>) -> Audit {
        Audit { server_user, lines: Vec::new() }
    }

    pub(super) fn is_on(&self) -> bool {
        self.server_user.is_some()
    }

    pub(super) fn flush(&mut self, out: &mut Vec<Action>) {
        if !self.lines.is_empty() {
            out.push(Action::Audit(std::mem::take(&mut self.lines)));
        }
    }

    pub(super) fn ephemeral_deleted(&mut self, session: SessionId, path: &str) {
        let Some(user) = &self.server_user else { return };
        let operation = "ephemeralZNodeDeletionOnSessionCloseOrExpire";
        let session = session.to_string();
        let fields = Fields { session, user, operation, znode: Some(path), ..Fields::default() };
        self.lines.push(fields.line());
    }

    /// Records a client's write whose txn was applied.
    pub(super) fn write(
        &mut self,
        (client, identities): (&Client, &[AuthInfo]),
        rules: &AuthRules,
        request: &AnsweredRequest<'_>,
        record: &TxnRecord<'_>,
        outcome: &Outcome,
    ) {
        let users: Vec<_> = identities.iter().map(|i| rules.user_of(i)).filter(|u| !u.is_empty()).collect();
        let (user, ip) = (users.join(","), client.ip.to_string());
        let common = Fields {
            session: client.session.to_string(),
            user: &user,
            ip: &ip,
            failed: !outcome.err.is_ok(),
            ..Fields::default()
        };
        if let (OpCode::Multi, Txn::Multi(multi)) = (request.op, &record.txn) {
            if common.failed {
                return self.lines.push(Fields { operation: "multiOperation", ..common }.line());
            }
            for ((_, txn), requested) in multi.iter().zip(plain_operations(request.body)) {
                self.lines.extend(of_multi(&common, &txn, &requested).map(|fields| fields.line()));
            }
            return;
        }
        let acl = SetAclRequest::decode(request.body).ok().filter(|_| request.op == OpCode::SetAcl);
        let acl = acl.map(|request| acl_text(request.acl));
        let operation = match request.op {
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => "create",
            OpCode::Delete => "delete",
            OpCode::SetData => "setData",
            OpCode::SetAcl => "setAcl",
            OpCode::Multi => "multiOperation",
            OpCode::Reconfig => "reconfig",
            _ => return,
        };
        let create = CreateRequest::decode(request.op, request.body).ok().filter(|_| operation == "create");
        let znode = match &record.txn {
            Txn::Create(create) => Some(create.path),
            Txn::SetData { path, .. } => Some(*path),
            _ if request.op == OpCode::Multi => None,
            _ => path_of(request.op, request.body),
        };
        let znode_type = create.and_then(|request| mode_name(request.flags));
        self.lines.push(Fields { operation, znode, znode_type, acl: acl.as_deref(), ..common }.line());
    }
}

/// The line for one operation of a multi. Checks have none. The type of a znode is told if its path is the requested one.
fn of_multi<'a>(common: &Fields<'a>, txn: &Txn<'a>, requested: &MultiOp<'a>) -> Option<Fields<'a>> {
    let (operation, path) = match txn {
        Txn::Create(create) => ("create", create.path),
        Txn::Delete { path } => ("delete", *path),
        Txn::SetData { path, .. } => ("setData", *path),
        _ => return None,
    };
    let znode_type = match requested {
        MultiOp::Create(op, request) if *op != OpCode::CreateTtl && request.path == path => {
            mode_name(request.flags)
        }
        _ => None,
    };
    Some(Fields { operation, znode: Some(path), znode_type, ..common.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_can_forge_a_line() {
        let user = "bob\tip=1.2.3.4\nsession=0x2";
        let line = Fields { session: "0x1".into(), user, operation: "delete", ..Fields::default() }.line();
        let expected =
            "session=0x1\tuser=bob\\u{9}ip=1.2.3.4\\u{a}session=0x2\toperation=delete\tresult=success";
        assert_eq!(line.text, expected);
    }
}
