//! The rule of the choice, over seeded mixes of variables, mounts and databases, and at its edges.

use std::collections::BTreeMap;

use super::Dialect::{Bitnami, Confluent, Official};
use super::tests::{mounts, variables};
use super::*;

const DATA: [&str; 3] = ["/data", "/var/lib/zookeeper/data", "/bitnami/zookeeper/data"];
const OFFICIAL_3: &str =
    "ZOO_SERVERS=server.1=a:1:2;2181 server.2=b:1:2:participant;2181 server.3=c:1:2;2181";
const CONFLUENT_3: &str =
    "ZOOKEEPER_CLIENT_PORT=2181|ZOOKEEPER_SERVER_ID=2|ZOOKEEPER_SERVERS=a:1:2;b:1:2;c:1:2";

#[derive(Clone, Debug, Default)]
struct Container {
    variables: String,
    mounts: Vec<&'static str>,
    files: BTreeMap<PathBuf, String>,
    /// Whether each is a standalone server's.
    databases: BTreeMap<PathBuf, bool>,
}

impl Files for Container {
    fn text(&self, file: &Path) -> Option<Result<String, String>> {
        self.files.get(file).map(|text| if text == "denied" { Err(text.clone()) } else { Ok(text.clone()) })
    }

    fn secret(&self, file: &str) -> Result<String, String> {
        self.text(file.as_ref()).unwrap_or(Err("no such file".into()))
    }

    fn database(&self, dir: &Path) -> Option<Database> {
        self.databases
            .get(dir)
            .map(|is_standalone| Database { dir: dir.into(), is_standalone: *is_standalone })
    }
}

/// A server that has started.
struct Started {
    dialect: Dialect,
    /// zoo.cfg, the JAAS file, the JVM flags and `java.env`.
    text: String,
    is_mounted: bool,
    data: PathBuf,
    id: String,
}

impl Started {
    fn is_ensemble(&self) -> bool {
        self.text.contains("server.2=")
    }
}

impl Container {
    /// Adds `NAME=VALUE`, a mount `/PATH`, a mounted file `/PATH<TEXT` or a database `/PATH!standalone`. `|` separates them.
    fn with(&self, items: &'static str) -> Container {
        let mut new = self.clone();
        for item in items.split('|') {
            if !item.starts_with('/') {
                new.variables += &format!("|{item}");
            } else if let Some((dir, kind)) = item.split_once('!') {
                new.databases.insert(dir.into(), kind == "standalone");
            } else if let Some((file, text)) = item.split_once('<') {
                new.mounts.push(file);
                new.files.insert(file.into(), text.into());
            } else {
                new.mounts.push(item);
            }
        }
        new
    }

    fn as_dialect(&self, dialect: Dialect) -> Container {
        Container {
            variables: format!("{}|ZKCTL_DIALECT={}", self.variables, dialect.name()),
            ..self.clone()
        }
    }

    fn decide(&self, given: Option<&str>) -> Result<Choice, String> {
        decide(&variables(&self.variables), &mounts(&self.mounts), self, given.map(Path::new))
    }

    /// Leaves the files that a server leaves.
    fn start(&mut self) -> Result<Started, String> {
        let Choice { dialect, variables, config, .. } = self.decide(None)?;
        let usual = dialect.config_file(&variables);
        let is_mounted = matches!(config, Config::File(_));
        let mut text = match config {
            Config::File(file) => self.files[&file].clone(),
            Config::Generated(generated) => {
                let more = generated.jaas.as_ref().map_or(String::new(), |_| format!("{JAAS}=/generated\n"));
                self.files.insert(usual.clone(), generated.text(&more, false));
                generated.zoo_cfg + &generated.jaas.unwrap_or_default()
            }
        };
        text += &format!("\n{}\n", dialect.jvm_flags(&variables));
        text.extend(self.files.get(&usual.with_file_name("java.env")).cloned());
        let data = PathBuf::from(text.lines().find_map(|line| line.strip_prefix("dataDir=")).unwrap());
        let wanted = variables.get(dialect.id_variable());
        let id = self.files.entry(data.join("myid")).or_insert(wanted.unwrap_or("1").into());
        if let Some(wanted) = wanted.filter(|_| dialect == Confluent) {
            *id = wanted.into();
        }
        let started = Started { dialect, id: id.clone(), text, is_mounted, data };
        self.databases.entry(started.data.clone()).or_insert(!started.is_ensemble());
        Ok(started)
    }
}

