//! `zkctl recover`: an operator overwrites and deletes znodes by mistake, and gets them back by the commands that zkctl prints.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use harness::client::{Client, delete_body};
use harness::command::Finished;
use harness::project::Project;
use harness::wait::until;
use serde_json::json;
use zkctl::wire::opcode::OpCode;
use zkctl_proto::format::files::SnapshotName;

/// A local host sends each file through cat. This stand-in notes the file's path, since the progress lines name only some files.
const NOTING_CAT: &str = r#"#!/bin/sh
readlink /proc/$$/fd/0 >>"$HOME/copied"
PATH=${PATH#*:} exec cat "$@"
"#;

/// One server that begins a new txn log every few txns, and purges none.
struct Operator {
    project: Project,
    client: Client,
}

impl Operator {
    fn new(name: &str) -> Operator {
        let project = Project::new(name);
        let config = "config: { preAllocSize: 16, snapCount: 20, maxSessionTimeout: 600000 }";
        project.edit("\nnodes:", &format!("\n{config}\nnodes:"));
        ["zk2", "zk3"].iter().for_each(|node| project.edit(&format!("- {{ name: {node}"), "#"));
        let cat = project.path.join("noting/cat");
        fs::create_dir(project.path.join("noting")).unwrap();
        fs::write(&cat, NOTING_CAT).unwrap();
        fs::set_permissions(cat, fs::Permissions::from_mode(0o755)).unwrap();
        project.expect("deploy -y", 0);
        fs::create_dir(project.path.join("tmp")).unwrap();
        let address = ([127, 0, 0, 1], project.ports[0]).into();
        Operator { project, client: Client::with_session(&[address], Duration::from_secs(600)) }
    }

    /// A shell that runs a line in which `zkctl` is this build.
    fn shell(&self, program: &[&str], line: &str) -> Command {
        let (zkctl, dir) = (self.project.command("help"), &self.project.path);
        let line = line.replacen("zkctl", &shell_words::quote(zkctl.get_program().to_str().unwrap()), 1);
        let mut command = Command::new(program[0]);
        command.args(&program[1..]).arg(line).current_dir(dir).stdin(Stdio::null());
        command.env("HOME", dir).env("XDG_STATE_HOME", dir).env("TMPDIR", dir.join("tmp"));
        command.env_remove("ZKCTL_INVENTORY");
        command
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32) -> Finished {
        Finished::of(&mut self.shell(&["sh", "-c"], line), line).expect(code)
    }

    fn value(&mut self, path: &str) -> String {
        self.client.sync();
        String::from_utf8(self.client.get(path).0).unwrap()
    }

    fn logs(&self) -> usize {
        logs_below(&self.project.node("zk1"))
    }

    /// Writes to another znode until the server has begun so many more logs.
    fn fill_logs(&mut self, count: usize) {
        let wanted = self.logs() + count;
        until("more logs", || {
            self.client.set_many("/", b"", 10);
            self.logs() >= wanted
        });
    }

    /// Runs a line, and returns the number of logs that it has copied, and the most that TMPDIR was seen to hold.
    fn copies(&self, line: &str) -> (usize, usize) {
        let copied = self.project.path.join("copied");
        fs::write(&copied, "").unwrap();
        let line = format!("PATH=$HOME/noting:$PATH {line}");
        std::thread::scope(|scope| {
            let (running, mut most) = (scope.spawn(|| drop(self.run(&line, 0))), 0);
            while !running.is_finished() {
                most = most.max(logs_below(&self.project.path.join("tmp")));
                std::thread::sleep(Duration::from_millis(2));
            }
            running.join().unwrap();
            (fs::read_to_string(&copied).unwrap().matches("/version-2/log.").count(), most)
        })
    }
}

fn logs_below(dir: &Path) -> usize {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .map(|entry| {
            usize::from(entry.file_name().to_string_lossy().starts_with("log.")) + logs_below(&entry.path())
        })
        .sum()
}

/// A value for `--to-time` that is after all earlier writes, and before all later ones.
fn moment() -> String {
    let second = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let now = second();
    until("the next second", || second() > now);
    format!("@{now}")
}

/// The first printed command that begins like this.
#[track_caller]
fn printed(done: &Finished, start: &str) -> String {
    let text = done.both();
    text[text.find(start).unwrap_or_else(|| panic!("no `{start}` in {text}"))..]
        .lines()
        .next()
        .unwrap()
        .into()
}

#[test]
fn an_overwritten_value_and_a_deleted_znode_come_back() {
    let mut o = Operator::new("undo");
    o.client.create("/config", b"right");
    o.client.create("/gone", b"value");
    let before = moment();
    o.client.set("/config", b"wrong");
    o.client.insist(OpCode::Delete, &delete_body("/gone"));
    o.run(&format!("{} -y", printed(&o.run("zkctl recover", 0), "zkctl recover /")), 0);
    o.run(&format!("zkctl recover /config --to-time {before} -y"), 0).says("-wrong\n    +right\n");
    assert_eq!([o.value("/config"), o.value("/gone")], ["right", "value"]);
    a_directory_is_not_taken_for_a_backup(&o);
}

#[test]
#[ignore = "runs many commands on a real server: make gate-slow"]
fn mistakes_are_undone_by_the_printed_commands() {
    let mut operator = Operator::new("undo-all");
    only_the_needed_logs_are_read(&mut operator);
    deletions_are_listed(&mut operator);
    overwritten_values_come_back(&mut operator);
    newer_values_are_not_replaced_in_silence(&mut operator);
}

#[test]
#[ignore = "runs many commands on a real server: make gate-slow"]
fn a_recovery_goes_back_to_the_last_snapshot_that_is_whole() {
    let mut o = Operator::new("undo-damaged");
    let snapshots = |o: &Operator| -> Vec<_> {
        let entries = fs::read_dir(o.project.node("zk1").join("data/version-2")).unwrap().flatten();
        entries
            .filter(|entry| SnapshotName::parse(&entry.file_name().to_string_lossy()).is_some())
            .map(|entry| entry.path())
            .collect()
    };
    o.client.create("/gone", b"value");
    o.fill_logs(2);
    let whole = snapshots(&o);
    o.fill_logs(8);
    o.run("zkctl delete /gone", 0);
    let later: Vec<_> = snapshots(&o).into_iter().filter(|path| !whole.contains(path)).collect();
    assert!(later.len() > 4, "{later:?}");
    for path in later {
        let mut bytes = fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    o.run("zkctl recover /gone -y", 0);
    assert_eq!(o.value("/gone"), "value");
}

fn only_the_needed_logs_are_read(o: &mut Operator) {
    ["/early", "/late", "/split", "/split/a", "/split/b"]
        .iter()
        .for_each(|path| o.client.create(path, b"first"));
    o.fill_logs(6);
    o.run("zkctl delete /early", 0);
    let before = moment();
    o.client.set("/late", b"second");
    o.fill_logs(12);
    let (copied, _) = o.copies(&format!("zkctl recover /late --to-time {before} -y"));
    assert!((1..=5).contains(&copied), "{copied} of {} logs", o.logs());
    let (copied, most) = o.copies("zkctl recover /early -y");
    assert!(copied > 12 && most <= 8, "{most} of {copied} logs at once");
    assert_eq!([o.value("/early"), o.value("/late")], ["first", "first"]);

    o.client.create("/late/tree", b"");
    o.client.create("/late/tree/leaf", b"");
    o.run("zkctl delete -R /late/tree -y", 0);
    let (copied, _) = o.copies("zkctl recover /late/tree -y");
    assert!((1..=4).contains(&copied), "{copied} of {} logs", o.logs());

    // A deletion may begin in an older log than the one in which it ends.
    for path in ["/split/a", "/split/b", "/split"] {
        o.fill_logs(2);
        o.client.insist(OpCode::Delete, &delete_body(path));
    }
    o.run("zkctl recover /split -y", 0).says("/split: 3 created");
}

fn deletions_are_listed(o: &mut Operator) {
    let odd = "/it's $HOME `id`";
    ["/queue", "/app", odd].iter().for_each(|path| o.client.create(path, b"old"));
    (0..7).for_each(|n| o.client.create(&format!("/queue/{n}"), b""));
    (0..8).for_each(|n| o.client.create(&format!("/app/{n}"), b"old"));
    let since = format!("@{}", moment()[1..].parse::<u64>().unwrap() + 1);
    o.run("zkctl delete -R /app -y", 0);
    (0..7).for_each(|n| _ = o.client.insist(OpCode::Delete, &delete_body(&format!("/queue/{n}"))));
    o.client.insist(OpCode::Delete, &delete_body(odd));

    let list = |o: &Operator| -> serde_json::Value {
        serde_json::from_str(&o.run(&format!("zkctl recover --since {since} -o json"), 0).stdout).unwrap()
    };
    let deletions = list(o)["deletions"].as_array().unwrap().clone();
    let sizes: Vec<_> =
        deletions.iter().map(|it| json!([it["path"], it["znodes"], it["only_children"]])).collect();
    assert_eq!(sizes, [json!(["/app", 9, false]), json!(["/queue", 7, true]), json!([odd, 1, false])]);
    let table = o.run("zkctl recover -i inventories/local.yaml", 0);
    assert_eq!(printed(&table, "zkctl recover /"), "zkctl recover /app -i inventories/local.yaml");
    table.says("zkctl recover /early");

    o.client.create("/app", b"new");
    for (deletion, created) in list(o)["deletions"].as_array().unwrap().iter().zip([8, 7, 1]) {
        o.run(&format!("{} -y", deletion["command"].as_str().unwrap()), 0)
            .says(&format!(": {created} created, 0 changed"));
    }
    assert_eq!([o.value("/app"), o.value("/app/7"), o.value(odd)], ["new", "old", "old"]);
    // A recovery that only creates znodes in an existing subtree can be undone too.
    o.client.insist(OpCode::Delete, &delete_body("/queue/0"));
    let done = o.run(&format!("{} -y", deletions[1]["command"].as_str().unwrap()), 0);
    o.run(&format!("{} -y", printed(&done, "zkctl data import")), 0).says("0 changed, 1 deleted");
    // The path of a script may be an empty variable.
    for flags in ["-y", "--dry-run", "--only-missing", "--to-time 1m"] {
        o.run(&format!("zkctl recover {flags}"), 2);
    }
}

fn overwritten_values_come_back(o: &mut Operator) {
    o.client.create("/config", b"port=1\nhost=a");
    let before = moment();
    o.run("zkctl set /config wrong", 0);
    // An operator who does not know the time is told the command.
    for guess in ["", "--to-time 1h"] {
        let advised = printed(
            &o.run(&format!("zkctl recover /config {guess} -y"), 1),
            "zkctl recover /config --to-zxid",
        );
        o.run(&format!("{advised} --dry-run"), 0).says("-wrong\n    +port=1\n    +host=a\n");
    }
    let line = format!("zkctl recover /config --to-time {before} -y");
    let mut unsaved = o.shell(&["sh", "-c"], &line);
    Finished::of(unsaved.env("XDG_STATE_HOME", "/dev/null"), &line)
        .expect(1)
        .says("cannot be saved for an undo");
    let done = o.run(&line, 0);
    assert!(!done.says("--- current value, written at 20").both().contains("warning"));
    assert_eq!(o.value("/config"), "port=1\nhost=a");
    o.run(&format!("{} -y", printed(&done, "zkctl data import")), 0);
    assert_eq!(o.value("/config"), "wrong");
}

fn newer_values_are_not_replaced_in_silence(o: &mut Operator) {
    // `/app` was deleted, and has been created again with another value.
    let done = o.run("zkctl recover /app --dry-run -q", 0);
    assert!(!done.says("this discards 1 write to 1 znode since the deletion").stdout.contains("-new"));

    let line = format!("zkctl recover /app --to-time {}", moment());
    o.client.set("/app/0", b"wrong");
    o.client.set("/app/1", &[b'x'; 500]);
    o.client.create("/app/newer", b"kept");
    let mut script = o.shell(&["script", "/dev/null", "-qec"], &line);
    let mut asking = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut screen, mut shown) = (asking.stdout.take().unwrap(), Vec::new());
    while !shown.ends_with(b"[y/N]") {
        let mut byte = [0];
        screen.read_exact(&mut byte).unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&shown)));
        shown.push(byte[0]);
    }
    o.client.set("/app/0", b"theirs");
    let mut keys = asking.stdin.take().unwrap();
    keys.write_all(b"y\r").unwrap();
    screen.read_to_end(&mut shown).unwrap();
    let shown = String::from_utf8_lossy(&shown);
    assert_eq!(asking.wait().unwrap().code(), Some(1), "{shown}");
    for text in ["-wrong", "--values shows all", "another client has changed /app/0 since the plan was made"]
    {
        assert!(shown.contains(text), "{text} in {shown}");
    }
    assert_eq!(o.value("/app/0"), "theirs");

    o.run(&format!("{line} -y -q"), 0)
        .says("discards 3 writes to 2 znodes since that moment; the last write was to /app/0");
    assert_eq!([o.value("/app/0"), o.value("/app/1"), o.value("/app/newer")], ["old", "old", "kept"]);
}

fn a_directory_is_not_taken_for_a_backup(o: &Operator) {
    o.run("zkctl backup --to zk.tar.gz -q", 0)
        .says("zk.tar.gz is a directory")
        .says("`zkctl backup --to - >FILE`");
    moment();
    assert!(!o.run("zkctl backup --to - >'zk.tar.gz/a newer one'", 0).stderr.contains("warning"));
    o.run("zkctl backup --to 'zk.tar.gz/a newer one'", 1).says("is a file, but --to names a directory");
    let advised = printed(&o.run("zkctl restore zk.tar.gz --dry-run", 1), "zkctl restore ");
    assert_eq!(advised, "zkctl restore 'zk.tar.gz/a newer one' --dry-run");
    o.run(&advised, 0);
    o.run("zkctl data du zk.tar.gz", 1)
        .says("a directory of backups; name one file, such as zk.tar.gz/a newer one");
    o.project.edit("cluster: local", "cluster: other");
    o.run("zkctl restore zk.tar.gz", 1).says("none of these backups is of cluster other");
}
