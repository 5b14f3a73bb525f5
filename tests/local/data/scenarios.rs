//! `zkctl data` against one server of either engine. Results are checked with an ordinary client, one request at a time.

#[path = "guards.rs"]
mod guards;
#[path = "interruptions.rs"]
mod interruptions;
#[path = "parents.rs"]
mod parents;

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use harness::command::Finished;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::generate::of;
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use harness::wait::{DEADLINE, setting, until};
use tokio::runtime::Runtime;
use zkctl::client::{AclItem, Client, CreateMode, NewZnode, Options, ServerList};
use zkctl_core::auth::digest_id;
use zkctl_proto::prng::Prng;

const SUPER: &str = "--auth digest:super:secret";

type Tree = BTreeMap<String, (Option<Vec<u8>>, Vec<AclItem>)>;

/// A server, a super user's session on it, and a directory for the operator.
pub(super) struct Setup {
    ensemble: Ensemble,
    project: Project,
    client: Client,
    runtime: Runtime,
}

fn entry(scheme: &str, id: &str, perms: i32) -> AclItem {
    AclItem { perms, scheme: scheme.into(), id: id.into() }
}

fn alice(perms: i32) -> AclItem {
    entry("digest", &digest_id("alice:a"), perms)
}

impl Setup {
    pub(super) fn new(name: &str, engine: Engine) -> Setup {
        let digest = digest_id("super:secret");
        let lines = format!(
            "{COMMON}maxSessionTimeout=600000\nextendedTypesEnabled=true\nDigestAuthenticationProvider.superDigest={digest}\n"
        );
        let ensemble = Ensemble::start(name, |dir| {
            let mut server = Server::new(dir.join("1"), free_port(), &lines);
            server.engine = engine;
            vec![server]
        });
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let list: ServerList = ensemble.connect_string().parse().unwrap();
        let client = runtime.block_on(async {
            let options = Options {
                session: Duration::from_secs(600),
                connect: DEADLINE,
                open: DEADLINE,
                ..Options::default()
            };
            let (client, _) = Client::open(list, options);
            client.add_auth("digest", b"super:secret").await.unwrap();
            client
        });
        Setup { ensemble, project: Project::empty(&format!("{name}-operator")), client, runtime }
    }

    /// `zkctl` with the words of a line, in which `ZK` stands for the server and `DIR` for its data directory.
    fn command(&self, line: &str) -> Command {
        let line = line.replace("ZK", &format!("zk://{}", self.ensemble.connect_string()));
        let mut command =
            self.project.command(&line.replace("DIR", self.ensemble.servers[0].data().to_str().unwrap()));
        command.env("XDG_STATE_HOME", &self.project.path).env_remove("ZKCTL_AUTH");
        command
    }

    #[track_caller]
    fn data(&self, line: &str, code: i32) -> Finished {
        Finished::of(&mut self.command(&format!("data {line}")), line).expect(code)
    }

    fn create_as(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: Option<&[AclItem]>,
        mode: CreateMode,
    ) -> String {
        let ttl_ms = if mode == CreateMode::PersistentWithTtl { 3_600_000 } else { 0 };
        self.runtime.block_on(self.client.create_znode(NewZnode { path, data, acl, mode, ttl_ms })).unwrap()
    }

    /// Creates open znodes whose values are their paths.
    fn create(&self, paths: &[&str]) {
        paths
            .iter()
            .for_each(|path| _ = self.create_as(path, Some(path.as_bytes()), None, CreateMode::Persistent));
    }

    fn set(&self, path: &str, value: &str) {
        self.runtime.block_on(self.client.set(path, value.as_bytes(), -1)).unwrap();
    }

    fn delete(&self, path: &str) {
        self.runtime.block_on(self.client.delete(path, -1)).unwrap();
    }

