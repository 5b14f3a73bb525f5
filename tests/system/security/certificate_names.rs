//! Names in certificates, compared with Apache ZooKeeper: `x509` identities, the ids that ACLs take, and host names.

use crate::rigs::pki::Pki;
use rustls::pki_types::CertificateDer;
use zkctl::config::Tls;
use zkctl::wire::acl::{AclBuf, AclEntry};
use zkctl::wire::errcode::ErrorCode;
use zkctl_core::auth::AuthRules;
use zkctl_security::{check_names, member_name_problem, pem_certificates, subject};

const CN: &[u8] = &[85, 4, 3];
const O: &[u8] = &[85, 4, 10];
const DC: &[u8] = &[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 0x01, 0x19];
const EMAIL: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x09, 0x01];
const UTF8: u8 = 12;
const T61: u8 = 20;
const BMP: u8 = 30;

/// The type of an attribute, the tag and bytes of its value, and the identity.
const SUBJECTS: &[(&[u8], u8, &[u8], &str)] = &[
    (CN, T61, b"kafka_broker", "CN=kafka_broker"),
    (CN, 19, b"anna", "CN=anna"),
    (CN, 19, b"not_printable*", "CN=not_printable*"),
    (DC, 22, b"example", "DC=example"),
    (CN, 27, b"general", "CN=general"),
    (CN, UTF8, "M\u{fc}ller \u{4e2d}\u{1f600}".as_bytes(), "CN=M\u{fc}ller \u{4e2d}\u{1f600}"),
    (CN, UTF8, b"bad\xff", "CN=bad\u{fffd}"),
    (CN, UTF8, b"", "CN="),
    (CN, UTF8, b"a,b=c+d<e>f#g;h\"i\\j/k", r#"CN=a\,b\=c\+d\<e\>f\#g\;h\"i\\j/k"#),
    (CN, UTF8, b" \ra  b\n\r ", "CN=\\ \\\ra  b\n\\\r\\ "),
    (CN, UTF8, b"  ", r"CN=\ \ "),
    (CN, UTF8, b"admin\0x", r"CN=admin\00x"),
    (CN, 18, b"12", "CN=#12023132"),
    (CN, 26, b"ab", "CN=#1a026162"),
    (CN, 28, b"\0\0\0a", "CN=#1c0400000061"),
    (CN, 4, b"ab", "CN=#04026162"),
    (EMAIL, 22, b"a@b", "1.2.840.113549.1.9.1=#1603614062"),
    (&[85, 4, 5], 19, b"7", "2.5.4.5=#130137"),
];

/// Values that Java reads by their type, where older updates read them as UTF-8. The first tells the two apart.
const DECODED: &[(&[u8], u8, &[u8], &str)] = &[
    (CN, BMP, b"\0a\0b", "CN=ab"),
    (O, BMP, b"\x4e\x2d\0,", "O=\u{4e2d}\\,"),
    (CN, T61, b"M\xfcller", "CN=M\u{fc}ller"),
];

const IDS: &[&str] = &[
    "",
    " ",
    "anna",
    "=",
    "=a",
    "CN",
    "CN=",
    "CN=anna",
    "cn = anna , o = b",
    "CN=a;O=b",
    "CN=a+O=b",
    "CN=a+",
    "CN=a,",
    ",CN=a",
    "CN=,O=b",
    "CN=a,,O=b",
    "CN=a,b",
    "CN=a=b",
    "CN=a#b",
    "CN=a<b",
    r"CN=a\,b",
    r"CN=a\",
    r"CN=a\x",
    r"CN=a\4",
    r"CN=a\c3\bc",
    r"CN=a\\,O=b",
    r"CN=\ a",
    r#"CN="a,b+c" ,O=d"#,
    r#"CN="a"b"#,
    r#"CN="a"#,
    r#"CN=a"b"#,
    r#"CN="a\"b""#,
    r#"CN="a\ b""#,
    "CN=#130161",
    "CN=#130161,O=b",
    "CN=#1302",
    "CN=#13016162",
    "CN=#13016",
    "CN=#",
    "CN=#zz",
    "CN=#130161 ",
    "E=a@b",
    "EMAILADDRESS=a@b",
    "SERIALNUMBER=1",
    "SN=a",
    "user=anna",
    "2.5.4.3=a",
    "OID.2.5.4.3=a",
    "oid.1.2=a",
    "1=a",
    "3.1=a",
    "1.40=a",
    "2.999=a",
    "1..2=a",
    "CN=M\u{fc}ller",
    "CN=*",
];

/// How the certificate `x` is made, a host, and whether it is named.
const HOSTS: &[(&str, &str, bool)] = &[
    ("SUBJECT=/CN=zk1 issue x x", "ZK1", true),
    ("SUBJECT=/CN=zk1/CN=zk2 issue x x", "zk1", false),
    ("SUBJECT=/CN=192.0.2.1 issue x x", "192.0.2.1", true),
    ("SUBJECT=/CN=192.0.2.1 issue x x", "192.0.2.2", false),
    ("SUBJECT=/CN=192.0.2.1 issue x x subjectAltName=DNS:zk1", "192.0.2.1", false),
    ("SUBJECT=/CN=192.0.2.1 issue x x subjectAltName=IP:192.0.2.2", "192.0.2.1", false),
    ("SUBJECT=/CN=zk1 issue x x subjectAltName=DNS:zk2", "zk1", false),
    ("SUBJECT=/CN=zk1 issue x x subjectAltName=email:a@b", "zk1", true),
    ("issue x x subjectAltName=IP:2001:db8::1", "2001:db8:0::1", true),
    ("issue x x 'subjectAltName=DNS:zk*.example.com'", "zk12.example.com", true),
    ("issue x x 'subjectAltName=DNS:zk*.example.com'", "db1.example.com", false),
    ("issue x x 'subjectAltName=DNS:*.example.com'", "a.b.example.com", false),
];

fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let len = u8::try_from(content.len()).unwrap();
    [if len < 0x80 { vec![tag, len] } else { vec![tag, 0x81, len] }, content].concat()
}

