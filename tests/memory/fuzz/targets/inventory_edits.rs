//! Sequences of edits to an inventory: the result can be read, and each node keeps its own comment.
//!
//! The input is not the text, which `inventory` mutates. Its bytes choose the layout and the edits.

use super::Target;
use std::path::Path;
use zkctl::config::Role;
use zkctl::ids::Sid;
use zkctl_ops::inventory::{self, EditError, Engine, NewNode};
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "inventory_edits", run, sample, memory: (0, 1 << 21), runs: 100 };

const FILE: &str = "x.yaml";
const NODES: u8 = 5;
const EDITS_MAX: usize = 4;

pub(crate) fn run(data: &[u8]) {
    let Some((layout, edits)) = data.split_first() else { return };
    let mut text = written(*layout);
    for (choice, step) in edits.iter().take(EDITS_MAX).zip(1..) {
        text = match edit(&text, *choice, step) {
            Ok(edited) => edited,
            Err(error) => return assert!(error.to_string().contains(FILE), "{error}"),
        };
        let (ensemble, _) =
            inventory::parse(FILE, &text, Path::new("/base")).unwrap_or_else(|e| panic!("{text}\n{e:?}"));
        assert!(text.starts_with("# an ensemble"), "{text}");
        for n in 1..=NODES {
            let (name, comment) = (format!("zk{n}"), format!("# rack {n}"));
            let line = text.lines().find(|line| line.contains(&comment));
            let is_member = ensemble.nodes.iter().any(|node| node.name == name);
            assert_eq!(line.map(|line| line.contains(&name)), is_member.then_some(true), "{name} in\n{text}");
        }
    }
}

fn written(layout: u8) -> String {
    let node = |n: u8| match layout % 4 {
        0 => format!("  - {{name: zk{n}, id: {n}, host: h{n}}} # rack {n}\n"),
        1 => format!("  - name: zk{n} # rack {n}\n    id: {n}\n    host: h{n}\n"),
        2 => format!("- name: \"zk{n}\"   # rack {n}\n  host: 'h{n}'\n  id: {n}\n\n"),
        _ => {
            format!("  {{name: zk{n}, id: {n}, host: h{n}}}{} # rack {n}\n", if n < NODES { "," } else { "" })
        }
    };
    let (open, close) = if layout % 4 == 3 { (" [", "]\n") } else { ("", "") };
    let config =
        ["", "config:\n  tickTime: 2000\n", "config: {tickTime: 2000}\n"][usize::from(layout / 4 % 3)];
    let nodes: String = (1..=NODES).map(node).collect();
    format!("# an ensemble\nversion: 1\ncluster: test\nnodes:{open}\n{nodes}{close}{config}")
}

fn edit(text: &str, choice: u8, step: i64) -> Result<String, EditError> {
    let (base, name) = (Path::new("/base"), format!("zk{}", choice / 6 % NODES + 1));
    let (host, joined) = (format!("new{step}"), 20_261_218_170_000);
    match choice % 6 {
        0 => inventory::remove_node(FILE, text, base, &name),
        1 => inventory::set_role(FILE, text, base, &name, Role::Observer),
        2 => inventory::set_engine(FILE, text, base, &[&name], Engine::Apache),
        3 => inventory::set_config(FILE, text, base, &[("maxClientCnxns", "10")]),
        4 => inventory::set_host(FILE, text, base, &name, (&host, None, [None; 3]), joined),
        _ => {
            let (engine, role) = (Engine::Zkctl, Role::Observer);
            let (name, sid) = (host.clone(), Sid(10 + step));
            let new = NewNode { name, sid, host, address: None, engine, role, ports: [None; 3], joined };
            inventory::add_node(FILE, text, base, &new)
        }
    }
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    (0..=EDITS_MAX).map(|_| prng.below(256) as u8).collect()
}
