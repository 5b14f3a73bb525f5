//! A server's metrics, as the answer to `mntr` and in Prometheus's format, with Apache ZooKeeper's names and types.

use std::fmt::{Display, Write};

/// The shares of values for which a summary has quantiles.
pub const SHARES: [f64; 5] = [0.5, 0.9, 0.95, 0.99, 0.999];

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Summary {
    pub count: u64,
    pub sum: f64,
    pub avg: f64,
    pub min: i64,
    pub max: i64,
    /// For each of `SHARES`, the value that this share of the latest measurements does not exceed. NaN without such
    /// measurements.
    pub quantiles: [f64; 5],
    /// Whether all quantiles are shown. Otherwise Prometheus gets the median, and `mntr` none.
    pub is_detailed: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Only `mntr` shows it.
    Text(String),
    Gauge(i64),
    Fraction(f64),
    /// It never decreases, except when the server restarts or its counters are reset.
    Counter(u64),
    Seconds(f64),
    Summary(Summary),
    /// One gauge for each key, such as a znode.
    Gauges(Vec<(String, i64)>),
}

/// A metric, by the name that Prometheus reads. `mntr` shows it with the prefix `zk_`.
#[derive(Clone, Debug, PartialEq)]
pub struct Measure {
    pub name: &'static str,
    pub value: Value,
}

impl Measure {
    pub fn new(name: &'static str, value: Value) -> Measure {
        Measure { name, value }
    }
}

/// A metric with a counter or a summary for each key, such as a top-level znode.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyedMeasure {
    pub name: &'static str,
    /// Its type for Prometheus.
    pub kind: &'static str,
    pub values: Vec<(String, Value)>,
}

// Writing to a String cannot fail.
fn put(out: &mut String, line: std::fmt::Arguments<'_>) {
    let _ = out.write_fmt(line);
}

/// The answer to `mntr`: one line for each number.
pub fn mntr(measures: &[Measure]) -> String {
    let mut out = String::new();
    measures.iter().for_each(|Measure { name, value }| put_mntr(&mut out, name, value));
    out
}

/// Like `mntr`. Each key is part of a name.
pub fn keyed_mntr(measures: &[KeyedMeasure]) -> String {
    let mut out = String::new();
    for KeyedMeasure { name, values, .. } in measures {
        values.iter().for_each(|(key, value)| put_mntr(&mut out, &format!("{key}_{name}"), value));
    }
    out
}

fn put_mntr(out: &mut String, name: &str, value: &Value) {
    let mut line = |prefix: &str, value: &dyn Display| put(out, format_args!("zk_{prefix}{name}\t{value}\n"));
    match value {
        Value::Text(text) => line("", text),
        Value::Gauge(n) => line("", n),
        Value::Fraction(x) | Value::Seconds(x) => line("", &format_args!("{x:?}")),
        Value::Counter(n) => line("", n),
        Value::Gauges(all) => all.iter().for_each(|(key, n)| line(&format!("{key}_"), n)),
        Value::Summary(summary) => {
            line("avg_", &format_args!("{:?}", summary.avg));
            line("min_", &summary.min);
            line("max_", &summary.max);
            line("cnt_", &summary.count);
            line("sum_", &(summary.sum as i64));
            if summary.is_detailed {
                let [median, _, p95, p99, p999] = summary.quantiles;
                for (prefix, value) in [("p50_", median), ("p95_", p95), ("p99_", p99), ("p999_", p999)] {
                    line(prefix, &(value as i64));
                }
            }
        }
    }
}

/// The `Content-Type` of what `prometheus` returns.
pub const PROMETHEUS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What a metric means; its name if `metric_help.txt` has no line for it.
fn help(name: &str) -> &str {
    let mut lines = include_str!("metric_help.txt").lines();
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap_or(name)
}

/// The metrics in Prometheus's text format.
pub fn prometheus(measures: &[Measure]) -> String {
    let mut out = String::new();
    for Measure { name, value } in measures {
        let kind = match value {
            Value::Text(_) => continue,
            Value::Gauge(_) | Value::Fraction(_) | Value::Gauges(_) => "gauge",
            Value::Counter(_) | Value::Seconds(_) => "counter",
            Value::Summary(_) => "summary",
        };
        put(&mut out, format_args!("# HELP {name} {}\n# TYPE {name} {kind}\n", help(name)));
        for (sample, value) in samples(name, value) {
            put(&mut out, format_args!("{sample} {value:?}\n"));
        }
    }
    out
}

