//! Rejects batches with timestamps too far from the clock. Most timestamps in the future are in microseconds or nanoseconds,
//! and their records would never expire.

use crate::NodeContext;
use laminarmq_broker_node::limits::{CLOCK_SET_FROM_MS, RECORD_ERRORS_MAX};
use laminarmq_kafka::batch::CheckedBatch;
use laminarmq_kafka::messages::produce::BatchIndexAndErrorMessage;

/// The records for which a batch was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("one or more records have a timestamp that is too far in the {}; timestamps are in milliseconds", .limit.explanation())]
pub struct InvalidTimestamps {
    /// Index in the batch, and timestamp.
    records: Vec<(u32, i64)>,
    limit: Limit,
}

/// The last timestamp that is accepted on one side of the clock.
#[derive(Debug, PartialEq, Eq)]
enum Limit {
    Earliest(i64),
    Latest(i64),
}

impl Limit {
    fn explanation(&self) -> &'static str {
        match self {
            Self::Earliest(_) => "past (message.timestamp.before.max.ms)",
            Self::Latest(_) => "future (message.timestamp.after.max.ms)",
        }
    }
}

impl InvalidTimestamps {
    /// Checks that no timestamp of the batch is more than `behind_max_ms` behind the clock. The header does not have the
    /// earliest timestamp, so this reads all records.
    pub(crate) fn check_past(
        batch: &CheckedBatch,
        context: &NodeContext,
        behind_max_ms: i64,
    ) -> Result<(), Self> {
        let earliest_ms = context.time.now().earliest_ms.saturating_sub(behind_max_ms);
        let records = batch.records_outside(&(earliest_ms..=i64::MAX), RECORD_ERRORS_MAX);
        if records.is_empty() {
            return Ok(());
        }
        Err(Self {
            records,
            limit: Limit::Earliest(earliest_ms),
        })
    }

    /// Checks that no timestamp of the batch is more than `ahead_max_ms` ahead of the clock.
    pub(crate) fn check_future(
        batch: &CheckedBatch,
        context: &NodeContext,
        ahead_max_ms: i64,
    ) -> Result<(), Self> {
        Self::check_at(batch, context.time.now().latest_ms, ahead_max_ms)
    }

    fn check_at(batch: &CheckedBatch, now_ms: i64, ahead_max_ms: i64) -> Result<(), Self> {
        let latest_ms = now_ms.saturating_add(ahead_max_ms);
        if batch.max_timestamp() <= latest_ms || now_ms < CLOCK_SET_FROM_MS {
            return Ok(());
        }
        Err(Self {
            records: batch.records_after(latest_ms, RECORD_ERRORS_MAX),
            limit: Limit::Latest(latest_ms),
        })
    }

    /// The records in the format of the response.
    pub fn records(&self) -> Vec<BatchIndexAndErrorMessage> {
        let record = |(index, timestamp): &(u32, i64)| BatchIndexAndErrorMessage {
            batch_index: index.cast_signed(),
            batch_index_error_message: Some(match self.limit {
                Limit::Earliest(ms) => format!(
                    "the timestamp {timestamp} is before {ms}, the earliest that is accepted now"
                ),
                Limit::Latest(ms) => format!(
                    "the timestamp {timestamp} is after {ms}, the latest that is accepted now"
                ),
            }),
        };
        self.records.iter().map(record).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord, validate};

    const NOW: i64 = 1_700_000_000_000;
    const HOUR: i64 = 3_600_000;

    fn check(times: &[i64], now_ms: i64) -> Result<(), Vec<i32>> {
        let mut results = Compression::ALL.into_iter().map(|codec| {
            let mut builder = BatchBuilder::new(codec);
            for &timestamp in times {
                let record = NewRecord {
                    timestamp,
                    ..NewRecord::default()
                };
                builder.push(&record).unwrap();
            }
            let batch = validate(builder.build(), &BatchLimits::default()).unwrap();
            let checked = InvalidTimestamps::check_at(&batch, now_ms, HOUR);
            checked.map_err(|error| error.records().iter().map(|r| r.batch_index).collect())
        });
        let first = results.next().unwrap();
        assert!(
            results.all(|result| result == first),
            "alike for all codecs"
        );
        first
    }

    #[test]
    fn records_with_future_timestamps_are_listed() {
        assert_eq!(check(&[-1, 0, NOW, NOW + HOUR], NOW), Ok(()));
        assert_eq!(
            check(&[NOW, NOW + HOUR + 1, 5, NOW * 1000], NOW),
            Err(vec![1, 3])
        );
        assert_eq!(check(&[i64::MAX], i64::MAX - 5), Ok(()));
    }

    #[test]
    fn unset_clock_limits_no_timestamps() {
        assert_eq!(check(&[NOW], 60_000), Ok(()));
    }
}
