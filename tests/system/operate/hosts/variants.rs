//! Hosts, accounts and ssh clients as users have them: one table, with a fresh host and a real sshd for each row.
//!
//! To add a variant, add a row to `VARIANTS`. `VARIANT=text` runs only the rows whose name contains the text.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::operate::hosts::HOSTS;
use crate::rigs::load::Operator as _;
use crate::rigs::ssh_hosts::SshHosts;
use Step::{Client, Host, NewHostKey, Peer, Run, Ssh, Typed};
use harness::command::must;

/// The host is zk1, with the account `deploy`. Each field is what differs from `PLAIN`.
struct Variant {
    name: &'static str,
    /// With 2 there is also the host zk2, which is like zk1.
    hosts: usize,
    /// Lines of sshd_config.
    sshd: &'static str,
    /// The login shell of `deploy`.
    shell: &'static str,
    sudoers: &'static str,
    /// Whether sudo-rs lacks a setting of `sudoers`. The row is left out where that is the sudo.
    needs_original_sudo: bool,
    /// Keys of the inventory's `ssh`, besides the user.
    ssh: &'static str,
    /// Further keys of the node.
    node: &'static str,
    /// Further lines of the inventory.
    inventory: &'static str,
    steps: &'static [Step],
}

enum Step {
    /// A script that root runs on the host. It must succeed.
    Host(&'static str),
    /// The same on zk2.
    Peer(&'static str),
    /// Replaces the operator's ~/.ssh/config.
    Client(&'static str),
    /// Replaces `Variant::ssh`.
    Ssh(&'static str),
    /// The host gets another key, and may lose its files and accounts.
    NewHostKey,
    /// A line of sh that the operator runs without a terminal, its exit code, and texts in its output. A text that begins
    /// with `!` must be absent.
    Run(&'static str, i32, &'static [&'static str]),
    /// The same at a terminal, with prompts and their answers. Another prompt would wait, and fail the row.
    Typed(&'static str, &'static [(&'static str, &'static str)], i32, &'static [&'static str]),
}

const PLAIN: Variant = Variant {
    name: "",
    hosts: 1,
    sshd: "",
    shell: "/bin/sh",
    sudoers: "",
    needs_original_sudo: false,
    ssh: "",
    node: "",
    inventory: "",
    steps: &[],
};

/// The password of `deploy`, for ssh and sudo.
const PASSWORD: &str = r#"it's "$ecret" \n é"#;
const WITH_PASSWORD: &str = "deploy ALL=(ALL) ALL";
const SUDO_PROMPT: &str = "sudo password for deploy@";
/// Texts that the rows expect of sudo, and those that they expect of sudo-rs instead.
const SUDO_RS_TEXTS: [(&str, &str); 3] = [
    ("a password is required", "interactive authentication is required"),
    ("deploy is not in the sudoers file", "I'm afraid I can't do that"),
    ("not allowed to execute commands of zkctl", "I'm afraid I can't do that"),
];

const DEPLOY: Step = Run("zkctl deploy --yes", 0, &["healthy: 1 of 1 voters serve", "!NOISE"]);
const WORKS: Step = Run("zkctl exec -- id -un", 0, &["zk1: deploy\n", "!warning"]);
/// Arguments that shells read differently arrive as they are, and nothing else is printed.
const EXACT: Step = Run(
    r#"zkctl exec -o json -- sh -c 'printf "[%s]" "$@"; printf e >&2' - 'a b!c' "$(printf '1\n2')" '\\' "'" '$x*'"#,
    0,
    &[r#""stdout":"[a b!c][1\n2][\\\\]['][$x*]""#, r#""stderr":"e""#],
);
/// Start-up files of every shell print on both streams: no line end, no UTF-8, and what the agent's answers begin with.
const NOISY: Step = Host(
    r#"cd /data/home && mkdir -p .config/fish .local/share/fish/generated_completions &&
    printf 'agent NOISE\nzkctl: locked\n\377\033[1mNOISE' >noise && head -c 200000 /dev/zero >>noise &&
    for file in .bashrc .cshrc .zshenv .config/fish/config.fish; do
      echo 'cat /data/home/noise; sh -c "cat /data/home/noise >&2"' >$file
    done && echo 'trap "echo NOISE" EXIT' | tee -a .bashrc >>.zshenv && chown -R deploy ."#,
);
const RESTORES: Step = Run(
    "zkctl shell create /kept && zkctl backup --to backups && zkctl restore backups/* --confirm one && zkctl shell ls /",
    0,
    &["[kept, zookeeper]", "!NOISE"],
);

const STRICT: Step = Client("Host *\n  StrictHostKeyChecking yes\n");
/// ssh's own default.
const ASKS: Step = Client("StrictHostKeyChecking ask\n");
const KEY_PROMPT: &str = "continue connecting (yes/no";
const UNKNOWN: Step = Run("zkctl exec -- true", 4, &["its host key is not known"]);
const CHANGED: Step = Run("zkctl exec -- echo reached", 4, &["its host key has CHANGED", "!reached"]);
const LOCK_KEY: Step = Run("ssh-keygen -q -p -a 1 -N 'open sesame' -f ssh/id_ed25519", 0, &[]);
/// Two more nodes whose names lead to the same host, so that there are three logins.
const THREE_LOGINS: &str = "  - { name: zk2, id: 2, host: two }\n  - { name: zk3, id: 3, host: three }\n";
const ALIASES: Step = Client("Host two three\n  HostName 192.168.10.126\n");
const ALL_THREE: &[&str] = &["zk1: deploy", "zk2: deploy", "zk3: deploy", "!sesame", "!ecret"];

/// Stands in for the client of OpenSSH 7.4, which has neither `accept-new` nor `SSH_ASKPASS_REQUIRE`.
const OLD_CLIENT: Step = Run(
    r#"cat >old <<END && chmod +x old && mv old bin/ssh
#!/bin/sh
for word; do
  case \$word in */config) text=\$(cat "\$word") ;; *) text=\$word ;; esac
  case \$text in *accept-new*) echo 'command-line line 0: unsupported option "accept-new".' >&2; exit 255 ;; esac
done
unset SSH_ASKPASS_REQUIRE
exec $(command -v ssh) "\$@"
END"#,
    0,
    &[],
);

const SUDOER: Variant = Variant { sudoers: "deploy ALL=(ALL) NOPASSWD: ALL", ssh: "become: sudo", ..PLAIN };
const READY: Step = Run("zkctl check", 0, &["ready: ", "!error"]);
/// Both commands refuse with the same words, and nothing is written.
const REFUSED: &str = r#"zkctl check -o json >checked; [ $? = 8 ] || exit 99
zkctl deploy --yes >refused 2>&1; code=$?; cat refused
python3 -c '
import json
errors = [f for f in json.load(open("checked"))["findings"] if f["severity"] == "error"]
said = open("refused").read()
assert "nothing was changed" in said and all(f["what"].split(": ")[0] in said and f["fix"] in said for f in errors), errors' && exit $code"#;
/// Gives the host an /etc of its own, in which useradd can rename files.
const OWN_ETC: Step = Host(
    "mkdir /run/etc /run/work && cp -p /etc/passwd /etc/group /etc/shadow /etc/sudoers /run/etc &&
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc",
);
/// A JAAS file that the server can read only through a supplementary group, once it is in `keys`.
const JAAS_FILE: Step = Host(
    r#"groupadd keys && useradd -r zoo && cd /data && install -m 640 -g keys /dev/null jaas &&
    echo 'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_a="b"; };' >jaas"#,
);
const WITH_JAAS_FILE: &str =
    "service: { user: zoo }\nconfig: { java.security.auth.login.config: /data/jaas }\n";
const SECOND_BY_NAME: &str = "  - { name: zk2, id: 2, host: 192.168.10.127, address: two }\n";
const SECOND: &str = "  - { name: zk2, id: 2, host: 192.168.10.127 }\n";

/// Stand-ins for RHEL 7: the options of util-linux 2.23, SELinux's tools, and a systemd 219 that starts a binary only if it and
/// the link to it have a label, and makes /home read-only but for `ReadWriteDirectories=`.
const RHEL_7: Step = Host(
    r#"mount -t tmpfs bin /usr/local/bin && mount -t tmpfs -o mode=755 home /home && mkdir -p /run/systemd/system && cd /usr/local/bin
tool() { { echo '#!/bin/bash'; cat; } >"$1"; chmod 755 "$1"; }
tool setpriv <<'END'
case "$*" in *--init-groups*) echo "setpriv: unrecognized option '--init-groups'" >&2; exit 1 ;; esac
exec /usr/bin/setpriv "$@"
END
tool getenforce <<<'echo Enforcing'
tool semanage <<<'echo "$*" >>/run/rules'
tool chcon <<<'[ "$1" != -R ] || shift; [ "$1 $2 $3" = "-h -t bin_t" ] && find "${@:4}" >>/run/labelled'
tool stat <<'END'
[ "$2" = %C ] || exec /usr/bin/stat "$@"
if grep -qxF "$3" /run/labelled; then echo system_u:object_r:bin_t:s0; else echo system_u:object_r:default_t:s0; fi
END
tool systemctl <<'END'
unit=/etc/systemd/system/$2
value() { cat "$unit" "$unit".d/*.conf 2>/dev/null | sed -n "s/^$1=//p" | tail -n 1; }
case $1 in
  --version) printf 'systemd 219\n+PAM +AUDIT +SELINUX\n' ;;
  is-enabled) echo enabled ;;
  is-active) echo unknown; exit 3 ;;
  stop) kill "$(cat /run/main.pid)" ;;
  start)
    set -- $(value ExecStart)
    grep -qxF "${1%/*}" /run/labelled && grep -qxF "$(readlink -f "$1")" /run/labelled || { echo 203/EXEC >&2; exit 1; }
    [[ $(value ReadWriteDirectories) = *"$(value WorkingDirectory)/data"* ]] || { echo 'Read-only file system' >&2; exit 1; }
    [ "$(value NoNewPrivileges) $(value ProtectSystem)" = 'no full' ] || exit 1
    setsid /usr/bin/setpriv --reuid "$(value User)" --regid "$(value User)" --init-groups "$@" </dev/null &>/dev/null &
    echo $! >/run/main.pid ;;
esac
END"#,
);

const VARIANTS: &[Variant] = &[
    Variant {
        name: "ready: noexec, a broken link, and an address or a port that the server cannot have",
        steps: &[
            Host("mount -o remount,noexec /data"),
            Run(REFUSED, 8, &["/data is mounted noexec"]),
            Host("mount -o remount,exec /data && ln -s /nowhere /data/disk"),
            Run(
                "sed -i 's|126, |126, bind: 192.168.10.9, quorum_port: 888, paths: { logs: /data/disk/logs }|' inventories/*",
                0,
                &[],
            ),
            Run(
                REFUSED,
                8,
                &[
                    "/data/disk is in the way",
                    "192.168.10.9 is the `bind` address of zk1",
                    "only root may open port 888",
                ],
            ),
            Host("[ ! -e /data/server ] && mkdir /data/disk2 && mount -t tmpfs -o noexec disk /data/disk2"),
            Ssh(""),
            Run("sed -i 's|126, |126, paths: { data: /data/disk2/data }|' inventories/*", 0, &[]),
            READY,
            DEPLOY,
            Run("zkctl stop --yes", 0, &[]),
            Host("rm -r /data/disk2/data /data/server"),
            Run("zkctl check", 8, &["an empty ensemble would be created"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "ready: files are tried as the service's user, with its groups",
        inventory: WITH_JAAS_FILE,
        steps: &[
            OWN_ETC,
            JAAS_FILE,
            Run(REFUSED, 8, &["/data/jaas on 192.168.10.126", "is not readable by its server"]),
            Host(
                "usermod -aG keys zoo && mkdir -m 750 /data/server && mkdir /data/log && touch /data/log/syslog",
            ),
            Run("sed -i 's|base: /data/server|&, logs: /data/log|' inventories/*", 0, &[]),
            Run(REFUSED, 8, &["`zoo` may not enter /data/server,", "`zoo` may not write to /data/log."]),
            Host("chgrp keys /data/server && rm /data/log/syslog && printf %064d 7 >/data/key"),
            Run("sed -i 's|^config: {|& zkctl.session.keyFile: /data/key,|' inventories/*", 0, &[]),
            Run("zkctl check", 8, &["can be read or written by other users"]),
            Host("cd /data && chown zoo key && chmod 600 key && cp jaas good && echo 'Server {' >jaas"),
            Run("zkctl check", 8, &["could not use its JAAS file"]),
            Host("cat /data/good >/data/jaas"),
            READY,
            DEPLOY,
        ],
        ..SUDOER
    },
    Variant {
        name: "ready: a host's own name is 127.0.1.1, until a setting cures that",
        hosts: 2,
        inventory: SECOND_BY_NAME,
        steps: &[
            Host("echo '192.168.10.127 two' >/run/hosts && mount --bind /run/hosts /etc/hosts"),
            Peer("echo '127.0.1.1 two' >/run/hosts && mount --bind /run/hosts /etc/hosts"),
            Run(
                REFUSED,
                8,
                &["`two`, the address of zk2, resolves to 127.0.1.1 there", "quorumListenOnAllIPs"],
            ),
            Run("echo 'config: { quorumListenOnAllIPs: true }' >>inventories/one.yaml", 0, &[]),
            READY,
            Run("zkctl deploy --yes", 0, &["healthy: 2 of 2 voters serve", "!127.0.1.1"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "ready: firewalld closes ports that a deploy needs, and one that it does not",
        hosts: 2,
        inventory: SECOND,
        steps: &[
            Peer(
                "mount -t tmpfs bin /usr/local/bin && ln -s /bin/true /usr/local/bin/firewall-cmd &&
                echo 0 >/proc/sys/net/ipv4/icmp_ratemask &&
                iptables -w -A INPUT -p tcp --dport 2182:2183 -j REJECT --reject-with icmp-host-prohibited",
            ),
            Run(
                REFUSED,
                8,
                &[
                    "`firewall-cmd --permanent --add-port=2182/tcp --add-port=2183/tcp && firewall-cmd --reload`",
                ],
            ),
            // The server with the higher id opens the election connection.
            Peer("iptables -w -I INPUT -p tcp --dport 2182 -j ACCEPT"),
            Run(
                "zkctl deploy --yes",
                0,
                &["warning: zk2: port 2183 cannot be reached from zk1", "healthy: 2 of 2"],
            ),
        ],
        ..PLAIN
    },
    Variant {
        name: "ready: BusyBox",
        sshd: "SetEnv PATH=/run/busybox",
        inventory: "service: { user: daemon }\n",
        steps: &[
            Host(
                "mkdir /run/busybox && busybox --install -s /run/busybox && ln -s /usr/bin/sudo /run/busybox",
            ),
            Run(REFUSED, 8, &["there is no `flock`"]),
            Host("ln -s /usr/bin/flock /run/busybox"),
            Run("zkctl check", 0, &["ready: ", "!clock", "!getent", "!bash"]),
            DEPLOY,
            RESTORES,
        ],
        ..SUDOER
    },
    Variant {
        name: "ready: RHEL 7, with stand-ins",
        inventory: WITH_JAAS_FILE,
        steps: &[
            OWN_ETC,
            JAAS_FILE,
            RHEL_7,
            Run("sed -i 's|/data/server|/home/server|' inventories/*", 0, &[]),
            Run(REFUSED, 8, &["is not readable by its server"]),
            Host("usermod -aG keys zoo"),
            // The base is a link to a link, and the txn log's directory is a third.
            Host(
                "cd /home && mkdir -p real/zk1 txlog && chown zoo txlog && ln -s /home/real 'a b' && ln -s 'a b' server &&
                ln -s ../../txlog real/zk1/txlog",
            ),
            Run(
                "zkctl check",
                0,
                &["-t bin_t /home/server`", "`chcon -h -t bin_t '/home/a b'`", "-t bin_t /home/real/zk1/txlog`"],
            ),
            Host("/usr/local/bin/chcon -h -t bin_t /home/server '/home/a b' /home/real/zk1/txlog"),
            Run("zkctl check", 0, &["ready: ", "!SELinux"]),
            Host("cd /home && rm -r server 'a b' real txlog /run/labelled"),
            READY,
            DEPLOY,
            // As after `restorecon` on a host without semanage.
            Host(": >/run/labelled"),
            Run("zkctl restart --yes && zkctl destroy --confirm one", 0, &["healthy: 1 of 1"]),
            Host(
                "! ls /etc/systemd/system | grep zkctl && rule='/home/server/zk1/(bin|releases)(/.*)?' &&
                printf '%s\n' \"fcontext -a -t bin_t $rule\" \"fcontext -d $rule\" | diff - /run/rules >&2",
            ),
        ],
        ..SUDOER
    },
    Variant {
        name: "ready: init at a terminal, from Ansible, with a user that deploy creates and a session key",
        steps: &[
            OWN_ETC,
            Host("sed -i /^zookeeper:/d /etc/passwd /etc/shadow"),
            Run(
                "rm inventories/* && echo 'a ansible_host=192.168.10.126 ansible_user=deploy ansible_become=yes' >hosts",
                0,
                &[],
            ),
            Typed(
                "zkctl init prod --ansible hosts",
                &[("as the user zookeeper", ""), ("Encrypt connections with TLS", "")],
                0,
                &["wrote inventories/prod.yaml"],
            ),
            Host("mount -o remount,bind,ro /etc"),
            Run(REFUSED, 8, &["/etc/passwd is read-only"]),
            Host("mount -o remount,bind,rw /etc"),
            READY,
            Run("zkctl deploy", 9, &["create the system user `zookeeper` for zk1"]),
            Host("! id zookeeper"),
            DEPLOY,
            Host(
                r#"cd /data/server/zk1 && [ "$(stat -c %U "/proc/$(grep -oP '"pid": \K\d+' run/server.json)")" = zookeeper ] &&
                grep -q '^zookeeper:.*nologin$' /etc/passwd && grep -qx sslQuorum=true conf/zoo.cfg &&
                [ "$(stat -c %U.%a conf/zkctl-secret/session.key)" = zookeeper.600 ]"#,
            ),
            Run("zkctl deploy", 0, &["nothing to change", "!is created"]),
            Run("sed -i 's/user: zookeeper/user: typo/; /create_user/d' inventories/prod.yaml", 0, &[]),
            Run(REFUSED, 8, &["there is no user `typo`", "service.create_user"]),
        ],
        ..SUDOER
    },
    Variant {
        name: "host keys: where ssh would ask, zkctl asks at a terminal and refuses without one",
        steps: &[
            ASKS,
            Run(
                "zkctl deploy --yes",
                4,
                &["only at a terminal", "`ssh.known_hosts`", "`ssh.host_keys: accept-new`"],
            ),
            Typed("zkctl deploy --yes", &[(KEY_PROMPT, "no")], 4, &["SHA256:", "its host key is not known;"]),
            Typed("zkctl status", &[(KEY_PROMPT, "")], 4, &["its host key is not known;"]),
            Run("test ! -s ssh/known_hosts", 0, &[]),
            Host("test ! -e /data/server"),
            Typed("zkctl exec -- id -un", &[(KEY_PROMPT, "y"), (KEY_PROMPT, "yes")], 0, &["zk1: deploy"]),
            WORKS,
            // Both remedies of the refusal work.
            Run("mv ssh/known_hosts inventories", 0, &[]),
            Ssh("known_hosts: known_hosts"),
            WORKS,
            Ssh("host_keys: accept-new"),
            WORKS,
            Ssh(""),
            NewHostKey,
            Typed("zkctl exec -- true", &[], 4, &["its host key has CHANGED"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "host keys: a jump host is asked about once, and so is each host behind it",
        hosts: 3,
        ssh: "jump: deploy@192.168.10.128",
        inventory: SECOND,
        steps: &[
            ASKS,
            Run("zkctl exec -- true", 4, &["is not known, and zkctl asks"]),
            Typed("zkctl exec -- true", &[(KEY_PROMPT, "no")], 4, &["is not known;"]),
            Typed("zkctl exec -- id -un", &[(KEY_PROMPT, "yes"); 3], 0, &["zk1: deploy", "zk2: deploy"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "host keys: the user's strict checking stands, unless the inventory overrides it",
        steps: &[
            STRICT,
            UNKNOWN,
            Client("Match host 192.168.10.* user deploy\n  StrictHostKeyChecking yes\n"),
            UNKNOWN,
            Ssh("host_keys: accept-new"),
            Run(
                "zkctl exec -- true",
                0,
                &["warning: `ssh.host_keys: accept-new` in the inventory is weaker"],
            ),
            Ssh(""),
            WORKS,
        ],
        ..PLAIN
    },
    Variant {
        name: "host keys: a pinned key holds, whatever the path of known_hosts",
        steps: &[
            Run("mkdir 'inventories/my keys' 'inventories/100%d ${x} \"#'", 0, &[]),
            Ssh("known_hosts: 'my keys/known hosts'"),
            WORKS,
            Run("cd inventories && cp my*/known* 100*/ && test ! -e my", 0, &[]),
            NewHostKey,
            CHANGED,
            Ssh("known_hosts: '100%d ${x} \"#/known hosts'"),
            CHANGED,
        ],
        ..PLAIN
    },
    Variant {
        name: "OpenSSH 7.4: new keys are recorded, changed ones refused, and a passphrase is asked for",
        steps: &[
            OLD_CLIENT,
            STRICT,
            UNKNOWN,
            Client(""),
            WORKS,
            LOCK_KEY,
            Typed("zkctl exec -- id -un", &[("Enter passphrase", "open sesame")], 0, &["zk1: deploy"]),
            NewHostKey,
            CHANGED,
        ],
        ..PLAIN
    },
    Variant {
        name: "a refused login is one attempt",
        steps: &[
            Run(": >zk1.authorized; zkctl exec -- true", 4, &["the host accepts none of your keys"]),
            Run(
                "timeout 60 sh -c 'until grep -q preauth zk1.sshd.log; do sleep 0.1; done'; grep -c 'authenticating user' zk1.sshd.log",
                0,
                &["1\n"],
            ),
        ],
        ..PLAIN
    },
    Variant {
        name: "a user that the host does not have",
        steps: &[Run(
            "sed -i 's/user: deploy/user: typo/' inventories/*; zkctl deploy --yes",
            4,
            &["the login was refused", "Check ssh.user", "typo@192.168.10.126"],
        )],
        ..PLAIN
    },
    Variant { name: "shell: tcsh", shell: "/usr/bin/tcsh", steps: &[NOISY, EXACT], ..PLAIN },
    Variant { name: "shell: fish", shell: "/usr/bin/fish", steps: &[NOISY, EXACT], ..PLAIN },
    Variant { name: "shell: zsh", shell: "/usr/bin/zsh", steps: &[NOISY, EXACT], ..PLAIN },
    Variant {
        name: "shell: bash, noisy, with a sudo password",
        shell: "/bin/bash",
        sudoers: "Defaults lecture=always\ndeploy ALL=(ALL) ALL",
        ssh: "become: sudo, become_password: 'file:../password'",
        steps: &[NOISY, EXACT, DEPLOY, RESTORES],
        ..PLAIN
    },
    Variant {
        name: "shell: none",
        shell: "/usr/sbin/nologin",
        steps: &[Run(
            "zkctl check",
            8,
            &["ended without running the command: This account is currently not"],
        )],
        ..PLAIN
    },
    Variant {
        name: "MaxSessions 1, with a noisy tcsh",
        shell: "/usr/bin/tcsh",
        sshd: "MaxSessions 1",
        steps: &[
            NOISY,
            Run("zkctl check", 0, &["ready: 1 host"]),
            DEPLOY,
            Run("zkctl restart --yes", 0, &["healthy: 1 of 1"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "a client configuration for interactive use",
        sshd: "Port 22\nPort 2222",
        steps: &[
            Client(
                "Host *\n  RequestTTY force\n  RemoteCommand tmux attach\n  LogLevel QUIET\n  VisualHostKey yes\n  \
                 ControlMaster auto\n  ControlPath ~/.ssh/master-%C\n  ControlPersist yes\n  ForwardAgent yes\n  \
                 ForwardX11 yes\n  PermitLocalCommand yes\n  LocalCommand touch ~/.ssh/ran\n  ExitOnForwardFailure yes\n  \
                 LocalForward 8080 localhost:80\n  RemoteForward 22 localhost:22\n  IgnoreUnknown UseKeychain\n  \
                 UseKeychain yes\nHost gate\n  HostName 192.168.10.126\n  Port 2222\n",
            ),
            EXACT,
            Ssh("jump: deploy@gate"),
            EXACT,
            Run("ls ssh", 0, &["!ran", "!master"]),
            Run(": >zk1.authorized; zkctl exec -- true", 4, &["the host accepts none of your keys"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "a client configuration that forks, and one with a jump host of its own",
        hosts: 2,
        steps: &[
            Client("IgnoreUnknown ForkAfterAuthentication\nForkAfterAuthentication yes\n"),
            WORKS,
            Client("StrictHostKeyChecking ask\nHost 192.168.10.126\n  ProxyJump deploy@192.168.10.127\n"),
            Run("zkctl exec -- true", 4, &["the host key of 192.168.10.127 is not known", "!ssh.host_keys"]),
            Run("echo 192.168.10.127 $(cat zk2.key.pub) >>ssh/known_hosts", 0, &[]),
            WORKS,
        ],
        ..PLAIN
    },
    Variant {
        name: "a slow login is waited for",
        sshd: "AuthorizedKeysFile none\nAuthorizedKeysCommandUser root\nAuthorizedKeysCommand /bin/sh /data/keys.sh",
        shell: "/bin/bash",
        steps: &[
            Host("cp \"$OPERATOR/zk1.authorized\" /data/keys && echo 'cat /data/keys' >/data/keys.sh"),
            DEPLOY,
            Host("echo 'sleep 1.1; cat /data/keys' >/data/keys.sh; echo 'sleep 2.2' >/data/home/.bashrc"),
            Run(
                "zkctl status",
                0,
                &["from 192.168.10.126: logging in", ": starting the login shell", "healthy"],
            ),
        ],
        ..PLAIN
    },
    Variant {
        name: "prompts: a passphrase",
        inventory: THREE_LOGINS,
        steps: &[
            ALIASES,
            LOCK_KEY,
            Run("zkctl exec -- true", 4, &["asked for only at a terminal"]),
            Typed(
                "zkctl exec -- id -un </dev/null | cat",
                &[
                    ("Enter passphrase for key", "typo"),
                    ("That was not accepted. Enter passphrase", "open sesame"),
                ],
                0,
                ALL_THREE,
            ),
            Typed(
                "trap : INT; zkctl status; echo code $?; stty -a",
                &[("Enter passphrase", "half\x03")],
                0,
                &["code 130", " echo ", "\nisig ", "!half"],
            ),
        ],
        ..PLAIN
    },
    Variant {
        name: "prompts: an ssh password",
        sshd: "PubkeyAuthentication no\nPasswordAuthentication yes\nKbdInteractiveAuthentication no",
        inventory: THREE_LOGINS,
        steps: &[
            ALIASES,
            Typed(
                "zkctl exec -- id -un",
                &[("ssh password for deploy@", "typo"), ("not accepted. ssh", PASSWORD)],
                0,
                ALL_THREE,
            ),
            Typed(
                "zkctl exec -- true",
                &[("ssh password for deploy@", "")],
                4,
                &["no valid password was given"],
            ),
            Run("timeout 60 sh -c 'until grep -q Failed.password zk1.sshd.log; do sleep 0.1; done'; grep -c 'Failed password' zk1.sshd.log", 0, &["1\n"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "sudo: a password from a terminal, a variable or a command",
        sudoers: WITH_PASSWORD,
        ssh: "become: sudo",
        inventory: THREE_LOGINS,
        steps: &[
            ALIASES,
            Typed(
                "zkctl exec -- id -un",
                &[(SUDO_PROMPT, "typo"), ("not accepted. sudo", PASSWORD)],
                0,
                &["zk1: root", "zk2: root", "zk3: root", "!ecret"],
            ),
            Run("zkctl exec zk1 -- true", 1, &["a password is required", "ssh.become_password"]),
            Ssh("become: sudo, become_password: 'env:SUDO_PASSWORD'"),
            Run("SUDO_PASSWORD=$(cat password) zkctl exec zk1 -- 'id -un; cat'", 0, &["zk1: root", "!ecret"]),
            Run("zkctl exec zk1 -- true", 1, &["SUDO_PASSWORD is not set"]),
            Run(
                "SUDO_PASSWORD=wrong zkctl exec zk1 -- true",
                1,
                &["ssh.become_password is not accepted", "!wrong"],
            ),
            Ssh("become: sudo, become_password: 'cmd:echo >>calls; cat password'"),
            Run("zkctl exec -- id -un && echo calls $(wc -l <calls)", 0, &["zk3: root", "calls 1\n"]),
            Ssh("become: sudo, become_password: hunter2"),
            Run("zkctl status", 3, &["the sudo password must not be in the inventory"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "sudo: a password that sudo does not ask for goes nowhere",
        sudoers: "deploy ALL=(ALL) NOPASSWD: ALL",
        ssh: "become: sudo, become_password: 'file:../password'",
        steps: &[
            Run("zkctl exec -- 'id -un; cat'", 0, &["zk1: root", "!ecret"]),
            Ssh("become: sudo"),
            Typed("zkctl exec -- id -un", &[], 0, &["zk1: root"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "sudo: a user who may run no command or only some, and the fix for it",
        ssh: "become: sudo, become_password: 'file:../password'",
        steps: &[
            Run("zkctl check", 8, &["deploy is not in the sudoers file", "`deploy ALL=(ALL) ALL`", "!right password"]),
            Run(
                "echo 'deploy ALL=(ALL) /usr/bin/id' >>zk1-etc-sudoers; zkctl deploy --yes",
                4,
                &["not allowed to execute commands of zkctl", "`deploy ALL=(ALL) ALL`", "!right password"],
            ),
            Host("test ! -e /data/server"),
            Run("echo 'deploy ALL=(ALL) ALL' >>zk1-etc-sudoers; zkctl check", 0, &["ready"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "sudo: requiretty, and the fix for it",
        sudoers: "Defaults requiretty\ndeploy ALL=(ALL) NOPASSWD: ALL",
        needs_original_sudo: true,
        ssh: "become: sudo",
        steps: &[
            Run("zkctl check", 8, &["`Defaults:deploy !requiretty`", "!NOPASSWD"]),
            Run("zkctl deploy --yes", 4, &["`Defaults:deploy !requiretty`"]),
            Run("echo 'Defaults:deploy !requiretty' >>zk1-etc-sudoers; zkctl check", 0, &["ready"]),
        ],
        ..PLAIN
    },
    Variant {
        name: "client ports: bound to loopback, on a host that forwards or does not",
        node: "bind: 127.0.0.1",
        steps: &[
            DEPLOY,
            Run("zkctl shell ls /", 0, &["going through ssh", "[zookeeper]"]),
            Run("zkctl stop --yes; zkctl shell ls /", 4, &["the servers may be stopped", "!`ss -tnp`"]),
            Run("zkctl start", 0, &[]),
            Run(
                "sed -i 's/^/no-port-forwarding /' zk1.authorized; zkctl shell ls /",
                4,
                &["AllowTcpForwarding"],
            ),
        ],
        ..PLAIN
    },
];

fn try_variant(variant: &Variant, is_sudo_rs: bool) {
    let mut world = SshHosts::new(&HOSTS[..variant.hosts]);
    let inventory = |world: &SshHosts, ssh: &str| {
        let head = format!("cluster: one\nssh: {{ user: deploy, {ssh} }}\npaths: {{ base: /data/server }}\n");
        let node = format!("nodes:\n  - {{ name: zk1, id: 1, host: 192.168.10.126, {} }}\n", variant.node);
        world.write("inventories/one.yaml", &format!("{head}{node}{}", variant.inventory));
    };
    if !variant.sshd.is_empty() {
        world.configure_sshd("zk1", variant.sshd);
    }
    for (name, ..) in &HOSTS[..variant.hosts] {
        world.add_operator(name, variant.shell, PASSWORD, variant.sudoers);
    }
    world.write("password", &format!("{PASSWORD}\n"));
    inventory(&world, variant.ssh);
    for step in variant.steps {
        let (done, code, texts) = match step {
            Run(line, code, texts) => (world.shell(line), code, texts),
            Typed(line, dialogue, code, texts) => (world.at_terminal(line, dialogue), code, texts),
            Host(script) => {
                world.on("zk1", &format!("OPERATOR={}\n{script}", world.path("")));
                continue;
            }
            Peer(script) => {
                world.on("zk2", script);
                continue;
            }
            Client(text) => {
                world.write("ssh/config", text);
                continue;
            }
            Ssh(keys) => {
                inventory(&world, keys);
                continue;
            }
            NewHostKey => {
                world.stop_sshd("zk1");
                world.new_host_key("zk1");
                world.start_sshd("zk1");
                continue;
            }
        };
        let done = done.expect(*code);
        for text in *texts {
            let of_sudo_rs = SUDO_RS_TEXTS.iter().find(|(original, _)| is_sudo_rs && original == text);
            let text = of_sudo_rs.map_or(*text, |(_, text)| text);
            match text.strip_prefix('!') {
                Some(absent) => assert!(!done.both().contains(absent), "{absent} in\n{}", done.both()),
                None => _ = done.says(text),
            }
        }
    }
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn every_host_variant_works_or_gets_the_right_fix() {
    let wanted = std::env::var("VARIANT").unwrap_or_default();
    let is_sudo_rs = must("sudo", &["--version"]).starts_with("sudo-rs");
    let possible = VARIANTS.iter().filter(|variant| !(is_sudo_rs && variant.needs_original_sudo));
    let chosen: Vec<&Variant> = possible.filter(|variant| variant.name.contains(&wanted)).collect();
    assert!(!chosen.is_empty(), "no variant has `{wanted}` in its name");
    let fails = |variant: &&Variant| {
        println!("=== {}", variant.name);
        catch_unwind(AssertUnwindSafe(|| try_variant(variant, is_sudo_rs))).is_err()
    };
    let failed: Vec<&str> = chosen.into_iter().filter(fails).map(|variant| variant.name).collect();
    assert!(failed.is_empty(), "{failed:#?}");
}
