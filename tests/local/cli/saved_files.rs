//! zoo.cfg, myid, JAAS files and shell scripts as editors save them, through `serve`, `lint`, `render` and `shell`.

use harness::client::Client;
use harness::ensemble::{COMMON, Ensemble};
use harness::paths::{shipped, zkctl};
use harness::ports::free_port;
use harness::project::Project;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Output};
use zkctl::jute;
use zkctl::wire::opcode::OpCode;
use zkctl_core::auth::digest_md5::{CLIENTS, respond};

const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
const MEMBERS: &str = "initLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888\n\
                       server.3=127.0.0.3:2888:3888\n";

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// The working directory of a server, with its zoo.cfg.
fn dir(server: &Server) -> PathBuf {
    server.data().parent().unwrap().into()
}

fn lint(server: &Server) -> Output {
    Command::new(zkctl())
        .args(["lint", "zoo.cfg"])
        .args(&server.arguments)
        .current_dir(dir(server))
        .output()
        .unwrap()
}

fn authenticates(server: &Server, password: &str) -> bool {
    let mut client = Client::of(server.address());
    let mut send = |token: &[u8]| {
        let mut body = Vec::new();
        jute::put_buffer(&mut body, token);
        client.call(OpCode::Sasl, body).ok().and_then(|reply| reply.body.get(4..).map(<[u8]>::to_vec))
    };
    let (answer, proof) = respond(CLIENTS, ("bob", password), "once", &send(b"").unwrap()).unwrap();
    send(&answer) == Some(proof)
}

#[test]
fn bob_authenticates_with_every_form_of_jaas_file() {
    let server = |options: &str| format!("Server {{\n    {MODULE}\n    {options};\n}};\n");
    let plain = server("user_bob=\"tulip\"");
    let kerberos = "com.sun.security.auth.module.Krb5LoginModule required keyTab=\"${user.home}/${unset}\"";
    let kafka = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    for (name, bytes) in [
        ("my jaas.conf", server("user_bob=\"tu\\154ip\"").into_bytes()),
        ("=my jaas.conf", plain.replace(MODULE, kafka).into_bytes()),
        ("file:my%20jaas.conf", format!("{plain}Client {{\n{kerberos};\n}};\n").into_bytes()),
        ("file://${user.dir}/my jaas.conf", server("user_bob=\"${start}${zookeeper.end}\"").into_bytes()),
        ("my jaas.conf", utf16(&plain)),
    ] {
        let lines = format!("{COMMON}java.security.auth.login.config={name}\nend=ip\n");
        let mut server = Server::new(fresh_dir("jaas-forms"), free_port(), &lines);
        server.arguments = vec!["-Dstart=tul".into()];
        fs::write(dir(&server).join("my jaas.conf"), bytes).unwrap();
        assert!(lint(&server).status.success(), "{}", said(&lint(&server)));
        server.start();
        server.wait_serving();
        assert!(authenticates(&server, "tulip") && !authenticates(&server, "rose"), "{name}");
    }
}

#[test]
fn a_server_starts_with_files_in_any_encoding() {
    let gbk = |text: &str| [b"# \xb2\xe2\xca\xd4\r\n", text.as_bytes()].concat();
    let bom = |text: &str| format!("\u{feff}{text}").into_bytes();
    for (zoo_cfg, my_id) in
        [(&utf16 as &dyn Fn(&str) -> Vec<u8>, utf16("7\n")), (&gbk, bom("7")), (&bom, utf16("7"))]
    {
        let mut server =
            Server::new(fresh_dir("encodings"), free_port(), &format!("{COMMON}secureClientPort=0\n"));
        server.enable_control_socket();
        fs::write(dir(&server).join("zoo.cfg"), zoo_cfg(&server.configuration())).unwrap();
        fs::write(server.data().join("myid"), my_id).unwrap();
        assert!(lint(&server).status.success(), "{}", said(&lint(&server)));
        server.start();
        server.wait_serving();
        let conf = server.word("conf").unwrap();
        assert!(conf.contains("serverId=7") && conf.contains("secureClientPort=-1"), "{conf}");
    }
}

