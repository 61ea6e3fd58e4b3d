//! Limits of the HTTP port.

use std::time::Duration;

/// Maximum number of concurrent connections to the HTTP port.
pub const HTTP_CONNECTIONS_MAX: usize = 64;

/// Maximum number of headers in an HTTP request.
pub const HTTP_HEADERS_MAX: usize = 64;

/// Maximum size of the head of an HTTP request, and of the write buffer for its response, in bytes.
pub const HTTP_BUFFER_BYTES: usize = 16 << 10;

/// Idle timeout of an HTTP connection, and timeout for reading the head of a request.
pub const HTTP_IDLE_MAX: Duration = Duration::from_secs(30);

/// Age at which an HTTP connection accepts no further requests.
pub const HTTP_CONNECTION_LIFE_MAX: Duration = Duration::from_secs(60);

/// Time after which it is then closed, even if a response is incomplete.
pub const HTTP_FINISH_MAX: Duration = Duration::from_secs(10);

/// Maximum number of metrics pages in memory. A page for 30 000 partitions has about 25 MB.
pub const PAGES_MAX: usize = 2;

/// Maximum time that a scrape waits for the metrics of consumer groups. Then the page is sent without them.
pub const GROUP_METRICS_WAIT_MAX: Duration = Duration::from_secs(2);

/// Maximum time that a scrape waits for other scrapes.
pub const PAGE_WAIT_MAX: Duration = Duration::from_secs(5);

/// Maximum time from the accept of a connection to a port with TLS until its first byte and its handshake are complete.
pub const HTTP_HANDSHAKE_WAIT_MAX: Duration = Duration::from_secs(10);

/// Maximum time that a request waits for the verification of its credentials.
pub const HTTP_LOGIN_WAIT_MAX: Duration = Duration::from_secs(20);
