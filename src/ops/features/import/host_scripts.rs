//! Read-only shell scripts that describe a host's ZooKeeper servers, and the parsing of their output.

use std::net::IpAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::base::support::keyed_lines;
use crate::hosts::agent::UNIT_FUNCTIONS;
use crate::hosts::transport::{Command, decoded, host_address};
use crate::inventory::jvm_settings::misread;
use crate::inventory::{Engine, normal};
use zkctl_proto::config::text_of;

/// Timeout of one script.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);

/// A server that runs on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Process {
    pub pid: i32,
    /// Binary and arguments, and then the variables of its environment that hold JVM options or the class path.
    pub command: Vec<String>,
    pub user: String,
    /// The working directory; empty if the ssh user may not read it.
    pub cwd: String,
    /// Seconds since 1970.
    pub started: u64,
    /// The open-file limit; absent if unlimited.
    pub max_files: Option<u64>,
    /// The systemd unit that is shown to run this server, and nothing else.
    pub unit: Option<String>,
    /// Whether that unit is a user's.
    pub user_unit: bool,
    /// Whether its host has systemd.
    pub systemd: bool,
    /// The text of its zoo.cfg, if the ssh user may read it.
    pub zoo_cfg: Option<String>,
    /// When that file was changed, in seconds since 1970.
    pub changed: u64,
}

/// The parsed output of `servers`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostReport {
    pub name: String,
    /// The user that ran the script.
    pub login: String,
    pub addresses: Vec<IpAddr>,
    pub processes: Vec<Process>,
    /// Servers in containers.
    pub contained: usize,
    /// Whether port 2181 is in use though the ssh user sees no server process.
    pub hidden: bool,
    /// zoo.cfg files on a host where no server runs.
    pub idle: Vec<String>,
    /// Cron files that mention ZooKeeper.
    pub cron: Vec<String>,
}

/// A directory of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerDirectory {
    pub path: String,
    pub device: String,
    pub free_bytes: Option<u64>,
}

/// The files and state of one server, as far as they are readable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files {
    pub my_id: Option<String>,
    /// The path of myid, if the ssh user may not read it.
    pub closed: Option<String>,
    /// The file that `dynamicConfigFile` names.
    pub dynamic: Option<String>,
    /// `zkctl-cluster.json`.
    pub cluster_file: Option<String>,
    /// `dataDir`, then `dataLogDir`.
    pub places: Vec<ServerDirectory>,
    /// Size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// Whether its unit starts at boot.
    pub enabled: Option<bool>,
    /// The answer to `srvr`; empty if there was none.
    pub srvr: Option<String>,
    /// The path of zkServer.sh.
    pub script: Option<String>,
}

/// The paths to read for one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub zoo_cfg: String,
    /// The directory that zkctl gave the node, if it did.
    pub own_dir: Option<String>,
    pub data: String,
    pub txlog: String,
    pub dynamic: Option<String>,
    pub unit: Option<String>,
    pub bind: Option<String>,
    pub client_port: Option<u16>,
    /// The zkServer.sh that has started the server, if its command line shows one.
    pub script: Option<String>,
}

/// Asks which servers run on a host.
pub(crate) fn servers() -> Command {
    Command::host_scripts(&[UNIT_FUNCTIONS, include_str!("servers.sh")], [""; 0]).timeout(SCRIPT_TIMEOUT)
}

/// Asks for the files of servers.
pub(crate) fn files(wanted: &[Wanted]) -> Command {
    let values = wanted.iter().flat_map(|server| {
        [
            server.own_dir.as_ref().map(|dir| format!("{dir}/conf")).unwrap_or_default(),
            server.data.clone(),
            server.txlog.clone(),
            server.dynamic.clone().unwrap_or_default(),
            server.unit.clone().unwrap_or_default(),
            server.bind.clone().unwrap_or_else(|| "127.0.0.1".into()),
            server.client_port.map(|port| port.to_string()).unwrap_or_default(),
            server.script.clone().unwrap_or_default(),
        ]
    });
    Command::host_script(include_str!("files.sh"), values).timeout(SCRIPT_TIMEOUT)
}

