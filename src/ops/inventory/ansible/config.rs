//! Ansible's own connection settings, from its environment variables and `ansible.cfg`. An inventory's variables override them.

use std::collections::BTreeMap;
use std::env;

use std::path::{Path, PathBuf};

use super::files::text_of;
use super::groups::Vars;
use crate::base::planted::is_world_writable;
use crate::inventory::paths::{in_home, local};

/// The section and key of each setting, and its variable in an inventory. Its environment variable is `ANSIBLE_KEY`.
const SETTINGS: [(&str, &str, &str); 8] = [
    ("defaults", "remote_user", "ansible_user"),
    ("defaults", "remote_port", "ansible_port"),
    ("defaults", "private_key_file", "ansible_private_key_file"),
    ("privilege_escalation", "become", "ansible_become"),
    ("privilege_escalation", "become_method", "ansible_become_method"),
    ("ssh_connection", "ssh_args", "ansible_ssh_args"),
    ("ssh_connection", "ssh_common_args", "ansible_ssh_common_args"),
    ("ssh_connection", "ssh_extra_args", "ansible_ssh_extra_args"),
];

/// The variables that Ansible's ssh plugin reads as text. It removes the quotes around each, wherever the value comes from.
const TEXTS: [&str; 9] = [
    "ansible_host",
    "ansible_ssh_host",
    "ansible_user",
    "ansible_ssh_user",
    "ansible_private_key_file",
    "ansible_ssh_private_key_file",
    "ansible_ssh_args",
    "ansible_ssh_common_args",
    "ansible_ssh_extra_args",
];

/// The settings that Ansible would have in the directory `project`, as variables.
pub(super) fn defaults(project: &Path) -> Vars {
    let (file, text) = first_file(project).unwrap_or_default();
    let entries = entries(&text);
    let in_file = |section: &str, key: &str| {
        // `[DEFAULT]` applies only to the sections that the file has.
        entries.get(&(section, String::new()))?;
        [section, "DEFAULT"].iter().find_map(|name| entries.get(&(*name, key.to_owned()))).cloned()
    };
    let setting = |(section, key, variable): (&str, &str, &str)| {
        let (value, base) = match env::var(format!("ANSIBLE_{}", key.to_uppercase())) {
            Ok(value) => (value, project),
            Err(_) => (in_file(section, key)?, file.parent()?),
        };
        let value = match key {
            "private_key_file" => path(&value.replace("{{CWD}}", &project.to_string_lossy()), base),
            // Only text loses its quotes: `"true"` is false.
            "become" | "remote_port" => value,
            // The user passes through Ansible's own settings, and then through the plugin's.
            "remote_user" => unquoted(unquoted(&value)).to_owned(),
            _ => unquoted(&value).to_owned(),
        };
        Some((variable.to_owned(), value))
    };
    SETTINGS.into_iter().filter_map(setting).collect()
}

/// A variable of an inventory as Ansible's ssh plugin reads it.
pub(super) fn as_plugin_reads((name, value): (String, String)) -> (String, String) {
    let value = if TEXTS.contains(&name.as_str()) { unquoted(&value).to_owned() } else { value };
    (name, value)
}

/// Removes one pair of quotes, unless the last is escaped.
fn unquoted(value: &str) -> &str {
    let inner =
        |quote| value.strip_prefix(quote)?.strip_suffix(quote).filter(|text: &&str| !text.ends_with('\\'));
    inner('"').or_else(|| inner('\'')).unwrap_or(value)
}

/// A setting of the type `path`. A `~` stays, so that the inventory fits other users too.
fn path(value: &str, base: &Path) -> String {
    let value = with_variables(value);
    if value.is_empty() || value.starts_with('~') {
        return value;
    }
    crate::inventory::paths::normal(&base.join(value).to_string_lossy())
}

/// Replaces `$NAME` and `${NAME}` by the environment's values, as Python's `expandvars` does. Unknown names stay.
fn with_variables(text: &str) -> String {
    let mut parts = text.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |out, part| {
        let end = part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(part.len());
        let (name, rest) =
            part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or(part.split_at(end));
        out + &env::var(name).map_or_else(|_| format!("${part}"), |value| value + rest)
    })
}

/// The path and text of the one `ansible.cfg` that Ansible reads.
fn first_file(project: &Path) -> Option<(PathBuf, String)> {
    let named = env::var("ANSIBLE_CONFIG").ok().map(|path| local(project, &with_variables(&path)));

    let places = [
        named.map(|path| if path.is_dir() { path.join("ansible.cfg") } else { path }),
        (!is_world_writable(project)).then(|| project.join("ansible.cfg")),
        in_home("~/.ansible.cfg"),
        Some("/etc/ansible/ansible.cfg".into()),
    ];
    places.into_iter().flatten().find_map(|path| text_of(&path).ok().map(|text| (path, text)))
}

/// The values by section and key, as Python's `configparser` reads them. Each section has an entry with the empty key.
fn entries(text: &str) -> BTreeMap<(&str, String), String> {
    let mut entries = BTreeMap::<_, String>::new();
    // A line that is indented further than the last key continues that key's value.
    let (mut section, mut last_key) = ("", None);
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        let comment = [" ;", "\t;"].iter().filter_map(|start| line.find(start)).min();
        let content = line[..comment.unwrap_or(line.len())].trim();
        let indent = line.len() - line.trim_start().len();
        if content.is_empty() {
            continue;
        }
        if let Some((key, _)) = last_key.as_ref().filter(|(_, of_key)| indent > *of_key) {
            *entries.entry((section, String::clone(key))).or_default() += &format!("\n{content}");
        } else if let Some((name, _)) = content.strip_prefix('[').and_then(|rest| rest.rsplit_once(']')) {
            (section, last_key) = (name, None);
            entries.insert((section, String::new()), String::new());
        } else if let Some((key, value)) = content.split_once(['=', ':']) {
            let key = key.trim().to_lowercase();
            entries.insert((section, key.clone()), value.trim().to_owned());
            last_key = Some((key, indent));
        }
    }
    entries
}
