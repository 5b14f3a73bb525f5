//! Asks the servers what a command wants to know. Answers are handed on as they come: a tree may be large.

use super::command::Request;
use super::quota;
use super::reply::Reply;
use crate::subtree::{Batch, DEFAULT_RATE, measure};
use crate::{AclItem, Client, ClientError, ErrorCode, MEMBERS_ZNODE, NewZnode};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::PathIntRequest;

/// The most bytes of paths in one transaction of `deleteall`, so that it stays below `jute.maxbuffer`.
const BATCH_BYTES: usize = 512 << 10;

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
        Request::LsAll { path, watch } => return list_all(client, path, *watch, walk, emit).await,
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

/// Paths of the children, sorted; none if the znode has been deleted meanwhile.
async fn children(
    client: &Client,
    path: &str,
    watch: bool,
    walk: &mut Walk,
) -> Result<Vec<String>, ClientError> {
    match client.children_watched(path, watch).await {
        Ok((mut names, _)) => {
            names.sort_unstable();
            Ok(names.iter().map(|name| child(path, name)).collect())
        }
        Err(ClientError::Server(ErrorCode::NONODE)) => Ok(Vec::new()),
        Err(error) => {
            walk.failed = Some(Request::Ls { path: path.to_owned(), stat: false, watch });
            Err(error)
        }
    }
}

/// Lists a subtree in Apache ZooKeeper's order: all children of a znode, then the subtree of each child.
async fn list_all(
    client: &Client,
    path: &str,
    watch: bool,
    walk: &mut Walk,
    emit: &mut impl FnMut(Reply) -> bool,
) -> Result<(), ClientError> {
    client.get_data(path, watch).await?;
    let mut read = emit(Reply::Path(path.to_owned()));
    let mut open = vec![path.to_owned()];
    while let Some(at) = open.pop().filter(|_| read) {
        let below = children(client, &at, watch, walk).await?;
        read = below.iter().all(|path| emit(Reply::Path(path.clone())));
        open.extend(below.into_iter().rev());
    }
    Ok(())
}

/// Every path of a subtree, parents first.
async fn subtree(client: &Client, path: &str, walk: &mut Walk) -> Result<Vec<String>, ClientError> {
    // Fails if the znode does not exist.
    client.children(path).await?;
    let mut tree = vec![path.to_owned()];
    let mut next = 0;
    while let Some(at) = tree.get(next) {
        let below = children(client, at, false, walk).await?;
        tree.extend(below);
        next += 1;
    }
    Ok(tree)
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
