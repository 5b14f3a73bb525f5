//! The desired state of an ensemble, and the files that follow from it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::connections::{self, Progress};
use super::listening;
use super::protections::Adopted;
use super::reconfig_obstacles::{has_dynamic_file, must_rejoin};
use super::secret::Rollout;
use super::zoo_cfg_edit::edited;
use crate::engine::Installation;
use crate::hosts::agent::sha256;
use crate::hosts::facts::{ClusterFile, NodeView, own_line};
use crate::hosts::transport::{Program, binaries};
use crate::identity::DeployRequest;
use crate::identity::attributes::Wanted;
use crate::inventory::session_key::{KEY_FROM, NEVER};
use crate::inventory::{Engine, Ensemble, LISTEN_ON_ALL, Node, secrets};
use crate::planner::render::{RenderError, Rendered, Renderer};
use zkctl_proto::config::{MemberList, names_members, without};
use zkctl_proto::ids::Sid;

/// The desired state of the ensemble.
#[derive(Clone)]
pub(crate) struct Goal {
    pub ensemble: Ensemble,
    pub renderer: Arc<Renderer>,
    /// The binary for nodes that have none.
    pub program: Arc<Program>,
    /// The archive of Apache ZooKeeper, if zkctl installs it somewhere.
    pub archive: Option<Arc<Program>>,
    /// The flags of the command. Its `gone` lacks the servers that have rejoined after a recovery.
    pub request: Arc<DeployRequest>,
    /// The cluster's id: that of its nodes, or a new one.
    pub cluster_id: String,
    /// Keys and certificates that nodes get.
    pub certificates: BTreeMap<Sid, Certificate>,
    /// The TLS and authentication stage of each node after the next step (`at`).
    pub adopted: BTreeMap<Sid, Adopted>,
    /// The stages of the ensemble's secret. Only the goal of a step has them.
    pub secret: Option<Arc<Rollout>>,
    /// The keys of the default addresses that each node does not get with the next step.
    pub withheld: BTreeMap<Sid, Vec<&'static str>>,
}

/// A node's certificate and its CA certificate, as PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Certificate {
    pub authority: String,
    /// The new key and certificate, and why the node needs them. `None` if its current ones are valid.
    pub new: Option<(String, String)>,
}

impl Goal {
    /// The ensemble, with the `joined` times that its servers know.
    pub(crate) fn with_join_times(ensemble: &Ensemble, views: &[NodeView]) -> Ensemble {
        let mut known = ensemble.clone();
        for node in &mut known.nodes {
            let view = views.iter().find(|view| view.node.sid == node.sid);
            node.joined = node.joined.max(view.and_then(|view| view.node.joined));
        }
        known
    }

    /// The goal of the next step. TLS and authentication between servers are enabled in several stages.
    pub(crate) fn next_stage(&self, views: &[NodeView]) -> Goal {
        let withheld = listening::withheld(self, views);
        let progress = Progress::new(self, views);
        Goal { adopted: progress.next(), secret: Some(Arc::new(progress.secret)), withheld, ..self.clone() }
    }

    pub(super) fn withheld_lines(&self, view: &NodeView) -> &[&'static str] {
        self.withheld.get(&view.node.sid).map_or(&[], Vec::as_slice)
    }

    /// The certificate files that the node lacks (path, text, mode), and why it needs them.
    pub(crate) fn missing_certificates(&self, view: &NodeView) -> (Vec<(String, &str, u32)>, Option<&str>) {
        let (Some(wanted), Ok(facts)) = (self.certificates.get(&view.node.sid), &view.facts) else {
            return (Vec::new(), None);
        };
        let has = |pem: &String| facts.certificate_sha256 == Some(sha256(pem.as_bytes()));
        let new = wanted.new.as_ref().filter(|(pem, _)| !has(pem));
        let authority = Some(&wanted.authority).filter(|pem| facts.authority.as_ref() != Some(pem));
        let paths = &view.node.paths;
        let files = authority.map(|pem| (paths.authority(), pem.as_str(), 0o644));
        let files = files.into_iter().chain(new.map(|(pem, _)| (paths.certificate(), pem.as_str(), 0o640)));
        (files.collect(), new.map(|(_, why)| why.as_str()))
    }

    /// Renders a node's files with a member list.
    ///
    /// An imported server's own `server.N` line stays. If the inventory has `quorumListenOnAllIPs` in its place, the line stays only
    /// until the server has to start anyway: the others may be unable to call the server back at that address.
    pub(crate) fn render(&self, view: &NodeView, members: &MemberList) -> Result<Rendered, RenderError> {
        let mut node = view.node.clone();
        let address = members.get(node.sid).map(|member| &member.address().host);
        let Some(line) = view.kept_own_line().filter(|line| Some(&line.called) == address) else {
            return self.render_as(node, view, members);
        };
        let with_line = own_line::with_host(members, node.sid, &line.listens_at);
        if !view.has_replaceable_own_line() {
            return self.render_as(node, view, &with_line);
        }
        node.config.remove(LISTEN_ON_ALL);
        node.config.extend(view.setting(LISTEN_ON_ALL).map(|value| (LISTEN_ON_ALL.into(), value.into())));
        let files = self.render_as(node, view, &with_line)?;
        if runs_with(view, &files) { Ok(files) } else { self.render_as(view.node.clone(), view, members) }
    }

