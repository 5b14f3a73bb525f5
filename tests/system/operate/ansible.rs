//! `zkctl init --ansible` finds the hosts and logins that Ansible finds. Neither contacts a host.

use std::process::{Command, Stdio};

use harness::command::{Finished, program};
use harness::project::Project;
use serde_json::Value;
use zkctl_ops::inventory::{Become, load};

const INI: &str = r#"; Hosts outside any group come first.
lone.example:2200
[zookeeper:children]
west   # declared below
east

[east]
zk[08:10].example ansible_user=east # a comment
zk-[a:e:2]:2222 note="two words" ansible_become=true
[west]  # a comment
alias ansible_host=192.0.2.7 ansible_port=2022 ansible_ssh_user='old style'
[2001:db8::1]:2201
2001:db8::2
192.0.2.[1:2]
zk09.example:9 ansible_user="'both'"
[zookeeper]
alias ansible_ssh_user=ops

[west:vars]
ansible_user = "west"
ansible_port=2300 # a comment
[east:vars]
ansible_port=2400
ansible_group_priority=5
[zookeeper:vars]
ansible_user=parent
ansible_become=no
[all:vars]
ansible_become=yes
"#;

const YAML: &str = r#"all:
  vars: { ansible_user: everyone, secret: !vault "$ANSIBLE_VAULT;1.1;AES256" }
  hosts:
    lone.example:
  children:
    zookeeper:
      vars: &shared { ansible_port: 2022, ansible_become: yes }
      children:
        b: { hosts: "b[1:2]-[x:y]", vars: { ansible_user: first, ansible_user: second } }
        a:
          children:
            deep: { hosts: { "10.0.0.[8:9]:2200": , b1-x: }, vars: { ansible_port: "2023" } }
      hosts:
        own: { <<: *shared, ansible_host: own.example, ansible_become: false }
b:
  hosts:
    late:
"#;

const FILES: &[(&str, &str)] = &[
    ("ini/hosts", INI),
    ("yaml/hosts.yml", YAML),
    ("dir/1-hosts", "[old]\nzk[1:2] ansible_port=1\n[old:vars]\nansible_user=old\n"),
    ("dir/2-more.yaml", "zookeeper:\n  children:\n    old:\n  hosts:\n    zk3:\n"),
    ("dir/README.md", "Not an inventory.\n"),
    ("dir/group_vars/all.yml", "ansible_user: all\nansible_port: 2\n"),
    ("dir/group_vars/zookeeper/a.yml", "ansible_port: 3\nansible_become: true\n"),
    ("dir/group_vars/zookeeper/b", "ansible_port: 4\n"),
    ("dir/host_vars/zk2.yaml", "ansible_port: 5\nansible_host: two.example\n"),
];

/// Host, user, port, and whether it has sudo.
type Login = (String, Option<String>, Option<u16>, bool);

fn ansible(project: &Project, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).current_dir(&project.path).stdin(Stdio::null());
    command.env("HOME", &project.path).env("LC_ALL", "C.UTF-8").env("ANSIBLE_INVENTORY_UNPARSED_FAILED", "1");
    let output = command.output().unwrap_or_else(|e| panic!("{line}: {e}; run tests/install-deps as root"));
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn login_of(name: &str, vars: &Value) -> Login {
    let text = |key: &str| vars.get(key).map(|value| value.as_str().map_or(value.to_string(), str::to_owned));
    let user = text("ansible_ssh_user").or(text("ansible_user"));
    let sudo = text("ansible_become").is_some_and(|word| word == "true" || word == "yes");
    (
        text("ansible_host").unwrap_or(name.into()),
        user,
        text("ansible_port").map(|port| port.parse().unwrap()),
        sudo,
    )
}

#[test]
fn init_reads_the_hosts_that_ansible_reads() {
    let project = Project::empty("ansible");
    FILES.iter().for_each(|(name, text)| project.write(name, text));
    let init = |source: &str, group: &str| -> Vec<Login> {
        let mut command = project.command(&format!("init c -i new.yaml --ansible {source} --group {group}"));
        // Without Ansible.
        let output = command.env("HOME", &project.path).env("PATH", "/nowhere").output().unwrap();
        assert!(output.status.success(), "{source}: {}", String::from_utf8_lossy(&output.stderr));
        let file = project.path.join("new.yaml");
        let nodes = load(&file).unwrap().ensemble.nodes;
        std::fs::remove_file(file).unwrap();
        nodes
            .into_iter()
            .map(|n| (n.host, n.ssh.user, n.ssh.port, n.ssh.become_root == Become::Sudo))
            .collect()
    };
    for (source, group, count) in
        [("ini/hosts", "all", 12), ("yaml/hosts.yml", "zookeeper", 8), ("dir", "zookeeper", 3)]
    {
        let listed = ansible(&project, &format!("ansible-inventory -i {source} --list"));
        let all: Value = serde_json::from_str(&listed).unwrap();
        let names = ansible(&project, &format!("ansible -i {source} --list-hosts {group}"));
        let login = |name: &str| login_of(name.trim(), &all["_meta"]["hostvars"][name.trim()]);
        let mut expected: Vec<Login> = names.lines().skip(1).map(login).collect();
        assert_eq!(expected.len(), count, "{names}");
        assert_eq!(init(source, group), expected, "{source}");
        // Some versions sort this list.
        project.write("listed", &listed);
        let mut found = init("listed", group);
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{source} as a list");
    }
}

