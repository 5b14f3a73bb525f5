//! Collects the measurements of a run, and writes them as a table or as JSON.

use super::connection::{InFlight, Kind};
use super::usage;
use super::{BenchError, BenchOptions, Mix, PING_SECONDS};
use hdrhistogram::Histogram;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write;
use zkctl_proto::wire::errcode::ErrorCode;

/// Longer latencies are counted as this one.
const LATENCY_MAX_NS: u64 = 600_000_000_000;
const SIGNIFICANT_DIGITS: u8 = 3;

fn histogram() -> Histogram<u64> {
    // Cannot fail: the bounds are constants, and valid.
    Histogram::new_with_bounds(1, LATENCY_MAX_NS, SIGNIFICANT_DIGITS)
        .unwrap_or_else(|e| unreachable!("a histogram's bounds: {e}"))
}

#[derive(Debug)]
pub(super) struct Counted {
    reads: Histogram<u64>,
    writes: Histogram<u64>,
    errors: BTreeMap<String, u64>,
    began: u64,
    last_answer: u64,
    longest_pause: u64,
    /// How many answers came in each second.
    seconds: Vec<u64>,
}

impl Counted {
    pub(super) fn new() -> Counted {
        let (reads, writes) = (histogram(), histogram());
        let (errors, seconds) = (BTreeMap::new(), Vec::new());
        Counted { reads, writes, errors, began: 0, last_answer: 0, longest_pause: 0, seconds }
    }

    pub(super) fn begin(&mut self, now: u64) {
        (self.began, self.last_answer) = (now, now);
    }

    pub(super) fn end(&mut self, now: u64) {
        self.longest_pause = self.longest_pause.max(now.saturating_sub(self.last_answer));
        // Seconds without an answer count, too.
        let seconds = ((now - self.began) / 1_000_000_000) as usize + 1;
        self.seconds.resize(seconds.max(self.seconds.len()), 0);
    }

    pub(super) fn answer(&mut self, issued: InFlight, err: ErrorCode, now: u64) {
        if !err.is_ok() {
            *self.errors.entry(err.to_string()).or_default() += 1;
            return;
        }
        let latencies = match issued.kind {
            Kind::Read => &mut self.reads,
            Kind::Write => &mut self.writes,
        };
        latencies.saturating_record(now.saturating_sub(issued.at).max(1));
        self.longest_pause = self.longest_pause.max(now - self.last_answer);
        self.last_answer = now;
        let second = ((now - self.began) / 1_000_000_000) as usize;
        if self.seconds.len() <= second {
            self.seconds.resize(second + 1, 0);
        }
        self.seconds[second] += 1;
    }

    /// Answers in the worst whole second and in a usual one.
    fn seconds(&self) -> Option<(u64, u64)> {
        let mut whole = self.seconds.get(..self.seconds.len().checked_sub(1)?)?.to_vec();
        whole.sort_unstable();
        Some((*whole.first()?, whole[whole.len() / 2]))
    }

    /// Counts requests whose connection was lost before their answer came.
    pub(super) fn lost(&mut self, count: u64) {
        if count > 0 {
            *self.errors.entry("CONNECTIONLOSS".into()).or_default() += count;
        }
    }
}

/// CPU seconds used up to a moment, or between two moments.
#[derive(Clone, Debug, Default)]
pub(super) struct Usage {
    generator: f64,
    /// CPU seconds of this process: of the generator, and of the null server if it runs.
    process: f64,
    servers: Vec<ServerUsage>,
}

impl Usage {
    /// Reads the CPU times of the calling thread, which is the generator, of this process, and of the servers.
    pub(super) fn read(options: &BenchOptions) -> Result<Usage, BenchError> {
        let server = |&pid: &u32| {
            let failed = |error| BenchError::Process { pid, error };
            let seconds = usage::process_seconds(pid).map_err(failed)?;
            let resident_kib = usage::resident_kib(pid).map_err(failed)?;
            Ok(ServerUsage { pid, seconds, per_100k: 0.0, resident_kib, grown_kib: 0 })
        };
        let (generator, process) = (usage::this_thread_seconds(), usage::this_process_seconds());
        let servers = options.server_pids.iter().map(server).collect::<Result<_, BenchError>>()?;
        Ok(Usage { generator, process, servers })
    }

    /// CPU seconds used since `before`.
    pub(super) fn since(&self, before: &Usage) -> Usage {
        let servers = self.servers.iter().zip(&before.servers);
        Usage {
            generator: self.generator - before.generator,
            process: self.process - before.process,
            servers: servers
                .map(|(now, then)| ServerUsage { seconds: now.seconds - then.seconds, ..*now })
                .collect(),
        }
    }

