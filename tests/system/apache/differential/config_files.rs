//! Generated zoo.cfg, dynamic and JAAS files, read by Apache ZooKeeper's and Java's own parsers and by ours.
//!
//! If Apache starts with a file, zkctl does too, with the same values. `DIFFERENTIAL_FILES` and `DIFFERENTIAL_SEED` ask for
//! more or others.

use harness::generate::of;
use harness::paths::{apache_jars, root};
use harness::run_dir::fresh_dir;
use harness::wait::setting;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use zkctl::config::{Draft, DynamicFile, Jaas, MyId, text_of};
use zkctl_proto::prng::Prng;

const JAAS_KEY: &str = "java.security.auth.login.config";
const PASTED: [&str; 4] = ["\u{a0}", "\u{3000}", "\u{200b}", "\u{a0} "];

type Settings = Vec<(String, String)>;

/// Settings of which each has one of these values, if it is there at all.
const OPTIONAL: [(&str, &[&str]); 15] = [
    ("tickTime", &["2000", "+500", "0100"]),
    ("minSessionTimeout", &["-1", "100"]),
    ("maxSessionTimeout", &["-1", "90000"]),
    ("maxClientCnxns", &["0", "-1", "200"]),
    ("autopurge.snapRetainCount", &["1", "5", "-2"]),
    ("localSessionsEnabled", &["true", "TRUE", "False"]),
    ("quorumListenOnAllIPs", &["true", "false"]),
    ("electionAlg", &["3", "03"]),
    ("clientPortListenBacklog", &["-5", "100000"]),
    ("connectToLearnerMasterLimit", &["-1", "7"]),
    ("observerMasterPort", &["-1", "0"]),
    ("snapCount", &["5000", "0x100", "0100", "#ff", "many"]),
    ("DigestAuthenticationProvider.enabled", &["true", "yes", "FALSE"]),
    ("dataLogDir", &["/log", "/log\\t#\\ x", "D:\\zk\\txlog", "\"/log\""]),
    ("text", &["a b", "=a:b=", "\\u00e9\\u6d4b\\ud83d\\ude00", "a\\\\", "\\u00a0a\\u0009", "a # b", ""]),
];

fn members(prng: &mut Prng, with_client: bool) -> Settings {
    let count = of(prng, &[3, 4, 5]);
    let mut lines = Settings::new();
    for n in 1..=count {
        let host = of(prng, &["127.0.0.N", "[::N]", "[::ffff:127.0.1.N]"]).replace('N', &n.to_string());
        let role = if n == 4 { ":Observer" } else { of(prng, &["", ":participant", ":"]) };
        let client =
            if with_client { of(prng, &[";2181", ";0.0.0.0:2181", ";2181;"]) } else { of(prng, &["", ";"]) };
        lines.push((
            format!("server.{n}"),
            format!("{host}:2888:{}{role}{client}", of(prng, &["3888", "+03888"])),
        ));
    }
    if count == 3 && prng.chance(1, 2) {
        let groups = [("group.1", "1:2:"), (of(prng, &["group.2", "groups.2"]), "3"), ("weight.2", "4")];
        lines.extend(groups.map(|(key, value)| (key.into(), value.into())));
    }
    lines
}

