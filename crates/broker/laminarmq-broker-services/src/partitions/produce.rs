//! Validates a batch against the configs of its topic, and hands it to its partition.

use super::compression::convert_and_append;
use super::keys::MissingKeys;
use super::timestamps::InvalidTimestamps;
use super::{PartitionService, ProduceError, schema_ids};
use crate::client::produce::REDRIVE_CLIENT_ID;
use crate::queues::batch_checks;
use crate::security::access::{Permit, Topic, op};
use crate::transactions::Transactional;
use crate::{NodeContext, Origin, Principal};
use bytes::Bytes;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::base::routing::{AppendReply, BrokerTypeConfig, Handover, append_input};
use laminarmq_broker_node::limits::{BATCH_INFLATION_MAX, BATCH_INFLATION_MIN_BYTES};
use laminarmq_broker_node::metrics::Amount;
use laminarmq_kafka::batch::{
    BatchHeader, BatchLimits, CheckedBatch, HEADERS_MAX, validate, validate_transactional,
};
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::topics::{SchemaValidation, TimestampType, TopicSettings};
use laminarmq_replica::queues::BatchIds;
use laminarmq_shard::{Ack, Append, Appended};
use laminarmq_types::ShardError;
use laminarmq_types::limits::BATCH_BYTES_MAX;
use laminarmq_types::queues::dead_letter;
use laminarmq_types::queues::replacement::is_replacing;
use laminarmq_types::transactions::{Join, Participant, Producer};
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The acknowledgement that the client requested.
#[derive(Debug, Clone, Copy)]
pub enum Wait<'a> {
    /// `acks=0`.
    None,
    /// `acks=1`: the commit. Several clients ask for it by default, so it is as durable as `acks=all`.
    Commit,
    /// `acks=all`: the commit, and `min.insync.replicas`.
    InSync,
    /// As `InSync`, in a request with a transactional id. Its batches need not be transactional.
    Transaction(&'a Transactional<'a>),
}

impl Wait<'_> {
    pub fn of(acks: i16) -> Result<Self, ProduceError> {
        match acks {
            0 => Ok(Self::None),
            1 => Ok(Self::Commit),
            -1 => Ok(Self::InSync),
            other => Err(ProduceError::RequiredAcks(other)),
        }
    }

    #[inline]
    fn ack(self, settings: &TopicSettings, replicas: usize) -> Ack {
        match self {
            Self::None => Ack::None,
            Self::Commit => Ack::Quorum { min_in_sync: 1 },
            Self::InSync | Self::Transaction(_) => Ack::Quorum {
                min_in_sync: settings.min_in_sync(replicas),
            },
        }
    }
}

pub(crate) fn limits_of_size(max: u32) -> BatchLimits {
    BatchLimits {
        batch_bytes_max: max as usize,
        decompressed_bytes_max: (u64::from(max) * BATCH_INFLATION_MAX)
            .max(BATCH_INFLATION_MIN_BYTES),
    }
}

/// A batch as its client has sent it.
#[derive(Debug)]
pub struct Sent {
    pub records: Bytes,
    /// It is released once the batch is in the log.
    pub memory: Option<Reservation>,
    /// Set for the jobs of schedules: the changes of their positions.
    pub schedules: Option<Box<BatchIds>>,
}

/// A batch that its partition has received.
#[derive(Debug)]
pub struct Appending {
    /// `None` if the topic uses the timestamps of the producer.
    pub append_time_ms: Option<i64>,
    pub amount: Amount,
    pub result: oneshot::Receiver<Result<Appended, ShardError>>,
}

impl Appending {
    #[inline]
    fn of(batch: &CheckedBatch, result: oneshot::Receiver<Result<Appended, ShardError>>) -> Self {
        let is_stamped = batch.attributes().is_log_append_time();
        Self {
            append_time_ms: is_stamped.then(|| batch.max_timestamp()),
            amount: Amount {
                bytes: batch.size() as u64,
                batches: 1,
                records: batch.record_count().into(),
            },
            result,
        }
    }
}

/// The work on a batch that may have to wait. After an error, its partition does not get the batch.
pub type Rest<'a> = Pin<Box<dyn Future<Output = Result<(), ProduceError>> + Send + 'a>>;

