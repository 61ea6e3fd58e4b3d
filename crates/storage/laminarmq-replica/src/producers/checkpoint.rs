//! The encoded producer state: the payload of an [`EntryKind::Producers`](crate::EntryKind::Producers) entry.
//!
//! ```text
//! version u8, count u32, then for each producer, the one with the oldest newest batch first:
//!   id i64, epoch i16, batches u8 (1 to 5), then for each batch, oldest first:
//!     index u64, base offset u64, base sequence i32, records minus one u32, max timestamp i64
//! in versions 2 and 4: the transactions
//! in versions 3 and 4: the ledgers of share groups
//! ```
//!
//! Versions 5 to 8 are versions 1 to 4 with the tier after the producers, because the ledgers take all bytes that are left.
//!
//! Numbers are little-endian. The format is described in `docs/formats/log-entries.md`.

use std::collections::VecDeque;
use std::sync::Arc;

use thiserror::Error;

use super::{BATCHES_KEPT, KnownBatch, PRODUCERS_MAX, Producer, Producers, Table};
use crate::derived_state::DerivedState;
use crate::queues::{self, Outcomes};
use crate::tiering::{Tier, Tiers};
use crate::transactions::{self, Transactions};
use crate::wire::{Cursor, Decode, Short};
use crate::{LogIndex, Offset};

const VERSION: u8 = 1;
/// Written once the log has had a transaction.
const VERSION_WITH_TRANSACTIONS: u8 = 2;
/// Written while the log has outcomes.
const VERSION_WITH_OUTCOMES: u8 = 3;
const VERSION_WITH_BOTH: u8 = 4;
/// Added to the version once the log has had a tier.
const WITH_TIER: u8 = 4;
pub(super) const HEADER_BYTES: usize = 1 + 4;
const BATCH_BYTES: usize = 8 + 8 + 4 + 4 + 8;
const PRODUCER_HEADER_BYTES: usize = 8 + 2 + 1;
/// The largest size in bytes of one producer in a checkpoint.
pub const PRODUCER_BYTES_MAX: usize = PRODUCER_HEADER_BYTES + BATCHES_KEPT * BATCH_BYTES;

/// Why a checkpoint cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum CheckpointError {
    #[error("a checkpoint of the producer state that ends early")]
    Short,
    #[error("a checkpoint of the producer state of an unknown version")]
    Version,
    #[error("a checkpoint of the producer state with invalid contents")]
    Contents,
}

impl From<Short> for CheckpointError {
    fn from(Short: Short) -> Self {
        Self::Short
    }
}

/// The contents of a checkpoint.
pub(crate) struct Checkpoint {
    pub(crate) producers: Table,
    pub(crate) transactions: transactions::Table,
    pub(crate) outcomes: queues::Table,
    pub(crate) tier: Option<Arc<Tier>>,
}

impl Checkpoint {
    pub(crate) fn encode(
        producers: &Producers,
        transactions: &Transactions,
        outcomes: &Outcomes,
        tiers: &Tiers,
    ) -> Vec<u8> {
        let mut out = Vec::new();
        producers.write_checkpoint(&mut out);
        tiers.write_checkpoint(&mut out);
        if transactions.table().is_used() {
            out[0] = VERSION_WITH_TRANSACTIONS;
            transactions.write_checkpoint(&mut out);
        }
        if outcomes.table.is_used() {
            out[0] = match out[0] {
                VERSION => VERSION_WITH_OUTCOMES,
                _ => VERSION_WITH_BOTH,
            };
            outcomes.write_checkpoint(&mut out);
        }
        if tiers.latest().is_some() {
            out[0] += WITH_TIER;
        }
        out
    }

    /// Decodes and checks the checkpoint in the entry at `index`. All its batches must be before that entry.
    pub(crate) fn decode(bytes: &[u8], index: LogIndex) -> Result<Self, CheckpointError> {
        let mut cursor = Cursor::new(bytes);
        let stored = cursor.u8()?;
        let has_tier = stored > VERSION_WITH_BOTH;
        let version = if has_tier { stored - WITH_TIER } else { stored };
        if !matches!(version, VERSION..=VERSION_WITH_BOTH) {
            return Err(CheckpointError::Version);
        }
        let producers = Table::decode_from(&mut cursor, index)?;
        let tier = has_tier
            .then(|| Tier::decode(&mut cursor).ok_or(CheckpointError::Contents))
            .transpose()?;
        let transactions = match version {
            VERSION | VERSION_WITH_OUTCOMES => Some(transactions::Table::default()),
            _ => transactions::Table::decode(&mut cursor),
        };
        let outcomes = match version {
            VERSION | VERSION_WITH_TRANSACTIONS => Some(queues::Table::default()),
            _ => queues::Table::decode(&mut cursor, index),
        };
        let outcomes = outcomes.filter(|_| cursor.remaining() == 0);
        Ok(Self {
            producers,
            transactions: transactions.ok_or(CheckpointError::Contents)?,
            outcomes: outcomes.ok_or(CheckpointError::Contents)?,
            tier: tier.map(Arc::new),
        })
    }
}

