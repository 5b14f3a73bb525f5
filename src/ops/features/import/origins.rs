//! Reports what does not fit into an inventory at the place on the hosts that it came from. The inventory itself is never written.

use super::{Found, Imported, ImportedServer};
use crate::base::failure::{Failure, exit};
use crate::inventory::{InventoryProblem, Subject};
use zkctl_proto::config::Properties;

/// The failure for the problems of the inventory `text`.
pub(super) fn failure(imported: &Imported, text: &str, problems: &[InventoryProblem]) -> Failure {
    let mut lines: Vec<String> = Vec::new();
    for problem in problems {
        let origin = origin(imported, &problem.subject(text)).map(|origin| format!("{origin}: "));
        let line = format!("{}{}", origin.unwrap_or_default(), problem.message);
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    Failure::new(exit::INVALID, format!("zkctl cannot operate this ensemble:\n{}", lines.join("\n")))
        .next("change that on the hosts, restart the servers one at a time, and import again")
        .state("nothing was changed or written")
}

/// The host with the file and line, or with the process, that a value of the inventory came from.
fn origin(imported: &Imported, Subject { node, keys }: &Subject) -> Option<String> {
    let member = node.and_then(|at| imported.members.get(at));
    // Every known server has the shared values, and the line of a member whose own server is unknown.
    let own = member.and_then(|found| Some((found, found.server.as_ref().ok()?)));
    let (found, server) = own.or_else(|| imported.servers().next())?;
    let member_line = format!("server.{}", member.unwrap_or(found).member.sid);
    let key = match Vec::from_iter(keys.iter().map(String::as_str))[..] {
        ["config", key] => key,
        ["paths", "data"] | ["paths"] => "dataDir",
        ["paths", "txlog"] => "dataLogDir",
        [.., "client_port"] => "clientPort",
        ["bind"] => "clientPortAddress",
        ["id" | "host" | "address"] | [.., "quorum_port" | "election_port"] => &member_line,
        ["service" | "paths", ..] => return Some(format!("{}: process {}", found.host, server.process.pid)),
        _ => "",
    };
    Some(line_of(found, server, key))
}

fn line_of(found: &Found, server: &ImportedServer, key: &str) -> String {
    let zoo_cfg = server.process.zoo_cfg.as_deref().unwrap_or_default();
    let lines = Properties::parse("", zoo_cfg).unwrap_or_default();
    let line = lines.get(key).map(|entry| format!(":{}: {key}", entry.line));
    format!("{}: {}{}", found.host, server.zoo_cfg, line.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::inventory_text::inventory_text;
    use super::super::tests::{THREE, apache, host};
    use super::super::{Login, assemble};
    use super::*;
    use crate::inventory::parse;

    #[test]
    fn a_problem_is_shown_at_its_line_on_the_host() {
        let second = "10.0.0.2: /data/server/zk2/conf/zoo.cfg";
        for (more, expected) in [
            (
                "dataLogDir=/logs/${USER}\n",
                format!("{second}:10: dataLogDir: `/logs/${{USER}}` is not a valid path"),
            ),
            ("max\\ clients=5\n", format!("{second}:10: max clients: this key is not valid")),
        ] {
            let asked = [
                host(1, "a", vec![apache(1, THREE)]),
                host(2, "b", vec![apache(2, &format!("{THREE}{more}"))]),
            ];
            let (imported, _) = assemble(&asked, None).unwrap();
            let text = inventory_text(&imported, "prod", "prod.yaml", &Login::default(), &Default::default());
            let problems = parse("prod.yaml", &text, Path::new("/")).unwrap_err();
            let said = &failure(&imported, &text, &problems).what;
            assert!(said.contains(&expected) && !said.contains("prod.yaml"), "{said}");
        }
    }
}
