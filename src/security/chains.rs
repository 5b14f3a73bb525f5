//! Finds a path from a peer's certificate to a trusted one.
//!
//! webpki looks first. It refuses much that Java accepts, such as version 1, so a bounded search of our own follows. Either
//! path must then pass `path_rules` and the CRLs.

use rustls::DistinguishedName;
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use super::certificate::Certificate;
use super::crls::{self, Crls};
use super::path_rules::{self, Usage};
use super::refusal::ChainError;
use super::revoked_names::{self, RevokedNames};
use super::signatures::{Algorithms, BadSignature};
use super::x500::Canonical;

/// Most certificates that a peer may send, as in Java.
const CHAIN_MAX: usize = 10;
/// Most issuers that the search tries for one chain. Then the chain is refused.
const STEPS_MAX: usize = 100;

/// What decides whether a chain is accepted.
#[derive(Debug)]
pub(super) struct Validator {
    /// The trusted certificates, each with its subject.
    anchors: Vec<(CertificateDer<'static>, Canonical)>,
    /// Those that webpki can read, and the index of each in `anchors`.
    roots: (Vec<TrustAnchor<'static>>, Vec<usize>),
    /// The subjects, which tell a client which of its certificates to show.
    pub(super) hints: Vec<DistinguishedName>,
    pub(super) algorithms: Algorithms,
    crls: Crls,
    revoked: RevokedNames,
}

impl Validator {
    pub(super) fn new(
        trusted: &[CertificateDer<'static>],
        algorithms: Algorithms,
        crls: Crls,
    ) -> Result<Validator, &'static str> {
        let mut all = Validator {
            anchors: Vec::new(),
            roots: Default::default(),
            hints: Vec::new(),
            algorithms,
            crls,
            revoked: RevokedNames::new(),
        };
        for der in trusted {
            let Some(parsed) = Certificate::issuer(der) else { continue };
            all.roots.extend(anchor_from_trusted_cert(der).map(|root| (root.to_owned(), all.anchors.len())));
            all.hints.push(parsed.subject().as_raw().to_vec().into());
            all.anchors.push((der.clone(), parsed.subject_name));
        }
        if all.anchors.is_empty() && !trusted.is_empty() {
            return Err("none of its certificates can be read");
        }
        Ok(all)
    }

    pub(super) fn refusing(self, revoked: RevokedNames) -> Validator {
        Validator { revoked, ..self }
    }

    /// Checks the certificate `first`. `others` are what the peer has sent with it, in any order.
    pub(super) fn check(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), ChainError> {
        let leaf = Certificate::leaf(first)?;
        revoked_names::check(&self.revoked, &leaf)?;
        leaf.require(others.len() < CHAIN_MAX, "is part of a chain of more than 10 certificates")?;
        let shown: Option<Vec<_>> = others.iter().map(|der| Certificate::issuer(der)).collect();
        let shown = shown.ok_or_else(|| leaf.flaw("comes with a malformed certificate"))?;
        [&leaf].into_iter().chain(&shown).try_for_each(Certificate::check_encoding)?;
        if self.anchors.iter().any(|(trusted, _)| trusted == first) {
            return self.check_pinned(&leaf, now.as_secs());
        }
        if let Some(found) = self.ask_webpki(first, others, usage, now) {
            let issuers: Option<Vec<_>> = found.iter().map(|der| Certificate::issuer(der)).collect();
            let path: Vec<_> = [&leaf].into_iter().chain(issuers.iter().flatten()).collect();
            if self.check_signed(&path, usage, now.as_secs()).is_ok() {
                return Ok(());
            }
        }
        let mut search = Search { validator: self, shown: &shown, usage, now: now.as_secs(), steps: 0 };
        search.extend(&[&leaf])
    }

    /// Whether a chain that was accepted earlier is refused now because of its name or a CRL entry.
    pub(super) fn is_revoked(&self, chain: &[CertificateDer<'_>]) -> Option<ChainError> {
        let (first, others) = chain.split_first()?;
        if let Err(refusal) = revoked_names::check(&self.revoked, &Certificate::leaf(first).ok()?) {
            return Some(refusal);
        }
        // This is much quicker than what follows, and true for few chains.
        chain
            .iter()
            .filter_map(|der| Certificate::issuer(der))
            .find(|shown| self.crls.listing(shown).is_some())?;
        let [server, client] = [Usage::Server, Usage::Client]
            .map(|usage| self.check(first, others, usage, UnixTime::now()).err());
        Some(server?.max(client?)).filter(|refusal| matches!(refusal, ChainError::Revoked(_)))
    }

    /// A certificate that is in the trust store itself needs no issuer and no usage. Unlike in Java, it must not be expired or revoked.
    fn check_pinned(&self, leaf: &Certificate<'_>, now: u64) -> Result<(), ChainError> {
        if let Some(file) = self.crls.listing(leaf) {
            return Err(crls::revoked(leaf, file));
        }
        self.algorithms.check_key(leaf)?;
        path_rules::check_expiry(leaf, now)
    }

    /// The issuers on a path that webpki has verified, the anchor last.
    fn ask_webpki(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Option<Vec<CertificateDer<'static>>> {
        let usage = if usage == Usage::Server { KeyUsage::server_auth() } else { KeyUsage::client_auth() };
        let (leaf, (roots, indices)) = (EndEntityCert::try_from(first).ok()?, &self.roots);
        let path = leaf
            .verify_for_usage(self.algorithms.provided.all, roots, others, now, usage, None, None)
            .ok()?;
        let (anchor, _) = &self.anchors[indices[roots.iter().position(|root| root == path.anchor())?]];
        let intermediates = path.intermediate_certificates().map(|issuer| issuer.der().into_owned());
        Some(intermediates.chain([anchor.clone()]).collect())
    }

    /// Begins at the anchor, so that no key is used before a CA has vouched for it.
    fn check_signatures(&self, path: &[&Certificate<'_>]) -> Result<(), ChainError> {
        for pair in path.windows(2).rev() {
            self.algorithms.check_key(pair[1])?;
            self.algorithms.verify_signed(pair[0].as_raw(), pair[1]).map_err(|bad| match bad {
                BadSignature::Wrong => ChainError::Untrusted,
                _ => pair[0].flaw(&bad.predicate()),
            })?;
        }
        Ok(())
    }

    /// Checks a path whose signatures are right.
    fn check_signed(&self, path: &[&Certificate<'_>], usage: Usage, now: u64) -> Result<(), ChainError> {
        let rules = path_rules::check(path, usage, now).and_then(|()| self.algorithms.check_key(path[0]));
        match self.crls.check(path, &self.algorithms, now) {
            Err(revoked @ ChainError::Revoked(_)) => Err(revoked),
            status => rules.and(status),
        }
    }
}

/// A depth-first search by names. Signatures are verified once a path is complete.
struct Search<'a> {
    validator: &'a Validator,
    shown: &'a [Certificate<'a>],
    usage: Usage,
    now: u64,
    steps: usize,
}

impl Search<'_> {
    fn extend(&mut self, path: &[&Certificate<'_>]) -> Result<(), ChainError> {
        let (validator, shown) = (self.validator, self.shown);
        let wanted = &path[path.len() - 1].issuer_name;
        let anchors = validator.anchors.iter().filter(|(_, subject)| subject == wanted);
        let anchors: Vec<_> = anchors.filter_map(|(der, _)| Certificate::issuer(der)).collect();
        let is_new = |issuer: &Certificate<'_>| {
            !path.iter().copied().chain(&anchors).any(|known| known.as_raw() == issuer.as_raw())
        };
        let others = shown.iter().filter(|issuer| issuer.subject_name == *wanted && is_new(issuer));
        let others = others.map(|issuer| (issuer, false));
        let mut refusal = ChainError::Untrusted;
        for (issuer, is_anchor) in anchors.iter().map(|anchor| (anchor, true)).chain(others) {
            self.steps += 1;
            if self.steps > STEPS_MAX {
                break;
            }
            let longer = [path, &[issuer]].concat();
            let outcome = match is_anchor {
                true => (validator.check_signatures(&longer))
                    .and_then(|()| validator.check_signed(&longer, self.usage, self.now)),
                false => self.extend(&longer),
            };
            match outcome {
                Ok(()) => return Ok(()),
                Err(other) => refusal = refusal.max(other),
            }
        }
        Err(refusal)
    }
}
