//! The verifier that rustls asks during a handshake.
//!
//! Whether a certificate names the right host is asked after the handshake (`names`): a server has more than one name.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use zkctl_proto::config::ClientAuth;

use super::certificate::Certificate;
use super::chains::Validator;
use super::names::its_certificate;
use super::path_rules::Usage;
use super::refusal::{ChainError, handshake_error};
use super::signatures::BadSignature;

#[derive(Debug)]
pub(super) struct Trust {
    pub(super) validator: Validator,
    pub(super) auth: ClientAuth,
}

/// The message for a peer that has shown this certificate.
pub(super) fn refused(certificate: &CertificateDer<'_>, why: &ChainError) -> String {
    format!("{} is refused: {why}", its_certificate(certificate))
}

impl Trust {
    fn check_chain(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), Error> {
        self.validator.check(first, others, usage, now).map_err(|why| handshake_error(refused(first, &why)))
    }

    fn check_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
        is_tls13: bool,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.validator.algorithms;
        let with_webpki = if is_tls13 { verify_tls13_signature } else { verify_tls12_signature };
        if let Ok(valid) = with_webpki(message, certificate, signed, &algorithms.provided) {
            return Ok(valid);
        }
        let verified = Certificate::leaf(certificate).and_then(|leaf| {
            let verified =
                algorithms.verify_handshake(&leaf, (signed.scheme, is_tls13), message, signed.signature());
            verified.map_err(|bad| match bad {
                BadSignature::Wrong => {
                    ChainError::Invalid("the handshake is not signed with the certificate's key".into())
                }
                _ => ChainError::Invalid(format!("the handshake {}", bad.predicate())),
            })
        });
        verified
            .map(|()| HandshakeSignatureValid::assertion())
            .map_err(|why| handshake_error(refused(certificate, &why)))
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
            self.check_signature(message, cert, dss, false)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.check_signature(message, cert, dss, true)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.validator.algorithms.provided.supported_schemes()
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
        self.check_chain(end_entity, intermediates, Usage::Server, now)
            .map(|()| ServerCertVerified::assertion())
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
        &self.validator.hints
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_chain(end_entity, intermediates, Usage::Client, now)
            .map(|()| ClientCertVerified::assertion())
    }

    signature_methods!();
}
