//! Trims partitions whose leaders do not know their ends. A new leader learns that with its first commit, which full disks can prevent.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_client::{Client, clock};
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use crate::gaps::is_leader_blocked;
use crate::offset_position::Position;

/// The time in which a leader deletes the records without a commit, and its followers catch up.
const WAIT_MAX: Duration = Duration::from_secs(40);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Another trim would not help: the leader has inherited batches that may be acknowledged, so a majority must store them first.
const STILL_BLOCKED_HINT: &str = "either its leader has batches that a majority of the replicas cannot store, or it has lost records \
    and waits for its tier; `laminarmq cluster health` names the cause: start the nodes that are down, or free other space on the \
    full disks, or bring back the store of the backup, and try again";

/// Stands for the end of a partition in DeleteRecords.
const HIGH_WATERMARK: i64 = -1;

/// Trims those of the partitions that are blocked, if the position needs no offsets of theirs and is valid in all others. Returns whether it is.
pub(super) async fn run(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    to: Position,
) -> Result<bool, Failure> {
    let offset = match to {
        Position::At(offset @ 0..) => offset,
        Position::End => HIGH_WATERMARK,
        _ => return Ok(false),
    };
    let bounds = client.known_bounds(topic, partitions).await;
    if bounds.found.values().any(|(_, end)| offset > *end) {
        return Ok(false);
    }
    let blocked = bounds
        .missing
        .iter()
        .filter(|(_, error)| is_leader_blocked(error));
    let mut below = BTreeMap::from_iter(blocked.map(|(partition, _)| (*partition, offset)));
    let deadline = clock::now() + WAIT_MAX;
    while !below.is_empty() {
        let deleted = client.delete_records(topic, &below).await;
        for (partition, start) in deleted.found {
            below.remove(&partition);
            output::note(format_args!(
                "partition {partition} was blocked, and now starts at offset {start}; the counts below leave that out"
            ));
        }
        if let Some(error) = deleted.missing.into_values().next() {
            if !is_leader_blocked(&error) {
                return Err(error.into());
            }
            if clock::now() >= deadline {
                return Err(Failure::from(error).hint(STILL_BLOCKED_HINT));
            }
            clock::pause(RETRY_PAUSE).await;
        }
    }
    Ok(true)
}
