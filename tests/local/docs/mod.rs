//! Checks the manual (README.md and docs/) against the source and the binary.

mod comparisons;
mod examples;
mod references;
mod tables;
mod threat_model;
mod wording;

use harness::paths;
use std::fs;
use std::path::{Path, PathBuf};

/// A Markdown file of the manual.
struct Page {
    /// Relative to the checkout.
    path: String,
    text: String,
}

impl Page {
    /// The lines outside (`false`) or inside (`true`) fenced blocks.
    fn lines(&self, fenced: bool) -> Vec<&str> {
        let mut inside = false;
        let keep = |line: &&str| {
            let is_fence = line.trim_start().starts_with("```");
            inside ^= is_fence;
            !is_fence && inside == fenced
        };
        self.text.lines().filter(keep).collect()
    }

    /// The text outside (0) or inside (1) backticks, without fenced blocks.
    fn parts(&self, which: usize) -> Vec<String> {
        self.lines(false).join("\n").split('`').skip(which).step_by(2).map(|s| s.replace('\n', " ")).collect()
    }

    fn prose(&self) -> String {
        self.parts(0).join(" ")
    }

    fn code_spans(&self) -> Vec<String> {
        self.parts(1)
    }

    fn headings(&self) -> Vec<&str> {
        let lines = self.lines(false).into_iter().filter(|line| line.starts_with('#'));
        lines.map(|line| line.trim_start_matches('#').trim()).collect()
    }
}

fn read(path: &str) -> String {
    fs::read_to_string(paths::root().join(path)).unwrap_or_else(|e| panic!("{path}: {e}"))
}

/// The files below a directory that have this extension, sorted.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() && !path.ends_with("target") {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

fn pages() -> Vec<Page> {
    let root = paths::root();
    let page = |file: PathBuf| {
        let path = file.strip_prefix(root).unwrap().display().to_string();
        Page { text: read(&path), path }
    };
    files(&root.join("docs"), "md").into_iter().chain([root.join("README.md")]).map(page).collect()
}

/// The pages of the site's sidebar, in their order.
fn contents() -> Vec<String> {
    let summary = read("docs/SUMMARY.md");
    summary.split("](").skip(1).map(|rest| format!("docs/{}", rest.split(')').next().unwrap())).collect()
}

/// The English pages of the guide, in their order.
fn guide() -> Vec<String> {
    contents()
        .into_iter()
        .filter(|path| path.starts_with("docs/guide/") && !path.ends_with(".zh.md"))
        .collect()
}

/// The manual, and the tables that lie beside the tests.
fn pages_and_test_tables() -> Vec<Page> {
    let tables = [
        "tests/memory/sim/mutants.md",
        "tests/system/apache/comparisons.md",
        "tests/system/torture/disturbances/results.md",
        "tests/README.md",
    ];
    pages().into_iter().chain(tables.map(|path| Page { path: path.into(), text: read(path) })).collect()
}

/// All Rust code below these directories, with continued string literals joined.
fn code(directories: &[&str]) -> String {
    let files = directories.iter().flat_map(|directory| files(&paths::root().join(directory), "rs"));
    let text: String = files.map(|file| fs::read_to_string(file).unwrap()).collect();
    text.split("\\\n").map(str::trim_start).collect()
}

#[track_caller]
fn assert_none(problems: &[String]) {
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
