//! Tests with zoo.cfg, myid and JAAS files as editors save them and as web pages show them.

use super::*;
use crate::ids::Sid;
use crate::text::tests::in_each_encoding;

const ALONE: &str = "dataDir=data\nclientPort=2181\n";
const THREE: &str = "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=data\nclientPort=2181\npreAllocSize=64\n\
    server.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888\nserver.3=127.0.0.3:2888:3888\n";

fn finish(text: &str, my_id: &str) -> Result<(ServerConfig, Vec<Problem>), ConfigErrors> {
    Draft::read("zoo.cfg", text, &[]).finish(MyId::Text(my_id), None)
}

fn lines(problems: &[Problem]) -> String {
    problems.iter().map(|problem| format!("{problem}\n")).collect()
}

fn good(text: &str) -> (ServerConfig, String) {
    let (config, warnings) = finish(text, "1").unwrap();
    (config, lines(&warnings))
}

#[test]
fn a_line_that_apache_loses_is_lost_with_a_warning() {
    let (config, warnings) = good(&format!("\u{feff}tickTime=2000\n{ALONE}"));
    let expected = "zoo.cfg:1: tickTime: column 1 has a byte order mark (BOM), so both zkctl and Apache ZooKeeper \
         ignore the line; save the file as UTF-8 without BOM\n";
    assert_eq!((config.tick_ms, warnings.as_str()), (3000, expected));
    for hidden in ["\u{3000}server.3", "\u{a0} server.3", "ser\u{200b}ver.3", "s\u{435}rver.3"] {
        let text = THREE.replace("server.3", hidden);
        let (config, warnings) = good(&text);
        assert_eq!(config.members.voters().count(), 2);
        assert!(
            warnings.starts_with("zoo.cfg:9: server.3: column ") && !warnings.contains("unknown"),
            "{warnings}"
        );
        assert!(
            finish(&text, "3").unwrap_err().to_string().contains(":9: server.3: is this server's own line")
        );
    }
    assert_eq!(good(&format!("\u{feff}# a comment\n\u{a0}\n\u{a0}\n{ALONE}")).1, "");
}

#[test]
fn a_server_does_not_start_alone_because_all_members_are_hidden() {
    let refusal = finish(&THREE.replace("server.", "\u{a0}server."), "1").unwrap_err().to_string();
    assert!(refusal.contains("zoo.cfg:7: server.1: is this server's own line"), "{refusal}");
}

#[test]
fn a_file_that_apache_refuses_is_read_as_it_looks() {
    let (clean, _) = good(THREE);
    for text in [
        format!("\u{feff}# C:\\users\n{THREE}"),
        THREE.replace('\n', "\u{a0}\n"),
        THREE.replace('\n', "\n\u{a0} \u{a0}"),
        THREE.replace('=', "\u{a0}=\u{a0}"),
        THREE.replace('=', "\u{ff1d}"),
        THREE.replace(':', "\u{ff1a}"),
        THREE.replace("2181", "21\u{200b}81"),
        THREE.replace("clientPort", "\u{2060}clientPort"),
    ] {
        let (config, warnings) = good(&text);
        assert_eq!(config, clean, "{text:?}");
        assert!(warnings.contains("as it appears in an editor, but Apache ZooKeeper does not"), "{warnings}");
    }
    let (config, _) = good("\u{feff}dataDir=/a–b（1）\nclientPort=2181\nssl.keyStore.password=“x”\n");
    assert_eq!(
        (config.data_dir.as_str(), config.tls.clients.key_store.password.as_str()),
        ("/a–b（1）", "“x”")
    );
}

#[test]
fn a_dynamic_file_is_read_as_it_looks() {
    let draft = Draft::read("zoo.cfg", "dataDir=d\ninitLimit=1\nsyncLimit=1\ndynamicConfigFile=f\n", &[]);
    let text = "\u{feff}server.1=a:1:2;3\r\n\u{a0}server.2=b:1:2;3\r\nserver.3=c:1:2;3\u{a0}\r\n";
    let (config, warnings) = draft.finish(MyId::Text("1"), Some(DynamicFile { file: "f", text })).unwrap();
    assert_eq!((config.members.voters().count(), warnings.len()), (3, 3));
}

