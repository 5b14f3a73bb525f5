//! Znodes, read and changed by an ordinary client with the permissions of the authenticated user.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::auth_scheme::keep_to_the_user;
use super::errors::{explain, explain_write, if_readable};
use super::lockout::{UNCHECKED_PASSWORD, proves_password};
use super::{HttpError, Reply, Shared, Site};
use zkctl_client::{AclItem, Client, ClientError, CreateMode, ErrorCode, NewZnode};
use zkctl_proto::wire::acl::perms;
use zkctl_reports::znode::{self, ChildrenWanted, FindWanted, Search, ZnodeWanted};

/// Requests in flight during a search.
const SEARCH_REQUESTS_MAX: usize = 64;

fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty()).unwrap_or("/")
}

/// The paths that the authenticated user may see: those whose parent it may read.
pub(super) async fn known(site: &Site, mut paths: BTreeSet<String>) -> Result<BTreeSet<String>, HttpError> {
    if paths.is_empty() {
        return Ok(paths);
    }
    let mut parents: BTreeSet<String> = paths.iter().map(|path| parent_of(path).to_owned()).collect();
    let (client, mut open) = (site.tree.client().await?, BTreeSet::new());
    while !parents.is_empty() {
        let mut asked = JoinSet::new();
        for parent in (0..SEARCH_REQUESTS_MAX).map_while(|_| parents.pop_first()) {
            let client = client.clone();
            // Permission to read a znode includes its ACL.
            asked.spawn(async move { (client.acl(&parent).await, parent) });
        }
        for (acl, parent) in asked.join_all().await {
            if if_readable(acl, &parent)?.is_some() {
                open.insert(parent);
            }
        }
    }
    paths.retain(|path| open.contains(parent_of(path)));
    Ok(paths)
}

pub(super) async fn children(State(site): Shared, Query(wanted): Query<ChildrenWanted>) -> Reply {
    let (client, cache) = site.tree.client_and_cache().await?;
    let names = cache.names(&client, &wanted.path).await.map_err(|e| explain(&e, &wanted.path))?;
    let chosen = wanted.choose(&names);
    let parent = wanted.path.trim_end_matches('/');
    let mut tasks = JoinSet::new();
    for (place, name) in chosen.names.iter().enumerate() {
        let (client, path) = (client.clone(), format!("{parent}/{name}"));
        tasks.spawn(async move { (place, client.acl(&path).await) });
    }
    let mut found = tasks.join_all().await;
    found.sort_unstable_by_key(|(place, _)| *place);
    // Unlike `exists`, `getACL` shows on every release whether a znode is closed to this user.
    let stats = found.into_iter().map(|(_, found)| match found {
        Ok((_, stat)) => Ok(Some(Some(stat))),
        Err(ClientError::Server(ErrorCode::NONODE)) => Ok(None),
        Err(ClientError::Server(ErrorCode::NOAUTH)) => Ok(Some(None)),
        Err(error) => Err(explain(&error, &wanted.path)),
    });
    Ok(Json(chosen.answer(stats.collect::<Result<Vec<_>, _>>()?)))
}

pub(super) async fn find(State(site): Shared, Query(wanted): Query<FindWanted>) -> Reply {
    let client = site.tree.client().await?;
    let until = Instant::now() + Duration::from_millis(wanted.ms());
    let mut search = Search::new(wanted);
    while Instant::now() < until {
        let mut tasks = JoinSet::new();
        for parent in search.next(SEARCH_REQUESTS_MAX) {
            let client = client.clone();
            tasks.spawn(async move {
                let path = if parent.is_empty() { "/" } else { &parent };
                let names = client.children(path).await;
                (parent, names)
            });
        }
        if tasks.is_empty() {
            break;
        }
        for (parent, names) in tasks.join_all().await {
            match names {
                Ok(names) => search.add(&parent, names.iter().map(String::as_str)),
                Err(ClientError::Server(ErrorCode::NONODE)) => {}
                Err(ClientError::Server(ErrorCode::NOAUTH)) => search.add_unreadable(),
                Err(error) => return Err(explain(&error, &parent)),
            }
        }
    }
    Ok(Json(search.answer()))
}

pub(super) async fn znode(State(site): Shared, Query(ZnodeWanted { path }): Query<ZnodeWanted>) -> Reply {
    let client = site.tree.client().await?;
    let (found, data, acl) =
        tokio::join!(client.exists(&path), client.get_data(&path, false), client.acl(&path));
    let found = found.and_then(|stat| stat.ok_or(ClientError::Server(ErrorCode::NONODE)));
    let mut found = found.map_err(|e| explain(&e, &path))?;
    let hidden = data.as_ref().err().map(|e| explain(e, &path).1);
    let data = if_readable(data, &path)?.and_then(|(data, read)| {
        // The version is that of the data that is shown.
        found = read;
        data.map(|bytes| BASE64.encode(bytes))
    });
    let entry = |item: &AclItem| json!({ "scheme": item.scheme, "id": item.id, "permissions": item.perms });
    let acl = if_readable(acl, &path)?.map(|(acl, _)| acl.iter().map(entry).collect::<Vec<_>>());
    Ok(Json(json!({ "path": path, "stat": znode::stat(&found), "data": data, "hidden": hidden, "acl": acl })))
}

