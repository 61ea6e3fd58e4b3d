//! Produce: validates batches on the connection's task and hands them to their partitions, in the order of the
//! requests. The response is sent when the requested acknowledgement is reached:
//!
//! | acks | acknowledged when |
//! |---|---|
//! | 0 | never; an error closes the connection, because there is no other way to report it to the client |
//! | 1 | the batch is committed: synced to disk on a quorum (with `flush=os`: in the page cache) |
//! | -1 | the batch is committed, and persisted on at least `min.insync.replicas` replicas |
//!
//! Each partition of a request has its own result.

use super::error_codes::produce_code;
use super::{FrameMemory, Peer, change_wait_of, transactions};
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::PRODUCE_WAIT_MAX;
use laminarmq_broker_node::metrics::{Amount, Metrics};
use laminarmq_broker_node::net::Timer;
use laminarmq_broker_services::partitions::{PartitionService, ProduceError, Rest, Sent, Wait};
use laminarmq_broker_services::security::access::{Permit, Topic, op};
use laminarmq_broker_services::transactions::Transactional;
use laminarmq_broker_services::{RequestContext, TopicRef};
use laminarmq_kafka::messages::produce::{
    DuplicateJob, PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData,
    TopicProduceResponse,
};
use laminarmq_metadata::Image;
use laminarmq_replica::queues::RemovalCause;
use laminarmq_shard::{Appended, Duplicate};
use laminarmq_types::ShardError;
use std::time::Duration;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// First version that adds its partitions to the transaction.
const TRANSACTIONS_2_FROM: i16 = 12;

/// Approximate memory of a partition whose result is pending: its entry here, in its shard, and the channel between them.
const PENDING_PARTITION_BYTES: usize = 320;

/// A request whose batches were handed to their partitions.
#[derive(Debug)]
pub(crate) struct Started {
    wants_answer: bool,
    wait: Duration,
    topics: Vec<StartedTopic>,
    /// For `topics`, which become the response.
    _memory: Reservation,
}

#[derive(Debug)]
struct StartedTopic {
    topic: TopicRef,
    partitions: Vec<StartedPartition>,
}

#[derive(Debug)]
pub(super) struct StartedPartition {
    index: i32,
    /// The log append time, or -1 if the topic uses the timestamps of the producer.
    append_time_ms: i64,
    /// Number and size of the records, for the metrics.
    amount: Amount,
    result: Pending,
}

#[derive(Debug)]
enum Pending {
    Appending(oneshot::Receiver<Result<Appended, ShardError>>),
    Rejected(Option<Box<ProduceError>>),
}

/// The result of a batch.
pub(crate) type Produced = Result<Appended, ProduceError>;

/// Without a result, the shard has stopped, and it is unknown whether the batch was appended.
#[inline]
fn confirmed(result: Option<Result<Appended, ShardError>>) -> Produced {
    match result {
        Some(result) => Ok(result?),
        None => Err(ShardError::Unconfirmed.into()),
    }
}

pub(super) async fn start(
    context: RequestContext<'_>,
    peer: &Peer,
    request: ProduceRequest,
    version: i16,
    mut memory: FrameMemory,
) -> Started {
    let image = context.node.image();
    let transactional = request
        .transactional_id
        .as_deref()
        .map(|id| transactional(context, id, version));
    let mut topics = Vec::with_capacity(request.topic_data.len());
    let (service, now_ms) = (
        PartitionService::new(context, &image),
        context.node.env.now_ms(),
    );
    let mut handover = Handover::default();
    for TopicProduceData {
        name,
        topic_id,
        partition_data,
    } in request.topic_data
    {
        let mut partitions = Vec::with_capacity(partition_data.len());
        let topic = TopicRef::new(name, topic_id);
        let permit = permit_to_write(context, &image, topic.name_in(&image));
        for data in partition_data {
            let wait = match &transactional {
                None => Wait::of(request.acks),
                Some(None) => Err(ProduceError::TransactionDenied),
                Some(_) if request.acks != -1 => Err(ProduceError::TransactionAcks),
                Some(Some(it)) => Ok(Wait::Transaction(it)),
            };
            let batch = memory.split(data.records.unwrap_or_default());
            let (started, rest) = StartedPartition::start(
                service,
                permit,
                data.index,
                batch,
                (wait, now_ms),
                &mut handover,
            );
            partitions.push_mut(started).complete(rest).await;
        }
        topics.push(StartedTopic { topic, partitions });
    }
    handover.send(&context.node.router).await;
    let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    Started {
        _memory: peer
            .accounts
            .responses
            .charge(partitions * PENDING_PARTITION_BYTES),
        wants_answer: request.acks != 0,
        wait: wait_max(request.acks, request.timeout_ms),
        topics,
    }
}

