//! PEM files and password files as people save them, and keys under every password scheme of Apache's `PemReader`.

use crate::rigs::pki::{Pki, handshake, load};
use zkctl::config::TlsSettings;
use zkctl_security::plain_pem;

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Each form of a file with key and certificate, and whether Apache ZooKeeper reads it.
fn forms(pem: &str) -> Vec<(Vec<u8>, bool)> {
    let each_line = |before: &str, after: &str| {
        pem.lines().map(|line| format!("{before}{line}{after}")).collect::<String>()
    };
    let texts = [
        (format!("\u{feff}{pem}"), true),
        (each_line("", "\r\n"), true),
        (each_line("", "\r"), true),
        (each_line("", "\n\n"), true),
        (format!("Bag Attributes\n  subject=/CN=x\n{}", pem.trim_end()), true),
        (pem.replace("-----\n-----", "----------"), true),
        (pem.replace("-----", "---"), true),
        (pem.replace("BEGIN CERTIFICATE", "begin  x509 Certificate"), true),
        (pem.replace(" PRIVATE KEY", " RSA PRIVATE KEY"), true),
        (pem.replace('=', ""), true),
        (format!("{}{pem}", each_line("# ", "\n")), true),
        (each_line("\t  ", " \n"), false),
        (each_line("", " "), false),
        (each_line("", ""), false),
        (each_line("", "\\n"), false),
        (format!("{{\"pem\": \"{}\"}}", pem.replace('\n', "\\r\\n").replace('/', "\\/")), false),
        (pem.replace("-----", "\u{2014}\u{2013}").replace('\n', "\u{200b}\n\u{a0}"), false),
    ];
    let in_gbk = [b"# \xd6\xa4\xca\xe9\n", pem.as_bytes()].concat();
    texts
        .map(|(text, by_apache)| (text.into_bytes(), by_apache))
        .into_iter()
        .chain([(in_gbk, true), (utf16(pem), false)])
        .collect()
}

/// Options of `openssl pkcs8`, and whether every Java 17 reads the result.
const SCHEMES: [(&str, bool); 13] = [
    ("-v1 PBE-MD5-DES", true),
    ("-v1 PBE-SHA1-3DES", true),
    ("-v1 PBE-SHA1-RC2-40", true),
    ("-v1 PBE-SHA1-RC2-128", true),
    ("-v1 PBE-SHA1-RC4-40", true),
    ("-v1 PBE-SHA1-RC4-128", true),
    ("-v1 PBE-SHA1-2DES", false),
    ("-v1 PBE-SHA1-DES", false),
    ("-v1 PBE-MD5-RC2-64", false),
    ("-v1 PBE-SHA1-RC2-64", false),
    ("-v2 aes-256-cbc", false),
    ("-v2 aes-128-cbc -v2prf hmacWithSHA1", false),
    ("-v2 des3", false),
];

fn with_password(pki: &Pki, file: &str, password: &str) -> TlsSettings {
    let mut settings = pki.settings(file, file);
    settings.key_store.password = password.into();
    settings
}

#[test]
fn every_form_that_apache_reads_is_read_and_more() {
    let pki = Pki::make("forms", "issue x x");
    let plain = String::from_utf8(pki.read("x.pem")).unwrap();
    let mut files = Vec::new();
    for (row, (bytes, by_apache)) in forms(&plain).into_iter().enumerate() {
        let rewritten = plain_pem(&bytes).unwrap();
        assert!(plain.lines().all(|line| rewritten.lines().any(|own| own == line)), "form {row}");
        pki.write(&format!("form{row}"), bytes);
        files.push((format!("form{row}"), "", by_apache));
    }
    for (options, by_apache) in SCHEMES {
        let file = options.replace(' ', "_");
        let encrypt =
            "openssl pkcs8 -provider legacy -provider default -topk8 -iter 3 -in x.key -passout pass:tulip";
        pki.run(&format!("{encrypt} {options} | cat - x.crt >./{file}"));
        for (password, why) in
            [("rose", "the password does not open the private key"), ("", "no password is set")]
        {
            assert!(load(&with_password(&pki, &file, password)).unwrap_err().ends_with(why), "{options}");
        }
        files.push((file, "tulip", by_apache));
    }
    let java = pki.ask_java(files.iter().map(|(file, password, _)| format!("keys\t{file}\t{password}")));
    for ((file, password, by_apache), answer) in files.iter().zip(java) {
        assert!(!by_apache || answer == "yes", "{file}: {answer}");
        assert_eq!(
            handshake(&with_password(&pki, file, password), &pki.settings("x.pem", "x.crt")),
            Ok(()),
            "{file}"
        );
    }
}

