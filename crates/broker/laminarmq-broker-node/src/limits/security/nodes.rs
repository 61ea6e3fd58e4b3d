//! Limits of the keys of nodes, and of join tokens.

use std::time::Duration;

/// Interval between the attempts of a node to register its key.
pub(crate) const KEY_RETRY_WAIT: Duration = Duration::from_millis(200);

/// A pass that is rejected for this time is wrong. A new token reaches all nodes sooner.
pub(crate) const PASS_REJECTED_WAIT: Duration = Duration::from_millis(900);

/// A node that is connected to no other one asks for the keys at this interval, if it has a pass.
pub(crate) const KEY_SEARCH_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum size of the file with the keys of the cluster.
pub(crate) const KEY_FILE_BYTES_MAX: u64 = 1 << 20;
