//! Identities of client connections, and the permissions that ACLs give them.
//!
//! Schemes: `world` and `auth` in ACLs; `ip`, `digest`, `sasl` and `x509` (the subject of the client's certificate) for
//! ACLs and connections; `super` for connections that have the password of `superDigest` or authenticate as a super
//! user. `ensemble` only checks the ensemble's name. ACL entries of other schemes are kept and match no client.

mod access;
mod digest;
pub mod digest_md5;
mod ip;
mod parsed;
mod x509;

pub(crate) use access::Access;
pub(crate) use parsed::SharedAcl;

use std::collections::BTreeSet;
use std::net::IpAddr;
use zkctl_proto::config::{DigestAlgorithm, Logins, ServerConfig};
use zkctl_proto::limits;
use zkctl_proto::wire::acl::{AclBuf, AclEntry, AclList, perms};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::malformed_text::decode_as_java;
use zkctl_proto::wire::quorum::AuthInfo;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthRules {
    /// `DigestAuthenticationProvider.superDigest`: `super:<base64 of SHA-1>`.
    pub super_digest: Option<String>,
    /// `DigestAuthenticationProvider.enabled`.
    pub digest: bool,
    /// `skipACL=yes`: every client may do everything.
    pub skip_acl: bool,
    /// `enforce.auth.schemes`: a client needs an identity of one of these schemes. `None`: all are served.
    pub required: Option<Vec<String>>,
    /// Whether clients can show certificates, so that ACLs may name them.
    pub x509: bool,
    /// `X509AuthenticationProvider.superUser`: the certificate subject that may do everything.
    pub x509_super: Option<String>,
    pub logins: Logins,
}

impl AuthRules {
    pub fn of(config: &ServerConfig) -> AuthRules {
        AuthRules {
            super_digest: config.super_digest.clone(),
            digest: config.digest_auth,
            skip_acl: config.skip_acl,
            x509: config.secure_client.is_some() || config.tls.client_port_accepts,
            x509_super: config.tls.super_user.clone(),
            required: config.logins.enforced.then(|| config.logins.schemes.clone()),
            logins: config.logins.clone(),
        }
    }
}

impl Default for AuthRules {
    fn default() -> AuthRules {
        AuthRules {
            super_digest: None,
            digest: true,
            skip_acl: false,
            required: None,
            x509: false,
            x509_super: None,
            logins: Logins::default(),
        }
    }
}

/// The identities of a new connection: its IP address. `peer` must be canonical, as Java's addresses are: an IPv4
/// address that is mapped into IPv6 is given as IPv4.
pub fn identities_of(peer: IpAddr) -> Vec<AuthInfo> {
    vec![AuthInfo { scheme: "ip".into(), id: ip::text(peer) }]
}

/// The id of a `digest` identity from `user:password`, as all servers make it without a setting.
pub fn digest_id(user_and_password: &str) -> String {
    digest::id(DigestAlgorithm::default(), user_and_password)
}

fn add(identities: &mut Vec<AuthInfo>, scheme: &str, id: String) {
    let identity = AuthInfo { scheme: scheme.into(), id };
    if !identities.contains(&identity) {
        identities.push(identity);
    }
}

impl AuthRules {
    /// Handles `addauth`: adds the identities that `auth` proves. After an error the caller closes the connection:
    /// `AUTHFAILED` for a scheme that is unknown, disabled, or needs SASL; `BADARGUMENTS`, which is not answered so that
    /// the client tries its next server, if the client looks for another ensemble.
    pub fn add_auth(
        &self,
        identities: &mut Vec<AuthInfo>,
        peer: IpAddr,
        scheme: &str,
        auth: &[u8],
    ) -> Result<(), ErrorCode> {
        match scheme {
            "ip" => add(identities, "ip", ip::text(peer)),
            "digest" if self.digest => {
                let id = digest::id(self.logins.digest_algorithm, &decode_as_java(auth));
                if self.super_digest.as_ref() == Some(&id) {
                    add(identities, "super", String::new());
                }
                add(identities, "digest", id);
            }
            // The handshake has added the identity already.
            "x509" if self.x509 && identities.iter().any(|identity| identity.scheme == "x509") => {}
            "ensemble" if self.logins.checks_ensemble => {
                let is_own = |names: &Vec<String>| names.iter().any(|name| name.as_bytes() == auth);
                if !auth.is_empty() && !self.logins.ensemble_names.as_ref().is_none_or(is_own) {
                    return Err(ErrorCode::BADARGUMENTS);
                }
            }
            _ => return Err(ErrorCode::AUTHFAILED),
        }
        Ok(())
    }

    pub fn add_certificate(&self, identities: &mut Vec<AuthInfo>, subject: &str) {
        if self.x509_super.as_deref() == Some(subject) {
            identities.push(AuthInfo { scheme: "super".into(), id: subject.into() });
        }
        identities.push(AuthInfo { scheme: "x509".into(), id: subject.into() });
    }

