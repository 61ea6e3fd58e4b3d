//! SaslAuthenticate: one exchange of tokens in an authentication.

use crate::schema::schema;
use crate::{ErrorCode, SecretBytes};

schema! {
    /// A token of the client.
    SaslAuthenticateRequest {
        /// The token, in the format of the mechanism.
        auth_bytes: SecretBytes, in 0..;
    }

    /// A token of the broker.
    SaslAuthenticateResponse {
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// The token, in the format of the mechanism.
        auth_bytes: SecretBytes, in 0..;
        /// Time in milliseconds within which the client must authenticate again; 0 if it need not.
        session_lifetime_ms: i64, ignorable 1..;
    }
}
