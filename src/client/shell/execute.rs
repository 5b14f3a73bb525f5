//! Asks the servers what a command wants to know. Answers are handed on as they come: a tree may be large.

use super::command::Request;
use super::quota;
use super::reply::Reply;
use crate::subtree::path::absolute;
use crate::subtree::{self, Batch, DEFAULT_RATE, Detail, measure};
use crate::{AclItem, Client, ClientError, ErrorCode, MEMBERS_ZNODE, NewZnode};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::PathIntRequest;

/// The most bytes of paths in one transaction of `deleteall`, so that it stays below `jute.maxbuffer`.
const BATCH_BYTES: usize = 512 << 10;

/// Znodes per second that the commands of Apache ZooKeeper's shell may list. That shell has no limit, but stays far below this one.
const LISTING_RATE: u32 = 100_000;

/// How far a command for a whole subtree has come.
#[derive(Default)]
pub(super) struct Walk {
    /// The request for one znode that has failed.
    pub(super) failed: Option<Request>,
    /// How many znodes were changed or deleted.
    pub(super) changed: usize,
}

/// Runs a request and passes each answer to `emit`, which returns false when the output is closed.
pub(super) async fn execute(
    client: &Client,
    request: &Request,
    walk: &mut Walk,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<(), ClientError> {
    let done = |()| Reply::Done;
    let reply = match request {
        Request::LsAll { path, watch: false } => return list_all(client, path, walk, emit).await,
        Request::LsAll { path, watch: true } => return watch_all(client, path, walk, emit).await,
        Request::DeleteAll { path, batch } => return delete_all(client, path, *batch, walk).await,
        Request::SetAclAll { path, acl, version } => {
            return set_acl_all(client, path, acl, *version, walk).await;
        }
        Request::Du { path, depth, skips_unreadable } => {
            du(client, path, *depth, *skips_unreadable, emit).await?
        }
        Request::ListQuota { path } => quota::list(client, path, emit).await?,
        Request::Reconfig { list, version, stat: show } => {
            let (text, stat) = client.reconfig(&list.request(*version)).await?;
            let text = String::from_utf8_lossy(&text).into_owned();
            Reply::Reconfigured { text, stat, show: *show }
        }
        Request::DelQuota { path, limit } => quota::delete(client, path, *limit).await?,
        Request::SetQuota { path, limit, value } => quota::set(client, path, *limit, *value, emit).await?,
        Request::AddAuth { scheme, auth } => client.add_auth(scheme, auth.as_bytes()).await.map(done)?,
        Request::AddWatch { path, mode } => client.add_watch(path, *mode).await.map(done)?,
        Request::RemoveWatches { path, kind, locally } => {
            client.remove_watches(path, *kind, *locally).await.map(done)?
        }
        Request::Config { clients, watch, stat: show } => {
            let (client, _) = client.absolute("/")?;
            let (data, stat) = client.get_data(MEMBERS_ZNODE, *watch).await?;
            let text = data.map_or("null".into(), |data| String::from_utf8_lossy(&data).into_owned());
            Reply::Config { text, clients: *clients, stat, show: *show }
        }
        Request::Create { path, data, acl, mode, ttl_ms } => {
            let data = data.as_ref().map(String::as_bytes);
            let new = NewZnode { path, data, acl: acl.as_deref(), mode: *mode, ttl_ms: *ttl_ms };
            Reply::Created(client.create_znode(new).await?)
        }
        Request::Delete { path, version } => client.delete(path, *version).await.map(done)?,
        Request::Get { path, stat: show, watch, form } => {
            let (data, stat) = client.get_data(path, *watch).await?;
            Reply::Data { data, form: *form, stat, show: *show }
        }
        Request::GetAcl { path, stat: show } => {
            let (acl, stat) = client.acl(path).await?;
            Reply::Acl { acl, stat, show: *show }
        }
        Request::AllChildren { path } => Reply::Number(client.all_children_number(path).await?),
        Request::Ephemerals { path } => Reply::Ephemerals(client.ephemerals(path).await?),
        Request::Ls { path, stat: show, watch } => {
            let (mut names, stat) = client.children_watched(path, *watch).await?;
            names.sort_unstable();
            Reply::Children { names, stat, show: *show }
        }
        Request::Set { path, data, version, stat: show } => {
            Reply::Stat { stat: client.set(path, data, *version).await?, show: *show }
        }
        Request::SetAcl { path, acl, version, stat: show } => {
            Reply::Stat { stat: client.set_acl(path, acl, *version).await?, show: *show }
        }
        Request::Stat { path, watch } => match client.exists_watched(path, *watch).await? {
            Some(stat) => Reply::Stat { stat, show: true },
            None => return Err(ClientError::Server(ErrorCode::NONODE)),
        },
        Request::Sync { path } => {
            client.sync(path).await?;
            Reply::Line("Sync is OK".into())
        }
        Request::WhoAmI => Reply::Identities(client.who_am_i().await?),
    };
    emit(reply);
    Ok(())
}

async fn du(
    client: &Client,
    path: &str,
    depth: usize,
    skips: bool,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<Reply, ClientError> {
    let usage = measure(client, path, depth, DEFAULT_RATE).await?;
    if let Some(first) = usage.unreadable.first().filter(|_| !skips) {
        let why = format!("{first} is unreadable; `addauth` adds an identity, and `du -s` skips such znodes");
        return Err(ClientError::Path(why));
    }
    for path in &usage.unreadable {
        emit(Reply::Note(format!("skipped {path}, which is unreadable")));
    }
    Ok(Reply::Usage(usage))
}

fn child(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
}

/// The next znode of the subtree at `top`, and the sorted names of its children.
async fn next_listed(
    tree: &mut subtree::Walk,
    top: &str,
    walk: &mut Walk,
) -> Result<Option<(String, Vec<String>)>, ClientError> {
    let Some((znode, names)) = tree.next_with_names().await? else { return Ok(None) };
    let path = absolute(top, &znode.path);
    if znode.hidden.is_some() {
        walk.failed = Some(Request::Ls { path, stat: false, watch: false });
        return Err(ClientError::Server(ErrorCode::NOAUTH));
    }
    Ok(Some((path, names)))
}

/// Lists a subtree in Apache ZooKeeper's order: all children of a znode, then the subtree of each child.
async fn list_all(
    client: &Client,
    top: &str,
    walk: &mut Walk,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<(), ClientError> {
    client.get_data(top, false).await?;
    let mut tree = subtree::Walk::new(client, top, Detail::default(), LISTING_RATE)?;
    let mut is_read = emit(Reply::Path(top.to_owned()));
    while is_read && let Some((path, names)) = next_listed(&mut tree, top, walk).await? {
        is_read = names.iter().all(|name| emit(Reply::Path(child(&path, name))));
    }
    Ok(())
}

/// Like `list_all`, with a watch on each znode. A batch cannot set watches, so this waits for each znode.
async fn watch_all(
    client: &Client,
    top: &str,
    walk: &mut Walk,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<(), ClientError> {
    client.get_data(top, true).await?;
    let (mut is_read, mut open) = (emit(Reply::Path(top.to_owned())), vec![top.to_owned()]);
    while is_read && let Some(path) = open.pop() {
        let mut names = match client.children_watched(&path, true).await {
            Ok((names, _)) => names,
            Err(ClientError::Server(ErrorCode::NONODE)) => continue,
            Err(error) => {
                walk.failed = Some(Request::Ls { path, stat: false, watch: true });
                return Err(error);
            }
        };
        names.sort_unstable();
        is_read = names.iter().all(|name| emit(Reply::Path(child(&path, name))));
        open.extend(names.iter().rev().map(|name| child(&path, name)));
    }
    Ok(())
}

/// Every path of a subtree, level by level, as Apache ZooKeeper's `deleteall` lists them.
async fn subtree(client: &Client, top: &str, walk: &mut Walk) -> Result<Vec<String>, ClientError> {
    // Fails if the znode does not exist.
    client.children(top).await?;
    let (mut tree, mut paths) =
        (subtree::Walk::new(client, top, Detail::default(), LISTING_RATE)?, Vec::new());
    while let Some((path, _)) = next_listed(&mut tree, top, walk).await? {
        paths.push(path);
    }
    paths.sort_by_cached_key(|path| path.trim_end_matches('/').matches('/').count());
    Ok(paths)
}

/// Deletes a subtree, leaves first, many znodes in one transaction.
async fn delete_all(client: &Client, path: &str, batch: usize, walk: &mut Walk) -> Result<(), ClientError> {
    let mut tree = subtree(client, path, walk).await?;
    while !tree.is_empty() {
        let (mut bytes, mut paths) = (0, Vec::new());
        while let Some(path) =
            tree.pop_if(|path| paths.is_empty() || (paths.len() < batch && bytes + path.len() <= BATCH_BYTES))
        {
            bytes += path.len();
            paths.push(path);
        }
        match client.delete_together(&paths).await {
            Ok(()) => walk.changed += paths.len(),
            Err(ClientError::Server(ErrorCode::NONODE)) => delete_remaining(client, &paths, walk).await?,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Deletes znodes one by one, and skips those that another client has deleted.
async fn delete_remaining(client: &Client, paths: &[String], walk: &mut Walk) -> Result<(), ClientError> {
    let mut batch = Batch::default();
    for path in paths {
        let path = &client.with_chroot(path)?;
        batch.push(OpCode::Delete, |out| PathIntRequest { path, value: -1 }.encode(out));
    }
    let answers = client.send_batch(batch).await?;
    walk.changed += answers.iter().flatten().count();
    let refusal = answers.iter().filter_map(Result::err).find(|code| *code != ErrorCode::NONODE);
    refusal.map_or(Ok(()), |code| Err(ClientError::Server(code)))
}

/// Waits for each znode: like Apache ZooKeeper, it changes none after the first that fails, and a multi cannot set ACLs.
async fn set_acl_all(
    client: &Client,
    path: &str,
    acl: &[AclItem],
    version: i32,
    walk: &mut Walk,
) -> Result<(), ClientError> {
    for path in subtree(client, path, walk).await? {
        match client.set_acl(&path, acl, version).await {
            Ok(_) => walk.changed += 1,
            Err(ClientError::Server(ErrorCode::NONODE)) => {}
            Err(error) => {
                walk.failed = Some(Request::SetAcl { path, acl: acl.to_vec(), version, stat: false });
                return Err(error);
            }
        }
    }
    Ok(())
}