/// The settings in any order and spelling. With `is_pasted`, some lines get invisible characters.
fn spelled(prng: &mut Prng, settings: &Settings, is_pasted: bool) -> Vec<u8> {
    let end = of(prng, &["\n", "\r\n", "\r"]);
    let mut out = Vec::from(if is_pasted && prng.chance(1, 3) { "\u{feff}" } else { "" });
    let mut left = settings.clone();
    while !left.is_empty() {
        let (key, mut value) = left.swap_remove(prng.below(left.len() as u64) as usize);
        let is_text = key.ends_with("Dir") || key.ends_with("File") || key == "text" || value.is_empty();
        if !is_text && prng.chance(1, 6) {
            let (head, tail) = value.split_at(1);
            let escaped = format!("\\u{:04x}{tail}", head.as_bytes()[0]);
            value = if prng.chance(1, 2) { escaped } else { format!("{head}\\{end} \t{tail}") };
        }
        let is_member = ["server", "group", "weight"].iter().any(|start| key.starts_with(start));
        let mut pasted = |is_allowed: bool| {
            if is_pasted && is_allowed && prng.chance(1, 25) { of(prng, &PASTED) } else { "" }
        };
        let (before, after) = (pasted(true), pasted(!is_text));
        let indent = of(prng, &["", "", "  ", "\t"]);
        let separator = if key == "text" { "=" } else { of(prng, &["=", "=", " = ", ":", " ", "\t: "]) };
        let blank = if is_member { "" } else { of(prng, &["", "", " \t"]) };
        out.extend(format!("{indent}{before}{key}{separator}{value}{after}{blank}{end}").bytes());
        let comments: [&[u8]; 6] =
            [b"# a=b\\", b" ! c", b"# \xb2\xe2\xca\xd4", "# é\u{a0}".as_bytes(), b" \t", b"\\"];
        let comment = of(prng, &comments);
        if prng.chance(1, 8) && !left.is_empty() && (comment != b"# \xb2\xe2\xca\xd4" || !is_pasted) {
            out.extend([comment, end.as_bytes()].concat());
        }
    }
    out
}

struct ZooCfg {
    path: String,
    /// The same settings without pasted characters, if there is no dynamic file.
    clean: Option<String>,
}

fn zoo_cfg(prng: &mut Prng, dir: &Path, n: u64) -> ZooCfg {
    let path = format!("{}/{n}.cfg", dir.display());
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let mut settings =
        vec![pair("dataDir", &dir.display().to_string()), pair("initLimit", "10"), pair("syncLimit", "5")];
    for (key, values) in OPTIONAL {
        settings.extend(prng.chance(1, 3).then(|| pair(key, of(prng, values))));
    }
    let (kind, is_pasted) = (prng.below(4), prng.chance(1, 2));
    if kind < 2 {
        settings.push(pair("clientPort", of(prng, &["2181", "02181"])));
        let address = of(prng, &["", "127.0.0.1", "0.0.0.0"]);
        settings.extend(prng.chance(1, 3).then(|| pair("clientPortAddress", address)));
    }
    match kind {
        0 => {}
        1 | 2 => settings.extend(members(prng, kind == 2)),
        _ => {
            let dynamic = format!("{path}.dynamic{}", of(prng, &["", ".10000000a"]));
            let members = members(prng, true);
            fs::write(&dynamic, spelled(prng, &members, is_pasted)).unwrap();
            settings.push(pair("dynamicConfigFile", &dynamic));
        }
    }
    fs::write(&path, spelled(prng, &settings, is_pasted)).unwrap();
    let clean = settings.iter().map(|(key, value)| format!("{key}={value}\n")).collect();
    ZooCfg { path, clean: (kind < 3).then_some(clean) }
}

/// The values that `ReadConfigFiles.java` reports, and whether there is a warning about a character.
fn our_zoo_cfg(text: &str) -> Result<(Value, bool), String> {
    let draft = Draft::read("zoo.cfg", text, &[]);
    let dynamic = draft.dynamic_config_file().map(|file| (file.to_owned(), text_of(fs::read(file).unwrap())));
    let dynamic = dynamic.as_ref().map(|(file, text)| DynamicFile { file, text });
    let (c, warnings) = draft.finish(MyId::Text("1\r\n"), dynamic).map_err(|errors| errors.to_string())?;
    let client = c.client.as_ref().unwrap();
    let values = json!({
        "dataDir": c.data_dir,
        "dataLogDir": c.data_log_dir,
        "client": format!("{}:{}", client.address.as_deref().unwrap_or("0.0.0.0"), client.port),
        "tickTime": c.tick_ms,
        "sessions": [c.min_session_ms, c.max_session_ms],
        "limits": (!c.is_standalone()).then_some([c.init_limit, c.sync_limit]),
        "maxClientCnxns": c.max_client_cnxns,
        "snapRetainCount": c.autopurge.retain,
        "localSessionsEnabled": c.local_sessions,
        "quorumListenOnAllIPs": c.quorum_listen_on_all_ips,
        "myid": c.my_sid.map(|sid| sid.0),
        "members": c.members.to_dynamic_text(),
        "digest": c.digest_auth,
        "snapCount": c.snap_count,
        "text": c.properties.get("text"),
    });
    Ok((values, warnings.iter().any(|warning| warning.reason.starts_with("column "))))
}

