//! Finds the records of jobs in their batches.

use bytes::Bytes;
use laminarmq_kafka::batch::{BatchError, BatchLimits, Record, records};
use laminarmq_replica::Offset;
use laminarmq_types::queues::Run;

/// Stored batches were checked against the limits that their topic had then.
pub const STORED: BatchLimits = BatchLimits {
    batch_bytes_max: usize::MAX,
    decompressed_bytes_max: 1 << 30,
};

/// Visits the record of each job, in order. Returns the jobs without one, which compaction has removed.
pub fn each_job(
    batches: &[Bytes],
    runs: &[Run],
    mut visit: impl FnMut(&Run, Record),
) -> Result<Vec<Offset>, BatchError> {
    let jobs = runs
        .iter()
        .flat_map(|run| run.each_offset().map(move |offset| (offset, run)));
    let mut jobs = jobs.peekable();
    let mut missing = Vec::new();
    for batch in batches {
        for record in records(batch, &STORED)?.bounded() {
            let record = record?;
            let found = Offset(record.offset.unsigned_abs());
            while let Some((skipped, _)) = jobs.next_if(|(offset, _)| *offset < found) {
                missing.push(skipped);
            }
            if let Some((_, run)) = jobs.next_if(|(offset, _)| *offset == found) {
                visit(run, record);
            }
            if jobs.peek().is_none() {
                return Ok(missing);
            }
        }
    }
    missing.extend(jobs.map(|(offset, _)| offset));
    Ok(missing)
}
