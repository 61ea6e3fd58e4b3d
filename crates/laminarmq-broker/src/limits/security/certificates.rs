//! Limits of TLS and certificates.

use std::time::Duration;

/// How long a rejected client has to read the alert and close its connection.
pub(crate) const ALERT_WAIT_MAX: Duration = Duration::from_secs(1);

/// What a rejected client may still send: the rest of its handshake, and its first request.
pub(crate) const ALERT_DRAIN_BYTES_MAX: u64 = 64 << 10;
