//! Notices that a partition has lost records that were read, and has given their offsets to new ones.
//!
//! That happens after a power loss with `flush=os`, and after an unclean election in Kafka. The new records then have a later leader
//! epoch. So a consumer names the epoch in its fetches, which a later leader rejects. It then asks where the former epoch has ended.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::OffsetForLeaderEpochRequest;
use laminarmq_kafka::messages::offset_for_leader_epoch::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::cluster::Purpose;
use crate::leaders::{Partial, Patience};
use crate::{Checkpoint, Client, ClientError, Missing, Right, Topic};

/// The result of a check of the position in one partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Checked {
    /// The end of the partition, with the epoch of its leader.
    pub(super) end: Checkpoint,
    /// The offset from which on the partition no longer has the records that were read.
    pub(super) loss: Option<i64>,
    /// That of the position from now on.
    pub(super) leader_epoch: Option<i32>,
}

impl Client {
    /// The offset after the records of this leader epoch and all earlier ones. `None`: the broker cannot tell.
    pub async fn end_of_epoch(
        &self,
        topic: &str,
        partition: i32,
        leader_epoch: i32,
    ) -> Result<Option<i64>, ClientError> {
        let ask = |client: Self, leader, _| {
            let topic = topic.to_owned();
            let epochs = BTreeMap::from([(partition, leader_epoch)]);
            async move { client.ends_of_epochs(leader, &topic, &epochs).await }
        };
        let partitions = [partition];
        let ends = self.ask_leaders(topic, &partitions, Patience::Full, ask);
        Ok(ends.await.complete()?.remove(&partition).flatten())
    }

    /// Checks positions in the partitions of one leader.
    pub(super) async fn check_positions(
        &self,
        leader: i32,
        topic: &Topic,
        positions: &BTreeMap<i32, Checkpoint>,
    ) -> Result<Partial<Checked>, ClientError> {
        let partitions = Vec::from_iter(positions.keys().copied());
        // First, so that a further election cannot pass unnoticed.
        let ends = self.ends_of(leader, &topic.name, &partitions).await?;
        let ended = positions.iter().filter_map(|(partition, position)| {
            let current = ends.found.get(partition)?.leader_epoch?;
            let known = position.leader_epoch.filter(|known| *known < current)?;
            Some((*partition, known))
        });
        let ended = BTreeMap::from_iter(ended);
        let mut losses = self.ends_of_epochs(leader, &topic.name, &ended).await?;
        (losses.found).retain(|it, end| end.is_some_and(|end| end < positions[it].offset));
        let is_earlier = |(it, end): (&i32, &Checkpoint)| {
            positions
                .get(it)
                .is_some_and(|known| end.leader_epoch < known.leader_epoch)
        };
        let is_doubtful = !losses.found.is_empty() || ends.found.iter().any(is_earlier);
        // The epochs of a topic that was created again say nothing about the former one.
        let is_same =
            !is_doubtful || self.topic(&topic.name, Missing::Refuse).await?.id == topic.id;
        let mut checked = Partial {
            found: BTreeMap::new(),
            missing: ends.missing,
        };
        for (partition, end) in ends.found {
            let known = positions.get(&partition).filter(|_| is_same);
            let result = Checked {
                end,
                loss: known.and(losses.found.get(&partition).copied().flatten()),
                // A leader that was replaced can have an earlier epoch.
                leader_epoch: end.leader_epoch.max(known.and_then(|it| it.leader_epoch)),
            };
            let error = losses.missing.remove(&partition);
            checked.answer(partition, error.map_or(Ok(result), Err));
        }
        Ok(checked)
    }

    /// Asks one leader for the ends of these epochs, by partition.
    pub(super) async fn ends_of_epochs(
        &self,
        leader: i32,
        topic: &str,
        epochs: &BTreeMap<i32, i32>,
    ) -> Result<Partial<Option<i64>>, ClientError> {
        let Some(&first) = epochs.keys().next() else {
            return Ok(Partial::default());
        };
        let wanted = epochs
            .iter()
            .map(|(&partition, &leader_epoch)| OffsetForLeaderPartition {
                partition,
                leader_epoch,
                ..OffsetForLeaderPartition::default()
            });
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![OffsetForLeaderTopic {
                topic: topic.to_owned(),
                partitions: wanted.collect(),
            }],
        };
        let mut ends = Partial {
            found: epochs.keys().map(|partition| (*partition, None)).collect(),
            missing: BTreeMap::new(),
        };
        let connection = self.node(leader, topic, first, Purpose::Queries).await?;
        let response = match connection.call(&request).await {
            Err(ClientError::Unsupported { .. }) => return Ok(ends),
            response => response?,
        };
        for reported in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let partition = reported.partition;
            if ends.found.remove(&partition).is_none() {
                continue;
            }
            let end = if reported.error_code.is_none() {
                Ok(Some(reported.end_offset).filter(|offset| *offset >= 0))
            } else {
                let what = format!("cannot read partition {partition} of `{topic}`");
                let error = ClientError::refused(what, reported.error_code, None);
                Err(error.needing(Right::OnTopic("read", topic), self.options()))
            };
            ends.answer(partition, end);
        }
        Ok(ends)
    }
}
