//! The committed offsets of groups. They are stored by topic id, so a recreated topic has none.

use super::{ask, mismatch};
use crate::limits::OFFSET_METADATA_BYTES_MAX;
use crate::services::RequestContext;
use laminarmq_core::groups::{
    Answer, Commit, CommittedOffset, GroupError, MemberRef, NewOffset, OffsetKey, Request,
};
use laminarmq_core::metadata::Image;

/// Topics with partition numbers.
pub(crate) type Partitions = Vec<(String, Vec<i32>)>;

/// The partitions of topics with their offsets.
pub(crate) type TopicOffsets = Vec<(String, Vec<(i32, Option<CommittedOffset>)>)>;

/// One result for each partition of each topic of a request, in its order.
type ByPartition = Vec<(String, Vec<(i32, Result<(), OffsetError>)>)>;

/// Why the offset of a partition was not changed.
#[derive(Debug, Clone)]
pub(crate) enum OffsetError {
    UnknownPartition,
    MetadataTooLarge,
    Group(GroupError),
}

/// Offsets to commit.
#[derive(Debug)]
pub(crate) struct OffsetCommit {
    /// Negative if the client is not a member of the group.
    pub(crate) generation: i32,
    pub(crate) member: MemberRef,
    pub(crate) topics: Vec<(String, Vec<PartitionCommit>)>,
    pub(crate) retention_ms: Option<i64>,
}

#[derive(Debug)]
pub(crate) struct PartitionCommit {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: Option<String>,
}

/// Returns once the valid offsets are synced to disk on a quorum.
pub(crate) async fn commit_offsets(
    context: RequestContext<'_>,
    group: String,
    commit: OffsetCommit,
) -> ByPartition {
    let image = context.node.image();
    let (mut offsets, mut results) = (Vec::new(), ByPartition::new());
    for (topic, partitions) in commit.topics {
        let accept = |it: PartitionCommit| {
            (
                it.partition,
                check(&image, &topic, it).map(|it| offsets.push(it)),
            )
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
    let answer = ask(context, group, Request::Commit(commit)).await;
    let partitions = results.iter_mut().flat_map(|(_, partitions)| partitions);
    for ((_, result), key) in partitions.filter(|(_, result)| result.is_ok()).zip(keys) {
        *result = result_of(key, &answer).map_err(OffsetError::Group);
    }
    results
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

fn check(image: &Image, topic: &str, commit: PartitionCommit) -> Result<NewOffset, OffsetError> {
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

fn offset_key(image: &Image, topic: &str, partition: i32) -> Result<OffsetKey, OffsetError> {
    let topic = image
        .topic(topic)
        .filter(|it| it.topic.partition(partition).is_some());
    let topic = topic.ok_or(OffsetError::UnknownPartition)?.topic.id;
    Ok(OffsetKey { topic, partition })
}

/// Deletes the offsets of topics that no member is subscribed to.
pub(crate) async fn delete_offsets(
    context: RequestContext<'_>,
    group: String,
    wanted: Partitions,
) -> Result<ByPartition, GroupError> {
    let image = context.node.image();
    let known = wanted.iter().map(|(topic, partitions)| {
        let keys = partitions
            .iter()
            .filter_map(|it| offset_key(&image, topic, *it).ok());
        (topic.clone(), keys.collect())
    });
    let topics = known.collect();
    let results = match ask(context, group, Request::DeleteOffsets { topics }).await {
        Answer::DeleteOffsets(results) => results?,
        other => mismatch(&other),
    };
    let topics = wanted
        .into_iter()
        .zip(results)
        .map(|((topic, partitions), result)| {
            let result = result.map_err(OffsetError::Group);
            let of_partition = |it| (it, offset_key(&image, &topic, it).and(result.clone()));
            let partitions = partitions.into_iter().map(of_partition).collect();
            (topic, partitions)
        });
    Ok(topics.collect())
}

/// Returns the offsets of the `wanted` partitions in request order, or all offsets of the group. Missing topics and groups have none.
pub(crate) async fn fetch_offsets(
    context: RequestContext<'_>,
    group: String,
    wanted: Option<Partitions>,
) -> Result<TopicOffsets, GroupError> {
    let image = context.node.image();
    let keys = wanted.as_ref().map(|topics| keys(&image, topics));
    let answer = ask(context, group, Request::Fetch { keys }).await;
    let offsets = match answer {
        Answer::Fetch(Ok(offsets)) => offsets,
        Answer::Fetch(Err(error)) => return Err(error),
        other => mismatch(&other),
    };
    let Some(wanted) = wanted else {
        return Ok(by_topic(&image, offsets));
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
    Ok(wanted.into_iter().map(&mut of_topic).collect())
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
