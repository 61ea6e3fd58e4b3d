//! Parses lines into records, and passes them to the producer.

use super::conventions::Conventions;
use std::time::Instant;

use laminarmq_client::clock;
use laminarmq_client::{Client, ClientError, Producer, Stopped, partition_of_key};
use laminarmq_control::queues::{DUE_HEADER, ID_HEADER};
use laminarmq_input::chunk::Chunk;
use laminarmq_input::record::Parsed;
use laminarmq_kafka::batch::NewRecord;
use laminarmq_text::failure::Failure;
use laminarmq_text::input::Input;
use tokio::time::timeout;

use super::key_places::KeyPlaces;
use super::outcome::End;
use super::partitions::Partitions;
use super::reading::Reading;
use super::{OnError, ProduceArgs};
use crate::age_limit::AgeLimit;
use crate::topic_config::{RETENTION_MS, visible_configs};

/// State of an import, from the input lines to the producer.
pub(super) struct Writer<'a> {
    pub(super) args: &'a ProduceArgs,
    pub(super) headers: Vec<(&'a str, Option<&'a [u8]>)>,
    pub(super) partition: Option<usize>,
    pub(super) partitions: Partitions,
    pub(super) reading: Reading,
    pub(super) producer: Producer,
    /// The first line that was not processed.
    pub(super) next_line: u64,
    /// The number of records that the producer has got.
    pub(super) pushed: u64,
    pub(super) conventions: Conventions,
    pub(super) client: Client,
    /// Read at the first record that has its own timestamp.
    pub(super) age_limit: Option<AgeLimit>,
    /// Set if a tombstone must go to the partitions that have its key.
    pub(super) key_places: Option<KeyPlaces>,
    /// Whether the producer has got a record that is no tombstone.
    pub(super) has_values: bool,
}

