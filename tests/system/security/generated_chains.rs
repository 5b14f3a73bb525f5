//! Random chains and CRLs, written as DER so that they can have any flaw. Whatever Java refuses without crashing, zkctl must refuse.
//!
//! `CHAINS` and `CHAINS_SEED` choose how many, and which.

use crate::rigs::pki::{Pki, handshake_of, load};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use harness::wait::setting;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use rustls::SignatureScheme;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use std::sync::Arc;
use zkctl::config::TlsSettings;
use zkctl_security::Secrets;

type Der = Vec<u8>;

/// Values of `O=`, in groups that differ only in case, spaces or Unicode form.
const ORGANIZATIONS: &[&[&str]] = &[
    &["Caf\u{e9}", "Cafe\u{301}", "CAF\u{c9}", "Cafe"],
    &["Office", "O\u{fb03}ce", "\u{ff2f}ffice", " office ", "Office\t", "Office\u{a0}"],
    &["Stra\u{df}e", "STRASSE", "Stra\u{17f}se"],
    &["a, b", "a,  b", "a\u{ff0c} b", "a,\u{a0}b"],
];
const HOSTS: &[&str] = &[
    "example.com",
    "zk.Example.com",
    "a.zk.example.com",
    "zk.example.com.",
    "*.example.com",
    "badexample.com",
    "example.org",
    "a_b.example.com",
    "a-.example.com",
    "10.1.2.3",
    "10.1",
    "1234",
    "",
];
/// No DNS base begins with a dot: updates of Java 17 differ in what that means.
const DOMAINS: &[&str] = &["example.com", "ZK.example.com", "example.com.", "com", ""];
const NETWORKS: &[&[u8]] =
    &[&[10, 0, 0, 0, 255, 0, 0, 0], &[10, 9, 0, 0, 255, 0, 0, 0], &[0; 8], &[0; 32], &[10, 1, 2, 3], &[1]];
const ADDRESSES: &[&[u8]] =
    &[&[10, 1, 2, 3], &[192, 0, 2, 1], &[1; 16], &[10, 0, 0, 0, 255, 255, 0, 0], &[10]];

/// Parts of the reasons for which zkctl alone may refuse: what is malformed, or a name that cannot be compared.
const STRICTER: [&str; 7] = [
    "empty subject",
    "malformed",
    "duplicate extension",
    "minimum or maximum",
    "name constraints of its CA",
    "unknown revocation status",
    "critical extension",
];

/// Java's code for name constraints crashes on these chains, which is no verdict. One is an IPv4 address where `::/0` is excluded.
const CRASHES: [&str; 2] =
    ["a crash in name constraints", "Unexpected error: java.io.IOException: DNSName must not be null"];

fn der(tag: u8, content: impl AsRef<[u8]>) -> Der {
    let content = content.as_ref();
    let head = match content.len() {
        length @ 0..0x80 => vec![tag, length as u8],
        length @ 0x80..0x100 => vec![tag, 0x81, length as u8],
        length => vec![tag, 0x82, (length >> 8) as u8, length as u8],
    };
    [&head, content].concat()
}

fn sequence(parts: &[Der]) -> Der {
    der(0x30, parts.concat())
}

/// An attribute below 2.5.4, as one part of a name.
fn part(kind: u8, value: Der) -> Der {
    der(0x31, sequence(&[der(6, [85, 4, kind]), value]))
}

/// An extension below 2.5.29.
fn extension(kind: u8, is_critical: bool, value: Der) -> Der {
    sequence(&[der(6, [85, 29, kind]), if is_critical { der(1, [255]) } else { vec![] }, der(4, value)])
}

/// RSA with SHA-256 (11) or SHA-384 (12).
fn algorithm(last: u8) -> Der {
    sequence(&[der(6, [42, 134, 72, 134, 247, 13, 1, 1, last]), der(5, [])])
}

struct Key {
    private: Arc<dyn SigningKey>,
    id: u8,
}

impl Key {
    fn sign(&self, fields: &[Der]) -> Der {
        let (body, signer) =
            (sequence(fields), self.private.choose_scheme(&[SignatureScheme::RSA_PKCS1_SHA256]));
        let signature = [vec![0], signer.unwrap().sign(&body).unwrap()].concat();
        sequence(&[body, algorithm(11), der(3, signature)])
    }
}

/// What a client sends, and what the server has.
struct Case {
    chain: Vec<Der>,
    anchor: Der,
    crls: Vec<Der>,
    /// A CRL lists a certificate of the chain. Java can miss that if the two spell the issuer differently.
    is_listed: bool,
}

