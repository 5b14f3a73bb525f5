//! Keeps the table in docs/internals/planner.md equal to `RULES`.

use std::fs;

use super::table::{RULES, Rank, Rule};
use crate::identity::Intent;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/internals/planner.md");
const HEADER: &str = "| the rule finds that | intents | exit code | rank |\n|---|---|---|---|\n";

fn name_of(intent: Intent) -> &'static str {
    match intent {
        Intent::UseData => "use data",
        Intent::Stop => "stop",
        Intent::Replace => "replace",
        Intent::Start => "start",
        Intent::Upgrade => "upgrade",
        Intent::Lead => "lead",
        Intent::Restore => "restore",
        Intent::Deploy => "deploy",
        Intent::Destroy => "destroy",
        Intent::DestroyData => "destroy data",
    }
}

fn row(rule: &Rule) -> String {
    let intents = Vec::from_iter(rule.intents.iter().copied().map(name_of)).join(", ");
    let exits = match rule.exits {
        [] => "warns".to_owned(),
        exits => Vec::from_iter(exits.iter().map(u8::to_string)).join(" or "),
    };
    let rank = match rule.rank {
        Rank::Cause => "cause",
        Rank::Detail => "detail",
        Rank::Always => "always",
        Rank::Postponement => "postponement",
    };
    format!("| {} | {intents} | {exits} | {rank} |\n", rule.name)
}

#[test]
fn the_manual_shows_the_table_of_rules() {
    let page = fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(HEADER).expect("the page has the table's header");
    let shown: String = rest.split_inclusive('\n').take_while(|line| line.starts_with('|')).collect();
    let rows: String = RULES.iter().map(row).collect();
    if std::env::var_os("ZKCTL_UPDATE_REFERENCE").is_some() {
        return fs::write(PAGE, [before, HEADER, &rows, &rest[shown.len()..]].concat()).unwrap();
    }
    assert!(
        shown == rows,
        "docs/internals/planner.md is out of date; run: ZKCTL_UPDATE_REFERENCE=1 cargo test -p zkctl-ops --lib rules::manual"
    );
}
