//! zkctl's own server, `zkctl serve`.

use std::fs;
use std::process::Command;
use std::time::Duration;

use super::JAVA_ENV_HEADING;
use super::{Driver, Installation, Layout, Profile};
use crate::base::pinned;

pub(super) static PROFILE: Profile = Profile {
    word: "zkctl",
    title: "zkctl",
    installation: Installation::Binary,
    package_file: "zkctl",
    may_be_foreign: false,
    runs_on_jvm: false,
    reads_zkctl_settings: true,
    takes_admin_commands: true,
    rewrites_zoo_cfg: false,
    counts_joining_observers: true,
    needs_initialize_file: true,
    runs_on_full_disk: false,
    has_reliable_digest: true,
    tls_settings: &[],
    start_timeout: Duration::from_secs(10),
    launcher_exits: false,
    driver: &Zkctl,
};

struct Zkctl;

fn serve(node: &Layout<'_>) -> Vec<String> {
    let binary = format!("{}/bin/zkctl", node.dir);
    let words =
        [&binary, "serve", "-c", &node.zoo_cfg, "--log-dir", node.logs, "--state-file", &node.state_file];
    words.map(str::to_owned).into()
}

impl Driver for Zkctl {
    /// Names the unit: a server cannot tell it from its environment, which may be inherited from another unit.
    fn unit_command(&self, node: &Layout<'_>, unit: &str, user_unit: bool) -> Vec<String> {
        let flags = ["--unit", unit].into_iter().chain(user_unit.then_some("--user-unit"));
        serve(node).into_iter().chain(flags.map(str::to_owned)).collect()
    }

    /// Removes a java.env that `deploy` wrote for Apache ZooKeeper. `zkServer.sh start` would take outdated settings from it.
    fn before_start(&self, node: &Layout<'_>) -> Result<(), String> {
        let file = format!("{}/conf/java.env", node.dir);
        if fs::read_to_string(&file).is_ok_and(|text| text.contains(JAVA_ENV_HEADING)) {
            // The server's own user may not do this; its settings in zoo.cfg win anyway.
            let _ = pinned::remove(file);
        }
        Ok(())
    }

    fn detached_command(&self, node: &Layout<'_>) -> Result<Command, String> {
        let words = serve(node);
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg("--detached");
        Ok(command)
    }
}
