//! Inventories as people type and save them.

use super::*;

const THREE: &str = "cluster: demo\nnodes:\n  - name: zk1\n    id: 1\n    host: 192.0.2.1\n  - name: zk2\n    id: 2\n    \
                     host: 192.0.2.2\n  - name: zk3\n    id: 3\n    host: 192.0.2.3\n";

fn setting(line: &str) -> String {
    let ensemble = read(&format!("{THREE}config:\n  {line}\n"));
    ensemble.nodes[0].config.values().next().unwrap().clone()
}

fn warnings(text: &str) -> String {
    let (_, warnings) = parse("inv.yaml", text, Path::new("/work/inventories")).unwrap();
    warnings.iter().map(|warning| format!("{warning}\n")).collect()
}

/// Asserts the position and a part of the first problem.
#[track_caller]
fn refused(text: &str, place: &str, part: &str) {
    let found = problems(text);
    let is_first = |first: &String| first.starts_with(&format!("inv.yaml:{place}")) && first.contains(part);
    assert!(found.first().is_some_and(is_first), "{text}\n{place} {part} in\n{}", found.join("\n"));
}

/// `text` in UTF-8 without and with a byte order mark, and in both kinds of UTF-16.
fn in_each_encoding(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("\u{feff}{text}");
    let utf16 = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
    [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}

#[test]
fn every_encoding_gives_the_same_ensemble() {
    let dir = crate::base::scratch::dir("encodings");
    let file = dir.join("inv.yaml");
    let loaded = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        load(&file).map(|inventory| (inventory.ensemble.nodes, inventory.warnings)).map_err(|e| e.to_string())
    };
    let expected = Ok((read(THREE).nodes, Vec::new()));
    for end in ["\n", "\r\n", "\r"] {
        for bytes in in_each_encoding(&THREE.replace('\n', end)) {
            assert_eq!(loaded(&bytes), expected);
        }
    }
    for utf16 in &in_each_encoding(THREE)[2..] {
        assert!(loaded(&utf16[2..]).unwrap_err().contains("UTF-16 without a byte order mark"));
    }
    for comment in [
        &b"# \xb2\xe2\xca\xd4\xbc\xaf\xc8\xba\n"[..],
        b"# caf\xe9 \x85 \x93x\x94\n",
        "# “a” – b\u{a0}：\n".as_bytes(),
    ] {
        assert_eq!(loaded(&[comment, THREE.as_bytes()].concat()), expected);
    }
    for (head, tail) in
        [("---\n", "...\n"), ("%YAML 1.1\n---\n", "---\n"), ("\n\n", "\n  \n"), ("\t# a\n", "\t\n \t# b\n\t")]
    {
        assert_eq!(loaded(format!("{head}{THREE}{tail}").as_bytes()), expected);
    }
    let error = loaded(&[THREE.as_bytes(), b"paths: { base: /donn\xe9es }\n"].concat()).unwrap_err();
    assert!(error.contains("inv.yaml:12:21: this is a byte that is not UTF-8"), "{error}");
}

#[test]
fn pasted_characters_are_named_with_line_and_column() {
    for (from, to, place, name) in [
        ("  ", "\u{a0}\u{a0}", "3:1:", "a no-break space (U+00A0)"),
        ("  ", "\u{3000}", "3:1:", "an ideographic space"),
        ("id: 2", "id:\u{a0}2", "7:8:", "a no-break space"),
        ("id: 2", "id： 2", "7:7:", "a full-width character"),
        ("id: 2", "id: ２", "7:9:", "type `2` instead"),
        ("- name: zk2", "– name: zk2", "6:3:", "a typographic dash"),
        ("demo", "“demo”", "1:10:", "a typographic quote"),
        ("192.0.2.3", "192.0.2.3\u{200b}", "11:20:", "a zero-width character"),
        ("nodes", "n\u{43e}des", "2:2:", "a Cyrillic or Greek letter"),
        ("demo", "demo # \u{1a}", "1:17:", "a control character"),
    ] {
        let text = THREE.replace(from, to);
        refused(&text, place, name);
        assert!(problems(&text).iter().all(|problem| !problem.contains("twice")), "{text}");
    }
    // These were always read, so they keep their meaning.
    let text = format!("{THREE}config:\n  a.password: “tulip”\n  b: \"“x”\"\n  c: 'x\u{200b}'\n");
    assert_eq!(read(&text).nodes[0].config["a.password"], "“tulip”");
    let said = warnings(&text);
    assert!(
        said.contains("13:15: this is a typographic quote") && said.contains("15:8: this is a zero-width"),
        "{said}"
    );
    assert!(!said.contains(":14:") && !said.contains("tulip"), "{said}");
}

