//! `ls`, `get`, `set`, `create`, `delete` and `watch`, and the flags that name an ensemble, with a server of either engine.

use harness::client::{Client, create_body, delete_body, ephemeral_body};
use harness::engine::Engine;
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use harness::wait::until;
use serde_json::{Value, json};
use std::fs;
use std::process::{Command, Output};
use zkctl::wire::opcode::OpCode;

const ANNA: &str = "digest:anna:secret";

struct Setup {
    server: Server,
    project: Project,
}

impl Setup {
    fn new(engine: Engine, lines: &str) -> Setup {
        let project = Project::empty("znodes");
        let mut server = Server::new(
            project.path.join("1"),
            free_port(),
            &format!("tickTime=2000\npreAllocSize=1024\n{lines}"),
        );
        server.engine = engine;
        server.start();
        server.wait_serving();
        Setup { server, project }
    }

    /// `@` stands for the flag that names the server.
    fn command(&self, line: &str) -> Command {
        let mut command =
            self.project.command(&line.replace('@', &format!("--server {}", self.server.address())));
        command.env("XDG_STATE_HOME", &self.project.path);
        command
    }

    #[track_caller]
    fn pipe(&self, input: &[u8], line: &str, code: i32) -> Output {
        let file = self.project.path.join("input");
        fs::write(&file, input).unwrap();
        let output = self.command(line).stdin(fs::File::open(file).unwrap()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        output
    }

    #[track_caller]
    fn stdout(&self, line: &str) -> String {
        String::from_utf8(self.pipe(b"", line, 0).stdout).unwrap()
    }

    #[track_caller]
    fn says(&self, line: &str, code: i32, text: &str) -> String {
        let said = String::from_utf8(self.pipe(b"", line, code).stderr).unwrap();
        assert!(said.contains(text), "{line}: {said}");
        said
    }
}

pub(super) fn run_all(engine: Engine) {
    let mut setup = Setup::new(engine, "");
    values_make_the_round_trip(&setup);
    empty_variables_and_files_are_refused(&setup);
    new_parents_are_protected_like_their_child(&setup);
    a_protected_subtree_is_deleted_and_comes_back(&setup);
    a_queue_is_deleted_while_it_is_consumed(&setup);
    a_script_stops_only_on_request(&setup);
    changes_are_watched_across_a_restart(&mut setup);
    every_command_takes_the_same_flags(&Setup::new(
        engine,
        "enforce.auth.enabled=true\nenforce.auth.schemes=digest\n",
    ));
}

fn values_make_the_round_trip(s: &Setup) {
    let binary: Vec<u8> = [0xff, 0xfe].into_iter().chain(0..=255).chain(*b"\r\n").collect();
    s.says("create @ /app/v", 12, "--parents");
    assert_eq!(s.pipe(&binary, "create @ -p /app/v", 0).stdout, b"/app/v\n");
    s.says("set @ /app/v", 2, "there is no value");
    s.says("set @ /app/v x --if-version 1", 13, "does not have the expected version");
    s.says("create @ -p /app/v x", 13, "exists already");
    s.says("create @ -p /app/v", 0, "was not changed");
    s.says("delete @ /app/v --if-version 1", 13, "does not have the expected version");
    s.says("delete @ /app/v --if-version 0 --dry-run", 2, "--dry-run");
    s.says("delete @ /app", 1, "--recursive");
    s.pipe(&[0; 2 << 20], "set @ /app/v", 4);
    assert_eq!(s.pipe(b"", "get @ /app/v", 0).stdout, binary);
    for line in ["get @ /app/v", "shell @ get /app/v", "shell @ ls -R /app", "--help"] {
        let output = s.command(line).stdout(fs::File::create("/dev/full").unwrap()).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && said.contains("No space left"), "{line}: {output:?}");
    }

