//! Parses Ansible's files: inventories as INI, YAML or JSON, `group_vars` and `host_vars`.
//!
//! They may hold passwords, so a message gives the line and never quotes it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::groups::{ALL, Groups, UNGROUPED, Vars};
use crate::inventory::read_text;
use crate::inventory::spans::{self, line_and_column};
use crate::inventory::syntax::{Cause, explain};
use crate::inventory::yaml::{self, Value};

/// How a file begins that ansible-vault has encrypted.
const VAULT: &str = "$ANSIBLE_VAULT;";
const USE_LIST: &str =
    "save the output of `ansible-inventory -i INVENTORY --list` to a file, and pass that file instead";
/// Ends of the names that Ansible skips in a directory of inventories.
const SKIPPED: [&str; 16] = [
    "~",
    ".pyc",
    ".pyo",
    ".swp",
    ".bak",
    ".rpm",
    ".md",
    ".txt",
    ".rst",
    ".orig",
    ".cfg",
    ".retry",
    "group_vars",
    "host_vars",
    "vars_plugins",
    ".j2",
];
/// Directories nested deeper than this are taken for a circle of links.
const DEPTH_MAX: usize = 16;

pub(super) fn text_of(path: &Path) -> Result<String, String> {
    read_text(path).map(|text| text.into_string()).map_err(|error| format!("{}: {error}", path.display()))
}

/// The file itself, or the wanted files below a directory in the order of their names.
fn files_below(path: &Path, depth: usize, is_wanted: &dyn Fn(&str) -> bool) -> Result<Vec<PathBuf>, String> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let mut names: Vec<String> =
        entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.retain(|name| depth < DEPTH_MAX && !name.starts_with('.') && is_wanted(name));
    names.sort();
    let below = names.iter().map(|name| files_below(&path.join(name), depth + 1, is_wanted));
    Ok(below.collect::<Result<Vec<_>, _>>()?.concat())
}

fn is_yaml_name(name: &str) -> bool {
    [".yml", ".yaml", ".json"].iter().any(|end| name.ends_with(end))
}

/// Adds the groups of a file, or of the files in a directory.
pub(super) fn read_source(source: &Path, groups: &mut Groups) -> Result<(), String> {
    for path in files_below(source, 0, &|name| !SKIPPED.iter().any(|end| name.ends_with(end)))? {
        let (text, file) = (text_of(&path)?, path.display().to_string());
        let is_program = fs::metadata(&path).is_ok_and(|meta| meta.permissions().mode() & 0o111 != 0);
        if text.starts_with(VAULT) || (text.starts_with("#!") && is_program) {
            return Err(format!("{file} is encrypted or a program; {USE_LIST}"));
        }
        // No line of an INI file begins like this.
        let first = text
            .lines()
            .map(str::trim)
            .find(|line| !line.is_empty() && !line.starts_with('#'))
            .unwrap_or_default();
        let word = first.split_whitespace().next().unwrap_or_default();
        let looks_like_yaml =
            word.starts_with(['{', '%']) || word == "---" || (word.ends_with(':') && !word.ends_with("::"));
        if is_yaml_name(&file) || looks_like_yaml {
            read_tree(&tree(&file, &text)?, groups).map_err(|why| format!("{file}: {why}"))?;
        } else {
            read_ini(&text, groups).map_err(|(line, why)| format!("{file}:{line}: {why}"))?;
        }
    }
    Ok(())
}

