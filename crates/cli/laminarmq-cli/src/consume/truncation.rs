//! Notices that a partition has lost records that were read, and has given their offsets to new ones.
//!
//! That happens after a power loss with `flush=os`. The new records then have a later leader epoch.

use std::collections::BTreeMap;

use laminarmq_client::{Client, ClientError, Delivery, Member, Missing, Topic};

/// The leader epoch of the last batch that was read of each partition.
#[derive(Debug, Default)]
pub(super) struct Epochs(BTreeMap<i32, i32>);

/// Whom to ask, and what the member knows of its partitions.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) client: &'a Client,
    pub(super) member: &'a Member,
    pub(super) topic: &'a Topic,
    pub(super) positions: &'a BTreeMap<i32, i64>,
    pub(super) committed: &'a BTreeMap<i32, i64>,
    /// [`Client::connections_opened`] when the positions were read from the group.
    pub(super) connections: u64,
}

impl Epochs {
    /// Whether the partition may have been truncated before this delivery.
    pub(super) fn has_changed(&self, delivery: &Delivery) -> bool {
        let known = self.0.get(&delivery.partition).copied();
        epochs_of(delivery).any(|epoch| Some(epoch) != known)
    }

    pub(super) fn record(&mut self, delivery: &Delivery) {
        let last = epochs_of(delivery).last();
        self.0.extend(last.map(|epoch| (delivery.partition, epoch)));
    }

    /// Returns the offset from which on `partition` no longer has the records that were read.
    pub(super) async fn truncation(
        &self,
        reading: Reading<'_>,
        partition: i32,
    ) -> Result<Option<i64>, ClientError> {
        let (client, topic) = (reading.client, &reading.topic.name);
        let end = match self.0.get(&partition) {
            Some(epoch) => client.end_of_epoch(topic, partition, *epoch).await?,
            None if reading.connections == client.connections_opened() => None,
            // The member has read nothing, so it has not overwritten an offset that the broker has lowered.
            None => {
                let now = reading.member.committed(&[partition]).await?;
                let is_lowered = |offset: &i64| Some(offset) < reading.committed.get(&partition);
                now.get(&partition).copied().filter(is_lowered)
            }
        };
        let Some(end) = end.filter(|end| Some(end) < reading.positions.get(&partition)) else {
            return Ok(None);
        };
        // The epochs of a topic that was created again say nothing about the former one.
        let is_same = client.topic(topic, Missing::Refuse).await?.id == reading.topic.id;
        Ok(is_same.then_some(end))
    }
}

fn epochs_of(delivery: &Delivery) -> impl Iterator<Item = i32> {
    let batches = delivery.batches().flatten();
    let epochs = batches.map(|batch| batch.header().partition_leader_epoch);
    epochs.filter(|epoch| *epoch >= 0)
}
