//! AlterUserScramCredentials: sets and deletes the SCRAM credentials of users.

use crate::schema::schema;
use crate::{ErrorCode, SecretBytes};

schema! {
    /// Requests changes of credentials.
    AlterUserScramCredentialsRequest {
        /// The credentials to delete.
        deletions: Vec<ScramCredentialDeletion>, in 0..;
        /// The credentials to add or replace.
        upsertions: Vec<ScramCredentialUpsertion>, in 0..;
    }

    /// A credential to delete.
    ScramCredentialDeletion {
        /// Name of the user.
        name: String, in 0..;
        /// Number of the mechanism: 1 = SCRAM-SHA-256, 2 = SCRAM-SHA-512.
        mechanism: i8, in 0..;
    }

    /// A credential to add or replace.
    ScramCredentialUpsertion {
        /// Name of the user.
        name: String, in 0..;
        /// Number of the mechanism: 1 = SCRAM-SHA-256, 2 = SCRAM-SHA-512.
        mechanism: i8, in 0..;
        /// Number of iterations.
        iterations: i32, in 0..;
        /// Random bytes that the client has chosen.
        salt: SecretBytes, in 0..;
        /// The `SaltedPassword` of RFC 5802, which is enough to log in.
        salted_password: SecretBytes, in 0..;
    }

    /// The results.
    AlterUserScramCredentialsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// One result per user.
        results: Vec<AlterUserScramCredentialsResult>, in 0..;
    }

    /// The result for one user.
    AlterUserScramCredentialsResult {
        /// Name of the user.
        user: String, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
    }
}
