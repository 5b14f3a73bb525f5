//! `zkctl bench --scaling`: measures the gain of I/O threads (`zkctl.fronts`) on this machine.
//!
//! It starts servers with more and more of them and puts each under the same load, both by running the current binary, which must be
//! zkctl. With too few cores to show a gain in throughput, the CPU time of the main loop shows the limit: no I/O thread can take it over.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::TcpListener;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde::Serialize;
use serde_json::Value;

use super::{BenchOptions, Length, thread_seconds};
use crate::four_letter_word;
use zkctl_proto::limits;

/// With fewer cores, the clients run on the same ones as the server.
const PINNING_CORES_MIN: usize = 4;
/// The most bytes that the znodes of a run take together, and how many there are at most: each server gets them anew.
const KEYS_BYTES: usize = 32 << 20;
const KEYS_MAX: u64 = 100_000;
const CLIENT_FAILED: &str = "a client failed; its message is above";
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// How long clients may take to make their znodes and to open their sessions.
const CLIENTS_TIMEOUT: Duration = Duration::from_secs(60);
const DURATION_MIN: Duration = Duration::from_millis(100);

/// The measurements of one server.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    pub fronts: usize,
    pub per_second: f64,
    /// Latency in milliseconds, of the slowest client process.
    pub p50: f64,
    pub p99: f64,
    /// CPU microseconds per operation in the main loop, which also writes the log of a standalone server.
    pub main_loop: f64,
    /// The same in the I/O threads.
    pub sockets: f64,
    /// The main loop's share of both times, from 0 to 1. No further core takes it over.
    pub serial: f64,
}

#[derive(Debug, Serialize)]
pub struct Scaling {
    pub cores: usize,
    /// Whether clients and server have cores of their own.
    pub apart: bool,
    pub rows: Vec<Row>,
}

/// A process that is killed on drop.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A server's directory, removed on drop.
struct TempDir(PathBuf);

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

struct ServerProcess {
    // Dropped in this order.
    process: Process,
    port: u16,
    _dir: TempDir,
}

/// Starts a process that is pinned to `cores`.
fn spawn(cores: &[usize], command: &mut Command) -> io::Result<Process> {
    let own = affinity::get()?;
    // The new process has the cores of the thread that starts it.
    affinity::set(cores)?;
    let child = command.spawn();
    affinity::set(&own)?;
    child.map(Process)
}

/// The cores of the calling thread.
#[cfg(target_os = "linux")]
mod affinity {
    use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

    pub(super) fn get() -> std::io::Result<Vec<usize>> {
        let set = sched_getaffinity(None)?;
        Ok((0..CpuSet::MAX_CPU).filter(|core| set.is_set(*core)).collect())
    }

    pub(super) fn set(cores: &[usize]) -> std::io::Result<()> {
        let mut set = CpuSet::new();
        cores.iter().for_each(|core| set.set(*core));
        Ok(sched_setaffinity(None, &set)?)
    }
}

#[cfg(not(target_os = "linux"))]
mod affinity {
    pub(super) fn get() -> std::io::Result<Vec<usize>> {
        Err(std::io::Error::other("--scaling pins processes to cores, which works only on Linux"))
    }

    pub(super) fn set(_: &[usize]) -> std::io::Result<()> {
        get().map(drop)
    }
}

/// Waits, unless the run is interrupted.
fn pause(length: Duration, stop: &AtomicBool) -> io::Result<()> {
    let until = Instant::now() + length;
    while let Some(left) = until.checked_duration_since(Instant::now()) {
        if stop.load(Ordering::Relaxed) {
            return Err(io::Error::new(io::ErrorKind::Interrupted, "interrupted"));
        }
        thread::sleep(left.min(Duration::from_millis(50)));
    }
    Ok(())
}

