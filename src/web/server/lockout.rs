//! Foresees the ACLs with which a user locks itself out of a znode.
//!
//! Servers accept any `digest` password, and the scheme `auth` stands for the hash of the one that was given. So `auth` is safe only
//! if the password is known to be right.

use zkctl_client::AclItem;
use zkctl_proto::wire::acl::perms;

pub(super) const UNCHECKED_PASSWORD: &str =
    "Servers do not check passwords: if you have mistyped yours, the ACL admits only the mistyped one.";

/// The schemes and ids to which an ACL gives a permission.
fn holders(acl: &[AclItem], permission: i32) -> Vec<(String, String)> {
    let entries = acl.iter().filter(|item| item.perms & permission != 0);
    entries.map(|item| (item.scheme.clone(), item.id.clone())).collect()
}

/// Whether an operation that needs this permission succeeds only with a right password.
pub(super) fn proves_password(acl: &[AclItem], permission: i32) -> bool {
    let holders = holders(acl, permission);
    !holders.is_empty() && holders.iter().all(|(scheme, _)| scheme == "digest")
}

/// The warning for a client that may change the `old` ACL, unless it is sure to be allowed to change the `new` one. `identities` are
/// the client's, as the server tells them.
pub(super) fn acl_warning(
    old: &[AclItem],
    new: &[AclItem],
    identities: &[(String, String)],
    has_password: bool,
) -> Option<String> {
    let may_be_mistyped = has_password && !proves_password(old, perms::ADMIN);
    let (old, new) = (holders(old, perms::ADMIN), holders(new, perms::ADMIN));
    // Servers tell a digest identity without its hash, so it equals no entry of an ACL.
    let is_own = |admin: &(String, String)| match admin.0.as_str() {
        "world" => true,
        "auth" => !may_be_mistyped,
        _ => identities.contains(admin),
    };
    if new.iter().any(is_own) || !old.is_empty() && old.iter().all(|admin| new.contains(admin)) {
        return None;
    }
    let warning =
        "With this ACL you may lose the permission ADMIN (a), which you need to change the ACL back.";
    let uses_auth = new.iter().any(|(scheme, _)| scheme == "auth");
    Some(if uses_auth { format!("{warning} {UNCHECKED_PASSWORD}") } else { warning.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_client::subtree::acl_item;

    const OPEN: &str = "world:anyone:cdrwa";
    const BOB: &str = "digest:bob:fyVmFCwVbTJYrznoSu1koqYEYF0=:cdrwa";

    #[test]
    fn losing_the_permission_admin_is_foreseen() {
        let identities = [("digest".into(), "bob".into()), ("sasl".into(), "anna".into())];
        let acl = |lines: &str| Vec::from_iter(lines.lines().map(|line| acl_item(line).unwrap()));
        for (old, new, has_password, warns) in [
            (OPEN, "world:anyone:r", true, true),
            (OPEN, "world:anyone:ra", true, false),
            (OPEN, "auth::cdrwa", true, true),
            (OPEN, "auth::cdrwa", false, false),
            (BOB, "auth::cdrwa", true, false),
            (OPEN, "sasl:anna:a", true, false),
            (OPEN, "sasl:ana:a", true, true),
            (OPEN, BOB, true, true),
            (BOB, &format!("{BOB}\nworld:anyone:r"), true, false),
        ] {
            let warning = acl_warning(&acl(old), &acl(new), &identities, has_password);
            assert_eq!(warning.is_some(), warns, "from {old} to {new}");
        }
    }
}