/// The variables of the host `a`, and whether zkctl knows its address and id without Ansible.
const TEMPLATES: &[(&str, bool)] = &[
    ("n: 7, domain: example, ansible_host: 'zk{{ n }}.{{domain}}', myid: '{{ n }}'", true),
    ("net: '{{ prefix }}.2', prefix: 192.0, ansible_host: '{{ net }}.9'", false),
    ("private: false, ansible_host: \"{{ '198.51.100.1' if private else '192.0.2.1' }}\"", false),
    ("base: 10, n: 1, myid: '{{ base + n }}'", false),
    ("admins: [ops], ansible_host: \"{{ 'admin' if admins is defined else 'root' }}\"", false),
    ("myid: 010", false),
    ("n: 0x10, ansible_host: 'zk{{ n }}'", false),
    ("flag: yes, ansible_host: 'zk-{{ flag }}'", false),
    ("ansible_host: \"{{ group_names[0] | default('none') }}\"", false),
    ("ansible_host: \"{{ lookup('env', 'HOME') | basename | length }}.example\"", false),
];

#[test]
#[ignore = "runs Ansible for ten seconds: make soak-installations"]
fn templates_get_ansibles_values_or_are_refused() {
    let project = Project::empty("ansible-templates");
    // Each host has a group of its own too. Its name and position are the defaults.
    let host =
        |(at, (vars, _)): (usize, &(&str, bool))| format!("g{at}: {{ hosts: {{ h{at}: {{ {vars} }} }} }}\n");
    project.write("hosts.yml", &TEMPLATES.iter().enumerate().map(host).collect::<String>());
    project.write(
        "group_vars/all",
        "myid: '{{ 100 + inventory_hostname[1:] | int }}'\nansible_password: '{{ missing }}'\n",
    );
    let message = "msg={{inventory_hostname}}|{{ansible_host}}|{{myid}}|";
    let said = ansible(
        &project,
        &format!("ansible -i hosts.yml all -o -e ansible_password=x --playbook-dir . -m debug -a {message}"),
    );
    let expected = |at: usize| {
        let mut fields = said.split_once(&format!("\"h{at}|")).unwrap().1.split('|');
        (fields.next().unwrap().to_owned(), fields.next().unwrap().to_owned())
    };
    let init = |group: &str, path: &str| {
        let mut command =
            project.command(&format!("init c -i {group}.yaml --ansible hosts.yml --group {group}"));
        let output = command.env("HOME", &project.path).env("PATH", path).output().unwrap();
        let nodes = || load(&project.path.join(format!("{group}.yaml"))).unwrap().ensemble.nodes;
        let found = output
            .status
            .success()
            .then(|| nodes().into_iter().map(|n| (n.host, n.sid.to_string())).collect::<Vec<_>>());
        found.ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (mut found, mut all) =
        (init("all", "/usr/bin:/bin").unwrap(), Vec::from_iter((0..TEMPLATES.len()).map(expected)));
    found.sort();
    all.sort();
    assert_eq!(found, all);
    project.write("group_vars/all", "");
    for (at, (vars, is_known)) in TEMPLATES.iter().enumerate() {
        match init(&format!("g{at}"), "/nowhere") {
            Ok(found) => assert!(*is_known && found == [expected(at)], "{vars}: {found:?}"),
            Err(why) => assert!(!is_known && why.contains("only Ansible can"), "{vars}: {why}"),
        }
    }
}

/// Each row adds a place that Ansible prefers to those before it, or one that it ignores.
#[test]
#[ignore = "runs Ansible for five seconds: make soak-installations"]
fn settings_are_taken_from_where_ansible_takes_them() {
    let project = Project::empty("ansible-config");
    let config = |user: &str| format!("[defaults]\nremote_user = {user}\n");
    project.write("hosts", "zk1\n");
    project.write("etc/ansible/key", "");
    project.write(
        "etc/ansible/ansible.cfg",
        "[defaults]\n# remote_user = root\nRemote_User: system ; a comment\nprivate_key_file = key\nremote_port =\n  2022\n\
         [paramiko_connection]\nremote_user = paramiko\n",
    );
    project.write("work/.keep", "");
    let run = |setup: &str, line: &str| {
        let script = format!(
            "mount -t overlay -o lowerdir=$PWD/etc:/etc etc /etc && export HOME=$PWD LC_ALL=C.UTF-8 && cd work && {setup} && {line}"
        );
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &script]).current_dir(&project.path).stdin(Stdio::null());
        Finished::of(&mut command, line).expect(0).both()
    };
    for (file, setup, user) in [
        (None, "true", "system"),
        (Some(".ansible.cfg"), "true", "home"),
        (Some("work/ansible.cfg"), "true", "project"),
        (None, "chmod o+w .", "home"),
        (Some("named/ansible.cfg"), "export ANSIBLE_CONFIG='~/named'", "named"),
        (None, "export ANSIBLE_REMOTE_USER=variable", "variable"),
    ] {
        file.into_iter().for_each(|file| project.write(file, &config(user)));
        let dump = run(setup, "ansible-config dump --only-changed");
        let of_ansible = |name: &str| {
            dump.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(") = ")?.1.to_owned()))
        };
        run(
            setup,
            &format!(
                "rm -f ../new.yaml && PATH=/nowhere {} init c -i ../new.yaml --ansible ../hosts",
                program()
            ),
        );
        // The key is at that path only where the commands have run.
        let inventory = std::fs::read_to_string(project.path.join("new.yaml")).unwrap();
        project.write("new.yaml", &inventory.replace("/etc/ansible/key", "etc/ansible/key"));
        let ssh = load(&project.path.join("new.yaml")).unwrap().ensemble.nodes.remove(0).ssh;
        assert_eq!(
            (ssh.user.as_deref(), of_ansible("DEFAULT_REMOTE_USER").as_deref()),
            (Some(user), Some(user))
        );
        assert_eq!(ssh.port.map(|port| port.to_string()), of_ansible("DEFAULT_REMOTE_PORT"), "{dump}");
        assert!(
            of_ansible("DEFAULT_PRIVATE_KEY_FILE").is_none_or(|key| inventory.contains(&key)),
            "{inventory}"
        );
    }
}

