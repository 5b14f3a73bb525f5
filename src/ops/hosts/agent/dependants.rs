//! The units that systemd stops together with a server's unit, such as a Kafka broker with `Requires=zookeeper.service`. systemd
//! starts them again only within one `systemctl restart`, so they are recorded at a stop, and started with the next server.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::apply::{Done, at};
use super::protocol::NodeSpec;
use super::state::{Unit, sha256};
use super::units;

/// How long a unit must stay active. A `Type=simple` unit is active even if its process exits at once.
const STEADY_PERIOD: Duration = Duration::from_secs(1);

/// A list of units in the system's or the user's manager. It ends with a reboot, and the server's user cannot write the system's.
fn list(node: &NodeSpec, of_user: bool, stage: &str) -> PathBuf {
    let run =
        if of_user { format!("/run/user/{}", rustix::process::geteuid().as_raw()) } else { "/run".into() };
    format!("{run}/{}.{stage}", list_name(&node.dir)).into()
}

/// The name of the lists of the node with this directory, without the stage.
pub(crate) fn list_name(dir: &str) -> String {
    format!("zkctl-{}", &sha256(dir.as_bytes())[..16])
}

fn read(node: &NodeSpec, of_user: bool, stage: &str) -> Vec<String> {
    let text = fs::read_to_string(list(node, of_user, stage)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Stops a unit and cancels any pending restart, after recording the units that stop with it.
pub(super) fn stop_with(node: &NodeSpec, unit: &Unit) -> Done<()> {
    let found = units::ask(unit, "dependants", "");
    // Any other user could not stop the unit either.
    if !found.is_empty() && (unit.of_user || rustix::process::geteuid().is_root()) {
        let path = list(node, unit.of_user, "stopped");
        let text = fs::read_to_string(&path).unwrap_or_default() + &found + "\n";
        at(&path.display().to_string(), "writing", fs::write(&path, text))?;
    }
    units::systemctl(unit.of_user, &["stop", &unit.name])
}

/// Has systemd start the recorded units. Those of an earlier call stay listed until they are seen active, or have been stopped.
pub(super) fn resume(node: &NodeSpec) {
    for of_user in [false, true] {
        let (stopped, mut starting) = (read(node, of_user, "stopped"), read(node, of_user, "starting"));
        starting.retain(|name| {
            let state = units::query_state(&Unit { name: name.clone(), of_user }, "is-active");
            !stopped.contains(name) && state.as_deref() != Some("inactive")
        });
        for name in &stopped {
            // `wait` reports a unit that has not started.
            let _ = units::systemctl(of_user, &["reset-failed", "--", name]);
            let _ = units::systemctl(of_user, &["start", "--no-block", "--", name]);
        }
        let all: String = stopped.iter().chain(&starting).map(|name| format!("{name}\n")).collect();
        let path = list(node, of_user, "starting");
        if all.is_empty() {
            let _ = fs::remove_file(path);
        } else if fs::write(path, all).is_ok() {
            let _ = fs::remove_file(list(node, of_user, "stopped"));
        }
    }
}

/// Waits until the units that `resume` has started are active. The error names those that are not.
pub(super) async fn wait(node: &NodeSpec, until: Instant) -> Done<()> {
    let listed = |of_user| ["stopped", "starting"].map(|stage| read(node, of_user, stage)).concat();
    let of = |of_user| listed(of_user).into_iter().map(move |name| Unit { name, of_user });
    let all: Vec<Unit> = of(false).chain(of(true)).collect();
    let mut steady_since = Instant::now();
    while !all.is_empty() {
        let (mut late, mut is_hopeless) = (Vec::new(), false);
        for unit in &all {
            let state = units::query_state(unit, "is-active").unwrap_or_default();
            let is_done = state == "inactive" && units::ask(unit, "property", "Type,Job") == "oneshot";
            if state != "active" && !is_done {
                is_hopeless |= state == "failed";
                late.push(format!("{} is {state}", unit.name));
            }
        }
        if late.is_empty() && steady_since.elapsed() > STEADY_PERIOD {
            break;
        }
        if !late.is_empty() {
            if is_hopeless || Instant::now() > until {
                return Err(late.join(", "));
            }
            steady_since = Instant::now();
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    for of_user in [false, true] {
        let _ = fs::remove_file(list(node, of_user, "starting"));
    }
    Ok(())
}
