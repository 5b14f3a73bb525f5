//! Gathers one host's facts with a single command. A compatible agent answers if there is one. Otherwise a plain sh script
//! reports what must be known before the first change.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::command::{Command, TIMED_OUT};
use super::ssh::Remote;
use super::upload::Program;
use crate::agent::protocol::{
    Answer, HostFacts, NO_ANSWER, NodeFacts, NodeSpec, ProbeRequest, ProcessFacts, SCHEMA, TakenPort,
};
use crate::agent::{
    FIND_JAVA, Java, State, apache_process_facts, members_in, process_facts, socket_address, srvr_answer,
};
use crate::jvm_settings::{self, JVM_WORDS};
use zkctl_proto::config::text_of;

/// `$1` the base directory, `$2` the request, `$3` the operator's release, `$4` names to resolve, `$5` whether to open
/// sessions, `$6` where to look for Java, or `no`; then nine values per node: name, directory, data, txlog, user, unit,
/// external zoo.cfg, client address and port. The agent is the operator's release if present, else one of its version, else any.
/// Among those, one that servers run comes before the newest, which may be a broken one.
const SCRIPT: &str = r#"
base=$1 programs="$1/.zkctl/programs" request=$2 own=$3 names=$4 sessions=$5 given_java=$6
shift 6
in_use=$(while [ $# -gt 0 ]; do readlink "$2/bin" | sed 's|/bin$||; s|.*/||'; shift 9; done)
agents="$in_use $(ls -t "$programs" 2>/dev/null)"
for agent in "$own" $(printf '%s\n' $agents | grep "^${own%-*}-") $agents; do
  [ -x "$programs/$agent/zkctl" ] || continue
  facts=$("$programs/$agent/zkctl" probe "$request" 2>/dev/null) || continue
  # The first release reports less than this script does.
  case $facts in '{"schema":1,'*) continue ;; esac
  # echo would expand the backslashes of the JSON.
  printf 'agent %s\nfacts %s\n' "$programs/$agent/zkctl" "$facts"
  exit 0
done
encode() { base64 <"$1" | tr -d '\n'; }
ask() { timeout 1 bash --norc -c 'exec 3<>"/dev/tcp/$0/$1" && printf srvr >&3 && cat <&3' "$1" "$2" 2>/dev/null | base64 | tr -d '\n'; }
# The seconds since process $1 started.
running_for() {
  start=$(sed 's/.*) //' "/proc/$1/stat" | cut -d ' ' -f 20)
  echo $(($(cut -d . -f 1 /proc/uptime) - ${start:-0} / $(getconf CLK_TCK 2>/dev/null || echo 100)))
}
# Apache's server that reads zoo.cfg $1, in unit $2: its process, how long it runs and how old the file is, in seconds.
apache() {
  file=$(readlink -f "$1")
  main='^org[.]apache[.]zookeeper[.]server[.].*Main$'
  for line in $(grep -lazE "$main" /proc/[0-9]*/cmdline 2>/dev/null); do
    at=${line%/cmdline}
    named=$(tr '\0' '\n' <"$line" | grep -A1 "$main" | tail -n 1)
    case $named in /*) ;; *) named=$(readlink "$at/cwd")/$named ;; esac
    [ "$(readlink -f "$named")" = "$file" ] || continue
    up=$(running_for "${at#/proc/}")
    age=$(($(date +%s) - $(stat -c %Y "$file")))
    # When a file was written that is dated in the future is not known.
    [ "$age" -ge 0 ] || age=$((up + 9))
    echo "apache ${at#/proc/} $up $age $(grep -q "/$2\$" "$at/cgroup" && echo "$2")"
    echo "command $(jvm_words "${at#/proc/}")"
  done
}
# Opens a session and closes it. Opening one is a write.
session() {
  timeout 2 bash --norc -c '
    exec 3<>"/dev/tcp/$0/$1" || exit
    printf "\0\0\0\055\0\0\0\0\0\0\0\0\0\0\0\0\0\0\047\020\0\0\0\0\0\0\0\0\0\0\0\020\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0" >&3
    head -c 12 <&3 | od -An -tu1 | tr -s " "
    printf "\0\0\0\010\0\0\0\0\377\377\377\365" >&3
    cat <&3 >/dev/null' "$1" "$2" 2>/dev/null
}
# Asks the server at $1:$2 for its state, and opens a session if that is wanted and the server answers.
examine() {
  said=$(ask "$1" "$2")
  echo "srvr $said"
  [ "$sessions" = yes ] && [ -n "$said" ] || return 0
  begun=$(date +%s%N)
  echo "session $(session "$1" "$2") $((($(date +%s%N) - begun) / 1000000))"
}
echo "arch $(uname -m)"
echo "glibc $(getconf GNU_LIBC_VERSION 2>/dev/null)"
echo "uid $(id -u)"
[ -d /run/systemd/system ] && echo "systemd yes"
[ "$given_java" = no ] || echo "java $(find_java "$given_java" "$base")"
if command -v getent >/dev/null; then
  for name in $names; do (timeout 2 getent ahosts "$name" >/dev/null || echo "unknown_name $name") & done
  wait
fi
while [ $# -gt 0 ]; do
  echo "node $1"
  zoo_cfg=${7:-$2/conf/zoo.cfg}
  [ -f "$zoo_cfg" ] && echo "zoo_cfg $(encode "$zoo_cfg")"
  [ ! -f "$zoo_cfg" ] && [ -f "$2/conf/zoo.cfg.retired" ] && echo "retired yes"
  [ -f "$2/conf/zkctl-node.json" ] && echo "node_file $(encode "$2/conf/zkctl-node.json")"
  [ -f "$2/conf/zkctl-cluster.json" ] && echo "cluster_file $(encode "$2/conf/zkctl-cluster.json")"
  [ -f "$3/myid" ] && echo "my_id $(encode "$3/myid")"
  release=$(readlink "$2/bin") && release=${release%/bin} && echo "release ${release##*/}"
  previous=$(readlink "$2/previous") && previous=${previous%/bin} && echo "previous ${previous##*/}"
  ls "$3/version-2" "$4/version-2" 2>/dev/null | grep -E '^(log|snapshot)\.' | grep -qv '^snapshot\.0$' && echo "data yes"
  for place in "$2" "$3" "$4"; do
    while [ ! -e "$place" ]; do place=$(dirname "$place"); done
    echo "free $(df -Pk "$place" | awk 'NR == 2 { print $4 }')"
  done
  [ -z "$5" ] || id -u "$5" >/dev/null 2>&1 || echo "no_user $5"
  said=$(LC_ALL=C cat "$2/run/server.json" 2>&1 >/dev/null)
  case $said in "" | *"No such file"*) ;; *) echo "unknown ${said#cat: }" ;; esac
  if [ -f "$2/run/server.json" ]; then
    echo "state $(encode "$2/run/server.json")"
    pid=$(sed -n 's/.*"pid": *\([0-9]*\).*/\1/p' "$2/run/server.json")
    port=$(sed -n 's/.*"client_port": *\([0-9]*\).*/\1/p' "$2/run/server.json")
    bind=$(sed -n 's/.*"bind": *"\([^"]*\)".*/\1/p' "$2/run/server.json")
    tr '\0' '\n' <"/proc/$pid/cmdline" 2>/dev/null | grep -q '/run/server\.json$' && echo "stat $(encode "/proc/$pid/stat")" &&
      echo "up $(running_for "$pid")"
    [ -z "$port" ] || examine "${bind:-127.0.0.1}" "$port"
  elif [ -f "$7" ]; then
    dynamic=$(sed -n 's/^ *dynamicConfigFile *[=:] *//p' "$7" | tail -n 1)
    [ -f "$dynamic" ] && echo "dynamic $(encode "$dynamic") $dynamic"
    apache "$7" "$6"
    examine "$8" "$9"
  fi
  for unit in "/etc/systemd/system/$6" "$HOME/.config/systemd/user/$6"; do
    [ -f "$unit" ] && echo "unit $(encode "$unit")" && break
  done
  shift 9
