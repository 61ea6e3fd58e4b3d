//! The threads that write the appends that wait in memory to their segments, and that start the write-back of those.
//!
//! The first one waits neither for the journal nor for the disk, so that a piece is written in time also while the disk is busy.

use super::shared::Shared;
use laminarmq::WriteBehind;
use laminarmq_broker_node::limits::journal::{CHECKPOINT_INTERVAL, WRITE_BACKS_LEN};
use laminarmq_replica::journal::PieceSchedule;
use std::time::Duration;

pub(super) fn write(shared: &Shared, schedule: &PieceSchedule, memory: &WriteBehind) {
    let probe = shared.router.disk.probe("writing segments", None);
    let mut wait = CHECKPOINT_INTERVAL;
    while shared.earlier_pieces.pop_all_within(wait).is_some() {
        let pieces = schedule.take_due(shared.budget.now());
        match pieces.map(|pieces| probe.during(|| pieces.run())) {
            // If the disk is far behind, these are left to the checkpoint.
            Some(Ok(Some(stores))) if shared.write_backs.len() < WRITE_BACKS_LEN => {
                shared.write_backs.push(stores);
            }
            Some(Err(error)) => shared.failure.set(&error),
            Some(Ok(_)) | None => {}
        }
        shared.metrics.flush.set_buffered_bytes(memory.bytes());
        let until = |deadline: Duration| deadline.saturating_sub(shared.budget.now());
        wait = schedule.deadline().map_or(CHECKPOINT_INTERVAL, until);
    }
}

pub(super) fn start_write_backs(shared: &Shared) {
    let probe = shared.router.disk.probe("writing segments back", None);
    while let Some(stores) = shared.write_backs.pop() {
        probe.during(|| stores.start());
    }
}
