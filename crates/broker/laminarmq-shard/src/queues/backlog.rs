//! Measures the unfinished jobs of a queue against its limit of size. Finished jobs between them do not count.

use laminarmq::LogEnv;
use laminarmq_replica::queues::Ledger;
use laminarmq_replica::{Offset, Replica};

/// The size of the jobs before the cursor is estimated from this number of them. Each takes a search in the index of the log.
const SAMPLES_MAX: usize = 32;

/// The size of the unfinished jobs in bytes. A result below `limit` may include finished jobs, and one above it may lack some.
pub(crate) fn bytes<E: LogEnv>(ledger: Option<&Ledger>, replica: &Replica<E>, limit: u64) -> u64 {
    let bytes_from = |offset: Offset| match offset.max(replica.start_offset()) {
        first if first >= replica.end_offset() => 0,
        first => replica.record_bytes_from(first.min(replica.high_watermark())),
    };
    let kept = bytes_from(ledger.map_or(Offset(0), Ledger::start_offset));
    let Some(ledger) = ledger.filter(|_| kept >= limit) else {
        return kept;
    };
    let unread = bytes_from(ledger.cursor);
    if unread >= limit {
        return unread;
    }
    let in_memory = ledger.jobs.len() as u64;
    let listed = ledger
        .timetables
        .values()
        .map(|timetable| timetable.offsets.start);
    let taken_up = in_memory * average_bytes(ledger.jobs.keys().copied(), replica)
        + (ledger.unfinished() - in_memory) * average_bytes(listed, replica);
    kept.min(unread + taken_up)
}

fn average_bytes<E: LogEnv>(
    jobs: impl ExactSizeIterator<Item = Offset>,
    replica: &Replica<E>,
) -> u64 {
    let step = jobs.len().div_ceil(SAMPLES_MAX).max(1);
    let sizes = Vec::from_iter(
        jobs.step_by(step)
            .filter_map(|offset| replica.record_bytes_at(offset)),
    );
    sizes
        .iter()
        .sum::<u64>()
        .div_ceil(sizes.len().max(1) as u64)
}
