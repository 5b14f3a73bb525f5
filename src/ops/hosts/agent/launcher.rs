//! The launcher of an Apache ZooKeeper that zkctl did not install: its unit, or the inventory's commands.
//!
//! While the node runs zkctl's server, that unit is disabled, and a drop-in makes it a stand-in. Disabling is not enough, since
//! systemd starts a disabled unit for any other that requires it. Masking would keep those from starting.
//!
//! Until the migration is finished, zkctl's unit is a part of the stand-in, and so stops and restarts with it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::apply::{Done, at, remove, write};
use super::control::under_systemd;
use super::probe::{file_of_unit, unit_file};
use super::protocol::NodeSpec;
use super::service_command::ServiceCommand;
use super::state::Unit;
use super::{accounts, apache, dependants, env_hook, init_script, start_watch, units};

/// Settings of the unit that could start, signal or wait for Apache ZooKeeper, or that fail once it is removed. `User` stays: systemd
/// would give the unit's `StateDirectory` to root.
const CLEARED: &str = "ExecCondition ExecStartPre ExecStart ExecStartPost ExecReload ExecStop ExecStopPost PIDFile \
                       EnvironmentFile WorkingDirectory RootDirectory RestartForceExitStatus";

/// The drop-in's first lines. Alone they record that the unit was shown to be the server's, which only a running server can.
fn heading(node: &NodeSpec) -> String {
    format!(
        "# Written by zkctl: {} runs ZooKeeper here, and this unit only satisfies those that depend on it.\n\
         # `zkctl migrate --to apache` removes this file.\n",
        node.unit
    )
}

fn stand_in(node: &NodeSpec) -> String {
    let cleared: String = CLEARED.split(' ').map(|key| format!("{key}=\n")).collect();
    format!(
        "{}[Unit]\nWants={unit}\nAfter={unit}\nConditionPathExists=\nAssertPathExists=\n\n[Service]\n{cleared}\
         Type=oneshot\nRemainAfterExit=yes\nRestart=no\nWatchdogSec=0\nStandardOutput=journal\nStandardError=inherit\nExecStart=/bin/true\n",
        heading(node),
        unit = node.unit
    )
}

/// Its name sorts after those of other drop-ins, and `units.sh` knows it.
fn drop_in(unit: &Unit) -> String {
    format!("{}.d/zz-zkctl.conf", file_of_unit(&unit.name, unit.of_user))
}

/// What `ownership` in `units.sh` finds.
#[derive(PartialEq, Eq)]
enum Ownership {
    Own,
    Unshown,
    Shared(String),
}

fn ownership(node: &NodeSpec, unit: &Unit) -> Ownership {
    let pid = apache::running(node).map(|server| server.pid.to_string()).unwrap_or_default();
    let said = units::ask(unit, "ownership", &pid);
    match said.strip_prefix("shared ") {
        Some(other) => Ownership::Shared(other.to_owned()),
        None if said == "own" => Ownership::Own,
        None => Ownership::Unshown,
    }
}

/// Stops a unit in which the node's server runs or would run, unless it is a foreign one that runs something else too.
pub(super) fn stop_unit(node: &NodeSpec, unit: &Unit) -> Done<()> {
    if apache::unit(node).as_ref() == Some(unit)
        && let Ownership::Shared(other) = ownership(node, unit)
    {
        return Err(format!(
            "{} also runs {other}, so zkctl does not stop the unit; run `zkctl check` for details",
            unit.name
        ));
    }
    dependants::stop_with(node, unit)
}

