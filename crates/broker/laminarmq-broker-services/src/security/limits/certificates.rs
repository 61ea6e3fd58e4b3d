//! Limits of TLS and certificates.

use std::time::Duration;

/// How often files are compared and certificates are checked. A changed file is used once two checks agree.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often the addresses of the machine are listed, and missing keys are asked for after the start.
pub(crate) const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);

/// Of each file that lists the names and addresses of the machine. The table of routes can be much larger.
pub(crate) const HOST_FILE_BYTES_MAX: u64 = 4 << 20;

/// Keeps a certificate well below the 32 KiB that Java accepts.
pub(crate) const MACHINE_HOSTS_MAX: usize = 256;

pub(crate) const DAY_SECONDS: i64 = 86_400;

/// For clients whose clocks are behind, and for a node whose clock is ahead by a time zone.
pub(crate) const BACKDATED_SECONDS: i64 = 86_400;

pub(crate) const AUTHORITY_LIFETIME_SECONDS: i64 = 3653 * DAY_SECONDS;

/// Every client has to be changed, so the warnings start early.
pub(crate) const AUTHORITY_WARNING_SECONDS: i64 = 365 * DAY_SECONDS;

/// At most a fifth of a certificate's life: tools usually renew when a third is left.
pub(crate) const EXPIRY_WARNING_SECONDS: i64 = 21 * DAY_SECONDS;

/// Health has a reminder for this long before a supplied certificate expires.
pub(crate) const EXPIRY_REMINDER_SECONDS: i64 = 14 * DAY_SECONDS;

/// Certificates of one setting in the report of a node. A chain with its root has no more; the authorities of clients may.
pub(crate) const REPORTED_MAX: usize = 11;

/// How long another node has to respond about an authority.
pub(crate) const AUTHORITY_CALL_WAIT_MAX: Duration = Duration::from_secs(3);

/// How long a request waits for the nodes to follow a change of the authorities, and how often it asks them.
pub(crate) const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(4);
pub(crate) const FOLLOW_INTERVAL: Duration = Duration::from_millis(50);

/// How long a starting node without a certificate waits for unreachable nodes that may have the authority's key.
pub(crate) const KEY_WAIT_MAX: Duration = Duration::from_secs(120);
