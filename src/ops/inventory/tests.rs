//! Tables over whole inventories: what they mean, what is refused and where, what edits do.

mod comments;
mod spellings;

use std::path::Path;

use super::locate::SelectedBy;
use super::*;
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

const PROD: &str = include_str!("../../../inventories/prod.yaml");
const LOCAL: &str = include_str!("../../../inventories/local.yaml");

fn read(text: &str) -> Ensemble {
    match parse("inv.yaml", text, Path::new("/work/inventories")) {
        Ok((ensemble, _)) => ensemble,
        Err(problems) => panic!("{problems:#?}"),
    }
}

fn problems(text: &str) -> Vec<String> {
    match parse("inv.yaml", text, Path::new("/work/inventories")) {
        Ok(_) => Vec::new(),
        Err(problems) => problems.iter().map(ToString::to_string).collect(),
    }
}

#[test]
fn prod_is_the_table_of_the_deployment() {
    let ensemble = read(PROD);
    assert_eq!((ensemble.name.as_str(), ensemble.connection), ("prod", Connection::Ssh));
    let nodes = ensemble.nodes.iter();
    let rows: Vec<_> = nodes.map(|n| (n.name.as_str(), n.sid.0, n.address.as_str())).collect();
    let expected = [("zk1", 1, "192.168.10.126"), ("zk2", 2, "192.168.10.127"), ("zk3", 3, "192.168.10.128")];
    assert_eq!(rows, expected);
    for node in &ensemble.nodes {
        assert_eq!((node.client_port, node.quorum_port, node.election_port), (2181, 2182, 2183));
    }
    let zk3 = ensemble.node("zk3").unwrap();
    assert_eq!(
        (zk3.paths.data.as_str(), zk3.paths.zoo_cfg().as_str()),
        ("/data/server/zk3/data", "/data/server/zk3/conf/zoo.cfg")
    );
    assert_eq!((zk3.ssh.user.as_deref(), zk3.ssh.host_keys), (Some("root"), HostKeys::AcceptNew));
}

#[test]
fn local_is_three_servers_beside_the_inventories() {
    let ensemble = read(LOCAL);
    assert_eq!(ensemble.connection, Connection::Local);
    let ports: Vec<u16> = ensemble.nodes.iter().map(|n| n.client_port).collect();
    assert_eq!(ports, [2181, 2281, 2381]);
    assert_eq!(ensemble.nodes[0].paths.dir, "/work/.zkctl/local/zk1");
}

#[test]
fn defaults_are_those_of_the_article() {
    let ensemble = read("cluster: c\nnodes: [{name: a, id: 7, host: h}]");
    let node = &ensemble.nodes[0];
    assert_eq!((node.client_port, node.quorum_port, node.election_port), (2181, 2182, 2183));
    assert_eq!(
        (node.paths.dir.as_str(), node.paths.logs.as_str()),
        ("/data/server/a", "/data/server/a/logs")
    );
    assert_eq!((node.role, node.address.as_str(), node.sid), (Role::Participant, "h", Sid(7)));
}

#[test]
fn nodes_override_what_all_share() {
    let text = "cluster: c\nssh: {user: op, port: 22, become: sudo, jump: bastion}\nconfig: {a: 1, b: 2}\n\
        paths: {base: /srv, txlog: '/nvme/{name}'}\nservice: {manager: systemd, user: zookeeper}\nnodes:\n\
        - name: a\n  id: 1\n  host: alias\n  address: 10.0.0.1\n  ssh: {port: 2222}\n  paths: {data: /ssd/a}\n\
        \x20 config: {b: true, autopurge.purgeInterval: 6}\n- {name: b, id: 2, host: h2, bind: 10.0.0.2}\n\
        - {name: c, id: 3, host: h3, role: observer}\n";
    let ensemble = read(text);
    let a = ensemble.node("a").unwrap();
    assert_eq!(
        (a.ssh.user.as_deref(), a.ssh.port, a.ssh.become_root),
        (Some("op"), Some(2222), Become::Sudo)
    );
    assert_eq!(a.ssh.jump, ["bastion"]);
    assert_eq!(
        (a.paths.data.as_str(), a.paths.txlog.as_str(), a.paths.dir.as_str()),
        ("/ssd/a", "/nvme/a", "/srv/a")
    );
    assert_eq!(a.config["b"], "true");
    assert_eq!((a.config["a"].as_str(), a.config["autopurge.purgeInterval"].as_str()), ("1", "6"));
    assert_eq!(a.service.manager, Manager::Systemd);
    assert_eq!(ensemble.node("b").unwrap().bind.as_deref(), Some("10.0.0.2"));
    assert_eq!(ensemble.voters().count(), 2);
}

