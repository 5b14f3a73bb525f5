//! Writes the settings that Apache's servers have from their JVMs into the inventory, where zkctl's servers get them from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::hosts::facts::NodeView;
use crate::inventory::jvm_settings::{self, Setting};
use crate::inventory::{EditError, Ensemble, secrets, set_config, set_node_config};

/// A setting that moves into the inventory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Carried {
    pub(crate) setting: Setting,
    /// The node that gets it; `None` if all do.
    pub(crate) node: Option<String>,
}

/// What the JVMs of the `moving` nodes have and the inventory lacks. A setting that all running servers have is carried for
/// all nodes: like `import`, this takes the others to be alike. A setting whose loss the operator has accepted is kept for the way back.
pub(crate) fn settings(
    ensemble: &Ensemble,
    views: &[NodeView],
    moving: &[&str],
    is_accepted: impl Fn(&str) -> bool,
) -> Vec<Carried> {
    let mut holders: BTreeMap<Setting, Vec<&str>> = BTreeMap::new();
    for view in views.iter().filter(|view| view.in_inventory) {
        let (Some(process), Some(node)) = (view.process(), ensemble.node(&view.node.name)) else { continue };
        // Any other node would have to restart with new files.
        if moving.contains(&node.name.as_str()) || node.is_foreign() {
            let found =
                jvm_settings::hidden(&process.jvm_settings, view.zoo_cfg().unwrap_or_default(), &node.config);
            let is_kept = |setting: &&Setting| {
                found.portable.contains(setting)
                    || (is_accepted(&setting.0) && !node.config.contains_key(&setting.0))
            };
            for setting in process.jvm_settings.iter().filter(is_kept) {
                holders.entry(setting.clone()).or_default().push(&node.name);
            }
        }
    }
    let running = views.iter().filter(|view| view.in_inventory && view.process().is_some()).count();
    let mut out = Vec::new();
    for (setting, nodes) in holders {
        if nodes.len() == running {
            out.push(Carried { setting, node: None });
            continue;
        }
        let nodes = nodes.into_iter().filter(|name| moving.contains(name));
        out.extend(nodes.map(|name| Carried { setting: setting.clone(), node: Some(name.to_owned()) }));
    }
    out
}

impl Carried {
    /// The inventory's text with this setting, written as `value`.
    pub(crate) fn write(
        &self,
        (file, text, base): (&str, &str, &Path),
        ensemble: &Ensemble,
        value: &str,
    ) -> Result<String, EditError> {
        let key = self.setting.0.as_str();
        // This fails where nodes have values of their own, or the value needs escapes.
        if let Some(Ok(edited)) = self.node.is_none().then(|| set_config(file, text, base, &[(key, value)])) {
            return Ok(edited);
        }
        let mut nodes =
            ensemble.nodes.iter().filter(|node| self.node.as_ref().is_none_or(|name| *name == node.name));
        nodes.try_fold(text.to_owned(), |text, node| {
            set_node_config(file, &text, base, &node.name, key, value)
        })
    }

    /// The file beside the inventory that keeps the value, if it is a secret.
    pub(crate) fn secret_file(&self, inventory: &Path) -> Option<PathBuf> {
        let key = &self.setting.0;
        let node = self.node.as_ref().map(|name| format!("{name}.")).unwrap_or_default();
        let name = format!("{node}{key}").replace('/', "_");
        secrets::is_secret(key).then(|| inventory.with_extension(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::protocol::{NodeFacts, ProcessFacts};
    use crate::inventory::parse;

    #[test]
    fn common_settings_are_written_once_and_others_for_their_nodes() {
        let mut text = "cluster: c\nengine: apache\nservice: { unit: z.service }\npaths: { zoo_cfg: /z/zoo.cfg }\nnodes:\n\
            - { name: a, id: 1, host: h1 }\n- name: b\n  id: 2\n  host: h2\n  config: { snapCount: 7 }\n- { name: stopped, id: 3, host: h3 }\n"
            .to_owned();
        let read = |text: &str| parse("f", text, Path::new("/")).unwrap().0;
        let ensemble = read(&text);
        let own = ["-Dzookeeper.superUser=CN=\"a\", O=b", "-Dzookeeper.superUser=b"];
        let view = |(node, own)| {
            let jvm_settings = jvm_settings::of_command(["-Djute.maxbuffer=4194304", own].into_iter());
            let process = Some(ProcessFacts { jvm_settings, ..ProcessFacts::example() });
            NodeView::example(node, NodeFacts { process, ..NodeFacts::default() })
        };
        let views: Vec<NodeView> = ensemble.nodes.iter().zip(own).map(view).collect();
        assert_eq!(settings(&ensemble, &views, &["b"], |_| false).len(), 2);
        for carried in settings(&ensemble, &views, &["a", "b", "stopped"], |_| false) {
            text = carried.write(("f", &text, Path::new("/")), &ensemble, &carried.setting.1).unwrap();
        }
        let nodes = read(&text).nodes;
        assert_eq!(text.matches("jute.maxbuffer").count(), 1, "{text}");
        assert!(nodes.iter().all(|node| node.config["jute.maxbuffer"] == "4194304"));
        let users: Vec<_> =
            nodes.iter().map(|node| node.config.get("superUser").map(String::as_str)).collect();
        assert_eq!(users, [Some("CN=\"a\", O=b"), Some("b"), None]);
    }
}
