//! Writing jute. Every function appends one value to a buffer.

pub fn put_u8(out: &mut Vec<u8>, value: u8) {
    out.push(value);
}

pub fn put_bool(out: &mut Vec<u8>, value: bool) {
    out.push(u8::from(value));
}

pub fn put_i32(out: &mut Vec<u8>, value: i32) {
    out.extend_from_slice(&value.to_be_bytes());
}

pub fn put_i64(out: &mut Vec<u8>, value: i64) {
    out.extend_from_slice(&value.to_be_bytes());
}

/// Writes null in place of a byte string, a string or a vector.
pub fn put_null(out: &mut Vec<u8>) {
    put_i32(out, -1);
}

/// Writes a byte string with its length.
///
/// # Panics
/// If the length does not fit an int. Callers keep to `limits`, which are far lower.
pub fn put_buffer(out: &mut Vec<u8>, bytes: &[u8]) {
    put_vec_len(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// Writes a byte string, or null for `None`. Panics like `put_buffer`.
pub fn put_buffer_or_null(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        Some(bytes) => put_buffer(out, bytes),
        None => put_null(out),
    }
}

/// Writes a string with its length in bytes.
pub fn put_string(out: &mut Vec<u8>, text: &str) {
    put_buffer(out, text.as_bytes());
}

pub fn put_strings<'a>(out: &mut Vec<u8>, texts: impl ExactSizeIterator<Item = &'a str>) {
    put_vec_len(out, texts.len());
    for text in texts {
        put_string(out, text);
    }
}

/// Writes the count of a vector, or the length of a byte string. Panics like `put_buffer`.
pub fn put_vec_len(out: &mut Vec<u8>, len: usize) {
    assert!(len <= i32::MAX as usize, "a jute length must fit an int");
    put_i32(out, len as i32);
}
