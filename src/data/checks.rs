//! The findings of a plan, and those about the ACLs that it writes: what the target would refuse, or is surely a mistake.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::access::failure;
use super::progress::counted;
use zkctl_client::subtree::Batch;
use zkctl_client::{AclItem, Client, ErrorCode};
use zkctl_ops::base::failure::Failure;
use zkctl_ops::base::finding::Finding;
use zkctl_proto::text::escape_control;
use zkctl_proto::wire::acl::{AclBuf, AclEntry};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::SetAclRequest;

/// Unless it is a dry run, a plan lists at most this number of changes and findings of each kind.
pub(super) const LISTED_MAX: u64 = 20;
pub(super) const CHECK_ACL: &str =
    "check the ids in the ACL, and check that the ACL's schemes are enabled on the target";

/// The lengths of the hashes that `DigestAuthenticationProvider.digestAlg` can choose.
const HASH_BYTES: [usize; 6] = [16, 20, 28, 32, 48, 64];
/// Servers check a new ACL before they look for its znode. This one does not exist, and would not have this version.
const NOWHERE: (&str, i32) = ("/zookeeper/zkctl-check/acl", i32::MAX);
/// The ids that the target is asked about at once.
const CHECKED_IDS_MAX: usize = 500;

/// Whether the part of a digest id after its user is a hash. Users often write the password there.
pub fn is_digest_hash(text: &str) -> bool {
    STANDARD.decode(text).is_ok_and(|hash| HASH_BYTES.contains(&hash.len()))
}

#[derive(Default)]
pub(super) struct Checks {
    lists_all: bool,
    findings: Vec<Finding>,
    /// How many findings there are of each kind.
    counts: BTreeMap<&'static str, u64>,
    /// The first path with each scheme and id.
    ids: BTreeMap<(String, String), String>,
}

impl Checks {
    pub(super) fn new(lists_all: bool) -> Checks {
        Checks { lists_all, ..Checks::default() }
    }

    /// `kind` completes "and 3 more findings about".
    pub(super) fn add(&mut self, kind: &'static str, finding: Finding) {
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        if self.lists_all || *count <= LISTED_MAX {
            self.findings.push(finding);
        }
    }

    /// Takes an ACL that will be written. No finding quotes a digest, which may be a password.
    pub(super) fn acl(&mut self, path: &str, acl: &[AclItem]) {
        for item in acl.iter().filter(|item| item.scheme != "world" || item.id != "anyone") {
            let mut id = item.id.as_str();
            if let Some((user, hash)) = id.split_once(':').filter(|_| item.scheme == "digest") {
                // Servers look only at the colons, and may log what they are asked.
                id = if id.trim_end_matches(':').matches(':').count() == 1 { "user:hash" } else { "user" };
                if item.perms != 0 && !is_digest_hash(hash) {
                    let what = format!(
                        "the ACL of {path} has a digest id for {} without a hash, so it matches no client",
                        escape_control(user, &[])
                    );
                    let fix = "write USER:HASH; `printf %s USER:PASSWORD | openssl sha1 -binary | base64` prints the hash";
                    self.add("digest ids", Finding::warning(what, fix));
                }
            }
            self.ids.entry((item.scheme.clone(), id.into())).or_insert_with(|| path.into());
        }
    }

    /// Asks the target which ids it refuses, and returns all findings.
    pub(super) async fn finish(mut self, target: &Client) -> Result<Vec<Finding>, Failure> {
        let ids: Vec<_> = std::mem::take(&mut self.ids).into_iter().collect();
        for ids in ids.chunks(CHECKED_IDS_MAX) {
            let mut batch = Batch::default();
            for ((scheme, id), _) in ids {
                let mut acl = AclBuf::new();
                acl.push(AclEntry { perms: 0, scheme: scheme.as_bytes(), id: id.as_bytes() });
                let request = SetAclRequest { path: NOWHERE.0, acl: acl.list(), version: NOWHERE.1 };
                batch.push(OpCode::SetAcl, |out| request.encode(out));
            }
            let answers = target.send_batch(batch).await.map_err(failure)?;
            for (((scheme, _), path), answer) in ids.iter().zip(answers.iter()) {
                if answer.err() == Some(ErrorCode::INVALIDACL) {
                    let what = format!(
                        "the target refuses the ACL of {path} because of an entry with the scheme `{}`",
                        escape_control(scheme, &[])
                    );
                    self.add("refused ACLs", Finding::error(what, CHECK_ACL));
                }
            }
        }
        for (kind, count) in
            self.counts.into_iter().filter(|(_, count)| !self.lists_all && *count > LISTED_MAX)
        {
            let what = format!("and {} about {kind}", counted(count - LISTED_MAX, "more finding"));
            self.findings.push(Finding::warning(what, "--dry-run lists all"));
        }
        Ok(self.findings)
    }
}
