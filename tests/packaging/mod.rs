//! The program of `make dist` on the oldest Debian that is still served: glibc 2.31. Needs root.

use std::path::Path;
use std::process::Command;

/// Installs the package into a copy of the system that is gone afterwards, and runs a server there.
const TRY: &str = r#"
mount -t tmpfs trial /mnt && mkdir /mnt/up /mnt/work /mnt/root
mount -t overlay overlay -o "lowerdir=$1,upperdir=/mnt/up,workdir=/mnt/work" /mnt/root
mount -t proc proc /mnt/root/proc
ip link set lo up
cp "$2" /mnt/root/zkctl.deb
chroot /mnt/root bash -euc '
  export DEBIAN_FRONTEND=noninteractive
  dpkg -i /zkctl.deb >/dev/null
  zkctl --version
  test -s /usr/share/man/man1/zkctl-deploy.1.gz
  test -s /lib/systemd/system/zkctl.service
  bash -n /usr/share/bash-completion/completions/zkctl
  mkdir -p /etc/zkctl /var/lib/zookeeper
  printf "%s\n" dataDir=/var/lib/zookeeper clientPort=2181 >/etc/zkctl/zoo.cfg
  zkctl serve /etc/zkctl/zoo.cfg & server=$!
  for try in $(seq 100); do
    if exec 9<>/dev/tcp/127.0.0.1/2181; then break; fi 2>/dev/null
    sleep 0.1
  done
  printf srvr >&9 && grep Mode <&9
  zkctl shell --server 127.0.0.1:2181 create /a hello
  kill $server && wait $server
  dpkg -r zkctl >/dev/null
  test ! -e /usr/bin/zkctl
'
"#;

#[test]
fn the_package_works_on_an_old_debian() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let built = Command::new(root.join("packaging/build")).output().unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let package = format!("target/dist/zkctl_{}_amd64.deb", env!("CARGO_PKG_VERSION"));
    let output = Command::new("unshare")
        .args(["-mnpf", "--kill-child", "bash", "-euc", TRY, "try"])
        .args([root.join("target/booted/bullseye"), root.join(package)])
        .output()
        .unwrap();
    let said =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{said}");
    for part in ["Mode: standalone", "Created /a"] {
        assert!(said.contains(part), "{part}: {said}");
    }
}
