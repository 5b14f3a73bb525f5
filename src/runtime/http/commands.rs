//! The admin server: its commands, and the JSON that they answer with. Fields have the names of Apache ZooKeeper.
//!
//! Deliberately absent: commands that change something. The admin server does not authenticate its clients.

use super::anonymous::Anonymous;
use super::answer::Answer;
use super::connection::Https;
use super::json::{Field, Json, fields};
use super::request::Request;
use super::server::{Site, start};
use super::web_ui::WebUi;
use crate::admin::facts;
use crate::admin::inspector::Inspector;
use crate::disk::fs_disk::Directories;
use std::cell::RefCell;
use std::fs;
use std::io::{self, Write as _};
use std::iter;
use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::UNIX_EPOCH;
use zkctl_core::server::{Listing, ProcessFacts};
use zkctl_proto::config::{ServerConfig, is_loopback, is_secret, text_of, without};
use zkctl_proto::container::advice;
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::measure::{self, Measure};
use zkctl_proto::wire::txn::DIGEST_VERSION;
use zkctl_proto::wire::words::{ClientLine, Mode, NOT_SERVING, ServerReport, Word};
use zkctl_reports::http::host_name;

mod ensemble;

pub(crate) struct AdminServer {
    /// The path of its commands.
    url: String,
    inspector: Inspector,
    anonymous: Anonymous,
    dirs: Directories,
    /// The text of zoo.cfg at the start, without secrets.
    zoo_cfg: String,
    page: Option<WebUi>,
    /// Where the port is open.
    host: String,
}

/// The fields of a command's answer. A command that fails answers with the field `error` alone.
type Reply = io::Result<Vec<Field>>;
type Run = fn(&AdminServer) -> Reply;

struct Command {
    /// The short names follow the full one.
    names: &'static [&'static str],
    /// Whether it needs a server that serves clients.
    needs_service: bool,
    run: Run,
}

const fn command(names: &'static [&'static str], run: Run) -> Command {
    Command { names, needs_service: true, run }
}

const fn always(names: &'static [&'static str], run: Run) -> Command {
    Command { names, needs_service: false, run }
}

const COMMANDS: &[Command] = &[
    command(&["configuration", "conf", "config"], AdminServer::configuration),
    command(&["connections", "cons"], |admin| Ok(admin.connections(true))),
    command(&["dirs"], AdminServer::dirs),
    command(&["dump"], AdminServer::dump),
    always(&["environment", "env", "envi"], AdminServer::environment),
    always(&["get_trace_mask", "gtmk"], AdminServer::trace_mask),
    command(&["hash"], AdminServer::hash),
    command(&["initial_configuration", "icfg"], AdminServer::initial_configuration),
    command(&["is_read_only", "isro"], AdminServer::is_read_only),
    command(&["last_snapshot", "lsnp"], AdminServer::last_snapshot),
    command(&["leader", "lead"], AdminServer::leader),
    always(&["monitor", "mntr"], AdminServer::monitor),
    command(&["observers", "obsr"], AdminServer::observers),
    command(&["ruok"], |_| Ok(Vec::new())),
    command(&["server_stats", "srvr"], AdminServer::server_stats),
    command(&["stats", "stat"], AdminServer::stats),
    command(&["voting_view"], AdminServer::voting_view),
    command(&["watch_summary", "wchs"], AdminServer::watch_summary),
    command(&["watches", "wchc"], |admin| admin.watches("session_id_to_watched_paths", Word::Wchc)),
    command(&["watches_by_path", "wchp"], |admin| admin.watches("path_to_session_ids", Word::Wchp)),
    always(&["zabstate"], AdminServer::zabstate),
];

/// Commands of Apache ZooKeeper that change something.
const REFUSED: &[&str] = &[
    "connection_stat_reset",
    "crst",
    "observer_connection_stat_reset",
    "orst",
    "rest",
    "restore",
    "set_trace_mask",
    "shed",
    "shed_connections",
    "snap",
    "snapshot",
    "srst",
    "stat_reset",
    "stmk",
];

