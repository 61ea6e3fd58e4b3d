//! Asks where the records of a leader epoch end.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::OffsetForLeaderEpochRequest;
use laminarmq_kafka::messages::offset_for_leader_epoch::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::{Admin, ClientError, Partial, Patience, Purpose, Right};

impl Admin {
    /// The offset after the records of this leader epoch and all earlier ones. `None`: the broker cannot tell.
    pub async fn end_of_epoch(
        &self,
        topic: &str,
        partition: i32,
        leader_epoch: i32,
    ) -> Result<Option<i64>, ClientError> {
        let ask = |admin: Self, leader, _| {
            let topic = topic.to_owned();
            let epochs = BTreeMap::from([(partition, leader_epoch)]);
            async move { admin.ends_of_epochs(leader, &topic, &epochs).await }
        };
        let partitions = [partition];
        let ends = self.ask_leaders(topic, &partitions, Patience::Full, ask);
        Ok(ends.await.complete()?.remove(&partition).flatten())
    }

    /// Asks one leader for the ends of these epochs, by partition.
    pub async fn ends_of_epochs(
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
