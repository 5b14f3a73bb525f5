//! Ansible's own connection settings, from its environment variables and `ansible.cfg`. An inventory's variables override them.

use std::collections::BTreeMap;
use std::env;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::files::text_of;
use super::groups::Vars;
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

/// The settings that Ansible would have in the directory `project`, as variables.
pub(super) fn defaults(project: &Path) -> Vars {
    let (file, text) = first_file(project).unwrap_or_default();
    let entries = entries(&text);
    let in_file = |section: &str, key: &str| {
        let value = [section, "DEFAULT"].iter().find_map(|name| entries.get(&(*name, key.to_owned())))?;
        let is_relative = key == "private_key_file" && !value.is_empty() && !value.starts_with('~');
        Some(if is_relative { file.parent()?.join(value).display().to_string() } else { value.clone() })
    };
    let setting = |(section, key, variable): (&str, &str, &str)| {
        let value =
            env::var(format!("ANSIBLE_{}", key.to_uppercase())).ok().or_else(|| in_file(section, key))?;
        Some((variable.to_owned(), value))
    };
    SETTINGS.into_iter().filter_map(setting).collect()
}

/// The path and text of the one `ansible.cfg` that Ansible reads.
fn first_file(project: &Path) -> Option<(PathBuf, String)> {
    let named = env::var("ANSIBLE_CONFIG").ok().map(|path| local(project, &path));
    let is_world_writable = project.metadata().is_ok_and(|it| it.permissions().mode() & 0o002 != 0);
    let places = [
        named.map(|path| if path.is_dir() { path.join("ansible.cfg") } else { path }),
        (!is_world_writable).then(|| project.join("ansible.cfg")),
        in_home("~/.ansible.cfg"),
        Some("/etc/ansible/ansible.cfg".into()),
    ];
    places.into_iter().flatten().find_map(|path| text_of(&path).ok().map(|text| (path, text)))
}

/// The values by section and key, as Python's `configparser` reads them.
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
        } else if let Some((key, value)) = content.split_once(['=', ':']) {
            let key = key.trim().to_lowercase();
            entries.insert((section, key.clone()), value.trim().to_owned());
            last_key = Some((key, indent));
        }
    }
    entries
}