    /// Adds what was used later.
    pub(super) fn add(&mut self, later: &Usage) {
        self.generator += later.generator;
        self.process += later.process;
        let before = std::mem::replace(&mut self.servers, later.servers.clone());
        for (sum, before) in self.servers.iter_mut().zip(before) {
            sum.seconds += before.seconds;
        }
    }

    /// Reads how much memory the servers have now, and how much more than at `first`.
    pub(super) fn count_memory(&mut self, first: &Usage) -> Result<(), BenchError> {
        for (server, first) in self.servers.iter_mut().zip(&first.servers) {
            let failed = |error| BenchError::Process { pid: server.pid, error };
            server.resident_kib = usage::resident_kib(server.pid).map_err(failed)?;
            server.grown_kib = server.resident_kib.saturating_sub(first.resident_kib);
        }
        Ok(())
    }

    pub(super) fn of_servers(&self) -> f64 {
        self.servers.iter().map(|server| server.seconds).sum()
    }
}

/// Latencies in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Latency {
    pub count: u64,
    pub min: f64,
    pub p50: f64,
    pub p90: f64,
    pub p99: f64,
    #[serde(rename = "p99.9")]
    pub p999: f64,
    pub max: f64,
}

impl Latency {
    fn of(latencies: &Histogram<u64>) -> Latency {
        if latencies.is_empty() {
            return Latency::default();
        }
        let ms = |ns: u64| ns as f64 / 1e6;
        let at = |quantile| ms(latencies.value_at_quantile(quantile));
        Latency {
            count: latencies.len(),
            min: ms(latencies.min()),
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: ms(latencies.max()),
        }
    }
}

/// How all sessions were opened, at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Opening {
    pub seconds: f64,
    /// CPU seconds of the processes in `BenchOptions::server_pids`.
    pub servers_seconds: f64,
}

/// What a server's process used while measuring.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct ServerUsage {
    pub pid: u32,
    /// CPU seconds.
    pub seconds: f64,
    /// CPU seconds per 100,000 operations of the whole run.
    pub per_100k: f64,
    /// Resident memory at the end.
    pub resident_kib: u64,
    /// How much of that came after the first session was opened.
    pub grown_kib: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BenchReport {
    /// Name of the operations (`Mix::name`).
    pub mix: &'static str,
    pub connections: usize,
    /// Largest number of requests in flight in each session.
    pub pipeline: usize,
    /// Length of the data of each znode.
    pub value_bytes: usize,
    /// The fixed rate in requests per second, if there was one.
    pub rate: Option<u64>,
    /// Whether the null server was measured.
    pub null: bool,
    /// Whether the connections were encrypted.
    pub tls: bool,
    pub opening: Opening,
    pub seconds: f64,
    /// Number of operations answered without an error.
    pub operations: u64,
    pub per_second: f64,
    /// Number of errors by the name of the error code.
    pub errors: BTreeMap<String, u64>,
    /// Latencies of all operations.
    pub latency: Latency,
    pub reads: Latency,
    pub writes: Latency,
    /// Longest time without a successful answer, in milliseconds.
    pub longest_pause: f64,
    /// Operations in the slowest whole second, and in the median one.
    pub slowest_second: Option<u64>,
    pub median_second: Option<u64>,
    /// CPU seconds of the generator's thread.
    pub generator_seconds: f64,
    /// CPU seconds of the generator per 100,000 operations.
    pub generator_per_100k: f64,
    /// CPU seconds of the null server per 100,000 operations.
    pub null_per_100k: Option<f64>,
    /// CPU time of the processes in `BenchOptions::server_pids`.
    pub servers: Vec<ServerUsage>,
    /// CPU seconds of these processes together per 100,000 operations.
    pub servers_per_100k: Option<f64>,
}

