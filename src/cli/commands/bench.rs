//! `zkctl bench`: the flags and the output of the load generator.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::ValueEnum;

use super::interrupt::stop_on_interrupt;
use super::prelude::*;
use crate::cli::invocation::time;
use zkctl_client::bench::scaling::{self, Row};
use zkctl_client::bench::{Application, BenchError, BenchOptions, Length, Mix, run_authenticated};
use zkctl_client::{Authentication, ServerList, Tls, mismatch};
use zkctl_ops::features::ClientPorts;
use zkctl_ops::features::direct::Login;
use zkctl_ops::runner::event::Question;

/// Put servers under load, and measure throughput and latency
#[derive(Parser)]
#[command(name = "bench")]
#[command(after_help = "\
Examples
  zkctl bench
  zkctl bench --mix set -c 50 -p 16 --server 127.0.0.1:2181
  zkctl bench --null -c 64 -p 16
  zkctl bench --mix watch -c 5000 127.0.0.1:2181  # with maxClientCnxns: 0
  zkctl bench --mix get -c 64 --scaling

The command creates its znodes below /zkctl-bench-<pid> and removes them at the
end, even if it is interrupted. With --rate, requests are sent on schedule, as
if by many independent clients, and latency is measured from the scheduled time.")]
pub(super) struct Bench {
    /// Servers as HOST:PORT; the inventory's nodes by default. Sessions are spread over them in turn
    #[arg(value_name = "SERVER", value_delimiter = ',', conflicts_with = "server")]
    servers: Vec<String>,
    /// The number of sessions; each uses its own connection
    #[arg(short, long, value_name = "N", default_value_t = 16)]
    connections: usize,
    /// Requests that each session keeps in flight
    #[arg(short, long, value_name = "N", default_value_t = 1)]
    pipeline: usize,
    /// The workload to run
    #[arg(short, long, value_enum, default_value_t = Operations::Mixed)]
    mix: Operations,
    /// Bytes of data in each znode
    #[arg(short, long, value_name = "BYTES", default_value_t = 1024)]
    size: usize,
    /// The number of znodes that the `get` and `set` workloads use
    #[arg(short, long, value_name = "N", default_value_t = 1000)]
    keys: u64,
    /// How long to measure: seconds, or a duration such as 1m30s
    #[arg(short, long, value_name = "SECONDS", default_value = "10", value_parser = time::seconds)]
    time: Duration,
    /// Measure this number of operations instead of a fixed time
    #[arg(short = 'n', long, value_name = "N", conflicts_with = "time")]
    count: Option<u64>,
    /// How long to run the workload before measuring begins
    #[arg(long, value_name = "SECONDS", default_value = "1", value_parser = time::seconds)]
    warm_up: Duration,
    /// Total requests per second, sent on a fixed schedule; latency is measured from the scheduled time
    #[arg(short, long, value_name = "N")]
    rate: Option<u64>,
    /// Report the CPU time and memory of these processes on this host, such as 812,813
    #[arg(long, value_name = "PID", value_delimiter = ',')]
    server_pids: Vec<u32>,
    /// Measure a server that does nothing, to show the kernel's overhead
    #[arg(long, conflicts_with_all = ["servers", "server", "user", "Kerberos"])]
    null: bool,
    /// Compare servers with 0, 1, 2, 4 ... I/O threads (zkctl.fronts). The command starts them on this
    /// machine, with their data in TMPDIR, and uses
    /// neither the inventory nor TLS. With four or more cores, server and clients are pinned to separate cores. Only for the
    /// workloads get, set, create and mixed
    #[arg(long, conflicts_with_all = ["servers", "server", "null", "rate", "count", "server_pids", "keep", "ca", "cert", "user", "Kerberos"])]
    scaling: bool,
    /// Do not delete the benchmark's znodes afterwards
    #[arg(long)]
    keep: bool,
    /// Seed for the random choice of keys
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    client: ClientFlags,
}

/// Mixes of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Operations {
    /// setData of random keys
    Set,
    /// getData of random keys
    Get,
    /// create of new znodes
    Create,
    /// 90 % getData and 10 % setData
    Mixed,
    /// Like an application: multis of small creates and deletes, child lists, watches, sessions that come and go
    App,
    /// Like ClickHouse: getData, lists of 1,000 children, and multis of five operations
    Clickhouse,
    /// Sessions that are opened and closed
    Connect,
    /// All sessions watch one znode; each change is timed until the last session is notified
    Watch,
    /// No requests; measures the cost of idle sessions
    Idle,
}

