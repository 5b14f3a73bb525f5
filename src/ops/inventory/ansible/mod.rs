//! Reads the hosts of a group from an Ansible inventory, for `zkctl init`: with Ansible where it is installed, or else by itself.
//!
//! An inventory is an INI or YAML file, a directory of such files, or the output of `ansible-inventory --list`.

mod config;
mod files;
mod groups;
mod installed;
mod login;
mod ranges;
#[cfg(test)]
mod tests;

use std::path::Path;

use super::draft::Login;
use super::limits::NODES_MAX;
use crate::base::planted;
use groups::Vars;

/// The hosts of a group, in Ansible's order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// Each host as ssh reaches it.
    pub hosts: Vec<String>,
    /// For each of `hosts`.
    pub logins: Vec<Login>,
    /// What was not taken over.
    pub warnings: Vec<String>,
}

/// Like [`read_group`], with the values of the installed Ansible if that can read the inventory.
pub fn ask_or_read_group(
    source: &Path,
    group: Option<&str>,
    project: &Path,
    user: Option<&str>,
) -> Result<Group, String> {
    refuse_planted(source, project)?;
    match installed::ask(source, group, project).filter(|hosts| hosts.len() <= NODES_MAX) {
        Some(hosts) => group_of(source, hosts, project, user, Vec::new()),
        None => read_group(source, group, project, user),
    }
}

/// Variables choose the hosts and ssh's options, and Ansible runs the commands in their templates.
fn refuse_planted(source: &Path, project: &Path) -> Result<(), String> {
    let beside = if source.is_dir() { source } else { source.parent().unwrap_or(project) };
    for dir in [project, beside] {
        for name in ["group_vars", "host_vars"] {
            if let Some(planted) = planted::beside(source, dir, Path::new(name)) {
                return Err(format!(
                    "{planted}; keep Ansible's files in a directory of your own, and work there"
                ));
            }
        }
    }
    Ok(())
}

/// Reads a group, by default `zookeeper`, and executes nothing. `project` is the directory in which Ansible would run, and `user` replaces the
/// inventory's login names.
///
/// # Errors
/// What is wrong, where, and what to do.
pub(crate) fn read_group(
    source: &Path,
    group: Option<&str>,
    project: &Path,
    user: Option<&str>,
) -> Result<Group, String> {
    let mut all = groups::Groups::default();
    files::read_source(source, &mut all)?;
    let names = all.hosts_of(group).map_err(|why| format!("{}: {why}", source.display()))?;
    let beside = if source.is_dir() { source } else { source.parent().unwrap_or(project) };
    let mut files = files::VarFiles::new([beside, project]);
    let hosts = names.into_iter().map(|name| all.vars_of(&name, &mut files).map(|vars| (name, vars)));
    let hosts = hosts.collect::<Result<_, _>>()?;
    group_of(source, hosts, project, user, files.warnings)
}

fn group_of(
    source: &Path,
    hosts: Vec<(String, Vars)>,
    project: &Path,
    user: Option<&str>,
    mut warnings: Vec<String>,
) -> Result<Group, String> {
    let (defaults, mut out) = (config::defaults(project), Group::default());
    for (name, own) in hosts {
        let mut vars = defaults.clone();
        vars.extend(own.into_iter().map(config::as_plugin_reads));
        if let Some(user) = user {
            vars.insert("ansible_ssh_user".into(), user.into());
        }
        let (host, login) = login::of(&name, vars, project, &mut out.warnings)
            .map_err(|why| format!("{}: host {name}: {why}", source.display()))?;
        out.hosts.push(host);
        out.logins.push(login);
    }
    out.warnings.append(&mut warnings);
    if out.logins.iter().any(|login| login.id.is_none()) && out.logins.iter().any(|login| login.id.is_some())
    {
        return Err(format!(
            "{}: only some hosts have a server id; set an id either for every host or for none",
            source.display()
        ));
    }
    let mut seen = std::collections::BTreeSet::new();
    out.warnings.retain(|warning| seen.insert(warning.clone()));
    Ok(out)
}
