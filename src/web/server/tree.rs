//! Znodes, read and changed by an ordinary client with the permissions of the authenticated user.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;
use serde_json::json;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{HttpError, Reply, Shared, Site};
use zkctl_client::subtree::Size;
use zkctl_client::{
    AclItem, Authentication, Client, ClientError, CreateMode, EnsembleCheck, ErrorCode, Events, Link,
    NewZnode, Options, ServerList, Stat, open_authenticated,
};
use zkctl_data::{Access, Credentials};
use zkctl_ops::features::direct::Login;
use zkctl_proto::wire::acl::perms;
use zkctl_reports::names::sort_naturally;
use zkctl_reports::znode::{self, ChildrenWanted, FindWanted, Search, ZnodeWanted};

/// A long list of names is read again after this multiple of the time that it took, so that it does not delay other clients.
const PAUSE_FACTOR: u32 = 50;
/// Requests in flight during a search.
const SEARCH_REQUESTS_MAX: usize = 64;
/// How long the web UI waits for a server.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
/// The client leaves a hung server after two thirds of this, in time to repeat a read elsewhere.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

pub(super) struct Tree {
    /// The client port of each node.
    servers: Vec<(String, u16)>,
    /// The authentication of every connection.
    pub(super) login: Arc<Login>,
    /// `None` without an inventory.
    pub(super) check: Option<EnsembleCheck>,
    identity: Mutex<Identity>,
    names: Mutex<Option<Names>>,
}

/// Who reads and writes.
#[derive(Default)]
struct Identity {
    /// The digest user and password that were entered in the web UI.
    user: Option<(String, String)>,
    /// Opened when it is first needed.
    session: Option<Session>,
    /// What this user's last walk of the tree has counted.
    sizes: Arc<Mutex<Option<Sizes>>>,
}

struct Session {
    client: Client,
    events: Events,
    /// Whether the client has the identities of `--auth`, and the entered one.
    is_identified: bool,
}

impl Session {
    /// Whether the client had a connection, and has none now. It then accepts no server that lacks the last zxid that it saw, as
    /// those of a new ensemble at the same addresses do.
    fn is_cut_off(&mut self) -> bool {
        let mut has_lost = false;
        while let Ok(event) = self.events.try_recv() {
            has_lost |= matches!(event, zkctl_client::Event::Disconnected { .. });
        }
        has_lost && matches!(self.client.link(), Link::Connecting(_))
    }
}

/// The sizes of all subtrees.
pub(super) struct Sizes {
    /// When the walk began, in milliseconds since 1970.
    pub(super) at: u64,
    pub(super) unreadable: Vec<String>,
    /// The values and lists of children that are near `jute.maxbuffer`, as in the JSON of `zkctl data du`.
    pub(super) large: serde_json::Value,
    pub(super) all: BTreeMap<String, Size>,
}

impl Tree {
    pub(super) fn new(servers: Vec<(String, u16)>, login: Arc<Login>, check: Option<EnsembleCheck>) -> Tree {
        Tree { servers, login, check, identity: Mutex::default(), names: Mutex::default() }
    }

    pub(super) async fn user(&self) -> Option<String> {
        let entered = self.identity.lock().await.user.as_ref().map(|(name, _)| name.clone());
        let digest =
            || self.login.identities.iter().find_map(|line| line.strip_prefix("digest:")?.split(':').next());
        let sasl = || Some(self.login.sasl.as_ref()?.0.clone().unwrap_or_else(|| "Kerberos user".into()));
        entered.or_else(sasl).or_else(|| digest().map(str::to_owned))
    }

    /// How to open another session as the same user.
    pub(super) async fn access(&self) -> Access {
        let entered = self
            .identity
            .lock()
            .await
            .user
            .as_ref()
            .map(|(name, password)| format!("digest:{name}:{password}"));
        let lines = self.login.identities.iter().chain(&entered);
        Access {
            servers: self.servers.clone(),
            tls: self.login.tls.clone(),
            sasl: self.login.sasl.as_ref().map(|(_, sasl)| sasl.clone()),
            credentials: lines.filter_map(|line| Credentials::parse(line).ok()).collect(),
        }
    }

    fn connect(&self) -> Session {
        let list = ServerList { servers: self.servers.clone(), chroot: String::new() };
        let options = Options {
            open: ANSWER_TIMEOUT,
            session: SESSION_TIMEOUT,
            tls: self.login.tls.clone(),
            ..Options::default()
        };
        let sasl = self.login.sasl.as_ref().map(|(_, sasl)| sasl.clone());
        let authentication = Authentication { sasl, identities: Vec::new(), ensemble: self.check.clone() };
        let (client, events) = open_authenticated(list, options, &authentication);
        Session { client, events, is_identified: false }
    }

    pub(super) async fn client(&self) -> Client {
        self.client_and_sizes().await.0
    }

