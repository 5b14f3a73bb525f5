//! Turns the variables of an Ansible host into its ssh settings. Passwords are never copied.

use std::path::Path;

use super::groups::Vars;
use crate::inventory::destination::{Destination, is_host, is_user};
use crate::inventory::draft::Login;
use crate::inventory::paths::local;
use crate::inventory::walk::boolean;

/// The variables in which common roles keep a server's id.
pub(super) const IDS: [&str; 6] =
    ["zookeeper_id", "zookeeper_myid", "zookeeper_server_id", "zk_id", "zk_myid", "myid"];
/// The other variables whose values are used.
pub(super) const SETTINGS: [&str; 14] = [
    "ansible_connection",
    "ansible_ssh_host",
    "ansible_host",
    "ansible_ssh_user",
    "ansible_user",
    "ansible_ssh_port",
    "ansible_port",
    "ansible_ssh_private_key_file",
    "ansible_private_key_file",
    "ansible_become",
    "ansible_become_method",
    "ansible_ssh_args",
    "ansible_ssh_common_args",
    "ansible_ssh_extra_args",
];
pub(super) const PASSWORDS: [&str; 5] = [
    "ansible_password",
    "ansible_ssh_pass",
    "ansible_ssh_password",
    "ansible_become_password",
    "ansible_become_pass",
];
/// How many references one value may lead to.
const REFERENCES_MAX: usize = 64;

/// The value of the first of these variables that is set, with its references to others resolved.
fn value(vars: &Vars, names: &[&str]) -> Result<Option<String>, String> {
    let Some((name, text)) = names.iter().find_map(|name| vars.get_key_value(*name)) else { return Ok(None) };
    let or_flag = if name.ends_with("_user") { ", or pass --user" } else { "" };
    let text = resolved(vars, text, &mut 0).ok_or_else(|| {
        format!(
            "`{name}` is encrypted, or only Ansible can evaluate it. Make sure that `ansible-playbook` \
             can read this inventory on this machine, or write the plain value into the inventory (in \
             quotes if it is a string){or_flag}"
        )
    })?;
    Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty()))
}

/// Replaces each `{{ NAME }}`. `None` for any other template: what that gives depends on types and filters that only Ansible has.
fn resolved(vars: &Vars, text: &str, references: &mut usize) -> Option<String> {
    let mut parts = text.split("{{");
    let mut out = parts.next().filter(|_| !text.contains("{%") && !text.contains("{#"))?.to_owned();
    for part in parts {
        *references += 1;
        let (name, rest) = part.split_once("}}").filter(|_| *references <= REFERENCES_MAX)?;
        let is_name = |name: &&str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let value = resolved(vars, vars.get(Some(name.trim()).filter(is_name)?)?, references)?;
        // Within a text, `yes` may have become `True`.
        if boolean(&value).is_some() && text.len() > name.len() + "{{}}".len() {
            return None;
        }
        out += &(value + rest);
    }
    Some(out)
}

