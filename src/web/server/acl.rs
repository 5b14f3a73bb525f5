//! Replaces the ACL of a znode, and stops the mistakes that only a super user could undo.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;
use serde_json::json;

use super::auth_scheme::keep_to_the_user;
use super::errors::explain;
use super::lockout::acl_warning;
use super::tree::writer_of;
use super::{HttpError, Reply, Shared};
use zkctl_client::subtree::acl_item;
use zkctl_client::{AclItem, ClientError, ErrorCode};

/// The length of a SHA-1 hash, the shortest that servers use for `digest`.
const HASH_BYTES_MIN: usize = 20;

#[derive(Deserialize)]
pub(super) struct AclEdit {
    path: String,
    /// A `scheme:id:perms` on each line.
    acl: String,
    /// The ACL's version when the edit began.
    aversion: i32,
    czxid: Option<String>,
    /// Whether the user has seen the warning.
    #[serde(default)]
    force: bool,
}

/// Splits a line as zkCli's lists are written. A comma that does not follow permissions is part of an id, as in a certificate's.
fn entries(line: &str) -> impl Iterator<Item = &str> {
    let ends = line.match_indices(',').map(|(at, _)| at).filter(|at| acl_item(line[..*at].trim()).is_ok());
    let mut from = 0;
    let entries = ends.chain([line.len()]).map(move |end| &line[std::mem::replace(&mut from, end + 1)..end]);
    entries.map(str::trim).filter(|entry| !entry.is_empty())
}

/// The errors do not quote an id: it may be a password.
fn parse(text: &str) -> Result<Vec<AclItem>, String> {
    let mut items = Vec::new();
    for (number, entry) in
        (1..).zip(text.lines()).flat_map(|(number, line)| entries(line).map(move |entry| (number, entry)))
    {
        let item = acl_item(entry).map_err(|_| {
            format!("Line {number} is not `scheme:id:perms`, with the permissions c, d, r, w and a.")
        })?;
        let is_hash = |hash: &str| BASE64.decode(hash).is_ok_and(|bytes| bytes.len() >= HASH_BYTES_MIN);
        if item.scheme == "digest" && !item.id.split_once(':').is_some_and(|(_, hash)| is_hash(hash)) {
            return Err(format!(
                "Line {number}: a digest id is a user and a hash, not a password. Authenticate as that user and write \
                 `auth::cdrwa`, and the server puts in the hash."
            ));
        }
        items.push(item);
    }
    if items.is_empty() {
        Err("An ACL needs an entry, such as `world:anyone:cdrwa`.".into())
    } else {
        Ok(items)
    }
}

pub(super) async fn set_acl(State(site): Shared, Json(edit): Json<AclEdit>) -> Reply {
    let (client, path) = (writer_of(&site, &edit.path, edit.czxid.as_deref()).await?, &edit.path);
    let new = parse(&edit.acl).map_err(|why| HttpError(StatusCode::BAD_REQUEST, why))?;
    let (old, _) = client.acl(path).await.map_err(|error| explain(&error, path))?;
    if !edit.force {
        let identities = client.who_am_i().await.unwrap_or_default();
        if let Some(warning) = acl_warning(&old, &new, &identities, site.tree.has_unchecked_password().await)
        {
            return Ok(Json(json!({ "warning": warning })));
        }
    }
    match client.set_acl(path, &new, edit.aversion).await {
        Ok(stat) => {
            let later = keep_to_the_user(&client, path, &new).await.map_err(|error| explain(&error, path))?;
            Ok(Json(json!({ "aversion": later.unwrap_or(stat).aversion })))
        }
        Err(ClientError::Server(ErrorCode::INVALIDACL)) => {
            let why = "The server refuses this ACL: it does not know a scheme, an id is not valid for its scheme, or `auth` is \
                       used without authentication.";
            Err(HttpError(StatusCode::BAD_REQUEST, why.into()))
        }
        Err(error) => Err(explain(&error, path)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_or_a_masked_hash_is_no_digest_id() {
        for id in ["bob:secret", "bob:x", "bob", "bob:c2VjcmV0"] {
            let why = parse(&format!("world:anyone:r\r\n\r\ndigest:{id}:cdrwa")).unwrap_err();
            assert!(why.starts_with("Line 3: a digest id") && !why.contains("bob"), "{why}");
        }
        assert!(parse(" \n").is_err());
    }

    #[test]
    fn commas_separate_entries_and_stay_in_ids() {
        let items = parse("sasl:anna:r,sasl:bob:cdrwa , x509:CN=a,O=b:rw,\nip:::1:r").unwrap();
        assert_eq!(
            Vec::from_iter(items.iter().map(|item| item.id.as_str())),
            ["anna", "bob", "CN=a,O=b", "::1"]
        );
    }
}
