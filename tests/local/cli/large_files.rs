//! Snapshots and txn logs that are larger than the memory that a command may take.

use harness::paths::zkctl;
use harness::project::Project;
use std::fs::{self, File};
use std::process::{Command, Output, Stdio};
use zkctl::format::compressed::{Compression, Compressor};
use zkctl::format::snapshot::{END_MARK, NodeRecord, OPEN_ACL_ID, StoredStat, Writer};
use zkctl::zxid::Zxid;

const MEGABYTES: usize = 400;
const LIMIT_MEGABYTES: usize = 300;

fn capped(project: &Project, line: &str) -> Output {
    let script = format!("ulimit -v {}; exec \"$0\" {line}", LIMIT_MEGABYTES << 10);
    Command::new("sh").args(["-c", &script]).arg(zkctl()).current_dir(&project.path).output().unwrap()
}

/// A gzip file with a znode for each megabyte.
fn compressed_snapshot() -> Vec<u8> {
    let (mut file, mut part, value) = (Vec::new(), Vec::new(), vec![b'x'; 1_000_000]);
    let mut compressor = Compressor::begin(Compression::Gzip, &mut file);
    let mut add = |part: &[u8]| {
        compressor.cover(part);
        file.extend(Compression::Gzip.part(part));
    };
    let mut writer = Writer::begin(&mut part);
    add(&std::mem::replace(&mut part, vec![0; 8]));
    for path in [String::new()].into_iter().chain((0..MEGABYTES).rev().map(|n| format!("/{n:03}"))) {
        NodeRecord { path: &path, data: Some(&value), acl_id: OPEN_ACL_ID, stat: StoredStat::default() }
            .write(&mut part);
        writer.cover(&part);
        add(&std::mem::take(&mut part));
    }
    part.extend(END_MARK);
    writer.cover(&part);
    writer.finish(&mut part, Zxid(5), 0);
    file.extend(compressor.end(&part));
    file
}

#[test]
fn a_snapshot_is_streamed_and_a_database_is_refused() {
    let project = Project::empty("large-snapshot");
    let file = "data/version-2/snapshot.5.gz";
    fs::create_dir_all(project.path.join("data/version-2")).unwrap();
    fs::write(project.path.join(file), compressed_snapshot()).unwrap();
    for (line, expected) in [
        (
            format!("snapshot dump {file} --data | cut -c 1-10 | head -3"),
            "/ czxid 0x\n/000 czxid\n/001 czxid\n",
        ),
        (format!("data du {file}"), " 401 "),
    ] {
        let output = capped(&project, &line);
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stdout).contains(expected),
            "{line}: {output:?}"
        );
    }
    let output = capped(&project, "data du data");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("too little free memory"), "{output:?}");
}

#[test]
fn a_txn_log_is_streamed() {
    let project = Project::empty("large-log");
    let log = project.path.join("log.100000001");
    fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/golden/log.100000001"), &log).unwrap();
    File::options().write(true).open(&log).unwrap().set_len((MEGABYTES as u64) << 20).unwrap();
    let output = capped(&project, "txnlog verify log.100000001");
    assert!(String::from_utf8_lossy(&output.stdout).contains("valid; 53 txns"), "{output:?}");
}

#[test]
fn a_dump_fails_on_a_full_disk_but_not_in_a_closed_pipe() {
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/golden/log.100000001");
    let dump = |stdout: Stdio| {
        Command::new(zkctl()).args(["txnlog", "dump", golden]).stdout(stdout).output().unwrap()
    };
    let output = dump(File::create("/dev/full").unwrap().into());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("No space left"), "{output:?}");
    let (reader, without_reader) = std::io::pipe().unwrap();
    drop(reader);
    let output = dump(without_reader.into());
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_summary_names_the_root() {
    let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/golden/snapshot.200000008");
    let output = Command::new(zkctl()).args(["snapshot", "summary", golden, "-o", "json"]).output().unwrap();
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(summary["paths"][0]["path"], "/");
}
