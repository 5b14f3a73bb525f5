//! What others can see of a running server: its listening addresses, four-letter words, admin commands and TLS certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::NodeView;
use crate::base::support::keyed_lines;
use crate::hosts::agent::{configuration, socket_address};
use crate::hosts::transport::{Command, Fleet};
use crate::inventory::jvm_settings::WHITELIST;
use crate::inventory::{Ensemble, Node, SETTINGS};
use zkctl_proto::config::{HostPort, ServerConfig, escaped};

/// The four-letter words that `surface.sh` tries.
const WORDS: &str = "conf cons dirs dump envi gtmk isro mntr ruok srvr stat wchs";
/// The commands of zkctl's admin server.
const COMMANDS: &str = "configuration connections dirs dump environment get_trace_mask hash initial_configuration is_read_only \
    last_snapshot leader monitor observers ruok server_stats stats voting_view watch_summary watches watches_by_path zabstate";

/// The addresses of one port. `None` stands for all.
pub(crate) type Addresses = BTreeSet<Option<IpAddr>>;
/// The ports on which a server listens.
pub(crate) type Ports = BTreeMap<u16, Addresses>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Anonymous {
    Admitted,
    Refused,
    /// The server has answered nothing.
    Unknown,
}

/// Whether a difference is announced or observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tense {
    Future,
    Present,
}

/// A part that is empty could not be seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Surface {
    /// Without the ports for peers, some of which only a leader opens.
    pub(crate) ports: Ports,
    /// Those of `ports` that belong to the JVM's JMX agent.
    jmx_ports: BTreeSet<u16>,
    pub(crate) words: BTreeSet<String>,
    /// The port of the admin server, if that runs.
    pub(crate) admin_port: Option<u16>,
    commands: BTreeSet<String>,
    /// The subject of the certificate on each client port with TLS.
    subjects: BTreeMap<u16, String>,
    /// What a client gets that has not authenticated, by port and whether it uses TLS.
    anonymous: BTreeMap<(u16, bool), Anonymous>,
    /// The process's working directory. Others cannot see it, but it decides which files the server uses.
    pub(crate) directory: Option<String>,
}

/// A setting of the node's running server, from its zoo.cfg or its JVM.
pub(crate) fn in_effect(view: &NodeView, key: &str) -> Option<String> {
    let of_jvm = || view.process()?.jvm_settings.iter().find(|(own, _)| own == key).map(|(_, value)| value);
    view.setting(key).or_else(|| of_jvm().map(String::as_str)).map(|value| value.trim().to_owned())
}

fn port_in_effect(view: &NodeView, key: &str) -> Option<u16> {
    in_effect(view, key)?.parse().ok()
}

/// The ports of the node's running server, without connecting to any. Empty if the ssh user cannot see them.
pub(crate) async fn ports(fleet: &Fleet, ensemble: &Ensemble, view: &NodeView) -> Result<Ports, String> {
    let Some(process) = view.process() else { return Ok(Ports::new()) };
    let command = Command::host_script(include_str!("surface.sh"), [process.pid.to_string()]);
    Ok(Surface::read(&fleet.run(ensemble, &view.node, command).await?.into_text()?).ports)
}

