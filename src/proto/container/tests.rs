//! Tables of variables, mounts and what they give. The expected settings are those of the three images' public scripts.

use std::path::Path;

use super::Dialect::{Bitnami, Confluent, Official};
use super::*;
use crate::config::{Draft, Jaas, MyId, Properties};

/// `NAME=VALUE`, separated by `|`.
pub(super) fn variables(list: &str) -> Variables {
    Variables::new(list.split('|').filter_map(|pair| pair.split_once('=')).map(|(a, b)| (a.into(), b.into())))
}

const ANONYMOUS: &str = "77db2a03418238c8bbd97841c3924b5dfe2ffcad689ecb609fcba13ac524aad5";

/// The mounts of a container with named volumes at these paths.
pub(super) fn mounts(named: &[&str]) -> Mounts {
    let declared = ["/data", "/datalog", "/logs", "/var/lib/zookeeper/data", "/var/lib/zookeeper/log"];
    let line = |name: &str, point: &str| {
        format!("9 1 8:0 /var/lib/docker/volumes/{name}/_data {point} rw - ext4 /dev/a rw\n")
    };
    let anonymous =
        declared.iter().filter(|point| !named.contains(point)).map(|point| line(ANONYMOUS, point));
    let text: String = named.iter().map(|point| line("zk_data", point)).chain(anonymous).collect();
    Mounts::parse(&format!(
        "1 0 0:9 / / rw - overlay overlay rw\n2 1 0:7 / /dev/shm rw - tmpfs shm rw\n{text}"
    ))
}

const OFFICIAL: &str = "dataDir=/data|dataLogDir=/datalog|tickTime=2000|initLimit=5|syncLimit=2|maxClientCnxns=60|\
    autopurge.snapRetainCount=3|autopurge.purgeInterval=0|standaloneEnabled=true|admin.enableServer=true";
const CONFLUENT: &str = "dataDir=/var/lib/zookeeper/data|dataLogDir=/var/lib/zookeeper/log";
const BITNAMI: &str = "dataDir=/bitnami/zookeeper/data|clientPort=2181|tickTime=2000|initLimit=10|syncLimit=5|\
    preAllocSize=65536|snapCount=100000|maxCnxns=0|maxClientCnxns=60|maxSessionTimeout=40000|autopurge.purgeInterval=0|\
    autopurge.snapRetainCount=3|4lw.commands.whitelist=srvr, mntr|admin.serverPort=8080|admin.enableServer=true|\
    reconfigEnabled=false|quorumListenOnAllIPs=false|electionPortBindRetry=0";

