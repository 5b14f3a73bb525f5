//! Rules of the source tree that neither the compiler nor clippy can check: which crate may use which, no import circle
//! between folders, the size and heading of files, and how tests read logs.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Each crate's folder, and the crates of the workspace that it may use.
const CRATES: &[(&str, &[&str])] = &[
    ("allocator", &[]),
    ("proto", &[]),
    ("core", &["proto"]),
    ("security", &["proto"]),
    ("gssapi", &["proto"]),
    ("reports", &["proto"]),
    ("web/assets", &[]),
    ("runtime", &["proto", "core", "security", "gssapi", "reports", "web-assets"]),
    ("client", &["proto", "security", "gssapi"]),
    ("ops", &["proto", "security", "gssapi", "client", "reports"]),
    ("data", &["proto", "client", "ops"]),
    ("kubernetes", &["proto", "security", "ops"]),
    ("web/server", &["proto", "ops", "data", "client", "reports", "web-assets"]),
];

/// The layers of `core`, lowest first.
const CORE_LAYERS: &[&[&str]] = &[
    &["tree", "session", "auth", "pipeline"],
    &["keeper"],
    &["failover"],
    &["zab"],
    &["storage"],
    &["server", "shadow"],
    &["simulator"],
];

/// The layers of `ops`, lowest first.
const OPS_LAYERS: &[&[&str]] = &[
    &["base"],
    &["engine"],
    &["inventory"],
    &["hosts"],
    &["identity"],
    &["planner"],
    &["rules"],
    &["runner"],
    &["features"],
    &["simulator"],
];

const FILE_LINES_MAX: usize = 1000;

/// A module's path below its crate.
type Module = Vec<String>;

fn src() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn sources(dir: &Path) -> impl Iterator<Item = (PathBuf, String)> {
    let rust = files(dir).into_iter().filter(|path| path.extension().is_some_and(|e| e == "rs"));
    rust.map(|path| (path.clone(), fs::read_to_string(path).unwrap()))
}

/// The code of a file without comments and test modules. Inline modules count as part of the file.
fn code(text: &str) -> String {
    let (mut code, mut is_test, mut is_inline, mut last) = (String::new(), false, false, "");
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        if line.ends_with('{') && line.split(' ').take(2).any(|word| word == "mod") {
            (is_inline, is_test) = (true, last == "#[cfg(test)]");
        }
        if !is_test {
            code += &if is_inline { line.replacen("super::", "self::", 1) } else { line.to_owned() };
            code.push('\n');
        }
        if line == "}" {
            (is_inline, is_test) = (false, false);
        }
        last = line;
    }
    code
}

/// The paths of the use tree or expression path at the start of `text`, and the text after it.
fn expand(text: &str) -> (Vec<Module>, &str) {
    if let Some(mut rest) = text.strip_prefix('{') {
        let mut all = Vec::new();
        loop {
            let (paths, after) = expand(rest.trim_start());
            all.extend(paths);
            let end = after.find([',', '}']).unwrap();
            rest = &after[end + 1..];
            if after[end..].starts_with('}') {
                return (all, rest);
            }
        }
    }
    let (name, rest) = text.split_at(text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap());
    let (tails, rest) = match rest.strip_prefix("::") {
        _ if name.is_empty() => return (Vec::new(), rest),
        Some(tail) if !tail.starts_with(['*', '<']) => expand(tail),
        _ => (vec![Vec::new()], rest),
    };
    (tails.into_iter().map(|tail| [vec![name.to_owned()], tail].concat()).collect(), rest)
}

/// Every path within the crate that a module names.
fn named(module: &Module, code: &str, is_module: impl Fn(&Module) -> bool) -> Vec<Module> {
    let is_part = |c: char| c.is_alphanumeric() || "_:.".contains(c);
    let (mut rest, mut found) = (code, Vec::new());
    while let Some(at) = rest.find("::") {
        let start = rest[..at].rfind(|c: char| c.is_ascii() && !is_part(c) || c == '.').map_or(0, |i| i + 1);
        let (paths, after) = expand(if start == at { &rest[at + 2..] } else { &rest[start..] });
        rest = if after.len() < rest.len() - at { after } else { &rest[at + 2..] };
        for path in paths.into_iter().filter(|_| start < at) {
            let child = [&module[..], &path[..1]].concat();
            if ["crate", "super"].contains(&path[0].as_str()) || is_module(&child) {
                found.push(path.into_iter().fold(module.clone(), |mut full, name| {
                    match name.as_str() {
                        "crate" => full.clear(),
                        "super" => drop(full.pop()),
                        "self" => {}
                        _ => full.push(name),
                    }
                    full
                }));
            }
        }
    }
    found
}