    /// Both are of the same user.
    pub(super) async fn client_and_sizes(&self) -> (Client, Arc<Mutex<Option<Sizes>>>) {
        let mut identity = self.identity.lock().await;
        // A client that was given up, for example because the servers refuse its authentication, does not come back.
        if identity.session.as_ref().is_some_and(|session| session.client.link() == Link::Closed) {
            *identity = Identity::default();
        }
        if identity.session.as_mut().is_some_and(Session::is_cut_off) {
            *identity = Identity { user: identity.user.take(), ..Identity::default() };
            *self.names.lock().await = None;
        }
        let Identity { user, session, sizes } = &mut *identity;
        let Session { client, is_identified, .. } = session.get_or_insert_with(|| self.connect());
        // If no server answers, the request that follows says so, and the next one tries again.
        *is_identified = *is_identified || self.identify(client, user.as_ref()).await.is_ok();
        (client.clone(), Arc::clone(sizes))
    }

    async fn identify(&self, client: &Client, entered: Option<&(String, String)>) -> Result<(), ClientError> {
        self.login.identify(client).await?;
        match entered {
            Some((user, password)) => {
                client.add_auth("digest", format!("{user}:{password}").as_bytes()).await
            }
            None => Ok(()),
        }
    }

    /// The paths that the authenticated user may see: those whose parent it may read.
    pub(super) async fn known(&self, mut paths: BTreeSet<String>) -> BTreeSet<String> {
        if paths.is_empty() {
            return paths;
        }
        let parent = |path: &str| path.rsplit_once('/').map_or("", |(parent, _)| parent).to_owned();
        let mut parents: BTreeSet<String> = paths.iter().map(|path| parent(path)).collect();
        let (client, mut open) = (self.client().await, BTreeSet::new());
        while !parents.is_empty() {
            let mut asked = JoinSet::new();
            for parent in (0..SEARCH_REQUESTS_MAX).map_while(|_| parents.pop_first()) {
                let client = client.clone();
                asked.spawn(async move {
                    let path = if parent.is_empty() { "/" } else { &parent };
                    // Permission to read a znode includes its ACL.
                    client.acl(path).await.ok().map(|_| parent)
                });
            }
            open.extend(asked.join_all().await.into_iter().flatten());
        }
        paths.retain(|path| open.contains(&parent(path)));
        paths
    }

    async fn become_user(&self, identity: Identity) {
        let before = std::mem::replace(&mut *self.identity.lock().await, identity);
        *self.names.lock().await = None;
        if let Some(Session { client, .. }) = before.session {
            tokio::spawn(client.close());
        }
    }
}

/// Says for people why a request failed.
pub(super) fn explain(error: &ClientError, path: &str) -> HttpError {
    let (status, what) = match error {
        ClientError::Server(ErrorCode::NONODE) => (StatusCode::NOT_FOUND, format!("{path} does not exist")),
        ClientError::Server(ErrorCode::NOAUTH) => (
            StatusCode::FORBIDDEN,
            format!("The ACL does not permit this operation on {path}. Authenticate as a user who has the required permission."),
        ),
        ClientError::Server(ErrorCode::BADVERSION) => {
            (StatusCode::CONFLICT, format!("Another client has changed {path} meanwhile. Nothing was done."))
        }
        ClientError::Server(ErrorCode::NODEEXISTS) => {
            (StatusCode::CONFLICT, format!("{path} exists already"))
        }
        ClientError::Server(ErrorCode::NOTEMPTY) => (
            StatusCode::CONFLICT,
            format!("{path} has children now. Nothing was deleted."),
        ),
        ClientError::Server(ErrorCode::NOCHILDRENFOREPHEMERALS) => {
            (StatusCode::CONFLICT, "Ephemeral znodes cannot have children".into())
        }
        ClientError::Server(ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH) => (
            StatusCode::FORBIDDEN,
            "These servers answer only authenticated clients; use `zkctl ui --auth`, `--user` or `--kerberos`".into(),
        ),
        ClientError::Path(why) => (StatusCode::BAD_REQUEST, why.clone()),
        ClientError::ConnectionLoss => (
            StatusCode::BAD_GATEWAY,
            "The connection was lost before the answer came. A change may or may not have been made.".into(),
        ),
        ClientError::TimedOut { last, .. } => {
            (StatusCode::BAD_GATEWAY, format!("No server can be reached: {last}"))
        }
        other => (StatusCode::BAD_GATEWAY, other.to_string()),
    };
    HttpError(status, what)
}

/// The names of the children of one znode, in order. The web UI asks for them again and again while it is shown: part by
/// part, and with each letter of a search.
struct Names {
    path: String,
    /// The znode's stat when the names were read.
    stat: Stat,
    /// Until then they are not read again, although there are others now.
    rest: Instant,
    all: Arc<Vec<String>>,
}

impl Names {
    /// Whether they will do for a znode with this stat.
    fn are_of(&self, path: &str, now: &Stat) -> bool {
        let is_same = self.stat.pzxid == now.pzxid || Instant::now() < self.rest;
        self.path == path && self.stat.czxid == now.czxid && self.stat.aversion == now.aversion && is_same
    }
}

