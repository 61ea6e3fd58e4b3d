//! The settings of a client.

use std::time::Duration;

use crate::{Isolation, Security};

/// Timeouts, isolation level and security of a client.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// For connecting, including the first response.
    pub connect_timeout: Duration,
    /// For a response that a broker can return immediately.
    pub query_timeout: Duration,
    /// For a request that makes a broker write or wait.
    pub request_timeout: Duration,
    /// For the election of a leader or coordinator, if the caller can continue without it: longer than an
    /// election.
    pub election_timeout: Duration,
    /// For one operation with all its retries.
    pub delivery_timeout: Duration,
    /// For fetches and end offsets.
    pub isolation: Isolation,
    pub security: Security,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(5),
            query_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(30),
            election_timeout: Duration::from_secs(4),
            delivery_timeout: Duration::from_secs(30),
            isolation: Isolation::default(),
            security: Security::default(),
        }
    }
}
