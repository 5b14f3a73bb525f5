//! What zkctl's `zkServer.sh`, `zkCli.sh` and `zkCleanup.sh` do beyond Apache's, which `drop_in_parity.rs` runs beside them.

use harness::installation::{Installation, assert_in_order};
use harness::project::Project;

/// Runs each snippet in a new installation. It must print the parts in this order, on stdout and stderr together.
fn check(name: &str, rows: &[(&str, &[&str])]) {
    let installation = Installation::new(name);
    for (snippet, expected) in rows {
        installation.install_zkctl();
        assert_in_order(&installation.run(&format!("exec 2>&1; {snippet}")).stdout, expected);
    }
}

#[test]
fn no_script_acts_on_another_server_than_the_named_one() {
    check(
        "named",
        &[
            // Apache's script forgets --config here, and restarts the server of conf/zoo.cfg.
            (
                "zk start; zk --config other/ start; one=$(cat d1/*.pid) three=$(cat d3/*.pid); zk --config other restart
                 [ $one = $(cat d1/*.pid) ] && [ $three != $(cat d3/*.pid) ] && up",
                &["up: 1 3."],
            ),
            (
                "export ZOOPIDFILE=zk.pid; zk start; zk stop zoo2.cfg; zk restart zoo2.cfg; up",
                &["FAILED TO STOP", "conf/zoo2.cfg; nothing was stopped", "exit 1", "FAILED TO STOP", "exit 1\nup: 1."],
            ),
            // The number has gone to a process that is no server.
            (
                "mkdir d1; echo $$ >d1/zookeeper_server.pid; zk stop; echo $$ >d1/zookeeper_server.pid; zk start; up",
                &["did not refer to a running server", "STARTED", "up: 1."],
            ),
            (
                "export ZOOCFG=$PWD/conf/zoo.cfg; zk --config other start; up; ZOOCFG=$PWD/conf/zoo2.cfg zk start; up
                 bin/zkCli.sh --config other create /three; bin/zkCli.sh -server 127.0.0.1:$P3 ls /
                 ZOOCFG=zoo2.cfg bin/zkCli.sh ls /; echo dataDir=d1 >conf/zoo.cfg; bin/zkCli.sh ls /",
                &["up: 3.", "up: 2 3.", "[three, zookeeper]", "\n[zookeeper]", "name a server with -server"],
            ),
            (
                "mkdir -p ../elsewhere/bin; ln -sf $PWD/bin/zkServer.sh ../elsewhere/bin; (cd ../elsewhere; zk start); up",
                &["up: 1."],
            ),
            // Java reads zoo.cfg as Latin-1.
            (
                "mkdir -p donnÃ©es/version-2; cfg données $P1 >conf/zoo.cfg; ZOO_DATADIR_AUTOCREATE_DISABLE=1 zk start; ls donn*/*.pid
                 bin/zkCleanup.sh -n 3 && zk stop; up",
                &["STARTED", "donnÃ©es/zookeeper_server.pid", "up:."],
            ),
            ("zk start zoo2.cfg >a & zk start zoo2.cfg >b; wait; sort a b", &["STARTED", "already running"]),
        ],
    );
}

#[test]
fn files_with_a_bom_utf_16_or_crlf_are_read_as_they_look() {
    let snippet = |encode: &str| {
        format!(
            "echo ZOOCFG=zoo2.cfg >conf/zookeeper-env.sh; printf '%s\\n' \"JVMFLAGS=$W=ruok\" '' ZOOPIDFILE=zk.pid >conf/java.env
             for f in conf/*; do {{ {encode}; }} <$f >new; mv new $f; done
             ZOO_DATADIR_AUTOCREATE_DISABLE=1 zk start; zk start; allowed $P2; ls *.pid; await serves $P2; zk status
             bin/zkCli.sh ls /; bin/zkCleanup.sh -n 3; echo cleaned $?; zk stop; up"
        )
    };
    let expected: &[&str] = &[
        "/d2 fix the path",
        "STARTED",
        "allowed: ruok.\nzk.pid\n",
        "Mode: standalone",
        "[zookeeper]",
        "cleaned 0",
        "up:.",
    ];
    let snippets = [
        r"printf '\xef\xbb\xbf'; sed 's/$/\r/'",
        r"printf '\xff\xfe'; sed 's/$/\r/' | iconv -t UTF-16LE",
        r"printf '# \xc5\xe4\xd6\xc3\r\n'; cat",
    ]
    .map(snippet);
    check("encodings", &snippets.each_ref().map(|snippet| (snippet.as_str(), expected)));
}

#[test]
fn a_jaas_file_among_the_flags_reaches_the_server_and_the_client() {
    let sasl = r#"module=org.apache.zookeeper.server.auth.DigestLoginModule
        echo "Server { $module required user_bob=\"\${pw}\"; }; Client { $module required username=\"bob\" password=\"\${pw}\"; };
              Wrong { $module required username=\"bob\" password=\"b\"; };" >jaas
        export JVMFLAGS="$SASL -Djava.security.auth.login.config=jaas -Dpw=a"; zk start
        printf 'whoami\nconnect\nwhoami\n' | bin/zkCli.sh
        CLIENT_JVMFLAGS=-Dzookeeper.sasl.clientconfig=Wrong bin/zkCli.sh ls /; echo "exit $?"
        rm jaas; bin/zkCli.sh ls /; zk restart"#;
    let expected = [
        "sasl: bob",
        "sasl: bob",
        "SASL authentication failed",
        "exit 1",
        "without SASL",
        "[zookeeper]",
        "FAILED TO START",
    ];
    check("sasl-flags", &[(sasl, &expected)]);
}

#[test]
fn each_server_of_an_installation_has_its_own_log() {
    let snippet = "zk start; ZOO_LOG_FILE=my.log zk start zoo2.cfg; JVMFLAGS=-Dzookeeper.log.dir=l zk --config other start
        for log in logs/zkctl.log logs/zoo2-$P2/zkctl.log logs/my.log l/zkctl.log; do
          await grep -qs configuration: $log; grep -o '[a-z]*/zoo2*.cfg$' $log; done";
    check("logs", &[(snippet, &["conf/zoo.cfg\nconf/zoo2.cfg\nconf/zoo2.cfg\nother/zoo.cfg\n"])]);
}

/// Their scripts call the binary in these ways. Their servers have a state file instead of a pid file, and run in the directory above `conf`.
#[test]
fn scripts_and_servers_of_earlier_releases_go_on_working() {
    let snippet = r#"sed -i 's|^dataDir=.*|dataDir=data|' conf/zoo.cfg
        bin/zkctl serve -c $PWD/conf/zoo.cfg --state-file $PWD/run/server.json &>out & await serves $P1
        cd other; old() { ../bin/zkctl host drop-in $1 --config ../conf/zoo.cfg --log-dir ../logs; echo "exit $?"; }
        ../bin/zkctl host cli --config ../conf/zoo.cfg -- create /kept
        old start; old stop; wait; up; old start; await serves $P1; old status; old print-cmd
        ../bin/zkCli.sh ls /; ../bin/zkctl purge -c ../conf/zoo.cfg -n 3 && old stop; up"#;
    let expected = [
        "already running",
        "STOPPED",
        "up:.",
        "STARTED",
        "Mode: ",
        "serve -c",
        "[kept, zookeeper]",
        "STOPPED",
        "up:.",
    ];
    check("earlier", &[(snippet, &expected)]);
}

#[test]
fn a_deployed_node_takes_flags_and_leaves_room_for_a_second_server() {
    let installation = Installation { project: Project::empty("deployed") };
    let [port, ..] = installation.project.ports;
    let inventory = format!(
        "cluster: one\nconnection: local\nservice: {{ manager: process }}\npaths: {{ base: '{}' }}\n\
         nodes:\n  - {{ name: zk, id: 1, host: 127.0.0.1, client_port: {port}, quorum_port: {}, election_port: {} }}\n",
        installation.project.path.display(),
        port + 1,
        port + 2
    );
    installation.project.write("inventories/one.yaml", &inventory);
    installation.project.expect("deploy --yes", 0);
    let snippet = r#"exec 2>&1; cfg d2 $P2 >conf/zoo2.cfg; module=org.apache.zookeeper.server.auth.DigestLoginModule
        echo "Server { $module required user_bob=\"a\"; }; Client { $module required username=\"bob\" password=\"a\"; };" >conf/jaas
        zk start zoo2.cfg; up; zk stop zoo2.cfg; up; zk stop zoo2.cfg; up
        export JVMFLAGS="$SASL -Djava.security.auth.login.config=jaas" ZOOPIDFILE=$PWD/zk.pid
        (cd conf; ../bin/zkServer.sh restart; ../bin/zkCli.sh whoami); stat -c %a run/script-settings.json; cat logs/console.log
        grep -c "\"pid\": $(cat zk.pid)," run/server.json; "$(readlink bin)/zkServer.sh" stop; up; ls zk.pid"#;
    let expected = [
        "up: 1 2.",
        "up: 1.",
        "up: 1.",
        "sasl: bob",
        "600",
        "config keeps its value from the last",
        "\n1\n",
        "up:.",
        "No such file",
    ];
    assert_in_order(&installation.run(snippet).stdout, &expected);
}