/// The host for ssh, and how to log in there. Where a variable has two names, the one with `ssh` wins, as in Ansible.
pub(super) fn of(
    name: &str,
    mut vars: Vars,
    project: &Path,
    warnings: &mut Vec<String>,
) -> Result<(String, Login), String> {
    vars.insert("inventory_hostname".into(), name.into());
    vars.insert("inventory_hostname_short".into(), name.split('.').next().unwrap_or(name).into());
    let get = |names: &[&str]| value(&vars, names);
    if get(&["ansible_connection"])?
        .is_some_and(|kind| !kind.ends_with("ssh") && !["smart", "paramiko"].contains(&kind.as_str()))
    {
        return Err(
            "its `ansible_connection` is not ssh; name another group, or use --local for this machine".into(),
        );
    }
    let host = get(&["ansible_ssh_host", "ansible_host"])?.unwrap_or_else(|| name.to_owned());
    let user = get(&["ansible_ssh_user", "ansible_user"])?;
    if !is_host(&host) || !user.as_deref().is_none_or(is_user) {
        return Err(
            "its name, `ansible_host` or `ansible_user` has characters that ssh does not accept".into()
        );
    }
    let port = get(&["ansible_ssh_port", "ansible_port"])?.map(|port| port.parse::<u16>());
    let port = port.transpose().map_err(|_| "`ansible_port` is not a port number")?;
    let id =
        get(&IDS)?.map(|id| id.parse()).transpose().map_err(|_| "its server id is not a valid number")?;
    // What cannot be read of the rest is left to the user's ssh configuration.
    let mut lost = Vec::new();
    let mut optional = |names: &[&str]| get(names).map_err(|why| lost.push(why)).ok().flatten();
    let key = optional(&["ansible_ssh_private_key_file", "ansible_private_key_file"]);
    let becomes = optional(&["ansible_become"])
        .is_some_and(|word| ["1", "t", "T"].contains(&&*word) || boolean(&word) == Some(true));
    let by_sudo = optional(&["ansible_become_method"]).is_none_or(|method| method.ends_with("sudo"));
    let arguments = ["ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args"]
        .map(|name| optional(&[name]));
    warnings.append(&mut lost);
    let mut jump = None;
    for arguments in arguments.iter().flatten() {
        jump = jump.or(jumps(arguments, warnings));
    }
    let jump = jump.unwrap_or_default();
    if becomes && !by_sudo {
        warnings.push("`ansible_become_method` is not sudo, the only method that zkctl supports; log in as root, or pass --sudo".into());
    }
    if PASSWORDS.iter().any(|name| vars.contains_key(*name)) {
        warnings.push(
            "passwords were not copied: zkctl prompts for them at a terminal. To avoid the sudo prompt, \
         set `ssh.become_password` to a secret reference"
                .into(),
        );
    }
    let key = key.and_then(|key| {
        let path = local(project, &key);
        if !path.exists() {
            warnings.push(format!("there is no key file {}, so `ssh.key` was not set", path.display()));
        }
        path.exists().then(|| if key.starts_with("~/") { key } else { path.display().to_string() })
    });
    Ok((host, Login { id, user, port, key, jump, sudo: becomes && by_sudo, alias: Some(name.to_owned()) }))
}

/// The jump hosts of the first ProxyJump or ProxyCommand in arguments of ssh, which ignores later ones.
/// Warns of other options that decide whether a host is reached.
fn jumps(arguments: &str, warnings: &mut Vec<String>) -> Option<Vec<String>> {
    let (mut found, mut is_whole) = (None, true);
    let mut words = shell_words::split(arguments).unwrap_or_else(|_| vec![arguments.to_owned()]).into_iter();
    while let Some(word) = words.next() {
        let option = match word.split_at_checked(2) {
            Some(("-C" | "-q", "")) => continue,
            Some((flag @ ("-J" | "-o"), rest)) => {
                let rest = if rest.is_empty() { words.next().unwrap_or_default() } else { rest.to_owned() };
                if flag == "-J" { format!("ProxyJump={rest}") } else { rest }
            }
            _ => word,
        };
        let (key, value) = option.split_once(['=', ' ']).unwrap_or((&option, ""));
        let hosts: Vec<&str> = match key.to_ascii_lowercase().as_str() {
            "proxyjump" | "proxycommand" if found.is_some() || value == "none" => {
                found.get_or_insert_default();
                continue;
            }
            "proxyjump" => value.split(',').collect(),
            "proxycommand" => {
                let is_usual = |word: &&str| ["ssh", "-q", "-W", "%h:%p", "[%h]:%p"].contains(word);
                let rest: Vec<&str> = value.split_whitespace().filter(|word| !is_usual(word)).collect();
                if value.contains("-W") && rest.len() == 1 { rest } else { Vec::new() }
            }
            "stricthostkeychecking" if boolean(value) == Some(true) => {
                warnings.push(
                    "Ansible refuses unknown host keys; for zkctl to do so too, set `ssh.host_keys: strict`"
                        .into(),
                );
                continue;
            }
            key if key.starts_with("control") || key.starts_with("serveralive") => continue,
            _ => {
                is_whole = false;
                continue;
            }
        };
        let found: &mut Vec<String> = found.insert(Vec::new());
        if !hosts.is_empty() && hosts.iter().all(|host| Destination::parse(host).is_some()) {
            found.extend(hosts.into_iter().map(|host| Destination::of(host).to_string()));
        } else {
            is_whole = false;
        }
    }
    if !is_whole {
        warnings.push(
            "only jump hosts are copied from Ansible's ssh arguments; put the other options into ~/.ssh/config".into(),
        );
    }
    found
}
