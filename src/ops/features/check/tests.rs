//! Tests the findings that result from given script output.

use super::*;
use crate::hosts::agent::protocol::{HostFacts, NodeFacts, ProcessFacts, TakenPort};
use crate::planner::tests::{converge, goal};

/// Three hosts that address each other by name.
const NAMES: &str = "\
cluster: prod
nodes:
  - { name: zk1, id: 1, host: 10.0.0.1, address: one }
  - { name: zk2, id: 2, host: 10.0.0.2, address: two }
  - { name: zk3, id: 3, host: 10.0.0.3, address: three }
";

/// Output of a healthy host. `$` stands for its number.
const DISKS_OUTPUT: &str = "\
files 1048576
address 127.0.0.1
address 10.0.0.$
address 10.0.0.$
address6 00000000000000000000000000000001
listen 0016 77
holder 77 5 sshd
place zk$ yes xfs 90000000 1000000 7 dir /data
place zk$ yes xfs 90000000 - 7 data /data
place zk$ yes xfs 90000000 1000000 8 txlog /fast disk
sync 8 32768 bytes (33 kB, 32 KiB) copied, 0.0008 s, 41 MB/s
sync 8 32768 bytes (33 kB) copied, 8e-04 s, 41 MB/s
sync 8 32768 bytes (33 kB, 32 KiB) copied, 4 s, 8.2 kB/s
end
";
const NETWORK_OUTPUT: &str = "\
name zk1 10.0.0.1 
name zk2 fe80::2%eth0 10.0.0.2 
name zk3 10.0.0.3 
dial zk1 2182 0 
dial zk2 2182 1 two: line 1: /dev/tcp/two/2182: Connection refused
dial zk3 2182 1 three: line 1: /dev/tcp/three/2182: Connection refused
end
";

struct World {
    goal: Goal,
    views: Vec<NodeView>,
    hosts: Vec<CheckedHost>,
}

impl World {
    /// Healthy hosts, except that `changes` (old, new) are applied to the output of host 2.
    fn new(inventory: &str, changes: &[(&str, &str)]) -> World {
        let goal = goal(inventory);
        let report = |number: usize| {
            let mut said = format!("{DISKS_OUTPUT}{NETWORK_OUTPUT}").replace('$', &number.to_string());
            for (old, new) in changes.iter().filter(|_| number == 2) {
                assert!(said.contains(old), "{old}");
                said = said.replacen(old, new, 1);
            }
            let mut report = HostReport::default();
            read(&mut report, &said);
            report
        };
        let hosts = goal.ensemble.nodes.iter().enumerate();
        let hosts =
            hosts.map(|(i, node)| CheckedHost { nodes: vec![node.clone()], report: Ok(report(i + 1)) });
        let host = HostFacts { arch: "x86_64".into(), systemd: true, ..HostFacts::default() };
        let view = |node: &Node| {
            let facts =
                NodeFacts { name: node.name.clone(), free_bytes: Some(1 << 40), ..NodeFacts::default() };
            NodeView::new(node.clone(), host.clone(), Ok(facts))
        };
        World { hosts: hosts.collect(), views: goal.ensemble.nodes.iter().map(view).collect(), goal }
    }

    /// The findings of the rules, of the planner and of the hosts, most severe first.
    fn findings(&self) -> Vec<Finding> {
        let mut out = Findings {
            goal: &self.goal,
            all: converge(&self.goal, &self.views).verdict,
            blocked: Vec::new(),
        };
        of_hosts(&mut out, &self.views, &self.hosts, &Conditions::default());
        let mut findings = Vec::from_iter(out.all.into_findings());
        findings.sort_by_key(|finding| finding.severity);
        findings
    }

    fn shown(&self) -> Vec<String> {
        let line = |f: Finding| format!("{:?} {}: {} | {}", f.severity, f.nodes.join(","), f.what, f.fix);
        self.findings().into_iter().map(line).collect()
    }
}

