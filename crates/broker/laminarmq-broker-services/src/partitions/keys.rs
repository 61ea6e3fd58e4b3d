//! Rejects batches for compacted topics if a record has no key.

use laminarmq_broker_node::limits::RECORD_ERRORS_MAX;
use laminarmq_kafka::batch::CheckedBatch;
use laminarmq_kafka::messages::produce::BatchIndexAndErrorMessage;

/// The records for which a batch was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("one or more records have no key, which compacted topics require")]
pub struct MissingKeys {
    /// Indexes in the batch.
    records: Vec<u32>,
}

impl MissingKeys {
    pub(crate) fn check(batch: &CheckedBatch) -> Result<(), Self> {
        if batch.has_all_keys() {
            return Ok(());
        }
        Err(Self {
            records: batch.records_without_key(RECORD_ERRORS_MAX),
        })
    }

    /// The records in the format of the response.
    pub fn records(&self) -> Vec<BatchIndexAndErrorMessage> {
        let record = |index: &u32| BatchIndexAndErrorMessage {
            batch_index: index.cast_signed(),
            batch_index_error_message: Some(
                "a compacted topic needs a key for each record".to_owned(),
            ),
        };
        self.records.iter().map(record).collect()
    }
}
