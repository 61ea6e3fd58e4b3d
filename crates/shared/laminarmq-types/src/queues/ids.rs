//! The header with which a sender gives a job an id, so that the queue stores it once.

use super::{dead_letter, schedules};
use crate::time::millis;
use bytes::Bytes;
use laminarmq_kafka::batch::{self, BatchError, BatchLimits, Record};
use laminarmq_replica::Offset;
use laminarmq_replica::queues::{ArrivedIds, BatchIds, Claim, IdHash, ScheduledJob};
use std::time::Duration;

pub const ID_HEADER: &str = "laminarmq-id";

/// Maximum length of an id, in bytes.
pub const ID_BYTES_MAX: usize = 255;

/// Maximum size in bytes of the records of a batch that has ids and several jobs. The shard itself rewrites it to remove duplicates.
pub const ID_BATCH_BYTES_MAX: usize = 4 << 20;

/// A queue takes all jobs of this client, because a copy brings the jobs of many windows at once.
pub const COPY_CLIENT_ID: &str = "laminarmq-copy";

pub const WINDOW_DEFAULT: Duration = Duration::from_mins(5);
pub const WINDOW_MIN_MS: u64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidId {
    #[error("the id of a job (header {ID_HEADER}) has from 1 to {ID_BYTES_MAX} bytes, not {0}")]
    Length(usize),
    #[error(
        "a job with the header {ID_HEADER} needs a key, so that its duplicates reach the same partition; use the id as the key"
    )]
    NoKey,
    #[error(
        "a job in a transaction cannot have the header {ID_HEADER}; send it without one of them"
    )]
    InTransaction,
}

pub fn id_of(record: &Record) -> Result<Option<IdHash>, InvalidId> {
    text_of(record).map(checked).transpose()
}

/// The id that a new job takes. A dead letter that a client sends back has the id of its failed job, and takes none.
pub fn claimed_by(record: &Record) -> Result<Option<IdHash>, InvalidId> {
    Ok(id_of(record)?.filter(|_| dead_letter::origin(record, "offset").is_none()))
}

/// The ids that the records of a mirror take at the time `now_ms`, and their schedules. An invalid id counts as none, as in
/// a copied job.
pub fn in_batches(
    data: &Bytes,
    limits: &BatchLimits,
    now_ms: i64,
) -> Result<ArrivedIds, BatchError> {
    let mut ids = Vec::new();
    let mut scheduled = Vec::new();
    for batch in batch::batches(data.clone()) {
        let batch = batch?;
        for record in batch::records(batch.bytes(), limits)?.bounded() {
            let record = record?;
            let offset = Offset(record.offset.unsigned_abs());
            if let Ok(Some(id)) = claimed_by(&record) {
                ids.push((offset, id));
            }
            if let Some((name, due_ms)) = schedules::origin_of(&record) {
                scheduled.push((schedules::key_of(name), ScheduledJob { offset, due_ms }));
            }
        }
    }
    Ok(ArrivedIds::new(now_ms, ids).with_scheduled(scheduled))
}

/// The id of a job, as its sender has written it. If the header is repeated, the last one counts.
pub fn text_of(record: &Record) -> Option<&[u8]> {
    let mut headers = record.headers.iter();
    let header = headers.rfind(|header| header.key == ID_HEADER)?;
    Some(header.value.as_deref().unwrap_or_default())
}

pub fn checked(id: &[u8]) -> Result<IdHash, InvalidId> {
    match id.len() {
        1..=ID_BYTES_MAX => Ok(IdHash::of(id)),
        length => Err(InvalidId::Length(length)),
    }
}

/// The time before which ids have expired, in milliseconds since the Unix epoch.
pub fn horizon_ms(now_ms: i64, window: Duration) -> i64 {
    now_ms.saturating_sub_unsigned(millis(window))
}

/// The claim for a batch whose records at these indexes have ids. `None` if no record has one.
pub fn claim(
    kind: fn(Claim) -> BatchIds,
    ids: Vec<(u32, IdHash)>,
    now_ms: i64,
    window: Duration,
) -> Option<Box<BatchIds>> {
    (!ids.is_empty()).then(|| {
        Box::new(kind(Claim {
            now_ms,
            horizon_ms: horizon_ms(now_ms, window),
            ids,
            moves: Vec::new(),
        }))
    })
}
