//! Imports and copies of random trees, which are interrupted at a random request and run again, perhaps by another user.
//!
//! `DATA_CASES=N` tries N seeds from `DATA_SEED` on.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering::SeqCst};
use std::thread;

use super::{SUPER, Setup, Tree, alice, entry};
use harness::generate::of;
use harness::run_dir::signal;
use harness::wait::{SetWhenDropped, setting, until};
use rustix::process::Signal;
use serde_json::Value;
use zkctl::client::CreateMode;
use zkctl::wire::opcode::OpCode;
use zkctl_core::auth::digest_id;
use zkctl_proto::prng::Prng;

/// The requests that count towards a cut.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Counted {
    All,
    Writes,
    /// Writes, without those that only ask the server something.
    Changes,
}

/// Where and how a proxy interrupts a command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    /// The requests that pass before it.
    pub(super) after: i64,
    pub(super) counted: Counted,
    /// Without one, the connection is closed.
    pub(super) signal: Option<Signal>,
}

pub(super) const NO_CUT: Cut = Cut { after: i64::MAX, counted: Counted::All, signal: None };

/// Passes a client's frames on, until the cut.
fn forward(
    mut from: &TcpStream,
    mut to: &TcpStream,
    cut: Cut,
    (left, pid): (&AtomicI64, &AtomicU32),
) -> io::Result<()> {
    for is_request in [false].into_iter().chain(std::iter::repeat(true)) {
        let mut frame = vec![0; 4];
        from.read_exact(&mut frame)?;
        frame.resize(4 + u32::from_be_bytes(frame[..].try_into().unwrap()) as usize, 0);
        from.read_exact(&mut frame[4..])?;
        let op = OpCode::from_wire(i32::from_be_bytes(frame[8..12].try_into().unwrap()));
        let is_write = op.is_some_and(|op| op.is_write() && op != OpCode::CloseSession);
        let counts = match cut.counted {
            Counted::All => true,
            Counted::Writes => is_write,
            Counted::Changes => is_write && memchr::memmem::find(&frame, b"/zookeeper").is_none(),
        };
        if is_request && counts && left.fetch_sub(1, SeqCst) == 0 {
            let pid = until("the command has started", || Some(pid.load(SeqCst)).filter(|pid| *pid > 0));
            cut.signal.into_iter().for_each(|which| signal(pid, which));
            if cut.signal != Some(Signal::INT) {
                break;
            }
        }
        to.write_all(&frame)?;
    }
    Ok(())
}

/// Runs `zkctl data` with a line in which `PROXY` is another name of the server. Returns exit code, stdout and stderr.
pub(super) fn run_through_proxy(s: &Setup, line: &str, cut: Cut) -> (Option<i32>, String, String) {
    let (listener, server) = (TcpListener::bind("127.0.0.1:0").unwrap(), s.ensemble.servers[0].address());
    let address: SocketAddr = listener.local_addr().unwrap();
    let (state, has_ended) = ((&AtomicI64::new(cut.after), &AtomicU32::new(0)), AtomicBool::new(false));
    let mut command =
        s.command(&format!("data {}", line.replace("PROXY", &format!("zk://localhost:{}", address.port()))));
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    state.1.store(child.id(), SeqCst);
    let output = thread::scope(|scope| {
        scope.spawn(|| {
            for client in listener.incoming().flatten().take_while(|_| !has_ended.load(SeqCst)) {
                let server = TcpStream::connect(server).unwrap();
                [&client, &server].iter().for_each(|stream| stream.set_nodelay(true).unwrap());
                let (mut answers, mut back) = (server.try_clone().unwrap(), client.try_clone().unwrap());
                scope.spawn(move || io::copy(&mut answers, &mut back));
                scope.spawn(move || {
                    let _ = forward(&client, &server, cut, state);
                    let _ = (client.shutdown(Shutdown::Both), server.shutdown(Shutdown::Write));
                });
            }
        });
        let output = (SetWhenDropped(&has_ended), child.wait_with_output()).1;
        TcpStream::connect(address).unwrap();
        output.unwrap()
    });
    // The server may still be working on the last requests.
    s.runtime.block_on(s.client.write_nothing()).unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    println!("$ {line}   ({cut:?})\n{}\n{stderr}", output.status);
    (output.status.code(), stdout, stderr)
}