#[test]
fn every_problem_comes_at_once_with_its_place() {
    let text = "cluster: my prod\nconection: ssh\nnodes:\n  - { name: zk1, id: 1, host: h1, clientport: 5 }\n  \
        - { name: zk1, id: 300, host: h2 }\n  - { name: zk3, host: -oProxy, role: votre }\n";
    let found = problems(text);
    let all = found.join("\n");
    for part in [
        "inv.yaml:1:10: `my prod` is not a valid name",
        "inv.yaml:2:1: unknown key `conection`",
        "did you mean `connection`?",
        "inv.yaml:4:35: unknown key `clientport`",
        "did you mean `client_port`?",
        "inv.yaml:5:22: `300` is not a valid id",
        "inv.yaml:6:5: this node has no id",
        "inv.yaml:6:24: `-oProxy` is not a valid host",
        "inv.yaml:6:39: `votre` is not known here",
    ] {
        assert!(all.contains(part), "{part} in\n{all}");
    }
    assert_eq!(
        found[1],
        "inv.yaml:2:1: unknown key `conection`\n 2 | conection: ssh\n   | ^^^^^^^^^\n   = did you mean `connection`?"
    );
}

#[test]
fn what_is_used_twice_is_refused() {
    let base = "cluster: c\nnodes:\n- {name: a, id: 1, host: h1}\n- {name: b, id: 2, host: h2}\n";
    for (line, part) in [
        ("- {name: a, id: 3, host: h3}", "inv.yaml:5:10: `a` is also the name"),
        ("- {name: c, id: 2, host: h3}", "inv.yaml:5:17: id 2 is used by an earlier node"),
        ("- {name: c, id: 3, host: h2}", "inv.yaml:5:3: h2:2182 is also an earlier node's quorum address"),
        (
            "- {name: c, id: 3, host: h2, quorum_port: 9}",
            "port 2181 on h2 is the client port of b and the client port",
        ),
        ("- {name: c, id: 3, host: h3, client_port: 2182}", "port 2182 on h3 is the client port of c"),
        (
            "- {name: c, id: 3, host: h2, address: h4, paths: {data: /data/server/b/data/}}",
            "inv.yaml:5:50: /data/server/b/data on h2 is the data directory of b and the data directory of c",
        ),
        (
            "- {name: c, id: 3, host: h2, address: h4, paths: {txlog: /data/server/b/data}}",
            "/data/server/b/data on h2 is the data directory of b and the txlog directory of c",
        ),
        (
            "- {name: c, id: 3, host: h2, address: h4, paths: {logs: /data/server/b/logs}}",
            "/data/server/b/logs on h2 is the logs directory of b and the logs directory of c",
        ),
        (
            "- {name: c, id: 3, host: h3, address: 127.0.0.1}",
            "inv.yaml:5:39: `127.0.0.1` is a loopback address",
        ),
        ("- {name: c, id: 3, host: h3, id: 4}", "inv.yaml:5:30: `id` appears twice, first in line 5"),
        ("- {name: c, id: 3, host: h3, config: {dataDir: /x}}", "`dataDir` is written by zkctl"),
        ("- {name: c, id: 3, host: h3, config: {server.4: x}}", "`server.4` is written by zkctl"),
        ("- {name: c, id: 3, host: h3, config: {a: \"x\\ny\"}}", "cannot contain a line break"),
        ("- {name: c, id: 3, host: h3, paths: {data: rel}}", "`rel` is not absolute"),
        (
            "- {name: c, id: 3, host: h3, paths: {dir: \"/o'brien\"}}",
            "`/o'brien` cannot be a node's directory",
        ),
        ("- {name: c, id: 3, host: h3, ssh: {port: 0}}", "`0` is not a valid port"),
        ("cluster: again", "inv.yaml:5:1: `cluster` appears twice, first in line 1"),
    ] {
        let found = problems(&format!("{base}{line}\n")).join("\n");
        assert!(found.contains(part), "{line}: {part} in\n{found}");
    }
}

#[test]
fn a_repeated_section_is_to_be_merged() {
    let base = "cluster: c\ndefaults: {client_port: 2281}\nnodes:\n- {name: a, id: 1, host: h1}\n";
    for (line, help) in [
        ("defaults: {metrics_port: 7000}", "merge them: move these entries into the `defaults` in line 2"),
        ("nodes: [{name: b, id: 2, host: h2}]", "merge them: move these entries into the `nodes` in line 3"),
        ("cluster: d", "keep one of them"),
    ] {
        let found = problems(&format!("{base}{line}\n")).join("\n");
        assert!(found.contains(help), "{found}");
    }
}

