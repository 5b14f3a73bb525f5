//! Recognises and answers four-letter words.
//!
//! Some words show facts that only the runtime can measure, such as open file descriptors and directory sizes. The
//! server asks for them (`Action::GatherFacts`) and answers when they arrive.

use super::client::{Client, ClientStage};
use super::event::{Action, Level, ProcessFacts};
use super::listings::Listing;
use super::stats::Traffic;
use super::{Server, Service};
use std::net::SocketAddr;
use zkctl_proto::config::Member;
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::Now;
use zkctl_proto::wire::measure;
use zkctl_proto::wire::words::{
    self, ClientLine, ConfReport, Latency, Mode, QuorumConf, ServerReport, SessionPart, Word,
};
use zkctl_proto::zxid::Zxid;

/// The version that `srvr` and `envi` show: first the Apache version whose behaviour zkctl follows, then its own.
pub const VERSION: &str = concat!("3.9.5-zkctl.", env!("CARGO_PKG_VERSION"));

/// The original's default trace mask. `gtmk` shows it until `stmk` sets another.
pub(super) const TRACE_MASK: i64 = 306;
/// `hash` shows the tree's digest after every 128th zxid, as in the original.
const DIGEST_EVERY: u64 = 128;
/// The number of digests kept for `hash`.
const DIGESTS_MAX: usize = 1024;

impl Server {
    /// Checks whether `bytes`, the first on a connection, begin with a four-letter word. If so, answers it and returns
    /// true; the connection is closed after the answer.
    pub(super) fn on_word(&mut self, now: Now, conn: ConnId, bytes: &[u8], out: &mut Vec<Action>) -> bool {
        let Some((word, used)) = words::recognise(bytes) else { return false };
        self.collect_notes(now);
        let serves = self.serves();
        let Some(client) = self.clients.get_mut(&conn) else { return true };
        client.stage = ClientStage::Closing;
        client.traffic.received += 1;
        self.stats.received += 1;
        if !self.settings.whitelist.allows(word.text()) {
            self.answer_and_close(conn, words::refusal(word), out);
            return true;
        }
        if let Some(listing) = Listing::of(word).filter(|_| serves) {
            client.listing = Some(listing);
            self.pause_until_answered(conn);
            self.listings_due.push(conn);
        } else if matches!(word, Word::Conf | Word::Mntr | Word::Dirs | Word::Envi) {
            self.pause_until_answered(conn);
            self.waiting_words.push((conn, word));
            out.push(Action::GatherFacts);
        } else if word == Word::Kill {
            self.on_kill(now, conn, out);
        } else {
            let mask = bytes.get(used..used + 8).and_then(|mask| mask.try_into().ok());
            let text = match mask.filter(|_| word == Word::Stmk) {
                Some(mask) => {
                    self.trace_mask = i64::from_be_bytes(mask);
                    self.trace_mask.to_string()
                }
                None => self.reset_by(word).unwrap_or_else(|| self.answer_word(now, word, &self.facts)),
            };
            self.answer_and_close(conn, text, out);
        }
        true
    }

