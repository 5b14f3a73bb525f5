//! Checks znode paths before they are sent. The error messages are those of Apache ZooKeeper's client.

/// Checks an absolute path. Positions in the messages are counted in UTF-16 units, as in Apache ZooKeeper.
pub fn check(path: &str) -> Result<(), String> {
    match path {
        "" => return Err("Path length must be > 0".into()),
        "/" => return Ok(()),
        _ if !path.starts_with('/') => return Err("Path must start with / character".into()),
        _ if path.ends_with('/') => return Err("Path must not end with / character".into()),
        _ => {}
    }
    let mut at = 1;
    for name in path[1..].split('/') {
        let units = name.encode_utf16().count();
        let wrong = match name {
            "" => Some((0, "empty node name specified")),
            "." => Some((0, "relative paths not allowed")),
            ".." => Some((1, "relative paths not allowed")),
            _ => name.encode_utf16().enumerate().find_map(|(i, unit)| Some((i, refused(unit)?))),
        };
        if let Some((offset, why)) = wrong {
            return Err(format!("Invalid path string \"{path}\" caused by {why} @{}", at + offset));
        }
        at += units + 1;
    }
    Ok(())
}

fn refused(unit: u16) -> Option<&'static str> {
    match unit {
        0 => Some("null character not allowed"),
        0x01..=0x1f | 0x7f..=0x9f | 0xd800..=0xf8ff | 0xfff0..=0xffff => Some("invalid character"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_taken_and_refused_as_by_the_original() {
        for path in ["/", "/a", "/a/b-c.d", "/a..b/...", "/\u{e9}/\u{4e2d}"] {
            assert_eq!(check(path), Ok(()), "{path}");
        }
        for (path, why) in [
            ("", "Path length must be > 0"),
            ("a", "Path must start with / character"),
            ("/a/", "Path must not end with / character"),
            ("/a//b", "Invalid path string \"/a//b\" caused by empty node name specified @3"),
            ("/a/./b", "Invalid path string \"/a/./b\" caused by relative paths not allowed @3"),
            ("/a/..", "Invalid path string \"/a/..\" caused by relative paths not allowed @4"),
            ("/a\u{1}", "Invalid path string \"/a\u{1}\" caused by invalid character @2"),
            ("/a\0", "Invalid path string \"/a\0\" caused by null character not allowed @2"),
            ("/\u{1f600}", "Invalid path string \"/\u{1f600}\" caused by invalid character @1"),
        ] {
            assert_eq!(check(path), Err(why.into()), "{path}");
        }
    }
}