#[test]
fn nobody_or_an_even_number_votes() {
    let text = |roles: &[&str]| {
        let node = |(i, role): (usize, &&str)| {
            format!("- {{name: n{i}, id: {}, host: h{i}, role: {role}}}\n", i + 1)
        };
        format!("cluster: c\nnodes:\n{}", roles.iter().enumerate().map(node).collect::<String>())
    };
    assert!(problems(&text(&["observer"]))[0].contains("no node votes"));
    assert!(problems(&text(&["participant", "observer"]))[0].contains("only one voter"));
    for (roles, warning) in [
        (vec!["participant"; 2], "two voters tolerate no failure"),
        (vec!["participant"; 4], "4 voters tolerate no more failures than 3"),
    ] {
        let (_, warnings) = parse("f", &text(&roles), Path::new("/")).unwrap();
        assert!(warnings[0].to_string().contains(warning), "{warnings:?}");
    }
}

#[test]
fn sudo_is_refused_beside_a_user_s_unit() {
    let text = |scope: &str| {
        format!(
            "cluster: c\nssh: {{become: sudo}}\nservice: {{scope: {scope}}}\nnodes: [{{name: a, id: 1, host: h}}]\n"
        )
    };
    assert_eq!(problems(&text("system")), [""; 0]);
    let found = problems(&text("user"));
    assert!(
        found.len() == 1 && found[0].contains("inv.yaml:2:15") && found[0].contains("with sudo"),
        "{found:?}"
    );
}

#[test]
fn what_is_no_inventory_is_refused() {
    for (text, part) in [
        ("", "this inventory is empty"),
        ("- a\n", "a mapping is expected"),
        ("a: [", "closing bracket is missing"),
        ("a: 1\na: 2\n", "appears twice"),
        ("cluster: c\n", "there are no nodes"),
        ("cluster: c\nnodes: []\n", "there are no nodes"),
        ("cluster: c\nnodes: 5\n", "a list is expected"),
        ("version: 2\ncluster: c\nnodes: [{name: a, id: 1, host: h}]\n", "has an unsupported version"),
    ] {
        let found = problems(text).join("\n");
        assert!(found.contains(part), "{text:?}: {found}");
    }
}

#[test]
fn a_role_is_set_and_nothing_else_changes() {
    let edited = set_role("inv.yaml", PROD, Path::new("/x"), "zk3", Role::Observer).unwrap();
    let line = "  - { name: zk3, id: 3, host: 192.168.10.128, role: observer }";
    assert_eq!(edited, PROD.replace("  - { name: zk3, id: 3, host: 192.168.10.128 }", line));
    let back = set_role("inv.yaml", &edited, Path::new("/x"), "zk3", Role::Participant).unwrap();
    assert_eq!(back, edited.replace("role: observer", "role: participant"));

    let block = "cluster: c # keep\nnodes:\n  # the third\n  - name: a\n    id: 1   # one\n    host: h # two\n    config:\n\
        \x20     x: 1\n  - {name: b, id: 2, host: i}\n  - {name: d, id: 3, host: j}";
    let edited = set_role("f", block, Path::new("/"), "a", Role::Observer).unwrap();
    assert_eq!(edited, block.replace("host: h # two\n", "host: h # two\n    role: observer\n"));
}

#[test]
fn a_jump_host_is_a_host_with_a_user_and_a_port_at_most() {
    let with = |jump: &str| {
        let text = format!("cluster: c\nssh: {{jump: {jump}}}\nnodes: [{{name: a, id: 1, host: h}}]\n");
        parse("f", &text, Path::new("/")).map(|(ensemble, _)| ensemble.nodes[0].ssh.jump.clone())
    };
    assert_eq!(with("['me@b:22', '[::1]:22']").unwrap(), ["me@b:22", "[::1]:22"]);
    for bad in ["'-oProxyCommand=x'", "'a,b'", "'a b'", "'a@-b'", "'@b'"] {
        let problems = with(bad).unwrap_err();
        assert!(problems[0].to_string().contains("is not a valid jump host"), "{bad}: {}", problems[0]);
    }
}

fn observer(name: &str, host: &str) -> NewNode {
    NewNode {
        name: name.into(),
        sid: Sid(4),
        host: host.into(),
        address: None,
        engine: Engine::Zkctl,
        role: Role::Observer,
        ports: [None; 3],
        joined: 7,
    }
}

