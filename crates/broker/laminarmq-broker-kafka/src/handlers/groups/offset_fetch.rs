//! OffsetFetch: returns the committed offsets of groups. Without a committed offset, the response has the
//! offset -1 and no error, also for missing topics and groups. The metadata is never null, as in Kafka:
//! clients rely on it.

use super::{group_code, permit};
use laminarmq_broker_services::groups::{FetchedOffsets, Partitions, Stability, fetch_offsets};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{RequestContext, TopicRef};
use laminarmq_coordinator::groups::CommittedOffset;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse, OffsetFetchResponseGroup,
    OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};

/// First version with an error code per group in the response.
const GROUP_ERROR_FROM: i16 = 2;
/// First version with several groups per request.
const SEVERAL_FROM: i16 = 8;

/// Topics with partition numbers. `None` requests all.
type Wanted = Option<Partitions>;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: OffsetFetchRequest,
    version: i16,
) -> OffsetFetchResponse {
    let stability = if request.require_stable {
        Stability::Required
    } else {
        Stability::Any
    };
    if version < SEVERAL_FROM {
        let topics = request.topics.map(|topics| {
            let topics = topics.into_iter();
            topics
                .map(|topic| (topic.name, topic.partition_indexes))
                .collect()
        });
        return one(context, request.group_id, topics, stability, version).await;
    }
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in request.groups {
        groups.push(of_several(context, group, stability).await);
    }
    OffsetFetchResponse {
        groups,
        ..OffsetFetchResponse::default()
    }
}

/// The partitions of a topic with their offsets and errors.
type Listed = (String, Vec<(i32, CommittedOffset, ErrorCode)>);

async fn fetch(
    context: RequestContext<'_>,
    group: String,
    wanted: Wanted,
    stability: Stability,
) -> Result<Vec<Listed>, ErrorCode> {
    let fetched = fetch_offsets(
        context,
        permit(context, op::Describe, group)?,
        wanted,
        stability,
    )
    .await;
    let FetchedOffsets {
        found,
        denied,
        unstable,
    } = fetched.map_err(|it| group_code(&it))?;
    let found = found.into_iter().map(|(name, partitions)| {
        let unstable = unstable.get(&name);
        let offsets = partitions.into_iter().map(|(number, found)| {
            if unstable.is_some_and(|all| all.contains(&number)) {
                (number, NEVER_COMMITTED, ErrorCode::UNSTABLE_OFFSET_COMMIT)
            } else {
                (number, found.unwrap_or(NEVER_COMMITTED), ErrorCode::NONE)
            }
        });
        (name, offsets.collect())
    });
    let denied = failed(denied, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    Ok(found.chain(denied).collect())
}

/// The response in versions with a single group.
async fn one(
    context: RequestContext<'_>,
    group: String,
    wanted: Wanted,
    stability: Stability,
    version: i16,
) -> OffsetFetchResponse {
    let (error_code, found) = match fetch(context, group, wanted.clone(), stability).await {
        Ok(found) => (ErrorCode::NONE, found),
        // Earlier versions return the error with each partition.
        Err(code) if version < GROUP_ERROR_FROM => (code, failed(wanted.unwrap_or_default(), code)),
        Err(code) => (code, Vec::new()),
    };
    let topic = |(name, partitions): Listed| {
        let partition = |(partition_index, found, error_code): (i32, CommittedOffset, _)| {
            OffsetFetchResponsePartition {
                partition_index,
                committed_offset: found.offset,
                committed_leader_epoch: found.leader_epoch,
                metadata: Some(found.metadata.unwrap_or_default()),
                error_code,
            }
        };
        let partitions = partitions.into_iter().map(partition).collect();
        OffsetFetchResponseTopic { name, partitions }
    };
    OffsetFetchResponse {
        topics: found.into_iter().map(topic).collect(),
        error_code,
        ..OffsetFetchResponse::default()
    }
}

async fn of_several(
    context: RequestContext<'_>,
    group: OffsetFetchRequestGroup,
    stability: Stability,
) -> OffsetFetchResponseGroup {
    let image = context.node.image();
    let mut unknown = Vec::new();
    let wanted = group.topics.map(|topics| {
        let named = topics.into_iter().filter_map(|topic| {
            match TopicRef::new(topic.name, topic.topic_id).name_in(&image) {
                Some(name) => Some((name.to_owned(), topic.partition_indexes)),
                None => {
                    unknown.push((topic.topic_id, topic.partition_indexes));
                    None
                }
            }
        });
        named.collect()
    });
    let group_id = group.group_id;
    let found = match fetch(context, group_id.clone(), wanted, stability).await {
        Ok(found) => found,
        Err(error_code) => {
            return OffsetFetchResponseGroup {
                group_id,
                topics: Vec::new(),
                error_code,
            };
        }
    };
    let partition = |(partition_index, found, error_code): (i32, CommittedOffset, _)| {
        OffsetFetchResponsePartitions {
            partition_index,
            committed_offset: found.offset,
            committed_leader_epoch: found.leader_epoch,
            metadata: Some(found.metadata.unwrap_or_default()),
            error_code,
        }
    };
    let found = found
        .into_iter()
        .map(|(name, partitions)| OffsetFetchResponseTopics {
            topic_id: image
                .topic(&name)
                .map(|found| found.topic.id)
                .unwrap_or_default(),
            name,
            partitions: partitions.into_iter().map(partition).collect(),
        });
    let unknown = unknown
        .into_iter()
        .map(|(topic_id, numbers)| OffsetFetchResponseTopics {
            name: String::new(),
            topic_id,
            partitions: numbers
                .into_iter()
                .map(|number| partition((number, NEVER_COMMITTED, ErrorCode::UNKNOWN_TOPIC_ID)))
                .collect(),
        });
    OffsetFetchResponseGroup {
        group_id,
        topics: found.chain(unknown).collect(),
        error_code: ErrorCode::NONE,
    }
}

const NEVER_COMMITTED: CommittedOffset = CommittedOffset {
    offset: -1,
    leader_epoch: -1,
    metadata: Some(String::new()),
    committed_ms: 0,
    retention_ms: None,
};

fn failed(wanted: Partitions, error_code: ErrorCode) -> Vec<Listed> {
    let of_topic = |(name, partitions): (String, Vec<i32>)| {
        let offsets = partitions
            .into_iter()
            .map(|number| (number, NEVER_COMMITTED, error_code));
        (name, offsets.collect())
    };
    wanted.into_iter().map(of_topic).collect()
}
