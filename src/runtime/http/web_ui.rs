//! The web UI on a server's admin port: its ensemble, as this server sees it.
//!
//! The admin port has no authentication, so the web UI shows only what an unauthenticated client may read, and changes
//! nothing. What only the other hosts know is left out.

use super::anonymous::Anonymous;
use super::answer::Answer;
use super::members::{self, EnsembleView};
use crate::admin::history::History;
use crate::admin::inspector::Inspector;
use crate::admin::modes;
use crate::threading::lock;
use crate::tls::Keys;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use zkctl_core::auth::{AuthRules, masked};
use zkctl_core::server::{Listing, Server};
use zkctl_core::tree::Znode;
use zkctl_proto::config::ServerConfig;
use zkctl_proto::wire::acl::perms;
use zkctl_proto::wire::words::{Mode, Word};
use zkctl_reports::changes::{CHANGES, last};
use zkctl_reports::ensemble::Status;
use zkctl_reports::http::HEADERS;
use zkctl_reports::names::sort_naturally;
use zkctl_reports::sessions::{Sessions, SessionsWanted};
use zkctl_reports::znode::{ChildrenWanted, FindWanted, Search, ZnodeWanted, stat};
use zkctl_web_assets::FILES;

/// Children that are listed of one znode: what one look can read.
const NAMES_MAX: usize = 10_000;
/// Znodes after which one look of a search ends.
const SEARCHED: usize = 2000;
/// Paths whose permissions one look checks.
const PATHS: usize = 1000;
/// How long an answer is cached.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// The same for the long lists of sessions.
const SESSIONS_CACHE_TTL: Duration = Duration::from_secs(4);

pub(super) enum RequestError {
    /// The server gave no answer in time.
    Busy(io::Error),
    /// An HTTP status, and the reason for people.
    For(&'static str, String),
}

impl From<io::Error> for RequestError {
    fn from(error: io::Error) -> RequestError {
        RequestError::Busy(error)
    }
}

type Reply<T = Value> = Result<T, RequestError>;

/// A cached value that expires.
struct Cached<T>(Mutex<Option<(Instant, T)>>);

impl<T> Cached<T> {
    fn with<R>(
        &self,
        fresh: Duration,
        make: impl FnOnce() -> Reply<T>,
        read: impl FnOnce(&T) -> R,
    ) -> Reply<R> {
        let mut last = lock(&self.0);
        let known = match last.take().filter(|(at, _)| at.elapsed() < fresh) {
            Some(known) => known,
            None => make().map(|made| (Instant::now(), made))?,
        };
        Ok(read(&last.insert(known).1))
    }
}

pub(crate) struct WebUi {
    inspector: Inspector,
    history: History,
    anonymous: Anonymous,
    /// With which the other servers are asked, where clients must use TLS.
    keys: Option<Arc<Keys>>,
    log: PathBuf,
    status: Cached<Status>,
    sessions: Cached<Sessions>,
}

fn wanted<T: DeserializeOwned>(query: &str) -> Reply<T> {
    serde_urlencoded::from_str(query).map_err(|e| RequestError::For("400 Bad Request", e.to_string()))
}

fn not_serving() -> RequestError {
    let why =
        "This server is not currently serving requests. The Ensemble view shows whether there is a quorum.";
    RequestError::For("503 Service Unavailable", why.into())
}

/// The names of at most `NAMES_MAX` children of `node`, whose path is `parent`. Beyond these, the child called `wanted` is listed.
fn child_names(server: &Server, node: Znode<'_>, parent: &str, wanted: &str) -> Vec<String> {
    let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
    let mut names: Vec<String> = node.children().take(NAMES_MAX).map(text).collect();
    let may_be_left_out = node.child_count() > NAMES_MAX && !wanted.is_empty() && !wanted.contains('/');
    if may_be_left_out
        && server.tree().find(&format!("{parent}/{wanted}")).is_some()
        && !names.iter().any(|name| name == wanted)
    {
        names.push(wanted.to_owned());
    }
    names
}

#[derive(Deserialize)]
struct HistoryWanted {
    after: u64,
}

impl WebUi {
    pub(crate) fn new(
        config: &ServerConfig,
        inspector: &Inspector,
        history: &History,
        log: PathBuf,
        keys: Option<Arc<Keys>>,
    ) -> WebUi {
        WebUi {
            inspector: inspector.clone(),
            history: history.clone(),
            anonymous: Anonymous::of(config),
            log,
            keys: keys.filter(|_| config.client.is_none()),
            status: Cached(Mutex::default()),
            sessions: Cached(Mutex::default()),
        }
    }

