//! Edits a zoo.cfg that zkctl did not write. Only lines whose meaning changes are touched; comments are preserved.

use std::collections::{BTreeMap, BTreeSet};

use crate::hosts::agent::configuration;
use crate::inventory::normal;
use crate::inventory::secrets::is_secret;
use zkctl_proto::config::{Properties, names_members};
use zkctl_proto::text::Text;

/// Apache ZooKeeper's defaults for the settings that every inventory has.
const DEFAULTS: [(&str, &str); 4] = [
    ("tickTime", "3000"),
    ("autopurge.snapRetainCount", "3"),
    ("autopurge.purgeInterval", "0"),
    ("4lw.commands.whitelist", "srvr"),
];

/// Returns `old` with the fewest edits that make it equivalent to `wanted`. Its line ends stay.
pub(super) fn edited(old: &str, wanted: &str) -> String {
    let Ok(text) = Text::decode(old.as_bytes()) else { return wanted.to_owned() };
    let edited = edited_lines(text.as_str(), wanted);
    String::from_utf8(text.rewrite(&edited)).unwrap_or(edited)
}

fn edited_lines(old: &str, wanted: &str) -> String {
    let (Ok(has), Ok(wants)) = (Properties::parse("", old), Properties::parse("", wanted)) else {
        return wanted.to_owned();
    };
    let same_topology = has_same_topology(old, wanted);
    // The server maintains the members in its dynamic file, and also the client address unless zoo.cfg sets it.
    let is_dynamic = has.get("dynamicConfigFile").is_some();
    let has_port = has.get("clientPort").is_some();
    let is_elsewhere = |key: &str| is_dynamic && !(has_port && key.starts_with("clientPort"));
    // A standalone server has no use for the limits between servers, and the inventory always has some.
    let is_alone = same_topology && !is_dynamic && !has.entries.iter().any(|entry| names_members(&entry.key));
    let is_needless =
        |key: &str| is_alone && ["initLimit", "syncLimit"].contains(&key) && has.get(key).is_none();
    let stays = |key: &str| {
        key == "dynamicConfigFile"
            || (is_topology_key(key) && (same_topology || is_elsewhere(key)))
            || is_needless(key)
            // A zkctl server started later may need this key, and Apache ZooKeeper ignores it.
            || (key.starts_with("zkctl.joined.") && wants.get(key).is_none())
            // Passwords may be left out of the inventory.
            || (is_secret(key) && !key.starts_with("zkctl.") && wants.get(key).is_none())
            || normalized(&has, key) == normalized(&wants, key)
    };
    let keys: BTreeSet<&String> = has.entries.iter().chain(&wants.entries).map(|entry| &entry.key).collect();
    let changing = keys.into_iter().filter(|key| !stays(key));
    let new_line = |key: &String| wants.get(key).and_then(|entry| wanted.lines().nth(entry.line - 1));
    let changing: Vec<(Option<usize>, Option<&str>)> =
        changing.map(|key| (has.get(key).map(|entry| entry.line), new_line(key))).collect();
    let replaced: BTreeMap<usize, Option<&str>> =
        changing.iter().filter_map(|(line, new)| Some(((*line)?, *new))).collect();
    let mut out = String::new();
    let mut continued = false;
    for (at, line) in old.split_inclusive('\n').enumerate() {
        match replaced.get(&(at + 1)) {
            Some(new) => {
                out.extend(new.iter().flat_map(|new| [*new, "\n"]));
                continued = continues(line);
            }
            None if continued => continued = continues(line),
            None => out.push_str(line),
        }
    }
    let added: Vec<&str> = changing.iter().filter_map(|(line, new)| new.filter(|_| line.is_none())).collect();
    if !added.is_empty() && !out.is_empty() && !out.ends_with('\n') {
        out.push('\n');
    }
    out.extend(added.into_iter().flat_map(|new| [new, "\n"]));
    out
}

/// Whether a line of a properties file ends with a continuation backslash.
fn continues(line: &str) -> bool {
    let line = line.trim_end_matches(['\r', '\n']);
    line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1
}

/// Whether a key defines the members or a server's listening address.
fn is_topology_key(key: &str) -> bool {
    names_members(key) || matches!(key, "clientPort" | "clientPortAddress" | "peerType" | "standaloneEnabled")
}

/// Whether both files have the same members and the same client address.
fn has_same_topology(old: &str, wanted: &str) -> bool {
    let (Some(old), Some(wanted)) = (configuration(Some(old)), configuration(Some(wanted))) else {
        return false;
    };
    // A standalone server need not list itself.
    let alone = old.members.members.is_empty() && wanted.members.members.len() == 1;
    (alone || old.members.is_same_but_for_clients(&wanted.members)) && old.client == wanted.client
}

