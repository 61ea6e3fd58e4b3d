//! Transactions for the fake broker: their batches, and what a broker derives from them.

use std::collections::BTreeMap;

use bytes::Bytes;
use laminarmq_kafka::batch::{
    Attributes, BatchBuilder, BatchHeader, BatchLimits, Compression, HEAD_BYTES, NewRecord, records,
};
use laminarmq_kafka::messages::fetch::AbortedTransaction;

const TRANSACTIONAL: u16 = 1 << 4;
const CONTROL: u16 = 1 << 5;
/// Position of the first byte that the CRC of a batch covers.
const CRC_FROM: usize = 21;
const ABORT_KEY: &[u8] = &[0, 0, 0, 0];
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// A batch outside of transactions.
pub(crate) fn plain(producer: i64, value: &str) -> Bytes {
    batch(producer, 0, None, value)
}

/// A batch in the current transaction of `producer`.
pub(crate) fn data(producer: i64, value: &str) -> Bytes {
    batch(producer, TRANSACTIONAL, None, value)
}

pub(crate) fn commit(producer: i64) -> Bytes {
    batch(
        producer,
        TRANSACTIONAL | CONTROL,
        Some(COMMIT_KEY),
        "marker",
    )
}

pub(crate) fn abort(producer: i64) -> Bytes {
    batch(producer, TRANSACTIONAL | CONTROL, Some(ABORT_KEY), "marker")
}

fn batch(producer_id: i64, attributes: u16, key: Option<&[u8]>, value: &str) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    let record = NewRecord {
        key,
        value: Some(value.as_bytes()),
        ..NewRecord::default()
    };
    builder.push(&record).expect("a small record");
    let mut bytes = builder.build().to_vec();
    let mut header = BatchHeader {
        attributes: Attributes(attributes),
        producer_id,
        ..BatchHeader::parse(&bytes).expect("a batch")
    };
    bytes[..HEAD_BYTES].copy_from_slice(&header.encode());
    header.crc = crc_fast::crc32_iscsi(&bytes[CRC_FROM..]);
    bytes[..HEAD_BYTES].copy_from_slice(&header.encode());
    Bytes::from(bytes)
}

/// The first offset of the oldest open transaction.
pub(crate) fn first_open(stored: &[Bytes]) -> Option<i64> {
    replay(stored, |_, _| {}).into_values().min()
}

/// The aborted transactions whose markers are at or after `offset`.
pub(crate) fn aborted(stored: &[Bytes], offset: i64) -> Vec<AbortedTransaction> {
    let mut found = Vec::new();
    replay(stored, |transaction, marker| {
        if marker >= offset {
            found.push(transaction);
        }
    });
    found
}

/// Passes each aborted transaction and the offset of its marker to `on_abort`. Returns the first offsets of the open
/// ones, by producer.
fn replay(
    stored: &[Bytes],
    mut on_abort: impl FnMut(AbortedTransaction, i64),
) -> BTreeMap<i64, i64> {
    let mut open = BTreeMap::new();
    for batch in stored {
        let header = BatchHeader::parse(batch).expect("a stored batch");
        let producer_id = header.producer_id;
        if header.attributes.is_control() {
            let mut records = records(batch, &BatchLimits::default()).expect("a marker");
            let key = records.next().and_then(|record| record.ok()?.key);
            if let Some(first_offset) = open.remove(&producer_id)
                && key.as_deref() == Some(ABORT_KEY)
            {
                let transaction = AbortedTransaction {
                    producer_id,
                    first_offset,
                };
                on_abort(transaction, header.base_offset);
            }
        } else if header.attributes.is_transactional() {
            open.entry(producer_id).or_insert(header.base_offset);
        }
    }
    open
}
