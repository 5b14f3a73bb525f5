//! Exports: reading never panics, and what is read survives being written and read again.

use super::Target;
use harness::generate;
use zkctl_data::reformat_export;
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target = Target { name: "export", run, sample, memory: (256, 1 << 19), runs: 2000 };

pub(crate) fn run(data: &[u8]) {
    match reformat_export(data) {
        Ok(text) => {
            assert_eq!(reformat_export(text.as_bytes()).map_err(|e| e.what.clone()).as_ref(), Ok(&text))
        }
        Err(failure) => assert!(failure.what.contains(", line "), "{}", failure.what),
    }
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let mut text = "zkctl-export 1\n# a comment\nroot /a\nznode /a\n  acl world:anyone:cdrwa\n".to_owned();
    for n in 0..prng.below(4) {
        let path = generate::of(prng, &["/a/b", "/a/é ", "/a/#"]);
        let mode = generate::of(prng, &["", "mode container\n", "mode ttl 5000\n"]);
        let acl = generate::of(prng, &["world:anyone:r", "ip:10.0.0.0/8:31", "digest:u:aGFzaA==:ra"]);
        let data = generate::of(
            prng,
            &[
                "",
                "data x\ndata y\n",
                "data \"\"\n",
                "data \"\\u00a0\\\"\" # why\n",
                "base64 AAEC\nbase64 /w==\n",
            ],
        );
        text += &format!("\nznode \"{path}{n}\"\n{mode}acl {acl}\n{data}");
    }
    text += generate::of(prng, &["end\n", "unreadable /a/z\nend"]);
    match prng.below(8) {
        0 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        1 => text.replace('\n', "\r\n").into_bytes(),
        _ => text.into_bytes(),
    }
}
