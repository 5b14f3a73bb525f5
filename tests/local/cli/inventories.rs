//! Inventories as people save them, through the binary.

use std::fs;
use std::process::Command;

use harness::command::Finished;
use harness::log::Log;
use harness::project::Project;

/// Three local nodes in a list with brackets. `head` is put before them.
fn inventory(project: &Project, head: &str) -> String {
    let node = |(port, n): (u16, u8)| {
        let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
        format!("  {{ name: zk{n}, id: {n}, {ports} }},  # rack {n}\n")
    };
    let nodes: String = project.ports.into_iter().zip(1..).map(node).collect();
    format!("cluster: demo\nconnection: local\nservice: {{ manager: process }}\n{head}\nnodes: [\n{nodes}]\n")
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn remove_keeps_the_encoding_the_line_ends_and_the_other_comments() {
    let project = Project::empty("edit");
    let text = inventory(&project, "paths: { base: run }\nconfig: { preAllocSize: 64 }");
    let without = |text: &str, name: &str| -> String {
        text.split_inclusive('\n').filter(|line| !line.contains(name)).collect()
    };
    let utf16 = |text: &str| -> Vec<u8> {
        format!("\u{feff}{text}").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let gbk = |text: &str| [b"# \xb2\xe2\xca\xd4\n", text.as_bytes()].concat();
    let file = project.path.join("inv.yaml");
    fs::write(&file, utf16(&text)).unwrap();
    project.expect("deploy inv.yaml --yes", 0);
    project.expect("remove zk3 --yes", 0);
    let text = without(&text, "zk3");
    assert_eq!(fs::read(&file).unwrap(), utf16(&text));
    fs::write(&file, gbk(&text)).unwrap();
    project.expect("remove zk2 --yes", 0);
    assert_eq!(fs::read(&file).unwrap(), gbk(&without(&text, "zk2")));

    let said =
        Log::of(|| project.expect("logs -n 1 --since 2000-01-01T01:00:00+01:00", 0)).wait_for("Z zk1 ");
    assert!(said.contains("--since is 2000-01-01T00:00:00Z"), "{said}");
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_directory_named_tilde_is_left_only_when_it_is_moved() {
    let project = Project::empty("tilde");
    let home = project.path.join("home");
    let zkctl =
        |line: &str, code: i32| Finished::of(project.command(line).env("HOME", &home), line).expect(code);
    let write = |base: &str| {
        let text = inventory(&project, &format!("paths: {{ base: {base} }}\nconfig: {{ preAllocSize: 64 }}"));
        let lines = text.split_inclusive('\n').filter(|line| !line.contains("zk2") && !line.contains("zk3"));
        project.write("inv.yaml", &lines.collect::<String>());
    };
    // Where earlier releases put `~/zk`.
    write("./~/zk");
    zkctl("deploy inv.yaml --yes", 0);
    zkctl("shell create /kept tulip", 0);
    write("~/zk");
    zkctl("shell get /kept", 0).says("tulip");
    zkctl("deploy --yes", 1).says("`paths.base`").says("write `base: ./~/zk`").says("--allow-move zk1");
    assert!(!home.join("zk").exists());
    zkctl("stop --yes", 0);
    fs::create_dir_all(home.join("zk")).unwrap();
    fs::rename(project.path.join("~/zk/zk1"), home.join("zk/zk1")).unwrap();
    zkctl("deploy --yes --allow-move zk1", 0);
    zkctl("shell get /kept", 0).says("tulip");
    assert!(!project.path.join("~/zk/zk1").exists());
}

#[test]
fn switches_without_effect_are_warned_of_and_stay() {
    let project = Project::empty("switches");
    project.write("inv.yaml", &inventory(&project, "config: { leaderServes: false, forceSync: false }"));
    for line in ["lint inv.yaml", "render inv.yaml", "deploy inv.yaml --dry-run"] {
        let said = project.expect(line, 0);
        for key in ["leaderServes", "forceSync"] {
            assert!(
                said.contains(&format!("{key}: `false` has no effect: only `no` is recognized")),
                "{said}"
            );
            assert!(!line.starts_with("render") || said.contains(&format!("{key}=false")), "{said}");
        }
    }
}

#[test]
fn init_takes_hosts_as_ssh_does() {
    let project = Project::empty("init-hosts");
    project.expect(
        "init demo --hosts 192.0.2.1:2222,root@192.0.2.2,[2001:db8::3]:22 --user anna@corp.example",
        0,
    );
    let files = project.expect("render", 0);
    let members =
        "server.1=192.0.2.1:2182:2183\nserver.2=192.0.2.2:2182:2183\nserver.3=[2001:db8::3]:2182:2183\n";
    assert!(files.contains(members), "{files}");
}

#[test]
fn init_names_no_node_like_the_host_of_another() {
    let project = Project::empty("init-names");
    project.write(
        "hosts",
        "zk0 ansible_host=192.0.2.1\nzk1 ansible_host=192.0.2.2\nzk2 ansible_host=192.0.2.3\n",
    );
    for (cluster, hosts) in [("typed", "--hosts zk0.test,zk1.test,zk2.test"), ("listed", "--ansible hosts")] {
        project.expect(&format!("init {cluster} {hosts}"), 0);
        let text = fs::read_to_string(project.path.join(format!("inventories/{cluster}.yaml"))).unwrap();
        for node in ["name: zk0, id: 1,", "name: zk1, id: 2,", "name: zk2, id: 3,"] {
            assert!(text.contains(node), "{text}");
        }
    }
}

#[test]
fn a_huge_inventory_is_refused_within_little_memory() {
    let project = Project::empty("huge");
    let list = |item: &str| vec![item; 20_000].join(",");
    project.write("aliases.yaml", &format!("a: &a [{}]\nb: [{}]\n", list("x"), list("*a")));
    let nodes: String = (0..100_000).map(|n| format!("- {{name: n{n}, id: 1, host: h}}\n")).collect();
    project.write("nodes.yaml", &format!("cluster: c\nnodes:\n{nodes}"));
    fs::File::create(project.path.join("sparse.yaml")).unwrap().set_len(1 << 32).unwrap();
    for (file, code) in [("aliases.yaml", 3), ("nodes.yaml", 3), ("sparse.yaml", 2)] {
        let mut command = Command::new("sh");
        command
            .args(["-c", "ulimit -v 2000000; exec \"$0\" lint \"$1\""])
            .arg(harness::paths::zkctl())
            .arg(file);
        let done = Finished::of(command.current_dir(&project.path), file).expect(code);
        assert!(done.says("the limit for an inventory").both().lines().count() < 10);
    }
}

#[test]
fn restore_says_which_instant_it_understood() {
    let project = Project::new("to-time");
    let mut command = project.command("restore none.tar.gz --to-time 2026-12-17T12:00");
    let done = Finished::of(command.env("TZ", "XXX-2"), "restore");
    assert!(done.stderr.contains("--to-time is 2026-12-17T10:00:00.999Z (2026-12-17 12:00:00 +02:00 here)"));
}