impl ServerProcess {
    fn start(fronts: usize, cores: &[usize], stop: &AtomicBool) -> io::Result<ServerProcess> {
        let nanos = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos();
        let dir = std::env::temp_dir().join(format!("zkctl-scaling-{}-{nanos}", std::process::id()));
        let named = |e: io::Error| io::Error::new(e.kind(), format!("cannot make {}: {e}", dir.display()));
        // This fails if another user has made the directory first.
        fs::DirBuilder::new().mode(0o700).create(&dir).map_err(named)?;
        let temp = TempDir(dir.clone());
        fs::create_dir(dir.join("data")).map_err(named)?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let data = dir.join("data");
        let config = format!(
            "tickTime=2000\ndataDir={}\nclientPortAddress=127.0.0.1\nclientPort={port}\nmaxClientCnxns=0\nzkctl.fronts={fronts}\n",
            data.display()
        );
        fs::write(dir.join("zoo.cfg"), config)?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("serve").arg(dir.join("zoo.cfg")).stdin(Stdio::null());
        command.stdout(fs::File::create(dir.join("log"))?).stderr(Stdio::null());
        let server = ServerProcess { process: spawn(cores, &mut command)?, port, _dir: temp };
        let began = Instant::now();
        while server.received().is_none() {
            if began.elapsed() > START_TIMEOUT {
                let log = fs::read_to_string(dir.join("log")).unwrap_or_default();
                return Err(io::Error::other(format!("the server did not start:\n{log}")));
            }
            pause(Duration::from_millis(5), stop)?;
        }
        Ok(server)
    }

    fn received(&self) -> Option<u64> {
        self.counter("Received: ")
    }

    /// The number behind `name` in its answer to `srvr`.
    fn counter(&self, name: &str) -> Option<u64> {
        let within = Duration::from_secs(1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let answer = runtime.block_on(four_letter_word("127.0.0.1", self.port, None, "srvr", within)).ok()?;
        answer.lines().find_map(|line| line.strip_prefix(name))?.trim().parse().ok()
    }

    /// Waits until the clients have made their znodes and opened all their sessions.
    fn wait_for(&self, sessions: u64, clients: &mut [Process], stop: &AtomicBool) -> io::Result<()> {
        let began = Instant::now();
        while self.counter("Connections: ").is_none_or(|open| open < sessions) {
            let has_ended =
                clients.iter_mut().any(|client| client.0.try_wait().is_ok_and(|end| end.is_some()));
            if has_ended {
                return Err(io::Error::other(CLIENT_FAILED));
            }
            if began.elapsed() > CLIENTS_TIMEOUT {
                let seconds = CLIENTS_TIMEOUT.as_secs();
                return Err(io::Error::other(format!(
                    "the clients did not open {sessions} sessions within {seconds} s"
                )));
            }
            pause(Duration::from_millis(10), stop)?;
        }
        Ok(())
    }

    /// Requests received and CPU seconds by thread, so far.
    fn sample(&self) -> io::Result<(u64, BTreeMap<String, f64>)> {
        let received = self.received().ok_or_else(|| io::Error::other("the server does not answer"))?;
        Ok((received, thread_seconds(self.process.0.id())?))
    }
}

fn row(
    fronts: usize,
    seconds: f64,
    before: &(u64, BTreeMap<String, f64>),
    after: &(u64, BTreeMap<String, f64>),
) -> Row {
    let operations = (after.0 - before.0).max(1) as f64;
    let used = |prefix: &str| {
        let of = |threads: &BTreeMap<String, f64>| {
            threads.iter().filter(|(name, _)| name.starts_with(prefix)).map(|(_, cpu)| cpu).sum::<f64>()
        };
        1e6 * (of(&after.1) - of(&before.1)) / operations
    };
    let (main_loop, sockets) = (used("serve-"), used("front-"));
    Row {
        fronts,
        per_second: operations / seconds,
        p50: 0.0,
        p99: 0.0,
        main_loop,
        sockets,
        serial: if sockets > 0.0 { main_loop / (main_loop + sockets) } else { 1.0 },
    }
}

fn measure(
    options: &BenchOptions,
    length: Duration,
    fronts: usize,
    servers: &[usize],
    clients: &[&[usize]],
) -> io::Result<Row> {
    let server = ServerProcess::start(fronts, servers, &options.stop)?;
    let each = options.connections / clients.len();
    let keys = options.keys.min((KEYS_BYTES / options.value_bytes.max(1)) as u64).min(KEYS_MAX);
    let start = |cores: &&[usize]| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["bench", "-o", "json", "--warm-up", "1", "-m", options.mix.name()]);
        for (flag, value) in [("-c", each), ("-p", options.pipeline), ("-s", options.value_bytes)] {
            command.arg(flag).arg(value.to_string());
        }
        command.arg("-k").arg(keys.to_string()).arg("-t").arg(length.as_secs_f64().to_string());
        command.arg(format!("127.0.0.1:{}", server.port));
        spawn(cores, command.stdin(Stdio::null()).stdout(Stdio::piped()))
    };
    let mut running = clients.iter().map(start).collect::<io::Result<Vec<Process>>>()?;
    server.wait_for((each * clients.len()) as u64, &mut running, &options.stop)?;
    // By then all clients are running, and none has finished.
    pause(Duration::from_secs(1) + length / 4, &options.stop)?;
    let (began, before) = (Instant::now(), server.sample()?);
    pause(length / 2, &options.stop)?;
    let (seconds, after) = (began.elapsed().as_secs_f64(), server.sample()?);
    let mut row = row(fronts, seconds, &before, &after);
    for mut client in running {
        let report = client.0.stdout.take().map_or(Ok(Value::Null), serde_json::from_reader);
        let report = report.map_err(|_| io::Error::other(CLIENT_FAILED))?;
        let latency = |name: &str| report["latency"][name].as_f64().unwrap_or_default();
        (row.p50, row.p99) = (row.p50.max(latency("p50")), row.p99.max(latency("p99")));
    }
    Ok(row)
}