/// An ansible.cfg, a variable of the environment, and a host's variables.
const SPELLINGS: [(&str, (&str, &str), &str); 4] = [
    (
        "[defaults]\nremote_user = \"deploy\"\n[ssh_connection]\nssh_args = \"-o ControlMaster=auto -o ProxyJump=bastion\"\n",
        ("UNUSED", ""),
        "",
    ),
    (
        "[DEFAULT]\nssh_args = -o ProxyJump=unused\n[defaults]\nprivate_key_file = keys/../${WHERE}/$WHERE\n",
        ("WHERE", "keys"),
        "ansible_user: \"'ops'\"",
    ),
    (
        "[defaults]\nprivate_key_file = {{CWD}}/keys/keys\nremote_user = 'ops' ; a comment\n",
        ("ANSIBLE_SSH_COMMON_ARGS", "'-C -o ProxyJump=gate'"),
        "",
    ),
    (
        "[ssh_connection]\nssh_extra_args = '-C\n  -o ProxyJump=inner'\n",
        ("ANSIBLE_REMOTE_USER", "\"admin\""),
        "",
    ),
];

/// In place of ssh, Ansible runs a script that records its arguments.
#[test]
#[ignore = "runs Ansible for five seconds: make soak-installations"]
fn quotes_and_variables_in_settings_give_the_login_that_ansible_gives_to_ssh() {
    let project = Project::empty("ansible-quotes");
    project.write("keys/keys", "");
    project.write("ssh", "#!/bin/sh\nprintf '%s\\n' \"$@\" >arguments\n");
    let ssh = project.path.join("ssh");
    std::fs::set_permissions(&ssh, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    for (config, (name, value), vars) in SPELLINGS {
        project.write("ansible.cfg", config);
        project.write("hosts.yml", &format!("all: {{ hosts: {{ zk1: {{ {vars} }} }} }}\n"));
        let mut ansible = Command::new("ansible");
        ansible
            .args(["-i", "hosts.yml", "all", "-m", "raw", "-a", "true"])
            .env("ANSIBLE_SSH_EXECUTABLE", &ssh);
        let mut init = project.command("init c -i new.yaml --ansible hosts.yml");
        for command in [&mut ansible, init.env("PATH", "/nowhere")] {
            command.env(name, value).env("HOME", &project.path).env("LC_ALL", "C.UTF-8");
            Finished::of(command.current_dir(&project.path).stdin(Stdio::null()), config).expect(0);
        }
        let arguments = std::fs::read_to_string(project.path.join("arguments")).unwrap();
        let option =
            |key: &str| arguments.lines().find_map(|line| Some(line.strip_prefix(key)?.trim_matches('"')));
        let inventory = std::fs::read_to_string(project.path.join("new.yaml")).unwrap();
        let found = load(&project.path.join("new.yaml")).unwrap().ensemble.nodes.remove(0).ssh;
        std::fs::remove_file(project.path.join("new.yaml")).unwrap();
        assert_eq!(found.user.as_deref(), option("User="), "{config}");
        assert_eq!(found.jump, Vec::from_iter(option("ProxyJump=")), "{config}");
        assert!(option("IdentityFile=").is_none_or(|key| inventory.contains(key)), "{config}: {inventory}");
    }
}
