//! The admin server: its commands, and the JSON that they answer with. Fields have the names of the original.
//!
//! Deliberately absent: commands that change something. The admin server does not authenticate its clients.

use super::answer::Answer;
use super::json::Json;
use super::page::EnsemblePage;
use super::{Https, Request, Site, start};
use crate::facts;
use crate::fs_disk::Directories;
use crate::inspector::Inspector;
use crate::threads::SLOW_LOG_WRITES;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::UNIX_EPOCH;
use zkctl_core::server::{Listing, ProcessFacts};
use zkctl_proto::config::{Observation, is_loopback, is_secret, text_of, without};
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::measure::{self, Measure};
use zkctl_proto::wire::words::{ClientLine, NOT_SERVING, ServerReport, Word};
use zkctl_web_assets::host_name;

mod ensemble;

pub(crate) struct AdminServer {
    /// The path of its commands.
    url: String,
    inspector: Inspector,
    dirs: Directories,
    /// The text of zoo.cfg at the start, without secrets.
    zoo_cfg: String,
    page: EnsemblePage,
    /// Where the port is open.
    host: String,
}

/// The answer to one command: an object that is still open.
struct Reply<'a, 'b> {
    json: Json,
    error: Option<String>,
    answer: &'a mut Answer<'b>,
}

impl Reply<'_, '_> {
    /// Sends what was written, if it is much.
    fn send(&mut self) -> io::Result<()> {
        let text = self.json.take();
        self.answer.write(&text)
    }

    fn number(&mut self, key: &str, value: impl std::fmt::Display) {
        self.json.key(key).plain(value);
    }

    fn string(&mut self, key: &str, value: &str) {
        self.json.key(key).string(value);
    }
}

type Run = fn(&AdminServer, &mut Reply<'_, '_>) -> io::Result<()>;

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
    command(&["connections", "cons"], AdminServer::connections),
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
    command(&["ruok"], |_, _| Ok(())),
    command(&["server_stats", "srvr"], AdminServer::server_stats),
    command(&["stats", "stat"], AdminServer::stats),
    command(&["voting_view"], AdminServer::voting_view),
    command(&["watch_summary", "wchs"], AdminServer::watch_summary),
    command(&["watches", "wchc"], AdminServer::watches),
    command(&["watches_by_path", "wchp"], AdminServer::watches_by_path),
    always(&["zabstate"], AdminServer::zabstate),
];

/// Commands of the original that change something.
const REFUSED: &[&str] = &[
    "connection_stat_reset",
    "crst",
    "observer_connection_stat_reset",
    "orst",
    "rest",
    "restore",
    "set_trace_mask",
    "snap",
    "snapshot",
    "srst",
    "stat_reset",
    "stmk",
];

impl AdminServer {
    /// Opens the port, if the configuration asks for it.
    pub(crate) fn start(
        observation: &Observation,
        inspector: &Inspector,
        dirs: &Directories,
        zoo_cfg: &Path,
        https: Option<Https>,
        page: EnsemblePage,
    ) -> io::Result<()> {
        let Some(place) = observation.admin() else { return Ok(()) };
        let server = AdminServer {
            url: observation.command_url().to_owned(),
            inspector: inspector.clone(),
            dirs: dirs.clone(),
            zoo_cfg: without(&text_of(fs::read(zoo_cfg)?), is_secret),
            page,
            host: place.host.clone(),
        };
        start("admin", "admin.serverPort", &place, https, server)
    }

    /// Whether a browser may have been led here by a name of strangers, whose page could then read the answers. Numbers cannot
    /// lead elsewhere than they say.
    fn is_strange(&self, host: &str) -> bool {
        let name = host_name(host).trim_matches(['[', ']']);
        name.parse::<IpAddr>().is_err() && name != "localhost" && name != self.host
    }

