//! ssh has the same settings under zkctl as without it. Each case runs with its own /etc/ssh and /root, and without a network.

use std::collections::BTreeSet;
use std::process::Command;

use harness::command::{Finished, require_root_and};
use harness::project::Project;

/// Stands in for ssh, and prints the settings of the master connection instead of opening it.
const SSH: &str = "#!/bin/sh\ncase \" $* \" in *' -M '*) /usr/bin/ssh -G \"$@\" >wrapped 2>/dev/null; exit 255 ;; esac\nexec /usr/bin/ssh \"$@\"\n";
/// What zkctl sets on purpose; docs/operating/ssh.md has the reasons.
const OWN: &str = "batchmode clearallforwardings connecttimeout controlmaster controlpath controlpersist forkafterauthentication \
    loglevel requesttty serveraliveinterval sessiontype stdinnull";
const STRICT: &str = "StrictHostKeyChecking yes\nPort 2222\n";

/// Files, and commands that prepare them. `given` is the inventory's `ssh.config`.
const CASES: &[(&[(&str, &str)], &str)] = &[
    (
        &[
            ("etc/ssh_config", "Include site.conf\n"),
            ("etc/site.conf", STRICT),
            ("root/.ssh/site.conf", "User wrong\n"),
        ],
        "",
    ),
    (
        &[
            (
                "etc/ssh_config",
                "Host other\n  Include none.conf\nHost *\n\tinclude=\"a b\" d/*.conf # comment\r\nUser late\n",
            ),
            ("etc/none.conf", "User wrong\n"),
            ("etc/a b", "Compression yes\n"),
            ("etc/d/2.conf", "Port 1\nMatch final\n  Include last\n"),
            ("etc/d/1.conf", "Include site.conf\n"),
            ("etc/d/.0.conf", "Port 2\n"),
            ("etc/site.conf", STRICT),
            ("etc/last", "HostKeyAlias final\n"),
        ],
        "",
    ),
    (
        &[
            ("etc/ssh_config", "Include /etc/ssh/d/*\n"),
            ("etc/d/[x]", "User u\n"),
            ("etc/d/y", "Include s\n"),
            ("etc/s", STRICT),
        ],
        "",
    ),
    (
        &[("etc/n/1.conf", "Include s\n"), ("etc/s", STRICT)],
        r#"printf '"Include" n/[[:digit:]]**.conf # caf\351\n' >etc/ssh_config"#,
    ),
    (&[("etc/ssh_config", STRICT)], "chown nobody etc/ssh_config"),
    (
        &[
            ("root/.ssh/config", "Include own\n"),
            ("root/.ssh/own", STRICT),
            ("etc/ssh_config", "Port 1\nUser system\n"),
        ],
        "",
    ),
    (&[("given", "Include own\nUser given\n"), ("root/.ssh/own", STRICT)], "chown nobody given"),
    (&[("given", STRICT)], "chmod 666 given"),
];

#[test]
fn ssh_has_the_same_settings_with_and_without_zkctl() {
    require_root_and(&["ssh", "unshare"]);
    for (files, prepare) in CASES {
        let project = Project::empty("ssh-config");
        let (config, flag) =
            if files[0].0 == "given" { ("ssh: { config: given }\n", "-F given") } else { ("", "") };
        project.write(
            "c.yaml",
            &format!("cluster: c\n{config}nodes: [{{ name: a, id: 1, host: zk.invalid }}]\n"),
        );
        project.write("bin/ssh", SSH);
        files.iter().for_each(|(name, text)| project.write(name, text));
        let script = format!(
            "set -e; mkdir -p etc root; chmod -R go-w .; chmod +x bin/ssh; touch zkctl\n{prepare}
            mount --bind \"$0\" zkctl; mount --bind etc /etc/ssh; mount --bind root /root
            ssh -G {flag} zk.invalid >plain; PATH=$PWD/bin:$PATH ./zkctl exec -i c.yaml -- true || true"
        );
        let mut command = Command::new("unshare");
        command.args(["--mount", "--net", "sh", "-c", &script]).arg(harness::paths::zkctl());
        let done = Finished::of(command.current_dir(&project.path).env("HOME", "/root"), prepare).expect(0);
        let settings = |name: &str| -> BTreeSet<String> {
            let text = std::fs::read_to_string(project.path.join(name))
                .unwrap_or_else(|_| panic!("{files:?}: {}", done.both()));
            let is_own = |line: &&str| OWN.split(' ').any(|key| line.split(' ').next() == Some(key));
            text.lines().filter(|line| !is_own(line)).map(str::to_owned).collect()
        };
        let (plain, wrapped) = (settings("plain"), settings("wrapped"));
        assert!(
            plain.contains("stricthostkeychecking true") && plain.contains("port 2222"),
            "{files:?}: {plain:?}"
        );
        assert_eq!(&plain ^ &wrapped, BTreeSet::new(), "{files:?}");
    }
}

/// Stands in for OpenSSH 10.6, which refuses a backslash on its command line. It prints the settings of the master connection, and
/// those that the jump host gets from the same configuration.
const SSH_10_6: &str = r#"#!/bin/sh
case $* in *\\*) echo 'remote username contains invalid characters' >&2; exit 255 ;; esac
case " $* " in *' -M '*) /usr/bin/ssh -G "$@" >host; /usr/bin/ssh -G "$1" "$2" bastion.invalid >jump; exit 255 ;; esac
exec /usr/bin/ssh "$@"
"#;

#[test]
fn the_users_of_a_windows_domain_reach_ssh_in_its_configuration() {
    require_root_and(&["ssh", "unshare"]);
    let project = Project::empty("ssh-users");
    let ssh = r"{ user: 'CORP\anna', jump: 'CORP\bob@bastion.invalid', config: given }";
    project.write(
        "c.yaml",
        &format!("cluster: c\nssh: {ssh}\nnodes: [{{ name: a, id: 1, host: zk.invalid }}]\n"),
    );
    project.write("given", "User wrong\nPort 2222\n");
    project.write("bin/ssh", SSH_10_6);
    let script = r#"chmod +x bin/ssh; PATH=$PWD/bin:$PATH "$0" exec -i c.yaml -- true; grep -E '^(user|port) ' host jump"#;
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", script]).arg(harness::paths::zkctl()).current_dir(&project.path);
    let done = Finished::of(&mut command, script).expect(0);
    assert_eq!(done.stdout, "host:user CORP\\anna\nhost:port 2222\njump:user CORP\\bob\njump:port 2222\n");
}