/// Lets the host start Apache ZooKeeper at boot if that is the node's engine, and else keeps it from doing so. A running server is
/// not affected. Call it before the node file is written.
pub(super) fn settle(node: &NodeSpec, changed: &mut Vec<String>) -> Done<()> {
    let deployed = accounts::deployed(node);
    let was_foreign = deployed.as_ref().is_none_or(NodeSpec::is_foreign);
    let is_wanted = node.engine.profile().may_be_foreign;
    if node.is_foreign() {
        env_hook::remove(node, changed)?;
    } else if let Some(adopted) =
        [Some(node), deployed.as_ref()].into_iter().flatten().find(|it| it.zoo_cfg.is_some())
    {
        env_hook::install(adopted, changed)?;
    }
    if is_wanted || apache::unit(node).is_none() {
        leave_stand_in(node, changed)?;
    }
    if was_foreign != is_wanted
        && let Some(commands) = node.commands()
    {
        let (key, line) =
            if is_wanted { ("enable", &commands.enable) } else { ("disable", &commands.disable) };
        if let Some(line) = line {
            ServiceCommand::new(node, key, line).run()?;
            changed.push(format!("ran service.{key}"));
        }
    }
    let Some(unit) = apache::unit(node) else { return Ok(()) };
    if is_wanted {
        remove_stand_in(node, &unit, changed)?;
        return enable(&unit, !was_foreign, changed);
    }
    // The plan of a migration has checked the unit. An earlier release may have migrated with one that is not the server's.
    match ownership(node, &unit) {
        Ownership::Own => {}
        Ownership::Unshown if was_foreign && node.zoo_cfg.is_some() => {}
        _ => return Ok(()),
    }
    if units::ask(&unit, "property", "LoadState") != "loaded" {
        return Ok(());
    }
    if !Path::new(&drop_in(&unit)).exists() {
        write(&drop_in(&unit), heading(node), 0o644, None)?;
    }
    disable(&unit, changed)?;
    if super::state::running(node).is_some_and(|server| !server.engine.profile().may_be_foreign) {
        changed.extend(
            install_stand_in(node)?.then(|| format!("{} no longer starts Apache ZooKeeper", unit.name)),
        );
        follow_stand_in(node)?;
        dependants::resume(node);
    }
    Ok(())
}

/// Lets the node's unit stop and restart with the stand-in, if there is one. `install_stand_in` comes first, because it stops the
/// old unit.
pub(super) fn follow_stand_in(node: &NodeSpec) -> Done<()> {
    let is_stand_in =
        |unit: &Unit| fs::read_to_string(drop_in(unit)).is_ok_and(|text| text == stand_in(node));
    let Some(unit) = apache::unit(node).filter(is_stand_in) else { return Ok(()) };
    let own = unit_file(node);
    if node.is_foreign() || !under_systemd(node) || !Path::new(&own).exists() {
        return Ok(());
    }
    let for_account = if node.user_unit { String::new() } else { start_watch::service_settings(node) };
    let text = format!(
        "# Written by zkctl. `zkctl migrate --finish` removes this file.\n[Unit]\nPartOf={}\n{for_account}",
        unit.name
    );
    if write(&units::part_of_drop_in(&own), text, 0o644, None)? {
        units::systemctl(unit.of_user, &["daemon-reload"])?;
    }
    if node.user_unit { Ok(()) } else { start_watch::install(node) }
}

/// Undoes `follow_stand_in`.
fn leave_stand_in(node: &NodeSpec, changed: &mut Vec<String>) -> Done<()> {
    start_watch::remove(&units::of_node(node))?;
    let path = units::part_of_drop_in(&unit_file(node));
    if remove(Path::new(&path))? {
        changed.push(format!("removed {path}"));
        units::systemctl(node.user_unit, &["daemon-reload"])?;
    }
    Ok(())
}

/// Turns the unit that `settle` has marked into a stand-in. Apache ZooKeeper must not serve. Returns whether it changed.
pub(super) fn install_stand_in(node: &NodeSpec) -> Done<bool> {
    let Some(unit) = apache::unit(node).filter(|_| !node.is_foreign()) else { return Ok(false) };
    let (path, text) = (drop_in(&unit), stand_in(node));
    if !fs::read_to_string(&path).is_ok_and(|found| found != text) {
        return Ok(false);
    }
    let inherited = inherited(node, &unit)?;
    // If the stand-in was deleted by hand, the node's unit is still a part of the old one, and would stop with it.
    leave_stand_in(node, &mut Vec::new())?;
    // It may be "active (exited)", or in a crash loop.
    stop_unit(node, &unit)?;
    if inherited != "[Service]\n" {
        let text =
            format!("# Written by zkctl: what {} started, and whom it admitted.\n{inherited}", unit.name);
        write(&units::wants_drop_in(&unit_file(node)), text, 0o644, None)?;
    }
    write(&path, text, 0o644, None)?;
    units::systemctl(unit.of_user, &["daemon-reload"])?;
    let _ = units::systemctl(unit.of_user, &["reset-failed", &unit.name]);
    Ok(true)
}

/// The settings that zkctl's unit takes over: the units that start because this one does, such as an exporter, and its packet filter.
fn inherited(node: &NodeSpec, unit: &Unit) -> Done<String> {
    let is_own = |name: &&str| {
        let is_started = [".service", ".timer", ".path"].iter().any(|kind| name.ends_with(kind));
        is_started && !name.starts_with("systemd-") && *name != node.unit
    };
    let wanted = units::ask(unit, "property", "Wants,Requires");
    let wanted = wanted.split_whitespace().filter(is_own).collect::<Vec<_>>().join(" ");
    let wanted = if wanted.is_empty() { wanted } else { format!("[Unit]\nWants={wanted}\n") };
    match units::ask(unit, "packet_filter", "") {
        filter if filter.is_empty() && units::ask(unit, "property", "LoadState") == "loaded" => {
            Err(format!("the packet filter of {0} is not known: `systemctl cat {0}` fails", unit.name))
        }
        filter if filter.is_empty() => Ok(wanted + "[Service]\n"),
        filter => Ok(format!("{wanted}{filter}\n")),
    }
}

