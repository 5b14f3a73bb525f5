//! The manual's commands parse, and its `console` blocks print what they show.

use super::{assert_none, guide, pages, read};
use harness::examples::{blocks, commands};
use harness::log::Log;
use harness::paths;
use harness::project::{INVENTORY, Project};
use harness::shown_output::{PORTS, ShownOutput};
use harness::wait::until;
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

/// The pages whose `console` blocks need three hosts. tests/system/operate/systemd/guide.rs runs them.
const ON_HOSTS: [&str; 3] = ["docs/guide/deploy.md", "docs/guide/migrate.md", "docs/guide/patch.md"];
/// The introduction and its translation, which deploy an ensemble of their own.
const START: [&str; 2] = ["docs/guide/start.md", "docs/guide/start.zh.md"];
/// The page whose reader has installed another binary.
const UPGRADE: &str = "docs/guide/upgrade.md";
/// The page whose reader goes back to a value of ten minutes ago.
const UNDO: &str = "docs/guide/undo.md";
/// The page whose reader has lost the quorum.
const DOWN: &str = "docs/guide/down.md";
/// tests/local/data runs this page.
const RECOVERY: &str = "docs/operating/subtrees.md";

/// A command of the manual with the project's backup, and with the project's ports, since the manual's may belong to another test.
fn adapted(project: &Project, command: &str) -> String {
    let words = command.split(' ').map(|word| if word.starts_with("backups/") { "backups/*" } else { word });
    let mut line = words.collect::<Vec<_>>().join(" ");
    for (shown, own) in PORTS.into_iter().zip(project.ports) {
        line = line.replace(&format!(":{shown}"), &format!(":@{own}"));
    }
    if line.contains("--host ") {
        line += &format!(" --client-port {}", project.ports[2] + 10);
    }
    line.replace(":@", ":")
}

/// Gives the inventory of `zkctl init --local` the project's ports.
fn change_ports(project: &Project) {
    let ports = |first: u16| format!("{first}, quorum_port: {}, election_port: {} ", first + 1, first + 2);
    for (shown, own) in PORTS.into_iter().zip(project.ports) {
        project.edit(&ports(shown), &ports(own));
    }
}

/// Runs the `console` blocks of a page with the zkctl in `bin`, and returns the number of their commands.
fn follow(project: &Project, bin: &Path, page: &str) -> usize {
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    let examples: Vec<_> = blocks(&read(page)).iter().flat_map(|block| commands(block)).collect();
    let mut before_last_set = 0;
    for example in &examples {
        let line = adapted(project, example.command.strip_prefix("$ ").unwrap());
        if page == UNDO && line.starts_with("zkctl set ") {
            before_last_set = Timestamp::now().as_second();
            // `--to-time` includes the whole second that it names.
            until("the next second has begun", || Timestamp::now().as_second() > before_last_set);
        }
        // The reader's value is older than ten minutes, and the test's is not.
        let line = line.replace("--to-time 10m", &format!("--to-time {before_last_set}"));
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(&project.path).stdin(Stdio::null());
        shell.env("PATH", &path).env("XDG_STATE_HOME", project.path.join("state"));
        shell.env_remove("ZKCTL_INVENTORY");
        let expected = ShownOutput::new(&line, &example.expected);
        if let Some(flags) = line.strip_prefix("zkctl logs") {
            Log::of(|| project.expect(&format!("logs{flags}"), 0))
                .wait_until(&line, |said| expected.matches(said));
        }
        let output = shell.output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        let is_true = output.status.success() != expected.is_failure() && expected.matches(&said);
        assert!(is_true, "{page}: {line}\n{expected}\n--- but it says:\n{said}");
        if line == "zkctl init --local" {
            change_ports(project);
        }
    }
    examples.len()
}

#[test]
fn console_blocks_are_true_of_a_local_ensemble() {
    let (project, zkctl) = (Project::new("docs-examples"), paths::zkctl());
    project.expect("deploy --yes", 0);
    let elsewhere = [&ON_HOSTS[..], &START, &[UPGRADE, UNDO, DOWN, RECOVERY]].concat();
    let pages = pages().into_iter().filter(|page| !elsewhere.contains(&&*page.path));
    let count: usize = pages.map(|page| follow(&project, zkctl.parent().unwrap(), &page.path)).sum();
    assert!(count >= 20, "{count}");
}