/// The client for a change. Authentication alone does not permit changes: it succeeds with any password.
pub(super) async fn writer(site: &Arc<Site>) -> Result<Client, HttpError> {
    if !site.allow_changes {
        let why = "The web UI is read-only. `zkctl ui --allow-changes` lets it change znodes.";
        return Err(HttpError(StatusCode::FORBIDDEN, why.into()));
    }
    let (client, cache) = site.tree.client_and_cache().await?;
    // After a change the user expects to see it.
    cache.forget_names().await;
    Ok(client)
}

/// The client for a change of a znode that was shown with this `czxid`. One that was created again may have the same version.
pub(super) async fn writer_of(
    site: &Arc<Site>,
    path: &str,
    czxid: Option<&str>,
) -> Result<Client, HttpError> {
    let client = writer(site).await?;
    let Some(czxid) = czxid else { return Ok(client) };
    client.sync(path).await.map_err(|e| explain(&e, path))?;
    match client.exists(path).await.map_err(|e| explain(&e, path))? {
        Some(now) if znode::stat(&now)["czxid"] != czxid => {
            let why = format!("Another client has deleted {path} and created it again. Nothing was done.");
            Err(HttpError(StatusCode::CONFLICT, why))
        }
        _ => Ok(client),
    }
}

#[derive(Deserialize)]
pub(super) struct Creation {
    path: String,
    data: String,
    /// Whether the server appends a number to the name.
    sequential: bool,
    /// Whether only the authenticated user may use it.
    #[serde(default)]
    own: bool,
    /// Whether the user has seen the warning.
    #[serde(default)]
    force: bool,
}

pub(super) async fn create(State(site): Shared, Json(new): Json<Creation>) -> Reply {
    let client = writer(&site).await?;
    if new.own && !new.force && site.tree.has_unchecked_password().await {
        let parent = parent_of(&new.path);
        let acl = if_readable(client.acl(parent).await, parent)?;
        if !acl.is_some_and(|(acl, _)| proves_password(&acl, perms::CREATE)) {
            let warning = format!("You may lose all access to the new znode. {UNCHECKED_PASSWORD}");
            return Ok(Json(json!({ "warning": warning })));
        }
    }
    let mode = if new.sequential { CreateMode::PersistentSequential } else { CreateMode::Persistent };
    let own = [AclItem { scheme: "auth".into(), id: String::new(), perms: perms::ALL }];
    let acl = new.own.then_some(&own[..]);
    let znode = NewZnode { path: &new.path, data: Some(new.data.as_bytes()), acl, mode, ttl_ms: 0 };
    let made = client.create_znode(znode).await;
    let path = made.map_err(|e| match e {
        ClientError::Server(ErrorCode::NONODE) => {
            HttpError(StatusCode::NOT_FOUND, format!("The parent of {} does not exist", new.path))
        }
        _ => explain_write(&e, &new.path, &new.data),
    })?;
    keep_to_the_user(&client, &path, acl.unwrap_or_default()).await.map_err(|e| explain(&e, &path))?;
    Ok(Json(json!({ "path": path })))
}

#[derive(Deserialize)]
pub(super) struct Edit {
    path: String,
    data: String,
    /// The version that was shown when the edit began.
    version: i32,
    czxid: Option<String>,
}

pub(super) async fn set(State(site): Shared, Json(edit): Json<Edit>) -> Reply {
    let client = writer_of(&site, &edit.path, edit.czxid.as_deref()).await?;
    let done = client.set(&edit.path, edit.data.as_bytes(), edit.version).await;
    done.map(|new| Json(znode::stat(&new))).map_err(|e| explain_write(&e, &edit.path, &edit.data))
}

#[derive(Deserialize)]
pub(super) struct Deletion {
    path: String,
    /// The version that was shown.
    version: i32,
    czxid: Option<String>,
}

pub(super) async fn delete(State(site): Shared, Json(wanted): Json<Deletion>) -> Reply {
    let client = writer_of(&site, &wanted.path, wanted.czxid.as_deref()).await?;
    let done = client.delete(&wanted.path, wanted.version).await;
    done.map(|()| Json(json!({}))).map_err(|e| explain(&e, &wanted.path))
}
