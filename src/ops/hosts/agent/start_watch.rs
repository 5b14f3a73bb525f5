//! A path unit by which the server's account starts the node's system unit, although it has no rights over systemd.
//!
//! The account may run Apache's `zkServer.sh start`. As a plain process, the server would not stop with the old unit
//! (`the_old_unit_controls_a_server_that_its_account_has_started`). The path unit exists while the node's unit is a part of the old one.

use std::path::Path;
use std::time::{Duration, Instant};

use super::apply::{self, Done, write};
use super::control::POLL_INTERVAL;
use super::probe::file_of_unit;
use super::protocol::NodeSpec;
use super::state::Unit;
use super::units;

/// How long systemd has to begin a start that was requested.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A path unit starts the service of the same name.
fn unit_for(service: &str) -> Unit {
    Unit { name: format!("{}.path", service.trim_end_matches(".service")), of_user: false }
}

/// The file whose existence requests a start. The service removes it when it starts.
fn request_file(node: &NodeSpec) -> String {
    format!("{}/run/start", node.dir)
}

/// The settings that the node's unit needs, beginning in its section `[Unit]`.
pub(super) fn service_settings(node: &NodeSpec) -> String {
    let file = units::unit_word(&request_file(node).replace('$', "$$"));
    format!("Wants={}\n[Service]\nExecStartPre=-/bin/rm -f {file}\n", unit_for(&node.unit).name)
}

/// Writes and starts the path unit. The node's unit must have the `service_settings`.
pub(super) fn install(node: &NodeSpec) -> Done<()> {
    let unit = unit_for(&node.unit);
    // By default a path unit comes before `basic.target`, when the node's disk may not be mounted yet.
    let text = format!(
        "# Written by zkctl. `zkctl migrate --finish` removes this file.\n[Unit]\nDefaultDependencies=no\n\
         Conflicts=shutdown.target\nBefore=shutdown.target\n[Path]\nPathExists={}\n",
        request_file(node).replace('%', "%%")
    );
    let is_new = write(&file_of_unit(&unit.name, false), text, 0o644, None)?;
    if is_new {
        units::systemctl(false, &["daemon-reload"])?;
    }
    if is_new || !units::is_active(&unit) {
        units::systemctl(false, &["restart", &unit.name])?;
    }
    Ok(())
}

/// Undoes `install`. The caller reloads systemd.
pub(super) fn remove(service: &Unit) -> Done<()> {
    let unit = unit_for(&service.name);
    let path = file_of_unit(&unit.name, false);
    if !service.of_user && Path::new(&path).exists() {
        units::systemctl(false, &["stop", &unit.name])?;
        apply::remove(Path::new(&path))?;
    }
    Ok(())
}

/// Whether this process needs `request` to start the node's unit, and can use it.
pub(super) fn serves_caller(node: &NodeSpec) -> bool {
    !rustix::process::geteuid().is_root() && !node.user_unit && units::is_active(&unit_for(&node.unit))
}

/// Returns when systemd has begun to start the node's unit.
pub(super) fn request(node: &NodeSpec) -> Done<()> {
    let (file, begun) = (request_file(node), Instant::now());
    write(&file, "", 0o644, None)?;
    while Path::new(&file).exists() {
        if begun.elapsed() > REQUEST_TIMEOUT {
            apply::remove(Path::new(&file))?;
            return Err(format!("systemd has not started {0}; see `systemctl status {0}`", node.unit));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