#[test]
fn lint_refuses_what_serve_refuses() {
    let jaas = "java.security.auth.login.config=f\n";
    let tls = "secureClientPort=2281\nssl.clientAuth=none\nssl.keyStore.type=PEM\nssl.keyStore.location=f\n";
    let quorum = format!("{jaas}quorum.auth.enableSasl=true\n");
    let unset = format!("Server {{ {MODULE} user_bob=\"tu${{lip}}\"; }};");
    for (lines, file, named) in [
        (jaas, None, "cannot read java.security.auth.login.config f"),
        (jaas, Some(("f", "Server {")), "f:1: the file ends"),
        (jaas, Some(("f", &unset)), "user_bob: refers to a ${property} that is not set"),
        (&quorum, Some(("f", "")), "there is no section QuorumServer"),
        ("java.security.auth.login.config=/dev/zero\n", None, "the limit for a JAAS file"),
        (tls, None, "ssl.*: "),
        (tls, Some(("f", "")), "ssl.*: f"),
        ("zkctl.session.keyFile=f\n", Some(("f", "short")), "the key is too short"),
        ("dynamicConfigFile=f\n", None, "dynamicConfigFile"),
        (MEMBERS, None, "myid: is missing"),
        ("", Some(("data/myid", "zk1")), "`zk1` is not an id"),
        ("", Some(("data/myid/f", "")), "cannot read myid"),
        ("datadir.autocreate=false\n", None, "datadir.autocreate is false"),
        ("dataLogDir=log\n", Some(("data/version-2/log.1", "")), "belongs in dataLogDir"),
        ("clientPortAddress=127.0.0.1 # local\n", None, "a comment cannot follow"),
    ] {
        let mut server = Server::new(fresh_dir("lint-serve"), free_port(), &format!("{COMMON}{lines}"));
        if let Some((name, text)) = file {
            let path = dir(&server).join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        }
        let linted = lint(&server);
        assert!(linted.status.code() == Some(3) && said(&linted).contains(named), "{lines}{}", said(&linted));
        assert!(file.is_some() || !server.database().exists(), "lint changes nothing");
        let refused = server.start_and_fail();
        assert!(refused.code != Some(0) && refused.said.contains(named), "{lines}{}", refused.said);
    }
}

#[test]
fn nobody_is_told_to_move_one_history_over_another() {
    for name in ["log.1", "snapshot.0"] {
        let mut server =
            Server::new(fresh_dir("two-histories"), free_port(), &format!("{COMMON}dataLogDir=log\n"));
        for database in ["data/version-2", "log/version-2"].map(|path| dir(&server).join(path)) {
            fs::create_dir_all(&database).and_then(|()| fs::write(database.join(name), "")).unwrap();
        }
        let said = server.start_and_fail().said;
        assert!(said.contains("two different histories") && !said.contains("move the file"), "{said}");
    }
}

#[test]
fn lint_says_what_it_cannot_check_for_another_host() {
    let project = Project::empty("lint-elsewhere");
    project.write(
        "zoo.cfg",
        &format!("dataDir=data\nclientPort=2181\n{MEMBERS}java.security.auth.login.config=f\n"),
    );
    let text = project.expect("lint zoo.cfg", 0);
    for part in [
        "myid is not checked",
        "the file must exist on the host where the server will run",
        "0 errors, 1 warning",
    ] {
        assert!(text.contains(part), "{text}");
    }
    project.write("f", "Server {");
    assert!(project.expect("lint zoo.cfg", 3).contains("error: f:1: the file ends"));
    project.write("zoo.cfg", &format!("dataDir=data\n{MEMBERS}"));
    assert!(project.expect("lint zoo.cfg", 3).contains("clientPort: is not set"));
}

