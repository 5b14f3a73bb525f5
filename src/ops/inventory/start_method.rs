//! How an Apache ZooKeeper that zkctl did not install is started: by a unit, by its zkServer.sh, or by shell commands.

use serde::{Deserialize, Serialize};

use super::ensemble::Service;
use super::walk::At;

/// `agent::wire` has its format in requests and in the files on the hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartMethod {
    /// A systemd unit.
    Unit(String),
    /// The path of zkServer.sh.
    Script(String),
    /// For a server with neither of its own, such as one under supervisord.
    Commands(Commands),
}

impl StartMethod {
    pub(crate) fn unit(&self) -> Option<&str> {
        let StartMethod::Unit(unit) = self else { return None };
        Some(unit)
    }

    pub(crate) fn script(&self) -> Option<&str> {
        let StartMethod::Script(path) = self else { return None };
        Some(path)
    }

    pub(crate) fn commands(&self) -> Option<&Commands> {
        let StartMethod::Commands(commands) = self else { return None };
        Some(commands)
    }

    /// The keys and values below `service` in an inventory.
    pub(crate) fn entries(&self) -> Vec<(&'static str, &str)> {
        match self {
            StartMethod::Unit(unit) => vec![("unit", unit)],
            StartMethod::Script(path) => vec![("script", path)],
            StartMethod::Commands(commands) => commands.entries().collect(),
        }
    }

    /// Replaces `{name}` with the node's name.
    pub(super) fn for_node(mut self, name: &str) -> StartMethod {
        let fill = |text: &mut String| *text = text.replace("{name}", name);
        match &mut self {
            StartMethod::Unit(_) => {}
            StartMethod::Script(path) => fill(path),
            StartMethod::Commands(Commands { start, stop, disable, enable }) => {
                [start, stop, disable, enable].into_iter().flatten().for_each(fill);
            }
        }
        self
    }
}

impl Service {
    pub(crate) fn commands(&self) -> Option<&Commands> {
        self.apache.as_ref()?.commands()
    }
}

/// `service.start`, `stop`, `disable` and `enable`. They run on the node's host, as the ssh user or under sudo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commands {
    pub(crate) start: Option<String>,
    /// Without it, the server gets SIGTERM.
    pub(crate) stop: Option<String>,
    /// Keeps the host from starting the server at boot.
    pub(crate) disable: Option<String>,
    /// Undoes `disable`.
    pub(crate) enable: Option<String>,
}

impl Commands {
    /// The commands that are set, by their keys.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            ("start", &self.start),
            ("stop", &self.stop),
            ("disable", &self.disable),
            ("enable", &self.enable),
        ];
        all.into_iter().filter_map(|(key, line)| Some((key, line.as_deref()?)))
    }

    /// The commands of a `service` section with those that it inherits. `None` if it has none of its own.
    pub(super) fn read(at: &At<'_>, inherited: Option<&Commands>) -> Option<Commands> {
        let own = ["start", "stop", "disable", "enable"].into_iter().find_map(|key| at.get(key))?;
        if at.get("unit").is_some() || at.get("script").is_some() {
            let help = "keep only one of `unit`, `script` and the commands";
            own.key_problem("`service` names two ways to start the server", help);
        }
        let known = inherited.cloned().unwrap_or_default();
        Some(Commands {
            start: at.text_of("start").or(known.start),
            stop: at.text_of("stop").or(known.stop),
            disable: at.text_of("disable").or(known.disable),
            enable: at.text_of("enable").or(known.enable),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::inventory::parse;

    #[test]
    fn commands_are_inherited_one_by_one_and_need_a_start() {
        let read = |top: &str, own: &str| {
            let text = format!(
                "cluster: c\nengine: apache\npaths: {{ zoo_cfg: /z.cfg }}\nservice: {{ {top} }}\n\
                 nodes: [{{ name: a, id: 0, host: h, service: {{ {own} }} }}]\n"
            );
            let nodes =
                parse("f", &text, Path::new("/")).map_err(|problems| problems[0].to_string())?.0.nodes;
            let commands = nodes[0].service.commands().cloned().unwrap_or_default();
            Ok::<_, String>(
                commands.entries().map(|(key, line)| format!("{key}={line};")).collect::<String>(),
            )
        };
        assert_eq!(
            read("stop: 'sv down {name}', disable: true", "start: up").unwrap(),
            "start=up;stop=sv down a;disable=true;"
        );
        assert_eq!(read("start: up", "unit: z.service").unwrap(), "");
        assert!(read("stop: down", "user: zk").unwrap_err().contains("no `start` command"));
        assert!(read("start: up, unit: z", "user: zk").unwrap_err().contains("two ways"));
    }
}
