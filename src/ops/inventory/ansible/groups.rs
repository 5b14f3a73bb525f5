//! The groups and hosts of an Ansible inventory, and the precedence of their variables.

use std::collections::{BTreeMap, BTreeSet};

use super::files::VarFiles;
use super::ranges;
use crate::inventory::limits::NODES_MAX;
use zkctl_proto::config::nearest;

/// Variables with a text, number or boolean.
pub(super) type Vars = BTreeMap<String, String>;

pub(super) const ALL: &str = "all";
pub(super) const UNGROUPED: &str = "ungrouped";
/// The group that is taken if none is named.
const USUAL: &str = "zookeeper";

#[derive(Default)]
pub(super) struct Members {
    pub(super) hosts: Vec<String>,
    pub(super) children: Vec<String>,
    pub(super) vars: Vars,
}

#[derive(Default)]
pub(super) struct Groups {
    groups: BTreeMap<String, Members>,
    /// The names of `groups`, as they first appear.
    order: Vec<String>,
    hosts: BTreeMap<String, Vars>,
}

impl Groups {
    pub(super) fn group(&mut self, name: &str) -> &mut Members {
        if !self.has(name) {
            self.order.push(name.to_owned());
        }
        self.groups.entry(name.to_owned()).or_default()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.groups.contains_key(name)
    }

    /// Adds the hosts of a pattern to a group. A port counts only where a host first appears.
    pub(super) fn add_hosts(&mut self, group: &str, pattern: &str, vars: &Vars) -> Result<(), String> {
        let (names, port) = ranges::expand(pattern)?;
        for name in names {
            let first =
                || port.map(|port| ("ansible_port".to_owned(), port.to_owned())).into_iter().collect();
            self.hosts.entry(name.clone()).or_insert_with(first).extend(vars.clone());
            self.group(group).hosts.push(name);
        }
        Ok(())
    }

    /// The hosts of a group and of its descendants, breadth first.
    pub(super) fn hosts_of(&self, wanted: Option<&str>) -> Result<Vec<String>, String> {
        let named = || self.order.iter().map(String::as_str).filter(|name| ![ALL, UNGROUPED].contains(name));
        let wanted = wanted.unwrap_or(if named().next().is_none() { ALL } else { USUAL });
        if wanted != ALL && !self.has(wanted) {
            let near =
                nearest(wanted, named()).map(|name| format!("did you mean {name}? ")).unwrap_or_default();
            let names = [ALL].into_iter().chain(named().take(30)).collect::<Vec<_>>().join(", ");
            return Err(format!("there is no group `{wanted}`; {near}--group takes one of: {names}"));
        }
        let mut queue = vec![wanted];
        if wanted == ALL {
            queue.push(UNGROUPED);
            queue.extend(named().filter(|name| self.parents(name).all(|parent| parent == ALL)));
        }
        let grouped: BTreeSet<&String> = named().flat_map(|name| &self.groups[name].hosts).collect();
        let (mut hosts, mut seen, mut at) = (Vec::new(), BTreeSet::new(), 0);
        while let Some(name) = queue.get(at).copied() {
            at += 1;
            let Some(group) = self.groups.get(name) else { continue };
            let own = group.hosts.iter().filter(|host| name != UNGROUPED || !grouped.contains(host));
            hosts.extend(own.filter(|host| seen.insert(*host)).cloned());
            let new: Vec<&str> =
                group.children.iter().map(String::as_str).filter(|child| !queue.contains(child)).collect();
            queue.extend(new);
        }
        match hosts.len() {
            0 => Err(format!("the group `{wanted}` has no hosts")),
            count if count > NODES_MAX => Err(format!(
                "the group `{wanted}` has {count} hosts, but an ensemble can have at most {NODES_MAX}; choose another group with --group"
            )),
            _ => Ok(hosts),
        }
    }

    fn parents<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let has_it = move |(_, group): &(&String, &Members)| group.children.iter().any(|child| child == name);
        self.groups.iter().filter(has_it).map(|(parent, _)| parent.as_str())
    }

    /// The groups of a host from the least to the most specific: by depth, then priority, then name.
    fn groups_of(&self, host: &str) -> Result<Vec<&str>, String> {
        let direct = self.groups.iter().filter(|(_, group)| group.hosts.iter().any(|own| own == host));
        let direct = direct.map(|(name, _)| name.as_str()).filter(|name| ![ALL, UNGROUPED].contains(name));
        let mut depths: BTreeMap<&str, usize> = direct.map(|name| (name, 1)).collect();
        if depths.is_empty() {
            depths.insert(UNGROUPED, 1);
        }
        // Each round adds the parents, and puts every group below them. Only a circle never settles.
        loop {
            let before = depths.clone();
            for (name, parent) in
                before.keys().flat_map(|name| self.parents(name).map(move |parent| (*name, parent)))
            {
                let below = *depths.entry(parent).or_insert(usize::from(parent != ALL)) + 1;
                if below > self.groups.len() + 1 {
                    return Err(format!(
                        "the Ansible group `{name}` contains itself; correct the `children` that lead to it"
                    ));
                }
                depths.entry(name).and_modify(|depth| *depth = below.max(*depth));
            }
            if depths == before {
                break;
            }
        }
        depths.insert(ALL, 0);
        let priority =
            |name: &str| self.groups.get(name)?.vars.get("ansible_group_priority")?.parse::<i64>().ok();
        let mut names: Vec<&str> = depths.keys().copied().collect();
        names.sort_by_key(|name| (depths[name], priority(name).unwrap_or(1)));
        Ok(names)
    }

    /// A host's variables. Later ones win: its groups', `group_vars`, its own, `host_vars`.
    pub(super) fn vars_of(&self, host: &str, files: &mut VarFiles) -> Result<Vars, String> {
        let groups = self.groups_of(host)?;
        let mut vars: Vars = groups
            .iter()
            .filter_map(|name| self.groups.get(*name))
            .flat_map(|group| group.vars.clone())
            .collect();
        let (all, others) = groups.split_at(1);
        vars.extend(files.read("group_vars", all)?);
        vars.extend(files.read("group_vars", others)?);
        vars.extend(self.hosts.get(host).cloned().unwrap_or_default());
        vars.extend(files.read("host_vars", &[host])?);
        Ok(vars)
    }
}
