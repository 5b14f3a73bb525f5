//! Converts the two types whose JSON differs from their fields. Agents of all releases use these formats, and so do the files on
//! the hosts.

use std::mem::take;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::earlier_wording::is_closed_connection;
use super::protocol::{Answer, HostFacts, NO_ANSWER, NodeFacts, is_default};
use super::{Charset, FullTree};
use crate::inventory::StartMethod;
use zkctl_proto::vitals::Vitals;

/// The entry of `apache_files` that holds `PackedFacts` as JSON, in the output of `zkctl probe`.
const PACKED_FACTS_ENTRY: &str = "zkctl-facts.json";

/// The fields of `NodeFacts` that `zkctl probe` prints inside `apache_files`. The list is closed: a new fact is a plain field.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct PackedFacts {
    truncated: Vec<String>,
    /// The tree's bytes and their limit.
    full_tree: Option<[u64; 2]>,
    is_unlimited: bool,
    #[serde(skip_serializing_if = "is_default")]
    vitals: Vitals,
    #[serde(skip_serializing_if = "is_default")]
    charset: Option<Charset>,
    #[serde(skip_serializing_if = "is_default")]
    has_exited_unasked: bool,
}

/// Gives facts the form in which `zkctl probe` prints them.
pub(super) fn pack(facts: &mut NodeFacts) {
    let tree = facts.full_tree.take();
    let packed = PackedFacts {
        truncated: take(&mut facts.truncated),
        full_tree: tree.map(|tree| [tree.bytes, tree.limit]),
        is_unlimited: tree.is_some_and(|tree| !tree.is_enforced),
        vitals: take(&mut facts.vitals),
        charset: facts.charset.take(),
        has_exited_unasked: take(&mut facts.has_exited_unasked),
    };
    // Serializing strings, numbers and lists cannot fail.
    facts
        .apache_files
        .insert(PACKED_FACTS_ENTRY.to_owned(), serde_json::to_string(&packed).unwrap_or_default());
}

fn unpack(facts: &mut NodeFacts) -> serde_json::Result<()> {
    let Some(json) = facts.apache_files.remove(PACKED_FACTS_ENTRY) else { return Ok(()) };
    let packed: PackedFacts = serde_json::from_str(&json)?;
    let is_enforced = !packed.is_unlimited;
    facts.truncated = packed.truncated;
    facts.full_tree = packed.full_tree.map(|[bytes, limit]| FullTree { bytes, limit, is_enforced });
    facts.vitals = packed.vitals;
    facts.charset = packed.charset;
    facts.has_exited_unasked = packed.has_exited_unasked;
    Ok(())
}

/// Parses the output of `zkctl probe`. If a node's packed facts cannot be parsed, only that node is unknown.
pub(crate) fn read_probe(json: &str) -> Result<HostFacts, String> {
    let unparsable = |error| format!("the host's status report cannot be parsed: {error}");
    let mut host: HostFacts = serde_json::from_str(json).map_err(unparsable)?;
    for node in &mut host.nodes {
        if let Err(error) = unpack(node) {
            node.unknown = Some(unparsable(error));
        }
        if matches!(&node.answer, Answer::Silent(why) if is_closed_connection(why)) {
            node.answer = Answer::Silent(NO_ANSWER.into());
        }
    }
    Ok(host)
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum StoredStartMethod {
    Unit(String),
    /// The path of zkServer.sh, or `Commands` as a JSON object.
    Script(String),
}

impl Serialize for StartMethod {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = match self.clone() {
            StartMethod::Unit(unit) => StoredStartMethod::Unit(unit),
            StartMethod::Script(path) => StoredStartMethod::Script(path),
            StartMethod::Commands(commands) => StoredStartMethod::Script(
                serde_json::to_string(&commands).map_err(serde::ser::Error::custom)?,
            ),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for StartMethod {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StartMethod, D::Error> {
        Ok(match StoredStartMethod::deserialize(deserializer)? {
            StoredStartMethod::Unit(unit) => StartMethod::Unit(unit),
            StoredStartMethod::Script(text) => {
                serde_json::from_str(&text).map_or(StartMethod::Script(text), StartMethod::Commands)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::inventory::Commands;

    fn printed(node: NodeFacts) -> Value {
        json!(HostFacts { nodes: vec![node], ..HostFacts::default() })
    }

    fn read(printed: &Value) -> NodeFacts {
        read_probe(&printed.to_string()).unwrap().nodes.remove(0)
    }

    #[test]
    fn packed_facts_are_read_and_written() {
        let json = r#"{"truncated":["/d/t"],"full_tree":[90,100],"is_unlimited":true}"#;
        let sent = |json: &str| NodeFacts {
            apache_files: [("zkctl-facts.json".into(), json.into())].into(),
            ..NodeFacts::default()
        };
        let mut facts = NodeFacts {
            truncated: vec!["/d/t".into()],
            full_tree: Some(FullTree { bytes: 90, limit: 100, is_enforced: false }),
            ..NodeFacts::default()
        };
        assert_eq!(read(&printed(sent(json))), facts);
        assert_eq!(read(&printed(sent(&json.replace('}', r#","old_unit":null}"#)))), facts);
        assert!(read(&printed(sent("{"))).unknown.unwrap().contains("cannot be parsed"));
        pack(&mut facts);
        assert_eq!(facts, sent(json));
    }

    /// Until the next deploy, an agent answers that does not know the newest facts.
    #[test]
    fn facts_of_an_earlier_agent_are_read() {
        let mut facts = printed(NodeFacts::default());
        for new in ["digest_mismatches", "learners", "plain_clients"] {
            assert!(facts["nodes"][0].as_object_mut().unwrap().remove(new).is_some(), "{new}");
        }
        assert_eq!(read(&facts), NodeFacts::default());
    }

    #[test]
    fn a_reset_connection_is_no_sign_of_a_hung_server() {
        let timed_out = "no answer within 1500 ms";
        for (said, meant) in [("Connection reset by peer (os error 104)", NO_ANSWER), (timed_out, timed_out)]
        {
            let node = NodeFacts { answer: Answer::Silent(said.into()), ..NodeFacts::default() };
            assert_eq!(read(&printed(node)).answer, Answer::Silent(meant.into()));
        }
    }

    /// A deploy compares the files on the hosts byte for byte.
    #[test]
    fn each_start_method_is_stored_as_the_releases_store_it() {
        let commands = Commands { start: Some("sv up zk".into()), ..Commands::default() };
        for (method, stored) in [
            (StartMethod::Unit("zk.service".into()), r#"{"unit":"zk.service"}"#),
            (StartMethod::Script("/zkServer.sh".into()), r#"{"script":"/zkServer.sh"}"#),
            (
                StartMethod::Commands(commands),
                r#"{"script":"{\"start\":\"sv up zk\",\"stop\":null,\"disable\":null,\"enable\":null}"}"#,
            ),
        ] {
            assert_eq!(serde_json::from_str::<StartMethod>(stored).unwrap(), method);
            assert_eq!(serde_json::to_string(&method).unwrap(), stored);
        }
    }
}