/// Items that name members or a protection, what shows that they have taken effect, and the dialect whose mounted configuration
/// overrides them.
const GUARDED: &[(&str, &str, Option<Dialect>)] = &[
    ("ZOO_SERVERS=server.1=o1:1:2;2181 server.2=o2:1:2;2181 server.3=o3:1:2;2181", "=o3:1:2", Some(Official)),
    ("ZOO_SERVERS=b1:1:2,b2:1:2,b3:1:2", "=b3:1:2", Some(Bitnami)),
    ("ZOOKEEPER_SERVERS=c1:1:2;c2:1:2;c3:1:2", "=c3:1:2", None),
    ("ZOO_SERVER_LIST=u1:1:2,u2:1:2", "server.2=", None),
    ("ZOO_ENABLE_AUTH=yes|ZOO_SERVER_USERS=ann|ZOO_SERVER_PASSWORDS=hush", "user_ann", Some(Bitnami)),
    ("ZOO_ENABLE_AUTH_FILE=/yes|ZOO_SERVER_USERS=ann|ZOO_SERVER_PASSWORDS=hush", "user_ann", Some(Bitnami)),
    ("ZOO_TLS_CLIENT_ENABLE=true|ZOO_TLS_CLIENT_KEYSTORE_FILE=/b.jks", "=/b.jks", Some(Bitnami)),
    ("ZOO_CFG_enforce_auth_enabled=true", "enforce.auth.enabled=true", Some(Bitnami)),
    ("ZOO_CFG_EXTRA=sslQuorum=true", "sslQuorum=true", Some(Official)),
    ("ZOOKEEPER_SECURE_CLIENT_PORT=2182", "secureClientPort=2182", None),
    ("ZOOKEEPER_SKIP_ACL=yes", "skipACL=yes", None),
    ("ZOOKEEPER_SESSION_REQUIRE_CLIENT_SASL_AUTH=true", "sessionRequireClientSASLAuth=true", None),
    ("KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config=/k.jaas", "=/k.jaas", None),
    ("JVMFLAGS=-Dzookeeper.DigestAuthenticationProvider.superDigest=super:hush", "=super:hush", None),
    ("SERVER_JVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuth=true", "SASLAuth=true", None),
    ("/conf/java.env<export JVMFLAGS=\"-Dzookeeper.enforce.auth.schemes=digest\"", "schemes=digest", None),
    ("/conf/zoo.cfg<dataDir=/data\nserver.1=m1:1:2\nserver.2=m2:1:2\nserver.3=m3:1:2", "=m3:1:2", None),
    (
        "/etc/kafka/zookeeper.properties<dataDir=/var/lib/zookeeper/data\nssl.keyStore.location=/m.jks",
        "=/m.jks",
        None,
    ),
    ("/opt/bitnami/zookeeper/conf/zoo.cfg<dataDir=/data\nserver.1=n1:1:2\nserver.2=n2:1:2", "=n2:1:2", None),
];
const IDS: [&str; 3] = ["ZOO_MY_ID=2", "ZOOKEEPER_SERVER_ID=2", "ZOO_SERVER_ID=3"];
const HARMLESS: &[&str] = &[
    "ALLOW_ANONYMOUS_LOGIN=yes",
    "ZOOKEEPER_CLIENT_PORT=2181",
    "ZOOKEEPER_TICK_TIME=2000|ZOOKEEPER_SASL_ENABLED=false",
    "ZOO_HEAP_SIZE=512|ZOO_TLS_QUORUM_ENABLE=no|ZOO_TLS_QUORUM_KEYSTORE_FILE=/q.jks",
    "ZOO_STANDALONE_ENABLED=true",
    "/data",
    "/var/lib/zookeeper/data",
    "/bitnami",
    "/etc/kafka/jaas.conf<Server {};",
];

/// SplitMix64.
struct Seed(u64);

impl Seed {
    fn one_in(&mut self, n: u64) -> bool {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ z >> 31).is_multiple_of(n)
    }
}

struct Mix {
    container: Container,
    guarded: Vec<(&'static str, &'static str, Option<Dialect>)>,
    ids: Vec<&'static str>,
}

