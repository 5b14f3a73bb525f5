//! Key stores as keytool and OpenSSL write them, and what a certificate says.

#![allow(clippy::disallowed_types, reason = "the stores are made by keytool and OpenSSL")]

use super::*;
use rustls::pki_types::pem::PemObject;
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
    let store = |kind| Store { kind: Some(kind), ..Store::default() };
    for (name, kind, trust) in [
        ("JKS", StoreKind::Jks, "trust.JKS"),
        ("PKCS12", StoreKind::Pkcs12, "trust.PKCS12"),
        // Since Java 9 a file that ends with .jks may be PKCS12.
        ("PKCS12", StoreKind::Jks, "trust.PKCS12"),
        ("plain", StoreKind::Pem, "PKCS12.crt"),
        ("locked", StoreKind::Pem, "PKCS12.crt"),
    ] {
        let own = stores::read(&store(kind), &bytes(name), "secret").unwrap();
        let (chain, key) = own.identity.unwrap();
        // One store may be named as both.
        assert_eq!(own.trusted, chain, "{name}");
        let trusted = stores::read(&store(kind), &bytes(trust), "secret").unwrap();
        assert!(trusted.identity.is_none() && trusted.trusted == chain, "{name}");
        let provider = aws_lc_rs::default_provider();
        let signer = provider.key_provider.load_private_key(key).unwrap();
        assert!(rustls::sign::CertifiedKey::new(chain, signer).keys_match().is_ok(), "{name}");
        if name != "plain" {
            let refused = stores::read(&store(kind), &bytes(name), "wrong").unwrap_err();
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
        let store = Store { kind: Some(kind), ..Store::default() };
        let read = stores::read(&store, bytes, "");
        assert!(read.is_err() || read.unwrap().trusted.is_empty(), "{kind:?}");
    }
}
