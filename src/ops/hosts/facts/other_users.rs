//! What the other users of a host could do to a node: files of theirs where zkctl keeps its own, their links, and directories that
//! they can change. It needs no agent, and changes nothing.

use super::NodeView;
use crate::base::support::keyed_lines;
use crate::engine::{JVM_OPTIONS, Program, files_of_program, programs_of_command};
use crate::hosts::agent::UNIT_FUNCTIONS;
use crate::hosts::transport::Command;
use crate::inventory::{Scope, StartMethod};

/// An entry in the file system, and the user or group through which it is a risk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) by: String,
    pub(crate) path: String,
}

/// How others can change an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    Owner,
    Group,
    Everybody,
}

/// What an entry is to the path that was examined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    Above,
    Itself,
    /// It is the directory of the jars that others can change.
    Jars,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WeakSpot {
    pub(crate) opening: Opening,
    pub(crate) entry: Held,
    pub(crate) position: Position,
}

#[derive(Debug, Default)]
pub(crate) struct OtherUsers {
    /// The user as whom commands run on the host.
    pub(crate) login: String,
    /// The user as whom the server runs.
    pub(crate) runs_as: String,
    /// An untrusted user's files among those that zkctl would run, believe or take over.
    pub(crate) untrusted_files: Vec<Held>,
    /// Links that zkctl does not write through, on the way to the node's files.
    pub(crate) links: Vec<Held>,
    /// The same on the way to an installation that zkctl did not make. A mere start writes nothing there.
    pub(crate) links_of_installation: Vec<Held>,
    /// The scripts of `service` commands that need root and would not get it, each with the account that would run it.
    pub(crate) needs_root: Vec<Held>,
    /// The words of `service` commands for which the file that root would run is not known.
    pub(crate) unknown_programs: Vec<String>,
    pub(crate) weak_spots: Vec<WeakSpot>,
}

/// The servers whose weak spots are looked for, which takes most of the script's time.
#[derive(Clone, Copy)]
pub(crate) enum SpotsOf {
    All,
    /// Those that run as root.
    Root,
    None,
}

/// The command that examines a node, whose unit is `unit`.
pub(crate) fn command(view: &NodeView, unit: &str, spots: SpotsOf) -> Command {
    let node = &view.node;
    let apache_unit = node.apache_unit().unwrap_or_default();
    let units =
        if node.service.scope == Scope::User { String::new() } else { format!("{unit} {apache_unit}") };
    let spots = match spots {
        SpotsOf::All => "all",
        SpotsOf::Root => "root",
        SpotsOf::None => "none",
    };
    let user = node.service.user.clone().unwrap_or_default();
    let mut values = vec![user, units, node.paths.dir.clone(), spots.to_owned()];
    let mut ask = |kind: &str, paths: Vec<String>| {
        values.extend(paths.into_iter().flat_map(|path| [kind.to_owned(), path]));
    };
    let paths = &node.paths;
    let below = |names: &[&str]| Vec::from_iter(names.iter().map(|name| format!("{}/{name}", paths.dir)));
    let databases = vec![format!("{}/version-2", paths.data), format!("{}/version-2", paths.txlog)];

    ask("own", below(&[&format!("conf/{JVM_OPTIONS}"), "run/jvm-settings", "run/jvm-directory"]));
    ask("written", below(&["conf", "run"]));
    let of_server = [databases.clone(), vec![paths.zoo_cfg(), paths.logs.clone()]].concat();
    ask(if node.is_foreign() { "configured" } else { "written" }, of_server);
    let log_files = ["zkctl.log", "zookeeper"].map(|start| format!("{}/{start}", paths.logs));
    let database_files = databases.iter().map(|dir| format!("{dir}/"));
    ask(
        "written_by_server",
        database_files.chain(log_files).chain([format!("{}/zookeeper", paths.data)]).collect(),
    );
    ask("of_server", [databases, vec![paths.zoo_cfg()]].concat());
    // Elsewhere this would warn of every /var/log that belongs to the group syslog.
    ask("of_roots_server", vec![paths.logs.clone()]);
    if node.needs_java() {
        let java = node.apache.java.as_ref().or(view.host.java.as_ref().map(|java| &java.home));
        ask("of_server", Vec::from_iter(java.map(|home| format!("{home}/bin/java"))));
    }
    if !node.is_foreign() {
        let programs = below(&[if node.needs_archive() { "bin/zkServer.sh" } else { "bin/zkctl" }]);
        ask("own", [below(&["bin", "releases"]), programs.clone()].concat());
        ask("own", below(if node.needs_archive() { &["conf/java.env"] } else { &[] }));
        ask("of_administrators", programs);
    }
    if is_new(view) {
        let uploads = format!("{}/.zkctl", paths.base());
        ask("own", vec![paths.base(), uploads.clone(), paths.dir.clone()]);
        ask("own_entries", vec![uploads, paths.programs(), paths.dir.clone(), paths.conf()]);
    }
    match node.service.apache.clone().filter(|_| node.is_foreign()) {
        Some(StartMethod::Unit(unit)) if node.service.scope == Scope::System => ask("unit", vec![unit]),
        Some(StartMethod::Script(script)) => ask_about_program(&mut ask, &script, &paths.zoo_cfg()),
        Some(StartMethod::Commands(commands)) => {
            for program in commands.entries().flat_map(|(_, line)| programs_of_command(line)) {
                let file = match program {
                    Program::At(file) => file,
                    Program::InPath(name) => {
                        ask("search", vec![name.clone()]);
                        format!("./{name}")
                    }
                    Program::Unknown(word) => {
                        ask("unknown", vec![word]);
                        continue;
                    }
                };
                ask("command", files_of_program(&file, &paths.zoo_cfg()));
                ask_about_program(&mut ask, &file, &paths.zoo_cfg());
            }
        }
        _ => {}
    }
    Command::host_scripts(&[UNIT_FUNCTIONS, include_str!("other_users.sh")], values)
}

