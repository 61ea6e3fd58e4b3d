//! Reports the supplied certificates that expire soon or have expired. A node renews those of the cluster's own authority itself.

use crate::NodeContext;
use crate::security::limits::certificates::{EXPIRY_REMINDER_SECONDS, REPORTED_MAX};
use laminarmq_broker_node::config::Certificates;
use laminarmq_control::health::{CertificateRole, ExpiringCertificate};
use laminarmq_security::tls::{Certificate, utc};

/// It describes the certificates that are in use, which differ from the files while those are invalid.
pub(crate) fn expiring(node: &NodeContext) -> Vec<ExpiringCertificate> {
    let tls = &node.security.tls;
    let now = tls.now();
    let mut found = Vec::new();
    if let Some(Certificates::Files { .. }) = node.config.security.certificates
        && let Some(identity) = tls.identity()
    {
        found.extend(earliest(
            identity.certificates(),
            CertificateRole::Server,
            now,
        ));
    }
    if let Some(clients) = tls.clients() {
        let trusted = clients.certificates();
        let is_any_valid = trusted.iter().any(|authority| now <= authority.not_after);
        let role = CertificateRole::ClientAuthority { is_any_valid };
        found.extend(earliest(trusted.iter(), role, now));
    }
    found
}

/// Those that have yet to expire come first, so that old ones in a bundle do not hide them.
fn earliest<'a>(
    certificates: impl Iterator<Item = &'a Certificate>,
    role: CertificateRole,
    now: i64,
) -> Vec<ExpiringCertificate> {
    let mut due: Vec<_> = certificates
        .filter(|certificate| certificate.not_after - now <= EXPIRY_REMINDER_SECONDS)
        .collect();
    due.sort_by_key(|certificate| (now > certificate.not_after, certificate.not_after));
    due.truncate(REPORTED_MAX);
    let describe = |certificate: &Certificate| ExpiringCertificate {
        subject: certificate.subject.clone(),
        role,
        end: utc(certificate.not_after),
        has_expired: now > certificate.not_after,
    };
    due.into_iter().map(describe).collect()
}
