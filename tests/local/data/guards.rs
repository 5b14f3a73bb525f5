//! The mistakes that `data import` and `data copy` refuse, name or can undo, and recovery from a deletion.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use super::interruptions::{Counted, Cut, NO_CUT, run_through_proxy, undo_line};
use super::{SUPER, Setup, Tree, alice, entry};
use harness::command::Finished;
use harness::wait::until;
use rustix::process::Signal;
use zkctl::client::CreateMode;
use zkctl_core::auth::digest_id;

const OPEN: &str = "acl world:anyone:cdrwa";

pub(super) fn run_all(setup: &Setup) {
    one_ensemble_is_known_under_any_name(setup);
    an_interrupted_import_stays_closed_and_is_finished(setup);
    the_root_is_pruned_only_on_request(setup);
    changes_can_be_undone(setup);
    what_no_undo_brings_back_is_named(setup);
    mistakes_in_an_export_are_named(setup);
    a_deleted_queue_comes_back_and_counts_on(setup);
    long_output_suits_pipes_and_terminals(setup);
}

fn write_export(s: &Setup, root: &str, lines: &str) {
    s.project
        .write("edited.zk", &format!("zkctl-export 1\nroot {root}\nznode {root}\n{OPEN}\n{lines}\nend\n"));
}

fn one_ensemble_is_known_under_any_name(s: &Setup) {
    s.create(&["/m", "/m/a", "/m/a/1"]);
    let before = s.tree("/m");
    let refused = |line: &str, cut, code, why: &str| {
        let (exit, _, stderr) = run_through_proxy(s, line, cut);
        assert!(
            exit == Some(code) && stderr.contains(why) && stderr.contains("export the source to a file"),
            "{stderr}"
        );
    };
    refused("copy ZK/m/a PROXY/m --prune -y", NO_CUT, 2, "--prune would delete the source /m/a");
    refused(
        "copy ZK/m/a PROXY/m --prune -y",
        Cut { after: 1, counted: Counted::Writes, signal: None },
        4,
        "zkctl could not check whether they are",
    );
    assert_eq!(s.tree("/m"), before);
    s.create(&["/m/a/a"]);
    refused("copy ZK/m/a PROXY/m -y", NO_CUT, 2, "the copy of /m/a/a would overwrite the source /m/a");
    assert_eq!(s.tree("/m/a")[""], before["/a"]);
}

fn an_interrupted_import_stays_closed_and_is_finished(s: &Setup) {
    let closed = format!("acl digest:{}:cdrwa", alice(31).id);
    write_export(
        s,
        "/locked",
        &["a", "a/1", "b", "b/1"].map(|path| format!("znode /locked/{path}\n{closed}\n")).concat(),
    );
    // At this rate each request is a batch, however long a round trip takes.
    let interrupt = |flags: &str, after| {
        let cut = Cut { after, counted: Counted::Changes, signal: Some(Signal::KILL) };
        run_through_proxy(s, &format!("import edited.zk -y --rate 19 --to PROXY{flags}"), cut)
    };
    interrupt("/locked", 4);
    let password = fs::read_to_string(s.project.path.join("zkctl/import-password")).unwrap();
    let importer = entry("digest", &digest_id(&format!("zkctl-import:{}", password.trim())), 31);
    let (half, working) =
        (s.tree("/locked"), [alice(31), importer, entry("digest", "zkctl-import:unfinished", 0)]);
    assert!(half.len() == 4 && half.values().skip(1).all(|(_, acl)| *acl == working), "{half:?}");
    s.data("import edited.zk --to ZK -y --auth digest:bob:b", 1).says("/locked/a is unreadable");
    s.data("import edited.zk --to ZK -y", 0).says("/locked: 1 created, 3 changed");
    s.data(&format!("diff edited.zk ZK/locked {SUPER}"), 0);

    interrupt("/alices --auth digest:alice:a", 4);
    s.data("import edited.zk --to ZK/alices -y --auth digest:alice:mistyped", 1)
        .says("/alices/a is unreadable");
    s.data("import edited.zk --to ZK/alices -y --auth digest:alice:a", 0).says("1 created");
    s.data(&format!("diff edited.zk ZK/alices {SUPER}"), 0);

    // The first of the final ACLs has locked the importer out.
    interrupt("/closing", 6);
    s.data("import edited.zk --to ZK/closing -y", 1).says("/closing/a/1 is unreadable");
    s.data("import edited.zk --to ZK/closing -y --skip-unreadable", 0).says("the undo file lacks 1 subtree");
    s.data(&format!("diff edited.zk ZK/closing {SUPER}"), 0);
}

