//! Makes the scheme `auth` stand for the authenticated user alone.
//!
//! The servers store `auth` as all identities of the session, including its certificate. The web UI connects with the same
//! certificate for every user, so such a znode would stay readable after its user has signed out.

use zkctl_client::{AclItem, Client, ClientError, Stat};
use zkctl_proto::wire::acl::perms;

/// Takes the certificate out of a znode's ACL, which was just set to `given`. It stays if `given` names it, if it is the session's only
/// identity, or if `auth` may not change the ACL. Returns the znode's stat if its ACL has changed.
pub(super) async fn keep_to_the_user(
    client: &Client,
    path: &str,
    given: &[AclItem],
) -> Result<Option<Stat>, ClientError> {
    if !given.iter().any(|item| item.scheme == "auth" && item.perms & perms::ADMIN != 0) {
        return Ok(None);
    }
    let is_implied = |item: &AclItem| !given.contains(item);
    let (stored, stat) = client.acl(path).await?;
    let (certificates, rest): (Vec<_>, Vec<_>) =
        stored.into_iter().partition(|item| item.scheme == "x509" && is_implied(item));
    if certificates.is_empty() || !rest.iter().any(is_implied) {
        return Ok(None);
    }
    client.set_acl(path, &rest, stat.aversion).await.map(Some)
}