#[test]
fn a_huge_zoo_cfg_is_refused_in_one_line() {
    let project = Project::empty("lint-huge");
    File::create(project.path.join("zoo.cfg")).unwrap().set_len(1 << 30).unwrap();
    for line in ["lint zoo.cfg", "lint /dev/zero", "serve zoo.cfg"] {
        let text = project.expect(line, 2);
        assert!(text.contains("is larger than 4 MiB") && text.lines().count() < 4, "{text}");
    }
    fs::remove_file(project.path.join("zoo.cfg")).unwrap();
}

#[test]
fn render_warns_of_values_without_effect_and_keeps_them() {
    let project = Project::empty("render-no-effect");
    let settings = "syncLimit: 5\n  leaderServes: false\n  forceSync: false";
    project.write("inventories/prod.yaml", &shipped("prod.yaml").replace("syncLimit: 5", settings));
    let text = project.expect("render", 0);
    for key in ["leaderServes", "forceSync"] {
        assert!(text.contains(&format!("\n{key}=false\n")), "{text}");
        assert!(text.contains(&format!("{key}: `false` has no effect: only `no` is recognized")), "{text}");
    }
}

#[test]
fn the_shell_runs_scripts_in_any_encoding() {
    let ensemble = Ensemble::standalone("shell-encodings", "");
    let server = &ensemble.servers[0];
    let run = |script: &[u8]| {
        let file = dir(server).join("script");
        fs::write(&file, script).unwrap();
        let mut shell = Command::new(zkctl());
        shell.args(["shell", "--server", &server.address().to_string()]).stdin(File::open(file).unwrap());
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{}", said(&output));
        said(&output)
    };
    let gbk = run(b"create /one \xb2\xe2\xca\xd4\ncreate /two x\nget /two\n");
    assert!(gbk.contains("Created /two\nx\n") && gbk.contains("line 1: bytes that are not UTF-8"), "{gbk}");
    assert!(!gbk.contains("Created /one"), "{gbk}");
    assert_eq!(run(&utf16("set /two 测试\nget /two\n")), "测试\n");
    assert_eq!(run("\u{feff}set /two é\r\nget /two\r\n".as_bytes()), "é\n");
}

#[test]
fn lint_refuses_a_port_that_the_server_needs_twice() {
    let project = Project::empty("lint-ports");
    project.write("data/myid", "1\n");
    for (lines, part) in [
        ("clientPort=2181\nsecureClientPort=2181\n", "clientPort and secureClientPort are both 2181"),
        ("clientPort=3888\n", "is both the election port of server.1 and the client port"),
    ] {
        let stores = "ssl.keyStore.location=node.pem\nssl.trustStore.location=ca.pem\n";
        project.write("zoo.cfg", &format!("dataDir=data\n{MEMBERS}{stores}{lines}"));
        let said = project.expect("lint zoo.cfg", 3);
        assert!(said.contains(part), "{said}");
    }
    project
        .write("zoo.cfg", &format!("dataDir=data\n{MEMBERS}clientPort=3888\nclientPortAddress=127.0.0.9\n"));
    project.expect("lint zoo.cfg", 0);
}

#[test]
fn lint_reads_the_files_of_a_removed_server_as_serve_does() {
    let project = Project::empty("lint-removed");
    let dir = project.path.display();
    let lines = "initLimit=5\nsyncLimit=2\npeerType=participant";
    project.write("zoo.cfg", &format!("dataDir={dir}\n{lines}\ndynamicConfigFile={dir}/dynamic\n"));
    project.write("dynamic", "server.1=127.0.0.1:2888:3888;2181\n");
    project.write("myid", "3\n");
    project.write("version-2/zkctl.members", "0\n0\n# last: server.3=127.0.0.3:2888:3888;2183\n");
    let report = project.expect("lint zoo.cfg", 0);
    assert!(!report.contains("peerType"), "{report}");
}
