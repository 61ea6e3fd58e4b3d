//! What a file of trusted certificates means.
//!
//! rustls lets every trusted certificate sign others, and accepts no authority as a peer. Java and OpenSSL, for which such files
//! are made, let only authorities sign, and accept a peer whose own certificate is in the file. This module does as they do.

use super::error::rejection;
use super::problems::VERSION_1;
use super::{Certificate, provider};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Clone)]
pub(super) struct Trust {
    pub(super) roots: Arc<RootCertStore>,
    pub(super) listed: Vec<Certificate>,
}

impl Trust {
    pub(super) fn new(listed: Vec<Certificate>) -> Self {
        // Version 1 has no extension with which a root could say that it is one.
        let signs =
            |it: &&Certificate| it.is_authority || (it.is_version_1 && it.names_as_issuer(it));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(listed.iter().filter(signs).map(|it| it.der.clone()));
        Self {
            roots: Arc::new(roots),
            listed,
        }
    }

    /// A system without authorities trusts no server, and the error of the handshake says what to do.
    pub(super) fn of_system() -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Self {
            roots: Arc::new(roots),
            listed: Vec::new(),
        }
    }

    /// Does not check the name of the host.
    pub(super) fn verify_server(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Certificate, Error> {
        self.verify(leaf, now, || {
            verify_server_cert_signed_by_trust_anchor(
                &ParsedCertificate::try_from(leaf)?,
                &self.roots,
                intermediates,
                now,
                provider().signature_verification_algorithms.all,
            )
        })
    }

    /// Accepts a peer's certificate if it is listed and valid, or if `verify_chain` does.
    pub(super) fn verify(
        &self,
        der: &[u8],
        now: UnixTime,
        verify_chain: impl FnOnce() -> Result<(), Error>,
    ) -> Result<Certificate, Error> {
        let peer = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
        if peer.is_version_1 {
            return Err(rejection(VERSION_1));
        }
        if !self.listed.contains(&peer) {
            if peer.names_as_issuer(&peer) && peer.is_authority {
                return Err(CertificateError::UnknownIssuer.into());
            }
            return verify_chain().map(|()| peer);
        }
        let time = now;
        let not_before = unix(peer.not_before);
        let not_after = unix(peer.not_after);
        if time > not_after {
            Err(CertificateError::ExpiredContext { time, not_after }.into())
        } else if time < not_before {
            Err(CertificateError::NotValidYetContext { time, not_before }.into())
        } else {
            Ok(peer)
        }
    }
}

pub(super) fn unix(seconds: i64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(seconds.try_into().unwrap_or(0)))
}

/// The methods that the verifiers of clients and of servers have in common: they check that the peer has the certificate's key.
macro_rules! verifies_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
            let algorithms = provider().signature_verification_algorithms;
            rustls::crypto::verify_tls12_signature(message, certificate, signature, &algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
            let algorithms = provider().signature_verification_algorithms;
            rustls::crypto::verify_tls13_signature(message, certificate, signature, &algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            provider()
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}

pub(super) use verifies_signatures;
