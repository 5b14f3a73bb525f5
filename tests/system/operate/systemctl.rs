//! Servers under a service manager, played by scripts that record their calls.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use harness::project::Project;
use harness::wait::{DEADLINE, block_on};
use zkctl_client::four_letter_word;
use zkctl_proto::config::without;

/// Records what it is told and does what systemd would: units are started from their ExecStart line.
const SYSTEMCTL: &str = r#"#!/bin/bash
dir=$(dirname "$0")
case "$*" in
  *is-active*) exit 3 ;;
  *"show -p"*) exit ;;
  *is-enabled*) echo enabled; exit ;;
esac
echo "$*" >>"$dir/calls"
[ "$1" = --user ] && shift
unit="$HOME/.config/systemd/user/$2"
[ -f "$unit" ] || unit="$dir/gone/$2"
run() {
  command=$(sed -n 's/^ExecStart=//p' "$unit")
  (cd / && INVOCATION_ID=x exec setsid bash -c "exec $command") </dev/null >/dev/null 2>&1 &
}
case "$1" in
  start) run ;;
  disable) mkdir -p "$dir/gone"; cp "$unit" "$dir/gone/" ;;
  stop) kill "$(grep -o '"pid": [0-9]*' "$(sed -n 's/^.*--state-file \([^ ]*\).*/\1/p' "$unit")" | tr -dc 0-9)" ;;
esac
"#;

/// Says that nobody lingers until that is enabled, which works unless `refuses` is there.
const LOGINCTL: &str = r#"#!/bin/bash
dir=$(dirname "$0")
echo "$*" >>"$dir/logins"
case "$1" in
  show-user) [ -e "$dir/lingers" ] && echo Linger=yes || echo Linger=no ;;
  enable-linger)
    [ -e "$dir/refuses" ] && { echo 'Access denied' >&2; exit 1; }
    touch "$dir/lingers" ;;
esac
"#;

/// Runs commands with the two recording programs instead of the host's.
struct Recorded {
    project: Project,
    tools: PathBuf,
    path: String,
}