#[test]
fn a_node_is_added_in_the_list_s_own_style() {
    let new = observer("zk4", "10.0.0.4");
    let add = |text: &str, new: &NewNode| add_node("f", text, Path::new("/"), new).unwrap();
    let item = "{ name: zk4, id: 4, host: 10.0.0.4, role: observer, joined: 7 }";
    assert_eq!(add(PROD, &new), format!("{PROD}  - {item}\n"));
    let block = "nodes:\n- name: a\n  id: 1\n  host: h\n- {name: b, id: 2, host: i}\n# tail\ncluster: c\n";
    assert!(add(block, &new).contains(&format!("host: i}}\n- {item}\n# tail")));
    let two = "cluster: c\nnodes:\n- name: a\n  id: 1\n  host: h\n- name: b\n  id: 2\n  host: i";
    let lines = "- name: zk4\n  id: 4\n  host: 10.0.0.4\n  address: \"::4\"\n  role: observer\n  joined: 7";
    assert_eq!(add(two, &NewNode { address: Some("::4".into()), ..new.clone() }), format!("{two}\n{lines}"));
    let edited = add("cluster: c\nnodes: [{name: a, id: 1, host: h}, {name: b, id: 2, host: i}]\n", &new);
    assert!(edited.contains(&format!("host: i}}, {item}]")), "{edited}");
}

#[test]
fn what_cannot_be_placed_is_said_and_nothing_changes() {
    let text = "cluster: c\nnodes:\n- &a {name: a, id: 1, host: h}\n- {name: b, id: 2, host: i}\n- {name: c, id: 3, host: j}\n";
    let edited = set_role("f", text, Path::new("/"), "a", Role::Observer).unwrap();
    assert!(edited.contains("- &a {name: a, id: 1, host: h, role: observer}"), "{edited}");
    // The new role would be that of b too.
    let text =
        text.replace("host: h}", "host: h, config: &x {a: 1}}").replace("host: i}", "host: i, config: *x}");
    let text =
        text.replace("host: j}", "host: j, role: &r participant}").replace("host: i,", "host: i, role: *r,");
    let error = set_role("f", &text, Path::new("/"), "c", Role::Observer).unwrap_err().to_string();
    assert!(error.contains("change it by hand: `role: observer` for node c"), "{error}");
}

#[test]
fn an_edit_that_would_be_wrong_says_what_is_wrong_with_it() {
    let two = "cluster: c\nnodes:\n- {name: a, id: 1, host: h}\n- {name: b, id: 2, host: i}\n";
    let error = set_role("f", two, Path::new("/"), "a", Role::Observer).unwrap_err().to_string();
    assert!(error.contains("f was not changed") && error.contains("only one voter"), "{error}");
    let new = NewNode { ports: [2181, 2182, 2183].map(Some), ..observer("d", "h") };
    let error = add_node("f", two, Path::new("/"), &new).unwrap_err();
    assert!(matches!(&error, EditError::Wrong { problems, .. } if !problems.is_empty()), "{error}");
    assert!(error.to_string().contains("2181"), "{error}");
}

#[test]
fn files_of_ssh_that_are_not_there_are_said_with_their_places() {
    let with = |ssh: &str| {
        let text = format!("cluster: c\nssh: {{{ssh}}}\nnodes:\n- {{name: a, id: 1, host: h}}\n");
        parse("f", &text, Path::new("/nowhere")).err().unwrap_or_default()
    };
    for key in ["key", "config"] {
        let problems = with(&format!("{key}: ./gone"));
        assert_eq!(problems.len(), 1, "{problems:?}");
        let shown = problems[0].to_string();
        assert_eq!(problems[0].place, Some((2, 9 + key.len())), "{shown}");
        assert!(shown.contains("there is no file /nowhere/./gone"), "{shown}");
    }
    assert_eq!(with("known_hosts: ./gone"), []);
    assert_eq!(with("known_hosts: ./gone, host_keys: strict").len(), 1);
}