    /// A subtree by relative paths; empty if it does not exist.
    fn tree(&self, top: &str) -> Tree {
        self.runtime.block_on(async {
            let mut open: Vec<String> =
                self.client.exists(top).await.unwrap().map(|_| top.into()).into_iter().collect();
            let mut tree = Tree::new();
            while let Some(path) = open.pop() {
                let data = self.client.get_data(&path, false).await.unwrap().0;
                tree.insert(path[top.len()..].into(), (data, self.client.acl(&path).await.unwrap().0));
                open.extend(
                    self.client.children(&path).await.unwrap().iter().map(|name| format!("{path}/{name}")),
                );
            }
            tree
        })
    }

    fn random_tree(&self, top: &str, prng: &mut Prng) {
        let letters: Vec<char> =
            "ab0-. \"'#\\*:,é中\u{a0}\u{200b}\u{2028}\u{feff}\u{201c}\u{d7ff}\u{f900}".chars().collect();
        let texts = [
            "\n",
            "\r\n",
            " ",
            "\t",
            "\"",
            " #",
            "end",
            "x",
            "é",
            "\u{1f600}",
            "\u{10fe80}",
            "\u{85}",
            "\\n",
        ];
        let entries = [
            entry("world", "anyone", 31),
            entry("world", "anyone", 0),
            alice(31),
            entry("digest", "b c:x", 1),
            entry("ip", "10.0.0.0/8", 5),
        ];
        let mut paths = vec![top.to_owned()];
        for at in 0..40 {
            if at > 0 {
                let name: String = (0..of(prng, &[1, 2, 5])).map(|_| of(prng, &letters)).collect();
                let path = format!("{}/{name}", paths[prng.below(paths.len() as u64) as usize]);
                if paths.contains(&path) || name == "." || name == ".." {
                    continue;
                }
                paths.push(path);
            }
            let data: Option<Vec<u8>> = match of(prng, &[0, 1, 1, 2]) {
                0 => None,
                1 => Some((0..of(prng, &[0, 1, 2, 9])).flat_map(|_| of(prng, &texts).bytes()).collect()),
                _ => Some((0..of(prng, &[1, 57, 300])).map(|_| prng.next_u64() as u8).collect()),
            };
            let acl = &entries[of(prng, &[0, 1, 2, 3])..][..of(prng, &[1, 2])];
            self.create_as(paths.last().unwrap(), data.as_deref(), Some(acl), CreateMode::Persistent);
        }
    }
}

/// Every scenario. They use different paths, so one server serves them all.
pub(super) fn run_all(setup: &Setup) {
    export_then_import_is_the_identity(setup);
    a_copy_changes_only_what_it_showed(setup);
    a_concurrent_change_is_never_overwritten(setup);
    what_a_client_cannot_see_is_named(setup);
    sequence_counters_are_raised(setup);
    files_keep_modes_and_moments(setup);
    sizes_and_searches_agree_for_every_source(setup);
    guards::run_all(setup);
    interruptions::no_interruption_loses_data_or_fakes_success(setup);
}

fn export_then_import_is_the_identity(s: &Setup) {
    for seed in 0..setting("DATA_TREES", 5) {
        let top = format!("/random-{seed}");
        s.random_tree(&top, &mut Prng::new(seed));
        s.data(&format!("export ZK{top} --to tree.zk {SUPER}"), 0);
        // From the second tree on, the target holds another one.
        s.data(&format!("import tree.zk --to ZK/imported/tree --prune -y {SUPER}"), 0);
        assert_eq!(s.tree("/imported/tree"), s.tree(&top), "seed {seed}");
    }
    let file = s.project.path.join("tree.zk");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(s.data(&format!("diff tree.zk ZK/imported/tree {SUPER}"), 0).stdout, "");
    let text = fs::read_to_string(&file).unwrap().replace("\nend\n", "\n  acl everyone\nend\n");
    s.project.write("tree.zk", &text);
    s.data("import tree.zk --to ZK/malformed -y", 3)
        .says(&format!("tree.zk, line {}: ", text.lines().count() - 1));
    assert_eq!(s.tree("/malformed"), Tree::new());
}

