//! A running `zkctl top`, and the sums of all that it has printed.

use crate::wait::until;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

/// It ends with the value.
pub struct Top {
    child: Child,
    printed: Receiver<Value>,
    /// The intervals that were read so far.
    pub views: Vec<Value>,
}

impl Top {
    /// Runs `command`, which is a `zkctl top`, and waits until all servers count.
    pub fn start(mut command: Command) -> Top {
        command.args(["-n", "1000000", "-d", "0.3", "-o", "json"]).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (lines, (send, printed)) = (BufReader::new(child.stdout.take().unwrap()).lines(), channel());
        let mut views = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
        std::thread::spawn(move || views.try_for_each(|view| send.send(view)));
        let mut top = Top { child, printed, views: Vec::new() };
        let counts = |node: &Value| node["seconds"].as_f64() > Some(0.0);
        top.until("all servers count", |view| view["nodes"].as_array().unwrap().iter().all(counts));
        top.views.clear();
        top
    }

    /// Reads intervals until one is as wanted, and returns it.
    #[track_caller]
    pub fn until(&mut self, what: &str, mut is_wanted: impl FnMut(&Value) -> bool) -> Value {
        until(what, || {
            self.printed.try_iter().inspect(|view| self.views.push(view.clone())).find(&mut is_wanted)
        })
    }

    /// Reads intervals until they include all that was done before this call. `mark` does `operation`, which nothing else does.
    #[track_caller]
    pub fn catch_up(&mut self, operation: &str, mut mark: impl FnMut()) {
        self.until("the mark is counted", |view| {
            mark();
            view["operations"].as_array().unwrap().iter().any(|row| row["operation"] == operation)
        });
        self.until("the other servers are asked again", |_| true);
    }

    /// The sums of a number in a list, by a text of its rows.
    pub fn sums(&self, list: &str, by: &str, number: &str) -> BTreeMap<String, u64> {
        let mut sums = BTreeMap::new();
        for row in self.views.iter().flat_map(|view| view[list].as_array().unwrap()) {
            if let (Some(name), Some(number)) = (row[by].as_str(), row[number].as_u64()) {
                *sums.entry(name.to_owned()).or_default() += number;
            }
        }
        sums
    }
}

impl Drop for Top {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