struct Generator {
    random: TestRng,
    /// How often a field is unusual: once in so many times.
    rarity: usize,
    /// The kind of names and constraints in this chain, so that they meet.
    kind: u8,
    organizations: &'static [&'static str],
    has_crls: bool,
}

impl Generator {
    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.random.next_u32() as usize % all.len()].clone()
    }

    fn flip(&mut self) -> bool {
        self.pick(&[true, false])
    }

    fn rarely(&mut self) -> bool {
        (self.random.next_u32() as usize).is_multiple_of(self.rarity)
    }

    fn mostly<T: Clone>(&mut self, usual: T, others: &[T]) -> T {
        if self.rarely() { self.pick(others) } else { usual }
    }

    /// A UTF8String, or rarely a PrintableString, BMPString or UniversalString.
    fn text(&mut self, text: &str) -> Der {
        match self.mostly(12, &[19, 28, 30]) {
            19 if text.is_ascii() => der(19, text),
            28 => der(28, text.chars().flat_map(|c| u32::from(c).to_be_bytes()).collect::<Der>()),
            30 => der(30, text.encode_utf16().flat_map(u16::to_be_bytes).collect::<Der>()),
            _ => der(12, text),
        }
    }

    /// `O`, or rarely `title`, which has no keyword.
    fn organization(&mut self) -> Der {
        let (kind, text) =
            (if self.organizations[0] == "a, b" { 12 } else { 10 }, self.pick(self.organizations));
        part(self.mostly(kind, &[10]), self.text(text))
    }

    fn name(&mut self, common: &str) -> Der {
        let parts = [self.organization(), part(3, self.text(common))];
        self.mostly(sequence(&parts), &[sequence(&[]), sequence(&parts[1..])])
    }

    fn general_name(&mut self, is_base: bool) -> Der {
        let (kind, host, domain) =
            (self.mostly(self.kind, &[1, 2, 4, 6, 7]), self.pick(HOSTS), self.pick(DOMAINS));
        match (kind, is_base) {
            (1, true) => der(0x81, self.pick(&["", ".", "a@"]).to_owned() + domain),
            (1, false) => der(0x81, self.mostly("a@", &["", "b@a@"]).to_owned() + host),
            (2, _) => der(0x82, if is_base { domain } else { host }),
            (6, true) => der(0x86, self.pick(&["", ".", ".", "https://"]).to_owned() + domain),
            (6, false) => {
                let (head, tail) = (
                    self.mostly("spiffe://", &["", "urn:", "a://u@"]),
                    self.mostly("/a", &["/a b", "/%", ":1"]),
                );
                der(0x86, format!("{head}{host}{tail}"))
            }
            (7, _) => der(0x87, self.pick(if is_base { NETWORKS } else { ADDRESSES })),
            _ => der(0xa4, sequence(&[self.organization()])),
        }
    }

    fn name_constraints(&mut self) -> Der {
        let tags = self.pick::<&[u8]>(&[&[0xa0], &[0xa1], &[0xa0, 0xa1]]);
        let mut list = |tag: &u8| {
            let distance = self.mostly(vec![], &[der(0x80, [1]), der(0x81, [2])]);
            der(*tag, sequence(&[self.general_name(true), distance]))
        };
        let lists: Vec<Der> = tags.iter().map(&mut list).collect();
        extension(30, self.flip(), sequence(&lists))
    }

    fn key_id(&mut self, issuer: &Key) -> Der {
        let serial = |number: u8| [der(0xa1, der(0x82, "ca")), der(0x82, [number])].concat();
        let (id, serial) =
            (self.mostly(issuer.id, &[99]), self.mostly(vec![], &[serial(issuer.id), serial(99)]));
        extension(35, false, sequence(&[der(0x80, [id]), serial]))
    }

    fn point(&mut self) -> Der {
        der(0xa0, der(0xa0, der(0x86, self.mostly("http://crl.invalid/1", &["http://crl.invalid/2"]))))
    }

    /// The extensions that only some certificates have.
    fn unusual_extension(&mut self) -> Der {
        let policy = |id: &[u8]| sequence(&[sequence(&[der(6, id)])]);
        let purpose = |last: u8| sequence(&[der(6, [43, 6, 1, 5, 5, 7, 3, last])]);
        let mapping = sequence(&[sequence(&[der(6, [42, 3]), der(6, [42, 4])])]);
        let limit = self.pick(&[vec![], der(0x81, [6, 0x40]), der(0xa2, der(0x82, "ca"))]);
        let (kind, values) = match self.pick(&[15, 32, 33, 36, 37, 54, 31, 17, 19, 99]) {
            15 => (15, vec![der(3, [7, 0x80]), der(3, [2, 4]), der(3, [1, 0x86]), der(3, [0])]),
            32 => (32, vec![policy(&[42, 3]), policy(&[42, 4]), policy(&[85, 29, 32, 0])]),
            33 => (33, vec![mapping]),
            36 => (36, [0x80, 0x81].map(|tag| sequence(&[der(tag, [self.pick(&[0, 1, 2])])])).into()),
            37 => (37, vec![purpose(1), purpose(2)]),
            54 => (54, vec![der(2, [0]), der(2, [1])]),
            31 => (31, vec![sequence(&[sequence(&[self.point(), limit])])]),
            19 => (19, vec![sequence(&[der(1, [255])])]),
            other => (other, vec![sequence(&[])]),
        };
        let value = self.pick(&values);
        extension(kind, self.flip(), self.mostly(value, &[der(5, []), sequence(&[])]))
    }

    fn certificate(
        &mut self,
        (key, subject): (&Key, &Der),
        (signer, issuer): (&Key, &Der),
        is_ca: bool,
    ) -> Der {
        let is_root = key.id == signer.id;
        let mut extensions = vec![extension(14, false, der(4, [key.id])), self.key_id(signer)];
        extensions.retain(|_| !self.rarely());
        if is_ca {
            let basic = [der(1, [255]), self.mostly(vec![], &[der(2, [0]), der(2, [1])])];
            extensions.push(extension(19, true, self.mostly(sequence(&basic), &[sequence(&[])])));
            if !is_root && self.kind != 0 {
                extensions.push(self.name_constraints());
            }
        } else if self.flip() {
            let names =
                [self.general_name(false), if self.rarely() { self.general_name(false) } else { vec![] }];
            extensions.push(extension(17, self.flip(), sequence(&names)));
        }
        for _ in 0..3 {
            if !is_root && self.rarely() {
                extensions.push(self.unusual_extension());
            }
        }
        // Without a key usage, Java searches for another signer of the CRL, and only sometimes finds the same CA.
        let is_key_usage = |extension: &Der| extension[2..].starts_with(&der(6, [85, 29, 15]));
        if is_ca && self.has_crls && !extensions.iter().any(is_key_usage) {
            extensions.push(extension(15, true, der(3, [1, 6])));
        }
        let version = if is_ca { 2 } else { self.mostly(2, &[0, 1, 3]) };
        let [from, until] = [
            self.mostly("200101000000Z", &["490101000000Z"]),
            self.mostly("491231000000Z", &["210101000000Z"]),
        ];
        signer.sign(&[
            if version == 0 { vec![] } else { der(0xa0, der(2, [version])) },
            der(2, [key.id]),
            algorithm(if is_ca { 11 } else { self.mostly(11, &[12]) }),
            issuer.clone(),
            sequence(&[der(23, from), der(23, until)]),
            subject.clone(),
            key.private.public_key().unwrap().to_vec(),
            self.mostly(vec![], &[der(0x82, [0, 1])]),
            if version < 2 && self.flip() { vec![] } else { der(0xa3, sequence(&extensions)) },
        ])
    }

    fn crl(&mut self, signer: &Key, issuer: &Der, listed: u8) -> Der {
        let reason = sequence(&[extension(21, false, der(10, [self.pick(&[1, 6, 8])]))]);
        let entry = sequence(&[der(2, [listed]), der(23, "200101000000Z"), reason]);
        let scope = self.pick(&[der(0x81, [255]), der(0x82, [255]), der(0x83, [6, 0x40]), der(0x84, [255])]);
        let others = [
            extension(28, true, sequence(&[self.point()])),
            extension(28, true, sequence(&[scope])),
            extension(27, true, der(2, [1])),
            extension(20, self.flip(), der(2, [1])),
            self.key_id(signer),
        ];
        let extensions = [self.key_id(signer), self.mostly(vec![], &others)];
        signer.sign(&[
            der(2, [self.mostly(1, &[0, 2])]),
            algorithm(self.mostly(11, &[12])),
            issuer.clone(),
            der(23, self.mostly("200101000000Z", &["490101000000Z"])),
            self.mostly(der(23, "491231000000Z"), &[vec![], der(23, "210101000000Z")]),
            sequence(&[entry]),
            der(0xa0, sequence(&extensions)),
        ])
    }

    /// `keys` are those of the root, of two intermediates and of the client.
    fn case(&mut self, keys: &[Key; 4]) -> Case {
        self.rarity = self.pick(&[15, 40, 200]);
        (self.kind, self.organizations) = (self.pick(&[0, 0, 0, 1, 2, 4, 4, 6, 7]), self.pick(ORGANIZATIONS));
        let levels = self.pick::<&[usize]>(&[&[3], &[1, 3], &[1, 3], &[1, 2, 3]]);
        self.has_crls = self.kind == 0 && self.flip();
        let mut issuer = (&keys[0], self.name("a root"));
        let anchor = self.certificate((issuer.0, &issuer.1), (issuer.0, &issuer.1), true);
        let mut case = Case { chain: Vec::new(), anchor, crls: Vec::new(), is_listed: false };
        for level in levels {
            let common = if *level == 3 { self.pick(HOSTS).to_owned() } else { format!("CA {level}") };
            let (key, subject) = (&keys[*level], self.name(&common));
            let spelled = self.name(&if issuer.0.id == 1 {
                "A  Root".into()
            } else {
                format!("ca {}", issuer.0.id - 1)
            });
            let named = self.mostly(issuer.1.clone(), &[spelled]);
            case.chain.insert(0, self.certificate((key, &subject), (issuer.0, &named), *level < 3));
            if self.has_crls {
                let listed = self.pick(&[key.id, 77, 78, 79]);
                case.crls.push(self.crl(issuer.0, &issuer.1, listed));
                case.is_listed |= listed == key.id;
            }
            issuer = (key, subject);
        }
        case
    }
}