#[test]
fn a_scalar_is_the_text_that_was_typed() {
    let long = "1234567890".repeat(3);
    let numbers = [
        "4711e2", "1.50", "0x1F", "+49", "0o17", "0b11", "007", "1_000", "1e3", "1.", ".5", "-0", ".inf",
        ".NaN",
    ];
    for typed in numbers.into_iter().chain(["True", "FALSE", "yes", "off", "12:30", "2026-01-01", &long]) {
        for key in ["ssl.keyStore.password", "some.key", "superUser"] {
            assert_eq!(setting(&format!("{key}: {typed}")), typed);
        }
    }
    let ensemble = read(
        "cluster: 1.10\nx-p: &p 1e2\nconfig: {a.token: *p, 1.0: 1}\nnodes: [{name: 0x1F, id: 1, host: 10.10}]",
    );
    let node = &ensemble.nodes[0];
    assert_eq!(
        [&ensemble.name, &node.name, &node.host, &node.config["a.token"]],
        ["1.10", "0x1F", "10.10", "1e2"]
    );
    assert_eq!(node.config["1.0"], "1");
    assert_eq!(read(&THREE.replace("demo", "+5")).name, "5");
    assert_eq!(setting("a: |\n    text"), "text");
}

#[test]
fn numbers_and_booleans_of_the_server_take_any_usual_spelling() {
    for (line, expected) in [
        ("tickTime: 0x7D0", "2000"),
        ("tickTime: '2000'", "2000"),
        ("tickTime: 2000.0", "2000"),
        ("snapCount: 200_000", "200000"),
        ("snapCount: 1e5", "100000"),
        ("snapCount: 0100", "0100"),
        ("reconfigEnabled: yes", "true"),
        ("reconfigEnabled: 'On'", "true"),
        ("reconfigEnabled: False", "false"),
        ("admin.enableServer: no", "false"),
        ("extendedTypesEnabled: ON", "true"),
        ("extendedTypesEnabled: 'yes'", "yes"),
        ("datadir.autocreate: yes", "true"),
        ("forceSync: no", "no"),
        ("forceSync: false", "false"),
        ("leaderServes: false", "false"),
        ("leaderServes: no", "no"),
        ("skipACL: yes", "yes"),
        ("skipACL: true", "true"),
    ] {
        assert_eq!(setting(line), expected, "{line}");
    }
}

#[test]
fn quoted_numbers_and_words_in_any_case_are_read() {
    let usual = "version: 1\ndefaults: {client_port: 2191}\nconnection: ssh\nengine: zkctl\ntls: auto\n\
                 service: {manager: systemd}\nssh: {port: 22, become: sudo, host_keys: accept-new, connect_timeout: 9}\n";
    let expected = read(&format!("{THREE}{usual}"));
    for (from, to) in [
        ("version: 1", "version: \"1\""),
        ("version: 1", "version: 1.0"),
        ("id: 1", "id: \"1\""),
        ("id: 2", "id: 02"),
        ("id: 3", "id: 3\n    role: Participant"),
        ("id: 3", "id: 3\n    role: voter"),
        ("2191", "'2191'"),
        ("2191", "0x88F"),
        ("22,", "\"22\","),
        ("connection: ssh", "connection: SSH"),
        ("zkctl", "ZkCtl"),
        ("systemd", "SystemD"),
        ("auto", "yes"),
        ("auto", "True"),
        ("sudo", "true"),
        ("sudo", "Yes"),
        ("accept-new", "accept_new"),
        ("accept-new", "AcceptNew"),
    ] {
        assert_eq!(read(&format!("{THREE}{usual}").replace(from, to)), expected, "{to}");
    }
    let off = read(&format!("{THREE}tls: off\nssh: {{become: no, host_keys: false}}\n"));
    assert_eq!(
        (off.tls, off.nodes[0].ssh.become_root, off.nodes[0].ssh.host_keys),
        (None, Become::No, HostKeys::Off)
    );
}