done
for file in /proc/net/tcp /proc/net/tcp6; do
  [ -r "$file" ] && awk '$4 == "0A" { print "listen " $2 }' "$file"
done
exit 0
"#;

/// Time for the script itself, beside its queries. It starts dozens of processes, which takes seconds on a busy host.
const SCRIPT_TIME: Duration = Duration::from_secs(12);

/// What agents of any release say when a server closes the connection, as it does beyond `maxClientCnxns`. Such a server is not
/// hung, and may well serve.
const CLOSED: [&str; 4] = ["Connection reset", "Broken pipe", "tls handshake eof", "close_notify"];

/// Asks one host about its nodes.
pub(super) async fn gather(remote: &Remote, base: &str, request: &ProbeRequest) -> Result<HostFacts, String> {
    let json = serde_json::to_string(request).map_err(|e| e.to_string())?;
    let own = Program::own().map_err(|e| e.to_string())?;
    let sessions = if request.session { "yes" } else { "no" };
    let java = request.java.clone().unwrap_or_else(|| "no".into());
    let mut values =
        vec![base.to_owned(), json, own.release.clone(), request.names.join(" "), sessions.to_owned(), java];
    for node in &request.nodes {
        let user = node.user.clone().unwrap_or_default();
        values.extend([
            node.name.clone(),
            node.dir.clone(),
            node.data.clone(),
            node.txlog.clone(),
            user,
            node.unit.clone(),
            node.zoo_cfg.clone().unwrap_or_default(),
            node.bind.clone().unwrap_or_else(|| "127.0.0.1".into()),
            node.ports[0].to_string(),
        ]);
    }
    let within = Duration::from_millis(request.timeout_ms);
    let limit = within * 3 + SCRIPT_TIME;
    let command = Command::script(&format!("{FIND_JAVA}{JVM_WORDS}{SCRIPT}"), values).timeout(limit);
    let output = remote.run(command).await.map_err(|e| e.to_string())?;
    if output.code == Some(TIMED_OUT) {
        let seconds = limit.as_secs();
        return Err(format!(
            "the host can be reached, but did not say within {seconds} s what runs there: it may be overloaded"
        ));
    }
    if !output.is_ok() {
        return Err(format!("asking for facts failed: {}", output.complaint()));
    }
    let text = String::from_utf8(output.stdout).map_err(|_| "the facts are not text")?;
    let mut host = read(&text, &request.nodes)?;
    if host.schema < SCHEMA {
        read_jvm_settings(remote, &mut host).await?;
    }
    Ok(host)
}