fn attribute(kind: &[u8], tag: u8, value: &[u8]) -> Vec<u8> {
    der(0x30, &[&der(6, &[kind]), &der(tag, &[value])])
}

/// A certificate with these parts in its subject. OpenSSL cannot write most of them, and no signature is needed.
fn certificate(parts: &[&[u8]]) -> CertificateDer<'static> {
    let ed25519 = der(0x30, &[&der(6, &[&[43, 101, 112]])]);
    let (time, bits) = (der(23, &[b"260101000000Z"]), der(3, &[&[0; 33]]));
    let issuer = der(0x30, &[&der(0x31, &[&attribute(CN, UTF8, b"ca")])]);
    let (validity, key) = (der(0x30, &[&time, &time]), der(0x30, &[&ed25519, &bits]));
    let body = der(0x30, &[&der(2, &[&[1]]), &ed25519, &issuer, &validity, &der(0x30, parts), &key]);
    der(0x30, &[&body, &ed25519, &der(3, &[&[0, 0]])]).into()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn names_are_read_as_apache_reads_them() {
    let single = |&(kind, tag, value, id): &(&[u8], u8, &[u8], &'static str)| {
        (certificate(&[&der(0x31, &[&attribute(kind, tag, value)])]), id)
    };
    let [a, b, c] = [(CN, b"a"), (O, b"b"), (DC, b"c")].map(|(kind, value)| attribute(kind, UTF8, value));
    let several = (certificate(&[&der(0x31, &[&c]), &der(0x31, &[&b, &a])]), "O=b+CN=a,DC=c");
    let subjects: Vec<_> = DECODED.iter().chain(SUBJECTS).map(single).chain([several]).collect();
    let script = HOSTS.iter().enumerate().map(|(row, (make, ..))| format!("{make}; cp x.crt {row}.crt\n"));
    let pki = Pki::make("names", &script.collect::<String>());
    let questions = subjects.iter().map(|(certificate, _)| format!("subject\t{}", hex(certificate)));
    let questions = questions.chain(IDS.iter().map(|id| format!("id\t{id}")));
    let hosts = HOSTS.iter().enumerate().map(|(row, (_, host, _))| format!("host\t{row}.crt\t{host}"));
    let mut java = pki.ask_java(questions.chain(hosts)).peekable();

    let is_old_java = java.peek() == Some(&hex(br"CN=\00a\00b"));
    let rules = AuthRules { x509: true, ..AuthRules::default() };
    let is_valid = |id: &str| {
        let mut acl = AclBuf::new();
        acl.push(AclEntry { perms: 1, scheme: b"x509", id: id.as_bytes() });
        rules.fix_up(acl.list(), &[]).is_ok()
    };
    for (row, ((certificate, id), answer)) in subjects.iter().zip(&mut java).enumerate() {
        assert_eq!(subject(certificate).as_deref(), Some(*id));
        // Java cannot parse the escape that it writes for a carriage return.
        assert_eq!(is_valid(id), !id.contains('\r'), "{id}");
        assert!(answer == hex(id.as_bytes()) || (is_old_java && row < DECODED.len()), "{id}: {answer}");
    }
    let differing: Vec<_> =
        IDS.iter().zip(&mut java).filter(|(id, answer)| is_valid(id) != (answer == "yes")).collect();
    assert!(differing.is_empty(), "{differing:?}");
    for (row, ((make, host, is_named), answer)) in HOSTS.iter().zip(java).enumerate() {
        let (pem, hosts) = (pki.read(&format!("{row}.crt")), [host.to_string()]);
        let ours = check_names(&pem_certificates(&pem).unwrap()[0], &hosts).is_ok();
        assert_eq!((ours, answer == "yes"), (*is_named, *is_named), "{make}: {host}");
        let mut tls = Tls { with_servers: true, ..Tls::default() };
        let problem = |tls: &Tls| member_name_problem(tls, str::from_utf8(&pem).unwrap(), &hosts);
        let names_setting = problem(&tls).map(|why| why.contains("ssl.quorum.hostnameVerification=false"));
        assert_eq!(names_setting, (!is_named).then_some(true), "{make}: {host}");
        tls.servers.checks_names = false;
        assert_eq!(problem(&tls), None);
    }
}

/// Apache's provider then checks the connection's certificate again, whatever the request holds.
#[test]
fn addauth_x509_succeeds_only_with_a_certificate() {
    let (rules, from) = (AuthRules { x509: true, ..AuthRules::default() }, [127, 0, 0, 1].into());
    let mut identities = Vec::new();
    assert_eq!(rules.add_auth(&mut identities, from, "x509", b"CN=admin"), Err(ErrorCode::AUTHFAILED));
    rules.add_certificate(&mut identities, "CN=anna");
    let before = identities.clone();
    assert_eq!(rules.add_auth(&mut identities, from, "x509", b"CN=admin"), Ok(()));
    assert_eq!(identities, before);
}
