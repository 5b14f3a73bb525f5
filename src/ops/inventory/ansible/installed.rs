//! Asks the installed Ansible for a group's hosts and their variables, with a playbook that only prints and contacts no host.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::groups::Vars;
use super::login::{IDS, PASSWORDS, SETTINGS};
use crate::inventory::yaml::ENCRYPTED;

/// What precedes an answer in the playbook's output.
const MARK: &str = "zkctl-answer:";
/// No question at the terminal, no report to the site's callbacks, and no success with half an inventory.
const ENVIRONMENT: [(&str, &str); 9] = [
    ("ANSIBLE_ASK_PASS", "false"),
    ("ANSIBLE_ASK_VAULT_PASS", "false"),
    ("ANSIBLE_BECOME_ASK_PASS", "false"),
    ("ANSIBLE_STDOUT_CALLBACK", "default"),
    ("ANSIBLE_CALLBACKS_ENABLED", "default"),
    ("ANSIBLE_DISPLAY_OK_HOSTS", "true"),
    ("ANSIBLE_RETRY_FILES_ENABLED", "false"),
    ("ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED", "true"),
    ("LC_ALL", "C.UTF-8"),
];

/// The hosts in Ansible's order. A variable that is set and has no value is [`ENCRYPTED`]. `None` if there is no Ansible, if it
/// cannot read the inventory, or if the group has no hosts.
pub(super) fn ask(source: &Path, group: Option<&str>, project: &Path) -> Option<Vec<(String, Vars)>> {
    // A pipe can be read only once.
    let source = source
        .canonicalize()
        .ok()
        .filter(|path| path.is_file() || path.is_dir())
        .and(std::path::absolute(source).ok())?;
    let dir = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir().ok()?;
    for name in ["group_vars", "host_vars"].into_iter().filter(|name| project.join(name).is_dir()) {
        std::os::unix::fs::symlink(project.join(name), dir.path().join(name)).ok()?;
    }
    std::fs::write(dir.path().join("ask.yml"), playbook(group).to_string()).ok()?;
    let mut ansible = Command::new("ansible-playbook");
    ansible.arg("-i").arg(source).arg(dir.path().join("ask.yml")).current_dir(project);
    let output = ansible.envs(ENVIRONMENT).stdin(Stdio::null()).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let decoded = |rest: &str| {
        let encoded = rest.split(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c)).next()?;
        serde_json::from_slice::<(String, Vec<Vec<String>>)>(&STANDARD.decode(encoded).ok()?).ok()
    };
    let answers: BTreeMap<_, _> = text.split(MARK).skip(1).filter_map(decoded).collect();
    let (own, real) = (dir.path().to_string_lossy(), project.to_string_lossy());
    let host = |(at, row): (usize, &Vec<String>)| {
        let (host, names) = row.split_first()?;
        let value = |name: &String| Some(answers.get(name)?.get(at)?.first()?.replace(&*own, &real));
        let vars = names.iter().map(|name| (name.clone(), value(name).unwrap_or_else(|| ENCRYPTED.into())));
        Some((host.clone(), vars.collect()))
    };
    answers.get("hosts").filter(|rows| !rows.is_empty())?.iter().enumerate().map(host).collect()
}

/// One task lists the hosts, each with the variables that it has. Each variable has its own task, which may fail alone. Passwords
/// are not evaluated.
fn playbook(group: Option<&str>) -> Value {
    let task = |name: &str, row: &str| {
        let rows = format!(
            "{{% set rows = [] %}}{{% for host in zkctl_hosts %}}{{% set own = hostvars[host] %}}{{% set _ = rows.append({row}) %}}{{% endfor %}}"
        );
        json!({ "debug": { "msg": format!("{rows}{MARK}{{{{ ['{name}', rows] | to_json | b64encode }}}}") }, "ignore_errors": true })
    };
    let valued = || SETTINGS.iter().chain(&IDS);
    let names: Vec<&&str> = valued().chain(&PASSWORDS).collect();
    let of_variable = |name: &&str| {
        let mut task = task(
            name,
            &format!("[own['{name}'] | string if '{name}' in own and own['{name}'] is not none else '']"),
        );
        task["when"] = format!("zkctl_hosts | map('extract', hostvars) | map('list') | flatten | select('eq', '{name}') | list | length > 0").into();
        task
    };
    let hosts = task("hosts", "[host] + zkctl_names | select('in', own | list) | list");
    let tasks: Vec<Value> = [hosts].into_iter().chain(valued().map(of_variable)).collect();
    let default = "'zookeeper' if groups | length > 2 else 'all'";
    let mut vars = json!({
        "zkctl_names": names,
        "zkctl_group": group,
        "zkctl_hosts": format!("{{{{ groups[zkctl_group or ({default})] }}}}"),
    });
    // The variables of `all` would apply to this machine too.
    SETTINGS.iter().chain(&PASSWORDS).for_each(|name| vars[*name] = "".into());
    let local = json!({ "ansible_connection": "local", "ansible_become": false, "ansible_become_method": "sudo", "ansible_port": 22, "ansible_ssh_port": 22 });
    local.as_object().into_iter().flatten().for_each(|(name, value)| vars[name] = value.clone());
    json!([{ "hosts": "localhost", "gather_facts": false, "vars": vars, "tasks": tasks }])
}
