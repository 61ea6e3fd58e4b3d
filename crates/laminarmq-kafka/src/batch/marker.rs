//! Markers: the control batches that end a transaction in a partition.

use super::{Attributes, BatchBuilder, Compression, NO_SEQUENCE, NewRecord, ProducerStamp};
use bytes::Bytes;

/// How a transaction has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Consumers with `read_committed` skip its records.
    Abort,
    /// All consumers read its records.
    Commit,
}

/// The end of a producer's transaction in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// Id of the producer.
    pub producer_id: i64,
    /// Epoch of the producer.
    pub producer_epoch: i16,
    /// How the transaction has ended.
    pub outcome: Outcome,
    /// Milliseconds since the epoch.
    pub timestamp: i64,
}

impl Marker {
    /// Builds the control batch, with base offset 0 and coordinator epoch 0. Clients ignore the `headers` of its record.
    ///
    /// # Panics
    /// If the headers have more than 1 GiB.
    #[must_use]
    pub fn build(&self, headers: &[(&str, Option<&[u8]>)]) -> Bytes {
        // The key has a version and the type of the record; the value has a version and the coordinator's epoch.
        let key = [0, 0, 0, u8::from(self.outcome == Outcome::Commit)];
        let record = NewRecord {
            timestamp: self.timestamp,
            key: Some(&key),
            value: Some(&[0; 6]),
            headers,
        };
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(Some(ProducerStamp {
            id: self.producer_id,
            epoch: self.producer_epoch,
            base_sequence: NO_SEQUENCE,
        }));
        builder.push(&record).expect("the headers fit into a batch");
        builder.build_with(Attributes::of_marker())
    }
}
