//! The batches of an import.

use std::ops::Range;

use bytes::Bytes;
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES, NO_PRODUCER_ID, NO_SEQUENCE};

use crate::{Offset, Payload, Term};

/// The bit in the attributes of a batch.
const TRANSACTIONAL: u16 = 1 << 4;
/// Position of the attributes, from which on the CRC covers a batch.
const ATTRIBUTES_AT: usize = 21;

/// A batch with its offsets and without a producer. It may lack the records of some or all offsets.
#[derive(Clone, Debug)]
pub struct ImportedBatch {
    pub(crate) header: BatchHeader,
    body: Bytes,
}

impl ImportedBatch {
    /// The producer id may belong to another producer by now, whose batches would count as duplicates.
    pub(crate) fn without_producer(mut header: BatchHeader, batch: &[u8]) -> Self {
        // A slice would keep a whole download in the cache of the partition.
        let body = Bytes::copy_from_slice(&batch[HEAD_BYTES..]);
        if header.producer_id != NO_PRODUCER_ID || header.attributes.is_transactional() {
            header.producer_id = NO_PRODUCER_ID;
            header.producer_epoch = -1;
            header.base_sequence = NO_SEQUENCE;
            header.attributes.0 &= !TRANSACTIONAL;
            let of_head = crc32c::crc32c(&header.encode()[ATTRIBUTES_AT..]);
            header.crc = crc32c::crc32c_append(of_head, &body);
        }
        Self { header, body }
    }

    /// A batch without records for the first of these offsets, at most 2^31. `None`: there are none, or they are invalid.
    #[must_use]
    pub fn gap(offsets: Range<Offset>) -> Option<Self> {
        let base = i64::try_from(offsets.start.get()).ok()?;
        let end = i64::try_from(offsets.end.get())
            .ok()
            .filter(|end| *end > base)?;
        let delta = i32::try_from(end - base - 1).unwrap_or(i32::MAX);
        let head = BatchHeader::empty_batch(base, delta, 0);
        Some(Self {
            header: BatchHeader::parse(&head).expect("it was just encoded"),
            body: Bytes::new(),
        })
    }

    /// The offsets that it takes.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        Offset(self.header.base_offset.unsigned_abs())
            ..Offset(self.header.next_offset().unsigned_abs())
    }

    /// Its size in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.header.size
    }

    /// With the leader epoch that it had in its source.
    #[must_use]
    pub fn into_payload(self) -> Payload {
        Payload {
            head: Bytes::copy_from_slice(&self.header.encode()),
            body: self.body,
        }
    }

    pub(crate) fn offset_count(&self) -> u64 {
        u64::from(self.header.last_offset_delta.unsigned_abs()) + 1
    }

    pub(crate) fn payload(&self, term: Term) -> Payload {
        let header = BatchHeader {
            partition_leader_epoch: term.leader_epoch(),
            ..self.header
        };
        Payload {
            head: Bytes::copy_from_slice(&header.encode()),
            body: self.body.clone(),
        }
    }
}