/// Each row: text in the output of host 2, its replacement, and the start of the expected finding (empty for none).
const ONE_THING_WRONG: &[(&str, &str, &str)] = &[
    ("files 1048576", "files unlimited", ""),
    (
        "files 1048576",
        "missing flock",
        "Error zk2: there is no `flock`: deploy needs it | install util-linux",
    ),
    ("files 1048576", "missing getent", "Warning zk2: there is no `getent`: names were not checked there"),
    (
        "yes xfs 90000000 1000000 7 dir",
        "no xfs 90000000 1000000 7 dir",
        "Error zk2: nothing can be written to /data, ",
    ),
    (
        "yes xfs 90000000 - 7 data",
        "file xfs 90000000 - 7 data",
        "Error zk2: /data is in the way: it is a file",
    ),
    (
        "xfs 90000000 1000000 8",
        "tmpfs 90000000 1000000 8",
        "Warning zk2: /fast disk is in memory only (tmpfs): a reboot",
    ),
    (
        "xfs 90000000 1000000 8",
        "nfs 90000000 1000000 8",
        "Warning zk2: /fast disk is on another machine (nfs): each",
    ),
    (
        "xfs 90000000 1000000 8",
        "xfs 900000 1000000 8",
        "Warning zk2: only 878 MB are free in /fast disk | make room",
    ),
    (
        "xfs 90000000 1000000 8",
        "xfs 90000000 12 8",
        "Error zk2: only 12 more files can be created in /fast disk",
    ),
    ("0.0008 s,", "0.4 s,", "Warning zk2: a synced write to /fast disk takes 50 ms, and each change"),
    ("end\n", "", "Warning zk2: the host did not answer in time, so some checks were skipped"),
    (
        "name zk3 10.0.0.3 ",
        "name zk3 ",
        "Error zk2: `three`, the address of zk3, cannot be resolved there | add `three` to /etc/hosts there or to DNS (it has \
         10.0.0.3)",
    ),
    (
        "name zk3 10.0.0.3 ",
        "name zk3 127.0.1.1 ",
        "Error zk2: `three`, the address of zk3, resolves to 127.0.1.1 there: that is the host itself | in /etc/hosts there",
    ),
    ("name zk3 10.0.0.3 ", "name zk3 127.0.1.1 10.0.0.3 ", ""),
    (
        "name zk3 10.0.0.3 ",
        "name zk3 10.0.0.7 ",
        "Error zk2: `three`, the address of zk3, resolves to 10.0.0.7 there: its host does not have that address",
    ),
    (
        "name zk2 fe80::2%eth0 10.0.0.2 ",
        "name zk2 127.0.1.1 10.0.0.2 ",
        "Error zk2: `two`, the address of zk2, resolves to 127.0.1.1 there: the server would listen only on its own host, where the other servers cannot reach it | in \
         /etc/hosts there or in DNS, map `two` to the IP address that other hosts use (it has 10.0.0.2)",
    ),
    (
        "dial zk3 2182 1 three: line 1: /dev/tcp/three/2182: Connection refused",
        "dial zk3 2183 124 \ndial zk3 2182 124 ",
        "Error zk3: ports 2182 and 2183 cannot be reached from zk2: no answer | allow TCP connections from 10.0.0.2 to ports 2182 and",
    ),
    (
        "dial zk3 2182 1 three: line 1: /dev/tcp/three/2182: Connection refused",
        "dial zk3 2182 1 three: line 1: /dev/tcp/three/2182: No route to host",
        "Error zk3: port 2182 cannot be reached from zk2: No route to host | allow TCP connections",
    ),
];

#[test]
fn each_thing_that_is_wrong_is_found_once_and_with_its_fix() {
    assert_eq!(World::new(NAMES, &[]).shown(), Vec::<String>::new());
    for (old, new, expected) in ONE_THING_WRONG {
        let found = World::new(NAMES, &[(old, new)]).shown();
        let wanted = usize::from(!expected.is_empty());
        assert!(found.len() == wanted && found.iter().all(|f| f.starts_with(expected)), "{new}: {found:#?}");
        assert!(found.iter().all(|f| !f.ends_with("| ")), "{new}: {found:#?}");
    }
}

#[test]
fn what_a_setting_has_cured_is_no_finding() {
    for (setting, old, new) in [
        ("quorumListenOnAllIPs: true", "name zk2 fe80::2%eth0 10.0.0.2 ", "name zk2 127.0.1.1 "),
        ("quorumListenOnAllIPs: true", "name zk3 10.0.0.3 ", "name zk3 10.0.0.7 "),
        ("forceSync: 'no'", "0.0008 s,", "0.4 s,"),
        // The data and the txn log are elsewhere, or the txn log alone.
        ("", "xfs 90000000 1000000 7 dir", "nfs 900000 1000000 7 dir"),
        ("", "xfs 90000000 - 7 data", "nfs 90000000 - 7 data"),
        // An address translation leads to zk1.
        ("", "name zk1 10.0.0.1 ", "name zk1 10.0.0.7 "),
    ] {
        let found = World::new(&format!("config: {{ {setting} }}\n{NAMES}"), &[(old, new)]).shown();
        assert!(found.is_empty(), "{new}: {found:#?}");
    }
}

