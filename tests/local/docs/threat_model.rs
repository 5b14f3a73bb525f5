//! Each row of the threat model has a row in tests/README.md that names its tests.

use super::{assert_none, code, read};

const MODEL: &str = "docs/SECURITY.md";
const TESTS: &str = "tests/README.md";

/// The cells of the first table below the heading "Threat model", without its header.
fn rows(page: &str) -> Vec<Vec<&str>> {
    let (_, section) = page.split_once("## Threat model\n").unwrap();
    let table =
        section.lines().skip_while(|line| !line.starts_with('|')).take_while(|line| line.starts_with('|'));
    table.skip(2).map(|row| row.trim_matches('|').split('|').map(str::trim).collect()).collect()
}

#[test]
fn each_row_of_the_threat_model_names_its_tests() {
    let (model, tests) = (read(MODEL), read(TESTS));
    let (threats, rows) = (rows(&model), rows(&tests));
    let subjects = |rows: &[Vec<&str>]| rows.iter().map(|cells| cells[0].to_owned()).collect::<Vec<_>>();
    assert!(!threats.is_empty(), "{MODEL} has no rows");
    assert_eq!(subjects(&threats), subjects(&rows), "the rows of {MODEL} and of {TESTS}");

    let code = code(&["src", "tests"]);
    let functions =
        code.split("#[test]").skip(1).filter_map(|rest| rest.split_once("fn ")?.1.split_once('('));
    let known: Vec<&str> = functions.map(|(name, _)| name).collect();
    let mut problems = Vec::new();
    for cells in &rows {
        if !cells[1].contains('`') {
            problems.push(format!("{TESTS}: {}: name a test of the protection", cells[0]));
        }
        let names = cells[1..].iter().flat_map(|cell| cell.split('`').skip(1).step_by(2));
        let unknown = names.filter(|name| !known.contains(name));
        problems.extend(unknown.map(|name| format!("{TESTS}: {}: `{name}` is no test", cells[0])));
    }
    assert_none(&problems);
}
