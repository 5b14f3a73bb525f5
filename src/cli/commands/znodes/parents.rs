//! The missing parents that `create --parents` makes.

use super::session::Session;
use super::write::{CREATE, write_failure};
use crate::cli::commands::prelude::*;
use zkctl_client::{AclItem, Client, ClientError, CreateMode, ErrorCode, NewZnode, Op};
use zkctl_proto::wire::acl::perms;

/// Creates the missing ancestors of a path, including the chroot. They get `acl` too, because the ACL of a parent decides who can
/// replace its children.
pub(super) async fn create_parents(
    cli: &Invocation,
    session: &Session,
    path: &str,
    acl: Option<&[AclItem]>,
) -> Result<(), Failure> {
    let (client, chroot) =
        session.client.absolute("/").map_err(|error| session.failure(error, "/", CREATE))?;
    let path = format!("{}{path}", chroot.trim_end_matches('/'));
    let mut unchecked = acl;
    for parent in path.match_indices('/').skip(1).map(|(end, _)| &path[..end]) {
        // A create would need a permission even if the znode exists.
        if client.exists(parent).await != Ok(None) {
            continue;
        }
        let created = match unchecked {
            Some(acl) => match lets_caller_manage(&client, parent, acl).await {
                Ok(true) => client.create_znode(empty_znode(parent, unchecked.take())).await,
                Ok(false) => return Err(unmanageable(session, parent)),
                Err(error) => Err(error),
            },
            None => client.create_znode(empty_znode(parent, acl)).await,
        };
        let access = if acl.is_some() { "with the same ACL" } else { "open to everyone" };
        match created {
            Ok(_) => cli.note(&format!("{}: created the parent {parent}, {access}", session.ensemble)),
            Err(ClientError::Server(ErrorCode::NODEEXISTS)) => {}
            Err(error) => return Err(write_failure(session, error, (parent, 0), CREATE)),
        }
    }
    Ok(())
}

fn empty_znode<'a>(path: &'a str, acl: Option<&'a [AclItem]>) -> NewZnode<'a> {
    NewZnode { path, data: Some(b""), acl, mode: CreateMode::Persistent, ttl_ms: 0 }
}

/// Whether `acl` gives this client the permissions CREATE and ADMIN. `missing` is a znode that the client may create.
///
/// Only a server knows which entries match a client, so it is asked with a multi that always fails, and so changes nothing. A multi
/// cannot set an ACL, so the entries that grant ADMIN are tested as if they granted CREATE.
async fn lets_caller_manage(client: &Client, missing: &str, acl: &[AclItem]) -> Result<bool, ClientError> {
    let [creators, admins] = [perms::CREATE, perms::ADMIN].map(|permission| {
        let granting = acl.iter().filter(|item| item.perms & permission != 0);
        granting.map(|item| AclItem { perms: perms::CREATE, ..item.clone() }).collect::<Vec<_>>()
    });
    if creators.is_empty() || admins.is_empty() {
        return Ok(false);
    }
    let (child, grandchild) = (format!("{missing}/c"), format!("{missing}/c/a"));
    let ops = [
        Op::Create(empty_znode(missing, Some(&creators))),
        Op::Create(empty_znode(&child, Some(&admins))),
        Op::Create(empty_znode(&grandchild, None)),
        // A new znode has the version 0.
        Op::Check { path: &grandchild, version: 1 },
    ];
    let Err(failed) = client.multi(&ops).await else {
        return Err(ClientError::Malformed("the server has accepted a multi with a wrong version".into()));
    };
    match (failed.index, failed.error) {
        (Some(3), _) => Ok(true),
        (Some(1 | 2), ClientError::Server(ErrorCode::NOAUTH)) => Ok(false),
        (_, error) => Err(error),
    }
}

fn unmanageable(session: &Session, parent: &str) -> Failure {
    let what = format!(
        "{}: the parent {parent} does not exist, and cannot get the same ACL, because --acl does not give this client the \
         permissions c and a",
        session.ensemble
    );
    Failure::new(exit::FAILED, what).state("nothing was created").next(
        "first create the parents with an ACL of their own; or add an entry for this client to --acl, such as auth::cdrwa with --auth",
    )
}
