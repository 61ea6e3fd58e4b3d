//! Compares passwords with the stored ones, without a login and without sending them. The requests need Alter on the cluster.

use serde::{Deserialize, Serialize};

/// Maximum number of users in a request.
pub const USERS_MAX: usize = 16;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PasswordRequest {
    /// Returns a [`Salt`] for each credential of these users.
    Salts(Vec<String>),
    /// Returns for each candidate whether it is the present credential.
    Compare(Vec<Candidate>),
}

/// How a credential was derived from its password. Each login reveals the same.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Salt {
    pub user: String,
    /// Kafka's number.
    pub mechanism: i8,
    pub iterations: u32,
    pub salt: Vec<u8>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Candidate {
    pub user: String,
    pub mechanism: i8,
    /// The `StoredKey` of SCRAM, with which nobody can log in.
    pub stored_key: Vec<u8>,
}
