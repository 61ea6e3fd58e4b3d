//! Moves failed jobs to their topics of dead letters.
//!
//! The failure is committed, then the letter, and then the job is finished. So a crash can duplicate a letter, and cannot lose it.
//! After an error, the next [check](super::check) starts another attempt, without a deadline.

use super::local::LocalPartition;
use crate::client::produce::{Append, AppendError};
use crate::queues::Excerpts;
use crate::queues::limits::{DEAD_LETTER_MOVES_MAX, DEAD_LETTER_WAIT_MAX};
use crate::queues::signals::SharedPartition;
use crate::{Caller, NodeContext, RequestContext};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use laminarmq::FileEnv;
use laminarmq_broker_engine::shards::QueueObserver;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::RelayError;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::topics::DeadLetterRoute;
use laminarmq_replica::Offset;
use laminarmq_shard::queues::letter_batches::{self, DEAD_LETTERS_PER_MOVE, Details};
use laminarmq_shard::queues::{Answer, Jobs, Listing, Request};
use laminarmq_types::ShardError;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::queues::Kind;
use laminarmq_types::queues::dead_letter::Source;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
enum MoveError {
    #[error("the topic {0} does not exist; create it with `laminarmq queue create {0}`")]
    NoTopic(String),
    #[error(
        "the topic {0} does not take dead letters; set its config errors.deadletterqueue.group.enable=true"
    )]
    NotEnabled(String),
    #[error(
        "the topic {0} is not a queue, so its retention would delete them; set its config queue.enable=true"
    )]
    NoQueue(String),
    #[error(
        "a letter of {1} bytes does not fit into the topic {0}; raise its config max.message.bytes"
    )]
    TooLarge(String, usize),
    #[error("the topic {0} has not stored them: {1}")]
    NotStored(String, String),
    #[error(transparent)]
    Source(#[from] ShardError),
}

/// Runs until the broker stops.
pub async fn move_dead_letters(node: Arc<NodeContext>) {
    let signals = &node.queues.signals;
    let mut moves = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    let mut last = (METADATA_GROUP, Arc::default());
    loop {
        while busy.len() < DEAD_LETTER_MOVES_MAX
            && let Some(source) = signals.take_failures(&last, &busy)
        {
            busy.insert(source.clone());
            moves.push(attempt(&node, source.clone()));
            last = source;
        }
        tokio::select! {
            Some(source) = moves.next() => drop(busy.take(&source)),
            () = signals.failures_changed.notified() => {}
        }
    }
}

async fn attempt(node: &NodeContext, source: SharedPartition) -> SharedPartition {
    let image = node.image();
    let (id, group) = &source;
    let partition = LocalPartition::all(node, &image).find(|it| it.id == *id);
    // The source of a mirror moves them.
    let partition = partition.filter(|it| !it.topic.settings.is_mirror());
    let route = partition.and_then(|it| image.dead_letter_route(it.topic, group));
    let Some((partition, route)) = partition.zip(route) else {
        return source;
    };
    let error = match move_some(partition, group, route).await {
        // The next leader moves them.
        Ok(())
        | Err(MoveError::Source(
            ShardError::NotLeader | ShardError::Unconfirmed | ShardError::Closing,
        )) => None,
        Err(error) => Some(error.to_string()),
    };
    if let (None, Some(error)) = (
        node.queues
            .reports
            .set_dead_letter_error(&source, error.clone()),
        error,
    ) {
        tracing::warn!(
            topic = partition.topic_name(),
            partition = partition.number,
            group = &**group,
            error,
            "cannot store dead letters; their jobs are kept, retrying"
        );
    }
    source
}

fn destination<'a>(
    from: LocalPartition<'a>,
    group: &str,
    name: &str,
) -> Result<&'a TopicImage, MoveError> {
    let must_keep = from.image.share_policy(from.topic, group).kind == Kind::Queue;
    match from.image.topic(name) {
        None => Err(MoveError::NoTopic(name.to_owned())),
        Some(to) if !to.settings.queue.takes_dead_letters => {
            Err(MoveError::NotEnabled(name.to_owned()))
        }
        Some(to) if must_keep && !to.settings.queue.is_declared => {
            Err(MoveError::NoQueue(name.to_owned()))
        }
        Some(to) => Ok(to),
    }
}

