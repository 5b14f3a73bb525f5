//! Tests what is refused or left out. `tests/system/operate/ansible.rs` compares what is read with `ansible-inventory`.

use super::*;

fn read(name: &str, text: &[u8]) -> Result<Group, String> {
    let place = crate::base::scratch::dir("ansible");
    std::fs::write(place.join(name), text).unwrap();
    let read = read_group(&place.join(name), None, &place, None);
    read.map_err(|why| why.replace(&format!("{}/", place.display()), ""))
}

#[test]
fn a_fault_is_named_with_its_place_and_without_the_secrets_of_its_line() {
    for (text, expected) in [
        ("[zookeeper]\na ansible_password=hunter2 x\n", "hosts:2: a host is followed by `KEY=VALUE`"),
        ("[zookeeper]\na ansible_password='hunter2\n", "hosts:2: a quote is not closed"),
        ("[zookeeper:var]\n", "hosts:1: a section is"),
        ("[zookeeper]\na\n[zokeeper:vars]\nx=1\n", "hosts:3: this group has no section"),
        ("[zookeeper:children]\nzk\n", "hosts:2: this group has no section"),
        ("[zookeeper]\nzk[1-3]\n", "hosts:2: a range must have a form"),
        ("[zookeeper]\nzk[1:99999999999][1:9]\n", "hosts:2: a pattern expands to more than"),
        ("[zookeeper]\nzk[1:300]\n", "hosts: the group `zookeeper` has 300 hosts"),
        ("[zookeper]\na\n", "hosts: there is no group `zookeeper`; did you mean zookeper? --group takes"),
        ("", "hosts: the group `all` has no hosts"),
        ("[zookeeper]\na\n[x:children]\nzookeeper\n[zookeeper:children]\nx\n", "the Ansible group `"),
        (
            "a ansible_user='{{ lookup(\"env\", \"USER\") }}'\n",
            "hosts: host a: `ansible_user` is encrypted, or only",
        ),
        ("a ansible_host='{{ ansible_host }}'\n", "hosts: host a: `ansible_host` is encrypted, or only"),
        ("a ansible_host='-oProxyCommand=x'\n", "hosts: host a: its name, `ansible_host` or"),
        ("a ansible_port=ssh\n", "hosts: host a: `ansible_port` is not a port number"),
        ("a ansible_connection=winrm\n", "hosts: host a: its `ansible_connection` is not ssh"),
        ("a myid=one\n", "hosts: host a: its server id is not a valid number"),
        ("a myid=1_0\n", "hosts: host a: `myid` is encrypted, or only Ansible can evaluate it"),
        ("a myid=1\nb\n", "hosts: only some hosts have a server id"),
        (
            "all:\n  hosts:\n    a: { ansible_user: !vault hunter2 }\n",
            "hosts: host a: `ansible_user` is encrypted",
        ),
        ("all:\n  hosts:\n\ta:\n", "hosts:3: "),
        ("plugin: aws_ec2\n", "hosts: it configures an inventory plugin; save the output"),
        ("cluster: prod\nnodes: []\n", "hosts: `cluster` is not an Ansible group"),
        ("---\n- hosts: all\n", "hosts: it is not an Ansible inventory"),
        ("$ANSIBLE_VAULT;1.1;AES256\n00\n", "hosts is encrypted or a program"),
    ] {
        let why = read("hosts", text.as_bytes()).unwrap_err();
        assert!(why.starts_with(expected) && !why.contains("hunter2"), "{text}: {why}");
    }
}

#[test]
fn any_editor_s_file_is_read() {
    for (name, text) in
        [("hosts", "# é\n[zookeeper]\nzk[1:2]\n"), ("a.yml", "zookeeper:\n  hosts:\n    zk[1:2]:\n")]
    {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.trim_end().as_bytes(), windows.as_bytes(), &wide] {
            assert_eq!(read(name, bytes).unwrap().hosts, ["zk1", "zk2"]);
        }
    }
}

#[test]
fn jump_hosts_and_templates_are_taken_and_the_rest_is_told() {
    for (vars, jump, warning) in [
        ("ansible_ssh_common_args='-o ProxyJump=me@gate:2222,inner'", "me@gate:2222 inner", ""),
        ("ansible_ssh_common_args='-o ProxyJump=first -o ProxyJump=second'", "first", ""),
        ("ansible_ssh_common_args='-J first'\nansible_ssh_extra_args='-o ProxyJump=second'", "first", ""),
        ("ansible_ssh_common_args='-o ProxyJump=none -o ProxyJump=second'", "", ""),
        ("ansible_ssh_extra_args=-C -Jgate -o ControlMaster=auto", "gate", ""),
        (
            "ansible_ssh_common_args='-o ProxyCommand=\"ssh -W %h:%p -q {{ gate }}\"'\ngate=me@{{ inventory_hostname }}-gate",
            "me@a-gate",
            "",
        ),
        ("ansible_ssh_common_args='-o ProxyCommand=\"nc -x socks %h %p\"'", "", "only jump hosts are copied"),
        (
            "ansible_ssh_common_args='-o StrictHostKeyChecking=no -J gate'",
            "gate",
            "only jump hosts are copied",
        ),
        ("ansible_ssh_common_args='-o StrictHostKeyChecking=yes'", "", "`ssh.host_keys: strict`"),
        ("ansible_become_pass=hunter2", "", "passwords were not copied"),
        ("ansible_become=yes\nansible_become_method=su", "", "is not sudo"),
        ("ansible_ssh_private_key_file=keys/none", "", "there is no key file"),
    ] {
        let group = read("hosts", format!("a\n[all:vars]\n{vars}\n").as_bytes()).unwrap();
        let said = group.warnings.join("\n");
        assert_eq!((group.logins[0].jump.join(" ").as_str(), group.logins[0].sudo), (jump, false), "{vars}");
        assert!(said.contains(warning) && said.is_empty() == warning.is_empty(), "{vars}: {said}");
    }
}

#[test]
fn quotes_around_a_setting_are_removed() {
    let place = crate::base::scratch::dir("ansible-quotes");
    let config =
        "[defaults]\nremote_user = \"deploy\"\n[ssh_connection]\nssh_args = '-C -o ProxyJump=gate'\n";
    std::fs::write(place.join("ansible.cfg"), config).unwrap();
    std::fs::write(place.join("hosts"), "zk1\n").unwrap();
    let login = read_group(&place.join("hosts"), None, &place, None).unwrap().logins.remove(0);
    assert_eq!((login.user.as_deref(), login.jump), (Some("deploy"), vec!["gate".to_owned()]));
}
