//! What a server process runs: zkctl, or a release of Apache ZooKeeper.

use crate::paths::{apache_jars, installed, jars_of};
use std::fs;
use std::path::Path;
use std::process::Command;

use sha2::{Digest as _, Sha256};

/// An implementation that serves a zoo.cfg.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// The binary under test.
    Zkctl,
    /// An earlier release of it, which `ZKCTL_BEFORE` names.
    Before,
    /// 3.4.6, which tells its clients no member list.
    Apache34,
    /// Debian's Apache ZooKeeper.
    Apache38,
    /// The newest 3.9, as tests/originals/pom.xml names it. `APACHE_RELEASE` can put another release in its place.
    Apache39,
    Apache310,
}

/// The lines of our zoo.cfg that Apache takes as properties only.
fn properties(zoo_cfg: &Path) -> Vec<String> {
    let text = fs::read_to_string(zoo_cfg).unwrap_or_default();
    let property = |line: &str| {
        let named = [
            ("znode.container.checkIntervalMs=", ""),
            ("multiAddress.enabled=", "zookeeper."),
            ("java.security.auth.login.config=", ""),
            ("java.security.krb5.conf=", ""),
        ];
        let (_, prefix) = named.into_iter().find(|(key, _)| line.starts_with(key))?;
        Some(format!("-D{prefix}{line}"))
    };
    text.lines().filter_map(property).collect()
}

/// The version that the servers of a zkctl binary have in `zkctl status`: `3.9.5-zkctl.VERSION+HASH`.
pub fn build_of(binary: &Path) -> String {
    let said = crate::command::must(binary.to_str().unwrap(), &["--version"]);
    let hash = hex::encode(Sha256::digest(fs::read(binary).unwrap()));
    format!("3.9.5-zkctl.{}+{}", said.split_whitespace().nth(1).unwrap(), &hash[..12])
}

impl Engine {
    /// The command that runs a server over this zoo.cfg.
    #[track_caller]
    pub fn command(self, zoo_cfg: &Path) -> Command {
        let jars = match self {
            Engine::Zkctl => {
                let mut command = Command::new(crate::paths::zkctl());
                command.arg("serve").arg(zoo_cfg);
                return command;
            }
            Engine::Before => {
                let program =
                    std::env::var_os("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release");
                let mut command = Command::new(program);
                command.arg("serve").arg(zoo_cfg);
                return command;
            }
            Engine::Apache38 => {
                let java = Path::new("/usr/share/java");
                let jars = ["zookeeper.jar", "slf4j-simple.jar"].map(|j| installed(java.join(j)));
                jars.map(|j| j.display().to_string()).join(":")
            }
            Engine::Apache34 => format!("{}/*", jars_of("3.4.6").display()),
            Engine::Apache39 => format!("{}/*", apache_jars().display()),
            Engine::Apache310 => format!("{}/*", jars_of("3.10").display()),
        };
        let mut command = Command::new("java");
        command
            .args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
            .args(["-Dzookeeper.admin.enableServer=false", "-Dorg.slf4j.simpleLogger.showDateTime=true"])
            .args(properties(zoo_cfg))
            .args(["-cp", &jars, "org.apache.zookeeper.server.quorum.QuorumPeerMain"])
            .arg(zoo_cfg);
        command
    }
}