/// Follows the pages in their order, beginning in an empty directory.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn the_guide_is_true() {
    let (project, zkctl) = (Project::empty("docs-guide"), paths::zkctl());
    // One more byte makes it another build.
    let mut copy = Command::new("sh");
    copy.args(["-c", r#"mkdir new && cp "$0" new/zkctl && echo >>new/zkctl"#]).arg(&zkctl);
    assert!(copy.current_dir(&project.path).status().unwrap().success());

    let mut bin = zkctl.parent().unwrap().to_owned();
    for page in guide().iter().filter(|page| !ON_HOSTS.contains(&page.as_str())) {
        if page == UPGRADE {
            bin = project.path.join("new");
        } else if page == DOWN {
            project.expect("stop zk2 zk3 --force --yes", 0);
            let has_noticed =
                || String::from_utf8_lossy(&project.run("status").stdout).contains("0 of 3 voters");
            until("zk1 has lost its quorum", has_noticed);
        }
        assert!(follow(&project, &bin, page) >= 2, "{page} shows no commands");
    }
}

#[test]
fn the_translation_has_the_same_commands() {
    let fenced =
        |path: &str| read(path).split("```").skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(fenced(START[0]), fenced(START[1]));
}

/// A command without `-i` would act on the ensemble that was deployed last, which may be production.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn the_readme_removes_the_local_ensemble_and_no_other() {
    let readme = pages().into_iter().find(|page| page.path == "README.md").unwrap();
    let advice = readme.code_spans().into_iter().find(|span| span.starts_with("zkctl destroy")).unwrap();
    let project = Project::new("readme");
    let other_ports = Project::new("readme-ports");
    let other = fs::read_to_string(other_ports.path.join(INVENTORY)).unwrap();
    let other = other.replace("cluster: local", "cluster: prod").replace(".zkctl/local", ".zkctl/prod");
    project.write("inventories/prod.yaml", &other);
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.expect("deploy inventories/prod.yaml --yes", 0);

    project.expect(advice.strip_prefix("zkctl ").unwrap(), 0);

    for server in project.servers() {
        assert!(TcpStream::connect(&server).is_err(), "{server:?} still listens");
    }
    for node in ["zk1", "zk2", "zk3"] {
        assert!(!project.node(node).join("data").exists(), "{node} still has its data");
    }
    project.wait_until_healthy();
    assert_eq!(project.json("status")["cluster"], "prod");
}

/// The arguments of each `zkctl` command in a line of shell.
fn invocations(line: &str) -> Vec<Vec<String>> {
    let line = line.split(" #").next().unwrap().replace("cargo run --release --", "zkctl");
    let arguments = |command: &str| {
        let mut words = command.split_whitespace().skip_while(|word| *word == "$");
        let ends = |word: &&str| !word.starts_with(['<', '>']) && *word != "--";
        (words.next()? == "zkctl").then(|| words.take_while(ends).map(str::to_owned).collect())
    };
    line.split(['|', ';', '&']).map(|command| command.trim_end_matches('\\')).filter_map(arguments).collect()
}

/// Arguments with which the binary parses a command line and only prints help.
fn parse_only(mut words: Vec<String>) -> Vec<String> {
    if words.first().is_some_and(|word| word == "shell") {
        // After the shell's own options, `--help` would be sent to a server as an argument.
        let options =
            words[1..].as_chunks::<2>().0.iter().take_while(|pair| pair[0].starts_with("--")).count();
        words.truncate(1 + 2 * options);
    }
    words.push("--help".into());
    words
}

#[test]
fn every_command_line_parses() {
    let project = Project::empty("docs-commands");
    let (mut seen, mut problems) = (BTreeSet::new(), Vec::new());
    for page in &pages() {
        let blocks = page.text.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap());
        let typed = page.lines(true).into_iter().filter(|line| line.starts_with("$ "));
        let spans = page.code_spans();
        let lines = blocks.flat_map(str::lines).chain(typed).chain(spans.iter().map(String::as_str));
        for words in lines.flat_map(invocations).map(parse_only).filter(|words| seen.insert(words.clone())) {
            let output = project.run_args(&words.iter().map(String::as_str).collect::<Vec<_>>());
            if !output.status.success() {
                let error = String::from_utf8_lossy(&output.stderr);
                problems.push(format!("{}: zkctl {}\n{error}", page.path, words.join(" ")));
            }
        }
    }
    assert!(seen.len() > 80, "{seen:?}");
    assert_eq!(project.run("status --no-such-flag --help").status.code(), Some(2), "--help hides no error");
    assert_none(&problems);
}
