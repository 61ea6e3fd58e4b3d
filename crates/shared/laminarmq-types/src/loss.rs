//! The ways in which a partition can lose acknowledged records.

use serde::{Deserialize, Serialize};

/// What a partition has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Loss {
    /// Its directory is missing, or is that of another partition.
    Directory,
    /// It has several replicas and continues, but a majority of them has lost files at the same time.
    Majority,
    /// It has continued, and its tier has dropped the records whose offsets new ones have taken.
    Tier,
    /// The end of its log may be missing, because a segment or the journal is.
    #[serde(other)]
    End,
}