/// Reads the settings of the host's JVMs without the agent. One of an earlier release reports only some of them.
async fn read_jvm_settings(remote: &Remote, host: &mut HostFacts) -> Result<(), String> {
    let processes = host.nodes.iter_mut().filter_map(|node| node.process.as_mut());
    for process in processes.filter(|process| process.engine.profile().runs_on_jvm) {
        let script = format!("{JVM_WORDS}echo \"command $(jvm_words \"$1\")\"");
        let output = remote.run(Command::script(&script, [process.pid.to_string()])).await;
        let said = output.map_err(|e| e.to_string())?.into_text()?;
        let words = said.rsplit_once("command ").and_then(|(_, words)| decode(words));
        process.jvm_settings = jvm_settings::of_command(words.unwrap_or_default().split('\0'));
    }
    Ok(())
}

fn read(text: &str, nodes: &[NodeSpec]) -> Result<HostFacts, String> {
    // Skip the output of login scripts.
    let agent = text.strip_prefix("agent ").or_else(|| Some(text.split_once("\nagent ")?.1));
    if let Some(rest) = agent
        && let Some((agent, facts)) = rest.split_once("\nfacts ")
    {
        let mut facts: HostFacts =
            serde_json::from_str(facts).map_err(|e| format!("the facts are corrupt: {e}"))?;
        for node in &mut facts.nodes {
            if matches!(&node.answer, Answer::Silent(why) if CLOSED.iter().any(|text| why.contains(text))) {
                node.answer = Answer::Silent(NO_ANSWER.into());
            }
        }
        return Ok(HostFacts { agent: Some(agent.to_owned()), ..facts });
    }
    Ok(read_plain(text, nodes))
}

