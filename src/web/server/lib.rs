//! `zkctl ui`: serves the web UI (`zkctl_web_assets`) to a browser on this machine.
//!
//! Deliberately absent: any way to change the servers themselves. Commands do that, and show a plan first.

mod acl;
mod auth_scheme;
mod cache;
mod changes;
mod ensemble;
mod errors;
mod guard;
mod identity;
mod lockout;
mod sessions;
mod sizes;
mod subtree;
mod top;
mod tree;
mod write_rates;

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router, middleware};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::Mutex;

use ensemble::{Channel, Observer};
use guard::Guard;
use identity::Tree;
use sessions::SessionCache;
use zkctl_client::Sasl;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::direct::{Direct, Login, Survey};
use zkctl_ops::features::{ClientPorts, Context, ensemble_check};
use zkctl_ops::inventory::Connection;
use zkctl_ops::planner::status::NodeState;
use zkctl_ops::runner::event::Event;
use zkctl_web_assets::FILES;

struct Site {
    /// The cluster's name.
    name: String,
    /// A context that reports nothing: the web UI has no terminal, and shows the state itself.
    context: Context,
    observer: Observer,
    tree: Tree,
    sessions: SessionCache,
    load: Mutex<top::Load>,
    /// Whether the web UI may change znodes.
    allow_changes: bool,
}

type Shared = State<Arc<Site>>;

/// The status of a failed request, and a message for the user.
struct HttpError(StatusCode, String);

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        (self.0, Json(json!({ "error": self.1 }))).into_response()
    }
}

type Reply = Result<Json<Value>, HttpError>;

/// The servers that the web UI shows, and how it reaches them.
pub struct Servers {
    name: String,
    channel: Channel,
    tree: Tree,
    /// Keeps ssh tunnels open.
    _ports: Option<ClientPorts>,
}

impl Servers {
    /// The servers of the inventory. `user` gives the SASL user for them, if there is one.
    pub async fn of_inventory(
        context: &Context,
        mut login: Login,
        user: impl FnOnce(&ClientPorts) -> Result<Option<(String, Sasl)>, Failure>,
    ) -> Result<Servers, Failure> {
        let (file, inventory) = context.inventory()?;
        let ports = ClientPorts::reach(context, &inventory.ensemble).await;
        login.sasl = user(&ports)?.map(|(name, sasl)| (Some(name), sasl));
        let mut servers = ports.servers();
        if login.tls.is_none() {
            match ports.tls(context, !login.identities.is_empty()).await {
                Ok(tls) => login.tls = tls,
                // There is still much to see without a session, which would send passwords in plaintext.
                Err(failure) => {
                    context.reporter.report(&Event::Warning(format!("znodes cannot be read: {failure}")));
                    (servers, login) = (Vec::new(), Login::default());
                }
            }
        }
        let context = Context { argument: Some(file), ..context.reporting_only(|_| false) };
        Ok(Servers {
            name: inventory.ensemble.name.clone(),
            tree: Tree::new(servers, Arc::new(login), Some(ensemble_check(&ports))),
            channel: Channel::Hosts(context, Arc::new(inventory.ensemble), ports.servers()),
            _ports: Some(ports),
        })
    }

    /// The servers of `--server`, and the members that they name.
    pub async fn of_ports(direct: Direct) -> Servers {
        let Survey { status, addresses } = direct.survey(false).await;
        let mut found: Vec<_> = status.nodes.iter().zip(addresses).collect();
        // Sessions must not move between ensembles, so a named server that is no member gets none.
        let has_members = found.iter().any(|(row, address)| !row.role.is_empty() && address.is_some());
        found.retain(|(row, _)| !has_members || !row.role.is_empty());
        found.sort_by_key(|(row, _)| row.state != NodeState::Serving);
        let servers = found.into_iter().filter_map(|(_, address)| address).collect();
        let tree = Tree::new(servers, Arc::clone(&direct.login), None);
        Servers { name: direct.name(), tree, channel: Channel::Ports(direct), _ports: None }
    }
}

/// Serves the web UI on this machine until the operator ends it. `port` 0 takes a free one. `opened` gets the address that lets a
/// browser in.
pub async fn serve_on(
    context: &Context,
    Servers { name, channel, tree, _ports }: Servers,
    port: u16,
    allow_changes: bool,
    opened: impl FnOnce(&str),
) -> Result<(), Failure> {
    let failed = |e: io::Error| Failure::new(exit::FAILED, format!("port {port} cannot be opened: {e}"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(failed)?;
    let port = listener.local_addr().map_err(failed)?.port();
    let guard = Arc::new(Guard::new(port).map_err(failed)?);
    let needs_login =
        matches!(&channel, Channel::Hosts(_, ensemble, _) if ensemble.connection == Connection::Ssh);
    let site = Site {
        name,
        context: context.reporting_only(|_| false),
        tree,
        sessions: SessionCache::default(),
        load: Mutex::default(),
        observer: Observer::new(channel),
        allow_changes,
    };
    // Passwords are asked for now, while the operator still looks at the terminal.
    if needs_login {
        // The web UI shows which hosts have failed.
        let _ = site.observer.recent().await;
    }
    opened(&guard.address());
    let router =
        routes().with_state(Arc::new(site)).layer(middleware::from_fn_with_state(guard, guard::check));
    axum::serve(listener, router).await.map_err(failed)
}

fn routes() -> Router<Arc<Site>> {
    let files = FILES.iter().fold(Router::new(), |router, file| {
        router.route(file.path, get(move || async move { ([(CONTENT_TYPE, file.kind)], file.text) }))
    });
    files
        .route("/api/about", get(about))
        .route("/api/ensemble", get(ensemble::ensemble))
        .route("/api/history", get(ensemble::history))
        .route("/api/changes", get(changes::changes))
        .route("/api/sessions", get(sessions::sessions))
        .route("/api/top", get(top::top))
        .route("/api/sizes", post(sizes::sizes))
        .route("/api/children", get(tree::children))
        .route("/api/find", get(tree::find))
        .route("/api/znode", get(tree::znode))
        .route("/api/login", post(identity::log_in))
        .route("/api/logout", post(identity::log_out))
        .route("/api/create", post(tree::create))
        .route("/api/set", post(tree::set))
        .route("/api/delete", post(tree::delete))
        .route("/api/gauges", get(ensemble::gauges))
        .route("/api/mode", get(ensemble::mode))
        .route("/api/acl", post(acl::set_acl))
        .route("/api/export", get(subtree::export))
        .route("/api/find-values", get(subtree::find_values))
        .route("/api/count", post(subtree::count))
        .route("/api/delete-all", post(subtree::delete_all))
        // Only the servers know how long a value may be.
        .layer(DefaultBodyLimit::disable())
}

async fn about(State(site): Shared) -> Json<Value> {
    let inventory = match &site.observer.channel {
        Channel::Hosts(context, ..) => context.argument.as_ref().map(|file| file.to_string_lossy()),
        Channel::Ports(_) => None,
    };
    Json(json!({
        "cluster": site.name,
        "changes": site.allow_changes,
        "user": site.tree.user().await,
        "can_log_in": true,
        "top": true,
        "sizes": true,
        "subtrees": true,
        "hosts": matches!(site.observer.channel, Channel::Hosts(..)),
        "inventory": inventory,
    }))
}
