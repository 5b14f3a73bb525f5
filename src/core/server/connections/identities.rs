//! The identities of a connection. They are only ever added, so a request remembers their number at its arrival: identities that are
//! added while the request waits must neither allow it nor get into an ACL that it sets.

use crate::auth;
use bytes::Bytes;
use std::net::IpAddr;
use zkctl_proto::mutant;
use zkctl_proto::wire::quorum::{self, AuthInfo};

/// Stands for the identities that a connection had at some time.
#[derive(Clone, Copy, Debug)]
pub(super) struct IdentityCount(usize);

#[derive(Debug)]
pub(super) struct Identities {
    all: Vec<AuthInfo>,
    /// As they are sent in a REQUEST to the leader.
    encoded: Bytes,
}

impl Identities {
    pub(super) fn of(ip: IpAddr) -> Identities {
        let all = auth::identities_of(ip);
        Identities { encoded: quorum::encode_auth(&all).into(), all }
    }

    /// `append` must leave the present identities in their places.
    pub(super) fn add<T>(&mut self, append: impl FnOnce(&mut Vec<AuthInfo>) -> T) -> T {
        let result = append(&mut self.all);
        self.encoded = quorum::encode_auth(&self.all).into();
        result
    }

    pub(super) fn all(&self) -> &[AuthInfo] {
        &self.all
    }

    pub(super) fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    pub(super) fn count(&self) -> IdentityCount {
        IdentityCount(self.all.len())
    }

    pub(super) fn at(&self, count: IdentityCount) -> &[AuthInfo] {
        mutant!(&self.all[..count.0], RequestGetsLaterIdentity => &self.all[..])
    }

    pub(super) fn encoded_at(&self, count: IdentityCount) -> Bytes {
        match self.at(count) {
            earlier if earlier.len() < self.all.len() => quorum::encode_auth(earlier).into(),
            _ => self.encoded.clone(),
        }
    }
}
