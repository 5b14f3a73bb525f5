//! zkctl's `zkServer.sh`, `zkCli.sh` and `zkCleanup.sh` beside Debian's: each snippet runs with both, and must print the same.
//!
//! Debian replaces Apache's `zkEnv.sh` by fixed paths, so `ZK_ENV` does what Apache's does. Unless a snippet sets `JVM`, the servers that
//! Debian's script starts are zkctl's, with the flags and the file that it gave to `java`.

use harness::installation::{Installation, assert_in_order};
use harness::paths::installed;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

const DEBIAN: &str = "/usr/share/zookeeper/bin";
const SCRIPTS: [&str; 3] = ["zkServer.sh", "zkCli.sh", "zkCleanup.sh"];

const ZK_ENV: &str = r#"
if [ $# -gt 1 ] && [ "$1" = --config ]; then ZOOCFGDIR=$2; shift 2; fi
: "${ZOOCFGDIR:=$ZOOBINDIR/../conf}"
[ ! -f "$ZOOCFGDIR/zookeeper-env.sh" ] || . "$ZOOCFGDIR/zookeeper-env.sh"
ZOOCFG=$ZOOCFGDIR/${ZOOCFG:-zoo.cfg}
[ ! -f "$ZOOCFGDIR/java.env" ] || . "$ZOOCFGDIR/java.env"
: "${ZOO_LOG_DIR:=$ZOOBINDIR/../logs}"
JAVA=$ZOOBINDIR/java CLASSPATH=/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar

# The script's fixed pauses become waits for what they are meant for.
verb=$1
kill() { [ "$1" = -0 ] || killed=$1; builtin kill "$@" 2>/dev/null; }
runs() { [ -e "/proc/$1/exe" ] || [ "$(ls "/proc/$1/task" 2>/dev/null | wc -l)" -gt 1 ]; }
answers() { "$JAVA" FourLetterWordMain 127.0.0.1 "$(sed -n 's/^clientPort=//p' "$ZOOCFG")" 2>&1 | grep -q ^Mode; }
sleep() {
  for _ in $(seq 3000); do
    case $verb in
      start) builtin kill -0 $! 2>/dev/null && ! answers 2>/dev/null || return 0 ;;
      stop) runs "$killed" || return 0 ;;
      *) return 0 ;;
    esac
    command sleep 0.02
  done
}
"#;

const JAVA: &str = r#"#!/bin/bash
all=("$@") flags=()
while [ $# -gt 0 ]; do
  case $1 in
    -Dzookeeper.log.*) ;;
    -Dzookeeper.*) flags+=("$1") ;;
    *.QuorumPeerMain) [ -n "$JVM" ] || exec "$ZKCTL" serve -c "$(realpath -ms "$2")" "${flags[@]}" ;;
    *FourLetterWordMain) [ "$JVM" ] && [ "$4" ] || { exec 3<>"/dev/tcp/$2/$3" && printf srvr >&3 && cat <&3; exit; } ;;
  esac
  shift
done
exec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xshare:auto "${all[@]}"
"#;

