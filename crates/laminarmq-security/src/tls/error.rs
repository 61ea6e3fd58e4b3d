//! Failures of TLS in plain words.

use super::certificate::utc;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};
use std::io;

pub(super) const VERSION_1: &str = "has X.509 version 1, which `openssl x509 -req` makes if it is given no extensions; \
    issue it again with `-extfile FILE`, where FILE has a line such as `subjectAltName=DNS:HOST`";

/// Says what has failed and what to do. It never contains a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct TlsError {
    text: String,
    transient: bool,
}

impl TlsError {
    pub fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            transient: false,
        }
    }

    pub fn transient(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            transient: true,
        }
    }

    /// Whether the connection broke without a verdict of either side, so that another attempt may succeed.
    pub fn is_transient(&self) -> bool {
        self.transient
    }

    /// Explains a failed handshake to the user of a client.
    pub(super) fn of_client(error: &io::Error) -> Self {
        explain(error).unwrap_or_else(|| {
            Self::transient(format!(
                "the server closed the connection during the TLS handshake ({}); check that this port uses TLS",
                error.kind()
            ))
        })
    }

    /// Explains a failed handshake to the operator of a server.
    pub(super) fn of_server(error: &io::Error) -> Self {
        let Some(cause) = cause(error) else {
            let kind = error.kind();
            return Self::transient(format!(
                "the client closed the connection during the TLS handshake ({kind})"
            ));
        };
        Self::new(match cause {
            Error::InvalidMessage(_) => {
                "the client does not use TLS; set its security.protocol to SSL or SASL_SSL"
                    .to_owned()
            }
            Error::NoCertificatesPresented => {
                "the client sent no certificate; give it one from an authority in --tls-client-ca"
                    .to_owned()
            }
            Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => "the client's certificate is not from an authority in --tls-client-ca".to_owned(),
            Error::InvalidCertificate(problem) => {
                format!("the client's certificate {}", describe(problem))
            }
            Error::AlertReceived(alert) if is_about_certificate(*alert) => format!(
                "the client rejected the certificate of this node ({alert:?}); it must trust its authority, and use a host name that it lists"
            ),
            Error::PeerIncompatible(reason) => format!(
                "the client has no TLS version or cipher in common with this node ({reason:?}); it needs TLS 1.3, or 1.2 with ECDHE and GCM"
            ),
            other => format!("the TLS handshake failed: {other}"),
        })
    }
}

/// Explains the error of a client's read or write, if TLS has caused it. With TLS 1.3, a client learns only at its first read
/// that the server has rejected its certificate.
pub fn explain(error: &io::Error) -> Option<TlsError> {
    Some(TlsError::new(match cause(error)? {
        Error::InvalidMessage(_) => {
            "the server does not respond with TLS; check the port, or connect without TLS".to_owned()
        }
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "the server's certificate is not from a trusted authority; pass the certificate of its authority with \
              --tls-ca (`serve --secure` writes it to security/ca.pem in the data directory)"
            .to_owned(),
        Error::InvalidCertificate(problem) => {
            format!("the server's certificate {}", describe(problem))
        }
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the server requires a client certificate; pass one with --tls-cert and --tls-key".to_owned()
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the server rejected the client certificate as expired or not valid yet; renew it, or check the clocks".to_owned()
        }
        Error::AlertReceived(alert) if is_about_certificate(*alert) => format!(
            "the server rejected the client certificate ({alert:?}); pass one from an authority that it trusts with --tls-cert \
             and --tls-key, or see its log for the reason"
        ),
        Error::AlertReceived(alert) => format!(
            "the server ended the TLS handshake ({alert:?}); it may require a client certificate, or lack TLS 1.2 and 1.3; see its log"
        ),
        other => format!("TLS failed: {other}"),
    }))
}

fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn is_about_certificate(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA
            | AlertDescription::DecryptError
            | AlertDescription::AccessDenied
    )
}

/// Continues "the certificate".
fn describe(problem: &CertificateError) -> String {
    let time = |it: &UnixTime| utc(it.as_secs().cast_signed());
    match problem {
        CertificateError::ExpiredContext { not_after, .. } => format!(
            "expired at {}; renew it, or check the clock of this machine",
            time(not_after)
        ),
        CertificateError::Expired => "has expired; renew it".to_owned(),
        CertificateError::NotValidYetContext { not_before, .. } => format!(
            "is not valid before {}; check the clocks of both machines",
            time(not_before)
        ),
        CertificateError::InvalidPurposeContext { required, .. } => {
            format!("is not meant for {required}; issue it again with that extended key usage")
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "is signed with an unsupported algorithm, such as SHA-1; issue it again with SHA-256"
                .to_owned()
        }
        CertificateError::Other(other) if other.0.is::<TlsError>() => other.to_string(),
        other => format!("is invalid: {other}"),
    }
}

/// Returns the error of a verifier. `problem` continues "the certificate".
pub(super) fn rejection(problem: impl Into<String>) -> Error {
    let other = rustls::OtherError(std::sync::Arc::new(TlsError::new(problem)));
    CertificateError::Other(other).into()
}