impl Bench {
    fn prepare(&self, cli: &Invocation) -> Result<(Login, BenchOptions), Failure> {
        let login = self.client.login()?;
        let mut options = self.options(login.tls.as_ref());
        // These exclude --server, and take precedence over ZKCTL_SERVER.
        let has_target = !self.servers.is_empty() || self.null || self.scaling;
        if has_target {
            cli.refuse_inventory(
                "the load goes to the servers that are named, or that --null or --scaling starts",
            )?;
        } else if let Some(list) = self.client.list(&cli.globals)? {
            if !list.chroot.is_empty() {
                let failure = Failure::new(exit::USAGE, "`zkctl bench` does not support a chroot");
                return Err(failure.next(format!("leave {} out of --server", list.chroot)));
            }
            options.servers = list.to_string().split(',').map(str::to_owned).collect();
        }
        Ok((login, options))
    }

    /// `tls`: how to connect, if the operator has named files for it.
    fn options(&self, tls: Option<&Tls>) -> BenchOptions {
        BenchOptions {
            servers: self.servers.clone(),
            tls: tls.map(Tls::config),
            connections: self.connections,
            pipeline: self.pipeline,
            mix: match self.mix {
                Operations::Set => Mix::Set,
                Operations::Get => Mix::Get,
                Operations::Create => Mix::Create,
                Operations::Mixed | Operations::App | Operations::Clickhouse => Mix::Mixed,
                Operations::Connect => Mix::Connect,
                Operations::Watch => Mix::Watch,
                Operations::Idle => Mix::Idle,
            },
            value_bytes: self.size,
            keys: self.keys,
            warm_up: self.warm_up,
            length: self.count.map_or(Length::Time(self.time), Length::Operations),
            rate: self.rate,
            server_pids: self.server_pids.clone(),
            null: self.null,
            keep: self.keep,
            seed: self.seed,
            stop: Arc::default(),
        }
    }
}

/// Prints an error and returns `code`.
fn fail(text: &str, code: u8) -> u8 {
    err(&format!("zkctl bench: {text}\n"));
    code
}

/// Compares servers with more and more I/O threads. Returns the exit code.
fn compare(options: &BenchOptions, screen: Screen) -> u8 {
    let (mix, is_text) = (options.mix.name(), !screen.json);
    if !options.mix.is_stream() {
        let why = format!("--scaling measures requests, but `{mix}` measures sessions");
        return fail(&format!("{why}; use -m get, set, create or mixed"), 2);
    }
    if is_text {
        let BenchOptions { value_bytes, connections, pipeline, .. } = options;
        out(&format!(
            "{mix} of {value_bytes} bytes, {connections} connections x {pipeline} in flight, one server\n"
        ));
        out(&format!("{}\n", scaling::HEAD));
    }
    let each = |row: &Row| {
        if is_text {
            out(&format!("{}\n", row.line()));
        }
    };
    match scaling::run(options, each) {
        Ok(scaling) if !is_text => print_json(&scaling),
        Ok(scaling) if !scaling.apart => out(&format!(
            "Server and clients share the {} cores of this machine, so ops/s shows no gain.\n\
             See the `serial` column where `fronts` is above 0. It shows the main loop's\n\
             share of the work, which cannot be spread over more cores.\n",
            scaling.cores
        )),
        Ok(_) => {}
        Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {
            return fail(&error.to_string(), 130);
        }
        Err(error) => return fail(&error.to_string(), 1),
    }
    0
}

/// Where the load goes: the servers, or the ports that ssh forwards to them. Each comes with the server's host.
fn addresses(ports: &ClientPorts) -> Vec<(String, String)> {
    let forwarded = block_on(ports.forwarded()).unwrap_or_default();
    if forwarded.is_empty() {
        let list = ServerList { servers: ports.servers(), chroot: String::new() };
        return list.to_string().split(',').filter_map(with_host).collect();
    }
    err(
        "warning: the figures include ssh overhead; run `zkctl bench` in the servers' network to measure only the servers\n",
    );
    forwarded.into_iter().map(|(address, host)| (address.to_string(), host)).collect()
}

