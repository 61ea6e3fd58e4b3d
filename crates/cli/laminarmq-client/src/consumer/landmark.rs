//! Recognises the history of a partition by one of its records.
//!
//! A restored partition gives old offsets to new records, and may keep all its ids and epochs. Retention and compaction
//! remove records, but never put another one at an offset.

use crc_fast::{CrcAlgorithm, Digest};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{Batch, BatchError, Batches, Record, batches};
use laminarmq_kafka::messages::FetchRequest;
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic};

use super::delivery::LIMITS;
use super::fetcher::is_withheld;
use crate::{Client, ClientError, Isolation, Right};
use laminarmq_admin::Attempts;

/// A record that was read. It may be aborted, or the marker of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Landmark {
    pub offset: i64,
    /// Its [`record_digest`].
    pub digest: u64,
    pub leader_epoch: Option<i32>,
}

/// A checksum of what copies and exports keep of a record. It is stored, and must never change.
pub fn record_digest(record: &Record) -> u64 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    digest.update(&record.timestamp.to_be_bytes());
    let mut add = |field: Option<&[u8]>| {
        let length = field.map_or(u64::MAX, |bytes| bytes.len() as u64);
        digest.update(&length.to_be_bytes());
        digest.update(field.unwrap_or_default());
    };
    add(record.key.as_deref());
    add(record.value.as_deref());
    for header in &record.headers {
        add(Some(header.key_text().as_bytes()));
        add(header.value.as_deref());
    }
    digest.finalize()
}

impl Landmark {
    /// The last record before `end`, from the last of the batches that begins before it and has records.
    pub fn before(end: i64, batches: Batches) -> Result<Option<Self>, BatchError> {
        let mut last = None;
        for batch in batches {
            let batch = batch?;
            if batch.header().base_offset < end && batch.header().record_count > 0 {
                last = Some(batch);
            }
        }
        last.map_or(Ok(None), |batch| Self::in_batch(end, &batch))
    }

    pub(crate) fn in_batch(end: i64, batch: &Batch) -> Result<Option<Self>, BatchError> {
        batch.verify()?;
        let mut last = None;
        for record in batch.records(&LIMITS)? {
            let record = record?;
            if record.offset >= end {
                break;
            }
            last = Some(record);
        }
        Ok(last.map(|record| Self {
            offset: record.offset,
            digest: record_digest(&record),
            leader_epoch: Some(batch.header().partition_leader_epoch).filter(|epoch| *epoch >= 0),
        }))
    }
}

/// What has become of the record of a landmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    Present,
    /// Retention or compaction has removed it, if the partition does not end before it.
    Removed,
    Replaced,
}

impl Client {
    /// Makes one attempt.
    pub async fn compare_landmark(
        &self,
        topic: &str,
        partition: i32,
        known: Landmark,
    ) -> Result<Evidence, ClientError> {
        let probe = Probe {
            client: self.clone(),
            topic: topic.to_owned(),
            partition,
        };
        probe.compare(known).await
    }
}

/// What a partition has at an offset.
enum Found {
    Record(Landmark),
    /// Compaction has removed the record.
    Hole,
    OutOfRange,
}

/// Looks up landmarks in one partition.
pub(super) struct Probe {
    pub(super) client: Client,
    pub(super) topic: String,
    pub(super) partition: i32,
}

impl Probe {
    /// Fails if the partition contradicts the `known` landmark. Without one, returns that before `position`.
    pub(super) async fn verify(
        &self,
        position: i64,
        known: Option<Landmark>,
    ) -> Result<Option<Landmark>, ClientError> {
        let mut attempts = Attempts::within(self.client.options().delivery_timeout);
        loop {
            match self.verify_once(position, known).await {
                Ok(landmark) => return Ok(landmark),
                Err(error) => {
                    self.client.forget(&self.topic);
                    attempts.after(error).await?;
                }
            }
        }
    }