#[test]
fn values_that_are_not_what_they_seem_get_one_warning() {
    for (line, part) in [
        ("dataLogDir=D:\\zk\\txlog", "is read as `D:zk<tab>xlog`"),
        ("dataLogDir=txlog\t# the fast disk", "is read as a path, including `#` and the text after it"),
        ("dataLogDir=txlog // the fast disk", "including `//` and the text after it"),
        ("dataLogDir=\"/log\"", "the quotes are part of the value"),
        ("dataLogDir=~/log", "not expanded"),
        ("dataLogDir=${HOME}/log", "not expanded"),
        ("dataLogDir=/log\\\ntickTime=2000", "which sets tickTime, becomes part of this value"),
        (
            "dataLogDir=/log\u{200b}",
            "column 16 has a zero-width character (U+200B), which both zkctl and Apache ZooKeeper treat as part of the value",
        ),
        ("dataLogDir=/log\u{a0}", "column 16 has a no-break space"),
        (
            "ssl.keyStore.password=tulip # old",
            "the value is read as one value, including `#` and the text after it",
        ),
        ("ssl.keyStore.password=tulip\\x", "a backslash in the value starts an escape"),
        ("superUser=jürgen", "reads as Latin-1"),
        ("snapCount=010000", "`010000` is read as 4096"),
        ("snapCount=500 # txns", "a comment cannot follow"),
        ("leaderServes=false", "`false` has no effect: only `no` is recognized"),
        ("forceSync=No", "`No` has no effect: only `no` is recognized"),
        ("skipACL=true", "`true` has no effect: only `yes` is recognized"),
        ("datadir.autocreate=yes", "`yes` is treated as false"),
        ("client.portUnification=yes", "the line has no effect"),
        ("clientPortAddress=", "means 127.0.0.1"),
    ] {
        let (config, warnings) = good(&format!("{ALONE}{line}\n"));
        assert!(warnings.starts_with("zoo.cfg:3: ") && warnings.contains(part), "{line}: {warnings}");
        assert!(warnings.lines().count() == 1 && !warnings.contains("tulip"), "{line}: {warnings}");
        assert!(config.leader_serves && config.force_sync && !config.skip_acl);
    }
    for line in [
        "dataLogDir=C\\:\\\\log#1",
        "dataLogDir=/日志（1）",
        "forceSync=yes",
        "leaderServes=true",
        "skipACL=no",
    ] {
        assert_eq!(good(&format!("{ALONE}{line}\n")).1, "", "{line}");
    }
}

#[test]
fn a_pasted_private_key_is_in_no_warning() {
    let key = "-----BEGIN EC PRIVATE KEY-----\ntulip+tulip/0\n  tulip==\n-----END EC PRIVATE KEY-----";
    for pasted in [key.to_owned(), key.replace('\n', "\\n"), key.replace("-----END", "")] {
        for start in ["", "ssl.keyStore.location=", "# "] {
            let (config, warnings) = good(&format!("{ALONE}{start}{pasted}\ntickTime=1234\n"));
            assert!(config.tick_ms == 1234 && !warnings.contains("tulip"), "{warnings}");
        }
    }
    assert!(good(&format!("{ALONE}{key}\nrose\n")).1.contains("rose: unknown key"));
}

#[test]
fn a_comment_after_a_member_is_the_only_problem() {
    for comment in [" # third rack", ";2181\t# third rack", " // third rack"] {
        let refused = finish(&format!("{}{comment}\n", THREE.trim_end()), "3").unwrap_err();
        let all = lines(&refused.errors) + &lines(&refused.warnings);
        assert!(all.starts_with("zoo.cfg:9: server.3: ") && all.contains("a comment cannot follow"), "{all}");
        assert_eq!(all.lines().count(), 1, "{all}");
    }
}

#[test]
fn secure_port_zero_needs_no_key() {
    let text = format!("{ALONE}secureClientPort=0\n");
    assert_eq!(good(&text).0.secure_client, None);
    let with_key = format!("{text}ssl.keyStore.location=k.pem\nssl.clientAuth=none\n");
    assert_eq!(good(&with_key).0.secure_client, Some(ClientAddress::default()));
}

#[test]
fn two_spellings_of_the_client_address_do_not_contradict() {
    for (own, listed) in [("localhost", "127.0.0.1"), ("::1", "[0:0:0:0:0:0:0:1]")] {
        let text = THREE.replace("0.1:2888:3888", &format!("0.1:2888:3888;{listed}:2181"));
        assert_eq!(good(&format!("{text}clientPortAddress={own}\n")).1, "");
        assert!(finish(&format!("{text}clientPortAddress=127.0.0.2\n"), "1").is_err());
    }
}

#[test]
fn utf16_is_read_and_an_edit_keeps_every_encoding() {
    for utf16 in [2, 3] {
        let saved = |text: &str| in_each_encoding(&text.replace('\n', "\r\n"))[utf16].clone();
        assert_eq!(good(&text_of(saved(THREE))), good(THREE));
        assert_eq!(my_id_from_text(&text_of(saved("1\n"))), Ok(Sid(1)));
        let edited = without(&text_of(saved(ALONE)), |key| key == "dataDir");
        assert_eq!(bytes_like(&saved(ALONE), &edited), saved("clientPort=2181\n"));
        let unmarked = finish(&text_of(saved(THREE).split_off(2)), "1").unwrap_err().to_string();
        assert!(unmarked.contains("UTF-16 without a byte order mark"), "{unmarked}");
    }
    let gbk = b"\xef\xbb\xbf# \xb2\xe2\ra=1\r\xe3\x80\x80# c\rb=2\r".to_vec();
    let edited = without(&text_of(gbk.clone()), |key| key == "a") + "c=测";
    assert_eq!(bytes_like(&gbk, &edited), b"\xef\xbb\xbf# \xb2\xe2\r\xe3\x80\x80# c\rb=2\rc=\\u6d4b");
    assert_eq!(without("\u{feff}a=1\n\u{a0}a=2\nb=3", |key| key == "a"), "b=3");
}