#[test]
fn mappings_are_merged() {
    let text = "cluster: demo\nx-a: &a {client_port: 1, quorum_port: 5}\n.b: &b {<<: *a, client_port: 2, config: &c {x: 1.50}}\n\
        nodes:\n- &first { name: zk1, id: 1, host: 192.0.2.1, client_port: 2191 }\n\
        - { <<: *first, name: zk2, id: 2, host: 192.0.2.2 }\n\
        - name: zk3\n  id: 3\n  <<: [*b, *first]\n  host: 192.0.2.3\n  config: {<<: *c, y: 2}\n";
    let nodes = read(text).nodes;
    let ports: Vec<_> = nodes.iter().map(|n| (n.name.as_str(), n.client_port, n.quorum_port)).collect();
    assert_eq!(ports, [("zk1", 2191, 2182), ("zk2", 2191, 2182), ("zk3", 2, 5)]);
    assert_eq!(Vec::from_iter(nodes[2].config.values()), ["1.50", "2"]);
    assert!(warnings(&format!("{text}x-c: &first\n  a: 1\n")).contains("12:6: this anchor is defined twice"));
    refused(&text.replace("<<: *c", "<<: 5"), "11:", "only mappings can be merged");
    refused(&text.replace("quorum_port: 5", "quorum_port: x"), "7:3:", "`x` is not a valid port");
}

#[test]
fn a_word_that_is_lost_as_an_anchor_is_named() {
    let found = warnings(&format!("{THREE}config:\n  ssl.keyStore.password: &tulip rose\n"));
    assert!(found.contains("13:26: this word is a YAML anchor") && !found.contains("tulip"), "{found}");
    assert_eq!(warnings(&format!("{THREE}config:\n  initLimit: &ticks 10\n  syncLimit: *ticks\n")), "");
}

#[test]
fn a_setting_is_no_list_and_no_mapping() {
    for (line, help) in [
        ("4lw.commands.whitelist: [ruok, stat]", "`4lw.commands.whitelist: A, B`"),
        ("autopurge:\n    purgeInterval: 4", "`autopurge.purgeInterval: VALUE`"),
        ("ssl.keyStore.password: [tulip]", "needs quotes"),
    ] {
        refused(&format!("{THREE}config:\n  {line}\n"), "", help);
    }
}

#[test]
fn a_tilde_is_the_home_directory() {
    let home = std::env::home_dir().unwrap().display().to_string();
    let home = home.trim_end_matches('/');
    let local =
        |line: &str| read(&format!("cluster: c\nconnection: local\n{line}\nnodes: [{{name: zk1, id: 1}}]"));
    for (base, expected) in [
        ("~/zk", format!("{home}/zk")),
        ("~", home.into()),
        ("'~'", home.into()),
        ("./~", "/work/inventories/~".into()),
    ] {
        assert_eq!(local(&format!("paths:\n  base: {base}")).nodes[0].paths.dir, format!("{expected}/zk1"));
    }
    let root = uzers::get_user_by_uid(0).unwrap();
    let of_root = uzers::os::unix::UserExt::home_dir(&root).join("d");
    assert_eq!(Path::new(&local("paths: {data: ~root/d}").nodes[0].paths.data), of_root);
    assert_eq!(local("config: {a.location: ~/k}").nodes[0].config["a.location"], format!("{home}/k"));
    let authority = format!("file:{home}/ca.pem");
    assert_eq!(
        local("tls: {authority: 'file:~/ca.pem'}").tls.unwrap().certificates,
        tls::Certificates::Made { authority }
    );
    refused(&format!("{THREE}paths: {{base: ~/zk}}"), "12:15:", "/home/USER");
    assert!(warnings(&format!("{THREE}paths: {{base: ~}}")).contains("the default is used"));
}

