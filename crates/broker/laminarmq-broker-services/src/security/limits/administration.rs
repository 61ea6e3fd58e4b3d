//! Limits of requests about users and ACLs.

use laminarmq_metadata::USER_BYTES_MAX;
use laminarmq_types::limits::{COMMAND_BYTES_MAX, GROUP_ID_BYTES_MAX};
use std::time::Duration;

/// Maximum number of ACLs, filters, users or credentials in one request, as in Kafka.
pub(crate) const ADMIN_ENTRIES_MAX: usize = 10_000;

/// How long a change may take. These requests have no timeout of their own, and clients time out after 30 seconds.
pub(crate) const ADMIN_CHANGE_WAIT_MAX: Duration = Duration::from_secs(20);

/// Pause before a node asks the others again whether their settings have a user.
pub(crate) const REMOVED_USERS_RETRY_WAIT: Duration = Duration::from_secs(2);

/// Maximum length of the name of a resource in an ACL, and of a user, which may be the subject of a certificate.
pub(crate) const ACL_NAME_BYTES_MAX: usize = 1024;
const _: () = assert!(GROUP_ID_BYTES_MAX <= ACL_NAME_BYTES_MAX);

/// Number of comparisons of a filter with an ACL after which a deletion is rejected. They take a fraction of a second.
pub(crate) const ACL_COMPARISONS_MAX: usize = 10_000_000;

/// Size of the entries of one command. The rest is for its header.
pub(crate) const ADMIN_COMMAND_BYTES: usize = COMMAND_BYTES_MAX - 64;
const _: () = assert!(USER_BYTES_MAX < ADMIN_COMMAND_BYTES);
const _: () = assert!(4 * ACL_NAME_BYTES_MAX < ADMIN_COMMAND_BYTES);

/// Maximum number of stored denials that are reported as never matching, in the log and to a command.
pub(crate) const FLAWED_DENIALS_SHOWN_MAX: usize = 100;