fn a_copy_changes_only_what_it_showed(s: &Setup) {
    s.create(&["/a", "/a/new", "/a/set", "/b", "/b/set", "/b/old", "/b/old/1", "/b/used"]);
    s.set("/b", "/a");
    ["/a/mine", "/b/used/lock"]
        .iter()
        .for_each(|path| _ = s.create_as(path, None, None, CreateMode::Ephemeral));
    let before = s.tree("/b");
    let differences = "+ /b/old\n+ /b/old/1\n~ /a/set (data)\n+ /b/used\n";
    assert_eq!(s.data("diff ZK/a ZK/b", 1).stdout, format!("- /a/new\n{differences}"));
    s.data("diff ZK/no ZK/nor", 2).says("has no znode /no");
    let plan = s.data("copy ZK/a ZK/b --prune --dry-run --exit-code", 7);
    let shown = "  create /b/new\n  delete /b/old/1\n  delete /b/old\n  change /b/set (data)\n\
                 plan: 1 to create, 1 to change, 2 to delete, 1 unchanged\nnote: zxids, times and versions cannot";
    assert!(
        plan.says("/b/used is not deleted: it contains the ephemeral znode /b/used/lock")
            .stdout
            .starts_with(shown)
    );
    s.data("copy ZK/a ZK/b", 9).says("pass --yes");
    s.data("copy ZK/a ZK/b --prune --skip-unreadable -y", 2);
    s.data("copy ZK/a ZK/zookeeper/a -y", 2);
    assert_eq!(s.tree("/b"), before);
    s.data("copy ZK/a ZK/b -y", 0).says("/b: 1 created, 1 changed, 0 deleted").says("left out: 1 ephemeral");
    s.data("copy ZK/a ZK/b -y --prune", 0).says("/b: 0 created, 0 changed, 2 deleted");
    assert!(s.tree("/b").keys().eq(["", "/new", "/set", "/used", "/used/lock"]));
    s.data("copy ZK/a ZK/b", 0).says("/b: nothing to do");
    s.data("copy ZK/a ZK/a/inner -y", 0).says("3 created");
    s.data("copy ZK/a ZK/a/inner", 0).says("nothing to do");
    s.data("copy ZK/a/inner ZK/a -y --prune", 2).says("would delete the source");
    let all = s.data(&format!("copy ZK/ ZK/all --dry-run {SUPER}"), 0);
    assert!(all.stdout.contains("create /all/a/set\n") && !all.stdout.contains("/all/zookeeper"));
    s.create_as("/a/large", Some(&vec![7; 1_048_000]), None, CreateMode::Persistent);
    s.data("copy ZK/a ZK/c -y", 0);
    assert!(s.tree("/c/large") == s.tree("/a/large"));
}

fn a_concurrent_change_is_never_overwritten(s: &Setup) {
    // The plan is longer than a pipe holds, so the command waits between planning and writing until it is read.
    let long: Vec<String> = (0..10).map(|n| format!("/from/z{n}{}", "z".repeat(20_000))).collect();
    s.create(&["/from", "/from/new", "/from/set"]);
    s.create(&long.iter().map(String::as_str).collect::<Vec<_>>());
    let set = |path: &str| s.set(path, "theirs");
    let create = |path: &str| _ = s.create_as(path, Some(b"theirs"), None, CreateMode::Persistent);
    let replace = |path: &str| {
        s.delete(path);
        create(path);
    };
    let changes = [("set", &set as &dyn Fn(&str)), ("old", &set), ("set", &replace), ("new", &create)];
    for (number, (name, change)) in changes.into_iter().enumerate() {
        let top = format!("/to-{number}");
        s.create(&[&top, &format!("{top}/set"), &format!("{top}/old")]);
        let mut command = s.command(&format!("data copy ZK/from ZK{top} --prune -y"));
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let (mut stderr, mut said) = (child.stderr.take().unwrap(), String::new());
        stderr.read_exact(&mut [0; 4096]).unwrap();
        change(&format!("{top}/{name}"));
        stderr.read_to_string(&mut said).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(1));
        assert!(said.contains(&format!("another client has changed {top}/{name} since")), "{number}");
        assert_eq!(s.tree(&top)[&format!("/{name}")].0.as_deref(), Some(&b"theirs"[..]));
    }
}