    /// Answers if `path` belongs to the web UI. Returns whether it does.
    pub(super) fn answer(&self, path: &str, query: &str, answer: &mut Answer<'_>) -> io::Result<bool> {
        let file = FILES.iter().find(|file| file.path == path);
        if file.is_none() && !path.starts_with("/api/") {
            return Ok(false);
        }
        answer.fields = HEADERS;
        if let Some(file) = file {
            answer.kind = file.kind;
            return answer.write_all(file.text.as_bytes()).map(|()| true);
        }
        answer.kind = "application/json";
        let value = match self.ask(path.trim_start_matches("/api/"), query) {
            Ok(value) => value,
            Err(RequestError::Busy(error)) => return Err(error),
            Err(RequestError::For(status, why)) => {
                answer.status = status;
                json!({ "error": why })
            }
        };
        write!(answer, "{value}").map(|()| true)
    }

    fn ask(&self, what: &str, query: &str) -> Reply {
        match what {
            "about" => {
                let name = self.name()?;
                Ok(json!({
                    "cluster": name,
                    "changes": false,
                    "user": null,
                    "can_log_in": false,
                    "top": false,
                    "sizes": false,
                    "subtrees": false,
                    "hosts": true,
                    "inventory": null,
                }))
            }
            "ensemble" => self.status.with(CACHE_TTL, || Ok(self.status()?), |status| json!(status)),
            "history" => self.history(&wanted(query)?),
            "changes" => self.changes(),
            "sessions" => self.sessions(&wanted(query)?),
            "children" => self.children(&wanted(query)?),
            "find" => self.find(wanted(query)?),
            "mode" => self.read(&wanted::<ZnodeWanted>(query)?.path, |_, _, node| modes::mode(node)),
            "znode" => self.znode(wanted(query)?),
            _ => Err(RequestError::For("404 Not Found", format!("the web UI has no `{what}`"))),
        }
    }

    fn name(&self) -> io::Result<String> {
        self.inspector.look(|server, _| members::name(server.sid()))
    }

    fn status(&self) -> io::Result<Status> {
        Ok(members::status(self.inspector.look(|server, _| EnsembleView::by(server))?, self.keys.as_deref()))
    }

    fn history(&self, wanted: &HistoryWanted) -> Reply {
        let name = self.name()?;
        let seconds = serde_json::from_str(&self.history.after(wanted.after)).unwrap_or(Value::Null);
        Ok(json!({ name: seconds }))
    }

    /// Those of the paths that an anonymous client may not know.
    fn hidden<'a>(&self, paths: impl Iterator<Item = &'a str>) -> Reply<BTreeSet<String>> {
        let (mut paths, mut hidden) = (paths.peekable(), BTreeSet::new());
        while paths.peek().is_some() {
            let mut some: Vec<String> = paths.by_ref().take(PATHS).map(str::to_owned).collect();
            let anonymous = self.anonymous.clone();
            let some = self.inspector.look(move |server, _| {
                server.srvr()?;
                some.retain(|path| !anonymous.may_know(server, path));
                Some(some)
            })?;
            hidden.extend(some.ok_or_else(not_serving)?);
        }
        Ok(hidden)
    }

    /// The server's mode. Fails unless it serves: its sessions and its log may then be out of date.
    fn serving_mode(&self) -> Reply<Mode> {
        self.inspector.look(|server, _| server.srvr().map(|report| report.mode))?.ok_or_else(not_serving)
    }

    fn changes(&self) -> Reply {
        self.admit()?;
        self.serving_mode()?;
        let unread =
            |e| RequestError::For("500 Internal Server Error", format!("The txn log cannot be read: {e}"));
        let entries = fs::read_dir(&self.log).map_err(unread)?.flatten();
        let names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        let open = |name: &str| File::open(self.log.join(name));
        let mut changes = last(&names, CHANGES, open).map_err(unread)?;
        let hidden = self.hidden(changes.iter().map(|change| change.path.as_str()))?;
        let all = changes.len();
        changes.retain(|change| !hidden.contains(&change.path));
        Ok(json!({ "hidden": all - changes.len(), "changes": changes }))
    }

    fn sessions(&self, wanted: &SessionsWanted) -> Reply {
        let list =
            |word| Listing::for_operator(word).map_or(Ok(String::new()), |first| self.inspector.list(first));
        let make = || {
            let name = self.name()?;
            let mut sessions = Sessions::default();
            if self.serving_mode()? != Mode::Standalone {
                let why = "The connections and watches of the other servers are not listed here; `zkctl ui` lists them.";
                sessions.problems.push(why.into());
            }
            sessions.add(&name, &list(Word::Cons)?, &list(Word::Wchc)?, &list(Word::Dump)?);
            sessions.finish();
            let hidden = self.hidden(sessions.paths())?;
            sessions.hide_paths(&hidden);
            Ok(sessions)
        };
        self.sessions.with(SESSIONS_CACHE_TTL, make, |sessions| sessions.answer(wanted, None))
    }

