//! Models of the shell scripts that commands run on hosts. An unknown script panics.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::formats::{decode, encode_log, encode_snapshot};
use super::machine::{Machine, Txn};
use super::network::Network;
use super::reboots;
use crate::hosts::agent::Owner;
use crate::hosts::facts::start_files;
use crate::hosts::transport::{Command, Input};
use crate::inventory::ACCOUNT;
use zkctl_proto::format::snapshot::END_MARK;
use zkctl_proto::zxid::Zxid;

/// The script's output, or its complaint.
type Printed = Result<String, String>;

#[derive(Clone, Copy)]
pub(super) enum Script {
    /// Gets the position of its machine, and its arguments.
    Reads(fn(&Network, usize, &[String]) -> Printed),
    Changes(fn(&mut Machine, &[String]) -> Result<(), String>),
    /// Looks for problems that no modelled host has.
    FindsNothing,
    SendsFile,
    ReceivesBackup,
    ReceivesFile,
}

pub(super) const BOOT: &str = include_str!("../hosts/facts/boot.sh");

/// Each script by the end of its text.
const SCRIPTS: &[(&str, Script)] = &[
    (include_str!("../hosts/facts/disks.sh"), Script::Reads(inspect)),
    (include_str!("../hosts/facts/network.sh"), Script::Reads(resolve_and_dial)),
    (include_str!("../identity/ports.sh"), Script::Reads(try_ports)),
    (BOOT, Script::Reads(reboots::print_boot)),
    (include_str!("../hosts/facts/search.sh"), Script::Reads(search)),
    (include_str!("../hosts/facts/moved.sh"), Script::Changes(note_move)),
    (include_str!("../hosts/facts/index.sh"), Script::Changes(update_index)),
    (include_str!("../features/backup/fetch/list.sh"), Script::Reads(list_database)),
    (include_str!("../features/backup/fetch/read.sh"), Script::SendsFile),
    (include_str!("../hosts/database/epochs.sh"), Script::Reads(epochs)),
    (include_str!("../hosts/database/copy.sh"), Script::ReceivesBackup),
    (include_str!("../hosts/database/bar.sh"), Script::Changes(bar)),
    (include_str!("../hosts/database/swap.sh"), Script::Changes(swap)),
    (include_str!("../hosts/database/admit.sh"), Script::Changes(admit)),
    (include_str!("../hosts/database/mark.sh"), Script::Changes(mark)),
    (include_str!("../hosts/database/set_aside.sh"), Script::Changes(set_aside)),
    (include_str!("../hosts/database/adopt.sh"), Script::Changes(adopt)),
    (r#""$1/run/joined" "${#2}" 644"#, Script::Changes(note_joined)),
    (r#"replace_file "$1" "$2""#, Script::ReceivesFile),
    (include_str!("../runner/launcher.sh"), Script::Reads(find_launcher)),
    (include_str!("../features/check/other_engine/host_files.sh"), Script::Reads(read_file)),
    (include_str!("../features/check/account.sh"), Script::Reads(try_account)),
    (include_str!("../runner/executor/service_user.sh"), Script::Changes(create_user)),
    (include_str!("../hosts/facts/named_files.sh"), Script::Reads(try_named_files)),
    (include_str!("../features/certificates/addresses.sh"), Script::FindsNothing),
    (include_str!("../features/check/kerberos.sh"), Script::FindsNothing),
    (include_str!("../features/check/readable_secrets.sh"), Script::FindsNothing),
    (include_str!("../features/migrate/installations.sh"), Script::FindsNothing),
    (include_str!("../hosts/facts/launcher.sh"), Script::FindsNothing),
    (include_str!("../hosts/facts/other_users.sh"), Script::FindsNothing),
    (include_str!("../hosts/facts/surface.sh"), Script::FindsNothing),
    (include_str!("../features/lifecycle/downgrade.sh"), Script::FindsNothing),
    (include_str!("../features/check/other_engine/release.sh"), Script::FindsNothing),
    (include_str!("../features/check/other_engine/volatile.sh"), Script::FindsNothing),
];

impl Script {
    pub(super) fn of(command: &Command) -> Script {
        let known = match &command.words[..] {
            [program, ..] if program == "date" => Some(Script::FindsNothing),
            // These stand for what an operator gives to `exec --rolling`.
            [program, ..] if program == "apt-get" => Some(Script::Changes(|_, _| Ok(()))),
            [program, ..] if program == "systemctl" => Some(Script::Changes(reboots::request)),
            [program, ..] if program == "shutdown" => Some(Script::Changes(reboots::schedule)),
            [_, _, text, ..] if *text == start_files::script() => Some(Script::Reads(changed_files)),
            [_, _, text, ..] => {
                SCRIPTS.iter().find(|(end, _)| text.ends_with(end)).map(|(_, script)| *script)
            }
            _ => None,
        };
        known.unwrap_or_else(|| panic!("the simulator has no model of {:?}", command.words))
    }

    pub(super) fn changes_host(self) -> bool {
        matches!(self, Script::Changes(_) | Script::ReceivesBackup | Script::ReceivesFile)
    }

    pub(super) fn run(self, network: &mut Network, at: usize, command: &Command) -> Printed {
        let values = command.words.get(4..).unwrap_or_default();
        let machine = &mut network.machines[at];
        if let Some(closed) = values.iter().find(|path| self.changes_host() && machine.is_closed(path)) {
            return Err(format!("{closed}: Permission denied"));
        }
        match (self, &command.input, &command.output_file) {
            (Script::Reads(read), ..) => return read(network, at, values),
            (Script::Changes(change), ..) => change(machine, values)?,
            (Script::SendsFile, _, Some(to)) => send_file(machine, &values[0], to),
            (Script::ReceivesBackup, Input::File(snapshot), _) => receive_backup(machine, values, snapshot),
            (Script::ReceivesFile, Input::Bytes(text), _) => {
                machine.write(&values[0], std::str::from_utf8(text).unwrap())
            }
            _ => {}
        }
        Ok(String::new())
    }
}

/// Leaves out the directories that are in order.
fn inspect(network: &Network, at: usize, values: &[String]) -> Printed {
    let machine = &network.machines[at];
    let mut out = format!("address 127.0.0.1\naddress {}\n", machine.ip);
    for [node, .., data, txlog, _] in values[1..].as_chunks::<8>().0 {
        for (what, dir) in [("data", data), ("txlog", txlog)] {
            if machine.is_closed(dir) {
                writeln!(out, "place {node} no ext2/ext3 {} - - {what} {dir}", 1 << 30).unwrap();
            }
        }
    }
    Ok(out + "end\n")
}

fn resolve_and_dial(network: &Network, _: usize, values: &[String]) -> Printed {
    let mut out = String::new();
    for [node, address, ports @ ..] in values.as_chunks::<4>().0 {
        if let Some(machine) = network.machines.iter().find(|machine| machine.name == *address) {
            writeln!(out, "name {node} {}", machine.ip).unwrap();
        }
        for port in ports.iter().filter_map(|port| port.parse().ok()) {
            let result = match network.route(address) {
                None => "124 ",
                Some(_) if network.listens(address, port) => "0 ",
                Some(_) => "1 Connection refused",
            };
            writeln!(out, "dial {node} {port} {result}").unwrap();
        }
    }
    Ok(out + "end\n")
}

/// Each server has started at second 100, and each file that was rewritten since at second 150.
fn changed_files(network: &Network, at: usize, values: &[String]) -> Printed {
    let [pid, user, files @ ..] = values else { panic!("{values:?}") };
    let server = network.machines[at].servers.iter().find(|server| server.pid.to_string() == *pid);
    let Some(server) = server else { return Ok(String::new()) };
    let mut out = "age 10000 200.0 100\n".to_owned();
    if !user.is_empty() && server.spec.user.as_deref().unwrap_or("root") != user {
        out += "other_user\n";
    }
    for (index, [_, path]) in files.as_chunks::<2>().0.iter().enumerate() {
        writeln!(out, "file {index} {}", if server.rewritten.contains(path) { 150 } else { 50 }).unwrap();
    }
    Ok(out)
}

fn create_user(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    machine.lacks_account &= values[0] != ACCOUNT;
    Ok(())
}

fn try_account(network: &Network, at: usize, values: &[String]) -> Printed {
    let unreadable = values.iter().filter(|path| network.machines[at].root_only.contains(*path));
    Ok(unreadable.map(|path| format!("unreadable {path}\n")).collect::<String>() + "end\n")
}

fn try_named_files(network: &Network, at: usize, values: &[String]) -> Printed {
    let is_unreadable = |(_, [user, path]): &(usize, &[String; 2])| {
        !["", "root"].contains(&user.as_str()) && network.machines[at].root_only.contains(path)
    };
    let files = values.as_chunks::<2>().0.iter().enumerate().filter(is_unreadable);
    Ok(files.map(|(index, _)| format!("unreadable {index}\n")).collect())
}

fn find_launcher(network: &Network, at: usize, values: &[String]) -> Printed {
    let is_asked_for = values.iter().any(|kind| kind == "program" || kind == "unit");
    let is_missing = is_asked_for && network.machines[at].lacks_launchers;
    Ok(if is_missing { "program there is no launcher" } else { "" }.into())
}

/// The one file that every host has besides those of its nodes, for authentication between servers.
const JAAS_PATH: &str = "/jaas";
const JAAS: &str = r#"QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_zk="a"; };
QuorumLearner { org.apache.zookeeper.server.auth.DigestLoginModule required username="zk" password="a"; };"#;

fn read_file(_: &Network, _: usize, values: &[String]) -> Printed {
    let is_jaas = matches!(values, [path, _] if path == JAAS_PATH);
    Ok(if is_jaas { format!("zkctl-file ={}\n", STANDARD.encode(JAAS)) } else { String::new() })
}

pub(super) const INDEX: &str = "/var/lib/zkctl/nodes";

fn note_move(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    machine.write(&format!("{}/conf/zkctl-moved", values[0]), &values[1]);
    Ok(())
}

fn update_index(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    for dir in &values[1..] {
        match values[0].as_str() {
            "add" => machine.write(&format!("{INDEX}{dir}"), ""),
            _ => drop(machine.take_below(&format!("{INDEX}{dir}"))),
        }
    }
    Ok(())
}

fn search(network: &Network, at: usize, values: &[String]) -> Printed {
    let (machine, [whole_host, names, _, dirs @ ..]) = (&network.machines[at], values) else {
        panic!("{values:?}")
    };
    let parent = |dir: &str| Path::new(dir).parent().unwrap().to_owned();
    let is_found = |dir: &String| {
        let is_beside =
            dirs.iter().map(String::as_str).chain(["/data/server/any"]).any(|it| parent(it) == parent(dir));
        let is_known = machine.enabled.contains(dir) || machine.text(&format!("{INDEX}{dir}")).is_some();
        dirs.contains(dir) || (whole_host == "yes" && (is_beside || is_known))
    };
    let mut out = format!("address {}\n", machine.ip);
    for dir in machine.node_dirs().into_iter().filter(is_found) {
        let conf = |name: &str| machine.text(&format!("{dir}/conf/{name}")).unwrap_or_default();
        let [node, cluster] =
            ["zkctl-node.json", "zkctl-cluster.json"].map(|name| STANDARD.encode(conf(name)));
        writeln!(out, "node {dir}\nnode_file {node}\ncluster_file {cluster}").unwrap();
        for joined in conf("zoo.cfg").lines().filter_map(|line| line.strip_prefix("zkctl.joined.")) {
            writeln!(out, "joined {}", joined.replace('=', " ")).unwrap();
        }
    }
    for named in network.machines.iter().filter(|it| names.split(' ').any(|name| name == it.name)) {
        writeln!(out, "name {} {}", named.name, named.ip).unwrap();
    }
    Ok(out)
}

fn try_ports(network: &Network, _: usize, values: &[String]) -> Printed {
    let is_open = |[address, port]: &&[String; 2]| network.listens(address, port.parse().unwrap());
    let open = values.as_chunks::<2>().0.iter().filter(is_open);
    Ok(open.map(|[address, port]| format!("open {address} {port}\n")).collect())
}

fn list_database(network: &Network, at: usize, values: &[String]) -> Printed {
    let (machine, [data_dir, log_dir]) = (&network.machines[at], values) else { panic!("{values:?}") };
    if let Some(closed) = values.iter().find(|dir| machine.is_closed(dir)) {
        return Err(format!("ls: cannot access '{closed}/version-2': Permission denied"));
    }
    let (data, txlog) =
        machine.directory(data_dir).zip(machine.directory(log_dir)).ok_or("no such directory")?;
    let mut out = format!("acceptedEpoch {}\ncurrentEpoch {}\n", data.accepted_epoch, data.current_epoch);
    let end = STANDARD.encode(END_MARK);
    if let Some(snapshot) = &data.snapshot {
        let zxid = snapshot.last().map_or(0, |txn| txn.zxid.0);
        writeln!(out, "file 1 {end} {data_dir}/version-2/snapshot.{zxid:x}").unwrap();
    }
    if let Some(first) = txlog.log.first() {
        writeln!(out, "file 1 {end} {log_dir}/version-2/log.{:x}", first.zxid.0).unwrap();
    }
    Ok(out)
}

fn send_file(machine: &Machine, path: &str, to: &Path) {
    let (dir, name) = path.split_once("/version-2/").unwrap();
    let directory = machine.directory(dir).unwrap();
    let bytes = match name.starts_with("log.") {
        true => encode_log(&directory.log),
        false => encode_snapshot(directory.snapshot.as_ref().unwrap()),
    };
    fs::write(to, [b"zkctl-file plain\n".as_slice(), &bytes].concat()).unwrap();
}

fn epochs(network: &Network, at: usize, values: &[String]) -> Printed {
    let machine = &network.machines[at];
    let is_below = |path: &String| values.iter().any(|dir| path.starts_with(&format!("{dir}/version-2")));
    let mut below = machine.clone();
    below.files.retain(|path, _| is_below(path) && !machine.is_closed(path));
    below.unmounted.clear();
    Ok(below.all_directories().map(|it| format!("{}\n{}\n", it.accepted_epoch, it.current_epoch)).collect())
}

fn receive_backup(machine: &mut Machine, values: &[String], snapshot: &Path) {
    let copy = machine.directory_mut(&format!("{}/zkctl.restore", values[0]));
    let epoch = values[3].parse().unwrap();
    let mut txns = decode(snapshot);
    txns.push(Txn { zxid: Zxid(u64::from(epoch) << 32), number: 0, is_write: false });
    (copy.snapshot, copy.current_epoch, copy.accepted_epoch) = (Some(txns), epoch, epoch);
}

fn bar(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    let (my_id, kept) = (format!("{}/myid", values[0]), format!("{}/myid.before-restore", values[0]));
    if machine.text(&kept).is_none() {
        machine.rename(&my_id, &kept);
    }
    if machine.text(&kept).is_some() {
        machine.write(&my_id, &values[1]);
    }
    Ok(())
}

fn admit(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    machine.rename(&format!("{}/myid.before-restore", values[0]), &format!("{}/myid", values[0]));
    Ok(())
}

fn require_unused(machine: &Machine, dirs: &[String]) -> Result<(), String> {
    let used = dirs.iter().find(|dir| machine.user_of(dir).is_some());
    used.map_or(Ok(()), |dir| Err(format!("a server still uses {dir}")))
}

fn rename_database(machine: &mut Machine, dirs: &[String], name: &str) {
    for dir in dirs {
        machine.rename(&format!("{dir}/version-2"), &format!("{dir}/{name}"));
    }
}

fn swap(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    let [data, txlog, aside] = values else { panic!("{values:?}") };
    require_unused(machine, &values[..2])?;
    machine.directory(&format!("{data}/zkctl.restore")).ok_or("there is no copy")?;
    let old = machine.directory(data).cloned().unwrap_or_default();
    rename_database(machine, &values[..2], aside);
    machine.rename(&format!("{data}/zkctl.restore/version-2"), &format!("{data}/version-2"));
    machine.directory_mut(txlog).owner.clone_from(&old.owner);
    let new = machine.directory_mut(data);
    (new.owner, new.members) = (old.owner, old.members);
    Ok(())
}

fn mark(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    let [text, id, node_dir, dirs @ ..] = values else { panic!("{values:?}") };
    dirs.iter().for_each(|dir| machine.directory_mut(dir).owner = Owner::read(text));
    if !machine.names_in(&format!("{node_dir}/conf")).is_empty() {
        machine.write(&format!("{node_dir}/conf/zkctl-marked"), id);
    }
    Ok(())
}

fn correct_id(machine: &mut Machine, data: &str, id: &str) {
    if machine.text(&format!("{data}/myid")).is_some() {
        machine.write(&format!("{data}/myid"), id);
    }
}

fn set_aside(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    let [data, _, aside, text, id] = values else { panic!("{values:?}") };
    require_unused(machine, &values[..2])?;
    machine.take_below(&format!("{data}/zkctl.restore"));
    rename_database(machine, &values[..2], aside);
    values[..2].iter().for_each(|dir| machine.directory_mut(dir).owner = Owner::read(text));
    admit(machine, values)?;
    correct_id(machine, data, id);
    Ok(())
}

fn adopt(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    let [data, _, dir, text, id] = values else { panic!("{values:?}") };
    require_unused(machine, &values[..2])?;
    machine.directory_mut(data).members = None;
    machine
        .files
        .retain(|path, _| !(path.starts_with(&format!("{dir}/conf/")) && path.ends_with(".retired")));
    correct_id(machine, data, id);
    values[..2].iter().for_each(|dir| machine.directory_mut(dir).owner = Owner::read(text));
    Ok(())
}

fn note_joined(machine: &mut Machine, values: &[String]) -> Result<(), String> {
    machine.write(&format!("{}/run/joined", values[0]), &values[1]);
    Ok(())
}