/// Each row: what host 2 says, the nodes that the plan starts, whether it founds the ensemble, and whether it is refused.
#[test]
fn a_deploy_is_refused_only_for_what_its_plan_needs() {
    use crate::planner::{Action, Plan, Step};
    for (said, started, initialize, is_refused) in [
        ("missing flock", "zk2", false, true),
        ("missing flock", "zk1", false, false),
        ("condition noexec zk2 dir /my data", "zk2", false, true),
        ("condition no_chcon", "zk2", false, true),
        ("name zk2 127.0.1.1", "zk1 zk2 zk3", true, true),
        ("name zk2 10.0.0.7", "zk2", false, true),
        ("name zk2 10.0.0.7", "zk3", false, false),
        ("dial zk3 2182 124 ", "zk1 zk2 zk3", true, true),
        ("dial zk1 2183 124 ", "zk1 zk2 zk3", true, true),
        // zk1 is not elected, and zk3 opens the election connection.
        ("dial zk1 2182 124 ", "zk1 zk2 zk3", true, false),
        ("dial zk3 2183 124 ", "zk1 zk2 zk3", true, false),
        // No server leads.
        ("dial zk3 2182 124 ", "zk1 zk2 zk3", false, false),
    ] {
        let world = World::new(NAMES, &[("name zk3 10.0.0.3 ", &format!("name zk3 10.0.0.3\n{said}"))]);
        let mut conditions = Conditions::default();
        conditions.read(&world.hosts[1].nodes, said);
        let mut found = Findings::new(&world.goal);
        of_hosts(&mut found, &world.views, &world.hosts, &conditions);
        let steps = vec![Step::new(
            Action::Start(Default::default()),
            started.split(' ').map(str::to_owned).collect(),
        )];
        let plan = Plan { steps, initialize, ..Plan::default() };
        let (fatal, others) = preflight::Needs::of(&world.goal.ensemble, &world.views, &plan).sort(found);
        assert_eq!(
            (fatal.len(), others.len()),
            (usize::from(is_refused), usize::from(!is_refused)),
            "{said} {started}"
        );
    }
}

#[test]
fn a_host_that_does_not_answer_is_one_finding() {
    let mut world = World::new(&format!("ssh: {{ user: me, become: sudo }}\n{NAMES}"), &[]);
    world.hosts[0].report = Err(Trouble::Unreachable("10.0.0.1: no answer within 5 s".into()));
    assert_eq!(
        world.shown(),
        ["Unreachable zk1: no answer within 5 s | when `ssh me@10.0.0.1` works from here, check again"]
    );
    assert_eq!(exit_code(&world.findings()), 4);
    world.hosts[1].report = Err(Trouble::NoCommands("sudo: a password is required (exit code 1)".into()));
    let found = world.shown();
    assert_eq!(found.len(), 2, "{found:#?}");
    assert!(found[0].starts_with("Error zk2: commands cannot run as root: sudo: a password"), "{found:#?}");
    assert!(found[0].contains("`me ALL=(ALL) NOPASSWD: ALL`"), "{found:#?}");
    assert_eq!(exit_code(&world.findings()), 8);
}

#[test]
fn a_domain_user_is_not_advised_on_the_command_line_of_ssh() {
    let mut world = World::new(&format!("ssh: {{ user: 'CORP\\anna' }}\n{NAMES}"), &[]);
    world.hosts[0].report = Err(Trouble::Unreachable("10.0.0.1: no answer within 5 s".into()));
    let fix =
        r"when `ssh 10.0.0.1` works from here (with `User CORP\anna` in your ssh configuration), check again";
    assert_eq!(world.shown(), [format!("Unreachable zk1: no answer within 5 s | {fix}")]);
}

#[test]
fn myid_is_read_as_the_server_reads_it() {
    for text in ["\u{feff}1\r\n", "01", "1\n# zk1\n"] {
        let mut world = World::new(NAMES, &[]);
        world.views[0].facts.as_mut().unwrap().my_id = Some(text.into());
        let found = world.shown();
        assert!(!found.iter().any(|finding| finding.starts_with("Error")), "{text:?}: {found:#?}");
    }
}

