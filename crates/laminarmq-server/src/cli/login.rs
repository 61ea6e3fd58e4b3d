//! How a command secures its connections and logs in.

use std::path::PathBuf;

use laminarmq_broker::SecurityProtocol;
use laminarmq_client::Client;

/// How a client reaches its brokers, whichever source has said so.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Effective {
    pub(super) protocol: SecurityProtocol,
    /// An absolute path. `None`: no TLS, the authorities of the system, or some that are not in a file of their own.
    pub(super) ca_file: Option<PathBuf>,
    /// The user of a login with a password.
    pub(super) user: Option<String>,
}

pub(super) fn effective(_client: &Client) -> Effective {
    Effective::default()
}