/// Like `prometheus`. Each key is the label `key`.
pub fn keyed_prometheus(measures: &[KeyedMeasure]) -> String {
    let mut out = String::new();
    for KeyedMeasure { name, kind, values } in measures {
        put(&mut out, format_args!("# HELP {name} {}\n# TYPE {name} {kind}\n", help(name)));
        for (key, value) in values {
            for (sample, value) in samples(name, value) {
                let (name, labels) = sample.split_once('{').unwrap_or((&sample, "}"));
                let comma = if labels == "}" { "" } else { "," };
                put(&mut out, format_args!("{name}{{key=\"{}\"{comma}{labels} {value:?}\n", escape(key)));
            }
        }
    }
    out
}

/// The samples of a metric, each by its name with its labels.
pub fn samples(name: &str, value: &Value) -> Vec<(String, f64)> {
    match value {
        Value::Text(_) => Vec::new(),
        Value::Gauge(n) => vec![(name.to_owned(), *n as f64)],
        Value::Fraction(x) | Value::Seconds(x) => vec![(name.to_owned(), *x)],
        Value::Counter(n) => vec![(name.to_owned(), *n as f64)],
        Value::Gauges(all) => {
            all.iter().map(|(key, n)| (format!("{name}{{key=\"{}\"}}", escape(key)), *n as f64)).collect()
        }
        Value::Summary(summary) => {
            let shown = if summary.is_detailed { &[0, 1, 3][..] } else { &[0] };
            let quantile =
                |at: &usize| (format!("{name}{{quantile=\"{}\"}}", SHARES[*at]), summary.quantiles[*at]);
            let totals =
                [(format!("{name}_count"), summary.count as f64), (format!("{name}_sum"), summary.sum)];
            shown.iter().map(quantile).chain(totals).collect()
        }
    }
}

/// The text of a label between its quotation marks.
fn escape(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Vec<Measure> {
        let summary = Summary {
            count: 4,
            sum: 10.5,
            avg: 2.625,
            min: 1,
            max: 6,
            quantiles: [1.5, 5.0, 6.0, f64::NAN, 6.0],
            is_detailed: true,
        };
        vec![
            Measure::new("version", Value::Text("3.9".into())),
            Measure::new("avg_latency", Value::Fraction(0.0)),
            Measure::new("znode_count", Value::Gauge(5)),
            Measure::new("commit_count", Value::Counter(7)),
            Measure::new("quota", Value::Gauges(vec![("a\"b".into(), 3)])),
            Measure::new("readlatency", Value::Summary(summary)),
            Measure::new("fsynctime", Value::Summary(Summary { is_detailed: false, ..summary })),
        ]
    }

    #[test]
    fn lines_of_mntr() {
        assert_eq!(
            mntr(&all()),
            "zk_version\t3.9\nzk_avg_latency\t0.0\nzk_znode_count\t5\nzk_commit_count\t7\nzk_a\"b_quota\t3\n\
             zk_avg_readlatency\t2.625\nzk_min_readlatency\t1\nzk_max_readlatency\t6\nzk_cnt_readlatency\t4\n\
             zk_sum_readlatency\t10\nzk_p50_readlatency\t1\nzk_p95_readlatency\t6\nzk_p99_readlatency\t0\n\
             zk_p999_readlatency\t6\n\
             zk_avg_fsynctime\t2.625\nzk_min_fsynctime\t1\nzk_max_fsynctime\t6\nzk_cnt_fsynctime\t4\n\
             zk_sum_fsynctime\t10\n"
        );
    }

    #[test]
    fn the_page_for_prometheus() {
        let page = prometheus(&all());
        assert!(!page.contains("version"), "{page}");
        let expected = "# HELP commit_count Transactions committed while this server led.\n# TYPE commit_count counter\ncommit_count 7.0\n\
             # HELP quota quota\n# TYPE quota gauge\nquota{key=\"a\\\"b\"} 3.0\n\
             # HELP readlatency Milliseconds taken to answer a read.\n# TYPE readlatency summary\nreadlatency{quantile=\"0.5\"} 1.5\n\
             readlatency{quantile=\"0.9\"} 5.0\nreadlatency{quantile=\"0.99\"} NaN\nreadlatency_count 4.0\n\
             readlatency_sum 10.5\n\
             # HELP fsynctime Milliseconds taken to write a batch of transactions to the log durably.\n\
             # TYPE fsynctime summary\nfsynctime{quantile=\"0.5\"} 1.5\n\
             fsynctime_count 4.0\nfsynctime_sum 10.5\n";
        assert!(page.ends_with(expected), "{page}");
    }
}