/// Fails with a line's number and its fault.
fn read_ini(text: &str, groups: &mut Groups) -> Result<(), (usize, String)> {
    let (mut group, mut kind) = (UNGROUPED, "hosts");
    let (mut declared, mut used) = (vec![ALL, UNGROUPED], Vec::new());
    // Children with their parents. Ansible adds one when its section comes, which decides the order of the hosts.
    let mut awaited: Vec<(&str, &str)> = Vec::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        let fault = |why: &str| (number, why.to_owned());
        let bare = line.split('#').next().unwrap_or_default().trim_end();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(title) = bare.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            (group, kind) = title.split_once(':').unwrap_or((title, "hosts"));
            if group.is_empty()
                || group.contains([' ', '\t', ']'])
                || !["hosts", "vars", "children"].contains(&kind)
            {
                return Err(fault(
                    "a section is `[GROUP]`, `[GROUP:vars]` or `[GROUP:children]`, without blanks",
                ));
            }
            if kind != "vars" {
                declared.push(group);
                for (_, parent) in awaited.extract_if(.., |(child, _)| *child == group) {
                    groups.group(parent).children.push(group.to_owned());
                }
            } else if !groups.has(group) {
                used.push((number, group));
            }
            groups.group(group);
        } else if kind == "vars" {
            let (key, value) = line.split_once('=').ok_or_else(|| fault("a variable is `KEY=VALUE`"))?;
            groups.group(group).vars.insert(key.trim().to_owned(), literal(value.trim()));
        } else if kind == "children" && !groups.has(bare) {
            used.push((number, bare));
            awaited.push((bare, group));
        } else if kind == "children" {
            groups.group(group).children.push(bare.to_owned());
        } else {
            let words = shell_words::split(line).map_err(|_| fault("a quote is not closed"))?;
            let Some((pattern, pairs)) = words.split_first() else { continue };
            let pair =
                |word: &String| word.split_once('=').map(|(key, value)| (key.to_owned(), literal(value)));
            let vars: Option<Vars> = pairs.iter().map(pair).collect();
            let vars = vars.ok_or_else(|| {
                fault(
                    "a host is followed by `KEY=VALUE` words, with quotes around values that contain spaces",
                )
            })?;
            groups.add_hosts(group, pattern, &vars).map_err(|why| (number, why))?;
        }
    }
    let unknown = used.into_iter().find(|(_, name)| !declared.contains(name));
    unknown.map_or(Ok(()), |(number, _)| {
        Err((number, "this group has no section with hosts or children".into()))
    })
}

/// Ansible reads an INI value as a Python literal if it is one, which drops quotes and a comment.
fn literal(value: &str) -> String {
    let is_end = |rest: &str| rest.trim().is_empty() || rest.trim().starts_with('#');
    let quoted = |quote: char| {
        value.strip_prefix(quote)?.split_once(quote).filter(|(_, rest)| is_end(rest)).map(|(text, _)| text)
    };
    let bare = value
        .split('#')
        .next()
        .map(str::trim)
        .filter(|bare| bare.parse::<i64>().is_ok() || ["True", "False"].contains(bare));
    let first = value.split('#').next().unwrap_or_default().trim();
    // Python has no number with a leading zero or a colon.
    let is_odd = is_odd_number(first) && !first.chars().all(|c| c.is_ascii_digit() || c == ':');
    let is_other = is_odd || first == "None" || first.starts_with(['[', '(']);
    match quoted('"').or_else(|| quoted('\'')) {
        None if is_other => yaml::ENCRYPTED,
        text => text.or(bare).unwrap_or(value),
    }
    .to_owned()
}

/// Whether Ansible may read this as a number that it writes differently, such as `010`, `0x10`, `1_0`, `1:30` or `1.10`.
fn is_odd_number(text: &str) -> bool {
    let digits = text.trim_start_matches(['+', '-']).replace('_', "");
    let is_digits = |text: &str, radix| !text.is_empty() && text.chars().all(|c| c.is_digit(radix));
    let is_number = (digits.split(':').all(|part| is_digits(part, 10))
        && digits.split(':').skip(1).all(|part| part.len() <= 2))
        || ["0x", "0o", "0b"]
            .iter()
            .any(|base| digits.strip_prefix(base).is_some_and(|rest| is_digits(rest, 16)))
        || (digits.contains(|c: char| c.is_ascii_digit()) && digits.parse::<f64>().is_ok());
    is_number && !text.parse::<f64>().is_ok_and(|number| number.to_string() == text)
}

fn tree(file: &str, text: &str) -> Result<Value, String> {
    let read = spans::parse(text)
        .map_err(Cause::from)
        .and_then(|_| yaml::read_foreign(text).map_err(|error| explain(text, &error)));
    read.map_err(|cause| {
        let line = cause.at.map(|at| format!(":{}", line_and_column(text, at).0)).unwrap_or_default();
        format!("{file}{line}: {}; {}", cause.message, cause.help)
    })
}