fn hex(all: &[Der]) -> String {
    all.iter()
        .map(|der| der.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
#[ignore = "is a long search: make gate-slow"]
fn what_java_refuses_is_refused() {
    let pki = Pki::make(
        "generated",
        "ca root root; issue good root; for n in 1 2 3 4; do openssl genrsa -out $n.key 2048; done",
    );
    let honest = load(&pki.settings("good.pem", "root.crt")).unwrap().dial;
    let keys = [1, 2, 3, 4].map(|id| {
        let key = PrivateKeyDer::from_pem_slice(&pki.read(&format!("{id}.key"))).unwrap();
        Key { private: honest.crypto_provider().key_provider.load_private_key(key).unwrap(), id }
    });
    let random =
        TestRng::from_seed(RngAlgorithm::ChaCha, &setting("CHAINS_SEED", 1u64).to_le_bytes().repeat(4));
    let mut generator = Generator { random, rarity: 1, kind: 0, organizations: &[], has_crls: false };
    let cases: Vec<Case> = (0..setting("CHAINS", 200)).map(|_| generator.case(&keys)).collect();
    let question = |case: &Case| {
        format!(
            "pkix\t{}\t{}\t{}",
            hex(&case.chain),
            hex(std::slice::from_ref(&case.anchor)),
            hex(&case.crls)
        )
    };
    let ours = |case: &Case| {
        let crl_files = (0..case.crls.len()).map(|at| at.to_string()).collect();
        let settings = TlsSettings { crl_files, ..pki.settings("good.pem", "anchor") };
        let server = Secrets::load(&settings, &|path| match path.parse::<usize>() {
            Ok(at) => Ok(case.crls[at].clone()),
            _ if path.ends_with("good.pem") => Ok(pki.read("good.pem")),
            _ => Ok(format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                STANDARD.encode(&case.anchor)
            )
            .into()),
        })?;
        let shown = CertifiedKey::new(
            case.chain.iter().cloned().map(Into::into).collect(),
            Arc::clone(&keys[3].private),
        );
        let mut client = (*honest).clone();
        client.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(shown));
        handshake_of(server.accept.unwrap(), client.into())
    };
    let (mut wrong, mut accepted, mut stricter, mut crashes) = (Vec::new(), 0, 0, 0);
    for (case, java) in cases.iter().zip(pki.ask_java(cases.iter().map(question))) {
        match (ours(case), java == "yes") {
            (Ok(()), true) => accepted += 1,
            (Err(_), false) => {}
            (Err(why), true) if STRICTER.iter().any(|part| why.contains(part)) => {
                println!("stricter: {why}");
                stricter += 1;
            }
            (Err(why), true) if case.is_listed && why.contains("is revoked") => stricter += 1,
            (Ok(()), false) if CRASHES.iter().any(|part| java.contains(part)) => crashes += 1,
            (outcome, _) => wrong.push(format!("Java: {java}; zkctl: {outcome:?}\n{}", question(case))),
        }
    }
    assert!(wrong.is_empty(), "{} cases differ:\n{}", wrong.len(), wrong.join("\n"));
    assert!(
        accepted > cases.len() / 5 && stricter < accepted / 10 && crashes < accepted / 20,
        "{accepted} accepted, {stricter} only by Java, and {crashes} on which Java crashes"
    );
}