    /// Stops reading from a client until its answer is made in a later turn. If the client has already shut down its
    /// side, reading that now would end the connection before the answer.
    fn pause_until_answered(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.paused = true;
        }
    }

    /// `kill` stops the server as SIGTERM does. It is accepted only from the loopback address.
    fn on_kill(&mut self, now: Now, conn: ConnId, out: &mut Vec<Action>) {
        let ip = self.clients.get(&conn).map(|client| client.ip);
        if !ip.is_some_and(|ip| ip.is_loopback()) {
            return self.answer_and_close(
                conn,
                "kill is accepted only from this machine's loopback address.\n".into(),
                out,
            );
        }
        out.push(Action::Log(Level::Info, "stopping: received the four-letter word kill".into()));
        self.answer_and_close(conn, "stopping\n".into(), out);
        self.hand_over_and_stop(now, out);
    }

    /// Executes `srst` or `crst`. `None` for other words, and while this server does not serve clients.
    fn reset_by(&mut self, word: Word) -> Option<String> {
        let text = match word {
            _ if !self.serves() => return None,
            Word::Srst => {
                self.stats.reset();
                "Server stats reset.\n"
            }
            Word::Crst => {
                self.clients.values_mut().for_each(|client| client.traffic = Traffic::default());
                "Connection stats reset.\n"
            }
            _ => return None,
        };
        Some(text.to_owned())
    }

    fn answer_and_close(&mut self, conn: ConnId, text: String, out: &mut Vec<Action>) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.out.extend_from_slice(text.as_bytes());
            self.stats.sent += 1;
            self.close_client(conn, out);
        }
    }

    pub(super) fn on_facts(&mut self, now: Now, facts: ProcessFacts, out: &mut Vec<Action>) {
        self.facts = facts;
        for (conn, word) in std::mem::take(&mut self.waiting_words) {
            let text = self.answer_word(now, word, &self.facts);
            self.answer_and_close(conn, text, out);
        }
    }

    /// Keeps the tree's digest after `zxid` for `hash`, if that is a zxid that `hash` shows.
    pub(super) fn keep_digest(&mut self, zxid: Zxid) {
        if zxid.0.is_multiple_of(DIGEST_EVERY) {
            self.digests.push_back((zxid, self.tree.digest()));
            if self.digests.len() > DIGESTS_MAX {
                self.digests.pop_front();
            }
        }
    }

    pub(super) fn mode(&self) -> Option<Mode> {
        match self.service {
            Service::Down => self.is_read_only().then_some(Mode::ReadOnly),
            Service::Leading(_) => Some(Mode::Leader),
            Service::Changing | Service::Following { .. } => Some(Mode::Follower),
            Service::Observing { .. } => Some(Mode::Observer),
            Service::Standalone => Some(Mode::Standalone),
        }
    }

    pub(super) fn answer_word(&self, now: Now, word: Word, facts: &ProcessFacts) -> String {
        let mode = self.mode();
        match (word, mode) {
            (Word::Ruok, _) => words::IMOK.to_owned(),
            (Word::Isro, mode) => words::isro(mode.map(|mode| mode == Mode::ReadOnly)).to_owned(),
            (Word::Gtmk | Word::Stmk, _) => self.trace_mask.to_string(),
            (Word::Envi, _) => self.envi(facts),
            // The original omits the newline here.
            (Word::Hash, None) => words::NOT_SERVING.trim_end().to_owned(),
            (_, None) => words::NOT_SERVING.to_owned(),
            (Word::Srvr, Some(mode)) => self.report(mode).text(),
            (Word::Conf, Some(_)) => self.conf(facts),
            (Word::Mntr, Some(_)) => measure::mntr(&self.measures(now, facts)),
            (Word::Dirs, Some(_)) => {
                format!("datadir_size: {}\nlogdir_size: {}\n", facts.data_bytes, facts.log_bytes)
            }
            (Word::Hash, Some(_)) => {
                let line = |(zxid, digest): &(Zxid, u64)| format!("{:x}: {digest}\n", zxid.0);
                self.digests.iter().map(line).collect()
            }
            (Word::Reqs, Some(_)) => self.requests_in_flight(now),
            // `on_word` answers these itself.
            (Word::Stat | Word::Cons | Word::Dump | Word::Wchs | Word::Wchc | Word::Wchp, Some(_))
            | (Word::Srst | Word::Crst | Word::Kill, Some(_)) => String::new(),
        }
    }

    fn envi(&self, facts: &ProcessFacts) -> String {
        let mb = |bytes: u64| format!("{}MB", bytes >> 20);
        let memory = [
            ("os.memory.free", mb(facts.free_memory)),
            ("os.memory.max", mb(facts.memory)),
            ("os.memory.total", mb(facts.resident_bytes)),
        ];
        let fixed = self.settings.environment.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        words::envi(fixed.chain(memory.iter().map(|(k, v)| (*k, v.as_str()))))
    }

    pub(super) fn report(&self, mode: Mode) -> ServerReport {
        let sizes = self.stats.proposal;
        ServerReport {
            version: self.settings.version_line.clone(),
            latency: Latency {
                min: self.stats.latencies.min_ms(),
                avg: self.stats.latencies.avg_ms(),
                max: self.stats.latencies.max_ms(),
            },
            received: self.stats.received as i64,
            sent: self.stats.sent as i64,
            connections: self.clients.len() as i64,
            outstanding: self.outstanding as i64,
            zxid: self.tree.last_zxid().0,
            mode,
            node_count: self.tree.node_count() as i64,
            proposal_sizes: (mode == Mode::Leader).then_some([sizes.last, sizes.min, sizes.max]),
        }
    }

    fn conf(&self, facts: &ProcessFacts) -> String {
        let s = &self.settings;
        let members = self.zab.members();
        let list = members.list().to_dynamic_text();
        let me = members.list().get(s.me);
        let address = me.map(Member::address);
        // A reconfig may have given this server another one.
        let client_port = me.and_then(|me| me.client.as_ref()).map_or(s.conf.client_port, |c| c.port.into());
        let (election, quorum) = address
            .map_or_else(Default::default, |a| (a.election_port.to_string(), a.quorum_port.to_string()));
        let report = ConfReport {
            client_port,
            secure_client_port: s.conf.secure_client_port,
            data_dir: &s.conf.data_dir,
            data_dir_size: facts.data_bytes,
            data_log_dir: &s.conf.data_log_dir,
            data_log_size: facts.log_bytes,
            tick_time: s.tick_ms,
            max_client_cnxns: s.connections_per_ip as i32,
            min_session_timeout: s.session_ms.0 as u64,
            max_session_timeout: s.session_ms.1 as u64,
            listen_backlog: s.conf.listen_backlog,
            server_id: s.me.0,
            quorum: (!s.zab.standalone).then_some(QuorumConf {
                init_limit: s.zab.init_limit as u32,
                sync_limit: s.zab.sync_limit as u32,
                election_alg: 3,
                election_port: &election,
                quorum_port: &quorum,
                observer: !members.quorum().is_voter(s.me),
                members: &list,
            }),
        };
        report.text()
    }
}

