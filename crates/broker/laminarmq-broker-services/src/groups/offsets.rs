//! The committed offsets of groups. They are stored by topic id, so a recreated topic has none.
//!
//! Each function takes the permit for the group, and asks for those of the topics.

use super::routing::{mismatch, send};
use crate::RequestContext;
use crate::security::access::{Group, Permit, Topic, op};
use crate::transactions::settling::settle;
use laminarmq_broker_node::limits::OFFSET_METADATA_BYTES_MAX;
use laminarmq_control::mirrors::{self, Phase};
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_coordinator::groups::{
    Answer, Commit, CommittedOffset, GroupError, MemberRef, NewOffset, OffsetKey, Request,
};
use laminarmq_metadata::Image;
use laminarmq_types::transactions::Join;
use std::collections::{BTreeMap, BTreeSet};

/// Topics with partition numbers.
pub type Partitions = Vec<(String, Vec<i32>)>;

/// The partitions of topics with their offsets.
pub(crate) type TopicOffsets = Vec<(String, Vec<(i32, Option<CommittedOffset>)>)>;

/// One result for each partition of each topic of a request, in its order.
pub(crate) type ByPartition<T = ()> = Vec<(String, Vec<(i32, Result<T, OffsetError>)>)>;

/// Why the offset of a partition was not changed or described.
#[derive(Debug, Clone, thiserror::Error)]
pub enum OffsetError {
    #[error("a right for the topic is missing")]
    Denied,
    #[error("there is no such topic or partition")]
    UnknownPartition,
    #[error("the metadata has more than {OFFSET_METADATA_BYTES_MAX} bytes")]
    MetadataTooLarge,
    #[error("a start offset must not be negative")]
    Negative,
    #[error("the group has no offsets in the topic")]
    NoOffsets,
    #[error(
        "the offsets of a queue say which jobs are finished, and cannot be deleted; reset them, or use `laminarmq queue purge`"
    )]
    OfQueue,
    #[error("the topic does not follow a source, so a mirror may not commit offsets in it")]
    NotMirrored,
    #[error(transparent)]
    Leader(LeaderError),
    #[error(transparent)]
    Group(GroupError),
}

/// Offsets to commit.
#[derive(Debug)]
pub struct OffsetCommit {
    /// Negative if the client is not a member of the group.
    pub generation: i32,
    pub member: MemberRef,
    pub topics: Vec<(String, Vec<PartitionCommit>)>,
    pub retention_ms: Option<i64>,
}

#[derive(Debug)]
pub struct PartitionCommit {
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata: Option<String>,
}

/// Returns once the valid offsets are synced to disk on a quorum. Those of a transaction take effect when it commits.
pub async fn commit_offsets(
    context: RequestContext<'_>,
    image: &Image,
    permit: Permit<op::Read, Group<String>>,
    commit: OffsetCommit,
    transaction: Option<Join>,
) -> ByPartition {
    let mut offsets = Vec::new();
    let mut results = ByPartition::new();
    for (topic, partitions) in commit.topics {
        let permit = permit_to_read(context, &topic)
            .and_then(|permit| fence_mirror(context, image, &topic).map(|()| permit));
        let accept = |commit: PartitionCommit| {
            let number = commit.partition;
            let checked = permit
                .clone()
                .and_then(|permit| check(image, permit, commit));
            (number, checked.map(|offset| offsets.push(offset)))
        };
        let partitions = partitions.into_iter().map(accept).collect();
        results.push((topic, partitions));
    }
    let keys: Vec<_> = offsets.iter().map(|it| it.key).collect();
    let commit = Commit {
        generation: commit.generation,
        member: commit.member,
        offsets,
        retention_ms: commit.retention_ms,
    };
    let request = match transaction {
        Some(join) => Request::CommitInTransaction(commit, Box::new(join)),
        None => Request::Commit(commit),
    };
    let answer = send(context, permit, request).await;
    let partitions = results.iter_mut().flat_map(|(_, partitions)| partitions);
    for ((_, result), key) in partitions.filter(|(_, result)| result.is_ok()).zip(keys) {
        *result = result_of(key, &answer).map_err(OffsetError::Group);
    }
    results
}