fn remove_stand_in(node: &NodeSpec, unit: &Unit, changed: &mut Vec<String>) -> Done<()> {
    let path = drop_in(unit);
    let Ok(text) = fs::read_to_string(&path) else { return Ok(()) };
    // Without the drop-in, stopping it would run the unit's own `ExecStop`.
    if text.contains("[Service]") && units::is_active(unit) {
        dependants::stop_with(node, unit)?;
    }
    remove(Path::new(&path))?;
    // This fails if there are other drop-ins.
    let _ = Path::new(&path).parent().map(fs::remove_dir);
    changed.push(format!("removed {path}"));
    units::systemctl(unit.of_user, &["daemon-reload"])
}

/// Keeps the host from starting Apache ZooKeeper at boot, for a node that is removed. A stand-in stays for its dependants.
pub(super) fn release(node: &NodeSpec, changed: &mut Vec<String>) -> Done<()> {
    env_hook::remove(node, changed)?;
    if node.is_foreign()
        && let Some(line) = node.commands().and_then(|commands| commands.disable.as_ref())
    {
        ServiceCommand::new(node, "disable", line).run()?;
    }
    let Some(unit) = apache::unit(node).filter(|unit| ownership(node, unit) == Ownership::Own) else {
        return Ok(());
    };
    disable(&unit, changed)
}

/// `is_back`: zkctl has disabled it. An alias alone makes a unit count as enabled.
fn enable(unit: &Unit, is_back: bool, changed: &mut Vec<String>) -> Done<()> {
    let state = units::query_state(unit, "is-enabled").unwrap_or_default();
    if state == "disabled" || (is_back && ["linked", "enabled"].contains(&state.as_str())) {
        switch(unit, "enable")?;
        changed.push(format!("enabled {}", unit.name));
    }
    Ok(())
}

fn disable(unit: &Unit, changed: &mut Vec<String>) -> Done<()> {
    if units::query_state(unit, "is-enabled").as_deref() == Some("enabled") {
        switch(unit, "disable")?;
        changed.push(format!("disabled {}", unit.name));
    }
    Ok(())
}

/// The links in this directory and in those directly below it, with their targets.
fn links_in(dir: &Path) -> BTreeMap<PathBuf, PathBuf> {
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let all = entries(dir).flat_map(|path| entries(&path).chain([path]));
    all.filter_map(|path| fs::read_link(&path).ok().map(|target| (path, target))).collect()
}

/// Runs `systemctl enable` or `disable`, and undoes what it does to the units of `Also=`. `disable` also removes the unit's aliases,
/// and the link to a unit file that lies elsewhere, which dependants need.
fn switch(unit: &Unit, command: &str) -> Done<()> {
    let (file, names) = (file_of_unit(&unit.name, unit.of_user), units::ask(unit, "property", "Names"));
    let dir = Path::new(&file).parent().unwrap_or(Path::new("/"));
    let is_named = |path: &Path| names.split(' ').chain([&*unit.name]).any(|name| path.ends_with(name));
    let before = links_in(dir);
    // After a reload without an alias, systemd 252 may take the running unit for stopped, and crash when its process exits (the
    // installation `confluent`).
    if let Err(why) = units::systemctl(unit.of_user, &[command, "--no-reload", &unit.name]) {
        let script =
            init_script::of_unit(unit).filter(|_| rustix::process::geteuid().is_root()).ok_or(why)?;
        init_script::set_links(&script, command == "enable")?;
    }
    let after = links_in(dir);
    for (path, target) in before.iter().filter(|(path, _)| !after.contains_key(*path)) {
        if let Some(parent) = path.parent().filter(|parent| *parent == dir || !is_named(path)) {
            let linked = fs::create_dir_all(parent).and_then(|()| symlink(target, path));
            at(&path.display().to_string(), "linking", linked)?;
        }
    }
    for (path, target) in after.iter().filter(|(path, _)| !before.contains_key(*path)) {
        if !is_named(path) && !is_named(target) {
            remove(path)?;
        }
    }
    units::systemctl(unit.of_user, &["daemon-reload"])
}
