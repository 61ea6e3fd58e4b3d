//! Reads partitions without a group. Without an end, it also reads those that are added to the topic, from their start.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_client::{Assignment, Client, ClientError, Consumer, Delivery, Missing, Topic};

use crate::partition_watch::PartitionWatch;

pub(super) struct Following<'a> {
    client: &'a Client,
    topic: Topic,
    consumer: Consumer,
    /// What is left to read of each partition.
    remaining: BTreeMap<i32, Assignment>,
    /// The leader epochs of the positions, as far as they are known.
    epochs: BTreeMap<i32, i32>,
    /// `None`: added partitions are not read.
    watch: Option<PartitionWatch>,
}

impl<'a> Following<'a> {
    pub(super) fn open(
        client: &'a Client,
        topic: &Topic,
        assignments: &[Assignment],
        reads_added: bool,
    ) -> Self {
        let epochs = BTreeMap::new();
        Self {
            client,
            topic: topic.clone(),
            consumer: Consumer::open_rewinding(client, topic, assignments, &epochs),
            remaining: assignments.iter().map(|it| (it.partition, *it)).collect(),
            epochs,
            watch: reads_added.then(|| PartitionWatch::start(client, topic)),
        }
    }

    /// `None`: all partitions are at their end, or no record has arrived within `timeout`.
    pub(super) async fn next(
        &mut self,
        timeout: Option<Duration>,
    ) -> Result<Option<Delivery>, ClientError> {
        loop {
            let idle = self.consumer.backlog().idle(timeout.unwrap_or_default());
            let grown = async {
                match &mut self.watch {
                    Some(watch) => watch.grown().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                topic = grown => {
                    self.include(topic);
                }
                idle = idle, if timeout.is_some() => {
                    idle?;
                    if !self.include_unnoticed().await? {
                        return Ok(None);
                    }
                }
                delivery = self.consumer.next() => {
                    return Ok(delivery.transpose()?.inspect(|delivery| self.pass(delivery)));
                }
            }
        }
    }

    fn pass(&mut self, delivery: &Delivery) {
        let partition = delivery.partition;
        if let Some(assignment) = self.remaining.get_mut(&partition) {
            assignment.from = delivery.next;
        }
        match delivery.leader_epoch {
            Some(epoch) => self.epochs.insert(partition, epoch),
            None => self.epochs.remove(&partition),
        };
    }

    /// The records that a timeout has waited for may be in a partition that was added since the last check.
    async fn include_unnoticed(&mut self) -> Result<bool, ClientError> {
        if self.watch.is_none() {
            return Ok(false);
        }
        let topic = self.client.topic(&self.topic.name, Missing::Refuse).await?;
        Ok(self.include(topic))
    }

    /// Starts to read the partitions that are new in `topic`. Returns whether it has any.
    fn include(&mut self, topic: Topic) -> bool {
        let added = Vec::from_iter(
            topic
                .numbers()
                .into_iter()
                .skip(self.topic.partitions.len()),
        );
        if added.is_empty() {
            return false;
        }
        for partition in added {
            let whole = Assignment {
                partition,
                from: 0,
                to: None,
            };
            self.remaining.insert(partition, whole);
        }
        let assignments = Vec::from_iter(self.remaining.values().copied());
        self.consumer = Consumer::open_rewinding(self.client, &topic, &assignments, &self.epochs);
        self.topic = topic;
        true
    }
}
