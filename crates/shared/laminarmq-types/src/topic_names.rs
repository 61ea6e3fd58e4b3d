//! Topic names: 1 to 249 of the characters `a-z A-Z 0-9 . _ -`, but not `.` or `..`.
//!
//! A valid name is safe as the first part of a directory name.

use crate::limits::TOPIC_NAME_BYTES_MAX;

/// Topic name of the metadata group's partition directory.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// The topic that stores consumer groups and their offsets.
pub const GROUPS_TOPIC: &str = "__consumer_offsets";

/// The topic with the state of transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The log of the schema registry. Unlike those above, it has record batches.
pub const SCHEMAS_TOPIC: &str = "__laminarmq_schemas";

/// The ACLs and quotas that `laminarmq mirror` has created. A user who changes it can make the mirror remove others.
pub const GRANTS_TOPIC: &str = "_laminarmq_mirrored_grants";

/// Why a topic name is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("the topic name is empty")]
    Empty,
    #[error("a topic name cannot be \".\" or \"..\"")]
    Dots,
    #[error("the topic name has {0} bytes, at most {TOPIC_NAME_BYTES_MAX} are allowed")]
    TooLong(usize),
    #[error(
        "invalid character {0:?} in a topic name: only letters, digits, '.', '_' and '-' are allowed"
    )]
    Character(char),
    #[error("the topic name is reserved for the broker")]
    Reserved,
}

/// Topics in which the broker stores its own records.
const INTERNAL: [&str; 4] = [
    METADATA_TOPIC,
    GROUPS_TOPIC,
    TRANSACTIONS_TOPIC,
    SCHEMAS_TOPIC,
];

/// Whether the topic is internal: clients can describe it, but not change or delete it.
pub fn is_internal(name: &str) -> bool {
    INTERNAL.contains(&name)
}

/// Validates the name of a new topic.
pub fn check_name(name: &str) -> Result<(), NameError> {
    let allowed = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    match name {
        "" => Err(NameError::Empty),
        "." | ".." => Err(NameError::Dots),
        METADATA_TOPIC => Err(NameError::Reserved),
        _ if name.len() > TOPIC_NAME_BYTES_MAX => Err(NameError::TooLong(name.len())),
        _ => match name.chars().find(|c| !allowed(c)) {
            Some(c) => Err(NameError::Character(c)),
            None => Ok(()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_names_follow_kafka_rules() {
        for name in ["a", "A.b_c-9", "...", "-", "_", &"x".repeat(249)] {
            assert_eq!(check_name(name), Ok(()), "{name}");
        }
        assert_eq!(check_name(""), Err(NameError::Empty));
        assert_eq!(check_name("."), Err(NameError::Dots));
        assert_eq!(check_name(".."), Err(NameError::Dots));
        assert_eq!(check_name(&"x".repeat(250)), Err(NameError::TooLong(250)));
        assert_eq!(check_name(METADATA_TOPIC), Err(NameError::Reserved));
        for (name, c) in [
            ("a/b", '/'),
            ("a b", ' '),
            ("ä", 'ä'),
            ("a\0", '\0'),
            ("a:b", ':'),
        ] {
            assert_eq!(check_name(name), Err(NameError::Character(c)));
        }
    }
}