/// A dialect, its variables, and the settings that differ from its defaults above.
const TRANSLATIONS: &[(Dialect, &str, &str)] = &[
    (Official, "ZOO_TICK_TIME=", "server.1=localhost:2888:3888;2181"),
    (
        Official,
        "ZOO_SERVERS=server.1=a:2888:3888;2181\n server.7=b:2888:3888;2181 server.3=c:2888:3888;2181\n|\
         ZOO_4LW_COMMANDS_WHITELIST=mntr, conf,ruok|ZOO_CFG_EXTRA=tickTime=500  snapCount=9|ZOO_DATA_DIR=/d|\
         ZOO_DATA_LOG_DIR=/l|ZOO_INIT_LIMIT=7|ZOO_SYNC_LIMIT=6|ZOO_MAX_CLIENT_CNXNS=0|ZOO_STANDALONE_ENABLED=false|\
         ZOO_AUTOPURGE_PURGEINTERVAL=1|ZOO_AUTOPURGE_SNAPRETAINCOUNT=4|ZOO_ADMINSERVER_ENABLED=false",
        "server.1=a:2888:3888;2181|server.7=b:2888:3888;2181|server.3=c:2888:3888;2181|tickTime=500|snapCount=9|\
         4lw.commands.whitelist=mntr, conf,ruok|dataDir=/d|dataLogDir=/l|initLimit=7|syncLimit=6|maxClientCnxns=0|\
         standaloneEnabled=false|autopurge.purgeInterval=1|autopurge.snapRetainCount=4|admin.enableServer=false",
    ),
    (Official, "ZOO_SERVERS=server.1=a:2888:3888|ZOO_PORT=2182", "server.1=a:2888:3888|clientPort=2182"),
    (Official, "ZOO_PORT=tcp://10.0.0.1:2181", "server.1=localhost:2888:3888;2181"),
    (Confluent, "ZOOKEEPER_CLIENT_PORT=32181|ZOOKEEPER_TICK_TIME=2000", "clientPort=32181|tickTime=2000"),
    (
        Confluent,
        "ZOOKEEPER_CLIENT_PORT=2181|ZOOKEEPER_SERVER_ID=2|ZOOKEEPER_SERVERS=a:2888:3888; b:2888:3888;c:2888:3888;|\
         ZOOKEEPER_SYNC_LIMIT=2|ZOOKEEPER_GROUPS=1:2:3|ZOOKEEPER_WEIGHTS=1;1;2|ZOOKEEPER_JUTE_MAX_BUFFER=4000000|\
         ZOOKEEPER_QUORUM_LISTEN_ON_ALL_IPS=true|ZOOKEEPER_AUTOPURGE_SNAP_RETAIN_COUNT=5|ZOOKEEPER_ADMIN_SERVER_PORT=9",
        "clientPort=2181|server.1=a:2888:3888|server.2=b:2888:3888|server.3=c:2888:3888|initLimit=10|syncLimit=2|\
         group.1=1:2:3|weight.1=1|weight.2=1|weight.3=2|jute.maxbuffer=4000000|quorumListenOnAllIPs=true|\
         autopurge.snapRetainCount=5|admin.serverPort=9",
    ),
    (
        Confluent,
        "ZOOKEEPER_SECURE_CLIENT_PORT=2182|ZOOKEEPER_CLIENT_PORT=tcp://10.0.0.1:2181|ZOOKEEPER_SSL_CLIENT_AUTH=none|\
         ZOOKEEPER_SSL_KEYSTORE_LOCATION=/k.jks|ZOOKEEPER_SSL_KEYSTORE_PASSWORD_FILE=/secret|ZOOKEEPER_SSL_OCPS=false|\
         ZOOKEEPER_SSL_QUORUM_TRUSTSTORE_TYPE=PKCS12",
        "secureClientPort=2182|ssl.clientAuth=none|ssl.keyStore.location=/k.jks|ssl.keyStore.password=from a file|\
         ssl.ocsp=false|ssl.quorum.trustStore.type=PKCS12",
    ),
    (Bitnami, "ZOO_SERVERS=a:2888:3888|ZOO_TLS_PORT_NUMBER=1|ZOO_HEAP_SIZE=9", ""),
    (
        Bitnami,
        "ZOO_SERVERS=0.0.0.0:2888:3888,b:2888:3888; c:2888:3888|ZOO_PORT_NUMBER=2182|ZOO_RECONFIG_ENABLED=Yes|\
         ZOO_ENABLE_ADMIN_SERVER=no|ZOO_CFG_jute_maxbuffer=9000|ZOO_CFG_tickTime=9|ZOO_ENABLE_PROMETHEUS_METRICS=true",
        "server.1=0.0.0.0:2888:3888;2182|server.2=b:2888:3888;2182|server.3=c:2888:3888;2182|clientPort=2182|\
         reconfigEnabled=true|admin.enableServer=false|jute.maxbuffer=9000|tickTime=9|metricsProvider.httpPort=7000|\
         metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
    ),
    (
        Bitnami,
        "ZOO_SERVERS=a:2888:3888::4 [fd00::2]:2888:3888::9 c:2888:3888::5 d:2888:3888:observer::1|ZOO_DATA_LOG_DIR=/l",
        "server.4=a:2888:3888;2181|server.9=[fd00::2]:2888:3888;2181|server.5=c:2888:3888;2181|\
         server.1=d:2888:3888:observer;2181|dataLogDir=/l",
    ),
    (
        Bitnami,
        "ZOO_TLS_CLIENT_ENABLE=true|ZOO_TLS_CLIENT_KEYSTORE_FILE=/k.jks|ZOO_TLS_CLIENT_KEYSTORE_PASSWORD=loses|\
         ZOO_TLS_CLIENT_KEYSTORE_PASSWORD_FILE=/secret|ZOO_TLS_CLIENT_TRUSTSTORE_FILE=/t.jks|ZOO_TLS_QUORUM_ENABLE=yes|\
         ZOO_TLS_QUORUM_KEYSTORE_FILE=/q.jks|ZOO_TLS_QUORUM_TRUSTSTORE_FILE=/t.jks|ZOO_TLS_QUORUM_CLIENT_AUTH=want",
        "secureClientPort=3181|ssl.clientAuth=need|ssl.keyStore.location=/k.jks|ssl.keyStore.password=from a file|\
         ssl.trustStore.location=/t.jks|sslQuorum=true|ssl.quorum.clientAuth=want|ssl.quorum.keyStore.location=/q.jks|\
         ssl.quorum.trustStore.location=/t.jks",
    ),
];

