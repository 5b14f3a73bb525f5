//! Which chains get through a handshake, as a server's and as a client's, compared with Apache ZooKeeper's trust manager.

use crate::rigs::pki::{Pki, handshake, handshake_of, load};
use Verdict::{Accepted, ClientOnly, Disputed, Refused, ServerOnly, Stricter, Weak};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::sync::Arc;
use zkctl::config::{TlsSettings, TlsVersion};
use zkctl_security::pem_certificates;

/// A text is part of zkctl's reason.
#[derive(Clone, Copy)]
enum Verdict {
    Accepted,
    Refused(&'static str),
    ServerOnly(&'static str),
    ClientOnly(&'static str),
    /// Java accepts it, and zkctl with `zkctl.ssl.allowWeakCertificates`.
    Weak(&'static str),
    /// Java accepts it, and zkctl never; docs/reference/files.md lists these.
    Stricter(&'static str),
    /// The same, except that some updates of Java 17 refuse it, too.
    Disputed(&'static str),
}

/// The issuers that several rows use. `good` is the other side of every handshake.
const ISSUERS: &str = "
ca root root; ca other other; issue good root basicConstraints=CA:FALSE
KEY=2048 ca rsa rsa; ca middle root
issue one root; issue three root basicConstraints=CA:FALSE
issue last root basicConstraints=CA:TRUE,pathlen:0
ca fenced root 'nameConstraints=critical,permitted;DNS:example.com,permitted;IP:10.0.0.0/255.0.0.0,permitted;email:example.com,\
permitted;URI:.example.com,excluded;DNS:secret.example.com'
ca department root 'nameConstraints=critical,permitted;dirName:dn' '[dn]' O=Example
ca strict root policyConstraints=critical,requireExplicitPolicy:0 certificatePolicies=1.2.3
";

const UNTRUSTED: Verdict = Refused("the issuing CA is not trusted");
const NO_CA: Verdict = Refused("lacks the basic constraint CA:TRUE");
const FENCED_OUT: Verdict = Refused("name constraints of its CA forbid");

/// The commands that make the certificate `x`, the trusted one, and the verdict. A leaf without extensions has version 1.
const CHAINS: &[(&str, &str, Verdict)] = &[
    ("issue x root subjectAltName=DNS:zk", "root", Accepted),
    ("issue x root; openssl x509 -in x.crt -text | grep -q 'Version: 1'", "root", Accepted),
    ("KEY=rsa.key issue x rsa", "rsa", Accepted),
    ("KEY=P-384 issue x root", "root", Accepted),
    ("KEY=P-521 issue x root", "root", Accepted),
    ("KEY=ED25519 ca y y; KEY=ED25519 issue x y", "y", Accepted),
    ("ca x root", "root", Accepted),
    ("issue x root certificatePolicies=critical,1.2.3", "root", Accepted),
    ("issue x root 1.2.3.4=DER:0500", "root", Accepted),
    ("SUBJECT=/ issue x root subjectAltName=critical,DNS:zk", "root", Accepted),
    ("SIGN='-set_serial -5' issue x root", "root", Accepted),
    ("SIGN=-sha224 issue x rsa", "rsa", Accepted),
    ("SIGN=-sha512 issue x rsa", "rsa", Accepted),
    ("SIGN='-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest' issue x rsa", "rsa", Accepted),
    ("SIGN='-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max' issue x rsa", "rsa", Accepted),
    ("SIGN=-sha3-256 issue x rsa", "rsa", Stricter("an algorithm or a key that is not accepted")),
    // Paths.
    ("issue y y; issue x y", "y", Accepted),
    ("issue x middle", "root", Accepted),
    ("issue x middle", "middle", Accepted),
    ("issue x last", "root", Accepted),
    ("ca y middle; issue x y; cat x.key x.crt other.crt middle.crt y.crt >x.pem", "root", Accepted),
    ("issue x root; KEY=root.key SUBJECT=/CN=ROOT ca y y; cat x.key x.crt >x.pem", "y", Accepted),
    ("SUBJECT=/CN=root ca y y; cat root.crt >>y.crt; issue x root", "y", Accepted),
    ("SUBJECT=/CN=last ca y last; issue x y", "root", Accepted),
    ("DAYS=-1 ca y y; issue x y", "y", Accepted),
    ("ca y root extendedKeyUsage=emailProtection; issue x y basicConstraints=CA:FALSE", "root", Accepted),
    ("issue x x", "x", Accepted),
    ("issue x other basicConstraints=CA:FALSE", "x", Accepted),
    ("issue x other", "root", UNTRUSTED),
    ("issue x other basicConstraints=CA:FALSE", "root", UNTRUSTED),
    ("issue x x", "root", UNTRUSTED),
    ("SUBJECT=/CN=root ca y y; issue x y", "root", UNTRUSTED),
    ("SUBJECT=/CN=rsa ca y y; issue x y", "rsa", UNTRUSTED),
    ("KEY=rsa.key SUBJECT=/CN=root ca y y; issue x y", "root", UNTRUSTED),
    ("SUBJECT=/CN=middle ca y y; issue x y; cat x.key x.crt middle.crt >x.pem", "root", UNTRUSTED),
    ("SUBJECT=/CN=root ca z z; ca y z; issue x y", "root", UNTRUSTED),
    ("SUBJECT=/CN=one issue x x", "one", UNTRUSTED),
    ("issue x middle; cat x.key x.crt >x.pem", "root", UNTRUSTED),
    ("issue x one", "root", NO_CA),
    ("issue x one basicConstraints=CA:FALSE", "root", NO_CA),
    ("issue x three", "root", NO_CA),
    ("issue x three basicConstraints=CA:FALSE", "three", NO_CA),
    ("ca y root keyUsage=digitalSignature; issue x y basicConstraints=CA:FALSE", "root", Refused("lacks keyCertSign")),
    ("ca y y keyUsage=digitalSignature; issue x y", "y", Refused("lacks keyCertSign")),
    ("ca y last; issue x y", "root", Refused("has a path length constraint")),
    // Dates.
    ("DAYS=-1 issue x root", "root", Refused("it has expired")),
    ("DAYS=-1 issue x root basicConstraints=CA:FALSE", "root", Refused("it has expired")),
    ("DAYS=-1 ca y root; issue x y", "root", Refused("its CA certificate, CN=y, has expired")),
    (
        "openssl req -new -key one.key -subj /CN=x -out x.csr
         as_ca root -in x.csr -startdate 20900101000000Z -enddate 20910101000000Z -out x.crt; cat one.key x.crt >x.pem",
        "root",
        Refused("is not valid before 2090"),
    ),
    ("DAYS=-1 issue x x", "x", Stricter("it has expired")),
    // Usage and extensions.
    ("issue x root extendedKeyUsage=serverAuth", "root", ServerOnly("without clientAuth")),
    ("ca x root extendedKeyUsage=clientAuth", "root", ClientOnly("without serverAuth")),
    ("issue x x extendedKeyUsage=serverAuth", "x", Accepted),
    ("issue x root extendedKeyUsage=anyExtendedKeyUsage", "root", Accepted),
    ("issue x root extendedKeyUsage=msSGC", "root", ServerOnly("without clientAuth")),
    ("issue x root nsCertType=client", "root", ClientOnly("nsCertType without server")),
    ("issue x root keyUsage=keyEncipherment", "root", Refused("without digitalSignature")),
    ("issue x root keyUsage=critical,DER:0500", "root", Refused("a malformed extension, 2.5.29.15")),
    ("issue x root subjectAltName=DER:0c0161", "root", Stricter("a malformed extension, 2.5.29.17")),
    ("issue x root 1.2.3.4=critical,DER:0500", "root", Refused("critical extension, 1.2.3.4")),
    ("ca y root 1.2.3.4=critical,DER:0500; issue x y", "root", Refused("CN=y, has an unsupported critical")),
    // Name constraints.
    ("ca x fenced subjectAltName=DNS:zk.Example.com,IP:10.1.2.3,email:a@example.com,URI:spiffe://a.example.com/b", "root", Accepted),
    ("SUBJECT=/CN=zk.example.com issue x fenced", "root", Accepted),
    ("SUBJECT=/CN=zk.example.org issue x fenced", "root", FENCED_OUT),
    ("SUBJECT=/CN=zk.example.org issue x fenced basicConstraints=CA:FALSE", "root", FENCED_OUT),
    ("SUBJECT=/CN=192.0.2.1 issue x fenced", "root", FENCED_OUT),
    ("ca x fenced subjectAltName=DNS:badexample.com", "root", FENCED_OUT),
    ("ca x fenced subjectAltName=DNS:a.secret.example.com", "root", FENCED_OUT),
    ("ca x fenced subjectAltName=DNS:example.com,IP:192.0.2.1", "root", FENCED_OUT),
    ("ca x fenced subjectAltName=DNS:example.com,email:a@example.org", "root", FENCED_OUT),
    ("ca x fenced subjectAltName=DNS:example.com,URI:spiffe://a.example.org/b", "root", FENCED_OUT),
    ("SUBJECT='/CN=a CA' ca y fenced; ca x y subjectAltName=DNS:example.org", "root", FENCED_OUT),
    ("SUBJECT=/O=example/CN=x issue x department", "root", Accepted),
    ("SUBJECT=/O=Other/CN=x issue x department", "root", FENCED_OUT),
    ("ca y root 'nameConstraints=excluded;IP:0.0.0.0/0.0.0.0'; ca x y subjectAltName=IP:2001:db8::1", "root", Disputed("name constraints of its CA forbid")),
    ("ca y root 'nameConstraints=excluded;IP:10.0.0.0/255.0.0.0'; ca x y subjectAltName=IP:2001:db8::1", "root", Accepted),
    ("issue x fenced", "fenced", Accepted),
    ("ca x fenced subjectAltName=DNS:example.org", "fenced", Stricter("name constraints of its CA forbid")),
    // Policies.
    ("issue x strict certificatePolicies=1.2.3", "root", Accepted),
    ("issue x strict certificatePolicies=2.5.29.32.0", "root", Accepted),
    ("issue x strict certificatePolicies=1.2.4", "root", Refused("lacks a certificate policy")),
    ("issue x strict", "root", Refused("lacks a certificate policy")),
    ("ca y strict certificatePolicies=1.2.3 policyMappings=1.2.3:1.2.4; issue x y certificatePolicies=1.2.4", "root", Accepted),
    (
        "ca y strict certificatePolicies=1.2.3 inhibitAnyPolicy=critical,0; issue x y certificatePolicies=2.5.29.32.0",
        "root",
        Refused("lacks a certificate policy"),
    ),
    ("ca y root policyConstraints=requireExplicitPolicy:1; issue x y", "root", Refused("lacks a certificate policy")),
    ("ca y root policyConstraints=requireExplicitPolicy:2; issue x y", "root", Accepted),
    (
        "issue x root certificatePolicies=critical,DER:3013301106022a03300b300906042a030405160161",
        "root",
        Refused("critical policy qualifiers"),
    ),
    // Weak algorithms.
    ("SIGN=-sha1 issue x rsa", "rsa", Weak("it is signed with SHA-1")),
    ("SIGN=-sha1 ca y root; issue x y basicConstraints=CA:FALSE", "root", Weak("CN=y, is signed with SHA-1")),
    ("SIGN=-sha1 ca y y; issue x y", "y", Accepted),
    ("KEY=1024 issue x root", "root", Weak("it has an RSA key of 1024 bits")),
    ("KEY=1024 ca y y; SIGN=-sha384 issue x y basicConstraints=CA:FALSE", "y", Weak("CN=y, has an RSA key of 1024")),
    ("SUBJECT=/CN=root ca y y; SIGN=-sha1 issue x y", "root", UNTRUSTED),
    ("KEY=1024 ca y y; KEY=1024 SUBJECT=/CN=y ca z z; issue x z", "y", Refused("")),
    ("KEY=512 ca y y; issue x y", "y", Refused("RSA key of 512 bits")),
    ("SIGN=-md5 issue x rsa", "rsa", Refused("such as MD5")),
];

#[test]
fn chains_get_the_verdicts_of_java() {
    let rows = CHAINS.iter().enumerate();
    let keep = |row, trusted| format!("cp x.pem {row}.pem; cp {trusted}.crt {row}.trusted");
    let script = rows.clone().map(|(row, (make, trusted, _))| format!("{make}\n{}\n", keep(row, trusted)));
    let pki = Pki::make("chains", &format!("{ISSUERS}{}", script.collect::<String>()));
    let ask = |row| ["server", "client"].map(|side| format!("{side}\t{row}.pem\t{row}.trusted"));
    let mut java = pki.ask_java(["release".to_owned()].into_iter().chain((0..CHAINS.len()).flat_map(ask)));
    let is_java_17 = java.next().unwrap() == "17";
    let mut wrong = Vec::new();
    for (row, (make, _, verdict)) in rows {
        for is_server in [true, false] {
            // The reasons for a refusal by default and with weak certificates allowed, and whether Java accepts.
            let (by_default, if_weak, by_java) = match (*verdict, is_server) {
                (Accepted, _) | (ServerOnly(_), true) | (ClientOnly(_), false) => (None, None, true),
                (Refused(why) | ServerOnly(why) | ClientOnly(why), _) => (Some(why), Some(why), false),
                (Weak(why), _) => (Some(why), None, true),
                (Stricter(why) | Disputed(why), _) => (Some(why), Some(why), true),
            };
            let answer = java.next().unwrap();
            let may_differ = is_java_17 && matches!(verdict, Disputed(_));
            if (answer == "yes") != by_java && !may_differ {
                wrong.push(format!("{make}: Java says {answer}"));
            }
            for (version, allows_weak) in
                [(TlsVersion::V1_2, true), (TlsVersion::V1_3, true), (TlsVersion::V1_3, false)]
            {
                let shows =
                    TlsSettings { allows_weak: true, ..pki.settings(&format!("{row}.pem"), "root.crt") };
                let judges = pki.settings("good.pem", &format!("{row}.trusted"));
                let judges = TlsSettings { allows_weak, versions: vec![version], ..judges };
                let outcome = if is_server { handshake(&shows, &judges) } else { handshake(&judges, &shows) };
                let names_setting = |why: &str| why.contains("zkctl.ssl.allowWeakCertificates=true");
                match (&outcome, if allows_weak { if_weak } else { by_default }) {
                    (Ok(()), None) => {}
                    (Err(why), Some(part))
                        if why.contains(part) && (if_weak.is_some() || names_setting(why)) => {}
                    _ => wrong.push(format!(
                        "{make}: server {is_server}, {version:?}, weak {allows_weak}: {outcome:?}"
                    )),
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_valid_certificate_is_refused_without_its_key() {
    let script = "ca root root; issue good root; issue v3 root basicConstraints=CA:FALSE; issue v1 root
        KEY=2048 issue rsa root; KEY=1024 issue short root; issue ec_thief root; KEY=2048 issue rsa_thief root";
    let pki = Pki::make("stolen", script);
    for (shown, key) in [
        ("v3", "ec_thief"),
        ("v1", "ec_thief"),
        ("v1", "rsa_thief"),
        ("rsa", "rsa_thief"),
        ("short", "rsa_thief"),
    ] {
        for version in [TlsVersion::V1_2, TlsVersion::V1_3] {
            let settings = TlsSettings {
                allows_weak: true,
                versions: vec![version],
                ..pki.settings("good.pem", "root.crt")
            };
            let honest = load(&settings).unwrap();
            let key = PrivateKeyDer::from_pem_slice(&pki.read(&format!("{key}.key"))).unwrap();
            let key = honest.dial.crypto_provider().key_provider.load_private_key(key).unwrap();
            let chain = pem_certificates(&pki.read(&format!("{shown}.chain"))).unwrap();
            let stolen = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
            let accept = honest.accept.unwrap();
            let (mut server, mut client) = ((*accept).clone(), (*honest.dial).clone());
            (server.cert_resolver, client.client_auth_cert_resolver) = (stolen.clone(), stolen);
            for outcome in [handshake_of(server.into(), honest.dial), handshake_of(accept, client.into())] {
                let why = outcome.unwrap_err();
                assert!(
                    why.contains(&format!("CN={shown}, is refused: the handshake is")),
                    "{version:?}: {why}"
                );
            }
        }
    }
}

/// Every order of these certificates is a path by names, and there are more than 100,000 paths.
#[test]
fn the_search_for_a_path_is_bounded() {
    let script = "ca root root; issue good root; SUBJECT=/CN=root ca y y; issue x y
        for _ in {1..8}; do KEY=good.key SUBJECT=/CN=root ca z z; cat z.crt >>x.pem; done";
    let pki = Pki::make("maze", script);
    let why =
        handshake(&pki.settings("good.pem", "root.crt"), &pki.settings("x.pem", "root.crt")).unwrap_err();
    assert!(why.contains("the issuing CA is not trusted"), "{why}");
    pki.run("issue x root; for _ in {1..9}; do cat root.crt >>x.pem; done");
    let why =
        handshake(&pki.settings("good.pem", "root.crt"), &pki.settings("x.pem", "root.crt")).unwrap_err();
    assert!(why.contains("more than 10 certificates"), "{why}");
}
