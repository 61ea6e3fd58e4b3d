//! The config of a topic whose restore is unfinished.
//!
//! It is not in the table, and clients can neither see nor set it: it would give them the records of any topic in the backup.

use std::fmt;

pub const RESTORE_SOURCE: &str = "restore.source";

/// What the leaders of a topic copy into it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSource {
    pub history: u64,
    pub point: u64,
    /// Its name in the point.
    pub topic: String,
    /// Whether consumer groups get their offsets.
    pub with_groups: bool,
}

impl RestoreSource {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '/');
        Some(Self {
            history: u64::from_str_radix(parts.next()?, 16).ok()?,
            point: parts.next()?.parse().ok()?,
            topic: parts.next()?.to_owned(),
            with_groups: parts.next() == Some("groups"),
        })
    }
}

impl fmt::Display for RestoreSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let groups = if self.with_groups { "/groups" } else { "" };
        write!(
            f,
            "{:016x}/{}/{}{groups}",
            self.history, self.point, self.topic
        )
    }
}