fn generate(dialect: Dialect, list: &str) -> Result<Generated, String> {
    let mut variables = variables(list);
    let read = |file: &str| {
        if file == "/secret" { Ok("from a file\r\n".into()) } else { Err("no such file".into()) }
    };
    variables.read_files(dialect, read)?;
    assert_eq!(variables.without_effect(dialect), [""; 0]);
    dialect.generate(&variables)
}

#[test]
fn variables_give_the_settings_of_their_image() {
    for (dialect, list, changes) in TRANSLATIONS {
        let text = generate(*dialect, list).unwrap().zoo_cfg;
        let defaults = [OFFICIAL, CONFLUENT, BITNAMI][*dialect as usize];
        let expected = Properties::parse("", &format!("{defaults}|{changes}").replace('|', "\n")).unwrap();
        let sorted = |all: Properties| {
            let mut lines: Vec<String> =
                all.entries.iter().map(|e| format!("{}={}", e.key, e.value)).collect();
            lines.sort();
            lines
        };
        assert_eq!(sorted(Properties::parse("", &text).unwrap()), sorted(expected), "{list}");
        let (_, warnings) = Draft::read("zoo.cfg", &text, &[]).finish(MyId::Unchecked, None).unwrap();
        assert!(!warnings.iter().any(|warning| warning.to_string().contains("unknown key")), "{warnings:?}");
    }
}

#[test]
fn bitnamis_users_become_a_jaas_file_and_the_acl_of_the_root() {
    let list = "ZOO_ENABLE_AUTH=yes|ZOO_SERVER_USERS=ann, bob@home|ZOO_SERVER_PASSWORDS=a\"b;c\\d|ZOO_CLIENT_USER=ann|\
                ZOO_CLIENT_PASSWORD_FILE=/secret|ZOO_ENABLE_QUORUM_AUTH=yes|ZOO_QUORUM_SERVER_USERS=q|\
                ZOO_QUORUM_SERVER_PASSWORDS=p|ZOO_QUORUM_LEARNER_USER=q|ZOO_QUORUM_LEARNER_PASSWORD=p";
    let Generated { zoo_cfg, jaas } = generate(Bitnami, list).unwrap();
    assert!(zoo_cfg.contains("SASLAuthenticationProvider\n") && zoo_cfg.contains("serverRequireSasl=true\n"));
    let wanted = ["Server", "Client", "QuorumServer", "QuorumLearner"].map(|name| (name, true));
    let jaas = Jaas::read("jaas", jaas.unwrap().as_bytes(), &wanted, &|_| None).unwrap();
    let section = |name| jaas.section(name).unwrap().unwrap();
    let users =
        |name| Vec::from_iter(section(name).users().into_iter().map(|(user, word)| format!("{user} {word}")));
    assert_eq!(users("Server"), ["ann a\"b", "bob@home c\\d"]);
    assert_eq!(users("QuorumServer"), ["q p"]);
    assert_eq!(section("Client").own_login(), Some(("ann", "from a file")));
    assert_eq!(section("QuorumLearner").own_login(), Some(("q", "p")));
    assert_eq!(Bitnami.root_users(&variables(list)), ["ann", "bob@home"]);
    assert!(Bitnami.root_users(&variables(&format!("{list}|ZOO_SERVER_ID=2"))).is_empty());
}

