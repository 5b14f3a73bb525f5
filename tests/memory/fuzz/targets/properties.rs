//! Properties files in any encoding: entries survive being written, and an edit changes only what it names.

use super::Target;
use harness::generate;
use zkctl::config::{Properties, bytes_like, text_of, without};
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "properties", run, sample, memory: (512, 1 << 16), runs: 3000 };

pub(crate) fn run(data: &[u8]) {
    let text = text_of(data.to_vec());
    assert_eq!(bytes_like(data, &text), data);
    assert_eq!(without(&text, |_| false), text);
    let Some(entries) = pairs(&text) else { return };
    let escaped = |text: &str| text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect::<String>();
    let written: String =
        entries.iter().map(|(key, value)| format!("{}={}\n", escaped(key), escaped(value))).collect();
    assert_eq!(pairs(&written).as_ref(), Some(&entries));
    let rest = pairs(&without(&text, |key| key == "tickTime")).expect("the other lines stay readable");
    // A line that looks like `tickTime` is dropped too. Java may take its odd indentation for a key, whose earlier entry then holds.
    let replaced = Properties::parse("f", &text).unwrap().replaced;
    let is_uncovered = |(key, value): &(String, String)| {
        !key.contains(|c: char| c.is_ascii_graphic())
            && replaced.iter().any(|(entry, _)| (&entry.key, &entry.value) == (key, value))
    };
    assert!(rest.iter().all(|entry| entries.contains(entry) || is_uncovered(entry)), "{text:?}");
    assert!(rest.iter().all(|(key, _)| key != "tickTime"), "{text:?}");
    let mut others = entries.iter().filter(|(key, _)| key.starts_with("data"));
    assert!(others.all(|entry| rest.contains(entry)), "{text:?}");
}

fn pairs(text: &str) -> Option<Vec<(String, String)>> {
    let entries = Properties::parse("f", text).ok()?.entries;
    Some(entries.into_iter().map(|entry| (entry.key, entry.value)).collect())
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let mut text = generate::of(prng, &["", "", "\u{feff}"]).to_owned();
    for _ in 0..prng.below(6) {
        text += generate::of(prng, &["tickTime", " dataDir", "a\\ b", "# c", "! d", "\u{a0}e", ""]);
        text += generate::of(prng, &["=", " : ", "\t", "\u{ff1d}"]);
        text +=
            generate::of(prng, &["2000", "a\\\n  b", "\\u00e9\\t", "C:\\\\x", "\\ud83d\\ude00", "测试", ""]);
        text += generate::of(prng, &["\n", "\r\n", "\r", " \n\n"]);
    }
    match prng.below(4) {
        0 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        1 => [text.as_bytes(), b"# \xb2\xe2\n"].concat(),
        _ => text.into_bytes(),
    }
}