impl BenchReport {
    pub(super) fn new(
        options: &BenchOptions,
        counted: &Counted,
        opening: Opening,
        seconds: f64,
        used: &Usage,
    ) -> BenchReport {
        let mut all = counted.reads.clone();
        // Cannot fail: both histograms have the same bounds.
        all.add(&counted.writes).unwrap_or_else(|e| unreachable!("histograms of one kind: {e}"));
        let operations = all.len();
        let per_100k = |cpu: f64| if operations == 0 { 0.0 } else { cpu * 1e5 / operations as f64 };
        let server = |server: &ServerUsage| ServerUsage { per_100k: per_100k(server.seconds), ..*server };
        let servers: Vec<_> = used.servers.iter().map(server).collect();
        BenchReport {
            mix: options.mix.name(),
            connections: options.connections,
            pipeline: options.pipeline,
            value_bytes: options.value_bytes,
            rate: options.rate,
            null: options.null,
            tls: options.tls.is_some(),
            opening,
            seconds,
            operations,
            per_second: if seconds > 0.0 { operations as f64 / seconds } else { 0.0 },
            errors: counted.errors.clone(),
            latency: Latency::of(&all),
            reads: Latency::of(&counted.reads),
            writes: Latency::of(&counted.writes),
            longest_pause: counted.longest_pause as f64 / 1e6,
            slowest_second: counted.seconds().map(|(slowest, _)| slowest),
            median_second: counted.seconds().map(|(_, median)| median),
            generator_seconds: used.generator,
            generator_per_100k: per_100k(used.generator),
            null_per_100k: options.null.then(|| per_100k((used.process - used.generator).max(0.0))),
            servers_per_100k: (!servers.is_empty()).then(|| per_100k(used.of_servers())),
            servers,
        }
    }

    pub fn to_json(&self) -> String {
        // Cannot fail: there are only strings, numbers, and lists and maps of them.
        serde_json::to_string_pretty(self).unwrap_or_else(|e| unreachable!("a report as JSON: {e}"))
    }

    pub fn to_table(&self) -> String {
        let mut out = String::new();
        // Writing to a String cannot fail.
        let _ = self.write_table(&mut out);
        out
    }

    fn write_table(&self, out: &mut String) -> std::fmt::Result {
        let target = if self.null { ", null server" } else { "" };
        writeln!(out, "{}{target}{}", self.title(), if self.tls { ", with TLS" } else { "" })?;
        if self.mix != Mix::Idle.name() {
            self.write_operations(out)?;
        }
        writeln!(out, "  all sessions were open after {:.1} ms", 1e3 * self.opening.seconds)?;
        self.write_usage(out)?;
        self.write_hints(out)
    }

    fn title(&self) -> String {
        let BenchReport { mix, value_bytes, connections, pipeline, .. } = *self;
        if mix == Mix::Idle.name() {
            format!("{connections} idle sessions")
        } else if mix == Mix::Watch.name() {
            format!("changes that {connections} sessions watch")
        } else {
            let rate = self.rate.map_or_else(String::new, |r| format!(" at {r}/s"));
            format!("{mix} of {value_bytes} bytes{rate}, {connections} connections x {pipeline} in flight")
        }
    }

    /// Adds hints where the figures alone would mislead.
    fn write_hints(&self, out: &mut String) -> std::fmt::Result {
        if self.mix == Mix::Watch.name() {
            writeln!(out, "\nAn operation is one change, timed until the last session is notified.")?;
            writeln!(out, "The time to set the watches again is included in ops/s, but not in latency.")?;
        } else if self.mix == Mix::Idle.name() && self.servers.is_empty() && !self.null {
            writeln!(
                out,
                "\nFor the servers' CPU time and memory, run this on their host with --server-pids."
            )?;
        } else if self.mix == Mix::Idle.name() && self.seconds < (PING_SECONDS + 1) as f64 {
            writeln!(
                out,
                "\nSessions ping every {PING_SECONDS} s, so this run was too short to measure CPU time. Use -t 20."
            )?;
        }
        Ok(())
    }

    fn write_operations(&self, out: &mut String) -> std::fmt::Result {
        let (count, seconds) = (grouped(self.operations), self.seconds);
        writeln!(
            out,
            "  {:>12} ops/s   ({count} in {seconds:.2} s)",
            grouped(self.per_second.round() as u64)
        )?;
        let errors: u64 = self.errors.values().sum();
        let kinds: Vec<_> = self.errors.iter().map(|(name, n)| format!("{name} {}", grouped(*n))).collect();
        let kinds = if kinds.is_empty() { String::new() } else { format!("  ({})", kinds.join(", ")) };
        writeln!(out, "  {:>12} errors{kinds}", grouped(errors))?;
        let header = ["min", "p50", "p90", "p99", "p99.9", "max"];
        writeln!(
            out,
            "\n  latency, ms {}",
            header.iter().fold(String::new(), |line, h| line + &format!("{h:>10}"))
        )?;
        let both = self.reads.count > 0 && self.writes.count > 0;
        for (name, latency, shown) in
            [("all", &self.latency, true), ("reads", &self.reads, both), ("writes", &self.writes, both)]
        {
            if shown {
                let values = [latency.min, latency.p50, latency.p90, latency.p99, latency.p999, latency.max];
                let line = values.iter().fold(String::new(), |line, v| line + &format!("{v:>10.3}"));
                writeln!(out, "  {name:<12}{line}")?;
            }
        }
        writeln!(out, "  longest time without an answer: {:.1} ms", self.longest_pause)?;
        if let (Some(slowest), Some(median)) = (self.slowest_second, self.median_second) {
            let (slowest, median) = (grouped(slowest), grouped(median));
            writeln!(out, "  answers in the slowest second: {slowest}; in the median second: {median}")?;
        }
        Ok(())
    }

