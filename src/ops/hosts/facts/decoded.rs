//! A node's facts as its host has sent them, together with the decoded values of their texts.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::error::Category;

use super::{ClusterFile, Fact, MemberHistory};
use crate::hosts::agent::protocol::{NodeFacts, NodeSpec};
use crate::hosts::agent::{NodeFile, configuration, static_settings};
use crate::inventory::normal;
use zkctl_proto::config::{MemberList, Properties, ServerConfig, my_id_from_text};
use zkctl_proto::ids::Sid;

/// `NodeFacts` whose texts are decoded once for all clones. A change of the facts discards the decoded values.
#[derive(Clone, Debug)]
pub struct Facts {
    sent: NodeFacts,
    decoded: Arc<OnceLock<Decoded>>,
}

#[derive(Debug)]
pub(crate) struct Decoded {
    pub(crate) cluster_file: Fact<ClusterFile>,
    /// The further keys of the cluster file. Absent in the file of an earlier release.
    pub(crate) history: Fact<MemberHistory>,
    pub(crate) node_file: Fact<NodeSpec>,
    pub(crate) zoo_cfg: Fact<Properties>,
    /// The meaning of zoo.cfg. `None` also if its members are in a dynamic file.
    pub(crate) configuration: Option<ServerConfig>,
    /// Like `configuration`, but without members if these are in a dynamic file.
    pub(crate) static_settings: Option<ServerConfig>,
    pub(crate) my_id: Fact<Sid>,
    /// The member list of the running server.
    pub(crate) running_members: Fact<MemberList>,
    /// The last member list of a stopped server.
    pub(crate) last_members: Fact<MemberList>,
}

impl Facts {
    pub(crate) fn decoded(&self) -> &Decoded {
        self.decoded.get_or_init(|| self.decode())
    }

    fn text(&self, file: NodeFile) -> Fact<&str> {
        match self.sent.unreadable_files.get(&file) {
            Some(why) => Fact::Unreadable(why.clone()),
            None => file.text_in(&self.sent).into(),
        }
    }

    fn decode(&self) -> Decoded {
        let members = |text: Option<&String>| {
            Fact::from(text).decode(|text| {
                MemberList::from_dynamic_text("members", text).or(Err("it is no valid member list"))
            })
        };
        let (cluster_file, zoo_cfg) = (self.text(NodeFile::Cluster), self.sent.zoo_cfg.as_deref());
        let configuration = configuration(zoo_cfg).map(with_normal_paths);
        Decoded {
            cluster_file: cluster_file.decode(|text| from_json(text)),
            history: match cluster_file {
                Fact::Known(text) if lacks_history(text) => Fact::Absent,
                _ => cluster_file.decode(|text| from_json(text)),
            },
            node_file: self.text(NodeFile::Node).decode(|text| from_json(text)),
            zoo_cfg: self.text(NodeFile::ZooCfg).decode(|text| Properties::parse("zoo.cfg", text)),
            static_settings: configuration
                .clone()
                .or_else(|| static_settings(zoo_cfg).map(with_normal_paths)),
            configuration,
            my_id: self.text(NodeFile::MyId).decode(|text| my_id_from_text(text).or(Err("it holds no id"))),
            running_members: members(self.process.as_ref().map(|process| &process.members)),
            last_members: members(self.last_members.as_ref()),
        }
    }
}

/// A configuration with its absolute directories spelled as in a parsed inventory.
fn with_normal_paths(mut config: ServerConfig) -> ServerConfig {
    for dir in [&mut config.data_dir, &mut config.data_log_dir].into_iter().filter(|dir| dir.starts_with('/'))
    {
        *dir = normal(dir);
    }
    config
}

/// Whether this is the cluster file of a release that recorded no member lists.
fn lacks_history(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Keys {
        deployed: Option<IgnoredAny>,
    }
    serde_json::from_str(text).is_ok_and(|keys: Keys| keys.deployed.is_none())
}

/// The error quotes nothing from the text, which may be anything.
fn from_json<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| match error.classify() {
        _ if text.trim().is_empty() => "it is empty".to_owned(),
        Category::Eof => "it is cut short".to_owned(),
        Category::Data => format!("a value is missing or wrong in line {}", error.line()),
        Category::Syntax | Category::Io => format!("line {} is not valid JSON", error.line()),
    })
}

impl From<NodeFacts> for Facts {
    fn from(sent: NodeFacts) -> Facts {
        Facts { sent, decoded: Arc::default() }
    }
}

impl Deref for Facts {
    type Target = NodeFacts;

    fn deref(&self) -> &NodeFacts {
        &self.sent
    }
}

impl DerefMut for Facts {
    fn deref_mut(&mut self) -> &mut NodeFacts {
        self.decoded = Arc::default();
        &mut self.sent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EARLIER: &str = r#"{ "id": "1", "name": "prod", "nodes": {} }"#;

    fn with_cluster_file(text: &str) -> Facts {
        NodeFacts { cluster_file: Some(text.into()), ..NodeFacts::default() }.into()
    }

    #[test]
    fn a_corrupt_file_is_not_absent() {
        for (text, why) in [
            ("", "it is empty"),
            (&EARLIER[..20], "it is cut short"),
            ("{\n<<<<<<<", "line 2 is not valid JSON"),
            (r#"{ "id": 1 }"#, "a value is missing or wrong in line 1"),
        ] {
            assert_eq!(with_cluster_file(text).decoded().cluster_file, Fact::Corrupt(why.into()));
        }
        assert_eq!(Facts::from(NodeFacts::default()).decoded().cluster_file, Fact::Absent);
    }

    #[test]
    fn the_history_may_be_absent_or_corrupt_in_a_known_cluster_file() {
        let mut facts = with_cluster_file(EARLIER);
        assert!(matches!(facts.decoded().history, Fact::Absent));

        facts.cluster_file = Some(EARLIER.replace("\"nodes\"", "\"deployed\": 7, \"nodes\""));
        assert!(matches!(facts.decoded().history, Fact::Corrupt(_)));
        assert!(facts.decoded().cluster_file.known().is_some());
    }
}