/// Measures servers with 0, 1, 2, 4 ... I/O threads, up to their number of cores. `each` gets every row.
pub fn run(options: &BenchOptions, mut each: impl FnMut(&Row)) -> io::Result<Scaling> {
    let Length::Time(length) = options.length else {
        return Err(io::Error::other("--scaling measures for a duration, not a number of operations"));
    };
    if length < DURATION_MIN {
        return Err(io::Error::other("--scaling needs a duration of at least a tenth of a second (-t 0.1)"));
    }
    let own = affinity::get()?;
    // A container may have less processor time than cores.
    let count = own.len().min(thread::available_parallelism()?.get());
    let apart = count >= PINNING_CORES_MIN;
    let (servers, clients): (&[usize], Vec<&[usize]>) = if apart {
        let (servers, clients) = own[..count].split_at(count / 2);
        (servers, clients.chunks(1).take(options.connections.max(1)).collect())
    } else {
        (&own, vec![&own])
    };
    let most = servers.len().min(limits::IO_THREADS_MAX);
    let mut scaling = Scaling { cores: count, apart, rows: Vec::new() };
    let mut fronts = 0;
    while fronts <= most {
        let row = measure(options, length, fronts, servers, &clients)?;
        each(&row);
        scaling.rows.push(row);
        fronts = (fronts * 2).max(1);
    }
    Ok(scaling)
}

pub const HEAD: &str = "                                      CPU per operation, us
 fronts      ops/s   p50 ms   p99 ms   main loop  all fronts    serial";

impl Row {
    pub fn line(&self) -> String {
        format!(
            "{:>7}{:>11.0}{:>9.3}{:>9.3}{:>12.3}{:>12.3}{:>8.2} %",
            self.fronts,
            self.per_second,
            self.p50,
            self.p99,
            self.main_loop,
            self.sockets,
            100.0 * self.serial
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_serial_share_is_that_of_the_main_loop() {
        let threads = |serve, front| {
            let all = [("serve-1", serve), ("serve-2", 0.5), ("front-1", front), ("disk-bulk", 9.0)];
            all.map(|(name, seconds)| (name.to_owned(), seconds)).into()
        };
        let row = row(1, 2.0, &(1000, threads(1.0, 1.0)), &(201_000, threads(1.2, 1.8)));
        assert_eq!(row.per_second, 100_000.0);
        assert!((row.main_loop - 1.0).abs() < 1e-9 && (row.sockets - 4.0).abs() < 1e-9, "{row:?}");
        assert!((row.serial - 0.2).abs() < 1e-9);
    }
}
