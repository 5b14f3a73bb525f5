//! Reads the hosts of a group from an Ansible inventory, for `zkctl init`. It executes nothing.
//!
//! An inventory is an INI or YAML file, a directory of such files, or the output of `ansible-inventory --list`.

mod files;
mod groups;
mod login;
mod ranges;
#[cfg(test)]
mod tests;

use std::path::Path;

use super::draft::Login;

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

/// Reads a group, by default `zookeeper`. `project` is the directory in which Ansible would run, and `user` replaces the
/// inventory's login names.
///
/// # Errors
/// What is wrong, where, and what to do.
pub fn read_group(
    source: &Path,
    group: Option<&str>,
    project: &Path,
    user: Option<&str>,
) -> Result<Group, String> {
    let (mut all, mut out) = (groups::Groups::default(), Group::default());
    files::read_source(source, &mut all)?;
    let names = all.hosts_of(group).map_err(|why| format!("{}: {why}", source.display()))?;
    let beside = if source.is_dir() { source } else { source.parent().unwrap_or(project) };
    let mut files = files::VarFiles::new([beside, project]);
    let defaults = files::defaults(project);
    for name in names {
        let mut vars = defaults.clone();
        vars.extend(all.vars_of(&name, &mut files)?);
        if let Some(user) = user {
            vars.insert("ansible_ssh_user".into(), user.into());
        }
        let (host, login) = login::of(&name, vars, project, &mut out.warnings)
            .map_err(|why| format!("{}: host {name}: {why}", source.display()))?;
        out.hosts.push(host);
        out.logins.push(login);
    }
    out.warnings.extend(files.warnings);
    if out.logins.iter().any(|login| login.id.is_none()) && out.logins.iter().any(|login| login.id.is_some())
    {
        return Err(format!(
            "{}: only some hosts have a server id; give one to all, or to none",
            source.display()
        ));
    }
    let mut seen = std::collections::BTreeSet::new();
    out.warnings.retain(|warning| seen.insert(warning.clone()));
    Ok(out)
}