impl<'a> PartitionService<'a> {
    /// Does all for a batch that needs no wait, which for most batches includes adding it to `handover`. The caller must await the
    /// rest before the next call, so that batches keep their order. `now_ms` is from the wall clock.
    pub fn produce<'h>(
        self,
        permit: Permit<op::Write, Topic<&str>>,
        index: i32,
        sent: Sent,
        (wait, now_ms): (Wait<'_>, i64),
        handover: &'h mut Handover,
    ) -> Result<(Appending, Option<Rest<'h>>), ProduceError>
    where
        'a: 'h,
    {
        let context = self.context;
        if context.failure.is_set() {
            return Err(ShardError::Failed.into());
        }
        let topic = self.writable(permit.name())?;
        let Some(partition) = topic.topic.partition(index) else {
            return Err(ProduceError::UnknownPartition);
        };
        let settings = &topic.settings;
        let has_record_checks = settings.schema_validation != SchemaValidation::None
            || batch_checks::are_checked(settings);
        let unchecked = has_record_checks.then(|| sent.records.clone());
        let (batch, join) = self.validate(topic, index, sent.records, wait, now_ms)?;
        let shard = self.shard_of(partition.group)?;
        let (reply, result) = oneshot::channel();
        let appending = Appending::of(&batch, result);
        let is_converted = settings.compression.target(batch.codec()).is_some();
        let append = Append {
            group: partition.group,
            batch,
            ack: wait.ack(settings, partition.replication()),
            ids: sent.schedules,
            // A wrong clock only starts a segment early or late, so it need not be confirmed.
            roll_before_ms: settings.retention_in_effect().roll_before_ms(now_ms),
            reply: AppendReply {
                result: reply,
                memory: sent.memory,
            },
        };
        if has_record_checks || is_converted {
            let rest =
                self.finish_append(topic, (index, shard), (append, join), unchecked, handover);
            return Ok((appending, Some(Box::pin(rest))));
        }
        handover.add(shard, append_input(append, join));
        Ok((appending, None))
    }

    /// Checks the records of a batch, if they are `unchecked`, and converts it to the codec of its topic.
    async fn finish_append(
        self,
        topic: &Arc<TopicImage>,
        (partition, shard): (i32, usize),
        (mut append, join): (Append<BrokerTypeConfig>, Option<Box<Join>>),
        unchecked: Option<Bytes>,
        handover: &mut Handover,
    ) -> Result<(), ProduceError> {
        if let Some(batch) = unchecked {
            let ids = self
                .check_records(topic, partition, batch, handover)
                .await?;
            append.ids = append.ids.or(ids);
        }
        let Some(target) = topic.settings.compression.target(append.batch.codec()) else {
            handover.add(shard, append_input(append, join));
            return Ok(());
        };
        handover.send(&self.context.router).await;
        let limits = self.limits(&topic.settings);
        // Boxed, so that the future of a job stays small.
        Box::pin(convert_and_append(
            self.context,
            shard,
            (append, join),
            target,
            limits,
        ))
        .await
    }

    /// The checks of all batches. Also returns how the batch joins its transaction.
    #[inline(always)]
    fn validate(
        self,
        topic: &TopicImage,
        partition: i32,
        records: Bytes,
        wait: Wait<'_>,
        now_ms: i64,
    ) -> Result<(CheckedBatch, Option<Box<Join>>), ProduceError> {
        if records.is_empty() {
            return Err(ProduceError::NoRecords);
        }
        let limits = self.limits(&topic.settings);
        let (mut batch, transactional) = match wait {
            Wait::Transaction(it) if is_transactional(&records) => {
                (validate_transactional(records, &limits)?, Some(*it))
            }
            _ => (validate(records, &limits)?, None),
        };
        apply_settings(self.context, &topic.settings, &mut batch, now_ms)?;
        let participant = Participant {
            topic: topic.topic.id,
            partition,
        };
        let join = transactional.map(|it| join(it, &batch, participant));
        let join = join.transpose()?;
        self.check_headers(&batch)?;
        self.check_producer(&batch)?;
        Ok((batch, join))
    }

    #[inline]
    fn writable(self, topic: &str) -> Result<&'a Arc<TopicImage>, ProduceError> {
        self.guard_internal(topic)?;
        let Some(topic) = self.image.topic(topic) else {
            return Err(ProduceError::UnknownPartition);
        };
        if topic.settings.restore.is_some() {
            return Err(ShardError::RestoreInProgress.into());
        }
        if topic.settings.is_mirror() {
            return Err(ShardError::Mirror.into());
        }
        if self.context.founding.rejects_records() {
            return Err(ProduceError::SecondCluster);
        }
        Ok(topic)
    }

