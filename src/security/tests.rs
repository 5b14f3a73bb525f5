//! Key stores as keytool and OpenSSL write them, and what a certificate says.

#![allow(clippy::disallowed_types, reason = "the stores are made by keytool and OpenSSL")]

use super::*;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rustls::pki_types::pem::PemObject;
use sha1::{Digest, Sha1};
use std::process::Command;
use zkctl_proto::config::StoreKind;

/// Writes stores of one key with each tool; returns the directory.
fn stores() -> String {
    let script = r#"
        set -e
        cd "$(mktemp -d)"
        for type in JKS PKCS12; do
            keytool -genkeypair -keyalg EC -groupname secp256r1 -alias one -dname "CN=a\, b, OU=x\+y \#1, O= lead, C=DE" \
                -ext san=dns:*.example.com,ip:10.1.2.3 -keystore $type -storetype $type -storepass secret -keypass secret
            keytool -exportcert -rfc -alias one -keystore $type -storepass secret >$type.crt
            keytool -importcert -noprompt -alias ca -file $type.crt -keystore trust.$type -storetype $type -storepass secret
        done
        openssl pkcs12 -in PKCS12 -passin pass:secret -nodes -out plain
        openssl pkcs8 -topk8 -in plain -passout pass:secret -out locked
        openssl x509 -in plain >>locked
        pwd >&2
    "#;
    let made = Command::new("sh").args(["-c", script]).output().unwrap();
    assert!(made.status.success(), "tests/install-deps installs what is missing: {made:?}");
    String::from_utf8(made.stderr).unwrap().lines().last().unwrap().to_owned()
}

#[test]
#[ignore = "needs keytool and openssl: make test"]
fn stores_of_java_and_openssl_are_read() {
    let dir = stores();
    let bytes = |name: &str| Command::new("cat").arg(format!("{dir}/{name}")).output().unwrap().stdout;
    for (name, kind, trust) in [
        ("JKS", StoreKind::Jks, "trust.JKS"),
        ("PKCS12", StoreKind::Pkcs12, "trust.PKCS12"),
        // Since Java 9 a file that ends with .jks may be PKCS12.
        ("PKCS12", StoreKind::Jks, "trust.PKCS12"),
        ("plain", StoreKind::Pem, "PKCS12.crt"),
        ("locked", StoreKind::Pem, "PKCS12.crt"),
    ] {
        let own = stores::parse(Some(kind), &bytes(name), "secret", Role::Keys).unwrap();
        let (chain, key) = own.identity.unwrap();
        // One store may be named as both.
        assert_eq!(own.trusted, chain, "{name}");
        let trusted = stores::parse(Some(kind), &bytes(trust), "secret", Role::Trust).unwrap();
        assert!(trusted.identity.is_none() && trusted.trusted == chain, "{name}");
        let provider = aws_lc_rs::default_provider();
        let signer = provider.key_provider.load_private_key(key).unwrap();
        assert!(CertifiedKey::new(chain, signer).keys_match().is_ok(), "{name}");
        if name != "plain" {
            let refused = stores::parse(Some(kind), &bytes(name), "wrong", Role::Keys).unwrap_err();
            assert!(refused.contains("the password does not open"), "{name}: {refused}");
        }
    }
    let certificate = CertificateDer::from_pem_slice(&bytes("JKS.crt")).unwrap();
    // As `X500Principal.getName` writes it.
    assert_eq!(subject(&certificate).unwrap(), r"CN=a\, b,OU=x\+y \#1,O=lead,C=DE");
    for (host, is_named) in [
        ("zk1.example.com", true),
        ("ZK1.EXAMPLE.COM", true),
        ("a.b.example.com", false),
        ("example.com", false),
        ("10.1.2.3", true),
        ("10.1.2.4", false),
        ("a, b", false),
    ] {
        assert_eq!(check_names(&certificate, &[host.to_owned()]).is_ok(), is_named, "{host}");
    }
    assert!(Command::new("rm").args(["-r", &dir]).status().unwrap().success());
}

#[test]
fn damaged_stores_are_refused() {
    let jks = [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 1, 0xff, 0xff];
    for (kind, bytes) in
        [(StoreKind::Jks, &jks[..]), (StoreKind::Pkcs12, b"text"), (StoreKind::Pem, b"-----BEGIN ")]
    {
        let read = stores::parse(Some(kind), bytes, "", Role::Keys);
        assert!(read.is_err() || read.unwrap().trusted.is_empty(), "{kind:?}");
    }
}

