//! Replaces one job or one dead letter with a new job. Nothing changes if the queue rejects that.
//!
//! The leader finishes a job in the step that stores its [replacement](laminarmq_types::queues::replacement), so that is atomic.
//! A letter is in another partition, and is removed after its replacement is committed. If that is interrupted, a repetition or a
//! redrive finds the replacement, and only removes the letter.

use super::acknowledge::acknowledge;
use super::queue::{Queue, destination, open_dead_letters};
use super::receive::{lease, new_lease};
use super::resend::resend;
use super::single_jobs::{act, find_replacement};
use crate::RequestContext;
use crate::queues::limits::{FIRST_LEASE_MAX, NEW_JOB_BYTES_MAX, REPLACEMENT_ATTEMPTS_MAX};
use crate::security::access::{Topic, op};
use bytes::Bytes;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_control::queues::{
    Job, JobAction, JobId, JobRefusal, JobReport, JobState, Order, Outcome, QueueError,
};
use laminarmq_kafka::batch::{BatchBuilder, Compression, Header, NewRecord, ProducerStamp, Record};
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::access::Op;
use laminarmq_types::queues::dead_letter::is_carried;
use laminarmq_types::queues::delay::{self, DUE_HEADER};
use laminarmq_types::queues::ids::{self, ID_HEADER};
use laminarmq_types::queues::limits::REASON_BYTES_MAX;
use laminarmq_types::queues::partitioning::partitioner_in;
use laminarmq_types::queues::replacement::{producer_for_job, producer_for_letter};

/// How the new job differs from the old one. It always keeps the id.
pub struct Revision {
    /// `None`: the key, the value and the headers stay.
    pub content: Option<Content>,
    pub due: Due,
}