    /// The checks that read each record of a batch which is valid otherwise. Returns the ids of its jobs.
    async fn check_records(
        self,
        topic: &Arc<TopicImage>,
        partition: i32,
        batch: Bytes,
        earlier: &mut Handover,
    ) -> Result<Option<Box<BatchIds>>, ProduceError> {
        let settings = &topic.settings;
        let limits = self.limits(&topic.settings);
        if settings.schema_validation != SchemaValidation::None
            && !self.stores_dead_letters(settings)
        {
            schema_ids::check(self.context, topic, batch.clone(), limits, earlier).await?;
        }
        if batch_checks::are_checked(settings) {
            self.check_jobs(topic, partition, batch, limits, earlier)
                .await
        } else {
            Ok(None)
        }
    }

    /// Only the broker replaces jobs and letters, after it has checked the right Read too.
    #[inline]
    fn check_producer(self, batch: &CheckedBatch) -> Result<(), ProduceError> {
        let id = batch.header().producer_id;
        if is_replacing(id)
            && !self.is_replacement
            && matches!(self.caller.origin, Origin::Listener { .. })
        {
            return Err(ProduceError::ReservedProducer(id));
        }
        Ok(())
    }

    /// Dead letters and redriven jobs have further headers, and must be stored nevertheless.
    #[inline]
    fn check_headers(self, batch: &CheckedBatch) -> Result<(), ProduceError> {
        let headers = batch.most_headers();
        if headers <= HEADERS_MAX
            || self.caller.principal == Principal::Broker
            || (self.client_id == REDRIVE_CLIENT_ID && headers <= 2 * HEADERS_MAX)
        {
            return Ok(());
        }
        Err(ProduceError::TooManyHeaders(headers))
    }

    /// A dead letter must be stored whatever it contains.
    #[inline]
    fn stores_dead_letters(self, settings: &TopicSettings) -> bool {
        settings.queue.takes_dead_letters && self.caller.principal == Principal::Broker
    }

    /// Each job that a queue takes fits among the dead letters, whatever their topic allows its producers.
    #[inline]
    fn limits(self, settings: &TopicSettings) -> BatchLimits {
        limits_of_size(if !settings.queue.is_declared {
            settings.max_message_bytes
        } else if self.stores_dead_letters(settings) {
            BATCH_BYTES_MAX
        } else {
            settings
                .max_message_bytes
                .min(BATCH_BYTES_MAX - dead_letter::HEADER_BYTES_MAX)
        })
    }
}

fn is_transactional(batch: &[u8]) -> bool {
    BatchHeader::parse(batch).is_ok_and(|it| it.attributes.is_transactional())
}

fn join(
    transactional: Transactional<'_>,
    batch: &CheckedBatch,
    participant: Participant,
) -> Result<Box<Join>, ShardError> {
    let producer = Producer {
        id: batch.header().producer_id,
        epoch: batch.header().producer_epoch,
    };
    Ok(Box::new(transactional.join(producer, participant)?))
}

/// Says why a topic with these settings would reject a batch.
pub fn check_batch(
    context: &NodeContext,
    settings: &TopicSettings,
    batch: Bytes,
) -> Result<(), String> {
    let check = || {
        if batch.is_empty() {
            return Err(ProduceError::NoRecords);
        }
        let mut batch = validate(batch, &limits_of_size(settings.max_message_bytes))?;
        apply_settings(context, settings, &mut batch, context.env.now_ms())
    };
    check().map_err(|error| error.to_string())
}

/// Checks the keys and the timestamps of a batch, or sets the latter. `now_ms` is from the wall clock.
#[inline]
fn apply_settings(
    context: &NodeContext,
    settings: &TopicSettings,
    batch: &mut CheckedBatch,
    now_ms: i64,
) -> Result<(), ProduceError> {
    if settings.cleanup.compacts() {
        MissingKeys::check(batch)?;
    }
    if settings.timestamp_type == TimestampType::LogAppend {
        batch.set_log_append_time(context.time.now().stamp_ms);
        return Ok(());
    }
    // For most batches, comparing with the wall clock is sufficient.
    if let Some(ahead_max_ms) = settings.timestamp_after_max_ms
        && batch.max_timestamp() > now_ms
    {
        InvalidTimestamps::check_future(batch, context, ahead_max_ms)?;
    }
    if let Some(behind_max_ms) = settings.timestamp_before_max_ms {
        InvalidTimestamps::check_past(batch, context, behind_max_ms)?;
    }
    Ok(())
}
