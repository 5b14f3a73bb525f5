//! Every link, path, test name and quoted message in the manual exists.

use super::{Page, assert_none, code, contents, pages, pages_and_test_tables, read};
use harness::paths;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The pages and headings that messages name. The last release's binary goes on printing them.
const NAMED_BY_MESSAGES: &[(&str, &str)] = &[
    ("docs/operating/authentication.md", "The ensemble's secret"),
    ("docs/operating/disaster-recovery.md", "A server's data has diverged"),
    ("docs/operating/disaster-recovery.md", "Writes that a leader lacks"),
    ("docs/operating/membership.md", "Grow a standalone server by hand"),
    ("docs/operating/tls.md", "CA rotation"),
];

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// The targets of a page's links within the checkout.
fn links(page: &Page) -> Vec<String> {
    let prose = page.prose();
    let targets = prose.split("](").skip(1).map(|rest| rest.split(')').next().unwrap().to_owned());
    targets.filter(|target| !target.starts_with("https://")).collect()
}

/// The file that a link points to, if it exists, and its anchor.
fn resolve<'a>(page: &Page, link: &'a str) -> (Option<PathBuf>, &'a str) {
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let own = paths::root().join(&page.path);
    let target = if file.is_empty() { own } else { own.with_file_name(file) };
    (target.canonicalize().ok(), fragment)
}

#[test]
fn every_link_and_anchor_exists_and_every_page_is_linked() {
    let pages = pages_and_test_tables();
    let (mut problems, mut linked) = (Vec::new(), BTreeSet::from(["README.md"]));
    for page in &pages {
        for link in links(page) {
            let (file, fragment) = resolve(page, &link);
            let target = pages.iter().find(|other| resolve(other, "").0 == file);
            let has_anchor = target.is_some_and(|t| t.headings().iter().any(|h| anchor(h) == fragment));
            if file.is_none() || !(fragment.is_empty() || has_anchor) {
                problems.push(format!("{}: broken link {link}", page.path));
            }
            linked.extend(target.map(|t| t.path.as_str()).filter(|path| *path != page.path));
        }
    }
    let orphans = pages.iter().filter(|page| !linked.contains(page.path.as_str()));
    problems.extend(orphans.map(|page| format!("no page links to {}", page.path)));
    assert_none(&problems);
}

/// mdBook leaves out a page that the table of contents lacks.
#[test]
fn every_page_is_on_the_site() {
    let not_on_the_site = ["README.md", "docs/SUMMARY.md"];
    let mut expected: Vec<String> = pages().into_iter().map(|page| page.path).collect();
    expected.retain(|path| !not_on_the_site.contains(&path.as_str()));
    let mut listed = contents();
    expected.sort();
    listed.sort();
    assert_eq!(listed, expected, "docs/SUMMARY.md must list each page once");
}

/// A test or file that is renamed must be renamed in the manual too.
#[test]
fn the_names_in_the_docs_exist() {
    let code = code(&["src", "tests", "fuzz"]);
    let words: BTreeSet<&str> = code.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect();
    let mut problems = Vec::new();
    for page in pages_and_test_tables() {
        for name in page.code_spans() {
            let is_plain = name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
            // The code adds the prefix of metrics.
            let is_identifier = is_plain && name.matches('_').count() >= 3 && !name.starts_with("zk_");
            let is_path = ["src/", "tests/", "docs/", "benches/", "packaging/", ".ci/", ".github/"]
                .iter()
                .any(|directory| name.starts_with(directory));
            let path = name.split(' ').next().unwrap();
            // A run of capitals is a placeholder.
            let has_placeholder =
                path.as_bytes().windows(4).any(|run| run.iter().all(u8::is_ascii_uppercase));
            if (is_identifier && !words.contains(name.as_str()) && !code.contains(&name))
                || (is_path && !has_placeholder && !paths::root().join(path).exists())
            {
                problems.push(format!("{}: there is no `{name}`", page.path));
            }
        }
    }
    assert_none(&problems);
}

#[test]
fn pages_that_the_code_names_exist() {
    let code = code(&["src", "tests"]);
    let words = code.split(|c: char| !c.is_ascii_alphanumeric() && !"/-_.".contains(c));
    let named = words.filter_map(|word| Some(word[word.find("docs/")?..].trim_end_matches('.')));
    let missing = named.filter(|path| path.contains(".md") && !paths::root().join(path).exists());
    assert_none(&missing.map(|path| format!("there is no {path}")).collect::<Vec<_>>());
}

#[test]
fn sections_that_released_messages_name_exist() {
    for (path, heading) in NAMED_BY_MESSAGES {
        let page = Page { path: (*path).into(), text: read(path) };
        assert!(page.headings().contains(heading), "{path} needs the heading \"{heading}\"");
    }
}

#[test]
fn each_entry_of_the_messages_stands_under_a_real_message() {
    let (code, page) = (code(&["src"]), read("docs/reference/messages.md"));
    let headings = page.lines().filter(|line| line.starts_with("### "));
    let quotes: Vec<&str> = headings.flat_map(|heading| heading.split('`').skip(1).step_by(2)).collect();
    assert!(quotes.len() > 8, "{quotes:?}");
    let stale = quotes.iter().filter(|quote| !code.contains(**quote));
    assert_none(&stale.map(|quote| format!("no message has `{quote}`")).collect::<Vec<_>>());
}
