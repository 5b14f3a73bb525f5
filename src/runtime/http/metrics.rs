//! The endpoint `/metrics` for Prometheus.

use super::answer::Answer;
use super::request::Request;
use super::server::{Site, start};
use crate::admin::facts;
use crate::admin::inspector::Inspector;
use crate::disk::fs_disk::Directories;
use std::io::{self, Write as _};
use zkctl_proto::config::Observation;
use zkctl_proto::wire::measure::{Measure, PROMETHEUS_TYPE, Value, keyed_prometheus, prometheus};

pub(crate) struct MetricsPage {
    inspector: Inspector,
    dirs: Directories,
    /// Whether it also has the metrics of the process, as Apache ZooKeeper has those of its JVM.
    has_process: bool,
}

impl MetricsPage {
    /// Opens the port, if the configuration asks for it.
    pub(crate) fn start(
        observation: &Observation,
        inspector: &Inspector,
        dirs: &Directories,
    ) -> io::Result<()> {
        let Some(place) = observation.metrics() else { return Ok(()) };
        let page = MetricsPage {
            inspector: inspector.clone(),
            dirs: dirs.clone(),
            has_process: observation.has_process_metrics,
        };
        start("metrics", "metricsProvider.httpPort", place, None, page, || ())
    }
}

impl Site for MetricsPage {
    fn answer(&self, request: &Request, answer: &mut Answer<'_>) -> io::Result<()> {
        if request.path != "/metrics" {
            answer.refuse("404 Not Found");
            return Ok(());
        }
        let facts = facts::gather(&self.dirs);
        let mut measures = self.inspector.look(move |server, now| server.measures(now, &facts))?;
        if self.has_process {
            let gauge = |name, n: u64| Measure::new(name, Value::Gauge(n as i64));
            let process = facts::process();
            measures.extend([
                Measure::new("process_cpu_seconds_total", Value::Seconds(process.cpu_seconds)),
                Measure::new("process_start_time_seconds", Value::Fraction(process.started)),
                gauge("process_open_fds", facts.open_files),
                gauge("process_max_fds", facts.max_files),
                gauge("process_virtual_memory_bytes", process.virtual_bytes),
                gauge("process_resident_memory_bytes", facts.resident_bytes),
            ]);
        }
        answer.kind = PROMETHEUS_TYPE;
        let namespaces = self.inspector.look(|server, now| server.namespace_measures(now))?;
        answer.write_all((prometheus(&measures) + &keyed_prometheus(&namespaces)).as_bytes())
    }
}
