//! The threads that write the appends that wait in memory to their segments.
//!
//! The first one waits neither for the journal nor for the disk, so that a piece is written in time also while the disk is busy. It
//! leaves direct writes and write-backs to the others, unless their queue is full.

use super::shared::Shared;
use laminarmq_broker_node::limits::journal::{CHECKPOINT_INTERVAL, DIRECT_WINDOW, DISK_WORK_LEN};
use laminarmq_replica::journal::{DiskWork, PieceSchedule, PieceWrites};
use std::io;
use std::time::Duration;

pub(super) fn write(shared: &Shared, schedule: &PieceSchedule) {
    let probe = shared.router.disk.probe("writing segments", None);
    let mut wait = CHECKPOINT_INTERVAL;
    while shared.earlier_pieces.pop_all_within(wait).is_some() {
        let pieces = schedule.take_due(shared.budget.now());
        if let Some(Err(error)) = pieces.map(|pieces| probe.during(|| run(shared, pieces))) {
            shared.failure.set(&error);
        }
        shared.count_writes(0, 0);
        let memory = &shared.write_behind;
        if schedule.deadline().is_none() {
            memory.shrink();
        }
        shared.metrics.flush.set_buffered_bytes(memory.bytes());
        let until = |deadline: Duration| deadline.saturating_sub(shared.budget.now());
        wait = schedule.deadline().map_or(CHECKPOINT_INTERVAL, until);
        if memory.is_direct() {
            // An idle node frees the memory of direct writes.
            wait = wait.min(DIRECT_WINDOW);
        }
    }
}

fn run(shared: &Shared, pieces: PieceWrites) -> io::Result<()> {
    for work in pieces.run()? {
        match work {
            work if shared.disk_work.len() < DISK_WORK_LEN => shared.disk_work.push(work),
            DiskWork::DirectWrite(_) => work.run()?,
            // The disk is far behind, so these are left to the checkpoint.
            DiskWork::WriteBacks(_) => {}
        }
    }
    Ok(())
}

pub(super) fn wait_for_disk(shared: &Shared) {
    let probe = shared.router.disk.probe("writing segments back", None);
    while let Some(work) = shared.disk_work.pop() {
        if let Err(error) = probe.during(|| work.run()) {
            shared.failure.set(&error);
        }
    }
}
