//! One viewer's sums of samples by path, client and operation, in bounded memory.

use crate::admin::inspector::Inspector;
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, HashMap};
use std::io;
use zkctl_core::server::LoadSamples;
use zkctl_proto::ids::ConnId;
use zkctl_proto::prng::Prng;
use zkctl_proto::top::{
    ClientLoad, ClientName, Counts, PathCounts, ROWS_MAX, Report, busiest_group, largest,
};
use zkctl_proto::wire::opcode::OpCode;

/// With more clients, only the `CLIENTS_KEPT` busiest by requests, by bytes and by events are kept.
const CLIENTS_MAX: usize = 4096;
const CLIENTS_KEPT: usize = 512;
/// The paths that are kept of one client, chosen at random.
const EXAMPLES_MAX: usize = 12;

#[derive(Default)]
struct ClientTally {
    counts: Counts,
    /// Known once the connection is closed.
    name: Option<ClientName>,
    examples: Vec<String>,
    /// From how many paths the examples were chosen.
    paths: u64,
}

impl ClientTally {
    fn add_path(&mut self, path: &str, random: &mut Prng) {
        self.paths += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(path.to_owned());
        } else if let Some(example) = self.examples.get_mut(random.below(self.paths) as usize) {
            path.clone_into(example);
        }
    }
}

pub(super) struct Tally {
    paths: PathCounts,
    operations: BTreeMap<OpCode, Counts>,
    clients: HashMap<ConnId, ClientTally, FixedState>,
    one_in: u32,
    random: Prng,
}

impl Default for Tally {
    fn default() -> Tally {
        let (paths, operations, clients) = Default::default();
        Tally { paths, operations, clients, one_in: 1, random: Prng::new(0) }
    }
}

impl Tally {
    pub(super) fn add(&mut self, threads: &[LoadSamples]) {
        for (sample, path) in threads.iter().flat_map(LoadSamples::iter) {
            let mut client = sample.client.map(|conn| self.clients.entry(conn).or_default());
            if let Some(op) = sample.op {
                *self.operations.entry(op).or_default() += sample.counts;
                client.iter_mut().for_each(|client| client.counts += sample.counts);
            }
            if !path.is_empty() {
                self.paths.add(path, sample.counts);
                client.iter_mut().for_each(|client| client.add_path(path, &mut self.random));
            }
        }
        for (conn, name) in threads.iter().flat_map(|samples| &samples.closed) {
            self.clients.get_mut(conn).into_iter().for_each(|client| client.name = Some(name.clone()));
        }
        self.one_in = threads.iter().map(|samples| samples.one_in).fold(self.one_in, u32::max);
        if self.clients.len() > CLIENTS_MAX {
            self.clients = self.take_busiest(CLIENTS_KEPT).into_iter().collect();
        }
    }

    fn take_busiest(&mut self, most: usize) -> Vec<(ConnId, ClientTally)> {
        largest(self.clients.drain().collect(), most, |(_, client)| client.counts.numbers())
    }

    /// The report, without its time and sessions.
    pub(super) fn into_report(mut self, inspector: &Inspector, depth: usize) -> io::Result<Report> {
        let busiest = self.take_busiest(ROWS_MAX);
        let conns: Vec<ConnId> = busiest.iter().map(|(conn, _)| *conn).collect();
        let names = inspector.look(move |server, _| server.client_names(&conns))?;
        let clients = busiest.into_iter().zip(names).map(|((_, client), name)| ClientLoad {
            path: busiest_group(client.examples.iter().map(String::as_str), depth),
            name: name.or(client.name).unwrap_or_default(),
            counts: client.counts,
        });
        let mut total = Counts::default();
        self.operations.values().for_each(|counts| total += *counts);
        Ok(Report {
            total,
            counts_failures: true,
            one_in: self.one_in,
            paths: self.paths.into_rows(depth),
            operations: self.operations.into_iter().map(|(op, counts)| (op.name().into(), counts)).collect(),
            clients: clients.collect(),
            ..Report::default()
        })
    }
}