impl Tree {
    async fn names(&self, client: &Client, path: &str) -> Result<Arc<Vec<String>>, ClientError> {
        let now = client.exists(path).await?.ok_or(ClientError::Server(ErrorCode::NONODE))?;
        let mut known = self.names.lock().await;
        if let Some(names) = known.as_ref().filter(|names| names.are_of(path, &now)) {
            return Ok(Arc::clone(&names.all));
        }
        let begun = Instant::now();
        let (mut all, stat) = client.children_watched(path, false).await?;
        sort_naturally(&mut all);
        let (all, rest) = (Arc::new(all), Instant::now() + begun.elapsed() * PAUSE_FACTOR);
        *known = Some(Names { path: path.to_owned(), stat, rest, all: Arc::clone(&all) });
        Ok(all)
    }
}

pub(super) async fn children(State(site): Shared, Query(wanted): Query<ChildrenWanted>) -> Reply {
    let client = site.tree.client().await;
    let names = site.tree.names(&client, &wanted.path).await.map_err(|e| explain(&e, &wanted.path))?;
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
    let client = site.tree.client().await;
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
            // Some may not be read, and others are gone.
            search.add(&parent, names.iter().flatten().map(String::as_str));
        }
    }
    Ok(Json(search.answer()))
}

pub(super) async fn znode(State(site): Shared, Query(ZnodeWanted { path }): Query<ZnodeWanted>) -> Reply {
    let client = site.tree.client().await;
    let (found, data, acl) =
        tokio::join!(client.exists(&path), client.get_data(&path, false), client.acl(&path));
    let found = found.and_then(|stat| stat.ok_or(ClientError::Server(ErrorCode::NONODE)));
    let mut found = found.map_err(|e| explain(&e, &path))?;
    let hidden = data.as_ref().err().map(|e| explain(e, &path).1);
    let data = data.ok().and_then(|(data, read)| {
        // The version is that of the data that is shown.
        found = read;
        data.map(|bytes| BASE64.encode(bytes))
    });
    let entry = |item: &AclItem| json!({ "scheme": item.scheme, "id": item.id, "permissions": item.perms });
    let acl = acl.ok().map(|(acl, _)| acl.iter().map(entry).collect::<Vec<_>>());
    Ok(Json(json!({ "path": path, "stat": znode::stat(&found), "data": data, "hidden": hidden, "acl": acl })))
}

#[derive(Deserialize)]
pub(super) struct Password {
    user: String,
    password: String,
}

/// Takes on a digest identity. Servers do not check it: it is right if an ACL names it.
pub(super) async fn log_in(State(site): Shared, Json(Password { user, password }): Json<Password>) -> Reply {
    if user.is_empty() || user.contains(':') {
        return Err(HttpError(StatusCode::BAD_REQUEST, "Enter a user name that contains no colon".into()));
    }
    let (session, user) = (site.tree.connect(), Some((user, password)));
    site.tree.identify(&session.client, user.as_ref()).await.map_err(|e| explain(&e, "/"))?;
    let session = Some(Session { is_identified: true, ..session });
    site.tree.become_user(Identity { user, session, ..Identity::default() }).await;
    Ok(Json(json!({})))
}

pub(super) async fn log_out(State(site): Shared) -> Reply {
    site.tree.become_user(Identity::default()).await;
    Ok(Json(json!({})))
}

/// The client for a change. Authentication alone does not permit changes: it succeeds with any password.
pub(super) async fn writer(site: &Arc<Site>) -> Result<Client, HttpError> {
    if !site.allow_changes {
        let why = "The web UI is read-only. `zkctl ui --allow-changes` lets it change znodes.";
        return Err(HttpError(StatusCode::FORBIDDEN, why.into()));
    }
    // After a change the user expects to see it.
    *site.tree.names.lock().await = None;
    Ok(site.tree.client().await)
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
}

pub(super) async fn create(State(site): Shared, Json(new): Json<Creation>) -> Reply {
    let client = writer(&site).await?;
    let mode = if new.sequential { CreateMode::PersistentSequential } else { CreateMode::Persistent };
    let own = [AclItem { scheme: "auth".into(), id: String::new(), perms: perms::ALL }];
    let acl = new.own.then_some(&own[..]);
    let znode = NewZnode { path: &new.path, data: Some(new.data.as_bytes()), acl, mode, ttl_ms: 0 };
    let made = client.create_znode(znode).await;
    let path = made.map_err(|e| match e {
        ClientError::Server(ErrorCode::NONODE) => {
            HttpError(StatusCode::NOT_FOUND, format!("The parent of {} does not exist", new.path))
        }
        _ => explain(&e, &new.path),
    })?;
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
    done.map(|new| Json(znode::stat(&new))).map_err(|e| explain(&e, &edit.path))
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
