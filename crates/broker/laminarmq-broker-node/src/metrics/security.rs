//! Metrics of logins, authorization, quotas and certificates.

use super::{counter, counters, gauge};
use prometheus::{IntCounter, IntCounterVec, IntGauge, Registry};

#[derive(Debug)]
pub struct SecurityMetrics {
    logins: IntCounterVec,
    pub pending_logins: IntGauge,
    pub denials: IntCounter,
    pub throttled_responses: IntCounter,
    pub audit_lines_dropped: IntCounter,
    /// In seconds since the epoch.
    pub certificate_expiry: IntGauge,
}

impl SecurityMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let logins = counters(
            registry,
            "laminarmq_logins_total",
            "Logins of clients, by their result.",
            &["result"],
        );
        for result in ["ok", "failed"] {
            logins.with_label_values(&[result]).reset();
        }
        Self {
            logins,
            pending_logins: gauge(
                registry,
                "laminarmq_pending_logins",
                "Connections that have not finished their TLS handshake or their login.",
            ),
            denials: counter(
                registry,
                "laminarmq_authorization_denials_total",
                "Operations that the ACLs do not allow, also if they are not enforced.",
            ),
            throttled_responses: counter(
                registry,
                "laminarmq_throttled_responses_total",
                "Responses with a throttle time, because a client exceeds its quota.",
            ),
            audit_lines_dropped: counter(
                registry,
                "laminarmq_audit_lines_dropped_total",
                "Events that are missing in the audit log.",
            ),
            certificate_expiry: gauge(
                registry,
                "laminarmq_certificate_expiry_timestamp_seconds",
                "When the certificate for clients expires; 0 without TLS.",
            ),
        }
    }

    pub fn logged_in(&self) {
        self.logins.with_label_values(&["ok"]).inc();
    }

    pub fn login_failed(&self) {
        self.logins.with_label_values(&["failed"]).inc();
    }
}
