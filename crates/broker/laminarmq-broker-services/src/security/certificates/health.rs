//! Reports the supplied certificates that expire soon or have expired. A node renews those of the cluster's own authority itself.

use crate::NodeContext;
use crate::security::limits::certificates::{EXPIRY_REMINDER_SECONDS, REPORTED_MAX};
use laminarmq_broker_node::config::Certificates;
use laminarmq_control::health::{Finding, Kind};
use laminarmq_security::tls::{Certificate, utc};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The certificate of the node, or one of its issuers.
    Server,
    /// It is trusted for the logins of clients. One that has expired beside a valid one may be left over from a rotation.
    ClientAuthority { is_any_valid: bool },
}

impl Role {
    fn is_problem(self, has_expired: bool) -> bool {
        has_expired && self != Self::ClientAuthority { is_any_valid: true }
    }
}

/// It describes the certificates that are in use, which differ from the files while those are invalid.
pub(crate) fn findings(node: &NodeContext) -> Vec<Finding> {
    let tls = &node.security.tls;
    let now = tls.now();
    let mut found = Vec::new();
    if let Some(Certificates::Files { .. }) = node.config.security.certificates
        && let Some(identity) = tls.identity()
    {
        found.extend(earliest(
            node.node_id,
            identity.certificates(),
            Role::Server,
            now,
        ));
    }
    if let Some(clients) = tls.clients() {
        let trusted = clients.certificates();
        let is_any_valid = trusted.iter().any(|authority| now <= authority.not_after);
        let role = Role::ClientAuthority { is_any_valid };
        found.extend(earliest(node.node_id, trusted.iter(), role, now));
    }
    found
}

/// Those that have yet to expire come first, so that old ones in a bundle do not hide them.
fn earliest<'a>(
    node: i32,
    certificates: impl Iterator<Item = &'a Certificate>,
    role: Role,
    now: i64,
) -> Vec<Finding> {
    let mut due: Vec<_> = certificates
        .filter(|certificate| certificate.not_after - now <= EXPIRY_REMINDER_SECONDS)
        .collect();
    due.sort_by_key(|certificate| (now > certificate.not_after, certificate.not_after));
    due.truncate(REPORTED_MAX);
    let (flag, step) = match role {
        Role::Server => (
            "--tls-cert",
            "renew it, and replace the files of --tls-cert and --tls-key, which needs no restart; clients reject an expired certificate",
        ),
        Role::ClientAuthority { .. } => (
            "--tls-client-ca",
            "replace or remove it there, which needs no restart, and renew the certificates of its clients",
        ),
    };
    let describe = |certificate: &Certificate| {
        let has_expired = now > certificate.not_after;
        let verb = if has_expired { "expired" } else { "expires" };
        let summary = format!(
            "the certificate {:?} in {flag} of node {node} {verb} at {}",
            certificate.subject,
            utc(certificate.not_after)
        );
        Finding::new(Kind::Certificate, summary, step).problem_if(role.is_problem(has_expired))
    };
    due.into_iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expired_certificate_fails_health_unless_a_valid_authority_remains() {
        let authority = |is_any_valid| Role::ClientAuthority { is_any_valid };
        assert!(!Role::Server.is_problem(false));
        assert!(Role::Server.is_problem(true));
        assert!(!authority(true).is_problem(true));
        assert!(authority(false).is_problem(true));
    }
}
