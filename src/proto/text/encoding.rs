//! Detects the encoding of a file, and converts between its bytes and characters without loss.

/// A byte `b` of an unknown encoding is the character `RAW_BASE + b`, in the last private-use plane.
const RAW_BASE: u32 = 0x10_fe00;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, or any other encoding that extends ASCII.
    #[default]
    Utf8,
    Utf16Le,
    Utf16Be,
}

impl Encoding {
    /// The encoding of a file that starts with `bytes`, and whether it has a byte order mark.
    /// UTF-16 without the mark is recognised by the zero byte of its first character.
    pub fn detect(bytes: &[u8]) -> (Encoding, bool) {
        match bytes {
            [0xef, 0xbb, 0xbf, ..] => (Encoding::Utf8, true),
            [0xff, 0xfe, ..] => (Encoding::Utf16Le, true),
            [0xfe, 0xff, ..] => (Encoding::Utf16Be, true),
            [1..=0xff, 0, ..] => (Encoding::Utf16Le, false),
            [0, 1..=0xff, ..] => (Encoding::Utf16Be, false),
            _ => (Encoding::Utf8, false),
        }
    }

    /// The byte order mark.
    pub fn bom(self) -> &'static [u8] {
        match self {
            Encoding::Utf8 => b"\xef\xbb\xbf",
            Encoding::Utf16Le => b"\xff\xfe",
            Encoding::Utf16Be => b"\xfe\xff",
        }
    }

    /// Decodes `bytes` and leaves line ends as they are. `None` for corrupt UTF-16.
    pub fn decode(self, bytes: &[u8]) -> Option<String> {
        let unit: fn([u8; 2]) -> u16 = match self {
            Encoding::Utf8 => return Some(decode_utf8(bytes)),
            Encoding::Utf16Le => u16::from_le_bytes,
            Encoding::Utf16Be => u16::from_be_bytes,
        };
        let units: Option<Vec<u16>> = bytes.chunks(2).map(|pair| pair.try_into().ok().map(unit)).collect();
        String::from_utf16(&units?).ok()
    }

    /// The inverse of [`Encoding::decode`].
    pub fn encode(self, text: &str) -> Vec<u8> {
        match self {
            Encoding::Utf16Le => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            Encoding::Utf16Be => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            Encoding::Utf8 => {
                let mut bytes = Vec::with_capacity(text.len());
                for c in text.chars() {
                    match raw_byte(c) {
                        Some(byte) => bytes.push(byte),
                        None => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
                    }
                }
                bytes
            }
        }
    }
}

/// Decides line by line: parts of a line in GBK can be valid UTF-8 by chance, even for a line separator.
pub(super) fn decode_utf8(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|b| matches!(b, b'\n' | b'\r')) {
        match std::str::from_utf8(line) {
            Ok(valid) if valid.is_ascii() || valid.chars().all(|c| raw_byte(c).is_none()) => {
                text.push_str(valid)
            }
            _ => text.extend(
                line.iter()
                    .filter_map(|b| char::from_u32(u32::from(*b) + if b.is_ascii() { 0 } else { RAW_BASE })),
            ),
        }
    }
    text
}

/// The byte that `c` stands for, if `c` is the placeholder for a byte of an unknown encoding.
pub fn raw_byte(c: char) -> Option<u8> {
    u8::try_from(u32::from(c).checked_sub(RAW_BASE)?).ok().filter(|byte| !byte.is_ascii())
}

/// `text` with the bytes of an unknown encoding read as Latin-1.
pub fn latin1(text: &str) -> String {
    text.chars().map(|c| raw_byte(c).map_or(c, char::from)).collect()
}