pub struct Content {
    /// A job with an id keeps its key if this is `None`, because the key selects the partition that knows the id.
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

#[derive(Debug, Clone, Copy)]
pub enum Due {
    /// The time in the headers of the new content, or else that for which the old job still waits.
    Unchanged,
    Now,
    /// Milliseconds since the Unix epoch.
    At(i64),
}

/// Returns the new job. It needs the rights of a sender and of a worker.
pub async fn replace_job(
    context: RequestContext<'_>,
    name: &str,
    job: JobId,
    revision: Revision,
) -> Result<JobId, QueueError> {
    context.permit(op::Write, Topic(name))?;
    let queue = Queue::open(context, op::Read, name)?;
    if destination(&context.node.image(), &queue.topic).is_none() {
        return Err(invalid(
            "this is a queue of dead letters; replace the letter in the queue in which it has failed",
        ));
    }
    if queue.policy.order == Order::Key {
        return Err(invalid(
            "the queue is ordered by key, and a new job would follow the later ones with its key; cancel the job, and send a new one",
        ));
    }
    let old = act(&queue, job, JobAction::Show).await?;
    let successor = Successor {
        context,
        queue: &queue,
        partition: job.partition,
        producer: producer_for_job(job.offset),
    };
    successor.check_missing().await?;
    check_replaceable(&old)?;
    let batch = successor.batch(&old.job, revision)?;
    // After its preparation, the job can move to a timetable or to another leader, and must then be prepared again.
    let mut attempts = 0;
    loop {
        act(&queue, job, JobAction::PrepareReplacement).await?;
        attempts += 1;
        match successor.store(batch.clone()).await {
            Err(QueueError::Invalid(_)) if attempts < REPLACEMENT_ATTEMPTS_MAX => {}
            result => break result?,
        }
    }
    context.record_use(op::Read, &Topic(name), &format!("job {job}"));
    successor.place().await
}

/// `name` is the queue in which the letter has failed. Returns the new job in that queue. It needs the rights of a redrive.
pub async fn replace_letter(
    context: RequestContext<'_>,
    name: &str,
    letter: JobId,
    revision: Revision,
) -> Result<JobId, QueueError> {
    context.permit(op::Write, Topic(name))?;
    let image = context.node.image();
    let queue = Queue::<op::Write>::authorized(context.node, &image, name)?;
    let source = open_dead_letters(context, &queue.topic)?;
    source.check_not_mirror()?;
    let old = act(&source, letter, JobAction::Show).await?;
    if !old.has_record {
        check_replaceable(&old)?;
    }
    let home = image.home_of_letters(&queue.topic, &source.topic);
    let partition = home
        .partition_of(&old.job.record)
        .ok_or_else(|| invalid("the letter has failed in another topic or group"))?;
    let successor = Successor {
        context,
        queue: &queue,
        partition: i32::try_from(partition).expect("a partition"),
        producer: producer_for_letter(source.id(), letter.partition, letter.offset),
    };
    if let Some(job) = successor.find().await? {
        remove_letter(&source, letter, None).await?;
        return Err(QueueError::Replaced(job));
    }
    check_replaceable(&old)?;
    let batch = successor.batch(&old.job, revision)?;
    let receipt = hold_letter(&source, letter).await?;
    if let Err(error) = successor.store(batch).await {
        // A delivery that counts makes a redrive look for the replacement.
        let outcome = match error {
            QueueError::Unconfirmed(_) => Outcome::Release { delay_ms: Some(0) },
            _ => Outcome::Undelivered,
        };
        if let Some(receipt) = receipt {
            // After an error, the lease ends by itself.
            let _ = end_lease(&source, receipt, outcome).await;
        }
        return Err(error);
    }
    context.record_use(op::Read, &Topic(source.name()), &format!("job {letter}"));
    remove_letter(&source, letter, receipt).await?;
    successor.place().await
}

fn invalid(reason: &str) -> QueueError {
    QueueError::Invalid(reason.to_owned())
}

fn check_replaceable(report: &JobReport) -> Result<(), QueueError> {
    match report.job.state {
        JobState::Finished => Err(JobRefusal::Finished.into()),
        JobState::Held => Err(JobRefusal::Held.into()),
        JobState::Failed => Err(JobRefusal::Failed.into()),
        JobState::Ready | JobState::Delayed if report.has_record => Ok(()),
        JobState::Ready | JobState::Delayed => {
            let JobId { partition, offset } = report.job.id();
            Err(LeaderError::JobTooLarge { partition, offset }.into())
        }
    }
}

/// Keeps redrives and workers from the letter, and returns its receipt. `None`: too many letters are before it to lease it.
async fn hold_letter(
    source: &Queue<'_, op::Read>,
    letter: JobId,
) -> Result<Option<String>, QueueError> {
    let mut wanted = new_lease(source, 1, FIRST_LEASE_MAX);
    wanted.from = Some(letter.offset);
    if let Some(leased) = lease(source, &[letter.partition], wanted).await?.pop() {
        if leased.job.id() == letter {
            return Ok(Some(leased.receipt));
        }
        end_lease(source, leased.receipt, Outcome::Undelivered).await?;
    }
    check_replaceable(&act(source, letter, JobAction::Show).await?)?;
    Ok(None)
}

async fn end_lease(
    source: &Queue<'_, op::Read>,
    receipt: String,
    outcome: Outcome,
) -> Result<(), QueueError> {
    let results = acknowledge(source, &[(receipt, outcome).into()]).await?;
    results.into_iter().collect()
}

/// Removes a letter whose job is committed.
pub(super) async fn remove_letter(
    source: &Queue<'_, op::Read>,
    letter: JobId,
    receipt: Option<String>,
) -> Result<(), QueueError> {
    let removed = match receipt {
        Some(receipt) => end_lease(source, receipt, Outcome::Accept).await,
        None => act(source, letter, JobAction::Cancel).await.map(drop),
    };
    match removed {
        Ok(()) | Err(QueueError::Job(JobRefusal::Finished)) => Ok(()),
        Err(error) => Err(QueueError::Unconfirmed(format!(
            "the job is in the queue again, but its letter may remain: {error}"
        ))),
    }
}

/// The new job of a replacement.
struct Successor<'a, O> {
    context: RequestContext<'a>,
    queue: &'a Queue<'a, O>,
    partition: i32,
    producer: i64,
}