/// For each module of a crate, the modules whose items it uses. An item that a parent re-exports counts for the child.
fn imports(code: &BTreeMap<Module, String>) -> BTreeMap<Module, BTreeSet<Module>> {
    let paths: BTreeMap<_, _> =
        code.iter().map(|(module, text)| (module, named(module, text, |m| code.contains_key(m)))).collect();
    let owner =
        |path: &Module| (0..=path.len()).rev().map(|n| path[..n].to_vec()).find(|m| code.contains_key(m));
    let home = |path: &Module| {
        let module = owner(path).unwrap();
        let exported = paths[&module].iter().find(|used| used.last() == path.get(module.len()));
        exported.and_then(owner).filter(|child| child.starts_with(&module)).unwrap_or(module)
    };
    paths.iter().map(|(module, used)| ((*module).clone(), used.iter().map(home).collect())).collect()
}

fn crate_imports(folder: &str) -> BTreeMap<Module, BTreeSet<Module>> {
    let root = src().join(folder);
    let in_member = |path: &Path| CRATES.iter().any(|(member, _)| path.starts_with(src().join(member)));
    let modules =
        sources(&root).filter(|(path, _)| !folder.is_empty() || !in_member(path)).map(|(path, text)| {
            let path = path.strip_prefix(&root).unwrap().with_extension("");
            let names = path.iter().map(|name| name.to_str().unwrap().to_owned());
            (names.filter(|name| name != "mod" && name != "lib").collect::<Module>(), code(&text))
        });
    // These modules are compiled for tests only.
    imports(&modules.filter(|(module, _)| !module.iter().any(|name| name == "tests")).collect())
}

/// Imports by which a folder depends on itself through its siblings, or through the items of its parent module.
fn circles(imports: &BTreeMap<Module, BTreeSet<Module>>) -> Vec<String> {
    let mut edges: BTreeMap<(Module, Module), String> = BTreeMap::new();
    for (from, to) in imports.iter().flat_map(|(from, all)| all.iter().map(move |to| (from, to))) {
        let shared = from.iter().zip(to).take_while(|(a, b)| a == b).count();
        // A parent's own file is the sibling "" of its children.
        let sibling = |m: &Module| [&m[..shared], &[m.get(shared).cloned().unwrap_or_default()]].concat();
        if from != to {
            edges.insert((sibling(from), sibling(to)), format!("{} -> {}", from.join("::"), to.join("::")));
        }
    }
    let way_back = |folder: &Module| {
        let mut ways = vec![(folder, Vec::new())];
        let mut seen = BTreeSet::new();
        while !ways.is_empty() {
            let (at, way) = ways.remove(0);
            for ((_, to), import) in edges.iter().filter(|((from, _), _)| from == at) {
                let way = [&way[..], &[import.as_str()]].concat();
                if to == folder {
                    return Some(way.join(", "));
                } else if seen.insert(to) {
                    ways.push((to, way));
                }
            }
        }
        None
    };
    let folders: BTreeSet<Module> = imports.keys().filter_map(|m| Some(m.split_last()?.1.to_vec())).collect();
    folders.iter().filter_map(way_back).collect()
}

#[test]
fn a_crate_uses_only_the_crates_that_it_may() {
    let manifests = files(&src()).into_iter().filter(|path| path.ends_with("Cargo.toml"));
    assert_eq!(manifests.count(), CRATES.len(), "every crate has a row in CRATES");
    for (folder, allowed) in CRATES {
        let manifest = fs::read_to_string(src().join(folder).join("Cargo.toml")).unwrap();
        for used in manifest.lines().filter_map(|line| line.strip_prefix("zkctl-")?.split(['.', ' ']).next())
        {
            assert!(allowed.contains(&used), "src/{folder} may not use zkctl-{used}");
        }
    }
}

/// `dist` inherits the overrides of `release`, so a missing line would ship unoptimized code.
#[test]
fn the_dist_profile_inherits_no_lower_level_from_the_release_profile() {
    let (_, table) = include_str!("../Cargo.toml").split_once("[profile.release.package]").unwrap();
    let lines = table.lines().take_while(|line| !line.starts_with('['));
    for line in lines.filter(|line| line.contains("opt-level")) {
        assert!(line.contains("opt-level = 3"), "dist would inherit {line}");
    }
}

