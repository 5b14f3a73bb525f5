//! Which certificates are valid: those that a trusted one has signed, and the trusted ones themselves.
//!
//! Whether a certificate names the right host is asked after the handshake (`names`): a server has more than one name.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};
use std::sync::Arc;

use super::names;
use zkctl_proto::config::ClientAuth;

#[derive(Debug)]
pub(super) struct Trust {
    /// The trusted certificates. As in Java, each is itself valid for a peer, even if it is not a CA certificate.
    trusted: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
    /// Checks what clients show, unless none is trusted.
    of_clients: Option<Arc<dyn ClientCertVerifier>>,
    auth: ClientAuth,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub(super) fn new(
        trusted: Vec<CertificateDer<'static>>,
        auth: ClientAuth,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Trust, String> {
        let mut roots = RootCertStore::empty();
        let (added, _) = roots.add_parsable_certificates(trusted.iter().cloned());
        if added == 0 && !trusted.is_empty() {
            return Err("none of its certificates can be read".into());
        }
        let roots = Arc::new(roots);
        let of_clients = match added {
            0 => None,
            _ => {
                let verifier =
                    WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(provider));
                Some(verifier.build().map_err(|e| e.to_string())?)
            }
        };
        let algorithms = provider.signature_verification_algorithms;
        Ok(Trust { trusted, roots, of_clients, auth, algorithms })
    }

    /// Whether a server may show this certificate now, both when it is connected to and when it connects.
    pub(super) fn check(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let anyone = ServerName::IpAddress(std::net::Ipv4Addr::LOCALHOST.into());
        let now = UnixTime::now();
        self.verify_server_cert(first, others, &anyone, &[], now)?;
        self.verify_client_cert(first, others, now).map(drop)
    }

    /// Whether this certificate is trusted itself. Java does not look at its dates then.
    fn is_trusted(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<bool, Error> {
        if !self.trusted.iter().any(|trusted| trusted == certificate) {
            return Ok(false);
        }
        match names::validity(certificate).map(|valid| valid.end) {
            Some(until) if until >= now.as_secs() => Ok(true),
            _ => Err(Error::InvalidCertificate(CertificateError::Expired)),
        }
    }
}

/// The methods that both verifier traits have.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, cert, dss, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, cert, dss, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.is_trusted(end_entity, now)? {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!();
}

impl ClientCertVerifier for Trust {
    fn offer_client_auth(&self) -> bool {
        self.auth != ClientAuth::None
    }

    fn client_auth_mandatory(&self) -> bool {
        self.auth == ClientAuth::Need
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_clients.as_ref().map_or(&[], |verifier| verifier.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match &self.of_clients {
            _ if self.is_trusted(end_entity, now)? => Ok(ClientCertVerified::assertion()),
            Some(verifier) => verifier.verify_client_cert(end_entity, intermediates, now),
            None => Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)),
        }
    }

    signature_methods!();
}