#[test]
fn the_schema_has_the_keys_that_are_read() {
    let schema: serde_json::Value = serde_json::from_str(SCHEMA).unwrap();
    let monitoring = parse::MONITORING.map(|(key, ..)| key);
    let defaults: Vec<&str> = parse::PORTS.iter().copied().chain(monitoring).chain(["config"]).collect();
    for (place, keys) in [
        ("", parse::TOP),
        ("/properties/defaults", &defaults),
        ("/properties/nodes/items", parse::NODE),
        ("/definitions/ssh", parse::SSH),
        ("/definitions/paths", parse::PATHS),
        ("/definitions/service", parse::SERVICE),
        ("/definitions/apache", parse::APACHE),
        ("/properties/kerberos", kerberos::KEYS),
        ("/properties/nodes/items/properties/kerberos", kerberos::NODE_KEYS),
        ("/properties/nodes/items/properties/apache", parse::NODE_APACHE),
    ] {
        let properties = schema.pointer(&format!("{place}/properties")).unwrap().as_object().unwrap();
        let mut expected = keys.to_vec();
        expected.sort_unstable();
        let mut found: Vec<&str> = properties.keys().map(String::as_str).collect();
        found.sort_unstable();
        assert_eq!(found, expected, "{place}");
    }
}

#[test]
fn ports_for_monitoring_become_lines_of_zoo_cfg() {
    let text = "cluster: c\ndefaults: {metrics_port: 7000}\nnodes:\n- {name: a, id: 1, host: h}\n\
        - {name: b, id: 2, host: i, metrics_port: 7001, admin_port: 8080}\n";
    let (ensemble, _) = parse("f", text, Path::new("/")).unwrap();
    let line = |node: usize, key: &str| ensemble.nodes[node].config.get(key).map(String::as_str);
    assert_eq!(ensemble.nodes[0].metrics_port(), Some(7000));
    assert_eq!((line(0, "admin.serverPort"), line(1, "admin.serverPort")), (None, Some("8080")));
    assert_eq!(
        (line(1, "metricsProvider.httpPort"), line(1, "admin.enableServer")),
        (Some("7001"), Some("true"))
    );
    let same_host = text.replace("host: i", "host: h, client_port: 1, quorum_port: 2, election_port: 3");
    assert!(parse("f", &same_host, Path::new("/")).is_ok());
    let clash = same_host.replace("metrics_port: 7001", "metrics_port: 7000");
    let problem = parse("f", &clash, Path::new("/")).unwrap_err()[0].to_string();
    assert!(
        problem.contains("port 7000 on h is the metrics port of a and the metrics port of b"),
        "{problem}"
    );
}

#[test]
fn the_inventory_is_found_in_the_documented_order() {
    let dir = crate::base::scratch::dir("locate");
    fs::create_dir_all(dir.join("inventories")).unwrap();
    assert!(locate(&dir, None, None).unwrap_err().0.starts_with("no inventory"));
    fs::write(dir.join("inventories/a.yaml"), "").unwrap();
    assert_eq!(locate(&dir, None, None), Ok(("inventories/a.yaml".into(), SelectedBy::Only)));
    fs::write(dir.join("inventories/b.yml"), "").unwrap();
    let error = locate(&dir, None, None).unwrap_err().0;
    assert!(error.contains("inventories/a.yaml, inventories/b.yml"), "{error}");
    remember(&dir, &dir.join("inventories/b.yml")).unwrap();
    let (path, why) = locate(&dir, None, None).unwrap();
    assert_eq!((path.file_name().unwrap().to_str(), why), (Some("b.yml"), SelectedBy::Current));
    assert_eq!(locate(&dir, None, Some(Path::new("e"))).unwrap().1, SelectedBy::Environment);
    assert_eq!(locate(&dir, Some(Path::new("x")), Some(Path::new("e"))).unwrap().1, SelectedBy::Argument);
    let below = dir.join("scripts/nightly");
    fs::create_dir_all(&below).unwrap();
    let from = |dir: &Path| dir.join(locate(dir, None, None).unwrap().0);
    assert_eq!(from(&below), from(&dir));
    remember(&below, &dir.join("inventories/a.yaml")).unwrap();
    assert!(!below.join(".zkctl").exists(), "one place for the whole project");
    assert_eq!(locate(&dir, None, None).unwrap().0.file_name().unwrap(), "a.yaml");
    fs::remove_file(current_file(&dir)).unwrap();
    let error = locate(&below, None, None).unwrap_err().0;
    assert!(error.contains(&format!("{}/inventories/a.yaml", dir.display())), "{error}");
    remember(&dir, &dir.join("inventories/b.yml")).unwrap();
    fs::remove_file(dir.join("inventories/b.yml")).unwrap();
    assert!(locate(&dir, None, None).unwrap_err().0.contains("which does not exist"));
}

proptest::proptest! {
    #[test]
    fn no_text_panics(text in "(cluster: [a-z]{1,3}\n|nodes:\n|- \\{name: [ab], id: [0-9]{1,2}, host: [a-z.]{0,4}\\}\n|[a-z]{1,5}: [a-z\\[\\]{}\"']{0,5}\n){0,8}") {
        let _ = parse("f", &text, Path::new("/"));
    }
}