    fn list_commands(&self, answer: &mut Answer<'_>) -> io::Result<()> {
        answer.kind("text/html; charset=utf-8");
        COMMANDS.iter().try_for_each(|command| {
            let name = command.names[0];
            answer.write(&format!("<a href=\"{}/{name}\">{name}</a>\n<br/>\n", self.url))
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

    fn configuration(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let text = self.word(Word::Conf)?;
        let value =
            |key| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or("");
        for (name, key) in [
            ("client_port", "clientPort"),
            ("data_dir", "dataDir"),
            ("data_log_dir", "dataLogDir"),
            ("tick_time", "tickTime"),
            ("max_client_cnxns", "maxClientCnxns"),
            ("min_session_timeout", "minSessionTimeout"),
            ("max_session_timeout", "maxSessionTimeout"),
            ("server_id", "serverId"),
            ("client_port_listen_backlog", "clientPortListenBacklog"),
        ] {
            put_value(&mut reply.json, name, value(key));
        }
        Ok(())
    }

    fn connections(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        self.put_connections(reply, true)
    }

    fn put_connections(&self, reply: &mut Reply<'_, '_>, in_full: bool) -> io::Result<()> {
        for (key, is_secure) in [("connections", false), ("secure_connections", true)] {
            reply.json.key(key).list();
            let mut next = Some(ConnId(0));
            while let Some(from) = next {
                let lines;
                (lines, next) = self.inspector.look(move |server, _| server.connections(from, is_secure))?;
                lines.iter().for_each(|line| put_connection(&mut reply.json, line, in_full));
                reply.send()?;
            }
            reply.json.end();
        }
        Ok(())
    }

    fn dirs(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let facts = self.facts();
        reply.number("datadir_size", facts.data_bytes);
        reply.number("logdir_size", facts.log_bytes);
        Ok(())
    }

    fn dump(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        reply.json.key("expiry_time_to_session_ids").object();
        for (at, sessions) in self.inspector.look(|server, _| server.sessions_by_deadline())? {
            reply.json.key(&at.0.to_string()).list();
            sessions.iter().for_each(|session| reply.json.plain(session.0));
            reply.json.end();
            reply.send()?;
        }
        reply.json.end();
        reply.json.key("session_id_to_ephemeral_paths").object();
        self.put_groups(reply, Listing::ephemerals())?;
        reply.json.end();
        Ok(())
    }

    /// Writes a list in which each line without a tab begins a group, and is followed by its members.
    fn put_groups(&self, reply: &mut Reply<'_, '_>, first: Listing) -> io::Result<()> {
        let (mut next, mut is_open) = (Some(first), false);
        while let Some(listing) = next.take() {
            let text;
            (text, next) = self.inspector.look(move |server, now| server.list(now, listing))?;
            next = next.filter(Listing::is_grouped);
            for line in text.lines().filter(|line| !line.is_empty()) {
                let session = |text: &str| {
                    let digits = text.strip_prefix("0x")?.trim_end_matches(':');
                    u64::from_str_radix(digits, 16).ok().map(|id| id as i64)
                };
                match line.strip_prefix('\t') {
                    Some(member) => match session(member) {
                        Some(id) => reply.json.plain(id),
                        None => reply.json.string(member),
                    },
                    None => {
                        if std::mem::replace(&mut is_open, true) {
                            reply.json.end();
                        }
                        let key = session(line).map_or_else(|| line.to_owned(), |id| id.to_string());
                        reply.json.key(&key).list();
                    }
                }
            }
            reply.send()?;
        }
        if is_open {
            reply.json.end();
        }
        Ok(())
    }

    fn environment(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let text = self.word(Word::Envi)?;
        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            reply.string(key, value);
        }
        Ok(())
    }

    fn trace_mask(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        reply.number("tracemask", self.word(Word::Gtmk)?);
        Ok(())
    }

    fn hash(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        reply.json.key("digests").list();
        for (zxid, digest) in self.inspector.look(|server, _| server.digests())? {
            reply.json.object();
            reply.number("zxid", zxid.0);
            reply.number("digest", digest);
            reply.number("digest_version", zkctl_proto::wire::txn::DIGEST_VERSION);
            reply.json.end();
        }
        reply.json.end();
        Ok(())
    }

    fn initial_configuration(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        reply.string("initial_configuration", &self.zoo_cfg);
        Ok(())
    }

    fn is_read_only(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        reply.number("read_only", self.word(Word::Isro)? == "ro");
        Ok(())
    }

    /// The newest snapshot in `dataDir`, by its name.
    fn last_snapshot(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let snapshot = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let zxid = name.strip_prefix("snapshot.")?.split('.').next()?.to_owned();
            let written = entry.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
            Some((u64::from_str_radix(&zxid, 16).ok()?, written.as_secs()))
        };
        let newest = fs::read_dir(&self.dirs.data)?.filter_map(|entry| snapshot(entry.ok()?)).max();
        let (zxid, written) = newest.map_or((-1, -1), |(zxid, written)| (zxid as i64, written as i64));
        reply.string("zxid", &format!("{zxid:x}"));
        reply.number("timestamp", written);
        Ok(())
    }

    fn monitor(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        for line in measure::mntr(&self.measures()?.0).lines() {
            if let Some((key, value)) = line.strip_prefix("zk_").and_then(|line| line.split_once('\t')) {
                put_value(&mut reply.json, key, value);
            }
        }
        Ok(())
    }

    fn server_stats(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let Some(srvr) = self.srvr()? else { return Ok(()) };
        let (measures, facts) = self.measures()?;
        let lines = measure::mntr(&measures);
        let put_sizes = |json: &mut Json, key: &str, of: &str| {
            json.key(key).object();
            for part in ["last", "min", "max"] {
                let size = number_in(&lines, &format!("{part}_{of}_size"));
                json.key(&format!("{part}_buffer_size")).plain(size);
            }
            json.end();
        };
        reply.string("version", &srvr.version);
        reply.number("read_only", srvr.mode == zkctl_proto::wire::words::Mode::ReadOnly);
        reply.json.key("server_stats").object();
        reply.number("packets_sent", srvr.sent);
        reply.number("packets_received", srvr.received);
        reply.number("fsync_threshold_exceed_count", SLOW_LOG_WRITES.load(Ordering::Relaxed));
        put_sizes(&mut reply.json, "client_response_stats", "client_response");
        reply.number("provider_null", false);
        reply.string("server_state", srvr.mode.text());
        reply.number("uptime", number_in(&lines, "uptime"));
        reply.number("outstanding_requests", srvr.outstanding);
        reply.number("min_latency", srvr.latency.min);
        reply.json.key("avg_latency").float(srvr.latency.avg);
        reply.number("max_latency", srvr.latency.max);
        reply.number("data_dir_size", facts.data_bytes);
        reply.number("log_dir_size", facts.log_bytes);
        reply.number("last_processed_zxid", srvr.zxid);
        reply.number("num_alive_client_connections", srvr.connections);
        reply.number("auth_failed_count", number_in(&lines, "auth_failed_count"));
        reply.number("non_mtlsremote_conn_count", number_in(&lines, "non_mtls_remote_conn_count"));
        reply.number("non_mtlslocal_conn_count", number_in(&lines, "non_mtls_local_conn_count"));
        reply.json.end();
        put_sizes(&mut reply.json, "client_response", "client_response");
        if srvr.proposal_sizes.is_some() {
            put_sizes(&mut reply.json, "proposal_stats", "proposal");
        }
        reply.number("node_count", srvr.node_count);
        Ok(())
    }

    fn stats(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        self.server_stats(reply)?;
        self.put_connections(reply, false)
    }

    fn watch_summary(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        let all =
            Listing::of(Word::Wchs).map_or(Ok(String::new()), |listing| self.inspector.list(listing))?;
        let numbers = all.split(|c: char| !c.is_ascii_digit()).filter(|number| !number.is_empty());
        for (key, number) in ["num_connections", "num_paths", "num_total_watches"].into_iter().zip(numbers) {
            reply.number(key, number);
        }
        Ok(())
    }

    fn put_watches(&self, reply: &mut Reply<'_, '_>, key: &str, word: Word) -> io::Result<()> {
        reply.json.key(key).object();
        if let Some(listing) = Listing::of(word) {
            self.put_groups(reply, listing)?;
        }
        reply.json.end();
        Ok(())
    }

    fn watches(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        self.put_watches(reply, "session_id_to_watched_paths", Word::Wchc)
    }

    fn watches_by_path(&self, reply: &mut Reply<'_, '_>) -> io::Result<()> {
        self.put_watches(reply, "path_to_session_ids", Word::Wchp)
    }
}

/// A number in the answer to `mntr`; -1 if it is not there.
fn number_in<'a>(lines: &'a str, name: &str) -> &'a str {
    let value = |line: &'a str| line.strip_prefix("zk_")?.strip_prefix(name)?.strip_prefix('\t');
    lines.lines().find_map(value).unwrap_or("-1")
}