    s.says("set @ /app/v -1 --if-version 0", 0, &format!("{}: set /app/v", s.server.address()));
    let read: Value = serde_json::from_str(&s.stdout("get @/app /v -o json")).unwrap();
    assert_eq!((&read["data"], &read["stat"]["version"]), (&json!("-1"), &json!(1)));
    assert_eq!(s.stdout("create @/app -p --sequential /jobs/"), "/jobs/0000000000\n");
    assert_eq!(s.stdout("ls @ /app/"), "jobs\nv\n");
    assert_eq!(s.stdout("ls @/app -R"), "/jobs\n/jobs/0000000000\n/v\n");
    s.stdout("create @ -p /taken/0000000001");
    s.says("create @ /taken/ --sequential", 13, "--advance-counters");
    s.says("recover @ /taken", 2, "needs an inventory");
    for line in ["ls @ /no", "ls @ -R /no", "get @ /no", "set @ /no x", "delete @ /no", "delete @ -R /no"] {
        s.says(line, 12, "/no does not exist");
    }
    for line in ["delete @ -R -y /", "delete @/app -R -y /", "delete @ -R -y /zookeeper"] {
        s.says(line, 2, "cannot be deleted");
    }
}

fn empty_variables_and_files_are_refused(s: &Setup) {
    s.stdout("create @ -p /cfg/key old");
    s.stdout("data export @ /cfg --to cfg.zk");
    for line in [
        "set @ /cfg/ v",
        "create @ -p /cfg/ v",
        "delete @ /cfg/",
        "delete @ -R -y /cfg/",
        "data copy @ -y --prune /app /cfg/",
        "data import @ -y --prune cfg.zk --to /cfg/",
        "data import @ -y --prune cfg.zk --path /cfg/",
        "data copy @ -y /cfg/ zk://",
        "data copy @ -y --prune /cfg/ /cfg-2",
        "data import @ -y --prune cfg.zk --path /cfg/ --to /cfg-2",
    ] {
        s.says(line, 2, "write /cfg\n");
    }
    for line in [
        "set @ /cfg/key --file input",
        "create @ /cfg/new --file input",
        "set @ /cfg/key --file /dev/null",
        "set @ /cfg/key --file -",
    ] {
        s.says(line, 2, "pass '' for an empty value");
    }
    assert_eq!(
        [s.stdout("get @ /cfg/"), s.stdout("ls @ /cfg/"), s.stdout("get @ /cfg/key")],
        ["", "key\n", "old"]
    );
    for line in ["data copy @ -y /cfg /cfg-2", "set @ / v", "set @ /cfg/key -"] {
        s.stdout(line);
    }
    assert_eq!(s.stdout("get @ /cfg/key"), "");
}

fn new_parents_are_protected_like_their_child(s: &Setup) {
    let others = "digest:bob:fTMeRANlsINPjw6RUTQSF1l8bbw=";
    for acl in
        ["auth::rw", "auth::cdrw", "auth::drwa", &format!("auth::cdrw,{others}:a"), "ip:10.0.0.0/8:cdrwa"]
    {
        s.says(&format!("create @ -p /safe/b/key v --acl {acl} --auth {ANNA}"), 1, "nothing was created");
    }
    s.says("ls @ /safe", 12, "does not exist");
    s.stdout(&format!("create @/safe -p /b/key v --acl auth::ca,world:anyone:r --auth {ANNA}"));
    for line in ["delete @ /safe/b/key", "create @ /safe/b/other", "create @ /safe/other"] {
        s.says(line, 1, "is protected");
    }
    s.says("create @ -p /by-address/key --acl ip:127.0.0.0/8:cdrwa", 0, "/by-address, with the same ACL");
    // Parents that exist need no such ACL.
    s.stdout("create @ -p /by-address/read-only --acl world:anyone:r");
}