impl<O: Op> Successor<'_, O> {
    async fn find(&self) -> Result<Option<JobId>, QueueError> {
        find_replacement(self.queue, self.partition, self.producer).await
    }

    async fn check_missing(&self) -> Result<(), QueueError> {
        match self.find().await? {
            Some(job) => Err(QueueError::Replaced(job)),
            None => Ok(()),
        }
    }

    async fn store(&self, batch: Bytes) -> Result<(), QueueError> {
        let context = RequestContext {
            is_replacement: true,
            ..self.context
        };
        let result = resend(context, &self.queue.topic, self.partition, batch).await;
        if let Err(QueueError::Invalid(_)) = result {
            self.check_missing().await?;
        }
        result
    }

    /// Where it was stored.
    async fn place(&self) -> Result<JobId, QueueError> {
        self.find().await.ok().flatten().ok_or_else(|| {
            QueueError::Unconfirmed(
                "the job is replaced, but no leader has named the new one".to_owned(),
            )
        })
    }

    fn batch(&self, old: &Job, revision: Revision) -> Result<Bytes, QueueError> {
        let node = self.context.node;
        let record = revise(old, revision)?;
        if record.key != old.record.key {
            check_key(&self.queue.topic, self.partition, &record)?;
        }
        if Job::json_bytes_of(&record, REASON_BYTES_MAX) > NEW_JOB_BYTES_MAX {
            return Err(invalid(
                "the new job is too large for the HTTP API; send it with a Kafka client",
            ));
        }
        let headers = record.headers.iter();
        let headers =
            Vec::from_iter(headers.map(|header| (header.key_text(), header.value.as_deref())));
        let mut batch = BatchBuilder::new(Compression::None);
        let pushed = batch.push(&NewRecord {
            timestamp: node.time.now().stamp_ms,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &Vec::from_iter(headers.iter().map(|(key, value)| (key.as_ref(), *value))),
        });
        pushed.map_err(|error| QueueError::Invalid(error.to_string()))?;
        // The old job may have fit only because its producer had compressed it.
        if batch.estimated_size() > self.queue.topic.settings.max_message_bytes as usize {
            batch.set_codec(Compression::Zstd);
        }
        // With a random epoch, the partition does not take a concurrent replacement for a repetition of this one.
        let stamp = ProducerStamp {
            id: self.producer,
            epoch: i16::try_from(node.env.next_u64() >> 50).expect("14 bits"),
            base_sequence: 0,
        };
        Ok(batch.set_producer(Some(stamp)).build())
    }
}

fn revise(old: &Job, revision: Revision) -> Result<Record, QueueError> {
    let header = |name: &'static str, value: Bytes| Header {
        key: name.into(),
        value: Some(value),
    };
    let malformed = |error: delay::InvalidDelay| QueueError::Invalid(error.to_string());
    let id = ids::text_of(&old.record);
    let mut new = old.record.clone();
    let mut due_in_content = None;
    if let Some(content) = revision.content {
        new.key = content.key.or(new.key.filter(|_| id.is_some()));
        new.value = content.value;
        new.headers = content.headers;
        due_in_content = delay::due_ms(&new).map_err(malformed)?;
    }
    match (id, ids::text_of(&new)) {
        (Some(id), None) => new
            .headers
            .push(header(ID_HEADER, Bytes::copy_from_slice(id))),
        (id, new_id) if id == new_id => {}
        _ => {
            return Err(invalid(
                "a replacement keeps the id of its job; for another id, send a new job and cancel this one",
            ));
        }
    }
    // After `run-now`, the header of the old job has no effect.
    let awaited = delay::due_ms(&old.record).ok().flatten();
    let due_ms = match revision.due {
        Due::Unchanged => due_in_content.or(awaited.filter(|due_ms| old.due_ms == Some(*due_ms))),
        Due::Now => None,
        Due::At(due_ms) => Some(due_ms),
    };
    new.headers.retain(is_carried);
    new.headers
        .extend(due_ms.map(|due_ms| header(DUE_HEADER, due_ms.to_string().into())));
    Ok(new)
}

/// The order of a key, and the id of a job, depend on the partition.
fn check_key(queue: &TopicImage, partition: i32, job: &Record) -> Result<(), QueueError> {
    let is_placed_by_key = queue.settings.queue.order == Order::Key || ids::text_of(job).is_some();
    if is_placed_by_key
        && let Some(partitioner) = partitioner_in(&queue.topic.settings)
        && let Some(key) = &job.key
        && usize::try_from(partition)
            != Ok(partitioner.partition(key, queue.topic.partitions.len()))
    {
        return Err(invalid(
            "the new key belongs to another partition; keep the key, or send a new job and cancel this one",
        ));
    }
    Ok(())
}
