//! Writes many records to a topic as they are, so that the same command can continue after any interruption without
//! losing a record: `topic import` and `topic copy`.
//!
//! - Each partition gets the records of its source in order, and nothing after a record that was not written.
//! - A config that would reject or change a record is overridden before that record is sent, and restored at the end.
//! - No record is written that the target would delete at once for its age. A new target has its expiry suspended instead.

mod authors;
pub(super) mod codec_field;
mod description;
pub(super) mod finished_jobs;
mod losses;
mod obstacles;
mod overrides;
mod parts;
mod positions;
pub(super) mod queue_parts;
pub(super) mod schemas;
mod suspension;
mod target;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use laminarmq_client::clock;
use laminarmq_client::{
    Acks, Client, Landmark, Producer, ProducerOptions, Stopped, Summary, Topic,
};
use laminarmq_control::backup::EXPIRY_SUSPENDED;
use laminarmq_kafka::batch::{Compression, NewRecord};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, human};
use serde::Serialize;

pub(super) use self::description::Description;
pub(super) use self::losses::Losses;
use self::obstacles::{Obstacle, Obstacles};
use self::overrides::Overrides;
pub(super) use self::parts::{LossArgs, PartArgs};
use self::positions::{Bounds, Positions};
pub(super) use self::positions::{Continuation, Reading, Source, copied_ends, copy_group};
use self::suspension::Suspension;
pub(super) use self::target::Target;
use crate::age_limit::AgeLimit;
use crate::topic_config::{Configs, is_on, limit};

/// Batch size in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// Where the records of a transfer come from.
#[derive(Debug, Clone, Copy)]
pub(super) enum Origin {
    /// A topic. It has accepted them once, so the target accepts them too.
    Topic,
    /// Another program. The target validates them as usual.
    Other,
}

/// A source of records and their target.
#[derive(Debug)]
pub(super) struct Route<'a> {
    /// It must read uncommitted, to find the written batches even after an open transaction.
    pub(super) client: &'a Client,
    pub(super) topic: &'a Topic,
    /// Set if this run has created the topic, and suspended its expiry.
    pub(super) suspension: Option<Suspension>,
    /// If it has another number of partitions, keys select the partitions, and the transfer cannot be continued.
    pub(super) source: Source,
    pub(super) origin: Origin,
    /// Start a new transfer even if the target has records.
    pub(super) append: bool,
}

/// A record with its place in the source.
#[derive(Debug)]
pub(super) struct Item<'a> {
    pub(super) record: NewRecord<'a>,
    pub(super) codec: Compression,
    pub(super) partition: i32,
    /// The position after the record.
    pub(super) next: i64,
    /// Increases from record to record, and identifies this one in the summary.
    pub(super) tag: u64,
}

/// A time on both clocks, which is read once for many records.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    steady: Instant,
    pub(super) wall_ms: i64,
}

impl Now {
    pub(super) fn read() -> Self {
        Self {
            steady: clock::now(),
            wall_ms: clock::wall_ms(),
        }
    }
}

/// The result of a transfer.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) summary: Summary,
    /// Set if a record is too old, or configs could not be overridden or restored.
    pub(super) failure: Option<Failure>,
}

impl Outcome {
    /// Whether all processed records were written, and the topic has its configs.
    pub(super) fn is_clean(&self) -> bool {
        self.summary.failures.is_empty()
            && self.summary.refused_count == 0
            && self.failure.is_none()
    }
}

/// A transfer in progress. It must end with [`Self::finish`].
#[derive(Debug)]
pub(super) struct Transfer {
    topic: String,
    producer: Producer,
    /// `None`: the partition of a record depends on its key.
    positions: Option<Positions>,
    obstacles: Obstacles,
    overrides: Overrides,
    age_limit: AgeLimit,
    suspension: Option<Suspension>,
    /// Whether the target had `expiry.suspended` when this run opened it.
    is_suspended: bool,
    failure: Option<Failure>,
}

impl Transfer {
    /// Starts a transfer, or continues an earlier one. If `check` fails, no position has changed.
    pub(super) async fn open(
        route: Route<'_>,
        check: impl FnOnce(&Continuation) -> Result<(), Failure>,
    ) -> Result<Self, Failure> {
        let mut overrides = Overrides::open(route.client, route.topic).await?;
        let configs = overrides.originals();
        let (mut producer, positions) = match start(&route, &configs, check).await {
            Ok(started) => started,
            Err(failure) => {
                // Those of a transfer that was killed. If this fails too, the next one tries again.
                let _ = overrides.restore().await;
                return Err(failure);
            }
        };
        producer.keep_timestamps();
        let mut obstacles = Obstacles::of(&configs);
        if matches!(route.origin, Origin::Other) {
            for rejection in [Obstacle::Timestamp, Obstacle::NoKey, Obstacle::Size] {
                obstacles.forget(rejection);
            }
        }
        Ok(Self {
            topic: route.topic.name.clone(),
            producer,
            positions,
            obstacles,
            overrides,
            age_limit: AgeLimit::of(&route.topic.name, &configs),
            suspension: route.suspension,
            is_suspended: is_on(&configs, EXPIRY_SUSPENDED),
            failure: None,
        })
    }