/// The dev profile turns them off in these crates, so a `debug_assert!` there would never run.
#[test]
fn the_server_has_no_debug_assertions() {
    for folder in ["proto", "core", "runtime"] {
        for (file, text) in sources(&src().join(folder)) {
            assert!(!text.contains("debug_assert"), "{file:?}: use assert!");
        }
    }
}

#[test]
fn only_the_calls_of_the_gssapi_library_are_unsafe() {
    for (folder, _) in CRATES.iter().filter(|(folder, _)| *folder != "gssapi") {
        let manifest = fs::read_to_string(src().join(folder).join("Cargo.toml")).unwrap();
        assert!(manifest.contains("[lints]\nworkspace = true"), "src/{folder} does not forbid unsafe code");
    }
    let folder = src().join("gssapi");
    let allowed = sources(&folder).map(|(_, text)| text.matches("unsafe_code").count());
    assert_eq!(allowed.sum::<usize>(), 1, "only src/gssapi/ffi.rs may have unsafe code");
}

#[test]
fn no_folder_is_in_an_import_circle() {
    let folders = CRATES.iter().map(|(folder, _)| *folder).chain([""]);
    let of =
        |folder| circles(&crate_imports(folder)).into_iter().map(move |way| format!("src/{folder}: {way}"));
    let found: Vec<_> = folders.flat_map(of).collect();
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

/// Asserts that each module of a crate has one of these layers, and imports from no higher layer.
fn assert_layers(folder: &str, layers: &[&[&str]]) {
    let layer = |module: &Module| {
        let name = module.first()?.as_str();
        let layer = layers.iter().position(|layer| layer.contains(&name));
        assert!(layer.is_some(), "src/{folder}/{name} has no layer");
        layer
    };
    for (from, all) in crate_imports(folder).iter().filter(|(from, _)| layer(from).is_some()) {
        all.iter().for_each(|to| assert!(layer(to) <= layer(from), "{from:?} imports {to:?}"));
    }
}

#[test]
fn the_layers_of_core_import_only_downwards() {
    assert_layers("core", CORE_LAYERS);
}

#[test]
fn the_layers_of_ops_import_only_downwards() {
    assert_layers("ops", OPS_LAYERS);
}

/// The functions of `identity` that produce refusals, and have callers outside `identity` and `rules`: the function, and the
/// caller's file below `src/ops`.
const REFUSALS_ALLOWED: &[(&str, &str)] = &[
    // `status` shows these findings, and refuses nothing.
    ("databases::remark", "planner/status.rs"),
    ("databases::replaced", "planner/status.rs"),
    ("ensembles::second_ensemble", "features/inspect/mod.rs"),
    ("ensembles::serving_without_its_voters", "planner/status.rs"),
    ("older::refused_as_older", "features/inspect/mod.rs"),
    ("unfinished_move::finding", "features/inspect/mod.rs"),
    // This is for the status with which a command ends.
    ("ensembles::second_ensemble", "runner/mod.rs"),
    // A recovery has no plan unless a database is chosen, so the planner says why there is none.
    ("databases::shortage", "planner/converge.rs"),
    ("survivors::choose", "planner/converge.rs"),
    // These say why servers that have been started elect no leader.
    ("databases::shortage", "planner/mod.rs"),
    ("databases::waiting_copies", "planner/mod.rs"),
    // This is one of the reasons for which a server that a step stops could not start again.
    ("attributes::other_id", "runner/restartable.rs"),
];

/// The files below `src/ops` that may enter the table of rules. `check` goes through the runner's checks.
const TABLE_CALLERS: &[&str] = &["runner/checks.rs", "runner/job/mod.rs"];

/// The code of `ops` without its tests, by the path below `src/ops`.
fn ops_code() -> BTreeMap<String, String> {
    let root = src().join("ops");
    let relative = |path: PathBuf| path.strip_prefix(&root).unwrap().display().to_string();
    let all = sources(&root).map(|(path, text)| (relative(path), code(&text)));
    all.filter(|(path, _)| !path.starts_with("simulator/") && !path.contains("tests")).collect()
}

/// The functions that other folders can call, and whose results have a finding or a failure. Each is given as its call begins.
fn refusing_functions(code: &str) -> Vec<String> {
    let declarations = ["pub(crate) fn ", "pub(crate) async fn ", "pub fn ", "pub async fn "];
    let signatures = declarations.iter().flat_map(|start| code.split(start).skip(1));
    let refusing = signatures.filter_map(|rest| {
        let (head, result) = rest.split_once('{')?.0.rsplit_once("->")?;
        let name = head.split(['(', '<']).next()?;
        let refuses = ["Finding", "Failure", "Verdict", "Outdated"].iter().any(|kind| result.contains(kind));
        refuses.then(|| if head.contains("self") { format!(".{name}") } else { name.to_owned() })
    });
    refusing.collect()
}

/// Whether the code calls a method, or names a function of this module of `identity`. A parent may have re-exported the function.
fn uses(code: &str, module: &str, function: &str) -> bool {
    if function.starts_with('.') {
        return code.contains(&format!("{function}("));
    }
    let after = |start: &str| {
        let start = format!("{start}::");
        let paths = code.split(&start).skip(1).flat_map(|rest| expand(rest).0);
        Vec::from_iter(paths.map(|path| path.join("::")))
    };
    [module, "identity"].into_iter().flat_map(after).any(|path| path == function)
        || after("identity").contains(&format!("{module}::{function}"))
}

/// A guard beside the table would have an order of its own, and `check` would not know it.
#[test]
fn only_the_table_of_rules_asks_identity_for_refusals() {
    let all = ops_code();
    let others =
        || all.iter().filter(|(path, _)| !path.starts_with("identity/") && !path.starts_with("rules/"));
    let mut found = BTreeSet::new();
    for (path, code) in all.iter().filter(|(path, _)| path.starts_with("identity/")) {
        let module = Path::new(path).file_stem().unwrap().to_str().unwrap();
        // Many types have a method `finding`. That of `Outdated` needs the result of another function.
        for function in refusing_functions(code).into_iter().filter(|function| function != ".finding") {
            let callers = others().filter(|(_, code)| uses(code, module, &function));
            let name = format!("{module}::{}", function.trim_start_matches('.'));
            found.extend(callers.map(|(caller, _)| (name.clone(), caller.as_str())));
        }
    }
    let allowed = REFUSALS_ALLOWED.iter().map(|(function, file)| ((*function).to_owned(), *file)).collect();
    assert_eq!(found, allowed, "make each new guard a rule in src/ops/rules/table.rs");
}

#[test]
fn only_the_runner_enters_the_table_of_rules() {
    let enters = |code: &str| {
        code.split("rules::").skip(1).flat_map(|rest| expand(rest).0).any(|path| path == ["apply"])
    };
    let callers = ops_code().into_iter().filter(|(_, code)| enters(code)).map(|(path, _)| path);
    assert_eq!(Vec::from_iter(callers), TABLE_CALLERS);
}

#[test]
fn circles_are_found_through_groups_exports_and_test_items() {
    let found = |a: &str, b: &str| {
        let files = [("", "pub use b::B;\nfn f() { a::g() }\n"), ("a", ""), ("a/x", a), ("b", b)];
        let module = |path: &str| path.split_terminator('/').map(str::to_owned).collect();
        circles(&imports(&files.map(|(path, text)| (module(path), code(text))).into()))
    };
    let uses_b = "use crate::{\n    B as C,\n    a::{self},\n};\n";
    assert_eq!(found(uses_b, ""), [""; 0]);
    assert_eq!(found(uses_b, "#[cfg(test)]\nmod tests {\n    use crate::a::x;\n}\n"), [""; 0]);
    assert_eq!(
        found(uses_b, "#[cfg(test)]\nfn t() {}\nfn u() { super::a::x::y() }\n"),
        ["a::x -> b, b -> a::x"]
    );
    assert_eq!(found("use super::super::f;\n", ""), ["a::x -> ,  -> a"]);
}

#[test]
fn every_file_says_what_it_owns_and_stays_readable() {
    for (path, text) in sources(&src()) {
        assert!(text.starts_with("//!"), "{} does not open with `//!`", path.display());
        let lines = text.lines().count();
        assert!(lines <= FILE_LINES_MAX, "{}: {lines} lines, more than {FILE_LINES_MAX}", path.display());
    }
}

/// Texts by which a test names a log, or reads one without waiting.
const LOG_READS: &[&str] = &[
    "zkctl.log",
    "zookeeper_audit.log",
    "sshd.log",
    "/logs/",
    "join(\"stderr\")",
    "journalctl",
    "zkctl logs",
    "kubectl logs",
    "podman logs",
    "(\"logs",
    "[\"logs",
    "\"logs\",",
    "\"logs\")",
    "\"logs -",
    "\"logs zk",
    "log.peek()",
    ").peek()",
];

/// Lines below `tests/` that have one of `LOG_READS` and need no `Log`: the file, and a part of the line.
const LOG_READS_ALLOWED: &[(&str, &str)] = &[
    // These name a file, a directory or a command, and judge no line.
    ("local/cli/drop_in_scripts.rs", "check(\"logs\""),
    ("local/cli/first_minutes.rs", "logs --since"),
    ("local/cli/first_minutes.rs", "may show why"),
    ("local/cli/znodes.rs", "logs --tail 5"),
    ("local/docs/examples.rs", "strip_prefix"),
    ("local/server_processes/startup_errors.rs", "with_file_name"),
    ("releases/operated.rs", "\"logs\").expect(0);"),
    ("system/containers/group_volumes.rs", "for name in"),
    ("system/operate/bad_days/advice.rs", "READ_ONLY"),
    ("system/operate/hosts/architectures.rs", "\"logs zk3\").expect(0);"),
    ("system/operate/hosts/import/own_lines.rs", "dir /data/zk1/logs/zkctl.log"),
    ("system/operate/hosts/other_users.rs", "\"logs -n 1\","),
    ("system/operate/hosts/other_users/apache.rs", "[ ! -e"),
    ("system/operate/hosts/other_users/links.rs", "zkctl.log"),
    ("system/operate/hosts/other_users/links.rs", "logs -n 1"),
    ("system/operate/layouts.rs", "&layout.logs"),
    ("system/operate/service_user.rs", "zk1/run"),
    ("system/rigs/ssh_hosts.rs", "let (config, log)"),
    ("system/security/advisories.rs", "--log-dir"),
    ("system/security/sasl.rs", "--log-dir"),
    ("system/security/sasl.rs", "own.contains"),
    // These wait in another way.
    ("local/cli/drop_in_scripts.rs", "for log in"),
    ("local/cli/hung_server.rs", "logs -n 1"),
    ("releases/operated.rs", "logs -n 5"),
    ("releases/operated.rs", "says(\"logs\""),
    ("system/kubernetes/scenarios.rs", "kubectl logs job/"),
    ("system/operate/hosts/silent_host.rs", "logs -n 1"),
    ("system/operate/hosts/variants.rs", "until grep"),
    ("system/rigs/kubernetes.rs", "eventually("),
    // These make the message of a failure.
    ("system/apache/shadow/process.rs", "status.code()"),
    ("system/rigs/podman.rs", "podman ps -a"),
    // This chooses the moment of a power cut.
    ("system/torture/power.rs", ".peek()"),
];

/// The lines that read a log in another way than through `harness::log::Log`.
fn direct_log_reads(text: &str) -> Vec<&str> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    let is_direct = |(previous, line): &(&str, &str)| {
        let makes_log = line.contains("Log::") || previous.contains("Log::of(") && previous.ends_with('{');
        LOG_READS.iter().any(|read| line.contains(read) && (!makes_log || read.contains("peek")))
    };
    std::iter::once("").chain(lines.clone()).zip(lines).filter(is_direct).map(|(_, line)| line).collect()
}