impl Writer<'_> {
    /// Returns the next input, and sends batches that are due meanwhile. `first` is returned first:
    /// it was read earlier.
    pub(super) async fn next_chunk(
        &mut self,
        input: &mut Input,
        first: &mut Option<Chunk>,
    ) -> Result<Option<Chunk>, End> {
        if first.is_some() {
            return Ok(first.take());
        }
        loop {
            let next = match self.producer.due() {
                None => input.next().await,
                Some(due) => {
                    let wait = due.saturating_duration_since(clock::now());
                    match timeout(wait, input.next()).await {
                        Ok(next) => next,
                        Err(_) => {
                            let sent = self.producer.send_due(clock::now()).await;
                            sent.map_err(|Stopped| End::Broken)?;
                            continue;
                        }
                    }
                }
            };
            return next.map_err(End::Unreadable);
        }
    }

    pub(super) async fn send(&mut self, chunk: &Chunk) -> Result<(), End> {
        self.partitions.follow(&mut self.producer).await;
        let now = clock::now();
        let timestamp = clock::wall_ms();
        for (number, line) in (chunk.first..).zip(&chunk.lines) {
            if self.args.on_error == OnError::Stop && self.producer.has_refused() {
                return Err(End::Refused);
            }
            match self.reading.parse(chunk, number, line) {
                Ok(Some(parsed)) => {
                    if let Some(own) = parsed.timestamp
                        && let Some(error) = self.check_age(own, timestamp).await
                    {
                        self.producer.refuse(number, error);
                    } else {
                        self.push(parsed, number, now, timestamp).await?;
                    }
                }
                Ok(None) => {}
                Err(error) => self.producer.refuse(number, error),
            }
            self.next_line = number + 1;
        }
        Ok(())
    }

    /// Writes the tombstone of `--tombstone` if the input was empty.
    pub(super) async fn end_input(&mut self) -> Result<(), End> {
        if self.next_line > 1 {
            return Ok(());
        }
        if self.reading.deletes_key {
            return self
                .push(Parsed::default(), 1, clock::now(), clock::wall_ms())
                .await;
        }
        if self.args.tombstone || (self.args.null_empty && self.reading.fixed_key.is_some()) {
            let failure = Failure::failed("the input is empty, so no tombstone is written");
            return Err(End::Unreadable(
                failure.hint("`-k KEY --tombstone` without a file writes one"),
            ));
        }
        Ok(())
    }

    /// The reason to reject a record with this timestamp, if the topic would delete it at once.
    pub(super) async fn check_age(&mut self, timestamp: i64, now_ms: i64) -> Option<ClientError> {
        if self.age_limit.is_none() {
            let topic = &self.args.topic;
            let mut configs = match visible_configs(&self.client, topic).await {
                Ok(configs) => configs,
                Err(error) => return Some(error),
            };
            let timestamp_type = configs.get("message.timestamp.type");
            if timestamp_type.is_some_and(|name| name == "LogAppendTime") {
                configs.remove(RETENTION_MS);
            }
            self.age_limit = Some(AgeLimit::of(topic, &configs));
        }
        let limit = self.age_limit.as_ref()?;
        limit
            .is_expired(timestamp, now_ms)
            .then(|| limit.rejection())
    }

    async fn push(
        &mut self,
        parsed: Parsed<'_>,
        number: u64,
        now: Instant,
        timestamp: i64,
    ) -> Result<(), End> {
        let null_empty = self.args.null_empty || self.args.tombstone;
        let partition = self.partition.or(parsed.partition);
        if let Some(partition) = partition.filter(|named| *named >= self.producer.partitions())
            // Boxed, so that the future of all other records stays small.
            && let Err(error) = Box::pin(self.partitions.provide(&mut self.producer, partition)).await
        {
            self.producer.refuse(number, error);
            return Ok(());
        }
        let own = parsed.headers.iter();
        let own = own.map(|(name, value)| (name.as_str(), value.as_deref()));
        let all: Vec<(&str, Option<&[u8]>)>;
        let due = self.args.destination.due_header(timestamp);
        let id =
            self.args.job_id.as_ref().map(|source| {
                source.id_of(parsed.value.as_deref().unwrap_or_default(), self.pushed)
            });
        let Ok(id) = id
            .transpose()
            .map_err(|error| self.producer.refuse(number, error))
        else {
            return Ok(());
        };
        self.pushed += 1;
        let headers = if due.is_some() || id.is_some() {
            let of_job = [
                (DUE_HEADER, due.as_deref().map(str::as_bytes)),
                (ID_HEADER, id.as_deref()),
            ];
            let of_job = of_job.into_iter().filter(|(_, value)| value.is_some());
            let others = own.chain(self.headers.iter().copied());
            let others = others.filter(|(name, _)| of_job.clone().all(|(added, _)| added != *name));
            all = others.chain(of_job.clone()).collect();
            &all
        } else if parsed.headers.is_empty() {
            &self.headers
        } else {
            all = own.chain(self.headers.iter().copied()).collect();
            &all
        };
        let key = self.reading.fixed_key.as_deref().or(parsed.key.as_deref());
        let record = NewRecord {
            timestamp: parsed.timestamp.unwrap_or(timestamp),
            // With its id as the key, the duplicates of a job reach the same partition.
            key: key
                .filter(|key| !(null_empty && key.is_empty()))
                .or(id.as_deref()),
            value: (parsed.value.as_deref()).filter(|value| !(null_empty && value.is_empty())),
            headers,
        };
        let count = self.producer.partitions();
        if let (None, Some(key), None) = (partition, record.key, record.value)
            && let Some(places) = self.key_places.as_mut().filter(|_| count > 1)
        {
            // Boxed, so that the future of all other records stays small.
            let found = Box::pin(partitions_of_tombstone(places, key, count, self.has_values));
            for partition in found.await.map_err(End::Unreadable)? {
                let pushed = self.producer.push(&record, Some(partition), number, now);
                pushed.await.map_err(|Stopped| End::Broken)?;
            }
            return Ok(());
        }
        self.has_values |= record.value.is_some();
        let partition = partition.or_else(|| {
            self.conventions
                .partition(record.key, self.producer.partitions())
        });
        let pushed = self.producer.push(&record, partition, number, now);
        pushed.await.map_err(|Stopped| End::Broken)
    }
}

/// With `has_values`, the producer may still be sending a value of the key, to the partition of its own hash.
async fn partitions_of_tombstone(
    places: &mut KeyPlaces,
    key: &[u8],
    count: usize,
    has_values: bool,
) -> Result<Vec<usize>, Failure> {
    let mut partitions = places.find(key, count).await.map_err(|error| {
        Failure::failed(format_args!(
            "cannot find the partitions that have the key of a tombstone: {error}"
        ))
        .hint("name the hash of the topic's producers with --partitioner, or the partition with -p")
    })?;
    let own = partition_of_key(key, count);
    if partitions.is_empty() || (has_values && !partitions.contains(&own)) {
        partitions.push(own);
    }
    Ok(partitions)
}
