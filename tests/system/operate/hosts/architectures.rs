//! An ensemble of two x86-64 hosts and one aarch64 host, which qemu emulates.

use std::fs;

use super::{json, prod};
use crate::rigs::load::{Load, Operator as _};
use crate::rigs::ssh_hosts::SshHosts;
use harness::command::{must, require_root_and};
use harness::wait::until;

/// Keeps a user namespace in which qemu runs aarch64 binaries. Linux 6.7 and later have such a table for each user namespace;
/// earlier ones refuse the mount, so the machine's own table is never changed.
///
/// The aarch64 libraries are laid below the host's `/usr/lib`. With `QEMU_LD_PREFIX`, qemu would open that prefix in place of `/`,
/// and the agent, which follows each path from `/`, would write the node's files there.
const EMULATOR: &str = r#"
mount -t overlay libraries -o lowerdir=/usr/lib:/usr/aarch64-linux-gnu/lib /usr/lib
mkdir /run/emulated /run/emulated/table /run/emulated/bin
printf '#!/bin/sh\n/bin/uname "$@" | sed s/x86_64/aarch64/g\n' >/run/emulated/bin/uname
chmod 755 /run/emulated/bin/uname
export magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
export mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
mkfifo /run/emulated/made /run/emulated/mapped
unshare -Um --keep-caps sh -ec '
  echo >/run/emulated/made
  read -r _ </run/emulated/mapped
  mount -t binfmt_misc table /run/emulated/table
  printf %s ":aarch64:M::$magic:$mask:$(command -v qemu-aarch64):" >/run/emulated/table/register
  echo $$ >/run/emulated/pid
  exec sleep infinity' &
read -r _ </run/emulated/made
# The server runs under its own account, so the namespace needs more ids than root's.
echo '0 0 4294967295' | tee /proc/$!/uid_map >/proc/$!/gid_map
echo >/run/emulated/mapped
wait
"#;

/// Makes every ssh command on a host run in that namespace.
fn emulate_aarch64(world: &mut SshHosts, host: &str) {
    let enter = "nsenter -U --preserve-credentials -t $(cat /run/emulated/pid)";
    let path = "PATH=/run/emulated/bin:$PATH";
    world.configure_sshd(
        host,
        &format!("ForceCommand exec {enter} env {path} sh -c \"$SSH_ORIGINAL_COMMAND\""),
    );
    world.start_on(host, EMULATOR);
    until("qemu is registered in a user namespace, which needs Linux 6.7", || {
        !world.on(host, "cat /run/emulated/pid 2>/dev/null || true").is_empty()
    });
}

/// Copies the archives into `next`, with binaries that have one more byte and so are another release.
const NEXT_RELEASE: &str = r#"
mkdir next && cd next
for archive in ../inventories/releases/*.tar.gz; do
  name=$(basename "$archive" .tar.gz)
  tar -xzf "$archive" && echo >>"$name/zkctl" && tar -cf "$name.tar" "$name" && rm -r "$name" || exit
done
"#;

#[test]
#[ignore = "builds what ships: make platform-packages"]
fn an_aarch64_server_serves_and_leads_beside_x86_64_servers() {
    require_root_and(&["qemu-aarch64"]);
    let packages = crate::packaging::shipped_packages();
    let mut world = prod();
    emulate_aarch64(&mut world, "zk3");
    let deploy = "deploy inventories/prod.yaml --yes";
    world.zkctl(deploy).expect(8).says("192.168.10.128 has the architecture aarch64");

    let releases = world.path("inventories/releases");
    fs::create_dir(&releases).unwrap();
    must("sh", &["-c", r#"cp "$0"/zkctl-*.tar.gz "$1""#, packages.to_str().unwrap(), &releases]);
    world.write(
        "inventories/prod.yaml",
        &format!("{}binary: releases\n", world.read("inventories/prod.yaml")),
    );
    world.zkctl("check -i inventories/prod.yaml").expect(0).says("ready: 3 hosts checked");
    world.zkctl(deploy).expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl(deploy).expect(0).says("nothing to change");
    let machine = |host: &str| world.on(host, &format!("od -An -tu1 -j18 -N1 /data/server/{host}/bin/zkctl"));
    assert_eq!(["zk1", "zk2", "zk3"].map(|host| machine(host).trim().to_owned()), ["62", "62", "183"]);

    let release = |host: &str| world.on(host, &format!("readlink /data/server/{host}/bin"));
    let first = ["zk1", "zk3"].map(release);
    let load = Load::start(&world);
    world.zkctl("lead zk3").expect(0);
    assert_eq!(json(&world.zkctl("status -o json").expect(0).stdout)["nodes"][2]["mode"], "leader");
    world.shell(NEXT_RELEASE).expect(0);
    world.zkctl("upgrade --binary next --yes").expect(0).says("healthy: 3 of 3 voters serve");
    let second = ["zk1", "zk3"].map(release);
    assert!(second.iter().all(|now| !first.contains(now)));
    // Both releases have one version, so nothing shows that the two architectures were upgraded together.
    world.zkctl("rollback --yes").expect(1).says("name only the nodes to roll back");
    assert_eq!(["zk1", "zk3"].map(release), second);
    for nodes in ["zk3", "zk1 zk2"] {
        world.zkctl(&format!("rollback {nodes} --yes")).expect(0).says("healthy: 3 of 3 voters serve");
    }
    assert_eq!(["zk1", "zk3"].map(release), first);
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
    world.zkctl("logs zk3").expect(0);

    // Each architecture reads the other's snapshot.
    world.zkctl("shell create /mixed hello").expect(0);
    for host in ["zk3", "zk1"] {
        world.zkctl(&format!("stop {host} --yes")).expect(0);
        world.on(host, &format!("rm -r /data/server/{host}/*/version-2"));
        world.zkctl(&format!("start {host}")).expect(0);
        world.zkctl("lead zk3").expect(0);
    }
    world.zkctl("shell --server 192.168.10.126:2181 get /mixed").expect(0).says("hello");
    world.zkctl("status").expect(0).says("healthy: 3 of 3 voters serve");
}
