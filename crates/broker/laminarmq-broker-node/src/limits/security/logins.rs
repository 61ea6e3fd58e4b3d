//! Limits of logins, and of connections that have not logged in.

use std::time::Duration;

/// Maximum size of a frame of a login. The tokens of large providers have up to 16 KiB.
pub const LOGIN_FRAME_BYTES_MAX: u32 = 32 << 10;

/// Time from accepting a connection to the end of its TLS handshake and its login.
pub const LOGIN_WAIT_MAX: Duration = Duration::from_secs(20);

/// Memory of a connection that has not logged in: a TLS handshake message of 64 KiB, or a frame and a copy of its token.
pub(crate) const PENDING_LOGIN_MEMORY_BYTES: u64 = 96 << 10;

/// Maximum number of such connections.
pub(crate) const PENDING_LOGINS_MAX: usize = 1024;

/// They get at most one in this many of the file descriptors for connections and partitions.
pub(crate) const PENDING_LOGIN_DESCRIPTORS_PART: usize = 8;

/// What TLS adds to the memory of an idle connection: keys, and the buffer of a record.
pub(crate) const TLS_MEMORY_BYTES: u64 = 32 << 10;

/// Time for which a new connection keeps its seat without sending anything, while others wait for one.
pub(crate) const SILENT_GRACE: Duration = Duration::from_millis(20);

/// The same for each step of a TLS handshake or a login.
pub(crate) const STEP_GRACE: Duration = Duration::from_millis(250);

/// Maximum number of steps that get this time. TLS, two ApiVersions requests and SCRAM have seven.
pub(crate) const LOGIN_STEPS_MAX: u32 = 10;

/// Maximum time that a login waits for the verification of its password, or for new keys of the OAuth provider.
pub const VERIFICATION_WAIT_MAX: Duration = Duration::from_secs(8);
const _: () = assert!(VERIFICATION_WAIT_MAX.as_secs() < LOGIN_WAIT_MAX.as_secs());

/// Maximum number of threads that derive keys from passwords.
pub const PASSWORD_JOBS_MAX: usize = 2;

/// Maximum number of verified passwords that are remembered.
pub const VERIFIED_PASSWORDS_MAX: usize = 4096;

/// Time for which they are remembered.
pub const VERIFIED_PASSWORD_LIFETIME: Duration = Duration::from_secs(60);

/// Time from a wrong password or token to its rejection, as in Kafka. It hides how long the verification took.
pub const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// The same for an address that has exceeded its failed logins per minute.
pub const REPEATED_FAILURE_DELAY: Duration = Duration::from_secs(2);

/// Maximum number of addresses whose failed logins are counted. With more, all others count as beyond their limit.
pub const FAILING_ADDRESSES_MAX: usize = 4096;

/// Maximum number of log lines per minute about failed logins, and about other connections that end before a login.
pub const LOGIN_LOG_LINES_MAX: u32 = 20;

/// Time for which the connection of a deleted user still gets the responses to its earlier requests.
pub const DELETED_USER_DRAIN: Duration = Duration::from_millis(250);

/// Maximum length in bytes of a user from a certificate or a token.
pub const EXTERNAL_USER_BYTES_MAX: usize = 1024;

/// Interval at which the keys of the OAuth provider are downloaded.
pub const KEYS_DOWNLOAD_INTERVAL: Duration = Duration::from_secs(300);

/// Interval at which they are read from a file, or after a failure.
pub const KEYS_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Minimum time between two reads, however many tokens have unknown keys.
pub const KEYS_PAUSE_MIN: Duration = Duration::from_secs(2);

/// How long a rejected client has to read the alert and close its connection.
pub(crate) const ALERT_WAIT_MAX: Duration = Duration::from_secs(1);

/// What a rejected client may still send: the rest of its handshake, and its first request.
pub(crate) const ALERT_DRAIN_BYTES_MAX: u64 = 64 << 10;
