//! Keeps the partitions of a producer up to date: it uses those that are added, and a topic that it has created gets those that
//! its records name.

use laminarmq_client::{Client, ClientError, Missing, Producer, Topic, clock};
use laminarmq_kafka::ErrorCode;
use std::time::Duration;

use crate::partition_watch::PartitionWatch;

/// A higher number in a record is more likely a mistake than a partition of its source.
pub(super) const CREATED_MAX: usize = 1024;
/// Another node may learn of added partitions later than the one that has confirmed them.
const METADATA_ATTEMPTS: usize = 50;
const METADATA_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Partitions {
    client: Client,
    topic: String,
    /// Whether the topic was missing at the start.
    is_new: bool,
    watch: PartitionWatch,
}

impl Partitions {
    /// Also returns the topic.
    pub(super) async fn find(
        client: &Client,
        name: &str,
        missing: Missing,
    ) -> Result<(Self, Topic), ClientError> {
        let found = client.topic(name, Missing::Refuse).await;
        let is_new = matches!(found, Err(ClientError::NoSuchTopic(_)));
        // The second request also gives an error of access the right that a producer needs.
        let topic = match found {
            Err(error) if missing == Missing::Create && !error.retriable() => {
                client.topic(name, missing).await?
            }
            found => found?,
        };
        let partitions = Self {
            client: client.clone(),
            topic: name.to_owned(),
            is_new,
            watch: PartitionWatch::start(client, &topic),
        };
        Ok((partitions, topic))
    }

    pub(super) async fn follow(&mut self, producer: &mut Producer) {
        if let Some(topic) = self.watch.try_grown() {
            producer.include_partitions(&topic).await;
        }
    }

    /// Fails unless `producer` can write to `partition` afterwards.
    pub(super) async fn provide(
        &mut self,
        producer: &mut Producer,
        partition: usize,
    ) -> Result<(), ClientError> {
        if self.is_new && (producer.partitions()..CREATED_MAX).contains(&partition) {
            // After a failure, later records do not try again.
            self.is_new = false;
            let topic = grow(&self.client, &self.topic, partition + 1).await?;
            producer.include_partitions(&topic).await;
            self.is_new = true;
        }
        if partition < producer.partitions() {
            return Ok(());
        }
        Err(ClientError::NoSuchPartition {
            topic: self.topic.clone(),
            partition: i32::try_from(partition).unwrap_or(i32::MAX),
            count: producer.partitions(),
        })
    }
}

/// Gives a topic at least `count` partitions, and returns it.
pub(super) async fn grow(client: &Client, name: &str, count: usize) -> Result<Topic, ClientError> {
    let total = i32::try_from(count).unwrap_or(i32::MAX);
    match client.add_partitions(name, total, false).await {
        // Another writer has added them.
        Err(error) if error.code() == Some(ErrorCode::INVALID_PARTITIONS) => {
            let topic = client.topic(name, Missing::Refuse).await?;
            return if topic.partitions.len() < count {
                Err(error)
            } else {
                Ok(topic)
            };
        }
        added => added?,
    }
    for _ in 1..METADATA_ATTEMPTS {
        let topic = client.topic(name, Missing::Refuse).await?;
        if topic.partitions.len() >= count {
            return Ok(topic);
        }
        clock::pause(METADATA_PAUSE).await;
    }
    client.topic(name, Missing::Refuse).await
}
