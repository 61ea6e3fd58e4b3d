//! A consumer that fails if a partition no longer has the records that were read from it.
//!
//! A restore ends all connections. So a partition is checked at the start, and before a delivery if the client has
//! opened a connection since the previous one was requested.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_kafka::ErrorCode;
use tokio::task::JoinSet;

use super::landmark::{Landmark, Probe};
use crate::{Assignment, Client, ClientError, Consumer, Delivery, clock};

/// Maximum number of concurrent checks. Each holds one batch.
const PROBES_MAX: usize = 16;
/// Time without records after which the ends of the partitions are checked.
const IDLE: Duration = Duration::from_secs(1);

/// How far a partition was read.
#[derive(Debug)]
struct Trail {
    position: i64,
    to: Option<i64>,
    landmark: Option<Landmark>,
    /// [`Client::connections_opened`] before the landmark was fetched.
    connections: u64,
}

#[derive(Debug)]
struct History {
    client: Client,
    topic: String,
    trails: BTreeMap<i32, Trail>,
}

/// Like [`Consumer`], but fails with [`ClientError::OtherHistory`] instead of continuing in another history.
#[derive(Debug)]
pub struct CheckedConsumer {
    consumer: Consumer,
    history: History,
}

impl CheckedConsumer {
    /// `landmarks` are those of an earlier reader, by partition.
    pub async fn open(
        client: &Client,
        topic: &str,
        assignments: &[Assignment],
        landmarks: &BTreeMap<i32, Landmark>,
    ) -> Result<Self, ClientError> {
        let partitions: Vec<_> = assignments.iter().map(|it| it.partition).collect();
        // Connecting later would cause a second check of each partition. The checks retry after a failure.
        for partition in &partitions {
            if client.leader(topic, *partition).await.is_err() {
                break;
            }
        }
        let trails = assignments.iter().map(|assignment| {
            let trail = Trail {
                position: assignment.from,
                to: assignment.to,
                landmark: landmarks.get(&assignment.partition).copied(),
                connections: client.connections_opened(),
            };
            (assignment.partition, trail)
        });
        let mut history = History {
            client: client.clone(),
            topic: topic.to_owned(),
            trails: trails.collect(),
        };
        history.check(&partitions).await?;
        Ok(Self {
            consumer: Consumer::open(client, topic, assignments),
            history,
        })
    }

    /// The landmark at the end of what was delivered of `partition`.
    pub fn landmark(&self, partition: i32) -> Option<Landmark> {
        self.history.trails.get(&partition)?.landmark
    }

    /// See [`Consumer::next`]. It must not be called again after an error, or after it was cancelled.
    pub async fn next(&mut self) -> Option<Result<Delivery, ClientError>> {
        let next = tokio::select! {
            biased;
            next = self.consumer.next() => next?,
            error = self.history.watch_ends() => Err(error),
        };
        Some(match next {
            Ok(delivery) => self.history.advance(&delivery).await.map(|()| delivery),
            Err(error) if error.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                let all: Vec<_> = self.history.trails.keys().copied().collect();
                self.history.check(&all).await.and(Err(error))
            }
            Err(error) => Err(error),
        })
    }
}

impl History {
    async fn advance(&mut self, delivery: &Delivery) -> Result<(), ClientError> {
        let partition = delivery.partition;
        if self.trails[&partition].connections != self.client.connections_opened() {
            self.check(&[partition]).await?;
        }
        let trail = self.trail(partition);
        trail.position = delivery.next;
        trail.connections = delivery.connections;
        // The caller finds a corrupt batch itself, after the records before it.
        if let Ok(Some(landmark)) = Landmark::before(delivery.next, delivery.batches()) {
            trail.landmark = Some(landmark);
        }
        Ok(())
    }

    async fn check(&mut self, partitions: &[i32]) -> Result<(), ClientError> {
        let mut begun = partitions.to_vec();
        begun.retain(|partition| self.trails[partition].position > 0);
        for (partition, end) in self.client.high_watermarks(&self.topic, &begun).await? {
            let position = self.trails[&partition].position;
            if end < position {
                return Err(ClientError::OtherHistory {
                    topic: self.topic.clone(),
                    partition,
                    offset: position - 1,
                });
            }
        }
        for some in begun.chunks(PROBES_MAX) {
            let mut probes = JoinSet::new();
            for &partition in some {
                let Trail {
                    position, landmark, ..
                } = self.trails[&partition];
                let probe = Probe {
                    client: self.client.clone(),
                    topic: self.topic.clone(),
                    partition,
                };
                probes.spawn(async move { (partition, probe.verify(position, landmark).await) });
            }
            for (partition, landmark) in probes.join_all().await {
                self.trail(partition).landmark = landmark?;
            }
        }
        Ok(())
    }

    /// Returns when a partition ends before its assignment, where the consumer would wait for ever.
    async fn watch_ends(&self) -> ClientError {
        let all: Vec<_> = self.trails.keys().copied().collect();
        loop {
            clock::pause(IDLE).await;
            // The consumer reports leaders that do not respond.
            let ends = self.client.high_watermarks(&self.topic, &all).await;
            for (partition, end) in ends.unwrap_or_default() {
                if self.trails[&partition].to.is_some_and(|to| end < to) {
                    let what = format!(
                        "partition {partition} of `{}` has lost its newest records",
                        self.topic
                    );
                    return ClientError::refused(what, ErrorCode::OFFSET_OUT_OF_RANGE, None);
                }
            }
        }
    }

    fn trail(&mut self, partition: i32) -> &mut Trail {
        self.trails
            .get_mut(&partition)
            .expect("only assigned partitions are read")
    }
}