/// Asks who can change a program that starts or stops the server, and what that program loads.
fn ask_about_program(ask: &mut impl FnMut(&str, Vec<String>), program: &str, zoo_cfg: &str) {
    ask("of_server", files_of_program(program, zoo_cfg));
    if let Some(bin) = program.strip_suffix("/zkServer.sh") {
        ask("jars", vec![format!("{bin}/../lib"), format!("{bin}/..")]);
    }
}

/// Whether zkctl would install a server in a directory in which it has never deployed the node.
pub(crate) fn is_new(view: &NodeView) -> bool {
    let was_deployed = view.facts.as_ref().is_ok_and(|facts| facts.node_file.is_some() || facts.retired);
    !view.node.is_foreign() && !was_deployed
}

impl OtherUsers {
    /// Reads the output of `command`.
    pub(crate) fn read(text: &str) -> OtherUsers {
        let mut found = OtherUsers::default();
        for (key, value) in keyed_lines(text) {
            match (key, Vec::from_iter(value.splitn(3, ' ')).as_slice()) {
                ("login", _) => value.clone_into(&mut found.login),
                ("runs_as", _) => value.clone_into(&mut found.runs_as),
                (kind, [by, position, path]) => {
                    found.add(kind, Held { by: (*by).to_owned(), path: (*path).to_owned() }, position);
                }
                _ => {}
            }
        }
        found
    }

    fn add(&mut self, kind: &str, entry: Held, position: &str) {
        let opening = match kind {
            "untrusted_user" => return add_once(&mut self.untrusted_files, entry),
            "link" if position == "configured" => return add_once(&mut self.links_of_installation, entry),
            "link" => return add_once(&mut self.links, entry),
            "unknown_program" => return add_once(&mut self.unknown_programs, entry.path),
            "needs_root" => return add_once(&mut self.needs_root, entry),
            "owner" => Opening::Owner,
            "group" => Opening::Group,
            "everybody" => Opening::Everybody,
            _ => return,
        };
        let position = match position {
            "above" => Position::Above,
            "jars" => Position::Jars,
            _ => Position::Itself,
        };
        add_once(&mut self.weak_spots, WeakSpot { opening, entry, position });
    }
}

fn add_once<T: PartialEq>(all: &mut Vec<T>, new: T) {
    if !all.contains(&new) {
        all.push(new);
    }
}
