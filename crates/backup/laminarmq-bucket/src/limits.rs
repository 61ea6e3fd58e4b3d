//! The limits of stores and keys.

use std::time::Duration;

/// Maximum length of a location in bytes. S3 allows 1024 for a whole path.
pub(crate) const LOCATION_BYTES_MAX: usize = 900;

/// A key is used as it is, without the slow hashing that a password would need.
pub(crate) const KEY_CHARACTERS_MIN: usize = 32;

/// Maximum time of a request with its body. An object of 16 MiB needs 35 kbit/s, and the largest of a tier 150.
pub(crate) const REQUEST_TIME_MAX: Duration = Duration::from_hours(1);

/// A request fails if nothing moves for the first of these times that is [`SILENCE_FACTOR`] times as long as recent requests.
pub(crate) const SILENCE_STEPS: [Duration; 3] = [
    Duration::from_secs(4),
    Duration::from_secs(10),
    Duration::from_secs(30),
];
pub(crate) const SILENCE_FACTOR: u32 = 3;

/// The longest such time. After its last write, megabytes may still be in the buffers of a slow link.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(120);

/// The same for a request that sends little.
pub(crate) const SMALL_REQUEST_SILENCE_MAX: Duration = Duration::from_secs(30);

/// Maximum size in bytes of the body of such a request.
pub(crate) const SMALL_REQUEST_BYTES_MAX: usize = 64 << 10;

/// Retries within one attempt of a request, and the time after which none begins.
pub(crate) const RETRIES_MAX: usize = 4;
pub(crate) const RETRY_TIME_MAX: Duration = Duration::from_secs(10);

/// A download that was cut off continues without a limit on its attempts, as long as each brings at least this many bytes.
pub(crate) const DOWNLOAD_PROGRESS_BYTES_MIN: usize = 16 << 10;

/// Maximum number of requests in progress. Each has a thread and a file descriptor.
pub(crate) const REQUESTS_MAX: usize = 16;

/// Number of names that a list reads ahead.
pub(crate) const LISTED_NAMES_MAX: usize = 1000;

/// Maximum length in characters of what an error repeats from a store.
pub(crate) const REASON_CHARACTERS_MAX: usize = 300;

/// Size in bytes of one write and sync to the disk of a broker.
pub(crate) const STEP_BYTES: usize = 512 << 10;

/// Maximum time of a request to the issuer of credentials.
pub(crate) const ISSUER_TIME_MAX: Duration = Duration::from_secs(10);

/// Maximum size in bytes of its response. Credentials have a few KiB.
pub(crate) const ISSUER_RESPONSE_BYTES_MAX: u64 = 256 << 10;

/// The pause before a request to an issuer that has failed. Callers repeat their requests at once.
pub(crate) const ISSUER_RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The least time between attempts to renew credentials that are still valid.
pub(crate) const RENEWAL_PAUSE: Duration = Duration::from_secs(30);

/// No request begins with credentials that expire within this time, because its retries have the same signature.
pub(crate) const CREDENTIALS_MARGIN: Duration = RETRY_TIME_MAX;

/// The lifetime of credentials whose issuer names none. It is the shortest that STS grants.
pub(crate) const CREDENTIALS_LIFETIME_DEFAULT: Duration = Duration::from_mins(15);