/// Reads what the script prints where no agent answers.
fn read_plain(text: &str, nodes: &[NodeSpec]) -> HostFacts {
    let mut host = HostFacts { schema: SCHEMA, ..HostFacts::default() };
    let mut listening: Vec<(u16, Option<IpAddr>)> = Vec::new();
    let mut files = NodeReader::default();
    for line in text.lines() {
        let (key, value) = line.split_once(' ').unwrap_or((line, ""));
        match key {
            "arch" => host.arch = value.into(),
            "glibc" => host.glibc = value.strip_prefix("glibc ").map(str::to_owned),
            "uid" => host.uid = value.parse().unwrap_or(0),
            "systemd" => host.systemd = true,
            "java" => host.java = Java::parse(value),
            "unknown_name" => host.unknown_names.push(value.into()),
            "listen" => listening.extend(socket_address(value)),
            "node" => {
                host.nodes.push(NodeFacts { name: value.into(), ..NodeFacts::default() });
                files = NodeReader::default();
            }
            _ => host.nodes.last_mut().into_iter().for_each(|node| files.read(node, key, value)),
        }
    }
    without_agent(&mut host.nodes, nodes, &listening);
    host
}

fn decode(value: &str) -> Option<String> {
    STANDARD.decode(value.trim()).ok().map(text_of)
}

/// State for parsing the script's lines about one node.
#[derive(Default)]
struct NodeReader {
    /// The server's state file.
    state: Option<State>,
    /// The path and the text of its dynamic file.
    dynamic: Option<(String, String)>,
}

impl NodeReader {
    /// Reads one line about a node.
    fn read(&mut self, node: &mut NodeFacts, key: &str, value: &str) {
        match key {
            "zoo_cfg" => node.zoo_cfg = decode(value),
            "unit" => node.unit = decode(value),
            "node_file" => node.node_file = decode(value),
            "cluster_file" => node.cluster_file = decode(value),
            "my_id" => node.my_id = decode(value),
            "release" => node.release = Some(value.into()),
            "previous" => node.previous = Some(value.into()),
            "data" => node.has_data = true,
            "retired" => node.retired = true,
            "free" => {
                let free = value.parse::<u64>().ok().map(|kb| kb << 10);
                node.free_bytes = node.free_bytes.into_iter().chain(free).min();
            }
            "no_user" => {
                node.problem = Some(format!("there is no user `{value}` on this host"));
                node.problem_fix = "create it, or change service.user".into();
            }
            "unknown" => node.unknown = Some(format!("whether a server runs is not known: reading {value}")),
            "state" => {
                self.state = decode(value).and_then(|text| serde_json::from_str::<State>(&text).ok());
                node.last_members = self.state.as_ref().map(|state| state.members.clone());
            }
            "stat" => {
                let stat = decode(value).unwrap_or_default();
                node.process = self.state.as_ref().and_then(|state| process_facts(state, &stat));
            }
            "up" => node.process.iter_mut().for_each(|p| p.up_ms = value.parse().unwrap_or(0) * 1000),
            "dynamic" => {
                let (text, file) = value.split_once(' ').unwrap_or_default();
                self.dynamic = decode(text).map(|text| (file.to_owned(), text));
                node.last_members = self.dynamic.as_ref().map(|(file, text)| members_in(file, text));
            }
            "apache" => {
                let found = self.dynamic.as_ref().map(|(file, text)| (file.as_str(), text.as_str()));
                node.process = apache(value, node.zoo_cfg.as_deref().unwrap_or_default(), found);
            }
            "command" => {
                let line = decode(value).unwrap_or_default();
                if let Some(process) = &mut node.process {
                    process.jvm_settings = jvm_settings::of_command(line.split('\0'));
                }
            }
            "session" if matches!(node.answer, Answer::Serving(_)) => node.session = Some(session(value)),
            "srvr" => node.answer = decode(value).map_or(Answer::None, |text| srvr_answer(&text)),
            _ => {}
        }
    }
}