/// The variable or file with which an item begins.
fn name_of(item: &str) -> &str {
    item.split(['=', '<']).next().unwrap().trim_end_matches("_FILE")
}

impl Mix {
    fn new(seed: &mut Seed) -> Mix {
        let mut guarded: Vec<_> = GUARDED.iter().copied().filter(|_| seed.one_in(12)).collect();
        guarded.dedup_by_key(|(item, ..)| name_of(item));
        let ids: Vec<_> = IDS.into_iter().filter(|_| seed.one_in(3)).collect();
        let harmless = HARMLESS.iter().filter(|_| seed.one_in(3));
        let items = guarded.iter().map(|(item, ..)| item).chain(&ids).chain(harmless);
        let container =
            items.fold(Container::default().with("/yes<yes\n"), |container, item| container.with(item));
        Mix { container, guarded, ids }
    }

    /// What has not taken effect, and is not exempt.
    fn ignored(&self, server: &Started) -> Vec<&str> {
        let is_overridden = |item: &str, owner| {
            // Both images have this variable.
            let is_own = owner == Some(server.dialect)
                || name_of(item) == "ZOO_SERVERS" && server.dialect != Confluent;
            server.is_mounted && is_own
        };
        let lost = self
            .guarded
            .iter()
            .filter(|(item, mark, owner)| !server.text.contains(mark) && !is_overridden(item, *owner));
        // As in the images, `myid` overrides the dialect's own variable.
        let is_wrong = |id: &&&str| {
            server.is_ensemble() && !id.ends_with(&server.id) && name_of(id) != server.dialect.id_variable()
        };
        lost.map(|(item, ..)| item)
            .chain(self.ids.iter().filter(is_wrong))
            .map(|item| name_of(item))
            .collect()
    }
}

fn seeds() -> impl Iterator<Item = (u64, Seed)> {
    (0..1200).map(|number| (number, Seed(number)))
}

#[test]
fn members_and_protections_take_effect_or_the_refusal_names_them() {
    let (mut guarded_starts, mut refusals) = (0, 0);
    for (number, mut seed) in seeds() {
        let mut mix = Mix::new(&mut seed);
        mix.container
            .databases
            .extend(DATA.into_iter().filter(|_| seed.one_in(6)).map(|dir| (dir.into(), false)));
        let before = &mix.container;
        let about = format!("seed {number}: {before:?}");
        let mut after = before.clone();
        let explicit = Dialect::ALL.map(|dialect| before.as_dialect(dialect).start().ok());
        let opens =
            |server: &Started| before.databases.is_empty() || before.databases.contains_key(&server.data);
        let is_its_own = |server: &&Started| !server.is_mounted;
        assert!(explicit.iter().flatten().filter(is_its_own).all(opens), "{about}");
        match after.start() {
            Ok(server) => {
                assert_eq!(mix.ignored(&server), [""; 0], "{about}");
                assert!(opens(&server), "{about}");
                guarded_starts += usize::from(!mix.guarded.is_empty());
                let again = after.start().unwrap_or_else(|why| panic!("{about}: {why}"));
                assert_eq!(
                    (again.dialect, again.data, again.id),
                    (server.dialect, server.data, server.id),
                    "{about}"
                );
            }
            Err(why) if why.contains("would create an empty database") => {
                assert!(!before.databases.is_empty(), "{about}")
            }
            Err(why) if why.starts_with("both ") => assert!(before.databases.len() > 1, "{about}: {why}"),
            Err(why) => {
                let names =
                    mix.guarded.iter().map(|(item, ..)| item).chain(&mix.ids).map(|item| name_of(item));
                let is_guard = why.contains("ALLOW_ANONYMOUS_LOGIN=yes");
                let lacks_port = why.contains("set ZOOKEEPER_CLIENT_PORT");
                assert!(
                    is_guard || lacks_port || names.into_iter().any(|name| why.contains(name)),
                    "{about}: {why}"
                );
                assert!(!why.contains("hush"), "{why}");
                let could = explicit.iter().flatten().any(|server| mix.ignored(server).is_empty());
                assert!(!could || is_guard || !before.databases.is_empty(), "{about}: {why}");
                refusals += 1;
            }
        }
    }
    assert!(guarded_starts > 100 && refusals > 100, "{guarded_starts} and {refusals}");
}

