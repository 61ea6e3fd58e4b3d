//! The offsets of open transactions. They are kept by transaction, so that a late marker cannot commit those of the next one.

use super::record::{CommittedOffset, OffsetKey};
use crate::participant::TransactionRef;
use laminarmq_kafka::Uuid;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// A transaction, a group and a partition.
pub(super) type PendingKey = (TransactionRef, Arc<str>, OffsetKey);

#[derive(Debug, Default, PartialEq)]
pub(super) struct PendingOffsets {
    offsets: BTreeMap<PendingKey, CommittedOffset>,
    /// The number of transactions that have an offset of the group and the partition.
    counts: BTreeMap<(Arc<str>, OffsetKey), u32>,
    bytes: u64,
}

/// Approximate size of a pending offset in memory and in a checkpoint.
pub(super) fn pending_size(group: &str, metadata: Option<&str>) -> u64 {
    128 + group.len() as u64 + CommittedOffset::size_with(metadata)
}

impl PendingOffsets {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }

    pub(super) fn insert(
        &mut self,
        transaction: TransactionRef,
        group: &str,
        offsets: Vec<(OffsetKey, CommittedOffset)>,
    ) {
        let name: Arc<str> = group.into();
        for (key, offset) in offsets {
            self.bytes += pending_size(group, offset.metadata.as_deref());
            match self
                .offsets
                .insert((transaction, Arc::clone(&name), key), offset)
            {
                Some(before) => self.bytes -= pending_size(group, before.metadata.as_deref()),
                None => *self.counts.entry((Arc::clone(&name), key)).or_default() += 1,
            }
        }
    }

    pub(super) fn remove(&mut self, producer_id: i64, number: u64) {
        let keys: Vec<_> = self
            .of(producer_id, number)
            .map(|(key, _)| key.clone())
            .collect();
        for key in keys {
            let offset = self.offsets.remove(&key).expect("it was just found");
            self.bytes -= pending_size(&key.1, offset.metadata.as_deref());
            let counted = (key.1, key.2);
            let count = self
                .counts
                .remove(&counted)
                .expect("each offset is counted");
            self.counts
                .extend((count > 1).then_some((counted, count - 1)));
        }
    }

    /// The offsets of one transaction, ordered by group.
    pub(super) fn of(
        &self,
        producer_id: i64,
        number: u64,
    ) -> impl Iterator<Item = (&PendingKey, &CommittedOffset)> {
        let transaction = TransactionRef {
            producer_id,
            number,
            coordinator: 0,
        };
        let first = OffsetKey {
            topic: Uuid([0; 16]),
            partition: i32::MIN,
        };
        let from = self.offsets.range((transaction, Arc::from(""), first)..);
        from.take_while(move |((it, ..), _)| (it.producer_id, it.number) == (producer_id, number))
    }

    /// All offsets after a key, in order.
    pub(super) fn after(
        &self,
        key: Option<&PendingKey>,
    ) -> impl Iterator<Item = (&PendingKey, &CommittedOffset)> + use<'_> {
        let from = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.offsets
            .range::<PendingKey, _>((from, Bound::Unbounded))
    }

    pub(super) fn has(&self, group: &Arc<str>, key: OffsetKey) -> bool {
        self.counts.contains_key(&(Arc::clone(group), key))
    }
}
