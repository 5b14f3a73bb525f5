//! Client programs that check for themselves, and ask for something that happens to the servers in the middle.
//!
//! A program says on its stdout what is to happen, and reads a line when it has happened. The last line that it says is `ok`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

/// Runs a program to its end; fails unless all its checks hold. `happens` gets each line, and says whether it asked for something.
/// All other lines are shown.
#[track_caller]
pub fn run(mut program: Command, mut happens: impl FnMut(&str) -> bool) {
    let name = format!("{program:?}");
    let started = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = started.unwrap_or_else(|e| panic!("{name}: {e}; run tests/install-deps"));
    let mut answers = child.stdin.take().unwrap();
    let asked = BufReader::new(child.stdout.take().unwrap());
    let mut last = String::new();
    for line in asked.lines() {
        last = line.unwrap();
        if happens(&last) {
            writeln!(answers, "done").unwrap();
        } else {
            eprintln!("{last}");
        }
    }
    let status = child.wait().unwrap();
    assert!(status.success() && last == "ok", "{name}: {status}, last said {last:?}");
}