fn the_root_is_pruned_only_on_request(s: &Setup) {
    write_export(s, "/app", "");
    s.data(&format!("import edited.zk --to ZK/ --prune -y {SUPER}"), 2).says("--prune-root").says("/app; or");
    s.data(&format!("import edited.zk --to ZK/ --prune --prune-root --dry-run {SUPER}"), 0)
        .says("delete /m/a/1\n");
    assert!(!s.tree("/m").is_empty());
}

fn what_no_undo_brings_back_is_named(s: &Setup) {
    s.create(&["/n", "/n/set"]);
    let shared = [alice(31), entry("world", "anyone", 1)];
    s.create_as("/n/masked", Some(b"v"), Some(&shared), CreateMode::Persistent);
    s.create_as("/n-closed", None, Some(&[alice(31)]), CreateMode::Persistent);
    write_export(s, "/n", "znode /n/set\nacl world:anyone:r");
    s.data("import edited.zk --to ZK --prune --dry-run", 0)
        .says("the new ACL of /n/set denies the client the READ or ADMIN permission");
    s.data("import edited.zk --to ZK/n-closed --skip-unreadable -y", 1).says("nothing can be written");
    s.data("import edited.zk --to ZK --prune -y", 1).says("cannot read all of /n/masked").says("--no-undo");
    assert!(s.tree("/n").contains_key("/masked"));
    s.data("import edited.zk --to ZK --prune -y --no-undo", 0).says("1 deleted");
}

fn changes_can_be_undone(s: &Setup) {
    s.create(&["/u", "/u/old", "/u/set"]);
    s.create_as("/u/binary", Some(b"\0"), None, CreateMode::Persistent);
    write_export(
        s,
        "/u",
        &format!("data /u\nznode /u/new\n{OPEN}\nznode /u/set\nacl world:anyone:rwa\ndata /u/set\ndata more"),
    );
    let (before, files) = (s.tree("/u"), || fs::read_dir(s.project.path.join("zkctl/undo")).unwrap().count());
    let (changed, hash) = ("    @@ -1 +1,2 @@\n     /u/set\n    +more\n", "    -(1 byte, SHA-256 6e340b9c");
    s.data("diff ZK/u edited.zk --values", 1).says(changed).says(hash);
    let saved = files();
    s.data("import edited.zk --to ZK --prune --values", 9).says(changed).says(hash);
    assert_eq!(files(), saved);
    let done = s.data("import edited.zk --to ZK --prune -y", 0);
    assert_eq!(done.says("discards later writes").stdout, "/u: 1 created, 1 changed, 2 deleted\n");
    let undo = undo_line(&done.stderr).unwrap();
    assert_eq!(fs::metadata(undo.split(' ').nth(1).unwrap()).unwrap().permissions().mode() & 0o777, 0o600);
    s.data(&format!("{undo} -y --no-undo"), 0);
    assert_eq!((s.tree("/u"), files()), (before, saved + 1));

    // A script goes on although it cannot read all of the target, but not if it has nowhere to save it.
    s.create_as("/u/secret", None, Some(&[alice(31)]), CreateMode::Persistent);
    let before = s.tree("/u");
    let done = s.data("import edited.zk --to ZK -y", 0);
    s.data(&format!("{} -y", undo_line(&done.says("lacks 1 subtree").stderr).unwrap()), 0);
    assert_eq!(s.tree("/u"), before);
    let unsaved = |line: &str, code| {
        let mut command = s.command(&format!("data {line}"));
        Finished::of(command.env("XDG_STATE_HOME", s.project.path.join("edited.zk")), line).expect(code)
    };
    unsaved("import edited.zk --to ZK --dry-run", 0).says("the change will be refused");
    for line in ["import edited.zk --to ZK -y", "copy edited.zk ZK/u -y"] {
        unsaved(line, 1).says("/u cannot be saved for an undo").says("--no-undo");
    }
    assert_eq!(s.tree("/u"), before);
    assert_eq!(
        undo_line(&unsaved("import edited.zk --to ZK -y --no-undo --auth digest:bob:b", 0).stderr),
        None
    );
}