#[test]
fn a_standalone_database_of_an_earlier_guess_never_joins_an_ensemble() {
    let mut refusals = 0;
    for (number, mut seed) in seeds() {
        let mix = Mix::new(&mut seed);
        let (variables, mounts) = (variables(&mix.container.variables), mounts(&mix.container.mounts));
        // The choice of the release 5e5bc183.
        let rank = |dialect: &Dialect| {
            (dialect.mount_points().iter().any(|dir| mounts.has_own_in(dir)), dialect.evidence(&variables))
        };
        let guess = Dialect::ALL.into_iter().rev().max_by_key(rank).unwrap();
        let mut earlier = mix.container.as_dialect(guess);
        let Ok(old) = earlier.start() else { continue };
        let mut container = Container { databases: earlier.databases, ..mix.container.clone() };
        container.files.insert(old.data.join("myid"), old.id.clone());
        let about = format!("seed {number}: {container:?}");
        let server = container.clone().start().unwrap_or_else(|why| {
            assert!(!mix.ignored(&old).is_empty(), "{about}: {why}");
            refusals += 1;
            let named = why.rsplit("ZKCTL_DIALECT=").next().unwrap();
            let named = Dialect::ALL.into_iter().find(|dialect| named.starts_with(dialect.name()));
            container.as_dialect(named.unwrap_or_else(|| panic!("{about}: {why}"))).start().unwrap()
        });
        assert_eq!((&server.data, server.is_ensemble()), (&old.data, old.is_ensemble()), "{about}");
        assert!(server.dialect == guess || !mix.ignored(&old).is_empty() || server.is_mounted, "{about}");
    }
    assert!(refusals > 100, "{refusals}");
}

fn outcome(container: &Container, given: Option<&str>) -> String {
    container
        .decide(given)
        .map_or_else(|why| why, |choice| format!("{} by {}", choice.dialect.name(), choice.reason))
}

/// Two lists of items, and a part of the outcome.
const EDGES: &[(&str, &str, &str)] = &[
    (CONFLUENT_3, "/data", "confluent by the variables"),
    (CONFLUENT_3, "/conf/zoo.cfg<dataDir=/data", "confluent by what the others cannot do"),
    (CONFLUENT_3, "/conf/zoo.cfg<denied", "/conf/zoo.cfg (unreadable) would have no effect"),
    (
        CONFLUENT_3,
        "/data!standalone",
        "ZOOKEEPER_SERVERS (members) would have no effect. Set ZKCTL_DIALECT=official",
    ),
    (CONFLUENT_3, "/datalog!standalone", "/datalog holds a database"),
    (
        CONFLUENT_3,
        "/data!standalone|ZKCTL_DIALECT=confluent",
        "although /data already holds a database; set ZKCTL_DIALECT=official",
    ),
    (CONFLUENT_3, "/var/lib/zookeeper/data!standalone|/var/lib/zookeeper/data/myid<1", "its myid is 1, and"),
    (
        CONFLUENT_3,
        "/var/lib/zookeeper/data!standalone|/var/lib/zookeeper/data/myid<2",
        "confluent by its database",
    ),
    (CONFLUENT_3, "/etc/kafka/zookeeper.properties<skipACL=yes", "zookeeper.properties (ACLs)"),
    (CONFLUENT_3, "ZOOKEEPER_AUTH_PROVIDER_1=x", "ZOOKEEPER_AUTH_PROVIDER_1 (authentication)"),
    (
        CONFLUENT_3,
        "ZOOKEEPER_AUTH_PROVIDER_1=x|KAFKA_OPTS=-Djava.security.auth.login.config=/j",
        "confluent by",
    ),
    (CONFLUENT_3, "JVMFLAGS=@/flags|/flags<-Dzookeeper.skipACL=yes", "JVMFLAGS (ACLs)"),
    (OFFICIAL_3, "ZOO_MY_ID=2|ZOOKEEPER_SERVER_ID=2|ZOOKEEPER_SERVERS=a:1:2;b:1:2;c:1:2", "official by"),
    (
        OFFICIAL_3,
        "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_SERVER_ID=2",
        "In the official dialect: ZOO_SERVER_ID (members)",
    ),
    (OFFICIAL_3, "ZOO_MYID=2", "ZOO_MYID (members)"),
    (
        "",
        "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_SERVER_ID=1|ZOO_SERVERS=server.1=zk:2888:3888;2181",
        "official by what",
    ),
    ("", "ZOO_MY_ID=1|/etc/kafka/jaas.conf<", "official by the variables"),
    ("", "ZOO_SERVERS=server1=a:1:2 server2=b:1:2", "ZOO_SERVERS (members)"),
    ("", "ZOOKEEPER_SERVER_1=a:1:2|ZOOKEEPER_SERVER_2=b:1:2", "ZOOKEEPER_SERVER_1 (members)"),
    ("", "ZOOKEEPER_HOSTS=[::1]:2181,[::2]:2181|ZOO_USER=zookeeper|ZOO_ENABLE_AUTH=no|/data", "official by"),
    (
        "",
        "ZOO_DATA_DIR=/new|/data!standalone",
        "/data holds a database, but the server would create an empty database in /new",
    ),
    ("", "ZOO_DATA_DIR=/new|/data!standalone|ZKCTL_DIALECT=official", "official by"),
    ("", "ZOO_SERVER_ID=1", "no authentication is configured"),
    ("", "/bitnami", "no authentication is configured"),
    ("", "ALLOW_ANONYMOUS_LOGIN=no|ZOO_MY_ID=1|/data", "ALLOW_ANONYMOUS_LOGIN (authentication)"),
    ("", "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_SERVER_USERS=ann", "ZOO_SERVER_USERS (authentication)"),
    ("", "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_TLS_CLIENT_ENABLE=ture", "ZOO_TLS_CLIENT_ENABLE (TLS)"),
    ("", "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_TLS_CLIENT_AUTH=none|ZOO_TLS_QUORUM_CLIENT_AUTH=none", "bitnami by"),
    ("", "ZOO_ENABLE_AUTH_FILE=/none|/data", "ZOO_ENABLE_AUTH_FILE: cannot read /none"),
    ("", "ZOO_ENABLE_AUTH=yes|/data!standalone", "ZOO_ENABLE_AUTH (authentication)"),
    ("", "ZOO_ENABLE_AUTH=yes|ZKCTL_DIALECT=official", "official by ZKCTL_DIALECT"),
];

