//! An Apache ensemble as people set it up by hand: an unpacked archive, a zoo.cfg, a myid, and `zkServer.sh start`.
//!
//! The archive is put together from Debian's zkServer.sh and the jars of tests/install-deps.

use std::path::Path;

/// What Apache's zkEnv.sh does, in short. Debian's is for Debian's directories.
const ENV: &str = r#"
ZOOKEEPER_PREFIX="${ZOOBINDIR}/.."
[ "$1" != --config ] || { ZOOCFGDIR=$2; shift 2; }
ZOOCFGDIR=${ZOOCFGDIR:-$ZOOBINDIR/../conf}
[ ! -f "$ZOOCFGDIR/zookeeper-env.sh" ] || . "$ZOOCFGDIR/zookeeper-env.sh"
ZOOCFG=$ZOOCFGDIR/${ZOOCFG:-zoo.cfg}
[ ! -f "$ZOOCFGDIR/java.env" ] || . "$ZOOCFGDIR/java.env"
ZOO_LOG_DIR=${ZOO_LOG_DIR:-$ZOOKEEPER_PREFIX/logs}
JAVA=java
CLASSPATH=$ZOOCFGDIR
for jar in "$ZOOBINDIR"/../lib/*.jar; do CLASSPATH=$jar:$CLASSPATH; done
export SERVER_JVMFLAGS="-Xmx${ZK_SERVER_HEAP:-1000}m $SERVER_JVMFLAGS"
"#;
/// Three of them start together on a test machine. The archive's jetty is not among the jars.
const JAVA: &str = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzookeeper.admin.enableServer=false";

/// Installs these jars and the scripts into a directory. Returns the path of zkServer.sh.
pub(crate) fn install(directory: &Path, jars: &Path) -> String {
    let script = directory.join("bin/zkServer.sh");
    std::fs::create_dir_all(directory.join("bin")).unwrap();
    std::fs::copy("/usr/share/zookeeper/bin/zkServer.sh", &script).unwrap();
    std::fs::write(directory.join("bin/zkEnv.sh"), ENV).unwrap();
    std::os::unix::fs::symlink(jars, directory.join("lib")).unwrap();
    script.display().to_string()
}

/// One server of the ensemble.
pub(crate) struct ManualApache<'a> {
    pub(crate) id: usize,
    pub(crate) dir: &'a str,
    /// For clients; the next two are for the other servers.
    pub(crate) port: u16,
}

/// The `server.N` lines of servers on these addresses, with a port 2182 and 2183 each.
pub(crate) fn members(addresses: &[&str]) -> String {
    let line = |(i, address): (usize, &&str)| format!("server.{}={address}:2182:2183\n", i + 1);
    addresses.iter().enumerate().map(line).collect()
}

impl ManualApache<'_> {
    /// What is typed on the host to set the server up and start it. `lines` are the member list and further settings.
    pub(crate) fn commands(&self, lines: &str) -> String {
        let ManualApache { id, dir, port } = self;
        let jars = harness::paths::apache_jars();
        let scripts = Path::new("/usr/share/zookeeper/bin/zkServer.sh");
        assert!(jars.exists() && scripts.exists(), "Apache ZooKeeper is missing: run tests/install-deps");
        let jars = jars.display();
        format!(
            "set -e
ulimit -n 10000
mkdir -p {dir}/bin {dir}/conf {dir}/data {dir}/log && cd {dir}
cp /usr/share/zookeeper/bin/zkServer.sh bin/ && ln -s {jars} lib
cat >bin/zkEnv.sh <<'END'
{ENV}END
echo 'SERVER_JVMFLAGS=\"{JAVA}\"' >conf/java.env
cat >conf/zoo.cfg <<'END'
tickTime=2000
initLimit=10
syncLimit=5
dataDir={dir}/data
dataLogDir={dir}/log
clientPort={port}
{lines}END
echo {id} >data/myid
bin/zkServer.sh start"
        )
    }
}
