//! Every way to install zkctl yields a binary that runs a local ensemble outside the checkout.

use harness::command::{Finished, must, require_root_and};
use harness::paths::{self, installed};
use harness::run_dir::fresh_dir;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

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
DEBIAN_FRONTEND=noninteractive dpkg -i /files/zkctl_*_"$(dpkg --print-architecture)".deb >/dev/null
test -s /usr/share/man/man1/zkctl-deploy.1.gz
test -s /lib/systemd/system/zkctl.service
bash -n /usr/share/bash-completion/completions/zkctl
grep -qx User=zookeeper /lib/systemd/system/zkctl.service
mkdir -p /etc/zkctl
printf '%s\n' dataDir=/var/lib/zookeeper clientPort=2181 >/etc/zkctl/zoo.cfg
setpriv --reuid zookeeper --regid zookeeper --clear-groups zkctl serve /etc/zkctl/zoo.cfg & server=$!
for try in $(seq 600); do
  if (exec 9<>/dev/tcp/127.0.0.1/2181 && printf srvr >&9 && grep Mode <&9) 2>/dev/null; then break; fi
  sleep 0.1
done
zkctl shell --server 127.0.0.1:2181 create /a hello
kill $server && wait $server
"#;

/// The server of `INSTALL_DEB` keeps its user. So does one from an earlier package, which is installed or was removed.
const UPGRADE_DEB: &str = r#"
keeps_root() {
  rm -rf /etc/systemd/system/zkctl.service.d
  dpkg -i /files/zkctl_*_"$(dpkg --print-architecture)".deb >/dev/null || exit
  grep -qx User=root /etc/systemd/system/zkctl.service.d/*.conf
}
if keeps_root; then exit 1; fi
sed -i /^User=/d /lib/systemd/system/zkctl.service
keeps_root
dpkg -r zkctl >/dev/null
if keeps_root; then exit 1; fi
dpkg -r zkctl >/dev/null
chown -R root /var/lib/zookeeper
keeps_root
"#;

const REMOVE_DEB: &str = "dpkg -r zkctl >/dev/null\ntest ! -e /usr/bin/zkctl\n";

const UNPACK_TARBALL: &str =
    "tar -C /opt -xzf /files/zkctl-*-$(uname -m).tar.gz\nPATH=$(echo /opt/zkctl-*):$PATH\n";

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
    let deb = run_on(system, files, &[INSTALL_DEB, UPGRADE_DEB, LOCAL_ENSEMBLE, REMOVE_DEB].concat());
    deb.says("Mode: standalone").says("Created /a");
    run_on(system, files, &[UNPACK_TARBALL, LOCAL_ENSEMBLE].concat());
}

/// Installs and removes the .rpm for the architecture `$2` in the directory `$1`, below a temporary root.
const INSTALL_RPM: &str = r#"
root=$(mktemp -d) && trap 'rm -rf "$root"' EXIT
[ "$(rpm --root "$root" -qp --qf '%{NAME} %{ARCH}' "$1"/zkctl-*."$2".rpm)" = "zkctl $2" ]
rpm --root "$root" -qp --requires "$1"/zkctl-*."$2".rpm | grep -q '^libc.so.6(GLIBC_2'
rpm --root "$root" -qp --qf '%{PREIN}\n' "$1"/zkctl-*."$2".rpm | cmp - "$3/packaging/before-install"
rpm --root "$root" -i --noscripts --nodeps --ignorearch "$1"/zkctl-*."$2".rpm
tar -xzOf "$1"/zkctl-*-"$2".tar.gz --wildcards '*/zkctl' | cmp - "$root/usr/bin/zkctl"
test -x "$root/usr/bin/zkctl"
test -s "$root/usr/lib/systemd/system/zkctl.service"
test -s "$root/usr/share/man/man1/zkctl-deploy.1.gz"
rpm --root "$root" -e zkctl
test ! -e "$root/usr/bin/zkctl"
"#;

fn rpm_installs_the_tarball_s_binary(files: &Path, arch: &str) {
    require_root_and(&["rpm"]);
    must(
        "bash",
        &["-euxc", INSTALL_RPM, "try", files.to_str().unwrap(), arch, paths::root().to_str().unwrap()],
    );
}

/// The directory with what `make dist` ships. It is built, unless ZKCTL_PACKAGES names one.
pub(crate) fn shipped_packages() -> &'static Path {
    static DIR: OnceLock<PathBuf> = OnceLock::new();
    DIR.get_or_init(|| {
        std::env::var_os("ZKCTL_PACKAGES").map(PathBuf::from).unwrap_or_else(|| {
            must(paths::root().join("packaging/build").to_str().unwrap(), &[]);
            paths::root().join("target/dist")
        })
    })
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn the_tarball_and_the_package_each_run_a_local_ensemble() {
    let dir = fresh_dir("packages");
    let package = paths::root().join("packaging/package");
    must(package.to_str().unwrap(), &[paths::zkctl().to_str().unwrap(), dir.to_str().unwrap()]);
    packages_work_on("root", &dir);
    rpm_installs_the_tarball_s_binary(&dir, std::env::consts::ARCH);
    fs::remove_dir_all(dir).unwrap();
}

/// The oldest Debian that is still served has glibc 2.31.
#[test]
#[ignore = "builds what ships: make platform-packages"]
fn the_package_works_on_an_old_debian() {
    packages_work_on("bullseye", shipped_packages());
}

#[test]
#[ignore = "builds what ships: make platform-packages"]
fn each_architecture_has_a_deb_that_passes_lintian_and_an_rpm() {
    let files = shipped_packages();
    for (arch, debian_arch) in [("x86_64", "amd64"), ("aarch64", "arm64")] {
        let lintian = r#"lintian --allow-root --fail-on error,warning "$0"/zkctl_*_"$1".deb >&2"#;
        must("sh", &["-c", lintian, files.to_str().unwrap(), debian_arch]);
        rpm_installs_the_tarball_s_binary(files, arch);
    }
}

/// Installs the last commit, not the working tree.
#[test]
#[ignore = "builds zkctl once more: make platform-packages"]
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
