//! Which ids the scheme `x509` takes in an ACL: the distinguished names that Java's `X500Principal` parses.

const KEYWORDS: &str = "CN C L S ST O OU T IP STREET DC DNQUALIFIER DNQ SURNAME GIVENNAME INITIALS GENERATION EMAIL EMAILADDRESS UID SERIALNUMBER";
const SEPARATORS: &[u8] = b",;+";

pub(super) fn is_valid(id: &[u8]) -> bool {
    let mut rest = id;
    while !id.is_empty() {
        match after_attribute(rest) {
            Some([]) => break,
            Some([separator, next @ ..]) if SEPARATORS.contains(separator) => rest = next,
            _ => return false,
        }
    }
    true
}

/// What follows the first `type=value`.
fn after_attribute(text: &[u8]) -> Option<&[u8]> {
    let (kind, value) = text.split_at(text.iter().position(|byte| *byte == b'=')?);
    if !is_type(&str::from_utf8(kind).ok()?.trim_matches(|c| c <= ' ').to_ascii_uppercase()) {
        return None;
    }
    match after_blanks(&value[1..]) {
        [b'#', hex @ ..] => {
            let (hex, rest) = hex.split_at(hex.iter().take_while(|byte| byte.is_ascii_hexdigit()).count());
            is_one_element(hex).then_some(rest)
        }
        [b'"', quoted @ ..] => {
            after_text(quoted, b"\"", b",=\n+<>#;\\\"")?.strip_prefix(b"\"").map(after_blanks)
        }
        plain => after_text(plain, b",;+<>\"", b",=\n+<>#;\\\" "),
    }
}

fn after_blanks(text: &[u8]) -> &[u8] {
    &text[text.iter().take_while(|byte| matches!(byte, b' ' | b'\n')).count()..]
}

/// The text from the first of `ends` that is not escaped. `None` after an escape that is neither hex nor in `escapes`.
fn after_text<'a>(mut text: &'a [u8], ends: &[u8], escapes: &[u8]) -> Option<&'a [u8]> {
    loop {
        text = match text {
            [b'\\', high, low, rest @ ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => rest,
            [b'\\', escaped, rest @ ..] if escapes.contains(escaped) => rest,
            [b'\\', ..] => return None,
            [byte, rest @ ..] if !ends.contains(byte) => rest,
            _ => return Some(text),
        }
    }
}

/// A keyword or an OID, in upper case.
fn is_type(kind: &str) -> bool {
    let arcs: Vec<&str> = kind.strip_prefix("OID.").unwrap_or(kind).split('.').collect();
    let is_number = |arc: &&str| !arc.is_empty() && arc.bytes().all(|byte| byte.is_ascii_digit());
    let is_oid = arcs.len() > 1
        && arcs.iter().all(is_number)
        && matches!((arcs[0].parse::<u8>(), arcs[1].parse::<u8>()), (Ok(0 | 1), Ok(..40)) | (Ok(2), _));
    is_oid || KEYWORDS.split(' ').any(|keyword| keyword == kind)
}

/// Whether these hex digits are a tag, a length, and that many bytes.
fn is_one_element(hex: &[u8]) -> bool {
    let number = |digits: &[u8]| usize::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
    let rest = hex.get(4..).unwrap_or_default();
    let (len, content) = match hex.get(2..4).and_then(number) {
        Some(long @ 0x81..=0x84) => match rest.split_at_checked(2 * (long - 0x80)) {
            Some((len, content)) => (number(len), content),
            None => return false,
        },
        short => (short.filter(|len| *len < 0x80), rest),
    };
    len.is_some_and(|len| 2 * len == content.len())
}