impl AdminServer {
    /// Opens the port, if the configuration asks for it.
    pub(crate) fn start(
        config: &ServerConfig,
        inspector: &Inspector,
        dirs: &Directories,
        zoo_cfg: &Path,
        https: Option<Https>,
        page: WebUi,
    ) -> io::Result<()> {
        let observation = &config.observation;
        let Some(place) = observation.admin() else { return Ok(()) };
        let server = AdminServer {
            url: observation.command_url().to_owned(),
            inspector: inspector.clone(),
            anonymous: Anonymous::of(config),
            dirs: dirs.clone(),
            zoo_cfg: without(&text_of(fs::read(zoo_cfg)?), is_secret),
            page: observation.has_web_ui.then_some(page),
            host: place.host.clone(),
        };
        let (address, url) = (place.clone(), server.url.clone());
        let opened = move || crate::net::ready_lines::of_admin_server(&address, &url);
        start("admin", "admin.serverPort", &place, https, server, opened)
    }

    /// Whether the name may be used for DNS rebinding, by which a foreign page could read the answers. An IP address cannot
    /// be rebound.
    fn is_strange(&self, host: &str) -> bool {
        let name = host_name(host).trim_matches(['[', ']']);
        name.parse::<IpAddr>().is_err()
            && !["localhost", &self.host].iter().any(|own| own.eq_ignore_ascii_case(name))
    }

    fn list_commands(&self, answer: &mut Answer<'_>) -> io::Result<()> {
        answer.kind = "text/html; charset=utf-8";
        COMMANDS.iter().try_for_each(|command| {
            let name = command.names[0];
            writeln!(answer, "<a href=\"{}/{name}\">{name}</a>\n<br/>", self.url)
        })
    }

    fn facts(&self) -> ProcessFacts {
        facts::gather(&self.dirs)
    }

    fn srvr(&self) -> io::Result<Option<ServerReport>> {
        self.inspector.look(|server, _| server.srvr())
    }

    fn word(&self, word: Word) -> io::Result<String> {
        let facts = self.facts();
        self.inspector.look(move |server, now| server.word(now, word, &facts))
    }

    fn measures(&self) -> io::Result<(Vec<Measure>, ProcessFacts)> {
        let facts = self.facts();
        self.inspector.look(move |server, now| (server.measures(now, &facts), facts))
    }

    fn configuration(&self) -> Reply {
        let text = self.word(Word::Conf)?;
        let value = |key| {
            Json::guess(text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or(""))
        };
        Ok(fields![
            "client_port" => value("clientPort"),
            "data_dir" => value("dataDir"),
            "data_log_dir" => value("dataLogDir"),
            "tick_time" => value("tickTime"),
            "max_client_cnxns" => value("maxClientCnxns"),
            "min_session_timeout" => value("minSessionTimeout"),
            "max_session_timeout" => value("maxSessionTimeout"),
            "server_id" => value("serverId"),
            "client_port_listen_backlog" => value("clientPortListenBacklog"),
        ])
    }

    fn connections(&self, in_full: bool) -> Vec<Field> {
        let list = |is_secure| {
            let inspector = self.inspector.clone();
            let slice = move |from| inspector.look(move |server, _| server.connections(from, is_secure));
            let json = move |line: Option<_>| line.map_or(Json::TimedOut, |line| connection(&line, in_full));
            Json::list(sliced(ConnId(0), slice).map(json))
        };
        fields!["connections" => list(false), "secure_connections" => list(true)]
    }

    fn dirs(&self) -> Reply {
        let facts = self.facts();
        Ok(fields!["datadir_size" => facts.data_bytes, "logdir_size" => facts.log_bytes])
    }