#[test]
fn the_edges_of_the_rule() {
    for (base, items, says) in EDGES {
        let outcome = outcome(&Container::default().with(base).with(items), None);
        assert!(outcome.contains(says), "{items}: {outcome}");
    }
}

const BITNAMI_SASL: &str = "ALLOW_ANONYMOUS_LOGIN=yes|JVMFLAGS=-Djava.security.auth.login.config=/j";
const CONFLUENT_SASL: &str = "ZOOKEEPER_CLIENT_PORT=2181|ZOOKEEPER_AUTH_PROVIDER_SASL=x";

/// Valid items, one with a typo, and the fix that its refusal names.
const TYPOS: &[(&str, &str, &str)] = &[
    (BITNAMI_SASL, "ZOO_ENABLE_AUTH=\"yes\"", "write yes or no, without quotes"),
    (BITNAMI_SASL, "ZOO_ENABLE_QUORUM_AUTH=yse", "write yes or no"),
    (BITNAMI_SASL, "ZOO_ENABLE_AUHT=yes", "rename it to ZOO_ENABLE_AUTH"),
    ("ZOO_ENABLE_AUTH=yes|ZOO_TLS_QUORUM_ENABLE=yes", "ZOO_TLS_CLIENT_ENABLE='true'", "write yes or no"),
    ("ZOO_ENABLE_AUTH=yes|ZOO_TLS_CLIENT_ENABLE=yes", "ZOO_TLS_QUORUM_ENABLE=ture", "write yes or no"),
    ("ZOO_ENABLE_AUTH=yes|ZOO_TLS_CLIENT_ENABLE=yes", "ZOO_TLS_CLIENT_AUTH=ned", "write need, want or none"),
    (BITNAMI_SASL, "ZOO_CFG_sessionRequireClientSASLAuth=yes", "write true or false"),
    (BITNAMI_SASL, "ZOO_CFG_SESSIONREQUIRECLIENTSASLAUTH=true", "write sessionRequireClientSASLAuth"),
    (BITNAMI_SASL, "ZOO_CFG_ssl_clientAuht=need", "write ssl.clientAuth"),
    (CONFLUENT_SASL, "ZOOKEEPER_SSL_QUORUM=\"true\"", "write true or false, without quotes"),
    (CONFLUENT_SASL, "ZOOKEEPER_SESSION_REQUIRE_CLIENT_SASL_AUHT=true", "set sessionRequireClientSASLAuth"),
    (CONFLUENT_SASL, "KAFKA_OPTS=\"-Djava.security.auth.login.config=/j\"", "remove the quotes"),
    (CONFLUENT_SASL, "KAFKA_OPTS=-Dzookeeper.sessionRequireClientSASLAuth=true'", "without quotes"),
    ("", "JVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuht=true", "write sessionRequireClientSASLAuth"),
    ("", "JVMFLAGS=-Dzookeper.enforce.auth.enabled=true", "write zookeeper.enforce.auth.enabled"),
    ("", "JVMFLAGS=-Dzookeeper.admin.needClientAuth=1", "write true or false"),
    ("", "ZOO_CFG_EXTRA=quorum.auth.enableSasl=ture", "write true or false"),
    ("", "ZOO_CFG_EXTRA=zookeeper.enforce.auth.enabled=true", "write enforce.auth.enabled"),
    ("", "ZOO_CFG_EXTRA=ssl.keyStore.pasword=hush", "write ssl.keyStore.password"),
    ("", "/conf/zoo.cfg<dataDir=/data\nenforce.auth.enabled=\"true\"", "without quotes"),
];