#[test]
fn what_deploy_would_refuse_is_found_and_what_hosts_share_is_said_once() {
    let mut world = World::new(NAMES, &[]);
    for (i, host) in world.hosts.iter_mut().enumerate() {
        host.report.as_mut().unwrap().clock_ms = if i == 0 { -999 } else { 4200 };
    }
    let facts = world.views[1].facts.as_mut().unwrap();
    facts.taken_ports = vec![TakenPort { port: 2182, by: Some("process 5 (nc)".into()) }];
    world.views[0].facts.as_mut().unwrap().my_id = Some("7".into());
    let expected = [
        "Error zk1: /data/server/zk1/data/myid holds id 7, but the inventory says 1; a node's id cannot be changed | correct the",
        "Error zk2: port 2182 on 10.0.0.2 is taken by process 5 (nc) | free the port, or give the node another port",
        "Warning zk2,zk3: its clock is 4.2 s ahead of this machine's | synchronise both",
    ];
    let found = world.shown();
    assert!(found.len() == 3 && found.iter().zip(expected).all(|(f, e)| f.starts_with(e)), "{found:#?}");
}

#[test]
fn an_unfinished_restore_is_not_reported_as_another_id() {
    let mut world = World::new(NAMES, &[]);
    world.views[0].facts.as_mut().unwrap().my_id = Some("an unfinished zkctl restore".into());
    let found = world.shown();
    assert!(found.len() == 1 && found[0].contains("a restore was interrupted | run the same"), "{found:#?}");
    let of_node = crate::identity::attributes::other_id(&world.views[0]).unwrap().to_string();
    assert!(of_node.contains("myid marks an unfinished zkctl restore; run the same"), "{of_node}");
}

#[test]
fn limits_and_lingering_count_where_systemd_does_not_see_to_them() {
    let low: &[(&str, &str)] = &[("files 1048576", "files 4096")];
    assert_eq!(World::new(NAMES, low).shown(), Vec::<String>::new());
    let found = World::new(&format!("service: {{ manager: process }}\n{NAMES}"), low).shown();
    assert!(
        found.len() == 1 && found[0].starts_with("Warning zk2: its server may open only 4096"),
        "{found:#?}"
    );

    let of_user = format!("service: {{ scope: user }}\n{NAMES}");
    let mut world = World::new(&of_user, &[("files 1048576", "lingers")]);
    assert_eq!(world.shown(), Vec::<String>::new());
    // Deploy enables lingering, so it is only reported on a deployed node where it has been disabled since.
    world.views[0].facts.as_mut().unwrap().zoo_cfg = Some(String::new());
    world.views[1].facts.as_mut().unwrap().zoo_cfg = Some(String::new());
    let found = world.shown();
    assert!(
        found.len() == 1 && found[0].starts_with("Warning zk1: systemd stops the server when"),
        "{found:#?}"
    );

    let mut world = World::new(&format!("service: {{ manager: systemd }}\n{NAMES}"), &[]);
    world.views[2].host.systemd = false;
    let found = world.shown();
    assert!(found.len() == 1 && found[0].starts_with("Error zk3: service.manager is systemd"), "{found:#?}");
}

#[test]
fn a_refusal_is_a_firewall_only_if_the_server_listens() {
    let mut world = World::new(NAMES, &[("listen 0016 77", "listen 0886 78")]);
    assert_eq!(world.shown(), Vec::<String>::new());
    world.views[1].facts.as_mut().unwrap().process = Some(ProcessFacts::example());
    let found = world.shown();
    let expected =
        "Error zk2: port 2182 cannot be reached from zk1, zk3: refused, although its server listens";
    assert!(found.len() == 1 && found[0].starts_with(expected), "{found:#?}");
}

#[test]
fn a_server_that_listens_on_its_old_address_is_behind_no_firewall() {
    const FIREWALL: &str = "port 2182 cannot be reached from zk1, zk3: refused, although its server listens";
    const OLD_ADDRESS: &str = "its server does not listen on the IP address that other hosts find for `two`";
    // The inventory's address of zk2 is `two`, which resolves to 10.0.0.2.
    for (bound, known_address, expected) in [
        ("0900000A", "10.0.0.9", None),
        ("0900000A", "two", Some(OLD_ADDRESS)),
        ("0200000A", "10.0.0.2", Some(FIREWALL)),
        ("00000000", "10.0.0.9", Some(FIREWALL)),
    ] {
        let mut world = World::new(NAMES, &[("listen 0016 77", "listen 0886 78")]);
        let members = format!("server.2={known_address}:2182:2183\n");
        world.views[1].facts.as_mut().unwrap().process =
            Some(ProcessFacts { members, ..ProcessFacts::example() });
        let mut conditions = Conditions::default();
        conditions.read(&world.hosts[1].nodes, &format!("condition bound {bound}:0886"));
        let mut found = Findings::new(&world.goal);
        network::ports(&mut found, &world.hosts, &world.views, &conditions);
        let found: Vec<String> = found.all.into_findings().map(|finding| finding.what).collect();
        assert_eq!(found, Vec::from_iter(expected), "{bound}, {known_address}");
    }
}
