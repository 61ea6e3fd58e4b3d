//! The encodings of begin entries, of the transactions in a checkpoint, and of the note in a marker. They are described in
//! `docs/formats/log-entries.md`.

use super::{AbortedTransaction, Ending, OpenTransaction, Table, Transaction};
use crate::Offset;
use crate::wire::{Cursor, Decode};
use bytes::Bytes;
use laminarmq_kafka::batch::{self, BatchHeader, BatchLimits, Marker};

const BEGIN_VERSION: u8 = 1;
/// Size of an encoded [`OpenTransaction`].
pub(crate) const OPEN_BYTES: usize = 8 + 2 + 8 + 4 + 8 + 8;
/// The key of the record header that has the [`MarkerNote`].
const NOTE_KEY: &str = "laminarmq";
/// Size of the note, with which a marker ends.
const NOTE_BYTES: usize = 3 * 8;
/// Position of the producer id in the header of a batch.
const PRODUCER_ID_AT: usize = 43;

impl OpenTransaction {
    fn encode(&self, out: &mut Vec<u8>) {
        let it = &self.transaction;
        out.extend_from_slice(&it.producer_id.to_le_bytes());
        out.extend_from_slice(&it.producer_epoch.to_le_bytes());
        out.extend_from_slice(&it.number.to_le_bytes());
        out.extend_from_slice(&it.coordinator.to_le_bytes());
        out.extend_from_slice(&it.started_ms.to_le_bytes());
        out.extend_from_slice(&self.first_offset.get().to_le_bytes());
    }

    fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        let transaction = Transaction {
            producer_id: cursor.i64().ok().filter(|id| *id >= 0)?,
            producer_epoch: i16::try_from(cursor.u16().ok()?).ok()?,
            number: cursor.u64().ok()?,
            coordinator: cursor.u32().ok()?,
            started_ms: cursor.i64().ok()?,
        };
        let first_offset = Offset(cursor.u64().ok()?);
        Some(Self {
            transaction,
            first_offset,
        })
    }

    /// Whether a corrupt marker was that of this transaction: it has its producer and its first offset, or gets its `checksum` back
    /// with them.
    pub(crate) fn is_named_in(&self, remains: &[u8], checksum: u64) -> bool {
        if remains.len() < batch::HEAD_BYTES + NOTE_BYTES {
            return false;
        }
        let mut restored = remains.to_vec();
        restored[PRODUCER_ID_AT..][..8]
            .copy_from_slice(&self.transaction.producer_id.to_be_bytes());
        restored[remains.len() - NOTE_BYTES..][..8]
            .copy_from_slice(&self.first_offset.get().to_le_bytes());
        restored == remains || u64::from(crc32c::crc32c(&restored)) == checksum
    }

    /// The payload of its begin entry.
    pub(crate) fn encode_begin(&self) -> Bytes {
        let mut out = vec![BEGIN_VERSION];
        self.encode(&mut out);
        out.into()
    }

    /// `None`: invalid input.
    pub(crate) fn decode_begin(payload: &[u8]) -> Option<Self> {
        let mut cursor = Cursor::new(payload.strip_prefix(&[BEGIN_VERSION])?);
        Self::decode(&mut cursor).filter(|_| cursor.remaining() == 0)
    }
}

impl Table {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.aborts_end.get().to_le_bytes());
        let count = u32::try_from(self.open.len()).expect("bounded by OPEN_TRANSACTIONS_MAX");
        out.extend_from_slice(&count.to_le_bytes());
        self.open.values().for_each(|open| open.encode(out));
    }

    /// `None`: invalid input.
    pub(crate) fn decode(cursor: &mut Cursor<'_>) -> Option<Self> {
        let mut table = Self {
            aborts_end: Offset(cursor.u64().ok()?),
            is_used: true,
            ..Self::default()
        };
        for _ in 0..cursor.u32().ok()? {
            let open = OpenTransaction::decode(cursor)?;
            if table
                .set(open.transaction.producer_id, Some(open))
                .is_some()
            {
                return None;
            }
        }
        Some(table)
    }

    /// The marker that ends a transaction at the end of the log, which is `offset`.
    pub(crate) fn marker(&self, ending: &Ending, offset: Offset) -> Bytes {
        let id = ending.producer_id;
        let other = self.by_offset.iter().find(|(_, other)| *other != id);
        let first = self.open.get(&id).map_or(offset, |it| it.first_offset);
        let stable_end = other.map_or(offset.get() + 1, |it| it.0.get());
        ending.marker(first, Offset(stable_end))
    }
}

impl Ending {
    /// Its marker with this [`MarkerNote`], without an offset and a leader epoch.
    pub(crate) fn marker(&self, first_offset: Offset, stable_end: Offset) -> Bytes {
        let note = [first_offset.get(), stable_end.get(), self.number].map(u64::to_le_bytes);
        let marker = Marker {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            outcome: self.outcome,
            timestamp: self.decided_ms,
        };
        marker.build(&[(NOTE_KEY, Some(note.as_flattened()))])
    }
}

/// What a marker says about the log before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MarkerNote {
    pub(crate) producer_id: i64,
    offset: Offset,
    /// The first offset of the transaction that it ends.
    pub(crate) first_offset: Offset,
    /// Every transaction with a record below this offset ends with this marker or an earlier one.
    pub(crate) stable_end: Offset,
    /// See [`Transaction::number`].
    pub(crate) number: u64,
}

impl MarkerNote {
    /// Reads the note of a whole marker. `None`: invalid input.
    pub(crate) fn of(marker: &Bytes) -> Option<Self> {
        let header = BatchHeader::parse(marker).ok()?;
        let record = batch::records(marker, &BatchLimits::default())
            .ok()?
            .next()?
            .ok()?;
        let note = record.headers.first()?.value.as_ref()?;
        let mut cursor = Cursor::new(note);
        Some(Self {
            producer_id: header.producer_id,
            offset: Offset(u64::try_from(header.base_offset).ok()?),
            first_offset: Offset(cursor.u64().ok()?),
            stable_end: Offset(cursor.u64().ok()?),
            number: cursor.u64().ok()?,
        })
    }

    /// The transaction, if the marker aborts it.
    pub(crate) fn aborted(self) -> AbortedTransaction {
        AbortedTransaction {
            producer_id: self.producer_id,
            first_offset: self.first_offset,
            marker_offset: self.offset,
        }
    }
}