/// The part of a connection's line that `stat` and `cons` have in common.
pub(super) fn client_line(client: &Client) -> ClientLine {
    ClientLine {
        peer: SocketAddr::new(client.ip, client.port),
        // Nothing more is read after a four-letter word.
        interest: u32::from(client.stage != ClientStage::Closing),
        queued: client.pending.len() as i64,
        received: client.traffic.received as i64,
        sent: client.traffic.sent as i64,
        session: None,
        is_secure: None,
    }
}

/// A connection's line in `cons`.
pub(super) fn full_line(client: &Client) -> ClientLine {
    ClientLine { session: session_part(client), ..client_line(client) }
}

/// The same with what only the operator of this host is told.
pub(super) fn operators_line(client: &Client) -> ClientLine {
    ClientLine { is_secure: Some(client.is_secure), ..full_line(client) }
}

/// The part of a connection's line that only `cons` has; `None` for a connection without a session.
fn session_part(client: &Client) -> Option<SessionPart> {
    let traffic = &client.traffic;
    let all = &traffic.latencies;
    (client.session.0 != 0).then(|| SessionPart {
        session: client.session.0,
        last_operation: traffic.last.map_or("NA", |last| last.op.letters()),
        established: client.established.0,
        timeout: client.timeout_ms,
        last_cxid: traffic.last.and_then(|last| last.xid),
        last_zxid: traffic.last.map_or(-1, |last| last.zxid),
        last_response: traffic.last.map_or(0, |last| last.at.0),
        last_latency: traffic.last.map_or(0, |last| last.micros / 1000),
        latencies: [all.min_ms(), all.avg_ms() as i64, all.max_ms()],
    })
}
