//! Tests of `growth.py`, the check that the library gains nothing by accident, on a library of a few lines.

use std::fs;
use std::process::Command;

use harness::command::Finished;
use harness::paths::root;
use harness::project::Project;

const MEMBER: &str = "
pub struct Settings { pub port: u16 }
impl Settings { pub fn read() {} }
pub struct Pair(pub u8);
pub struct Client { pub name: u8, port: u16 }
pub enum Mode { Leader, Follower { of: u8 } }
#[non_exhaustive] pub enum Error { Lost }
pub struct Step { pub node: u8 }
pub mod files { pub fn purge() {} }
// more items
";
const ROOT: &str = "
pub mod config { pub use zkctl_member::{Client, Error, Mode, Pair, Settings}; }
#[doc(hidden)] pub mod ops { pub use zkctl_member::Step; }
// more exports
";

/// Runs the check on the library after these replacements in its sources.
fn growth(project: &Project, edits: &[(&str, &str)], flags: &[&str]) -> Finished {
    let tool = |name: &str| Command::new(root().join("tests/releases").join(name));
    let run = |command: &mut Command| Finished::of(command.current_dir(&project.path), "a step of the check");
    for (name, text) in [("zkctl_member", MEMBER), ("zkctl", ROOT)] {
        let text = edits.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
        project.write(&format!("{name}.rs"), &text);
    }
    let common = ["--edition=2024", "--crate-type=lib", "--out-dir=."];
    let member = "--extern=zkctl_member=libzkctl_member.rmeta";
    run(Command::new("rustc").args(common).args(["--emit=metadata", "zkctl_member.rs"])).expect(0);
    run(tool("rustdoc").args(common).arg("zkctl_member.rs")).expect(0);
    run(tool("rustdoc").args(common).args([member, "zkctl.rs"])).expect(0);
    run(tool("growth.py").args(["--rustdoc=.", "--records=."]).args(flags))
}

/// A directory with the record of the unchanged library.
fn released(additions: &str) -> Project {
    let project = Project::empty("growth");
    let paths = growth(&project, &[], &["--print"]).expect(0).stdout;
    fs::create_dir(project.path.join("0123abc")).unwrap();
    project.write("0123abc/paths.txt", &paths);
    project.write("additions.txt", additions);
    project
}

/// The path and the first words of each problem.
fn problems(project: &Project, edits: &[(&str, &str)]) -> Vec<String> {
    let stderr = growth(project, edits, &[]).expect(1).stderr;
    let lines = stderr.lines().filter(|line| !line.starts_with("See "));
    lines.map(|line| line.split([';', ',']).next().unwrap().to_owned()).collect()
}

const NEW_PATHS: &[(&str, &str)] = &[
    ("// more items", "pub fn exported() {} pub fn internal() {} #[non_exhaustive] pub struct Limits;"),
    ("// more exports", "pub use zkctl_member::{Limits, Mode, exported};"),
    ("pub fn read() {}", "pub fn read() {} pub fn write() {} fn private() {}"),
    ("pub name: u8,", "pub name: u8, pub tls: bool,"),
    ("{ Lost }", "{ Lost, Expired }"),
    ("pub node: u8", "pub node: u8, pub title: u8"),
];
const ADDITIONS: [&str; 7] = [
    "Limits",
    "Mode",
    "config::Client.tls",
    "config::Error::Expired",
    "config::Settings::write",
    "exported",
    "ops::Step.title",
];

#[test]
#[ignore = "tests a check that only the gate runs: make gate-slow"]
fn a_new_path_fails_unless_it_is_listed() {
    let project = released("");
    assert_eq!(problems(&project, NEW_PATHS), ADDITIONS.map(|path| format!("{path} is a new public path")));
    project.write("additions.txt", &ADDITIONS.join(" # a reason\n"));
    growth(&project, NEW_PATHS, &[]).expect(0);
    assert_eq!(problems(&project, &[]), ADDITIONS.map(|path| format!("{path} is in additions.txt")));
}

#[test]
#[ignore = "tests a check that only the gate runs: make gate-slow"]
fn a_new_field_or_variant_of_an_exhaustive_type_fails_even_if_it_is_listed() {
    let project = released("config::Mode::Observer\nconfig::Settings.tls\n");
    let edits = [
        ("pub port: u16", "pub port: u16, pub tls: bool"),
        ("Leader,", "Leader, Observer,"),
        ("of: u8", "of: u8, since: u8"),
        ("Pair(pub u8)", "Pair(pub u8, u8)"),
        ("pub struct Step", "#[non_exhaustive] pub struct Step"),
    ];
    let expected = [
        "config::Mode::Follower.since breaks programs that build or match config::Mode::Follower",
        "config::Mode::Observer breaks programs that build or match config::Mode",
        "config::Pair can no longer be built or matched completely",
        "config::Settings.tls breaks programs that build or match config::Settings",
        "ops::Step can no longer be built or matched completely",
    ];
    assert_eq!(problems(&project, &edits), expected);
}

#[test]
#[ignore = "tests a check that only the gate runs: make gate-slow"]
fn a_new_type_must_be_able_to_grow_and_a_module_must_be_a_list() {
    let project = released("Limits\nLimits.most\nfiles\nfiles::purge\n");
    let edits = [
        ("// more items", "pub struct Limits { pub most: u8 }"),
        ("// more exports", "pub use zkctl_member::{Limits, files};"),
    ];
    assert_eq!(problems(&project, &edits), ["Limits is a new type", "files is a module of another crate"]);
}