    fn dump(&self) -> Reply {
        let deadlines = self.inspector.look(|server, _| server.sessions_by_deadline())?.into_iter();
        let deadlines = deadlines
            .map(|(at, sessions)| (at.0.to_string(), Json::list(sessions.into_iter().map(|id| id.0.into()))));
        Ok(fields![
            "expiry_time_to_session_ids" => Json::object(deadlines),
            "session_id_to_ephemeral_paths" => self.groups(Listing::ephemerals()),
        ])
    }

    /// A listing as an object of lists, without the paths that an anonymous client could not find.
    fn groups(&self, first: Listing) -> Json {
        let (inspector, anonymous) = (self.inspector.clone(), self.anonymous.clone());
        groups(sliced(first, move |listing| {
            let anonymous = anonymous.clone();
            inspector.look(move |server, now| {
                let (text, next) = server.list(now, listing);
                let lines = known_lines(&text, |path| anonymous.may_know(server, path));
                (lines, next.filter(Listing::is_grouped))
            })
        }))
    }

    fn environment(&self) -> Reply {
        let text = self.word(Word::Envi)?;
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        Ok(pairs.map(|(key, value)| (key.to_owned(), value.into())).collect())
    }

    fn trace_mask(&self) -> Reply {
        Ok(fields!["tracemask" => Json::guess(&self.word(Word::Gtmk)?)])
    }

    fn hash(&self) -> Reply {
        let digests = self.inspector.look(|server, _| server.digests())?.into_iter().map(|(zxid, digest)| {
            Json::object(fields!["zxid" => zxid.0, "digest" => digest, "digest_version" => DIGEST_VERSION])
        });
        Ok(fields!["digests" => Json::list(digests)])
    }

    fn initial_configuration(&self) -> Reply {
        Ok(fields!["initial_configuration" => self.zoo_cfg.as_str()])
    }

    fn is_read_only(&self) -> Reply {
        Ok(fields!["read_only" => self.word(Word::Isro)? == "ro"])
    }

