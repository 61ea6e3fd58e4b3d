//! The object of a restore point: a head, and a body with the whole catalog or its changes.
//!
//! A *chain* is a full point and the consecutive ones that build on it.

use super::document;
use super::names::ObjectId;
use crate::limits::DELETED_TOPICS_MAX;
use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// From 1 on.
    pub number: u64,
    /// A complete point has everything that was committed before this time, in milliseconds since 1970.
    pub time_ms: i64,
    /// About the size of a restore of all logs.
    pub bytes: u64,
    pub incomplete_logs: usize,
    /// Some or all of those that the previous point has and this one has not. Another topic may have the name now.
    pub deleted_topics: Vec<String>,
}

/// In milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    pub from_ms: i64,
    pub to_ms: i64,
}

/// The default stands for the time before the first point.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Random. Two clusters that write the same number have different ones.
    pub(crate) id: u64,
    pub(crate) parent: u64,
    pub(crate) cluster_id: String,
    pub(crate) summary: Summary,
    /// The points before it in its chain.
    pub(crate) earlier: Vec<Summary>,
    pub(crate) last_complete_ms: Option<i64>,
    /// The last period in which records were deleted that no point has.
    pub(crate) unprotected: Option<Period>,
    /// They have the body if that is large.
    pub(crate) pages: Vec<ObjectId>,
    /// Whether the version that wrote it marks the points that follow deleted ones. Version 0.2.0 ignores this field.
    #[serde(default)]
    pub(crate) marks_gaps: bool,
}

impl Summary {
    pub fn is_complete(&self) -> bool {
        self.incomplete_logs == 0
    }

    pub(crate) fn may_have_deleted(&self, topic: &str) -> bool {
        self.deleted_topics.len() >= DELETED_TOPICS_MAX
            || self.deleted_topics.iter().any(|it| it == topic)
    }
}

impl Head {
    pub(crate) fn chain(&self) -> impl DoubleEndedIterator<Item = &Summary> {
        self.earlier.iter().chain([&self.summary])
    }

    pub(crate) fn chain_start(&self) -> &Summary {
        self.earlier.first().unwrap_or(&self.summary)
    }

    pub(crate) fn encode(&self, body: &[u8]) -> Vec<u8> {
        let head = document::encode(self);
        let length = u32::try_from(head.len()).expect("chains are short");
        [&length.to_le_bytes()[..], &head, body].concat()
    }

    /// Also returns the body.
    pub(crate) fn decode(mut bytes: Bytes, number: u64) -> Option<(Self, Bytes)> {
        let length = bytes.try_get_u32_le().ok()? as usize;
        let head: Self = document::decode(bytes.get(..length)?)?;
        let first = number.checked_sub(head.earlier.len() as u64)?;
        let is_consecutive = head.chain().map(|it| it.number).eq(first..=number);
        is_consecutive.then(|| (head, bytes.split_off(length)))
    }
}
