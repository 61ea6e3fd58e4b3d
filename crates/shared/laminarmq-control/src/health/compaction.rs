//! Describes a replica that cannot be compacted.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCompaction {
    /// As `topic/number`.
    pub partition: String,
    /// The size of the segment for whose copy there is no space. `None`: another error.
    pub copy_bytes: Option<u64>,
}

impl FailedCompaction {
    pub(super) fn lacks_space(&self) -> bool {
        self.copy_bytes.is_some()
    }
}

pub(super) const OTHER_STEP: &str =
    "the log of the node has the error; it tries again at each check";

/// Returns the title of the partitions that lack space, and the next step. `copy_bytes` is the largest of their copies.
pub(super) fn space_texts(node: i32, copy_bytes: u64) -> (String, String) {
    let title = format!(
        "partitions that keep old values and deleted keys, because node {node} has no space to compact them"
    );
    let step = format!(
        "add space, or trim or delete other topics, until a copy of a segment of {} MiB fits; a lower segment.bytes makes later \
         copies smaller",
        copy_bytes.div_ceil(1 << 20)
    );
    (title, step)
}