#[test]
fn a_password_file_is_read_as_apache_reads_it_or_as_it_looks() {
    let encrypt = "openssl pkcs8 -topk8 -iter 1 -in x.key -passout";
    let script = format!(
        "issue x x; {encrypt} pass:tulip | cat - x.crt >usual; {encrypt} pass:$' tulip\\r' | cat - x.crt >exact"
    );
    let pki = Pki::make("passwords", &script);
    let open = |store: &str, password: &[u8]| {
        pki.write("password", password);
        let mut settings = pki.settings(store, "x.crt");
        settings.key_store.password_path = pki.path("password");
        load(&settings).map(drop)
    };
    for text in ["tulip", "tulip\n", "tulip\r\n", "\u{feff}tulip\n\n", "tulip \n", "tulip\u{200b}\n"] {
        assert_eq!(open("usual", text.as_bytes()), Ok(()), "{text:?}");
    }
    assert_eq!(open("usual", &utf16("tulip\r\n")), Ok(()));
    assert_eq!(open("exact", b" tulip\r\n"), Ok(()));
    assert!(open("usual", b"rose\n").unwrap_err().ends_with("the password does not open the private key"));
    assert!(open("usual", &[b'a'; 65_537]).unwrap_err().contains("password is larger than 64 KiB"));
}

/// Whole messages are compared, so none has a byte of the key or a library's text.
#[test]
fn a_file_that_cannot_be_used_gets_its_cause() {
    const AGAIN: &str = "; copy it again";
    let pki = Pki::make("flaws", "ca root root; issue x root");
    for (make, message) in [
        ("head -n 3 x.key | tr -d '\\n'", format!("the key that begins in line 1 has no END line{AGAIN}")),
        ("sed 3d x.pem", format!("the key that begins in line 1 is truncated or corrupt{AGAIN}")),
        (
            "sed '3s/./?/5' x.pem",
            format!("the key that begins in line 1 has a character that is not base64 in line 3, column 5{AGAIN}"),
        ),
        ("head -n 8 x.pem", format!("the certificate that begins in line 6 has no END line{AGAIN}")),
        (
            "openssl ec -aes256 -in x.key -passout pass:tulip | cat - x.crt",
            "the key that begins in line 1 is encrypted in OpenSSL's traditional format, which Apache ZooKeeper does not \
             read either; convert it with `openssl pkcs8 -topk8 -in OLD -out NEW`"
                .into(),
        ),
        (
            "openssl pkcs8 -topk8 -v2 camellia-128-cbc -in x.key -passout pass:tulip | cat - x.crt",
            "the private key is encrypted with a scheme that zkctl does not support; convert it with `openssl pkcs8 -topk8 -v2 \
             aes-256-cbc -in OLD -out NEW`"
                .into(),
        ),
        ("cat x.key", "the file contains a key, but no certificate; put the certificate into the same file".into()),
        (
            "cat x.key root.crt x.crt",
            "the private key does not match the first certificate in the file; put the matching certificate before the CA certificate".into(),
        ),
        (
            "KEY=ED448 issue y y; cat y.pem",
            "the private key is corrupt, or of a kind that zkctl does not support; use RSA, Ed25519, or ECDSA with P-256, P-384 or P-521"
                .into(),
        ),
        (
            "KEY=1024 issue y y; cat y.pem",
            "it has an RSA key of 1024 bits, which is not safe; replace it, or set zkctl.ssl.allowWeakCertificates=true".into(),
        ),
        (
            "openssl pkcs12 -export -in x.pem -passout pass:tulip",
            "the file is binary, not PEM; if it is PKCS12, set the store's type to PKCS12; if it is DER, convert it to PEM".into(),
        ),
    ] {
        pki.run(&format!("({make}) >bad"));
        let mut settings = pki.settings("bad", "root.crt");
        settings.key_store.password = "tulip".into();
        assert_eq!(load(&settings).unwrap_err(), format!("{}: {message}", pki.path("bad")));
    }
}
