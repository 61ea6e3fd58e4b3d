//! Reports the disk space that a deletion returns.

use std::collections::BTreeMap;

use laminarmq_control::usage::FreedSpace;
use laminarmq_text::output::{self, Harmless, human};
use serde_json::{Value, json};

/// Smaller amounts are not worth a line.
const REPORTED_BYTES_MIN: u64 = 1 << 20;

/// The sums over the nodes that respond, by topic.
pub(super) struct FreedByTopic(pub(super) BTreeMap<String, FreedSpace>);

impl FreedByTopic {
    /// Null if it is unknown.
    pub(super) fn json(&self, topic: &str) -> Value {
        json!(self.0.get(topic))
    }

    /// Writes to stderr, so that the output of the command is the same with every broker.
    pub(super) fn report(&self, topic: &str, is_dry_run: bool) {
        let (frees, stay) = if is_dry_run {
            ("would free", "would stay")
        } else {
            ("frees", "stay")
        };
        let space = self.0.get(topic).copied().unwrap_or_default();
        let amount = |bytes: u64| (bytes >= REPORTED_BYTES_MIN).then(|| human::bytes(bytes));
        if let Some(bytes) = amount(space.freed_bytes) {
            output::note(format_args!("this {frees} {bytes} on the disks"));
        }
        if space.remote_records > 0 {
            output::note(format_args!(
                "the space of {} in tiered storage returns when the restore points from before the deletion have expired",
                human::plural(space.remote_records, "record")
            ));
        }
        if let Some(bytes) = amount(space.shared_bytes) {
            output::note(format_args!(
                "{bytes} {stay} on the disks until more records of their segments are deleted"
            ));
        }
        if let Some(bytes) = amount(space.held_bytes) {
            output::warn(
                Harmless::Found,
                format_args!(
                    "{bytes} of `{topic}` {stay} on the disks, because a hard link or another program holds the files; remove the link, or end that program"
                ),
            );
        }
        if let Some(bytes) = amount(space.unstable_bytes) {
            output::warn(
                Harmless::Found,
                format_args!(
                    "{bytes} of `{topic}` {stay} on the disks until an open transaction has ended; see `laminarmq transaction list`"
                ),
            );
        }
        if let Some(bytes) = amount(space.waiting_bytes) {
            output::warn(
                Harmless::Found,
                format_args!(
                    "{bytes} of `{topic}` {stay} on the disks, because there is no room to copy the rest of their segments; trim more, or free other space"
                ),
            );
        }
    }
}