/// Writes a value as a number if it is one.
fn put_value(json: &mut Json, key: &str, value: &str) {
    let json = json.key(key);
    if value.parse::<f64>().is_ok_and(f64::is_finite) { json.plain(value) } else { json.string(value) }
}

fn put_connection(json: &mut Json, line: &ClientLine, in_full: bool) {
    json.object();
    json.key("remote_socket_address").string(&line.peer.to_string());
    let mut number = |key: &str, value: i64| json.key(key).plain(value);
    number("interest_ops", line.interest.into());
    number("outstanding_requests", line.queued);
    number("packets_received", line.received);
    number("packets_sent", line.sent);
    if let Some(session) = line.session.filter(|_| in_full) {
        number("session_id", session.session);
        json.key("last_operation").string(session.last_operation);
        let mut number = |key: &str, value: i64| json.key(key).plain(value);
        number("established", session.established);
        number("session_timeout", session.timeout.into());
        number("last_cxid", session.last_cxid.map_or(-1, i64::from));
        number("last_zxid", session.last_zxid);
        number("last_response_time", session.last_response as i64);
        number("last_latency", session.last_latency as i64);
        let [min, avg, max] = session.latencies;
        number("min_latency", min);
        number("avg_latency", avg);
        number("max_latency", max);
    }
    json.end();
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
            if !self.page.answer(path, &request.query, answer)? {
                answer.refuse("404 Not Found");
            }
            return Ok(());
        };
        let name = name.trim_matches('/');
        if name.is_empty() {
            return self.list_commands(answer);
        }
        answer.kind("application/json");
        let found = COMMANDS.iter().find(|command| command.names.contains(&name));
        let is_refused = REFUSED.contains(&name);
        let error = match found {
            Some(command) if command.needs_service && self.srvr()?.is_none() => {
                Some(NOT_SERVING.trim_end().to_owned())
            }
            Some(_) => None,
            None if is_refused => Some(format!(
                "{name} changes the server, and the admin server does not know who asks: use `zkctl words` or `zkctl snapshot`"
            )),
            None => Some(format!("Unknown command: {name}")),
        };
        if is_refused {
            answer.status("403 Forbidden");
        }
        let mut reply = Reply { json: Json::default(), error, answer };
        reply.json.object();
        if let (None, Some(command)) = (&reply.error, found) {
            (command.run)(self, &mut reply)?;
        }
        reply.string("command", found.map_or(name, |command| command.names[0]));
        match reply.error.take() {
            Some(error) => reply.string("error", &error),
            None => reply.number("error", "null"),
        }
        reply.json.end();
        reply.send()
    }
}