/// The load goes to all of the inventory's client ports, so each must be the ensemble's.
fn refuse_other_ensembles(ports: &ClientPorts, login: &Login) -> Result<(), Failure> {
    let check = features::ensemble_check(ports);
    let checked = block_on(async {
        for server in ports.servers() {
            features::refuse_other_ensemble(&check, server, login).await?;
        }
        Ok(())
    });
    checked.unwrap_or_else(|error| Err(Failure::new(exit::FAILED, error.to_string())))
}

fn with_host(server: &str) -> Option<(String, String)> {
    Some((server.to_owned(), server.parse::<ServerList>().ok()?.servers.pop()?.0))
}

impl Run for Bench {
    fn run(self, cli: Invocation) -> u8 {
        let (Login { tls: given, sasl, mut identities }, mut options) = match self.prepare(&cli) {
            Ok(prepared) => prepared,
            Err(failure) => return fail(&failure.to_string(), failure.exit),
        };
        let mut sasl = sasl.map(|(_, sasl)| sasl);
        if self.null {
            identities.clear();
        }
        zkctl_runtime::raise_file_limit();
        if let Err(error) = stop_on_interrupt(&options.stop) {
            return fail(&error.to_string(), 1);
        }
        let application = match self.mix {
            Operations::App => Some(Application::Workers),
            Operations::Clickhouse => Some(Application::ClickHouse),
            _ => None,
        };
        if self.scaling && application.is_some() {
            return fail(
                "--scaling does not support the workloads `app` and `clickhouse`; use -m get, set, create or mixed",
                2,
            );
        }
        if cfg!(debug_assertions) {
            err(
                "zkctl bench: this unoptimized build may be slower than the servers; use `cargo build --release`\n",
            );
        }
        if self.scaling {
            return compare(&options, cli.screen);
        }
        let lacks_servers = options.servers.is_empty() && !options.null;
        let (mut ports, mut hosts) = (None, Vec::new());
        if lacks_servers
            && cli.globals.inventory.is_none()
            && let Some(server) =
                super::container::own_server(&cli, given.is_some()).or_else(default_inventory::local_server)
        {
            err(&format!("no inventory is selected, so the load goes to {server}\n"));
            options.servers.push(server);
        } else if lacks_servers {
            let ask = |cluster: &str| Some(Question::plain(format!("Put cluster {cluster} under load?")));
            match cli.servers(given, !identities.is_empty(), ask) {
                Ok(_) if options.stop.load(Ordering::Relaxed) => {
                    return fail(&BenchError::Interrupted.to_string(), 130);
                }
                Ok((reached, tls)) => {
                    match self.client.sasl.at(&reached, sasl) {
                        Ok(user) => sasl = user.map(|(_, sasl)| sasl),
                        Err(failure) => return cli.screen.fail(&failure),
                    }
                    let login = Login {
                        tls: tls.clone(),
                        sasl: sasl.clone().map(|sasl| (None, sasl)),
                        identities: identities.clone(),
                    };
                    if let Err(failure) = refuse_other_ensembles(&reached, &login) {
                        return cli.screen.fail(&failure);
                    }
                    hosts = addresses(ports.insert(reached));
                    options.servers = hosts.iter().map(|(address, _)| address.clone()).collect();
                    options.tls = tls.map(|tls| tls.config());
                }
                Err(failure) => return cli.screen.fail(&failure),
            }
        }
        let named = options.servers.iter().filter_map(|server| with_host(server));
        let sasl = sasl.map(|sasl| sasl.with_hosts(hosts.into_iter().chain(named)));
        // The load itself would go on trying for half a minute.
        let first = options.servers.first().and_then(|server| server.parse::<ServerList>().ok());
        if let Some(server) = first.as_ref().and_then(|list| list.servers.first())
            && let Ok(Some(why)) = block_on(mismatch(server, options.tls.is_some()))
        {
            return fail(&format!("{}:{}: {why}", server.0, server.1), 1);
        }
        match run_authenticated(&options, &Authentication { sasl, identities, ensemble: None }, application) {
            Ok(report) if cli.screen.json => out(&format!("{}\n", report.to_json())),
            Ok(report) => out(&report.to_table()),
            Err(error @ BenchError::Option(_)) => return fail(&error.to_string(), 2),
            Err(error @ BenchError::Interrupted) => return fail(&error.to_string(), 130),
            Err(error) => return fail(&error.to_string(), 1),
        }
        0
    }
}
