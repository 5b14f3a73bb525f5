//! The script that finds a node's other directories, under dash and BusyBox.

use harness::wait::until;

use super::with_sshd;

const SCRIPT: &str = concat!(
    include_str!("../../../../src/ops/hosts/transport/prelude.sh"),
    include_str!("../../../../src/ops/hosts/transport/protected.sh"),
    include_str!("../../../../src/ops/hosts/transport/trust.sh"),
    include_str!("../../../../src/ops/hosts/agent/siblings.sh"),
    "print_siblings zk1 /data/own/zk1 - - '' zkctl-prod-zk1.service '' - - zkctl-prod-zk1.service 2>/dev/null\n",
);

/// Directories of zk1 that a unit, the index or a process names. Those below /data/nobody are another user's.
const DIRECTORIES: &str = r#"
set -e
node() {
  mkdir -p "$1/conf" "$1/run"
  printf '{\n  "name": "prod",\n  "id": "%s",\n}\n' "$2" >"$1/conf/zkctl-cluster.json"
  printf '{\n  "name": "zk1",\n}\n' >"$1/conf/zkctl-node.json"
  printf '{\n  "pid": 7,\n}\n' >"$1/run/server.json"
}
for base in own 'unit 100%' indexed running linked; do node "/data/$base/zk1" 12ab; done
node /data/other/zk1 34cd
mkdir -p /var/lib/zkctl/nodes /data/home/.config/systemd/user /run/busybox
echo /data/indexed/zk1 >/var/lib/zkctl/nodes/one
echo 'WorkingDirectory=/data/unit 100%%/zk1' >/data/home/.config/systemd/user/zkctl-prod-zk1.service
busybox --install -s /run/busybox

mkdir /data/nobody && cd /data/nobody
for kind in copy huge huge-copy pipe link; do node $kind 12ab; done
file=conf/zkctl-cluster.json
rm huge/$file pipe/$file link/$file
truncate -s 1T huge/$file huge-copy/$file
mkfifo pipe/$file && ln -s /data/nobody/pipe/$file link/$file
ln -s /data/linked/zk1 directory-link
chown -hR nobody .
"#;

#[test]
fn only_directories_of_trusted_users_are_found_and_no_file_holds_the_script_up() {
    let mut world = with_sshd(1, "");
    world.on("zk1", DIRECTORIES);
    world.write("siblings.sh", SCRIPT);
    let waits = "sh -c 'sleep 600; :' sh";
    let others = "$(printf '%s/run/server.json ' /data/nobody/*)";
    world.start_on(
        "zk1",
        &format!("{waits} /data/running/zk1/run/server.json /data/other/zk1/run/server.json"),
    );
    world.start_on("zk1", &format!("setpriv --reuid nobody {waits} {others}"));
    until("both processes run", || {
        world
            .processes_on("zk1")
            .iter()
            .filter(|(_, words)| words.first().is_some_and(|it| it == "sleep"))
            .count()
            == 2
    });

    let script = world.dir.join("siblings.sh");
    for shell in ["dash", "env PATH=/run/busybox sh"] {
        let found = world.on("zk1", &format!("HOME=/data/home timeout 60 {shell} {}", script.display()));
        let expected = "sibling zk1 unit 12ab zk1 7 /data/unit 100%/zk1\n\
                        sibling zk1 - 12ab zk1 7 /data/indexed/zk1\n\
                        sibling zk1 - 12ab zk1 7 /data/running/zk1\n";
        assert_eq!(found, expected, "{shell}");
    }
}