    /// The zoo.cfg with which a server starts again after a failed change of its engine: the one that it had, but for an own line
    /// at which the others may be unable to call it back.
    pub(crate) fn zoo_cfg_to_restore(&self, view: &NodeView) -> Option<String> {
        let members = view.members().filter(|_| view.has_replaceable_own_line());
        let files = members.and_then(|members| self.render_as(view.node.clone(), view, &members).ok());
        files.map(|files| files.zoo_cfg).or_else(|| view.zoo_cfg().map(str::to_owned))
    }

    /// Renders the files of `node`, which takes the place of the node of `view`.
    fn render_as(
        &self,
        mut node: Node,
        view: &NodeView,
        members: &MemberList,
    ) -> Result<Rendered, RenderError> {
        if let Some(java) = &view.host.java {
            node.apache.java = Some(java.home.clone());
        }
        let found = view.zoo_cfg();
        if let Some(adopted) = self.adopted.get(&node.sid) {
            connections::set(&mut node, *adopted, found);
        }
        if let Some(secret) = &self.secret {
            secret.set(&mut node);
        }
        let mut files = self.renderer.render(&self.ensemble, &node, members)?;
        if let withheld @ [_, ..] = self.withheld_lines(view) {
            files.zoo_cfg = without(&files.zoo_cfg, |key| withheld.contains(&key));
        }
        let files = files.beside_own_flags(&node, view.facts.as_ref().ok());
        // With reconfig enabled, Apache ZooKeeper writes zoo.cfg itself, so the file is edited and not replaced.
        let is_dynamic = node.engine.profile().rewrites_zoo_cfg && has_dynamic_file(view);
        Ok(match found.filter(|_| node.paths.zoo_cfg.is_some() || is_dynamic) {
            // A joining Apache ZooKeeper adopts the others' list, which lacks it, and could not restart with that list.
            Some(found) if must_rejoin(view, members) => {
                Rendered { zoo_cfg: edited(&without(found, names_members), &files.zoo_cfg), ..files }
            }
            Some(found) => Rendered { zoo_cfg: edited(found, &files.zoo_cfg), ..files },
            None => files,
        })
    }

    /// The cluster file. It keeps a leaving server until that is stopped or declared lost, and no other server lists it.
    pub(crate) fn cluster_file_for(&self, views: &[NodeView]) -> ClusterFile {
        let listed = |sid: Sid| {
            let mut lists = views.iter().filter(|view| view.node.sid != sid).filter_map(NodeView::members);
            lists.any(|list| list.get(sid).is_some())
        };
        let may_run = |view: &NodeView| {
            (view.is_deployed() || view.facts.is_err()) && !self.request.gone.contains(&view.node.sid)
        };
        let leaving =
            views.iter().filter(|view| !view.in_inventory && (may_run(view) || listed(view.node.sid)));
        let secrets = self.renderer.secrets().filter(|key| !secrets::is_secret(key)).cloned().collect();
        let file = ClusterFile::of(&self.cluster_id, &self.ensemble, leaving.map(|view| &view.node));
        ClusterFile { secrets, ..file }
    }

    pub(crate) fn wanted(&self) -> Wanted<'_> {
        Wanted { ensemble: &self.ensemble, request: &self.request }
    }

    /// The release that a node is to run: its current one, which `deploy` never changes, else the newest. `None` for a foreign
    /// server.
    pub(crate) fn release_for<'a>(&'a self, view: &'a NodeView) -> Option<&'a str> {
        if view.node.is_foreign() {
            return self.newest_for(view);
        }
        let present = view.facts.as_ref().ok().and_then(|facts| facts.release.as_deref());
        let present = present.filter(|release| Engine::of_release(release) == view.node.engine);
        present.or_else(|| self.newest_for(view))
    }

    /// The release that a node gets if it has none yet.
    pub(crate) fn newest_for(&self, view: &NodeView) -> Option<&str> {
        let binary = || binaries::server_for(&self.ensemble, &self.program, &view.host);
        match view.node.installation() {
            Installation::Binary => Some(&binary().unwrap_or(&self.program).release),
            Installation::Archive => Some(&self.archive.as_ref()?.release),
            Installation::Foreign => None,
        }
    }

    /// Masks the secrets in a file's text: those of the inventory, and those that the node's cluster file names.
    pub(super) fn mask(&self, view: &NodeView, text: &str) -> String {
        let noted = view.cluster_file().map(|file| file.secrets);
        // `keyFrom` is no secret, but it follows the hosts' clocks until one has stored it, and a plan must not.
        let is_timed =
            !view.node.config.contains_key(KEY_FROM) && !text.contains(&format!("{KEY_FROM}={NEVER}"));
        let known = self.renderer.secrets().cloned().chain(is_timed.then(|| KEY_FROM.to_owned()));
        secrets::mask(text, &known.chain(noted.into_iter().flatten()).collect())
    }
}

/// Whether the node's server runs, and has read these files.
fn runs_with(view: &NodeView, files: &Rendered) -> bool {
    let (Ok(facts), Some(process)) = (&view.facts, view.process()) else { return false };
    process.config_sha256 == sha256(files.zoo_cfg.as_bytes())
        && files.apache.iter().all(|(name, text)| facts.apache_files.get(*name) == Some(text))
}