fn what_a_client_cannot_see_is_named(s: &Setup) {
    s.create(&["/seen", "/seen/open"]);
    s.create_as(
        "/seen/masked",
        None,
        Some(&[alice(31), entry("world", "anyone", 1)]),
        CreateMode::Persistent,
    );
    s.create_as("/seen/secret", None, Some(&[alice(31)]), CreateMode::Persistent);
    s.data("du ZK/seen", 1).says("/seen/secret is unreadable");
    s.data("export ZK/seen --to seen.zk", 1).says("/seen/masked has an ACL with masked digests");
    assert!(!s.project.path.join("seen.zk").exists());
    s.data("export ZK/seen --to seen.zk --skip-unreadable", 0)
        .says("skipped /seen/masked")
        .says("skipped /seen/secret");
    s.data(&format!("import seen.zk --to ZK --prune -y {SUPER}"), 1).says("/seen/masked was unreadable");
    s.data("diff ZK seen.zk --skip-unreadable", 0);
    s.data("import seen.zk --to ZK/seen-2 -y", 0).says("2 created");
    s.project.write("alice", "\u{feff}digest:alice:a\r\n");
    s.data("copy ZK/seen ZK/seen-2 -y --auth @alice", 0);
    assert_eq!(s.tree("/seen-2"), s.tree("/seen"));
    assert!(!s.data("du ZK/seen --auth alice:hunter2", 2).both().contains("hunter2"));
}

fn sequence_counters_are_raised(s: &Setup) {
    s.create(&["/queue"]);
    let next =
        |parent: &str| s.create_as(&format!("{parent}/n-"), None, None, CreateMode::PersistentSequential);
    let items: Vec<String> = (0..9).map(|_| next("/queue")).collect();
    items[..7].iter().for_each(|item| s.delete(item));
    s.create(&["/queue/at-1798282800"]);
    s.data("copy ZK/queue ZK/queue-2 -y --no-advance-counters", 0).says(
        "/queue-2 would collide with its children: the next number is 3, and the children's numbers reach 8",
    );
    s.data("copy ZK/queue ZK/queue-2 -y", 0).says("advance /queue-2 (sequence counter to 10)");
    s.data("copy ZK/queue ZK/queue-2 --advance-counters", 0).says("nothing to do");
    assert_eq!(s.tree("/queue-2"), s.tree("/queue"));
    assert_eq!(next("/queue-2"), "/queue-2/n-0000000010");

    // Many counters share a txn, since each one costs a round trip.
    s.create(&["/locks"]);
    for lock in 0..9 {
        s.create(&[&format!("/locks/{lock}"), &format!("/locks/{lock}/n-000000000{}", lock + 1)]);
    }
    s.data("copy ZK/locks ZK/locks-2 -y", 0);
    let changed =
        |lock| s.runtime.block_on(s.client.exists(&format!("/locks-2/{lock}"))).unwrap().unwrap().pzxid;
    let mut txns: Vec<i64> = (0..9).map(changed).collect();
    txns.dedup();
    assert!(txns.len() <= 2, "{txns:?}");
    for lock in 0..9 {
        assert_eq!(next(&format!("/locks-2/{lock}")), format!("/locks-2/{lock}/n-{:010}", lock + 2));
    }

    // An export has only the names. Advancing past this one takes 100 s.
    s.create(&["/old-queue", "/old-queue/n-0001000000"]);
    s.data("export ZK/old-queue --to queue.zk", 0);
    s.data("import queue.zk --to ZK/queue-3 -y", 1)
        .says("1000000 steps: about 100 s")
        .says("--no-advance-counters");
    assert_eq!(s.tree("/queue-3"), Tree::new());
    s.data("import queue.zk --to ZK/queue-3 --advance-counters --dry-run", 0)
        .says("sequence counter to 1000001");
}

