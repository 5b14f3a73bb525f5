//! Tests of decoding, rewriting, secrets, suspect characters and size limits.

use super::*;

fn decoded(bytes: &[u8]) -> Text {
    Text::decode(bytes).unwrap()
}

/// `text` in each encoding that is read.
pub(crate) fn in_each_encoding(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("\u{feff}{text}");
    let utf16 = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
    [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}

/// Hands out one byte at a time, as a pipe may.
struct Trickle<'a>(&'a [u8]);

impl io::Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(&mut buffer[..1])
    }
}

fn streamed(input: impl io::Read) -> io::Result<Vec<Vec<u8>>> {
    let mut lines = LineReader::new(input, 1 << 20);
    std::iter::from_fn(|| lines.next_line().map(|line| line.map(Vec::from)).transpose()).collect()
}

#[test]
fn every_encoding_and_line_end_gives_the_same_text_and_survives_an_edit() {
    let (old, new) =
        ("a: é\n\n# 测试 😀 \u{f780}\u{fffd}\nb: 2", "a: è\n\n# 测试 😀 \u{f780}\u{fffd}\nb: 2\nc: 3\n");
    let lines: Vec<&[u8]> = old.lines().map(str::as_bytes).collect();
    for end in ["\n", "\r\n", "\r"] {
        let saved = |text: &str| in_each_encoding(&text.replace('\n', end));
        for (before, after) in saved(old).into_iter().zip(saved(new)) {
            assert_eq!(decoded(&before).as_value().unwrap(), old);
            assert_eq!(decoded(&before).rewrite(new), after);
            assert_eq!(streamed(&before[..]).unwrap(), lines);
            assert_eq!(streamed(Trickle(&before)).unwrap(), lines);
        }
    }
}

#[test]
fn a_stream_keeps_bytes_that_are_not_utf8_and_limits_its_lines() {
    assert_eq!(streamed(&b"\xef\xbb\xbf\xe9\r\xef\xbb\xbfb\n"[..]).unwrap(), [b"\xe9", b"b"]);
    assert_eq!(streamed(io::repeat(0)).unwrap_err().to_string(), "the line is longer than 1 MiB");
}

#[test]
fn a_stream_in_utf16_fails_at_a_lone_surrogate_or_half_a_character() {
    for end in [&b"\x00\xd8b\0\n\0"[..], b"b"] {
        let file = [b"\xff\xfea\0\n\0b\0", end].concat();
        let mut lines = LineReader::new(&file[..], 100);
        assert_eq!(lines.next_line().unwrap().unwrap(), b"a");
        assert!(lines.next_line().unwrap_err().to_string().contains("not valid UTF-16"));
    }
}

#[test]
fn an_edit_tells_comments_in_gbk_apart() {
    let text = decoded(b"# \xb2\xe2\na\n# \xca\xd4\nb\n");
    assert_eq!(text.rewrite(text.as_str().split_once("a\n").unwrap().1), b"# \xca\xd4\nb\n");
}

#[test]
fn an_edit_keeps_unknown_bytes_and_mixed_line_ends() {
    let text = decoded(b"a\r\nb, # \xb2\xe2\xc2\x85\r\nc \xc3\xa9\nd\r\ne\n\r\n");
    assert!(text.as_str().contains("c é\n") && !text.as_str().contains('\u{85}'));
    let edited = text.as_str().replace("b,", "b").replace("d\n", "");
    assert_eq!(text.rewrite(&edited), b"a\r\nb # \xb2\xe2\xc2\x85\r\nc \xc3\xa9\ne\n\r\n");
    assert_eq!(latin1(decoded(b"caf\xe9").as_str()), "café");
}

#[test]
fn undecodable_files_are_refused_with_their_encoding() {
    assert!(Text::decode(b"\xff\xfe1\0\n").err().unwrap().to_string().contains("not UTF-16 throughout"));
    for bytes in
        [&b"1\0\n\0"[..], b"\n\x001\0", b"\x001\0\n", b"\xff\xfe\0\x001\0\0\0", b"\0\0\xfe\xff\0\0\x001"]
    {
        let cause = "like UTF-16 without a byte order mark or UTF-32; save it as UTF-8";
        assert!(Text::decode(bytes).err().unwrap().to_string().ends_with(cause), "{bytes:?}");
        assert!(streamed(bytes).unwrap_err().to_string().ends_with(cause), "{bytes:?}");
    }
}

#[test]
fn a_secret_is_its_only_line() {
    for bytes in [&b"tu lip"[..], b"tu lip\n  \n", b"\xef\xbb\xbftu lip\r\n\r\n", b"\ntu lip\n\xc2\xa0\n"] {
        assert_eq!(decoded(bytes).one_line().unwrap(), "tu lip");
    }
    assert_eq!(decoded(b" tulip \n").one_line().unwrap(), " tulip ");
    assert_eq!(decoded(b"\n").one_line().unwrap(), "");
    let refusal = |bytes: &[u8]| decoded(bytes).one_line().unwrap_err().to_string();
    assert_eq!(refusal(b"tulip\n\nrose"), "must be one line, but line 3 also contains text");
    assert_eq!(refusal(b"tulip\xe9"), "is neither UTF-8 nor UTF-16; save it as UTF-8");
}

#[test]
fn suspects_are_named_with_line_and_column() {
    let text = "é\u{a0}b\n“x”\u{200b}：\nс нами d\u{430}ta";
    let found: Vec<String> = suspects(text).map(|s| format!("{}:{} {s}", s.line, s.column)).collect();
    let expected = [
        "1:2 a no-break space (U+00A0)",
        "2:1 a typographic quote (U+201C)",
        "2:3 a typographic quote (U+201D)",
        "2:4 a zero-width character (U+200B)",
        "2:5 a full-width character (U+FF1A)",
        "3:9 a Cyrillic or Greek letter (U+0430)",
    ];
    assert_eq!(found, expected);
    assert_eq!(as_meant(text), "é b\n\"x\":\nс нами d\u{430}ta");
}

#[test]
fn data_cannot_steer_the_terminal() {
    assert_eq!(escape_control("a\tb\n\x1b[2Jé", LAYOUT), "a\tb\n\\u{1b}[2Jé");
    assert_eq!(escape_control("a\tb\n\u{2028}\u{202e}", &[]), r"a\tb\n\u2028\u202e");
}

#[test]
fn reading_stops_at_the_limit() {
    let endless = Kind::ZooCfg.read_bytes(io::repeat(0)).unwrap_err();
    assert_eq!(endless.kind(), io::ErrorKind::FileTooLarge);
    assert!(endless.to_string().starts_with("is larger than 4 MiB, the limit for a configuration file"));
    assert!(Kind::Secret.read(&vec![b'x'; Kind::Secret.max_bytes()][..]).is_ok());
}

proptest::proptest! {
    #[test]
    fn an_unchanged_text_gives_the_same_bytes(
        bytes in proptest::collection::vec(proptest::sample::select(&b"a\0\r\n\xff\xfe\xef\xbb\xbf\xc3\xa9\xd8"[..]), 0..24)
    ) {
        if let Ok(text) = Text::decode(&bytes) {
            proptest::prop_assert_eq!(text.rewrite(text.as_str()), bytes);
        }
    }
}