pub(super) type MayWrite<'a> = Result<Permit<op::Write, Topic<&'a str>>, NoPermit>;

#[derive(Clone, Copy)]
pub(super) enum NoPermit {
    Denied,
    UnknownId,
}

/// Without a name, the request has an unknown topic id.
#[inline]
pub(super) fn permit_to_write<'a>(
    context: RequestContext<'_>,
    image: &Image,
    name: Option<&'a str>,
) -> MayWrite<'a> {
    let permit = context.permit_in(image, op::Write, Topic(name.ok_or(NoPermit::UnknownId)?));
    permit.map_err(|_| NoPermit::Denied)
}

/// `None`: the caller lacks the right.
fn transactional<'a>(
    context: RequestContext<'_>,
    id: &'a str,
    version: i16,
) -> Option<Transactional<'a>> {
    let protocol = transactions::protocol(version, TRANSACTIONS_2_FROM);
    transactions::permit(context, id, protocol).ok()
}

/// Maximum time to wait for the batches of a request.
pub(super) fn wait_max(acks: i16, timeout_ms: i32) -> Duration {
    // With `acks=0`, a timeout would close the connection of a client that waits for nothing.
    match acks {
        0 => PRODUCE_WAIT_MAX,
        _ => change_wait_of(timeout_ms, PRODUCE_WAIT_MAX),
    }
}

impl StartedPartition {
    /// Validates a batch and hands it to its partition, unless `wait` is an error or there is no permit. The rest is for
    /// [`Self::complete`].
    #[inline]
    pub(super) fn start<'a>(
        service: PartitionService<'a>,
        permit: MayWrite<'_>,
        index: i32,
        batch: Sent,
        (wait, now_ms): (Result<Wait<'_>, ProduceError>, i64),
        handover: &'a mut Handover,
    ) -> (Self, Option<Rest<'a>>) {
        let produced = match (wait, permit) {
            (Ok(wait), Ok(permit)) => {
                service.produce(permit, index, batch, (wait, now_ms), handover)
            }
            (Ok(_), Err(NoPermit::Denied)) => Err(ProduceError::Denied),
            (Ok(_), Err(NoPermit::UnknownId)) => Err(ProduceError::UnknownTopicId),
            (Err(error), _) => Err(error),
        };
        match produced {
            Ok((appending, rest)) => {
                let started = Self {
                    index,
                    append_time_ms: appending.append_time_ms.unwrap_or(-1),
                    amount: appending.amount,
                    result: Pending::Appending(appending.result),
                };
                (started, rest)
            }
            Err(error) => (Self::rejected(index, error), None),
        }
    }

    /// Does the work that had to wait.
    pub(super) async fn complete(&mut self, rest: Option<Rest<'_>>) {
        if let Some(rest) = rest
            && let Err(error) = rest.await
        {
            *self = Self::rejected(self.index, error);
        }
    }

    #[cold]
    fn rejected(index: i32, error: ProduceError) -> Self {
        Self {
            index,
            append_time_ms: -1,
            amount: Amount::default(),
            result: Pending::Rejected(Some(Box::new(error))),
        }
    }
}