/// The arguments of `zkctl data` that a command has printed for undoing it.
pub(super) fn undo_line(stderr: &str) -> Option<&str> {
    stderr.lines().find_map(|line| line.strip_prefix("  zkctl data "))
}

fn is_within(top: &str, path: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn without(tree: &Tree, tops: &[String]) -> Tree {
    let mut tree = tree.clone();
    tree.retain(|path, _| !tops.iter().any(|top| is_within(top, path)));
    // Servers drop an entry that they are sent twice, and keep one that `auth` has repeated.
    tree.values_mut().for_each(|(_, acl)| {
        *acl = acl.iter().fold(Vec::new(), |mut all, item| {
            all.extend((!all.contains(item)).then(|| item.clone()));
            all
        })
    });
    tree
}

/// Creates a tree with few names, so that two have paths in common. Znodes that exist stay.
fn grow(s: &Setup, top: &str, is_open: bool, prng: &mut Prng) {
    let (open, bob) = (entry("world", "anyone", 31), entry("digest", &digest_id("bob:b"), 31));
    let acls = [
        vec![open],
        vec![alice(31)],
        vec![alice(31), entry("world", "anyone", 1)],
        vec![bob],
        vec![alice(17)],
    ];
    let kinds = if is_open { 1 } else { of(prng, &[2, 3, 5]) };
    let mut paths = vec![top.to_owned()];
    for _ in 0..prng.between(3, 14) {
        paths.push(format!(
            "{}/{}",
            paths[prng.below(paths.len() as u64) as usize],
            of(prng, &["a", "b", "c", "d"])
        ));
    }
    for path in paths {
        let (data, acl) = (prng.below(1000).to_string(), &acls[prng.below(kinds) as usize]);
        if s.runtime.block_on(s.client.exists(&path)).unwrap().is_none() {
            s.create_as(
                &path,
                prng.chance(7, 8).then_some(data.as_bytes()),
                Some(acl),
                CreateMode::Persistent,
            );
        }
    }
}

/// One seed's trees, and the command that copies one to the other.
struct Case {
    base: String,
    source: String,
    target: String,
    /// It ends with the flag for the target's identity.
    line: String,
    wanted: Tree,
    /// The target before the first run.
    first: Tree,
    /// All below `base` that is not the target's.
    outside: Tree,
}

impl Case {
    fn new(s: &Setup, seed: u64, prng: &mut Prng) -> Case {
        let base = format!("/case-{seed}");
        let (source, target) =
            [("/s", "/t"), ("/s", "/t"), ("/t/x", "/t"), ("/t/a", "/t"), ("/s", "/s/a")][seed as usize % 5];
        let [source, target] = [source, target].map(|path| format!("{base}{path}"));
        s.create(&[&base, &format!("{base}/other")]);
        let mut tops = vec![&source];
        tops.extend((is_within(&target, &source) || prng.chance(2, 3)).then_some(&target));
        tops.sort();
        tops.into_iter()
            .for_each(|top| grow(s, top, prng.chance(if *top == target { 2 } else { 1 }, 3), prng));
        let flags = of(prng, &["", "", " --prune", " --prune", " --skip-unreadable", " --only-missing"]);
        let flags = format!("-y -o json --rate {}{flags}", of(prng, &[0, 200, 400, 1000]));
        let line = if seed.is_multiple_of(5) {
            s.data(&format!("export ZK{source} --to case.zk {SUPER}"), 0);
            format!("import case.zk --to PROXY{target} {flags} --auth=")
        } else {
            format!("copy ZK{source} PROXY{target} {flags} {SUPER} --target-auth=")
        };
        let inner = target.strip_prefix(&source).map(str::to_owned);
        let (wanted, first) = (without(&s.tree(&source), inner.as_slice()), s.tree(&target));
        let outside = without(&s.tree(&base), &[target[base.len()..].into()]);
        Case { base, source, target, line, wanted, first, outside }
    }

    /// What holds after any run.
    fn assert_harmless(&self, s: &Setup, before: &Tree, after: &Tree) {
        assert_eq!(without(&s.tree(&self.base), &[self.target[self.base.len()..].into()]), self.outside);
        let source = s.tree(&self.source);
        assert!(
            self.wanted.iter().all(|(path, znode)| source.get(path) == Some(znode)),
            "the source has changed"
        );
        let is_copied =
            |(path, (data, _)): (&String, &(_, _))| after.get(path).is_some_and(|found| found.0 == *data);
        let has_deleted = before.keys().any(|path| !after.contains_key(path));
        assert!(!has_deleted || self.wanted.iter().all(is_copied), "a delete came before a value");
    }

    /// What exit code 0 promises.
    fn assert_complete(&self, plan: &Value, after: &Tree) {
        let skipped = plan["skipped"].as_array().unwrap().iter();
        let skipped: Vec<String> =
            skipped.map(|path| path.as_str().unwrap()[self.target.len()..].into()).collect();
        assert!(skipped.is_empty() || self.line.contains("--skip-unreadable"), "{plan}");
        let mut expected = self.wanted.clone();
        for (path, znode) in self.first.iter().filter(|_| !self.line.contains("--prune")) {
            if self.line.contains("--only-missing") || !expected.contains_key(path) {
                expected.insert(path.clone(), znode.clone());
            }
        }
        let (found, wanted) = (without(after, &skipped), without(&self.wanted, &skipped));
        assert_eq!(found, without(&expected, &skipped));
        assert!(found == wanted || plan["notes"].to_string().contains("kept: "), "{plan}");
    }
}

/// Runs an undo command as the super user. It must bring back all that its file does not mark as unreadable.
fn assert_undone(s: &Setup, case: &Case, line: &str, before: &Tree) {
    let words: Vec<&str> = line.split(' ').collect();
    let file = fs::read_to_string(words[1]).unwrap();
    let lacking = file
        .lines()
        .filter_map(|line| Some(line.strip_prefix("unreadable ")?[case.target.len()..].to_owned()));
    let lacking: Vec<String> = lacking.collect();
    // The proxy has gone.
    s.data(&format!("{} -y --no-undo {SUPER}", line.replace(words[3], &format!("ZK{}", case.target))), 0);
    assert_eq!(without(&s.tree(&case.target), &lacking), without(before, &lacking));
}

pub(super) fn no_interruption_loses_data_or_fakes_success(s: &Setup) {
    let (first, cases) = (setting("DATA_SEED", 0), setting("DATA_CASES", 12));
    let (mut completed, mut cut_short, mut undone) = (0, 0, 0);
    for seed in first..first + cases {
        println!("DATA_SEED={seed}");
        let prng = &mut Prng::new(seed);
        let (case, mut undos) = (Case::new(s, seed, prng), Vec::new());
        let identities = ["", "digest:alice:a", "digest:alice:mistyped", "digest:super:secret"];
        let mut identity = of(prng, &identities);
        for is_last in [false, false, true] {
            let (counted, most) = of(
                prng,
                &[(Counted::All, 60), (Counted::Changes, 3), (Counted::Changes, 8), (Counted::Changes, 16)],
            );
            let signal = of(prng, &[None, Some(Signal::KILL), Some(Signal::INT)]);
            let cut = Cut { after: prng.below(most) as i64, counted, signal };
            let before = s.tree(&case.target);
            let (code, stdout, stderr) =
                run_through_proxy(s, &format!("{}{identity}", case.line), if is_last { NO_CUT } else { cut });
            let after = s.tree(&case.target);
            case.assert_harmless(s, &before, &after);
            let is_changed = before.iter().any(|(path, znode)| after.get(path) != Some(znode));
            assert!(!is_changed || undo_line(&stderr).is_some(), "nothing was saved");
            cut_short += u64::from(code != Some(0) && after != before);
            undos.extend(undo_line(&stderr).map(|line| (line.to_owned(), before)));
            if code == Some(0) {
                case.assert_complete(&serde_json::from_str::<Value>(&stdout).unwrap()["plan"], &after);
                completed += 1;
                break;
            }
            if code == Some(2) {
                assert!(
                    is_within(&case.target, &case.source) && stderr.contains("export the source to a file")
                );
                break;
            }
            assert!(!is_last || !identity.contains("super"), "a super user can finish any run");
            identity = if prng.chance(1, 2) { identity } else { of(prng, &identities) };
        }
        undos.iter().rev().for_each(|(line, before)| assert_undone(s, &case, line, before));
        undone += undos.len() as u64;
    }
    println!("{completed} of {cases} cases were completed, {cut_short} runs cut short, and {undone} undone");
    assert!(cases < 12 || completed.min(cut_short).min(undone) >= cases / 5, "void: too little happened");
}
