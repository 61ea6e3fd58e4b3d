//! Describes a certificate that the operator has supplied, and that expires soon or has expired.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiringCertificate {
    pub subject: String,
    pub role: CertificateRole,
    /// The end of its validity, as text in UTC.
    pub end: String,
    /// By the clock of the node.
    pub has_expired: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CertificateRole {
    /// The certificate of the node, or one of its issuers.
    Server,
    /// It is trusted for the logins of clients. One that has expired beside a valid one may be left over from a rotation.
    ClientAuthority { is_any_valid: bool },
}

impl ExpiringCertificate {
    pub(super) fn is_problem(&self) -> bool {
        self.has_expired && self.role != CertificateRole::ClientAuthority { is_any_valid: true }
    }

    /// Returns the summary and the next step.
    pub(super) fn texts(&self, node: i32) -> (String, &'static str) {
        let (flag, step) = match self.role {
            CertificateRole::Server => (
                "--tls-cert",
                "renew it, and replace the files of --tls-cert and --tls-key, which needs no restart; clients reject an expired certificate",
            ),
            CertificateRole::ClientAuthority { .. } => (
                "--tls-client-ca",
                "replace or remove it there, which needs no restart, and renew the certificates of its clients",
            ),
        };
        let Self { subject, end, .. } = self;
        let verb = if self.has_expired {
            "expired"
        } else {
            "expires"
        };
        let summary =
            format!("the certificate {subject:?} in {flag} of node {node} {verb} at {end}");
        (summary, step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Findings;

    #[test]
    fn an_expired_certificate_fails_health_unless_a_valid_authority_remains() {
        let authority = |is_any_valid| CertificateRole::ClientAuthority { is_any_valid };
        for (role, has_expired, is_healthy) in [
            (CertificateRole::Server, false, true),
            (CertificateRole::Server, true, false),
            (authority(true), true, true),
            (authority(false), true, false),
        ] {
            let certificate = ExpiringCertificate {
                subject: "CN=a".to_owned(),
                role,
                end: String::new(),
                has_expired,
            };
            let found = Findings {
                certificates: vec![(1, certificate)],
                ..Findings::default()
            };
            assert_eq!(found.is_healthy(), is_healthy, "{found:?}");
            assert_eq!(found.reminders().len(), usize::from(is_healthy));
        }
    }
}
