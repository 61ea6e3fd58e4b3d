//! The size of all topics: one request per node, for all partitions that it leads.
//!
//! Values that a node does not return are left out and not retried: the result is only for
//! overviews.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsTopic,
};
use laminarmq_kafka::messages::{DescribeLogDirsRequest, ListOffsetsRequest};
use tokio::task::JoinSet;

use crate::{Admin, ClientError, Purpose, Span, Topic};

/// Maximum number of partitions in one request.
const PARTITIONS_MAX: usize = 2000;

/// A topic and the index of a partition.
pub type Place = (String, i32);

impl Admin {
    /// Fetches the start and end offset of all partitions of `topics` whose leaders respond.
    pub async fn all_bounds(&self, topics: &[Topic]) -> BTreeMap<Place, Span> {
        let mut asking = JoinSet::new();
        for (leader, places) in by_leader(topics) {
            for places in places.chunks(PARTITIONS_MAX) {
                let admin = self.clone();
                let places = places.to_vec();
                asking.spawn(async move {
                    let ask = |timestamp| admin.offsets_of_all(leader, &places, timestamp);
                    tokio::try_join!(ask(EARLIEST_TIMESTAMP), ask(LATEST_TIMESTAMP))
                });
            }
        }
        let mut bounds = BTreeMap::new();
        for (starts, mut ends) in asking.join_all().await.into_iter().flatten() {
            for (place, start) in starts {
                if let Some(end) = ends.remove(&place) {
                    bounds.insert(place, (start, end.max(start)));
                }
            }
        }
        bounds
    }

    /// For all partitions of `topics` whose leaders respond, fetches the first offset whose record is not older than
    /// this timestamp, in milliseconds since the Unix epoch; `None`: all records are older.
    pub async fn all_offsets_at(
        &self,
        topics: &[Topic],
        timestamp: i64,
    ) -> BTreeMap<Place, Option<i64>> {
        let mut asking = JoinSet::new();
        for (leader, places) in by_leader(topics) {
            for places in places.chunks(PARTITIONS_MAX) {
                let admin = self.clone();
                let places = places.to_vec();
                asking.spawn(async move {
                    let offsets = admin.offsets_of_all(leader, &places, timestamp.max(0));
                    offsets.await.unwrap_or_default()
                });
            }
        }
        let offsets = asking.join_all().await.into_iter().flatten();
        let known =
            offsets.map(|(place, offset)| (place, Some(offset).filter(|offset| *offset >= 0)));
        known.collect()
    }

    async fn offsets_of_all(
        &self,
        leader: i32,
        places: &[Place],
        timestamp: i64,
    ) -> Result<BTreeMap<Place, i64>, ClientError> {
        let Some((topic, partition)) = places.first() else {
            return Ok(BTreeMap::new());
        };
        let mut topics: Vec<ListOffsetsTopic> = Vec::new();
        for (name, partition_index) in places {
            if topics.last().is_none_or(|topic| topic.name != *name) {
                topics.push(ListOffsetsTopic {
                    name: name.clone(),
                    ..ListOffsetsTopic::default()
                });
            }
            if let Some(topic) = topics.last_mut() {
                topic.partitions.push(ListOffsetsPartition {
                    partition_index: *partition_index,
                    timestamp,
                    ..ListOffsetsPartition::default()
                });
            }
        }
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics,
            ..ListOffsetsRequest::default()
        };
        let connection = self.node(leader, topic, *partition, Purpose::Queries);
        let response = connection.await?.call(&request).await?;
        let reported = response.topics.into_iter().flat_map(|topic| {
            let name = topic.name;
            let good = topic
                .partitions
                .into_iter()
                .filter(|reported| reported.error_code.is_none());
            good.map(move |reported| ((name.clone(), reported.partition_index), reported.offset))
        });
        Ok(reported.collect())
    }

    /// Fetches the size on disk, in bytes, of all partitions whose leaders respond.
    pub async fn all_bytes(&self, topics: &[Topic]) -> BTreeMap<Place, u64> {
        let mut asking = JoinSet::new();
        for (leader, places) in by_leader(topics) {
            let admin = self.clone();
            asking.spawn(async move {
                let (topic, partition) = places.first()?;
                let connection = admin.node(leader, topic, *partition, Purpose::Queries);
                let request = DescribeLogDirsRequest { topics: None };
                let response = connection.await.ok()?.call(&request).await.ok()?;
                Some((places, response))
            });
        }
        let mut bytes = BTreeMap::new();
        for (places, response) in asking.join_all().await.into_iter().flatten() {
            let topics = response
                .results
                .into_iter()
                .flat_map(|directory| directory.topics);
            for topic in topics {
                for reported in topic.partitions {
                    let place = (topic.name.clone(), reported.partition_index);
                    if places.binary_search(&place).is_ok() {
                        bytes.insert(place, u64::try_from(reported.partition_size).unwrap_or(0));
                    }
                }
            }
        }
        bytes
    }
}

/// The partitions that each node leads, in order.
fn by_leader(topics: &[Topic]) -> BTreeMap<i32, Vec<Place>> {
    let mut by_leader: BTreeMap<i32, Vec<Place>> = BTreeMap::new();
    for topic in topics {
        for partition in &topic.partitions {
            if let Some(leader) = partition.leader {
                let places = by_leader.entry(leader).or_default();
                places.push((topic.name.clone(), partition.index));
            }
        }
    }
    for places in by_leader.values_mut() {
        places.sort_unstable();
    }
    by_leader
}