/// What `zkctl import` and `zkctl migrate` write.
#[test]
fn nodes_of_apache_are_read_and_exchanged_in_place() {
    let text = "cluster: c # ours\nengine: apache\nservice: {unit: zookeeper}\npaths: {zoo_cfg: /etc/zk/zoo.cfg}\nnodes:\n\
        - {name: a, id: 1, host: h1}\n- name: b\n  id: 2\n  host: h2\n- {name: d, id: 3, host: h3, engine: zkctl}\n";
    let ensemble = read(text);
    let of = |ensemble: &Ensemble| ensemble.nodes.iter().map(|node| node.engine).collect::<Vec<_>>();
    assert_eq!(of(&ensemble), [Engine::Apache, Engine::Apache, Engine::Zkctl]);
    let node = &ensemble.nodes[0];
    assert_eq!(
        (node.unit("c").as_str(), node.paths.zoo_cfg().as_str()),
        ("zookeeper.service", "/etc/zk/zoo.cfg")
    );

    let set = |names: &[&str], engine| set_engine("inv.yaml", text, Path::new("/"), names, engine).unwrap();
    let one = set(&["b"], Engine::Zkctl);
    assert_eq!(one, text.replace("  host: h2\n", "  host: h2\n  engine: zkctl\n"));
    let all = set(&["a", "b", "d"], Engine::Zkctl);
    assert_eq!(all, text.replace("engine: apache", "engine: zkctl"));
    assert_eq!(of(&read(&all)), [Engine::Zkctl; 3]);
    let back = set_engine("inv.yaml", &all, Path::new("/"), &["a", "b", "d"], Engine::Apache).unwrap();
    assert_eq!(of(&read(&back)), [Engine::Apache; 3]);

    // A new node gets the requested engine.
    let new = NewNode { joined: 1, ..observer("e", "h4") };
    let more = add_node("inv.yaml", text, Path::new("/"), &new).unwrap();
    assert_eq!(read(&more).nodes[3].engine, Engine::Zkctl);
    let apache = NewNode { engine: Engine::Apache, ..new.clone() };
    let more = add_node("inv.yaml", text, Path::new("/"), &apache).unwrap();
    assert_eq!(read(&more).nodes[3].engine, Engine::Apache);
    let more = add_node("inv.yaml", &text.replace("engine: apache\n", ""), Path::new("/"), &apache).unwrap();
    assert_eq!(read(&more).nodes[3].engine, Engine::Apache);
    // zkctl installs it there.
    let installed = text.replace("paths: {zoo_cfg: /etc/zk/zoo.cfg}", "apache: {archive: zk.tar.gz}");
    let more = add_node("inv.yaml", &installed, Path::new("/inv"), &apache).unwrap();
    assert_eq!(read(&more).nodes[3].unit("c"), "zkctl-c-e.service");
    let dynamic =
        installed.replace("unit: zookeeper", "user: zookeeper") + "config: {reconfigEnabled: true}\n";
    let unnamed = text.replace("paths: {zoo_cfg: /etc/zk/zoo.cfg}\n", "");
    for (text, part) in [
        (
            dynamic,
            "Apache's server writes into the directory of zoo.cfg, but `zookeeper` may not write there",
        ),
        (unnamed, "a runs Apache ZooKeeper, but the inventory specifies neither a release archive nor"),
    ] {
        assert!(problems(&text)[0].contains(part), "{part}");
    }
}

#[test]
fn only_the_named_nodes_get_the_default_directory_for_their_logs() {
    let text = "cluster: c\npaths: { base: /b, logs: /opt/zk/logs }\nnodes:\n- { name: a, id: 1, host: h1 }\n\
                - { name: b, id: 2, host: h2, paths: { logs: /opt/other/logs } }\n- { name: c, id: 3, host: h3 }\n";
    let logs = |names: &[&str]| {
        let text = reset_logs("inv.yaml", text, Path::new("/"), names).unwrap();
        let nodes = parse("inv.yaml", &text, Path::new("/")).unwrap().0.nodes;
        (
            nodes.iter().map(|node| node.paths.logs.as_str()).collect::<Vec<_>>().join(" "),
            text.contains("logs"),
        )
    };
    assert_eq!(logs(&["a", "b"]), ("/b/a/logs /b/b/logs /opt/zk/logs".into(), true));
    assert_eq!(logs(&["a", "b", "c"]), ("/b/a/logs /b/b/logs /b/c/logs".into(), false));
}