/// Returns whether pasted characters have changed the values.
fn compare_zoo_cfg(case: &ZooCfg, apache: &Value) -> bool {
    let text = text_of(fs::read(&case.path).unwrap());
    let context = format!("{}: {text:?}", case.path);
    let (ours, is_warned) = match our_zoo_cfg(&text) {
        Ok(read) => read,
        // A server whose own line is hidden does not start alone.
        Err(errors) if errors.contains("server.1: is this server's own line") => return false,
        Err(_) if apache.is_null() && case.clean.is_none() => return false,
        Err(errors) => panic!("{context}\n{errors}"),
    };
    let looks = case.clean.as_ref().map(|clean| our_zoo_cfg(clean).unwrap().0);
    if let Some(expected) = Some(apache).filter(|apache| !apache.is_null()).or(looks.as_ref()) {
        assert_eq!(&ours, expected, "Apache starts: {}; {context}", !apache.is_null());
    }
    let differs = looks.is_some_and(|looks| looks != ours);
    assert!(is_warned || !(differs || apache.is_null()), "no warning: {context}");
    differs
}

fn jaas_text(prng: &mut Prng) -> Vec<u8> {
    let end = of(prng, &["\n", "\r\n", "\r"]);
    let blanks = [" ", " ", "\t", "\n", "\n    ", " // a \"b\n", " /* c\n* / **/ ", " / d\n", "\n\u{c}"];
    let values = [
        "\"tulip\"",
        "tulip",
        "t$u_l-i*p.1",
        "\"\"",
        "\"a b;}=//\"",
        "\"tu\\154ip\\1\\400\\18\"",
        "\"\\a\\b\\f\\n\\r\\t\\v\"",
        "\"\\\"\\\\\\'\\u0041\\q\"",
        "\"é测😀\"",
        "é测",
        "\"${pw}\"",
        "\"a${/}${{b}}${pw}${c\"",
        "\"$pw{}\"",
        "\"open\n",
        "\"a\\\nb\"",
        "“tulip”",
        "\"tulip\u{a0}\"",
        "\"caf\u{1}\"",
        "ab/cd\n",
        "\"it's\"",
    ];
    let mut text = of(prng, &["", "", "", "/* \u{1} */", "// é\n", "\u{feff}"]).to_owned();
    let first = prng.below(2) as usize;
    for name in [first, 1 - first].map(|n| [["Server", "\"Server\""], ["Client", "Other_1"]][n]) {
        text += &format!("{}{}{{", of(prng, &name), of(prng, &["", " ", "\n"]));
        for _ in 0..of(prng, &[1, 1, 1, 2, 0]) {
            let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
            let flag = of(prng, &["required", "REQUIRED", "optional", "\"sufficient\"", "Requisite"]);
            text += &format!("{}{module}{}{flag}", of(prng, &blanks), of(prng, &blanks));
            for _ in 0..prng.below(4) {
                let key = of(prng, &["user_bob", "user_eva", "\"user_a@b\"", "user_jörg", "debug", "user_"]);
                let pasted = if prng.chance(1, 20) { of(prng, &PASTED) } else { "" };
                let value = if prng.chance(1, 40) {
                    of(prng, &["12", "'x'", "\"${unset}\""])
                } else {
                    of(prng, &values)
                };
                text += &format!("{}{pasted}{key}{}{value}", of(prng, &blanks), of(prng, &["=", " = "]));
            }
            text += ";";
        }
        text += "\n};\n";
    }
    // U+0001 stands for a Latin-1 letter.
    text.replace('\n', end).bytes().map(|byte| if byte == 1 { 0xe9 } else { byte }).collect()
}

