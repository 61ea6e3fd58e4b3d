//! Queries the bounds of partitions (the first readable offset, and the offset after the last
//! record), and offsets by time.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::ListOffsetsRequest;
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsTopic,
};

use super::cluster::Purpose;
use super::leaders::{Partial, Patience};
use super::{Client, ClientError};

/// Start and end offset (exclusive) of a partition.
pub(crate) type Span = (i64, i64);

impl Client {
    /// Fetches the start and end offset of each of `partitions`.
    pub async fn bounds(
        &self,
        topic: &str,
        partitions: &[i32],
    ) -> Result<BTreeMap<i32, Span>, ClientError> {
        let bounds = self.bounds_within(topic, partitions, Patience::Full);
        bounds.await.complete()
    }

    /// The same, but only for partitions whose leaders respond.
    pub async fn known_bounds(&self, topic: &str, partitions: &[i32]) -> Partial<Span> {
        self.bounds_within(topic, partitions, Patience::Election)
            .await
    }

    async fn bounds_within(
        &self,
        topic: &str,
        partitions: &[i32],
        patience: Patience,
    ) -> Partial<Span> {
        let (starts, mut ends) = tokio::join!(
            self.offsets(topic, partitions, EARLIEST_TIMESTAMP, patience),
            self.offsets(topic, partitions, LATEST_TIMESTAMP, patience),
        );
        let mut bounds = Partial {
            found: BTreeMap::new(),
            missing: starts.missing,
        };
        bounds.missing.append(&mut ends.missing);
        for (partition, start) in starts.found {
            if !bounds.missing.contains_key(&partition) {
                let start = start.unwrap_or(0);
                let end = ends.found.get(&partition).copied().flatten();
                bounds.answer(partition, Ok((start, end.unwrap_or(start))));
            }
        }
        bounds
    }

    /// For each of `partitions`, returns the first offset whose record is not older than this
    /// timestamp, in milliseconds since the Unix epoch; `None` if all records are older.
    pub async fn offsets_at(
        &self,
        topic: &str,
        partitions: &[i32],
        timestamp: i64,
    ) -> Result<BTreeMap<i32, Option<i64>>, ClientError> {
        let offsets = self.offsets(topic, partitions, timestamp.max(0), Patience::Full);
        offsets.await.complete()
    }

    async fn offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        timestamp: i64,
        patience: Patience,
    ) -> Partial<Option<i64>> {
        let ask = |client: Self, leader, partitions: Vec<i32>| {
            let topic = topic.to_owned();
            async move {
                client
                    .offsets_of(leader, &topic, &partitions, timestamp)
                    .await
            }
        };
        self.ask_leaders(topic, partitions, patience, ask).await
    }

    /// Queries one leader for the offsets of its partitions.
    async fn offsets_of(
        &self,
        leader: i32,
        topic: &str,
        partitions: &[i32],
        timestamp: i64,
    ) -> Result<Partial<Option<i64>>, ClientError> {
        let asked = partitions
            .iter()
            .map(|&partition_index| ListOffsetsPartition {
                partition_index,
                timestamp,
                ..ListOffsetsPartition::default()
            });
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: vec![ListOffsetsTopic {
                name: topic.to_owned(),
                partitions: asked.collect(),
            }],
            ..ListOffsetsRequest::default()
        };
        let connection = self.node(leader, topic, partitions[0], Purpose::Queries);
        let response = connection.await?.call(&request).await?;
        let mut offsets = Partial::unanswered(topic, partitions);
        for reported in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let partition = reported.partition_index;
            let offset = if reported.error_code.is_none() {
                Ok(Some(reported.offset).filter(|offset| *offset >= 0))
            } else {
                let what = format!("cannot list the offsets of partition {partition}");
                Err(ClientError::refused(what, reported.error_code, None))
            };
            offsets.answer(partition, offset);
        }
        Ok(offsets)
    }
}