    /// The newest snapshot in `dataDir`, by its name.
    fn last_snapshot(&self) -> Reply {
        let snapshot = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let zxid = name.strip_prefix("snapshot.")?.split('.').next()?.to_owned();
            let written = entry.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
            Some((u64::from_str_radix(&zxid, 16).ok()?, written.as_secs()))
        };
        let newest = fs::read_dir(&self.dirs.data)?.filter_map(|entry| snapshot(entry.ok()?)).max();
        let (zxid, written) = newest.map_or((-1, -1), |(zxid, written)| (zxid as i64, written as i64));
        Ok(fields!["zxid" => format!("{zxid:x}"), "timestamp" => written])
    }

    fn monitor(&self) -> Reply {
        let namespaces = self.inspector.look(|server, now| server.namespace_measures(now))?;
        let text = measure::mntr(&self.measures()?.0) + &measure::keyed_mntr(&namespaces);
        let pairs = text.lines().filter_map(|line| line.strip_prefix("zk_")?.split_once('\t'));
        Ok(pairs.map(|(key, value)| (key.to_owned(), Json::guess(value))).collect())
    }

    fn server_stats(&self) -> Reply {
        let Some(srvr) = self.srvr()? else { return Ok(Vec::new()) };
        let (measures, facts) = self.measures()?;
        let lines = measure::mntr(&measures);
        let metric = |name: &str| {
            let value = |line| str::strip_prefix(line, "zk_")?.strip_prefix(name)?.strip_prefix('\t');
            Json::guess(lines.lines().find_map(value).unwrap_or("-1"))
        };
        let sizes = |of: &str| {
            let size = |part| (format!("{part}_buffer_size"), metric(&format!("{part}_{of}_size")));
            Json::object(["last", "min", "max"].map(size))
        };
        let stats = fields![
            "packets_sent" => srvr.sent,
            "packets_received" => srvr.received,
            "fsync_threshold_exceed_count" => facts::SLOW_LOG_WRITES.load(Ordering::Relaxed),
            "client_response_stats" => sizes("client_response"),
            "provider_null" => false,
            "server_state" => srvr.mode.text(),
            "uptime" => metric("uptime"),
            "outstanding_requests" => srvr.outstanding,
            "min_latency" => srvr.latency.min,
            "avg_latency" => srvr.latency.avg,
            "max_latency" => srvr.latency.max,
            "data_dir_size" => facts.data_bytes,
            "log_dir_size" => facts.log_bytes,
            "last_processed_zxid" => srvr.zxid,
            "num_alive_client_connections" => srvr.connections,
            "auth_failed_count" => metric("auth_failed_count"),
            "non_mtlsremote_conn_count" => metric("non_mtls_remote_conn_count"),
            "non_mtlslocal_conn_count" => metric("non_mtls_local_conn_count"),
        ];
        let mut reply = fields![
            "version" => srvr.version,
            "read_only" => srvr.mode == Mode::ReadOnly,
            "server_stats" => Json::object(stats),
            "client_response" => sizes("client_response"),
        ];
        reply.extend(srvr.proposal_sizes.map(|_| ("proposal_stats".to_owned(), sizes("proposal"))));
        reply.extend(fields!["node_count" => srvr.node_count]);
        Ok(reply)
    }

    fn stats(&self) -> Reply {
        Ok(self.server_stats()?.into_iter().chain(self.connections(false)).collect())
    }

    fn watch_summary(&self) -> Reply {
        let all =
            Listing::of(Word::Wchs).map_or(Ok(String::new()), |listing| self.inspector.list(listing))?;
        let numbers = all.split(|c: char| !c.is_ascii_digit()).filter(|number| !number.is_empty());
        let keys = ["num_connections", "num_paths", "num_total_watches"].map(str::to_owned);
        Ok(keys.into_iter().zip(numbers.map(Json::guess)).collect())
    }

    fn watches(&self, key: &str, word: Word) -> Reply {
        Ok(fields![key => Listing::of(word).map_or_else(|| Json::object([]), |first| self.groups(first))])
    }
}

/// The items of a list that is fetched slice by slice, as they are needed. If a slice fails, the last item is `None`.
fn sliced<C, T, F>(first: C, mut slice: F) -> impl Iterator<Item = Option<T>>
where
    F: FnMut(C) -> io::Result<(Vec<T>, Option<C>)>,
{
    let mut next = Some(first);
    iter::from_fn(move || {
        let Ok((items, after)) = slice(next.take()?) else { return Some(vec![None]) };
        next = after;
        Some(items.into_iter().map(Some).collect())
    })
    .flatten()
}

/// The lines of a slice, except those with an unknown path. If that path is a key, its list goes with it.
fn known_lines(slice: &str, is_known: impl Fn(&str) -> bool) -> Vec<String> {
    let is_shown = |text: &str| !text.starts_with('/') || is_known(text);
    let mut shows_group = true;
    let lines = slice.lines().filter(|line| match line.strip_prefix('\t') {
        Some(member) => shows_group && is_shown(member),
        None => {
            shows_group = is_shown(line);
            shows_group && !line.is_empty()
        }
    });
    lines.map(str::to_owned).collect()
}

/// Each line without a tab is a key, and the lines with a tab that follow are its list. Session ids become decimal.
fn groups(lines: impl Iterator<Item = Option<String>> + 'static) -> Json {
    fn session(text: &str) -> Option<i64> {
        u64::from_str_radix(text.strip_prefix("0x")?.trim_end_matches(':'), 16).ok().map(|id| id as i64)
    }
    let lines = Rc::new(RefCell::new(lines.peekable()));
    Json::object(iter::from_fn(move || {
        let Some(key) = lines.borrow_mut().next()? else { return Some((String::new(), Json::TimedOut)) };
        let lines = Rc::clone(&lines);
        let members = iter::from_fn(move || {
            let line = lines.borrow_mut().next_if(|l| l.as_ref().is_some_and(|l| l.starts_with('\t')))??;
            Some(session(&line[1..]).map_or_else(|| line[1..].into(), Json::from))
        });
        Some((session(&key).map_or(key, |id| id.to_string()), Json::list(members)))
    }))
}