#[test]
fn what_an_image_refuses_is_refused_with_the_variable() {
    for (dialect, list, says) in [
        (Official, "ZOO_SERVERS=a:2888:3888", "ZKCTL_DIALECT=bitnami"),
        (Official, "ZOO_CFG_EXTRA_FILE=/none", "ZOO_CFG_EXTRA_FILE: cannot read /none"),
        (Confluent, "", "set ZOOKEEPER_CLIENT_PORT"),
        (Confluent, "ZOOKEEPER_CLIENT_PORT=1|ZOOKEEPER_SERVERS=a:1:2", "needs ZOOKEEPER_SERVER_ID"),
        (Bitnami, "ZOO_SERVERS=server.1=a:2888:3888;2181", "ZKCTL_DIALECT=official"),
        (Bitnami, "ZOO_SERVERS=a:1:2::2,b:1:2", "two servers have the id 2"),
        (
            Bitnami,
            "ZOO_ENABLE_AUTH=1|ZOO_SERVER_USERS=a|ZOO_SERVER_PASSWORDS=hush hush",
            "ZOO_SERVER_PASSWORDS has 2",
        ),
        (Bitnami, "ZOO_ENABLE_QUORUM_AUTH=yes", "needs ZOO_QUORUM_LEARNER_USER"),
    ] {
        let refusal = generate(dialect, list).err().unwrap();
        assert!(refusal.contains(says) && !refusal.contains("hush"), "{refusal}");
    }
    let starts = ["", "ALLOW_ANONYMOUS_LOGIN=no", "ALLOW_ANONYMOUS_LOGIN=yes", "ZOO_ENABLE_AUTH=true"];
    assert_eq!(starts.map(|list| Bitnami.check(&variables(list)).is_ok()), [false, false, true, true]);
}

/// A container without files, in which these dialects have a database in these directories.
struct OnlyDatabases<'a>(&'a Variables, &'a [(Dialect, &'a str)]);

impl Files for OnlyDatabases<'_> {
    fn text(&self, _: &Path) -> Option<Result<String, String>> {
        None
    }

    fn secret(&self, _: &str) -> Result<String, String> {
        Err("no such file".into())
    }

    fn database(&self, dir: &Path) -> Option<Database> {
        let (_, dir) = self.1.iter().find(|(dialect, _)| dir == Path::new(dialect.data_dir(self.0)))?;
        Some(Database { dir: dir.into(), is_standalone: false })
    }
}

#[test]
fn the_dialect_follows_the_setting_the_database_the_variables_and_the_mounts() {
    let chosen = |list: &str, databases: &[(Dialect, &str)], named: &[&str]| {
        let variables = variables(list);
        let choice = decide(&variables, &mounts(named), &OnlyDatabases(&variables, databases), None);
        choice.map_or_else(|why| why, |choice| format!("{} by {}", choice.dialect.name(), choice.reason))
    };
    let two = [(Official, "/data"), (Bitnami, "/bitnami/zookeeper/data")];
    let shared = [(Confluent, "/d"), (Bitnami, "/d")];
    for (choice, expected) in [
        (chosen("", &[], &[]), "official by default"),
        (chosen("ZOO_TICK_TIME=1|ZOOKEEPER_TICK_TIME=1", &[], &["/logs"]), "official by default"),
        (chosen("ZOOKEEPER_CLIENT_PORT=tcp://10.0.0.1:2181", &[], &[]), "official by default"),
        (chosen("ZKCTL_DIALECT=Official", &two, &["/bitnami"]), "official by ZKCTL_DIALECT"),
        (chosen("ZKCTL_DIALECT=cp", &[], &[]), "ZKCTL_DIALECT: `cp` is not a dialect"),
        (chosen("", &two, &[]), "both /data and /bitnami/zookeeper/data hold a database"),
        (chosen("ZOO_MY_ID=1|ALLOW_ANONYMOUS_LOGIN=1", &two[1..], &["/data"]), "bitnami by its database"),
        (
            chosen("ZOOKEEPER_CLIENT_PORT=1|ALLOW_ANONYMOUS_LOGIN=1", &shared, &["/bitnami"]),
            "bitnami by the mounts",
        ),
        (chosen("ZOO_MY_ID=1", &[], &["/var/lib/zookeeper/log"]), "official by the variables"),
        (chosen("ALLOW_ANONYMOUS_LOGIN=yes", &[], &["/data"]), "bitnami by the variables"),
        (chosen("", &[], &["/datalog"]), "official by the mounts"),
        (chosen("ZOOKEEPER_CLIENT_PORT=2181", &[], &[]), "confluent by the variables"),
        (
            chosen("ZOO_SERVERS=a:1:2|ALLOW_ANONYMOUS_LOGIN=1|ZOO_MY_ID=1", &[], &[]),
            "bitnami by the variables",
        ),
        (
            chosen("ZOO_SERVERS=server.1=a:1:2|ZOO_MY_ID=1|ALLOW_ANONYMOUS_LOGIN=1", &[], &[]),
            "official by the variables",
        ),
    ] {
        assert!(choice.starts_with(expected), "{choice}, not {expected}");
    }
}