/// The entries of a mapping. Of two with one key the later wins, as in Ansible. A text or a list stands for names alone.
fn entries(value: &Value) -> Vec<(&str, Option<&Value>)> {
    match value {
        Value::Map(all) => {
            let last: BTreeMap<&str, &Value> = all.iter().map(|(key, value)| (key.as_str(), value)).collect();
            all.iter().map(|(key, _)| (key.as_str(), last.get(key.as_str()).copied())).collect()
        }
        Value::List(items) => items.iter().filter_map(Value::text).map(|name| (name, None)).collect(),
        other => other.text().map(|name| (name, None)).into_iter().collect(),
    }
}

fn vars(value: Option<&Value>) -> Vars {
    let text = |value: &Value| match value {
        Value::Null(_) => String::new(),
        _ => {
            // `ansible-inventory` wraps values so. A list or another mapping hides the values of lower precedence.
            let text = value.get("__ansible_unsafe").unwrap_or(value).text();
            text.filter(|text| !is_odd_number(text)).unwrap_or(yaml::ENCRYPTED).to_owned()
        }
    };
    value
        .into_iter()
        .flat_map(entries)
        .filter_map(|(key, value)| Some((key.to_owned(), text(value?))))
        .collect()
}

fn read_tree(top: &Value, groups: &mut Groups) -> Result<(), String> {
    if top.get("plugin").is_some_and(|plugin| plugin.text().is_some()) {
        return Err(format!("it configures an inventory plugin; {USE_LIST}"));
    }
    if !matches!(top, Value::Map(_) | Value::Null(_)) {
        return Err("it is not an Ansible inventory: such an inventory maps groups to \
             their `hosts`, `children` and `vars`"
            .into());
    }
    let listed = top.get("_meta").and_then(|meta| meta.get("hostvars"));
    let named = entries(top).into_iter().filter(|(name, _)| *name != "_meta");
    named.into_iter().try_for_each(|(name, group)| read_tree_group(name, group, listed, groups))
}

/// `listed` has the hosts' variables in the output of `ansible-inventory --list`.
fn read_tree_group(
    name: &str,
    group: Option<&Value>,
    listed: Option<&Value>,
    groups: &mut Groups,
) -> Result<(), String> {
    groups.group(name);
    for (key, value) in group.into_iter().flat_map(entries) {
        let inner = value.into_iter().flat_map(entries);
        match key {
            "vars" => groups.group(name).vars.extend(vars(value)),
            "hosts" => {
                for (pattern, own) in inner {
                    let own = vars(own.or_else(|| listed?.get(pattern)));
                    groups.add_hosts(name, pattern, &own).map_err(|why| format!("group `{name}`: {why}"))?;
                }
            }
            "children" => {
                for (child, value) in inner {
                    read_tree_group(child, value, listed, groups)?;
                    groups.group(name).children.push(child.to_owned());
                }
            }
            _ => {
                return Err(format!(
                    "`{name}` is not an Ansible group: a group can contain only \
                     `hosts`, `children` and `vars`"
                ));
            }
        }
    }
    Ok(())
}

/// The `group_vars` and `host_vars` beside the inventory, and in the project.
pub(super) struct VarFiles {
    dirs: [PathBuf; 2],
    pub(super) warnings: Vec<String>,
}

impl VarFiles {
    pub(super) fn new(dirs: [&Path; 2]) -> VarFiles {
        VarFiles { dirs: dirs.map(Path::to_owned), warnings: Vec::new() }
    }

    /// The variables of these groups or hosts. Later ones win.
    pub(super) fn read(&mut self, kind: &str, names: &[&str]) -> Result<Vars, String> {
        let mut out = Vars::new();
        for (dir, name) in self.dirs.iter().flat_map(|dir| names.iter().map(move |name| (dir, name))) {
            let places =
                ["", ".yml", ".yaml", ".json"].map(|end| dir.join(kind).join(format!("{name}{end}")));
            let Some(place) = places.iter().find(|place| place.exists()) else { continue };
            for path in files_below(place, 0, &|name| is_yaml_name(name) || !name.contains(['.', '~']))? {
                let (text, file) = (text_of(&path)?, path.display().to_string());
                if text.starts_with(VAULT) {
                    self.warnings.push(format!("{file} is encrypted, and was not read"));
                } else {
                    out.extend(vars(Some(&tree(&file, &text)?)));
                }
            }
        }
        Ok(out)
    }
}