/// A snippet, and what it must print on stdout, in this order.
type Row = (&'static str, &'static [&'static str]);

const SERVER_ROWS: &[Row] = &[
    (
        "zk status; zk stop; zk start; zk start; await serves $P1; zk status; zk restart; up; zk stop; up; ls d1",
        &["not running.\nexit 1", "could not find file", "STARTED", "already running", "Mode: standalone", "up: 1.", "up:."],
    ),
    ("zk; zk upgrade; zk --config", &["exit 0", "exit 0", "exit 0"]),
    // Which server is meant.
    (
        "zk start; zk start zoo2.cfg; up; await serves $P2; zk status zoo2.cfg; one=$(cat d1/*.pid); zk restart zoo2.cfg
         [ $one = $(cat d1/*.pid) ] && echo untouched; zk stop zoo2.cfg; up; zk stop zoo2.cfg; zk status zoo2.cfg; up",
        &["up: 1 2.", "Mode: ", "untouched", "up: 1.", "no zookeeper to stop", "not running", "up: 1."],
    ),
    ("zk start other/zoo.cfg; up; zk stop; up; zk stop $PWD/other/zoo.cfg; up", &["up: 3.", "up: 3.", "up:."]),
    (
        "zk start; zk --config other start; up; await serves $P3; zk --config $PWD/other status; zk --config other stop; up",
        &["up: 1 3.", "Mode: ", "up: 1."],
    ),
    ("zk --config conf start zoo2.cfg; up", &["up: 2."]),
    ("export ZOOCFGDIR=other; zk start; zk restart; up; zk --config conf start; up", &["up: 3.", "up: 1 3."]),
    ("export ZOOCFG=zoo2.cfg; zk start; up; zk stop zoo.cfg; up; zk stop; up", &["up: 2.", "up: 2.", "up:."]),
    ("echo ZOOCFG=zoo2.cfg >conf/zookeeper-env.sh; zk start; up", &["up: 2."]),
    ("zk start; export ZOOPIDFILE=typo.pid; zk stop typo.cfg; zk status typo.cfg; up", &["no zookeeper to stop", "Terminating.\nexit 1", "up: 1."]),
    ("echo tickTime=x >>conf/zoo.cfg; zk start; up", &["FAILED TO START\nexit 1", "up:."]),
    ("zk start; echo tickTime=x >>conf/zoo.cfg; await serves $P1; zk status; zk stop; up", &["Mode: ", "up:."]),
    ("sed -i 's|^dataDir=.*|dataDir=here|' conf/zoo.cfg; zk start; ls here; zk stop; up", &["version-2", "up:."]),
    // The JVM's flags.
    ("JVMFLAGS=$W=ruok zk start; allowed $P1; zk restart; allowed $P1", &["allowed: ruok.", "allowed:."]),
    (
        "export SERVER_JVMFLAGS=\"-Xmx1g $W=ruok\"; zk start; allowed $P1; JVMFLAGS=$W=conf zk restart; allowed $P1",
        &["allowed: ruok.", "allowed: conf."],
    ),
    ("CLIENT_JVMFLAGS=$W=ruok zk start; allowed $P1", &["allowed:."]),
    (
        r#"echo "SERVER_JVMFLAGS=$W=ruok" >conf/zookeeper-env.sh; zk start; allowed $P1
           echo 'SERVER_JVMFLAGS="$SERVER_JVMFLAGS,$(cat "$(dirname "${BASH_SOURCE[0]}")/more")"' >conf/java.env
           echo envi >conf/more; zk restart; allowed $P1"#,
        &["allowed: ruok.", "allowed: ruok envi."],
    ),
    ("echo \"JVMFLAGS='$W=*'\" >other/java.env; zk --config other start; allowed $P3", &["allowed: ruok conf envi."]),
    (
        "JVMFLAGS=$W=ruok bin/zkServer.sh print-cmd zoo2.cfg >cmd; bash -c \"$(cat cmd)\" >/dev/null 2>&1 &
         await serves $P2; allowed $P2",
        &["allowed: ruok."],
    ),
    (
        "for ZOO_NOEXEC in '' 1; do export ZOO_NOEXEC; JVMFLAGS=$W=conf bin/zkServer.sh start-foreground zoo2.cfg &>out &
         await serves $P2; allowed $P2; grep -qa zkServer.sh /proc/$!/cmdline && echo wrapped || echo replaced
         zk stop zoo2.cfg; kill $(grep -ls \"^PPid:.$!$\" /proc/[0-9]*/status | cut -d/ -f3 | grep . || echo $!); wait $!; echo \"exit $?\"; done",
        &["allowed: conf.\nreplaced", "no zookeeper to stop", "exit 0\nexit 0", "allowed: conf.\nwrapped"],
    ),
    // Pid files, logs and directories.
    (
        "export ZOOPIDFILE=$PWD/pids/a/zk.pid; zk start; zk start; ls d1; grep -ca zoo.cfg /proc/$(cat $ZOOPIDFILE)/cmdline
         ZOOPIDFILE= zk stop; up; zk stop; up; ls pids/a; zk stop",
        &["STARTED", "already running", "version-2\n1\n", "up: 1.", "up:.", "pids/a/zk.pid)"],
    ),
    ("echo ZOOPIDFILE=zk.pid >conf/java.env; zk start; ls *.pid; zk stop; up", &["zk.pid", "up:."]),
    (
        "mkdir d1; echo 4194305 >d1/zookeeper_server.pid; zk stop; ls d1; echo 4194305 >d1/zookeeper_server.pid; zk start; up",
        &["STOPPED\nexit 0\nStarting", "up: 1."],
    ),
    (
        "zk start; ZOO_LOG_DIR=$PWD/l ZOO_LOG_FILE=my.log zk start zoo2.cfg; ls logs/*.out l/*.out",
        &["l/zookeeper-anna-server-", "logs/zookeeper-anna-server-"],
    ),
    (
        "export ZOO_DATADIR_AUTOCREATE_DISABLE=1; for verb in start start-foreground stop restart status print-cmd; do zk $verb; done
         [ -e d1 ] || echo absent; mkdir -p d1/version-2; echo dataLogDir=$PWD/log >>conf/zoo.cfg; zk start
         mkdir -p log/version-2; zk start; up",
        &["data directory is missing", "exit 1", "absent", "txnlog directory is missing", "STARTED", "up: 1."],
    ),
    (
        "JMXDISABLE=true zk; JMXDISABLE=false JMXLOCALONLY=true zk; JMXPORT=1 zk; JMXDISABLE=1 JMXPORT=1 zk
         JMXPORT=1 JMXAUTH=true JMXSSL=true JMXLOG4J=false JMXHOSTNAME=h bin/zkServer.sh 2>&1 | grep ^Zoo",
        &["Port set to 1", "authenticate set to true", "Hostname set to h"],
    ),
    // Where `status` looks for the port.
    (
        "mkdir d1; with() { printf '%s\\n' dataDir=$PWD/d1 \"$@\" >conf/zoo.cfg; zk status | grep -v -e '^ ' -e ^Note; }
         with; with clientPort=$P1; with secureClientPort=$P2; echo 7 >d1/myid
         for client in $P1 0.0.0.0:$P1 127.0.0.1:$P1 [::1]:$P1; do with \"server.6=a:1:2;1\" \"server.7=b:1:2;$client\"; done
         echo \"server.7=b:1:2:participant;127.0.0.1:$P3\" >dyn; with dynamicConfigFile=$PWD/dyn
         echo server.7=b:1:2 >dyn; with dynamicConfigFile=$PWD/dyn secureClientPort=$P2 secureClientPortAddress=127.0.0.1",
        &["Terminating", "localhost", "SSL: true", "0.0.0.0", "address: ::1", "in dynamic config", "127.0.0.1. Client SSL: true"],
    ),
];

/// The files that were removed are shown sorted, and without their time, which Java formats by locale.
const CLEANUP_ROWS: &[Row] = &[(
    r#"fill() { mkdir -p $1/version-2 $2/version-2; for z in 2 4 6 8 a; do cp $GOLDEN/snapshot.0 $1/version-2/snapshot.$z
         cp $GOLDEN/log.100000001 $2/version-2/log.$z; done; }
       clean() { bin/zkCleanup.sh "$@" >out; echo "exit $?"; sed 's/^Removing file: .*\t/Removing /' out | sort; }
       fill d1 d1; fill d2 log2; fill d3 d3; echo dataLogDir=$PWD/log2 >>conf/zoo2.cfg
       echo dynamicConfigFile=$PWD/dyn >>other/zoo.cfg
       clean; clean -n 2; clean -n x; clean nowhere -n 3
       clean --config other -n 3; ZOOCFG=zoo2.cfg clean -n +4; clean $PWD/d1 -n 4; ls d1/* d2/* d3/* log2/*"#,
    &[
        "exit 1",
        "exit 1",
        "exit 1",
        "exit 1",
        "exit 0",
        "d3/version-2/snapshot.4",
        "log2/version-2/log.2",
        "d1/version-2/snapshot.2",
    ],
)];

/// With Apache's server and client.
const JVM_ROWS: &[Row] = &[
    ("bin/zkServer.sh version | grep -o '^Apache ZooKeeper, version 3\\.'", &["version 3."]),
    (
        r#"export JVM=1 module=org.apache.zookeeper.server.auth.DigestLoginModule
           echo "Server { $module required user_bob=\"s3cret\"; };" >server.conf
           echo "Mine { $module required username=\"bob\" password=\"s3cret\"; };" >client.conf
           echo "SERVER_JVMFLAGS='-Djava.security.auth.login.config=server.conf
                   $SASL'
                 CLIENT_JVMFLAGS='-Djava.security.auth.login.config=client.conf -Dzookeeper.sasl.clientconfig=Mine'" >other/java.env
           zk --config other start; await serves $P3; zk --config other status
           who() { "$@" -server 127.0.0.1:$P3 whoami 2>/dev/null | grep -E -o '^sasl: .*|^ip: .*' | sort; }
           who bin/zkCli.sh --config other; echo with the client of zkctl; who ../zkctl/zkCli.sh --config other
           echo without; JVMFLAGS=-Dzookeeper.sasl.client=false who bin/zkCli.sh --config other
           ../zkctl/zkServer.sh --config other stop; up"#,
        &[
            "Mode: standalone",
            "sasl: bob",
            "client of zkctl",
            "sasl: bob",
            "without\nip: 127.0.0.1\nStopping",
            "up:.",
        ],
    ),
];

fn install_debians(installation: &Installation) {
    installation.clear();
    let bin = installation.home().join("bin");
    for name in SCRIPTS {
        symlink(installed(Path::new(DEBIAN).join(name)), bin.join(name)).unwrap();
    }
    fs::write(bin.join("zkEnv.sh"), ZK_ENV).unwrap();
    // Written by another process: a file that a thread of this one has open for writing cannot be executed.
    installation.run(&format!("cat >bin/java <<'END'\n{JAVA}END\nchmod +x bin/java")).expect(0);
}

/// Without process ids, zkctl's explanations, and the repetitions of grep's complaint.
fn comparable(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.starts_with("zkctl: "));
    let mut lines: Vec<&str> = lines.map(|line| line.split(" as process ").next().unwrap()).collect();
    lines.dedup_by(|a, b| a == b && a.starts_with("grep: "));
    lines.join("\n")
}

fn compare(name: &str, rows: &[Row]) {
    let installation = Installation::new(name);
    installation.install_zkctl();
    fs::rename(installation.home().join("bin"), installation.project.path.join("zkctl")).unwrap();
    for (snippet, expected) in rows {
        install_debians(&installation);
        let theirs = installation.run(snippet);
        assert_in_order(&theirs.stdout, expected);
        installation.install_zkctl();
        let ours = installation.run(snippet);
        assert_eq!(comparable(&ours.stdout), comparable(&theirs.stdout), "stdout of {snippet}");
        assert_eq!(comparable(&ours.stderr), comparable(&theirs.stderr), "stderr of {snippet}");
    }
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn zk_server_sh_does_what_apaches_does() {
    compare("zkserver", SERVER_ROWS);
}

#[test]
fn zk_cleanup_sh_does_what_apaches_does() {
    compare("zkcleanup", CLEANUP_ROWS);
}

#[test]
fn jaas_files_in_java_env_work_as_with_apaches_scripts() {
    compare("zkcli", JVM_ROWS);
}

#[test]
fn tls_settings_among_the_flags_reach_the_server_and_the_client() {
    let tls = r#"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj /CN=ca 2>/dev/null
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out crt -subj /CN=zk -CA ca.pem -CAkey ca.key \
          -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2>/dev/null
        openssl pkcs12 -export -in crt -inkey key -out zk.p12 -passout pass:hush
        sed -i s/clientPort/secureClientPort/ conf/zoo.cfg
        stores=$(printf 'zookeeper.ssl.%s\n' keyStore.location=zk.p12 keyStore.password=hush trustStore.location=ca.pem)
        flags=$(sed s/^/-D/ <<<"$stores")
        SERVER_JVMFLAGS=$flags zk start; await listens $P1; echo "secrets: $(grep -ca hush /proc/$(cat d1/*.pid)/cmdline)"
        zk status; has_mode() { CLIENT_JVMFLAGS=$flags zk status | grep ^Mode; }; await has_mode
        CLIENT_JVMFLAGS="$flags -Dzookeeper.client.secure=true" bin/zkCli.sh whoami
        printf '%s\r\n' $stores zookeeper.client.secure=true >client; bin/zkCli.sh -client-configuration client ls /"#;
    let installation = Installation::new("tls-flags");
    installation.install_zkctl();
    let expected =
        ["secrets: 0", "TLS needs a trust store", "exit 1", "Mode: standalone", "x509: CN=zk", "[zookeeper]"];
    assert_in_order(&installation.run(&format!("exec 2>&1; {tls}")).stdout, &expected);
}

#[test]
fn the_scripts_work_with_cdpath_and_as_posix_scripts() {
    let snippet = r"printf 'ZOOCFG=zoo2.cfg\r\n' >conf/zookeeper-env.sh
        printf 'shopt -qo posix || echo whole bash\r\n' >conf/java.env
        CDPATH=.:/ bash --posix bin/zkServer.sh start; up; CDPATH=. bin/zkServer.sh stop; up";
    let installation = Installation::new("posix");
    installation.install_zkctl();
    assert_in_order(&installation.run(snippet).stdout, &["whole bash", "up: 2.", "up:."]);
}

#[test]
fn every_variable_of_apaches_scripts_has_a_row() {
    // The scripts set these themselves, or they are the shell's or Java's.
    let internal = "BASH_SOURCE CLASSPATH GREP HOSTNAME JAVA OSTYPE STAT USER ZOOBIN ZOOBINDIR ZOODATADIR ZOODATALOGDIR ZOOMAIN \
                    ZOO_CMD ZOO_DATADIR ZOO_DATADIR_AUTOCREATE ZOO_DATALOGDIR _ZOO_DAEMON_OUT";
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let rows = [SERVER_ROWS, CLEANUP_ROWS, JVM_ROWS].concat();
    let texts = rows.iter().map(|(snippet, _)| *snippet).chain([internal]);
    let covered: BTreeSet<&str> = texts.flat_map(|text| text.split(|c| !is_part(c))).collect();
    let scripts = SCRIPTS.map(|name| fs::read_to_string(Path::new(DEBIAN).join(name)).unwrap()).concat();
    let names = scripts
        .split('$')
        .skip(1)
        .filter_map(|rest| rest.trim_start_matches('{').split(|c| !is_part(c)).next());
    let read: BTreeSet<&str> = names.filter(|name| name.len() > 1 && *name == name.to_uppercase()).collect();
    assert!(read.contains("ZOOPIDFILE"), "{read:?}");
    assert_eq!(read.difference(&covered).collect::<Vec<_>>(), [&""; 0]);
}