/// What `zkctl migrate --finish` writes.
#[test]
fn an_inventory_forgets_apache() {
    let forget = |text: &str| forget_apache("inv.yaml", text, Path::new("/")).unwrap();
    let text = "cluster: c # ours\nservice:\n  user: zookeeper\n  unit: zookeeper  # Debian's\npaths: {zoo_cfg: /etc/zk/zoo.cfg}\nnodes:\n\
        - {name: a, id: 1, host: h1, paths: {data: /a, zoo_cfg: /etc/a.cfg}, service: {script: /zkServer.sh}}\n\
        - name: b\n  id: 2\n  host: h2\n  paths:\n    zoo_cfg: /etc/b.cfg\n";
    let without = "cluster: c # ours\nservice:\n  user: zookeeper\nnodes:\n- {name: a, id: 1, host: h1, paths: {data: /a}}\n\
        - name: b\n  id: 2\n  host: h2\n";
    assert_eq!(forget(text), without);
    assert_eq!(forget(without), without);

    let set = |text: &str, settings| set_config("inv.yaml", text, Path::new("/"), settings).unwrap();
    let first = set(without, &[("snapCount", "7"), ("tickTime", "9")]);
    assert_eq!(first, without.replace("# ours\n", "# ours\nconfig: { snapCount: \"7\", tickTime: \"9\" }\n"));
    let block = without.replace("nodes:", "config:\n  tickTime: 9 # fast\nnodes:");
    let again = set(&block, &[("snapCount", "7"), ("tickTime", "8")]);
    assert_eq!(again, block.replace("9 # fast\n", "\"8\" # fast\n  snapCount: \"7\"\n"));
}

/// A freshly imported inventory must be editable by `migrate`.
#[test]
fn servers_of_zkctl_do_not_share_the_log_directory_of_apache_s() {
    let text = "cluster: c\nengine: apache\nservice: {script: /zkServer.sh}\npaths: {zoo_cfg: '/etc/{name}.cfg', data: '/d/{name}', logs: /var/log/zookeeper}\n\
        nodes:\n- {name: a, id: 1, host: h}\n- {name: b, id: 2, host: h, client_port: 1, quorum_port: 2, election_port: 3}\n\
        - {name: d, id: 3, host: i}\n";
    let logs = |text: &str| read(text).nodes.into_iter().map(|node| node.paths.logs).collect::<Vec<_>>();
    let all = "/var/log/zookeeper";
    assert_eq!(logs(text), [all; 3]);
    let one = set_engine("inv.yaml", text, Path::new("/"), &["a"], Engine::Zkctl).unwrap();
    assert_eq!(logs(&one), ["/var/log/zookeeper/a", all, all]);
    let back = set_engine("inv.yaml", &one, Path::new("/"), &["a"], Engine::Apache).unwrap();
    assert_eq!(logs(&back), [all; 3]);
    // Apache's servers need more lines for TLS.
    let locked = text.replace("nodes:", "tls: auto\nnodes:");
    set_engine("inv.yaml", &locked, Path::new("/"), &["a"], Engine::Zkctl).unwrap();
}

/// This must not be refused with "there is no key".
#[test]
fn a_key_that_is_elsewhere_is_a_key() {
    read(
        "cluster: c\nconfig: { zkctl.session.key: \"file:k\", zkctl.session.keyFrom: never }\nnodes:\n- {name: a, id: 1, host: h}\n",
    );
}

/// Nodes of one host that listen on addresses of their own may have the same ports.
#[test]
fn a_port_is_taken_at_its_address_only() {
    let text = |second: &str| {
        format!(
            "cluster: c\nnodes:\n- {{name: a, id: 1, host: h, address: 10.0.0.1, bind: 10.0.0.1}}\n\
             - {{name: b, id: 2, host: h, {second}}}\n- {{name: d, id: 3, host: i}}\n"
        )
    };
    assert_eq!(problems(&text("address: 10.0.0.2, bind: 10.0.0.2")), [""; 0]);
    let any = problems(&text("address: 10.0.0.2"));
    assert!(
        any.len() == 1 && any[0].contains("port 2181 on h is the client port of a and the client port of b")
    );
    assert!(!problems(&text("address: a-name, bind: 10.0.0.2")).is_empty());
}

