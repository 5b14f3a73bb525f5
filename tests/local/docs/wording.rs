//! The manual uses the field's own terms, is short, and keeps no diary.

use super::{assert_none, guide, pages, read};
use harness::project::Project;

/// What operators search for, and the page that must have it in a heading.
const TERMS: &[(&str, &str)] = &[
    ("CA rotation", "operating/tls"),
    ("mTLS", "operating/tls"),
    ("connect string", "guide/connect"),
    ("rolling upgrade", "guide/upgrade"),
    ("downgrade", "guide/upgrade"),
    ("rolling reboot", "guide/patch"),
    ("quorum loss", "guide/down"),
    ("quorum loss", "operating/disaster-recovery"),
    ("disaster recovery", "operating/disaster-recovery"),
    ("full disk", "guide/down"),
    ("authentication", "operating/authentication"),
    ("Kerberos", "operating/authentication"),
    ("sizing", "operating/tuning"),
    ("recover a deleted subtree", "guide/undo"),
    ("GitOps", "operating/kubernetes"),
    ("point-in-time restore", "operating/backup-and-restore"),
    ("slow writes", "reference/messages"),
    ("replace a host", "guide/members"),
    ("monitoring", "guide/monitor"),
    ("troubleshooting", "guide/down"),
];

/// Phrases that no reader would search for, and what to write instead.
const PRIVATE_PHRASES: &[(&str, &str)] = &[
    ("the original", "Apache ZooKeeper"),
    ("for good", "permanently"),
    ("stands still", "hangs"),
    ("hand-over", "leadership transfer"),
    ("stranger", "unauthenticated peer"),
    ("order socket", "control socket"),
    ("log in at", "authenticate"),
    ("verb", "command"),
    ("exchange the authority", "CA rotation"),
    ("most voters are gone", "quorum loss"),
];

fn private_phrases(place: &str, text: &str) -> Vec<String> {
    let lower = text.to_lowercase();
    let words: Vec<&str> = lower.split(|c: char| !c.is_alphanumeric() && c != '-').collect();
    let text = format!(" {} ", words.iter().filter(|w| !w.is_empty()).copied().collect::<Vec<_>>().join(" "));
    let is_used =
        |phrase: &str| text.contains(&format!(" {phrase} ")) || text.contains(&format!(" {phrase}s "));
    let used = PRIVATE_PHRASES.iter().filter(|(phrase, _)| is_used(phrase));
    used.map(|(phrase, term)| format!("{place}: write \"{term}\", not \"{phrase}\"")).collect()
}

#[test]
fn an_operators_terms_find_their_page() {
    let pages = pages();
    for (term, name) in TERMS {
        let page = pages.iter().find(|page| page.path == format!("docs/{name}.md")).unwrap();
        let is_found = page.headings().iter().any(|h| h.to_lowercase().contains(&term.to_lowercase()));
        assert!(is_found, "{}: no heading has \"{term}\"", page.path);
    }
}

#[test]
fn pages_stay_short() {
    for page in pages() {
        let lines = page.text.lines().count();
        assert!(lines <= 320 || !page.path.starts_with("docs/operating/"), "{}: {lines} lines", page.path);
    }
    assert!(read("docs/performance.md").lines().count() <= 150);
}

/// At 200 words a minute, with the commands and their output.
#[test]
fn the_guide_takes_half_an_hour() {
    let words: usize = guide().iter().map(|path| read(path).split_whitespace().count()).sum();
    assert!(
        (1..=30 * 200).contains(&words),
        "{words} words: move the edge cases to a topic or to the reference"
    );
}

/// Code spans and blocks are exempt: they quote names and messages.
#[test]
fn the_manual_has_no_private_phrases() {
    assert_eq!(private_phrases("", "It is gone for\ngood. Verbose verbs.").len(), 2);
    let pages = pages().into_iter();
    assert_none(&pages.flat_map(|page| private_phrases(&page.path, &page.prose())).collect::<Vec<_>>());
}

/// The man pages hold the help of every command.
#[test]
fn the_help_has_no_private_phrases() {
    let project = Project::empty("docs-help");
    let mut problems = private_phrases("zkctl --help", &project.expect("--help", 0));
    project.expect("man man", 0);
    let man_pages = super::files(&project.path.join("man"), "1");
    assert!(man_pages.len() > 30, "{man_pages:?}");
    for file in man_pages {
        let text = std::fs::read_to_string(&file).unwrap().replace("\\-", "-").replace("\\*(Aq", "'");
        problems.extend(private_phrases(&file.file_name().unwrap().to_string_lossy(), &text));
    }
    assert_none(&problems);
}

#[test]
fn only_the_changelog_and_the_formats_name_commits() {
    let is_hash = |word: &&str| {
        (7..=40).contains(&word.len())
            && word.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
            && word.bytes().any(|b| b.is_ascii_digit())
            && word.bytes().any(|b| b.is_ascii_alphabetic())
    };
    let mut problems = Vec::new();
    for page in pages() {
        if !["docs/CHANGELOG.md", "docs/reference/formats.md"].contains(&page.path.as_str()) {
            let hashes = page.text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(is_hash);
            problems.extend(hashes.map(|hash| format!("{}: {hash} looks like a commit", page.path)));
        }
    }
    assert_none(&problems);
}
