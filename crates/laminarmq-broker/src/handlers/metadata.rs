//! Metadata: returns the nodes, the topics and the leaders of their partitions. Creates missing topics if
//! the client and the configuration allow it.

use super::Peer;
use super::error_codes::{change_code, create_code};
use super::node::{
    Broker, CLUSTER_OPERATIONS, TOPIC_OPERATIONS, brokers_for_clients, controller, in_sync, leader,
    operations,
};
use crate::context::Context;
use crate::limits::TOPICS_PER_CHANGE_MAX;
use laminarmq_core::ids::NodeId;
use laminarmq_core::metadata::{CreateError, NewTopic, TopicImage};
use laminarmq_core::topics::{check_name, is_internal};
use laminarmq_kafka::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use laminarmq_kafka::{ErrorCode, Uuid};
use laminarmq_replica::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// First version in which the topic name may be null.
const NULL_NAME_FROM: i16 = 12;

pub(super) async fn handle(
    context: &Context,
    peer: &Peer,
    request: MetadataRequest,
    version: i16,
) -> MetadataResponse {
    let broker = |broker: Broker| MetadataResponseBroker {
        node_id: broker.id,
        host: broker.address.host,
        port: broker.address.port.into(),
        rack: broker.rack,
    };
    let mut topics = answer_topics(context, &request, version).await;
    for topic in &mut topics {
        let asked = request.include_topic_authorized_operations;
        topic.topic_authorized_operations = operations(asked, TOPIC_OPERATIONS);
    }
    MetadataResponse {
        brokers: brokers_for_clients(context, peer)
            .into_iter()
            .map(broker)
            .collect(),
        cluster_id: Some(context.cluster_id.clone()),
        controller_id: controller(context),
        topics,
        cluster_authorized_operations: operations(
            request.include_cluster_authorized_operations,
            CLUSTER_OPERATIONS,
        ),
        ..MetadataResponse::default()
    }
}

async fn answer_topics(
    context: &Context,
    request: &MetadataRequest,
    version: i16,
) -> Vec<MetadataResponseTopic> {
    let asked = match &request.topics {
        // In version 0, an empty list means all topics.
        Some(topics) if !(version == 0 && topics.is_empty()) => topics,
        _ => {
            return context
                .image()
                .topics()
                .map(|topic| describe(context, topic))
                .collect();
        }
    };
    let mut failed = BTreeMap::new();
    if request.allow_auto_topic_creation && context.config.auto_create_topics {
        failed = create_missing(context, asked).await;
    }
    let image = context.image();
    let answer = |topic: &MetadataRequestTopic| match &topic.name {
        // Java clients send an empty name with the id.
        Some(name) if topic.topic_id == Uuid::ZERO => match image.topic(name) {
            Some(topic) => describe(context, topic),
            None => {
                let code = failed
                    .get(name)
                    .copied()
                    .unwrap_or_else(|| missing_code(name));
                unknown(Some(name.clone()), Uuid::ZERO, code)
            }
        },
        _ => match image.topic_by_id(topic.topic_id) {
            Some(topic) => describe(context, topic),
            None => {
                let name = (version < NULL_NAME_FROM).then(String::new);
                unknown(name, topic.topic_id, ErrorCode::UNKNOWN_TOPIC_ID)
            }
        },
    };
    asked.iter().map(answer).collect()
}

/// Creates the missing topics. Returns the names that failed, with their errors.
async fn create_missing(
    context: &Context,
    asked: &[MetadataRequestTopic],
) -> BTreeMap<String, ErrorCode> {
    let image = context.image();
    let missing: BTreeSet<&String> = asked
        .iter()
        .filter_map(|topic| topic.name.as_ref())
        .filter(|name| image.topic(name).is_none() && check_name(name).is_ok())
        .filter(|name| !is_internal(name))
        .collect();
    // Topics beyond the limit are left for the client's next request.
    let missing: Vec<String> = missing
        .into_iter()
        .take(TOPICS_PER_CHANGE_MAX)
        .cloned()
        .collect();
    if missing.is_empty() {
        return BTreeMap::new();
    }
    let requests = missing.iter().map(|name| NewTopic {
        name: name.clone(),
        ..NewTopic::default()
    });
    let failed: Vec<Option<ErrorCode>> = match context
        .controller
        .create_topics(requests.collect(), false)
        .await
    {
        // The topic may have been created concurrently by another request.
        Ok(results) => results
            .into_iter()
            .map(|result| result.err().filter(|error| *error != CreateError::Exists))
            .map(|error| error.map(|error| create_code(&error)))
            .collect(),
        Err(error) => vec![Some(change_code(&error)); missing.len()],
    };
    missing
        .into_iter()
        .zip(failed)
        .filter_map(|(name, code)| Some((name, code?)))
        .collect()
}