#[test]
fn a_host_is_what_ssh_takes() {
    let with = |host: &str| format!("{}ssh: {{user: op, port: 23}}\n", THREE.replace("192.0.2.1", host));
    for (typed, user, host, port) in [
        ("192.0.2.1:2222", "op", "192.0.2.1", 2222),
        ("root@192.0.2.1", "root", "192.0.2.1", 23),
        ("anna@corp.example@h:2222", "anna@corp.example", "h", 2222),
        ("CORP\\anna@h", "CORP\\anna", "h", 23),
        ("ssh://root@h:2222", "root", "h", 2222),
        ("2001:db8::1", "op", "2001:db8::1", 23),
        ("2001:db8::1:2222", "op", "2001:db8::1:2222", 23),
        ("'[2001:db8::1]'", "op", "2001:db8::1", 23),
        ("root@[fe80::1%eth0]:2222", "root", "fe80::1%eth0", 2222),
    ] {
        let node = read(&with(typed)).nodes.remove(0);
        assert_eq!((node.ssh.user.as_deref(), node.ssh.port), (Some(user), Some(port)), "{typed}");
        assert_eq!([node.host, node.address], [host; 2]);
    }
    for (typed, part) in [
        ("h:0", "is not a valid host"),
        ("h:70000", "is not a valid host"),
        ("'h:'", "is not a valid host"),
        ("-o@h", "is not a valid host"),
        ("a:b@h", "is not a valid host"),
        ("a b@h", "is not a valid host"),
        ("h:2182:2183", "is not an address that the other servers"),
        ("h:22\n    ssh: {port: 24}", "`ssh.port` disagree"),
        ("h\n    address: h:2182", "`quorum_port` or `election_port`; the ssh port is `ssh.port`"),
        ("h\n    address: root@h", "has a user"),
        ("h\n    bind: 0.0.0.0:2181", "the port as `client_port`"),
    ] {
        refused(&with(typed), "", part);
    }
    let node = read(&with("h\n    address: '[::9]'\n    bind: '[::]'")).nodes.remove(0);
    assert_eq!((node.address.as_str(), node.bind.as_deref()), ("::9", Some("::")));
    let ssh = read(&format!("{THREE}ssh:\n  user: anna@corp.example\n  jump: anna@corp.example@b:22\n"))
        .nodes
        .remove(0)
        .ssh;
    assert_eq!(ssh.user.as_deref(), Some("anna@corp.example"));
    assert!(warnings(&with("h:2181")).contains("which is the port for clients"));
    refused(
        "cluster: c\nconnection: local\nnodes: [{name: a, id: 1, host: 'localhost:2181'}]",
        "3:",
        "`client_port`",
    );
    // Three machines behind one gateway.
    let node = |n| {
        format!(
            "- {{name: n{n}, id: {n}, host: 'localhost:222{n}', address: 10.0.0.{n}, paths: {{dir: /zk}}}}\n"
        )
    };
    assert_eq!(warnings(&format!("cluster: c\nnodes:\n{}", [1, 2, 3].map(node).concat())), "");
}

#[test]
fn a_yaml_error_names_its_cause() {
    refused(&THREE.replace("    ", "\t").replace("  ", "\t"), "3:1:", "a tab");
    for (from, to, place, part) in [
        ("    id: 2", "\tid: 2", "7:1:", "a tab"),
        ("    id: 2", "   id: 2", "7:4:", "is not indented like"),
        ("    id: 2", "      id: 2", "7:7:", "is not indented like"),
        ("    id: 2", "    id:2", "7:5:", "is not `key: value`"),
        ("cluster: demo", "cluster:demo", "1:1:", "is not `key: value`"),
        ("cluster: demo", "cluster=demo", "1:1:", "is not `key: value`"),
        ("cluster: demo", "```yaml\ncluster: demo", "1:1:", "Markdown"),
        ("    id: 2", "<<<<<<< HEAD\n    id: 2\n=======", "7:1:", "merge conflict"),
        ("- name: zk1", "-name: zk1", "3:3:", "needs a space after it"),
        ("nodes:", "ssh: {jump: ::1}\nnodes:", "2:13:", "starts or ends with `:` needs quotes"),
        ("nodes:", "ssh: {jump: fd00::}\nnodes:", "2:", "starts or ends with `:` needs quotes"),
        ("demo", "{{ cluster }}", "1:10:", "placeholder of a template"),
        ("demo", "\"demo", "1:10:", "never closed"),
        ("192.0.2.2", "[2001:db8::2]:22", "8:11:", "IPv6 address in brackets needs quotes"),
        ("nodes:", "ssh: {user: a\nnodes:", "2:6:", "`{` is not closed"),
        ("nodes:", "paths: {data: /d/{name}}\nnodes:", "2:18:", "needs quotes"),
        ("nodes:", "---\nnodes:", "2:1:", "second YAML document"),
    ] {
        refused(&THREE.replace(from, to), place, part);
    }
    for (value, part) in [
        ("*", "starts with `*` needs quotes"),
        ("*tulip", "starts with `*` needs quotes"),
        ("@tulip", "starts with `@` needs quotes"),
        ("%tulip", "starts with `%` needs quotes"),
        ("`tulip", "needs quotes"),
        (">tulip", "starts with `>` needs quotes"),
        ("|tulip", "starts with `|` needs quotes"),
        (",tulip", "starts with `,` needs quotes"),
        ("- tulip", "starts with `-` needs quotes"),
        ("!tulip", "starts with `!`"),
        ("!tulip!x", "starts with `!`"),
        ("&tulip", "`&` need quotes"),
        ("#tulip", "`#` or `&` need quotes"),
        ("null", "`null`"),
        ("[tulip]", "needs quotes"),
        ("{tulip}x", "needs quotes"),
        ("tulip: x", "contains `: `"),
        ("'tulip's'", "follows a closing quote"),
        ("\"tulip\\q\"", "a backslash"),
        ("!!int tulip", "this is not valid YAML"),
    ] {
        let text = format!("{THREE}config:\n  ssl.keyStore.password: {value}\n");
        refused(&text, "13:", part);
        assert!(!problems(&text).concat().contains("tulip"), "{:?}", problems(&text));
    }
    assert!(!problems(&format!("{THREE}config:\n  a.password:\n    *tulip\n"))[0].contains("tulip"));
    refused(&format!("{THREE}config:\n  4lw.commands.whitelist: *\n"), "13:27:", "`*` needs quotes");
}

