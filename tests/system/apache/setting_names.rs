//! Every setting in the jars of Apache ZooKeeper is supported, or is in a list of settings without effect, which the site shows.

use harness::command::must;
use harness::paths::jars_of;
use std::collections::BTreeSet;
use zkctl::config::{Draft, MyId};

/// Constants that are values, or that only Apache's own tests set.
const NO_SETTINGS: &[&str] = &[
    "QuorumLearner",
    "QuorumServer",
    "configuration",
    "controllerPort",
    "false",
    "myid",
    "observer",
    "participant",
    "serverid",
    "test.allowDiscontinuousProposals",
    "testingonly.initialZxid",
    "true",
    "version",
    "x509",
];

/// The string constants of the server's classes, each with its source file.
fn constants(release: &str) -> Vec<(String, String)> {
    const SCRIPT: &str = r#"jar=$(echo "$1"/zookeeper-[0-9]*.jar)
        javap -p -v -cp "$jar" $(jar tf "$jar" | grep -E '/(server|common|audit|metrics)/' | sed -n 's/\.class$//p') |
        grep -E 'Compiled from|= String '"#;
    let (mut file, mut all) = (String::new(), Vec::new());
    for line in must("sh", &["-c", SCRIPT, "sh", jars_of(release).to_str().unwrap()]).lines() {
        match (line.split_once("Compiled from "), line.split_once("// ")) {
            (Some((_, name)), _) => file = name.trim_matches('"').to_owned(),
            (_, Some((_, text))) => all.push((file.clone(), text.to_owned())),
            _ => {}
        }
    }
    all
}

fn names(release: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (file, text) in constants(release) {
        // This is how Java 17 compiles `prefix + "name"`.
        if let Some(name) = text.strip_prefix("\\u0001").filter(|_| file.ends_with("X509Util.java")) {
            names.insert(format!("ssl.{name}"));
            names.extend((file == "X509Util.java").then(|| format!("ssl.quorum.{name}")));
        } else if let Some(name) = text.strip_prefix("zookeeper.") {
            names.insert(name.to_owned());
        } else if file == "QuorumPeerConfig.java"
            || ["znode.", "jute.", "readonlymode."].iter().any(|start| text.starts_with(start))
        {
            names.insert(text);
        }
    }
    let is_word =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    names.retain(|name| {
        name.split('.').all(is_word) && !name.starts_with("org.") && !NO_SETTINGS.contains(&name.as_str())
    });
    names
}

#[test]
#[ignore = "disassembles two jars: make soak"]
fn every_setting_in_the_jars_is_supported_or_listed() {
    let all = &names("3.9") | &names("3.10");
    for known in ["tickTime", "multiRead.maxOps", "ssl.quorum.server.trustStore.location"] {
        assert!(all.contains(known), "{known} was not found in the jars");
    }
    let mut unknown = Vec::new();
    for name in all {
        let read = Draft::read("zoo.cfg", &format!("{name}=1\n"), &[]).finish(MyId::Unchecked, None);
        let warnings = read.map_or_else(|refused| refused.warnings, |(_, warnings)| warnings);
        if warnings.iter().any(|warning| warning.reason.contains("unknown key")) {
            unknown.push(name);
        }
    }
    assert!(unknown.is_empty(), "unknown: {unknown:?}");
}
