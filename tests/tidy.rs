//! The repository's own rules, as tests: floors, what each floor may name, lengths, module headings.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

use std::fs;
use std::path::{Path, PathBuf};

/// Module, its floor, and the tower it stands in: `b` both, `s` server, `o` operator.
const FLOORS: &[(&str, u8, char)] = &[
    ("zxid", 0, 'b'),
    ("ids", 0, 'b'),
    ("time", 0, 'b'),
    ("limits", 0, 'b'),
    ("keyed_map", 0, 'b'),
    ("prng", 0, 'b'),
    ("mutants", 0, 'b'),
    ("jute", 1, 'b'),
    ("wire", 1, 'b'),
    ("format", 1, 'b'),
    ("config", 1, 'b'),
    ("page", 1, 'b'),
    ("tree", 2, 's'),
    ("session", 2, 's'),
    ("auth", 2, 's'),
    ("pipeline", 2, 's'),
    ("zab", 3, 's'),
    ("storage", 4, 's'),
    ("server", 5, 's'),
    ("runtime", 6, 's'),
    ("tls", 1, 'b'),
    ("client", 2, 'o'),
    ("tools", 2, 'o'),
    ("ops", 3, 'o'),
    ("ui", 4, 'o'),
    ("cli", 7, 'b'),
];

/// Words that code below the runtime floor of the server's tower must not contain, and why.
const BANNED_IN_CORE: &[(&str, &str)] = &[
    ("std::net::Tcp", "sockets are the runtime's"),
    ("std::net::Udp", "sockets are the runtime's"),
    ("std::fs", "files are the runtime's"),
    ("std::thread", "threads are the runtime's"),
    ("std::time::", "clocks are the runtime's; use crate::time"),
    ("Instant::now", "clocks are the runtime's"),
    ("SystemTime", "clocks are the runtime's"),
    ("tokio", "the core is not async"),
    ("mio::", "sockets are the runtime's"),
    ("async fn", "the core is not async"),
    (".await", "the core is not async"),
    ("std::collections::HashMap", "use KeyedMap (no iteration, seeded) or BTreeMap"),
    ("std::collections::HashSet", "use KeyedMap (no iteration, seeded) or BTreeSet"),
    ("println!", "the core is silent; `serve` speaks through tracing in the runtime"),
    ("tracing::", "the core is silent; it says what happened in actions"),
];

const FILE_LINES_MAX: usize = 1000;
const FUNCTION_LINES_MAX: usize = 70;

/// Flat match tables that may be longer, by file.
const FLAT_TABLES: &[&str] = &[];

fn sources(dir: &Path, out: &mut Vec<PathBuf>) {
    let mut entries: Vec<_> = fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    entries.sort();
    for path in entries {
        if path.is_dir() {
            sources(&path, out);
        } else if path.extension().is_some_and(|e| e == "rs") {
            out.push(path);
        }
    }
}

fn all_sources() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    sources(&root, &mut files);
    files
        .into_iter()
        .map(|p| (p.strip_prefix(&root).unwrap().display().to_string(), fs::read_to_string(&p).unwrap()))
        .collect()
}

fn module_of(file: &str) -> &str {
    file.split(['/', '.']).next().unwrap()
}

fn floor_of(module: &str) -> Option<(u8, char)> {
    FLOORS.iter().find(|f| f.0 == module).map(|f| (f.1, f.2))
}

/// Code without comments, string contents and `#[cfg(test)]` tails, line by line.
fn code_lines(text: &str) -> Vec<&str> {
    text.lines()
        .take_while(|l| l.trim() != "#[cfg(test)]")
        .map(|l| if l.trim_start().starts_with("//") { "" } else { l })
        .collect()
}

