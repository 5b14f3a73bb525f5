//! The manual's commands parse, and its `console` blocks print what they show.

use super::{Page, assert_none, pages};
use harness::examples::{blocks, commands, fits};
use harness::paths;
use harness::project::{INVENTORY, Project};
use std::collections::BTreeSet;
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};

/// Pages whose `console` blocks need three hosts. The tests in tests/system/operate/hosts run them.
const ON_HOSTS: &[&str] = &["docs/start.md", "docs/start.zh.md", "docs/operating/import-and-migrate.md"];
/// tests/local/data runs this page.
const RECOVERY: &str = "docs/operating/recover-a-subtree.md";
/// The page that deploys the local ensemble, so its blocks run first.
const DEPLOY: &str = "docs/operating/deploy.md";

#[test]
fn console_blocks_are_true_of_a_local_ensemble() {
    let project = Project::new("docs-examples");
    let path = format!("{}:{}", paths::zkctl().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut pages: Vec<Page> = pages().into_iter().filter(|page| !ON_HOSTS.contains(&&*page.path)).collect();
    pages.retain(|page| page.path != RECOVERY);
    pages.sort_by_key(|page| page.path != DEPLOY);
    let mut count = 0;
    for page in pages {
        for example in blocks(&page.text).iter().flat_map(|block| commands(block)) {
            let mut line = example.command.strip_prefix("$ ").unwrap().to_owned();
            if line.contains("--host ") {
                // A new node's default ports may belong to another test.
                line += &format!(" --client-port {}", project.ports[2] + 10);
            }
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(&project.path).stdin(Stdio::null());
            let output = shell.env("PATH", &path).env_remove("ZKCTL_INVENTORY").output().unwrap();
            let said = String::from_utf8_lossy(&output.stdout);
            let is_true =
                output.status.success() && fits(&example.expected, &said.lines().collect::<Vec<_>>());
            assert!(
                is_true,
                "{}: {line}\n{}\n--- but it says:\n{said}",
                page.path,
                example.expected.join("\n")
            );
            count += 1;
        }
    }
    assert!(count >= 15, "{count}");
}

/// A command without `-i` would act on the ensemble that was deployed last, which may be production.
#[test]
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