/// Adds the ports that other processes have taken, and drops the units of foreign servers.
fn without_agent(all: &mut [NodeFacts], nodes: &[NodeSpec], listening: &[(u16, Option<IpAddr>)]) {
    for facts in all {
        let Some(spec) = nodes.iter().find(|n| n.name == facts.name) else { continue };
        facts.unit = facts.unit.take().filter(|_| !spec.is_foreign());
        if facts.process.is_some() {
            continue;
        }
        let taken = listening.iter().filter(|(port, address)| spec.is_blocked_by(*port, *address));
        let taken: BTreeSet<u16> = taken.map(|(port, _)| *port).collect();
        facts.taken_ports = taken.into_iter().map(|port| TakenPort { port, by: None }).collect();
    }
}

/// Parses the script's `apache` line: pid, uptime, age of zoo.cfg, and unit.
fn apache(text: &str, zoo_cfg: &str, dynamic: Option<(&str, &str)>) -> Option<ProcessFacts> {
    let mut words = text.split(' ');
    let pid = words.next()?.parse().ok()?;
    let mut seconds = || Some(Duration::from_secs(words.next()?.parse().ok()?));
    let times = (pid, seconds()?, seconds()?);
    let unit = words.next().filter(|unit| !unit.is_empty()).map(str::to_owned);
    Some(apache_process_facts(times, unit, zoo_cfg, dynamic))
}

/// Parses the script's `session` line: the first 12 bytes of the response, then the milliseconds taken. A session timeout of 0
/// means that the session was refused.
fn session(text: &str) -> Result<u64, String> {
    let numbers: Vec<u64> = text.split_ascii_whitespace().filter_map(|word| word.parse().ok()).collect();
    match numbers[..] {
        [.., a, b, c, d, ms] if numbers.len() == 13 && a + b + c + d > 0 => Ok(ms),
        _ => Err("no session opened".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Until the next deploy, an agent answers that does not know the newest facts.
    #[test]
    fn facts_of_an_earlier_agent_are_read() {
        let host = HostFacts { nodes: vec![NodeFacts::default()], ..HostFacts::default() };
        let mut facts = serde_json::to_value(&host).unwrap();
        for new in ["digest_mismatches", "learners", "plain_clients"] {
            assert!(facts["nodes"][0].as_object_mut().unwrap().remove(new).is_some(), "{new}");
        }
        assert_eq!(read(&format!("agent /a\nfacts {facts}"), &[]).unwrap().nodes, host.nodes);
    }

    #[test]
    fn a_reset_connection_is_no_sign_of_a_hung_server() {
        let timed_out = "no answer within 1500 ms";
        for (said, meant) in [("Connection reset by peer (os error 104)", NO_ANSWER), (timed_out, timed_out)]
        {
            let node = NodeFacts { answer: Answer::Silent(said.into()), ..NodeFacts::default() };
            let facts =
                serde_json::to_value(HostFacts { nodes: vec![node], ..HostFacts::default() }).unwrap();
            let host = read(&format!("agent /a\nfacts {facts}"), &[]).unwrap();
            assert_eq!(host.nodes[0].answer, Answer::Silent(meant.into()));
        }
    }

    #[test]
    fn plain_facts_are_read() {
        let spec = NodeSpec {
            name: "a".into(),
            dir: "/d".into(),
            data: "/d/data".into(),
            txlog: "/d/txlog".into(),
            logs: "/d/logs".into(),
            peers: Some("10.0.0.1".into()),
            ports: [2181, 2182, 2183],
            ..NodeSpec::default()
        };
        let text = "arch x86_64\nglibc glibc 2.36\nuid 0\nsystemd yes\nnode a\nmy_id MwoK\nzoo_cfg YT0x\ndata yes\nfree 100\n\
            free 7\nlisten 00000000:0885\nlisten 0100007F:0886\nlisten 00000000:0016\n";
        let host = read(text, &[spec]).unwrap();
        assert_eq!((host.arch.as_str(), host.systemd, host.glibc.as_deref()), ("x86_64", true, Some("2.36")));
        let node = &host.nodes[0];
        assert_eq!((node.my_id.as_deref(), node.zoo_cfg.as_deref()), (Some("3\n\n"), Some("a=1")));
        assert_eq!((node.has_data, node.free_bytes), (true, Some(7 << 10)));
        // Port 2182 is taken on the loopback address only, where this node does not listen.
        assert_eq!(node.taken_ports, [TakenPort { port: 2181, by: None }]);
    }
}
