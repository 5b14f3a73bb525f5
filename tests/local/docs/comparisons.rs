//! A row of the comparison tables that calls zkctl the same as Apache ZooKeeper names a test that compares them, or says "not compared".

use super::{assert_none, files, read};
use harness::paths;
use std::collections::BTreeMap;
use std::fs;

const FEATURES: &str = "tests/system/apache/comparisons.md";
const DIFFERENCES: &str = "docs/reference/compatibility.md";
/// How a cell says "same" without beginning with that word.
const CLAIMS: [&str; 5] = ["as in Apache", "as by Apache", "as Apache's", "are Apache's", "same as Apache"];
/// What a file of tests names if it runs Apache's server, client or scripts, or reads bytes that Apache wrote.
const SIGNS: [&str; 7] = [
    "Apache38",
    "Apache39",
    "Pair::start",
    "golden(",
    "apache_jars",
    "originals/zookeeper",
    "/usr/share/zookeeper",
];

/// The tests below `tests`, each with whether its file uses Apache ZooKeeper.
fn tests() -> BTreeMap<String, bool> {
    let mut found = BTreeMap::new();
    for file in files(&paths::root().join("tests"), "rs").iter().filter(|file| !file.ends_with(file!())) {
        let text = fs::read_to_string(file).unwrap();
        let uses_apache = SIGNS.iter().any(|sign| text.contains(sign));
        let names =
            text.split("#[test]").skip(1).filter_map(|rest| rest.split_once("fn ")?.1.split_once('('));
        for (name, _) in names {
            *found.entry(name.to_owned()).or_default() |= uses_apache;
        }
    }
    found
}

/// The cells of the rows that say "same", outside the legend.
fn claims(page: &str) -> Vec<Vec<&str>> {
    let rows = page.lines().skip_while(|line| !line.starts_with("## ")).filter(|line| line.starts_with("| "));
    let rows = rows.map(|row| row.trim_matches('|').split('|').map(str::trim).collect::<Vec<_>>());
    let is_claim = |cell: &&str| cell.starts_with("same") || CLAIMS.iter().any(|claim| cell.contains(claim));
    rows.filter(|cells| cells[1..].iter().any(is_claim)).collect()
}

/// What is wrong with the evidence in these cells.
fn problem(cells: &[&str], tests: &BTreeMap<String, bool>) -> Option<String> {
    let text = cells.join(" ");
    let spans: Vec<&str> = text.split('`').skip(1).step_by(2).collect();
    let is_name = |span: &&&str| span.matches('_').count() >= 2;
    if let Some(name) = spans.iter().filter(is_name).find(|name| tests.get(**name) != Some(&true)) {
        return Some(format!("`{name}` is no test that uses Apache ZooKeeper"));
    }
    let is_shown = text.contains("not compared") || spans.iter().any(|span| tests.get(*span) == Some(&true));
    (!is_shown)
        .then(|| "name the test that compares it with Apache ZooKeeper, or write \"not compared\"".into())
}

#[test]
fn each_row_that_says_same_names_its_test_or_says_not_compared() {
    let (tests, page) = (tests(), read(FEATURES));
    let claims = claims(&page);
    assert!(claims.len() > 50, "{claims:?}");
    let problems = claims.iter().filter_map(|cells| {
        problem(&cells[cells.len() - 1..], &tests).map(|why| format!("{FEATURES}: {}: {why}", cells[0]))
    });
    assert_none(&problems.collect::<Vec<_>>());
}

#[test]
fn the_page_of_differences_has_no_row_that_says_same() {
    let page = read(DIFFERENCES);
    let claims = claims(&page);
    assert!(claims.is_empty(), "these rows belong in {FEATURES}, with their tests: {claims:?}");
}

#[test]
fn rows_without_evidence_are_found() {
    let tests = tests();
    let page = "## T\n| a | same | |\n| b | same | `no_such_test` |\n| c | same | `pages_stay_short` |\n| d | better | |\n\
                | e | same | not compared |\n| f | as in Apache ZooKeeper | `apache_and_zkctl_answer_alike` |\n";
    let found = claims(page).into_iter().map(|cells| (cells[0], problem(&cells[2..], &tests).is_some()));
    assert_eq!(
        found.collect::<Vec<_>>(),
        [("a", true), ("b", true), ("c", true), ("e", false), ("f", false)]
    );
}