async fn move_some(
    from: LocalPartition<'_>,
    group: &Arc<str>,
    route: DeadLetterRoute,
) -> Result<(), MoveError> {
    let to = destination(from, group, &route.topic)?;
    let mut jobs = match from
        .ask(group, Request::List(Listing::Failed, DEAD_LETTERS_PER_MOVE))
        .await?
    {
        Answer::Jobs(jobs) if !jobs.runs.is_empty() => jobs,
        _ => return Ok(()),
    };
    // The jobs that do not fit stay failed, so a later move lists them again.
    let downloading = from
        .service()
        .download_jobs(&mut jobs, std::future::pending());
    downloading.await?;
    let details = read_details(from, group, &mut jobs).await?;
    let Jobs { runs, reads } = jobs;
    let mut stored = from.service().read_jobs(reads).await?;
    let topic = from.topic_name().to_owned();
    let partition = from.number;
    let name = Arc::clone(group);
    let content = route.content;
    let batch_bytes_max = to.settings.max_message_bytes as usize;
    let now_ms = from.node.time.for_queues().wall_ms;
    let key = OffsetKey {
        topic: from.topic.topic.id,
        partition,
    };
    let mut excerpts = Excerpts::new(from.node, key, group);
    let building = from.node.run_batch_job(move || {
        excerpts.narrow(&mut stored, &runs)?;
        let source = Source {
            topic: &topic,
            partition,
            group: &name,
            content,
        };
        letter_batches::build(&source, &stored, &runs, &details, batch_bytes_max, now_ms)
    });
    let mut result = Ok(());
    for letters in building
        .await?
        .map_err(|error| ShardError::Unreadable(error.to_string()))?
    {
        if letters.batch.len() > batch_bytes_max && !to.settings.queue.is_declared {
            result = Err(MoveError::TooLarge(
                route.topic.clone(),
                letters.batch.len(),
            ));
            continue;
        }
        let first_letter = append(from, to, letters.batch)
            .await
            .map_err(|why| MoveError::NotStored(route.topic.clone(), why))?;
        from.ask(group, Request::Archive(letters.jobs, first_letter))
            .await?;
        // There may be more.
        from.node
            .queues
            .signals
            .report_failures(from.id, Arc::clone(group));
    }
    result
}

async fn read_details(
    from: LocalPartition<'_>,
    group: &Arc<str>,
    jobs: &mut Jobs<FileEnv>,
) -> Result<Details, ShardError> {
    let entries = letter_batches::limit_details(jobs);
    if entries.is_empty() {
        return Ok(Details::new());
    }
    let Answer::Details(plans) = from.ask(group, Request::Details(entries)).await? else {
        unreachable!("the answer matches its request");
    };
    let reading = blocking(move || letter_batches::read_details(plans));
    reading.await.ok_or(ShardError::Closing)
}

/// Returns the partition and the offset of the first letter, once the batch is committed. It has no sequence number: a source that has lost its end would use one twice, and the
/// destination would then confirm a letter without storing it.
async fn append(
    from: LocalPartition<'_>,
    to: &TopicImage,
    batch: Bytes,
) -> Result<(u32, Offset), String> {
    let context = RequestContext::new(from.node, &Caller::RELAYED_BROKER)
        .with_client_id(Some("laminarmq-dead-letters"));
    let number = from.number.unsigned_abs() as usize % to.topic.partitions.len();
    let number = i32::try_from(number).expect("at most that of the source");
    let leader = from.node.leader_of(to, number);
    let leader = leader.ok_or("its partition has no leader")?;
    let append = Append {
        topic: to.topic.id,
        batches: [(number, batch)],
        wait: DEAD_LETTER_WAIT_MAX,
    };
    let appended = context.append(leader, append).await;
    let stored = appended.map_err(|error| explain(error, leader))?;
    Ok((
        number.unsigned_abs(),
        Offset(stored.base_offset.unsigned_abs()),
    ))
}

fn explain(error: AppendError, leader: i32) -> String {
    match error {
        AppendError::Rejected(rejection) => rejection.to_string(),
        AppendError::NoResponse(RelayError::Invalid(why)) => why,
        AppendError::NoResponse(RelayError::TooLarge) => {
            format!("a letter is too large for a request to node {leader}")
        }
        AppendError::NoResponse(_) => format!("its leader, node {leader}, does not respond"),
    }
}