    fn write_usage(&self, out: &mut String) -> std::fmt::Result {
        let sessions = self.connections as f64;
        // One change costs as much as thousands of other operations.
        let (unit, factor) = if self.mix == Mix::Idle.name() {
            ("microseconds per second for each session", 1e6 / (self.seconds * sessions))
        } else if self.mix == Mix::Watch.name() {
            ("milliseconds for each change", 1e3 / (self.operations.max(1) as f64))
        } else {
            ("seconds per 100,000 operations", 1e5 / (self.operations.max(1) as f64))
        };
        let share = if self.seconds > 0.0 { 100.0 * self.generator_seconds / self.seconds } else { 0.0 };
        writeln!(out, "\n  CPU {unit}")?;
        let own = self.generator_seconds * factor;
        writeln!(out, "  {:<18}{own:>8.3}   ({share:.0} % of one core)", "this generator")?;
        if let Some(null) = self.null_per_100k {
            let null = null * self.operations as f64 / 1e5 * factor;
            writeln!(out, "  {:<18}{null:>8.3}", "null server")?;
        }
        for server in &self.servers {
            writeln!(out, "  {:<18}{:>8.3}", format!("process {}", server.pid), server.seconds * factor)?;
        }
        if self.servers.len() > 1 {
            let together: f64 = self.servers.iter().map(|server| server.seconds).sum();
            writeln!(out, "  {:<18}{:>8.3}", "servers together", together * factor)?;
        }
        if self.mix == Mix::Idle.name() && !self.servers.is_empty() {
            let grown: u64 = self.servers.iter().map(|server| server.grown_kib).sum();
            writeln!(out, "\n  memory for each session, in KiB: {:.1}", grown as f64 / sessions)?;
        }
        Ok(())
    }
}

/// Writes a number with commas between the thousands.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> BenchReport {
        let mut counted = Counted::new();
        counted.begin(1_000_000);
        for n in 1..=100u64 {
            let kind = if n % 10 == 0 { Kind::Write } else { Kind::Read };
            counted.answer(InFlight { kind, at: 0, xid: 1 }, ErrorCode::OK, n * 1_000_000);
        }
        counted.answer(InFlight { kind: Kind::Read, at: 0, xid: 1 }, ErrorCode::NONODE, 101_000_000);
        counted.lost(3);
        counted.end(130_000_000);
        let options = BenchOptions { mix: Mix::Mixed, ..BenchOptions::default() };
        let server =
            |pid, seconds| ServerUsage { pid, seconds, per_100k: 0.0, resident_kib: 9000, grown_kib: 1000 };
        let used = Usage { generator: 0.01, process: 0.01, servers: vec![server(7, 0.5), server(8, 0.25)] };
        BenchReport::new(&options, &counted, Opening::default(), 2.0, &used)
    }

    #[test]
    fn what_is_counted_is_reported() {
        let report = report();
        assert_eq!((report.operations, report.per_second), (100, 50.0));
        assert_eq!((report.reads.count, report.writes.count), (90, 10));
        assert!((report.latency.p50 - 50.0).abs() < 0.1, "{:?}", report.latency);
        assert!((report.latency.max - 100.0).abs() < 0.2);
        assert!((report.longest_pause - 30.0).abs() < 0.001);
        assert_eq!(report.errors, [("CONNECTIONLOSS".into(), 3), ("NONODE".into(), 1)].into());
        assert_eq!(report.servers_per_100k, Some(750.0));
    }

    #[test]
    fn both_forms_hold_the_figures() {
        let table = report().to_table();
        for part in ["mixed of 1024 bytes, 16 connections x 1 in flight", "50 ops/s", "4 errors", "reads"] {
            assert!(table.contains(part), "{part} in {table}");
        }
        let json: serde_json::Value = serde_json::from_str(&report().to_json()).unwrap();
        assert_eq!(json["operations"], 100);
        assert_eq!(json["latency"]["p99.9"], json["latency"]["max"]);
        assert_eq!(grouped(1_234_567), "1,234,567");
        assert_eq!(grouped(12), "12");
    }
}
