//! zkctl's own commands as Kerberos clients, of zkctl's servers and of Apache's.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use super::clients_site::{SERVICE, Site, patiently};
use harness::command::Finished;
use harness::engine::Engine;
use harness::kdc::jaas_section;
use harness::project::{INVENTORY, Project};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::{DEADLINE, until};

const REQUIRED: &str = "sessionRequireClientSASLAuth=true\n";

/// `bin/zkCli.sh whoami`, with a `Client` section and more JVM flags.
fn zk_cli(site: &Site, server: &Server, section: &str, flags: &str) -> Finished {
    let jaas = site.write("client-jaas.conf", section);
    let flags = format!(
        "-Djava.security.auth.login.config={} -Djava.security.krb5.conf={} {flags}",
        jaas.display(),
        site.kdc.conf().display()
    );
    let mut command = site.kdc.command(harness::paths::zkctl());
    // Only the flag names the KDC.
    command.env(
        "KRB5_CONFIG",
        site.write("empty.conf", "[libdefaults]\ndns_lookup_kdc = false\ndns_uri_lookup = false\n"),
    );
    command.env("ZKCTL_JVM_FLAGS", &flags).args(["host", "cli", "--config=/nowhere", "--", "-server"]);
    command.arg(server.address().to_string()).arg("whoami");
    patiently(|| Finished::of(&mut command, &flags))
}

#[test]
fn the_commands_authenticate_to_both_engines() {
    let site = Site::new();
    let servers = [Engine::Zkctl, Engine::Apache39].map(|engine| site.server(engine, REQUIRED));
    let users = site.kdc.keytab("users.keytab", &["bob", "hbase/rs1.example.test", "other/localhost"]);
    let alice = site.kdc.ticket_cache("alice");
    for mut server in servers {
        server.wait_serving();
        // The address has no principal; its canonical name has.
        let at = server.address();
        for (flags, code, said) in [
            ("--kerberos", 0, "sasl: alice@EXAMPLE.TEST"),
            ("--keytab users.keytab", 0, "sasl: bob@EXAMPLE.TEST"),
            (
                "--keytab users.keytab --principal hbase/rs1.example.test",
                0,
                "sasl: hbase/rs1.example.test@EXAMPLE.TEST",
            ),
            ("--server-principal zookeeper/localhost@EXAMPLE.TEST", 0, "sasl: alice@EXAMPLE.TEST"),
            ("--server-principal other/_HOST", 1, "the server did not accept the Kerberos ticket"),
            ("--server-principal zk/_HOST", 1, "unknown service principal: Server zk/localhost@EXAMPLE.TEST"),
            ("--principal bob", 1, "no ticket"),
            ("--keytab users.keytab --principal eva", 2, "principal not in the keytab: users.keytab"),
            ("--keytab nothing", 2, "unreadable keytab: nothing: No such file"),
            ("--kerberos --user bob", 2, "cannot be used with"),
        ] {
            site.zkctl(Some(&alice), &format!("shell --server {at} {flags} whoami")).expect(code).says(said);
        }
        site.zkctl(None, &format!("shell --server {at} --kerberos ls /"))
            .expect(1)
            .says("no ticket")
            .says("run kinit");
        site.zkctl(Some(&alice), &format!("data export zk://{at}/ --kerberos")).expect(0);
        site.zkctl(None, &format!("bench {at} -c 4 -n 40 --keys 4 --warm-up 0 --keytab users.keytab"))
            .expect(0);
        site.zkctl(None, &format!("bench {at} --kerberos")).expect(1).says("no ticket");

        let from_keytab = jaas_section("Client", &users, "bob");
        let from_cache = format!(
            "Mine {{ com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache=\"{}\"; }};",
            alice.display()
        );
        let module = |options: &str| {
            format!("Client {{ com.sun.security.auth.module.Krb5LoginModule required {options}; }};")
        };
        let both = format!(
            "useTicketCache=true ticketCache=\"{}\" useKeyTab=true keyTab=\"{}\"",
            alice.display(),
            users.display()
        );
        let home = site.kdc.keytab("krb5.keytab", &["first", "dora"]).with_file_name("");
        let as_dora = format!("-Duser.home={} -Duser.name=dora", home.display());
        for (section, flags, said) in [
            (&module(&both), "", "sasl: alice@EXAMPLE.TEST"),
            (&module(&format!("{both} principal=bob")), "", "sasl: bob@EXAMPLE.TEST"),
            (
                &module(&format!("{both} principal=bob")),
                "-Dsun.security.krb5.principal=alice",
                "sasl: alice@EXAMPLE.TEST",
            ),
            (&module("useKeyTab=true"), &as_dora, "sasl: dora@EXAMPLE.TEST"),
            (&module("debug=true"), "", "it needs useTicketCache=true or useKeyTab=true"),
            (&from_keytab, "", "sasl: bob@EXAMPLE.TEST"),
            (&from_cache, "-Dzookeeper.sasl.clientconfig=Mine", "sasl: alice@EXAMPLE.TEST"),
            (
                &from_keytab,
                "-Dzookeeper.sasl.client.username=zk",
                "Server zk/localhost@EXAMPLE.TEST not found",
            ),
            (
                &from_keytab,
                "-Dzookeeper.sasl.client.username=zk -Dzookeeper.server.principal=zookeeper/localhost",
                "sasl: bob",
            ),
            (&jaas_section("Client", &users, "eva"), "", "section Client: principal not in the keytab"),
        ] {
            zk_cli(&site, &server, section, flags).says(said);
        }
    }
}