/// A late commit of a mirror would move a group back after the promotion.
pub(crate) fn fence_mirror(
    context: RequestContext<'_>,
    image: &Image,
    topic: &str,
) -> Result<(), OffsetError> {
    let phase = || Some(image.topic(topic)?.settings.mirror.as_ref()?.phase);
    if context.client_id == mirrors::CLIENT_ID && phase() != Some(Phase::Following) {
        Err(OffsetError::NotMirrored)
    } else {
        Ok(())
    }
}

type MayRead<'a> = Permit<op::Read, Topic<&'a str>>;

fn permit_to_read<'a>(
    context: RequestContext<'_>,
    topic: &'a str,
) -> Result<MayRead<'a>, OffsetError> {
    let permit = context.permit(op::Read, Topic(topic));
    permit.map_err(|_| OffsetError::Denied)
}

/// The result of a commit for one of its partitions.
fn result_of(key: OffsetKey, answer: &Answer) -> Result<(), GroupError> {
    match answer {
        Answer::Commit(result) => result.clone(),
        Answer::PartialCommit { rejected } => match rejected.binary_search(&key) {
            Ok(_) => Err(GroupError::NoRoomForOffsets),
            Err(_) => Ok(()),
        },
        other => mismatch(other),
    }
}

fn check(
    image: &Image,
    topic: MayRead<'_>,
    commit: PartitionCommit,
) -> Result<NewOffset, OffsetError> {
    let key = offset_key(image, topic, commit.partition)?;
    if commit.metadata.as_ref().map_or(0, String::len) > OFFSET_METADATA_BYTES_MAX {
        return Err(OffsetError::MetadataTooLarge);
    }
    Ok(NewOffset {
        key,
        offset: commit.offset,
        leader_epoch: commit.leader_epoch,
        metadata: commit.metadata,
    })
}

fn offset_key(image: &Image, topic: MayRead<'_>, partition: i32) -> Result<OffsetKey, OffsetError> {
    let topic = image
        .topic(topic.name())
        .filter(|it| it.topic.partition(partition).is_some());
    let topic = topic.ok_or(OffsetError::UnknownPartition)?.topic.id;
    Ok(OffsetKey { topic, partition })
}

/// Deletes the offsets of topics that no member is subscribed to.
pub async fn delete_offsets(
    context: RequestContext<'_>,
    permit: Permit<op::Delete, Group<String>>,
    wanted: Partitions,
) -> Result<ByPartition, GroupError> {
    let image = context.node.image();
    let look_up = |(topic, partitions): (String, Vec<i32>)| {
        let permit = permit_to_read(context, &topic)
            .and_then(|permit| fence_mirror(context, &image, &topic).map(|()| permit));
        let key = |number| {
            (
                number,
                permit
                    .clone()
                    .and_then(|topic| offset_key(&image, topic, number)),
            )
        };
        let keys: Vec<_> = partitions.into_iter().map(key).collect();
        (topic, keys)
    };
    let wanted: Vec<_> = wanted.into_iter().map(look_up).collect();
    let known = wanted.iter().map(|(topic, keys)| {
        let keys = keys.iter().filter_map(|(_, key)| key.clone().ok());
        (topic.clone(), keys.collect())
    });
    let topics = known.collect();
    let results = match send(context, permit, Request::DeleteOffsets { topics }).await {
        Answer::DeleteOffsets(results) => results?,
        other => mismatch(&other),
    };
    let topics = wanted
        .into_iter()
        .zip(results)
        .map(|((topic, keys), result)| {
            let result = result.map_err(OffsetError::Group);
            let keys = keys.into_iter();
            (
                topic,
                keys.map(|(number, key)| (number, key.and(result.clone())))
                    .collect(),
            )
        });
    Ok(topics.collect())
}

#[derive(Debug, Default)]
pub struct FetchedOffsets {
    pub found: TopicOffsets,
    /// The requested topics that the caller may not describe.
    pub denied: Partitions,
    /// The partitions whose offsets an open transaction may replace, if the caller has asked for stable ones.
    pub unstable: Unstable,
}

pub(crate) type Unstable = BTreeMap<String, BTreeSet<i32>>;

/// Whether a fetch reports the offsets that open transactions may replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stability {
    Any,
    Required,
}

