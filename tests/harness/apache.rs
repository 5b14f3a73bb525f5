//! Archives of Apache ZooKeeper, as its project distributes them: put together from the jars of Debian (3.8) and Maven (3.9), and from
//! Debian's scripts. Debian has a `zkEnv.sh` of its own, which knows only Debian's directories.

use std::path::{Path, PathBuf};
use std::process::Command;

const SCRIPT: &str = r#"
set -e
cd "$1"
java=/usr/share/java originals=$2/target/originals
make() {
  version=$1 top=apache-zookeeper-$1-bin
  shift
  mkdir -p "$top/bin" "$top/lib" "$top/conf"
  touch "$top/conf/zoo_sample.cfg"
  cp /usr/share/zookeeper/bin/zkServer.sh /usr/share/zookeeper/bin/zkCli.sh "$top/bin"
  cat >"$top/bin/zkEnv.sh" <<'END'
ZOOCFGDIR=${ZOOCFGDIR:-$ZOOBINDIR/../conf}
ZOOCFG=$ZOOCFGDIR/zoo.cfg
[ ! -f "$ZOOCFGDIR/java.env" ] || . "$ZOOCFGDIR/java.env"
ZOO_LOG_DIR=${ZOO_LOG_DIR:-$ZOOBINDIR/../logs}
# Tests start many servers.
SERVER_JVMFLAGS="$SERVER_JVMFLAGS -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
JAVA=${JAVA_HOME:?is not set, and java could not be found in PATH}/bin/java
CLASSPATH=$ZOOCFGDIR
for jar in "$ZOOBINDIR"/../lib/*.jar; do CLASSPATH=$jar:$CLASSPATH; done
END
  cp -L "$@" "$top/lib"
  tar -I "gzip -1" -cf "$top.tar.gz" "$top"
  sha512sum "$top.tar.gz" >"$top.tar.gz.sha512"
  rm -r "$top"
}
make 3.8.0 $java/zookeeper-3.8.0.jar $java/slf4j-log4j12.jar $java/log4j-1.2.jar
make 3.9.7 $(ls "$originals"/zookeeper-3.9/*.jar | grep -v -e slf4j -e boringssl -e jetty) "$originals"/logback-1.3/*.jar
"#;

/// Writes the archives of 3.8.0 and 3.9.7 into a directory.
pub fn archives(directory: &Path) -> [PathBuf; 2] {
    let mut command = Command::new("sh");
    command.args(["-c", SCRIPT, "sh"]).args([directory, crate::paths::root()]);
    let made = command.output().unwrap();
    assert!(made.status.success(), "tests/install-deps installs what is missing: {made:?}");
    ["3.8.0", "3.9.7"].map(|version| directory.join(format!("apache-zookeeper-{version}-bin.tar.gz")))
}
