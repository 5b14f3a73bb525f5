//! Who reads and writes znodes: the user of the command line, the one who has authenticated in the browser, or nobody.
//!
//! All that was read with a user's permissions is kept in that user's `Identity`, so that none of it outlasts a sign-out.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Mutex;

use super::cache::UserCache;
use super::errors::explain;
use super::{HttpError, Reply, Shared};
use zkctl_client::{
    Authentication, Client, EnsembleCheck, Events, Link, Options, ServerList, open_authenticated,
};
use zkctl_data::{Access, Credentials};
use zkctl_ops::features::direct::Login;

/// How long the web UI waits for a server.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
/// The client leaves a hung server after two thirds of this, in time to repeat a read elsewhere.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

/// The way to the znodes.
pub(super) struct Tree {
    /// The client port of each node.
    servers: Vec<(String, u16)>,
    /// The authentication that the command line gives. The servers' state is read with it, also after a sign-out.
    pub(super) login: Arc<Login>,
    /// `None` without an inventory.
    pub(super) check: Option<EnsembleCheck>,
    identity: Mutex<Identity>,
}

struct Identity {
    login: Arc<Login>,
    /// Opened when it is first needed.
    session: Option<Session>,
    cache: Arc<UserCache>,
}

impl Identity {
    fn new(login: Arc<Login>) -> Identity {
        Identity { login, session: None, cache: Arc::default() }
    }

    /// The user of the last `digest` identity.
    fn digest_user(&self) -> Option<&str> {
        self.login.identities.iter().rev().find_map(|line| line.strip_prefix("digest:")?.split(':').next())
    }
}

struct Session {
    client: Client,
    events: Events,
    /// Whether the servers have accepted the identities of the `Login`.
    is_identified: Arc<AtomicBool>,
}

impl Session {
    /// Whether the client must be replaced. One that is closed does not come back. One that has lost its connection accepts no
    /// server that lacks the last zxid that it saw, as those of a new ensemble at the same addresses do.
    fn is_lost(&mut self) -> bool {
        let mut was_disconnected = false;
        while let Ok(event) = self.events.try_recv() {
            was_disconnected |= matches!(event, zkctl_client::Event::Disconnected { .. });
        }
        match self.client.link() {
            Link::Closed => true,
            Link::Connecting(_) => was_disconnected,
            _ => false,
        }
    }
}

impl Tree {
    pub(super) fn new(servers: Vec<(String, u16)>, login: Arc<Login>, check: Option<EnsembleCheck>) -> Tree {
        let identity = Mutex::new(Identity::new(Arc::clone(&login)));
        Tree { servers, login, check, identity }
    }

    pub(super) async fn user(&self) -> Option<String> {
        let identity = self.identity.lock().await;
        match &identity.login.sasl {
            Some((name, _)) => Some(name.clone().unwrap_or_else(|| "Kerberos user".into())),
            None => identity.digest_user().map(str::to_owned),
        }
    }

    /// Whether the user has a `digest` identity. Servers accept any password for it.
    pub(super) async fn has_unchecked_password(&self) -> bool {
        self.identity.lock().await.digest_user().is_some()
    }

    /// How to open another session as the same user.
    pub(super) async fn access(&self) -> Access {
        let login = Arc::clone(&self.identity.lock().await.login);
        Access {
            servers: self.servers.clone(),
            tls: login.tls.clone(),
            sasl: login.sasl.as_ref().map(|(_, sasl)| sasl.clone()),
            credentials: login.identities.iter().filter_map(|line| Credentials::parse(line).ok()).collect(),
        }
    }

    fn connect(&self, login: &Login) -> Session {
        let list = ServerList { servers: self.servers.clone(), chroot: String::new() };
        let options = Options {
            open: ANSWER_TIMEOUT,
            session: SESSION_TIMEOUT,
            tls: login.tls.clone(),
            ..Options::default()
        };
        let sasl = login.sasl.as_ref().map(|(_, sasl)| sasl.clone());
        let authentication = Authentication { sasl, identities: Vec::new(), ensemble: self.check.clone() };
        let (client, events) = open_authenticated(list, options, &authentication);
        Session { client, events, is_identified: Arc::default() }
    }

    pub(super) async fn client(&self) -> Result<Client, HttpError> {
        Ok(self.client_and_cache().await?.0)
    }

    /// Both are of the same user.
    pub(super) async fn client_and_cache(&self) -> Result<(Client, Arc<UserCache>), HttpError> {
        let mut identity = self.identity.lock().await;
        if identity.session.as_mut().is_some_and(Session::is_lost) {
            *identity = Identity::new(Arc::clone(&identity.login));
        }
        let Identity { login, session, cache } = &mut *identity;
        let session = session.get_or_insert_with(|| self.connect(login));
        let (client, is_identified) = (session.client.clone(), Arc::clone(&session.is_identified));
        let (login, cache) = (Arc::clone(login), Arc::clone(cache));
        // Without a quorum the rest takes seconds, for which a sign-out must not wait.
        drop(identity);
        if !is_identified.load(Ordering::Acquire) {
            login.identify(&client).await.map_err(|error| explain(&error, "/"))?;
            is_identified.store(true, Ordering::Release);
        }
        Ok((client, cache))
    }

    async fn replace_identity(&self, identity: Identity) {
        let before = std::mem::replace(&mut *self.identity.lock().await, identity);
        if let Some(Session { client, .. }) = before.session {
            tokio::spawn(client.close());
        }
    }
}

#[derive(Deserialize)]
pub(super) struct Password {
    user: String,
    password: String,
}

/// Adds a digest identity. Servers do not check it: it is right if an ACL names it.
pub(super) async fn log_in(State(site): Shared, Json(Password { user, password }): Json<Password>) -> Reply {
    if user.is_empty() || user.contains(':') {
        return Err(HttpError(StatusCode::BAD_REQUEST, "Enter a user name that contains no colon".into()));
    }
    let before = Arc::clone(&site.tree.identity.lock().await.login);
    let mut identities = before.identities.clone();
    identities.push(format!("digest:{user}:{password}"));
    let login = Login { tls: before.tls.clone(), sasl: before.sasl.clone(), identities };
    let session = site.tree.connect(&login);
    login.identify(&session.client).await.map_err(|error| explain(&error, "/"))?;
    session.is_identified.store(true, Ordering::Release);
    site.tree.replace_identity(Identity { session: Some(session), ..Identity::new(Arc::new(login)) }).await;
    Ok(Json(json!({})))
}

/// Drops all identities, also those of the command line. The client certificate stays: the servers may demand one.
pub(super) async fn log_out(State(site): Shared) -> Reply {
    let login = Login { tls: site.tree.login.tls.clone(), ..Login::default() };
    site.tree.replace_identity(Identity::new(Arc::new(login))).await;
    Ok(Json(json!({})))
}