/// Every module that a line names behind `crate::`, a grouped import included.
fn named_modules(line: &str) -> Vec<String> {
    let word = |s: &str| s.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    let mut out = Vec::new();
    for (at, _) in line.match_indices("crate::") {
        let rest = &line[at + "crate::".len()..];
        match rest.strip_prefix('{') {
            Some(group) => {
                let mut depth = 0;
                let mut start = true;
                for (i, c) in group.char_indices() {
                    match c {
                        '{' => depth += 1,
                        '}' if depth == 0 => break,
                        '}' => depth -= 1,
                        ',' if depth == 0 => {
                            start = true;
                            continue;
                        }
                        _ => {}
                    }
                    if start && !c.is_whitespace() {
                        out.push(word(&group[i..]));
                        start = false;
                    }
                }
            }
            None => out.push(word(rest)),
        }
    }
    out
}

#[test]
fn every_module_stands_on_a_floor_and_imports_only_downwards() {
    let mut wrong = Vec::new();
    for (file, text) in all_sources() {
        let module = module_of(&file);
        if module == "lib" || module == "main" {
            continue;
        }
        let Some((floor, tower)) = floor_of(module) else {
            wrong.push(format!("src/{file}: module `{module}` has no floor in tests/tidy.rs"));
            continue;
        };
        // Imports may span lines; joining them loses the line number but not the names.
        let joined = code_lines(&text).join(" ");
        for target in named_modules(&joined) {
            if target == module || target.is_empty() {
                continue;
            }
            let Some((below, target_tower)) = floor_of(&target) else { continue };
            let same_floor_state = floor == below && floor == 2 && tower == 's';
            let towers_meet = tower == 'b' || target_tower == 'b' || tower == target_tower;
            let downwards = below < floor || (floor == below && floor <= 1) || same_floor_state;
            if !downwards || !towers_meet {
                wrong.push(format!("src/{file} ({module}, floor {floor}) names {target} (floor {below})"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_core_names_no_io_clock_thread_or_hidden_order() {
    let mut wrong = Vec::new();
    for (file, text) in all_sources() {
        match floor_of(module_of(&file)) {
            Some((floor, 's' | 'b')) if floor < 6 => {}
            _ => continue,
        }
        for (number, line) in code_lines(&text).iter().enumerate() {
            for (word, why) in BANNED_IN_CORE {
                if line.contains(word) {
                    wrong.push(format!("src/{file}:{}: `{word}`: {why}", number + 1));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn below_the_runtime_only_the_tree_has_locks() {
    for (file, text) in all_sources() {
        let is_below = matches!(floor_of(module_of(&file)), Some((2..6, 's')));
        let locks =
            |line: &&str| ["Mutex", "RwLock", "Atomic", "Condvar"].iter().any(|word| line.contains(word));
        if is_below && code_lines(&text).iter().any(locks) {
            assert!(["tree/shared.rs", "tree/sync.rs"].contains(&&*file), "src/{file}: use tree::shared");
        }
    }
}

#[test]
fn every_file_says_what_it_owns() {
    let silent: Vec<_> = all_sources()
        .into_iter()
        .filter(|(_, text)| !text.starts_with("//!"))
        .map(|(file, _)| format!("src/{file} does not open with `//!`"))
        .collect();
    assert!(silent.is_empty(), "{}", silent.join("\n"));
}

#[test]
fn files_and_functions_stay_readable() {
    let mut wrong = Vec::new();
    for (file, text) in all_sources() {
        if FLAT_TABLES.contains(&file.as_str()) {
            continue;
        }
        let lines = text.lines().count();
        if lines > FILE_LINES_MAX {
            wrong.push(format!("src/{file}: {lines} lines, more than {FILE_LINES_MAX}"));
        }
        let mut open: Option<(usize, usize, String)> = None;
        for (number, line) in code_lines(&text).iter().enumerate() {
            let indent = line.len() - line.trim_start().len();
            let head = line.trim_start();
            let is_fn = [
                "fn ",
                "pub fn ",
                "pub(crate) fn ",
                "pub(super) fn ",
                "async fn ",
                "pub async fn ",
                "const fn ",
            ]
            .iter()
            .any(|p| head.starts_with(p));
            if is_fn && open.is_none() {
                open = Some((number, indent, head.chars().take(60).collect()));
            }
            if let Some((start, depth, name)) = &open {
                let closes = line.trim_end() == format!("{}}}", " ".repeat(*depth));
                if closes || (*start == number && head.ends_with(['}', ';'])) {
                    let length = number - start + 1;
                    if length > FUNCTION_LINES_MAX {
                        wrong.push(format!("src/{file}:{}: {length} lines: {name}", start + 1));
                    }
                    open = None;
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_checker_sees_grouped_imports() {
    assert_eq!(named_modules("use crate::{ids::Sid, zab::{Role, Vote}, time};"), ["ids", "zab", "time"]);
    assert_eq!(named_modules("let x = crate::wire::Stat; crate::tree::f()"), ["wire", "tree"]);
}

/// Docs name the tests that show what they say. A test that is renamed must be renamed there too.
#[test]
fn the_names_in_the_docs_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for dir in ["src", "tests", "benches", "fuzz"] {
        sources(&root.join(dir), &mut files);
    }
    let code: String = files.iter().map(|file| fs::read_to_string(file).unwrap()).collect();
    let pages = fs::read_dir(root.join("docs")).unwrap().map(|entry| entry.unwrap().path());
    for page in
        pages.chain([root.join("README.md")]).filter(|page| page.extension().is_some_and(|e| e == "md"))
    {
        let text = fs::read_to_string(&page).unwrap();
        let is_name = |word: &&str| {
            let plain = word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
            // Metrics have a prefix that the code adds.
            plain && word.matches('_').count() >= 3 && !word.starts_with("zk_")
        };
        for name in text.split('`').filter(is_name) {
            assert!(code.contains(name), "{}: there is no `{name}`", page.display());
        }
    }
}

const TABLES: &str = "docs/compatibility-tables.md";

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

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

/// The page that says of everything whether zkctl has it names all that the source knows, and nothing else.
#[test]
fn every_operation_and_word_has_its_line() {
    let page = read(TABLES);
    let sorted = |names: &mut dyn Iterator<Item = String>| {
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    };
    for (heading, file, sign) in [
        ("Operations", "src/wire/opcode.rs", ", \""),
        ("Four-letter words", "src/wire/words/mod.rs", " = \""),
    ] {
        let text = read(file);
        let defined = text
            .lines()
            .filter(|line| line.starts_with("    ") && line.ends_with("\";") && line.contains(sign));
        let known = sorted(&mut defined.map(|line| line.split('"').nth(1).unwrap().to_owned()));
        assert!(known.len() > 15, "{file}: {known:?}");
        let named = sorted(&mut rows(&page, heading).into_iter().flat_map(|(names, _)| names));
        assert_eq!(named, known, "{TABLES}: {heading}");
    }
}

#[test]
fn every_setting_has_its_line() {
    let page = read(TABLES);
    let tables = "src/config/defaults.rs";
    let used = [strings(tables, "KNOWN"), strings("src/config/keys.rs", "FILE_KEYS")].concat();
    let idle = [strings(tables, "WITHOUT_EFFECT"), strings(tables, "ABSENT")].concat();
    let is_of = |known: &String, name: &str| {
        if known.ends_with(['.', '_']) { name.starts_with(known.as_str()) } else { name == known }
    };
    let rows = rows(&page, "Settings");
    let mut wrong = Vec::new();
    for known in used.iter().chain(&idle) {
        if !rows.iter().flat_map(|(names, _)| names).any(|name| is_of(known, name)) {
            wrong.push(format!("{known} has no line"));
        }
    }
    for (names, answer) in &rows {
        for name in names {
            let is_used = used.contains(name) || ["server.N", "group.N", "weight.N"].contains(&name.as_str());
            let is_idle = idle.iter().any(|known| is_of(known, name));
            if !is_used && !is_idle {
                wrong.push(format!("zkctl does not know {name}"));
            } else if !is_used && answer.starts_with("same") && !answer.starts_with("same as `true`") {
                wrong.push(format!("{name} has no effect, and is called the same"));
            }
        }
    }
    assert!(wrong.is_empty(), "{TABLES}: {}", wrong.join("\n"));
}