fn connection(line: &ClientLine, in_full: bool) -> Json {
    let mut all = fields![
        "remote_socket_address" => line.peer.to_string(),
        "interest_ops" => line.interest,
        "outstanding_requests" => line.queued,
        "packets_received" => line.received,
        "packets_sent" => line.sent,
    ];
    if let Some(session) = line.session.filter(|_| in_full) {
        let [min, avg, max] = session.latencies;
        all.extend(fields![
            "session_id" => session.session,
            "last_operation" => session.last_operation,
            "established" => session.established,
            "session_timeout" => session.timeout,
            "last_cxid" => session.last_cxid.unwrap_or(-1),
            "last_zxid" => session.last_zxid,
            "last_response_time" => session.last_response,
            "last_latency" => session.last_latency,
            "min_latency" => min,
            "avg_latency" => avg,
            "max_latency" => max,
        ]);
    }
    Json::object(all)
}

impl Site for AdminServer {
    fn answer(&self, request: &Request, answer: &mut Answer<'_>) -> io::Result<()> {
        let path = &request.path;
        let command = path.strip_prefix(&self.url).filter(|rest| rest.is_empty() || rest.starts_with('/'));
        let is_strange = request.host.as_ref().is_some_and(|host| self.is_strange(host));
        // Scripts on other machines may ask for commands by any name.
        if is_strange && (command.is_none() || is_loopback(&self.host)) {
            answer.refuse("403 Forbidden");
            return Ok(());
        }
        let Some(name) = command else {
            if !self.page.as_ref().map_or(Ok(false), |page| page.answer(path, &request.query, answer))? {
                answer.refuse("404 Not Found");
            }
            return Ok(());
        };
        let name = name.trim_matches('/');
        if name.is_empty() {
            return self.list_commands(answer);
        }
        answer.kind = "application/json";
        let found = COMMANDS.iter().find(|command| command.names.contains(&name));
        let mut reply = match found {
            Some(command) if command.needs_service && self.srvr()?.is_none() => {
                fields!["error" => NOT_SERVING.trim_end()]
            }
            Some(command) => (command.run)(self)?,
            None if REFUSED.contains(&name) => {
                answer.status = "403 Forbidden";
                let fix = advice(
                    "use `zkctl words` or `zkctl snapshot`",
                    "use the four-letter word, or `zkctl backup`",
                );
                fields!["error" => format!("{name} modifies the server's state, and the admin server does not authenticate its callers: {fix}")]
            }
            None => fields!["error" => format!("Unknown command: {name}")],
        };
        let error = reply.pop_if(|(key, _)| key == "error").map_or(().into(), |(_, error)| error);
        reply.extend(fields!["command" => found.map_or(name, |command| command.names[0]), "error" => error]);
        Json::object(reply).write(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_may_span_slices_and_a_failed_slice_fails_the_answer() {
        const SLICES: [&[&str]; 3] = [&["0x10:", "\t/a"], &["\t/b", "/empty"], &["/c", "\t0x11"]];
        let write = |fails_at: usize| {
            let slice = move |at: usize| match SLICES[at].iter().map(|line| line.to_string()) {
                _ if at == fails_at => Err(io::ErrorKind::TimedOut.into()),
                lines => Ok((lines.collect(), (at < 2).then_some(at + 1))),
            };
            serde_json::to_string(&groups(sliced(0, slice))).ok()
        };
        assert_eq!(write(3).unwrap(), r#"{"16":["/a","/b"],"/empty":[],"/c":[17]}"#);
        assert_eq!([0, 1, 2].map(write), [None, None, None]);
    }
}
