//! Users, ACLs and quotas. The connection handles logins itself, so the SASL requests that arrive here are misplaced.

pub(super) mod acls;
pub(super) mod client_quotas;
pub(super) mod delegation_tokens;
pub(super) mod scram_credentials;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};

/// Clients that are configured for SASL report this error; without a response they would wait and retry.
pub(super) fn misplaced_handshake() -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        mechanisms: Vec::new(),
    }
}

pub(super) fn misplaced_token() -> SaslAuthenticateResponse {
    let why = "no login is in progress: it has ended, or this listener has no SASL";
    SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE,
        error_message: Some(why.to_owned()),
        ..SaslAuthenticateResponse::default()
    }
}