/// The error for a topic that does not exist.
pub(super) fn missing_code(name: &str) -> ErrorCode {
    match check_name(name) {
        Ok(()) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Err(_) => ErrorCode::INVALID_TOPIC_EXCEPTION,
    }
}

fn unknown(name: Option<String>, topic_id: Uuid, error_code: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code,
        name,
        topic_id,
        ..MetadataResponseTopic::default()
    }
}

fn describe(context: &Context, image: &TopicImage) -> MetadataResponseTopic {
    MetadataResponseTopic {
        name: Some(image.topic.name.clone()),
        topic_id: image.topic.id,
        is_internal: is_internal(&image.topic.name),
        partitions: describe_partitions(context, image, 0..image.topic.partitions.len()),
        ..MetadataResponseTopic::default()
    }
}

/// Describes some partitions of a topic. The range must be in bounds.
pub(super) fn describe_partitions(
    context: &Context,
    image: &TopicImage,
    range: Range<usize>,
) -> Vec<MetadataResponsePartition> {
    // Based on the heartbeats that this node receives from the others.
    let cluster = context.cluster.as_ref();
    let unreachable = cluster.map(|cluster| cluster.liveness.unreachable_nodes());
    let unreachable = unreachable.as_deref().unwrap_or_default();
    let first = i32::try_from(range.start).expect("a limited number");
    let partitions =
        (first..)
            .zip(&image.topic.partitions[range])
            .map(|(partition_index, partition)| {
                let nodes: Vec<i32> = partition
                    .nodes
                    .iter()
                    .map(|node| node.cast_signed())
                    .collect();
                match leader(context, partition.group) {
                    Some((leader_id, term)) => MetadataResponsePartition {
                        partition_index,
                        leader_id,
                        leader_epoch: term.leader_epoch(),
                        isr_nodes: among(
                            &nodes,
                            &in_sync(context, partition.group, (leader_id, term)),
                        ),
                        offline_replicas: among(&nodes, unreachable),
                        replica_nodes: nodes,
                        ..MetadataResponsePartition::default()
                    },
                    None => {
                        let offline = offline(context, partition.group);
                        MetadataResponsePartition {
                            error_code: match offline[..] {
                                [] => ErrorCode::LEADER_NOT_AVAILABLE,
                                _ => ErrorCode::KAFKA_STORAGE_ERROR,
                            },
                            partition_index,
                            leader_id: -1,
                            offline_replicas: match offline[..] {
                                [] => nodes.clone(),
                                _ => among(&nodes, &offline),
                            },
                            replica_nodes: nodes,
                            ..MetadataResponsePartition::default()
                        }
                    }
                }
            });
    partitions.collect()
}

/// The nodes that are missing the data directory of their replica, without which the partition has no leader.
fn offline(context: &Context, group: GroupId) -> Vec<NodeId> {
    let cluster = context.cluster.as_ref();
    cluster.map_or_else(Vec::new, |cluster| {
        cluster.leaders.offline.nodes_of(group, cluster.me)
    })
}

/// Those of `replicas` that are in `named`, which other nodes reported and which may contain any node.
fn among(replicas: &[i32], named: &[NodeId]) -> Vec<i32> {
    let is_named = |node: &&i32| named.iter().any(|named| named.get() == **node);
    replicas.iter().filter(is_named).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_replicas_are_listed_once_and_in_order() {
        let named = [9, 1, 3, 3].map(|number| NodeId::new(number).expect("positive"));
        assert_eq!(among(&[3, 2, 1], &named), [3, 1]);
        assert!(among(&[3, 2, 1], &[]).is_empty());
    }
}