/// A thread of the server writes the log, so a test that reads it once fails now and then.
#[test]
fn tests_wait_for_the_lines_of_a_log() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let (mut found, mut unused) = (Vec::new(), BTreeSet::from_iter(LOG_READS_ALLOWED));
    let folders = ["local", "releases", "system"].map(|folder| tests.join(folder));
    for (path, text) in folders.iter().flat_map(|folder| sources(folder)) {
        for line in direct_log_reads(&text) {
            match LOG_READS_ALLOWED.iter().find(|(file, part)| path.ends_with(file) && line.contains(part)) {
                Some(allowed) => _ = unused.remove(allowed),
                None => found.push(format!("{}: {line}", path.display())),
            }
        }
    }
    assert!(found.is_empty(), "read these logs through harness::log::Log:\n{}", found.join("\n"));
    assert!(unused.is_empty(), "remove these from LOG_READS_ALLOWED: {unused:?}");
}

#[test]
fn direct_reads_of_a_log_are_found() {
    for (text, count) in [
        ("fs::read_to_string(dir.join(\"zkctl.log\"))", 1),
        ("project.expect(\"logs -n 5\", 0)", 1),
        ("Log::file(path).peek()", 1),
        ("Log::file(dir.join(\"zkctl.log\")).wait_for(\"a\");\nrun(\"journalctl\")", 1),
        ("Log::of(|| {\n    run(\"journalctl\")\n})", 0),
    ] {
        assert_eq!(direct_log_reads(text).len(), count, "{text}");
    }
}
