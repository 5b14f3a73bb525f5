//! Paths relative to the top of a subtree: empty for the top itself, else `/child/grandchild`.

use std::cmp::Ordering;

pub use crate::path::check;

/// The absolute path of `relative` below `top`.
pub fn absolute(top: &str, relative: &str) -> String {
    match relative {
        "" => top.to_owned(),
        _ => [top.trim_end_matches('/'), relative].concat(),
    }
}

/// `path` relative to `top`; `None` if it is outside that subtree. The root may be `/` or empty.
pub fn relative<'a>(top: &str, path: &'a str) -> Option<&'a str> {
    let rest = path.strip_prefix(top.trim_end_matches('/'))?;
    match rest {
        "" | "/" => Some(""),
        _ => rest.starts_with('/').then_some(rest),
    }
}

/// Whether `path` is a descendant of `ancestor`.
pub fn is_below(ancestor: &str, path: &str) -> bool {
    relative(ancestor, path).is_some_and(|rest| !rest.is_empty())
}

/// Tree order. Unlike the order of strings, it keeps `/a/b` before `/a-1`.
pub fn order(a: &str, b: &str) -> Ordering {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let rank = |path: &[u8]| path.get(same).map(|byte| (*byte != b'/', *byte));
    rank(a).cmp(&rank(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subtree_is_contiguous_in_tree_order() {
        let sorted = ["", "/a", "/a/b", "/a/b/c", "/a/b-", "/a b", "/a-1", "/ab", "/\u{e9}"];
        assert!(sorted.is_sorted_by(|a, b| order(a, b).is_lt() && order(b, a).is_gt()));
        assert_eq!(sorted.iter().filter(|path| is_below("/a", path)).count(), 3);
        for (top, path, rest) in [("/", "/", ""), ("/", "/a", "/a"), ("/a", "/a", ""), ("/a", "/a/b", "/b")] {
            assert_eq!((relative(top, path), absolute(top, rest).as_str()), (Some(rest), path));
        }
    }
}
