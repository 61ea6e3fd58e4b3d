//! The ids that a coordinator gives to members, and the client names that it stores.

use laminarmq_kafka::Uuid;
use laminarmq_metadata::host::Random;
use laminarmq_types::limits::GROUP_CLIENT_ID_BYTES_MAX;

/// Generates a unique member id. Its prefix identifies the client in log messages.
pub(super) fn new_member_id(prefix: &str, random: &mut Random) -> String {
    format!("{}-{}", shorten(prefix), Uuid(random()))
}

/// Truncates a client name to the maximum length, at a character boundary.
pub(crate) fn shorten(name: &str) -> &str {
    let mut end = name.len().min(GROUP_CLIENT_ID_BYTES_MAX);
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    &name[..end]
}