impl Recorded {
    fn new(name: &str) -> Recorded {
        let project = Project::new(name);
        project.edit("manager: process", "manager: systemd\n  scope: user");
        let tools = project.path.join("tools");
        fs::create_dir_all(&tools).unwrap();
        for (name, text) in [("systemctl", SYSTEMCTL), ("loginctl", LOGINCTL)] {
            fs::write(tools.join(name), text).unwrap();
            fs::set_permissions(tools.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        }
        let path = format!("{}:{}", tools.display(), std::env::var("PATH").unwrap());
        Recorded { project, tools, path }
    }

    fn output(&self, command: &mut Command) -> (Option<i32>, String) {
        // As below a runner that is a service itself.
        let command =
            command.env("PATH", &self.path).env("HOME", &self.project.path).env("INVOCATION_ID", "y");
        let output = command.output().unwrap();
        let said =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        (output.status.code(), said)
    }

    fn run(&self, line: &str) -> (Option<i32>, String) {
        self.output(&mut self.project.command(line))
    }

    fn zk_server(&self, node: &str, verb: &str) -> (Option<i32>, String) {
        let script = self.project.path.join(format!(".zkctl/local/{node}/bin/zkServer.sh"));
        self.output(Command::new(script).arg(verb).env_remove("ZOOCFGDIR").env_remove("ZOO_LOG_DIR"))
    }

    /// What systemctl was told since the last time this was asked.
    fn calls(&self) -> Vec<String> {
        let text = fs::read_to_string(self.tools.join("calls")).unwrap_or_default();
        let _ = fs::remove_file(self.tools.join("calls"));
        text.lines().map(str::to_owned).collect()
    }

    fn replace_in_inventory(&self, from: &str, to: &str) {
        let path = self.project.path.join("inventories/local.yaml");
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(path, text.replacen(from, to, 1)).unwrap();
    }
}

impl Drop for Recorded {
    fn drop(&mut self) {
        let _ = self.run("stop --yes --force -i inventories/local.yaml");
    }
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn under_systemd_units_are_written_enabled_and_started() {
    let world = Recorded::new("systemd");
    let (project, tools) = (&world.project, &world.tools);
    let run = |line: &str| world.run(line);
    fs::write(tools.join("refuses"), "").unwrap();
    let (code, said) = run("deploy inventories/local.yaml --yes");
    assert!(code != Some(0) && said.contains("run `loginctl enable-linger "), "{code:?} {said}");
    fs::remove_file(tools.join("refuses")).unwrap();
    let (code, said) = run("deploy inventories/local.yaml --yes");
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("systemd/user/zkctl-local-*.service"), "{said}");
    let unit = project.path.join(".config/systemd/user/zkctl-local-zk1.service");
    let text = fs::read_to_string(&unit).unwrap();
    assert!(text.contains("WantedBy=default.target") && !text.contains("\nUser="), "{text}");
    let calls = fs::read_to_string(tools.join("calls")).unwrap();
    for node in ["zk1", "zk2", "zk3"] {
        let of_node: Vec<&str> = calls.lines().filter(|l| l.contains(node)).collect();
        let unit = format!("zkctl-local-{node}.service");
        assert_eq!(of_node, [format!("--user enable {unit}"), format!("--user start {unit}")], "{calls}");
    }
    assert_eq!(calls.matches("--user daemon-reload").count(), 3, "{calls}");
    let (code, said) = run("deploy --yes");
    assert!(code == Some(0) && said.contains("nothing to change"), "{said}");
    let (code, said) = run("stop --yes");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn what_systemd_started_its_unit_stops_and_starts_under_any_name() {
    let world = Recorded::new("kept");
    world.replace_in_inventory("{ name: zk1,", "{ name: zk1, paths: { logs: ./elsewhere/zk1 },");
    let (code, said) = world.run("deploy inventories/local.yaml --yes");
    assert_eq!(code, Some(0), "{said}");
    world.calls();

    // zkServer.sh leaves it to systemd, even after the server has gone.
    let unit = "zkctl-local-zk1.service";
    let (code, said) = world.zk_server("zk1", "stop");
    assert!(code == Some(0) && said.contains("STOPPED"), "{said}");
    let (code, said) = world.zk_server("zk1", "start");
    assert!(code == Some(0) && said.contains("STARTED"), "{said}");
    let (code, said) = world.zk_server("zk1", "restart");
    assert_eq!(code, Some(0), "{said}");
    let (stop, start) = (format!("--user stop {unit}"), format!("--user start {unit}"));
    assert_eq!(world.calls(), [&stop, &start, &stop, &start].map(String::as_str));
    let (_, said) = world.zk_server("zk1", "print-cmd");
    assert!(said.contains("/elsewhere/zk1\"") && !said.contains("/zk1/logs"), "{said}");

    // A unit has no access to the caller's variables. Its settings stay until the next `zkServer.sh start`.
    let says_imok = || {
        let port = world.project.ports[0];
        block_on(four_letter_word("127.0.0.1", port, None, "ruok", DEADLINE)).unwrap() == "imok"
    };
    let zoo_cfg = world.project.node("zk1").join("conf/zoo.cfg");
    let deployed = fs::read_to_string(&zoo_cfg).unwrap();
    fs::write(&zoo_cfg, without(&deployed, |key| key == "4lw.commands.whitelist")).unwrap();
    let java_env = world.project.node("zk1").join("conf/java.env");
    fs::write(&java_env, "SERVER_JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=*\nZOO_LOG_DIR=/elsewhere\n")
        .unwrap();
    let (code, said) = world.zk_server("zk1", "restart");
    assert!(code == Some(0) && said.contains("to move the logs, set paths.logs") && says_imok(), "{said}");
    fs::remove_file(java_env).unwrap();
    assert_eq!(world.zk_server("zk1", "start").0, Some(1));
    world.project.wait_until_healthy();
    let (code, said) = world.run("restart zk1 --yes");
    assert!(code == Some(0) && says_imok(), "{said}");
    let (code, said) = world.zk_server("zk1", "restart");
    assert!(code == Some(0) && !says_imok(), "{said}");
    fs::write(&zoo_cfg, deployed).unwrap();
    assert_eq!(world.zk_server("zk1", "restart").0, Some(0));
    world.project.wait_until_healthy();
    world.calls();

    // Another name of the ensemble is another unit; the old one does not stay enabled beside it.
    world.replace_in_inventory("cluster: local", "cluster: other");
    let (code, said) = world.run("deploy --yes");
    assert!(code == Some(1) && said.contains("belongs to cluster `local`, not to `other`"), "{said}");
    let (code, said) = world.run("deploy --yes --allow-move zk1 --allow-move zk2 --allow-move zk3");
    assert_eq!(code, Some(1), "{said}");
    world.replace_in_inventory("cluster: other", "cluster: local");
    assert_eq!(world.run("stop --yes").0, Some(0));
    world.replace_in_inventory("cluster: local", "cluster: other");
    let (code, said) = world.run("deploy --yes --adopt --confirm other");
    assert!(code == Some(0) && said.contains("systemd/user/zkctl-other-*.service"), "{said}");
    let calls = world.calls();
    let of_node: Vec<&str> = calls.iter().map(String::as_str).filter(|l| l.contains("zk1")).collect();
    let new = "zkctl-other-zk1.service";
    let expected = [
        stop,
        format!("--user disable {unit}"),
        format!("--user enable {new}"),
        format!("--user start {new}"),
    ];
    assert_eq!(of_node, expected, "{calls:?}");
    let units = world.project.path.join(".config/systemd/user");
    assert!(!units.join(unit).exists() && units.join(new).exists());
    let (code, said) = world.run("deploy --yes");
    assert!(code == Some(0) && said.contains("nothing to change"), "{said}");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_plain_process_belongs_to_no_unit_and_a_second_server_leaves_its_record() {
    let project = Project::new("plain");
    let deploy = project.command("deploy inventories/local.yaml --yes").env("INVOCATION_ID", "x").output();
    let deploy = deploy.unwrap();
    assert!(deploy.status.success(), "{}", String::from_utf8_lossy(&deploy.stderr));
    let dir = project.path.join(".zkctl/local/zk1");
    let record = dir.join("run/server.json");
    let before = fs::read_to_string(&record).unwrap();
    assert!(before.contains("\"unit\": null"), "{before}");
    let serve = "serve -c .zkctl/local/zk1/conf/zoo.cfg --state-file .zkctl/local/zk1/run/server.json";
    let output = project.run(serve);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && said.contains("another zkctl server uses"), "{said}");
    assert_eq!(fs::read_to_string(&record).unwrap(), before);

    // Of two that start it at once, one does.
    project.expect("stop zk1 --yes", 0);
    let script = dir.join("bin/zkServer.sh");
    let start = || Command::new(&script).arg("start").stdout(Stdio::piped()).spawn().unwrap();
    let said: Vec<String> = [start(), start()]
        .map(|child| child.wait_with_output().unwrap())
        .iter()
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .collect();
    let count = |word: &str| said.iter().filter(|text| text.contains(word)).count();
    assert_eq!((count("STARTED"), count("already running as process")), (1, 1), "{said:?}");
    // The script returns when the server runs; it joins the others a little later.
    let deadline = Instant::now() + Duration::from_secs(60);
    while project.run("status").status.code() != Some(0) && Instant::now() < deadline {}
    assert!(project.expect("status", 0).contains("healthy"));
}
