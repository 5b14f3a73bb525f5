//! Znode paths: which are valid, how they split into parent and name, and the suffix of sequential znodes.
//!
//! Deliberately absent: chroots. Clients add them to their paths; servers do not know them.

pub(crate) const ZOOKEEPER: &str = "/zookeeper";
pub(crate) const CONFIG: &str = "/zookeeper/config";
pub(crate) use zkctl_proto::wire::quota::ROOT as QUOTA;

/// Whether a path is valid by the rules of Apache ZooKeeper's `PathUtils.validatePath`. It must start with `/`, must not
/// end with `/` unless it is the root, and must not have an empty name, `.` or `..`. Forbidden characters are U+0000 to
/// U+001F, U+007F to U+009F, U+D800 to U+F8FF, U+FFF0 to U+FFFF, and all from U+10000 on.
pub fn is_valid(path: &str) -> bool {
    let bytes = path.as_bytes();
    if bytes.first() != Some(&b'/') {
        return false;
    }
    if bytes.len() == 1 {
        return true;
    }
    if bytes.ends_with(b"/") {
        return false;
    }
    let names = bytes[1..].split(|&b| b == b'/');
    for name in names {
        if matches!(name, b"" | b"." | b"..") {
            return false;
        }
    }
    if bytes.iter().all(|b| (0x20..0x7f).contains(b)) {
        return true;
    }
    !path.chars().any(|c| {
        matches!(c,
            '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..='\u{ffff}' | '\u{10000}'..)
    })
}

/// The parent's path (empty for the root) and the name; `None` if there is no slash.
pub fn split(path: &str) -> Option<(&str, &str)> {
    let slash = memchr::memrchr(b'/', path.as_bytes())?;
    Some((&path[..slash], &path[slash + 1..]))
}

/// Path of the parent, as child watches on it are registered. The root's path is `/` here.
pub fn watched_parent(path: &str) -> &str {
    match split(path) {
        Some(("", _)) | None => "/",
        Some((parent, _)) => parent,
    }
}

/// Whether this is one of the four znodes that no client can delete.
pub fn is_undeletable(path: &str) -> bool {
    matches!(path, "/" | ZOOKEEPER | QUOTA | CONFIG)
}

/// Appends the suffix of a sequential znode: the parent's stored cversion, ten characters wide.
pub(crate) fn push_sequence(path: &mut String, cversion: i32) {
    use std::fmt::Write;
    // Java's %010d counts the sign into the width, as Rust does. Writing to a String cannot fail.
    let _ = write!(path, "{cversion:010}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legal_and_illegal_paths() {
        for good in ["/", "/a", "/a/b.c", "/...", "/a/.b", "/\u{e9}", "/a b"] {
            assert!(is_valid(good), "{good:?}");
        }
        for bad in [
            "",
            "a",
            "/a/",
            "//",
            "//a",
            "/a//b",
            "/.",
            "/..",
            "/a/./b",
            "/a/..",
            "/\0",
            "/a\u{1}",
            "/\x7f",
            "/\u{85}",
            "/\u{e000}",
            "/\u{fff0}",
            "/\u{1f600}",
        ] {
            assert!(!is_valid(bad), "{bad:?}");
        }
    }

    #[test]
    fn parents_and_sequences() {
        assert_eq!(split("/a/b"), Some(("/a", "b")));
        assert_eq!(split("/a"), Some(("", "a")));
        assert_eq!((watched_parent("/a"), watched_parent("/a/b")), ("/", "/a"));
        let mut path = String::from("/q-");
        push_sequence(&mut path, 7);
        push_sequence(&mut path, -7);
        assert_eq!(path, "/q-0000000007-000000007");
    }
}
