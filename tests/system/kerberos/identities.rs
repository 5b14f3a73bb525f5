//! Principals become the same identities on zkctl and on Apache 3.9, with each client.
//!
//! A client program gets `PORT,PORT,...` and, for each principal, `PRINCIPAL,TICKET_CACHE`. As its n-th principal it creates `/NAME-n`
//! with the ACL `auth`, which the server replaces with the identity. The data says whether it could read `/locked`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::clients_site::Site;
use harness::command::Finished;
use harness::engine::Engine;
use harness::kdc::jaas_section;
use harness::paths::{installed, root};
use harness::server::Server;
use harness::wait::{DEADLINE, block_on, until};
use zkctl_client::{AclItem, Client, ClientError, CreateMode, ErrorCode, Options};

const REMOVE_HOST: &str = "kerberos.removeHostFromPrincipal=true\n";
const REMOVE_REALM: &str = "kerberos.removeRealmFromPrincipal=true\n";

fn source(name: &str) -> PathBuf {
    root().join("tests/processes/clients").join(name)
}

fn connect(server: &Server) -> impl Future<Output = Client> {
    let options = Options { session: DEADLINE, connect: DEADLINE, open: DEADLINE, ..Options::default() };
    let servers = vec![("127.0.0.1".to_owned(), server.port)];
    async { Client::connect(servers, options).await.unwrap() }
}

/// Creates `/locked`, which only a super user can read.
pub(super) fn lock(server: &Server) {
    block_on(async {
        let client = connect(server).await;
        let made = client.create("/locked", b"", CreateMode::Persistent).await;
        assert!(matches!(made, Ok(_) | Err(ClientError::Server(ErrorCode::NODEEXISTS))), "{made:?}");
        let acl = [AclItem { perms: 31, scheme: "digest".into(), id: "none:none".into() }];
        client.set_acl("/locked", &acl, -1).await.unwrap();
    });
}

/// The identities that a client program has left, with ` (super)` after that of a super user.
pub(super) fn identities(server: &Server, name: &str, count: usize) -> Vec<String> {
    block_on(async {
        let (client, mut found) = (connect(server).await, Vec::new());
        for path in (0..count).map(|n| format!("/{name}-{n}")) {
            let ((acl, _), (data, _)) = (client.acl(&path).await.unwrap(), client.get(&path).await.unwrap());
            let ids: Vec<_> =
                acl.iter().filter(|item| item.scheme == "sasl").map(|item| item.id.as_str()).collect();
            found.push(ids.join(" and ") + if data == b"super" { " (super)" } else { "" });
        }
        found
    })
}

pub(super) fn kazoo(site: &Site) -> Command {
    let mut python = site.kdc.command(installed(root().join("target/test-venv/bin/python")));
    python.arg(source("identities.py"));
    python
}

