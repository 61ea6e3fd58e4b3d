//! The offsets of open transactions. They are kept by transaction, so that a late marker cannot commit those of the next one.

use crate::groups::record::{CommittedOffset, OffsetKey};
use laminarmq_kafka::Uuid;
use laminarmq_types::transactions::TransactionRef;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// A transaction, a group and a partition.
pub(crate) type PendingKey = (TransactionRef, Arc<str>, OffsetKey);

const FIRST_KEY: OffsetKey = OffsetKey {
    topic: Uuid([0; 16]),
    partition: i32::MIN,
};
const FIRST_TRANSACTION: TransactionRef = TransactionRef {
    producer_id: i64::MIN,
    number: 0,
    coordinator: 0,
};

#[derive(Debug, Default, Clone, PartialEq)]
pub(crate) struct PendingOffsets {
    offsets: BTreeMap<PendingKey, CommittedOffset>,
    /// The same keys, ordered by group and partition.
    by_group: BTreeSet<(Arc<str>, OffsetKey, TransactionRef)>,
    bytes: u64,
}

/// Approximate size of a pending offset in memory and in a checkpoint.
pub(crate) fn pending_size(group: &str, metadata: Option<&str>) -> u64 {
    128 + group.len() as u64 + CommittedOffset::size_with(metadata)
}

impl PendingOffsets {
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }

    pub(crate) fn insert(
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
                None => _ = self.by_group.insert((Arc::clone(&name), key, transaction)),
            }
        }
    }

    pub(crate) fn remove(&mut self, producer_id: i64, number: u64) {
        let keys: Vec<_> = self
            .of(producer_id, number)
            .map(|(key, _)| key.clone())
            .collect();
        keys.into_iter().for_each(|key| self.remove_one(key));
    }

    /// Removes the offsets of these partitions from all transactions.
    pub(crate) fn delete(&mut self, group: &str, keys: &[OffsetKey]) {
        let group: Arc<str> = group.into();
        for &key in keys {
            for transaction in Vec::from_iter(self.at(&group, key).map(|(it, _)| it)) {
                self.remove_one((transaction, Arc::clone(&group), key));
            }
        }
    }

    fn remove_one(&mut self, key: PendingKey) {
        let offset = self.offsets.remove(&key).expect("it was just found");
        self.bytes -= pending_size(&key.1, offset.metadata.as_deref());
        self.by_group.remove(&(key.1, key.2, key.0));
    }

    /// The offsets of one transaction, ordered by group.
    pub(crate) fn of(
        &self,
        producer_id: i64,
        number: u64,
    ) -> impl Iterator<Item = (&PendingKey, &CommittedOffset)> {
        let transaction = TransactionRef {
            producer_id,
            number,
            coordinator: 0,
        };

        let from = self
            .offsets
            .range((transaction, Arc::from(""), FIRST_KEY)..);
        from.take_while(move |((it, ..), _)| (it.producer_id, it.number) == (producer_id, number))
    }

    /// All offsets after a key, in order.
    pub(crate) fn after(
        &self,
        key: Option<&PendingKey>,
    ) -> impl Iterator<Item = (&PendingKey, &CommittedOffset)> + use<'_> {
        let from = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.offsets
            .range::<PendingKey, _>((from, Bound::Unbounded))
    }

    /// The offsets that transactions have for one partition of a group.
    pub(crate) fn at(
        &self,
        group: &Arc<str>,
        key: OffsetKey,
    ) -> impl Iterator<Item = (TransactionRef, &CommittedOffset)> {
        let from = self
            .by_group
            .range((Arc::clone(group), key, FIRST_TRANSACTION)..);
        from.take_while(move |it| (&it.0, it.1) == (group, key))
            .map(|(group, key, it)| (*it, &self.offsets[&(*it, Arc::clone(group), *key)]))
    }

    pub(crate) fn has(&self, group: &Arc<str>, key: OffsetKey) -> bool {
        self.at(group, key).next().is_some()
    }

    /// The partitions for which a group has pending offsets, once for each transaction.
    pub(crate) fn keys_of(&self, group: &str) -> impl Iterator<Item = OffsetKey> {
        let from = self
            .by_group
            .range((Arc::from(group), FIRST_KEY, FIRST_TRANSACTION)..);
        from.take_while(move |it| *it.0 == *group).map(|it| it.1)
    }

    pub(crate) fn has_group(&self, group: &str) -> bool {
        !self.is_empty() && self.keys_of(group).next().is_some()
    }
}
