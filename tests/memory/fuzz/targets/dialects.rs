//! Container dialects: the choice never panics, and naming the chosen dialect gives the same configuration.
//!
//! An input has one item a line: `NAME=VALUE`, a mount `/PATH`, a file `/PATH<TEXT` with `|` between its lines, or a database
//! `/PATH!standalone`.

use super::Target;
use harness::generate;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use zkctl_proto::container::{Choice, Config, Database, Files, Mounts, Variables, decide};
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "dialects", run, sample, memory: (2048, 1 << 18), runs: 500 };

#[derive(Default)]
struct Container {
    variables: BTreeMap<String, String>,
    mountinfo: String,
    files: BTreeMap<PathBuf, String>,
    /// Whether each is a standalone server's.
    databases: BTreeMap<PathBuf, bool>,
}

impl Files for Container {
    fn text(&self, file: &Path) -> Option<Result<String, String>> {
        self.files.get(file).cloned().map(Ok)
    }

    fn secret(&self, file: &str) -> Result<String, String> {
        self.text(file.as_ref()).unwrap_or(Err("no such file".into()))
    }

    fn database(&self, dir: &Path) -> Option<Database> {
        Some(Database { dir: dir.into(), is_standalone: *self.databases.get(dir)? })
    }
}

impl Container {
    fn add(&mut self, item: &str) {
        if !item.starts_with('/') {
            self.variables.extend(item.split_once('=').map(|(name, value)| (name.into(), value.into())));
        } else if let Some((file, text)) = item.split_once('<') {
            self.files.insert(file.into(), text.replace('|', "\n"));
        } else if let Some((dir, kind)) = item.split_once('!') {
            self.databases.insert(dir.into(), kind == "standalone");
        } else {
            self.mountinfo += &format!("9 1 8:0 /volumes/a/_data {item} rw - ext4 /dev/a rw\n");
        }
    }

    fn decide(&self) -> Result<Choice, String> {
        decide(&Variables::new(self.variables.clone()), &Mounts::parse(&self.mountinfo), self, None)
    }
}

fn configuration(choice: Choice) -> (String, Option<String>) {
    match choice.config {
        Config::File(file) => (file.display().to_string(), None),
        Config::Generated(generated) => (generated.zoo_cfg, generated.jaas),
    }
}

pub(crate) fn run(data: &[u8]) {
    let mut container = Container::default();
    String::from_utf8_lossy(data).lines().for_each(|item| container.add(item));
    let choice = match container.decide() {
        Ok(choice) => choice,
        Err(why) => return assert!(!why.is_empty()),
    };
    container.add(&format!("ZKCTL_DIALECT={}", choice.dialect.name()));
    assert_eq!(container.decide().map(configuration), Ok(configuration(choice)));
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let items = [
        "ZOO_MY_ID=1\nZOO_SERVERS=server.1=a:1:2;2181 server.2=b:1:2:participant;2181",
        "ZOOKEEPER_CLIENT_PORT=2181\nZOOKEEPER_SERVER_ID=2\nZOOKEEPER_SERVERS=a:1:2;b:1:2",
        "ALLOW_ANONYMOUS_LOGIN=yes\nZOO_SERVER_ID=1\nZOO_SERVERS=a:1:2::1,b:1:2:observer::2",
        "ZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=a,b\nZOO_SERVER_PASSWORDS_FILE=/p\n/p<x,y",
        "ZOO_TLS_CLIENT_ENABLE=true\nZOO_CFG_ssl_clientAuth=need",
        "ZOO_CFG_EXTRA=sessionRequireClientSASLAuth=true tickTime=500",
        "JVMFLAGS=-Djava.security.auth.login.config=/j -Dzookeeper.skipACL=yes",
        "/conf/zoo.cfg<dataDir=/data|clientPort=2181|server.1=a:1:2",
        "/conf/java.env<SERVER_JVMFLAGS=\"-Dzookeeper.superUser=a\"",
        "/data",
        "/bitnami/zookeeper\n/bitnami/zookeeper/data!ensemble",
        "/data!standalone",
    ];
    let chosen: Vec<_> = (0..=prng.below(3)).map(|_| generate::of(prng, &items)).collect();
    chosen.join("\n").into_bytes()
}
