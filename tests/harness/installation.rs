//! A directory with `bin` and `conf`, as people unpack it by hand, in which shell snippets drive `zkServer.sh` and its siblings.

use crate::command::Finished;
use crate::paths;
use crate::project::Project;
use crate::run_dir::kill_processes_in;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// What every snippet can use. The servers of `conf/zoo.cfg`, `conf/zoo2.cfg` and `other/zoo.cfg` have the ports `$P1` to `$P3` and
/// the directories `d1` to `d3`.
const PRELUDE: &str = r#"
cfg() { printf 'dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%s\nadmin.enableServer=false\nforceSync=no\n' "$PWD/$1" "$2"; }
[ -e conf ] || { mkdir conf other; cfg d1 "$P1" >conf/zoo.cfg; cfg d2 "$P2" >conf/zoo2.cfg; cfg d3 "$P3" >other/zoo.cfg; }
zk() { bin/zkServer.sh "$@"; echo "exit $?"; }
word() { (exec 3<>"/dev/tcp/127.0.0.1/$1" && printf %s "$2" >&3 && cat <&3) 2>/dev/null; }
serves() { word "$1" srvr | grep -q ^Mode; }
await() { for _ in $(seq 3000); do "$@" && return; sleep 0.02; done; echo "not in time: $*"; }
listens() { (: <>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
up() { echo "up:$(listens "$P1" && echo ' 1')$(listens "$P2" && echo ' 2')$(listens "$P3" && echo ' 3')."; }
allowed() { echo "allowed:$(for w in ruok conf envi; do [[ $(word "$1" $w) =~ ^$|whitelist ]] || printf ' %s' $w; done)."; }
W=-Dzookeeper.4lw.commands.whitelist
SASL=-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
"#;

/// An installation in a project's directory. Dropping it kills its servers.
pub struct Installation {
    pub project: Project,
}

impl Installation {
    pub fn new(name: &str) -> Installation {
        Installation { project: Project::empty(name) }
    }

    pub fn home(&self) -> PathBuf {
        self.project.path.join("zk")
    }

    /// Kills the servers, and leaves only an empty `bin`.
    pub fn clear(&self) {
        kill_processes_in(&self.home());
        let _ = fs::remove_dir_all(self.home());
        fs::create_dir_all(self.home().join("bin")).unwrap();
    }

    /// Begins again with zkctl and its scripts.
    pub fn install_zkctl(&self) {
        self.clear();
        symlink(paths::zkctl(), self.home().join("bin/zkctl")).unwrap();
        self.project.expect("host scripts zk/bin", 0);
    }

    /// Runs a snippet in the installation's directory, without the caller's variables.
    pub fn run(&self, snippet: &str) -> Finished {
        let mut command = Command::new("bash");
        command.args(["-c", &format!("{PRELUDE}{snippet}")]).current_dir(self.home()).stdin(Stdio::null());
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("USER", "anna");
        // This lets tests/fixtures/late_log.c reach the servers.
        command.envs(std::env::var_os("LD_PRELOAD").map(|library| ("LD_PRELOAD", library)));
        command.env("ZKCTL", paths::zkctl()).env("GOLDEN", paths::root().join("tests/fixtures/golden"));
        command.envs(["P1", "P2", "P3"].into_iter().zip(self.project.ports.map(|port| port.to_string())));
        Finished::of(&mut command, snippet)
    }
}

/// Asserts that the text has these parts, in this order.
#[track_caller]
pub fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest
            .split_once(part)
            .unwrap_or_else(|| panic!("`{part}` is missing or out of order in\n{text}"))
            .1;
    }
}
