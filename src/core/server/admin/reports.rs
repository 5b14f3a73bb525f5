//! A read-only view of all parts of a server, and the answers to four-letter words that are short.

use super::{Admin, TRACE_MASK};
use crate::server::common::{ProcessFacts, Settings};
use crate::server::connections::Connections;
use crate::server::database::Database;
use crate::server::metrics::Metrics;
use crate::server::replica::Replica;
use crate::server::sessions::Sessions;
use crate::server::writes::WritePath;
use crate::zab::Service;
use zkctl_proto::config::Member;
use zkctl_proto::time::Now;
use zkctl_proto::wire::measure;
use zkctl_proto::wire::words::{self, ConfReport, Latency, Mode, QuorumConf, ServerReport, Word};

/// The version that `srvr` and `envi` show: first the Apache version whose behaviour zkctl follows, then its own.
pub const VERSION: &str = concat!("3.9.5-zkctl.", env!("CARGO_PKG_VERSION"));

/// How busy a server is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    /// Requests answered since the start, or since `srst`.
    pub answered: u64,
    /// Sum of their latencies in microseconds.
    pub latency_sum: u64,
    pub clients: usize,
    /// Requests that are not answered yet.
    pub outstanding: u64,
}

/// The parts that reports are made from.
pub(crate) struct View<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) metrics: &'a Metrics,
    pub(crate) replica: &'a Replica,
    pub(crate) db: &'a Database,
    pub(crate) sessions: &'a Sessions,
    pub(crate) writes: &'a WritePath,
    pub(crate) connections: &'a Connections,
    pub(crate) admin: &'a Admin,
}

impl View<'_> {
    pub(super) fn mode(&self) -> Option<Mode> {
        match self.replica.service() {
            Service::Down => self.replica.is_read_only().then_some(Mode::ReadOnly),
            Service::Leading(_) => Some(Mode::Leader),
            Service::Changing | Service::Following { .. } => Some(Mode::Follower),
            Service::Observing { .. } => Some(Mode::Observer),
            Service::Standalone => Some(Mode::Standalone),
        }
    }

    pub(crate) fn word(&self, now: Now, word: Word, facts: &ProcessFacts) -> String {
        let mode = self.mode();
        match (word, mode) {
            (Word::Ruok, _) => words::IMOK.to_owned(),
            (Word::Isro, mode) => words::isro(mode.map(|mode| mode == Mode::ReadOnly)).to_owned(),
            (Word::Gtmk | Word::Stmk, _) => self.admin.trace_mask.unwrap_or(TRACE_MASK).to_string(),
            (Word::Envi, _) => self.envi(facts),
            // Apache ZooKeeper omits the newline here.
            (Word::Hash, None) => words::NOT_SERVING.trim_end().to_owned(),
            (_, None) => words::NOT_SERVING.to_owned(),
            (Word::Srvr, Some(mode)) => self.report(mode).text(),
            (Word::Conf, Some(_)) => self.conf(facts),
            (Word::Mntr, Some(_)) => {
                let namespaces = self.metrics.namespace_measures(now.micros);
                measure::mntr(&self.measures(now, facts)) + &measure::keyed_mntr(&namespaces)
            }
            (Word::Dirs, Some(_)) => {
                format!("datadir_size: {}\nlogdir_size: {}\n", facts.data_bytes, facts.log_bytes)
            }
            (Word::Hash, Some(_)) => {
                self.db.digests().map(|(zxid, digest)| format!("{:x}: {digest}\n", zxid.0)).collect()
            }
            (Word::Reqs, Some(_)) => self.requests_in_flight(now),
            // `Admin::on_word` answers these itself.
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

    /// The state that `srvr` shows. `None` if this server does not serve clients.
    pub(crate) fn srvr(&self) -> Option<ServerReport> {
        self.mode().map(|mode| self.report(mode))
    }

    fn report(&self, mode: Mode) -> ServerReport {
        let (stats, counts) = (self.metrics.stats(), self.connections.counts());
        let sizes = stats.proposal;
        ServerReport {
            version: self.settings.version_line.clone(),
            latency: Latency {
                min: stats.latencies.min_ms(),
                avg: stats.latencies.avg_ms(),
                max: stats.latencies.max_ms(),
            },
            received: stats.received as i64,
            sent: stats.sent as i64,
            connections: counts.connections as i64,
            outstanding: counts.requests as i64,
            zxid: self.db.tree().last_zxid().0,
            mode,
            node_count: self.db.tree().node_count() as i64,
            proposal_sizes: (mode == Mode::Leader).then_some([sizes.last, sizes.min, sizes.max]),
        }
    }

    fn conf(&self, facts: &ProcessFacts) -> String {
        let s = self.settings;
        let members = self.replica.zab().members();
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
