//! Every way to install zkctl yields a binary that runs a local ensemble outside the checkout.

use harness::command::{Finished, must, require_root_and};
use harness::paths::{self, installed};
use harness::run_dir::fresh_dir;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Enters a copy of the Debian system `$1`, with the directory `$2` as /files, and runs the script `$3` there.
const IN_A_COPY: &str = r#"
mount -t tmpfs trial /mnt && mkdir /mnt/up /mnt/work /mnt/root
mount -t overlay overlay -o "lowerdir=$1,upperdir=/mnt/up,workdir=/mnt/work" /mnt/root
mount -t proc proc /mnt/root/proc
mkdir /mnt/root/files && mount --bind "$2" /mnt/root/files
ip link set lo up
chroot /mnt/root env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin bash -euxc "$3"
"#;

/// What a new user types, with the `zkctl` of the PATH.
const LOCAL_ENSEMBLE: &str = r#"
cd "$(mktemp -d)"
zkctl --version
zkctl init --local
zkctl deploy inventories/local.yaml --yes
zkctl shell create /ensemble hello
zkctl status
zkctl stop --yes
"#;

const INSTALL_DEB: &str = r#"
DEBIAN_FRONTEND=noninteractive dpkg -i /files/zkctl_*.deb >/dev/null
test -s /usr/share/man/man1/zkctl-deploy.1.gz
test -s /lib/systemd/system/zkctl.service
bash -n /usr/share/bash-completion/completions/zkctl
mkdir -p /etc/zkctl /var/lib/zookeeper
printf '%s\n' dataDir=/var/lib/zookeeper clientPort=2181 >/etc/zkctl/zoo.cfg
zkctl serve /etc/zkctl/zoo.cfg & server=$!
for try in $(seq 600); do
  if (exec 9<>/dev/tcp/127.0.0.1/2181 && printf srvr >&9 && grep Mode <&9) 2>/dev/null; then break; fi
  sleep 0.1
done
zkctl shell --server 127.0.0.1:2181 create /a hello
kill $server && wait $server
"#;

const REMOVE_DEB: &str = "dpkg -r zkctl >/dev/null\ntest ! -e /usr/bin/zkctl\n";

const UNPACK_TARBALL: &str = "tar -C /opt -xzf /files/zkctl-*.tar.gz\nPATH=$(echo /opt/zkctl-*):$PATH\n";

/// Runs a script with `LOCAL_ENSEMBLE` in it on a system of `target/booted`, in namespaces that end with it.
#[track_caller]
fn run_on(system: &str, files: &Path, script: &str) -> Finished {
    require_root_and(&["unshare", "ip", "chroot"]);
    let mut command = Command::new("unshare");
    command.args(["-mnpf", "--kill-child", "bash", "-euc", IN_A_COPY, "try"]);
    command.arg(installed(paths::root().join("target/booted").join(system))).arg(files).arg(script);
    let done = Finished::of(&mut command, script).expect(0);
    done.says("Created /ensemble").says("healthy: 3 of 3 voters serve");
    done
}

/// Tries the Debian package and the tarball that lie in `files`.
fn packages_work_on(system: &str, files: &Path) {
    let deb = run_on(system, files, &[INSTALL_DEB, LOCAL_ENSEMBLE, REMOVE_DEB].concat());
    deb.says("Mode: standalone").says("Created /a");
    run_on(system, files, &[UNPACK_TARBALL, LOCAL_ENSEMBLE].concat());
}

#[test]
fn the_tarball_and_the_package_each_run_a_local_ensemble() {
    let dir = fresh_dir("packages");
    let package = paths::root().join("packaging/package");
    must(package.to_str().unwrap(), &[paths::zkctl().to_str().unwrap(), dir.to_str().unwrap()]);
    packages_work_on("root", &dir);
    fs::remove_dir_all(dir).unwrap();
}

/// The oldest Debian that is still served has glibc 2.31.
#[test]
#[ignore = "builds what ships: make soak"]
fn the_package_works_on_an_old_debian() {
    must(paths::root().join("packaging/build").to_str().unwrap(), &[]);
    packages_work_on("bullseye", &paths::root().join("target/dist"));
}

/// Installs the last commit, not the working tree.
#[test]
#[ignore = "builds zkctl once more: make soak"]
fn cargo_install_from_git_runs_a_local_ensemble() {
    let dir = fresh_dir("cargo-install");
    let repository = format!("file://{}", paths::root().display());
    must(
        env!("CARGO"),
        &["install", "--locked", "--git", &repository, "zkctl", "--root", dir.to_str().unwrap()],
    );
    run_on("root", &dir, &["PATH=/files/bin:$PATH", LOCAL_ENSEMBLE].concat());
    fs::remove_dir_all(dir).unwrap();
}
