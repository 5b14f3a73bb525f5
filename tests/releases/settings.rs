//! Every setting of each release is still known. A key counts as lost if it gets the complaint that a control key gets.

use std::fs;
use std::path::Path;

use harness::project::Project;
use serde_json::json;
use zkctl_ops::inventory;

use crate::record::{Record, nothing_is_lost};

const UNKNOWN: &str = "qqqqqqqq";
/// A key of a feature that zkctl does not have.
const UNSUPPORTED: &str = "audit.impl.class";
/// A key that tunes a part of Apache ZooKeeper which zkctl does not have.
const IGNORED: &str = "flushDelay";

fn lost_in_zoo_cfg(lines: &[String]) -> Vec<String> {
    let keys = lines.iter().filter_map(|line| line.strip_prefix("zoo.cfg")?.split_once(' '));
    let names = keys.clone().map(|(_, key)| key).filter(|key| *key != IGNORED);
    let text: String = names.chain([UNKNOWN, UNSUPPORTED, IGNORED]).map(|key| format!("{key}=1\n")).collect();
    let project = Project::empty("settings");
    project.write("zoo.cfg", &text);
    let findings = project.json("lint zoo.cfg");
    let warnings: Vec<&str> =
        findings["warnings"].as_array().unwrap().iter().flat_map(|w| w.as_str()).collect();
    let about = |key: &str| {
        let prefix = format!(" {key}: ");
        warnings.iter().filter_map(move |warning| Some(warning.split_once(&prefix)?.1))
    };
    let controls = [UNKNOWN, UNSUPPORTED].map(|key| about(key).next().unwrap());
    let ignored = warnings.iter().find(|warning| warning.contains(IGNORED)).unwrap();
    let is_lost = |&(kind, key): &(&str, &str)| {
        about(key).any(|warning| controls.iter().any(|control| warning.starts_with(control)))
            || kind.is_empty() && ignored.split([' ', ',', ';']).any(|word| word == key)
    };
    keys.filter(is_lost).map(|(_, key)| format!("zoo.cfg {key}")).collect()
}

/// The complaints about an inventory of one node that has `value` at `path`.
fn complaints(path: &str, value: &str) -> Vec<String> {
    let mut top = json!({ "cluster": "local", "nodes": [{ "name": "zk1", "id": 1, "host": "127.0.0.1" }] });
    let (start, path) = match path.strip_prefix("nodes.") {
        Some(path) => (&mut top["nodes"][0], path),
        None => (&mut top, path),
    };
    *path.split('.').fold(start, |place, key| &mut place[key]) = value.into();
    let problems = inventory::parse("inventory.yaml", &top.to_string(), Path::new("/")).err();
    problems.into_iter().flatten().map(|problem| problem.message).collect()
}

/// `setting` is `PATH` or `PATH=VALUE`.
fn is_lost_in_inventory(setting: &str) -> bool {
    let (name, control, actual) = match setting.split_once('=') {
        Some((path, value)) => (value, complaints(path, UNKNOWN), complaints(path, value)),
        None => {
            let (parent, key) = setting.split_at(setting.rfind('.').map_or(0, |dot| dot + 1));
            (key, complaints(&format!("{parent}{UNKNOWN}"), "1"), complaints(setting, "1"))
        }
    };
    let control = control.iter().find(|complaint| complaint.contains(UNKNOWN));
    control.is_none_or(|complaint| actual.contains(&complaint.replace(UNKNOWN, name)))
}

#[test]
fn settings_are_still_known() {
    let binary = fs::read(harness::paths::zkctl()).unwrap();
    nothing_is_lost(&Record::all(), |record| {
        let lines = record.lines("settings.txt");
        let is_lost = |line: &&String| match line.split_once(' ').unwrap() {
            ("inventory", setting) => is_lost_in_inventory(setting),
            ("env", name) => memchr::memmem::find(&binary, name.as_bytes()).is_none(),
            _ => false,
        };
        lines.iter().filter(is_lost).cloned().chain(lost_in_zoo_cfg(&lines)).collect()
    });
}

#[test]
fn a_missing_setting_is_noticed() {
    let lines =
        ["zoo.cfg tickTime", "zoo.cfg tickTimes", "zoo.cfg maxBatchSize", "zoo.cfg-ignored fips-mode"];
    assert_eq!(lost_in_zoo_cfg(&lines.map(Into::into)), ["zoo.cfg tickTimes", "zoo.cfg maxBatchSize"]);
    for setting in ["clusters", "nodes.ssh.users", "connection=telnet", "gone.key"] {
        assert!(is_lost_in_inventory(setting), "{setting}");
    }
}