/// The text of an Apache server's zoo.cfg, with the paths of its data as it has read them: as Latin-1, even if they are UTF-8.
fn with_paths_of_java(bytes: Vec<u8>) -> String {
    let is_utf8 = std::str::from_utf8(&bytes).is_ok();
    let is_path = |line: &str| {
        ["dataDir", "dataLogDir", "dynamicConfigFile"].iter().any(|key| line.trim_start().starts_with(key))
    };
    let read = |line: &str| if is_utf8 && is_path(line) { misread(line) } else { line.to_owned() };
    text_of(bytes).split_inclusive('\n').map(read).collect()
}

/// Splits each output line into its first word and the rest. `None` if the `end` line is missing.
fn lines(answer: &str) -> Option<Vec<(&str, &str)>> {
    let lines: Vec<_> = keyed_lines(answer).collect();
    lines.iter().any(|(word, _)| *word == "end").then_some(lines)
}

/// Parses the output of `servers`. `None` if it is truncated.
pub(crate) fn read_servers(answer: &str) -> Option<HostReport> {
    let mut out = HostReport::default();
    for (word, value) in lines(answer)? {
        match word {
            "name" => value.clone_into(&mut out.name),
            "login" => value.clone_into(&mut out.login),
            "address" | "address6" => out.addresses.extend(host_address(value)),
            "contained" => out.contained += 1,
            "hidden" => out.hidden = true,
            "idle" => out.idle.push(value.to_owned()),
            "cron" => out.cron.push(value.to_owned()),
            "process" => out.processes.push(Process { pid: value.parse().ok()?, ..Process::default() }),
            _ => {
                if let Some(process) = out.processes.last_mut() {
                    process.take(word, value);
                }
            }
        }
    }
    out.addresses.retain(|address| !address.is_loopback());
    out.addresses.sort();
    out.addresses.dedup();
    out.processes.retain(|process| process.is_apache() || process.is_zkctl());
    Some(out)
}

/// The processes in the output of `servers`, each with a port on which it listens.
pub(super) fn read_listeners(answer: &str) -> Vec<(i32, u16)> {
    let listener = |line: &str| {
        let (pid, port) = line.split_once(' ')?;
        Some((pid.parse().ok()?, u16::from_str_radix(port, 16).ok()?))
    };
    keyed_lines(answer).filter(|(key, _)| *key == "listens").filter_map(|(_, line)| listener(line)).collect()
}

/// Parses the output of `files`, one entry per server. `None` if it is truncated.
pub(crate) fn read_files(answer: &str) -> Option<Vec<Files>> {
    let mut out: Vec<Files> = Vec::new();
    for (word, value) in lines(answer)? {
        if word == "server" {
            out.push(Files::default());
            continue;
        }
        let Some(files) = out.last_mut() else { continue };
        match word {
            "my_id" => files.my_id = decoded(value),
            "closed" => files.closed = Some(value.to_owned()),
            "dynamic" => files.dynamic = decoded(value),
            "cluster_file" => files.cluster_file = decoded(value),
            "snapshot" => files.snapshot_bytes = value.parse().unwrap_or(0),
            "enabled" => files.enabled = Some(["enabled", "enabled-runtime", "generated"].contains(&value)),
            "srvr" => files.srvr = decoded(value),
            "script" => files.script = Some(value.to_owned()),
            "place" => {
                let mut parts = value.splitn(3, ' ');
                let (Some(device), Some(free), Some(path)) = (parts.next(), parts.next(), parts.next())
                else {
                    continue;
                };
                let free_bytes = free.parse().ok().map(|kb: u64| kb << 10);
                files.places.push(ServerDirectory { path: path.into(), device: device.into(), free_bytes });
            }
            _ => {}
        }
    }
    Some(out)
}

impl Process {
    fn take(&mut self, word: &str, value: &str) {
        match word {
            "command" => {
                let text = decoded(value).unwrap_or_default();
                self.command = text.trim_end_matches('\0').split('\0').map(str::to_owned).collect();
            }
            "user" => value.clone_into(&mut self.user),
            "cwd" => value.clone_into(&mut self.cwd),
            "started" => self.started = value.parse().unwrap_or(0),
            "files" => self.max_files = value.parse().ok(),
            "unit" | "user_unit" => {
                self.unit = Some(value.to_owned());
                self.user_unit = word == "user_unit";
            }
            "systemd" => self.systemd = true,
            "zoo_cfg" if self.is_apache() => self.zoo_cfg = BASE64.decode(value).ok().map(with_paths_of_java),
            "zoo_cfg" => self.zoo_cfg = decoded(value),
            "changed" => self.changed = value.parse().unwrap_or(0),
            _ => {}
        }
    }