/// Writes a JAAS file, and returns one of the ways to name it.
fn jaas_file(prng: &mut Prng, dir: &Path, n: u64) -> String {
    fs::write(dir.join(format!("{n} a.conf")), jaas_text(prng)).unwrap();
    let forms = [
        "DIR/N a.conf",
        "=DIR/N a.conf",
        "file:DIR/N%20a.conf",
        "file://DIR/N a.conf",
        "=file:${dir}/N%20a.conf",
    ];
    of(prng, &forms).replace('N', &n.to_string()).replace("DIR", &dir.display().to_string())
}

fn compare_jaas(location: &str, java: &Value, dir: &Path) {
    let property = |name: &str| match name {
        "pw" => Some("r${o}se".to_owned()),
        "dir" => Some(dir.display().to_string()),
        _ => None,
    };
    let defines = [(JAAS_KEY.to_owned(), location.to_owned())];
    let (config, _) = Draft::read("zoo.cfg", "dataDir=/d", &defines).finish(MyId::Unchecked, None).unwrap();
    let path = Jaas::path("zoo.cfg", &config.logins.jaas_file.unwrap(), &property).unwrap();
    let bytes = fs::read(&path).unwrap();
    let ours = Jaas::read(&path, &bytes, &[("Server", false)], &property);
    let users = ours.and_then(|jaas| {
        Ok(json!(jaas.section("Server")?.map(|section| section.users()).unwrap_or_default()))
    });
    assert_eq!(users.as_ref(), Ok(java), "{location}: {}", bytes.escape_ascii());
}

/// What Apache ZooKeeper and Java make of each file; `null` where no server would start.
fn ask_java(dir: &Path, files: &[[&str; 2]]) -> Vec<Value> {
    let [list, results, hosts] = ["files.json", "results.json", "hosts"].map(|name| dir.join(name));
    fs::write(&list, json!(files).to_string()).unwrap();
    // Host names are looked up in this file only.
    fs::write(&hosts, "").unwrap();
    let output = Command::new("java")
        .args([
            "-Xmx256m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
        ])
        .args([format!("-Djdk.net.hosts.file={}", hosts.display()), format!("-Ddir={}", dir.display())])
        .args(["-Dpw=r${o}se", "-cp"])
        .args([
            apache_jars().join("*"),
            root().join("tests/fixtures/ReadConfigFiles.java"),
            list,
            results.clone(),
        ])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&fs::read(results).unwrap()).unwrap()
}

#[test]
fn files_that_apache_starts_with_give_its_values() {
    let dir = fresh_dir("config-files");
    fs::write(dir.join("myid"), "1\r\n").unwrap();
    let count = setting("DIFFERENTIAL_FILES", 500);
    let mut prng = Prng::new(setting("DIFFERENTIAL_SEED", 1));
    let zoo_cfgs: Vec<_> = (0..count).map(|n| zoo_cfg(&mut prng, &dir, n)).collect();
    let jaas_files: Vec<_> = (0..count).map(|n| jaas_file(&mut prng, &dir, n)).collect();
    let files = zoo_cfgs
        .iter()
        .map(|case| ["zoo.cfg", &case.path])
        .chain(jaas_files.iter().map(|file| ["jaas", file]));
    let results = ask_java(&dir, &files.collect::<Vec<_>>());
    let (of_zoo_cfgs, of_jaas_files) = results.split_at(zoo_cfgs.len());
    let changed =
        zoo_cfgs.iter().zip(of_zoo_cfgs).filter(|(case, apache)| compare_zoo_cfg(case, apache)).count();
    for (location, java) in jaas_files.iter().zip(of_jaas_files).filter(|(_, java)| !java.is_null()) {
        compare_jaas(location, java, &dir);
    }
    let started =
        [of_zoo_cfgs, of_jaas_files].map(|all| all.iter().filter(|values| !values.is_null()).count() as u64);
    println!("of {count} files each, Apache starts with {started:?}; {changed} differ from how they look");
    assert!(
        started.iter().all(|n| *n > count / 2 && *n < count) && changed > 0,
        "the files are too much alike"
    );
    fs::remove_dir_all(dir).unwrap();
}
