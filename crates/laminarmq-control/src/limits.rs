//! Limits that a broker and the command line must agree on.

use std::time::Duration;

/// Maximum size of a control request, in bytes.
pub const CONTROL_REQUEST_BYTES_MAX: u32 = 4096;

/// Timeout of a control request.
pub const CONTROL_WAIT_MAX: Duration = Duration::from_secs(30);

/// Minimum of the setting `memory`, in bytes.
pub const MEMORY_MIN: u64 = 128 << 20;

/// Maximum of the setting `memory`, in bytes.
pub const MEMORY_MAX: u64 = 16 << 40;
