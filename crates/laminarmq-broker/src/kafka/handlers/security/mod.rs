//! Authentication, authorization and quotas. The broker has none of them yet, and responds like a Kafka broker on which
//! they are not configured.

pub(super) mod acls;
pub(super) mod client_quotas;
pub(super) mod delegation_tokens;
pub(super) mod scram_credentials;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::SaslHandshakeResponse;

/// Clients that are configured for SASL report this error; without a response they would wait and retry.
pub(super) fn no_sasl() -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        mechanisms: Vec::new(),
    }
}