/// Asks the node's running server.
pub(crate) async fn ask(fleet: &Fleet, ensemble: &Ensemble, view: &NodeView) -> Result<Surface, String> {
    let (node, process) = (&view.node, view.process().ok_or("its server does not run")?);
    let local = |host: Option<String>| {
        host.filter(|host| !["0.0.0.0", "::"].contains(&host.as_str())).unwrap_or_else(|| "127.0.0.1".into())
    };
    let is_on = |key| in_effect(view, key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let (bind, port) = process.client.clone().unwrap_or((node.bind.clone(), node.client_port));
    let listed = || Some(view.members()?.get(node.sid)?.secure_client.as_ref()?.port);
    let secure = port_in_effect(view, "secureClientPort").or_else(listed);
    let with_tls = secure.into_iter().chain(is_on("client.portUnification").then_some(port));
    let has_admin = is_on("admin.enableServer") || in_effect(view, "admin.enableServer").is_none();
    let admin = has_admin.then(|| port_in_effect(view, "admin.serverPort").unwrap_or(8080));
    let text = |port: Option<u16>| port.map(|port| port.to_string()).unwrap_or_default();
    let values = [
        process.pid.to_string(),
        local(bind),
        text(Some(port).filter(|port| Some(*port) != secure)),
        local(in_effect(view, "admin.serverAddress")),
        text(admin.filter(|_| !is_on("admin.forceHttps"))),
        in_effect(view, "admin.commandURL")
            .unwrap_or_else(|| "/commands".into())
            .trim_end_matches('/')
            .into(),
        with_tls.map(|port| port.to_string()).collect::<Vec<_>>().join(" "),
    ];
    let command = Command::host_script(include_str!("surface.sh"), values).timeout(Duration::from_secs(90));
    let mut surface = Surface::read(&fleet.run(ensemble, node, command).await?.into_text()?);
    let members = view.members().unwrap_or_default();
    let peers = members.get(node.sid).into_iter().flat_map(|member| &member.addresses);
    let peers = peers.flat_map(|at| [at.quorum_port, at.election_port]);
    for port in peers.chain(port_in_effect(view, "observerMasterPort")) {
        surface.ports.remove(&port);
    }
    // A setting may name a port from the kernel's range too.
    let named = [
        Some(port),
        secure,
        admin,
        port_in_effect(view, "metricsProvider.httpPort"),
        port_in_effect(view, "metricsProvider.httpsPort"),
    ];
    surface.jmx_ports.retain(|port| !named.contains(&Some(*port)));
    // Something else may have that port, such as a Java agent.
    let answers = !surface.commands.is_empty() || is_on("admin.forceHttps");
    surface.admin_port = admin.filter(|port| answers && surface.ports.contains_key(port));
    if surface.admin_port.is_none() {
        surface.commands.clear();
    }
    Ok(surface)
}

/// The settings of zkctl's server on this node that concern monitoring.
fn monitoring(node: &Node) -> Option<ServerConfig> {
    let own = node.config.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let is_wanted = |key: &str| {
        [WHITELIST, "readonlymode.enabled"].contains(&key)
            || key.starts_with("admin.")
            || key.starts_with("metricsProvider.")
    };
    let is_wanted =
        |key: &str| is_wanted(key) && !["admin.forceHttps", "admin.portUnification"].contains(&key);
    let lines: BTreeMap<&str, &str> =
        SETTINGS.iter().copied().chain(own).filter(|(key, _)| is_wanted(key)).collect();
    let lines: String = lines.into_iter().map(|(key, value)| format!("{key}={}\n", escaped(value))).collect();
    configuration(Some(&format!("{lines}dataDir=/\nclientPort=1\n")))
}

fn shown(addresses: &Addresses) -> String {
    let one = |address: &Option<IpAddr>| address.map_or("all addresses".into(), |ip| ip.to_string());
    addresses.iter().map(one).collect::<Vec<_>>().join(" and ")
}

impl Surface {
    fn read(text: &str) -> Surface {
        let mut out = Surface::default();
        for (key, value) in keyed_lines(text) {
            match key {
                "cwd" if value.starts_with('/') => out.directory = Some(value.into()),
                "listen" => {
                    if let Some((port, address)) = socket_address(value) {
                        out.ports.entry(port).or_default().insert(address);
                    }
                }
                "anonymous" | "anonymous_tls" => {
                    let (port, error) = value.split_once(' ').unwrap_or((value, ""));
                    let result = match error.trim() {
                        "" => Anonymous::Unknown,
                        "ffffff84" | "certificate" => Anonymous::Refused,
                        _ => Anonymous::Admitted,
                    };
                    out.anonymous.extend(port.parse().ok().map(|port| ((port, key != "anonymous"), result)));
                }
                "jmx" => out.jmx_ports.extend(value.parse::<u16>().ok()),
                "word" => drop(out.words.insert(value.into())),
                "command" => drop(out.commands.insert(value.into())),
                "tls" => out.subjects.extend(
                    value.split_once(' ').and_then(|(port, name)| Some((port.parse().ok()?, name.into()))),
                ),
                _ => {}
            }
        }
        out
    }

    /// What others will see once zkctl's server has taken this one's place, with the settings of `node`.
    pub(crate) fn expected(&self, node: &Node) -> Surface {
        let Some(config) = monitoring(node) else { return self.clone() };
        let secure = node.config.get("secureClientPort").and_then(|port| port.trim().parse().ok());
        let secure =
            secure.map(|port| (port, node.config.get("secureClientPortAddress").map(String::as_str)));
        let (admin, metrics) = (config.observation.admin(), config.observation.metrics());
        let others = admin.iter().chain(metrics).map(|HostPort { host, port }| (*port, Some(host.as_str())));
        let place = |(port, host): (u16, Option<&str>)| match host.unwrap_or("0.0.0.0").parse::<IpAddr>() {
            Ok(ip) => Some((port, Addresses::from([Some(ip).filter(|ip| !ip.is_unspecified())]))),
            // Only the host can resolve a name.
            Err(_) => Some((port, self.ports.get(&port).cloned().unwrap_or_default())),
        };
        let places = secure.into_iter().chain([(node.client_port, node.bind.as_deref())]).chain(others);
        let words = WORDS.split(' ').filter(|word| config.whitelist.allows(word) && !self.words.is_empty());
        let commands = self.commands.iter().filter(|name| COMMANDS.split(' ').any(|own| own == *name));
        Surface {
            ports: places.filter_map(place).filter(|_| !self.ports.is_empty()).collect(),
            words: words.map(str::to_owned).collect(),
            commands: commands.filter(|_| admin.is_some()).cloned().collect(),
            ..self.clone()
        }
    }

    /// A port on which zkctl's server, with the settings of `node`, would admit clients that do not authenticate, although this
    /// one may refuse them. With it, whether that is known.
    pub(crate) fn would_open(&self, node: &Node) -> Option<(u16, bool)> {
        let is = |key, value| node.has_setting(key, value);
        let enforces = is("enforce.auth.enabled", "true") || is("sessionRequireClientSASLAuth", "true");
        let admits =
            |tls: bool| !enforces && (!tls || is("ssl.clientAuth", "none") || is("ssl.clientAuth", "want"));
        let mut all =
            self.anonymous.iter().filter(|((_, tls), was)| **was != Anonymous::Admitted && admits(*tls));
        all.next().map(|((port, _), was)| (*port, *was == Anonymous::Refused))
    }

    /// A port on which `later` admits the clients that this server refuses.
    pub(crate) fn opened_by(&self, later: &Surface) -> Option<u16> {
        self.refusing_port(|key| later.anonymous.get(key) == Some(&Anonymous::Admitted))
    }

    /// A port that refused anonymous clients, and of which `later` does not show that it still does.
    pub(crate) fn unproven_by(&self, later: &Surface) -> Option<u16> {
        self.refusing_port(|key| {
            later.anonymous.get(key) == Some(&Anonymous::Unknown) || later.anonymous.is_empty()
        })
    }

    /// The first wanted port among those that refuse anonymous clients.
    fn refusing_port(&self, is_wanted: impl Fn(&(u16, bool)) -> bool) -> Option<u16> {
        let found = self.anonymous.iter().find(|(key, was)| **was == Anonymous::Refused && is_wanted(key));
        found.map(|((port, _), _)| *port)
    }

    /// How `later` differs, as far as both are known.
    pub(crate) fn differences(&self, later: &Surface, tense: Tense) -> Vec<String> {
        let verb = |future, present| if tense == Tense::Future { future } else { present };
        let (is, listens) = (verb("will be", "is"), verb("will listen", "listens"));
        let mut out = Vec::new();
        let ports: BTreeSet<&u16> = self.ports.keys().chain(later.ports.keys()).collect();
        for port in ports.into_iter().filter(|_| !self.ports.is_empty() && !later.ports.is_empty()) {
            let is_jmx = if self.ports.contains_key(port) { self } else { later }.jmx_ports.contains(port);
            let name = if is_jmx { format!("the JMX port {port}") } else { format!("port {port}") };
            match (self.ports.get(port), later.ports.get(port)) {
                (Some(_), None) => out.push(format!("{name} {is} closed")),
                (None, Some(now)) if now.is_empty() => out.push(format!("{name} {is} opened")),
                (None, Some(now)) => out.push(format!("{name} {is} opened on {}", shown(now))),
                (Some(was), Some(now)) if was.is_empty() || (was.contains(&None) && now.contains(&None)) => {}
                (Some(was), Some(now)) if !was.is_subset(now) || now.contains(&None) => {
                    out.push(format!("{name} {listens} on {} instead of {}", shown(now), shown(was)));
                }
                _ => {}
            }
        }
        let mut missing = |what: &str, change: &str, all: &BTreeSet<String>, rest: &BTreeSet<String>| {
            let names = all.difference(rest).map(String::as_str).collect::<Vec<_>>().join(", ");
            out.extend(
                (!names.is_empty() && !rest.is_empty()).then(|| format!("{what} that {change}: {names}")),
            );
        };
        let are_silent = verb("will no longer answer", "no longer answer");
        missing("four-letter words", are_silent, &self.words, &later.words);
        missing(
            "four-letter words",
            verb("will become enabled", "become enabled"),
            &later.words,
            &self.words,
        );
        missing("admin commands", are_silent, &self.commands, &later.commands);
        for (port, subject) in
            self.subjects.iter().filter(|(port, was)| later.subjects.get(port) != Some(was))
        {
            let hides = verb("will no longer show", "no longer shows");
            out.push(format!("port {port} {hides} the certificate of {subject}"));
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn node_with(config: &str) -> Node {
        let text = format!("cluster: c\nconfig: {{ {config} }}\nnodes: [{{ name: a, id: 1, host: h }}]\n");
        crate::inventory::parse("f", &text, Path::new("/")).unwrap().0.nodes.remove(0)
    }

    #[test]
    fn a_port_that_refuses_anonymous_clients_or_does_not_answer_is_not_opened() {
        for (seen, config, opened) in [
            ("anonymous 2181 00000000", "", None),
            ("anonymous 2181 ffffff84", "", Some((2181, true))),
            ("anonymous 2181 ffffff84", "enforce.auth.enabled: true, enforce.auth.schemes: digest", None),
            ("anonymous 2181", "", Some((2181, false))),
            ("anonymous_tls 2281 certificate", "", None),
            ("anonymous_tls 2281 certificate", "ssl.clientAuth: want", Some((2281, true))),
            ("anonymous_tls 2281 ffffff84", "ssl.clientAuth: none", Some((2281, true))),
        ] {
            assert_eq!(Surface::read(seen).would_open(&node_with(config)), opened, "{seen} with {config}");
        }
        let [closed, open] =
            ["ffffff84", "00000000"].map(|error| Surface::read(&format!("anonymous 1 {error}")));
        assert_eq!((closed.opened_by(&open), open.opened_by(&closed)), (Some(1), None));
        let later = [closed.clone(), Surface::read("anonymous 1"), Surface::default()];
        assert_eq!(later.map(|later| closed.unproven_by(&later)), [None, Some(1), Some(1)]);
    }

    #[test]
    fn what_the_settings_do_not_carry_over_is_named() {
        let before = Surface::read(
            "listen 00000000:0885\nlisten 00000000:1F90\nlisten 00000000:270F\njmx 9999\nword srvr\nword ruok\n\
             command ruok\ncommand stat_reset\n",
        );
        let with = |config: &str| before.differences(&before.expected(&node_with(config)), Tense::Future);
        let (jmx, reset) =
            ("the JMX port 9999 will be closed", "admin commands that will no longer answer: stat_reset");
        assert_eq!(with("4lw.commands.whitelist: ruok, admin.serverAddress: 0.0.0.0"), [jmx, reset]);
        assert_eq!(
            with("4lw.commands.whitelist: mntr, admin.serverPort: 8080"),
            [
                "port 8080 will listen on 127.0.0.1 instead of all addresses",
                jmx,
                "four-letter words that will no longer answer: ruok",
                "four-letter words that will become enabled: mntr",
                reset
            ]
        );
        assert_eq!(with("4lw.commands.whitelist: ruok"), ["port 8080 will be closed", jmx]);
        // Nothing is concluded from what could not be seen.
        assert_eq!(before.differences(&Surface::default(), Tense::Present), [""; 0]);
        assert_eq!(Surface::default().differences(&before, Tense::Present), [""; 0]);
    }
}