    /// Whether the same command can continue the transfer.
    pub(super) fn is_resumable(&self) -> bool {
        self.positions.is_some()
    }

    /// The time since which earlier runs have not read the source completely; `None`: there were none.
    pub(super) fn read_ms(&self) -> Option<i64> {
        self.positions.as_ref()?.read_ms()
    }

    /// Whether earlier runs have written records that were not read again yet.
    pub(super) fn is_behind(&self) -> bool {
        self.positions.as_ref().is_some_and(Positions::is_behind)
    }

    /// The number of records at the start of the source that earlier runs have written, if it is read from position 0
    /// again.
    pub(super) fn rewind(&mut self) -> u64 {
        let parts = self
            .positions
            .iter_mut()
            .flat_map(|it| it.parts.values_mut());
        let written = parts.map(|part| {
            part.written += u64::try_from(part.position).unwrap_or(0);
            part.position = 0;
            part.written
        });
        written.sum()
    }

    /// The position after the last processed record of `partition`, if the transfer has positions.
    pub(super) fn position(&self, partition: i32) -> Option<i64> {
        Some(self.positions.as_ref()?.parts.get(&partition)?.position)
    }

    /// What earlier runs have read last of each partition.
    pub(super) fn landmarks(&self) -> BTreeMap<i32, Landmark> {
        let positions = self.positions.as_ref();
        positions.map(|it| it.landmarks.clone()).unwrap_or_default()
    }

    /// Sets the landmark that is stored with the position of `partition`.
    pub(super) fn set_landmark(&mut self, partition: i32, landmark: Option<Landmark>) {
        if let (Some(positions), Some(landmark)) = (&mut self.positions, landmark) {
            positions.landmarks.insert(partition, landmark);
        }
    }

    /// The number of records after the position of `partition` that earlier runs have written.
    pub(super) fn written(&self, partition: i32) -> u64 {
        let part = self
            .positions
            .as_ref()
            .and_then(|it| it.parts.get(&partition));
        part.map_or(0, |part| part.written)
    }

    /// The digest that the next record of `partition` must have, if it is the last that earlier runs have written.
    pub(super) fn expected_digest(&self, partition: i32) -> Option<u64> {
        let digest = self.positions.as_ref()?.last_written.get(&partition)?;
        (self.written(partition) == 1).then_some(*digest)
    }

    /// Moves the position of `partition` past offsets without records.
    pub(super) fn skip_to(&mut self, partition: i32, next: i64) {
        if let Some(positions) = &mut self.positions {
            positions.parts.entry(partition).or_default().position = next;
        }
    }

    /// The oldest timestamp that the target retains. `None`: it retains all.
    pub(super) fn oldest_ms(&self, now: Now) -> Option<i64> {
        self.age_limit.oldest_ms(now.wall_ms)
    }

    /// Stops the transfer if the target would delete a record with this timestamp at once. [`Self::finish`] returns the reason.
    pub(super) fn check_age(&mut self, timestamp: i64, now: Now) -> Result<(), Stopped> {
        if self.age_limit.is_expired(timestamp, now.wall_ms) {
            self.failure = Some(self.age_limit.failure());
            return Err(Stopped);
        }
        Ok(())
    }

    /// Writes the next record of a partition, unless it is already there. After an error, [`Self::finish`] returns the
    /// reason.
    pub(super) async fn push(&mut self, item: &Item<'_>, now: Now) -> Result<(), Stopped> {
        if let Some(positions) = &mut self.positions
            && let Some(part) = positions.parts.get_mut(&item.partition)
            && part.written > 0
        {
            part.written -= 1;
            part.position = item.next;
            return Ok(());
        }
        self.check_age(item.record.timestamp, now)?;
        if let Some(suspension) = &mut self.suspension {
            suspension.observe(item.record.timestamp, now.wall_ms);
        }
        while let Some(obstacle) = self.obstacles.take(&item.record, now.wall_ms) {
            // Boxed, so that the future of all other records stays small.
            Box::pin(self.remove(obstacle)).await?;
        }
        let partition = usize::try_from(item.partition)
            .ok()
            .filter(|_| self.is_resumable());
        self.producer.set_codec(item.codec);
        self.producer
            .push(&item.record, partition, item.tag, now.steady)
            .await?;
        if self.is_resumable() && self.producer.has_refused() {
            return Err(Stopped);
        }
        self.skip_to(item.partition, item.next);
        Ok(())
    }

