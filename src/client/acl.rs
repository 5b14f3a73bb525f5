//! Access control lists as text: `scheme:id:perms`, joined by commas.

use crate::AclItem;
use zkctl_proto::wire::acl::perms;

/// Permissions and their letters, in the order in which Apache ZooKeeper prints them.
const LETTERS: [(char, i32); 5] = [
    ('c', perms::CREATE),
    ('d', perms::DELETE),
    ('r', perms::READ),
    ('w', perms::WRITE),
    ('a', perms::ADMIN),
];

/// Reads a list. A part that is wrong makes the whole wrong: the rest alone would leave the znode more open or
/// more closed than was meant.
pub(super) fn parse(text: &str) -> Result<Vec<AclItem>, String> {
    text.split(',').map(item).collect()
}

/// Reads one entry.
pub fn item(text: &str) -> Result<AclItem, String> {
    let parts = text.split_once(':').and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once(':')?)));
    let Some((scheme, (id, letters))) = parts else {
        return Err(format!("{text} does not have the form scheme:id:perm"));
    };
    let mut perms = 0;
    for letter in letters.chars() {
        let known = LETTERS.iter().find(|(known, _)| *known == letter);
        perms |=
            known.ok_or_else(|| format!("Unknown perm type: {letter} (valid types are c, d, r, w and a)"))?.1;
    }
    Ok(AclItem { perms, scheme: scheme.into(), id: id.into() })
}

/// Permissions as letters.
pub fn letters(perms: i32) -> String {
    LETTERS.iter().filter(|(_, bit)| perms & bit != 0).map(|(letter, _)| *letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read() {
        let item = |perms, scheme: &str, id: &str| AclItem { perms, scheme: scheme.into(), id: id.into() };
        for (text, items) in [
            ("world:anyone:cdrwa", vec![item(31, "world", "anyone")]),
            ("auth::r", vec![item(1, "auth", "")]),
            (
                "digest:u:hash=:rw,ip:10.0.0.0/8:",
                vec![item(3, "digest", "u:hash="), item(0, "ip", "10.0.0.0/8")],
            ),
            ("ip:fe80::1:ad", vec![item(24, "ip", "fe80::1")]),
        ] {
            assert_eq!(parse(text), Ok(items), "{text}");
        }
        for (text, why) in [
            ("bogus", "bogus does not have the form scheme:id:perm"),
            ("world:anyone:r,x:y", "x:y does not have the form scheme:id:perm"),
            ("world:anyone:rz", "Unknown perm type: z (valid types are c, d, r, w and a)"),
        ] {
            assert_eq!(parse(text), Err(why.into()), "{text}");
        }
        assert_eq!([letters(31), letters(3), letters(0)], ["cdrwa", "rw", ""]);
    }
}