    pub(crate) fn add_sasl_user(&self, identities: &mut Vec<AuthInfo>, user: String) {
        let is_super = self.logins.super_users.values().any(|name| *name == user);
        add(identities, "sasl", user);
        if is_super {
            add(identities, "super", String::new());
        }
    }

    pub(crate) fn requires_sasl(&self) -> bool {
        self.required.as_ref().is_some_and(|schemes| schemes.iter().any(|scheme| scheme == "sasl"))
    }

    /// Whether a client with these identities is served at all.
    pub fn admits(&self, identities: &[AuthInfo]) -> bool {
        let is_enough = |schemes: &Vec<String>| identities.iter().any(|i| schemes.contains(&i.scheme));
        self.required.as_ref().is_none_or(is_enough)
    }

    /// Whether one of `identities` has at least one of the `wanted` permissions. A null or empty ACL allows everything.
    /// This compares every entry with every identity; requests of clients are checked by `Access`.
    pub fn allows(&self, acl: AclList<'_>, wanted: i32, identities: &[AuthInfo]) -> bool {
        if self.skip_acl || acl.is_empty() || acl == AclList::OPEN {
            return true;
        }
        if identities.iter().any(|i| i.scheme == "super") {
            return true;
        }
        acl.entries().any(|entry| entry.perms & wanted != 0 && self.matches(entry, identities))
    }

    fn matches(&self, entry: AclEntry<'_>, identities: &[AuthInfo]) -> bool {
        if is_anyone(entry) {
            return true;
        }
        let of_scheme = identities.iter().filter(|i| i.scheme.as_bytes() == entry.scheme);
        match entry.scheme {
            b"ip" => of_scheme.into_iter().any(|i| ip::matches(&i.id, entry.id)),
            b"digest" if self.digest => of_scheme.into_iter().any(|i| i.id.as_bytes() == entry.id),
            b"x509" if self.x509 => of_scheme.into_iter().any(|i| i.id.as_bytes() == entry.id),
            b"sasl" if self.logins.sasl_acls => {
                let is_for_all =
                    self.logins.any_user.as_ref().is_some_and(|user| user.as_bytes() == entry.id);
                of_scheme.into_iter().any(|i| is_for_all || i.id == "super" || i.id.as_bytes() == entry.id)
            }
            _ => false,
        }
    }

    /// The ACL that a create or setACL stores: without duplicates, and with `auth` replaced by the connection's
    /// `digest` and `sasl` identities. Fails with `INVALIDACL` for an empty or too large list, an unknown scheme, a
    /// malformed id, or `auth` on a connection without such an identity.
    pub fn fix_up(&self, acl: AclList<'_>, identities: &[AuthInfo]) -> Result<FixedAcl, ErrorCode> {
        if acl == AclList::OPEN {
            return Ok(FixedAcl::Open);
        }
        if acl.is_empty() {
            return Err(ErrorCode::INVALIDACL);
        }
        let mut fixed = AclBuf::new();
        let mut seen = BTreeSet::new();
        for entry in acl.entries() {
            if !seen.insert((entry.perms, entry.scheme, entry.id)) {
                continue;
            }
            if entry.scheme == b"auth" {
                let mut proven = false;
                for identity in identities.iter().filter(|i| self.is_authenticated(&i.scheme)) {
                    proven = true;
                    if is_too_large(&fixed) {
                        break;
                    }
                    let (scheme, id) = (identity.scheme.as_bytes(), identity.id.as_bytes());
                    fixed.push(AclEntry { perms: entry.perms, scheme, id });
                }
                if !proven {
                    return Err(ErrorCode::INVALIDACL);
                }
            } else if is_anyone(entry) || self.is_valid(entry) {
                fixed.push(entry);
            } else {
                return Err(ErrorCode::INVALIDACL);
            }
            if is_too_large(&fixed) {
                return Err(ErrorCode::INVALIDACL);
            }
        }
        Ok(FixedAcl::Listed(fixed))
    }

    /// Whether `auth` in an ACL expands to identities of this scheme. An IP address does not authenticate a user.
    fn is_authenticated(&self, scheme: &str) -> bool {
        match scheme {
            "digest" => self.digest,
            "sasl" => self.logins.sasl_acls,
            "x509" => self.x509,
            _ => false,
        }
    }

