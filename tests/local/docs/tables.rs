//! The reference tables name everything that the source knows, and nothing else.

use super::read;
use zkctl_proto::config::DEFAULTS;

const FEATURES: &str = "tests/system/apache/comparisons.md";
const SETTINGS: &str = "docs/reference/configuration.md";
/// Keys that the parser recognizes by their prefix.
const NUMBERED: [&str; 6] =
    ["server.N", "group.N", "weight.N", "authProvider.N", "zkctl.jaas.NAME", "zkctl.joined.N"];

/// The rows below a heading of the page and its subheadings: the names in the first cell, and the last cell.
fn rows(page: &str, heading: &str) -> Vec<(Vec<String>, String)> {
    let (_, part) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    let part = part.split("\n## ").next().unwrap();
    let lines = part.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |"));
    let cells = lines.map(|line| {
        let names =
            line.split(" | ").next().unwrap().split(", ").map(|name| name.trim_matches('`').to_owned());
        (names.collect(), line.rsplit(" | ").next().unwrap().to_owned())
    });
    let is_head = |names: &[String]| ["operation", "setting", "word"].contains(&names[0].as_str());
    cells.filter(|(names, _): &(Vec<String>, String)| !is_head(names)).collect()
}

/// The strings in a table of the source.
fn strings(file: &str, table: &str) -> Vec<String> {
    let text = read(file);
    let (_, rest) = text.split_once(&format!("const {table}: &[&str] = &[")).unwrap();
    rest.split("];").next().unwrap().split('"').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn every_operation_and_word_has_its_line() {
    let page = read(FEATURES);
    let sorted = |names: &mut dyn Iterator<Item = String>| {
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    };
    for (heading, file, sign) in [
        ("Operations", "src/proto/wire/opcode.rs", ", \""),
        ("Four-letter words", "src/proto/wire/words/mod.rs", " = \""),
    ] {
        let text = read(file);
        let defined = text
            .lines()
            .filter(|line| line.starts_with("    ") && line.ends_with("\";") && line.contains(sign));
        let known = sorted(&mut defined.map(|line| line.split('"').nth(1).unwrap().to_owned()));
        assert!(known.len() > 15, "{file}: {known:?}");
        let named = sorted(&mut rows(&page, heading).into_iter().flat_map(|(names, _)| names));
        assert_eq!(named, known, "{FEATURES}: {heading}");
    }
}

#[test]
fn every_setting_has_its_line() {
    let page = read(SETTINGS);
    let tables = "src/proto/config/defaults.rs";
    let used = [strings(tables, "KNOWN"), strings("src/proto/config/keys.rs", "FILE_KEYS")].concat();
    let idle = [strings(tables, "WITHOUT_EFFECT"), strings(tables, "ABSENT")].concat();
    let is_of = |known: &String, name: &str| {
        if known.ends_with(['.', '_']) { name.starts_with(known.as_str()) } else { name == known }
    };
    let rows = rows(&page, "Settings");
    let mut wrong = Vec::new();
    let numbered = NUMBERED.map(str::to_owned);
    // The site lists the settings without effect, from the source.
    for known in used.iter().chain(&numbered) {
        if !rows.iter().flat_map(|(names, _)| names).any(|name| is_of(known, name)) {
            wrong.push(format!("{known} has no line"));
        }
    }
    for (names, answer) in &rows {
        for name in names {
            let is_used = used.contains(name) || NUMBERED.contains(&name.as_str());
            let is_idle = idle.iter().any(|known| is_of(known, name));
            if !is_used && !is_idle {
                wrong.push(format!("zkctl does not know {name}"));
            } else if !is_used && answer.starts_with("same") && !answer.starts_with("same as `true`") {
                wrong.push(format!("{name} has no effect, and is called the same"));
            } else if is_used && answer.starts_with("absent") && !answer.contains("refuses to start") {
                wrong.push(format!("{name} has an effect, and is called absent"));
            }
        }
    }
    assert!(wrong.is_empty(), "{SETTINGS}: {}", wrong.join("\n"));
}

#[test]
fn the_documented_defaults_are_the_parsers() {
    let defaults: [(&str, i64); 13] = [
        ("tickTime", DEFAULTS.tick_ms.into()),
        ("initLimit", DEFAULTS.init_limit.into()),
        ("syncLimit", DEFAULTS.sync_limit.into()),
        ("minSessionTimeout", DEFAULTS.min_session_ticks.into()),
        ("maxSessionTimeout", DEFAULTS.max_session_ticks.into()),
        ("maxClientCnxns", DEFAULTS.max_client_cnxns.into()),
        ("globalOutstandingLimit", DEFAULTS.global_outstanding.into()),
        ("jute.maxbuffer", DEFAULTS.jute_max_buffer.into()),
        ("preAllocSize", DEFAULTS.prealloc_kb.try_into().unwrap()),
        ("snapSizeLimitInKb", DEFAULTS.snap_size_limit_kb),
        ("autopurge.snapRetainCount", DEFAULTS.snap_retain_count.into()),
        ("fsync.warningthresholdms", DEFAULTS.fsync_warning_ms.try_into().unwrap()),
        ("cnxTimeout", DEFAULTS.cnx_timeout_ms.into()),
    ];
    let page = read(SETTINGS);
    assert_eq!(rows(&page, "Defaults").len(), defaults.len());
    for (key, value) in defaults {
        assert!(
            page.contains(&format!("| `{key}` | {value} |")),
            "{SETTINGS}: the default of {key} is {value}"
        );
    }
}

#[test]
fn every_exported_metric_has_a_help_text() {
    let (page, helps) = (read("docs/reference/metrics.md"), read("src/proto/wire/metric_help.txt"));
    let helps: Vec<_> = helps.lines().map(|line| line.split_once(' ').unwrap()).collect();
    let is_exported = |answer: &str| answer.starts_with("same") || answer.starts_with("only zkctl");
    let compared = rows(&page, "Comparison with Apache ZooKeeper").into_iter();
    let mut exported: Vec<_> = compared.filter(|row| is_exported(&row.1)).flat_map(|row| row.0).collect();
    exported.sort();
    assert_eq!(helps.iter().map(|(name, _)| *name).collect::<Vec<_>>(), exported);
}
