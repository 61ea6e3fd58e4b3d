//! Failures of TLS in plain words.

use super::problems::{Worded, describe, describe_alert, describe_failure};
use rustls::{AlertDescription, CertificateError, Error};
use std::io;

/// The start of the flags for connections to brokers.
pub(super) const BROKER_FLAGS: &str = "--tls";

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
    pub(super) fn of_client(error: &io::Error, flag_prefix: &str) -> Self {
        Self::explain(error, flag_prefix).unwrap_or_else(|| {
            Self::transient(format!(
                "the server closed the connection during the TLS handshake ({}); check that this port uses TLS",
                error.kind()
            ))
        })
    }

    /// Also for reads: with TLS 1.3, a client learns only at its first one that the server has rejected its certificate.
    pub(crate) fn explain(error: &io::Error, flag_prefix: &str) -> Option<Self> {
        let identity_flags = format!("{flag_prefix}-cert and {flag_prefix}-key");
        Some(Self::new(match cause(error)? {
            Error::InvalidMessage(_) => {
                "the server does not respond with TLS; check the port, or connect without TLS"
                    .to_owned()
            }
            Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => unknown_server(flag_prefix),
            Error::InvalidCertificate(
                problem @ (CertificateError::Expired | CertificateError::ExpiredContext { .. }),
            ) if flag_prefix == BROKER_FLAGS => format!(
                "the server's certificate {}; a node loads new files of --tls-cert and --tls-key without a restart",
                describe(problem)
            ),
            Error::InvalidCertificate(problem) => {
                format!("the server's certificate {}", describe(problem))
            }
            Error::AlertReceived(AlertDescription::CertificateRequired) => {
                format!("the server requires a client certificate; pass one with {identity_flags}")
            }
            Error::AlertReceived(AlertDescription::CertificateExpired) => {
                "the server rejected the client certificate as expired or not valid yet; \
                 renew it, or check the clocks"
                    .to_owned()
            }
            Error::AlertReceived(alert) => match describe_alert(*alert) {
                Some(why) => format!(
                    "the server rejected the client certificate as {why}; see its log for the reason, and pass \
                     another one with {identity_flags}"
                ),
                None => format!(
                    "the server ended the TLS handshake with alert {}; it may require a client certificate \
                     ({identity_flags}), or lack TLS 1.2 and 1.3; see its log",
                    u8::from(*alert)
                ),
            },
            other => format!("the server {}", describe_failure(other)),
        }))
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
            ) => "the client's certificate is not from an authority in --tls-client-ca; add its authority there, \
                  or let the client send its intermediate certificates".to_owned(),
            Error::InvalidCertificate(problem) => {
                format!("the client's certificate {}", describe(problem))
            }
            Error::AlertReceived(alert) if let Some(why) = describe_alert(*alert) => format!(
                "the client rejected the certificate of this node as {why}; it must trust its authority, and use a host \
                 name that it lists"
            ),
            other => format!("the client {}", describe_failure(other)),
        })
    }
}

/// Explains the error of a read or write on a connection to a broker, if TLS has caused it.
pub fn explain(error: &io::Error) -> Option<TlsError> {
    TlsError::explain(error, BROKER_FLAGS)
}

fn unknown_server(flag_prefix: &str) -> String {
    let place = match flag_prefix {
        BROKER_FLAGS => " (`serve --secure` writes it to security/ca.pem in the data directory)",
        _ => "",
    };
    format!(
        "the server's certificate is not from a trusted authority; pass the certificate of its authority with \
         {flag_prefix}-ca{place}, and check that the server sends its intermediate certificates"
    )
}

fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Returns the error of a verifier. `problem` continues "the certificate".
pub(super) fn rejection(problem: impl Into<String>) -> Error {
    let other = rustls::OtherError(std::sync::Arc::new(Worded(problem.into())));
    CertificateError::Other(other).into()
}