    async fn remove(&mut self, obstacle: Obstacle) -> Result<(), Stopped> {
        let topic = &self.topic;
        let purpose = obstacle.purpose();
        let applied = self.overrides.apply(obstacle.overrides()).await;
        match (applied, obstacle) {
            (Ok(names), _) if names.is_empty() => {}
            (Ok(names), _) => output::note(format_args!(
                "changing {} of `{topic}` until this command ends, {purpose}",
                names.join(", ")
            )),
            (Err(error), Obstacle::AppendTime) => {
                let what =
                    format_args!("`{topic}` would replace the timestamps of the records: {error}");
                let hint = "set message.timestamp.type=CreateTime, then run the same command again";
                self.failure = Some(Failure::failed(what).hint(hint));
                return Err(Stopped);
            }
            // The broker may accept the record nevertheless, and reports it otherwise.
            (Err(error), _) => output::warn(
                Harmless::Fails,
                format_args!("cannot change the configs of `{topic}` {purpose}: {error}"),
            ),
        }
        Ok(())
    }

    /// Waits until all records are acknowledged, restores the configs, and stores the positions. `is_complete`: the
    /// source was read to its end.
    pub(super) async fn finish(mut self, is_complete: bool) -> Outcome {
        let summary = self.producer.finish().await;
        if let Err(error) = self.overrides.restore().await {
            let topic = &self.topic;
            let configs = self.overrides.pending().join(", ");
            let what = format_args!("cannot restore {configs} of `{topic}`: {error}");
            let failure = Failure::failed(what).hint("run the same command again to continue");
            self.failure.get_or_insert(failure);
        }
        let outcome = Outcome {
            summary,
            failure: self.failure,
        };
        // Otherwise the position of a partition is before records that are already written.
        if let Some(positions) = self.positions.filter(|it| !it.is_behind())
            && outcome.is_clean()
        {
            // If this fails, the earlier positions are still correct.
            let _ = positions.close(is_complete).await;
        }
        if is_complete && outcome.is_clean() {
            match self.suspension {
                Some(suspension) => suspension.finish().await,
                None if self.is_suspended => suspension::note_suspended(&self.topic),
                None => {}
            }
        }
        outcome
    }
}

/// Creates the producer for a target with these configs.
async fn start(
    route: &Route<'_>,
    configs: &Configs,
    check: impl FnOnce(&Continuation) -> Result<(), Failure>,
) -> Result<(Producer, Option<Positions>), Failure> {
    let Route {
        client,
        topic,
        source,
        ..
    } = route;
    let bounds = client.bounds(&topic.name, &topic.numbers()).await?;
    let mut positions = Positions::load(client, topic, source).await?;
    let is_continued = positions.read_ms().is_some();
    let count = source.starts.len();
    let target_count = topic.partitions.len();
    let is_by_key = count != target_count;
    if is_continued && is_by_key && !route.append {
        let name = &topic.name;
        let what = format_args!(
            "the copy cannot continue: the source has {count} partitions now, and `{name}` has {target_count}"
        );
        return Err(Failure::failed(what).hint(
            "give both the same number with `laminarmq topic add-partitions`, or copy to a new topic",
        ));
    }
    if !is_continued && !route.append {
        refuse_records(&topic.name, &bounds)?;
    }
    let batch_bytes = usize::try_from(limit(configs, "max.message.bytes"));
    let options = ProducerOptions {
        acks: Acks::All,
        codec: Compression::None,
        linger: Duration::from_millis(5),
        batch_bytes: batch_bytes.map_or(BATCH_BYTES, |bytes| bytes.min(BATCH_BYTES)),
        first_partition: clock::wall_ms().unsigned_abs(),
    };
    let (mut producer, positions) = if is_by_key {
        (Producer::open(client, topic, options).await?, None)
    } else {
        let (identity, sequences) = positions.resume(client, source, &bounds, check).await?;
        (
            Producer::resume(client, topic, options, identity, sequences).await?,
            Some(positions),
        )
    };
    if is_on(configs, "queue.enable") {
        producer.set_client_id(laminarmq_control::queues::COPY_CLIENT_ID);
    }
    Ok((producer, positions))
}

/// Adds a field to the object that `lines` ends with.
pub(super) fn add_field(name: &str, value: &impl Serialize, lines: &mut Vec<u8>) {
    assert!(lines.ends_with(b"}\n"), "a line with an object");
    lines.truncate(lines.len() - 2);
    let value = serde_json::to_string(value).expect("text and numbers become JSON");
    lines.extend_from_slice(format!(",\"{name}\":{value}}}\n").as_bytes());
}

/// Rejects a topic that has records, since they are not from this source.
fn refuse_records(topic: &str, bounds: &Bounds) -> Result<(), Failure> {
    let there: i64 = bounds.values().map(|(start, end)| end - start).sum();
    if there == 0 {
        return Ok(());
    }
    let there = human::plural(there.unsigned_abs(), "record");
    let what = format_args!("topic `{topic}` has {there} already");
    Err(Failure::failed(what).hint("use a new topic, or add to this one with --append"))
}