/// It logs in with a keytab, and is `java` with Apache's client and `curator` with Curator.
fn java(site: &Site, principals: &[&str]) -> Command {
    let keytab = site.kdc.keytab("clients.keytab", principals);
    let sections = principals
        .iter()
        .enumerate()
        .map(|(n, principal)| jaas_section(&format!("Client{n}"), &keytab, principal));
    let mut java = Command::new("java");
    java.args([
        "-Xmx256m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    ])
    .arg(format!(
        "-Djava.security.auth.login.config={}",
        site.write("client-jaas.conf", &sections.collect::<String>()).display()
    ))
    .arg(format!("-Djava.security.krb5.conf={}", site.kdc.conf().display()))
    .arg(format!("-Djdk.net.hosts.file={}", site.write("hosts", "127.0.0.1 localhost\n").display()))
    .arg("-cp")
    .arg(installed(root().join("target/originals/curator-5.9")).join("*"))
    .arg(source("Identities.java"));
    java
}

fn c_client(site: &Site) -> Command {
    let library = installed(root().join("target/originals/c-sasl/libzookeeper_mt.a"));
    let binary = site.kdc.dir().join("c-client");
    let mut cc = Command::new("cc");
    cc.args(["-Wall", "-Werror", "-DTHREADED", "-DHAVE_CYRUS_SASL_H", "-o"])
        .arg(&binary)
        .arg(source("identities.c"));
    Finished::of(cc.arg(library).args(["-lsasl2", "-lpthread", "-lm"]), "cc").expect(0);
    site.kdc.command(binary)
}

/// The identities of the principals under each of the settings. Fails unless all clients get them, from both engines.
fn agreed(settings: &[String], principals: &[&str], has_c_client: bool) -> Vec<Vec<String>> {
    let site = Site::new();
    let start = |lines: &String| [Engine::Apache39, Engine::Zkctl].map(|engine| site.server(engine, lines));
    let servers: Vec<_> = settings.iter().map(start).collect();
    let caches = principals.iter().map(|principal| (principal, site.kdc.ticket_cache(principal)));
    let arguments: Vec<_> =
        caches.map(|(principal, cache)| format!("{principal},{}", Path::display(&cache))).collect();
    for server in servers.iter().flatten() {
        until("it serves", || server.mode());
        lock(server);
    }
    let ports: Vec<_> = servers.iter().flatten().map(|server| server.port.to_string()).collect();
    for mut program in
        [java(&site, principals), kazoo(&site)].into_iter().chain(has_c_client.then(|| c_client(&site)))
    {
        let name = program.get_program().display().to_string();
        Finished::of(program.arg(ports.join(",")).args(&arguments), &name).expect(0);
    }
    let of_pair = |(pair, lines): (&[Server; 2], &String)| {
        let expected = identities(&pair[0], "java", principals.len());
        for name in ["java", "curator", "kazoo"].into_iter().chain(has_c_client.then_some("c")) {
            for server in pair {
                assert_eq!(
                    identities(server, name, principals.len()),
                    expected,
                    "{name} at {:?} with\n{lines}",
                    server.engine
                );
            }
        }
        println!("{lines}{expected:?}\n");
        expected
    };
    servers.iter().zip(settings).map(of_pair).collect()
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn java_curator_and_kazoo_get_apaches_identities() {
    let rules = "security.auth_to_local=RULE:[2:$1@$0](hbase@EXAMPLE.TEST)s/@.*/-service/ RULE:[1:$1@$0](e.*@OTHER.TEST)s/@.*// DEFAULT\n";
    let settings = [
        format!("{REMOVE_HOST}{REMOVE_REALM}superUser=hbase\n"),
        format!("{rules}superUser.1=eva@OTHER.TEST\n"),
    ];
    let table = [
        ("alice", "alice", "alice@EXAMPLE.TEST"),
        ("hbase/rs1.example.test", "hbase (super)", "hbase-service/rs1.example.test@EXAMPLE.TEST"),
        ("eva@OTHER.TEST", "eva@OTHER.TEST", "eva@OTHER.TEST (super)"),
        (
            "hbase/rs1.other.test@OTHER.TEST",
            "hbase/rs1.other.test@OTHER.TEST",
            "hbase/rs1.other.test@OTHER.TEST",
        ),
    ];
    let found = agreed(&settings, &table.map(|row| row.0), false);
    assert_eq!(found, [table.map(|row| row.1), table.map(|row| row.2)]);
}

#[test]
#[ignore = "starts ten JVMs, and needs `tests/install-deps soak`"]
fn all_clients_get_apaches_identities_under_many_rules() {
    let principals = [
        "alice",
        "Alice.Smith",
        "alice/admin",
        "hbase/rs1.example.test",
        "hbase/RS2.Example.Test",
        "nn/a-b_c.example.test",
        "host$",
        "super",
        "eva@OTHER.TEST",
        "super@OTHER.TEST",
        "hbase/rs1.other.test@OTHER.TEST",
    ];
    let both = format!("{REMOVE_HOST}{REMOVE_REALM}");
    let rules = |rules: &str, more: &str| format!("security.auth_to_local={rules}\n{more}");
    let settings = [
        String::new(),
        format!("{REMOVE_HOST}superUser=hbase@EXAMPLE.TEST\n"),
        format!("{REMOVE_REALM}superUser.a=alice\nsuperUser.b=alice/admin\n"),
        "kerberos.removeHostFromPrincipal=TRUE\nkerberos.removeRealmFromPrincipal=yes\n".into(),
        rules("RULE:[1:$1] RULE:[2:$1]", &both),
        rules("RULE:[2:$1-$2](.*-admin)s/-admin/Root/ RULE:[2:$2]s/[.]/_/g RULE:[1:$0.$1]s/E/e/", &both),
        rules(
            r"RULE:[2:$1@$0]([nh].*@EXAMPLE\\.TEST)s/.*/hdfs/ RULE:[1:$1@$0](.*@OTHER\\.TEST)s/(.)(.*)@.*/$2$1/ DEFAULT",
            REMOVE_HOST,
        ),
        rules("RULE:[1:$1@$0] RULE:[2:$1/$2] DEFAULT", &both),
    ];
    for settings in settings.chunks(4) {
        agreed(settings, &principals, true);
    }
}