/// Waits for the batches, at most for the client's timeout. Returns `None` if the client expects no
/// response. An error closes the connection.
pub(super) async fn finish(
    metrics: &Metrics,
    started: Started,
    timer: &mut Timer,
) -> Result<Option<ProduceResponse>, super::Unanswerable> {
    let Started {
        wants_answer,
        wait,
        mut topics,
        _memory,
    } = started;
    let mut results = Vec::new();
    let all = async {
        for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            // Cancel-safe: after the timeout, the result is still taken below.
            results.push(partition.result().await);
        }
    };
    let _ = timer.limit(wait, all).await;
    let waited = results.len();
    let rest = topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
        .skip(waited);
    results.extend(rest.map(|it| it.try_result().unwrap_or(Err(ProduceError::TimedOut))));
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    for (partition, result) in partitions.zip(&results) {
        partition.count(metrics, result);
    }
    let mut results = results.into_iter();
    let mut next = || results.next().expect("one result per partition");
    if !wants_answer {
        let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
        return match (0..partitions).find_map(|_| next().err()) {
            Some(error) => Err(super::Unanswerable::FailedSilently(Box::new(error))),
            None => Ok(None),
        };
    }
    let responses = topics
        .into_iter()
        .map(|StartedTopic { topic, partitions }| {
            let (name, topic_id) = topic.into_fields();
            TopicProduceResponse {
                partition_responses: partitions.iter().map(|p| p.answer(next())).collect(),
                name,
                topic_id,
            }
        })
        .collect();
    Ok(Some(ProduceResponse {
        responses,
        ..ProduceResponse::default()
    }))
}

impl StartedPartition {
    /// Waits for the result, which can be taken once. It is cancel-safe.
    pub(super) async fn result(&mut self) -> Produced {
        match &mut self.result {
            Pending::Appending(appended) => confirmed(appended.await.ok()),
            Pending::Rejected(error) => Err(*error.take().expect("it is taken once")),
        }
    }

    /// As [`Self::result`], if that needs no wait.
    #[inline]
    pub(super) fn try_result(&mut self) -> Option<Produced> {
        match &mut self.result {
            Pending::Appending(appended) => match appended.try_recv() {
                Err(TryRecvError::Empty) => None,
                received => Some(confirmed(received.ok())),
            },
            Pending::Rejected(error) => error.take().map(|error| Err(*error)),
        }
    }

    /// The log append time in a response.
    pub(super) fn append_time_ms(&self, appended: &Appended) -> i64 {
        match appended.repeated {
            // That of the original.
            Some(first) if self.append_time_ms >= 0 => first,
            _ => self.append_time_ms,
        }
    }

    pub(super) fn count(&self, metrics: &Metrics, result: &Produced) {
        // Duplicates are not appended again, so they are not counted.
        if matches!(result, Ok(appended) if appended.repeated.is_none()) {
            metrics.data.produced(self.amount);
        }
    }

    pub(super) fn answer(&self, result: Produced) -> PartitionProduceResponse {
        match result {
            Ok(appended) => PartitionProduceResponse {
                index: self.index,
                base_offset: appended.base_offset.0.cast_signed(),
                log_append_time_ms: self.append_time_ms(&appended),
                log_start_offset: appended.start_offset.0.cast_signed(),
                duplicate_jobs: appended.duplicates.iter().map(duplicate_job).collect(),
                ..PartitionProduceResponse::default()
            },
            Err(error) => PartitionProduceResponse {
                index: self.index,
                error_code: produce_code(&error),
                base_offset: -1,
                error_message: Some(error.to_string()),
                record_errors: match &error {
                    ProduceError::Timestamps(error) => error.records(),
                    ProduceError::Keys(error) => error.records(),
                    ProduceError::Jobs(error) => error.records(),
                    ProduceError::SchemaIds(error) => error.records(),
                    _ => Vec::new(),
                },
                ..PartitionProduceResponse::default()
            },
        }
    }
}

fn duplicate_job(&Duplicate { index, original }: &Duplicate) -> DuplicateJob {
    let cause = original.and_then(|original| Some(original.removal?.cause));
    DuplicateJob {
        batch_index: index.cast_signed(),
        original_offset: original.map_or(-1, |original| original.offset.0.cast_signed()),
        is_cancelled: cause == Some(RemovalCause::Cancelled),
        is_purged: cause == Some(RemovalCause::Purged),
    }
}

#[cfg(test)]
mod tests;
