//! The reading of advice, without hosts.

use std::fs;

use super::{INTRODUCTIONS, PHRASES, Remedy, Step, read};
use crate::operate::bad_days::world::files_below;

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

fn run(line: &str) -> Step {
    Step::Run(words(line))
}

fn repeat(flags: &str) -> Step {
    Step::Repeat(words(flags))
}

/// The source of the operator's commands without tests and comments. Strings that span several lines are joined.
fn product_source() -> String {
    let root = harness::paths::root().join("src");
    let mut source = String::new();
    for file in ["ops", "data", "kubernetes"].iter().flat_map(|folder| files_below(&root.join(folder))) {
        let name = file.strip_prefix(&root).unwrap().to_str().unwrap();
        if !name.ends_with(".rs") || name.contains("tests") {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let code = text.split_once("#[cfg(test)]\nmod tests {").map_or(text.as_str(), |(code, _)| code);
        for line in code.lines().map(str::trim_start).filter(|line| !line.starts_with("//")) {
            match line.strip_suffix('\\') {
                Some(continued) => source += continued,
                None => source.extend([line, "\n"]),
            }
        }
    }
    source
}

#[test]
fn the_product_still_has_each_phrase() {
    let source = product_source();
    let phrases = PHRASES.iter().flat_map(|(_, phrases)| phrases.iter().copied());
    let introductions = INTRODUCTIONS.iter().map(|(introduction, _)| *introduction);
    let missing: Vec<&str> = phrases.chain(introductions).filter(|text| !source.contains(text)).collect();
    assert!(missing.is_empty(), "zkctl no longer says {missing:#?}: update bad_days/advice.rs");
}

#[test]
fn unknown_advice_is_rejected() {
    for output in [
        "error: zk1: it is unwell; reboot its host\n",
        "error: it is unwell\n  next: reboot its host\n",
        "error: it is unwell; run `zkctl stop` or `zkctl start`\n",
        "error: it is unwell; run `zkctl add zk4 --host HOST`\n",
        "error: it is unwell; If those databases are permanently lost, give up\n",
        "error: zk1: it is old; get the current inventory\nzk2: it is unwell; reboot its host\n",
        "warning: run `zkctl deploy`\nerror: it is unwell\n",
        "thread 'main' panicked\n",
    ] {
        assert_eq!(read(1, output), None, "{output}");
    }
    assert_eq!(read(2, "error: it is unwell\n  next: reboot its host\n"), None);
}

#[test]
fn a_single_command_is_followed_whatever_the_wording() {
    for (advice, step) in [
        ("`zkctl status` says more, and `zkctl promote zk4` helps", run("promote zk4")),
        ("if it is lost, run: zkctl remove zk3 --gone", run("remove zk3 --gone")),
        ("add that node, or deploy with --gone 3 if its host is lost", run("deploy --gone 3")),
        ("run the command again with --set-aside zk1,zk2, so that it starts", repeat("--set-aside zk1,zk2")),
    ] {
        let output =
            format!("error: it failed; {advice}\n  state: nothing was changed\nnote: `zkctl stop`\n");
        assert_eq!(read(1, &output), Some(Remedy::Steps(vec![step])), "{output}");
    }
}

#[test]
fn the_advice_to_add_gone_is_followed() {
    let advice = "if it is permanently lost, add --gone 2 to the command and run it again";
    let refused = format!("error: zk2: it must leave the ensemble; {advice}\n  state: nothing was changed\n");
    let postponed = format!(
        "[1/1] stop zk1\nerror: zk2: it must be stopped permanently; {advice}\nzk6: connection refused\n  \
         next: run the same command again when these nodes answer\n"
    );
    for (code, output) in [(1, refused), (4, postponed)] {
        assert_eq!(read(code, &output), Some(Remedy::Steps(vec![repeat("--gone 2")])), "{output}");
    }
}

#[test]
fn steps_are_told_from_alternatives() {
    let steps = "error: zk1: it is foreign; To rename that database and start without it, `zkctl stop zk1`, \
                 then run the command again with --set-aside zk1\n";
    assert_eq!(read(1, steps), Some(Remedy::Steps(vec![run("stop zk1"), repeat("--set-aside zk1")])));

    let alternatives = "error: no leader can be elected:\n  zk2: it is empty\nMount them and run `zkctl restart`. \
                        If those databases are permanently lost, `zkctl deploy --gone 2` continues\n";
    assert_eq!(read(5, alternatives), Some(Remedy::Steps(vec![run("deploy --gone 2")])));
}

#[test]
fn exit_codes_identify_invalid_requests_and_a_degraded_ensemble() {
    assert_eq!(read(3, "error: two nodes have the same port\n"), Some(Remedy::CorrectRequest));
    assert_eq!(read(10, "DEGRADED: 2 of 3 voters serve\n"), Some(Remedy::Investigate));
    assert_eq!(read(10, "zk2 leads too; decide which ensemble to keep\n"), Some(Remedy::Decide));
}