#[test]
fn what_is_past_a_limit_is_refused_in_a_few_lines() {
    let list = |item: &str, count: usize| format!("[{}]", vec![item; count].join(","));
    let nodes = |count: usize| -> String {
        let node = |n| format!("- {{name: n{n}, id: {n}, host: h{n}}}\n");
        format!("cluster: c\nnodes:\n{}", (1..=count).map(node).collect::<String>())
    };
    let settings: String = (0..40).map(|n| format!("  k{n}: 1\n")).collect();
    let long = "x".repeat(60_000);
    for (text, part) in [
        (
            format!("a: &a {}\nb: {}", list("x", 20_000), list("*a", 20_000)),
            "more than 50000 keys and values",
        ),
        (nodes(100_000), "more than 50000 keys and values"),
        (format!("a: &a {long}\nb: {}", list("*a", 1000)), "more than 16 MiB"),
        (format!("a: {long}{long}"), "more than 64 KiB"),
        (format!("a: {}", "[".repeat(100_000)), "nested more than 32 deep"),
        (format!("{}a", "- ".repeat(100_000)), "nested more than 32 deep"),
        ("a: &a [*a]".into(), "nested more than 32 deep"),
        (nodes(256), "more than 255 nodes"),
        (format!("{}config:\n{settings}", nodes(255)), "more than 10000 settings"),
        (format!("{}config: {{k: {long}}}", nodes(255)), "more than 4 MiB of settings"),
        (format!("{}ssh: {{jump: {}}}", nodes(1), list("j", 33)), "more than 32 jump hosts"),
    ] {
        let found = problems(&text).join("\n");
        assert!(found.contains(part) && found.len() < 500, "{part} in {found:.1000}");
    }
    assert_eq!(read(&nodes(255)).nodes.len(), 255);
    let unknown: String = (0..5000).map(|n| format!("k{n}: 1, ")).collect();
    let found = problems(&format!("{{{unknown}}}"));
    assert!(found.len() == 51 && found.iter().all(|problem| problem.len() < 1000), "{}", found.len());
}

#[test]
fn a_secret_file_is_its_one_line() {
    let dir = crate::base::scratch::dir("secret-files");
    let secret = |bytes: &[u8]| {
        fs::write(dir.join("secret"), bytes).unwrap();
        let ensemble = read(&format!("{THREE}config:\n  ssl.keyStore.password: \"file:secret\"\n"));
        let mut ensemble = Ensemble { file: dir.join("inv.yaml"), ..ensemble };
        secrets::look_up(&mut ensemble).map(|_| ensemble.nodes[2].config["ssl.keyStore.password"].clone())
    };
    for text in ["tulip", "tulip\n  \n", "\ntulip\r\n\r\n", "tulip\r\n", "tulip\u{200b}\n"] {
        for bytes in in_each_encoding(text) {
            assert_eq!(secret(&bytes).as_deref(), Ok("tulip"), "{text:?}");
        }
    }
    assert_eq!(secret("# “é” 1e3\n".as_bytes()).as_deref(), Ok("# “é” 1e3"));
    for (bytes, part) in [
        (&b"tulip\nrose"[..], "line 2"),
        (b" \n", "is empty"),
        (b"tulip\xe9", "UTF-8"),
        (b"t\0u\0l\0i\0p\0", "UTF-16 without a byte order mark"),
        (&[b'x'; 70_000], "64 KiB"),
    ] {
        let error = secret(bytes).unwrap_err();
        assert!(error.contains("/secret: ") && error.contains(part) && !error.contains("tulip"), "{error}");
    }
}
