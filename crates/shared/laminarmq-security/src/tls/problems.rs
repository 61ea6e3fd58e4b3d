//! Words for the errors of rustls, whose own texts are the names of its variants.

use super::certificate::utc;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};

pub(super) const VERSION_1: &str = "has X.509 version 1, which `openssl x509 -req` makes if it is given no extensions; \
    issue it again with `-extfile FILE`, where FILE has a line such as `subjectAltName=DNS:HOST`";

const MALFORMED: &str = "is malformed, or has a malformed issuer; check both with `openssl verify -x509_strict`, and issue them again";
const ALGORITHM: &str = "has an unsupported signature or key, such as SHA-1; issue it again with SHA-256, and with RSA of at least \
    2048 bits, ECDSA or Ed25519";

/// A problem that a verifier of this crate has found. It continues "the certificate".
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Worded(pub(super) String);

/// Continues "the certificate".
pub(super) fn describe(problem: &CertificateError) -> String {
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
            ALGORITHM.to_owned()
        }
        CertificateError::Other(other) if other.0.is::<Worded>() => other.to_string(),
        CertificateError::Other(other) => other
            .0
            .downcast_ref()
            .map_or(MALFORMED, describe_chain)
            .to_owned(),
        _ => MALFORMED.to_owned(),
    }
}

fn describe_chain(problem: &webpki::Error) -> &'static str {
    use webpki::Error as E;
    match problem {
        E::CaUsedAsEndEntity => {
            "is marked as an authority, which `openssl req -x509` does by default; issue it again with \
             `basicConstraints=CA:FALSE`, or add the certificate itself to the trusted ones"
        }
        E::EndEntityUsedAsCa => {
            "has an issuer that is not marked as an authority; issue that again with `basicConstraints=CA:TRUE`"
        }
        E::UnsupportedCriticalExtension => {
            "or its issuer has a critical extension that is not supported, such as `certificatePolicies`; \
             issue it again without `critical` for that extension"
        }
        E::NameConstraintViolation => {
            "has a name that the name constraints of its authority exclude, or that cannot be checked against \
             them, which only host names and IP addresses can; issue it again without that name, or from an authority \
             without such constraints"
        }
        E::MalformedDnsIdentifier | E::UnsupportedNameType => {
            "has an invalid subject alternative name; issue it again with valid host names and IP addresses"
        }
        E::MalformedNameConstraint | E::InvalidNetworkMaskConstraint => {
            "has an authority with invalid name constraints; issue the certificate of that authority again"
        }
        E::PathLenConstraintViolated => {
            "has more intermediate authorities than the `pathlen` of one of them allows; issue it from a higher authority"
        }
        E::MaximumPathDepthExceeded
        | E::MaximumPathBuildCallsExceeded
        | E::MaximumSignatureChecksExceeded
        | E::MaximumNameConstraintComparisonsExceeded => {
            "has too many issuers or names to be checked; send only its own chain, with at most six intermediates"
        }
        E::EmptyEkuExtension => {
            "has an empty extended key usage; issue it again with `extendedKeyUsage=serverAuth,clientAuth`"
        }
        E::UnsupportedCertVersion => {
            "has an issuer with X.509 version 1; issue that again with `basicConstraints=CA:TRUE`"
        }
        _ => MALFORMED,
    }
}

/// Continues "rejected the certificate as". `None`: the alert is not about a certificate.
pub(super) fn describe_alert(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => "invalid",
        AlertDescription::UnsupportedCertificate => "unfit for this use",
        AlertDescription::CertificateRevoked => "revoked",
        AlertDescription::CertificateExpired => "expired",
        AlertDescription::UnknownCA => "signed by an unknown authority",
        AlertDescription::DecryptError => "wrongly signed",
        AlertDescription::AccessDenied => "not permitted",
        _ => return None,
    })
}

/// For an error that is not about a certificate. It continues "the client" or "the server".
pub(super) fn describe_failure(error: &Error) -> String {
    let text = match error {
        Error::AlertReceived(alert) => {
            return format!("ended TLS with alert {}; see its log", u8::from(*alert));
        }
        Error::PeerIncompatible(_) => {
            "has no TLS version or cipher in common with this program; it needs TLS 1.3, or 1.2 with ECDHE and GCM"
        }
        Error::NoCertificatesPresented => "sent no certificate; give it one",
        Error::DecryptError => {
            "sent data that cannot be decrypted; check that it trusts this program, and the proxies between them"
        }
        _ => {
            "violated the TLS protocol; check its TLS library, the type of its key, and the proxies on the way"
        }
    };
    text.to_owned()
}
