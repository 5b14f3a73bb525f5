//! Counts of what a test has tried and found, which `tests/soak/run` adds up for `docs/reliability.md`.
//!
//! The counts are appended, one JSON object a line, to the file that `TEST_LEDGER` names. Without that variable they are dropped.

use serde_json::{Map, Value, json};
use std::fs;
use std::io::Write;

/// Records a run: its kind (`simulation`, `mutant`, `kills` ...), what it was a run of (a mutant, a workload,
/// a fuzz target; may be empty), and counts that add up over runs. A count of a fault is named `fault: KIND`.
pub fn record<'a>(kind: &str, of: &str, counts: impl IntoIterator<Item = (&'a str, u64)>) {
    let Some(path) = std::env::var_os("TEST_LEDGER") else { return };
    let counts: Map<String, Value> = counts.into_iter().map(|(k, n)| (k.to_owned(), json!(n))).collect();
    let line = json!({ "kind": kind, "of": of, "counts": counts });
    let mut file = fs::OpenOptions::new().create(true).append(true).open(path).unwrap();
    // One write: runs beside each other do not mix their lines.
    file.write_all(format!("{line}\n").as_bytes()).unwrap();
}