#[test]
fn quotes_and_typos_leave_no_protection_off() {
    for (base, item, fix) in TYPOS {
        let base = Container::default().with(base);
        let container = base.with(item);
        let outcome = outcome(&container, None);
        assert!(outcome.starts_with(name_of(item)) && outcome.contains(fix), "{item}: {outcome}");
        assert!(!outcome.contains("hush"), "{outcome}");
        assert!(container.as_dialect(base.decide(None).unwrap().dialect).decide(None).is_ok(), "{item}");
    }
    for items in [
        "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_ENABLE_AUTH=\"no\"|ZOO_CFG_sslQuorum=FALSE",
        "ALLOW_ANONYMOUS_LOGIN=yes|ZOO_TLS_CLIENT_ENABLE=ture|/opt/bitnami/zookeeper/conf/zoo.cfg<dataDir=/d",
        "ZOO_CFG_EXTRA=requireClientAuthScheme=sasl quorum.auth.learner.loginContext=L tickTme=1 superUser.1=a",
        "ZOO_CFG_EXTRA=sslQuorum=True sslquorum=True authProvider.1=x skipACL=true",
        "JVMFLAGS=-Dzookeeper.sasl.client=true -Dzookeeper.sasl.clientconfig=C -Djavax.net.ssl.keyStore=/k",
        "/conf/zoo.cfg<dataDir=/data\nzookeeper.superUser=ann\nsessionRequireClientSASLAuth=true ",
        "/conf/java.env<JVMFLAGS=\"-Dzookeeper.sessionRequireClientSASLAuth=$REQUIRED\"",
    ] {
        let container = Container::default().with(items);
        assert!(container.decide(None).is_ok(), "{items}: {}", outcome(&container, None));
    }
}

#[test]
fn a_refusal_offers_no_dialect_that_would_ignore_the_members() {
    let without_port = "ZOOKEEPER_SERVER_ID=2|ZOOKEEPER_SERVERS=a:1:2;b:1:2;c:1:2|/data";
    let outcome = outcome(&Container::default().with(without_port), None);
    assert!(outcome.contains("set ZOOKEEPER_CLIENT_PORT") && !outcome.contains("ZKCTL_DIALECT"), "{outcome}");
}

#[test]
fn a_custom_command_may_edit_the_configuration_or_set_other_variables() {
    let none = Container::default();
    let text = Official.generate(&variables("")).unwrap().text("", true);
    let with_file =
        |text: String| Container { files: [("/conf/zoo.cfg".into(), text)].into(), ..none.clone() };
    let (unchanged, edited) = (with_file(text.clone()), with_file(text + "skipACL=yes\n"));
    let members = "ZOO_SERVERS=server.1=a:1:2 server.2=b:1:2";
    assert_eq!(outcome(&edited, None), "official by its configuration");
    assert!(outcome(&edited.with(members), None).contains("ZOO_SERVERS (members) would have no effect"));
    for given in [None, Some("/conf/zoo.cfg")] {
        assert!(matches!(unchanged.with(members).decide(given).unwrap().config, Config::Generated(_)));
        assert_eq!(outcome(&unchanged.with(CONFLUENT_3), given), "confluent by the variables");
    }
    for dialect in Dialect::ALL {
        let defaults = command_environment(dialect, &variables("ZOO_TICK_TIME=1"));
        let later = defaults.into_iter().map(|(name, value)| (name.into(), value));
        let later = Variables::new(later.chain([("ZOO_INIT_LIMIT".into(), "77".into())]));
        assert_eq!(Vec::from_iter(later.names()), ["ZKCTL_DEFAULTS", "ZOO_INIT_LIMIT"]);
    }
}