/// The normalized value of a key, with defaults applied.
fn normalized(properties: &Properties, key: &str) -> Option<String> {
    let value = |key: &str| properties.get(key).map(|entry| entry.value.as_str());
    let default = || DEFAULTS.iter().find(|(known, _)| *known == key).map(|(_, value)| *value);
    let said = match key {
        "dataLogDir" => value(key).or_else(|| value("dataDir")),
        _ => value(key).or_else(default),
    }?;
    Some(match key {
        "dataDir" | "dataLogDir" if said.starts_with('/') => normal(said),
        "dataDir" | "dataLogDir" => said.trim_end_matches('/').to_owned(),
        "4lw.commands.whitelist" => said.split(',').map(str::trim).collect::<Vec<_>>().join(","),
        _ => said.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_ends_stay() {
        for end in ["\r\n", "\r"] {
            let new =
                edited(&"# a\ndataDir=/d\ntickTime=1\n".replace('\n', end), "dataDir=/d\ntickTime=2\nx=3\n");
            assert_eq!(new, "# a\ndataDir=/d\ntickTime=2\nx=3\n".replace('\n', end));
        }
    }

    const OLD: &str = "# our cluster\ntickTime = 2000\ninitLimit:10\nsyncLimit=5\ndataDir=/var/zk/\n\n# clients\nclientPort=2181\n\
        server.1=zk1:2888:3888:participant\nserver.2=zk2:2888:3888\nserver.3=zk3:2888:3888";
    const SAME: &str = "tickTime=2000\ninitLimit=10\nsyncLimit=5\nautopurge.snapRetainCount=3\nautopurge.purgeInterval=0\n\
        4lw.commands.whitelist=srvr\n\ndataDir=/var/zk\ndataLogDir=/var/zk\nclientPort=2181\n\nserver.1=zk1:2888:3888\n\
        server.2=zk2:2888:3888\nserver.3=zk3:2888:3888\n";

    #[test]
    fn a_file_that_means_the_same_keeps_every_byte() {
        assert_eq!(edited(OLD, SAME), OLD);
        let dynamic = "dataDir=/var/zk\ninitLimit=10\nsyncLimit=5\ntickTime=2000\ndynamicConfigFile=/c/zoo.cfg.dynamic.1\n";
        assert_eq!(edited(dynamic, SAME), dynamic);
        let with_port = format!("{dynamic}clientPort=2180\nzkctl.joined.4=5\n");
        assert_eq!(edited(&with_port, SAME), with_port.replace("2180", "2181"));
        let with_secret = format!("ssl.keyStore.password=x\n{OLD}");
        assert_eq!(edited(&with_secret, SAME), with_secret);
        // A zkctl secret is removed: Apache servers have no use for it.
        assert_eq!(edited(&format!("zkctl.session.key=x\n{OLD}"), SAME), OLD);
    }

    #[test]
    fn standalone_mode_stays_off_beside_a_dynamic_file() {
        let old = "dataDir=/var/zk\ninitLimit=10\nsyncLimit=5\ntickTime=2000\nstandaloneEnabled=false\n\
            dynamicConfigFile=/c/zoo.cfg.dynamic.1\n";
        assert_eq!(edited(old, &format!("{SAME}standaloneEnabled=true\n")), old);
    }

    #[test]
    fn only_lines_that_change_are_changed() {
        let wanted =
            SAME.replace("purgeInterval=0", "purgeInterval=1").replace("tickTime=2000", "tickTime=1000");
        let expected = OLD.replace("tickTime = 2000", "tickTime=1000") + "\nautopurge.purgeInterval=1\n";
        assert_eq!(edited(OLD, &wanted), expected);
        // A value that spans two lines, and a key that is no longer wanted.
        let old = OLD.replace("initLimit:10", "initLimit=\\\n  10\nsnapCount=7");
        assert_eq!(
            edited(&old, &SAME.replace("initLimit=10", "initLimit=20")),
            OLD.replace("initLimit:10", "initLimit=20")
        );
    }

    #[test]
    fn members_change_with_their_lines() {
        let wanted =
            SAME.replace("server.3=zk3:2888:3888", "server.3=zk3:2888:3888:observer\nserver.4=zk4:2888:3888");
        let text = edited(OLD, &wanted);
        assert!(
            text.ends_with(
                "server.2=zk2:2888:3888\nserver.3=zk3:2888:3888:observer\nserver.4=zk4:2888:3888\n"
            ),
            "{text}"
        );
        let config = configuration(Some(&text)).unwrap();
        assert_eq!(config.members, configuration(Some(&wanted)).unwrap().members);
    }
}
