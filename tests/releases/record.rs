//! The records of releases, and the verdict on what a build has lost of them.

use std::path::PathBuf;
use std::{env, fs, thread};

use crate::breaks::BEHAVIOUR;

const RELEASES: &[&str] = &["29a6d4f", "81ba01f", "5e5bc183", "ea156115", "d0432f88", "4620135a", "60397008"];

/// The record of one release.
pub(crate) struct Record {
    pub(crate) commit: String,
    pub(crate) directory: PathBuf,
}

impl Record {
    /// The oldest comes first.
    pub(crate) fn all() -> Vec<Record> {
        let root = harness::paths::root().join("tests/releases");
        for entry in fs::read_dir(&root).unwrap().flatten() {
            let name = entry.file_name().into_string().unwrap();
            let is_record = name.bytes().all(|byte| byte.is_ascii_hexdigit());
            assert!(!is_record || RELEASES.contains(&name.as_str()), "add {name} to RELEASES");
        }
        let record = |commit: &&str| Record { commit: (*commit).to_owned(), directory: root.join(commit) };
        let records: Vec<Record> = RELEASES.iter().map(record).collect();
        assert!(records.iter().all(|it| it.directory.is_dir()), "a record is missing in tests/releases");
        records
    }

    /// The records with this file, which early releases could not write.
    pub(crate) fn having(file: &str) -> Vec<Record> {
        let mut records = Record::all();
        records.retain(|record| record.directory.join(file).exists());
        assert!(!records.is_empty(), "no record has {file}");
        records
    }

    /// The oldest and the newest record with this file, for a test that starts servers for each. `make gate` sets `ALL_RECORDS`,
    /// which adds those between them.
    pub(crate) fn sample_having(file: &str) -> Vec<Record> {
        let mut records = Record::having(file);
        if env::var_os("ALL_RECORDS").is_none() && records.len() > 2 {
            records.drain(1..records.len() - 1);
        }
        records
    }

    /// The lines of one of its files, without comments and empty lines.
    pub(crate) fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.directory.join(file)).unwrap();
        let lines: Vec<String> =
            text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(Into::into).collect();
        assert!(!lines.is_empty(), "{}/{file} is empty", self.commit);
        lines
    }
}

/// Runs `lost` for the records concurrently, and fails with whatever it returns that `breaks.rs` does not list.
#[track_caller]
pub(crate) fn nothing_is_lost(records: &[Record], lost: impl Fn(&Record) -> Vec<String> + Sync) {
    let unlisted = |record: &Record| -> Vec<String> {
        let lines = lost(record).into_iter().map(|line| format!("{}: {line}", record.commit));
        lines.filter(|line| !BEHAVIOUR.iter().any(|part| line.contains(part))).collect()
    };
    let lines: Vec<String> = thread::scope(|scope| {
        let threads: Vec<_> = records.iter().map(|record| scope.spawn(|| unlisted(record))).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(lines.is_empty(), "this build has lost what a release had; restore it:\n{}", lines.join("\n"));
}