fn a_protected_subtree_is_deleted_and_comes_back(s: &Setup) {
    assert!(!s.says(&format!("create @ /key --acl {ANNA}:cdrwa"), 2, "lock out").contains("secret"));
    s.says("create @ /key --acl world:anyone:", 2, "without permissions");
    s.stdout("create @ /app/vault");
    s.pipe(b"key", &format!("create @ -p /app/vault/key --file input --acl auth::cdrwa --auth {ANNA}"), 0);
    for line in
        ["get @ /app/vault/key", "watch @ /app/vault/key", "ls @ -R /app", "delete @ -R -y /app/vault"]
    {
        s.says(line, 1, "lacks the permission READ");
    }
    let mut holder = Client::of(s.server.address());
    holder.insist(OpCode::Create, &ephemeral_body("/app/vault/lock"));
    s.says(&format!("delete @/app -R /vault --auth {ANNA}"), 9, "3 to delete");
    let mut unsaved = s.command(&format!("delete @/app -R -y /vault --auth {ANNA}"));
    let refused = unsaved.env("XDG_STATE_HOME", s.project.path.join("input")).output().unwrap();
    assert_eq!(refused.status.code(), Some(1), "it deleted without an undo file");
    let said =
        s.says(&format!("delete @/app -R -y /vault --auth {ANNA}"), 0, "/app/vault/lock is an ephemeral");
    assert_eq!(s.stdout("ls @ /app"), "jobs\nv\n");
    let undo = said.lines().find_map(|line| line.strip_prefix("  zkctl ")).unwrap();
    s.stdout(&format!("{undo} -y --auth {ANNA}"));
    assert_eq!(s.stdout(&format!("get @ /app/vault/key --auth {ANNA}")), "key");
    s.says("get @ /app/vault/key", 1, "is protected");
}

fn a_queue_is_deleted_while_it_is_consumed(s: &Setup) {
    let mut consumer = Client::of(s.server.address());
    let jobs = || (0..3000).map(|n| format!("/queue/{n:04}"));
    for line in ["shell @ deleteall /queue", "delete @ -R -y /queue"] {
        consumer.create("/queue", b"");
        consumer
            .pipeline(&Vec::from_iter(jobs().map(|job| (OpCode::Create, create_body(&job, b"")))))
            .unwrap();
        let mut deleter = s.command(line).spawn().unwrap();
        for job in jobs().take_while(|_| deleter.try_wait().unwrap().is_none()) {
            consumer.call(OpCode::Delete, delete_body(&job)).unwrap();
        }
        assert!(deleter.wait().unwrap().success(), "{line}");
        s.says("ls @ /queue", 12, "");
    }
}

fn a_script_stops_only_on_request(s: &Setup) {
    let script = b"get /no\ncreate /after\n";
    assert!(s.pipe(script, "shell @ --stop-on-error", 1).stderr.ends_with(b"line 1 of standard input\n"));
    s.pipe(script, "shell @", 0);
    s.says("shell @ setquota -N 5 /after", 0, "enforceQuota");
}

fn changes_are_watched_across_a_restart(s: &mut Setup) {
    let [out, err] = ["out", "err"].map(|name| s.project.path.join(name));
    let mut command = s.command("watch @ -R /w -n 3 --with-value");
    let mut watcher = command
        .stdout(fs::File::create(&out).unwrap())
        .stderr(fs::File::create(&err).unwrap())
        .spawn()
        .unwrap();
    let wait_for = |file, text| until(text, || fs::read_to_string(file).unwrap().contains(text));
    wait_for(&err, "watching /w");
    s.stdout("create @ /w one");
    wait_for(&out, "one");
    s.server.kill();
    wait_for(&err, "changes may be missed");
    s.server.start();
    wait_for(&err, "watching again");
    s.stdout("create @ /w/x two");
    wait_for(&out, "two");
    s.stdout("delete @ /w/x");
    assert!(watcher.wait().unwrap().success());
    assert_eq!(fs::read_to_string(&out).unwrap(), "created /w\none\ncreated /w/x\ntwo\ndeleted /w/x\n");
}

fn every_command_takes_the_same_flags(s: &Setup) {
    s.says("ls @", 1, "only authenticated clients");
    for line in [
        "ls @",
        "shell @ ls /",
        "data du @",
        "bench @ -c 1 -k 1 -n 5 --warm-up 0",
        "status @",
        "words srvr @",
        "health @",
    ] {
        s.stdout(&line.replace('@', &format!("@ --auth {ANNA}")));
        assert!(s.command(line).env("ZKCTL_AUTH", ANNA).output().unwrap().status.success(), "{line}");
    }
    s.says("words mntr @", 4, "whitelist lacks mntr");
    for line in ["ls", "shell ls /", "data du", "status", "top", "ui", "words srvr", "delete @ /a -i other"] {
        s.says(line, 2, "--server");
    }
}
