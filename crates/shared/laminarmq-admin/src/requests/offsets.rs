//! Queries the bounds of partitions (the first readable offset, and the offset after the last
//! record), and offsets by time. The end depends on the isolation level of the client.

use std::collections::BTreeMap;
use std::ops::Range;

use laminarmq_kafka::messages::ListOffsetsRequest;
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse,
    ListOffsetsTopic,
};

use crate::{Admin, ClientError, Isolation, Partial, Patience, Purpose};

type Found = ListOffsetsPartitionResponse;

/// Start and end offset (exclusive) of a partition.
pub type Span = (i64, i64);

/// The next offset to read in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    pub offset: i64,
    /// No record that was read before the offset is of a later leader epoch. `None`: unknown.
    pub leader_epoch: Option<i32>,
}

impl Checkpoint {
    pub fn without_epoch(offset: i64) -> Self {
        Self {
            offset,
            leader_epoch: None,
        }
    }

    pub fn from_wire(offset: i64, leader_epoch: i32) -> Self {
        Self {
            offset,
            leader_epoch: Some(leader_epoch).filter(|epoch| *epoch >= 0),
        }
    }
}

/// The offset that a request looks up in each partition.
#[derive(Debug, Clone, Copy)]
struct Query {
    timestamp: i64,
    isolation: Isolation,
}

impl Admin {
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
            self.offsets(topic, partitions, self.query(EARLIEST_TIMESTAMP), patience),
            self.offsets(topic, partitions, self.query(LATEST_TIMESTAMP), patience),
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
        let query = self.query(timestamp.max(0));
        let offsets = self.offsets(topic, partitions, query, Patience::Full);
        offsets.await.complete()
    }

    /// Asks the leaders that respond for the offset that one of Kafka's negative timestamps stands for, such as the first
    /// local one; `None`: the partition has no such offset.
    pub async fn known_special_offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        timestamp: i64,
    ) -> Partial<Option<i64>> {
        self.offsets(topic, partitions, self.query(timestamp), Patience::Election)
            .await
    }

    /// For each of `partitions` that has an open transaction, returns the offsets from its first record to the high
    /// watermark. [`Isolation::ReadCommitted`] hides them.
    pub async fn unstable_offsets(
        &self,
        topic: &str,
        partitions: &[i32],
    ) -> Result<BTreeMap<i32, Range<i64>>, ClientError> {
        let ends = async |isolation| {
            let query = Query {
                timestamp: LATEST_TIMESTAMP,
                isolation,
            };
            let ends = self.offsets(topic, partitions, query, Patience::Full);
            ends.await.complete()
        };
        // In this order, records that are written between the requests do not look like a transaction.
        let high = ends(Isolation::ReadUncommitted).await?;
        let stable = ends(Isolation::ReadCommitted).await?;
        let ranges = stable.into_iter().filter_map(|(partition, stable)| {
            let range = stable?..(*high.get(&partition)?)?;
            (!range.is_empty()).then_some((partition, range))
        });
        Ok(ranges.collect())
    }

    /// The ends of `partitions`, including open transactions.
    pub async fn high_watermarks(
        &self,
        topic: &str,
        partitions: &[i32],
    ) -> Result<BTreeMap<i32, i64>, ClientError> {
        let query = Query {
            timestamp: LATEST_TIMESTAMP,
            isolation: Isolation::ReadUncommitted,
        };
        let ends = self.offsets(topic, partitions, query, Patience::Full).await;
        let ends = ends.complete()?.into_iter();
        Ok(ends
            .filter_map(|(partition, end)| Some((partition, end?)))
            .collect())
    }

    fn query(&self, timestamp: i64) -> Query {
        Query {
            timestamp,
            isolation: self.options().isolation,
        }
    }

    async fn offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        query: Query,
        patience: Patience,
    ) -> Partial<Option<i64>> {
        let ask = |admin: Self, leader, partitions: Vec<i32>| {
            let topic = topic.to_owned();
            async move {
                let offset = |found: &Found| Some(found.offset).filter(|offset| *offset >= 0);
                let asking = admin.offsets_of(leader, &topic, &partitions, query, offset);
                asking.await
            }
        };
        self.ask_leaders(topic, partitions, patience, ask).await
    }

    /// Queries one leader for the ends of its partitions, and its epochs.
    pub async fn ends_of(
        &self,
        leader: i32,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Partial<Checkpoint>, ClientError> {
        let query = self.query(LATEST_TIMESTAMP);
        let end = |found: &Found| Checkpoint::from_wire(found.offset, found.leader_epoch);
        self.offsets_of(leader, topic, partitions, query, end).await
    }

    /// Queries one leader for the offsets of its partitions.
    async fn offsets_of<T>(
        &self,
        leader: i32,
        topic: &str,
        partitions: &[i32],
        query: Query,
        convert: fn(&Found) -> T,
    ) -> Result<Partial<T>, ClientError> {
        let asked = partitions
            .iter()
            .map(|&partition_index| ListOffsetsPartition {
                partition_index,
                timestamp: query.timestamp,
                ..ListOffsetsPartition::default()
            });
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: query.isolation.number(),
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
                Ok(convert(reported))
            } else {
                let what = format!("cannot list the offsets of partition {partition}");
                Err(ClientError::refused(what, reported.error_code, None))
            };
            offsets.answer(partition, offset);
        }
        Ok(offsets)
    }
}
