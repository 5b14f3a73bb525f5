//! Tests of decoding, rewriting, secrets, suspect characters and size limits.

use super::*;

fn decoded(bytes: &[u8]) -> Text {
    Text::decode(bytes).unwrap()
}

#[test]
fn every_encoding_and_line_end_gives_the_same_text_and_survives_an_edit() {
    for encoding in [Encoding::Utf8, Encoding::Utf16Le, Encoding::Utf16Be] {
        for bom in ["", "\u{feff}"] {
            for end in ["\n", "\r\n", "\r"] {
                let saved = |text: &str| encoding.encode(&format!("{bom}{}", text.replace('\n', end)));
                let text = decoded(&saved("a: é\n# 测试 😀\nb: 2"));
                assert_eq!(text.as_str(), "a: é\n# 测试 😀\nb: 2");
                assert_eq!((text.encoding(), text.has_bom()), (encoding, !bom.is_empty()));
                let edited = "a: è\n# 测试 😀\nb: 2\nc: 3\n";
                assert_eq!(text.rewrite(edited), saved(edited));
            }
        }
    }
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
    for (bytes, name) in [(&b"\xff\xfe1\0\n"[..], "UTF-16"), (b"\xff\xfe\0\x001\0\0\0", "UTF-32")] {
        assert!(Text::decode(bytes).err().unwrap().to_string().contains(name));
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