/// Returns the offsets of the `wanted` partitions in request order, or those of all topics that the caller may describe. Missing
/// topics and groups have none. No offset is older than that of a transaction whose commit has returned.
pub async fn fetch_offsets(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
    wanted: Option<Partitions>,
    stability: Stability,
) -> Result<FetchedOffsets, GroupError> {
    let Some(wanted) = wanted else {
        let (mut found, unstable) = fetch(context, permit, None, stability).await?;
        found.retain(|(topic, _)| context.may(op::Describe, Topic(topic)).is_some());
        let denied = Partitions::new();
        return Ok(FetchedOffsets {
            found,
            denied,
            unstable,
        });
    };
    let is_allowed = |topic: &(String, _)| context.permit(op::Describe, Topic(topic)).is_ok();
    let (wanted, denied) = wanted.into_iter().partition(is_allowed);
    let (found, unstable) = fetch(context, permit, Some(wanted), stability).await?;
    Ok(FetchedOffsets {
        found,
        denied,
        unstable,
    })
}

async fn fetch(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
    wanted: Option<Partitions>,
    stability: Stability,
) -> Result<(TopicOffsets, Unstable), GroupError> {
    let image = context.node.image();
    let keys = wanted.as_ref().map(|topics| keys(&image, topics));
    let read = || {
        let request = Request::FetchStable { keys: keys.clone() };
        send(context, permit.clone(), request)
    };
    let mut answer = read().await;
    // A caller that requires stable offsets repeats its request, but only for the partitions that the response can name.
    let is_repeated = stability == Stability::Required && wanted.is_some();
    if let Answer::Unstable { transactions, .. } = &answer
        && !is_repeated
    {
        let unsettled = settle(context.node, permit.name(), transactions).await;
        answer = read().await;
        if let Answer::Unstable { transactions, .. } = &answer
            && transactions
                .iter()
                .any(|pending| unsettled.contains(pending))
        {
            return Err(GroupError::Loading);
        }
    }
    let (offsets, unstable) = match answer {
        Answer::Fetch(Ok(offsets)) => (offsets, Unstable::new()),
        Answer::Unstable {
            found, unstable, ..
        } => match stability {
            Stability::Any => (found, Unstable::new()),
            Stability::Required => (found, by_name(&image, &unstable)),
        },
        Answer::Fetch(Err(error)) => return Err(error),
        other => mismatch(&other),
    };
    let Some(wanted) = wanted else {
        return Ok((by_topic(&image, offsets), unstable));
    };
    // The results for the existing topics, in request order.
    let mut offsets = offsets.into_iter();
    let mut of_topic = |(name, partitions): (String, Vec<i32>)| {
        let exists = image.topic(&name).is_some();
        let mut next = || offsets.next().and_then(|(_, found)| found);
        let partitions = partitions.into_iter();
        let found = partitions.map(|partition| (partition, exists.then(&mut next).flatten()));
        (name, found.collect())
    };
    Ok((wanted.into_iter().map(&mut of_topic).collect(), unstable))
}

fn by_name(image: &Image, keys: &[OffsetKey]) -> Unstable {
    let mut names = Unstable::new();
    for (topic, key) in keys
        .iter()
        .filter_map(|key| Some((image.topic_by_id(key.topic)?, key)))
    {
        names
            .entry(topic.topic.name.clone())
            .or_default()
            .insert(key.partition);
    }
    names
}

/// The keys of the existing topics' partitions.
fn keys(image: &Image, topics: &[(String, Vec<i32>)]) -> Vec<OffsetKey> {
    let mut keys = Vec::new();
    for (name, partitions) in topics {
        if let Some(topic) = image.topic(name) {
            let topic = topic.topic.id;
            keys.extend(partitions.iter().map(|partition| OffsetKey {
                topic,
                partition: *partition,
            }));
        }
    }
    keys
}

/// Groups offsets by topic. The keys are sorted by topic. Offsets of deleted topics are left out.
fn by_topic(image: &Image, offsets: Vec<(OffsetKey, Option<CommittedOffset>)>) -> TopicOffsets {
    let mut found = TopicOffsets::new();
    let mut current = None;
    for (key, offset) in offsets {
        let Some(topic) = image.topic_by_id(key.topic) else {
            continue;
        };
        if current != Some(key.topic) {
            current = Some(key.topic);
            found.push((topic.topic.name.clone(), Vec::new()));
        }
        let (_, partitions) = found.last_mut().expect("pushed for the first partition");
        partitions.push((key.partition, offset));
    }
    found
}