    /// Refuses to read znodes if clients must authenticate.
    fn admit(&self) -> Reply<()> {
        if self.anonymous.is_admitted {
            return Ok(());
        }
        let why = "These servers show znodes only to clients that have authenticated or have a certificate. \
             `zkctl ui` can connect as such a client.";
        Err(RequestError::For("403 Forbidden", why.into()))
    }

    /// Looks at a znode that anyone may read.
    fn read<T: Send + 'static>(
        &self,
        path: &str,
        look: impl FnOnce(&Server, &AuthRules, Znode<'_>) -> T + Send + 'static,
    ) -> Reply<T> {
        self.admit()?;
        let (rules, wanted) = (self.anonymous.rules.clone(), path.to_owned());
        let found = self.inspector.look(move |server, _| {
            server.srvr()?;
            let node = server.tree().find(&wanted);
            let is_open = node.is_some_and(|node| rules.allows(node.acl(), perms::READ, &[]));
            Some((node.is_some(), node.filter(|_| is_open).map(|node| look(server, &rules, node))))
        })?;
        match found {
            None => Err(not_serving()),
            Some((false, _)) => Err(RequestError::For("404 Not Found", format!("{path} does not exist"))),
            Some((true, None)) => Err(RequestError::For(
                "403 Forbidden",
                format!(
                    "The ACL of {path} does not permit anonymous reads. In `zkctl ui` you can \
                     authenticate as a user listed in the ACL."
                ),
            )),
            Some((true, Some(seen))) => Ok(seen),
        }
    }

    fn children(&self, wanted: &ChildrenWanted) -> Reply {
        let parent = wanted.path.trim_end_matches('/').to_owned();
        let (above, find) = (parent.clone(), wanted.find.clone());
        let (all, mut names) = self.read(&wanted.path, move |server, _, node| {
            (node.child_count(), child_names(server, node, &above, &find))
        })?;
        sort_naturally(&mut names);
        let chosen = wanted.choose(&names);
        let paths: Vec<String> = chosen.names.iter().map(|name| format!("{parent}/{name}")).collect();
        let rules = self.anonymous.rules.clone();
        let stats = self.inspector.look(move |server, _| {
            let stat = |path: &String| {
                let node = server.tree().find(path)?;
                Some(rules.allows(node.acl(), perms::READ, &[]).then(|| node.stat()))
            };
            paths.iter().map(stat).collect::<Vec<_>>()
        })?;
        let mut answer = chosen.answer(stats);
        answer["all"] = json!(all);
        answer["listed"] = json!(names.len());
        Ok(answer)
    }

    fn find(&self, wanted: FindWanted) -> Reply {
        self.admit()?;
        let until = Instant::now() + Duration::from_millis(wanted.ms());
        let mut search = Search::new(wanted.clone());
        let mut is_over = false;
        while !is_over && Instant::now() < until {
            let (rules, find) = (self.anonymous.rules.clone(), wanted.find.clone());
            let progress = self.inspector.look(move |server, _| {
                server.srvr()?;
                let mut left = SEARCHED;
                while left > 0 {
                    let Some(parent) = search.next(1).pop() else { return Some((search, true)) };
                    left -= 1;
                    let Some(node) = server.tree().find(if parent.is_empty() { "/" } else { &parent }) else {
                        continue;
                    };
                    if !rules.allows(node.acl(), perms::READ, &[]) {
                        search.add_unreadable();
                        continue;
                    }
                    let names = child_names(server, node, &parent, &find);
                    if names.len() < node.child_count() {
                        search.mark_cut();
                    }
                    left = left.saturating_sub(names.len());
                    search.add(&parent, names.iter().map(String::as_str));
                }
                Some((search, false))
            })?;
            (search, is_over) = progress.ok_or_else(not_serving)?;
        }
        Ok(search.answer())
    }

    fn znode(&self, ZnodeWanted { path }: ZnodeWanted) -> Reply {
        let (data, found, acl) = self.read(&path, |_, rules, node| {
            let acl = node.acl();
            let is_shown = rules.allows(acl, perms::ADMIN, &[]);
            let shown = if is_shown { None } else { Some(masked(acl)) };
            let entries = shown.as_ref().map_or(acl, |masked| masked.list()).entries();
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let entry = |entry: zkctl_proto::wire::acl::AclEntry<'_>| {
                json!({ "scheme": text(entry.scheme), "id": text(entry.id), "permissions": entry.perms })
            };
            (node.data().map(<[u8]>::to_vec), node.stat(), entries.map(entry).collect::<Vec<_>>())
        })?;
        let data = data.map(|bytes| BASE64.encode(bytes));
        Ok(json!({ "path": path, "stat": stat(&found), "data": data, "hidden": null, "acl": acl }))
    }
}