#[test]
fn variables_without_effect_are_named_but_not_service_links() {
    let list = "ZOO_TICKTIME=1|ZOO_HEAP_SIZE=1|ZKCTL_DIALEKT=x|PATH=/bin|ZOOKEEPER_SERVICE_HOST=10.0.0.1|\
                ZOO_SERVICE_PORT_CLIENT=1|ZOOKEEPER_PORT=tcp://a:1|ZOOKEEPER_HEADLESS_PORT_2181_TCP_PROTO=tcp";
    let lacks = "has no effect: the official image has no such variable";
    let expected = [
        format!("ZKCTL_DIALEKT {lacks}; did you mean ZKCTL_DIALECT?"),
        format!("ZOO_HEAP_SIZE {lacks}. It belongs to ZKCTL_DIALECT=bitnami"),
        format!("ZOO_TICKTIME {lacks}; did you mean ZOO_TICK_TIME?"),
    ];
    assert_eq!(variables(list).without_effect(Official), expected);
}

#[test]
fn flags_and_log_levels_come_from_each_images_variables() {
    let all = variables(
        "JVMFLAGS=-Da|SERVER_JVMFLAGS=-Db|KAFKA_OPTS=-Dc|JAVA_TOOL_OPTIONS=-Dd|ZOO_LOG4J_PROP=WARN,CONSOLE|\
         ZOO_LOG_LEVEL=DEBUG|ZOOKEEPER_4LW_COMMANDS_WHITELIST=ruok, mntr",
    );
    assert_eq!(Dialect::ALL.map(|d| d.jvm_flags(&all)), ["-Dd -Db -Da", "-Dd -Dc", "-Dd -Db -Da"]);
    assert_eq!(Dialect::ALL.map(|d| d.log_level(&all)), [Some("warn"), None, Some("debug")]);
    assert_eq!(Dialect::ALL.map(|d| d.default_flags(&all).ends_with("=ruok,mntr")), [false, true, false]);
}

#[test]
fn data_outside_a_named_volume_gets_a_warning() {
    let mounts = mounts(&["/data", "/var/lib/zookeeper"]);
    assert_eq!(mounts.warning("dataDir", Path::new("/data/sub")), None);
    for (dir, says) in [
        ("/datalog", "on an anonymous volume, so"),
        ("/var/lib/zookeeper/data", "is mounted over part of the named volume at /var/lib/zookeeper,"),
        ("/dev/shm/d", "on a temporary volume"),
        ("/database", "on no volume"),
    ] {
        assert!(mounts.warning("dataDir", Path::new(dir)).unwrap().contains(says), "{dir}");
    }
}

#[test]
fn only_a_log_directory_that_the_user_has_not_chosen_lacks_a_volume() {
    let lacks = |named: &[&str], data: &str, log: &str| {
        mounts(named).lacks_log_volume(Path::new(data), Path::new(log))
    };
    assert!(lacks(&["/data"], "/data", "/datalog"));
    assert!(lacks(&["/data/version-2"], "/data", "/datalog"));
    assert!(lacks(&["/var/lib/zookeeper/data"], "/var/lib/zookeeper/data", "/var/lib/zookeeper/log"));
    for (named, log) in [
        (&[][..], "/datalog"),
        (&["/data", "/datalog"], "/datalog"),
        (&["/data", "/datalog/version-2"], "/datalog"),
        (&["/data"], "/data"),
        (&["/data"], "/elsewhere"),
    ] {
        assert!(!lacks(named, "/data", log), "{named:?} {log}");
    }
}

#[test]
fn only_a_declared_volume_inside_a_named_one_hides_data() {
    let refusal = |named: &[&str], dir: &str| mounts(named).refusal_if_hidden("dataDir", Path::new(dir));
    let hidden = refusal(&["/var", "/var/lib/zookeeper"], "/var/lib/zookeeper/data/1").unwrap();
    assert!(hidden.contains("at /var/lib/zookeeper/data: with `subPath: data`"), "{hidden}");
    for (named, dir) in [
        (&["/var/lib/zookeeper"][..], "/var/lib/zookeeper"),
        (&["/var/lib/zookeeper"], "/data"),
        (&["/var/lib/zookeeper", "/var/lib/zookeeper/data"], "/var/lib/zookeeper/data"),
        (&["/var/lib/zookeeper/data/1"], "/var/lib/zookeeper/data/1"),
        (&[], "/var/lib/zookeeper/data"),
    ] {
        assert_eq!(refusal(named, dir), None, "{named:?} {dir}");
    }
}