#[test]
fn a_key_in_the_place_of_a_path_is_not_quoted() {
    let location = "-----BEGIN PRIVATE KEY-----\ntulip\n-----END PRIVATE KEY-----".into();
    let settings =
        TlsSettings { key_store: Store { location, ..Store::default() }, ..TlsSettings::default() };
    let why = Secrets::load(&settings, &|path| Err(format!("cannot read {path}"))).unwrap_err();
    assert!(why.contains("instead of a file name") && !why.contains("tulip"), "{why}");
}

/// A JKS store as its format is documented: one key with the first certificate, and the others trusted.
fn jks(version: u8, key: &[u8], password: &str, certificates: &[Vec<u8>]) -> Vec<u8> {
    let long = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let password: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let sum = |bytes: &[u8]| Sha1::digest([&password[..], bytes].concat()).to_vec();
    let salt = vec![7; 20];
    let stream = std::iter::successors(Some(sum(&salt)), |last| Some(sum(last))).flatten();
    let mixed: Vec<u8> = key.iter().zip(stream).map(|(byte, with)| byte ^ with).collect();
    let protected = der::encode(der::OCTETS, &[salt, mixed, sum(key)].concat());
    let info = der::encode(der::SEQUENCE, &[der::encode(der::SEQUENCE, &[]), protected].concat());
    let mut store = vec![0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, version, 0, 0, 0, certificates.len() as u8];
    for (at, certificate) in certificates.iter().enumerate() {
        store.extend([0, 0, 0, if at == 0 { 1 } else { 2 }, 0, 1, b'a', 0, 0, 0, 0, 0, 0, 0, 0]);
        if at == 0 {
            store.extend([long(&info), vec![0, 0, 0, 1]].concat());
        }
        store.extend([if version == 2 { &b"\0\x05X.509"[..] } else { &[] }, &long(certificate)].concat());
    }
    store
}

fn bytes(most: usize) -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(any::<u8>(), 1..most)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_jks_store_is_read_whole_or_refused(
        version in 1..=2u8,
        key in bytes(300),
        password in "\\PC{0,12}",
        certificates in prop::collection::vec(bytes(40), 1..4),
        changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 16),
    ) {
        let store = jks(version, &key, &password, &certificates);
        let read = |store: &[u8], password: &str, role| stores::parse(Some(StoreKind::Jks), store, password, role);
        let content = read(&store, &password, Role::Keys).unwrap();
        prop_assert!(content.identity.unwrap().1.secret_der() == key);
        prop_assert!(content.trusted.iter().map(|der| der.to_vec()).eq(certificates.clone()));
        let wrong = format!("{password}x");
        prop_assert_eq!(read(&store, &wrong, Role::Keys).unwrap_err(), encrypted_keys::WRONG_PASSWORD);
        prop_assert_eq!(read(&store, &wrong, Role::Trust).unwrap().trusted, content.trusted);
        for (at, byte) in changes {
            let (at, mut changed) = (at.index(store.len()), store.clone());
            prop_assert!(read(&store[..at], &password, Role::Keys).is_err());
            changed[at] = byte;
            let identity = read(&changed, &password, Role::Keys).ok().and_then(|content| content.identity);
            prop_assert!(identity.is_none_or(|(_, found)| found.secret_der() == key));
        }
    }

    #[test]
    fn no_text_makes_the_pem_reader_panic_or_quote_it(
        text in "(-{1,5}(BEGIN|END) (PRIVATE KEY|CERTIFICATE)-{0,5}|-BEGIN|-END|MAA=|SECRET|\\\\n|\n|# |\\PC){0,24}",
    ) {
        if let Err(why) = stores::parse(Some(StoreKind::Pem), text.as_bytes(), "", Role::Keys) {
            prop_assert!(!why.contains("SECRET") && !why.contains('['), "{}", why);
        }
    }
}

#[test]
fn a_key_derivation_that_would_hold_up_the_start_is_refused() {
    let sequence = |parts: &[Vec<u8>]| der::encode(der::SEQUENCE, &parts.concat());
    let scheme = der::encode(der::OID, &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 1, 3]);
    let parameters =
        sequence(&[der::encode(der::OCTETS, b"saltsalt"), der::encode(der::INTEGER, &[0x7f; 9])]);
    let key = sequence(&[sequence(&[scheme, parameters]), der::encode(der::OCTETS, &[0; 8])]);
    assert!(encrypted_keys::open(&key, "tulip").unwrap_err().contains("takes too long"));
}

#[test]
fn a_store_past_the_size_limit_is_refused() {
    let trust_store = Store { location: "ca.pem".into(), ..Store::default() };
    let settings = TlsSettings { trust_store, ..TlsSettings::default() };
    let why = Secrets::load(&settings, &|_| Ok(vec![0; (16 << 20) + 1])).unwrap_err();
    assert!(why.starts_with("ca.pem is larger than 16 MiB"), "{why}");
}