    async fn verify_once(
        &self,
        position: i64,
        known: Option<Landmark>,
    ) -> Result<Option<Landmark>, ClientError> {
        let Some(known) = known else {
            return Ok(match self.find(position - 1).await? {
                Found::Record(landmark) => Some(landmark),
                Found::Hole | Found::OutOfRange => None,
            });
        };
        if self.compare(known).await? == Evidence::Replaced {
            return Err(ClientError::OtherHistory {
                topic: self.topic.clone(),
                partition: self.partition,
                offset: known.offset,
            });
        }
        Ok(Some(known))
    }

    async fn compare(&self, known: Landmark) -> Result<Evidence, ClientError> {
        Ok(match self.find(known.offset).await? {
            Found::Record(found) if found.digest == known.digest => Evidence::Present,
            Found::Record(_) => Evidence::Replaced,
            Found::Hole if self.has_epoch_ended_before(known).await? => Evidence::Replaced,
            Found::Hole | Found::OutOfRange => Evidence::Removed,
        })
    }

    async fn find(&self, offset: i64) -> Result<Found, ClientError> {
        let Self {
            client,
            topic,
            partition,
        } = self;
        // The first batch is returned whatever its size.
        let wanted = FetchPartition {
            partition: *partition,
            fetch_offset: offset,
            partition_max_bytes: 1,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            isolation_level: Isolation::ReadUncommitted.number(),
            topics: vec![FetchTopic {
                topic: topic.clone(),
                partitions: vec![wanted],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let leader = client.leader_node(topic, *partition).await?;
        let response = client
            .call_leader(crate::CLIENT_ID, leader, topic, *partition, &request)
            .await?;
        self.check(response.error_code)?;
        let mut reported = response.responses.into_iter().flat_map(|it| it.partitions);
        // Kafka responds without partitions to a client that exceeds its quota.
        let reported = reported
            .next()
            .ok_or_else(|| self.error(ErrorCode::REQUEST_TIMED_OUT))?;
        if reported.error_code == ErrorCode::OFFSET_OUT_OF_RANGE {
            return Ok(Found::OutOfRange);
        }
        self.check(reported.error_code)?;
        // A hole has a later batch. The leader may have begun a download from its tier, which the next attempt finds.
        if is_withheld(&reported, offset, Isolation::ReadUncommitted) {
            return Err(ClientError::Withheld {
                topic: topic.clone(),
                partition: *partition,
                offset,
            });
        }
        match Landmark::before(
            offset.saturating_add(1),
            batches(reported.records.into_bytes()),
        ) {
            Ok(Some(found)) if found.offset == offset => Ok(Found::Record(found)),
            Ok(_) => Ok(Found::Hole),
            Err(source) => Err(ClientError::Batch {
                partition: *partition,
                source,
            }),
        }
    }

    /// Whether the offset of the landmark belongs to a later leader now. Compaction does not move the ends of epochs.
    async fn has_epoch_ended_before(&self, landmark: Landmark) -> Result<bool, ClientError> {
        let Some(leader_epoch) = landmark.leader_epoch else {
            return Ok(false);
        };
        let leader = self.client.leader_node(&self.topic, self.partition).await?;
        let epochs = [(self.partition, leader_epoch)].into();
        let ends = self.client.ends_of_epochs(leader, &self.topic, &epochs);
        let end = ends.await?.complete()?.remove(&self.partition).flatten();
        Ok(end.is_some_and(|end| end <= landmark.offset))
    }

    fn check(&self, code: ErrorCode) -> Result<(), ClientError> {
        if code.is_none() {
            Ok(())
        } else {
            Err(self.error(code))
        }
    }

    fn error(&self, code: ErrorCode) -> ClientError {
        let what = format!(
            "cannot read partition {} of `{}`",
            self.partition, self.topic
        );
        ClientError::refused(what, code, None)
            .needing(Right::OnTopic("read", &self.topic), self.client.options())
    }
}