/// A container that can start in each dialect.
const ANY_DIALECT: &str = "ZOOKEEPER_CLIENT_PORT=2181|ALLOW_ANONYMOUS_LOGIN=yes";

/// The whitelist that the server gets: the one in zoo.cfg, or else the one in the last flag.
fn whitelist_of(container: &Container) -> Option<String> {
    let Choice { dialect, variables, config, .. } = container.decide(None).unwrap();
    let script = container.files.get(Path::new("/conf/java.env")).cloned().unwrap_or_default();
    let flags = [dialect.default_flags(&variables), dialect.jvm_flags(&variables), script];
    let mut settings = reading::defines(&flags.join(" "), container);
    settings.extend(match config {
        Config::File(file) => reading::entries(&container.files[&file]),
        Config::Generated(generated) => reading::entries(&generated.zoo_cfg),
    });
    settings.remove("4lw.commands.whitelist").map(|words| words.replace(' ', ""))
}

#[test]
fn a_whitelist_takes_effect_in_any_dialect() {
    for items in [
        "ZOO_4LW_COMMANDS_WHITELIST=ruok, conf",
        "ZOO_4LW_COMMANDS_WHITELIST_FILE=/words|/words<ruok,conf\n",
        "ZOOKEEPER_4LW_COMMANDS_WHITELIST=ruok, conf",
        "ZOOKEEPER_4LW_COMMANDS_WHITELIST_FILE=/words|/words<ruok,conf\n",
        "ZOO_CFG_4lw_commands_whitelist=ruok,conf",
        "ZOO_CFG_EXTRA=snapCount=9 4lw.commands.whitelist=ruok,conf tickTime=9",
        "JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=ruok,conf -Xmx1g",
        "SERVER_JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=ruok,conf",
        "KAFKA_OPTS=-Dzookeeper.4lw.commands.whitelist=ruok,conf",
        "JAVA_TOOL_OPTIONS=-Dzookeeper.4lw.commands.whitelist=ruok,conf",
    ] {
        for dialect in Dialect::ALL {
            let container = Container::default().with(ANY_DIALECT).with(items).as_dialect(dialect);
            let words = whitelist_of(&container).unwrap_or_default();
            assert_eq!(words.trim_start_matches("srvr,mntr,"), "ruok,conf", "{dialect:?}: {items}");
            let warnings = container.decide(None).unwrap().variables.without_effect(dialect);
            let denial = format!("{} has no effect:", items.split_once('=').unwrap().0);
            assert!(!warnings.iter().any(|warning| warning.starts_with(&denial)), "{warnings:?}");
        }
    }
}

#[test]
fn a_whitelist_of_another_dialect_replaces_none_that_the_dialect_reads() {
    let stray =
        Container::default().with(ANY_DIALECT).with("KAFKA_OPTS=-Dzookeeper.4lw.commands.whitelist=dump");
    for (dialect, items, expected) in [
        (Official, "ZOO_4LW_COMMANDS_WHITELIST=ruok", Some("ruok")),
        (Official, "JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=ruok", Some("ruok")),
        (Official, "/conf/java.env<JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=ruok", Some("ruok")),
        (Official, "/conf/zoo.cfg<dataDir=/data", None),
        (Confluent, "ZOO_4LW_COMMANDS_WHITELIST=*", Some("dump")),
        (Bitnami, "ZOO_4LW_COMMANDS_WHITELIST=ruok", Some("ruok")),
        (Bitnami, "ZOOKEEPER_4LW_COMMANDS_WHITELIST=ruok", Some("srvr,mntr,dump,ruok")),
    ] {
        let container = stray.with(items).as_dialect(dialect);
        assert_eq!(whitelist_of(&container).as_deref(), expected, "{dialect:?}: {items}");
    }
}