    fn program(&self) -> &str {
        self.command.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default()
    }

    /// Whether the process is Apache ZooKeeper. The binary is checked because a wrapper such as sudo has the same arguments.
    pub fn is_apache(&self) -> bool {
        self.main().is_some() && ["java", "jsvc"].iter().any(|name| self.program().starts_with(name))
    }

    pub(super) fn engine(&self) -> Engine {
        if self.is_apache() { Engine::Apache } else { Engine::Zkctl }
    }

    fn is_zkctl(&self) -> bool {
        self.program().starts_with("zkctl") && self.command.get(1).is_some_and(|verb| verb == "serve")
    }

    /// The index of the JVM's main class among the arguments.
    fn main(&self) -> Option<usize> {
        let is_main =
            |word: &String| word.starts_with("org.apache.zookeeper.server.") && word.ends_with("Main");
        self.command.iter().position(is_main)
    }

    /// The zoo.cfg that it was started with, as an absolute path without `..`.
    pub(crate) fn zoo_cfg_path(&self) -> Option<String> {
        let named = match self.main() {
            Some(main) => self.command.get(main + 1)?,
            None => {
                let words = self.command.get(2..)?;
                let flag = words.iter().position(|word| word == "-c" || word == "--config");
                flag.map_or_else(
                    || words.iter().find(|word| word.ends_with(".cfg")),
                    |flag| words.get(flag + 1),
                )?
            }
        };
        if named.starts_with('/') {
            return Some(normal(named));
        }
        (!self.cwd.is_empty()).then(|| normal(&format!("{}/{named}", self.cwd)))
    }

    /// The argument that follows a flag.
    fn value_of(&self, flag: &str) -> Option<&str> {
        self.command.iter().skip_while(|word| *word != flag).nth(1).map(String::as_str)
    }

    /// The directory that zkctl gave the node, if `deploy` set it up.
    pub(crate) fn own_dir(&self) -> Option<&str> {
        self.value_of("--state-file")?.strip_suffix("/run/server.json")
    }

    pub(crate) fn log_dir(&self) -> Option<String> {
        let property = self.command.iter().rev().find_map(|word| word.strip_prefix("-Dzookeeper.log.dir="));
        let dir = property.or_else(|| self.value_of("--log-dir"))?;
        dir.starts_with('/').then(|| normal(dir))
    }