    /// The user name that whoAmI and the audit log show for an identity.
    pub(crate) fn user_of<'a>(&self, identity: &'a AuthInfo) -> &'a str {
        match identity.scheme.as_str() {
            "digest" => identity.id.split(':').next().unwrap_or_default(),
            "ip" | "x509" => &identity.id,
            "sasl" if self.logins.sasl_acls => &identity.id,
            _ => "",
        }
    }

    fn is_valid(&self, entry: AclEntry<'_>) -> bool {
        if std::str::from_utf8(entry.id).is_err() {
            return false;
        }
        match entry.scheme {
            b"ip" => ip::is_valid(entry.id),
            b"x509" => self.x509 && x509::is_valid(entry.id),
            b"digest" => self.digest && digest::is_valid(entry.id),
            b"sasl" => self.logins.sasl_acls && is_valid_principal(entry.id),
            _ => false,
        }
    }
}

#[derive(Debug)]
pub enum FixedAcl {
    /// `world:anyone` with all permissions. It is by far the most common list and is not copied.
    Open,
    Listed(AclBuf),
}

impl FixedAcl {
    pub fn list(&self) -> AclList<'_> {
        match self {
            FixedAcl::Open => AclList::OPEN,
            FixedAcl::Listed(list) => list.list(),
        }
    }
}

fn is_too_large(list: &AclBuf) -> bool {
    list.count() > limits::ACL_ENTRIES_MAX || list.list().raw().len() > limits::ACL_BYTES_MAX
}

fn is_anyone(entry: AclEntry<'_>) -> bool {
    entry.scheme == b"world" && entry.id == b"anyone"
}

/// Whether the id is a plain name, or `name@realm` or `name/host@realm`.
fn is_valid_principal(id: &[u8]) -> bool {
    let mut parts = id.split(|&b| b == b'@');
    let (name, realm) = (parts.next().unwrap_or_default(), parts.next());
    let slashes = |part: &[u8]| part.iter().filter(|&&b| b == b'/').count();
    realm.is_none_or(|realm| parts.next().is_none() && slashes(realm) == 0 && slashes(name) <= 1)
}

/// The ACL as getACL shows it to clients without ADMIN permission: password hashes are replaced by `x`.
pub fn masked(acl: AclList<'_>) -> AclBuf {
    let mut out = AclBuf::new();
    for entry in acl.entries() {
        let colon = entry.id.iter().position(|&b| b == b':');
        match colon {
            Some(colon) if entry.scheme == b"digest" => {
                let id = [&entry.id[..colon], b":x"].concat();
                out.push(AclEntry { id: &id, ..entry });
            }
            _ => out.push(entry),
        }
    }
    out
}