#[test]
fn myid_is_read_as_it_looks() {
    for text in ["\u{feff}12\r\n", "12\r3", "\n12\n\n", "\u{a0}12\u{200b}", "１２", "12\u{1a}"] {
        assert_eq!(my_id_from_text(text), Ok(Sid(12)), "{text:?}");
    }
    assert_eq!(my_id_from_text("1 2"), Err("1 2".into()));
}

#[test]
fn too_many_or_too_long_entries_are_the_only_problem() {
    let many = |count: usize| {
        ALONE.to_owned() + &(2..count).map(|n| format!("zkctl.joined.{n}=1\n")).collect::<String>()
    };
    assert_eq!(good(&many(10_000)).0.zkctl.joined.len(), 9998);
    for (text, expected) in [
        (many(10_001), "zoo.cfg:10001: the file has more than 10000 settings"),
        (format!("a={}", "b\\\n".repeat(1 << 16)), "zoo.cfg:1: the line is longer than 64 KiB"),
    ] {
        assert_eq!(
            finish(&text, "1").unwrap_err().to_string(),
            format!("{expected}; check that it is the right file")
        );
    }
    let refused = Jaas::parse("f", &format!("A {{ M required {};}};", "a=b ".repeat(100_000))).unwrap_err();
    assert!(refused.reason.contains("more than 100000"), "{refused}");
}

const JAAS: &str = "Server {\n  a.DigestLoginModule required\n  user_bob=\"tulip\";\n};\n";

/// The password of bob, and the warnings.
fn bob(bytes: &[u8], is_needed: bool) -> (Option<String>, String) {
    let jaas = Jaas::read("f", bytes, &[("Server", is_needed)], &|_| None).unwrap();
    (
        jaas.section("Server").unwrap().and_then(|section| section.users().remove("bob")),
        lines(jaas.warnings()),
    )
}

#[test]
fn a_jaas_file_that_java_takes_gets_its_values_with_a_warning() {
    for (from, to, password, part) in [
        ("Server", "\u{feff}Server", None, "f:1: column 1 has a byte order mark (BOM)"),
        ("  user", "\u{a0}\u{a0}user", None, "f:3: column 1 has a no-break space"),
        ("\"tulip\"", "“tulip”", Some("“tulip”"), "f:3: column 12 has a typographic quote"),
        ("tulip", "tulip\u{200b}", Some("tulip\u{200b}"), "f:3: column 18 has a zero-width character"),
        ("tulip", "tu\\lip", Some("tulip"), "f:3: a backslash in a value starts an escape"),
        ("\"tulip\"", "tu/lip\n", Some("tu"), "f:3: the slash in column 14 starts a comment"),
        ("tulip\"", "tulip\n", Some("tulip"), "f:3: a quotation mark is not closed"),
    ] {
        let (found, warnings) = bob(JAAS.replace(from, to).as_bytes(), false);
        assert_eq!(found.as_deref(), password, "{to}");
        assert!(warnings.starts_with(part) && !warnings.contains("lip"), "{to}: {warnings}");
    }
    let with_gbk =
        [b"// \xb2\xe2\n", JAAS.replace("tulip", "tülip").as_bytes(), b"B { M required a=\"C:\\x\"; };"]
            .concat();
    assert_eq!(bob(&with_gbk, false), (Some("tülip".into()), String::new()));
}

#[test]
fn a_jaas_file_that_java_refuses_is_read_as_it_looks() {
    for (text, cause) in [
        (format!("\u{feff}{JAAS}"), "column 1 has a byte order mark"),
        (format!("\u{feff}// users\n{JAAS}"), "column 1 has a byte order mark"),
        (format!("# users\n{JAAS}"), "the name of a section is expected"),
        (JAAS.replace(' ', "\u{a0}").replace("\"tulip\"", "“tulip”"), "column 7 has a no-break space"),
        (JAAS.replace("  ", "\u{3000}").replace("p\"", "p”"), "column 1 has an ideographic space"),
        (JAAS.replace(';', "；"), "column 19 has a full-width character"),
        (JAAS.replace('"', "'"), "Java takes only double quotes"),
    ] {
        let (found, warnings) = bob(text.as_bytes(), true);
        assert_eq!(found.as_deref(), Some("tulip"), "{text}");
        assert!(
            warnings.contains(&format!("Apache ZooKeeper cannot use the file: {cause}")),
            "{text}: {warnings}"
        );
    }
    assert_eq!(bob(JAAS.replace("\"tulip\"", "4711").as_bytes(), false).0.as_deref(), Some("4711"));
}
