//! The manual's commands parse, and its `console` blocks print what they show.

use super::{Page, assert_none, pages, read};
use harness::examples::{blocks, commands, fits};
use harness::paths;
use harness::project::{INVENTORY, Project};
use std::collections::BTreeSet;
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};

/// The page whose `console` blocks need three hosts. A test in tests/system/operate/hosts runs them.
const ON_HOSTS: &str = "docs/operating/import-and-migrate.md";

/// The introduction and its translation, which deploy an ensemble of their own.
const START: [&str; 2] = ["docs/start.md", "docs/start.zh.md"];

/// tests/local/data runs this page.
const RECOVERY: &str = "docs/operating/subtrees.md";
/// The page that deploys the local ensemble, so its blocks run first.
const DEPLOY: &str = "docs/operating/deploy.md";

/// A line without the padding of its columns, whose widths vary.
fn unpadded(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A line of the output of `command`, with `…` for what differs between runs: measurements, ports, and which server leads.
fn masked(command: &str, line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());
    let is_top = command.starts_with("zkctl top");
    if is_top && words.first().is_some_and(|word| is_number(word)) {
        return "…".into();
    }
    let is_status_row = words.get(2) == Some(&"127.0.0.1");
    let varies = |at: usize, word: &str| {
        (is_number(word) && (is_top || (is_status_row && at > 2)))
            || (["leader", "follower"].contains(&word) && (is_status_row || words[0] == "Mode:"))
            || (words.get(at + 1) == Some(&"leads;") && !command.starts_with("zkctl lead"))
    };
    let kept: Vec<&str> =
        words.iter().enumerate().map(|(at, word)| if varies(at, word) { "…" } else { word }).collect();
    let ports = [2181, 2281, 2381].into_iter().flat_map(|port| port..port + 3);
    let masked = ports.fold(kept.join(" "), |line, port| line.replace(&port.to_string(), "…"));
    // If the node led, the step goes on to announce a new leader.
    if masked.ends_with(" observes") { masked + "…" } else { masked }
}

/// Runs the `console` blocks of a page, and returns the number of their commands.
fn follow(project: &Project, page: &str) -> usize {
    let path = format!("{}:{}", paths::zkctl().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let examples: Vec<_> = blocks(&read(page)).iter().flat_map(|block| commands(block)).collect();
    for example in &examples {
        let mut line = example.command.strip_prefix("$ ").unwrap().to_owned();
        if line.contains("--host ") {
            // A new node's default ports may belong to another test.
            line += &format!(" --client-port {}", project.ports[2] + 10);
        }
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(&project.path).stdin(Stdio::null());
        let output = shell.env("PATH", &path).env_remove("ZKCTL_INVENTORY").output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        let found: Vec<String> = said.lines().map(unpadded).collect();
        let mut expected: Vec<String> = example.expected.iter().map(|shown| masked(&line, shown)).collect();
        expected.dedup_by(|a, b| a == "…" && b == "…");
        let shows_error = expected.iter().any(|shown| shown.starts_with("error: "));
        let is_true = output.status.success() != shows_error
            && fits(&expected, &found.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(is_true, "{page}: {line}\n{}\n--- but it says:\n{said}", expected.join("\n"));
    }
    examples.len()
}

#[test]
fn console_blocks_are_true_of_a_local_ensemble() {
    let project = Project::new("docs-examples");
    let mut pages: Vec<Page> = pages();
    pages.retain(|page| ![ON_HOSTS, RECOVERY, START[0], START[1]].contains(&&*page.path));
    pages.sort_by_key(|page| page.path != DEPLOY);
    let count: usize = pages.iter().map(|page| follow(&project, &page.path)).sum();
    assert!(count >= 15, "{count}");
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn getting_started_is_true_in_both_languages() {
    assert_eq!(blocks(&read(START[0])), blocks(&read(START[1])));
    let count = follow(&Project::new("docs-start"), START[0]);
    assert!(count >= 10, "{count}");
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
        let options = words[1..].chunks_exact(2).take_while(|pair| pair[0].starts_with("--")).count();
        words.truncate(1 + 2 * options);
    }
    words.push("--help".into());
    words
}

#[test]
fn every_command_line_parses() {
    let project = Project::empty("docs-commands");
    let (mut seen, mut problems) = (BTreeSet::new(), Vec::new());
    // The reference is generated from the parser, and shows syntax instead of commands.
    for page in pages().iter().filter(|page| page.path != "docs/reference/commands.md") {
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