    /// The JVM's maximum heap, in MB.
    pub(crate) fn heap_mb(&self) -> Option<u64> {
        let text = self.command.iter().rev().find_map(|word| word.strip_prefix("-Xmx"))?;
        let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let number: u64 = digits.parse().ok()?;
        Some(match text[digits.len()..].to_ascii_lowercase().as_str() {
            "g" => number << 10,
            "m" => number,
            "k" => number >> 10,
            _ => number >> 20,
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A parsed process with these arguments and this zoo.cfg.
    pub(in super::super) fn process(command: &str, zoo_cfg: &str) -> Process {
        let command = BASE64.encode(command.replace(' ', "\0") + "\0");
        let zoo_cfg = BASE64.encode(zoo_cfg);
        let answer = format!(
            "name a\nprocess 7\ncommand {command}\nuser zk\ncwd /opt/zk\nunit zookeeper.service\nfiles 1024\n\
             zoo_cfg {zoo_cfg}\nend\n"
        );
        read_servers(&answer).unwrap().processes.remove(0)
    }

    const MAIN: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";

    #[test]
    fn arguments_say_how_a_server_was_started() {
        // Command; zoo.cfg, where it logs, heap.
        let cases = [
            (
                format!(
                    "java -Dzookeeper.log.dir=/opt/zk/bin/../logs -Xmx1000m -cp a:b -Xmx2g {MAIN} conf/zoo.cfg"
                ),
                (Some("/opt/zk/conf/zoo.cfg"), Some("/opt/zk/logs"), Some(2048)),
            ),
            (format!("/usr/bin/java {MAIN} /a/bin/../conf/zoo.cfg"), (Some("/a/conf/zoo.cfg"), None, None)),
            (
                "/b/zkctl serve -c /b/zoo.cfg --log-dir /b/logs".into(),
                (Some("/b/zoo.cfg"), Some("/b/logs"), None),
            ),
            ("zkctl serve my.cfg".into(), (Some("/opt/zk/my.cfg"), None, None)),
            ("zkctl serve".into(), (None, None, None)),
        ];
        for (command, (zoo_cfg, logs, heap)) in cases {
            let process = process(&command, "");
            assert_eq!(process.zoo_cfg_path().as_deref(), zoo_cfg, "{command}");
            assert_eq!((process.log_dir().as_deref(), process.heap_mb()), (logs, heap), "{command}");
        }
    }

    #[test]
    fn the_script_is_the_one_that_has_made_the_class_path() {
        let (own, debian) = ("/opt/zk/bin/zkServer.sh", "/usr/share/zookeeper/bin/zkServer.sh");
        for (flags, variables, script) in [
            ("-cp /opt/zk/bin/../lib/a.jar:/opt/zk/bin/../zookeeper-3.4.6.jar", "", own),
            ("-Xmx1g", " CLASSPATH=/opt/zk/bin/../lib/*:/etc/zk", own),
            ("-Dzookeeper.log.file=z.log -cp /etc/zk:/usr/share/java/zookeeper.jar", "", debian),
            ("-cp /etc/zk:/usr/share/java/zookeeper.jar", "", ""),
            (
                "-Dzookeeper.log.dir=/opt/zk/bin/../logs -cp /opt/new/lib/*",
                " CLASSPATH=/opt/zk/bin/../lib/*",
                "",
            ),
            ("-cp /fix/zookeeper-3.9.6.jar:/opt/zk/bin/../lib/zookeeper-3.8.0.jar", "", ""),
            ("-cp /opt/zk/lib/zookeeper-3.9.6.jar", "", ""),
        ] {
            let process = process(&format!("java {flags} {MAIN} /opt/zk/bin/../conf/zoo.cfg{variables}"), "");
            assert_eq!(crate::engine::script_of(&process.command).unwrap_or_default(), script, "{flags}");
        }
    }

    #[test]
    fn the_paths_of_an_apache_server_are_those_that_java_has_read() {
        let zoo_cfg = "# donn\u{e9}es\ndataDir=/donn\u{e9}es\n";
        let read = |command: &str| process(command, zoo_cfg).zoo_cfg.unwrap();
        assert_eq!(read(&format!("java {MAIN} zoo.cfg")), "# donn\u{e9}es\ndataDir=/donn\u{c3}\u{a9}es\n");
        assert_eq!(read("zkctl serve zoo.cfg"), zoo_cfg);
    }

    #[test]
    fn only_servers_count() {
        let command = |words: &str| BASE64.encode(words.replace(' ', "\0"));
        let lines = [
            format!("sudo -u zk java {MAIN} zoo.cfg"),
            format!("java {MAIN} zoo.cfg"),
            "python3 serve".into(),
            "/x/zkctl serve zoo.cfg".into(),
        ];
        let text: String =
            lines.iter().map(|line| format!("process 1\ncommand {}\n", command(line))).collect();
        let found = read_servers(&(text.clone() + "end\n")).unwrap().processes;
        assert_eq!(found.iter().map(|p| p.command[0].as_str()).collect::<Vec<_>>(), ["java", "/x/zkctl"]);
        // The connection was lost on the way.
        assert_eq!(read_servers(&text), None);
    }

    #[test]
    fn what_lies_beside_each_zoo_cfg_is_read() {
        let answer =
            "server\nmy_id MQo=\nplace 8 100 /d a\nplace 9 - /l\nenabled disabled\nsrvr \nserver\nend\n";
        let files = read_files(answer).unwrap();
        assert_eq!((files.len(), files[0].my_id.as_deref(), files[0].enabled), (2, Some("1\n"), Some(false)));
        let place = |path: &str, device: &str, free_bytes| ServerDirectory {
            path: path.into(),
            device: device.into(),
            free_bytes,
        };
        assert_eq!(files[0].places, [place("/d a", "8", Some(100 << 10)), place("/l", "9", None)]);
        assert_eq!((files[0].srvr.as_deref(), &files[1]), (Some(""), &Files::default()));
    }
}