fn files_keep_modes_and_moments(s: &Setup) {
    s.create(&["/modes"]);
    s.create_as("/modes/container", None, None, CreateMode::Container);
    s.create_as("/modes/ttl", None, None, CreateMode::PersistentWithTtl);
    let zxid = s.runtime.block_on(s.client.exists("/modes/ttl")).unwrap().unwrap().czxid;
    s.runtime.block_on(s.client.delete_together(&["/modes/container".into(), "/modes/ttl".into()])).unwrap();
    let changes = until("the log has the deletion", || {
        let done = Finished::of(&mut s.command("txnlog dump DIR --path /modes/ttl"), "txnlog dump");
        done.stdout.contains("largest deletion").then_some(done)
    });
    changes
        .says(" multi [delete /modes/ttl]\n2 txns change /modes/ttl;")
        .says(&format!("the preceding zxid is {zxid:#x}\n"));
    s.data(&format!("copy DIR ZK/modes --to-zxid {zxid:#x} -y"), 0).says("2 created");
    let export = s.data("export DIR --path /modes", 0);
    export.says("/modes/container\n  mode container\n").says("/modes/ttl\n  mode ttl 3600000\n");
    assert!(!s.data("export ZK/modes", 0).stdout.contains("  mode "));
    s.data("du DIR --to-zxid 0x7000000000", 1)
        .says("is out of range: its snapshots and logs cover the range from zxid 0x0 (");
    s.data("du DIR --to-time 2001-01-01T00:00:00Z", 1).says("2001-01-01T00:00:00Z is out of range");
    s.data("du ZK/modes --to-zxid 1", 2).says("not accessible through --server or zk://");
}

fn sizes_and_searches_agree_for_every_source(s: &Setup) {
    s.create(&["/s", "/s/a", "/s/a/lock-1", "/s/a-1"]);
    s.create_as("/s/big", Some(&[b'x'; 800]), Some(&[entry("world", "anyone", 1)]), CreateMode::Persistent);
    s.data("export ZK/s --to s.zk", 0);
    let table = "    ZNODES        BYTES  PATH\n         5          852  /s\n         1          806  /s/big\n\
                 \x20        2           30  /s/a\n         1           12  /s/a-1\n";
    let large = "warning: /s/big: its value has 800 bytes, 80 % of jute.maxbuffer\n";
    for source in ["ZK/s", "s.zk", "DIR --path /s"] {
        assert_eq!(s.data(&format!("du {source} --max-buffer 1000"), 0).stdout, [table, large].concat());
        for (conditions, found) in [
            ("--name a*", "/s/a\n/s/a-1\n"),
            ("--contains a/lo", "/s/a/lock-1\n"),
            ("--min-size 5 --open-acl", "/s/a/lock-1\n/s/a-1\n"),
        ] {
            assert_eq!(s.data(&format!("find {source} {conditions}"), 0).stdout, found);
        }
    }
    assert_eq!(s.project.expect(&format!("shell --server {} du /s", s.ensemble.connect_string()), 0), table);
    s.create_as("/s/mine", None, None, CreateMode::Ephemeral);
    s.data("copy ZK/s/mine ZK/copy-of-mine -y -q", 1).says("/s/mine is an ephemeral znode");
    let owner = s.runtime.block_on(s.client.exists("/s/mine")).unwrap().unwrap().ephemeral_owner;
    for source in ["ZK/s", "DIR --path /s"] {
        assert_eq!(
            s.data(&format!("find {source} --owner {owner:#x} --newer-than 1d"), 0).stdout,
            "/s/mine\n"
        );
        assert_eq!(
            s.data(&format!("find {source} --older-than 1d"), 0).says("--older-than is 20").stdout,
            ""
        );
    }
    s.data("find s.zk --older-than 1d", 2).says("an export contains no timestamps");
}