#[test]
fn only_kerberos_needs_the_library() {
    let dir = fresh_dir("no-library");
    fs::write(dir.join("libgssapi_krb5.so.2"), "").unwrap();
    let shell = |arguments: &[&str]| {
        let mut command = Command::new(harness::paths::zkctl());
        Finished::of(command.env("LD_LIBRARY_PATH", &dir).arg("shell").args(arguments), "shell")
    };
    shell(&["version"]).expect(0);
    shell(&["--kerberos", "version"])
        .expect(2)
        .says("the Kerberos library cannot be loaded")
        .says("libgssapi_krb5.so.2: file too short")
        .says("libgssapi-krb5-2");
}

#[test]
fn a_shell_authenticates_again_after_each_reconnect() {
    let site = Site::new();
    let mut server = site.server(Engine::Zkctl, REQUIRED);
    server.wait_serving();
    let mut command = site.kdc.command(harness::paths::zkctl());
    command.args(["shell", "--server", &format!("localhost:{}", server.port), "--keytab"]);
    command.arg(site.kdc.keytab("bob.keytab", &["bob"]));
    let output = site.write("output", "");
    let file = || fs::File::options().append(true).open(&output).unwrap();
    let mut shell = command.stdin(Stdio::piped()).stdout(file()).stderr(file()).spawn().unwrap();
    let mut input = shell.stdin.take().unwrap();
    let mut is_served = |path: &str| {
        until(&format!("{path} is created"), || {
            writeln!(input, "create {path} x sasl:bob@EXAMPLE.TEST:r").unwrap();
            let said = fs::read_to_string(&output).unwrap();
            said.contains(&format!("Created {path}")) || said.contains(&format!("already exists: {path}"))
        });
    };
    is_served("/first");

    // The ticket is kept, so the KDC is not needed.
    server.kill();
    site.kdc.stop();
    server.start();
    is_served("/without-kdc");

    // The server no longer has the key of that ticket.
    server.kill();
    site.kdc.restart();
    fs::remove_file(&site.keytab).unwrap();
    site.kdc.rotate(&site.keytab, SERVICE);
    server.start();
    is_served("/new-key");
    server.wait_for_log("unknown key version");
    drop(input);
    shell.wait().unwrap();
}

/// The whole answer to a GET.
fn get(port: &str, path: &str, cookie: &str) -> String {
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    write!(
        stream,
        "GET /{path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nCookie: {cookie}\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn an_inventory_with_kerberos_needs_no_flag() {
    let site = Site::new();
    let keytab = site.kdc.keytab("zk.keytab", &["zk/127.0.0.1"]);
    site.write("server-jaas.conf", &jaas_section("Server", &keytab, "zk/127.0.0.1"));
    let mut server = site.server(Engine::Zkctl, "");
    let project = Project::empty("kerberos-inventory");
    let inventory = |clients: &str| {
        let text = format!(
            "cluster: local\nssh: {{ port: {} }}\nconfig: {{ standaloneEnabled: true }}\n\
             kerberos: {{ keytab: {}, principal: zk/_HOST, clients: {clients} }}\n\
             nodes: [{{ name: zk1, id: 1, host: 127.0.0.1, client_port: {}, quorum_port: {}, election_port: {} }}]\n",
            // No sshd listens there: the commands need only the client port.
            project.ports[2],
            keytab.display(),
            server.port,
            project.ports[0],
            project.ports[1]
        );
        project.write(INVENTORY, &text);
        format!("-i {}", project.path.join(INVENTORY).display())
    };
    let (alice, named) = (site.kdc.ticket_cache("alice"), inventory("accepted"));
    until("it serves", || server.mode());
    site.zkctl(None, &format!("shell {named} ls /")).expect(0).says("continuing without Kerberos: no ticket");
    inventory("required");
    site.zkctl(None, &format!("shell {named} ls /")).expect(1).says("run kinit");
    site.zkctl(Some(&alice), &format!("shell {named} whoami")).expect(0).says("sasl: alice@EXAMPLE.TEST");

    server.kill();
    server.configure(&(server.configuration() + REQUIRED));
    server.start();
    server.wait_serving();
    site.zkctl(Some(&alice), &format!("data export / {named}")).expect(0);
    site.zkctl(Some(&alice), &format!("bench {named} --yes -c 2 -n 10 --keys 2 --warm-up 0")).expect(0);

    let mut command = project.command("ui");
    command.env("KRB5_CONFIG", site.kdc.conf()).env("KRB5CCNAME", &alice);
    // The project ends it, by the path in its arguments.
    let mut ui = command.args(named.split(' ')).stdout(Stdio::piped()).spawn().unwrap();
    let mut address = String::new();
    BufReader::new(ui.stdout.take().unwrap()).read_line(&mut address).unwrap();
    let (port, path) = address.trim().strip_prefix("http://127.0.0.1:").unwrap().split_once('/').unwrap();
    let opened = get(port, path, "");
    let cookie =
        opened.lines().find_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next()).unwrap();
    assert!(get(port, "api/about", cookie).contains(r#""user":"alice@EXAMPLE.TEST""#));
    until("the children of / are read", || {
        get(port, "api/children?path=/", cookie).contains("\"zookeeper\"")
    });
    ui.kill().unwrap();
    ui.wait().unwrap();
}