/// Whether a client may get a watch event: it needs READ in the ACL that `tree::Trigger` carries.
pub fn may_read(rules: &AuthRules, acl: AclList<'_>, identities: &[AuthInfo]) -> bool {
    rules.allows(acl, perms::READ, identities)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 1, 2, 3));

    fn list(entries: &[(i32, &str, &str)]) -> AclBuf {
        let mut buf = AclBuf::new();
        for &(perms, scheme, id) in entries {
            buf.push(AclEntry { perms, scheme: scheme.as_bytes(), id: id.as_bytes() });
        }
        buf
    }

    /// Seed 542336542 of the comparison with Apache ZooKeeper.
    #[test]
    fn a_binary_password_is_decoded_as_java_does() {
        let mut ids = Vec::new();
        AuthRules::default().add_auth(&mut ids, PEER, "digest", b"u:\xed\xa0\x80-\xed\xa0").unwrap();
        assert_eq!(ids[0].id, digest_id("u:\u{fffd}-\u{fffd}"));
    }

    #[test]
    fn super_and_others() {
        let rules = AuthRules { super_digest: Some(digest_id("super:s3")), ..AuthRules::default() };
        let mut ids = identities_of(PEER);
        let acl = list(&[(perms::READ, "digest", &digest_id("a:b")), (perms::WRITE, "ip", "10.0.0.0/8")]);
        assert!(!rules.allows(acl.list(), perms::READ, &ids));
        assert!(rules.allows(acl.list(), perms::WRITE, &ids));
        rules.add_auth(&mut ids, PEER, "digest", b"a:b").unwrap();
        rules.add_auth(&mut ids, PEER, "digest", b"a:b").unwrap();
        assert_eq!(ids.len(), 2);
        assert!(rules.allows(acl.list(), perms::READ, &ids));
        assert!(!rules.allows(acl.list(), perms::ADMIN, &ids));
        rules.add_auth(&mut ids, PEER, "digest", b"super:s3").unwrap();
        assert!(rules.allows(acl.list(), perms::ADMIN, &ids));
        assert!(rules.allows(AclList::CLOSED, perms::ADMIN, &ids));
        assert_eq!(rules.add_auth(&mut ids, PEER, "world", b"anyone"), Err(ErrorCode::AUTHFAILED));
        assert_eq!(
            ids.iter().map(|id| rules.user_of(id)).collect::<Vec<_>>(),
            ["10.1.2.3", "a", "", "super"]
        );
    }

    #[test]
    fn only_authenticated_clients_are_served_where_that_is_enforced() {
        let mut rules = AuthRules::default();
        let mut ids = identities_of(PEER);
        assert!(rules.admits(&ids));
        rules.required = Some(vec!["digest".into()]);
        assert!(!rules.admits(&ids), "an address proves no user");
        rules.add_auth(&mut ids, PEER, "digest", b"a:b").unwrap();
        assert!(rules.admits(&ids));
    }

    #[test]
    fn acls_are_fixed_up() {
        let rules = AuthRules::default();
        let mut ids = identities_of(PEER);
        let auth = list(&[(31, "auth", "")]);
        assert_eq!(rules.fix_up(auth.list(), &ids).err(), Some(ErrorCode::INVALIDACL));
        rules.add_auth(&mut ids, PEER, "digest", b"a:b").unwrap();
        let fixed = rules.fix_up(auth.list(), &ids).unwrap();
        assert_eq!(fixed.list(), list(&[(31, "digest", &digest_id("a:b"))]).list());

        let doubled = list(&[(1, "world", "anyone"), (31, "ip", "1.2.3.4"), (1, "world", "anyone")]);
        let fixed = rules.fix_up(doubled.list(), &ids).unwrap();
        assert_eq!(fixed.list().entries().count(), 2);
        for bad in [("world", "all"), ("ip", "1.2.3"), ("digest", "a"), ("sasl", "x"), ("", "")] {
            let acl = list(&[(31, bad.0, bad.1)]);
            assert_eq!(rules.fix_up(acl.list(), &ids).err(), Some(ErrorCode::INVALIDACL), "{bad:?}");
        }
        assert!(rules.fix_up(AclList::NULL, &ids).is_err());
    }

    fn with_logins(logins: Logins) -> AuthRules {
        AuthRules { logins, ..AuthRules::default() }
    }

    #[test]
    fn sasl_users_have_the_rights_of_their_exact_names() {
        let super_users = [("superUser".to_owned(), "root".to_owned())].into();
        let rules = with_logins(Logins { sasl_acls: true, super_users, ..Logins::default() });
        let acl = list(&[(31, "sasl", "bob")]);
        let allowed = |rules: &AuthRules, user: &str| {
            let mut ids = identities_of(PEER);
            rules.add_sasl_user(&mut ids, user.into());
            rules.allows(acl.list(), perms::READ, &ids)
        };
        for (user, is_allowed) in
            [("bob", true), ("Bob", false), ("bob@HOME", false), ("bo", false), ("", false), ("eva", false)]
        {
            assert_eq!(allowed(&rules, user), is_allowed, "{user}");
        }
        assert!(allowed(&rules, "super") && allowed(&rules, "root"));
        let any_user = Some("bob".to_owned());
        assert!(allowed(&with_logins(Logins { sasl_acls: true, any_user, ..Logins::default() }), "eva"));
        assert!(!allowed(&AuthRules::default(), "bob"), "without the provider such an ACL matches no client");

        let mut ids = identities_of(PEER);
        rules.add_sasl_user(&mut ids, "bob".into());
        let auth = list(&[(31, "auth", "")]);
        assert_eq!(rules.fix_up(auth.list(), &ids).unwrap().list(), acl.list());
        for (id, valid) in
            [("bob", true), ("a/b@C", true), ("a/b", true), ("a@b@c", false), ("a/b/c@D", false)]
        {
            let acl = list(&[(31, "sasl", id)]);
            assert_eq!(rules.fix_up(acl.list(), &ids).is_ok(), valid, "{id}");
        }
    }

    #[test]
    fn a_client_of_another_ensemble_is_told_apart() {
        let names = Some(vec!["prod".to_owned(), "prod-2".to_owned()]);
        let rules = with_logins(Logins { checks_ensemble: true, ensemble_names: names, ..Logins::default() });
        let ask = |rules: &AuthRules, name: &str| {
            let mut ids = identities_of(PEER);
            let answer = rules.add_auth(&mut ids, PEER, "ensemble", name.as_bytes());
            assert_eq!(ids.len(), 1, "the name of an ensemble proves no user");
            answer
        };
        for (name, answer) in [("prod", Ok(())), ("", Ok(())), ("test", Err(ErrorCode::BADARGUMENTS))] {
            assert_eq!(ask(&rules, name), answer, "{name}");
        }
        assert_eq!(ask(&with_logins(Logins { checks_ensemble: true, ..Logins::default() }), "test"), Ok(()));
        assert_eq!(ask(&AuthRules::default(), "prod"), Err(ErrorCode::AUTHFAILED));
    }

    #[test]
    fn hashes_are_masked() {
        let acl = list(&[(31, "digest", "u:secret"), (1, "ip", "::1")]);
        let shown = masked(acl.list());
        assert_eq!(shown.list(), list(&[(31, "digest", "u:x"), (1, "ip", "::1")]).list());
    }
}
