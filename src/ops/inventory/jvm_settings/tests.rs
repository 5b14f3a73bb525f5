//! Which settings a JVM has, which of them matter to zkctl's server, and how they get back to a JVM.

use super::*;
use crate::hosts::transport::{Command, run_here};

fn map(settings: &[(&str, &str)]) -> BTreeMap<String, String> {
    settings.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect()
}

#[test]
fn a_property_counts_only_under_the_name_that_apache_reads() {
    for (words, expected) in [
        ("-Djute.maxbuffer=5|-Dzookeeper.jute.maxbuffer=6", "jute.maxbuffer: 5"),
        (
            "-Dzookeeper.jute.maxbuffer.extrasize=5|-Djute.maxbuffer.extrasize=6",
            "jute.maxbuffer.extrasize: 5",
        ),
        (
            "-Dreadonlymode.enabled=true|-Dzookeeper.znode.container.maxPerMinute=1",
            "readonlymode.enabled: true",
        ),
        ("-Dznode.container.checkIntervalMs=9|-DsnapCount=1", "znode.container.checkIntervalMs: 9"),
        ("-Dfsync.warningthresholdms=2", "fsync.warningthresholdms: 2"),
        (
            "-Dzookeeper.fsync.warningthresholdms=1|-Dfsync.warningthresholdms=2",
            "fsync.warningthresholdms: 1",
        ),
        ("-Dzookeeper.log.dir=/l|-Dzookeeper.quorum.auth.enableSasl=true|-Xmx1g", ""),
        ("-Djava.security.auth.login.config==file:///a", "java.security.auth.login.config: /a"),
        ("-Djute.maxbuffer=1|-Djute.maxbuffer=2|JAVA_TOOL_OPTIONS=-Djute.maxbuffer=3", "jute.maxbuffer: 2"),
        ("_JAVA_OPTIONS=-Xmx1g  '-Dzookeeper.superUser=a b'|-Dzookeeper.superUser=c", "superUser: a b"),
        (
            "-Djute.maxbuffer=1|@o|OPTIONS_FILE=o\n-Djute.maxbuffer=2\r\n# -Djute.maxbuffer=3\n'-Dzookeeper.superUser=a #\\\n  b'",
            "jute.maxbuffer: 2, superUser: a #b",
        ),
        ("JAVA_TOOL_OPTIONS=-XX:VMOptionsFile=/v|OPTIONS_FILE=/v\n-Djute.maxbuffer=4", "jute.maxbuffer: 4"),
        ("@gone", "zkctl.unreadOptions: gone"),
    ] {
        assert_eq!(listed(&of_command(words.split('|'))), expected, "{words}");
    }
}

#[test]
fn what_only_the_jvm_has_is_found() {
    let whitelist = "-Dzookeeper.4lw.commands.whitelist=*";
    for (flags, zoo_cfg, config, expected) in [
        ("-Dzookeeper.globalOutstandingLimit=1000 -Dzookeeper.nio.numSelectorThreads=3", "", None, ""),
        ("-Dzookeeper.tickTime=1 -Dzookeeper.fips-mode=false", "", None, ""),
        ("-Dzookeeper.fips-mode=true", "", None, "fips-mode: true"),
        ("-Dzookeeper.skipACL=yes", "", None, "skipACL: yes"),
        ("-Dzookeeper.skipACL=yes", "skipACL=no", None, ""),
        ("-Dzookeeper.admin.serverPort=9090", "", None, "admin.serverPort: 9090"),
        // The line has no effect on Apache ZooKeeper, so it overrides nothing.
        ("-Djute.maxbuffer=4194304", "jute.maxbuffer=5", None, "jute.maxbuffer: 4194304"),
        ("-Djute.maxbuffer=4194304", "", Some(("jute.maxbuffer", "5")), ""),
        (whitelist, "", Some((WHITELIST, "srvr")), "4lw.commands.whitelist: *"),
        (whitelist, "", Some((WHITELIST, "mntr")), ""),
        (
            "-Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=digest",
            "",
            None,
            "enforce.auth.enabled: true, enforce.auth.schemes: digest",
        ),
        ("-Dzookeeper.ssl.keyStore.password=tulip", "", None, "ssl.keyStore.password: ..."),
    ] {
        let found = hidden(&of_command(flags.split(' ')), zoo_cfg, &map(config.as_slice()));
        assert_eq!((listed(&found.portable).as_str(), found.unsupported.len()), (expected, 0), "{flags}");
    }
}

#[test]
fn a_feature_that_zkctl_lacks_is_given_up_only_by_the_inventory() {
    let settings = of_command(["-Dzookeeper.authProvider.1=com.example.Provider"].into_iter());
    let all = missed(&settings, "", &map(&[]));
    assert!(
        matches!(&all[..], [finding] if finding.what.contains("authProvider.1=com.example.Provider")),
        "{all:?}"
    );
    assert_eq!(missed(&settings, "", &map(&[("authProvider.1", "x")])), []);
}

#[test]
fn the_kerberos_flags_of_a_hadoop_site_are_carried() {
    let carried = [
        ("java.security.krb5.conf", "/etc/hadoop/krb5.conf"),
        ("kerberos.removeHostFromPrincipal", "true"),
        ("security.auth_to_local", "RULE:[2:$1@$0](hbase@R)s/.*/hbase/"),
    ];
    let flag = |(key, value): &(&str, &str)| {
        format!("-D{}{key}={value}", if is_jvm_only(key) { "" } else { "zookeeper." })
    };
    let others = ["-Dsun.security.krb5.debug=true", "-Dzookeeper.sasl.client.username=zookeeper"];
    let flags: Vec<String> = carried.iter().map(flag).chain(others.map(str::to_owned)).collect();
    let found = hidden(&of_command(flags.iter().map(String::as_str)), "", &BTreeMap::new());
    let portable = carried.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    assert_eq!(found, Hidden { portable, unsupported: Vec::new() });
}

#[test]
fn fips_mode_is_left_to_the_operator_where_it_decides_more_than_sasl() {
    for (more, is_added, is_warned_of) in [
        (("ssl.quorum.keyStore.location", "/zk1/conf/tls/node.pem"), true, false),
        (("ssl.quorum.keyStore.location", "/shared.jks"), false, true),
        ((FIPS_MODE, "true"), false, false),
    ] {
        let config = map(&[(JAAS, "/jaas.conf"), more]);
        let found = (java_env_lines(&config).contains("fips-mode=false"), fips_warning(&config).is_some());
        assert_eq!(found, (is_added, is_warned_of), "{more:?}");
    }
}

/// Runs the files through a shell, as zkServer.sh does.
#[test]
fn values_reach_the_jvm_as_they_are() {
    for path in ["/etc/jaas.conf", "/my files/it's \"a\" $HOME `id` *.conf"] {
        let mut config = map(&[(JAAS, path), ("jute.maxbuffer", "5"), ("multiAddress.enabled", "true")]);
        let expected: Vec<Setting> = map(&[(FIPS_MODE, "false")]).into_iter().chain(config.clone()).collect();
        config.insert("snapCount".into(), "7".into());
        for file in [java_env_lines(&config), options_file(&config)] {
            let script = format!("{file}\nprintf '%s\\n' $SERVER_JVMFLAGS \"_JAVA_OPTIONS=$_JAVA_OPTIONS\"");
            let words = run_here(&Command::script(&script, [""; 0])).into_text().unwrap();
            assert_eq!(of_command(words.lines()), expected, "{file}");
        }
    }
    assert_eq!(java_env_lines(&map(&[("snapCount", "7")])), "");
}
