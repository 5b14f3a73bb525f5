//! Where a node gets the values of the secret from: from a member, or by a draw if no host has them.

use std::collections::BTreeSet;

use super::secret::{Rollout, home, secret_facts, settings};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::secret::{self, SESSION_KEY};
use crate::hosts::facts::NodeView;
use crate::inventory::session_key::{KEY_FILE, KEY_FROM};
use crate::planner::protections::Adoption;

pub(crate) enum Source<'a> {
    /// Holds the value with this fingerprint.
    Node(&'a NodeView, &'a str),
    /// All hosts are known to lack the value, and no server uses it.
    Draw,
    /// A host has no agent that could tell, or its ssh user may not read the value.
    Unknown,
}

fn fingerprint<'a>(view: &'a NodeView, name: &str) -> Option<&'a str> {
    secret_facts(view)?.fingerprints.get(name).map(String::as_str)
}

fn vanished(view: &NodeView) -> Finding {
    let what = format!(
        "its files in {} are missing, and no other node has the ensemble's secret. A new secret would end all sessions",
        view.node.paths.dir
    );
    let fix = advice!(
        "mount the disk, or correct `paths` if you have moved the directory. If the files are permanently lost, run `{}`, which \
         keeps the data, and deploy again",
        zkctl!("destroy")
    );
    Finding::error(what, fix).on(&view.node.name)
}

impl Rollout {
    /// The names of the values that a node needs at its next stage.
    pub(crate) fn needed(&self, view: &NodeView) -> BTreeSet<String> {
        let node = self.configured(&view.node);
        let key = node.config.get(KEY_FILE).filter(|file| secret::is_file(file, SESSION_KEY));
        let passwords = self.next(node.sid).accepted.into_iter().map(secret::password);
        passwords.chain(key.map(|_| SESSION_KEY.to_owned())).collect()
    }

    /// Whether a node is not known to have all values that it needs.
    pub(crate) fn lacks_values(&self, view: &NodeView) -> bool {
        view.in_inventory && self.needed(view).iter().any(|name| fingerprint(view, name).is_none())
    }

    /// Fails if the hosts' values contradict each other, or if running servers use a value that no host has.
    pub(crate) fn source<'a>(&self, name: &str, views: &'a [NodeView]) -> Result<Source<'a>, Box<Finding>> {
        let uses_it = |view: &&NodeView| {
            self.deployed.contains_key(&view.node.sid)
                && settings(view).is_some_and(|lines| secret::named_values(&lines).contains(name))
        };
        let mut users = Vec::from_iter(views.iter().map(home).filter(uses_it));
        let is_in_use = !users.is_empty();
        if !is_in_use {
            // A host may have kept the value while it had no zoo.cfg, or while it ran Apache ZooKeeper.
            users = views.iter().filter(|view| view.facts.is_ok()).collect();
        }
        let mut holders =
            Vec::from_iter(users.iter().filter_map(|view| Some((*view, fingerprint(view, name)?))));
        let count = |print: &str| users.iter().filter(|view| fingerprint(view, name) == Some(print)).count();
        holders.sort_by_key(|(view, print)| std::cmp::Reverse((view.acknowledges_writes(), count(print))));
        let file =
            |view: &NodeView| format!("{} on {}", secret::path(&view.node.paths.dir, name), view.node.host);
        if let Some((holder, print)) = holders.first() {
            let odd = holders.iter().filter(|(_, other)| other != print && is_in_use);
            let odd = Vec::from_iter(odd.map(|(view, _)| file(view)));
            if odd.is_empty() {
                return Ok(Source::Node(holder, print));
            }
            let what =
                format!("the hosts have different secrets: {} differs from {}", odd.join(", "), file(holder));
            let fix = "delete the files that the serving servers do not use; their nodes then get a copy of the right one";
            return Err(Finding::error(what, fix).into());
        }
        if users.iter().any(|view| secret_facts(view).is_none()) {
            return Ok(Source::Unknown);
        }
        if self.is_unknown {
            let what = format!(
                "no reachable host has `{name}` of the ensemble's secret, and another host may have it"
            );
            return Err(
                Finding::error(what, "bring all hosts back, or name the lost ones with --gone").into()
            );
        }
        // Without data there are no sessions, and a founding has its own rule for such a node.
        let may_have_it = |view: &&NodeView| view.has_vanished_files() && view.has_data();
        if let Some(view) = views.iter().find(may_have_it).filter(|_| self.deployed.is_empty()) {
            return Err(vanished(view).into());
        }
        let Some(user) = users.iter().find(|view| is_in_use && view.is_running()) else {
            return Ok(Source::Draw);
        };
        let what = format!(
            "{} is missing, and no other host has a copy, but servers still use that value",
            file(user)
        );
        let fix = advice!(
            "restore the file. Otherwise run `{}`, and then `{}`, which makes a new value; with a new session key, all sessions expire",
            zkctl!("stop"),
            zkctl!("deploy")
        );
        Err(Finding::error(what, fix).on(&user.node.name).into())
    }

    /// Why the nodes cannot get their values, or a server would refuse the sessions of the others.
    pub(crate) fn obstacles(&self, views: &[NodeView]) -> Vec<Finding> {
        let listed = || views.iter().filter(|view| view.in_inventory && view.facts.is_ok());
        let names = BTreeSet::from_iter(listed().flat_map(|view| self.needed(view)));
        let mut findings =
            Vec::from_iter(names.iter().filter_map(|name| Some(*self.source(name, views).err()?)));
        findings.dedup();
        let begins_without_keys =
            |view: &&NodeView| !view.node.engine.profile().reads_zkctl_settings && !view.runs_apache();
        if let Some(view) =
            listed().find(begins_without_keys).filter(|_| self.any(|it| it.key >= Adoption::Used))
        {
            let what =
                "Apache ZooKeeper would expire the sessions of the other servers, which have keyed passwords";
            let fix = advice!(
                "leave the node's engine as it was, and run `{}`. For a new node, first deploy the other nodes with \
                 `{KEY_FROM}: never` in `config`, and let the clients open new sessions",
                zkctl!("migrate", "--to", "apache")
            );
            findings.push(Finding::error(what, fix).on(&view.node.name));
        }
        findings
    }
}