impl Table {
    /// The size of the encoded producers in bytes.
    pub(crate) fn encoded_bytes(&self) -> u64 {
        (self.len() * PRODUCER_HEADER_BYTES + self.batches * BATCH_BYTES) as u64
    }

    /// The most bytes that the next batch of this producer adds to [`Self::encoded_bytes`].
    pub(crate) fn growth_bytes(&self, id: i64) -> u64 {
        let bytes = match self.known.get(&id) {
            None => PRODUCER_HEADER_BYTES + BATCH_BYTES,
            Some(producer) if producer.batches.len() < BATCHES_KEPT => BATCH_BYTES,
            Some(_) => 0,
        };
        bytes as u64
    }

    #[cfg(test)]
    pub(crate) fn encode(&self) -> Vec<u8> {
        self.encode_newest(self.len())
    }

    /// Whether a checkpoint that was encoded from this table has all of its producers.
    pub(crate) fn is_whole_in(&self, checkpoint: &[u8]) -> bool {
        let mut cursor = Cursor::new(checkpoint);
        let count = cursor.u8().and_then(|_version| cursor.u32());
        count.is_ok_and(|count| count as usize == self.len())
    }

    /// Encodes the `kept` producers that wrote last.
    pub(crate) fn encode_newest(&self, kept: usize) -> Vec<u8> {
        assert!(kept <= self.len());
        let mut out = Vec::with_capacity(HEADER_BYTES + kept * PRODUCER_BYTES_MAX);
        out.push(VERSION);
        let count = u32::try_from(kept).expect("bounded by PRODUCERS_MAX");
        out.extend_from_slice(&count.to_le_bytes());
        for id in self.by_age.values().skip(self.len() - kept) {
            let producer = &self.known[id];
            out.extend_from_slice(&id.to_le_bytes());
            out.extend_from_slice(&producer.epoch.to_le_bytes());
            out.push(u8::try_from(producer.batches.len()).expect("bounded by BATCHES_KEPT"));
            for batch in &producer.batches {
                out.extend_from_slice(&batch.index.get().to_le_bytes());
                out.extend_from_slice(&batch.base_offset.get().to_le_bytes());
                out.extend_from_slice(&batch.base_sequence.to_le_bytes());
                out.extend_from_slice(&batch.last_delta.to_le_bytes());
                out.extend_from_slice(&batch.timestamp.to_le_bytes());
            }
        }
        out
    }

    #[cfg(test)]
    pub(crate) fn decode(bytes: &[u8], index: LogIndex) -> Result<Self, CheckpointError> {
        Ok(Checkpoint::decode(bytes, index)?.producers)
    }

    fn decode_from(cursor: &mut Cursor<'_>, index: LogIndex) -> Result<Self, CheckpointError> {
        let count = cursor.u32()? as usize;
        if count > PRODUCERS_MAX {
            return Err(CheckpointError::Contents);
        }
        let mut table = Self::default();
        let mut newest = LogIndex(0);
        for _ in 0..count {
            let id = cursor.u64()?.cast_signed();
            let epoch = cursor.u16()?.cast_signed();
            let producer = Producer {
                epoch,
                batches: batches(cursor)?,
            };
            let age = producer.newest().index;
            table.batches += producer.batches.len();
            let known = table.known.insert(id, producer).is_some();
            if known || id < 0 || epoch < 0 || age <= newest {
                return Err(CheckpointError::Contents);
            }
            newest = age;
            table.by_age.insert(age, id);
        }
        if newest >= index {
            return Err(CheckpointError::Contents);
        }
        Ok(table)
    }
}

fn batches(cursor: &mut Cursor<'_>) -> Result<VecDeque<KnownBatch>, CheckpointError> {
    let count = usize::from(cursor.u8()?);
    if !(1..=BATCHES_KEPT).contains(&count) {
        return Err(CheckpointError::Contents);
    }
    let mut batches = VecDeque::with_capacity(BATCHES_KEPT);
    let mut last = LogIndex(0);
    for _ in 0..count {
        let batch = KnownBatch {
            index: LogIndex(cursor.u64()?),
            base_offset: Offset(cursor.u64()?),
            base_sequence: cursor.u32()?.cast_signed(),
            last_delta: cursor.u32()?,
            timestamp: cursor.u64()?.cast_signed(),
        };
        let possible = batch.base_sequence >= 0 && i32::try_from(batch.last_delta).is_ok();
        if batch.index <= last || !possible {
            return Err(CheckpointError::Contents);
        }
        last = batch.index;
        batches.push_back(batch);
    }
    Ok(batches)
}