/// The message must point into the inventory, not at a line of a zoo.cfg that does not exist.
#[test]
fn a_setting_that_the_server_refuses_is_named_with_its_line() {
    let text = |shared: &str, own: &str| {
        format!(
            "cluster: c\nconfig:\n  snapCount: 9\n  tickTime: {shared}\nnodes:\n- {{name: a, id: 1, host: h1}}\n\
             - {{name: b, id: 2, host: h2}}\n- {{name: d, id: 3, host: h3, config: {{tickTime: {own}}}}}\n"
        )
    };
    assert_eq!(problems(&text("2000", "3000")), [""; 0]);
    for (text, line) in [(text("soon", "3000"), 4), (text("2000", "soon"), 8)] {
        let found = problems(&text);
        let start = format!("inv.yaml:{line}:");
        let is_named = |text: &String| text.starts_with(&start) && text.contains("tickTime: `soon` is not");
        assert!(found.len() == 1 && found.iter().all(is_named), "{found:#?}");
    }
}

/// The check uses the inventory's default tickTime, not the server's 3000, with which 1500 would be refused.
#[test]
fn settings_are_checked_beside_those_that_every_zoo_cfg_gets() {
    let text = |ms: u32| {
        format!(
            "cluster: c\nconfig: {{ zkctl.leader.silenceMs: {ms} }}\nnodes:\n- {{ name: a, id: 1, host: h }}\n"
        )
    };
    assert_eq!(problems(&text(1500)), [""; 0]);
    assert!(problems(&text(1400))[0].contains("three quarters of tickTime=2000"));
}

/// With its port taken, the second server would not start.
#[test]
fn servers_of_one_host_do_not_share_a_port_for_clients_with_tls() {
    let text = |second: &str| {
        format!(
            "cluster: c\nconfig: {{ ssl.keyStore.location: /k.pem, ssl.trustStore.location: /t.pem, secureClientPort: 2281 }}\n\
             nodes:\n- {{ name: a, id: 1, host: h }}\n- {{ name: b, id: 2, host: h, client_port: 1, quorum_port: 2, election_port: 3{second} }}\n\
             - {{ name: d, id: 3, host: i }}\n"
        )
    };
    let said = problems(&text(""));
    let expected = "port 2281 on h is the secureClientPort of a and the secureClientPort of b";
    assert!(said.len() == 1 && said[0].contains(expected), "{said:?}");
    assert_eq!(problems(&text(", config: { secureClientPort: 4 }")), [""; 0]);
}

#[test]
fn tls_stands_for_lines_of_zoo_cfg() {
    let config = |tls: &str| read(&format!("{PROD}tls: {tls}\n")).nodes[0].config.clone();
    let auto = config("auto");
    assert_eq!(auto["ssl.quorum.keyStore.location"], "/data/server/zk1/conf/tls/node.pem");
    assert_eq!((auto["sslQuorum"].as_str(), auto["client.portUnification"].as_str()), ("true", "true"));
    let required = config("{ clients: required }");
    assert_eq!(required["secureClientPort"], "2181");
    assert!(!required.contains_key("client.portUnification"));
}

#[test]
fn what_is_wrong_with_tls_is_told_where_it_stands() {
    for (tls, expected) in [
        ("maybe", "`maybe` is not known here"),
        ("", "`tls` says nothing"),
        ("{ clients: never }", "`never` is not known here"),
        ("{ authority: BEGIN }", "the CA key must not be in the inventory"),
        ("{ cert: a.pem }", "it is not clear where the certificates come from"),
        ("{ ciphers: all }", "unknown key `ciphers`"),
    ] {
        let said = problems(&format!("{PROD}tls: {tls}\n"));
        assert!(said.len() == 1 && said[0].contains(expected), "{tls}: {said:?}");
    }
    let own = format!("{}tls: auto\n", PROD.replace("  syncLimit: 5", "  sslQuorum: true"));
    let said = problems(&own);
    assert!(said.len() == 1 && said[0].contains("`sslQuorum` is written by zkctl"), "{said:?}");
}

#[test]
fn a_node_inherits_create_user_unless_it_has_its_own() {
    let text = "cluster: c\nservice: {create_user: yes}\nnodes:\n- {name: a, id: 1, host: a}\n\
                - {name: b, id: 2, host: b, service: {create_user: false}}\n";
    let read = |text: &str| of_text(Path::new("f"), text.into(), Path::new("/"));
    let nodes = read(text).unwrap().ensemble.nodes;
    assert_eq!(Vec::from_iter(nodes.iter().map(|node| node.service.creates_user)), [true, false]);
    let refused = read(&text.replace("false", "maybe")).err().unwrap().to_string();
    assert!(refused.contains("`maybe` is not known here"), "{refused}");
}
