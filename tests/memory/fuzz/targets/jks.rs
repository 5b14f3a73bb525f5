//! Java key stores: reading never panics, and no length in the file decides how much memory is taken.

use super::Target;
use harness::generate;
use zkctl::config::TlsSettings;
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target = Target { name: "jks", run, sample, memory: (64, 1 << 16), runs: 4000 };

const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// The text `not a key` as JKS protects it with the password `secret`.
const PROTECTED: &[u8] = b"\x30\x35\x30\x00\x04\x31ssssssssssssssssssss\
    \x69\xc5\x96\x65\xf9\xa3\x4f\xac\x4a\x94\x26\x97\xf1\x5b\x14\xc4\x83\x69\xed\x1f\
    \x3e\xd9\x46\xba\x6e\xda\xf4\xef\xd7";

pub(crate) fn run(data: &[u8]) {
    let mut settings = TlsSettings::default();
    settings.key_store.location = "key.jks".into();
    settings.key_store.password = "secret".into();
    // Without the magic number the file would go to the PKCS12 library.
    let store = [&MAGIC, data].concat();
    if let Err(message) = zkctl_security::certificates(&settings, &|_| Ok(store.clone())) {
        assert!(message.contains("key.jks") && !message.contains("secret"), "{message}");
    }
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let long = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let (version, count) = (generate::of(prng, &[1u32, 2]), prng.below(4) as u32);
    let kind: &[u8] = if version == 2 { b"\0\x05X.509" } else { b"" };
    let certificate = [kind, &long(b"\x30\x03\x02\x01\x01")].concat();
    let mut out = [version.to_be_bytes(), count.to_be_bytes()].concat();
    for _ in 0..count {
        let is_key = prng.chance(1, 2);
        out.extend([0, 0, 0, if is_key { 1 } else { 2 }]);
        out.extend(b"\0\x02zk\0\0\0\0\0\0\0\0");
        if is_key {
            out.extend([&long(PROTECTED)[..], &[0, 0, 0, 2], &certificate].concat());
        }
        out.extend(&certificate);
    }
    out.extend([0; 20]);
    out
}