fn mistakes_in_an_export_are_named(s: &Setup) {
    let large = "x".repeat(1 << 20);
    let lines = format!(
        "data a:\ndata   host: x\ndata \"  port: 1\"\nznode /e/a\nacl digest:alice:hunter2:cdrwa\nznode /e/b\n{OPEN}\ndata {large}"
    );
    write_export(s, "/e", &lines);
    let done = s.data("import edited.zk --to ZK --dry-run", 0);
    done.says("edited.zk, line 6: the blanks at the start of the value are dropped; to keep them");
    done.says("the ACL of /e/a has a digest id for alice without a hash").says("writing /e/b takes 10486");
    assert!(!done.both().contains("hunter2"));
    write_export(
        s,
        "/e",
        "znode /e/a\nacl no-such-scheme:a:r\nznode /e/b\nacl ip:10.0.0.0/99:r\nznode /e/c\nacl ip:10.0.0.0/8:r",
    );
    let done = s.data("import edited.zk --to ZK -y", 1);
    done.says("refuses the ACL of /e/a").says("refuses the ACL of /e/b").says("nothing was changed");
    assert!(!done.both().contains("ACL of /e/c") && s.tree("/e") == Tree::new());
}

fn a_deleted_queue_comes_back_and_counts_on(s: &Setup) {
    s.create(&["/w", "/w/config", "/w/owner", "/w/queue"]);
    let next = || s.create_as("/w/queue/n-", None, None, CreateMode::PersistentSequential);
    (0..5).map(|_| next()).collect::<Vec<_>>().iter().for_each(|item| s.delete(item));
    s.set("/w/config", "newest");
    let before = s.tree("/w");
    s.data("export ZK/w --to w.zk", 0);
    s.data("du DIR --path /w --before-delete", 1).says("contain no deletion of /w itself");
    s.project.expect(&format!("shell --server {} deleteall /w", s.ensemble.connect_string()), 0);
    let dump = until("the log has the deletion", || {
        let done = Finished::of(&mut s.command("txnlog dump DIR --path /w --since 1h"), "txnlog dump");
        done.stdout.contains("/w itself was last deleted").then_some(done)
    });
    let zxid =
        dump.says("--since is 20").says("\ndeletion: 4 znodes by").stdout.rsplit(' ').next().unwrap().trim();
    s.data(&format!("diff DIR w.zk --to-zxid {zxid}"), 0);
    s.data("import w.zk --to ZK --dry-run", 0).says("an export has no sequence counters");
    s.data("copy DIR ZK/w --before-delete --no-advance-counters --dry-run", 0)
        .says("1 sequence counter will be lower than in the source");
    s.create(&["/w"]);
    s.set("/w", "since");
    s.data("copy DIR ZK/w --before-delete --only-missing -y", 0)
        .says("deletion of /w: 4 znodes by session")
        .says("advancing the counters takes 5 steps: about 1 s")
        .says("/w: 3 created, 0 changed");
    assert_eq!(s.tree("/w")[""].0.as_deref(), Some(&b"since"[..]));
    s.data("copy DIR ZK/w --before-delete -y", 0);
    assert_eq!((s.tree("/w"), next().as_str()), (before, "/w/queue/n-0000000005"));
}

fn long_output_suits_pipes_and_terminals(s: &Setup) {
    let value = "x".repeat(10_000);
    write_export(
        s,
        "/long",
        &(0..50).map(|n| format!("znode /long/{n}\n{OPEN}\ndata {value}\n")).collect::<String>(),
    );
    let mut child =
        s.command("data export edited.zk").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdout.take().unwrap().read_exact(&mut [0; 10]).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    assert_eq!(s.data("du edited.zk", 0).stdout.lines().count(), 52);
    let line = format!("{} data du edited.zk", harness::paths::zkctl().display());
    let mut script = Command::new("script");
    script
        .args(["-qec", &line, "/dev/null"])
        .env("SHELL", "/bin/sh")
        .current_dir(&s.project.path)
        .stdin(Stdio::null());
    assert_eq!(
        Finished::of(&mut script, &line).says("and 11 smaller subtrees").stdout.matches(" /long").count(),
        40
    );
}
